#!/usr/bin/env python3
"""The load of `rpc.many` on the node of the archive, beside the node that was built from the sources.

    make dist all build/release/bench/rpc && bench/download.py

The wheel, the npm tarball and the image contain the same programs as the archive.
"""
import argparse
import contextlib
import glob
import os
import platform
import statistics
import subprocess
import sys
import tempfile

from cluster import call
from node import BUILD, Node, end_cleanly


def unpack(directory: str) -> None:
    """Puts the archive's daemon where a build in this directory would have it."""
    archives = glob.glob(f"build/dist/troupe-*-{platform.machine()}.tar.gz")
    if len(archives) != 1:
        sys.exit(f"expected one archive for {platform.machine()} in build/dist, found {len(archives)}: run make dist")
    subprocess.run(["tar", "-xf", archives[0], "--strip-components=1", "-C", directory], check=True)
    os.makedirs(f"{directory}/cmd")
    os.symlink("../bin", f"{directory}/cmd/trouped")


def measure(directory: str, seconds: float) -> list[tuple[float, float]]:
    """Returns commands/s and the node's CPU time per command, first for the source build. Both nodes are new, and
    they run in the order A, B, B, A, so that a drift in the machine's speed affects them alike."""
    with contextlib.ExitStack() as stack:
        stores = stack.enter_context(tempfile.TemporaryDirectory(dir=directory))
        nodes = [stack.enter_context(contextlib.closing(Node(f"{stores}/{side}", build=build)))
                 for side, build in enumerate((BUILD, directory))]
        runs: tuple[list[dict[str, float]], ...] = ([], [])
        for side in (0, 1, 1, 0):
            runs[side].append(call(nodes[side].url, [nodes[side].process.pid], "--callers", 256, "--entities", 10000,
                                   "--seconds", seconds))
            nodes[side].await_rest()
    return [(statistics.mean(run["value"] for run in side), statistics.mean(run["nodes_us"] for run in side))
            for side in runs]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=7, help="(default: 7)")
    parser.add_argument("--seconds", type=float, default=2, help="of each run (default: 2)")
    args = parser.parse_args()
    end_cleanly()
    with tempfile.TemporaryDirectory(prefix="troupe-bench.", dir=os.environ.get("BENCH_DIR", "/var/tmp")) as directory:
        unpack(directory)
        rounds = [measure(directory, args.seconds) for _ in range(args.rounds)]
    for name, runs in zip(("sources", "download"), zip(*rounds)):
        rate, cpu_us = map(statistics.median, zip(*runs))
        print(f"{name:9}{rate:10,.0f} cmd/s {cpu_us:6.2f} us of node CPU per command")
    ratios = [download[0] / source[0] for source, download in rounds]
    print(f"download / sources: {statistics.median(ratios):.3f} (rounds from {min(ratios):.2f} to {max(ratios):.2f})")


if __name__ == "__main__":
    main()
