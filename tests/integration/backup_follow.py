#!/usr/bin/env python3
"""troupe backup --follow: outages, merges, new sets, and other writers.

    python3 tests/integration/backup_follow.py        WEED=program runs them against SeaweedFS
"""
import json
import os
import struct
import subprocess
import tempfile
import threading
import unittest
from pathlib import Path
from unittest import mock

from backup import SMALL, all_events
from backup_bucket import Bucket
from backup_generations import DAY_S, LIBRARIES, setUpModule, unpacked  # noqa: F401
from cli import DONE, REFUSED, USAGE
from node import let_the_clock_move, troupe, until
from s3_server import LOSE, error
from safe import TRAIL, SafeNode


class Follower(subprocess.Popen):
    def __init__(self, place, *flags, env):
        self.log, self.parts = tempfile.NamedTemporaryFile(prefix="troupe-test-"), []
        super().__init__([troupe(), "backup", place, "--follow", "--json", *flags], env=env, stdout=subprocess.PIPE,
                         stderr=self.log)
        self.reader = threading.Thread(target=lambda: self.parts.extend(map(json.loads, self.stdout)))
        self.reader.start()

    def __exit__(self, *error):
        self.kill()
        self.reader.join()
        self.log.close()
        super().__exit__(*error)

    def said(self):
        return Path(self.log.name).read_text()

    def last(self, field="backup"):
        assert self.poll() is None, self.said()
        return self.parts[-1][field] if self.parts else 0

    def stop(self):
        self.terminate()
        assert self.wait(120) == DONE, self.said()


class Following(Bucket):
    def follow(self, *flags, env=None):
        follower = self.enterContext(Follower(self.place, "--interval", "10ms", *flags, env=env or dict(
            os.environ, TROUPE_URL=self.node.url, AWS_MAX_ATTEMPTS="1")))
        until(self, follower.last)
        return follower

    def busy_until(self, condition):
        done = threading.Event()

        def load():
            while not done.wait(.005):
                self.do(self.ann, "Deposit", amount=1)
        thread = threading.Thread(target=load)
        thread.start()
        try:
            return until(self, condition, 240)
        finally:
            done.set()
            thread.join()

    def advance(self, follower, count):
        wanted = follower.last() + count
        self.busy_until(lambda: follower.last() >= wanted)

    def alert(self):
        alerts = self.run_it("status", "--json").answer.get("alerts", [])
        return " ".join(alert["text"] for alert in alerts if alert["kind"] == "backup_stalled")

    def hold(self, wanted):
        """Lets the first such request wait. Returns the events `arrived` and `release`."""
        arrived, release = threading.Event(), threading.Event()
        self.addCleanup(release.set)

        def fault(request):
            if wanted(request) and not arrived.is_set():
                arrived.set()
                release.wait()
        self.s3.fault = fault
        return arrived, release


class Merges(Following):
    def test_a_directory_keeps_few_files_and_every_moment(self):
        self.place = self.folder + "/shop"
        follower = self.follow(*self.master)
        self.advance(follower, 10)
        let_the_clock_move()
        early = all_events(self.client)
        self.busy_until(lambda: follower.last() > 1024 and
                        sorted(os.listdir(self.place))[1:3] == ["000002-001024.backup", "001025-001056.backup"])
        follower.stop()
        self.assertEqual(follower.said(), "")
        self.assert_whole(*self.master)
        self.assertEqual(self.events(*self.master, "--at", str(early[-1].time_ms)), early)
        self.run_it("restore", self.place, "--backup", "9", "--data", self.folder + "/new", code=USAGE,
                    says="9 has been merged .* choose 1 or 1024")

    def test_a_restore_outlasts_the_merge_of_the_files_that_it_has_listed(self):
        follower = self.follow()
        self.advance(follower, 3)
        size = len(self.s3.call("GET", "shop/000001.backup"))
        arrived, release = self.hold(lambda request: request.key == "shop/000001.backup"
                                     and request.headers["range"] == f"bytes=0-{size - 1}")
        restored = []
        thread = threading.Thread(target=lambda: restored.extend(self.events()))
        thread.start()
        until(self, arrived.is_set)
        self.busy_until(lambda: "000002.backup" not in self.s3.names())
        release.set()
        thread.join()
        self.assertGreater(len(restored), 2)
        self.assertEqual(restored, all_events(self.client)[:len(restored)])

    def test_a_damaged_merged_file_replaces_nothing_and_begins_a_set(self):
        follower = self.follow()

        def damage(request):
            if request.method == "GET" and request.key.endswith("-000032.backup"):
                content = self.s3.call("GET", request.key)
                return 200, {}, content[:520] + bytes([content[520] ^ 1]) + content[521:]
        self.s3.fault = damage
        self.busy_until(lambda: follower.last("generation") > 1)
        self.assertIn("wrong checksum", follower.said())
        self.assertIn("000002.backup", self.s3.names())
        follower.stop()
        self.assertEqual(self.events(), all_events(self.client))

    def test_without_the_permission_to_delete_it_alerts_and_merges(self):
        self.follow()
        self.s3.fault = lambda request: error(403, "AccessDenied") if request.method == "DELETE" else None
        self.busy_until(lambda: "cannot merge" in self.alert())
        merged = str(self.s3.names()).count("-")
        self.busy_until(lambda: str(self.s3.names()).count("-") > merged)


