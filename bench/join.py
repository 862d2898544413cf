"""A third replica joins under the fullest load: what commands keep of the rate that three nodes have
afterwards, and by how much the old nodes grow.

JOIN_CALLERS=256 callers send deposits of JOIN_PAYLOAD=900 bytes to one shard on two nodes, each as fast as it
is answered, or JOIN_RATE=0 a second in all once they have filled the shard. After JOIN_SECONDS=7 a node with
nothing joins and is sent the whole shard; it has JOIN_WITHIN=150 seconds. The load goes on for twice
JOIN_SECONDS after that.
JOIN_NEW_DIR: where the new node's data are, on a disk of its own as on a machine of its own.
"""

import contextlib
import json
import os
import statistics
import subprocess
import tempfile
import threading
import time
from typing import Any

from cluster import Cluster, call
from machine import resident_bytes
from node import BUILD, Absent

PAYLOAD = int(os.environ.get("JOIN_PAYLOAD", "900"))
RATE = int(os.environ.get("JOIN_RATE", "0"))
CALLERS = int(os.environ.get("JOIN_CALLERS", "256"))
SECONDS = float(os.environ.get("JOIN_SECONDS", "7"))
WITHIN = float(os.environ.get("JOIN_WITHIN", "150"))
STRETCH = 0.5


def payload_bytes(url: str) -> int:
    """Of the commands in the shard."""
    done = subprocess.run([f"{BUILD}/cmd/troupe/troupe", "status", "--url", url], check=True,
                          capture_output=True, text=True)
    return int(json.loads(done.stdout)["offsets"]) * PAYLOAD


class Load(threading.Thread):
    """Deposits from now on, and a look at the memory of the nodes after each stretch of them."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(daemon=True)
        self.urls, self.pids = cluster.urls(), cluster.pids()
        self.stretches: list[dict[str, Any]] = []
        self.error: Exception | None = None
        self.measuring, self.enough = threading.Event(), False

    def run(self) -> None:
        seconds = 3 * SECONDS + WITHIN + 60
        try:
            call(self.urls, self.pids, "--payload", PAYLOAD, "--seconds", seconds, "--callers", CALLERS,
                 "--entities", 1000, "--every", STRETCH, "--rate", RATE, timeout=seconds + 60, watch=self._see)
        except (RuntimeError, Absent, OSError) as error:
            self.error = error
        self.measuring.set()

    def _see(self, line: dict[str, Any]) -> bool:
        if line["bench"] == "rpc.begins":
            self.measuring.set()
        elif line["bench"] == "rpc.stretch":
            self.stretches.append({**line, "end": time.monotonic(), "resident": list(map(resident_bytes, self.pids))})
        return self.enough

    def between(self, start: float, end: float) -> list[dict[str, Any]]:
        """Stretches that end in that time; of a very short one the next."""
        later = [row for row in self.stretches if row["end"] > start]
        return [row for row in later if row["end"] <= end] or later[:1]


def rate(stretches: list[dict[str, Any]]) -> float:
    return float(statistics.mean(row["value"] for row in stretches))


def peaks(stretches: list[dict[str, Any]]) -> list[int]:
    return [max(node) for node in zip(*(row["resident"] for row in stretches))]


def run(cluster: Cluster, new_data: str) -> dict[str, float]:
    load = Load(cluster.of(2))
    if RATE:
        call(load.urls, load.pids, "--payload", PAYLOAD, "--seconds", SECONDS, "--entities", 1000)
    load.start()
    try:
        load.measuring.wait()
        time.sleep(0 if load.error else SECONDS)
        start = time.monotonic()
        cluster.add(new_data)
        cluster.settle(WITHIN)
        end = time.monotonic()
        speed = payload_bytes(cluster.nodes[0].url) / (end - start)
        time.sleep(0 if load.error else 2 * SECONDS)
    finally:
        load.enough = True
        load.join()
    if load.error:
        raise load.error
    before, during, after = load.between(0, start), load.between(start, end), load.between(end, end + 2 * SECONDS)
    return {"value": speed / 1e6, "during": rate(during), "after": rate(after),
            "growth_mb": max(most - was for was, most in zip(peaks(before), peaks(during))) / 1e6}


def measure(folder: str, build: str) -> dict[str, float]:
    with tempfile.TemporaryDirectory(prefix="troupe-join.", dir=folder) as old, \
            tempfile.TemporaryDirectory(prefix="troupe-join.", dir=os.environ.get("JOIN_NEW_DIR", folder)) as new, \
            contextlib.closing(Cluster(old, founding=("--shards", "1"), build=build)) as cluster:
        return run(cluster, os.path.join(new, "node3"))
