#!/usr/bin/env python3
"""The incidents of docs/operate.md, played on real nodes: each is caused, seen in `troupe status` and
/metrics of every node that runs, and ended by what its sentence says. They are played side by side.
How long each took to be seen is printed.

    python3 tests/integration/runbook.py [Incidents.test_NAME]...

With RUNBOOK_ALL=1 it also waits the 30 s after which effects count as unsent.
"""
import contextlib
import functools
import glob
import http.client
import json
import os
import pty
import random
import re
import resource
import shutil
import sqlite3
import struct
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, Callable, Iterator, Sequence

from health import SOURCE as GREEDY
from node import ROOT, Node, troupe, trouped
from workers_status import application

sys.path.insert(0, os.path.join(ROOT, "tests", "client"))
import troupe_client as wire  # noqa: E402
from troupe_worker import Counter, Worker  # noqa: E402

RPC, PEER, HTTP = 17470, 17471, 17480  # Each node has a loopback address of its own.
PATIENCE_S = 90
DAY_S = 86400
BUILT: dict[str, str] = {}


def setUpModule() -> None:
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    folder = tempfile.TemporaryDirectory(prefix="troupe-test-")
    unittest.addModuleCleanup(folder.cleanup)
    tests = os.path.join(ROOT, "tests")
    subprocess.run(["protoc-c", "--c_out=.", "-I", tests + "/fixtures/faulty", "faulty.proto"], check=True,
                   cwd=folder.name)
    with open(folder.name + "/greedy.c", "w") as file:
        file.write(GREEDY)
    faulty = [tests + "/fixtures/faulty/faulty.c", "faulty.pb-c.c", "-DVERSION=1"]
    for name, words in {"weather": [tests + "/fixtures/weather/weather.c"], "fsfault": [tests + "/support/fsfault.c"],
                        "picky": [tests + "/fixtures/picky/picky.c"], "greedy": ["greedy.c"],
                        "faulty": faulty + ["-DMENDED=0"], "mended": faulty + ["-DMENDED=1"]}.items():
        BUILT[name] = "%s/%s.so" % (folder.name, name)
        subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-I", ROOT + "/proto/include", "-I.", "-o",
                        BUILT[name], *words], check=True, cwd=folder.name)


class Machine(Node):
    """A node with a clock and a disk of its own. Its syncs cost nothing, so that the disk of the test's
    machine is no incident, or 600 ms while the file `slow` is there."""

    def __init__(self, folder: str, host: str, name: str, args: Sequence[str]) -> None:
        super().__init__(data=os.path.join(folder, name + "'s data"), args=args, port=RPC, start=False,
                         timeout=PATIENCE_S)
        self.host, self.name = host, name
        self.weather, self.slow = os.path.join(folder, name + ".weather"), os.path.join(folder, name + ".slow")
        open(self.weather, "w").close()
        self.change()
        self.env.update(LD_PRELOAD=BUILT["weather"] + " " + BUILT["fsfault"], WEATHER=self.weather,
                        FS_FAULT="sync:lie", FAULT_IN="", FAULT_BY="", ASAN_OPTIONS="verify_asan_link_order=0")

    def change(self, ahead_s: int = 0, older_s: int = 0, free_bytes: int = 0) -> None:
        with open(self.weather, "r+b") as file:
            file.write(struct.pack("3q", ahead_s, older_s, free_bytes))

    def command(self) -> list[str]:
        writer = ["--workers", "1", "--cluster", "tcp://%s:%d" % (self.host, PEER), "--journal", "1M"]
        return [trouped(), "--data", self.data, "--name", self.name, "--rpc", self.url, "--http",
                "%s:%d" % (self.host, HTTP), *([] if "--feed" in self.args else writer), *self.args]

    def get(self, path: str) -> tuple[int, str]:
        """0: no answer."""
        with contextlib.closing(http.client.HTTPConnection(self.host, HTTP, timeout=5)) as link:
            try:
                link.request("GET", path)
                response = link.getresponse()
                return response.status, response.read().decode()
            except (OSError, http.client.HTTPException):
                return 0, ""

    def figure(self, name: str) -> list[float]:
        return [float(value) for value in re.findall(r"^%s(?:{.*})? (\S+)$" % re.escape(name), self.get("/metrics")[1],
                                                     re.MULTILINE)]

    def alerts(self) -> set[str] | None:
        status, text = self.get("/metrics")
        return set(re.findall(r'^troupe_trouble{kind="(\w+)"} 1', text, re.MULTILINE)) if status == 200 else None


