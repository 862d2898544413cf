#!/usr/bin/env python3
"""The process managers of C modules in a node: on the engine of runs, and through the upgrade to it.

    python3 tests/integration/module_runs.py        TROUPED and TROUPE name the programs, else build/release
"""
import os
import sys
import tarfile
import tempfile
import time
import unittest
from typing import Any

import consumers
from cli import Result, run_troupe
from node import ROOT, Node, until
from work_module import BUILT, ROUGH, Worker, module

sys.path.insert(0, os.path.join(ROOT, "tests", "client"))
from troupe_client import NOT_FOUND, OK, TIMEOUT, RetryingClient, TroupeClient, chunk, number  # noqa: E402

HALF_DONE = ROOT + "/tests/fixtures/half-done-0.14.0.tar.gz"
LONG_WAIT = ROOT + "/tests/fixtures/long-wait-0.14.0.tar.gz"


def tearDownModule() -> None:
    BUILT.cleanup()


class Case(unittest.TestCase):
    """A plan lists the orders for an event that says "plan". No node has the type `absent`, so that order stays open.
    A word without an id is a defect."""

    def open(self, plan: str, *args: str, data: str | None = None, name: str = "") -> None:
        built = module(ROUGH, f'-DECHO_NAME="{name}"', "-O1") if name else module(ROUGH)
        self.node = self.enterContext(
            Node(data, args=["--examples", "no", "--module", built, *args], env={"ROUGH_PLAN": plan}))
        self.client = self.enterContext(RetryingClient(self.node.url))

    def deploy(self, plan: str) -> None:
        self.node.kill9()
        self.node.env["ROUGH_PLAN"] = plan
        self.node.start()

    def do(self, id: str, **fields: Any) -> str:
        sent = self.client.command("rough", id, "Do", fields)
        self.assertEqual(sent.code, OK, sent)
        return f"{sent.shard}:{sent.offset}"

    def count(self, id: str) -> int:
        answer = self.client.query("rough", id, "Count")
        return answer.payload["count"] if answer.code == OK else 0

    def troupe(self, *words: str) -> Result:
        done = run_troupe(*words, url=self.node.url)
        self.assertEqual(done.code, 0, done.err)
        return done

    def registry(self) -> dict[str, str]:
        rows = self.client.query("troupe.consumers", "registry", "Rows", {}).payload or {"rows": []}
        return {row["key"]: row["value"] for row in rows["rows"]}

    def alert(self, text: str) -> str:
        return until(self, lambda: "".join(line for line in self.client.status().get("attention", []) if text in line))

    def half_done(self, id: str) -> str:
        place = self.do(id, how="plan", to="-")
        until(self, lambda: self.count("first"))
        return place

    def finish(self, id: str) -> None:
        """Returns when the entity's events so far are handled."""
        before = self.count("last")
        self.do(id, to="last")
        until(self, lambda: self.count("last") > before)


