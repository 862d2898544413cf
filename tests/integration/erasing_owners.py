#!/usr/bin/env python3
"""An erasure knows whose data a record is, and leaves a receipt (docs/erasing.md)."""
import itertools
import os
import sys
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Annotated

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from tenants import DONE, STAND_IN, Case, Email, Meter, User, until  # noqa: E402
from cli import REFUSED  # noqa: E402
from receiver import Receiver  # noqa: E402
from troupe import Aggregate, Personal, Refused, Worker, command, process, unique  # noqa: E402


def parcel(mark):
    @dataclass
    class Sent:
        user: str
        address: Annotated[str, mark] if mark else str

    class Parcel(Aggregate):
        @command
        def send(self, user: str, address: str) -> Sent:
            return Sent(user, address)

        def evolve(self, event: Sent) -> None:
            pass
    return Parcel


@dataclass
class Addressed:
    user: str
    address: Annotated[str, Personal("user", by="user")]


class Marks(Case):
    def test_a_mark_outlasts_its_release_until_that_is_dropped(self):
        self.start(User)
        for user in "12":
            self.client.send(user, User.register("mail"))
        with self.worker(marked := parcel(Personal("user", by="user"))):
            self.client.send("a", marked.send("1", "Elm Street"))
        with self.worker(unmarked := parcel(None)):
            self.client.send("b", unmarked.send("2", "Oak Street"))
            self.erase("user/1")
            self.assertRegex(self.data(unmarked, "a")[0].address, STAND_IN)
            until(self, lambda: self.attempt("release", "drop", "parcel", "1").code == DONE)
            self.erase("user/2")
            self.assertEqual(self.data(unmarked, "b")[0].address, "Oak Street")

    def test_find_counts_the_events_without_a_worker(self):
        self.start()
        with self.worker(User):
            self.client.send("5", User.register("mail"))
        self.assertEqual(self.call("erase", "user/5", "--find", "--json").answer["entities"],
                         [{"entity": "user/5", "events": 1}])

    def test_the_owner_outlives_the_event_that_names_it(self):
        self.start(User, Meter)
        self.client.send("5", User.register("mail"))
        for id, tenant in ("m", "5"), ("n", "6"):
            self.client.send(id, Meter.install(tenant))
        self.call("keep", "meter", "30d", "--carry", "Carry")
        for _ in range(2):  # The second carry has the owner only from the first.
            self.pass_days(10)
            self.pass_days(31)
            for id in "mn":
                self.client.send(id, Meter.use(1))
        for id in "mn":
            self.client.send(id, Meter.visit("Elm Street"))
        self.assertEqual([one.name for one in self.client.events(Meter, "m")], ["Carried", "Used", "Visited"])
        self.erase("user/5")
        self.assertRegex(self.data(Meter, "m")[-1].address, STAND_IN)
        self.assertEqual(self.data(Meter, "n")[-1].address, "Elm Street")

    def test_a_tombstone_keeps_the_owner_of_its_history(self):
        self.start(User, Meter)
        for id, tenant in ("m", "5"), ("n", "6"):
            self.client.send(tenant, User.register("mail"))
            self.client.send(id, Meter.install(tenant))
            self.client.send(id, Meter.remove(f"Elm Street {tenant}"))
        self.call("sweep", "--now")
        self.erase("user/5")
        self.assertEqual([one.data.address[:7] for one in sorted(self.client.feed(Meter, follow=False),
                                                                 key=lambda one: one.id)], ["erased-", "Elm Str"])

    def test_a_tombstone_with_only_a_reply_keeps_its_owner_too(self):
        self.start(User, Meter)
        self.client.send("5", User.register("mail"))
        self.client.send("m", Meter.install("5"))
        self.client.send("m", Meter.give_up("Elm Street"), command_id="last")
        self.call("sweep", "--now")
        repeat = lambda: self.attempt("send", "meter/m", "GiveUp", '{"address":"Elm Street"}',  # noqa: E731
                                      "--command-id", "last").out
        self.assertIn("Elm Street", repeat())
        self.erase("user/5")
        self.assertNotIn("Elm Street", repeat())

    def test_an_erasure_does_not_fail_for_the_deleted_entity_of_somebody_else(self):
        receiver = self.enterContext(Receiver())
        self.start(User, Meter, options=["--shards", "1", "--effects-allow", receiver.destination])
        self.call("outlet", "add", "hook", "--to", receiver.url(), "--type", "meter")
        self.call("outlet", "pause", "hook")
        self.client.send("5", User.register("mail"))
        self.client.send("n", Meter.install("6"))
        self.client.send("n", Meter.remove("Elm Street"))
        self.assertNotIn("meter/n", self.call("erase", "user/5", "--find").err)
        self.assertNotIn("meter/n", self.erase("user/5").err)

    def test_a_copy_belongs_to_the_owner_of_its_original(self):
        self.start(User)
        self.client.send("5", User.register("ann@example.com"))
        self.call("backup", self.backups)
        self.call("restore", self.backups, "--only", "user/5", "--as", "user/5-copy")
        self.erase("user/5")
        self.assertRegex(self.client.state(User, "5-copy").mail, STAND_IN)

    def test_an_erasure_is_not_complete_while_values_are_under_the_id_of_a_copy(self):
        self.start(User, Email, Meter)
        self.client.send("5", User.register("first"))
        self.call("backup", self.backups)
        for copy in "a", "b":
            self.call("restore", self.backups, "--only", "user/5", "--as", "user/" + copy)
        self.client.together(("a", User.register("secret-a")), Email.claim("secret-a", "a"))
        for sent in Meter.install("b"), Meter.visit("secret-b"):
            self.client.send("m", sent)
        self.call("delete", "user/b", "--why", "gone", "--now")
        self.assertIn("user/a is a copy", self.call("erase", "user/5", "--find").err)
        said = self.erase("user/5", code=REFUSED).err
        for words in "user/a is a copy", "user/b is a copy", "2 events have values under the id of a copy":
            self.assertIn(words, said)
        self.assertEqual(self.data(Meter, "m")[1].address, "secret-b")
        self.assertEqual(self.erase("user/5", "user/a", "user/b").err, "")
        self.assertRegex(self.data(Meter, "m")[1].address, STAND_IN)
        self.assertIsNone(self.client.query(Email.id("secret-a"), Email.owner_()))
        self.erase("user/5")

    def test_a_copy_is_named_by_the_kind_of_its_marks(self):
        class Profile(User):
            pass

        self.start(Profile, Meter)
        self.client.send("5", Profile.register("first"))
        self.call("backup", self.backups)
        self.call("restore", self.backups, "--only", "profile/5", "--as", "profile/a")
        for sent in Meter.install("a"), Meter.visit("secret"):
            self.client.send("m", sent)
        self.assertIn("user/a is a copy", self.erase("user/5", code=REFUSED).err)

    def test_marked_metadata_goes_and_the_rest_stays(self):
        self.start(User)
        self.client.send("5", User.register("ann"), metadata={"tenant": "acme", "ip": "192.0.2.7", "note": "for ann"})
        self.client.send("5", User.wake(), metadata={"ip": "192.0.2.8"})
        self.assertIn("stays in the changed events, such as: tenant\n", self.erase("user/5").err)
        first, second = (one.metadata for one in self.client.events(User, "5"))
        self.assertEqual(first["tenant"], "acme")
        for value in first["ip"], first["note"], second["ip"]:
            self.assertRegex(value, STAND_IN)