class Stage(unittest.TestCase):
    """What one incident is played on."""

    def __init__(self, folder: str, stack: contextlib.ExitStack) -> None:
        super().__init__()
        self.folder, self.stack = folder, stack
        self.net = "127.%d.%d." % (random.SystemRandom().randint(1, 254), random.SystemRandom().randint(0, 255))
        self.nodes: list[Machine] = []
        self.began = time.monotonic()
        self.times: list[str] = []

    def machines(self, count: int, *args: str) -> list[Machine]:
        hosts = [self.net + str(i + 1) for i in range(count)]
        join = ["--join", ",".join("tcp://%s:%d" % (host, RPC) for host in hosts)] if count > 1 else []
        for i, host in enumerate(hosts):
            self.nodes.append(Machine(self.folder, host, "n%d" % (i + 1), ["--shards", "2", *join, *args]))
            self.stack.callback(self.nodes[-1].kill9)
        return self.nodes

    def start(self, count: int = 0, *args: str) -> list[Machine]:
        """All nodes run, hold every shard, have heard of each other, and nothing is wrong."""
        for node in self.machines(count, *args) if count else self.nodes:
            node.start(wait=False)
        for node in self.nodes:
            node.wait_ready()
        if len(self.nodes) > 1:
            self.until("all hold all", self.is_spread)
            self.until("all have heard all", lambda: all(
                len(node.figure("troupe_peer_clock_offset_seconds")) == len(self.nodes) - 1 for node in self.nodes))
        self.ends()
        return self.nodes

    def is_spread(self) -> bool:
        with wire.RetryingClient(self.url) as client:
            groups = client.cluster()["groups"]
        return all(not group["moving"] and sum(r["voter"] for r in group["replicas"]) == len(self.nodes) and
                   group["leader"] != 0 and group["preferred"] in (0, group["leader"]) for group in groups)

    @property
    def running(self) -> list[Machine]:
        return [node for node in self.nodes if node.running()]

    @property
    def url(self) -> str:
        return ",".join(node.url for node in self.running)

    def until(self, what: str, look: Callable[[], Any]) -> Any:
        end = time.monotonic() + PATIENCE_S
        while time.monotonic() < end:
            if seen := look():
                return seen
            time.sleep(.2)
        self.fail("in vain waited until " + what)

    def shell(self, command: str, url: str = "") -> str:
        env = dict(os.environ, TROUPE_URL=url or self.url,
                   PATH=os.path.dirname(os.path.abspath(troupe())) + ":" + os.environ["PATH"])
        done = subprocess.run(["bash", "-c", command], env=env, cwd=self.folder, capture_output=True, text=True,
                              timeout=PATIENCE_S)
        self.assertEqual(done.returncode, 0, command + "\n" + done.stderr)
        return done.stdout

    def send(self, entity: str, command: str = "Open", fields: dict[str, Any] | None = None) -> int:
        with wire.RetryingClient(self.url, deadline_s=PATIENCE_S) as client:
            return int(client.command(*entity.split("/", 1), command, fields or {}).code)

    def cause(self) -> None:
        self.began = time.monotonic()

    def says(self, node: Machine, kind: str, words: str) -> str:
        if kind not in (node.alerts() or ()):
            return ""
        out = self.shell("troupe status --timeout 30", node.url)
        troubles = json.loads(out).get("troubles", [])
        found = [one["text"] for one in troubles if one["kind"] == kind and re.search(words, one["text"])]
        if found:
            self.assertTrue(out.startswith('{"attention":['), out)
            self.assertEqual(json.loads(out)["attention"], [one["text"] for one in troubles])
        return str(found[0]) if found else ""

    def seen(self, kind: str, words: str, nodes: Sequence[Machine] = ()) -> str:
        """The sentence of the first node, when all of them have one."""
        said = [self.until("%s says %s" % (node.name, words), functools.partial(self.says, node, kind, words))
                for node in nodes or self.running]
        self.times.append("%-18s seen after %4.1f s: %s" % (kind, time.monotonic() - self.began, said[0]))
        return str(said[0])

    def obey(self, sentence: str, *machines: Machine) -> str:
        """Runs the command at its end. The test stands in for systemd on these machines."""
        command = sentence.rsplit(": ", 1)[1]
        if not machines:
            return self.shell(command)
        for node in machines:
            if command == "systemctl restart trouped":
                node.terminate()
            elif command == "timedatectl set-ntp true":
                node.change()
                continue
            else:
                self.assertEqual(command, "systemctl start trouped")
            node.start(wait=False)
        for node in machines:
            node.wait_ready()
        return ""

    def ends(self) -> None:
        for node in self.nodes:
            self.until(node.name + " is well", lambda: not node.running() or node.alerts() == set() and
                       '"attention"' not in node.get("/v1/status")[1])

    @contextlib.contextmanager
    def meanwhile(self, act: Callable[[], Any]) -> Iterator[None]:
        """Five times a second."""
        def repeat() -> None:
            while not over.wait(.2):
                act()

        over = threading.Event()
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(repeat)
            try:
                yield
            finally:
                over.set()
            running.result()

    def load(self) -> contextlib.AbstractContextManager[None]:
        return self.meanwhile(lambda: self.assertEqual(self.send("account/" + os.urandom(4).hex()), wire.OK))