class OnTheEngine(Case):
    def wait(self, place: str, wait_ms: int) -> Any:
        return self.client.query("$consumers", "echo", "Wait", {"position": place, "wait_ms": wait_ms})

    def test_a_halted_run_holds_back_only_its_entity_and_ends_once_after_the_fix(self) -> None:
        self.open("defect", "--shards", "1")
        self.assertEqual(self.troupe("process", "runs", "echo").lines, [])
        place = self.do("poisoned", how="plan", to="-")
        self.do("poisoned", to="behind")
        self.assertIn("troupe process skip echo " + place, self.alert("echo has stopped"))
        for i in range(3):
            last = self.do("other%d" % i, to="target", times=499)
            self.assertEqual(self.wait(last, 30_000).code, OK)
        self.assertEqual((self.count("target"), self.count("behind")), (1500, 0))
        self.assertEqual([(run["id"], run["state"]) for run in self.troupe("process", "runs").lines],
                         [("poisoned", "halted"), ("poisoned", "queued")])
        # A retrying client would repeat the TIMEOUT until no time is left for the reason.
        with TroupeClient(self.node.host, self.node.port) as once:
            def times_out_with_the_reason() -> bool:  # A busy node may not have it within a millisecond.
                waited = once.query("$consumers", "echo", "Wait", {"position": place, "wait_ms": 1})
                self.assertEqual(waited.code, TIMEOUT)
                return "must have a type, id, name and message" in waited.error

            until(self, times_out_with_the_reason)

        self.deploy("rough/first")
        self.finish("poisoned")
        self.assertEqual([self.count(id) for id in ("first", "behind", "target")], [1, 1, 1500])
        # The progress is in the shard, and nothing was written to the entity that once had it.
        self.assertGreaterEqual(self.client.query("process", "echo", "Offsets", {}).payload["offsets"][0],
                                int(last.split(":")[1]))
        self.assertEqual(self.client.query("process", "echo", "Offsets", {"stored": True}).code, NOT_FOUND)

    def test_changed_code_may_reorder_but_halts_at_a_replaced_order(self) -> None:
        self.open("rough/first absent/open", "--shards", "1")
        self.finish("warm")  # The first event of a shard could be one of an earlier release.
        place = self.half_done("a")
        self.deploy("absent/open rough/first rough/added")
        until(self, lambda: [(op["id"], op["state"]) for run in self.troupe("process", "runs").lines
                             for op in run["operations"]] == [("first", "ok"), ("open", "pending"), ("added", "ok")])
        self.deploy("rough/instead rough/added")
        self.assertIn("troupe process continue echo " + place, self.alert("differs"))
        self.assertEqual(self.count("instead"), 0)
        self.assertEqual([one["state"] for one in self.client.status()["consumers"]], ["stalled"])
        self.troupe("process", "continue", "echo", place)
        self.finish("a")
        self.assertEqual([self.count(id) for id in ("first", "added", "instead")], [1, 1, 1])

    def test_a_skip_ends_the_run_and_is_then_forgotten(self) -> None:
        self.open("defect", "--shards", "1")
        place = self.do("a", how="plan", to="-")
        self.alert("echo has stopped")
        self.assertEqual(self.troupe("process", "skip", "echo", place).answer["seq"], 1)
        self.finish("a")
        until(self, lambda: not self.client.query("process", "echo", "Offsets", {"stored": True}).payload["skipped"])

    def test_a_skip_of_a_finished_event_is_refused_but_a_retry_of_a_skip_is_not(self) -> None:
        self.open("defect", "--shards", "1")
        finished = self.do("a", to="target")
        self.assertEqual(self.wait(finished, 30_000).code, OK)
        refused = run_troupe("process", "skip", "echo", finished, url=self.node.url)
        self.assertEqual(refused.code, 1)
        self.assertIn("already past that event", refused.out + refused.err)

        event = {"shard": 0, "offset": int(self.do("a", how="plan", to="-").split(":")[1])}
        self.alert("echo has stopped")
        first = self.client.command("process", "echo", "Skip", event, command_id="once")
        self.finish("a")
        again = self.client.command("process", "echo", "Skip", event, command_id="once")
        self.assertEqual((first.code, again.code, again.shard, again.offset), (OK, OK, first.shard, first.offset))


