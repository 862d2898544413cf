#!/usr/bin/env python3
"""What operators must do works on disks that are full, and the business is refused.

    python3 tests/integration/full_disk.py      TROUPED and TROUPE name the programs, else build/release
"""
import glob
import os
import re
import struct
import subprocess
import unittest

from cli import DONE, UNAVAILABLE, run_troupe
from node import ROOT, Node
from safe_cluster import AUTO, Member, SafeCluster, wire
from troupe_worker import Counter, Worker


class FullDisk(SafeCluster):
    def setUp(self) -> None:
        super().setUp()
        library, self.weather = self.folder + "/weather.so", self.folder + "/weather"
        subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", library,
                        ROOT + "/tests/fixtures/weather/weather.c"], check=True)
        with open(self.weather, "wb") as file:
            file.write(bytes(24))
        self.env = {"LD_PRELOAD": library, "WEATHER": self.weather, "ASAN_OPTIONS": "verify_asan_link_order=0"}

    def fill(self, node: Node, free_bytes: int) -> None:
        with open(self.weather, "r+b") as file:
            file.write(struct.pack("3q", 0, 0, free_bytes))
        self.until(lambda: "disk space is low" in node.log())

    def does(self, node: Node, *words: str, code: int = DONE) -> str:
        place = ["--data", node.data] if isinstance(node, Member) else ["--url", node.url]
        result = run_troupe(*words, *place)
        self.assertEqual(result.code, code, result.out + result.err)
        return str(result.out + result.err)

    def test_a_cluster_moves_to_a_larger_node(self) -> None:
        small = self.member("small", *AUTO, "--roles", "write")
        small.env.update(self.env)
        small.start()
        self.does(small, "send", "account/a", "Open")
        self.does(small, "token", "add", "leaked", "--role", "admin")
        self.fill(small, 200 << 20)
        self.does(small, "token", "revoke", "leaked")
        self.until(lambda: "Revoke" in self.does(small, "audit"))
        self.does(small, "backup", self.folder + "/backup")
        self.does(small, "cluster", "configure", "--replication", "1")
        large = self.invited("large", small).start()
        self.does(large, "cluster", "drain", "1", "--wait")
        self.does(large, "cluster", "remove", "1")
        self.assertIn('"seq":2', self.does(large, "send", "account/a", "Deposit", '{"amount":1}'))

    def test_schedules_and_releases_are_ended_and_no_caller_uses_up_the_reserve(self) -> None:
        node = Node(args=["--shards", "2", "--disk-reserve", "1G", "--roles", "write,view"], env=self.env)
        self.addCleanup(node.close)
        worker = Worker(node.url, Counter())
        self.addCleanup(worker.close)
        self.until(lambda: "counter" in self.does(node, "release", "list"))
        self.does(node, "send", "counter/c", "Add", '{"n":1}')
        worker.close()
        self.does(node, "schedule", "add", "rent", "every 9000h", "account/a", "Open")
        self.fill(node, 1)
        self.assertIn("commands need 1024", self.does(node, "send", "account/a", "Open", "--timeout", "0.2",
                                                      code=UNAVAILABLE))
        with wire.TroupeClient(node.host, node.port) as client:
            note = {"refused": [{"what": "x" * 1000}]}
            codes = [client.command("troupe.audit", "trail", "Note", note).code for _ in range(80)]
            self.assertEqual((codes[0], codes[-1]), (wire.OK, wire.UNAVAILABLE))
            status = client.status()
        self.assertEqual(status["store"]["lowBytes"], 1 << 30)
        self.assertGreater(status["viewBytes"], 0)
        self.does(node, "schedule", "pause", "rent")
        self.does(node, "schedule", "remove", "rent")
        self.does(node, "release", "drop", "counter", "--force")
        self.does(node, "cluster", "configure", "--replication", "1")

        with open(max(glob.glob(os.path.join(node.data, "db", "OPTIONS-*")))) as file:
            rewritten = re.findall(r'CFOptions "(\w+)"[^[]*? periodic_compaction_seconds=[1-9]', file.read())
        self.assertEqual(rewritten, ["dedupe"])


if __name__ == "__main__":
    unittest.main()
