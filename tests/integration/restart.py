#!/usr/bin/env python3
"""What a clean stop saves for the next start."""
import unittest

from cli import run_troupe
from node import Node
from web import Web


class CleanStop(unittest.TestCase):
    def test_entities_in_memory_get_a_snapshot_if_it_saves_a_replay(self):
        node = self.enterContext(Node(args=["--shards", "4", "--roles", "write", "--workers", "2"]))
        deposits = {f"a{i}": i % 2 * i for i in range(40)}  # every second account has only one event
        with Web(node) as web:
            for name, count in deposits.items():
                web.post(f"/v1/account/{name}/Open", {})
                for _ in range(count):
                    web.post(f"/v1/account/{name}/Deposit", {"amount": 3})
        self.assertEqual(node.terminate(), 0)
        report = run_troupe("verify", node.data).answer
        self.assertEqual(report["problems"], 0)
        self.assertIn(report["snapshots"], range(20, 30))  # with some of Troupe's own entities
        node.start()
        with Web(node) as web:
            self.assertEqual({name: web.get(f"/v1/account/{name}/Balance")["balance"] for name in deposits},
                             {name: 3 * count for name, count in deposits.items()})


if __name__ == "__main__":
    unittest.main()