class Renamed(Case):
    """`echo` counts each event at `target`. Its new name is longer, so the module's constants move."""
    NEW = "echo_under_a_much_longer_name"

    def rename(self, *flags: str, name: str = NEW) -> None:
        self.node.terminate()
        self.node.args = ["--examples", "no", "--module", module(ROUGH, f'-DECHO_NAME="{name}"', *flags)]
        self.node.start()

    def send(self, name: str, *ids: str) -> None:
        for place in [self.do(id, to="target") for id in ids]:
            waited = self.client.query("$consumers", name, "Wait", {"position": place, "wait_ms": 30_000})
            self.assertEqual(waited.code, OK, waited)

    def refusal(self, *words: str) -> str:
        refused = run_troupe("process", "start", self.NEW, *words, url=self.node.url)
        self.assertEqual(refused.code, 1)
        return refused.err

    def test_a_new_name_waits_until_it_is_told_where_to_start(self) -> None:
        for where, repeats in (("--after", "echo"), 1), (("now",), 0), (("beginning",), 5):
            with self.subTest(where):
                self.open("", "--shards", "2")
                self.send("echo", *"abcd")
                self.rename()
                self.do("a", to="target")
                self.assertIn(f"troupe process start {self.NEW} --after echo", self.alert("gets no events"))
                self.assertEqual(self.count("target"), 4)
                self.troupe("process", "start", self.NEW, *where)
                self.send(self.NEW, *"abcd")
                self.assertEqual(self.count("target"), 8 + repeats)
                self.assertIn("has started already", self.refusal("beginning"))
                self.deploy("")
                self.send(self.NEW, *"abcd")
                self.assertEqual(self.count("target"), 12 + repeats)

    def test_a_rollback_waits_and_goes_on_after_the_newest_name(self) -> None:
        self.open("", "--shards", "2")
        self.send("echo", *"abcd")
        names = ["echo", self.NEW, "third", self.NEW, "echo", "third"]
        for old, name in zip(names, names[1:]):
            self.rename(name=name)
            self.do("a", to="target")
            self.assertRegex(self.alert("gets no events"), rf"troupe process start {name} --after {old}\b")
            self.troupe("process", "start", name, "--after", old)
            self.send(name, *"abcd")
        self.assertEqual(self.count("target"), 29)

    def test_it_cannot_go_on_after_a_name_with_an_unfinished_run(self) -> None:
        self.open("rough/first absent/open", "--shards", "1")
        self.half_done("a")
        self.rename()
        self.alert("gets no events")
        self.assertIn("has unfinished runs", self.refusal("--after", "echo"))

    def test_it_cannot_go_on_after_a_name_that_a_worker_runs(self) -> None:
        self.open("", "--shards", "1")
        self.send("echo", "a")
        self.rename()
        self.alert("gets no events")
        consumers.Worker(self.client, "other", types=["rough"])
        self.assertIn("the worker w still runs that", self.refusal("--after", "other"))

    def test_it_starts_in_more_than_64_shards(self) -> None:
        self.open("", "--shards", "130")
        ids = [f"e{i}" for i in range(400)]
        self.send("echo", *ids)
        self.rename()
        self.alert("gets no events")
        self.troupe("process", "start", self.NEW, "--after", "echo")
        self.send(self.NEW, *ids)
        self.assertEqual(self.count("target"), 800)

    def test_other_code_under_a_new_name_starts_at_the_first_event(self) -> None:
        self.open("", "--shards", "1")
        self.send("echo", "a")
        self.rename("-O1")
        self.send(self.NEW, "a")
        self.assertEqual(self.count("target"), 3)

    def test_a_new_name_in_a_worker_waits_too(self) -> None:
        self.node = self.enterContext(Node(args=["--examples", "no", "--shards", "2"]))
        self.client = self.enterContext(RetryingClient(self.node.url))
        old = Worker(self, self.node.url)
        self.send("echo", *"abcd")
        old.stop()
        Worker(self, self.node.url, flags=(f'-DECHO_NAME="{self.NEW}"',))
        self.assertIn(f"troupe process start {self.NEW} --after echo", self.alert("gets no events"))
        until(self, lambda: run_troupe("process", "start", self.NEW, "--after", "echo", url=self.node.url).code == 0)
        self.send(self.NEW, *"abcd")
        self.assertEqual(self.count("target"), 8)

    def test_a_name_that_has_moved_into_the_node_cannot_be_paused(self) -> None:
        self.node = self.enterContext(Node(args=["--examples", "no", "--shards", "1"]))
        self.client = self.enterContext(RetryingClient(self.node.url))
        worker = Worker(self, self.node.url)
        self.send("echo", "a")
        worker.stop()
        self.node.terminate()
        self.node.args += ["--module", module(ROUGH)]
        self.node.start()
        self.assertIn("cannot be paused", run_troupe("process", "pause", "echo", url=self.node.url).err)


class AfterAnOldNode(Case):
    """0.14.0 has begun the plan "rough/first absent/open" for the entity "a"."""

    def setUp(self) -> None:
        home = self.enterContext(tempfile.TemporaryDirectory())
        with tarfile.open(HALF_DONE) as archive:
            archive.extractall(home)
        with open(home + "/module.place") as file:
            self.data, self.place = home + "/module", file.read()

    def test_the_engine_takes_the_half_done_event_over_without_a_command(self) -> None:
        self.open("absent/open rough/added rough/first", data=self.data)
        until(self, lambda: self.count("added"))
        self.deploy("rough/added rough/first")
        self.finish("a")
        self.assertEqual([self.count(id) for id in ("first", "added", "last")], [1, 1, 1])
        self.assertEqual(self.client.status()["features"]["off"], ["log-of-removals", "example-names", "inlets"])

    def test_only_process_managers_wait_until_the_last_old_node_is_gone(self) -> None:
        def cluster(name: str, **fields: Any) -> None:
            self.assertEqual(self.client.command("cluster", "cluster", name, fields).code, OK)

        def join(name: str, **fields: Any) -> Any:
            with TroupeClient(self.node.host, self.node.port) as once:
                return once.query("$consumers", name, "Join", dict(fields, types=["rough"], runs=True))

        with Node(self.data, args=["--examples", "no"]) as node, RetryingClient(node.url) as self.client:
            cluster("Join", key="old", build={"version": "0.14.0", "feature_level": 5})
        self.open("rough/first", data=self.data)
        self.do("b", to="last")
        waits = " waits until every node runs 0.15.0"
        until(self, lambda: waits in str(join("ship").error))
        self.assertEqual(join("cache", kind="KIND_PROJECTION", subscription=True).code, OK)
        for name in "echo", "ship":
            self.alert("The process manager " + name + waits)
        self.assertEqual({(one["state"], one["lagEvents"], one["lagMs"]) for one in self.client.status()["consumers"]
                          if one["kind"] == "process"}, {("stalled", None, None)})
        self.assertEqual(self.count("last"), 0)
        until(self, lambda: self.registry().get("module echo"))

        cluster("Announce", node=2, build={"version": "0.15.0", "feature_level": 6})
        self.finish("b")
        until(self, lambda: self.count("last") == 2)
        until(self, lambda: join("ship").code == OK)
        until(self, lambda: waits not in str(self.client.status()))


