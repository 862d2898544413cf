#!/usr/bin/env python3
"""Consumers as the node feeds them (proto/consumers.proto), with a worker that the tests drive call by call.

    python3 tests/integration/consumers.py        TROUPED names the program, else build/release
"""
import base64
import concurrent.futures
import itertools
import os
import random
import re
import subprocess
import sys
import time
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from cli import run_troupe  # noqa: E402
from cluster import ClusterTest  # noqa: E402
from node import Node, let_the_clock_move, troupe, until  # noqa: E402
from safe import TRAIL, SafeNode, wire  # noqa: E402
from troupe_client import BAD_REQUEST, FORBIDDEN, NOT_FOUND, OK, REFUSED, TIMEOUT, UNAUTHENTICATED  # noqa: E402

SHARDS = 4
TYPE = "$consumers"
PATIENCE = 60


def place(answer):
    return "%d:%d" % (answer.shard, answer.offset)


def parts(position):
    return (position.split(".")[1:] + [""] * SHARDS)[:SHARDS]


def offsets(position):
    return [int(part.partition("-")[0] or "0", 16) for part in parts(position)]


def names(events):
    return ["%s/%d" % (event.id, event.seq) for event in events]


class Worker:
    """One session."""

    def __init__(self, client, name, **join):
        self.client, self.name, self.received, self.waiting = client, name, 0, []
        self.join = dict({"types": ["account"], "json": True, "lease_ms": 600000, "worker": "w"}, **join)
        self.session = self.ask("Join", **self.join)["session"]

    def call(self, verb, **fields):
        return self.client.query(TYPE, self.name, verb, fields)

    def ask(self, verb, **fields):
        answer = self.call(verb, **fields)
        if answer.code != OK:
            raise wire.CallFailed(answer)
        return answer.payload

    def poll(self, wait_ms=100):
        work = self.ask("Poll", session=self.session, received=self.received, wait_ms=wait_ms)
        self.received = work["number"] or self.received
        for delivery in work["deliveries"]:
            delivery["events"] = wire.decode_page(base64.b64decode(delivery["events"])).events
        return work

    def take(self, count=1):
        """The next deliveries."""
        end = time.monotonic() + PATIENCE
        while len(self.waiting) < count:
            assert time.monotonic() < end, "%d of %d deliveries" % (len(self.waiting), count)
            self.waiting += self.poll()["deliveries"]
        taken, self.waiting = self.waiting[:count], self.waiting[count:]
        return taken

    def by_name(self, count):
        return {names(one["events"])[0]: one for one in self.take(count)}

    def report(self, *deliveries, status="DONE", leave=False, **result):
        results = [dict(result, ticket=one["ticket"], status="STATUS_" + status) for one in deliveries]
        self.ask("Report", session=self.session, results=results, leave=leave)

    def step(self, delivery, number, to):
        return self.call("Step", session=self.session, ticket=delivery["ticket"], number=number, type="account", id=to,
                         name="Deposit", json=True, payload=base64.b64encode(b'{"amount":1}').decode())


class Database:
    """What a projection's transactions have committed."""

    def __init__(self, name="db"):
        self.name, self.position, self.applied, self.parked = name, "", [], []


class Projector(Worker):
    def __init__(self, client, name, db, fails=(), **join):
        self.db, self.fails, self.last = db, set(fails), {}
        super().__init__(client, name, **dict({"kind": "KIND_PROJECTION", "database": db.name, "generation": 1,
                                               "position": db.position}, **join))

    def apply(self, delivery):
        stored, events = parts(self.db.position), names(delivery["events"])
        parks = [events[park["event"]] for park in delivery["park"]]
        failing = [i for i, event in enumerate(events) if event in self.fails and event not in parks]
        if any(offsets(self.db.position)[shard] != offsets(delivery["from"])[shard] for shard in delivery["shards"]):
            return self.report(delivery, status="STALE", position=self.db.position)
        if failing:
            return self.report(delivery, status="FAILED", event=failing[0] + 1, error="cannot apply it")
        for shard in delivery["shards"]:
            stored[shard] = parts(delivery["to"])[shard]
        self.db.position = "f2." + ".".join(stored)
        self.db.applied += [event for event in events if event not in parks]
        self.db.parked += parks
        return self.report(delivery, parked=len(self.db.parked))

    def work(self):
        self.last = self.poll(20)
        for delivery in self.last["deliveries"]:
            self.apply(delivery)


class Calls:
    """For test cases with a `client`."""

    def open(self, id, **more):
        answer = self.client.command("account", id, "Open", **more)
        self.assertEqual(answer.code, OK, answer)
        return answer

    def deposit(self, id, **more):
        answer = self.client.command("account", id, "Deposit", {"amount": 1}, **more)
        self.assertEqual(answer.code, OK, answer)
        return answer

    def listed(self, name):
        return self.client.query(TYPE, name, "List", {}).payload["consumers"]

    def wait_state(self, name, state):
        return until(self, lambda: [one for one in self.listed(name) if one["state"] == state])[0]

    def tell(self, name, command, code=OK, **ask):
        answer = self.client.command(TYPE, name, command, ask)
        self.assertEqual(answer.code, code, answer)
        return answer

    def wait(self, name, answer, wait_ms=20000):
        return self.client.query(TYPE, name, "Wait", {"position": place(answer), "wait_ms": wait_ms})

    def saved(self, name, answer):
        progress = self.client.query("process", name, "Offsets", {}).payload or {"offsets": []}
        return (progress["offsets"] + [0] * 64)[answer.shard] >= answer.offset

    def await_stored_end(self, name, answer):
        """The checkpoint also passes a run that has failed or is slow, so it does not show that a run has ended."""
        ask = {"process": name, "offset": answer.offset, "wait_ms": 20000}
        ended = self.client.query("$runs", str(answer.shard), "Result", ask)
        self.assertEqual(ended.code, OK, ended)
        until(self, lambda: self.saved(name, answer))

    def run_until(self, condition, *projectors):
        end = time.monotonic() + PATIENCE
        while not condition():
            self.assertLess(time.monotonic(), end)
            for projector in projectors:
                projector.work()