class Failures(Following):
    def test_an_outage_raises_an_alert_and_loses_nothing(self):
        follower = self.follow()
        self.s3.fault = lambda request: error(503, "SlowDown")
        self.busy_until(lambda: "has confirmed nothing since" in self.alert())
        self.s3.fault = lambda request: None
        until(self, lambda: not self.alert())
        follower.kill()
        self.assert_whole()
        until(self, self.alert)
        self.take()
        until(self, lambda: not self.alert())

    def test_it_goes_on_after_lost_responses_and_a_restart_of_the_node(self):
        follower = self.follow("--timeout", "2s")
        self.s3.fault = lambda request: LOSE if request.method == "PUT" and request.key.endswith("2.backup") else None
        self.advance(follower, 40)
        self.s3.fault = lambda request: None
        self.node.kill9()
        until(self, lambda: self.node.url in follower.said())
        self.node.start()
        self.advance(follower, 2)
        follower.stop()
        self.assert_whole()

    def test_it_says_how_far_it_has_come_in_an_outage_and_names_a_cluster_that_takes_the_address(self):
        follower = self.follow("--timeout", "2s")
        old = self.run_it("status", "--json").answer["cluster"]
        self.node.kill9()
        until(self, lambda: follower.said().count(self.node.url) > 1)
        self.node.data = self.folder + "/other"
        self.node.start()
        self.assertEqual(follower.wait(60), USAGE)
        new = self.run_it("status", "--json").answer["cluster"]
        self.assertIn(f"belongs to cluster {new}, but this backup began with cluster {old}", follower.said())
        self.assertRegex(follower.said(), r"the backup is stalled, and complete up to \d{4}-\S+Z; retrying")

    def test_it_ends_when_a_lifecycle_rule_removes_the_full_backup(self):
        follower = self.follow()
        self.advance(follower, 2)
        self.s3.call("DELETE", "shop/000001.backup")
        self.assertEqual(follower.wait(60), REFUSED)
        self.assertIn("000001.backup is missing", follower.said())

    def test_it_goes_on_after_a_single_run_and_yields_to_another_follower(self):
        first = self.follow()
        arrived, release = self.hold(lambda request: request.method == "PUT" and "-" not in request.key)
        self.busy_until(arrived.is_set)
        self.take()
        release.set()
        self.advance(first, 3)
        arrived, release = self.hold(lambda request: request.method == "PUT" and "-" not in request.key)
        self.busy_until(arrived.is_set)
        second = self.follow()
        self.busy_until(lambda: f"{second.parts[0]['backup']:06}.backup" not in self.s3.names())
        release.set()
        self.assertEqual(first.wait(60), REFUSED)
        self.assertIn("has taken over", first.said())
        second.stop()
        self.assert_whole()

    def test_options_that_do_not_fit_are_refused(self):
        for flags in ("--keys", self.folder), ("--keep", "latest"), ("--moved",), ("--dry-run",), ("--interval", "2m"):
            self.run_it("backup", self.place, "--follow", *flags, code=USAGE, says=flags[0])
        self.run_it("backup", self.place, "--interval", "1s", code=USAGE, says="needs --follow")
        self.run_it("backup", self.folder + "/shop.backup", "--follow", code=USAGE, says="a single file")

    def test_it_needs_one_permission_and_has_one_audit_entry(self):
        node = self.enterContext(SafeNode(args=SMALL))
        admin = self.enterContext(node.client(node.token("admin", "admin")))
        follower = self.follow(env={**node.environment(node.token("nightly", "backup")), **self.s3.environment()})
        until(self, lambda: follower.last() >= 3)
        node.revoke("nightly")
        self.assertNotEqual(follower.wait(60), DONE)
        until(self, lambda: "Revoke" in str(admin.events(*TRAIL)))
        self.assertEqual(str(admin.events(*TRAIL)).partition("Revoke")[0].count("$log/meta"), 1)


