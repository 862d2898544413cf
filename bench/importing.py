#!/usr/bin/env python3
"""Measures `troupe import` of a journal with one event for each command, whose entities are interleaved.

    python3 bench/importing.py [--events 10000000] [--entities 100000] [--format jsonl|csv] [--worker] [--kill]

Prints one JSON line. After the import it runs the import again, and reads the feed to check that each event is there
once. With --kill the first import and the node get SIGKILL halfway, so that the second import writes the rest.
--worker imports events of an aggregate in Python instead of the built-in account.
"""
import argparse
import contextlib
import json
import os
import random
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

from machine import tree_seconds
from node import BUILD, Node, end_cleanly

TROUPE = f"{BUILD}/cmd/troupe/troupe"
WORKER = "tests/integration/people.py"
BEGIN_MS = 1_500_000_000_000


def lines(options: argparse.Namespace, counts: list[int]) -> Iterator[str]:
    """Yields the input, and counts each entity's events."""
    choose = random.Random(1).randrange
    kind = "person" if options.worker else "account"
    if options.format == "csv":
        yield "type,id,seq,event,version,data,timeMs,metadata\n"
    for i in range(options.events):
        n = choose(options.entities)
        seq = counts[n] = counts[n] + 1
        if options.worker:
            event, data = "Noted", f'{{"text":"invoice {i}","tag":""}}'
        elif seq == 1:
            event, data = "AccountOpened", "{}"
        else:
            event, data = "MoneyDeposited", f'{{"amount":100,"balance":{100 * (seq - 1)},"ref":"invoice {i}"}}'
        if options.format == "csv":
            data = data.replace('"', '""')
            yield f'{kind},e{n},{seq},{event},1,"{data}",{BEGIN_MS + 7 * i},"{{""user"":""u{n % 977}""}}"\n'
        else:
            yield (f'{{"type":"{kind}","id":"e{n}","seq":{seq},"event":"{event}","version":1,"data":{data},'
                   f'"timeMs":{BEGIN_MS + 7 * i},"commandId":"{i:032x}","metadata":{{"user":"u{n % 977}"}}}}\n')


def peak_mib(pid: int) -> float:
    with contextlib.suppress(OSError), open(f"/proc/{pid}/status") as status:
        return next((round(int(line.split()[1]) / 1024, 1) for line in status if line.startswith("VmHWM")), 0)
    return 0


def troupe(node: Node, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([TROUPE, *words, "--url", node.url], capture_output=True, text=True, timeout=60)


def run_import(node: Node, path: str, kill_at: str | None) -> dict[str, Any]:
    """Runs one import. Kills it and the node as soon as the entity `kill_at` has events."""
    began, node_before, peak = time.monotonic(), tree_seconds(node.process.pid), 0.0
    with subprocess.Popen([TROUPE, "import", path, "--json", "--url", node.url], stdout=subprocess.PIPE) as process:
        while (ended := os.wait4(process.pid, os.WNOHANG))[0] == 0:
            peak = max(peak, peak_mib(process.pid))
            if kill_at and troupe(node, "events", kill_at, "--limit", "1").stdout:
                process.kill()
                node.process.kill()
                node.close()
                node.start()
                return {"killed_after_s": round(time.monotonic() - began, 1)}
            time.sleep(0.05)
        if ended[1] != 0 or process.stdout is None:
            raise RuntimeError("the import has failed")
        counts = json.load(process.stdout)
    seconds = time.monotonic() - began
    return {"imported": counts["imported"], "present": counts["present"], "seconds": round(seconds, 1),
            "events_per_s": round((counts["imported"] + counts["present"]) / seconds),
            "import_cpu_s": round(ended[2].ru_utime + ended[2].ru_stime, 1),
            "node_cpu_s": round(tree_seconds(node.process.pid) - node_before, 1),
            "import_peak_mib": peak, "node_peak_mib": peak_mib(node.process.pid)}


def check_feed(node: Node, counts: list[int]) -> None:
    seen = [0] * len(counts)
    with subprocess.Popen([TROUPE, "feed", "--url", node.url], stdout=subprocess.PIPE,
                          stderr=subprocess.DEVNULL) as feed:
        for line in feed.stdout or ():
            _, entity, seq, _ = line.split(b",", 3)
            n = int(entity[len('"id":"e'):-1])
            seen[n] += 1
            if int(seq[len('"seq":'):]) != seen[n]:
                raise RuntimeError(f"out of order: {line!r}")
    if seen != counts:
        raise RuntimeError(f"the feed has {sum(seen)} events instead of {sum(counts)}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--events", type=int, default=10_000_000)
    parser.add_argument("--entities", type=int, default=100_000)
    parser.add_argument("--format", choices=("jsonl", "csv"), default="jsonl")
    parser.add_argument("--worker", action="store_true")
    parser.add_argument("--kill", action="store_true")
    options = parser.parse_args()
    end_cleanly()
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="troupe-bench-", dir="/var/tmp"))
        path, counts = f"{folder}/events", [0] * options.entities
        with open(path, "w") as file:
            file.writelines(lines(options, counts))
            file.flush()
            os.fsync(file.fileno())
        node = stack.enter_context(contextlib.closing(Node(f"{folder}/data")))
        if options.worker:
            worker = stack.enter_context(subprocess.Popen(
                [sys.executable, WORKER], env={**os.environ, "TROUPE_URL": node.url}, stderr=subprocess.DEVNULL))
            stack.callback(worker.kill)
            while "person" not in troupe(node, "types").stdout and worker.poll() is None:
                time.sleep(0.05)
        ids = sorted(f"e{n}" for n, count in enumerate(counts) if count)  # the order in which they are written
        middle = ("person/" if options.worker else "account/") + ids[len(ids) // 2]
        result = {**vars(options), "input_mib": os.path.getsize(path) >> 20,
                  "first": run_import(node, path, middle if options.kill else None),
                  "again": run_import(node, path, None)}
        check_feed(node, counts)
        print(json.dumps({**result, "each_once": True}))


if __name__ == "__main__":
    main()