class OneNode(Calls, unittest.TestCase):
    def setUp(self):
        self.node = self.enterContext(Node(args=["--shards", str(SHARDS), "--workers", "2"]))
        self.addCleanup(lambda: self.assertEqual(self.node.terminate(), 0, self.node.log()))
        self.client = self.connect()

    def connect(self):
        return self.enterContext(wire.RetryingClient(self.node.host, self.node.port, timeout=PATIENCE))

    def worker(self, name="ship", **join):
        return Worker(self.client, name, **join)

    def projector(self, db, name="totals", **join):
        return Projector(self.client, name, db, **join)

    def ids_in(self, *shards):
        """An id that is not used yet, in each of these shards."""
        candidates = ("e%d" % n for n in itertools.count())
        return [next(id for id in candidates if self.client.command("account", id, "Deposit", {}).shard == shard)
                for shard in shards]

    def unfinished(self, name, answer, reason=""):
        """The error of a Wait that times out, once it has the reason. A client that retries would take its time."""
        def look():
            with wire.TroupeClient(self.node.host, self.node.port) as client:
                waited = client.query(TYPE, name, "Wait", {"position": place(answer), "wait_ms": 10})
            self.assertEqual(waited.code, TIMEOUT, waited)
            return reason in waited.error and waited.error
        return until(self, look)

    def restart(self):
        self.node.kill9()
        self.node.restart()

    def rejected(self, name="ship", **join):
        with self.assertRaises(wire.CallFailed) as caught:
            self.worker(name, **join)
        self.assertEqual(caught.exception.answer.code, BAD_REQUEST)
        return caught.exception.answer.error


