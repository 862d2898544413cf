#!/usr/bin/env python3
"""The consumer service as the front of the engines of runs: the upgrade to them, the progress that it merges, new
names that have the code of old ones, and what it relays for older workers. consumers.py has the calls themselves.

    python3 tests/integration/process_front.py        TROUPED and TROUPE name the programs, else build/release
"""
import base64
import json
import os
import sys
import tarfile
import tempfile
import types
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import Any

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from cli import run_troupe  # noqa: E402
from cluster import ClusterTest  # noqa: E402
from consumers import PATIENCE, TYPE, Calls, OneNode, Worker, place  # noqa: E402
from node import ROOT, Node, until  # noqa: E402
from safe import wire  # noqa: E402
from troupe_client import BAD_REQUEST, BUSY, NOT_FOUND, OK, REFUSED, UNAVAILABLE  # noqa: E402

Json = dict[str, Any]
# 0.14.0 wrote it, with four shards. It has the store `worker`, its `backups`, and the ids in `worker.json`.
HALF_DONE = ROOT + "/tests/fixtures/half-done-0.14.0.tar.gz"
SETTLED = wire.number(15, 1) + wire.number(16, 1)  # the fields `settled` and `content` of a Call


def recorded_step(worker: Worker, delivery: Json, name: str = "charge") -> Json:
    return worker.ask("Step", session=worker.session, ticket=delivery["ticket"], name=name)


def record(worker: Worker, delivery: Json, result: bytes) -> bytes:
    stepped = worker.ask("Record", session=worker.session, ticket=delivery["ticket"],
                         result=base64.b64encode(result).decode())
    return base64.b64decode(stepped["result"])


class HalfDone(OneNode):
    """An old coordinator has delivered three events of one shard to "ship". The run for `stuck` has the command ids
    `ids` and a step's `key`. The later runs have finished: `sends` with a command to another shard, `done` without."""

    def setUp(self) -> None:
        self.home = self.enterContext(tempfile.TemporaryDirectory())
        with tarfile.open(HALF_DONE) as archive:
            archive.extractall(self.home)
        with open(self.home + "/worker.json") as file:
            self.old = types.SimpleNamespace(**json.load(file))

    def start(self, data: str) -> None:
        self.node = self.enterContext(Node(data=f"{self.home}/{data}"))
        self.client = self.connect()

    def test_finished_events_stay_finished_and_a_running_one_keeps_its_ids_and_keys(self) -> None:
        self.start("worker")
        last, worker = self.deposit(self.old.done), self.worker()
        self.assertEqual(self.client.status()["features"]["off"], ["log-of-removals", "example-names", "inlets"])
        again = worker.by_name(3)
        self.assertEqual(set(again), {self.old.stuck + "/1", self.old.done + "/2", self.old.target + "/2"})
        running = again[self.old.stuck + "/1"]
        self.assertEqual(recorded_step(worker, running)["key"], self.old.key)
        later = [worker.step(running, n, to).payload["command_id"] for n, to in enumerate("yx")]
        unmarked = [id[:12] + id[13:] for id in map(base64.b64decode, later + self.old.ids)]
        self.assertEqual(unmarked, unmarked[::-1])
        worker.report(*again.values())
        self.assertEqual(self.wait("ship", last).code, OK)

    def test_a_restore_keeps_events_finished_unless_their_commands_are_left_out(self) -> None:
        result = run_troupe("restore", self.home + "/backups", "--data", self.home + "/restored",
                            "--at", "f1..%x.." % self.old.offset)
        self.assertEqual(result.code, 0, result.err)
        self.start("restored")
        self.deposit(self.old.done)
        self.assertEqual(set(self.worker().by_name(3)),
                         {self.old.stuck + "/1", self.old.sends + "/1", self.old.done + "/2"})


