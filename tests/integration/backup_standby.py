#!/usr/bin/env python3
"""troupe restore --follow and troupe standby: what a standby holds, and what a promotion gives.

    python3 tests/integration/backup_standby.py        WEED=program runs them against SeaweedFS
"""
import os
import re
import secrets
import shutil
import subprocess
import tempfile
import threading
import unittest
import urllib.request
from pathlib import Path

import backup
from backup import all_events, wire
from backup_follow import Following
from cli import DONE, REFUSED, UNAVAILABLE, USAGE, run_troupe, run_trouped
from node import Node, let_the_clock_move, troupe, until
from s3_server import error
from single_sign_on import run_carts


class Standby(subprocess.Popen):
    def __init__(self, place, data, *flags, env=None):
        self.data, self.log = data, tempfile.NamedTemporaryFile(prefix="troupe-test-")
        super().__init__([troupe(), "restore", place, "--follow", "--data", data, *flags], stderr=self.log, env=env)

    def __exit__(self, *error):
        self.kill()
        self.log.close()
        super().__exit__(*error)

    def said(self):
        return Path(self.log.name).read_text()

    def status(self):
        assert self.poll() is None, self.said()
        return (run_troupe("standby", "status", self.data).lines or [{"state": "", "backup": 0, "error": ""}])[0]

    def has(self, number):
        status = self.status()
        return status["state"] == "following" and status["backup"] >= number and not status["sweeping"]


class Case(Following):
    def standby(self, *flags, name="standby"):
        standby = self.enterContext(Standby(self.place, f"{self.folder}/{name}", "--interval", "20ms", *flags,
                                            env={**os.environ, "AWS_MAX_ATTEMPTS": "1"}))
        until(self, lambda: standby.has(0))
        return standby

    def catch_up(self, standby, *flags):
        number = self.take(*flags)["backup"]
        until(self, lambda: standby.has(number))

    def promote(self, standby, *flags, says=""):
        """Without a message it must have used the standby's store, and must give what a restore gives."""
        promoted = self.run_it("standby", "promote", standby.data, "--json", *flags, says=says).answer
        self.assertEqual(promoted.pop("fromStandby", False), not says)
        self.assertEqual(os.listdir(standby.data), ["db"])
        restored = self.restore(*flags, *self.master)[1]
        for field in "position", "records", "causes", "deletedLater":
            self.assertEqual(promoted[field], restored[field], field)
        self.run_it("verify", standby.data, says="^")
        self.new = self.enterContext(Node(data=standby.data))
        return self.enterContext(wire.RetryingClient(self.new.url))

    def moment(self):
        let_the_clock_move()
        return "--at", str(all_events(self.client)[-1].time_ms)

    def plant(self):
        value = secrets.token_urlsafe(24)
        self.do(self.ann, "Deposit", amount=1, ref=value)
        return lambda standby: subprocess.run(["grep", "-rqse", value, standby.data]).returncode == 0

    def erase(self):
        self.run_it("erase", "account/" + self.ann, "--why", "test", says="^")


