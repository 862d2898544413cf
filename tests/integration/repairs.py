#!/usr/bin/env python3
"""Damaged table files are repaired without an operator, and without a refill of the whole node."""
import contextlib
import os
import re
import secrets
import sys
import time
import unittest
from pathlib import Path

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from cli import run_troupe  # noqa: E402
from cluster import PATIENCE  # noqa: E402
from cluster_days import health  # noqa: E402
from node import until  # noqa: E402
from sick_nodes import ACCOUNTS, Case  # noqa: E402
from troupe_client import CallFailed, RetryingClient, command  # noqa: E402

FILES = 4
BLOCK = 5000  # more than a compressed block


def flip(table, at):
    with open(table, "r+b") as file:
        file.seek(at)
        byte, = file.read(1)
        file.seek(at)
        file.write(bytes([byte ^ 1]))


def use_up_repairs(node):
    tally = Path(node.data, "db", "REPAIRS")
    tally.with_suffix(".test").write_text("0 0 %d 500\n" % (time.time() // 86400))
    tally.with_suffix(".test").replace(tally)


def tables(node, mark):
    """The oldest first."""
    found = []
    for path in sorted(Path(node.data, "db").glob("*.sst")):
        try:
            found += [str(path)] if mark in path.read_bytes() else []
        except FileNotFoundError:  # compacted
            pass
    return found


def log_tables(node):
    return [table for table in tables(node, b"external_sst") if os.path.getsize(table) > 3 * BLOCK][:FILES]


class Repairs(Case):
    def fill(self):
        """The first files of a shard begin with the same blocks on all nodes."""
        self.begin("--journal", "1M", "--roles", "write")  # A view that lags would fill the block cache.
        self.checkpoint()

    def checkpoint(self):
        while any(len(log_tables(node)) < FILES for node in self.nodes):
            self.deposit(ref=secrets.token_hex(100))
        for node in self.nodes:  # A stop would abort a checkpoint that has not ended.
            until(self, lambda: not Path(node.data, "db", "000001.journal").exists() or self.deposit())

    def store(self, node):
        return self.status_of(node).get("store", {})

    def wait_healed(self, node, repairs):
        def is_healed():
            with contextlib.suppress(OSError, CallFailed):  # The node may be restarting.
                store = {} if self.read_feed(node) else self.store(node)
                return store.get("repairs", 0) >= repairs and not store["sick"]
            return False
        self.assertTrue(self.wait_for(bool, is_healed), self.logs())
        self.assertNotIn("has lost data", node.log())

    def test_flipped_bits_are_named_and_stop_no_entity(self):
        self.fill()
        sick = self.nodes[1]
        damaged = log_tables(sick)
        use_up_repairs(sick)
        for table in damaged:
            flip(table, BLOCK)
        until(self, lambda: self.read_feed(sick))
        self.assert_relieved(sick, "data_damaged", "too many repairs today", lambda: use_up_repairs(sick))
        named = until(self, lambda: re.search(r"damaged \(shard \d+: .*? in (\S+)", str(self.alerts())))
        self.assertIn("checksum mismatch", named.string)
        self.assertIn(named[1], damaged)
        self.deposit()
        self.assert_deposits()
        Path(sick.data, "db", "REPAIRS").unlink()
        run_troupe("cluster", "scrub", "n2", url=sick.url)  # finds the blocks that the feed had in its cache
        self.wait_healed(sick, FILES)
        self.assertLess(self.store(sick)["repairBytes"], FILES * 70000)
        until(self, lambda: not any(map(os.path.exists, damaged)))
        until(self, lambda: health(*sick.http, "ready")[0] == 200 and not self.alerts())
        self.assertNotIn("restarting", sick.log())
        self.wait_even(3)
        self.assert_deposits()
        self.check()

    def test_different_blocks_of_all_nodes_are_damaged_while_they_are_stopped(self):
        self.fill()
        for node in self.nodes:
            node.terminate()
        for number, node in enumerate(self.nodes):
            for table in log_tables(node):
                flip(table, 100 + number * BLOCK)
        flip(table, os.path.getsize(table) - 1)  # RocksDB does not open such a file.
        for node in self.nodes:
            node.start(wait=False)
        for node in self.nodes:
            node.wait_ready()
            self.wait_healed(node, FILES)
        self.deposit()
        self.assert_deposits()
        self.check()

    def test_two_nodes_whose_stores_a_log_file_has_failed_repair_it_at_their_start(self):
        """Only damage between the check of a merge and the merge leaves such a request."""
        self.fill()
        damaged = {}
        for number, node in enumerate(self.nodes[1:], 1):
            node.terminate()
            damaged[node] = log_tables(node)[0]
            flip(damaged[node], 100 + number * BLOCK)
            Path(node.data, "db", "REPAIR").write_text("compact: checksum mismatch in " + damaged[node])
        for node in damaged:
            node.start(wait=False)
        for node, table in damaged.items():
            node.wait_ready()
            self.assertRegex(node.log(), "repaired .*compact: checksum mismatch in " + table)
            self.assertEqual(node.log().count("restarting for a repair"), 1)
            self.wait_healed(node, 1)
        self.assert_deposits()

    def test_a_single_node_rebuilds_its_index_and_says_that_it_cannot_repair_its_log(self):
        node = self.add("n1", args=("--journal", "1M"))
        self.client = self.enterContext(RetryingClient(node.url, deadline_s=PATIENCE))
        self.deposits = 0
        self.send_to_all("Open", {})
        first = [command("account", id, "Deposit", {"amount": 1}, command_id=b"first") for id in ACCOUNTS]
        self.client.send_batch(first)
        self.deposits += 1
        self.checkpoint()
        for repairs, family in enumerate((b"index", b"dedupe"), 1):
            node.terminate()
            for table in tables(node, b"column.family.id"):
                if re.search(rb"name" + family, Path(table).read_bytes()):
                    for at in range(100, os.path.getsize(table) // 2, 1000):
                        flip(table, at)
            node.start()
            self.client.send_batch(first)
            self.wait_healed(node, repairs)
            self.client.send_batch(first)
            self.assert_deposits()
        node.terminate()
        node.start()
        table = log_tables(node)[0]
        flip(table, BLOCK)
        until(self, lambda: self.read_feed(node))
        until(self, lambda: re.search(r"shard \d+: .*%s.* restore a backup" % table, str(self.alerts())))
        self.deposit()


if __name__ == "__main__":
    unittest.main()
