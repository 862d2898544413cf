#!/usr/bin/env python3
"""What the repair of one block copies and takes, and what a scrub costs commands, on three nodes.

    make tools build/release/bench/rpc
    bench/repair.py [--gb 0.3] [--rounds 6] [--seconds 5] [--only repair|scrub]

One node is filled with --gb of table files in BENCH_DIR, and two more join it.
repair  A bit is flipped in the largest log file of a node, and its scrub finds it. Then the same with the largest
        derived file, which the node rebuilds.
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
    while node.process.poll() is None and time.monotonic() < end:
        with contextlib.suppress(OSError):  # A rebuild restarts the node in its process.
            if condition(ask(node)["store"]):
                return time.monotonic()
        time.sleep(.02)
    raise RuntimeError(f"the node has not repaired the file; its exit code is {node.process.poll()}")


def is_of(path: Path, of_a_log: bool) -> bool:
    """Reads the properties at the end of a table file. Only files of logs are ingested."""
    with open(path, "rb") as file:
        file.seek(max(0, path.stat().st_size - 8192))
        return re.search(rb"external_sst_file" if of_a_log else rb"name(index|dedupe)", file.read()) is not None


def repair(cluster: Cluster, of_a_log: bool) -> None:
    node = cluster.nodes[0]
    before = ask(node)["store"]
    files = [(size, path) for path, size in tables(node).items() if is_of(path, of_a_log)]
    if not files and not of_a_log:
        print("the index is still in memory; raise --gb to measure its rebuild")
        return
    size, path = max(files)
    with open(path, "r+b") as file:
        byte, = os.pread(file.fileno(), 1, size // 2)
        os.pwrite(file.fileno(), bytes([byte ^ 1]), size // 2)
    began = time.monotonic()
    ask(node, "scrub")
    found = await_store(node, lambda store: store["damage"] or store["repairs"] != before["repairs"])
    repaired = await_store(node, lambda store: store["repairs"] != before["repairs"] and not store["damage"])
    await_store(node, lambda store: not store["sick"])
    cluster.settle(WITHIN)
    if path.name not in node.says():
        raise RuntimeError(f"the node did not name {path}")
    fetched = ask(node)["store"]["repairBytes"] - before["repairBytes"]
    print(f"a bit in a {'log' if of_a_log else 'derived'} file of {size / 1e6:.1f} MB, found after"
          f" {found - began:.1f} s: fetched {fetched:,} bytes; repaired {repaired - found:.2f} s after it was found,"
          f" and leading again after {time.monotonic() - found:.2f} s", flush=True)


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
                repair(cluster, of_a_log=True)
                repair(cluster, of_a_log=False)
            if args.only != "repair":
                scrub(cluster, args.rounds, args.seconds)
        except (Absent, OSError, RuntimeError) as error:
            sys.exit("\n".join([*(node.says()[-1500:] for node in cluster.nodes), f"repair: {error}"]))


if __name__ == "__main__":
    main()
