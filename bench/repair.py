#!/usr/bin/env python3
"""What the repair of one block copies and takes, and what a scrub costs commands, on three nodes.

    make tools build/release/bench/rpc
    bench/repair.py [--gb 0.3] [--rounds 6] [--seconds 5] [--only repair|scrub]

One node is filled with --gb of table files in BENCH_DIR, and two more join it.
repair  A bit is flipped in the largest table file of a node, and its scrub finds it.
scrub   The load of `cluster.many` runs without a scrub and with one on every node, in changing order. The nodes restart
        before each stretch, because nothing else ends a pass early.
"""

import argparse
import contextlib
import os
import re
import statistics
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from cluster import Cluster, call
from machine import Watch
from node import Absent, Node, end_cleanly

sys.path.append(os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "tests", "client"))
from troupe_client import TroupeClient  # noqa: E402

WITHIN = 3600


def ask(node: Node, verb: str = "") -> Any:
    with TroupeClient("127.0.0.1", node.port) as client:
        return client.cluster(verb) if verb else client.status()


def tables(node: Node) -> dict[Path, int]:
    sizes = {}
    for path in Path(node.data, "db").glob("*.sst"):
        with contextlib.suppress(FileNotFoundError):
            sizes[path] = path.stat().st_size
    return sizes


def fill(cluster: Cluster, size: float) -> None:
    first = cluster.of(1).nodes[0]
    for tries_left in 2, 1, 0:
        try:
            call(first.url, [], "--payload", 1000, "--fresh", "--seconds", WITHIN, "--every", .5, timeout=WITHIN,
                 watch=lambda _: sum(tables(first).values()) >= size)
            break
        except RuntimeError:  # On a busy machine a call may time out.
            if not tries_left:
                raise
    for _ in range(2):
        cluster.add()
        cluster.settle(WITHIN)
    for node in cluster.nodes:
        node.await_rest(WITHIN)
    print("table files:", *(f"{sum(tables(node).values()) / 1e9:.2f} GB" for node in cluster.nodes), flush=True)


def await_store(node: Node, condition: Any) -> float:
    """Returns when the condition was first seen."""
    end = time.monotonic() + WITHIN
    while not condition(ask(node)["store"]):
        if time.monotonic() > end:
            raise RuntimeError(f"the node has not repaired the file: {node.says()[-1000:]}")
        time.sleep(.02)
    return time.monotonic()


def repair(cluster: Cluster) -> None:
    node = cluster.nodes[0]
    path, size = max(tables(node).items(), key=lambda table: table[1])
    with open(path, "r+b") as file:
        byte, = os.pread(file.fileno(), 1, size // 2)
        os.pwrite(file.fileno(), bytes([byte ^ 1]), size // 2)
    began = time.monotonic()
    ask(node, "scrub")
    found = await_store(node, lambda store: store["failedReads"])
    repaired = await_store(node, lambda store: store["repairs"] and not store["damage"])
    await_store(node, lambda store: not store["sick"])
    cluster.settle()
    if not re.search(f"repaired .*{path.name}", node.says()):
        raise RuntimeError(f"{path} was not a file of a log")
    print(f"a bit in a file of {size / 1e6:.1f} MB, found after {found - began:.1f} s: fetched"
          f" {ask(node)['store']['repairBytes']:,} bytes; repaired {repaired - found:.2f} s after it was found, and"
          f" leading again after {time.monotonic() - found:.2f} s", flush=True)


def stretch(cluster: Cluster, seconds: float, scrubs: bool) -> Any:
    for node in cluster.nodes:
        node.process.terminate()
    for node in cluster.nodes:
        node.close()
        Path(node.data, "scrub").unlink(missing_ok=True)
    for node in cluster.nodes:
        node.begin()
    for node in cluster.nodes:
        node.await_ready()
    cluster.settle()
    for node in cluster.nodes:  # A stop aborts a checkpoint, and after many of them the journal is full.
        node.await_rest(WITHIN)

    def watch(line: dict[str, Any]) -> None:
        for node in cluster.nodes:
            if line["bench"] == "rpc.begins" and scrubs:
                ask(node, "scrub")
            elif line["bench"] == "rpc.ends" and ask(node)["scrub"]["running"] != scrubs:
                raise RuntimeError("a pass did not last for the whole stretch; raise --gb")

    return call(cluster.urls(), cluster.pids(), "--callers", 256, "--warm", 2, "--seconds", seconds, watch=watch)


def scrub(cluster: Cluster, rounds: int, seconds: float) -> None:
    results: dict[bool, list[Any]] = {False: [], True: []}
    with Watch() as watch:
        for number in range(2 * rounds):
            scrubs = number % 4 in (1, 2)
            results[scrubs].append(stretch(cluster, seconds, scrubs))
    for scrubs, name in (False, "without"), (True, "with a scrub"):
        used = statistics.mean(node.get("sh-scrub", 0) * one["value"] / 1e6
                               for one in results[scrubs] for node in one["threads"][:-1])
        print(f"{name:12} {statistics.median(one['value'] for one in results[scrubs]):8,.0f} commands/s;"
              f" each node's scrub used {used:.1%} of a core")
    ratios = [beside["value"] / alone["value"] for alone, beside in zip(results[False], results[True])]
    print(f"commands keep {statistics.median(ratios):.2f} of their rate (aim >= 0.9), in each round:",
          *(f"{ratio:.2f}" for ratio in ratios), f"; others used {watch.others:.0%} of the cores")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--gb", type=float, default=.3, help="of each node")
    parser.add_argument("--rounds", type=int, default=6)
    parser.add_argument("--seconds", type=float, default=5, help="of a stretch")
    parser.add_argument("--only", choices=("repair", "scrub"))
    args = parser.parse_args()
    if args.gb <= 0 or args.rounds < 1 or args.seconds < 1:
        parser.error("at least some data, a round and a second")
    end_cleanly()
    with tempfile.TemporaryDirectory(prefix="troupe-repair-", dir=os.environ.get("BENCH_DIR", "/var/tmp")) as folder, \
            contextlib.closing(Cluster(folder, "--roles", "write")) as cluster:
        try:
            fill(cluster, args.gb * 1e9)
            if args.only != "scrub":
                repair(cluster)
            if args.only != "repair":
                scrub(cluster, args.rounds, args.seconds)
        except (Absent, RuntimeError) as error:
            sys.exit("\n".join([*(node.says()[-1500:] for node in cluster.nodes), f"repair: {error}"]))


if __name__ == "__main__":
    main()
