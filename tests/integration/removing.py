#!/usr/bin/env python3
"""Deletion, retention and sweeps, as an operator and a Python application use them (docs/removing.md)."""
import contextlib
import os
import random
import sqlite3
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import cluster  # noqa: E402
import people  # noqa: E402
import unpacked  # noqa: E402
import work_module  # noqa: E402
from cli import DONE, REFUSED, UNAVAILABLE, USAGE, run_troupe  # noqa: E402
from node import Node, trouped, until  # noqa: E402
from people import Person  # noqa: E402
from receiver import Receiver  # noqa: E402
from safe import SafeNode, wire  # noqa: E402
from troupe import Client, Delete, NotFound, Worker, process, subscription  # noqa: E402
from troupe.testing import TestNode, given, project  # noqa: E402

PLACES = ["id", "event", "reply", "tag", "metadata", "timer", "fired", "effect", "snapshot", "parked"]


def start_worker(test, url, *views):
    worker = subprocess.Popen([sys.executable, people.__file__, *views], env={**os.environ, "TROUPE_URL": url},
                              stderr=subprocess.DEVNULL)
    test.addCleanup(worker.wait)
    test.addCleanup(worker.kill)
    until(test, lambda: "person" in run_troupe("types", url=url).out)
    return worker


def places_in(marks, directory):
    found = unpacked.found(marks.values(), directory)
    return {place for place, mark in marks.items() if mark in found}


def rows(path, sql):
    with contextlib.closing(sqlite3.connect(path)) as db, contextlib.suppress(sqlite3.OperationalError):
        return db.execute(sql).fetchall()


def tearDownModule():
    work_module.tearDownModule()


class InTheKit(unittest.TestCase):
    def test_a_deleted_entity_has_no_timers_and_takes_no_calls(self):
        left = given(Person).when(Person.remind("later", 60)).when(Person.leave()).then(people.Left(), Delete())
        left.then_timers()
        self.assertRaisesRegex(AssertionError, "is deleted", left.when, Person.note("too late"))

    def test_a_projection_forgets(self):
        db = project(people.directory(":memory:"), sqlite3.connect(":memory:"),
                     {"ann": [people.Noted("a"), Delete()], "bob": [people.Noted("b")]})
        self.assertEqual(db.execute("SELECT id FROM notes").fetchall(), [("bob",)])