class Progress(OneNode):
    def registration(self) -> dict[int, Any]:
        row, = self.client.query("troupe.consumers", "registry", "Rows", {}).payload["rows"]
        return dict(wire.fields(base64.b64decode(row["value"])))

    def test_offsets_and_state_show_the_checkpoints_of_the_shards_without_writing_them(self) -> None:
        worker, opened = self.worker(), self.open("ann")
        worker.report(*worker.take())
        until(self, lambda: self.saved("ship", opened))
        state = self.client.state("process", "ship")
        self.assertGreaterEqual(state.payload["state"]["offsets"][opened.shard], opened.offset, state)
        self.assertEqual(self.client.query("process", "ship", "Offsets", {"stored": True}).code, NOT_FOUND)
        # A worker that reads the feed itself expects the sequence number that it has read.
        seq = self.client.query("process", "ship", "Offsets", {}).seq
        reach = {"shards": [opened.shard], "offsets": [opened.offset]}
        self.assertEqual(self.client.command("process", "ship", "Reach", reach, expected=seq).code, OK)

    def test_progress_of_a_worker_that_reads_the_feed_itself_ends_the_freshness(self) -> None:
        fresh = 11  # the field of Registration
        self.open("ann")
        self.worker(start_now=True).report(leave=True)
        self.restart()
        self.wait_state("ship", "no worker")
        self.assertEqual(self.registration().get(fresh), 1)
        opened = self.open("bob")
        self.client.command("process", "ship", "Reach", {"shards": [opened.shard], "offsets": [opened.offset]})
        until(self, lambda: fresh not in self.registration())

    def test_a_paused_process_manager_shows_the_events_that_wait(self) -> None:
        self.worker()
        self.tell("ship", "Pause")
        self.open("ann")
        self.deposit("ann")
        until(self, lambda: (one := self.listed("ship")[0])["lag_events"] == 2 and one["lag_ms"] > 0)

    def test_remove_keeps_an_event_that_has_halted(self) -> None:
        ann, bob = self.ids_in(1, 2)
        worker, failing, done = self.worker(), self.open(ann), self.open(bob)
        first = worker.by_name(2)
        worker.report(first[ann + "/1"], status="FAILED", error="no stock")
        worker.report(first[bob + "/1"])
        until(self, lambda: self.saved("ship", done) and self.saved("ship", failing))
        worker.report(leave=True)
        self.tell("ship", "Remove")
        self.assertEqual((self.saved("ship", done), self.saved("ship", failing)), (True, False))
        self.assertEqual(list(self.worker(start_now=True).by_name(1)), [ann + "/1"])


