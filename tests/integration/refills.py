#!/usr/bin/env python3
"""A node whose store is damaged beyond repair has no vote until it is refilled. damage_table.py has all damages."""
import os
import shutil
import sys
import unittest
from pathlib import Path

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from cli import UNAVAILABLE, run_troupe  # noqa: E402
from cluster import PATIENCE  # noqa: E402
from node import until  # noqa: E402
from sick_nodes import Case  # noqa: E402
from troupe_client import RetryingClient  # noqa: E402

REFILLED = "the other nodes have refilled this node"


def live_journal(node, mark):
    """Returns the segment that has the mark, and where it is."""
    found = ((path, path.read_bytes().find(mark)) for path in sorted(Path(node.data, "db").glob("*.journal")))
    return next((path, at) for path, at in found if at >= 0)


def overwrite(path, at, data):
    with open(path, "r+b") as file:
        file.seek(at)
        file.write(data)


def only(node, pattern):
    return max(Path(node.data, "db").glob(pattern))


DAMAGES = {
    "manifest damaged": lambda node: overwrite(only(node, "MANIFEST-*"), 100, b"damaged!"),
    "manifest deleted": lambda node: only(node, "MANIFEST-*").unlink(),
    "CURRENT damaged": lambda node: overwrite(only(node, "CURRENT"), 0, b"X"),
    "CURRENT deleted": lambda node: only(node, "CURRENT").unlink(),
    "SYNCED damaged": lambda node: overwrite(only(node, "SYNCED"), 0, b"damaged!" * 4),
    "SYNCED deleted": lambda node: only(node, "SYNCED").unlink(),
}


class Refills(Case):
    def begin(self, *args):
        super().begin(*args)
        self.client = self.enterContext(RetryingClient(self.url, deadline_s=PATIENCE))
        self.deposit()
        for node in self.nodes:
            until(self, lambda: Path(node.data, "members.last").exists() and
                  Path(node.data, "members.last").read_text().count('"key"') == 3)

    def test_a_damaged_node_helps_no_stale_one_to_lead_and_keeps_its_store_meanwhile(self):
        self.begin()
        first, damaged, stale = self.nodes
        stale.kill9()
        self.deposit()
        first.kill9()
        damaged.kill9()
        overwrite(*live_journal(damaged, b"Opened"), b"E")
        stale.start(wait=False)
        for _ in range(2):  # A restart does not give it its vote back.
            damaged.kill9()
            damaged.start(wait=False)
            until(self, lambda: "has lost data" in run_troupe("status", "--json", url=damaged.url).out)
        lonely = run_troupe("send", "account/lonely", "Open", "--timeout", "3", url=stale.url)
        self.assertEqual(lonely.code, UNAVAILABLE)
        alert, = [one["text"] for one in run_troupe("status", "--json", url=damaged.url).answer["troubles"]
                  if one["kind"] == "data_damaged"]
        self.assertRegex(alert, r"On n2: .*\.journal.*groups left: 17")
        self.assertTrue(Path(damaged.data, "db.damaged", "CURRENT").exists())
        damaged.kill9()
        copy = shutil.copytree(damaged.data, damaged.data + "-copy", ignore=shutil.ignore_patterns("*.sock"))
        for args, is_recovered in ((), False), (("--accept-loss",), True):
            said = run_troupe("cluster", "recover", copy, *args)
            self.assertEqual((said.code == 0, Path(copy, "db.damaged").exists()), (is_recovered, True))
            self.assertIn("was being refilled", said.err)
        damaged.start(wait=False)
        first.start()
        until(self, lambda: REFILLED in damaged.log())
        self.assertEqual([member["node"] for member in self.wait_even(3)["nodes"]], [1, 2, 3])
        self.assert_deposits()


if __name__ == "__main__":
    unittest.main()
