#!/usr/bin/env python3
"""troupe usage and GET /v1/cluster/usage: on one node, on a view node, and while shards move."""
import collections
import concurrent.futures
import glob
import json
import os
import sys
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]
import cluster  # noqa: E402
from cli import DONE, UNAVAILABLE, run_troupe  # noqa: E402
from find import Diary  # noqa: E402
from node import Node, until  # noqa: E402
from troupe_worker import Worker  # noqa: E402
from view_nodes import ViewNode  # noqa: E402
from web import Web  # noqa: E402

NOTE_BYTES = 200_000
NOTES = 200  # they need three slices


def usage(node):
    return run_troupe("usage", "--json", url=node.url).answer


def of_type(report, name):
    return next((one for one in report["types"] if one["type"] == name), None)


class OneNode(unittest.TestCase):
    def start(self, *args):
        self.node = self.enterContext(Node(args=["--shards", "4", *args]))
        self.web = self.enterContext(Web(self.node))

    def send(self, path, fields=None, status=200):
        self.assertEqual(self.web.post("/v1/" + path, fields or {}).status, status)

    def write_notes(self):
        worker = Worker(self.node.url, Diary(), patience_ms=60000)
        try:
            for i in range(NOTES):
                self.send(f"diary/d{i % 50}/Note", {"text": os.urandom(NOTE_BYTES // 2).hex()})
        finally:
            worker.close()

    def test_counts_agree_with_the_feed_and_include_the_last_command(self):
        self.start("--roles", "write")
        for i in range(20):
            self.send(f"account/a{i}/Open")
            self.send(f"account/a{i}/Deposit", {"amount": 5})
            self.send(f"calculator/c{i % 3}x{i}/Create", {"value": 1})
            self.assertEqual(of_type(usage(self.node), "account")["events"], 2 * (i + 1))
        self.send("account/nobody/Deposit", {"amount": 5}, 422)
        report = usage(self.node)
        events = run_troupe("feed", url=self.node.url).lines
        for name, count in collections.Counter(event["type"] for event in events).items():
            ids = {event["id"] for event in events if event["type"] == name}
            self.assertEqual([of_type(report, name)[field] for field in ("entities", "events")], [len(ids), count])
        self.assertEqual(sum(one["records"] for one in report["types"]), report["records"])
        self.assertGreaterEqual(of_type(report, "$raft")["records"], 4)
        self.assertEqual(sum(report["parts"].values()), report["storeBytes"])
        self.assertEqual([report[field] for field in ("shards", "shardCount", "views")], [4, 4, []])
        self.assertRegex(run_troupe("usage", url=self.node.url).out, r"(?m)^account +20 +40 +4\d +\d+\.\d KiB +\d+")

    def test_a_large_store_is_counted_in_slices_for_many_callers_and_again_after_a_crash(self):
        self.start("--roles", "write", "--journal", "8M")
        self.write_notes()
        first = self.web.get("/v1/cluster/usage").body
        self.assertFalse(first["complete"])
        self.assertTrue(0 < first["counted"] < first["records"], first)
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            reports = list(pool.map(usage, [self.node] * 8))
        largest = reports[0]["types"][0]
        self.assertEqual([largest[field] for field in ("type", "entities", "events")], ["diary", 50, NOTES])
        self.assertAlmostEqual(largest["bytes"] / (NOTES * NOTE_BYTES), 1, delta=.01)
        self.assertEqual([report["types"][0] for report in reports], [largest] * 8)
        self.assertGreater(reports[0]["parts"]["log"], NOTES * NOTE_BYTES / 8)
        self.node.kill9()
        self.node.start()
        self.assertEqual(usage(self.node)["types"][0], largest)

    def test_a_damaged_table_file_is_named(self):
        self.start("--roles", "write", "--journal", "8M")
        self.write_notes()
        path = max(glob.glob(os.path.join(self.node.data, "db", "*.sst")), key=os.path.getsize)
        with open(path, "r+b") as file:
            file.seek(os.path.getsize(path) // 2)
            file.write(bytes(64))
        result = run_troupe("usage", url=self.node.url)
        self.assertEqual((result.code, result.out), (UNAVAILABLE, ""))
        self.assertIn(os.path.basename(path), result.err)

    def test_views_are_listed_also_on_a_node_without_a_store(self):
        self.start("--roles", "write,view", "--projection", "account_list")
        viewer = self.enterContext(ViewNode(self.node.url, args=["--projection", "bank_totals"]))
        self.send("account/a/Open")
        for node, name in ((self.node, "account_list"), (viewer, "bank_totals")):
            def agrees():
                status = json.loads(run_troupe("projection", "status", name, "--json", url=node.url).out)
                sizes = {field: status[field] for field in ("bytes", "oldBytes", "rebuildBytes", "otherBytes")}
                return sizes["bytes"] > 0 and usage(node)["views"] == [{"name": name, "local": True, **sizes}]
            until(self, agrees)
            result = run_troupe("usage", url=node.url)
            self.assertEqual((result.code, "TYPE" in result.out), (DONE, node is self.node))
            self.assertRegex(result.out, rf"(?m)^{name} +\d+\.\d KiB +0 B +0 B +0 B  SQLite$")


class Moving(cluster.ClusterTest):
    def test_each_node_counts_the_replicas_that_it_has_now(self):
        first = self.add("n1", args=("--replication", "1"))
        self.open_accounts("a", 40)
        self.assertEqual(of_type(usage(first), "account")["entities"], 40)
        self.add("n2")
        self.wait_even(2, copies=1)

        def shared():
            reports = [usage(node) for node in self.nodes]
            entities = [(of_type(report, "account") or {}).get("entities", 0) for report in reports]
            return sum(entities) == 40 and 0 not in entities and sum(r["shards"] for r in reports) == cluster.SHARDS
        until(self, shared)


if __name__ == "__main__":
    unittest.main()
