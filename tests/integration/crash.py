#!/usr/bin/env python3
"""A module with a defect that ends the node: its last line says whose, and it does not end a third one.

    python3 tests/integration/crash.py        TROUPED and TROUPE name the programs, else build/release
"""
import contextlib
import os
import re
import resource
import signal
import subprocess
import sys
import tempfile
import unittest
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable

from cli import run_troupe
from cluster import ClusterTest
from node import ROOT, Node, until

sys.path.insert(0, os.path.join(ROOT, "tests", "client"))
from troupe_client import OK, QUARANTINED, Answer, RetryingClient, TroupeClient  # noqa: E402

BAD = {"bad": True}
ENDS = {"pointer": "signal 11", "stack": "signal 11", "assert": "signal 6", "exit": r"exit\(\)"}
LEARNED = 'module=crash msg="a defect has ended a node twice'  # Its status has what others know too.
BUILDS = {"faulty": "-DVERSION=1 -DMENDED=0", "mended": "-DVERSION=1 -DMENDED=1",
          "newer": "-DVERSION=2 -DMENDED=0 -Wl,--build-id=none"}
MODULES: dict[str, str] = {}
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def setUpModule() -> None:
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    folder = tempfile.TemporaryDirectory(prefix="troupe-test-")
    unittest.addModuleCleanup(folder.cleanup)
    source = os.path.join(ROOT, "tests", "fixtures", "faulty")
    subprocess.run(["protoc-c", "--c_out=" + folder.name, "-I", source, "faulty.proto"], check=True)
    for name, flags in BUILDS.items():
        os.mkdir(os.path.join(folder.name, name))
        MODULES[name] = os.path.join(folder.name, name, "faulty.so")
        subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-I", os.path.join(ROOT, "proto", "include"), "-I.",
                        *flags.split(), "-o", MODULES[name], os.path.join(source, "faulty.c"), "faulty.pb-c.c"],
                       check=True, cwd=folder.name)


def options(build: str) -> list[str]:
    return ["--module", MODULES[build], "--roles", "write,view", "--examples", "no", "--snapshot-every", "3"]


