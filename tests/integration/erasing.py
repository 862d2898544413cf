#!/usr/bin/env python3
"""Erasure and redaction, as an operator and an application use them (docs/erasing.md)."""
import asyncio
import contextlib
import hashlib
import json
import os
import random
import re
import sqlite3
import subprocess
import sys
import tempfile
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, make_dataclass
from datetime import date
from typing import Annotated, Any, Literal, Union
from unittest import mock

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import cluster  # noqa: E402
import customers  # noqa: E402
import unpacked  # noqa: E402
import work_module  # noqa: E402
from cli import DONE, REFUSED, UNAVAILABLE, USAGE, run_troupe, troupe  # noqa: E402
from customers import Course, Line, Member, Order, Student  # noqa: E402
from node import Node, trouped, until  # noqa: E402
from receiver import Receiver  # noqa: E402
from removing import places_in, rows  # noqa: E402
from safe import SafeNode  # noqa: E402
from troupe import (Aggregate, Changed, Client, Error, Gone, Personal, Run, Stored, Worker, command,  # noqa: E402
                    event, process, projection, subscription)
from troupe._model import MODELS  # noqa: E402
from troupe.testing import TestNode, given, project  # noqa: E402

STAND_IN = r"^erased-\d+-\d+$"
PLACES = ["event", "nested", "reply", "tag", "metadata", "echo", "fired", "timer", "effect", "snapshot", "parked"]


def start_worker(test, url, *views):
    worker = subprocess.Popen([sys.executable, customers.__file__, *views], env={**os.environ, "TROUPE_URL": url},
                              stderr=subprocess.DEVNULL)
    test.addCleanup(worker.wait)
    test.addCleanup(worker.kill)
    until(test, lambda: "member" in run_troupe("types", url=url).out)
    return worker


def tearDownModule():
    work_module.tearDownModule()


def aggregate_of(made, name="thing"):
    class Thing(Aggregate, name=name):
        @command
        def make(self) -> None:
            pass

        def evolve(self, event: made) -> None:
            pass
    return Thing


def gifts(by, name="gift", names_sender=True):
    """An aggregate whose events have `who` in each recipient, and with `names_sender` also at their top."""
    text = Annotated[str, Personal("user", by=by)]
    address = make_dataclass("Address", [("street", text)])
    recipient = make_dataclass("Recipient", [("who", str), ("address", address), ("notes", dict[str, text])])
    sent = make_dataclass("Sent", [("to", list[recipient]), *[("who", str)] * names_sender])
    added = make_dataclass("Added", [("to", recipient)])

    def to(who):
        return recipient(who, address(f"{who}-street"), {"door": f"{who}-note"})

    class Gift(Aggregate, name=name):
        @command
        def send(self, sender: str, recipients: list[str]) -> sent:
            return sent([to(who) for who in recipients], *[sender] * names_sender)

        @command
        def add(self, who: str) -> added:
            return added(to(who))

        def evolve(self, event: Union[sent, added]) -> None:
            pass
    return Gift


class InTheKit(unittest.TestCase):
    def rejects(self, why, made):
        self.assertRaisesRegex(TypeError, why, given, aggregate_of(made))

    def test_marks_that_would_miss_data_are_rejected(self):
        @dataclass
        class Bare:
            name: Annotated[str, Personal]

        @dataclass
        class Keyed:
            phones: dict[Annotated[str, Personal("user")], int]

        @dataclass
        class Misfit:
            born: Annotated[date, Personal("user", stand_in="long ago")]

        @event(version=2, upcast={1: dict})
        @dataclass
        class Renamed:
            name: Annotated[str, Personal("user")]

        self.rejects("say whose data it is", Bare)
        self.rejects("keys of a dict", Keyed)
        self.rejects("born: stand_in replaces the whole field", Misfit)
        self.rejects("which fields of version 1", Renamed)
        self.assertRaisesRegex(TypeError, "kind of person", Personal, "Customer")

    def test_a_projection_is_told(self):
        placed = customers.Placed("42", "Elm Street", [])
        db = project(customers.parcels(":memory:"), sqlite3.connect(":memory:"),
                     {"a": [placed, Changed([1], ["Placed.address"], ["customer/42"])], "b": [placed]})
        self.assertEqual(db.execute("SELECT address FROM parcels").fetchall(), [("customer/42",), ("Elm Street",)])


