#!/usr/bin/env python3
"""troupe backup and troupe restore: what comes back, of which moment, and what is refused.

    python3 tests/integration/backup.py        MOMENTS=50 restores so many random ones; SEED=n
"""
import collections
import fcntl
import json
import os
import random
import shutil
import ssl
import struct
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from typing import Any

from cli import DONE, REFUSED, UNAVAILABLE, USAGE, Result, run_troupe
from cluster import ClusterTest
from node import ROOT, Node, let_the_clock_move, troupe, trouped, until
from safe import TRAIL, SafeNode
from work_module import BARE, BUILT, Worker

sys.path.insert(0, os.path.join(ROOT, "tests", "client"))
import troupe_client as wire  # noqa: E402

SHARDS = 4
SMALL = ["--shards", str(SHARDS)]
VIEWS = ["--roles", "write,view"]


def tearDownModule() -> None:
    BUILT.cleanup()


def offsets(position: str) -> list[int]:
    return [int(part.split("-")[0] or "0", 16) for part in position.split(".")[1:]]


def position(ends: list[int]) -> str:
    return "f1." + ".".join(f"{end:x}" if end else "" for end in ends)


def all_events(client: Any) -> list[Any]:
    events: list[Any] = []
    page = client.feed()
    while page.events or page.more:
        events += page.events
        page = client.feed(page.position)
    return sorted(events, key=lambda event: (event.shard, event.offset, event.seq))


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        self.place = os.path.join(self.folder, "shop")

    def open(self, *args: str) -> None:
        self.node = self.enterContext(Node(args=list(args or SMALL)))
        self.client = self.enterContext(wire.RetryingClient(self.node.url))

    def run_it(self, *words: str, code: int = DONE, says: str = "") -> Result:
        result = run_troupe(*words, url=self.node.url)
        self.assertEqual(result.code, code, result.out + result.err)
        self.assertRegex(result.err, says or r"\A\Z")
        return result

    def do(self, id: str, name: str, depends_on: str = "", **fields: Any) -> Any:
        answer = self.client.command("account", id, name, fields, depends_on=depends_on)
        self.assertEqual(answer.code, wire.OK, answer)
        return answer

    def accounts(self, count: int) -> list[str]:
        """Open, with 1,000 each, and all in different shards as far as there are such."""
        found: dict[int, str] = {}
        for id in (f"a{n}" for n in range(999)):
            if len(found) == count:
                break
            shard = self.client.query("account", id, "Balance").shard
            if shard not in found or count > SHARDS:
                found[len(found) if count > SHARDS else shard] = id
                self.do(id, "Open")
                self.do(id, "Deposit", amount=1000)
        return list(found.values())

    def backup(self, place: str = "") -> Any:
        return self.run_it("backup", place or self.place, "--json").answer

    def restore(self, *flags: str, place: str = "") -> tuple[str, Any]:
        data = tempfile.mkdtemp(dir=self.folder)
        return data, self.run_it("restore", place or self.place, "--data", data, "--json", *flags).answer

    def restored(self, *flags: str) -> tuple[Any, Any]:
        data, said = self.restore(*flags)
        node = self.enterContext(Node(data=data))
        return self.enterContext(wire.RetryingClient(node.url)), said

    def balance(self, client: Any, id: str) -> int:
        return int(client.query("account", id, "Balance").payload["balance"])

    def passed(self, client: Any) -> None:
        """The process manager has saved that it is past all transfers. Other events do not make it save."""
        last = {event.shard: event.offset for event in all_events(client) if event.manifest == "TransferDebited"}

        def past() -> bool:
            answer = client.query("process", "transfers", "Offsets")
            saved = answer.payload["offsets"] + [0] * SHARDS if answer.code == wire.OK else [0] * SHARDS
            return all(saved[shard] >= offset for shard, offset in last.items())
        until(self, past)


