#!/usr/bin/env python3
"""A node in a control group of 512 MB keeps to its budgets, with the demonstration's schedule and under load.

ROOM_SECONDS=120 ROOM_ENTITIES=1000000 makes it a long run. Skipped where no group may be made.
"""
import json
import os
import re
import subprocess
import sys
import unittest

from node import ROOT, Node, troupe, until
from web import Web

sys.path.insert(0, os.path.join(ROOT, "packaging"))
import demo  # noqa: E402

LIMIT = 512 * 10**6
SECONDS = os.environ.get("ROOM_SECONDS", "1")
ENTITIES = os.environ.get("ROOM_ENTITIES", "20000")


def write(path: str, text: str) -> None:
    with open(path, "w") as file:
        file.write(text)


class Small(Node):
    ask = demo.Member.ask


class Room(unittest.TestCase):
    def group(self) -> str:
        """Below that of this process. The limit is its parent's, as that of a pod is for a container."""
        with open("/proc/self/cgroup") as file:
            own = dict(line.rstrip("\n").split(":", 2)[1:] for line in file)
        first = "memory" in own
        outer = "/sys/fs/cgroup%s/troupe-test-%d" % ("/memory" + own["memory"] if first else own[""], os.getpid())
        try:
            os.mkdir(outer)
            self.addCleanup(os.rmdir, outer)
            write(outer + ("/memory.limit_in_bytes" if first else "/memory.max"), str(LIMIT))
            os.mkdir(outer + "/node")
            self.addCleanup(os.rmdir, outer + "/node")
        except OSError as error:
            self.skipTest(f"no control group of its own: {error}")
        return outer + "/node"

    def test_512_mb_are_enough_for_the_demonstration_under_load(self) -> None:
        group = self.group()
        node = self.enterContext(Small(args=["--roles", "write,view"],
                                       preexec=lambda: write(group + "/cgroup.procs", "0")))
        web = self.enterContext(Web(node))
        memory = web.get("/v1/status")["memory"]
        self.assertEqual(memory["limitBytes"], LIMIT)
        self.assertEqual(sum(memory["budgets"].values()), memory["budgetBytes"])
        self.assertLess(memory["budgetBytes"], LIMIT)
        self.assertIn(f"budgets of {memory['budgetBytes'] >> 20} MiB in all, of {LIMIT >> 20} MiB", node.screen)
        legs = demo.load(node, demo.EXAMPLE)[0]["accepted"]
        load = json.loads(subprocess.check_output(
            [troupe(), "bench", "--url", node.url, "--entities", ENTITIES, "--seconds", SECONDS, "--callers", "512"]))
        self.assertEqual(web.get("/checks/continuity?limit=1").status, 200)
        with open(f"/proc/{node.pid}/status") as file:
            peak = int(re.findall(r"VmHWM:\s*(\d+)", file.read())[0]) << 10
        self.assertLess(peak, memory["budgetBytes"])
        self.assertNotIn("budgets add up", node.log())
        print(f"{legs} legs; peak {peak >> 20} MiB, budgets {memory['budgetBytes'] >> 20} MiB; {load}", file=sys.stderr)

    def test_budgets_beyond_the_limit_are_said(self) -> None:
        node = self.enterContext(Node(args=["--memory", "1000000G"]))
        until(self, lambda: re.search(r"budgets add up to \d+ MiB, but this process is limited to \d+ MiB", node.log()))


if __name__ == "__main__":
    unittest.main()