class OnOneNode(unittest.TestCase):
    def start(self, *parts, types=(Order, Course, Member)):
        os.environ["TROUPED"] = os.path.abspath(trouped())
        self.directory = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        self.node = self.enterContext(TestNode(*types, *[part() for part in parts]))
        self.client = self.node.client

    def call(self, *words, code=DONE, **options):
        result = run_troupe(*words, url=self.node.url, **options)
        self.assertEqual(result.code, code, result.out + result.err)
        return result

    def erase(self, *words, code=DONE, **options):
        return self.call("erase", *words, "--why", "ticket 7", code=code, **options)

    def place(self, id, customer, address="Elm Street 1", **options):
        return self.client.send(id, Order.place(customer, address, [Line("cup", "for Zoë \"Z\""), Line("hat")],
                                                date(1980, 5, 6), reply="to " + address), **options)

    @contextlib.contextmanager
    def worker(self, aggregate):
        with contextlib.ExitStack() as stack:
            self.node._start_worker(Worker(aggregate, nodes=self.node.url), stack)
            yield

    def data(self, type, id):
        return [one.data for one in self.client.events(type, id)]

    def test_only_the_persons_fields_change_and_the_entity_goes_on(self):
        self.start()
        self.client.send("a", Order.visit("a guest's address"))
        self.place("a", "42", command_id="place", metadata={"ip": "192.0.2.7"})
        self.client.send("a", Order.ship())
        counted = self.client.send("a", Order.count(), command_id="count", metadata={"clerk": "bob"})
        self.place("b", "420")
        before = self.data(Order, "a"), self.data(Order, "b")
        self.assertEqual(self.call("erase", "customer/42", "--dry-run", "--json").answer["changed_events"], 3)
        self.assertEqual(self.data(Order, "a"), before[0])

        self.assertIn("The erasure is complete on every node", self.erase("customer/42").out)
        visited, placed, shipped, _ = self.data(Order, "a")
        for text in visited.address, placed.address, placed.lines[0].engraving:
            self.assertRegex(text, STAND_IN)
        self.assertEqual(placed, customers.Placed("42", shipped.address, [Line("cup", placed.lines[0].engraving),
                                                                          Line("hat")], date(1900, 1, 1)))
        self.assertEqual(len({visited.address, placed.address, placed.lines[0].engraving}), 3)
        self.assertEqual([(one.tags, one.metadata) for one in self.client.events(Order, "a")][1::2],
                         [(("orders",), {"ip": "192.0.2.7"}), ((), {"clerk": "bob"})])
        self.assertEqual([one.id for one in self.client.feed(Order, tag="to:Elm Street 1", follow=False)], ["b"])
        self.assertEqual(self.data(Order, "b"), before[1])
        self.assertEqual(self.client.query("a", Order.destination()), placed.address)
        self.assertEqual(self.client.state(Order, "a", at=2).address, placed.address)
        self.assertRaisesRegex(Gone, "has taken effect", self.place, "a", "42", command_id="place")
        self.assertEqual(self.client.send("a", Order.count(), command_id="count").position, counted.position)
        self.assertEqual(self.client.send("a", Order.ship()).seq, 5)
        self.assertEqual(self.erase("customer/42", "--json").answer["changed_events"], 0)

        self.place("a", "42", "Oak Street 2")  # A customer who comes back is not erased again by sweeps.
        self.node.advance(days=40)
        self.call("sweep", "--now")
        self.assertEqual([one.address for one in self.data(Order, "a")[4:]], [placed.address, "Oak Street 2"])

    def test_only_the_marked_member_of_a_union_or_tuple_changes(self):
        buyer, clerk, shop = (
            make_dataclass(kind, [("kind", Literal[kind]), ("id", str), ("name", hint)]) for kind, hint in
            [("Buyer", Annotated[str, Personal("customer", by="id")]),
             ("Clerk", Annotated[str, Personal("employee", by="id", stand_in="gone")]), ("Shop", str)])
        met = make_dataclass("Met", [("all", dict[str, Union[buyer, clerk, shop]]),
                                     ("pairs", list[tuple[Any, buyer]])])
        people = {"a": buyer("Buyer", "1", "Ann"), "b": clerk("Clerk", "1", "Bob"), "c": shop("Shop", "1", "Cups")}

        class Meeting(Aggregate):
            @command
            def hold(self) -> met:
                return met(people, [({"id": "1", "name": "Hats"}, people["a"])] * 2)

            def evolve(self, event: met) -> None:
                pass

        def names():
            found, = self.data(Meeting, "m")
            return " ".join([*(one.name for one in found.all.values()),
                             *(f"{first['name']} {second.name}" for first, second in found.pairs)])

        self.start(types=[])
        with mock.patch("troupe._personal._Place.is_wrongly_erased_by", return_value=False), self.worker(Meeting):
            self.client.send("m", Meeting.hold())  # as a package before 0.23.0 declares it
        del MODELS[Meeting]
        self.enterContext(self.worker(Meeting))
        self.erase("employee/1")
        self.assertEqual(names(), "Ann gone Cups Hats Ann Hats Ann")
        self.erase("customer/1")
        self.assertRegex(names(), r"^(erased\S+) gone Cups Hats \1 Hats \1$")

    def kept(self, entity):
        return " ".join(re.findall(r"\w+-(?:street|note)", self.call("events", entity).out))

    def test_by_means_the_nearest_object_or_the_one_that_it_names(self):
        types = gifts("who", "nearest", names_sender=False), gifts("$.who", "top")
        self.start(types=types)
        for type in types:
            self.client.send("g", type.send("ann", ["bob", "cy"]))
        self.erase("user/bob")
        self.assertEqual((self.kept("nearest/g"), self.kept("top/g")),
                         ("cy-street cy-note", "bob-street bob-note cy-street cy-note"))
        self.erase("user/ann")
        self.assertEqual((self.kept("nearest/g"), self.kept("top/g")), ("cy-street cy-note", ""))

    def test_a_by_that_fits_two_ids_means_the_one_at_the_top_with_a_warning(self):
        self.start(types=[gift := gifts("who")])
        self.client.send("other", gift.send("ann", ["bob"]))
        self.client.send("own", gift.send("cy", ["cy"]))
        self.client.send("later", gift.add("dee"))
        self.client.send("later", gift.send("eve", []))
        for people, kept in [(("bob", "dee"), ("bob-street bob-note", "dee-street dee-note")),
                             (("ann", "eve"), ("", ""))]:
            for who in people:
                self.assertRegex(self.erase("user/" + who).err, r"warning: gift: the marker of \w+.to.address.street "
                                 r'is ambiguous.* takes the second.* by "\.\./who" .* by "\$\.who"')
            self.assertEqual((self.kept("gift/other"), self.kept("gift/later")), kept)
        self.assertNotIn("warning", self.erase("user/cy").err)
        self.assertEqual(self.kept("gift/own"), "")

    def test_an_erasure_warns_of_another_marker_in_a_release_that_was_rolled_back(self):
        warning = "warning: gift: releases 1 and 2 give the field to.* to different people.* release drop gift"
        self.start(types=[])
        with self.worker(older := gifts("$.who")):
            self.client.send("g", older.send("ann", ["bob"]))
        with self.worker(gifts("who")):
            self.client.state("gift", "g")
        self.enterContext(self.worker(older))
        until(self, lambda: re.search(warning, run_troupe("erase", "user/ann", "--dry-run", url=self.node.url).err))
        self.assertRegex(self.erase("user/ann").err, warning)
        self.assertEqual(self.kept("gift/g"), "")
        self.call("release", "drop", "gift", "2")
        self.assertNotIn("warning", self.erase("user/ann").err)

    def test_the_keys_of_a_map_do_not_stand_for_an_id(self):
        noted = make_dataclass("Noted", [("who", str),
                                         ("notes", dict[str, Annotated[str, Personal("user", by="./who")]])])

        class Pad(Aggregate):
            @command
            def note(self) -> noted:
                return noted("ann", {"who": "bob", "door": "ann-note"})

            def evolve(self, event: noted) -> None:
                pass

        self.start(types=[Pad])
        self.client.send("p", Pad.note())
        self.erase("user/ann")
        self.assertEqual(self.kept("pad/p"), "")

    def test_a_plain_by_means_the_entry_of_the_map_that_holds_the_value(self):
        text = Annotated[str, Personal("user", by="who")]
        inner = make_dataclass("Inner", [("who", str), ("notes", dict[str, text])])
        noted = make_dataclass("Noted", [("inner", inner)])

        class Pad(Aggregate):
            @command
            def note(self) -> noted:
                return noted(inner("ann", {"who": "bob", "door": "bob-note"}))

            def evolve(self, event: noted) -> None:
                pass

        self.start(types=[Pad])
        self.client.send("p", Pad.note())
        self.erase("user/bob")
        self.assertEqual(self.kept("pad/p"), "")

    def test_a_warning_that_is_cut_within_a_character_fails_no_erasure(self):
        self.start(types=[Order])
        self.place("o", "42")
        for pad in "a", "aa":  # One of the two lengths puts the cut into a character.
            first = make_dataclass("First", [(name, str) for name in [pad, *("ö" * n for n in range(20, 31))]])
            second = make_dataclass("Second", [("name", Annotated[str, Personal("customer")])])
            event(name="Made")(first)
            event(name="Made", version=2, upcast={1: lambda _: {"name": ""}},
                  personal={1: {"name": Personal("customer")}})(second)
            for made in first, second:
                with self.worker(aggregate_of(made, name="t" + str(len(pad)))):
                    pass
            self.assertIn(f"warning: t{len(pad)}: version 1 of Made lacks", self.erase("customer/42").err)

    def test_no_two_entities_get_the_same_stand_in(self):
        self.start()
        for number in range(40):
            self.place(str(number), "42")
        self.erase("customer/42")
        self.assertEqual(len({event.data.address for event in self.client.feed(Order, follow=False)}), 40)

    def test_one_person_leaves_an_entity_that_many_share(self):
        self.start()
        self.client.send("math", Course.enrol([Student(1, "Ann", ["555 1", "555 2"]), Student(2, "Bob", ["555 3"]),
                                               Student(3, "Cy")]))
        self.client.send("math", Course.drop("Ann"))
        self.erase("student/1")
        self.erase("student/3")
        (ann, bob, cy), dropped = self.data(Course, "math")[0].students, self.data(Course, "math")[1].student
        self.assertEqual((bob, dropped.name), (Student(2, "Bob", ["555 3"]), ann.name))
        for text in ann.name, *ann.phones, cy.name:
            self.assertRegex(text, STAND_IN)
        self.assertEqual(self.client.state(Course, "math").roster, {"Bob": 2, cy.name: 3})

    def test_a_stand_in_that_the_aggregate_cannot_bear_changes_nothing(self):
        self.start()
        self.client.send("ann", Member.register("ann@example.com"))
        said = self.erase("member/ann", code=REFUSED).err
        self.assertIn("member/ann: it is not changed: its history would no longer replay", said)
        self.assertIn("the erasure is not complete", said)
        self.assertEqual(self.data(Member, "ann"), [customers.Registered("ann@example.com")])
        self.assertEqual(self.client.send("ann", Member.register("ann@example.org")).seq, 2)

    def test_commands_go_on_during_an_erasure_and_copy_nothing_past_it(self):
        self.start()
        self.place("a", "42")
        stop, failed = threading.Event(), []

        def ship():
            with Client(self.node.url) as client:
                while not stop.is_set():
                    try:
                        client.send("a", Order.ship())
                    except Error as error:
                        failed.append(error)
        senders = [threading.Thread(target=ship) for _ in range(3)]
        for sender in senders:
            sender.start()
        try:
            until(self, lambda: len(self.data(Order, "a")) > 20)
            self.erase("customer/42")
        finally:
            stop.set()
            for sender in senders:
                sender.join()
        self.assertEqual(failed, [])
        address, = {one.address for one in self.data(Order, "a")}
        self.assertRegex(address, STAND_IN)

    def test_a_history_that_is_too_long_for_one_patch_is_erased_whole(self):
        self.start()
        self.place("a", "42")
        for _ in range(25):
            self.client.send("a", Order.visit("Elm Street 1", 1000))
        self.assertEqual(self.erase("customer/42", "--json").answer["changed_events"], 25001)
        addresses = {one.address for one in self.data(Order, "a")}
        self.assertGreater(len(addresses), 1)
        for address in addresses:
            self.assertRegex(address, STAND_IN)

    def test_a_tombstone_is_erased_too(self):
        self.start()
        self.place("a", "42")
        self.client.send("a", Order.cancel())
        self.erase("customer/42")
        shipped, = self.client.feed(Order, follow=False)
        self.assertRegex(shipped.data.address, STAND_IN)

    def test_a_pending_timer_is_named_until_it_has_ended(self):
        self.start()
        self.place("a", "42")
        self.client.send("a", Order.remind("Elm Street 1", 3600))
        self.assertIn("such as remind of order/a", self.erase("customer/42", code=REFUSED).err)
        self.node.advance(hours=2)
        self.assertEqual(self.erase("customer/42", "--json").answer["timers"], 1)

    def test_erasures_at_the_same_time_report_their_own_counts(self):
        self.start()
        for number in range(8):
            self.place(f"o{number}", f"c{number}")
        with ThreadPoolExecutor(8) as pool:
            results = list(pool.map(lambda number: self.erase(f"customer/c{number}", "--json"), range(8)))
        self.assertEqual([result.answer["changed_events"] for result in results], [1] * 8)

    def test_the_reports_of_the_last_64_sweeps_are_kept(self):
        self.start()

        def reported(verb, name, **payload):
            shards = self.call(verb, "$sweeps/all", name, json.dumps(payload)).answer["reply"]["shards"]
            return {(int(shard.get("id", 0)), shard["state"]) for shard in shards}

        for id in range(1, 67):
            until(self, lambda: reported("send", "Start", id=id, dryRun=True) == {(id, "done")})
        self.assertEqual([reported("query", "Status", id=id) for id in (66, 65, 2, 1)],
                         [{(id, "done")} for id in (66, 65, 2, 66)])
        self.assertEqual(reported("query", "Status", unknown=2), {(66, "done")})

    def test_a_process_manager_that_is_behind_gets_the_real_values(self):
        seen = []

        def courier():
            @process(Order, name="courier")
            async def deliver(event, send):
                seen.append(event.data.address)
            return deliver

        self.start(courier)
        self.call("process", "pause", "courier")
        self.place("a", "42")
        self.assertIn("process manager courier has not handled event 1", self.erase("customer/42", code=REFUSED).err)
        self.assertIn("order/a: may have values to erase, but", self.call("erase", "customer/42", "--find").out)
        self.assertIs(self.call("erase", "customer/42", "--find", "--json").answer["entities"][0]["blocked"], True)
        self.call("process", "resume", "courier")
        until(self, lambda: run_troupe("erase", "customer/42", "--why", "x", url=self.node.url).code == DONE)
        self.assertEqual(seen, ["Elm Street 1"])

    def succeeds_after_a_write(self, remove):
        """A busy machine can outlast a sweep's patience, or save a checkpoint just in time. So `remove` must
        succeed four times in a row, each time for a new order."""
        results = []
        while [result.code for result in results[-4:]] != [DONE] * 4:
            self.assertLess(len(results), 12, [result.err for result in results])
            number = str(len(results))
            self.place(number, number)
            results.append(remove(number))
        return results[-1].answer

    def try_to_erase(self, number):
        return run_troupe("erase", f"customer/{number}", "--why", "x", "--json", url=self.node.url)

    def test_an_erasure_can_follow_a_write_at_once(self):
        def courier():
            @process(Order, name="courier")
            async def deliver(event, send):
                pass
            return deliver

        self.start(courier)
        self.assertEqual(self.succeeds_after_a_write(self.try_to_erase)["changed_events"], 1)

    def test_an_erasure_waits_for_a_command_that_a_process_manager_is_about_to_send(self):
        may_go_on = threading.Semaphore(0)

        def courier():
            @process(Order, name="courier")
            async def deliver(event: Stored[customers.Placed], run: Run):
                await run.step("wait", may_go_on.acquire, True, 60)
                await run.send(event.id, Order.echo("done"))
            return deliver

        def erase(number):
            with ThreadPoolExecutor(1) as pool:
                erasure = pool.submit(self.try_to_erase, number)
                until(self, lambda: self.call("events", "troupe.removals/erasures").out.count("Began") > int(number))
                may_go_on.release()
                return erasure.result()

        self.start(courier)
        self.assertEqual(self.succeeds_after_a_write(erase)["changed_events"], 1)

    def test_an_unfinished_rebuild_is_listed_until_it_is_aborted(self):
        path = lambda: os.path.join(self.directory, "db")  # noqa: E731
        status = lambda: self.call("projection", "status", "parcels", "--json").answer  # noqa: E731
        written = threading.Event()

        @projection(Order, connect=lambda: sqlite3.connect(path()), name="parcels", version=2,
                    setup="CREATE TABLE parcels (address TEXT)", reset="DROP TABLE parcels")
        def second(event: Stored[customers.Placed], db) -> None:
            if event.id == "b":
                raise ValueError("the rebuild stays here")
            db.execute("INSERT INTO parcels VALUES (?)", (event.data.address,))
            written.set()

        self.start()
        first = self.enterContext(contextlib.ExitStack())
        first.enter_context(self.worker(customers.parcels(path())))
        self.place("a", "42")
        self.place("b", "43")
        until(self, lambda: run_troupe("projection", "status", "parcels", url=self.node.url).code == DONE)
        until(self, lambda: status()["applied"] == 2)
        with self.worker(second):
            until(self, written.is_set)
        until(self, lambda: (status()["rebuild"] or {}).get("state") == "no worker")
        self.assertRegex(self.erase("customer/42", code=REFUSED).err,
                         "parcels may still have .* unfinished rebuild.*troupe projection abort parcels")
        self.assertIn("unfinished rebuild", self.call("sweep", "status").out)
        self.call("projection", "remove", "parcels", code=REFUSED)
        until(self, lambda: "troupe projection abort parcels" in run_troupe("status", url=self.node.url).out)
        # The cluster learns of a rebuild that it has forgotten from the next worker.
        first.close()
        self.call("projection", "remove", "parcels")
        self.enterContext(self.worker(customers.parcels(path())))
        until(self, lambda: "unfinished rebuild" in self.call("sweep", "status").out)
        self.erase("customer/42", code=REFUSED)
        self.call("projection", "abort", "parcels")
        until(self, lambda: not status()["rebuilding"])
        self.erase("customer/42")

    def test_projections_are_told_or_listed_until_they_are_rebuilt(self):
        view = lambda name: os.path.join(self.directory, name)  # noqa: E731
        listed = lambda: [one["name"] for one in  # noqa: E731
                          self.call("sweep", "status", "--json").answer["projections"]]
        self.start(lambda: customers.parcels(view("a")), lambda: customers.parcels(view("b"), is_told=False))
        self.place("a", "42")
        self.place("b", "43")
        self.node.wait_until_idle()
        self.assertEqual(listed(), [])
        said = self.erase("customer/42", code=REFUSED).err
        self.assertIn("projection hoard may still have erased or redacted values of the type order", said)
        self.assertNotIn("parcels", said)
        self.assertEqual(rows(view("a"), "SELECT address FROM parcels ORDER BY id"),
                         [("customer/42",), ("Elm Street 1",)])
        self.assertEqual(listed(), ["hoard"])
        self.call("projection", "rebuild", "hoard", "--wait")
        self.assertRegex(rows(view("b"), "SELECT address FROM parcels WHERE id = 'a'")[0][0], STAND_IN)
        until(self, lambda: listed() == [])
        self.erase("customer/42")
        self.call("projection", "pause", "parcels")
        self.assertIn("parcels has not come to the change yet", self.erase("customer/43", code=REFUSED).err)
        self.call("projection", "resume", "parcels")
        self.call("projection", "rebuild", "hoard", "--wait")
        self.call("delete", "order/b", "--why", "x", "--now")
        self.assertEqual(sorted(listed()), ["hoard", "parcels"])

    def test_a_notice_names_the_events_and_fields_and_for_an_erasure_the_person(self):
        notices = []
        self.start(lambda: subscription(Order, name="told", changed=lambda notice: notices.append(notice.data))(
            lambda events: None))
        self.client.send("a", Order.place("42", "Elm Street 1", []))
        self.client.send("a", Order.count())
        self.client.send("a", Order.ship())
        self.node.wait_until_idle()
        self.erase("customer/42")
        self.call("redact", "order/a", "3", "--set", "address=x", "--why", "x")
        until(self, lambda: len(notices) == 2)
        self.assertEqual([(list(one.seqs), sorted(one.fields), list(one.subjects)) for one in notices],
                         [([1, 3], ["Placed.address", "Shipped.address"], ["customer/42"]),
                          ([3], ["Shipped.address"], [])])

    def test_marks_count_for_events_and_versions_that_were_stored_before(self):
        def release(made):
            class Card(Aggregate):
                @command
                def sign(self, text: str) -> made:
                    return made(text)

                def evolve(self, event: made) -> None:
                    pass
            return Card

        @event("Signed")
        @dataclass
        class First:
            who: str

        @event("Signed", version=2, upcast={1: lambda old: {"name": old["who"]}},
               personal={1: {"who": Personal("user")}})
        @dataclass
        class Second:
            name: Annotated[str, Personal("user")]

        self.start(types=[Order])
        for made in First, Second:
            card = release(made)
            with self.worker(card):
                self.client.send("ann", card.sign("Ann"))
                self.erase("user/ann", code=USAGE if made is First else DONE)
        self.assertNotIn("Ann", self.call("events", "card/ann").out)

    def test_the_path_of_an_older_version_names_a_member(self):
        first = make_dataclass("First", [("pay", Any), ("pair", Any)])
        second = make_dataclass("Second", [("pay", Any), ("pair", Any)])
        event(name="Paid")(first)
        event(name="Paid", version=2, upcast={1: dict},
              personal={1: {"pay[kind=card].no": Personal("user"), "pair.1.name": Personal("user")}})(second)

        def till(paid):
            class Till(Aggregate):
                @command
                def pay(self) -> paid:
                    return paid([{"kind": "card", "no": "secret"}, {"kind": "voucher", "no": "v-note"}],
                                [{"name": "shop-note"}, {"name": "secret"}])

                def evolve(self, event: paid) -> None:
                    pass
            return Till

        self.start(types=[])
        with self.worker(old := till(first)):
            self.client.send("ann", old.pay())
        with self.worker(till(second)):
            self.erase("user/ann")
        self.assertNotIn("secret", self.call("events", "till/ann").out)
        self.assertEqual(self.kept("till/ann"), "v-note shop-note")

    def test_an_erasure_warns_while_a_marker_does_not_fit_an_older_version(self):
        mail = make_dataclass("Mail", [("kind", Literal["Mail"]), ("address", str)])
        phone = make_dataclass("Phone", [("kind", Literal["Phone"]), ("number", str)])
        first = make_dataclass("First", [("who", str), ("surname", str), ("contact", Union[mail, phone])])
        event(name="Registered")(first)

        def card(made):
            class Card(Aggregate):
                @command
                def register(self) -> made:
                    return made("ann", "secret", mail("Mail", "secret"))

                def evolve(self, event: made) -> None:
                    pass
            return Card

        def release(name="surname", kind="Mail", by="who"):
            second = make_dataclass("Second", [("user", str), ("name", Annotated[str, Personal("user", by="user")])])
            marks = dict.fromkeys([name, f"contact[kind={kind}].address"], Personal("user", by=by))
            event(name="Registered", version=2, upcast={1: lambda old: {"user": old["who"], "name": old["surname"]}},
                  personal={1: marks})(second)
            return self.worker(card(second))

        self.start(types=[Order])
        self.place("o", "42")
        with self.worker(old := card(first)):
            self.client.send("c", old.register())
        for slip, said in [({"by": "user"}, 'the id "user"'), ({"name": "name"}, 'personal field "name"'),
                           ({"kind": "mail"}, '"contact.address" in the member {"kind":"mail"}')]:
            with release(**slip):
                code = REFUSED if "by" in slip else DONE  # With the wrong id, no event names the person.
                for result in self.call("erase", "user/ann", "--find"), self.erase("user/ann", code=code):
                    self.assertRegex(result.err, "warning: card: version 1 of Registered.* who, surname, contact")
                    self.assertIn(said, result.err)
                    self.assertCountEqual(result.err.splitlines(), set(result.err.splitlines()))
        self.assertNotIn("warning", self.erase("customer/42").err)
        with release(by="$.user"):  # as if version 1 had had no id
            self.assertNotIn("warning", self.erase("user/ann").err)
        with release():
            self.assertNotIn("warning", self.erase("user/ann").err)
        self.assertNotIn("secret", self.call("events", "card/c").out)

    def test_the_node_rejects_marks_that_do_not_fit(self):
        @dataclass
        class Misspelt:
            user: str
            name: Annotated[str, Personal("user", by="usr")]

        @dataclass
        class Number:
            age: Annotated[int, Personal("user")]

        def marked_by(by):
            inner = make_dataclass("Inner", [("id", str), ("name", Annotated[str, Personal("user", by=by)])])
            return make_dataclass("Outer", [("user", str), ("inner", inner)])

        self.start()
        for made, why in ((Misspelt, '`by` is "usr"'), (Number, "needs a stand-in"),
                          *((marked_by(by), "that name there") for by in ("./user", "../id", "$.id")),
                          *((marked_by(by), "without dots") for by in ("inner.id", "../../user", "$."))):
            self.assertRaisesRegex(Error, why, asyncio.run, Worker(aggregate_of(made), nodes=self.node.url).serve())

    def test_erase_checks_what_it_is_given(self):
        self.start()
        self.place("a", "42")
        self.place("b", "zoë")
        self.assertIn("--why", self.call("erase", "customer/42", code=USAGE).err)
        self.assertIn("expected KIND/ID", self.erase("42", code=USAGE).err)
        self.assertRegex(self.erase("custmer/42", code=USAGE).err, 'of a "custmer", only of: .*customer')
        self.assertIn("no event names customer/4", self.erase("customer/4", code=REFUSED).err)
        self.assertIn("line 2: expected KIND/ID", self.erase("-", code=USAGE, stdin="customer/1\r\n42\r\n").err)
        self.assertIn("names nobody", self.erase("-", code=USAGE, stdin="\n").err)
        self.assertIn("split the list", self.erase("-", code=USAGE, stdin="".join(
            "customer/%d\n" % i for i in range(4001))).err)
        self.assertIn("on standard input", self.erase(*["customer/1"] * 50, code=USAGE).err)
        lines = 'customer/42 \r\n\r\n"customer/zoë"\r\ncustomer/42'
        for saved in *map(lines.encode, ["utf-8", "utf-8-sig", "utf-16"]), lines.replace("\n", "").encode():
            said = subprocess.check_output([troupe(), "erase", "-", "--dry-run", "--json", "--url", self.node.url],
                                           input=saved, stderr=subprocess.DEVNULL)
            self.assertEqual(json.loads(said)["changed"], 2)
        self.assertEqual(self.data(Order, "a")[0].address, "Elm Street 1")

    def test_redact_replaces_values_of_one_event(self):
        redact = lambda *words, code=DONE: self.call("redact", *words, "--why", "a password", code=code)  # noqa: E731
        self.start()
        self.place("a", "42", "hunter2", metadata={"clerk": "bob"})
        self.client.send("a", Order.ship())
        self.assertIn("has no event 3", redact("order/a", "3", "--set", "address=x", code=REFUSED).err)
        self.assertIn('no value at "adress"', redact("order/a", "1", "--set", "adress=x", code=REFUSED).err)
        self.assertIn("no longer replay", redact("order/a", "1", "--set", "lines=7", code=REFUSED).err)
        self.assertIn("is not JSON", redact("order/a", "1", "--set", "lines=[", code=USAGE).err)
        self.assertIn("has no events", redact("order/b", "1", "--set", "address=x", code=REFUSED).err)
        self.assertIn("no aggregate type", redact("ordr/a", "1", "--set", "address=x", code=USAGE).err)
        self.assertIn("--set", redact("order/a", "1", code=USAGE).err)
        redact("order/a", "1", "--set", "address=x", "--dry-run")
        self.assertEqual(self.data(Order, "a")[0].address, "hunter2")
        redact("order/a", "1", "--set", "address=not \"this\"", "--set", 'lines.1.sku="cap"', "--set", "born=null")
        self.assertEqual(self.data(Order, "a"), [
            customers.Placed("42", 'not "this"', [Line("cup", 'for Zoë "Z"'), Line("cap")]),
            customers.Shipped("hunter2")])
        self.assertEqual(next(iter(self.client.events(Order, "a"))).metadata, {"clerk": "bob"})
        self.assertEqual(self.client.query("a", Order.destination()), 'not "this"')