Play = Callable[[Stage], None]


def perform(play: Play) -> list[str]:
    with tempfile.TemporaryDirectory(prefix="troupe-test-") as folder, contextlib.ExitStack() as stack:
        stage = Stage(folder, stack)
        try:
            play(stage)
        except Exception as error:
            for node in stage.nodes:
                error.add_note("---- %s: %s\n%s" % (node.name, node.alerts(), node.log()[-3000:]))
            raise
    return stage.times


class Incidents(unittest.TestCase):
    """Has a case for each of the plays below. Those that were asked for begin together."""

    plays: dict[str, Play] = {}
    asked: list[str] = []
    running: dict[str, Future[list[str]]] = {}

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.asked.append(name)

    @classmethod
    def setUpClass(cls) -> None:
        pool = cls.enterClassContext(ThreadPoolExecutor(len(cls.asked)))
        cls.running = {name: pool.submit(perform, cls.plays[name]) for name in cls.asked}

    @classmethod
    def tearDownClass(cls) -> None:
        print("", *(line for run in cls.running.values() if run.exception() is None for line in run.result()), sep="\n")


def incident(play: Play) -> None:
    def case(self: Incidents) -> None:
        self.running[name].result()

    name = "test_" + play.__name__
    Incidents.plays[name] = play
    setattr(Incidents, name, case)


@incident
def a_full_disk_and_a_clock_that_is_off(stage: Stage) -> None:
    n1, n2, n3 = stage.start(3)
    stage.cause()
    n2.change(free_bytes=100 << 20)
    n3.change(ahead_s=-90)
    full = stage.seen("disk_full", "^On n2: .* 100 MiB are free and 256 are needed")
    clock = stage.seen("clock_off", "^The clock of n3 is 90 s behind")
    stage.assertEqual(n2.figure("troupe_disk_free_bytes"), [100 << 20])
    stage.assertEqual([round(offset) for offset in sorted(n1.figure("troupe_peer_clock_offset_seconds"))], [-90, 0])
    stage.assertEqual([n2.get("/health/" + probe)[0] for probe in ("ready", "live")], [503, 200])
    stage.assertIn("Avail", stage.obey(full))
    n2.change()
    stage.obey(clock, n3)
    stage.ends()
    stage.until("n2 is ready", lambda: n2.get("/health/ready")[0] == 200)


@incident
def a_node_that_is_down(stage: Stage) -> None:
    n3 = stage.start(3)[2]
    stage.cause()
    n3.kill9()
    stage.obey(stage.seen("node_down", "^The node n3 cannot be reached"), n3)
    stage.ends()


