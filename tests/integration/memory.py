#!/usr/bin/env python3
"""A node returns the memory that it no longer uses to the system."""
import re
import subprocess
import unittest

from node import Node, troupe, until

ENTITIES = 50_000
ENTITY_BYTES = 400  # an account takes a little more


def status_bytes(node, name):
    with open(f"/proc/{node.pid}/status", encoding="ascii") as file:
        return int(re.findall(name + r":\s*(\d+)", file.read())[0]) << 10


class Memory(unittest.TestCase):
    def test_resident_size_falls_when_entities_are_passivated(self):
        node = self.enterContext(Node(args=["--passivate", "5s", "--shards", "4"]))
        subprocess.run([troupe(), "bench", "--url", node.url, "--entities", str(ENTITIES), "--seconds", "1"],
                       check=True, capture_output=True)
        until(self, lambda: status_bytes(node, "VmHWM") - status_bytes(node, "VmRSS") > ENTITIES * ENTITY_BYTES, 120)


if __name__ == "__main__":
    unittest.main()