class Copies(OneNode):
    def rename(self) -> Worker:
        """`shipp` handles ann and stops, bob comes, and the same code joins as `ship`."""
        old, opened = self.worker("shipp", code="a", worker="old"), self.open("ann")
        old.report(*old.take())
        until(self, lambda: self.saved("shipp", opened))
        old.report(leave=True)
        self.last = self.open("bob")
        return self.worker(code="a", worker="new")

    def assert_handles(self, worker: Worker, *ids: str) -> None:
        last = self.open("last")
        deliveries = worker.by_name(len(ids) + 1)
        self.assertEqual(set(deliveries), {id + "/1" for id in ids + ("last",)})
        worker.report(*deliveries.values())
        self.assertEqual([self.wait(worker.name, answer).code for answer in (self.last, last)], [OK] * 2)

    def test_a_corrected_name_waits_and_goes_on_after_the_old_one(self) -> None:
        worker = self.rename()
        advice = "troupe process start ship --after shipp"
        work = worker.poll()
        self.assertEqual(work["deliveries"], [])
        self.assertIn(advice, work["warning"])
        self.restart()
        self.assertIn(advice, worker.ask("Join", **worker.join, runs=True)["warning"])
        worker = self.worker(code="a", worker="new")
        self.assertIn(advice, self.wait_state("ship", "needs start")["error"])
        self.unfinished("ship", self.last, advice)
        self.tell("ship", "Start", BAD_REQUEST, position="soon")
        self.tell("ship", "Start", NOT_FOUND, arguments="shippp")
        running = self.worker("shipp", code="a", worker="old")
        self.assertIn("stop its workers", self.tell("ship", "Start", REFUSED, arguments="shipp").error)
        running.report(leave=True)
        started, = self.tell("ship", "Start", arguments="shipp").payload["consumers"]
        self.assertEqual(started["state"], "running")
        self.assert_handles(worker, "bob")
        self.tell("ship", "Start", REFUSED, position="now")

    def test_a_new_name_cannot_start_after_one_whose_runs_have_ended_beyond_its_checkpoint(self) -> None:
        worker = self.rename()
        old, (slow, fast) = self.worker("shipp", code="a", worker="old"), self.ids_in(1, 1)
        old.report(*old.take())
        self.open(slow)
        self.last = self.open(fast)
        old.report(old.by_name(2)[fast + "/1"], leave=True)
        self.assertIn("unfinished runs", self.tell("ship", "Start", REFUSED, arguments="shipp").error)
        old = self.worker("shipp", code="a", worker="old")
        old.report(*old.take())
        until(self, lambda: self.saved("shipp", self.last))
        old.report(leave=True)
        self.tell("ship", "Start", arguments="shipp")
        self.assert_handles(worker)

    def take_over(self, old: Worker, name: str, **join: Any) -> Worker:
        """Deploys `name` in place of `old`, and lets it handle one event."""
        until(self, lambda: self.saved(old.name, self.last))
        old.report(leave=True)
        worker = self.worker(name, code="a", worker=name, **join)
        self.last = self.deposit("bob")
        work = worker.poll()
        self.assertEqual(work["deliveries"], [])
        self.assertRegex(work["warning"], rf"troupe process start {name} --after {old.name}\b")
        self.wait_state(name, "needs start")
        until(self, lambda: worker.client.command(TYPE, name, "Start", {"arguments": old.name}).code == OK)
        worker.report(worker.by_name(1)[f"bob/{self.last.seq}"])
        until(self, lambda: self.listed(old.name)[0]["copy_of"] == name)
        return worker

    def test_a_rollback_of_a_rename_waits_and_goes_on_after_the_newest_name(self) -> None:
        worker, self.last = self.worker("one", code="a"), self.open("bob")
        worker.report(*worker.take())
        worker = self.take_over(self.take_over(worker, "two"), "three")
        until(self, lambda: self.wait_state("one", "no worker")["copy_of"] == "three")
        self.tell("one", "Remove")
        self.tell("two", "Remove")
        self.take_over(self.take_over(worker, "one", start_beginning=True), "three")

    def test_a_name_cannot_start_after_one_that_a_third_has_replaced(self) -> None:
        old, self.last = self.worker("one", code="a"), self.open("bob")
        old.report(*old.take())
        late = self.worker(code="a", worker="late")
        third = self.take_over(old, "two")
        until(self, lambda: self.saved("two", self.last))
        third.report(leave=True)
        self.assertIn("use --after two", self.tell("ship", "Start", REFUSED, arguments="one").error)
        self.tell("ship", "Start", arguments="two")
        self.assert_handles(late)

    def test_of_two_names_with_one_code_each_is_renamed_by_itself(self) -> None:
        first, second = self.worker("a1", code="a"), self.worker("a2", code="a")
        self.last = self.open("bob")
        first.report(*first.take())
        second.report(*second.take(), leave=True)
        self.take_over(first, "b1", instance=1)
        self.assertIn("start b2 --after a2", self.worker("b2", code="a", worker="b1", instance=1).poll()["warning"])

    def test_the_advice_quotes_a_name_for_the_shell(self) -> None:
        self.rename()
        self.assertIn("troupe process start '$ship' --after shipp", self.worker("$ship", code="a").poll()["warning"])

    def test_an_operator_starts_a_copy_now(self) -> None:
        worker = self.rename()
        self.tell("ship", "Start", position="now")
        self.assert_handles(worker)

    def test_a_program_that_says_where_it_starts_does_not_wait(self) -> None:
        self.rename().report(leave=True)
        self.assert_handles(self.worker(code="a", worker="new", start_beginning=True), "ann", "bob")

    def test_other_code_other_types_and_a_worker_that_runs_both_are_no_copies(self) -> None:
        self.worker("idle", code="b", types=["household"], worker="old").report(leave=True)
        late = self.rename()
        self.worker("shipp", code="a", worker="both", instance=1)
        for name, join in [("edited", {"code": "c"}), ("wider", {"code": "a", "types": []}),
                           ("unused", {"code": "b", "types": ["household"]}),
                           ("beside", {"code": "a", "worker": "both", "instance": 1})]:
            self.worker(name, **join)
            self.assertEqual(self.listed(name)[0]["state"], "running", name)
        self.worker("shipp", code="a", worker="new")
        self.assert_handles(late, "ann", "bob")

    def test_a_killed_worker_of_the_same_name_does_not_count_as_running_both(self) -> None:
        old, opened = self.worker("shipp", code="a", instance=1), self.open("ann")
        old.report(*old.take())
        until(self, lambda: self.saved("shipp", opened))
        self.worker("twin", code="a", instance=1)
        self.assertEqual(self.listed("twin")[0]["state"], "running")
        self.assertEqual(self.worker(code="a", instance=2).poll()["deliveries"], [])
        self.assertEqual(self.listed("ship")[0]["state"], "needs start")

    def test_workers_with_and_without_an_instance_are_two_programs(self) -> None:
        self.rename().report(leave=True)
        old = self.worker("shipp", code="a")
        with ThreadPoolExecutor() as pool:
            joining = pool.submit(Worker, self.connect(), "next", code="a", instance=1)
            while not joining.done():
                old.poll()
        self.assertIn("gets no events", joining.result().poll()["warning"])

    def test_without_an_instance_a_worker_runs_both_names_only_if_their_calls_overlap(self) -> None:
        old, self.last = self.worker("shipp", code="a"), self.open("ann")
        old.report(*old.take())
        until(self, lambda: self.saved("shipp", self.last))
        new = self.worker(code="a")
        self.assertEqual(new.poll()["deliveries"], [])
        self.assertEqual(self.listed("ship")[0]["state"], "needs start")
        old.poll()
        self.assert_handles(new, "ann")