@incident
def a_node_that_is_gone_for_good(stage: Stage) -> None:
    n3 = stage.start(3)[2]
    stage.shell("troupe cluster configure --dead-after 2")
    stage.cause()
    n3.kill9()
    stage.obey(stage.seen("node_down", "^The node n3 .* counts as dead"))
    stage.ends()


@incident
def a_lost_majority(stage: Stage) -> None:
    n1, n2, n3 = stage.start(3)
    stage.cause()
    n2.kill9()
    n3.kill9()
    sentence = stage.seen("majority_lost", "n[23], n[23] cannot be reached")
    stage.assertEqual([n1.get("/health/" + probe)[0] for probe in ("ready", "live", "started")], [503, 200, 200])
    stage.obey(sentence, n2, n3)
    stage.ends()
    stage.assertEqual(stage.send("account/again"), wire.OK)


@incident
def a_majority_that_is_gone_for_good(stage: Stage) -> None:
    n1, n2 = stage.start(2)
    stage.assertEqual(stage.send("account/kept"), wire.OK)
    stage.cause()
    n2.kill9()
    command, = re.findall(r"run (troupe cluster recover .*?)\), ", stage.seen("majority_lost", "n2 cannot be reached"))
    n1.terminate()
    stage.shell(command)
    n1.start()
    stage.assertEqual(stage.send("account/kept", "Deposit", {"amount": 1}), wire.OK)
    stage.ends()


@incident
def a_slow_disk(stage: Stage) -> None:
    n2 = stage.machines(3)[1]
    n2.env.update(FS_FAULT="sync:slow", FS_SLOW_MS="600", FS_TRIGGER=n2.slow)
    stage.start()
    with stage.load():
        stage.cause()
        open(n2.slow, "w").close()
        sentence = stage.seen("node_slow", r"^On n2: The disk takes \d+ ms")
    stage.obey(sentence)
    stage.ends()
    stage.assertIn(n2.wait(PATIENCE_S), (0, 1))  # So slow a disk may not stop in time.
    stage.assertIn("has left its cluster", n2.log())


@incident
def a_worker_that_never_comes_back(stage: Stage) -> None:
    """Nobody asks whether it is ready."""
    n1, n2, n3 = stage.machines(3, "--module", BUILT["faulty"])
    n3.env.update(FAULT_IN="answer", FAULT_BY="hang")
    stage.start()
    stage.assertEqual(stage.send("faulty/one", "Do"), wire.OK)
    link = stage.stack.enter_context(contextlib.closing(wire.Link(n3.host, RPC)))
    stage.cause()
    ask = wire.encode_call(wire.query("faulty", "one", "Ask", {"bad": True}, stale=True), 1)
    stage.until("n3 answers it itself", lambda: "hangs" in n3.log() or not link.send(ask))
    sentence = stage.seen("node_slow", "^On n3: A shard thread has not responded", [n1, n2])
    stage.assertIn("node_slow", n3.alerts() or ())
    stage.assertIn("A shard thread has not responded", n3.get("/v1/status")[1])
    n3.change(older_s=30)
    stage.until("n3 is to be restarted", lambda: n3.get("/health/live")[0] == 503)
    stage.assertEqual(n3.get("/health/ready")[0], 503)
    n3.kill9()  # as systemd does in the end
    stage.obey(sentence, n3)
    stage.ends()


@incident
def too_many_calls(stage: Stage) -> None:
    n1, = stage.start(1)
    poll = wire.encode_call(wire.Call(wire.FEED, "", "", "", wire.chunk(1, "end") + wire.number(5, 60000), b"", None,
                                      True, 0), 1)
    with contextlib.closing(wire.Link(n1.host, RPC)) as link:
        stage.cause()
        for _ in range(256):
            link.send(poll)
        with stage.meanwhile(lambda: link.send(poll)):
            sentence = stage.seen("overloaded", "^Calls are rejected as BUSY")
            stage.assertEqual(wire.decode_answers(link.receive()[1])[0].code, wire.BUSY)
            stage.assertIn("n1", stage.obey(sentence))
    stage.ends()


