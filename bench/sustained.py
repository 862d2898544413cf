#!/usr/bin/env python3
"""Minutes at full load with large commands: is the rate even, and what is written and kept for it?

    bench/sustained.py [--seconds 300] [--payload 900] [--build build/release]

256 callers deposit into 10,000 accounts, each time with another random text. Bytes written are what the node hands to
the disk from its start to its end, over the bytes of its records. Bytes on disk are its whole folder, journal included,
over the same records compressed by themselves (bench/store_weigh.c). Five minutes take some 40 GB in BENCH_DIR.
"""

import argparse
import contextlib
import os
import shutil
import statistics
import sys
import tempfile
from typing import Any

from cluster import split
from machine import Watch, thread_split
from node import BUILD, Absent, Node, end_cleanly, json_lines

STRETCH_SECONDS = 5


def written_bytes(pid: int) -> int:
    with open(f"/proc/{pid}/io", encoding="ascii") as file:
        counts = dict(line.split(": ") for line in file)
    return int(counts["write_bytes"]) - int(counts["cancelled_write_bytes"])


def folder_bytes(folder: str) -> int:
    return sum(os.stat(os.path.join(top, name)).st_blocks * 512 for top, _, names in os.walk(folder) for name in names)


def measure(data: str, build: str, seconds: int, payload: int) -> dict[str, Any]:
    """Runs the load on a new node, and removes its data afterwards."""
    try:
        with contextlib.closing(Node(data, build=build)) as node:
            lines = json_lines([f"{BUILD}/bench/rpc", "--url", node.url, "--payload", str(payload), "--fresh",
                                "--seconds", str(seconds + .1), "--every", str(STRETCH_SECONDS),
                                "--server", str(node.process.pid)], timeout=seconds + 120)
            threads = thread_split(node.process.pid)
            node.await_rest()
            written = written_bytes(node.process.pid)
        kept = folder_bytes(data)
        weight = {line["bench"]: line["value"] for line in json_lines([f"{BUILD}/bench/store", "--weigh", data])}
    finally:
        shutil.rmtree(data, ignore_errors=True)
    records = weight["store.records"]
    rates = [line["value"] for line in lines if line["bench"] == "rpc.stretch"]
    return {**lines[-1], "rates": rates, "slowest": min(rates), "mean": statistics.mean(rates),
            "threads": [{name: used * 1e6 / records for name, used in threads.items()}],
            "written": written / records / weight["store.record_bytes"],
            "kept": kept / records / weight["store.compressed_bytes"]}


def report(result: dict[str, Any], others: float) -> None:
    print(f"each {STRETCH_SECONDS} s, thousands:", *(f"{rate / 1000:.0f}" for rate in result["rates"]))
    print(f"{result['value']:,.0f} commands/s, p50 {result['p50_us']:,.0f} us, p99 {result['p99_us']:,.0f} us;"
          f" others used {others:.0%} of the cores")
    print(f"CPU a command: {result['server_us']:.1f} us; {split(result['threads'][0])}")
    print(f"slowest {STRETCH_SECONDS} s: {result['slowest'] / result['mean']:.2f} of the mean (aim >= 0.85)")
    print(f"written: {result['written']:.2f}x of the records (aim <= 1.8)")
    print(f"on disk: {result['kept']:.2f}x of the compressed records (aim <= 1.15)")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--seconds", type=int, default=300)
    parser.add_argument("--payload", type=int, default=900)
    parser.add_argument("--build", default=BUILD, help="of the node, to compare another one")
    args = parser.parse_args()
    if args.seconds < STRETCH_SECONDS:
        parser.error(f"--seconds: at least {STRETCH_SECONDS}")
    end_cleanly()
    with tempfile.TemporaryDirectory(prefix="troupe-sustained-", dir=os.environ.get("BENCH_DIR", "/var/tmp")) as folder:
        try:
            with Watch() as watch:
                result = measure(os.path.join(folder, "data"), args.build, args.seconds, args.payload)
            report(result, watch.others)
        except (Absent, RuntimeError) as error:
            sys.exit(f"sustained: {error}")


if __name__ == "__main__":
    main()
