#!/usr/bin/env python3
"""Consumers, restores, imports and schedules learn of removals however late they come.

See docs/removals-in-consumers.md and docs/restoring-erased-data.md.
"""
import os
import shutil
import sys
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from tenants import STAND_IN, Case, Meter, Node, Registered, Used, User, totals, until  # noqa: E402
import unpacked  # noqa: E402
from cli import DONE, REFUSED, USAGE  # noqa: E402
from customers import Member  # noqa: E402
from receiver import Receiver  # noqa: E402
from removing import rows  # noqa: E402
from troupe import Aggregate, Gone, NotFound, command, process, subscription  # noqa: E402


class LateConsumers(Case):
    def setUp(self):
        self.start(Meter, User)
        self.view = os.path.join(self.directory, "view")
        self.client.send("m", Meter.use(1))
        with self.worker(totals(self.view)):
            until(self, self.used)

    def used(self):
        return rows(self.view, "SELECT id, amount FROM used")

    def drop_what_was_read_ahead(self):
        """A restart would do that too."""
        self.client.send("somebody", User.register("else"))
        self.erase("user/somebody")

    def stopped(self, name):
        until(self, lambda: self.consumer(name).get("state") == "stopped")
        return self.consumer(name)["error"]

    def test_a_projection_that_has_missed_expired_events_stops_until_it_is_told_to_go_on(self):
        self.client.send("m", Meter.use(10))
        self.call("keep", "meter", "30d", "--carry", "Carry")
        self.pass_days(10)
        self.pass_days(31)
        self.drop_what_was_read_ahead()
        self.client.send("m", Meter.use(100))
        with self.worker(totals(self.view)):
            self.assertRegex(self.stopped("totals"), r"events were removed before they were read: .* meter, from \d+:")
            until(self, lambda: "troupe projection rebuild totals" in str(
                self.call("status", "--json").answer.get("troubles")))
            self.assertEqual(self.used(), [("m", 1)])
            self.call("projection", "skip", "totals")
            until(self, lambda: self.used() == [("m", 1), ("m", 100)])

    def test_a_projection_that_forgets_needs_only_the_tombstone(self):
        self.client.send("m", Meter.use(10))
        self.call("delete", "meter/m", "--why", "gone", "--now")
        self.drop_what_was_read_ahead()
        self.client.send("n", Meter.use(5))
        with self.worker(totals(self.view)):
            until(self, lambda: self.used() == [("n", 5)])

    def test_a_projection_that_has_missed_the_tombstone_stops_until_it_is_rebuilt(self):
        self.call("delete", "meter/m", "--why", "gone", "--now")
        self.pass_days(36)
        self.pass_days(1)
        self.drop_what_was_read_ahead()
        self.client.send("m", Meter.use(5))
        with self.worker(totals(self.view)):
            self.stopped("totals")
            self.assertEqual(self.used(), [("m", 1)])
            self.call("projection", "rebuild", "totals", "--wait")
            self.assertEqual(self.used(), [("m", 5)])

    def test_a_projection_that_is_only_idle_or_new_has_missed_nothing(self):
        self.call("keep", "meter", "30d", "--carry", "Carry")
        self.pass_days(10)
        self.pass_days(31)
        self.drop_what_was_read_ahead()
        self.client.send("m", Meter.use(100))
        new = os.path.join(self.directory, "new")
        with self.worker(totals(self.view)):
            until(self, lambda: self.used() == [("m", 1), ("m", 100)])
        with self.worker(totals(new)):
            until(self, lambda: rows(new, "SELECT amount FROM used") == [(100,)])

    def test_a_subscription_that_was_passed_over_stops_and_says_what_it_has_missed(self):
        def late():
            return subscription(Meter, name="late")(lambda events: got.extend(one.id for one in events))

        got = []
        with self.worker(late()):
            until(self, lambda: got)
        until(self, lambda: self.consumer("late")["state"] == "no worker")
        self.client.send("gone", Meter.use(10))
        self.call("delete", "meter/gone", "--why", "gone", "--now")
        self.client.send("gone-not", Meter.use(10))
        with self.worker(late()):
            self.assertIn("events were removed before they were read", self.stopped("late"))
            self.call("projection", "skip", "late")
            until(self, lambda: "gone-not" in got)
        self.assertNotIn("gone", got)

    def test_one_that_has_skipped_a_deletion_is_listed_until_it_is_rebuilt(self):
        self.call("delete", "meter/m", "--why", "gone")
        self.call("sweep", "--free", "meter/m")
        self.drop_what_was_read_ahead()
        with self.worker(totals(self.view)):
            self.stopped("totals")
            self.call("projection", "skip", "totals")
            until(self, lambda: self.consumer("totals")["state"] == "running")
            self.assertIn("totals may still have deleted entities", self.call("sweep", "status").out)
            self.call("projection", "rebuild", "totals", "--wait")
            self.assertNotIn("totals may still", self.call("sweep", "status").out)

    def test_a_tombstone_waits_for_a_subscription(self):
        def late():
            return subscription(Meter, name="late", forget=lambda deleted: forgotten.append(deleted.id))(
                lambda events: None)

        forgotten = []
        with self.worker(late()):
            until(self, lambda: self.consumer("late").get("done"))
        until(self, lambda: self.consumer("late")["state"] == "no worker")
        self.call("delete", "meter/m", "--why", "gone")
        for days in 3, 40:
            self.pass_days(days)
        self.drop_what_was_read_ahead()
        with self.worker(late()):
            until(self, lambda: forgotten == ["m"])