@incident
def a_process_manager_that_has_stopped(stage: Stage) -> None:
    n1 = stage.start(2, "--module", BUILT["greedy"])[0]
    stage.cause()
    stage.send("account/greedy")
    sentence = stage.seen("process_stopped", "^The process manager faulty has stopped")

    # On a terminal it comes first, with the command in a line of its own.
    def on_a_terminal(*words: str) -> str:
        ours, theirs = pty.openpty()
        text = b""
        with (subprocess.Popen([troupe(), "status", "--url", n1.url, *words], stdout=theirs,
                               env=os.environ | {"NO_COLOR": "1"}),
              open(ours, "rb", 0) as screen):
            os.close(theirs)
            with contextlib.suppress(OSError):
                while part := screen.read(4096):
                    text += part
        return text.decode()

    what, command = sentence.rsplit(": ", 1)
    words = f"ALERT process_stopped {what}: {command} Health 1 alert"
    stage.until("a terminal shows it", lambda: "".join(on_a_terminal().split()).startswith("".join(words.split())))
    stage.assertIn("    " + command, on_a_terminal().splitlines())
    stage.assertEqual(*map(json.loads(on_a_terminal("--json")).get, ("alerts", "troubles")))
    stage.assertIn("store", json.loads(on_a_terminal("--json")))
    stage.obey(sentence)
    stage.ends()
    stage.assertIn("no alerts", on_a_terminal())


@incident
def views_that_cannot_apply_an_event(stage: Stage) -> None:
    """Each node has views of its own, so the command has to reach the right one."""
    n1, n2 = stage.machines(2, "--module", BUILT["picky"], "--roles", "write,view", "--projection", "strict")
    n1.env["PICKY_LENIENT"] = stage.folder
    n2.env["PICKY_LENIENT"] = stage.folder + "/mended"
    stage.start()
    stage.cause()
    stage.send("account/bad")
    sentence = stage.seen("projection_stuck", "^On n2: The view strict has stopped .*bad is not liked")
    stage.cause()
    stage.obey(sentence)
    sentence = stage.seen("projection_stuck", "^On n2: The view strict lacks 1 event ")
    open(stage.folder + "/mended", "w").close()
    stage.obey(sentence)
    stage.ends()


@incident
def a_view_whose_database_is_away(stage: Stage) -> None:
    n1, = stage.start(1, "--roles", "write,view", "--projection", "bank_totals")
    stage.until("it is ready", lambda: n1.get("/health/ready")[0] == 200)
    with contextlib.ExitStack() as locks:
        for path in glob.glob(glob.escape(n1.data) + "/views/**/*-wal", recursive=True):
            database = locks.enter_context(contextlib.closing(sqlite3.connect(path[:-4], timeout=PATIENCE_S)))
            database.execute("BEGIN IMMEDIATE")
        stage.cause()
        stage.send("account/late")
        stage.seen("projection_stuck", "^The view bank_totals .*database")
    stage.ends()


@incident
def a_node_of_views_that_has_lost_its_feed(stage: Stage) -> None:
    n1, n2 = stage.machines(2)
    n1.args, n2.args = ["--shards", "2"], ["--roles", "view", "--feed", n1.url, "--projection", "bank_totals"]
    n1.start()
    n2.start()
    stage.until("it knows its lag", lambda: '"lagEvents":0' in stage.shell("troupe status", n2.url))
    stage.cause()
    n1.kill9()
    sentence = stage.seen("projection_stuck", "^The view bank_totals is stalled, waiting for the feed")
    n1.start()
    stage.ends()
    stage.assertIn("bank_totals", stage.obey(sentence))


@incident
def a_module_that_ends_the_node(stage: Stage) -> None:
    module = shutil.copy(BUILT["faulty"], stage.folder)
    n1, = stage.machines(1, "--module", module)
    n1.env.update(FAULT_IN="decide", FAULT_BY="pointer")
    for _ in range(2):
        with wire.TroupeClient(n1.start().host, RPC) as client, contextlib.suppress(OSError):
            client.command("faulty", "one", "Do", {"bad": True})
        n1.wait()
    stage.cause()
    n1.start()
    sentence = stage.seen("quarantined", "fixed build of faulty.so")
    os.rename(shutil.copy(BUILT["mended"], stage.folder), module)
    stage.obey(sentence, n1)
    stage.ends()
    stage.assertEqual(stage.send("faulty/one", "Do", {"bad": True}), wire.OK)