class OnAFastClock(unittest.TestCase):
    def start(self, *parts):
        os.environ["TROUPED"] = os.path.abspath(trouped())
        self.directory = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        self.node = self.enterContext(TestNode(Person, *[part() for part in parts]))
        self.client = self.node.client

    def call(self, *words, code=DONE):
        result = run_troupe(*words, url=self.node.url)
        self.assertEqual(result.code, code, result.out + result.err)
        return result

    def sweep(self, *flags, code=DONE):
        counts = self.call("sweep", "--json", *flags, code=code).answer
        return {name: count for name, count in counts.items() if count and name not in ("bytes", "records")}

    def note(self, id, count=1):
        for i in range(count):
            self.client.send(id, Person.note(f"note {i}"))

    def seqs(self, id):
        return [event.seq for event in self.client.events(Person, id)]

    def test_nothing_of_the_users_is_removed_by_default(self):
        self.start()
        self.note("ann", 3)
        first = self.client.send("ann", Person.remind("once", 5), command_id="remind")
        self.node.advance(days=400)
        self.call("sweep", "--now")
        self.assertEqual(self.seqs("ann"), [1, 2, 3, 4])
        again = self.client.send("ann", Person.remind("once", 5), command_id="remind")
        self.assertEqual((again.position, again.repeated), (first.position, True))
        self.assertEqual(self.call("timers", "--json").lines, [])
        self.assertEqual(self.sweep("--now"), {})

    def test_a_deleted_entity_is_gone_at_once_and_its_id_is_free_after_35_days(self):
        self.start()
        self.note("ann", 2)
        self.note("anna")
        self.client.send("ann", Person.remind("too late", 60))
        left = self.client.send("ann", Person.leave(), command_id="leave")
        self.assertEqual(self.client.send("ann", Person.leave(), command_id="leave").position, left.position)
        for swept in False, True:
            for call in (lambda: self.note("ann"), lambda: self.seqs("ann"), lambda: self.client.state(Person, "ann"),
                         lambda: self.client.state(Person, "ann", at=1),
                         lambda: self.client.query("ann", Person.notes())):
                self.assertRaisesRegex(NotFound, "was deleted at", call)
            self.assertEqual([entity.id for entity in self.client.entities(Person)], ["anna"])
            self.assertEqual([event.name for event in self.client.feed(Person, follow=False) if event.id == "ann"],
                             ["Left"] if swept else ["Noted", "Noted", "Left"])
            self.assertEqual(self.sweep("--now"), {} if swept else {"events": 2, "timers": 1, "deleted": 1})
        self.assertEqual(self.call("timers", "--json").lines, [])
        self.node.advance(days=34)
        self.assertEqual(self.sweep(), {})
        self.assertRaises(NotFound, self.note, "ann")
        self.node.advance(days=2)
        self.call("sweep")
        self.node.advance(days=1)
        until(self, lambda: run_troupe("send", "person/ann", "Note", '{"text":"new"}', url=self.node.url).code == DONE)
        self.assertEqual((self.seqs("ann"), self.client.query("ann", Person.notes())), ([1], 1))

    def test_the_daily_sweep_removes_a_deleted_history_without_an_operator(self):
        self.start()
        self.note("ann", 2)
        self.call("delete", "person/ann", "--why", "she asked")
        self.assertEqual(self.sweep("--dry-run"), {"dry_run": True})
        self.assertEqual(self.sweep("--dry-run", "--now"), {"dry_run": True, "events": 2, "deleted": 1})
        self.assertEqual(len(list(self.client.feed(Person, follow=False))), 2)
        self.node.advance(days=2)
        until(self, lambda: not list(self.client.feed(Person, follow=False)))

    def test_delete_checks_what_it_is_given(self):
        self.start()
        self.note("anna", 2)
        self.assertIn("--why", self.call("delete", "person/anna", code=USAGE).err)
        self.assertIn("--why", self.call("delete", "person/anna", "--why", " ", code=USAGE).err)
        self.assertIn("has no events", self.call("delete", "person/ann", "--dry-run", code=USAGE).err)
        self.assertIn("has no events", self.call("delete", "person/ann", "--why", "typo", code=USAGE).err)
        self.assertIn("own entities", self.call("delete", "cluster/cluster", "--why", "no", code=USAGE).err)
        self.assertEqual(self.call("delete", "person/anna", "--dry-run", "--json").answer["events"], 2)
        self.assertEqual(self.seqs("anna"), [1, 2])
        for _ in range(2):
            self.assertEqual(self.call("delete", "person/anna", "--why", "x", "--json").answer["events"], 2)

    def test_old_events_go_and_the_state_stays(self):
        self.start()
        self.note("ann", 60)
        self.node.advance(days=20)
        self.note("bob", 2)
        self.node.advance(days=75)
        self.assertEqual(self.call("keep", "person", "90d", "--carry", "Carry", "--dry-run", "--json").answer[
            "old_events"], 60)
        self.assertEqual(self.call("keep", "--json").lines, [])
        self.call("keep", "person", "90d", "--carry", "Carry")
        self.call("sweep", "--now")
        self.note("ann")
        self.call("sweep", "--now")
        self.assertEqual((self.seqs("ann"), self.seqs("bob")), ([61, 62], [1, 2, 3]))
        self.assertEqual(self.client.state(Person, "ann", at=61).count, 60)
        self.assertRaisesRegex(NotFound, "before 61 have expired", self.client.state, Person, "ann", at=60)
        self.assertEqual(self.client.send("ann", Person.note("next")).seq, 63)
        self.assertEqual(self.client.query("ann", Person.notes()), 62)
        self.assertIn("no retention rule", self.call("keep", "person", "forever").out)

    def test_a_carry_command_that_loses_state_removes_nothing_and_raises_an_alert(self):
        self.start()
        self.note("ann", 3)
        self.node.advance(days=100)
        self.call("keep", "person", "90d", "--carry", "Forget")
        run_troupe("sweep", "--now", url=self.node.url)
        self.assertIn("person/ann: its old events stay, because its state would be different",
                      self.call("sweep", "--now", code=REFUSED).err)
        self.assertEqual(self.seqs("ann"), [1, 2, 3, 4])
        alerts = lambda: [one["kind"] for one in self.call("status", "--json").answer.get("troubles", [])]  # noqa: E731
        until(self, lambda: "sweep_stuck" in alerts())
        self.call("keep", "person", "forever")
        self.call("sweep")
        until(self, lambda: "sweep_stuck" not in alerts())

    def test_a_carry_command_that_does_more_than_emit_events_stores_nothing(self):
        self.start()
        self.note("ann", 2)
        self.node.advance(days=30)
        for name, why in ("Leave", "deletes the entity"), ("Snooze", "changes a timer"), ("Touch", "changes the state"):
            self.call("keep", "person", "90d", "--carry", name)
            until(self, lambda: why in run_troupe("sweep", "--now", url=self.node.url).err)  # noqa: B023
        self.assertEqual((self.seqs("ann"), self.call("timers", "--json").lines), ([1, 2], []))
        self.assertEqual(self.client.query("ann", Person.notes()), 2)

    def test_idle_entities_are_deleted(self):
        self.start()
        self.note("ann")
        self.note("bob")
        self.node.advance(days=20)
        self.note("bob")
        self.node.advance(days=11)
        self.assertEqual(self.call("keep", "person", "forever", "--idle", "30d", "--dry-run", "--json").answer[
            "idle"], 1)
        self.assertEqual(len(list(self.client.entities(Person))), 2)
        self.call("keep", "person", "forever", "--idle", "30d")
        self.call("sweep")
        self.assertEqual([entity.id for entity in self.client.entities(Person)], ["bob"])

    def test_neither_a_carry_nor_a_pending_timer_keeps_an_idle_entity(self):
        self.start()
        self.note("ann")
        self.client.send("ann", Person.remind("much later", 400 * 86400))
        self.call("keep", "person", "40d", "--carry", "Carry", "--idle", "30d")
        self.node.advance(days=20)
        until(self, lambda: self.seqs("ann") == [1, 2])
        self.node.advance(days=11)
        until(self, lambda: not list(self.client.entities(Person)))

    def test_events_live_for_the_period_and_take_their_command_ids_but_no_timer_along(self):
        def after(days):
            self.node.advance(days=days)
            until(self, lambda: run_troupe("sweep", "--now", url=self.node.url).code == DONE)
            return [(one["seq"], one.get("by", "")) for one in self.call("events", "person/ann").lines]

        self.start()
        self.client.send("ann", Person.note("old"), command_id="note")
        self.client.send("ann", Person.remind("much later", 400 * 86400))
        self.call("keep", "person", "40d", "--carry", "Carry")
        self.assertEqual(after(9), [(1, "")])
        for days in 2, 28:
            self.assertEqual(after(days), [(1, ""), (2, "$retention")])
        for days in 2, 100:  # An entity without new events is carried once.
            self.assertEqual(after(days), [(2, "$retention")])
        self.assertEqual(self.client.send("ann", Person.note("old"), command_id="note").seq, 3)
        self.node.advance(days=300)
        until(self, lambda: self.client.query("ann", Person.notes()) == 3)

    def test_keep_checks_what_it_is_given(self):
        self.start()
        for words, why in ((["person"], "such as 90d"), (["person", "90"], "DURATION"),
                           (["person", "90d"], "--carry"), (["persn", "90d", "--carry", "Carry"], "no aggregate type"),
                           (["person", "90d", "--carry", "carry"], 'no command "carry"'),
                           (["process", "forever", "--idle", "1d"], "no aggregate type"),
                           (["--idle", "1d"], "needs a TYPE")):
            self.assertIn(why, self.call("keep", *words, code=USAGE).err)
        self.assertEqual(self.call("keep", "--json").lines, [])

    def test_a_process_manager_that_is_behind_gets_its_events_first(self):
        seen = []

        def greeter():
            @process(Person, name="greeter")
            async def greet(event, send):
                seen.append(event.name)
            return greet

        self.start(greeter)
        self.call("process", "pause", "greeter")
        self.note("ann", 2)
        self.call("delete", "person/ann", "--why", "she asked")
        self.assertIn("process manager greeter", self.call("sweep", "--now", code=REFUSED).err)
        self.call("process", "resume", "greeter")
        until(self, lambda: run_troupe("sweep", "--now", url=self.node.url).code == DONE)
        self.assertEqual(seen, ["Noted", "Noted"])
        self.assertEqual(list(self.client.feed(Person, follow=False)), [])

    def test_only_a_sweep_with_now_passes_over_a_subscription_without_a_worker(self):
        self.start()
        with contextlib.ExitStack() as stack:
            self.node._start_worker(Worker(subscription(Person, name="late")(lambda events: None),
                                           nodes=self.node.url), stack)
            until(self, lambda: "running" in run_troupe("projection", "list", url=self.node.url).out)
        until(self, lambda: "no worker" in self.call("projection", "list").out)
        self.note("ann", 2)
        self.client.send("ann", Person.leave())
        self.node.advance(days=2)
        until(self, lambda: "subscription late has not handled" in run_troupe("sweep", url=self.node.url).err)
        self.assertEqual(len(list(self.client.feed(Person, follow=False))), 3)
        self.assertIn("subscription late has no worker, and may miss events", self.call("sweep", "--now").err)

    def test_projections_forget_or_are_named(self):
        view = lambda name: os.path.join(self.directory, name)  # noqa: E731
        self.start(lambda: people.directory(view("a")), lambda: people.directory(view("b"), forgets=False))
        self.note("ann")
        self.note("bob")
        self.node.wait_until_idle()
        said = self.call("delete", "person/ann", "--why", "she asked", "--now").err
        self.assertRegex(said, "do not forget deleted entities: [^;]*hoard")
        self.assertNotIn("directory", said)
        self.node.wait_until_idle()
        self.assertEqual(rows(view("a"), "SELECT id FROM notes"), [("bob",)])
        self.assertEqual(len(rows(view("b"), "SELECT id FROM notes")), 2)
        self.call("projection", "rebuild", "hoard", "--wait")
        self.assertEqual(rows(view("b"), "SELECT id FROM notes"), [("bob",)])