class Relay(OneNode):
    def test_a_command_with_a_relayed_id_gets_no_entry_in_the_old_journal(self) -> None:
        def deposit(command_id: bytes, amount: int) -> tuple[int, int]:
            call = wire.command("account", "bob", "Deposit", {"amount": amount}, command_id, depends_on=place(opened))
            (_, body), = wire.fields(wire.encode_call(call, 1))
            with wire.TroupeClient(self.node.host, self.node.port) as client:
                sent, = wire.decode_answers(client.link.ask(wire.chunk(1, body + SETTLED)))
            return sent.code, sent.seq

        self.open("bob")
        worker, opened = self.worker(start_now=True), self.open("ann")
        id = base64.b64decode(worker.step(*worker.take(), 0, "bob").payload["command_id"])
        self.assertEqual([deposit(id, 1), deposit(id, 1)], [(OK, 2)] * 2)
        # Without its mark the id is checked, and an entry with the first amount would hold this command back.
        self.assertEqual(deposit(id[:12] + b"\0" + id[13:], 2), (OK, 2))

    def test_the_first_recorded_result_counts_and_malformed_calls_are_named(self) -> None:
        worker, opened = self.worker(), self.open("ann")
        delivery, = worker.take()
        call = {"session": worker.session, "ticket": delivery["ticket"]}
        key = recorded_step(worker, delivery)["key"]
        for verb, fields, text in [("Step", {"number": 1, "name": "charge"}, "another step"),
                                   ("Step", {"number": 1}, "1 to 128 bytes"), ("Step", {"number": 1000}, "at most"),
                                   ("Record", {}, "1 byte"), ("Record", {"number": 1, "result": "MQ=="}, "no Step")]:
            answer = worker.call(verb, **call, **fields)
            self.assertEqual(answer.code, BAD_REQUEST)
            self.assertIn(text, answer.error)
        self.assertEqual((len(key), record(worker, delivery, b"1"), record(worker, delivery, b"2")), (32, b"1", b"1"))
        worker.report(delivery, status="FAILED", error="killed")
        delivery, = worker.take()
        self.assertEqual(base64.b64decode(recorded_step(worker, delivery)["result"]), b"1")
        worker.report(delivery)
        self.assertEqual(self.wait("ship", opened).code, OK)

    def test_a_slow_step_is_no_stall_but_a_function_that_hangs_outside_one_is(self) -> None:
        worker = self.worker()
        self.open("slow")
        slow, = worker.take()
        worker.report(slow, status="RETRYING", error="the node was away")
        recorded_step(worker, slow)
        hanging = self.open("hangs")
        worker.take()
        state = self.wait_state("ship", "stalled")
        self.assertEqual((state["stopped_at"], state["retrying"], state["in_flight"]), (place(hanging), 1, 2))

    def test_commands_keep_their_numbers_in_whichever_order_they_arrive(self) -> None:
        worker = self.worker()
        self.open("ann")
        delivery, = worker.take()
        with wire.TroupeClient(self.node.host, self.node.port) as worker.client:
            self.assertEqual(worker.step(delivery, 1, "eve").code, BUSY)
        worker.client = self.client
        self.assertEqual([base64.b64decode(worker.step(delivery, n, to).payload["command_id"])[14]
                          for n, to in enumerate(("bob", "eve"))], [0, 1])


