#!/usr/bin/env python3
"""troupe work: modules in a process of their own do what they do in a node, and their faults stay there.

    python3 tests/integration/work_module.py        TROUPED and TROUPE name the programs, else build/release
"""
import base64
import functools
import glob
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from typing import Any

from cli import USAGE, run_troupe
from cluster import ClusterTest
from cluster_commands import is_gone
from node import ROOT, Node, troupe, trouped, until

sys.path.insert(0, os.path.join(ROOT, "tests", "client"))
from troupe_client import INTERNAL, OK, QUARANTINED, RetryingClient, command, query  # noqa: E402

BUILT = tempfile.TemporaryDirectory(prefix="troupe-test-")
ROUGH = "tests/fixtures/rough"
BARE = ["--examples", "no", "--shards", "4", "--snapshot-every", "3"]


def tearDownModule() -> None:
    BUILT.cleanup()


@functools.cache
def module(folder: str, *flags: str) -> str:
    source, out = os.path.join(ROOT, folder), tempfile.mkdtemp(dir=BUILT.name)
    subprocess.run(["protoc-c", "--c_out=" + out, "-I", source, *glob.glob(source + "/*.proto")], check=True)
    files = [f for f in glob.glob(source + "/*.c") if not re.search(r"/test_[^/]*$|\.pb-c\.c$", f)]
    subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", *flags, "-I", ROOT + "/proto/include", "-I", out,
                    "-o", out + "/module.so", *files, *glob.glob(out + "/*.c")], check=True)
    os.chmod(out + "/module.so", 0o755)
    return out + "/module.so"


class Worker:
    def __init__(self, test: unittest.TestCase, url: str, *args: str, folder: str = ROUGH,
                 flags: tuple[str, ...] = (), **env: str) -> None:
        self.test = test
        descriptor, self.file = tempfile.mkstemp(dir=BUILT.name)
        self.process = subprocess.Popen(
            [troupe(), "work", "--url", url, "--module", module(folder, *flags), "--patience", "60", *args],
            stderr=descriptor, env=dict(os.environ, **env))
        os.close(descriptor)
        test.addCleanup(self.stop)
        self.says("works for node")

    def log(self) -> str:
        with open(self.file, errors="replace") as file:
            return file.read()

    def says(self, text: str, times: int = 1) -> None:
        until(self.test, lambda: self.log().count(text) >= times or self.process.poll() is not None)
        self.test.assertIn(text, self.log())

    def stop(self) -> None:
        if self.process.returncode is None:
            self.process.terminate()
            self.test.assertEqual(self.process.wait(60), 0, self.log())
        self.test.assertNotRegex(self.log(), "Sanitizer|runtime error|restarting it|killing it")


class Case(unittest.TestCase):
    def open(self, *args: str, data: str | None = None) -> Node:
        node = self.enterContext(Node(data, args=BARE + list(args)))
        self.client = self.enterContext(RetryingClient(node.url))
        return node

    def move(self, node: Node, *args: str) -> None:
        """Without a last word, so that process managers see their last events again."""
        node.kill9()
        node.args = BARE + list(args)
        node.start()

    def do(self, id: str, **fields: Any) -> Any:
        return self.client.command("rough", id, "Do", fields)

    def count(self, id: str) -> int:
        answer = self.client.query("rough", id, "Count")
        return answer.payload["count"] if answer.code == OK else 0

    def echoed(self, last: Any) -> None:
        """Waits until the process manager has saved that it is past that command."""
        def past() -> bool:
            answer = self.client.query("process", "echo", "Offsets")
            return answer.code == OK and sum(answer.payload["offsets"][last.shard:][:1]) >= last.offset
        until(self, past)


