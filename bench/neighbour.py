#!/usr/bin/env python3
"""What a noisy customer costs a quiet one, on a node with encryption and tokens.

    bench/neighbour.py [--rounds 21] [--seconds 1] [--rate 5000] [--limit 1000]

The quiet one sends durable commands at --rate. The noisy one has a token for --limit calls a second, and sends all
that it can. In each round the quiet one's p99 is measured alone and beside each sort of noise; rounds are many and
short, since one slow sync decides a p99, and the ratios are those of the medians. Ends with 1 if a command of the
quiet one fails, or a ratio of a limited token is over 1.3.
"""

import argparse
import contextlib
import json
import multiprocessing
import os
import random
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from typing import Any

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
P99_WITHIN = 1.3
FLOODERS = 8
WRK = 'wrk.method = "POST"\nwrk.body = \'{"amount": 1}\'\nwrk.headers["Content-Type"] = "application/json"\n' \
    'wrk.headers["Authorization"] = "Bearer " .. os.getenv("TROUPE_TOKEN")\n'

sys.path[0] = os.path.join(ROOT, "tests", "integration")  # It has a node.py too.
from node import troupe  # noqa: E402
from safe import SafeNode, wire  # noqa: E402

Noise = Callable[[SafeNode, str], contextlib.AbstractContextManager[None]]


@contextlib.contextmanager
def running(command: list[str], environment: dict[str, str]) -> Iterator[None]:
    with subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            yield
            if process.poll() is not None:
                raise RuntimeError(f"{command[0]} has ended too early")
        finally:
            process.kill()


def callers(node: SafeNode, token: str) -> contextlib.AbstractContextManager[None]:
    return running([troupe(), "bench", "--entities", "100", "--callers", "256", "--seconds", "10m", "--keep-going",
                    "--command", 'Deposit {"amount": 1}'], node.environment(token))


def flood(node: SafeNode, token: str) -> None:
    calls = [wire._call(wire.COMMAND, "account", f"bench-{i}", "Deposit", {"amount": 1}) for i in range(100)]
    message = b"".join(wire.encode_call(call, i) for i, call in enumerate(calls, 1)) + wire.chunk(2, token)
    with node.client(token) as client:
        client.link.send(message)
        while True:
            client.link.ask(message)


@contextlib.contextmanager
def deaf(node: SafeNode, token: str) -> Iterator[None]:
    fork = multiprocessing.get_context("fork")  # A node cannot be pickled.
    processes = [fork.Process(target=flood, args=(node, token)) for _ in range(FLOODERS)]
    for process in processes:
        process.start()
    try:
        yield
        if not all(process.is_alive() for process in processes):
            raise RuntimeError("a connection of the flood has ended")
    finally:
        for process in processes:
            process.kill()
            process.join()


def wrk(node: SafeNode, token: str) -> contextlib.AbstractContextManager[None]:
    script = node.data + ".lua"
    with open(script, "w") as file:
        file.write(WRK)
    url = "https://%s:%d/v1/account/bench-0/Deposit" % node.http
    return running(["wrk", "-t1", "-c64", "-d10m", "-s", script, url], node.environment(token))


# What it is called, how it is made, and whether its token has the limit.
NOISES: list[tuple[str, Noise, bool]] = [
    ("alone", lambda node, token: contextlib.nullcontext(), True),
    ("256 callers of the C client", callers, True),
    (f"{FLOODERS} connections that ignore BUSY", deaf, True),
    ("64 connections of wrk that ignore 429", wrk, True),
    ("256 callers without a limit", callers, False),
]


def quiet(node: SafeNode, token: str, *words: str) -> dict[str, Any]:
    done = subprocess.run([troupe(), "bench", "--entities", "1000", *words], env=node.environment(token),
                          capture_output=True, text=True)
    if done.returncode != 0:
        raise RuntimeError(done.stderr)
    result: dict[str, Any] = json.loads(done.stdout)
    return result


def main() -> int:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    for name, default in (("rounds", 21), ("seconds", 1), ("rate", 5000), ("limit", 1000)):
        parser.add_argument("--" + name, type=int, default=default)
    args = parser.parse_args()
    p99s: dict[str, list[float]] = {name: [] for name, _, _ in NOISES}
    with tempfile.TemporaryDirectory(prefix="neighbour-", dir=os.path.join(ROOT, "build")) as folder, \
            SafeNode(data=os.path.join(folder, "data")) as node:
        own = node.token("quiet", "write")
        tokens = {True: node.token("noisy", "write", rate=args.limit), False: node.token("free", "write")}
        quiet(node, own, "--seconds", "1")
        for number in range(args.rounds):
            for name, noise, limited in random.Random(number).sample(NOISES, len(NOISES)):
                with noise(node, tokens[limited]):
                    p99s[name].append(quiet(node, own, "--rate", str(args.rate), "--warm-up", "300ms", "--seconds",
                                            str(args.seconds), "--command", 'Deposit {"amount": 1}')["p99Us"])
    missed = False
    for name, _, limited in NOISES:
        low, median, high = statistics.quantiles(p99s[name], n=4)
        ratio = median / statistics.median(p99s["alone"])
        missed |= limited and ratio > P99_WITHIN
        print(f"{name:40} p99 {median:8,.0f} us  {ratio:5.2f}x  (quartiles {low:,.0f} and {high:,.0f} us)")
    return int(missed)


if __name__ == "__main__":
    sys.exit(main())
