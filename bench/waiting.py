#!/usr/bin/env python3
"""What runs of process managers cost while they wait, and whether a failing run holds back others.

    python3 bench/waiting.py [--runs 1000000] [--behind 100000]        0 leaves a part out

--runs: each of half as many orders gets two runs. One waits for an event, and the other sleeps. The node is restarted
before the runs exist, and again while all of them wait. Then each run must wake and send its command once.
--behind: one order's run always fails, and so many later orders of its shard must be confirmed.

It needs `make all typescript`. The workers are those of waiting.mjs, and the stores are put into BENCH_DIR.
"""
import argparse
import contextlib
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from typing import Any

from machine import resident_bytes
from node import BUILD, Node, end_cleanly

WORKER = "build/typescript/waiting.mjs"  # beside the package
STALL_SECONDS = 120
RESTARTS = 3


class Shop:
    def __init__(self, folder: str, *options: str) -> None:
        self.node = Node(f"{folder}/data", "--examples", "no", *options)
        self.log, self.wake_at_ms = f"{folder}/workers.log", 0
        self.workers: list[subprocess.Popen[bytes]] = []

    def command(self, *words: str) -> list[str]:
        return [f"{BUILD}/cmd/troupe/troupe", *words, "--url", self.node.url, "--timeout", "120s"]

    def troupe(self, *words: str) -> str:
        return subprocess.check_output(self.command(*words), text=True)

    def start(self, *parts: str) -> None:
        with open(self.log, "a") as log:
            self.workers.append(subprocess.Popen(["node", WORKER, *parts], stdout=log, stderr=log, env={
                **os.environ, "TROUPE_URL": self.node.url, "WAKE_AT_MS": str(self.wake_at_ms)}))
        if "aggregates" in parts:
            self.await_count("types", lambda: '"order"' in self.troupe("types"), 1)

    def stop_workers(self) -> None:
        for worker in self.workers:
            worker.terminate()
        while self.workers:
            self.workers.pop().wait()

    def send_to_each(self, orders: int, command: str) -> None:
        self.troupe("bench", "--type", "order", "--entities", str(orders), "--callers", "2048", "--setup", command,
                    "--query", "Ping", "--seconds", "10ms")

    def status(self, process: str) -> dict[str, Any]:
        listed = json.loads(self.troupe("status", "--json")).get("consumers", [])
        return next((one for one in listed if one["name"] == process), {})

    def await_count(self, what: str, count: Callable[[], int], wanted: int, not_before: float = 0) -> float:
        """Returns the seconds that it has taken. Ends the program if the count stalls after the time `not_before`."""
        began, last, changed = time.time(), -1, 0.0
        while (now := count()) < wanted:
            if now != last:
                last, changed = now, time.time()
            if time.time() > max(changed, not_before) + STALL_SECONDS or any(one.poll() for one in self.workers):
                with open(self.log) as log:
                    sys.exit(f"{what}: stalled at {now:,} of {wanted:,}\n{log.read()[-1000:]}")
            time.sleep(0.5)
        return time.time() - began

    def await_field(self, process: str, field: str, wanted: int, not_before: float = 0) -> float:
        return self.await_count(f"{process}, {field}", lambda: int(self.status(process).get(field, 0)), wanted,
                                not_before)

    def events(self) -> Iterator[dict[str, Any]]:
        with subprocess.Popen(self.command("feed", "--type", "order"), stdout=subprocess.PIPE,
                              stderr=subprocess.DEVNULL, text=True) as feed:
            yield from map(json.loads, feed.stdout or ())

    def restart(self, what: str) -> None:
        """Prints the medians of some starts without workers. The first start after a load has more to do."""
        self.stop_workers()
        seconds, sizes = [], []
        for _ in range(RESTARTS):
            self.node.process.terminate()
            self.node.process.wait()
            self.node.close()
            self.node.start()
            seconds.append(time.monotonic() - self.node.started)
            self.node.await_rest()
            sizes.append(resident_bytes(self.node.process.pid) / 2**20)
        print(f"{what}: start {statistics.median(seconds):.2f} s (slowest {max(seconds):.2f}),"
              f" {statistics.median(sizes):.1f} MiB resident (most {max(sizes):.1f})", flush=True)

    def close(self) -> None:
        for worker in self.workers:
            worker.kill()
            worker.wait()
        self.node.close()