class InACluster(cluster.ClusterTest):
    def plant(self, client, receiver, seed):
        """Makes a customer with a mark in each place that data can be in. The timer is then cleared."""
        dice = random.Random(seed)
        marks = {place: "%024x" % dice.getrandbits(96) for place in PLACES}
        id, customer = f"o{seed}", str(seed)
        client.send(id, Order.place(customer, "poison " + marks["parked"], []))
        client.send(id, Order.place(customer, marks["tag"], [Line("cup", marks["nested"]),
                                                             Line("hat", marks["snapshot"][::-1])],
                                    reply=marks["reply"]), metadata={"m": marks["metadata"]})
        client.send(id, Order.echo(marks["echo"]), command_id="echo")
        client.send(id, Order.mail(receiver.url("/mail"), marks["effect"]))
        client.send(id, Order.remind(marks["timer"], 86400))
        client.send(id, Order.remind(marks["fired"], 0))
        for _ in range(12):
            client.send(id, Order.visit(marks["event"]))
        return marks

    def test_no_file_of_three_nodes_a_view_or_a_new_backup_has_an_erased_person(self):
        receiver = self.enterContext(Receiver())
        nodes = self.start(3, "--snapshot-every", "5", "--effects-allow", receiver.destination, "--journal", "1M")
        views, backup = (os.path.join(self.directory, name) for name in ("views", "backup"))
        view = os.path.join(views, "parcels.db")
        os.mkdir(views)
        start_worker(self, self.url, view)
        client = self.enterContext(Client(self.url))
        marks, *neighbours = [self.plant(client, receiver, seed) for seed in range(4)]
        receiver.wait(4)
        until(self, lambda: rows(view, "SELECT count(*) FROM troupe_parked WHERE shard >= 0") == [(4,)], 120)
        until(self, lambda: not self.call("effects", "list", "--json").lines)
        until(self, lambda: not self.call("timers", "--json").lines)
        for node in nodes:  # A clean stop moves the records and snapshots into table and blob files.
            node.terminate()
            node.start()
            self.wait_even(3)
        client.send("o0", Order.visit(marks["event"]))  # and this one is in the journal
        self.call("backup", backup + "/")
        for directory in *(node.data for node in nodes), backup:
            self.assertEqual(places_in(marks, directory) | {"snapshot"}, set(PLACES), directory)
        self.assertIn(".blob", str(unpacked.found([marks["snapshot"]], self.directory)))
        self.assertGreaterEqual(places_in(marks, views), {"tag", "parked"})

        until(self, lambda: " running " in run_troupe("projection", "list", url=self.url).out)
        self.assertIn("complete on every node", self.call("erase", "customer/0", "--why", "ticket 7").out)
        self.call("backup", backup + "/", "--keep", "latest")
        left = unpacked.found([*marks.values(), marks["snapshot"][::-1]], self.directory)
        self.assertEqual([(mark, path) for mark, paths in left.items() for path in paths
                          if mark not in (marks["tag"], marks["parked"]) or "MANIFEST" not in path], [])
        for one in neighbours:
            self.assertEqual(places_in(one, self.directory) | {"timer", "fired", "effect"}, set(PLACES))
        self.check()
        for node in nodes:
            node.terminate()
            verified = run_troupe("verify", node.data)
            self.assertEqual(verified.code, DONE, verified.out + verified.err)
            node.start()  # RocksDB writes its MANIFEST anew.
            self.assertEqual(places_in(marks, node.data), set())

    def secrets(self, count):
        for i in range(count):
            self.send(f"account/a-{i}", "Open")
            self.send(f"account/a-{i}", "Deposit", {"amount": 5, "ref": f"secret-{i}-"})

    def redact(self, i, *flags, code=DONE):
        return self.call("redact", f"account/a-{i}", "2", "--set", "ref=gone", "--why", "x", *flags, code=code)

    def test_a_new_leader_counts_what_an_erasure_has_changed_under_the_old_one(self):
        node = self.start(1)[0]
        self.secrets(1)

        def rewrite(id, field="counts"):
            """Sends what `troupe erase` sends, and sends again to a leader that does not know the erasure."""
            request = {"id": id, "now": True, "why": "x", "subjects": ["account/a-0"]}

            def report():
                shards = self.send("$sweeps/all", "Rewrite", request)["reply"]["shards"]
                return all(int(shard.get("id", 0)) == id and shard["state"] in ("done", "failed")
                           for shard in shards) and shards

            counts = [shard[field] for shard in until(self, report) if field in shard]
            return [sum(int(one.get(name, 0)) for one in counts) for name in ("changed", "changed_events")]

        self.assertEqual(rewrite(7), [1, 1])
        node.kill9()
        node.start()
        self.assertEqual(rewrite(7), [1, 1])
        self.assertEqual(rewrite(8), [0, 0])
        node.kill9()
        node.args = [*node.args, "--disk-reserve", "16000G"]
        node.start()
        self.assertEqual(rewrite(7, "before_failure"), [1, 1])

    def test_a_node_that_was_away_and_a_new_node_bring_nothing_back(self):
        nodes = self.start(3)
        self.secrets(6)
        nodes[2].kill9()
        for i in range(4):
            self.assertIn("keeps the data", self.redact(i, "--timeout", "2", code=UNAVAILABLE).err)
        nodes[2].start()
        self.add("n4")
        self.wait_even(4)
        self.call("sweep")
        self.check()
        self.assertEqual(set(unpacked.found([f"secret-{i}-" for i in range(6)], self.directory)),
                         {"secret-4-", "secret-5-"})

    def restored(self, backup, *flags):
        """Returns the secrets in the restored files before any node has run, and what the restore said."""
        data = tempfile.mkdtemp(dir=self.directory)
        result = run_troupe("restore", backup, "--data", data, "--json", *flags)
        self.assertEqual(result.code, DONE, result.err)
        found = set(unpacked.found([f"secret-{i}-" for i in range(3)], data))
        self.assertEqual(run_troupe("verify", data).code, DONE)
        with Node(data=data) as node:
            self.assertEqual(run_troupe("query", "account/a-0", "Balance", url=node.url).answer["reply"],
                             {"balance": 5})
            again = run_troupe("redact", "account/a-0", "2", "--set", "ref=again", "--why", "x", url=node.url)
            self.assertEqual(again.code, DONE, again.err)
            self.assertIn('"again"', run_troupe("events", "account/a-0", url=node.url).out)
        return found, result

    def test_a_restore_from_an_older_backup_erases_again(self):
        self.start(1)
        backup = os.path.join(self.directory, "backup/")
        self.secrets(3)
        before = str(self.call("backup", backup, "--json").answer["timeMs"])
        self.redact(0)
        self.call("delete", "account/a-2", "--why", "closed")
        self.call("backup", backup)
        self.assertEqual(self.restored(backup)[0], {"secret-1-", "secret-2-"})
        found, said = self.restored(backup, "--at", before)
        self.assertEqual((found, said.answer["erased"], said.answer["deletedLater"]),
                         ({"secret-1-", "secret-2-"}, 1, ["account/a-2"]))
        self.call("backup", backup, "--full")
        self.assertEqual(self.restored(backup, "--at", before)[0], {"secret-1-", "secret-2-"})
        self.assertEqual(self.restored(backup, "--backup", "1")[0], {"secret-1-", "secret-2-"})
        self.assertIn("secret-0-", self.restored(backup, "--backup", "1", "--undo-erasures")[0])
        self.call("restore", backup, "--backup", "1", "--only", "account/a-0", "--as", "account/copy")
        self.assertEqual(self.call("events", "account/copy").lines[1]["data"]["ref"], "gone")
        os.truncate(os.path.join(backup, max(name for name in os.listdir(backup) if name.endswith(".backup"))), 600)
        self.assertIn("may be undone", self.restored(backup, "--backup", "1")[1].err)

    def check_meter(self, node):
        owner = {"owner": -7, "name": "Ann", "phones": ["1", "2"], "born": 1980,
                 "homes": [{"street": "Elm " * 40, "zip": 5}, {"street": "Oak", "zip": 6}]}
        self.send("meter/m", "Assign", owner)
        self.send("meter/m", "Assign", {**owner, "owner": 7})
        self.call("erase", "owner/-7", "--why", "x")
        node.kill9()
        node.start()
        erased, other = (one["data"] for one in self.call("events", "meter/m").lines)
        self.assertEqual(other, {**owner, "owner": 7})
        self.assertEqual(json.loads(re.sub(r"erased-\d+-\d+", "E", json.dumps(erased))), {
            "owner": -7, "name": "E", "phones": ["E", "E"], "born": 0,
            "homes": [{"street": "E", "zip": 5}, {"street": "E", "zip": 6}]})
        self.assertEqual(self.send("meter/m", "Tick")["seq"], 3)
        self.call("redact", "meter/m", "2", "--set", "homes.1.zip=9", "--set", 'phones=["3"]', "--why", "x")
        self.assertEqual(self.call("events", "meter/m").lines[1]["data"], {
            **other, "phones": ["3"], "homes": [owner["homes"][0], {"street": "Oak", "zip": 9}]})
        self.assertIn("event 2 (Assigned): field born: expected an unsigned",
                      self.call("redact", "meter/m", "2", "--set", "born=soon", "--why", "x", code=REFUSED).err)

    def test_c_in_the_node(self):
        self.check_meter(*self.start(1, "--module", work_module.module("tests/fixtures/meter")))

    def test_a_module_says_which_of_two_ids_by_means(self):
        node, = self.start(1, "--module", work_module.module("tests/fixtures/meter", '-DLEASE_BY="owner"'))
        self.send("meter/m", "Assign", {"owner": 7, "lease": {"owner": 8, "home": {"street": "Elm"}}})
        self.assertIn('by "../owner"', self.call("erase", "owner/7", "--find").err)
        node.args[node.args.index("--module") + 1] = work_module.module("tests/fixtures/meter", '-DLEASE_BY="../owner"')
        node.restart()
        backup = os.path.join(self.directory, "backup/")
        self.call("backup", backup)
        for owner, street in (7, "^Elm$"), (8, STAND_IN):
            self.call("erase", f"owner/{owner}", "--why", "x")
            self.call("backup", backup)
            self.call("restore", backup, "--backup", "1", "--only", "meter/m", "--as", f"meter/copy{owner}")
            for entity in "meter/m", f"meter/copy{owner}":
                self.assertRegex(self.call("events", entity).answer["data"]["lease"]["home"]["street"], street)

    def test_a_mark_outlasts_the_build_of_a_module(self):
        node, = self.start(1, "--module", work_module.module("tests/fixtures/meter"))
        self.send("meter/m7", "Assign", {"owner": 7, "name": "Ann"})
        until(self, lambda: run_troupe("events", "troupe.consumers/marks", url=self.url).lines)
        node.args[node.args.index("--module") + 1] = work_module.module("tests/fixtures/meter", "-DUNMARKED")
        node.restart()
        self.call("erase", "owner/7", "--why", "x")
        self.assertRegex(self.call("events", "meter/m7").answer["data"]["name"], STAND_IN)

    def test_a_mark_for_nobody_ends_the_mark_of_an_earlier_build(self):
        node, = self.start(1, "--module", work_module.module("tests/fixtures/meter"))
        self.send("meter/m7", "Assign", {"owner": 7, "name": "Ann", "phones": ["555"]})
        until(self, lambda: run_troupe("events", "troupe.consumers/marks", url=self.url).lines)
        node.args[node.args.index("--module") + 1] = work_module.module(
            "tests/fixtures/meter", "-DNAME_SUBJECT=TROUPE_PERSONAL_NOBODY")
        node.restart()
        self.call("erase", "owner/7", "--why", "x")
        erased = self.call("events", "meter/m7").answer["data"]
        self.assertEqual(erased["name"], "Ann")
        self.assertRegex(erased["phones"][0], STAND_IN)

    def test_c_in_a_worker(self):
        node, = self.start(1)
        work_module.Worker(self, node.url, folder="tests/fixtures/meter")
        self.check_meter(node)

    def test_a_view_in_the_node_is_listed_until_it_is_rebuilt(self):
        node, = self.start(1, "--projection", "account_ledger")
        self.secrets(1)
        holders = lambda: unpacked.found(["secret-0-"], node.data)  # noqa: E731
        until(self, lambda: "account_ledger" in str(holders()))
        self.assertIn("`troupe projection rebuild account_ledger`", self.redact(0, code=REFUSED).err)
        self.call("projection", "rebuild", "account_ledger", "--wait")
        until(self, lambda: "drop-old account_ledger" in self.call("sweep", "status").out)
        self.call("projection", "drop-old", "account_ledger")
        until(self, lambda: "account_ledger" not in self.call("sweep", "status").out)
        self.redact(0)
        self.assertFalse(holders())

    def test_a_read_model_in_memory_is_listed_only_for_its_types_and_until_a_restart(self):
        node, = self.start(1, "--roles", "write,view")
        self.secrets(1)
        self.assertNotIn("schedule", self.redact(0, code=REFUSED).err)
        self.send("airport/AMS", "SetAirportMinimalGroundTime", {"minutes": 30})
        self.call("delete", "airport/AMS", "--why", "x", "--now")
        self.assertIn("schedule may still have deleted entities of the type airport in memory; restart",
                      self.call("sweep", "status").out)
        node.terminate()
        node.start()
        self.wait_even(1)
        said = self.call("sweep", "status").out
        self.assertEqual(("event_browser" in said, "schedule" in said), (True, False))

    def test_the_audit_log_has_the_reason_but_not_the_person(self):
        with SafeNode(args=["--module", work_module.module("tests/fixtures/meter")]) as node:
            audit = lambda: run_troupe("audit", "--data", node.data).out  # noqa: E731
            run_troupe("send", "meter/m", "Assign", '{"owner":987654321,"name":"Ann"}', "--data", node.data)
            self.assertEqual(run_troupe("erase", "owner/987654321", "--why", "ticket 4711", "--data", node.data).code,
                             DONE)
            until(self, lambda: "Rewrite" in audit())
            self.assertRegex(audit(), "ticket 4711.* " + hashlib.sha256(b"owner/987654321").hexdigest()[:16])
            self.assertNotIn("987654321", audit())


if __name__ == "__main__":
    unittest.main()