@incident
def an_entity_that_contradicts_its_aggregate(stage: Stage) -> None:
    module, entity = shutil.copy(BUILT["faulty"], stage.folder), "faulty/it's$(mine);é"
    n1, = stage.start(1, "--module", module)
    stage.send(entity, "Do", {"bad": True})
    n1.kill9()
    n1.env.update(FAULT_IN="evolve", FAULT_BY="refusal")
    n1.start()
    stage.cause()
    stage.assertEqual(stage.send(entity, "Do"), wire.QUARANTINED)
    sentence = stage.seen("quarantined", "^The entity .* is quarantined")
    stage.assertIn('"Done"', stage.shell(re.findall(r"\((troupe events .*)\), then", sentence)[0]))
    os.rename(shutil.copy(BUILT["mended"], stage.folder), module)
    stage.obey(sentence, n1)
    stage.assertEqual(stage.send(entity, "Do"), wire.OK)
    stage.ends()


@incident
def a_schedule_whose_type_is_gone(stage: Stage) -> None:
    n1, = stage.start(1, "--module", BUILT["mended"])
    stage.shell("troupe schedule add tick 'every 1s' faulty/one Do")
    n1.kill9()
    usual, n1.args = n1.args, ["--shards", "2"]
    n1.start()
    stage.cause()
    sentence = stage.seen("timers_stuck", "^Timers or schedules .* 1 of them .*faulty")
    stage.assertRegex(stage.obey(sentence), "tick +failing")
    stage.assertEqual(n1.get("/health/ready")[0], 200)
    n1.kill9()
    n1.args = usual
    n1.start()
    stage.until("it has fired", lambda: n1.figure("troupe_timers_fired_total") > [0])
    stage.ends()


@incident
def an_effect_that_nobody_sends_and_that_is_not_allowed(stage: Stage) -> None:
    """Its receiver is the node itself."""
    n1, = stage.start(1, "--roles", "write")
    receiver = "%s:%d" % (n1.host, HTTP)

    def allow(destination: str) -> None:
        n1.terminate()
        n1.args = ["--shards", "2", "--roles", "write,effects", "--effects-allow", destination]
        n1.start()

    stage.cause()
    stage.send("account/one", "$Effect", {"method": "GET", "url": "http://%s/health/live" % receiver})
    if os.environ.get("RUNBOOK_ALL"):
        stage.assertIn(receiver, stage.obey(stage.seen("effects_unsent", "--effects-allow")))
    allow("%s:%d" % (n1.host, RPC))
    stage.cause()
    sentence = stage.seen("effects_parked", "^Effects have failed for good")
    allow(receiver)
    stage.obey(sentence)
    stage.until("it is sent", lambda: stage.shell("troupe effects list --json") == "")
    stage.ends()


class Labelled(Counter):
    """The next release: its command has one more field."""
    declaration = {**Counter.declaration, "messages": [{"name": "Add", "fields": [
        {"name": "n", "type": "int64"}, {"name": "label", "type": "string", "optional": True}]}]}


@incident
def a_rollback_under_new_callers_and_a_type_without_a_worker(stage: Stage) -> None:
    nodes = stage.start(3, "--examples", "no")

    def work(aggregate: Counter, total: int) -> Worker:
        worker = Worker(nodes[0].url, aggregate)
        stage.stack.callback(worker.close)
        stage.until("it is connected", lambda: all(node.figure("troupe_type_workers") == [total] for node in nodes))
        return worker

    def call() -> None:
        with wire.TroupeClient(nodes[0].host, RPC) as client:
            client.send_batch([wire.command("counter", "c%d" % i, "Add", {"n": 1, "label": "x"}) for i in range(8)])

    old = work(Counter(), 1)
    work(Labelled(), 2).close()
    stage.until("it has left", lambda: all(node.figure("troupe_type_workers") == [1] for node in nodes))
    stage.cause()
    with stage.meanwhile(call):
        stage.assertIn("counter", stage.obey(stage.seen("calls_unserved", "^Calls to the type counter wait or fail")))
        stage.until("the reason is said", lambda: stage.says(nodes[1], "calls_unserved", "label"))
        stage.until("nothing else is said", lambda: nodes[1].alerts() == {"calls_unserved"})
        new = work(Labelled(), 2)
    stage.assertEqual(stage.send("counter/c0", "Add", {"n": 1, "label": "x"}), wire.OK)
    stage.ends()
    stage.cause()
    old.close()
    new.close()
    sentence = stage.seen("worker_missing", "^The type counter has no worker")
    stage.until("all are ready", lambda: [node.get("/health/ready")[0] for node in nodes] == [200] * 3)
    stage.assertIn("counter", stage.obey(sentence))
    stage.assertIn("--force", stage.shell("troupe release drop counter 2>&1 || true"))  # It has events.
    stage.shell("troupe release drop counter --force")
    stage.ends()