class Promotion(Case):
    def test_under_load_it_is_consistent_and_ends_the_backup(self):
        ids, stop = [f"b{n}" for n in range(12)], threading.Event()
        for id in ids:
            self.do(id, "Open")
            self.do(id, "Deposit", amount=100000)
        (load := threading.Thread(target=backup.Moments.load, args=(self, ids, 1, stop))).start()
        self.addCleanup(load.join)
        self.addCleanup(stop.set)
        for name, self.place in ("a", self.place), ("b", self.folder + "/shop"):
            follower = self.follow(*self.master)
            other = self.standby(*self.master, "--delay", "1h", name=name + "2")
            for number in 5, 40, 70:
                standby = self.standby(*self.master, name=name)
                until(self, lambda: standby.has(number))
                if number < 70:
                    standby.kill()
                    standby.wait()
            client = self.promote(standby)
            self.assertEqual([process.wait(60) for process in (standby, follower, other)], [DONE, USAGE, USAGE])
            self.assertIn("a standby was promoted", follower.said())
            self.run_it("backup", self.place, "--keep", "latest", *self.master, code=USAGE, says="was promoted")
            self.run_it("standby", "promote", other.data, code=USAGE, says="another standby")
            self.run_it("backup", "verify", self.place, *self.master)
            self.passed(client)
            transfers = [sorted(event.payload["transfer_id"] for event in all_events(client) if event.manifest == kind)
                         for kind in ("TransferDebited", "TransferCredited")]
            self.assertEqual(*transfers)

    def test_a_part_that_arrives_before_the_seal_is_included(self):
        self.take()
        standby = self.standby()
        self.meanwhile("000002.backup", self.take)
        self.assertEqual(all_events(self.promote(standby)), all_events(self.client))
        self.assertEqual(self.s3.names()[-1], "000003.backup")

    def test_timers_sagas_and_a_subscription_go_on_once(self):
        def items(client, id):
            return [event.payload["item"] for event in client.events("cart", id).events if event.manifest == "Added"]
        listed = Path(self.folder, "listed")
        worker = run_carts(self, {"TROUPE_URL": self.node.url}, listed)
        until(self, lambda: self.client.command("cart", "c", "Add", {"item": "tea"}).code == wire.OK)
        until(self, listed.exists)
        self.take()
        standby = self.standby()
        for name in "Order", "Remind":
            self.client.command("cart", "c", name, {"seconds": 2})
        until(self, lambda: "parcel-c 1" in listed.read_text())
        worker.terminate()
        worker.wait()
        self.catch_up(standby)
        self.catch_up(standby)
        client = self.promote(standby)
        self.node = self.new
        run_carts(self, {"TROUPE_URL": self.node.url}, listed)
        until(self, lambda: run_troupe("projection", "take-over", "listing", url=self.node.url).code == DONE)
        until(self, lambda: len(set(listed.read_text().splitlines())) == 4)
        self.assertEqual(sorted(listed.read_text().splitlines()), ["c 1", "c 3", "parcel-c 1", "parcel-c 2"])
        self.assertEqual((items(client, "c"), items(client, "parcel-c")), (["tea", "reminder"], ["box", "label"]))

    def test_a_delayed_standby_undoes_a_deletion(self):
        self.take()
        with self.standby() as standby:
            self.catch_up(standby)
        self.do(self.ann, "Deposit", amount=5)
        before, at = all_events(self.client), self.moment()
        self.run_it("delete", "account/" + self.ann, "--why", "a mistake", says="^")
        self.backup()
        self.run_it("backup", self.place, "--full")
        standby = self.standby("--delay", "1h")
        self.assertEqual(standby.status()["backup"], 2)
        self.assertEqual(all_events(self.promote(standby, *at)), before)

    def test_a_point_that_it_has_passed_comes_from_the_backup(self):
        before, at = all_events(self.client), self.moment()
        self.take()
        self.assertEqual(all_events(self.promote(self.standby(), *at, says="past the restore point")), before)

    def test_a_damaged_store_is_not_used(self):
        self.run_it("bench", "--entities", "8000", "--seconds", "100ms", says="^")
        self.take()
        with self.standby() as standby:
            standby.terminate()  # It saves its index, so that no start reads the records again.
            standby.wait()
        table = max(Path(standby.data).rglob("*.sst"), key=os.path.getsize)
        with table.open("r+b") as file:
            file.seek(os.path.getsize(table) // 2)
            file.write(b"rust")
        self.promote(standby, says="the whole backup")

    def test_it_keeps_what_it_has_applied_from_a_file_that_is_damaged_later(self):
        self.place = self.folder + "/shop"
        self.take()
        with self.standby() as standby:
            self.catch_up(standby)
        content = (file := Path(self.place, "000002.backup")).read_bytes()
        file.write_bytes(content[:520] + bytes([content[520] ^ 1]) + content[521:])
        self.catch_up(standby := self.standby())
        self.run_it("standby", "promote", standby.data, "--backup", "1", code=USAGE, says="has backup 3 already")

    def test_of_a_standby_and_its_copy_only_one_is_promoted(self):
        self.take()
        with self.standby() as standby:
            pass
        copy = shutil.copytree(standby.data, self.folder + "/copy")
        self.promote(standby)
        self.run_it("standby", "promote", copy, code=USAGE, says="another standby")

    def test_a_damaged_last_file_leaves_a_seal_that_shows_and_an_earlier_backup(self):
        self.place = self.folder + "/shop"
        self.take()
        before = all_events(self.client)
        self.standby().__exit__(None, None, None)
        self.take()
        content = (file := Path(self.place, "000002.backup")).read_bytes()
        file.write_bytes(content[:520] + bytes([content[520] ^ 1]) + content[521:])
        standby = self.standby("--delay", "1h")
        self.assertIn("is sealed", run_troupe("standby", "promote", standby.data).err)
        until(self, lambda: "is sealed" in standby.status()["error"])
        self.assertTrue(run_troupe("standby", "promote", standby.data, "--backup", "1", "--json").answer["fromStandby"])
        with Node(data=standby.data) as node, wire.RetryingClient(node.url) as client:
            self.assertEqual(all_events(client), before)

    def test_an_erasure_after_the_point_is_repeated(self):
        is_in = self.plant()
        self.take()
        with self.standby() as standby:
            self.do(self.ann, "Deposit", amount=5)
        at = self.moment()
        self.take()
        self.erase()
        self.take()
        self.promote(standby, *at, says="an erasure")
        self.assertFalse(is_in(standby))

    def test_a_failed_promotion_and_a_drill_leave_the_standby(self):
        self.take(*self.master)
        standby = self.standby(*self.master)
        self.run_it("standby", "promote", standby.data, "--at", "noon", code=USAGE, says="--at")
        self.s3.fault = lambda request: error(403, "AccessDenied") if request.method == "PUT" else None
        self.run_it("standby", "promote", standby.data, code=UNAVAILABLE, says="AccessDenied")
        self.assertEqual(self.events(place=standby.data), all_events(self.client))
        self.s3.fault = lambda request: None
        self.catch_up(standby, *self.master)
        self.assertIn("is a standby", run_trouped("--data", standby.data, "--rpc", "tcp://127.0.0.1:0").err)
        self.run_it("restore", self.place, "--data", standby.data, *self.master, code=USAGE, says="is a standby")
        self.run_it("restore", self.place, "--data", standby.data, *self.master, "--follow", code=UNAVAILABLE,
                    says="another")


class Applying(Case):
    def test_an_erasure_leaves_its_files(self):
        is_in = self.plant()
        self.take()
        standby = self.standby()
        self.assertTrue(is_in(standby))
        self.erase()
        self.catch_up(standby)
        self.assertFalse(is_in(standby))
        self.assertEqual(all_events(self.promote(standby)), all_events(self.client))

    def test_it_passes_expired_sets_with_their_erasures_and_a_new_key(self):
        is_in = self.plant()
        self.take()
        self.standby().__exit__(None, None, None)
        self.erase()
        self.take()
        self.run_it("sweep", "--now", says="^")
        self.take("--keep", "latest", *self.master)
        standby = self.standby(*self.master)
        self.assertFalse(is_in(standby))
        self.key.write_text(secrets.token_hex(32) + "\n" + self.key.read_text())
        self.catch_up(standby, *self.master)
        self.assertEqual(all_events(self.promote(standby)), all_events(self.client))

    def test_damage_shows_in_status_and_metrics_until_a_new_set(self):
        def metrics():
            url = re.search(r"http://[\d.:]+", standby.said())[0] + "/metrics"
            return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url).read().decode()

        def damage(request):
            if request.method == "GET" and request.key.endswith("000002.backup"):
                content = self.s3.call("GET", request.key)
                if request.headers["range"] == f"bytes=0-{len(content) - 1}":
                    return 200, {}, content[:520] + bytes([content[520] ^ 1]) + content[521:]
        self.take()
        standby = self.standby("--health", "127.0.0.1:0")
        self.s3.fault = damage
        self.take()
        until(self, lambda: "wrong checksum" in standby.status()["error"])
        self.run_it("standby", "status", standby.data, code=REFUSED)
        self.assertIn("troupe_standby_current 0\n", metrics())
        self.catch_up(standby, "--full")
        self.assertIn("troupe_standby_current 1\n", metrics())
        self.assertEqual(all_events(self.promote(standby)), all_events(self.client))

    def test_a_backup_that_began_again_is_refused(self):
        self.place = self.folder + "/shop"
        self.take()
        with self.standby() as standby:
            pass
        shutil.rmtree(self.place)
        self.take()
        self.run_it("restore", self.place, "--data", standby.data, "--follow", code=USAGE, says="does not continue")
        self.run_it("standby", "promote", standby.data, code=USAGE, says="does not continue")

    def test_another_history_of_the_cluster_is_refused_after_its_files_have_expired(self):
        self.place = self.folder + "/shop"
        self.node.terminate()
        snapshot = shutil.copytree(self.node.data, self.folder + "/snapshot")
        self.node.start()
        self.take()
        with self.standby() as standby:
            shutil.rmtree(self.place)
        self.node = self.enterContext(Node(data=snapshot))
        self.client = self.enterContext(wire.RetryingClient(self.node.url))
        for _ in range(2):
            self.take("--keep", "latest")
        self.run_it("restore", self.place, "--data", standby.data, "--follow", code=USAGE, says="they differ")
        self.run_it("standby", "promote", standby.data, code=USAGE, says="they differ")


if __name__ == "__main__":
    unittest.main()