class Sets(Following):
    in_memory = True  # A real server rejects signatures from another day.

    def open(self):
        self.clock = self.enterContext(open(self.folder + "/clock", "wb", buffering=0))
        self.set_day(0)
        self.enterContext(mock.patch.dict(os.environ, LD_PRELOAD=LIBRARIES.name + "/weather.so",
                                          WEATHER=self.clock.name, ASAN_OPTIONS="verify_asan_link_order=0"))
        super().open()

    def set_day(self, day):
        os.pwrite(self.clock.fileno(), struct.pack("3q", day * DAY_S, 0, 0), 0)

    def test_increments_go_on_during_a_full_copy_whose_set_then_stands_alone(self):
        follower = self.follow("--keep", "5d", *self.master)
        arrived, release = self.hold(lambda request: request.key.endswith("-full.backup"))
        self.set_day(2)
        self.busy_until(arrived.is_set)
        self.advance(follower, 70)
        self.run_it("backup", "verify", self.place, *self.master)
        release.set()
        second = until(self, lambda: follower.last("generation") > 1 and follower.last("generation"))
        self.set_day(8)
        self.busy_until(lambda: follower.last("generation") > second and int(self.s3.names()[0][:6]) == second)
        follower.stop()
        self.assert_whole(*self.master)
        during = self.events(*self.master, "--backup", str(second // 32 * 32 + 64))
        self.assertGreater(len(during), 20)
        self.assertEqual(during, all_events(self.client)[:len(during)])
        self.s3.call("DELETE", f"shop/{follower.parts[-1]['generation']:06}-full.backup")
        self.run_it("backup", self.place, *self.master, code=REFUSED, says="cannot be restored")

    def test_a_full_copy_that_a_sweep_overtakes_restores_as_the_cluster_is(self):
        self.do("bob", "Open")
        self.do(self.ann, "Deposit", amount=1, ref="a secret")
        self.take()
        self.set_day(2)
        arrived, release = self.hold(lambda request: request.method == "GET" and request.key >= "shop/000003")
        follower = self.follow("--keep", "5d")
        self.busy_until(arrived.is_set)
        self.do("bob", "Deposit", amount=1)
        self.advance(follower, 3)
        for words in (("delete", "account/bob", "--why", "a test"),
                      ("redact", "account/" + self.ann, "3", "--set", "ref=gone", "--why", "a test"),
                      ("sweep", "--now")):
            self.run_it(*words, says=".*")
        release.set()
        until(self, lambda: follower.last("generation") > 1)
        follower.stop()
        self.assertNotIn(b"a secret", unpacked(*self.download().glob("*-full.backup")))
        self.assert_whole()

    def test_a_full_copy_is_not_adopted_after_another_writer(self):
        follower = self.follow("--keep", "5d")
        arrived, release_copy = self.hold(lambda request: request.key.endswith("-full.backup"))
        self.set_day(2)
        self.busy_until(arrived.is_set)
        arrived, release = self.hold(lambda request: request.method == "PUT")
        self.busy_until(arrived.is_set)
        other = self.follow()
        self.advance(other, 40)
        self.busy_until(lambda: f"{other.parts[0]['backup']:06}.backup" not in self.s3.names())
        other.stop()
        single = self.take()["backup"]
        release.set()
        self.busy_until(lambda: follower.last() > single)
        release_copy.set()
        self.busy_until(lambda: follower.last("generation") > 1)
        self.assertGreater(follower.last("generation"), single)
        self.assertIn("cannot begin a set", follower.said())
        follower.stop()
        self.assert_whole()


if __name__ == "__main__":
    unittest.main()