class Processes(OneNode):
    def test_entities_run_side_by_side_and_each_in_order(self):
        self.open("ann")
        last = self.deposit("ann")
        self.open("bob")
        worker = self.worker()
        first = worker.by_name(2)
        self.assertEqual((set(first), worker.poll()["deliveries"]), ({"ann/1", "bob/1"}, []))
        worker.report(first["ann/1"])
        worker.report(worker.by_name(1)["ann/2"], first["bob/1"], leave=True)
        self.await_stored_end("ship", last)
        self.restart()
        self.assertEqual(self.wait_state("ship", "no worker")["types"], ["account"])
        self.deposit("bob")
        self.assertEqual(list(self.worker().by_name(1)), ["bob/2"])

    def test_work_that_was_lost_comes_again(self):
        self.open("ann")
        worker = self.worker()
        lost = worker.take()
        worker.received = 0
        self.assertEqual(worker.take(), lost)

    def test_a_failing_event_holds_up_its_entity_only_also_after_a_restart(self):
        ann, bob = self.ids_in(1, 1)
        failing = self.open(ann)
        self.deposit(ann)
        done = self.open(bob)
        worker = self.worker()
        first = worker.by_name(2)
        worker.report(first[ann + "/1"], status="FAILED", error="no stock")
        worker.report(first[bob + "/1"])
        self.assertEqual(self.wait("ship", done).code, OK)
        self.unfinished("ship", failing, "account/%s event 1 (AccountOpened): no stock" % ann)
        state = self.wait_state("ship", "stopped")
        self.assertEqual((state["stopped_at"], state["error"], state["lag_events"]), (place(failing), "no stock", 2))
        self.assertEqual(list(worker.by_name(1)), [ann + "/1"])
        self.await_stored_end("ship", done)
        self.restart()
        worker = self.worker()
        worker.report(worker.by_name(1)[ann + "/1"])
        self.assertEqual(list(worker.by_name(1)), [ann + "/2"])

    def test_wait_names_only_the_cause_of_its_own_event(self):
        failing, slow = self.open("ann"), self.open("bob")
        worker = self.worker()
        worker.report(worker.by_name(2)["ann/1"], status="FAILED", error="card of ann declined")
        self.unfinished("ship", failing, "card of ann declined")
        self.assertNotIn("ann", self.unfinished("ship", slow, "account/bob event 1"))

    def test_skip_leaves_out_a_failing_event_whichever_way_it_is_sent(self):
        worker = self.worker()
        for id, skip in [("ann", lambda at: self.tell("ship", "Skip", kind="process")),
                         ("bob", lambda at: self.client.command("process", "ship", "Skip",
                                                                {"shard": at.shard, "offset": at.offset}))]:
            failing = self.open(id)
            self.deposit(id)
            worker.report(*worker.take(), status="FAILED", error="no stock")
            skip(failing)
            self.assertEqual(self.wait("ship", failing).code, OK)
            # A retry of the skipped event may already be on its way to the worker.
            worker.report(until(self, lambda: worker.by_name(1).get(id + "/2")))
        self.tell("ship", "Skip", REFUSED, kind="process")

    def test_the_newest_release_gets_new_events_and_an_older_one_may_finish_a_failed_one(self):
        old, new = self.worker(code="a"), self.worker(code="b")
        opened = self.open("ann")
        new.report(*new.take(), status="FAILED", error="a defect")
        delivery, = old.take()
        self.assertEqual(old.step(delivery, 0, "bob").code, OK)
        old.report(delivery)
        self.await_stored_end("ship", opened)
        self.restart()
        new = self.worker(code="b")
        self.worker(code="a")
        self.open("bob")
        new.take()
        self.assertEqual([(one["code"], one["shards"]) for one in self.listed("ship")[0]["owners"]],
                         [("b", SHARDS), ("a", 0)])
        self.restart()
        self.assertEqual(list(self.worker(code="a").by_name(1)), ["bob/1"])

    def test_an_older_release_that_ignores_a_failed_event_has_not_finished_it(self):
        old, new = self.worker(code="a"), self.worker(code="b")
        opened = self.open("ann")
        new.report(*new.take(), status="FAILED", error="the bank is away")
        old.report(*old.take())
        self.unfinished("ship", opened)
        new.report(*new.take())
        self.assertEqual(self.wait("ship", opened).code, OK)

    def test_a_run_that_differs_is_not_done_until_an_operator_says_so(self):
        opened = self.open("ann")
        worker = self.worker()
        delivery, = worker.take()
        self.assertEqual(worker.step(delivery, 0, "bob").code, OK)
        worker.report(delivery, status="FAILED", error="killed")
        self.assertEqual(worker.step(delivery, 1, "bob").code, REFUSED)
        delivery, = worker.take()
        worker.step(delivery, 0, "eve")
        worker.report(delivery)
        self.assertTrue(self.wait_state("ship", "stopped")["differs"])
        self.tell("ship", "Continue")
        delivery, = worker.take()
        self.assertEqual(worker.step(delivery, 0, "eve").code, OK)
        worker.report(delivery)
        self.assertEqual(self.wait("ship", opened).code, OK)

    def test_workers_share_the_shards_and_one_that_stops_polling_loses_its_events(self):
        ids = self.ids_in(*range(SHARDS))
        staying, silent = self.worker(), self.worker(lease_ms=2000)
        for id in ids:
            self.open(id)
        silent.take(SHARDS // 2)
        self.assertEqual(set(staying.by_name(SHARDS)), {id + "/1" for id in ids})
        self.assertEqual(silent.call("Poll", session=silent.session).code, NOT_FOUND)

    def test_a_worker_that_is_leaving_keeps_its_events_and_gets_no_new_ones(self):
        old, new = self.worker(code="a"), self.worker(code="b")
        self.open("ann")
        delivery, = new.take()
        new.ask("Report", session=new.session, leaving=True)
        self.deposit("ann")
        self.open("bob")
        self.assertEqual(list(old.by_name(1)), ["bob/1"])
        new.report(delivery)
        self.assertEqual((list(old.by_name(1)), new.poll()["deliveries"]), (["ann/2"], []))

    def test_an_event_that_takes_long_shows_as_stalled_and_keeps_its_worker(self):
        opened = self.open("ann")
        worker = self.worker(lease_ms=4000)
        worker.report(*worker.take(), status="RETRYING", error="the bank is away")
        state = until(self, lambda: worker.poll() and [one for one in self.listed("ship") if one["state"] == "stalled"])
        self.assertEqual([(one["stopped_at"], one["error"], one["in_flight"]) for one in state],
                         [(place(opened), "the bank is away", 1)])

    def test_a_start_counts_only_for_a_new_name(self):
        self.worker("first", start_now=True).report(leave=True)
        for n in range(20):
            self.open("old%d" % n)
        let_the_clock_move()
        moment = time.time_ns() // 10**6
        self.open("ann")
        workers = [self.worker("now", start_now=True), self.worker("then", start_time_ms=moment)]
        self.open("bob")
        self.assertEqual([set(workers[0].by_name(1)), set(workers[1].by_name(2))], [{"bob/1"}, {"ann/1", "bob/1"}])
        self.restart()
        self.assertEqual(len(self.worker("first", start_now=True).by_name(22)), 22)
        self.assertEqual(set(self.worker("now").by_name(1)), {"bob/1"})
        self.assertIn("future", self.rejected("later", start_time_ms=moment + 10**9))

    def test_a_release_that_follows_another_type_gets_the_events_from_while_no_worker_ran(self):
        self.worker(types=["household"]).report(leave=True)
        self.assertEqual(self.wait("ship", self.open("ann")).code, OK)
        self.assertEqual(list(self.worker(types=["household", "account"]).by_name(1)), ["ann/1"])

    def test_events_that_a_worker_without_a_session_has_finished_are_not_delivered(self):
        self.worker().report(leave=True)
        opened = self.open("ann")
        until(self, lambda: self.listed("ship")[0]["lag_events"])
        self.client.command("process", "ship", "Reach", {"shards": [opened.shard], "offsets": [opened.offset]})
        self.assertEqual(self.wait("ship", opened).code, OK)
        self.wait_state("ship", "running")
        self.assertEqual(self.wait("transfer", opened, 500).code, NOT_FOUND)  # Time in which the node might save.
        self.assertEqual(self.client.query("process", "ship", "Offsets", {}).seq, 1)
        self.deposit("ann")
        self.assertEqual(list(self.worker().by_name(1)), ["ann/2"])

    def test_pause_outlasts_a_restart_and_remove_keeps_the_progress(self):
        self.worker()
        self.tell("ship", "Remove", REFUSED)
        self.tell("ship", "Pause")
        opened = self.open("ann")
        self.restart()
        worker = self.worker()
        until(self, lambda: self.wait_state("ship", "paused")["lag_events"] == 1)
        self.assertEqual(worker.poll()["deliveries"], [])
        self.tell("ship", "Resume")
        worker.report(*worker.take(), leave=True)
        self.await_stored_end("ship", opened)
        self.tell("ship", "Remove")
        self.restart()
        self.assertEqual(self.listed("all"), [])
        self.assertEqual(self.wait("ship", opened).code, OK)
        self.tell("ship", "Pause", NOT_FOUND)

    def test_wait_knows_process_managers_in_the_node(self):
        unfollowed = self.open("ann")
        self.assertEqual(self.wait("transfers", unfollowed).code, OK)
        self.open("bob")
        self.deposit("ann")
        sent = self.client.command("account", "ann", "Transfer", {"to": "bob", "amount": 1})
        self.assertEqual(self.wait("transfers", sent).code, OK)
        self.assertEqual(self.client.query("account", "bob", "Balance").payload, {"balance": 1})
        self.unfinished("transfers", sent._replace(offset=10**6))
        self.assertEqual(self.wait("transfer", sent, 1000).code, NOT_FOUND)

    def test_events_after_a_recovery_get_other_command_ids(self):
        def history_in_next_id(worker):
            delivery, = worker.take()
            id = base64.b64decode(worker.step(delivery, 0, "bob").payload["command_id"])
            worker.report(delivery, leave=True)
            return id[-1] >> 2

        opened = self.open("ann")
        self.assertEqual(history_in_next_id(self.worker()), 0)
        self.await_stored_end("ship", opened)
        self.assertEqual(self.node.terminate(), 0)
        subprocess.run([troupe(), "cluster", "recover", self.node.data, "--accept-loss"], check=True,
                       capture_output=True)
        self.node.restart()
        self.deposit("ann")
        self.assertEqual(history_in_next_id(self.worker()), 1)

    def test_a_name_that_does_not_fit_into_rows_works_like_any_other(self):
        def step_id(worker, delivery):
            return base64.b64decode(worker.step(delivery, 0, "bob").payload["command_id"])

        def runs(**ask):
            listed = self.client.query("$runs", "all", "Runs", ask).payload["runs"]
            return [(run["process"], run["id"]) for run in listed]

        odd = ["orders/ship", "$ship", "s" * 128]
        done, stuck = self.open("ann"), self.open("eve")
        ids = {}
        for name in odd:
            worker = self.worker(name)
            first = worker.by_name(2)
            ids[name] = step_id(worker, first["eve/1"])
            worker.report(first["ann/1"])
            worker.report(first["eve/1"], status="FAILED", error="no stock", leave=True)
            self.await_stored_end(name, done)
        self.assertEqual(len(set(ids.values())), len(odd))
        self.restart()
        self.assertEqual(sorted(runs(type="account", id="eve")), [(name, "eve") for name in sorted(odd)])
        for name in odd:
            shown = subprocess.run([troupe(), "process", "runs", name, "--url", self.node.url], capture_output=True)
            self.assertIn(b"no stock", shown.stdout, shown.stderr)
            self.assertEqual((runs(process=name), runs(process=name, type="account", id="eve")), ([(name, "eve")],) * 2)
        self.assertEqual(self.node.terminate(), 0)
        subprocess.run([troupe(), "cluster", "recover", self.node.data, "--accept-loss"], check=True,
                       capture_output=True)
        self.node.restart()
        for name in odd:
            stored = self.client.query("process", name, "Offsets", {"stored": True}).payload["offsets"]
            self.assertGreaterEqual(stored[done.shard], done.offset)
            worker = self.worker(name)
            again = worker.by_name(1)["eve/1"]
            self.assertEqual(step_id(worker, again), ids[name])
            worker.report(again)
            self.assertEqual(self.wait(name, stuck).code, OK)

    def test_a_new_name_that_would_share_the_command_ids_of_another_is_rejected(self):
        self.worker("ship_5108").report(leave=True)
        with self.assertRaisesRegex(wire.CallFailed, "same hash as the process manager .*ship_5108"):
            self.worker("ship_39677")
        self.tell("ship_5108", "Remove")
        self.worker("ship_39677")

    def halt_runs(self, name, *ids):
        worker = self.worker(name)
        opened = [self.open(id) for id in ids]
        worker.report(*worker.by_name(len(ids)).values(), status="FAILED", error="no stock", leave=True)
        until(self, lambda: all(self.saved(name, answer) for answer in opened))
        return opened

    def test_the_runs_of_a_name_with_a_slash_are_listed_in_pages(self):
        self.halt_runs("orders/1/ship", "ann", "bob", "eve")
        ids, after = [], ""
        while after is not None and len(ids) <= 3:
            page = self.client.query("$runs", "all", "Runs", {"limit": 1, "after": after})
            self.assertEqual(page.code, OK, page.error)
            ids += [run["id"] for run in page.payload.get("runs", [])]
            after = page.payload.get("next") or None
        self.assertEqual(sorted(ids), ["ann", "bob", "eve"])

    def test_a_sweep_gives_the_real_name_of_a_run_that_keeps_events(self):
        def run(*words):
            return run_troupe(*words, url=self.node.url).err

        opened, = self.halt_runs("orders/ship", "eve")
        run("delete", "account/eve", "--why", "test")
        said = until(self, lambda: re.search("troupe process cancel [^`]*", run("sweep", "--now")))
        self.assertEqual(said[0], f"troupe process cancel orders/ship {place(opened)}")

    def test_the_hint_for_a_renamed_process_manager_has_the_whole_names(self):
        old, new = "o" * 128, "n" * 128
        self.open("ann")
        worker = self.worker(old, code="same")
        worker.report(*worker.take(), leave=True)
        self.worker(new, code="same")
        until(self, lambda: f"troupe process start {new} --after {old}." in str(self.listed(new)), 10)

    def test_a_long_backlog_behind_a_stuck_event_holds_up_no_other_entity(self):
        ann, other = self.ids_in(1, 1)
        self.open(ann)
        for _ in range(12):
            self.client.send_batch([wire.command("account", ann, "Deposit", {"amount": 1}) for _ in range(1000)])
        worker = self.worker()
        worker.take()
        self.unfinished("ship", self.deposit(ann), "queued behind")
        self.open(other)
        self.assertEqual(list(worker.by_name(1)), [other + "/1"])


class Claims(OneNode):
    def test_a_name_is_not_shared_by_two_things(self):
        self.worker(source="shop.py:ship", code="a")
        self.restart()
        error = self.rejected(source="mail.py:ship", code="b")
        for part in ("shop.py:ship", "mail.py:ship", "another name", "version to 2"):
            self.assertIn(part, error)
        self.rejected(source="shop.py:ship", types=["household"])
        self.assertIn("the nodes run", self.rejected("transfers"))
        self.worker(source="moved.py:ship", code="a")
        self.worker(source="mail.py:ship", types=["household"], version=2)
        self.worker(source="shop.py:ship", code="c")  # a rollback
        until(self, lambda: [one["shards"] for one in self.listed("ship")[0]["owners"]] == [0, SHARDS, 0])

    def test_a_projection_has_its_name_in_one_database(self):
        join = {"kind": "KIND_PROJECTION", "generation": 1}
        self.worker("transfers", database="a", **join)
        self.rejected("transfers", database="a", tag="big", **join)
        self.worker("transfers", database="b", tag="big", **join)
        self.assertEqual([one["database"] for one in self.listed("transfers")], ["a", "b"])

    def test_tables_that_were_replaced_are_forgotten(self):
        self.projector(Database("eu")).report(leave=True)
        us, live = self.projector(Database("us")), self.projector(Database("asia"))
        us.report(leave=True)
        self.projector(Database("asia"), generation=2)
        live.report(leave=True)
        until(self, lambda: [(one["database"], one["generation"], one["state"]) for one in self.listed("totals")]
              == [("us", 1, "no worker"), ("asia", 2, "running")])

    def test_an_outdated_worker_shows_that_a_rebuild_has_replaced_its_tables(self):
        old = self.projector(Database())
        self.projector(Database(), generation=2, version=2, rebuilding=True).report(leave=True)
        self.projector(Database(), generation=2, outdated=True, problem="version 2 is live", replaces=old.session)
        until(self, lambda: [(one["generation"], one["rebuilding"], one["state"]) for one in self.listed("totals")]
              == [(2, False, "outdated")])

    def test_a_rebuild_keeps_its_age_while_its_worker_rejoins_after_the_swap(self):
        old = self.projector(Database())
        rebuild = self.projector(Database(), generation=2, version=2, rebuilding=True)
        created_ms = self.listed("totals")[1]["created_ms"]
        rebuild.report(leave=True)
        # An entry without a database goes when the node next looks for replaced tables.
        self.projector(Database(""), name="probe", problem="no database").report(leave=True)
        until(self, lambda: self.listed("probe") == [])
        self.projector(Database(), generation=2, outdated=True, problem="version 2 is live", replaces=old.session)
        self.assertEqual(self.listed("totals")[-1]["created_ms"], created_ms)

    def test_the_problem_of_outdated_workers_goes_with_the_last_of_them(self):
        self.projector(Database(), generation=2, version=2)
        for old in [self.projector(Database(), generation=2, outdated=True, problem="go back") for _ in range(2)]:
            self.assertEqual(self.listed("totals")[0]["error"], "go back")
            old.report(leave=True)
        until(self, lambda: self.listed("totals")[0]["error"] == "")

    def test_another_database_does_not_replace_an_abandoned_rebuild(self):
        self.projector(Database(), unfinished=2)
        self.projector(Database("other"))
        self.projector(Database(""), name="probe", problem="no database").report(leave=True)
        until(self, lambda: self.listed("probe") == [])
        self.assertEqual([one["generation"] for one in self.listed("totals") if one["rebuilding"]], [2])

    def test_a_rebuild_that_another_release_has_reported_admits_its_own_worker(self):
        self.projector(Database(), version=3, types=["note"], problem="the rebuild was aborted")
        self.projector(Database(), version=3, types=["note"], problem="the rebuild was aborted", unfinished=3)
        self.projector(Database(), generation=3, version=2, types=["calc"], rebuilding=True)

    def test_tables_whose_position_is_not_known_are_not_taken_for_new(self):
        self.projector(Database(), problem="the database is locked")
        self.assertEqual(int(self.listed("totals")[0]["created_ms"]), 1)
        self.projector(Database())
        self.assertGreater(int(self.listed("totals")[0]["created_ms"]), 1)

    def test_what_is_wrong_with_a_join_is_named(self):
        for field, value in [("types", ["Account"]), ("types", ["t%d" % n for n in range(17)]), ("lease_ms", 5),
                             ("tag", "t" * 201), ("database", "d" * 129)]:
            self.assertIn("field " + field, self.rejected(**{field: value}))
        self.assertEqual(self.listed("all"), [])


class Projections(OneNode):
    def test_causes_come_first_also_across_workers(self):
        ids, expected, last = self.ids_in(3, 2, 1, 0), [], None
        for seq in range(1, 6):
            for id in ids:
                last = (self.open if seq == 1 else self.deposit)(id, depends_on=place(last) if last else "")
                expected.append("%s/%d" % (id, seq))
        for count in (1, 2):
            db = Database("db%d" % count)
            projectors = [self.projector(db, cause_wait_ms=600000) for _ in range(count)]
            self.run_until(lambda: len(db.applied) >= len(expected), *projectors)
            self.assertEqual(db.applied, expected)
        self.assertEqual([one["shards"] for one in self.listed("totals")[1]["owners"]], [2, 2])

    def test_a_cause_that_does_not_exist_or_lies_in_a_circle_is_given_up(self):
        ann, bob, eve = self.ids_in(0, 1, 2)
        first = self.open(ann, depends_on="1:%d" % (self.open(bob).offset + 1))
        let_the_clock_move()
        self.deposit(bob, depends_on=place(first))
        self.open(eve, depends_on="3:1000000")
        db = Database()
        self.run_until(lambda: len(db.applied) == 4, self.projector(db, cause_wait_ms=200))
        self.assertLess(db.applied.index(ann + "/1"), db.applied.index(bob + "/2"))

    def test_the_position_passes_other_events_and_then_rests(self):
        db = Database()
        projector = self.projector(db, types=["household"])
        opened = self.open("ann")
        self.run_until(lambda: offsets(db.position)[opened.shard] >= opened.offset, projector)
        until(self, lambda: projector.work() or not projector.poll(1000)["deliveries"])
        self.assertIn("-", db.position)

    def test_a_failing_event_stops_its_shard_after_the_events_before_it_until_it_is_skipped(self):
        self.open("ann")
        failing = self.deposit("ann")
        self.deposit("ann")
        db = Database()
        projector = self.projector(db, fails=["ann/2"])
        self.run_until(lambda: "stops at" in self.node.log(), projector)
        self.assertEqual((db.applied, self.wait_state("totals", "stopped")["stopped_at"]), (["ann/1"], place(failing)))
        self.tell("totals", "Skip", kind="projection")
        self.run_until(lambda: len(db.applied) == 2, projector)
        self.assertEqual((db.applied, db.parked), (["ann/1", "ann/3"], ["ann/2"]))
        self.assertEqual(self.wait_state("totals", "running")["parked"], 1)
        db = Database("parking")
        self.run_until(lambda: len(db.applied) == 2, self.projector(db, fails=["ann/2"], parks=True))
        self.assertEqual(db.parked, ["ann/2"])

    def test_a_skip_that_parks_an_event_ends_no_wait_of_another_database(self):
        ann, bob = self.ids_in(0, 1)
        self.open(bob, depends_on="3:1000000")
        self.open(ann)
        failing, waiting = Database("failing"), Database("waiting")
        projectors = [self.projector(failing, fails=[ann + "/1"], cause_wait_ms=1),
                      self.projector(waiting, cause_wait_ms=600000)]
        self.run_until(lambda: failing.applied and waiting.applied and "stops at" in self.node.log(), *projectors)
        self.tell("totals", "Skip", kind="projection")
        self.run_until(lambda: failing.parked, *projectors)
        self.assertEqual(waiting.applied, [ann + "/1"])
        self.tell("totals", "Skip", kind="projection")
        self.run_until(lambda: len(waiting.applied) == 2, *projectors)

    def test_the_stored_position_wins(self):
        db = Database()
        projector = self.projector(db)
        self.open("ann")
        self.run_until(lambda: db.applied, projector)
        self.deposit("ann")
        db.position = self.client.feed("end").position  # as another writer leaves it
        self.deposit("ann")
        self.run_until(lambda: len(db.applied) == 2, projector)
        self.assertEqual(db.applied, ["ann/1", "ann/3"])
        db.position, db.applied = "", []
        self.run_until(lambda: len(db.applied) == 3, self.projector(db), projector)

    def test_a_commit_whose_report_was_lost_is_not_applied_twice(self):
        db = Database()
        self.open("ann")
        dying = self.projector(db)
        report, dying.report = dying.report, lambda *_, **result: db.applied or report(*_, **result)
        self.run_until(lambda: db.applied, dying)
        staying = self.projector(db)
        report(leave=True)
        self.deposit("ann")
        self.run_until(lambda: "ann/2" in db.applied, staying)
        self.assertEqual(db.applied, ["ann/1", "ann/2"])

    def test_each_event_is_applied_once_and_after_its_cause_whatever_workers_do(self):
        seed = int(os.environ.get("SEED") or random.randrange(10**6))
        chance, db, causes, sent = random.Random(seed), Database(), {}, []
        ids = ["a%d" % n for n in range(12)]
        sent += [(id + "/1", self.open(id)) for id in ids]
        projectors = [self.projector(db, cause_wait_ms=600000) for _ in range(3)]
        for _ in range(300):
            id, (cause, at), slot = chance.choice(ids), chance.choice(sent[-5:]), chance.randrange(3)
            answer = self.deposit(id, depends_on=place(at))
            sent.append(("%s/%d" % (id, answer.seq), answer))
            causes[sent[-1][0]] = cause
            projector, fault = projectors[slot], chance.randrange(12)
            for delivery in projector.poll(1)["deliveries"] if chance.randrange(3) == 0 else []:
                if fault == 0:
                    projector.report(delivery, status="FAILED", event=chance.randint(0, len(delivery["events"])))
                elif fault == 1:  # It commits, and dies before it reports.
                    projector.report = lambda *_, **__: None
                    projector.apply(delivery)
                    projectors[slot] = self.projector(db, cause_wait_ms=600000, replaces=projector.session)
                else:
                    projector.apply(delivery)
        self.run_until(lambda: len(db.applied) >= len(sent), *projectors)
        self.assertCountEqual(db.applied, [name for name, _ in sent], "SEED=%d" % seed)
        index = {name: n for n, name in enumerate(db.applied)}
        self.assertEqual([name for name in causes if index[name] < index[causes[name]]], [], "SEED=%d" % seed)

    def test_a_database_that_fails_shows_and_is_retried(self):
        db = Database()
        self.open("ann")
        projector = self.projector(db)
        projector.report(*projector.take(), status="FAILED", error="connection refused")
        self.assertEqual(self.wait_state("totals", "stalled")["error"], "connection refused")
        self.run_until(lambda: db.applied, projector)
        self.wait_state("totals", "running")

    def test_starting_now_stores_all_shards_at_once(self):
        for id in self.ids_in(0, 1, 2, 3):
            self.open(id)
        db = Database()
        projectors = [self.projector(db, start_now=True) for _ in range(2)]
        self.run_until(lambda: db.position, projectors[1])
        self.assertNotIn(0, offsets(db.position))
        self.open("ann")
        self.run_until(lambda: db.applied, *projectors)
        self.assertEqual(db.applied, ["ann/1"])

    def test_a_rebuild_has_caught_up_only_with_all_events(self):
        self.client.send_batch([wire.command("account", "a%d" % n, "Open") for n in range(1000)])
        db = Database()
        projector = self.projector(db, generation=2, rebuilding=True, fails=["a7/1"])
        self.run_until(lambda: "stops at" in self.node.log() or projector.last.get("caught_up"), projector)
        self.assertFalse(projector.last["caught_up"])
        projector.fails.clear()
        self.run_until(lambda: projector.last["caught_up"], projector)
        self.assertEqual(len(db.applied), 1000)

    def test_the_live_tables_do_not_overtake_a_rebuild_that_has_caught_up(self):
        """Otherwise the swap would take rows away from readers."""
        old, new = Database(), Database()
        self.open("ann")
        live, rebuild = self.projector(old), self.projector(new, generation=2, rebuilding=True)
        self.run_until(lambda: old.applied and rebuild.last.get("caught_up"), live, rebuild)
        self.open("bob")
        # The rebuild's worker hangs now. The cluster withdraws `caught_up` before the live tables go on.
        held = rebuild.take()
        self.run_until(lambda: rebuild.poll(1) and "bob/1" in old.applied, live)
        self.assertFalse(rebuild.poll(1)["caught_up"])
        rebuild.apply(*held)
        rebuild.last = {}
        self.run_until(lambda: rebuild.last.get("caught_up"), live, rebuild)
        self.open("eve")
        self.run_until(lambda: "eve/1" in old.applied, live, rebuild)
        self.assertEqual((old.applied, new.applied), (["ann/1", "bob/1", "eve/1"],) * 2)

    def test_a_position_of_another_history_is_gone(self):
        for position in ("f1.ffffff...", "f1.1.2.3.4.5", "torn: rebuild"):
            db = Database(position)
            db.position = position
            projector = self.projector(db)
            self.run_until(lambda: projector.last.get("gone"), projector)
            self.assertEqual(self.listed("totals")[-1]["state"], "another history")

    def test_an_order_reaches_a_worker_and_its_reply_the_operator(self):
        projector, operator = self.projector(Database()), self.connect()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            for result, expected in [({"reply": "[1]"}, (OK, "")),
                                     ({"status": "FAILED", "error": "no"}, (REFUSED, "no"))]:
                asked = pool.submit(operator.command, TYPE, "totals", "Order", {"verb": "parked", "arguments": "{}"})
                order, = until(self, lambda: projector.poll()["orders"])
                self.assertEqual((order["verb"], order["arguments"]), ("parked", "{}"))
                projector.report(order, **result)
                self.assertEqual(asked.result()[:2], expected)
                self.assertTrue(expected[0] or asked.result().payload["reply"] == "[1]")
        projector.report(leave=True)
        self.assertIn("no worker", self.tell("totals", "Order", REFUSED, verb="parked").error)


class Tokens(Calls, unittest.TestCase):
    def test_a_session_gets_only_what_its_token_may_read(self):
        node = self.enterContext(SafeNode(tls=False))
        self.client = self.enterContext(node.client(node.token("root", "admin")))
        narrow = self.enterContext(node.client(node.token("narrow", "feed account/eu-*", "process ship")))
        reader = self.enterContext(node.client(node.token("reader", "feed *")))
        for client, name, types in [(narrow, "ship", ["account", "note"]), (narrow, "other", ["account"]),
                                    (reader, "ship", ["account"])]:
            self.assertEqual(client.query(TYPE, name, "Join", {"types": types}).code, FORBIDDEN)
        for id in ("us-1", "eu-1"):
            self.open(id)
        wide = Worker(self.client, "ship")
        wide.take(2)
        worker = Worker(narrow, "ship")
        self.assertEqual(narrow.query(TYPE, "ship", "Poll", {"session": wide.session}).code, NOT_FOUND)
        self.assertEqual(narrow.query(TYPE, "ship", "Report", {"session": wide.session, "leave": True}).code, NOT_FOUND)
        wide.report(leave=True)
        worker.report(worker.by_name(1)["eu-1/1"])
        forged = wire._call(wire.QUERY, TYPE, "all-types", "Join", {"kind": "KIND_PROJECTION", "database": "d"},
                            position="feed *")
        session = narrow.send_batch([forged])[0].payload["session"]
        seen = []

        def look():
            work = narrow.query(TYPE, "all-types", "Poll", {"session": session, "received": 2**40}).payload
            for one in work["deliveries"]:
                seen.extend(wire.decode_page(base64.b64decode(one["events"]), json=False).events)
                narrow.query(TYPE, "all-types", "Report", {"session": session, "results": [{"ticket": one["ticket"]}]})
            return seen
        self.assertEqual((names(until(self, look)), worker.waiting + worker.poll()["deliveries"]), (["eu-1/1"], []))
        node.revoke("narrow")
        self.assertEqual(worker.call("Poll", session=worker.session).code, UNAUTHENTICATED)
        self.tell("ship", "Pause", kind="process")
        until(self, lambda: [event for event in self.client.events(*TRAIL).events
                             if "$consumers/ship Pause" in event.payload["what"]])
        self.assertEqual(node.terminate(), 0, node.log())

    def test_a_token_that_may_only_read_takes_over_no_projection_or_subscription(self):
        node = self.enterContext(SafeNode(tls=False))
        reader, twin, other, worker, unrelated, named = (
            self.enterContext(node.client(node.token(f"t{number}", *rights))) for number, rights in enumerate(
                [["read"], ["read"], ["feed account"], ["feed account", "work account"], ["feed *", "work note"],
                 ["feed account", "projection s*"]]))
        for name, how in ("search", {"subscription": True}), ("sums", {"database": "d", "generation": 1}):
            def join(client, name=name, how=how, **more):
                return client.query(TYPE, name, "Join",
                                    {"kind": "KIND_PROJECTION", "types": ["account"], **how, **more})

            session = join(reader).payload["session"]
            # Workers that share a database take no events from each other.
            self.assertEqual([join(one).code for one in (twin, other)], [OK, OK if name == "sums" else FORBIDDEN])
            self.assertEqual(reader.query(TYPE, name, "Poll", {"session": session}).code, OK)
            self.assertEqual([join(one).code for one in (worker, named)], [OK, OK])
            self.assertEqual(reader.query(TYPE, name, "Poll", {"session": session}).code, NOT_FOUND)
            refused = [join(reader), join(reader, version=2, generation=2), join(unrelated),
                       join(unrelated, version=2, generation=2, types=["note"])]
            self.assertEqual([one.code for one in refused], [FORBIDDEN] * 4)
            self.assertIn(f'"projection {name}"', refused[0].error)
        self.assertEqual(join(reader, database="its own").code, OK)
        node.kill9()
        node.start()
        with node.client(node.token("later", "read")) as later:
            self.assertEqual(until(self, lambda: join(later).code in (OK, FORBIDDEN) and join(later)).code, FORBIDDEN)

    def test_a_position_is_valid_only_for_the_entities_that_its_tokens_could_read(self):
        node = self.enterContext(SafeNode(tls=False))
        self.client, wide, eu, eu_too, eu_named = (
            self.enterContext(node.client(node.token(f"t{number}", *rights))) for number, rights in enumerate(
                [["admin"], ["feed account"], ["feed account/eu-*"], ["feed a*/eu-*", "feed account/eu-1", "feed note"],
                 ["feed account/eu-*", "projection *"]]))

        def run(client, name, **how):
            return Worker(client, name, kind="KIND_PROJECTION", changes=True, **how)

        def marks(name):
            one = self.wait_state(name, "running")
            return "feed permissions" in one["error"], not one["changes"]

        for client in eu, eu_too, eu_named:
            run(client, "tenant", database="d")
        self.assertEqual(marks("tenant"), (False, False))

        first = run(wide, "sums", database="d")
        with self.assertRaisesRegex(wire.CallFailed, "may not read all entities"):
            run(eu, "sums", database="d")
        self.assertEqual(marks("sums"), (False, False))
        first.report(leave=True)
        run(eu_named, "sums", database="d")
        self.assertEqual(marks("sums"), (True, True))
        until(self, lambda: "troupe projection rebuild sums" in str(self.client.status()))
        self.tell("sums", "Skip", kind="projection")
        self.assertEqual(marks("sums"), (False, True))

        run(eu, "search", subscription=True)
        run(self.client, "search", subscription=True)
        self.assertEqual(marks("search"), (True, True))
        self.tell("search", "Order", kind="projection", verb="rebuild")
        self.assertEqual(marks("search"), (False, False))

    def test_the_permissions_of_many_projections_leave_the_registry_usable(self):
        node = self.enterContext(SafeNode(tls=False))
        self.client = self.enterContext(node.client(
            node.token("many", *(f"feed account/{number:0128}" for number in range(64)))))
        for problem in "not yet", "":  # The first Joins record no permissions, like those before an upgrade.
            for number in range(48):  # That is more than a reply's 256 KiB, and than new consumers may fill.
                Worker(self.client, f"p{number}", kind="KIND_PROJECTION", database="d", problem=problem)
        with node.client(node.token("other", "feed account")) as other:
            Worker(other, "sums", kind="KIND_PROJECTION", database="d")
        Worker(self.client, "p47", kind="KIND_PROJECTION", database="d")
        self.client = self.enterContext(node.client(node.token("admin", "admin")))
        self.assertNotIn("feed permissions", self.wait_state("p47", "running")["error"])
        Worker(self.client, "p47", kind="KIND_PROJECTION", database="d")
        self.assertIn("feed permissions", self.wait_state("p47", "running")["error"])

    def test_two_permitted_tokens_join_at_the_same_time(self):
        node = self.enterContext(SafeNode(tls=False))
        clients = [self.enterContext(node.client(node.token(f"t{number}", feed, "projection search")))
                   for number, feed in enumerate(["feed account", "feed *"] * 3)]
        join = {"kind": "KIND_PROJECTION", "types": ["account"], "subscription": True}
        with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
            for _ in range(5):
                self.assertEqual(set(pool.map(lambda one: one.query(TYPE, "search", "Join", join).code, clients)), {OK})

    def test_a_caller_neither_writes_a_journal_nor_learns_of_other_entities(self):
        node = self.enterContext(SafeNode(tls=False))
        self.client = self.enterContext(node.client(node.token("root", "admin")))
        token = node.token("caller", "command account/mine")
        caller = self.enterContext(node.client(token))
        opened, worker = self.open("secret"), Worker(self.client, "ship")
        delivery, = worker.take()
        id = base64.b64decode(worker.ask("Step", session=worker.session, ticket=delivery["ticket"], type="account",
                                         id="mine", name="Open", json=True, payload="e30=")["command_id"])
        worker.report(delivery, status="FAILED", error="card 4711")
        wait = {"position": place(opened), "wait_ms": 1}
        self.assertRegex(self.client.query(TYPE, "ship", "Wait", wait).error, "account/secret.*card 4711")
        answer = caller.query(TYPE, "ship", "Wait", wait)
        self.assertEqual(answer.code, TIMEOUT)
        self.assertNotRegex(answer.error, "secret|4711")

        def order(token):
            call = wire.command("account", "mine", "Open", {}, command_id=id, depends_on=place(opened))
            (_, body), = wire.fields(wire.encode_call(call, 1))
            settled = wire.chunk(1, body + wire.number(15, 1) + wire.number(16, 1))
            return wire.decode_answers(caller.link.ask(settled + wire.chunk(2, token)))[0]
        self.assertEqual(order(token).code, FORBIDDEN)
        self.assertEqual(order(node.token("manager", "command account/mine", "process ship")).code, OK)


class Cluster(Calls, ClusterTest):
    def test_consumers_go_on_when_the_feeding_node_is_killed(self):
        self.start(3)
        urls = ",".join(node.url for node in self.nodes)
        self.client = self.enterContext(wire.RetryingClient(urls, deadline_s=PATIENCE))
        worker = Worker(self.client, "ship", source="shop.py:ship")
        Worker(self.client, "idle").report(leave=True)
        done = self.open("ann")
        worker.report(*worker.take())
        self.await_stored_end("ship", done)
        self.open("bob")
        worker.take()
        feeding = self.client.query(TYPE, "ship", "List", {}).node
        name, = [one["name"] for one in self.status()["nodes"] if one["node"] == feeding]
        next(node for node in self.nodes if node.name == name).kill9()
        self.assertEqual(worker.call("Poll", session=worker.session).code, NOT_FOUND)
        for node in filter(Node.running, self.nodes):
            with wire.RetryingClient(node.host, node.port) as client:
                until(self, lambda: {one["name"]: one["state"] for one in
                                     client.query(TYPE, "all", "List", {}).payload["consumers"]} ==
                      {"ship": "no worker", "idle": "no worker"})
        worker = Worker(self.client, "ship", source="shop.py:ship")
        self.assertEqual((list(worker.by_name(1)), worker.poll()["deliveries"]), (["bob/1"], []))
        for node in filter(Node.running, self.nodes):
            self.assertEqual(node.terminate(), 0, node.log())


if __name__ == "__main__":
    unittest.main()