@incident
def consumers_of_workers_that_fail(stage: Stage) -> None:
    stage.start(1, "--examples", "no")
    stage.stack.enter_context(application(stage.folder, stage.url))
    stage.until("it is connected", lambda: len(stage.nodes[0].figure("troupe_process_manager_workers")) == 2 and
                stage.nodes[0].figure("troupe_type_workers") == [1])
    stage.cause()
    stage.send("order/b", "Place", {"item": "bad"})
    stage.send("order/s", "Place", {"item": "slow"})
    stage.obey(stage.seen("process_stopped", "^The process manager fulfil has stopped"))
    stage.obey(stage.seen("projection_stuck", "^The projection orders has stopped"))
    stage.obey(stage.seen("process_stopped", "^The process manager notify is stalled"))
    stage.shell("troupe projection drop orders --all")
    stage.ends()


@incident
def a_certificate_that_ends(stage: Stage) -> None:
    lenient = ["--insecure-listen-anywhere", "--tokens", "optional"]
    n1, = stage.machines(1)
    for name, seconds in (("NEW.pem", 398 * DAY_S), ("node's.pem", 90 * DAY_S)):
        n1.args = ["--tls", "auto", "--tls-lifetime", str(seconds), *lenient]
        n1.start().terminate()
        own = shutil.copy(n1.data + "/tls/node.pem", os.path.join(stage.folder, name))
    n1.args = ["--tls-cert", own, *lenient]
    stage.start()
    stage.cause()
    n1.change(ahead_s=70 * DAY_S)
    stage.seen("certificate_ending", "^the certificate of this node expires at")
    stage.cause()
    n1.change(ahead_s=91 * DAY_S)
    stage.obey(stage.seen("certificate_ending", "^the certificate of this node has expired at"))
    stage.ends()


@incident
def none_while_nodes_start_one_by_one_and_roll(stage: Stage) -> None:
    """From nothing and after a full stop, each when the one before says that it has done its part."""
    nodes = stage.machines(3, "--roles", "write,view", "--projection", "bank_totals")

    def probe(node: Machine, name: str) -> None:
        stage.until("%s is %s" % (node.name, name), lambda: node.get("/health/" + name)[0] == 200)

    for _ in range(2):
        for node in nodes:
            node.terminate()
        for node in nodes:
            probe(node.start(wait=False), "started")
            probe(node, "live")
            if node is nodes[0]:
                stage.assertEqual(node.get("/health/ready")[0], 503)
        for node in nodes:
            probe(node, "ready")
        stage.until("all hold all", stage.is_spread)
    with stage.load():
        for node in nodes:
            node.terminate()
            probe(node.start(wait=False), "ready")
    stage.assertEqual([line for node in nodes for line in node.log().splitlines() if "module=troubles" in line], [])


@incident
def none_for_a_node_that_was_stopped_on_purpose(stage: Stage) -> None:
    """It has been unreachable for longer than one that was killed after it."""
    n4, n5 = stage.start(5, "--replication", "5")[3:]
    n4.terminate()
    stage.cause()
    n5.kill9()
    stage.seen("node_down", "^The node n5 cannot be reached")
    for node in stage.running:
        stage.assertNotIn("The node n4", node.get("/v1/status")[1])


if __name__ == "__main__":
    unittest.main()