class Views(Case):
    def test_a_view_in_the_node_that_has_missed_events_is_rebuilt(self):
        self.url = self.enterContext(Node(args=["--shards", "1", "--projection", "bank_totals"])).url
        total = lambda: [row["total"] for row in self.attempt("view", "bank_totals", "totals").lines]  # noqa: E731
        for id in "gone", "kept":
            self.call("send", "account/" + id, "Open")
            self.call("send", "account/" + id, "Deposit", '{"amount":1}')
        until(self, lambda: total() == [2])
        self.call("projection", "pause", "bank_totals")
        self.call("send", "account/gone", "Deposit", '{"amount":2}')
        self.call("delete", "account/gone", "--why", "closed", "--now")
        self.call("projection", "resume", "bank_totals")
        until(self, lambda: total() == [1])


def nothing():
    pass


class Restores(Case):
    def test_an_older_generation_is_erased_again_after_the_patch_and_the_tombstone_are_gone(self):
        self.start(User)
        for id in "56":
            self.client.send(id, User.register(f"secret-{id}"))
        self.call("backup", self.backups, "--keep", "900d")
        self.erase("user/5")
        self.call("delete", "user/5", "--why", "she asked", "--now")
        self.pass_days(36)
        self.pass_days(4)
        self.call("backup", self.backups, "--keep", "900d", "--full")
        said = self.restore("--backup", "1", parts=[User], lacks=["secret-5"]).answer
        self.assertEqual((said["erased"], said["deletedLater"]), (1, ["user/5"]))
        self.assertRegex(self.client.state(User, "5").mail, STAND_IN)
        self.assertEqual(self.client.state(User, "6").mail, "secret-6")

    def test_a_value_whose_owner_a_later_run_names_is_erased_again(self):
        self.start(Meter, User)
        self.client.send("5", User.register("mail"))
        self.client.send("m", Meter.visit("secret-5"))
        self.call("backup", self.backups)
        self.client.send("m", Meter.install("5"))
        self.call("backup", self.backups)
        self.call("delete", "meter/m", "--why", "gone", "--now")
        self.erase("user/5")
        self.call("backup", self.backups)
        self.restore("--backup", "1", parts=[Meter], lacks=["secret-5"])
        self.assertRegex(self.data(Meter, "m")[0].address, STAND_IN)

    def test_a_value_from_after_the_erasure_stays(self):
        self.start(Meter)
        for sent in Meter.install("5"), Meter.visit("old-street"):
            self.client.send("m", sent)
        self.erase("user/5")
        self.client.send("m", Meter.visit("new-street"))
        position = self.call("backup", self.backups, "--json").answer["position"]
        self.call("restore", self.backups, "--only", "meter/m", "--as", "meter/copy")
        self.assertEqual(self.data(Meter, "copy")[2].address, "new-street")
        self.restore("--at", position, parts=[Meter], lacks=["old-street"])
        self.assertEqual(self.data(Meter, "m")[2].address, "new-street")

    def test_a_tombstone_without_its_history_is_erased_again(self):
        self.start(Meter, User)
        self.client.send("5", User.register("mail"))
        for id, tenant in ("m", "5"), ("n", "6"):
            self.client.send(id, Meter.install(tenant))
            self.client.send(id, Meter.remove(f"secret-{tenant}"))
        self.call("sweep", "--now")
        self.call("backup", self.backups, "--keep", "900d")
        self.call("sweep", "--free", "meter/m")
        self.erase("user/5")
        self.call("backup", self.backups, "--keep", "900d", "--full")
        self.restore("--backup", "1", parts=[Meter], lacks=["secret-5"])
        self.assertEqual(sorted(one.data.address[:7] for one in self.client.feed(Meter, follow=False)),
                         ["erased-", "secret-"])

    def test_values_that_had_expired_before_the_erasure_are_erased_too(self):
        self.start(Meter)
        for id, tenant in ("m", "5"), ("n", "6"):
            self.client.send(id, Meter.install(tenant))
            self.client.send(id, Meter.visit(f"secret-{tenant}"))
        self.call("backup", self.backups, "--keep", "900d")
        self.call("keep", "meter", "30d", "--carry", "Carry")
        self.pass_days(10)
        self.pass_days(31)
        self.erase("user/5")
        self.call("backup", self.backups, "--keep", "900d", "--full")
        self.restore("--backup", "1", parts=[Meter], lacks=["secret-5"])
        self.assertRegex(self.data(Meter, "m")[1].address, STAND_IN)
        self.assertEqual(self.data(Meter, "n")[1].address, "secret-6")

    def test_the_copy_of_an_entity_lacks_them_too_and_the_next_owner_of_its_id_keeps_its_own(self):
        self.start(Meter, User)
        self.client.send("5", User.register("mail"))
        self.client.send("m", Meter.install("5"))
        self.client.send("m", Meter.visit("secret-5"))
        first = self.call("backup", self.backups, "--json").answer["position"]
        self.call("delete", "meter/m", "--why", "gone")
        self.call("backup", self.backups)
        self.call("sweep", "--free", "meter/m")
        self.client.send("m", Meter.visit("a guest's"))
        second = self.call("backup", self.backups, "--json").answer["position"]
        self.erase("user/5")
        self.call("backup", self.backups)
        self.call("restore", self.backups, "--only", "meter/m", "--at", first, "--as", "meter/copy")
        self.assertRegex(self.data(Meter, "copy")[1].address, STAND_IN)
        self.restore("--at", second, parts=[Meter], lacks=["secret-5"])
        self.assertEqual(self.data(Meter, "m")[0].address, "a guest's")

    def test_a_timer_that_has_ended_is_not_held(self):
        self.start(User)
        self.client.send("5", User.register("secret-5"))
        self.client.send("5", User.greet_later(3600))
        self.call("backup", self.backups)
        self.call("timers", "user/5", "--clear", "hello")
        self.call("sweep", "--now")
        self.call("backup", self.backups)
        self.erase("user/5")
        self.call("backup", self.backups)
        self.assertEqual(self.restore("--backup", "2").answer["heldTimers"], 0)
        self.assertEqual(self.call("timers", "--json").lines, [])

    def test_timers_and_effects_with_erased_values_are_held(self):
        receiver = self.enterContext(Receiver(start=False))
        self.start(User, options=["--effects-allow", receiver.destination])
        for id in "56":
            self.client.send(id, User.register(f"secret-{id}"))
            self.client.send(id, User.greet_later(2))
        self.call("schedule", "add", "often", "every 1s", "user/5", "Greet", '{"mail":"secret-5"}')
        self.call("backup", self.backups)
        self.call("schedule", "remove", "often")
        self.node.advance(seconds=3)
        self.erase("user/5")
        self.call("backup", self.backups, "--full")
        self.assertEqual(self.restore("--backup", "1", parts=[User]).answer["heldTimers"], 2)
        before = self.client.state(User, "5").greetings
        until(self, lambda: "held by a restore" in self.call("timers", "--failing").out)
        until(self, lambda: self.client.state(User, "6").greetings)
        self.assertEqual(self.client.state(User, "5").greetings, before)
        self.assertIn("paused", self.call("schedule", "list").out)
        self.call("timers", "user/5", "--release", "hello")
        until(self, lambda: self.client.state(User, "5").greetings == before + 1)

    def test_a_held_effect_is_parked_until_a_retry_sends_it_with_the_old_values(self):
        receiver = self.enterContext(Receiver())
        self.start(User)  # Effects wait, because their destination is not allowed yet.
        for id in "56":
            self.client.send(id, User.register(f"secret-{id}"))
            self.client.send(id, User.post(receiver.url()))
        self.call("backup", self.backups)
        self.erase("user/5", code=REFUSED)
        self.call("backup", self.backups, "--full")
        self.options += ["--effects-allow", receiver.destination]
        self.assertEqual(self.restore("--backup", "1", parts=[User]).answer["heldTimers"], 1)
        self.assertIn(b"secret-6", receiver.wait(1)[0].body)
        parked, = until(self, lambda: self.call("effects", "list", "--parked", "--json").lines)
        self.assertIn("held by a restore", str(parked))
        self.assertEqual(len(receiver.requests), 1)
        self.call("effects", "retry", parked["key"])
        self.assertIn(b"secret-5", receiver.wait(2)[1].body)

    def test_an_erasure_that_left_an_entity_alone_is_repeated_only_in_part(self):
        self.start(Meter, Member)
        self.client.send("ann", Member.register("ann@example.com"))  # Its evolve fails on a stand-in.
        for id in "gone", "kept":
            self.client.send(id, Meter.install("5"))
            self.client.send(id, Meter.visit(f"secret-{id}"))
        self.call("backup", self.backups)
        self.call("delete", "meter/gone", "--why", "gone", "--now")
        self.erase("user/5", "member/ann", code=REFUSED)
        self.call("backup", self.backups, "--full")
        said = self.restore("--backup", "1", parts=[Meter], lacks=["secret-kept"]).err
        self.assertIn("repeated only in part; run them again", said)
        self.assertEqual(self.data(Meter, "gone")[1].address, "secret-gone")
        self.erase("user/5")
        self.assertRegex(self.data(Meter, "gone")[1].address, STAND_IN)

    def test_a_copy_refuses_an_event_above_256_kib(self):
        @dataclass
        class Filled:
            text: str

        class Page(Aggregate):
            @command
            def fill(self, size: int) -> Filled:
                return Filled("x" * size)

            def evolve(self, event: Filled) -> None:
                pass

        self.start(Page)
        self.client.send("fits", Page.fill(255 * 1024))
        self.client.send("large", Page.fill(1))
        self.client.send("large", Page.fill(256 * 1024 - len('{"text":""}')))  # Only its names are too much.
        self.call("backup", self.backups)
        self.call("restore", self.backups, "--only", "page/fits", "--as", "page/first")
        self.assertEqual(self.data(Page, "first"), self.data(Page, "fits"))
        said = self.call("restore", self.backups, "--only", "page/large", "--as", "page/second", code=USAGE).err
        self.assertRegex(said, "event 2 of page/large has .* at most 262144")
        self.assertEqual(self.data(Page, "second"), [])

    def test_a_transaction_that_is_open_at_the_restore_point_stores_no_erased_value(self):
        self.start(Meter, User)
        self.client.send("m", Meter.install("5"))
        self.client.send("5", User.register("secret-5"))
        self.client.send("6", User.register("mail"))
        parts = ("m", Meter.tell("secret-5")), ("5", User.greet_later(2)), ("6", User.greet())
        before = self.call("backup", self.backups, "--json").answer["position"].split(".")
        ends = [sent.position for sent in self.client.together(*parts, command_id=b"once")]
        self.assertEqual(len({end.shard for end in ends}), 3)
        self.call("backup", self.backups, "--keep", "900d")
        self.call("timers", "user/5", "--clear", "hello")
        self.erase("user/5")
        self.call("backup", self.backups, "--keep", "900d")

        def restore(written, *words, **options):
            """That many parts have written their first record: two locks, and then the verdict."""
            at = list(before)
            for end, is_lock in zip(ends[:written], (True, True, False)):
                at[1 + end.shard] = str(end.offset - is_lock)
            return self.restore("--backup", "2", "--at", ".".join(at), *words, parts=[Meter, User], **options)

        for written in 2, 3:
            with self.subTest(written=written):
                said = restore(written)
                self.assertEqual((said.err, said.answer["heldTimers"]), ("", written - 2))
                visits = self.data(Meter, "m")[1:]
                self.assertEqual((len(visits), self.client.state(User, "6").greetings), (written - 2,) * 2)
                if visits:
                    self.assertRegex(visits[0].address, STAND_IN)
                    with self.assertRaisesRegex(Gone, "its reply was erased"):
                        self.client.together(*parts, command_id=b"once")
                    until(self, lambda: "held by a restore" in self.call("timers", "--failing").out)
                    self.call("timers", "user/5", "--clear", "hello")
                until(self, lambda: self.attempt("sweep", "--now").code == DONE
                      and not unpacked.found(["secret-5"], self.restored.data))
        restore(3, "--undo-erasures")
        self.assertEqual(self.data(Meter, "m")[1].address, "secret-5")

    def test_a_committed_transaction_completes_if_only_the_log_of_removals_has_the_redaction(self):
        self.start(Meter, User)
        shards = {id: self.client.send(id, Meter.visit("secret-5")).position.shard for id in "mnop"}
        meter = max(shards, key=shards.get)
        user = next(id for id in "123456" if self.client.send(id, User.register("mail")).position.shard < shards[meter])
        at = self.call("backup", self.backups, "--json").answer["position"].split(".")
        release, verdict = (sent.position for sent in self.client.together((meter, Meter.use(1)), (user, User.greet())))
        at[1 + release.shard], at[1 + verdict.shard] = str(release.offset - 1), str(verdict.offset)
        self.call("backup", self.backups, "--keep", "900d")
        self.call("redact", "meter/" + meter, "1", "--set", "address=x", "--why", "ticket 7")
        self.call("delete", "meter/" + meter, "--why", "gone", "--now")
        self.pass_days(36)
        self.pass_days(4)
        self.call("backup", self.backups, "--keep", "900d", "--full")
        self.restore("--backup", "2", "--at", ".".join(at), parts=[Meter, User])
        self.assertEqual((self.client.state(Meter, meter).total, self.client.state(User, user).greetings), (1, 1))

    def restore_without_the_release(self, before_sweep, after_sweep, before_lock=nothing):
        """Restores a transaction that has committed, and whose lock of meter m ends in no record of the backup."""
        class Valve(Aggregate):
            @command
            def open(self) -> Used:
                is_deciding.set()
                may_end.wait()
                return Used(1)

            def evolve(self, event: Used) -> None:
                pass

        is_deciding, may_end = threading.Event(), threading.Event()
        self.start(Meter, Valve)
        for earlier in Meter.install("5"), Meter.visit("secret-5"):
            self.client.send("m", earlier)
        before_lock()
        with ThreadPoolExecutor() as pool:
            sent = pool.submit(self.client.together, ("m", Meter.visit_twice("secret-5")), ("5", Valve.open()))
            is_deciding.wait()
            at = self.call("backup", self.backups, "--keep", "900d", "--json").answer["position"].split(".")
            may_end.set()
        release, verdict = (one.position for one in sent.result())
        self.assertNotEqual(release.shard, verdict.shard)
        at[1 + verdict.shard] = str(verdict.offset)
        before_sweep()
        self.call("delete", "meter/m", "--why", "gone", "--now")
        after_sweep()
        self.call("backup", self.backups, "--keep", "900d")
        return self.restore("--at", ".".join(at), "--accept-loss", parts=[Meter, Valve])

    def attempt_erasure(self):
        """It is not complete if no event names the user any more, or a timer is pending."""
        self.attempt("erase", "user/5", "--why", "ticket 7")

    def test_a_committed_transaction_is_erased_although_the_backup_lacks_its_end(self):
        erase = self.attempt_erasure
        for moment, steps in {"before": (erase, nothing), "after": (nothing, erase)}.items():
            with self.subTest(erased=moment + " the sweep"):
                said = self.restore_without_the_release(*steps)
                self.assertEqual((said.err, said.answer["heldTimers"]), ("", 1))
                _, earlier, prepared = self.data(Meter, "m")
                self.assertRegex(prepared.address, STAND_IN)
                self.assertEqual(prepared, earlier)
                self.call("timers", "meter/m", "--clear", "visit")
                until(self, lambda: self.attempt("sweep", "--now").code == DONE
                      and not unpacked.found(["secret-5"], self.restored.data))

    def test_it_keeps_its_values_if_a_redaction_has_given_the_entity_another_owner(self):
        def correct():
            self.call("backup", self.backups, "--keep", "900d")
            self.call("redact", "meter/m", "1", "--set", 'tenant="6"', "--why", "ticket 7")

        said = self.restore_without_the_release(nothing, self.attempt_erasure, correct)
        self.assertEqual(self.data(Meter, "m")[2].address, "secret-5", said.err)

    def test_its_entity_is_named_if_a_redaction_follows(self):
        said = self.restore_without_the_release(
            lambda: self.attempt("redact", "meter/m", "3", "--set", "address=x", "--why", "ticket 7"), nothing)
        self.assertRegex(said.err, "meter/m may have erased values again: .* the backup lacks the end of it")

    def test_an_undecided_transaction_is_given_up_if_the_entity_that_it_creates_is_erased_and_swept(self):
        class Visitor(Aggregate):
            @command
            def register(self, mail: str) -> Registered:
                is_deciding.set()
                may_end.wait()
                return Registered(mail)

            def evolve(self, event: Registered) -> None:
                pass

        is_deciding, may_end = threading.Event(), threading.Event()
        self.start(Meter, Visitor)
        with ThreadPoolExecutor() as pool:
            sent = pool.submit(self.client.together, ("m", Meter.use(1)), ("5", Visitor.register("secret-5")))
            is_deciding.wait()
            self.attempt("backup", self.backups, "--keep", "900d")
            may_end.set()
        sent.result()
        self.call("delete", "visitor/5", "--why", "she asked", "--now")
        self.erase("user/5")
        self.call("backup", self.backups, "--keep", "900d", "--full")
        self.restore("--backup", "1", parts=[Meter, Visitor])
        self.assertEqual(self.client.send("m", Meter.use(1)).seq, 1)

    def test_a_transaction_that_lacks_a_part_is_named(self):
        self.start(Meter)
        self.client.together(("a", Meter.use(-5)), ("b", Meter.use(5)))
        self.client.together(("c", Meter.use(-5)), ("d", Meter.use(5)))
        before = self.call("backup", os.path.join(self.directory, "other/"), "--json").answer["position"]
        self.call("delete", "meter/b", "--why", "gone", "--now")
        self.call("backup", self.backups)
        said = self.restore("--at", before, "--accept-loss", parts=[Meter]).answer
        self.assertEqual(said["torn"], [{"entity": "meter/a", "seq": 1}])
        view = os.path.join(self.directory, "view")  # A new projection does not wait for the sweep that was lost.
        with self.worker(totals(view)):
            until(self, lambda: len(rows(view, "SELECT id FROM used") or []) == 3)

    def test_a_process_manager_is_not_paused_any_more(self):
        seen = []

        @process(User, name="greeter")
        async def greeter(event, send):
            seen.append(event.id)

        self.start(User, greeter)
        self.call("process", "pause", "greeter")
        self.client.send("5", User.register("mail"))
        self.call("backup", self.backups)
        self.assertEqual(seen, [])
        self.restore(parts=[User, greeter])
        until(self, lambda: seen == ["5"])

    def test_the_effect_of_a_deleted_entity_is_still_sent(self):
        receiver = self.enterContext(Receiver())
        self.start(User)  # The effect waits, because only the restored node allows its destination.
        self.client.send("5", User.register("mail"))
        self.client.send("5", User.post(receiver.url()))
        self.call("delete", "user/5", "--why", "she asked", "--now")
        self.call("backup", self.backups)
        self.assertEqual(receiver.requests, [])
        self.options += ["--effects-allow", receiver.destination]
        self.restore()
        self.assertIn(b"mail", receiver.wait(1)[0].body)

    def test_settings_rules_and_consumers_survive_a_compacted_meta_log(self):
        self.start(Meter)
        self.call("cluster", "configure", "--replication", "5", "--dead-after", "17m")
        self.call("keep", "meter", "forever", "--idle", "900d")
        with self.worker(totals(os.path.join(self.directory, "view"))):
            until(self, lambda: self.consumer("totals"))
        shown = lambda: (self.call("keep", "--json").lines, self.consumer("totals").get("version"),  # noqa: E731
                         {key: value for key, value in self.call("cluster", "status", "--json").answer.items()
                          if key in ("replication", "deadAfterMs")})
        before = shown()
        self.assertEqual(len(before[2]), 2)
        until(self, lambda: self.node.advance(days=4) and self.call("events", "cluster/cluster").lines[0]["seq"] > 1)
        self.call("backup", self.backups)
        self.restore()
        self.assertEqual(shown(), before)
        self.restored.terminate()
        self.call("cluster", "recover", self.restored.data)
        self.restored.start()
        self.assertEqual(shown(), before)