@contextlib.contextmanager
def opened(*options: str) -> Iterator[Shop]:
    with tempfile.TemporaryDirectory(prefix="troupe-bench.", dir=os.environ.get("BENCH_DIR", "/var/tmp")) as folder:
        with contextlib.closing(Shop(folder, *options)) as shop:
            shop.start("aggregates")
            yield shop


def check_once(counts: Counter[str], event: str, orders: int) -> None:
    if len(counts) != orders or counts.total() != orders:
        sys.exit(f"{orders:,} orders should have {event} once: {len(counts):,} have it, {counts.total():,} times")


def waiting(orders: int) -> None:
    with opened() as shop:
        shop.send_to_each(orders, "Place")
        shop.restart(f"{orders:,} orders without runs")
        shop.start("aggregates", "approval")
        took = shop.await_field("approval", "waiting", orders)
        print(f"{orders:,} runs wait for an event after {took:.0f} s", flush=True)
        # The sleeps must outlast their own start and the restarts. They end while the other runs are woken.
        wake_at = time.time() + 1.5 * took + 20
        shop.wake_at_ms = int(wake_at * 1000)
        shop.start("reminder")
        print(f"{orders:,} runs sleep after {shop.await_field('reminder', 'waiting', orders):.0f} s", flush=True)
        shop.restart(f"the same with {2 * orders:,} runs")
        found = sum(int(shop.status(name).get("waiting", 0)) for name in ("approval", "reminder"))
        if time.time() > wake_at or found != 2 * orders:
            sys.exit(f"{found:,} runs wait after the restarts, and the sleeps end in {wake_at - time.time():.0f} s")

        began = time.time()
        shop.start("aggregates")
        shop.start("approval", "reminder")
        shop.send_to_each(orders, "Approve")
        for name in ("approval", "reminder"):
            shop.await_field(name, "commands", orders, not_before=wake_at)
        took = time.time() - began
        counts: dict[str, Counter[str]] = {name: Counter() for name in ("Placed", "Approved", "Confirmed", "Reminded")}
        for event in shop.events():
            counts[event["event"]][event["id"]] += 1
            if event["event"] == "Reminded" and event["timeMs"] < shop.wake_at_ms or \
                    event["event"] == "Confirmed" and event["id"] not in counts["Approved"]:
                sys.exit(f"a run has woken early: {event}")
        for name, some in counts.items():
            check_once(some, name, orders)
        print(f"each of the {2 * orders:,} runs has woken once and none early, within {took:.0f} s", flush=True)


def failing(orders: int) -> None:
    def unfinished() -> list[str]:
        listed = shop.troupe("process", "runs", "checkout", "--state", "unfinished", "--json")
        return [json.loads(line)["id"] for line in listed.splitlines()]

    with opened("--shards", "1") as shop:
        shop.troupe("send", "order/poison", "Place")
        shop.send_to_each(orders, "Place")
        shop.start("checkout")
        took = shop.await_field("checkout", "commands", orders)
        confirmed = Counter(event["id"] for event in shop.events() if event["event"] == "Confirmed")
        check_once(confirmed, "Confirmed", orders)
        shop.await_count("only the failing run is left", lambda: unfinished() == ["poison"], 1)
        print(f"behind one failing run, all {orders:,} later runs of its shard have finished within {took:.0f} s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=1_000_000)
    parser.add_argument("--behind", type=int, default=100_000)
    args = parser.parse_args()
    end_cleanly()
    shutil.copy("bench/waiting.mjs", WORKER)
    if args.runs:
        waiting(args.runs // 2)
    if args.behind:
        failing(args.behind)


if __name__ == "__main__":
    main()
