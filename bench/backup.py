#!/usr/bin/env python3
"""What a backup costs commands under full load, and how long first and second ones of a large store take.

    make tools build/release/bench/store
    bench/backup.py [--events 100000000] [--rounds 8] [--seconds 5] [--nodes 1] [--only load|times]

times  A store of so many generated events, ten times that of the restarts of idle.py, is backed up; then again and
       again, after more and more new commands. It takes minutes, and some GB in BENCH_DIR.
load   256 callers deposit for the whole time. Stretches without a backup and with one take turns, in changing order. In
       the latter a first backup runs all the time. A pause is the longest that any one call waited.
"""

import argparse
import contextlib
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from typing import Any

from machine import Watch
from node import BUILD, Absent, Node, end_cleanly, json_lines

sys.path.append(os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "tests", "chaos"))
import steady  # noqa: E402

TROUPE = f"{BUILD}/cmd/troupe/troupe"
NEW_COMMANDS = (0, 10_000, 100_000, 1_000_000, 4_000_000)
SLICE_MS = 100


def backup_command(place: str, urls: str) -> list[str]:
    return [TROUPE, "backup", place, "--url", urls, "--json"]


def folder_bytes(folder: str) -> int:
    return sum(os.path.getsize(os.path.join(top, name)) for top, _, names in os.walk(folder) for name in names)


def deposit(urls: str, count: int) -> None:
    """At least so many; a second's worth of a slow load where they are few."""
    load = steady.Steady([urls], f"new{count}", count if count < 50_000 else 0, min(10_000, count // 10), SLICE_MS)
    try:
        while sum(s.done for s in load.slices) < count:
            load.wait_past(time.monotonic())
        for text in load.finish():
            raise RuntimeError(text)
    finally:
        load.kill()


def times(nodes: list[Node], urls: str, place: str, events: int) -> None:
    print(f"{'backup':8} {'records':>12} {'MB':>9} {'s':>8} {'us a record':>12} {'others':>7}")
    for number, count in enumerate((0, *(n for n in NEW_COMMANDS if n <= events // 2))):
        if count:
            deposit(urls, count)
        for node in nodes:
            node.await_rest(1800)
        with Watch() as watch:
            said: Any = json_lines(backup_command(place, urls), timeout=7200)[-1]
        each = f"{watch.seconds * 1e6 / said['records']:.2f}" if count or number == 0 else ""
        print(f"{'second' if number else 'first':8} {said['records']:12,} {said['bytes'] / 1e6:9.1f}"
              f" {watch.seconds:8.2f} {each:>12} {watch.others:7.0%}", flush=True)
    shutil.rmtree(place)


def back_up_until(end: float, urls: str, place: str) -> int:
    """First backups, one after the other; the bytes that they wrote."""
    written = 0
    while time.monotonic() < end:
        with contextlib.suppress(subprocess.TimeoutExpired):
            subprocess.run(backup_command(place, urls), check=True, stdout=subprocess.DEVNULL,
                           timeout=end - time.monotonic())
        written += folder_bytes(place)
        shutil.rmtree(place, ignore_errors=True)
    return written


def under_load(urls: str, place: str, rounds: int, seconds: float) -> None:
    load = steady.Steady(urls.split(","), "load", 0, slice_ms=SLICE_MS)
    stretches: dict[bool, list[list[steady.Slice]]] = {False: [], True: []}
    written = 0
    try:
        load.wait_past(time.monotonic() + seconds)
        with Watch() as watch:
            for number in range(2 * rounds):
                backing_up, begin = number % 4 in (1, 2), time.monotonic()
                written += back_up_until(begin + seconds, urls, place) if backing_up else 0
                load.wait_past(begin + seconds)
                stretches[backing_up].append(load.between(begin, begin + seconds))
        for text in load.finish():
            raise RuntimeError(text)
    finally:
        load.kill()
    rates = {key: [steady.per_second(one) for one in some] for key, some in stretches.items()}
    for key, name in ((False, "without"), (True, "with a backup")):
        pauses = [max(s.longest_ms for s in one) for one in stretches[key]]
        p99 = steady.percentile_ms((s for one in stretches[key] for s in one), .99)
        print(f"{name:14} {statistics.mean(rates[key]):8,.0f} commands/s, p99 {p99:.1f} ms; the longest pause"
              f" {max(pauses):.0f} ms (aim <= 50), of each stretch:", *(f"{pause:.0f}" for pause in pauses))
    costs = [1 - beside / alone for alone, beside in zip(rates[False], rates[True])]
    print(f"a backup costs {1 - sum(rates[True]) / sum(rates[False]):.1%} of the rate (aim < 10 %), in each round:",
          *(f"{cost:.0%}" for cost in costs))
    print(f"it wrote {written / rounds / seconds / 1e6:.1f} MB/s; others used {watch.others:.0%} of the cores")


def measure(args: argparse.Namespace, folder: str) -> None:
    data, place = os.path.join(folder, "data"), os.path.join(folder, "backup")
    json_lines([f"{BUILD}/bench/store", "--generate", data, "--entities", str(args.events // 10), "--events", "10",
                "--type", "account"], timeout=7200)
    print(f"a store of {args.events:,} events, {folder_bytes(data) / 1e9:.2f} GB", flush=True)
    nodes = [Node(data)]
    try:
        for number in range(1, args.nodes):
            nodes.append(Node(f"{data}{number}", "--join", nodes[0].url))
        for node in nodes:
            node.await_rest(1800)
        urls = ",".join(node.url for node in nodes)
        if args.only != "load":
            times(nodes, urls, place, args.events)
        if args.only != "times":
            under_load(urls, place, args.rounds, args.seconds)
    finally:
        for node in nodes:
            node.close()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--events", type=int, default=100_000_000)
    parser.add_argument("--rounds", type=int, default=8)
    parser.add_argument("--seconds", type=float, default=5, help="of a stretch")
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--only", choices=("load", "times"))
    args = parser.parse_args()
    if args.events < 10 or args.rounds < 1 or args.seconds < 1:
        parser.error("at least 10 events, a round and a second")
    end_cleanly()
    with tempfile.TemporaryDirectory(prefix="troupe-backup-", dir=os.environ.get("BENCH_DIR", "/var/tmp")) as folder:
        try:
            measure(args, folder)
        except (Absent, RuntimeError, subprocess.CalledProcessError) as error:
            sys.exit(f"backup: {error}")


if __name__ == "__main__":
    main()