class Alone(unittest.TestCase):
    def setUp(self) -> None:
        self.node = Node(start=False)
        self.addCleanup(self.node.close)
        self.addCleanup(self.node.kill9)

    def start(self, function: str = "", by: str = "pointer", build: str = "faulty", wait: bool = True) -> None:
        self.node.kill9()
        self.node.env.update(FAULT_IN=function, FAULT_BY=by)
        self.node.args = options(build) + ["--shards", "2"]
        self.node.start(wait)

    def client(self) -> TroupeClient:
        return self.enterContext(TroupeClient(self.node.host, self.node.port))

    def do(self, entity: str = "bad", bad: bool = True, command_id: str = "one") -> Answer:
        return self.client().command("faulty", entity, "Do", {"bad": bad}, command_id)

    def post(self, path: str, body: bytes = b'{"bad":true}') -> tuple[int, str]:
        request = urllib.request.Request("http://%s:%d" % self.node.http + path, body,
                                         {"Content-Type": "application/json"})
        try:
            response = HTTP.open(request)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            return response.status, response.read().decode()

    def ends(self, act: Callable[[], Any], line: str) -> None:
        with contextlib.suppress(OSError):
            act()
        self.assertLess(self.node.wait(), 0)
        self.assertRegex(self.node.log(), 'msg="ended by %s in %s"\n\\Z' % (ENDS[self.node.env["FAULT_BY"]], line))

    def twice(self, function: str, act: Callable[[], Any], line: str) -> None:
        """Ends two processes, and starts a third."""
        for by in ("pointer", "assert"):
            self.start(function, by)
            self.ends(act, line)
        self.start(function)

    def refused(self, function: str, act: Callable[[], Answer], line: str) -> None:
        self.twice(function, act, line)
        answer = act()
        self.assertEqual(answer.code, QUARANTINED)
        self.assertRegex(answer.error, "ended a node twice: signal 6 in %s. .* fixed build of faulty.so" % line)
        self.assertEqual(self.do("other", False).code, OK)

    def test_a_command_is_refused_until_another_build(self) -> None:
        self.start()
        self.do(command_id="earlier")
        self.refused("decide", self.do, "decide of faulty/bad, Do, command id one")
        refusal = self.do(command_id="another")
        self.assertEqual(refusal.code, QUARANTINED)
        sentence, = run_troupe("status", url=self.node.url).answer["attention"]
        self.assertTrue(sentence.startswith(refusal.error), sentence)
        self.assertTrue(self.do(command_id="earlier").repeated)
        self.assertEqual(self.do(bad=False, command_id="harmless").code, OK)
        self.start("decide", build="mended")
        self.assertEqual(self.do().code, OK)
        self.assertNotIn("attention", self.client().status())

    def test_so_is_one_whose_event_ends_the_node(self) -> None:
        for function, by in (("evolve", "stack"), ("tags", "exit")):
            self.start(function, by)
            self.ends(self.do, function + " of faulty/bad, Do, command id one")
        self.start("tags")
        self.assertEqual([self.do().code, self.do(bad=False).code], [QUARANTINED, OK])

    def test_so_is_a_query(self) -> None:
        self.start()
        self.do()
        self.refused("answer", lambda: self.client().query("faulty", "bad", "Ask", BAD), "answer of faulty/bad, Ask")
        self.assertEqual(self.client().query("faulty", "bad", "Ask").code, OK)

    def test_so_is_a_request_without_a_key(self) -> None:
        for path in ("/v1/faulty/a/Do", "/things/b", "/things/new"):
            body = b'{"bad":true,"time":%d}' % len(path)
            self.twice("decide", lambda: self.post(path, body), r"decide of faulty/\S+, Do, command id [0-9a-f]{34}")
            status, text = self.post(path, body)
            self.assertEqual(status, 500)
            self.assertIn("ended a node twice", text)
            self.assertEqual(self.post(path, b"{}")[0], 200)

    def test_an_entity_that_cannot_be_replayed_stops(self) -> None:
        self.start()
        self.do()
        self.refused("evolve", lambda: self.do(bad=False, command_id=""),
                     "evolve of faulty/bad, event 1 Done, command id one")
        self.assertEqual(self.client().state("faulty", "bad").code, QUARANTINED)
        self.assertEqual(len(self.client().events("faulty", "bad").events), 1)

    def test_so_does_one_that_cannot_be_restored(self) -> None:
        self.start()
        for command_id in "abc":
            self.do(command_id=command_id)
        self.node.terminate()
        self.refused("restore", self.do, "restore of faulty/bad")

    def test_init_save_and_done_are_named_for_commands_and_for_reads(self) -> None:
        def command_and_stop() -> None:
            self.do(command_id="")
            self.node.signal(signal.SIGTERM)

        self.start()
        self.do(command_id="a")
        self.do(command_id="b")
        for function in ("init", "save", "done"):
            for act in (lambda: self.client().state("faulty", "bad"), command_and_stop):
                self.start(function, "exit")
                self.ends(act, function + " of faulty/bad")
            os.remove(os.path.join(self.node.data, "crashes"))

    def event_stops(self, function: str, line: str, entity: str = "bad") -> None:
        """A stored event ends each new process by itself."""
        self.start(function, "stack")
        self.ends(lambda: self.do(entity, entity == "bad"), line)
        self.start(function, "exit", wait=False)
        self.ends(lambda: None, line)
        self.start(function)
        self.assertEqual(self.do("other", False).code, OK)

    def test_an_order_waits_for_another_build(self) -> None:
        self.event_stops("decide", r"decide of faulty/victim, Do, command id \S+", "boss")
        client = self.client()
        until(self, lambda: "ended a node twice" in str(client.status()["workers"]))
        self.start("decide", build="mended")
        self.assertEqual(len(self.client().events("faulty", "victim", wait_ms=20000).events), 1)

    def test_a_process_manager_stops_in_react(self) -> None:
        self.event_stops("react", "react of manager for faulty/bad, event 1 Done, command id one")
        until(self, lambda: "troupe process runs manager" in self.node.log())

    def test_a_process_manager_stops_in_outcome(self) -> None:
        self.event_stops("outcome", "outcome of manager for faulty/boss, event 1 Done, command id one", "boss")
        until(self, lambda: "troupe process runs manager" in self.node.log())

    def test_a_projection_parks_the_event(self) -> None:
        self.event_stops("project", "project of sight for faulty/bad, event 1 Done, command id one")
        until(self, lambda: "twice" in run_troupe("projection", "parked", "sight", url=self.node.url).out)

    def test_a_model_stops(self) -> None:
        self.event_stops("apply", "apply of mind for faulty/bad, event 1 Done, command id one")
        until(self, lambda: "mind: stopped at faulty/bad" in self.node.log())

    def test_an_event_that_ends_its_upcaster_is_unreadable(self) -> None:
        self.start()
        self.do()
        for by in ("stack", "exit"):
            self.start("upcast", by, "newer", wait=False)
            self.ends(lambda: None, "an upcaster of faulty/bad, event Done of version 1")
        self.start("upcast", build="newer")
        self.assertEqual(self.do(command_id="").code, QUARANTINED)
        self.assertIn("twice", self.client().events("faulty", "bad").events[0].payload["unreadable"])

    def test_routes_and_models_are_named(self) -> None:
        self.start("handle", "stack")
        self.ends(lambda: self.post("/things/a"), "handle of /things/{id}, POST")
        self.start("ask", "stack")
        self.ends(lambda: self.client().view("mind", "all"), "answer of mind, all")
        self.start("open", "exit", wait=False)
        self.ends(lambda: None, "open of mind")
        self.start("close", "assert")
        self.ends(lambda: self.node.signal(signal.SIGTERM), "close of mind")
        self.start("show")
        with HTTP.open("http://%s:%d/things" % self.node.http):
            self.ends(self.do, "show of /things for faulty/bad, event 1 Done, command id one")

    def test_nothing_is_blamed_for_a_signal_from_outside(self) -> None:
        for before, number in enumerate((signal.SIGKILL, signal.SIGABRT)):
            self.start("decide", "hang")
            with ThreadPoolExecutor() as pool:
                pool.submit(self.do)
                thread, = until(self, lambda: re.findall(r"hangs in thread (\d+)", self.node.log())[before:])
                os.kill(int(thread), number)  # Linux prefers the thread that is named.
                self.assertEqual(self.node.wait(), -number)
        self.assertIn('ended by signal 6 from process %d"' % os.getpid(), self.node.log())
        self.assertNotIn("crashes", os.listdir(self.node.data))


