#!/usr/bin/env python3
"""The scrub finds damage that no call has met, and records that a replica has stored wrongly."""
import os
import secrets
import sys
import time
import unittest
from pathlib import Path

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import sick_nodes  # noqa: E402
from cli import REFUSED  # noqa: E402
from cluster import PATIENCE  # noqa: E402
from node import ROOT, until  # noqa: E402
from troupe_client import RetryingClient  # noqa: E402

sys.path.append(os.path.join(ROOT, "tests", "support"))
from forged_journal import forge  # noqa: E402


class Case(sick_nodes.Case):
    def ask(self, node, name=None):
        with RetryingClient(node.url, deadline_s=PATIENCE) as client:
            return client.cluster(name) if name else client.status()

    def await_alert(self, kind, words):
        until(self, lambda: any(one["kind"] == kind and words in one["text"] for one in self.alerts()))


class OneNode(Case):
    def log_tables(self):
        """Starts a node, and returns the first table file of each log. They are too few to be merged."""
        self.add("n1", args=["--journal", "1M"])
        self.client, self.deposits = self.enterContext(RetryingClient(self.url, deadline_s=PATIENCE)), 0
        self.send_to_all("Open", {})
        db = Path(self.nodes[0].data, "db")
        while (db / "000001.journal").exists():  # until a checkpoint has ended
            self.deposit(ref=secrets.token_hex(30))
        return [path for path in db.glob("*.sst") if self.is_of_the_log(path)]

    def is_of_the_log(self, path):
        try:
            data = path.read_bytes()
        except FileNotFoundError:
            return False
        return b"external_sst" in data and b"partitions" in data and b"partitionedfilter" not in data

    def test_a_flipped_bit_is_found_by_a_pass(self):
        tables = self.log_tables()
        self.assertEqual(self.call("cluster", "scrub").out, "n1: 0 findings, 0 skipped\n")
        for table in tables:
            with open(table, "r+b") as file:
                byte, = os.pread(file.fileno(), 1, 100)
                os.pwrite(file.fileno(), bytes([byte ^ 1]), 100)
        found = self.call("cluster", "scrub", "n1", "--json", code=REFUSED).answer
        self.assertEqual(found["findings"], len(tables))
        self.assertIn("%s: byte 0: checksum mismatch" % max(tables), found["lastFinding"])
        self.await_alert("data_damaged", ".sst")
        self.assertIn("n1 has a damaged log", self.call("cluster", "check", code=REFUSED).err)

    def test_a_deleted_file_is_noticed_without_a_pass(self):
        table = self.log_tables()[0]
        table.unlink()
        until(self, lambda: "%s is missing" % table in self.nodes[0].log())
        # The node repairs the file from its own descriptor, if RocksDB still has one.
        until(self, lambda: self.ask(self.nodes[0])["store"]["repairs"]
              or "%s is missing" % table in str(self.alerts()))
        self.assertEqual(self.ask(self.nodes[0])["scrub"]["passes"], 0)

    def test_a_pass_that_is_long_overdue_raises_an_alert_until_one_ends(self):
        node = self.add("n1")
        node.terminate()
        Path(node.data, "scrub").write_text("1 {0} {0}".format((int(time.time()) - 16 * 86400) * 1000))
        node.start()
        self.await_alert("scrub_overdue", "--scrub-every")
        self.call("cluster", "scrub")
        until(self, lambda: not self.alerts())


class ThreeNodes(Case):
    def test_passes_come_by_themselves_and_blame_nobody_for_checkpoints_or_sweeps(self):
        self.begin("--journal", "256K", "--scrub-every", "1s")
        self.send("account/gone", "Open")
        self.call("delete", "account/gone", "--why", "test")
        self.call("sweep", "--now")
        for _ in range(25):
            self.deposit(ref=secrets.token_hex(30))
        for node, passes in [(node, self.ask(node)["scrub"]["passes"]) for node in self.nodes]:
            until(self, lambda: self.ask(node)["scrub"]["passes"] > passes + 1)
            self.assertEqual(self.ask(node)["store"]["failedReads"], 0, node.log())
            self.assertNotIn("differ", node.log())

    def marked_pair(self, account, mark):
        """Returns the first of two neighbouring records whose command ids begin with the mark."""
        while True:
            name = mark + secrets.token_hex(8)
            first, second = (self.client.command("account", account, "Deposit", {"amount": 1},
                                                 command_id=(name + end).encode()) for end in "12")
            if second.offset == first.offset + 1:
                return name.encode(), first

    def test_only_a_replica_that_is_outvoted_in_one_record_is_blamed(self):
        self.begin()
        first, second, third = self.nodes
        by_shard = {self.client.query("account", id, "Balance", {}).shard: id for id in sick_nodes.ACCOUNTS[:20]}
        (tied, at_tie), (diverged, at_fork), (wrong, at_wrong) = (
            self.marked_pair(by_shard[shard], "mark") for shard in sorted(by_shard)[:3])
        self.deposit()

        def await_commits():
            offsets = [max(each) for each in zip(*(self.ask(node)["shards"] for node in self.nodes))]
            for node in self.nodes:
                until(self, lambda: all(got >= wanted for got, wanted in zip(self.ask(node)["shards"], offsets)))

        await_commits()
        for node, marks in (second, [tied + b"1", diverged, wrong + b"1"]), (third, [tied + b"1"]):
            node.terminate()
            for mark in marks:
                forge(node.data, mark, node.name.encode() + mark[2:])
            if node is second:
                node.start()
        # The pass waits for the third node, and goes on after a restart.
        self.ask(first, "scrub")
        until(self, lambda: os.path.exists(os.path.join(first.data, "scrub")))
        first.terminate()
        first.start(wait=False)
        third.start()
        first.wait_ready()
        until(self, lambda: self.ask(first)["scrub"]["passes"] == 1)
        self.wait_even(3)
        await_commits()

        differ = "the replicas of shard {0.shard} differ at offset {0.offset}".format
        found = self.call("cluster", "scrub", "n1", "--json", code=REFUSED).answer
        self.assertEqual((found["findings"], found["lastFinding"]), (1, differ(at_tie)))
        self.await_alert("data_damaged", differ(at_tie))
        self.ask(second, "scrub")
        until(self, lambda: ".journal: the record at offset %d differs" % at_wrong.offset in second.log())
        self.assertIn(differ(at_tie), second.log())
        self.assertIn(differ(at_fork), second.log())
        self.assertEqual([self.ask(node)["store"]["damage"] for node in (first, third)], ["", ""])


if __name__ == "__main__":
    unittest.main()