class InACluster(cluster.ClusterTest):
    def plant(self, client, receiver, seed):
        """Makes a person with a mark in each place that data can be in."""
        dice = random.Random(seed)
        marks = {place: "%024x" % dice.getrandbits(96) for place in PLACES}
        id = marks["id"]
        client.send(id, Person.note(marks["event"], marks["tag"], marks["reply"]), metadata={"m": marks["metadata"]})
        client.send(id, Person.note("photo:" + marks["snapshot"][::-1]))
        client.send(id, Person.note("poison " + marks["parked"]))
        client.send(id, Person.mail(receiver.url("/mail"), marks["effect"]))
        client.send(id, Person.remind(marks["fired"], 0))
        until(self, lambda: client.query(id, Person.notes()) == 4)
        client.send(id, Person.remind(marks["timer"], 86400))
        for _ in range(12):
            client.send(id, Person.note("filler"))
        return marks

    def test_no_file_of_three_nodes_a_view_or_a_new_backup_has_a_deleted_person(self):
        receiver = self.enterContext(Receiver())
        nodes = self.start(3, "--snapshot-every", "5", "--effects-allow", receiver.destination, "--journal", "1M")
        views, backup = (os.path.join(self.directory, name) for name in ("views", "backup"))
        view = os.path.join(views, "directory.db")
        os.mkdir(views)
        start_worker(self, self.url, view)
        client = self.enterContext(Client(self.url))
        neighbours = [self.plant(client, receiver, seed) for seed in range(1, 4)]
        marks = self.plant(client, receiver, 0)
        receiver.wait(4)
        until(self, lambda: rows(view, "SELECT count(*) FROM troupe_parked WHERE shard >= 0") == [(4,)], 120)
        until(self, lambda: not self.call("effects", "list", "--json").lines)
        for node in nodes:  # A clean stop moves the records and snapshots into table and blob files.
            node.terminate()
            node.start()
            self.wait_even(3)
        client.send(marks["id"], Person.note(marks["event"]))  # and this one is in the journal
        self.call("backup", backup + "/")
        for directory in *(node.data for node in nodes), backup:
            self.assertEqual(places_in(marks, directory) | {"snapshot"}, set(PLACES), directory)
        self.assertIn(".blob", str(unpacked.found([marks["snapshot"]], self.directory)))
        self.assertGreaterEqual(places_in(marks, views), {"id", "event", "fired", "parked"})

        self.assertIn("complete on every node", self.call("delete", "person/" + marks["id"], "--why", "ticket 7",
                                                          "--now").out)
        until(self, lambda: rows(view, "SELECT count(*) FROM troupe_parked WHERE shard >= 0") == [(3,)])
        self.call("backup", backup + "/", "--keep", "latest")
        left = unpacked.found([mark for place, mark in marks.items() if place != "id"], self.directory)
        self.assertEqual([path for mark, paths in left.items() for path in paths
                          if mark != marks["tag"] or "MANIFEST" not in path], [])
        for one in neighbours:
            self.assertEqual(places_in(one, self.directory), set(PLACES))
            for node in nodes:
                self.assertEqual(places_in(one, node.data) | {"snapshot"}, set(PLACES))
        self.check()
        for node in nodes:
            node.terminate()
            self.assertEqual(run_troupe("verify", node.data).code, DONE)
            node.start()  # RocksDB writes its MANIFEST anew.
            self.assertEqual(places_in(marks, node.data), {"id"})

    def fill(self, prefix, count=12):
        for i in range(count):
            self.send(f"account/{prefix}-{i}", "Open")
            self.send(f"account/{prefix}-{i}", "Deposit", {"amount": 5, "ref": f"secret-{prefix}-{i}-"})

    def test_a_node_that_was_away_over_two_sweeps_and_a_new_node_bring_nothing_back(self):
        nodes = self.start(3)
        self.fill("a")
        nodes[2].kill9()
        for first in 0, 4:
            for i in range(first, first + 4):
                self.call("delete", f"account/a-{i}", "--why", "closed")
            self.assertRegex(self.call("sweep", "--now", "--timeout", "2", code=UNAVAILABLE).err,
                             "n3.* did not respond; it keeps the data")
        nodes[2].start()
        self.add("n4")
        self.wait_even(4)
        self.call("sweep")
        self.check()
        self.assertEqual(set(unpacked.found([f"secret-a-{i}-" for i in range(12)], self.directory)),
                         {f"secret-a-{i}-" for i in range(8, 12)})
        self.call("cluster", "drain", "n1", "--wait")
        for node in nodes[1:]:
            self.assertEqual([one["id"] for one in self.call("entities", "account", url=node.url).lines],
                             ["a-10", "a-11", "a-8", "a-9"])
            self.assertIn("was deleted", self.call("query", "account/a-0", "Balance", "--stale", url=node.url,
                                                   code=USAGE).err)

    def restored(self, backup, *flags, code=DONE):
        data = tempfile.mkdtemp(dir=self.directory)
        result = run_troupe("restore", backup, "--data", data, *flags)
        self.assertEqual(result.code, code, result.err)
        if code != DONE:
            return result.err
        self.assertEqual(run_troupe("verify", data).code, DONE)
        with Node(data=data) as node:
            self.assertEqual(run_troupe("sweep", "--now", url=node.url).code, DONE)
            return [one["id"] for one in run_troupe("entities", "account", url=node.url).lines]

    def test_backups_go_on_across_a_sweep_and_a_restore_says_what_it_lacks(self):
        self.start(1)
        chain, later = (os.path.join(self.directory, name) for name in ("chain/", "later/"))
        self.fill("a", 2)
        before = str(self.call("backup", chain, "--json").answer["timeMs"])
        self.call("delete", "account/a-1", "--why", "closed", "--now")
        self.call("backup", chain)
        self.call("backup", later)
        self.assertEqual(self.restored(chain), ["a-0"])
        self.assertEqual(self.restored(later), ["a-0"])
        self.assertEqual(self.restored(chain, "--at", before), ["a-0", "a-1"])
        self.assertIn("--accept-loss", self.restored(later, "--at", before, code=USAGE))
        self.assertEqual(self.restored(later, "--at", before, "--accept-loss"), ["a-0"])
        self.assertIn("was deleted at", self.call("restore", chain, "--only", "account/a-1", "--as", "account/b",
                                                  code=USAGE).err)
        self.call("restore", chain, "--only", "account/a-1", "--as", "account/b", "--at", before)
        self.assertEqual(self.call("query", "account/b", "Balance").answer["reply"], {"balance": 5})

    def test_a_restore_knows_which_projections_have_deleted_rows(self):
        self.start(1)
        view, backup, data = (os.path.join(self.directory, name) for name in ("view.db", "backup/", "restored"))
        worker = start_worker(self, self.url, view)
        self.send("person/ann", "Note", {"text": "old"})
        until(self, lambda: rows(view, "SELECT id FROM notes"))
        worker.kill()
        start_worker(self, self.url)
        self.call("delete", "person/ann", "--why", "she asked", "--now")
        self.call("backup", backup)
        self.assertEqual(run_troupe("restore", backup, "--data", data).code, DONE)
        with Node(data=data) as node:
            until(self, lambda: "projection directory may still have deleted entities" in
                  run_troupe("sweep", "status", url=node.url).out)

    def test_an_entity_whose_events_have_expired_survives_a_restart_and_a_copy(self):
        node, = self.start(1)
        worker = start_worker(self, self.url)
        for _ in range(3):
            self.send("person/ann", "Note", {"text": "old"})
        self.call("keep", "person", "1s", "--carry", "Carry")
        until(self, lambda: self.call("sweep", "--now", "--json").answer["expired"])
        node.kill9()
        worker.kill()
        node.start()
        start_worker(self, self.url)
        self.assertEqual(self.call("query", "person/ann", "Notes").answer, {"seq": 4, "reply": 3})
        for flags, seqs in ((), [4]), (("--limit", "1"), [4]), (("--from", "3"), []):
            self.assertEqual([line["seq"] for line in self.call("events", "person/ann", "--backwards", *flags).lines],
                             seqs)
        backup = os.path.join(self.directory, "backup")
        self.call("backup", backup)
        self.call("restore", backup, "--only", "person/ann", "--as", "person/copy")
        self.assertEqual(self.call("query", "person/copy", "Notes").answer, {"seq": 1, "reply": 3})

    def check_meter(self, node):
        self.assertEqual(self.send("meter/m", "Scrap", code=REFUSED)["refused"], "it is new")
        for _ in range(3):
            self.send("meter/m", "Tick")
        self.call("keep", "meter", "1s", "--carry", "Scrap")
        until(self, lambda: "Scrap failed: a carry command may only" in run_troupe("sweep", "--now", url=self.url).err)
        self.call("keep", "meter", "1s", "--carry", "Tick")
        until(self, lambda: "changes the state; nothing was stored" in run_troupe("sweep", "--now", url=self.url).err)
        self.call("keep", "meter", "1s", "--carry", "Carry")
        until(self, lambda: self.call("sweep", "--now", "--json").answer["expired"])
        self.call("keep", "meter", "forever")
        node.kill9()
        node.start()
        self.assertEqual(self.call("state", "meter/m").answer["state"], {"value": 1003})
        self.assertEqual(self.send("meter/m", "Scrap")["seq"], 6)
        self.assertIn("was deleted", self.call("send", "meter/m", "Tick", code=USAGE).err)

    def test_c_in_the_node(self):
        self.check_meter(*self.start(1, "--module", work_module.module("tests/fixtures/meter")))

    def test_c_in_a_worker(self):
        node, = self.start(1)
        work_module.Worker(self, node.url, folder="tests/fixtures/meter")
        self.check_meter(node)

    def test_an_older_backup_program_is_refused_by_name_after_a_sweep(self):
        self.start(1)
        self.send("account/gone", "Open")
        shard = self.call("feed").lines[0]["shard"]
        read = wire._call(wire.QUERY, "$log", str(shard), "Read", wire.number(1, 1) + wire.number(2, 1), json=False)
        with wire.RetryingClient(self.url) as client:
            self.assertEqual(client.send_batch([read])[0].code, wire.OK)
            until(self, lambda: "older than 0.12.0" in self.call("status", "--json").out)
            self.call("backup", os.path.join(self.directory, "backups/"))
            until(self, lambda: "older than 0.12.0" not in self.call("status", "--json").out)
            self.call("delete", "account/gone", "--why", "closed", "--now")
            self.assertIn("use version 0.12.0 or later", client.send_batch([read])[0].error)

    def test_the_audit_log_has_the_reason(self):
        with SafeNode() as node, node.local() as local:
            local.command("account", "ann", "Open")
            for words in ("delete", "account/ann", "--why", "ticket 4711", "--now"), ("keep", "account", "forever"):
                self.assertEqual(run_troupe(*words, "--data", node.data).code, DONE)
            until(self, lambda: "Keep" in run_troupe("audit", "--data", node.data).out)
            self.assertRegex(run_troupe("audit", "--data", node.data).out, r"\$Delete.*ticket 4711")

    def test_options_before_the_arguments_count(self):
        self.start(1)
        self.send("account/kept", "Open")
        self.call("--dry-run", "delete", "account/kept", "--why", "a test")
        self.call("query", "account/kept", "Balance")
        self.call("backup", "--dry-run", "--keep", "35d", os.path.join(self.directory, "backup/"))
        self.assertFalse(os.path.exists(os.path.join(self.directory, "backup")))

    def test_a_view_in_the_node_forgets(self):
        node, = self.start(1, "--projection", "account_list", "--projection", "account_ledger")
        for id in "forget-me-please", "keep-me-please":
            self.send("account/" + id, "Open")
        accounts = lambda: [one["id"] for one in self.call("view", "account_list", "accounts").lines]  # noqa: E731
        until(self, lambda: len(accounts()) == 2)
        self.assertIn("entities: account_ledger;", self.call("delete", "account/forget-me-please", "--why", "x").err)
        until(self, lambda: accounts() == ["keep-me-please"])
        holders = lambda mark: [path for path in unpacked.found([mark], node.data)[mark]  # noqa: E731
                                if "account_list" in path]
        until(self, lambda: not holders("forget-me-please"))
        self.assertTrue(holders("keep-me-please"))


if __name__ == "__main__":
    unittest.main()