class MetaGroup(Case):
    def compact(self, entity):
        until(self, lambda: self.node.advance(days=4) and self.call("events", entity).lines[0]["seq"] > 1)

    def test_tokens_stay_as_they_are(self):
        self.start()
        for name in "kept", "revoked":
            self.call("token", "add", name, "--role", "read")
        self.call("backup", self.backups)
        self.call("token", "revoke", "revoked")
        before = self.call("token", "list", "--json").lines
        self.compact("troupe.access/tokens")
        self.call("backup", self.backups, "--full")
        for words in [], ["--backup", "1"]:
            self.restore(*words)
            self.assertEqual(self.call("token", "list", "--json").lines, before)

    def test_only_a_sweep_may_carry(self):
        self.start()
        self.assertIn("only a sweep", self.attempt("send", "cluster/cluster", "Carry").err)

    def test_the_audit_log_expires_only_by_a_rule(self):
        self.start(Meter)
        self.client.send("m", Meter.use(1))
        self.call("delete", "meter/m", "--why", "the first")
        self.compact("cluster/cluster")
        self.assertIn("the first", self.call("audit").out)
        self.call("backup", self.backups)
        self.call("keep", "troupe.audit", "10d")
        self.compact("troupe.audit/trail")
        self.call("backup", self.backups)
        self.assertNotIn("the first", self.call("audit").out)
        self.restore()
        self.assertNotIn("the first", self.call("audit").out)