class Aggregates(Case):
    def story(self, round: int) -> list[Any]:
        """All that a client is told, but for times and offsets."""
        large = base64.b64encode(bytes(180_000)).decode()
        payloads = [{"how": "refuse"}, {}, {"how": "silently"}, {"how": "nothing"}, {"how": "refuse"}, {"times": 4},
                    {"colour": "GRAY", "numbers": [-1, 0], "real": 0, "inner": {"raw": "AP8=", "inner": {}}},
                    {"real": 1, "raw": ""}, {"hue": 1}, {"how": "contradict"}, {"times": 1000},
                    {"raw": large, "times": 3}, {"raw": large, "times": 9}, {"to": "no such id"}]
        calls = [command("rough", "a", "Do", p, b"%d.%d" % (round, i)) for i, p in enumerate(payloads)]
        calls += [command("rough", "a", "Do", {}, b"0.1"), command("rough", "a", "Do", {"times": 1}, b"0.1"),
                  command("rough", "a", "Do", {}, expected=1), command("rough", "a", "Do", b"\x0a\x05", json=False),
                  command("rough", "a", "Undo"), query("rough", "a", "Count"), query("rough", "b", "Count")]
        answers = [self.client.send_batch([call])[0] for call in calls]
        answers += [self.client.state("rough", "a"), self.client.state("rough", "a", at_seq=2)]
        told: list[Any] = [(a.code, a.payload, re.sub(r"at \S+Z", "", a.error), a.repeated, a.code == OK and a.seq)
                           for a in answers]
        for json in (False, True):
            seq = 1
            while events := self.client.events("rough", "a", seq, json=json).events:
                told += [event._replace(time_ms=0, offset=0) for event in events]
                seq += len(events)
        return told

    def test_a_store_moves_from_the_node_to_a_worker_and_back(self) -> None:
        first = self.open("--module", module(ROUGH))
        self.assertEqual(self.count("a"), 0)  # Its shard has a secret now, so a copy has the same `random`.
        self.assertEqual(first.terminate(), 0)
        copy = shutil.copytree(first.data, os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "data"),
                               ignore=shutil.ignore_patterns("*.sock"))
        first.start()
        expected = [self.story(round) for round in range(3)]
        node = self.open(data=copy)
        for round, story in enumerate(expected):
            self.move(node, *(["--module", module(ROUGH)] if round == 1 else []))
            worker = Worker(self, node.url) if round != 1 else None
            for number, (got, wanted) in enumerate(zip(self.story(round), story, strict=True)):
                self.assertEqual(got, wanted, "round %d, number %d" % (round, number))
            if worker:
                worker.stop()

    def test_reads_old_events_through_upcasters(self) -> None:
        node = self.open("--module", module("tests/fixtures/memo/v1"))
        self.assertEqual(self.client.command("memo", "a", "Write", {"text": "old"}).code, OK)
        self.move(node)
        Worker(self, node.url, "--module", module("tests/fixtures/memo/v2"))
        self.assertEqual(self.client.query("memo", "a", "Read").payload["memos"][0]["colour"], "white")
        self.assertEqual(self.client.events("memo", "a").events[0].payload["text"], "old")
        self.assertEqual(self.do("of-the-other-module").code, OK)

    def test_answers_rightly_without_memory_over_ipc_and_after_a_restart_of_the_node(self) -> None:
        ipc = "ipc://%s/socket" % BUILT.name
        node = self.open("--rpc", ipc)
        Worker(self, ipc, "--memory", "1")
        for round in range(6):
            if round == 4:
                node.restart()
            answers = self.client.send_batch([command("rough", str(i), "Do") for i in range(200)])
            self.assertEqual([a.payload for a in answers], [{"count": round}] * 200)

    def test_says_bye_and_ends_with_its_parent(self) -> None:
        node = self.open()
        Worker(self, " TCP://localhost:%d/ " % node.port, "--name", "polite").stop()
        until(self, lambda: "worker polite is gone: it has left" in node.log())
        killed = Worker(self, node.url).process

        def children() -> list[str]:
            with open("/proc/%d/task/%d/children" % (killed.pid, killed.pid)) as file:
                return file.read().split()
        until(self, lambda: len(children()) == 2)
        pids = children()
        killed.kill()
        killed.wait()
        until(self, lambda: all(is_gone(int(pid)) for pid in pids))

    def test_says_what_is_wrong_at_the_start(self) -> None:
        rough = ["--module", module(ROUGH)]
        node = self.open(*rough)
        for words, said in [([], "needs --module"), (["--module", "none.so"], "module none.so: No such file"),
                            (rough + ["--memory", "1T"], '--memory: expected bytes such as 256M, found "1T"'),
                            (rough + ["--patience", "0.05"], "at least 0.1"), (rough + ["--name", ""], "--name"),
                            (rough + ["--url", "ws://127.0.0.1:%d/" % node.port], "needs tcp, tls+tcp or ipc"),
                            (rough, "rejects this worker")]:
            result = run_troupe("work", *words, url=node.url)
            self.assertEqual(result.code, USAGE, result.err)
            self.assertIn(said, result.err)

    def test_offers_modules_all_functions_that_the_node_does(self) -> None:
        def offered(program: str) -> set[str]:
            return set(re.findall(r" T (troupe_[a-z]\w+)", subprocess.check_output(["nm", "-D", program], text=True)))
        declared: set[str] = set()
        for name in ("aggregate", "process", "projection", "model", "route", "rules"):
            with open("%s/proto/include/troupe/%s.h" % (ROOT, name)) as header:
                declared.update(re.findall(r"(?m)^(?!static|typedef)\w[^(;]*\b(troupe_\w+)\(", header.read()))
        self.assertIn("troupe_emit", declared)
        self.assertEqual(declared - offered(trouped()), set())
        self.assertEqual(offered(trouped()) - offered(troupe()), set())