class PendingWork(Case):
    def test_the_parked_effect_of_a_deleted_entity_is_named(self):
        receiver = self.enterContext(Receiver(lambda request: 400))
        self.start(User, options=["--effects-allow", receiver.destination])
        self.client.send("3", User.register("ann@example.com"))
        self.client.send("3", User.post(receiver.url()))
        until(self, lambda: self.call("effects", "list", "--parked", "--json").lines)
        self.call("delete", "user/3", "--why", "she asked", "--now")
        self.assertRegex(self.erase("user/3", code=REFUSED).err, "pending timers, effects .* of user/3")
        self.call("effects", "drop", "--all")
        self.assertNotIn("pending", self.attempt("erase", "user/3", "--why", "again").err)

    def test_only_a_timer_with_arguments_keeps_an_erasure_incomplete(self):
        self.start(User)
        self.client.send("3", User.register("ann@example.com"))
        self.client.send("3", User.wake_later())
        self.client.send("3", User.greet_later(3600))
        self.assertIn("such as hello of user/3", self.erase("user/3", code=REFUSED).err)
        self.call("timers", "user/3", "--clear", "hello")
        self.erase("user/3")

    def test_a_schedule_with_a_payload_is_named(self):
        self.start(User)
        self.client.send("3", User.register("ann@example.com"))
        self.call("schedule", "add", "daily", "daily 09:00", "user/3", "Greet", '{"mail":"ann@example.com"}')
        self.assertIn("such as daily of user/3", self.erase("user/3", code=REFUSED).err)
        self.call("schedule", "remove", "daily")
        self.erase("user/3")

    def test_the_error_of_a_process_manager_is_not_logged_and_goes_with_the_erasure(self):
        @process(User, name="greeter")
        async def greeter(event, send):
            raise ValueError(f"cannot greet {event.data.mail}")

        self.start(User, greeter)
        self.client.send("3", User.register("ann@example.com"))
        until(self, lambda: "ann@" in self.call("process", "list", "--json").out)
        run = until(self, lambda: self.call("process", "runs", "greeter").lines)[0]
        self.call("process", "skip", "greeter", run["position"])
        until(self, lambda: self.attempt("erase", "user/3", "--why", "x").code == DONE)
        self.node._log.seek(0)
        for text in self.call("status", "--json").out, self.call("process", "list").out, str(self.node._log.read()):
            self.assertNotIn("ann@", text)


