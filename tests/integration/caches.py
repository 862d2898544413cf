#!/usr/bin/env python3
"""The cache files of states and of command ids: they are used, and they never give a wrong result."""
import os
import pathlib
import shutil
import sys
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]
import troupe_client as wire  # noqa: E402
from cli import run_troupe  # noqa: E402
from node import Node, until  # noqa: E402
from troupe_worker import Worker  # noqa: E402
from workers import Flexible  # noqa: E402

IDS = ["a%d" % i for i in range(100)]


class OneShard(unittest.TestCase):
    memory = "1K"

    def setUp(self):
        self.node = self.enterContext(Node(args=["--shards", "1", "--memory", self.memory, "--check-states", "no"]))
        self.client = self.enterContext(wire.RetryingClient(self.node.url))
        self.data = pathlib.Path(self.node.data)
        self.balance = 0
        self.client.send_batch([wire.command("account", id, "Open") for id in IDS])

    def total(self, field):
        return sum(thread[field] for thread in self.client.status()["workers"])

    def troupe(self, *words):
        done = run_troupe(*words, url=self.node.url)
        self.assertEqual(done.code, 0, done.err)

    def deposit(self, amount=1, command_id=None):
        self.balance += amount
        answers = self.client.send_batch(
            [wire.command("account", id, "Deposit", {"amount": amount}, command_id) for id in IDS])
        self.assertEqual([answer.payload for answer in answers], [{"balance": self.balance}] * len(IDS))

    def stopped(self, change):
        self.assertEqual(self.node.terminate(), 0)
        change()
        self.node.start()


class States(OneShard):
    def setUp(self):
        super().setUp()
        self.file = self.data / "tmp/cache-states-0"
        until(self, lambda: self.deposit() or self.total("cachedLoads") > 50)

    def test_the_states_outlive_a_restart(self):
        until(self, lambda: self.total("stateCacheBytes") > 0)
        self.node.restart()
        until(self, lambda: self.total("cachedStates") > 0)
        self.deposit()
        self.assertGreater(self.total("cachedLoads"), 0)

    def test_an_old_file_is_brought_up_to_date(self):
        self.stopped(lambda: shutil.copy(self.file, self.data.parent / "old"))
        self.deposit()
        self.stopped(lambda: shutil.copy(self.data.parent / "old", self.file))
        self.deposit()

    def test_the_file_of_another_history_is_not_used(self):
        self.stopped(lambda: shutil.copytree(self.data / "db", self.data.parent / "db"))
        self.deposit(7)

        def go_back():
            shutil.copy(self.file, self.data.parent / "other")
            shutil.rmtree(self.data / "db")
            shutil.move(self.data.parent / "db", self.data)
        self.stopped(go_back)
        self.balance -= 7
        self.deposit()
        self.client.send_batch([wire.command("account", "other-" + id, "Open") for id in IDS])
        self.stopped(lambda: shutil.copy(self.data.parent / "other", self.file))
        self.deposit()

    def test_damage_while_the_node_runs_costs_only_time(self):
        self.deposit(0x55 - self.balance % 0x80 + 0x80)
        self.node.restart()
        right, wrong = wire.varint(self.balance), wire.varint(self.balance + 1)
        self.assertIn(right, content := self.file.read_bytes())
        self.file.write_bytes(content.replace(right, wrong))
        self.deposit()

    def test_the_file_is_compacted(self):
        for _ in range(100):
            self.deposit()
        until(self, lambda: self.deposit() or 0 < self.total("stateCacheBytes") < 300_000)

    def test_no_file_keeps_a_deleted_entity(self):
        self.client.command("account", "zebedee", "Open")
        self.node.restart()
        self.assertIn(b"zebedee", self.file.read_bytes())
        self.troupe("delete", "account/zebedee", "--why", "asked")
        self.assertEqual(self.client.query("account", "zebedee", "Balance").code, wire.NOT_FOUND)
        self.troupe("sweep", "--now")
        self.deposit()
        self.node.terminate()
        self.assertEqual([file for file in self.data.glob("tmp/*") if b"zebedee" in file.read_bytes()], [])

    def replayed(self, exact):
        counter = Flexible("counter")
        counter.exact = exact
        self.addCleanup(Worker(self.node.url, counter, patience_ms=60000).close)
        for total in range(1, 13):
            counter.replayed = 0 if total == 4 else counter.replayed
            answers = self.client.send_batch([wire.command("counter", id, "Add", {"n": 1}) for id in IDS[:20]])
            self.assertEqual([answer.payload for answer in answers], [{"total": total}] * 20)
        return counter.replayed

    def test_a_cold_entity_in_a_worker_is_not_replayed(self):
        self.assertLess(self.replayed(True), 100)

    def test_an_older_worker_still_replays_short_histories(self):
        self.assertGreater(self.replayed(False), 500)


class CommandIds(OneShard):
    memory = "64M"

    def test_retries_are_recognized_whatever_has_become_of_the_saved_filters(self):
        file = self.data / "tmp/cache-ids-0"
        self.deposit(1, b"before the save")
        while self.total("commands") < 70_000:
            self.troupe("bench", "--seconds", "1s", "--entities", "100", "--prefix", "filler")
        until(self, lambda: file.exists() and file.stat().st_size > 1 << 20)
        self.deposit(1, b"after the save")
        self.node.kill9()
        self.node.start()
        saved = file.read_bytes()
        for content in saved, saved[:64] + bytes(len(saved) - 64), saved[:5000]:
            self.stopped(lambda: file.write_bytes(content))
            for command_id in b"before the save", b"after the save":
                self.client.send_batch([wire.command("account", id, "Deposit", {"amount": 1}, command_id)
                                        for id in IDS])
            self.deposit()


if __name__ == "__main__":
    unittest.main()