class Preconditions(Case):
    def swept_shards(self):
        shards = self.call("query", "$sweeps/all", "Status").answer["reply"]["shards"]
        return [shard for shard in shards if int(shard.get("id", 0))]

    def test_the_first_sweep_leaves_an_hour_to_remove_a_rule(self):
        before = datetime.now(timezone.utc)
        self.start(Meter)
        until(self, lambda: self.node.advance(minutes=5) and self.swept_shards())
        self.assertGreaterEqual(self.node.advance() - before, timedelta(hours=1))

    def test_nothing_of_a_type_in_workers_goes_without_a_worker(self):
        self.start(User)
        with self.worker(Meter):
            self.client.send("m", Meter.use(7))
            self.call("keep", "meter", "28d", "--carry", "Carry")
        self.assertIn("worker", self.call("delete", "meter/m", "--why", "gone", "--timeout", "1s", code=3).err)
        self.node.advance(days=60)
        self.attempt("sweep", "--now")
        self.assertEqual([event.name for event in self.client.events(Meter, "m")], ["Used"])


class DeletedIds(Case):
    def setUp(self):
        self.start(Meter)
        self.client.send("m", Meter.use(7))

    def test_a_schedule_does_not_create_its_entity_again(self):
        self.call("schedule", "add", "weekly", "every 7d", "meter/m", "Use", '{"amount":1}')
        self.call("delete", "meter/m", "--why", "gone", "--now")
        for days in 36, 8, 8:
            self.pass_days(days)
        self.call("sweep", "--free", "meter/m", code=REFUSED)
        self.assertRaisesRegex(NotFound, "was deleted", self.client.state, Meter, "m")
        self.call("schedule", "remove", "weekly")
        self.pass_days(1)
        self.assertEqual(self.client.send("m", Meter.use(1)).seq, 1)

    def test_a_repeated_import_does_not_either_unless_it_is_told_to(self):
        for id in "freed", "idle":
            self.client.send(id, Meter.use(1))
        exported = self.call("feed", "--type", "meter").out
        for id in "m", "freed":
            self.call("delete", "meter/" + id, "--why", "gone")
        self.call("sweep", "--free", "meter/freed")
        self.call("keep", "meter", "forever", "--idle", "30d")
        for days in 36, 2, 1:
            self.pass_days(days)
        self.assertEqual(self.call("import", "-", "--json", stdin=exported).answer["removed"], 3)
        self.assertRaises(NotFound, self.client.state, Meter, "m")
        self.call("import", "-", "--revive", stdin=exported)
        self.assertEqual(self.client.state(Meter, "m").total, 7)

    def test_the_id_of_an_idle_entity_is_soon_free(self):
        self.call("keep", "meter", "forever", "--idle", "30d")
        for days in 31, 2, 1:
            self.pass_days(days)
        self.assertEqual(self.client.send("m", Meter.use(1)).seq, 1)

    def test_a_mistaken_deletion_can_be_undone(self):
        self.call("backup", self.backups)
        self.assertIn("is the entity deleted?", self.call("sweep", "--free", "meter/m", code=REFUSED).err)
        self.call("delete", "meter/m", "--why", "a mistake")
        self.assertIn("troupe sweep --free meter/m", self.attempt("restore", self.backups, "--only", "meter/m").err)
        self.call("sweep", "--free", "meter/m")
        self.call("restore", self.backups, "--only", "meter/m")
        self.assertEqual(self.client.state(Meter, "m").total, 7)

    def test_a_copy_is_of_the_last_entity_that_had_the_id(self):
        self.call("backup", self.backups)
        self.call("delete", "meter/m", "--why", "gone")
        self.call("sweep", "--free", "meter/m")
        self.client.send("m", Meter.use(1))
        self.call("backup", self.backups)
        self.call("restore", self.backups, "--only", "meter/m", "--as", "meter/copy")
        self.assertEqual(self.client.state(Meter, "copy").total, 1)

    def test_a_carry_command_that_changes_the_state_stores_nothing(self):
        self.node.advance(days=30)
        self.call("keep", "meter", "90d", "--carry", "Reset")
        until(self, lambda: "changes the state; nothing was stored" in self.attempt("sweep", "--now").err)
        self.assertEqual((self.client.state(Meter, "m").total, self.client.send("m", Meter.use(1)).seq), (7, 2))

    def test_a_counter_whose_name_only_contains_version_is_part_of_the_state(self):
        class Funnel(Aggregate):
            conversions: int = 0

            @command
            def convert(self) -> Used:
                return Used(1)

            def evolve(self, event: Used) -> None:
                self.conversions += 1

        with self.worker(Funnel):
            self.client.send("f", Funnel.convert())
            self.node.advance(days=30)
            self.call("keep", "funnel", "90d", "--carry", "Convert")
            until(self, lambda: "changes the state; nothing was stored" in self.attempt("sweep", "--now").err)
            self.assertEqual(self.client.state(Funnel, "f").conversions, 1)