class Faults(Case):
    def test_fail_their_command_and_no_other(self) -> None:
        worker = Worker(self, self.open().url)
        faults = {"decide": "signal 11 in decide", "abort": "signal 6 in decide", "descend": "signal 11 in decide",
                  "exit": "exit() in decide", "evolve": "signal 11 in evolve"}
        for round, (how, said) in enumerate(faults.items()):
            if round % 2:  # Else the turns beside the bad one are first turns.
                self.assertEqual({self.count(str(i)) for i in range(20)}, {2 * round})
            calls = [command("rough", str(i % 20), "Do") for i in range(40)]
            calls.insert(20, command("rough", "2", "Do", {"how": how}, how.encode()))
            answers = self.client.send_batch(calls)
            bad, text = answers.pop(20), "ended by %s of rough/2, Do, command id %s" % (said, how)
            self.assertEqual((bad.code, bad.error), (INTERNAL, "defect in aggregate rough: " + text))
            self.assertEqual([(a.error, a.seq) for a in answers], [("", 2 * round + 1 + i // 20) for i in range(40)])
            until(self, lambda: worker.log().endswith(text + '"\n'))
            self.assertEqual(worker.log().count(text), 1)
        self.assertIn("in answer of rough/7, Count", self.client.query("rough", "7", "Count", {"how": "answer"}).error)

    def test_a_function_that_does_not_return_is_ended(self) -> None:
        worker = Worker(self, self.open().url, "--patience", "0.4")
        self.assertEqual(self.do("a", how="loop").code, INTERNAL)
        worker.says("exceeded --turn-timeout in decide of rough/a, Do")
        self.assertEqual(self.do("a").seq, 1)

    def test_a_stored_event_quarantines_its_entity_only(self) -> None:
        node = self.open("--module", module(ROUGH))
        self.do("a", how="replay")
        self.move(node)
        Worker(self, node.url, ROUGH_REPLAY="1")
        answer = self.do("a")
        self.assertEqual(answer.code, QUARANTINED)
        self.assertIn("signal 11 in evolve of rough/a, Did", answer.error)
        self.assertEqual(self.do("b").code, OK)

    def test_a_process_manager_stands_still_until_the_event_is_skipped(self) -> None:
        node = self.open()
        worker = Worker(self, node.url)
        bad = {how: self.do("a", how=how, to="b") for how in ("react", "outcome")}
        self.do("a", to="c")
        for how, answer in bad.items():
            event = "%d:%d" % (answer.shard, answer.offset)
            worker.says("troupe process skip echo " + event)
            self.assertIn("signal 11 in %s of echo" % how, worker.log())
            self.assertEqual(self.count("c"), 0)
            skipped = run_troupe("process", "skip", "echo", event, url=node.url)
            self.assertEqual(skipped.code, 0, skipped.err)
        until(self, lambda: self.count("c") == 1)
        self.assertEqual(self.count("b"), 1)


class Processes(Case):
    def test_a_move_doubles_nothing_and_neither_does_a_recovery(self) -> None:
        node = self.open("--module", module(ROUGH))
        self.do("a", to="b", times=9)
        until(self, lambda: self.count("b") == 10)
        self.move(node)
        worker = Worker(self, node.url)
        self.echoed(self.do("a", to="b", times=9))
        node.terminate()
        self.assertEqual(run_troupe("cluster", "recover", node.data).code, 0)
        node.start()
        worker.says("works for node", 2)
        self.do("a", to="b", times=9)
        until(self, lambda: self.count("b") >= 30)
        worker.stop()
        self.move(node, "--module", module(ROUGH))
        self.do("a", to="last")
        until(self, lambda: self.count("last"))
        self.assertEqual(self.count("b"), 30)

    def test_two_share_the_events_and_one_takes_over_from_the_other(self) -> None:
        node = self.open()
        workers = [Worker(self, node.url), Worker(self, node.url)]

        def shares() -> list[int]:
            listed = self.client.query("$consumers", "echo", "List").payload["consumers"]
            return sorted(owner["shards"] for consumer in listed for owner in consumer["owners"])

        until(self, lambda: shares() == [2, 2])
        for worker in workers:
            for id in range(16):
                self.do(str(id), to="b")
            if worker is workers[0]:
                worker.stop()
        until(self, lambda: self.count("b") >= 32)
        self.assertEqual((shares(), self.count("b")), ([4], 32))

    def test_the_shop_with_its_view_in_a_node_for_views(self) -> None:
        node = self.open()
        Worker(self, node.url, folder="docs/shop/c").says("trouped --roles view --feed " + node.url)
        views = self.enterContext(Node(args=["--roles", "view", "--feed", node.url, "--examples", "no",
                                             "--module", module("docs/shop/c")]))
        self.client.command("stock", "tea", "Add", {"quantity": 3})
        for id, quantity in (("a", 2), ("b", 4)):
            self.client.command("order", id, "Place",
                                {"customer": "ann", "lines": [{"sku": "tea", "quantity": quantity, "price": 5}]})
        with RetryingClient(views.url) as client:
            until(self, lambda: [row["status"] for row in client.view("orders", "all")] == ["confirmed", "cancelled"])
        self.assertEqual(self.client.state("stock", "tea").payload["state"], {"available": 1})


class Cluster(ClusterTest, Case):
    def test_finds_all_nodes_and_outlives_the_one_that_it_was_given(self) -> None:
        first = self.add("n1", args=BARE[:2])
        worker = Worker(self, first.url)
        others = [self.add(name, args=BARE[:2]) for name in ("n2", "n3")]
        self.wait_even(3)
        worker.says("works for node", 3)
        first.kill9()
        self.client = self.enterContext(RetryingClient(",".join(node.url for node in others)))
        self.assertEqual(self.do("a", how="abort").code, INTERNAL)
        self.client.send_batch([command("rough", str(i), "Do", {"to": "all"}) for i in range(64)])
        until(self, lambda: self.count("all") == 64)


if __name__ == "__main__":
    unittest.main()