class IncompleteErasures(Case):
    def test_nothing_changes_without_a_worker_that_tries_the_change_out(self):
        self.start()
        with self.worker(User):
            self.client.send("5", User.register("ann@example.com"))
        self.assertIn("user/5: it is not changed: the change cannot be tried out",
                      self.erase("user/5", code=REFUSED).err)
        self.assertEqual(self.data(User, "5")[0].mail, "ann@example.com")
        with self.worker(User):
            self.erase("user/5")
        self.assertRegex(self.data(User, "5")[0].mail, STAND_IN)

    def test_an_outlet_is_named_until_its_delivery_has_ended(self):
        may_respond = threading.Event()
        receiver = self.enterContext(Receiver(lambda request: may_respond.wait() and 200))
        self.addCleanup(may_respond.set)
        self.start(User, options=["--effects-allow", receiver.destination])
        self.call("outlet", "add", "hook", "--to", receiver.url(), "--type", "user")
        self.client.send("5", User.register("ann@example.com"))
        receiver.wait(1)
        until(self, lambda: "outlet hook may still get the old values" in (
            result := self.attempt("erase", "user/5", "--why", "x", "--timeout", "1")).err and result.code == REFUSED)
        may_respond.set()
        self.assertIn("outlet hook may have published the old values", self.erase("user/5").err)

    def test_an_erasure_gives_up_while_new_events_bring_the_data_back(self):
        """The trial of each change makes another entity of the person, in the other of two workers."""
        ids, source_runs = itertools.count(), threading.Event()
        helper = self.enterContext(ThreadPoolExecutor())  # The client warns of calls from a worker's thread.

        def send_to_new_entity(type):
            self.client.send(str(next(ids)), type.send("5", "Elm Street"))

        def echoing(name, other):
            class Echo(Aggregate, name=name):
                @command
                def send(self, user: str, address: str) -> Addressed:
                    return Addressed(user, address)

                def evolve(self, event: Addressed) -> None:
                    if event.address != "Elm Street" and source_runs.is_set():
                        helper.submit(send_to_new_entity, types[other]).result()
            return Echo

        types = {"ping": echoing("ping", "pong"), "pong": echoing("pong", "ping")}
        self.start(options=["--shards", "1"])
        for type in types.values():
            self.enterContext(self.worker(type))
        send_to_new_entity(types["ping"])
        source_runs.set()
        self.assertIn("new events keep bringing the data back", self.erase("user/5", code=REFUSED).err)
        self.assertIn("Elm Street", self.call("feed").out)
        source_runs.clear()
        self.erase("user/5")
        self.assertNotIn("Elm Street", self.call("feed").out)


