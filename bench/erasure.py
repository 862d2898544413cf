#!/usr/bin/env python3
"""Erases people from a large store while it serves commands (docs/benchmarks.md).

    erasure.py DIRECTORY [EVENTS]       EVENTS defaults to 100,000,000

It fills one node with deposits to a million accounts, so that each account's events lie all over the log; a directory
that is already filled is used again. Then it erases 1,000 of the accounts. It measures deposits to 10,000 accounts
before the erasure and during its first three minutes, in windows of ten seconds. The load then ends, because it makes
the erasure ten times as long.
"""
import json
import os
import random
import statistics
import subprocess
import sys
import time

BUILT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "build", "release", "cmd")
ACCOUNTS, PEOPLE, WINDOW_S, CALM_WINDOWS, LOADED_WINDOWS = 1_000_000, 1000, 10, 6, 18


def troupe(url: str, *words: str) -> list[str]:
    return [os.path.join(BUILT, "troupe", "troupe"), *words, "--url", url]


def deposit(url: str, accounts: int = 10_000, fields: str = "", *flags: str) -> float:
    """Returns the number of commands a second."""
    load = troupe(url, "bench", "--entities", str(accounts), "--seconds", str(WINDOW_S), "--json", "--command",
                  'Deposit {"amount": 5%s}' % fields, *flags)
    return float(json.loads(subprocess.check_output(load))["perSecond"])


def peak_mb(pid: int) -> int:
    with open(f"/proc/{pid}/status") as status:
        return next(int(line.split()[1]) for line in status if line.startswith("VmHWM")) // 1024


def fill(url: str, events: int) -> None:
    setup = ["--setup", "Open"]
    while (stored := json.loads(subprocess.check_output(troupe(url, "status", "--json")))["offsets"]) < events:
        deposit(url, ACCOUNTS, ', "ref": "{{text 20}}"', "--callers", "4096", *(setup if stored < ACCOUNTS else []))


def measure(url: str, pid: int) -> None:
    deposit(url)  # loads the accounts
    before = [deposit(url) for _ in range(CALM_WINDOWS)]
    calm = statistics.mean(before)
    print(f"before: {calm:,.0f} commands/s ({min(before):,.0f} to {max(before):,.0f}), peak {peak_mb(pid)} MB",
          flush=True)
    began = time.monotonic()
    during: list[float] = []
    erasure = troupe(url, "erase", "-", "--why", "a benchmark")
    with subprocess.Popen(erasure, stdin=subprocess.PIPE, text=True) as erase:
        assert erase.stdin
        erase.stdin.writelines(f"account/bench-{i}\n" for i in random.sample(range(ACCOUNTS), PEOPLE))
        erase.stdin.close()
        while erase.poll() is None and len(during) < LOADED_WINDOWS:
            during.append(deposit(url) / calm)
        print(f"during: {statistics.mean(during):.2f} of that ({min(during):.2f} to {max(during):.2f})", flush=True)
    print(f"erased in {time.monotonic() - began:.0f} s with exit code {erase.returncode}, peak {peak_mb(pid)} MB")


def main(data: str, events: str = "100000000") -> None:
    start = [os.path.join(BUILT, "trouped", "trouped"), "--data", data]
    with subprocess.Popen(start, stdout=subprocess.PIPE, text=True) as node:
        try:
            assert node.stdout
            url = next(line.split()[1] for line in node.stdout if line.startswith("ready "))
            fill(url, int(events))
            measure(url, node.pid)
        finally:
            node.terminate()


if __name__ == "__main__":
    main(*sys.argv[1:])