class Copies(Case):
    def test_a_node_from_a_copy_delivers_nothing_until_its_outlet_is_taken_over(self):
        receiver = self.enterContext(Receiver())
        node = self.enterContext(Node(args=["--effects-allow", receiver.destination]))
        self.url, copy = node.url, node.data + "-copy"
        state = lambda: self.call("outlet", "list", "--json").lines[0]["state"]  # noqa: E731
        self.call("outlet", "add", "hook", "--to", receiver.url(), "--type", "account")
        self.call("send", "account/a", "Open")
        receiver.wait(1)
        node.terminate()
        shutil.copytree(node.data, copy)
        node.start()
        self.call("send", "account/a", "Deposit", '{"amount":1}')
        until(self, lambda: b"Deposited" in receiver.requests[-1].body)
        node.terminate()
        shutil.rmtree(node.data)
        os.rename(copy, node.data)
        for _ in range(2):  # A restart does not make it forget.
            node.restart()
            until(self, lambda: state() == "another history")
        count = len(receiver.requests)
        self.call("send", "account/a", "Deposit", '{"amount":2}')
        self.assertEqual((state(), len(receiver.requests)), ("another history", count))
        self.call("outlet", "take-over", "hook")
        node.restart()
        until(self, lambda: b'"amount":2' in receiver.requests[-1].body)


if __name__ == "__main__":
    unittest.main()