class Cluster(Calls, ClusterTest):
    def test_a_running_step_outlasts_the_leader_of_its_shard(self) -> None:
        self.start(3)
        status = self.status()
        leaders = [group["leader"] for group in status["groups"]]
        nodes = {one["node"]: next(node for node in self.nodes if node.name == one["name"]) for one in status["nodes"]}
        self.client = self.enterContext(wire.RetryingClient(",".join(node.url for node in self.nodes),
                                                            deadline_s=PATIENCE))
        worker = Worker(self.client, "ship")
        home = self.client.query(TYPE, "ship", "List", {}).node
        id = next(id for id in map(str, range(1000))
                  if leaders[self.client.command("account", id, "Deposit", {}).shard] != home)
        opened = self.open(id)
        delivery, = worker.take()
        command_id = worker.step(delivery, 0, "bob").payload["command_id"]
        recorded_step(worker, delivery)
        nodes[leaders[opened.shard]].kill9()
        self.assertEqual(record(worker, delivery, b"1"), b"1")
        self.assertEqual(worker.step(delivery, 0, "bob").payload["command_id"], command_id)
        self.assertEqual(worker.step(delivery, 1, "eve").code, OK)
        self.assertEqual(worker.poll()["deliveries"], [])
        worker.report(delivery)
        self.assertEqual(self.wait("ship", opened).code, OK)

    def test_a_shard_without_a_leader_is_named_and_no_progress_is_shown_without_it(self) -> None:
        self.add("n1", args=["--replication", "1"])
        self.add("n2")
        leaders = [group["leader"] for group in self.wait_even(2, copies=1)["groups"]]
        staying = self.nodes[leaders[-1] - 1]  # It leads the meta group.
        self.client = self.enterContext(wire.TroupeClient(staying.host, staying.port, timeout=PATIENCE))
        name = next(name for name in ("p%d" % n for n in range(1000))
                    if self.client.query(TYPE, name, "List", {}).node == leaders[-1])
        worker, opened = Worker(self.client, name), self.open("ann")
        worker.report(*worker.take())
        until(self, lambda: self.saved(name, opened))
        self.nodes[2 - leaders[-1]].kill9()
        until(self, lambda: "shards cannot be asked" in self.listed(name)[0]["error"])
        answer = self.client.query("process", name, "Offsets", {})
        self.assertEqual(answer.code, UNAVAILABLE)
        self.assertIn("cannot ask shard", answer.error)
        self.wait_state(name, "stalled")


if __name__ == "__main__":
    unittest.main()
