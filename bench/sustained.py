#!/usr/bin/env python3
"""Minutes at full load with large commands: is the rate even, and what is written and kept for it?

    bench/sustained.py [--seconds 300] [--payload 900] [--build build/release]

256 callers deposit into 10,000 accounts, each time with another random text. Bytes written are what the node hands to
the disk from its start to its end, over the bytes of its records. Bytes on disk are its whole folder, journal included,
over the same records compressed by themselves (bench/store_weigh.c). Five minutes take some 40 GB in BENCH_DIR.
"""

import argparse
import os
import statistics
import sys
import tempfile

from machine import Watch, thread_split
from node import BUILD, Absent, Node, end_cleanly, json_lines

STRETCH_SECONDS = 5


def written_bytes(pid: int) -> int:
    with open(f"/proc/{pid}/io", encoding="ascii") as file:
        counts = dict(line.split(": ") for line in file)
    return int(counts["write_bytes"]) - int(counts["cancelled_write_bytes"])


def folder_bytes(folder: str) -> int:
    return sum(os.stat(os.path.join(top, name)).st_blocks * 512 for top, _, names in os.walk(folder) for name in names)


def measure(args: argparse.Namespace, data: str) -> None:
    node = Node(data, build=args.build)
    try:
        with Watch() as watch:
            lines = json_lines([f"{BUILD}/bench/rpc", "--url", node.url, "--payload", str(args.payload), "--fresh",
                                "--seconds", str(args.seconds + .1), "--every", str(STRETCH_SECONDS),
                                "--server", str(node.process.pid)], timeout=args.seconds + 120)
        threads = thread_split(node.process.pid)
        node.await_rest()
        written = written_bytes(node.process.pid)
    finally:
        node.close()
    kept = folder_bytes(data)
    weight = {line["bench"]: line["value"] for line in json_lines([f"{BUILD}/bench/store", "--weigh", data])}
    records = weight["store.records"]
    rates = [line["value"] for line in lines if line["bench"] == "rpc.stretch"]
    whole = lines[-1]
    print(f"each {STRETCH_SECONDS} s, thousands:", *(f"{rate / 1000:.0f}" for rate in rates))
    print(f"{whole['value']:,.0f} commands/s, p50 {whole['p50_us']:,.0f} us, p99 {whole['p99_us']:,.0f} us;"
          f" others used {watch.others:.0%} of the cores")
    print(f"CPU a command: {whole['server_us']:.1f} us;",
          ", ".join(f"{name} {seconds * 1e6 / records:.1f}" for name, seconds in sorted(threads.items())))
    print(f"slowest {STRETCH_SECONDS} s: {min(rates) / statistics.mean(rates):.2f} of the mean (aim >= 0.85)")
    print(f"written: {written / records / weight['store.record_bytes']:.2f}x of"
          f" {records * weight['store.record_bytes'] / 1e9:.1f} GB of records (aim <= 1.8)")
    print(f"on disk: {kept / records / weight['store.compressed_bytes']:.2f}x of"
          f" {records * weight['store.compressed_bytes'] / 1e9:.1f} GB compressed (aim <= 1.15)")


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
            measure(args, os.path.join(folder, "data"))
        except (Absent, RuntimeError) as error:
            sys.exit(f"sustained: {error}")


if __name__ == "__main__":
    main()