class AfterALongWait(Case):
    """0.14.0 has sent rough/first a command for each of eight events, seconds apart, and has finished none of them.
    Then that entity's shard, one of two, has stored over a million records, which a sweep has removed."""

    def data(self) -> str:
        home = self.enterContext(tempfile.TemporaryDirectory())
        with tarfile.open(LONG_WAIT) as archive:
            archive.extractall(home)
        return home + "/data"

    def test_what_the_old_node_may_have_sent_is_left_to_the_operator(self) -> None:
        def reasons() -> list[str]:
            lines = [str(run) for run in self.troupe("process", "runs", "echo").lines]
            return [text for line in lines for text in ("may have begun", "may have taken effect") if text in line]

        self.open("rough/first", data=self.data())
        self.finish("new")
        before = 9  # The ninth event is older.
        until(self, lambda: len(reasons()) + self.count("first") - before >= 8)
        self.assertEqual(self.count("first"), before)
        # A run halts if its entries of "$journal" were in the busy shard. The others are held for their target.
        halted = reasons().count("may have begun")
        self.assertIn(halted, range(1, 8))
        self.troupe("process", "continue", "echo", "all")
        until(self, lambda: (self.count("first"), len(reasons())) == (before + halted, 8 - halted))

    def test_a_worker_without_a_saved_position_may_have_begun_runs_since_it_registered(self) -> None:
        self.open("rough/first", data=self.data())
        release = chunk(7, number(1, 1) + number(2, 1) + chunk(3, "rough"))
        for name, created_ms in ("early", 1), ("late", time.time_ns() // 10**6):
            row = chunk(1, f"process {name} 0 ") + chunk(2, chunk(1, name) + release + number(9, created_ms))
            self.assertEqual(self.client.command("troupe.consumers", "registry", "Put", row, json=False).code, OK)
        self.deploy("rough/first")
        early, late = (consumers.Worker(self.client, name, types=["rough"]) for name in ("early", "late"))
        late.report(*late.take(8))
        until(self, lambda: early.poll() and "may have begun" in self.troupe("process", "runs", "early").out)
        self.assertNotIn("may have", self.troupe("process", "runs", "late").out)

    def test_a_module_without_a_saved_position_may_have_begun_runs_when_its_wait_began(self) -> None:
        data = self.data()
        with Node(data, args=["--examples", "no"]) as node, RetryingClient(node.url) as client:
            row = chunk(1, "module unsaved") + chunk(2, chunk(1, "unsaved") + number(9, 1))
            self.assertEqual(client.command("troupe.consumers", "registry", "Put", row, json=False).code, OK)
        self.open("rough/first", data=data, name="unsaved")
        until(self, lambda: "may have" in run_troupe("process", "runs", "unsaved", url=self.node.url).out)

    def test_a_skip_does_not_make_a_new_module_look_like_an_old_one(self) -> None:
        self.open("defect", data=self.data(), name="young")
        words = "process", "runs", "young", "--state", "halted"
        halted = until(self, lambda: run_troupe(*words, url=self.node.url).lines)
        first = min(halted, key=lambda run: run["offset"])
        self.troupe("process", "skip", "young", f"{first['shard']}:{first['offset']}")
        until(self, lambda: self.client.query("process", "young", "Offsets", {"stored": True}).payload["offsets"])
        before = self.count("first")
        self.deploy("rough/first")
        until(self, lambda: "may have" in (runs := self.troupe("process", "runs", "young")).out or not runs.lines)
        self.assertEqual(self.troupe("process", "runs", "young").out, "")
        self.assertGreater(self.count("first"), before)


if __name__ == "__main__":
    unittest.main()