class UniqueValues(Case):
    def register(self, id, mail):
        self.client.together((id, User.register(mail)), Email.claim(mail, id))

    def setUp(self):
        self.start(User, Email)
        self.register("u1", "ann@example.com")
        self.register("u2", "bob@example.com")

    def owners(self, mail):
        return [getattr(one, "owner", None) for one in self.data(Email, Email.id(mail))]

    def test_a_deletion_releases_them_and_removes_the_link(self):
        self.call("backup", self.backups)
        self.call("delete", "user/u1", "--why", "she asked", "--now")
        self.assertRegex(self.owners("ann@example.com")[0], STAND_IN)
        self.assertIsNone(self.client.query(Email.id("ann@example.com"), Email.owner_()))
        self.register("u3", "ann@example.com")
        self.assertRaisesRegex(Refused, "is taken", self.register, "u4", "bob@example.com")

        self.call("backup", self.backups, "--full")  # The owner comes back, and so must its claim.
        self.restore("--backup", "1", parts=(User, Email))
        self.assertRaisesRegex(Refused, "is taken", self.register, "u4", "ann@example.com")

    def test_the_daily_sweep_releases_those_of_an_owner_that_has_deleted_itself(self):
        self.client.send("u1", User.leave())
        self.node.advance(days=2)
        until(self, lambda: self.client.query(Email.id("ann@example.com"), Email.owner_()) is None)
        self.pass_days(36)
        self.pass_days(1)
        self.register("u1", "ann@example.com")  # It is another person with the same id.
        self.pass_days(2)
        self.assertEqual(self.owners("ann@example.com")[1:], ["u1"])

    def test_a_release_that_waits_for_a_worker_survives_a_restore(self):
        self.call("backup", self.backups)
        self.restore()
        with self.worker(User):
            self.call("delete", "user/u1", "--why", "she asked")
            said = self.call("sweep", "--free", "user/u1", "--timeout", "2", code=REFUSED).err
        self.assertIn("are not released yet", said)
        self.assertIn("unique values of 1 deleted entities", self.call("sweep", "status").out)
        self.backups = os.path.join(self.directory, "later/")
        self.call("backup", self.backups)
        self.restore(parts=(User, Email))
        self.call("sweep", "--now")
        self.register("u3", "ann@example.com")

    def test_an_erased_owner_can_rename_and_release(self):
        self.erase("user/u1")
        erased = self.client.state(User, "u1").mail
        self.client.together(("u1", User.wake()), Email.release(erased, "u1"))
        self.client.together(("u1", User.register("new@example.com")), *Email.rename(erased, "new@example.com", "u1"))
        self.register("u3", "ann@example.com")
        self.assertRaisesRegex(Refused, "is taken", self.register, "u4", "new@example.com")

    def test_the_owner_must_be_an_aggregate(self):
        self.assertRaisesRegex(TypeError, "owner: expected an aggregate", unique, "name", owner="User")
        with self.assertLogs("troupe", "WARNING") as logged:
            Worker(User, unique("name", owner="users"))
        self.assertIn("serves no aggregate 'users'", logged.output[0])


class Receipts(Case):
    def test_find_says_where_the_data_is_and_what_was_done(self):
        self.start(User, Meter)
        self.client.send("5", User.register("ann@example.com"))
        self.client.send("m", Meter.install("5"))
        self.client.send("m", Meter.visit("Elm Street"))
        self.client.send("m", Meter.visit("Oak Street"))
        self.client.send("5", User.greet_later(3600))
        found = self.call("erase", "user/5", "--find", "--json").answer
        self.assertCountEqual(found["entities"],
                              [{"entity": "user/5", "events": 1}, {"entity": "meter/m", "events": 2}])
        self.assertEqual((found["pending"], found["receipts"]), (1, []))
        self.assertEqual(self.client.state(User, "5").mail, "ann@example.com")

        self.erase("user/5", code=REFUSED)
        self.call("timers", "user/5", "--clear", "hello")
        self.erase("user/5")
        self.pass_days(400)
        self.call("backup", self.backups)
        self.restore(parts=(User, Meter))
        receipts = self.call("erase", "user/5", "--find", "--json").answer["receipts"]
        self.assertEqual([(one["why"], one["complete"], one["events"], one["left"]) for one in receipts],
                         [("ticket 7", False, 3, ["timers"]), ("ticket 7", True, 0, [])])
        self.assertEqual(self.call("erase", "user/6", "--find").out, "No event names them.\n")

    def test_receipts_survive_a_recovery_and_name_nobody(self):
        self.start(User)
        self.client.send("987654321", User.register("ann@example.com"))
        self.erase("user/987654321")
        receipts = lambda: self.call("erase", "user/987654321", "--find", "--json").answer["receipts"]  # noqa: E731
        before = receipts()
        self.assertEqual(len(before), 1)
        stored = self.call("events", "troupe.removals/erasures").out
        self.assertEqual(("ticket 7" in stored, "987654321" in stored), (True, False))
        self.call("backup", self.backups)
        self.restore()
        self.restored.terminate()
        self.call("cluster", "recover", self.restored.data)
        self.restored.start()
        self.assertEqual(receipts(), before)

    def test_the_audit_log_has_removals_and_their_outcomes_without_tokens(self):
        self.start(User)
        self.client.send("5", User.register("ann@example.com"))
        self.erase("user/misspelt", code=REFUSED)
        self.call("delete", "user/5", "--why", "she asked")
        until(self, lambda: "she asked" in self.call("audit").out)
        self.assertRegex(self.call("audit").out, "(?s)Rewrite.*begun.*Conclude.*not complete")
        self.assertIn("not complete; no event named 1", self.call("erase", "user/misspelt", "--find").out)


if __name__ == "__main__":
    unittest.main()