class Moments(Case):
    def load(self, ids: list[str], seed: int, stop: threading.Event) -> None:
        dice = random.Random(seed)
        with wire.RetryingClient(self.node.url) as client:
            while not stop.is_set():
                client.send_batch([wire.command("account", dice.choice(ids), *dice.choice([
                    ("Deposit", {"amount": dice.randint(1, 99)}), ("WithdrawAtm", {"amount": dice.randint(1, 99)}),
                    ("Transfer", {"to": dice.choice(ids), "amount": dice.randint(1, 99)})])) for _ in range(3)])

    def expected(self, events: list[Any]) -> dict[str, int]:
        """The balances when the transfers that are under way have arrived."""
        balances = {event.id: event.payload.get("balance", 0) for event in events}
        arrived = {event.payload["transfer_id"] for event in events if event.manifest == "TransferCredited"}
        for event in events:
            if event.manifest == "TransferDebited" and event.payload["transfer_id"] not in arrived:
                balances[event.payload["to"]] += event.payload["amount"]
        return balances

    def check(self, seen: list[Any], flags: tuple[str, ...], wanted: list[Any]) -> None:
        data, said = self.restore(*flags)
        ends = offsets(said["position"])
        kept = [event for event in seen if event.offset <= ends[event.shard]]
        causes = {event.depends_on for event in kept} - {""}
        self.assertLessEqual(causes, {f"{event.shard}:{event.offset}" for event in kept})
        if said["causes"] == 0:
            self.assertEqual(kept, wanted, flags)
        else:
            self.assertLessEqual({(e.shard, e.offset) for e in wanted}, {(e.shard, e.offset) for e in kept})
        balances = self.expected(kept)
        with Node(data=data, args=VIEWS) as node, wire.RetryingClient(node.url) as client:
            def count(manifest: str, events: list[Any]) -> int:
                return sum(event.manifest == manifest for event in events)
            until(self, lambda: count("TransferCredited", all_events(client)) >= count("TransferDebited", kept))
            now, end = all_events(client), client.feed("end").position
            self.assertEqual([event for event in now if event.offset <= ends[event.shard]], kept, flags)
            self.assertEqual({id: self.balance(client, id) for id in balances}, balances, flags)
            rows = client.view("account_list", "accounts", position=end)
            self.assertEqual({row["id"]: row["balance"] for row in rows}, balances, flags)
            totals, = client.view("bank_totals", "totals", position=end)
            self.assertEqual((totals["total"], totals["in_flight"], totals["events"]),
                             (sum(balances.values()), 0, len(now)), flags)

    def test_a_random_moment_is_what_a_reader_has_recorded_of_it(self) -> None:
        seed = int(os.environ.get("SEED", random.randrange(1 << 30)))
        print("SEED", seed, file=sys.stderr)
        self.open()
        ids, dice, stop = self.accounts(12), random.Random(seed), threading.Event()
        page = self.client.feed()
        seen, positions, first_ms = list(page.events), [], self.backup()["timeMs"]
        loads = [threading.Thread(target=self.load, args=(ids, seed + n, stop)) for n in range(3)]
        for thread in loads:
            thread.start()
        try:
            for round in range(1, 5):
                while len(seen) < round * 600:
                    page = self.client.feed(page.position, wait_ms=5000, limit=20)
                    seen += page.events
                    positions.append((page.position, len(seen)))
                last_ms = self.backup()["timeMs"]
        finally:
            stop.set()
            for thread in loads:
                thread.join()
        self.backup()  # What was accepted just before the last one may not have been committed then.
        everything = all_events(self.client)
        for n in range(int(os.environ.get("MOMENTS", 6))):
            if n % 2 == 0:
                at_ms = dice.randint(first_ms, last_ms)
                in_berlin = time.gmtime(at_ms // 1000 + 3600)
                at = time.strftime("%Y-%m-%d %H:%M:%S", in_berlin) + f".{at_ms % 1000:03}+01:00"
                wanted = [event for event in everything if event.time_ms <= at_ms]
            else:
                at, count = dice.choice(positions)
                wanted = sorted(seen[:count], key=lambda event: (event.shard, event.offset, event.seq))
            self.check(everything, ("--at", at), wanted)

    def test_just_before_a_command(self) -> None:
        self.open()
        ann, bob = self.accounts(2)
        self.do(bob, "Deposit", amount=1)
        last = self.client.events("account", ann).events[-1]
        self.node.restart()  # A leader's own record comes between, and has no time.
        self.do(ann, "Transfer", to=bob, amount=900)
        until(self, lambda: self.balance(self.client, bob) == 1901)
        self.backup()
        client, _ = self.restored("--at", f"\u00a0{last.shard}:{last.offset} ")
        self.assertEqual((self.balance(client, ann), self.balance(client, bob)), (1000, 1001))

    def test_what_is_no_moment_of_it(self) -> None:
        self.open()
        self.accounts(1)
        made = self.backup()
        for at, says in ((str(made["timeMs"] + 1), "is after backup 1, which was taken at 20"),
                         ("0:999", "0:999 is after backup 1"),
                         ("f1.1.1.1.1.1", "position with 4 shards, found \"f1.1.1.1.1.1\""),
                         ("9:1", "found \"9:1\""),
                         ("2026-11-29 12:00", "with its zone"), ("17", "a sequence number, which needs --only"),
                         ("f2.1-123456...", "a different history .* 0:1"), ("", "found \"\"")):
            data = self.folder + "/none"
            self.run_it("restore", self.place, "--data", data, "--at", at, code=USAGE, says=says)
            self.assertFalse(os.path.exists(data) and os.listdir(data), at)
        self.run_it("restore", self.place, "--data", data, "--backup", "2", code=USAGE, says="backups 1 to 1, found 2")
        self.run_it("restore", self.place, code=USAGE, says="needs --data DIR")
        self.run_it("restore", self.place, "--data", self.node.data, code=USAGE, says="never replaces")
        self.run_it("restore", self.node.data, "--data", data, code=USAGE, says="has no backup")
        client, _ = self.restored("--at", position([0] * SHARDS))
        self.assertEqual(all_events(client), [])
        self.assertEqual(client.command("account", "new", "Open").code, wire.OK)

    def test_a_time_before_the_first_event_is_refused(self) -> None:
        self.open()
        self.accounts(3)
        self.backup()
        first_ms, data = min(event.time_ms for event in all_events(self.client)), self.folder + "/none"
        for at in "2001-01-01T00:00:00Z", str(first_ms - 1):
            self.run_it("restore", self.place, "--data", data, "--at", at, code=USAGE,
                        says="is before the first event, which is from 20")
            self.assertFalse(os.path.exists(data))
        self.restore("--at", str(first_ms))


class Causes(Case):
    def test_an_effect_brings_what_it_rests_on_and_a_wrong_cause_loses_nothing(self) -> None:
        self.open()
        ids = self.accounts(3)
        before = offsets(self.client.feed("end").position)
        first = self.do(ids[2], "Deposit", amount=1)
        second = self.do(ids[1], "Deposit", f"{first.shard}:{first.offset}", amount=2)
        self.do(ids[0], "Deposit", f"{first.shard}:999999", amount=4)
        third = self.do(ids[0], "Deposit", f"{second.shard}:{second.offset}", amount=8)
        self.do(ids[2], "Deposit", amount=16)
        self.backup()
        before[third.shard] = third.offset
        client, said = self.restored("--at", position(before))
        self.assertEqual(([self.balance(client, id) for id in ids], said["causes"]), ([1012, 1002, 1001], 2))

    def test_an_order_that_is_left_out_is_given_again_and_no_other(self) -> None:
        self.open()
        ann, bob = self.accounts(2)
        self.do(ann, "Transfer", to=bob, amount=1)
        until(self, lambda: self.balance(self.client, bob) == 1001)
        ends = offsets(self.client.feed("end").position)
        debit = self.do(ann, "Transfer", to=bob, amount=10)
        until(self, lambda: self.balance(self.client, bob) == 1011)
        self.passed(self.client)
        self.backup()
        ends[debit.shard] = debit.offset
        client, _ = self.restored("--at", position(ends))
        until(self, lambda: self.balance(client, bob) != 1001)
        self.passed(client)
        self.assertEqual((self.balance(client, ann), self.balance(client, bob)), (989, 1011))

    def test_a_process_manager_is_set_back_though_nothing_shows_that_the_shard_of_its_order_is_short(self) -> None:
        self.open()
        ann, bob = self.accounts(2)
        cause = self.do(ann, "Deposit", amount=1)
        ends = offsets(self.client.feed("end").position)
        key = 0xd3e4d42e  # of the name "mine": ac_process_key
        id = struct.pack(">IQHH", key, cause.shard << 48 | cause.offset, 0, 0)
        self.client.command("account", bob, "Deposit", {"amount": 1}, id, depends_on=f"{cause.shard}:{cause.offset}")
        for name in ("mine", "other"):
            self.client.command("process", name, "Reach", {"shards": [cause.shard], "offsets": [cause.offset]})
        self.backup()
        for flags, back in ((("--at", position(ends)), 1), ((), 0)):
            client, _ = self.restored(*flags)
            places = [client.query("process", name, "Offsets").payload["offsets"] for name in ("mine", "other")]
            self.assertEqual([place[cause.shard] for place in places], [cause.offset - back, cause.offset])

    def test_money_that_came_back_does_not_arrive_after_all(self) -> None:
        """Nothing names the refusal that the way back rests on."""
        self.open()
        ann, = self.accounts(1)
        home = self.client.query("account", ann, "Balance").shard
        late = next(id for id in map(str, range(99)) if self.client.query("account", id, "Balance").shard != home)
        ends = offsets(self.client.feed("end").position)
        self.do(ann, "Transfer", to=late, amount=10)
        until(self, lambda: self.balance(self.client, ann) == 1000)
        opened = self.do(late, "Open")
        self.backup()
        ends[home] += 2
        said = self.restore("--at", position(ends))[1]
        self.assertEqual((offsets(said["position"])[opened.shard], said["causes"]), (opened.offset - 1, 1))


class Files(Case):
    def three(self, place: str) -> list[Any]:
        ann, = self.accounts(1)
        made = []
        for count in (300, 0, 2):
            for _ in range(count):
                self.do(ann, "Deposit", amount=1)
            made.append(self.backup(place))
        return made

    def test_the_next_one_has_only_what_is_new(self) -> None:
        for name in ("shop", "shop.backup"):
            self.open()
            place = os.path.join(self.folder, name)
            made = self.three(place)
            self.assertEqual(os.path.isfile(place), "." in name)
            self.assertEqual(self.run_it("backup", "list", place, "--json").lines, made)
            grown = [sum(offsets(b["position"])) - sum(offsets(a["position"])) for a, b in zip(made, made[1:])]
            self.assertEqual(grown, [0, 2])
            self.assertGreater(made[0]["records"], 302)
            self.assertLess(made[2]["records"], 30)  # with those of the cluster's own log
            self.assertEqual(self.run_it("backup", "verify", place, "--json").answer,
                             {"ok": True, "backups": 3, "records": sum(one["records"] for one in made)})
            self.assertEqual(os.stat(made[0]["file"]).st_mode & 0o777, 0o600)
            for number in (1, 3):
                data, said = self.restore("--backup", str(number), place=place)
                self.assertEqual(said["position"], made[number - 1]["position"])
            self.assertTrue(self.run_it("verify", data, says=".*").answer["ok"])

    def test_a_flipped_bit_is_refused_by_name(self) -> None:
        """tests/unit/persistence/backup flips every byte."""
        self.open()
        made = self.three(self.place)
        with open(made[2]["file"], "r+b") as file:
            file.seek(520)
            byte = file.read(1)[0]
            file.seek(520)
            file.write(bytes([byte ^ 4]))
        named = r"shop/000003.backup: backup 3 is damaged: the block at byte 512 \(shard \d, offsets"
        self.run_it("backup", "verify", self.place, code=REFUSED, says=named + "(?s:.*)--backup 2")
        self.run_it("restore", self.place, "--data", self.folder + "/new", code=REFUSED, says=named)
        self.assertEqual(os.listdir(self.folder + "/new"), [])
        self.run_it("restore", self.place, "--data", self.folder + "/new", "--backup", "2",
                    says="erasures and redactions may be undone by this restore.*" + named)
        self.run_it("backup", "list", made[1]["file"], code=USAGE, says="only what was new in backup 2")
        os.remove(made[1]["file"])
        self.run_it("backup", self.place, code=REFUSED, says="000002.backup is missing")

    def test_with_moved_a_run_needs_only_the_newest_file(self) -> None:
        self.open()
        ann, _, _ = self.accounts(3)
        away = os.path.join(self.folder, "away")
        os.mkdir(away)
        self.run_it("backup", away, "--moved", code=USAGE, says="has no backup file")
        newest = self.backup()["file"]
        for number in 2, 3, 4:
            self.do(ann, "Deposit", amount=1)
            if number > 2:
                self.run_it("backup", self.place, code=REFUSED, says="000001.backup is missing.*--moved")
            made = self.run_it("backup", self.place, "--moved", "--json").answer
            self.assertEqual(made["backup"], number)
            shutil.move(newest, away)
            newest = made["file"]
        self.run_it("backup", "verify", self.place, code=REFUSED, says="000001.backup is missing")
        shutil.copy(newest, away)
        client = self.enterContext(wire.RetryingClient(self.enterContext(Node(data=self.restore(place=away)[0])).url))
        self.assertEqual(all_events(client), all_events(self.client))
        self.open()
        self.run_it("backup", self.place, "--moved", code=USAGE, says="belongs to cluster")

    def test_a_word_for_another_place_creates_nothing(self) -> None:
        """tests/unit/cmd/test_path.c has all forms; here are all options."""
        self.open()
        self.backup()
        here = os.path.join(self.folder, "here")
        os.mkdir(here)

        def run(*words: str) -> "subprocess.CompletedProcess[str]":
            return subprocess.run(words, cwd=here, env=dict(os.environ, TROUPE_URL=self.node.url), text=True,
                                  capture_output=True, timeout=60)
        self.assertIn("rclone", run(troupe(), "backup", "gs://bucket/shop").stderr)
        for word in "gs://bucket/shop", "ann@host:shop", "~ann", "$HOME":
            for words in ([troupe(), "backup", word], [troupe(), "backup", "verify", word],
                          [troupe(), "restore", word, "--data", "new"],
                          [troupe(), "restore", self.place, "--data", word],
                          [troupe(), "cluster", "up", "1", "--dir", word],
                          [troupe(), "queue", "--listen", "ipc://queue", "--state", word],
                          [trouped(), "--print-config", "--data", word],
                          [trouped(), "--print-config", "--view", "sqlite:" + word]):
                done = run(*words)
                self.assertEqual((done.returncode, os.listdir(here)), (USAGE, []), words)
                self.assertIn(word, done.stderr)
        here = os.path.realpath(here)
        done = run(troupe(), "backup", "bakups/shop")
        self.assertIn(f" {here}/bakups/shop/000001.backup", done.stdout)
        self.assertIn(f"{here}/bakups does not exist, and is created", done.stderr)
        self.assertIn(f"{here}/new has ", run(troupe(), "restore", "bakups/shop", "--data", "./new").stdout)

    def test_one_of_format_1_is_restored(self) -> None:
        """The file is never written again."""
        self.open()
        self.place = os.path.join(ROOT, "tests", "fixtures", "backups", "format-1.backup")
        client, _ = self.restored("--backup", "1")
        self.assertEqual(self.balance(client, "alice"), 500)
        client, _ = self.restored()
        self.assertEqual((self.balance(client, "alice"), self.balance(client, "bob")), (300, 200))

    def test_an_encrypted_second_generation_of_format_2_is_restored(self) -> None:
        """The files are never written again."""
        self.open()
        fixture = os.path.join(ROOT, "tests", "fixtures", "backups", "format-2")
        self.place, keys = fixture + "/shop", ("--keys", fixture + "/keys")
        self.assertEqual(self.run_it("backup", "verify", self.place, *keys, "--json").answer["backups"], 3)
        self.assertEqual(self.balance(self.restored(*keys, "--backup", "2")[0], "alice"), 500)
        self.assertEqual(self.balance(self.restored(*keys)[0], "alice"), 507)

    def test_a_full_copy_and_a_merged_file_of_format_3_are_restored(self) -> None:
        """The files are never written again."""
        self.open()
        fixture = os.path.join(ROOT, "tests", "fixtures", "backups", "format-3")
        self.place = fixture + "/shop"
        self.assertEqual(self.balance(self.restored("--master-key", fixture + "/master.key")[0], "alice"), 507)

    @unittest.skipUnless(os.geteuid() == 0, "only root writes into the folders of others")
    def test_root_is_told_whose_data_it_has_made(self) -> None:
        self.open()
        self.backup()
        os.chown(self.folder, 1234, 5678)
        self.run_it("restore", self.place, "--data", self.folder + "/new", says="chown -R 1234:5678 '.*/new'")

    def test_what_is_not_its_own_is_left_alone(self) -> None:
        self.open()
        ann, = self.accounts(1)
        with open(self.folder + "/notes.txt", "w") as file:
            file.write("mine")
        self.run_it("backup", file.name, code=USAGE, says="notes.txt: the file does not begin with the header")
        self.assertEqual(os.path.getsize(file.name), 4)
        self.run_it("backup", code=USAGE, says="backup needs BACKUP")
        self.run_it("backup", self.place, "--url", "ipc://" + self.folder + "/none", "--timeout", "0.1",
                    code=UNAVAILABLE, says="no node answered")
        self.assertFalse(os.path.exists(self.place))

        self.node.terminate()
        shutil.copytree(self.node.data, self.folder + "/copy")
        self.node.start()
        self.do(ann, "Deposit", amount=1)
        self.backup()
        with open(self.place + "/lock") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            self.run_it("backup", self.place, code=UNAVAILABLE, says="another troupe backup is writing")
        self.node = self.enterContext(Node(data=self.folder + "/copy"))
        self.client = self.enterContext(wire.RetryingClient(self.node.url))
        for _ in range(2):  # first it is shorter, then as long
            self.run_it("backup", self.place, code=USAGE, says="has a different history")
            self.do(ann, "Deposit", amount=1)
        self.open()
        self.run_it("backup", self.place, code=USAGE, says="belongs to cluster .* a new directory")
        self.assertEqual(sorted(os.listdir(self.place)), ["000001.backup", "lock"])


class AnotherFuture(Case):
    def test_who_knows_the_old_one_notices(self) -> None:
        self.open(*SMALL, *VIEWS)
        ann, = self.accounts(1)

        def marked() -> str:
            return self.run_it("feed", says="go on with").err.split()[-1]
        shared, old = marked(), self.client.status()["cluster"]
        self.backup()
        lost = self.do(ann, "Deposit", amount=5)
        self.client.view("bank_totals", "totals", position=f"{lost.shard}:{lost.offset}")
        beyond, state = marked(), self.folder + "/sender"
        queue = ["queue", "--listen", "ipc://" + self.folder + "/push", "--from", "begin", "--state", state]
        with subprocess.Popen([troupe(), *queue, "--url", self.node.url], stdout=subprocess.DEVNULL,
                              stderr=subprocess.DEVNULL) as sender:
            try:
                until(self, lambda: os.path.exists(state) and beyond in open_text(state))
            finally:
                sender.terminate()
        self.node.terminate()

        data, said = self.restore()
        with Node(data=data) as node, wire.RetryingClient(node.url) as client:
            self.assertEqual(client.status()["cluster"], said["cluster"])
            self.assertNotEqual(said["cluster"], old)
            for _ in range(5):
                last = client.command("account", ann, "Deposit", {"amount": 100})
        shutil.copytree(self.node.data + "/views", data + "/views", dirs_exist_ok=True)
        self.node = self.enterContext(Node(data=data, args=VIEWS))
        with wire.RetryingClient(self.node.url) as client:
            totals, = client.view("bank_totals", "totals", position=f"{last.shard}:{last.offset}")
        self.assertEqual((totals["total"], totals["events"]), (1500, 7))
        self.assertEqual(len(self.run_it("feed", "--from", shared, says="go on with").lines), 5)
        self.run_it("feed", "--from", beyond, code=USAGE, says="gone")
        self.run_it(*queue, code=USAGE, says="history|past")

    def test_tokens_and_the_trail_are_the_newest_and_a_right_of_its_own_is_enough(self) -> None:
        node = self.enterContext(SafeNode(args=SMALL))
        nightly, admin, fired = node.token("nightly", "backup"), node.token("admin", "admin"), node.token("x", "write")

        def run_as(token: str, *words: str) -> "subprocess.CompletedProcess[str]":
            return subprocess.run([troupe(), *words], env=node.environment(token), capture_output=True, text=True)
        with node.client(fired) as client:
            self.assertEqual(client.command("account", "ann", "Open").code, wire.OK)
        moment = json.loads(run_as(nightly, "backup", self.place, "--json").stdout)["timeMs"]
        self.assertIn('"backup"', run_as(fired, "backup", self.place).stderr)
        copy = ("restore", self.place, "--only", "account/ann", "--as", "account/twin")
        self.assertIn('"admin"', run_as(fired, *copy).stderr)
        self.assertEqual(run_as(admin, *copy).returncode, DONE)
        node.revoke("x")
        with node.client(admin) as client:
            self.assertEqual(client.events("account", "twin").events[0].by, "copy:admin")
            until(self, lambda: all(word in str(client.events(*TRAIL)) for word in ("$log/meta", "$Copy", "Revoke")))
        self.assertEqual(run_as(nightly, "backup", self.place).returncode, DONE)

        self.node = node
        again = self.enterContext(SafeNode(data=self.restore("--at", str(moment))[0]))
        with again.client(admin) as client:
            self.assertEqual([(e.id, e.by) for e in all_events(client)], [("ann", "x")])
            self.assertIn("Revoke", str(client.events(*TRAIL)))
        with again.client(fired) as client:
            self.assertEqual(client.command("account", "bob", "Open").code, wire.UNAUTHENTICATED)

    def test_clients_keep_their_ca_only_if_the_old_authority_is_put_back(self) -> None:
        old = self.node = self.enterContext(SafeNode(args=SMALL))
        token = old.token("admin", "admin")
        subprocess.run([troupe(), "backup", self.place], env=old.environment(token), check=True, capture_output=True)

        def ask_with_old_ca(data: str) -> int:
            with SafeNode(data=data) as node, wire.TroupeClient(node.host, node.port, token=token, ca=old.ca) as client:
                until(self, lambda: client.command("account", "ann", "Open").code == wire.OK)
                return int(client.query("account", "ann", "Balance").code)
        self.assertRaises(ssl.SSLCertVerificationError, ask_with_old_ca, self.restore()[0])
        data, _ = self.restore()
        subprocess.run(["install", "-D", "-m", "600", old.data + "/tls/authority.pem", data + "/tls/authority.pem"],
                       check=True)
        self.assertEqual(ask_with_old_ca(data), wire.OK)

    def test_new_command_ids_are_soon_not_looked_up_on_disk_and_old_ones_are_known(self) -> None:
        self.open(*SMALL)
        ids = self.accounts(SHARDS)
        old = wire.command("account", ids[0], "Deposit", {"amount": 1}, command_id="old")
        self.client.send_batch([old])
        self.backup()
        client, _ = self.restored()

        def counted() -> list[int]:
            workers = client.status()["workers"]
            return [sum(worker[name] for worker in workers) for name in ("commands", "idLookups")]

        def without_lookups() -> bool:
            commands, lookups = counted()
            answers = client.send_batch([wire.command("account", id, "Deposit", {"amount": 1}) for id in ids])
            self.assertEqual({answer.code for answer in answers}, {wire.OK})
            return counted() == [commands + len(ids), lookups]
        until(self, without_lookups)
        lookups = counted()[1]
        self.assertTrue(client.send_batch([old])[0].repeated)
        self.assertGreater(counted()[1], lookups)

    def test_a_program_that_cannot_read_its_events_says_so(self) -> None:
        self.open()
        self.accounts(1)
        self.backup()
        with Node(data=self.restore()[0], args=["--examples", "no"]) as node:
            until(self, lambda: "events of aggregate account may be stored here" in node.log())


def open_text(path: str) -> str:
    with open(path, errors="replace") as file:
        return file.read()


class OneEntity(Case):
    def history(self, type: str, id: str) -> list[Any]:
        events: list[Any] = []
        while page := self.client.events(type, id, from_seq=len(events) + 1).events:
            events += [(e.seq, e.manifest, e.version, e.payload, e.time_ms, e.tags) for e in page]
        return events

    def copy(self, only: str, to: str, *flags: str, **expected: Any) -> Result:
        return self.run_it("restore", self.place, "--only", only, "--as", to, "--json", *flags, **expected)

    def test_a_copy_has_the_history_and_orders_nothing_again(self) -> None:
        self.open()
        ann, bob = self.accounts(2)
        self.do(ann, "Transfer", to=bob, amount=300)
        until(self, lambda: self.balance(self.client, bob) == 1300)
        let_the_clock_move()
        let_the_clock_move()  # A node reads it once a millisecond.
        self.client.send_batch([wire.command("account", ann, "Deposit", {"amount": 1}) for _ in range(300)])
        self.backup()
        history = self.history("account", ann)
        self.assertEqual(self.copy(f"account/{ann}", "account/twin", "--at", str(history[2][4])).answer["seq"], 3)
        self.assertEqual(self.history("account", "twin"), history[:3])
        for _ in range(2):  # It goes on where it was, and then nothing is left to do.
            self.assertEqual(self.copy(f"account/{ann}", "account/twin").answer["seq"], 303)
            self.assertEqual(self.history("account", "twin"), history)
        self.assertEqual(self.do("twin", "Deposit", amount=5).payload["balance"], 1005)
        self.passed(self.client)
        self.assertEqual(self.balance(self.client, bob), 1300)

        self.copy(f"account/{ann}", f"account/{bob}", code=REFUSED, says="has 3 events, and from event 1 on")
        self.assertEqual(len(self.history("account", bob)), 3)
        self.copy(f"account/{ann}", "note/x", code=USAGE, says="of the same type")
        self.copy("account/nobody", "account/x", code=USAGE, says="account/nobody has 0 events")
        self.copy(f"account/{ann}", "account/x", "--at", "304", code=USAGE, says="has 303 events")
        self.assertEqual(self.history("account", "x"), [])

    def test_what_the_aggregate_cannot_take_is_not_written(self) -> None:
        self.open()

        def record(manifest: str, seq: int = 1) -> bytes:
            return bytes(wire.number(2, 1) + wire.chunk(4, b"account|old") + wire.number(5, seq) + wire.chunk(
                7, wire.chunk(1, manifest.encode()) + wire.number(2, 1)))
        for payload, says in ((record("Unheard"), "Unheard"), (record("MoneyDeposited"), "contradicts"),
                              (record("AccountOpened", 2), "next events"), (b"\xff", "not a record")):
            answer = self.client.command("account", "new", "$Copy", payload, json=False)
            self.assertEqual(answer.code, wire.BAD_REQUEST)
            self.assertIn(says, answer.error)
        self.assertEqual(self.do("new", "Open").seq, 1)

    def test_of_an_aggregate_in_a_worker(self) -> None:
        self.open(*BARE)
        Worker(self, self.node.url)
        large = "QUFB" * 50_000
        for fields in ({"to": "heard"}, {"times": 150}, {"raw": large, "times": 3}, {}):
            self.assertEqual(self.client.command("rough", "a", "Do", fields).code, wire.OK)
        until(self, lambda: self.history("rough", "heard"))
        self.backup()
        self.copy("rough/a", "rough/b", "--at", "1")
        self.assertEqual(self.client.query("rough", "b", "Count").payload["count"], 1)
        self.copy("rough/a", "rough/b")
        self.assertEqual(self.history("rough", "b"), self.history("rough", "a"))
        self.assertEqual(*(self.client.query("rough", id, "Count").payload for id in "ab"))
        self.copy("rough/a", "rough/heard", code=REFUSED, says="has 1 events")  # as many as the first command had
        self.client.command("rough", "b", "Do", {"to": "after"})
        until(self, lambda: self.history("rough", "after"))  # The events of an entity are seen to in order.
        self.assertEqual(len(self.history("rough", "heard")), 1)


class Clusters(ClusterTest):
    def test_a_node_that_lacks_shards_backs_up_all_and_a_smaller_cluster_has_them(self) -> None:
        nodes = self.start(4)
        place = self.directory + "/shop.backup"
        with wire.RetryingClient(self.url) as client:
            client.send_batch([wire.command("account", str(n), "Open") for n in range(200)])
            self.call("backup", place, url=nodes[3].url)
            nodes[0].kill9()
            client.send_batch([wire.command("account", str(n), "Deposit", {"amount": n + 1}) for n in range(200)])
            self.call("backup", place, url=nodes[3].url)
            events = all_events(client)
        self.assertEqual(collections.Counter(event.seq for event in events), {1: 200, 2: 200})
        for node in nodes:
            node.kill9()
        self.nodes = []
        self.call("restore", place, "--data", self.directory + "/r1")
        for name in ("r1", "r2"):
            self.add(name)
        self.wait_even(2)
        self.check()
        with wire.RetryingClient(self.nodes[1].url) as client:
            self.assertEqual(all_events(client), events)
            repeat = client.command("account", events[0].id, "Open", command_id=events[0].command_id)
        self.assertEqual((repeat.code, repeat.repeated), (wire.OK, True))


if __name__ == "__main__":
    unittest.main()