class Together(ClusterTest):
    def begin(self, count: int) -> None:
        for n in range(count):
            self.add("n%d" % n, args=options("faulty"), env={"FAULT_IN": "decide", "FAULT_BY": "pointer"})
        for node in self.nodes:
            self.addCleanup(node.kill9)
        self.wait_even(count)

    def do(self, url: str, fields: dict[str, bool] = BAD, command_id: str = "one") -> int:
        with RetryingClient(url, deadline_s=60) as client:
            return client.command("faulty", "bad", "Do", fields, command_id).code

    def assert_two_ended(self) -> None:
        for node in filter(Node.running, self.nodes):
            self.assertEqual(self.do(node.url), QUARANTINED)
        until(self, lambda: sum(node.log().count('"ended by') for node in self.nodes) == 2)

    def test_three_nodes_with_a_supervisor(self) -> None:
        restarted = []

        def supervise() -> bool:
            for node in self.nodes:
                if not node.running():
                    restarted.append(node.wait())
                    node.start(wait=False)
            return sent.done() and len(restarted) >= 2

        self.begin(3)
        with ThreadPoolExecutor() as pool:
            sent = pool.submit(self.do, self.url)
            until(self, supervise)
        self.assertEqual(sent.result(), QUARANTINED)
        self.assertEqual(self.do(self.url, command_id="another"), QUARANTINED)
        self.assertEqual(self.do(self.url, {}, "harmless"), OK)
        self.assert_two_ended()
        for node in self.nodes:  # Each one, whatever it has missed.
            until(self, lambda: LEARNED in node.log())

    def test_five_nodes_without_one(self) -> None:
        self.begin(5)
        self.assertEqual(self.do(self.url), QUARANTINED)
        until(self, lambda: sum(node.running() for node in self.nodes) == 3)
        self.assert_two_ended()
        for node in self.nodes:  # Who comes without notes is told by the others.
            if not node.running():
                node.wait()
                os.remove(os.path.join(node.data, "crashes"))
                before = len(node.log())
                node.start(wait=False)
                until(self, lambda: LEARNED in node.log()[before:])


if __name__ == "__main__":
    unittest.main()
