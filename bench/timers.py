#!/usr/bin/env python3
"""How late timers fire when many are due, and what those cost that are not.

    python3 bench/timers.py [--due 1000000] [--seconds 60] [--waiting 10000000]        0 leaves a part out

Each timer that is due has an entity of its own, which is asleep: the node is started anew before the first is due.
"""
import argparse
import glob
import os
import statistics
import subprocess
import sys
import threading
import time

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:0] = [os.path.join(ROOT, "tests", "integration"), os.path.join(ROOT, "tests", "client")]
from node import Node, program, troupe  # noqa: E402
from troupe_client import TroupeClient  # noqa: E402

SETS_A_SECOND = 25000  # at least, so that all are set in time
IDLE_SECONDS = 5
EACH = 20  # timers of an entity, of those that wait


def start() -> Node:
    return Node(args=["--roles", "write", "--examples", "no", "--module",
                      program("ALARM", "tests/fixtures/alarm/alarm.so")], timeout=300)


def to_each(node: Node, entities: int, command: str) -> float:
    began = time.monotonic()
    subprocess.run([troupe(), "bench", "--url", node.url, "--type", "alarm", "--entities", str(entities), "--callers",
                    "2048", "--setup", command, "--query", "Count", "--seconds", "10ms"],
                   check=True, capture_output=True)
    return time.monotonic() - began


def cpu_seconds(node: Node) -> float:
    with open("/proc/%d/stat" % node.pid) as file:
        return sum(map(int, file.read().rsplit(")", 1)[1].split()[11:13])) / os.sysconf("SC_CLK_TCK")


def status_sum(paths: list[str], name: str) -> int:
    total = 0
    for path in paths:
        with open(path) as file:
            total += sum(int(line.split()[1]) for line in file if line.startswith(name + ":"))
    return total


def spread(late_ms: list[float]) -> str:
    late_ms.sort()
    return "least %.0f, median %.0f, p99 %.0f, most %.0f ms" % (
        late_ms[0], statistics.median(late_ms), late_ms[len(late_ms) * 99 // 100], late_ms[-1])


def watch(node: Node, late_ms: list[float], over: threading.Event) -> None:
    """One shard of 64, as a client sees it: with the commit and the feed."""
    with TroupeClient(node.host, node.port) as client:
        position = "end"
        while not over.is_set():
            page = client.feed(position, shards=[1], wait_ms=500)
            now_ms, position = time.time() * 1000, page.position
            late_ms += [now_ms - event.payload["due_ms"] for event in page.events]
            over.wait(.01)


def due(count: int, seconds: int) -> None:
    with start() as node:
        first_ms = int(time.time() + 10 + count / SETS_A_SECOND) * 1000
        took = to_each(node, count, 'Set {"name": "t", "at_ms": {{%d..%d}}}' % (first_ms, first_ms + seconds * 1000))
        node.restart()
        if time.time() * 1000 > first_ms:
            sys.exit("setting them took %.0f s, and the first are due already" % took)
        seen_ms: list[float] = []
        over = threading.Event()
        watcher = threading.Thread(target=watch, args=(node, seen_ms, over))
        watcher.start()
        time.sleep(first_ms / 1000 - time.time())
        cpu = cpu_seconds(node)
        time.sleep(seconds + 1)
        with TroupeClient(node.host, node.port) as client:
            while client.query("$timers", "all", "Timers", {"limit": 1}).payload["items"]:
                time.sleep(1)
            cpu = cpu_seconds(node) - cpu
            over.set()
            watcher.join()
            late_ms, rang, page = [], set(), None
            while page is None or page.more:
                page = client.feed(page.position if page else "")
                for event in page.events:
                    if event.manifest == "Rang":
                        rang.add(event.id)
                        late_ms.append(event.time_ms - event.payload["due_ms"])
        print("%d timers within %d s (set in %.1f s): %d rings of %d entities, %.0f us of CPU each" % (
            count, seconds, took, len(late_ms), len(rang), cpu * 1e6 / count))
        print("  decided late by: %s\n  in the feed late by: %s (%d of them)" % (
            spread(late_ms), spread(seen_ms), len(seen_ms)))
        if not len(late_ms) == len(rang) == count or seen_ms[0] < 0:
            sys.exit("not each once, or early")


def await_rest(node: Node) -> None:
    before = -1.0
    while cpu_seconds(node) - before > .03:
        before = cpu_seconds(node)
        time.sleep(2)


def waiting(count: int) -> None:
    """Beside a store with the same commands, in which a hundredth of the entities set theirs again and again."""
    command = 'SetMany {"count": %d, "after_ms": {{86400000..2592000000}}, "spread_ms": 86400000}' % EACH
    for times in 100, 1:
        with start() as node:
            took = sum(to_each(node, count // EACH // times, command) for _ in range(times))
            await_rest(node)
            node.terminate(300)
            node.start()
            await_rest(node)
            threads = glob.glob("/proc/%d/task/*/status" % node.pid)
            woken = status_sum(threads, "voluntary_ctxt_switches")
            time.sleep(IDLE_SECONDS)
            woken = status_sum(threads, "voluntary_ctxt_switches") - woken
            print("%d timers wait (%.0f s): start %.2f s, %.1f MB resident, %.1f wake-ups a second" % (
                count // times, took, node.started_in, status_sum(["/proc/%d/status" % node.pid], "VmRSS") / 1000,
                woken / IDLE_SECONDS), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--due", type=int, default=1000000)
    parser.add_argument("--seconds", type=int, default=60)
    parser.add_argument("--waiting", type=int, default=10000000)
    args = parser.parse_args()
    if args.due:
        due(args.due, args.seconds)
    if args.waiting:
        waiting(args.waiting)


if __name__ == "__main__":
    main()
