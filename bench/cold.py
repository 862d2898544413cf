"""Ten million entities, of which the node's memory holds a tenth, beside PostgreSQL with the same rows.

BENCH_ENTITIES and BENCH_EVENTS change the size. Both stores are generated in bulk, which takes minutes and 10 GB, so
all rounds run directly after each other.
"""
import contextlib
import json
import os
import shutil
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import size
from machine import Watch
from node import BUILD, Node, json_lines
from peers.postgres import Postgres

ENTITIES = int(os.environ.get("BENCH_ENTITIES", 10_000_000))
EVENTS = int(os.environ.get("BENCH_EVENTS", 10))
ACCOUNT_BYTES = 650  # in memory, with 10 events; with 20 it is 1000
EVENT_BYTES = 8  # the payload of a small deposit
CHECKPOINT_COMMANDS = (256 << 20) // 100  # The record of such a deposit takes at least 100 bytes of the journal.
GENERATED = ("--prefix", "acc-")


def _troupe(node: Node, *words: str) -> Any:
    return json_lines([f"{BUILD}/cmd/troupe/troupe", *words, "--url", node.url])[-1]


def _generate(data: str, build: str) -> None:
    """The process managers of a store that has grown over time would have read its events."""
    json_lines([f"{BUILD}/bench/store", "--generate", data, "--entities", str(ENTITIES), "--events", str(EVENTS),
                "--snapshots"], timeout=3600)
    with contextlib.closing(Node(data, build=build)) as node:
        for number in range(0, ENTITIES, max(1, ENTITIES // 20)):
            reply = _troupe(node, "query", f"account/acc-{number}", "Balance")["reply"]
            if reply.get("balance", 0) != (EVENTS - 1) * 100:
                raise RuntimeError(f"the generated account {number} is wrong: {reply}")
        groups = _troupe(node, "cluster", "status", "--json")["groups"][:-1]
        reach = {"shards": [group["shard"] for group in groups], "offsets": [group["commit"] for group in groups]}
        for process in _troupe(node, "status")["workers"][0]["processes"]:
            _troupe(node, "send", f"process/{process['name']}", "Reach", json.dumps(reach))


def _fill_memory(node: Node) -> None:
    """Sends deposits until each load of an entity evicts another."""
    deadline = time.monotonic() + 900
    while not size.total(node, "passivated"):
        if time.monotonic() > deadline:
            raise RuntimeError("the entities do not fill the node's memory")
        size.rate(node, ENTITIES, 5, *GENERATED)


def _rate_with_checkpoint(node: Node, seconds: float) -> float:
    """Measures until the journal has grown by one checkpoint's worth."""
    parts = [size.load(node, ENTITIES, seconds, *GENERATED, *size.DEPOSIT)]
    while sum(part["commands"] for part in parts) < CHECKPOINT_COMMANDS:
        parts.append(size.load(node, ENTITIES, seconds / 2, *GENERATED, *size.DEPOSIT))
    return sum(part["commands"] for part in parts) / sum(part["seconds"] for part in parts)


@contextlib.contextmanager
def _paused(node: Node) -> Iterator[None]:
    """The node's background work can last minutes. This way it slows the node's next round, and not the controls."""
    node.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


def _round(node: Node, warm: Node, postgres: Postgres, seconds: float) -> dict[str, float]:
    with Watch() as watch:
        size.rate(node, ENTITIES, seconds / 2, *GENERATED)
        reads = size.status(node)["feeds"]["reads"]
        value = _rate_with_checkpoint(node, seconds)
        if size.status(node)["feeds"]["reads"] > reads:
            raise RuntimeError("the node has read its feed, although no client does")
        with _paused(node):
            size.rate(warm, size.FEW, 1)
            few = size.rate(warm, size.FEW, seconds / 2)
            warm.await_rest()
            postgres.run(64, max(1, round(seconds / 2)))
            theirs = postgres.run(64, max(1, round(seconds)))["value"]
    return {"value": value, "few": few, "postgres": theirs, "others": watch.others}


def rounds(folder: str, build: str, count: int, seconds: float) -> list[dict[str, float]]:
    data = os.path.join(folder, "troupe")
    os.mkdir(folder)
    with contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, folder, ignore_errors=True)
        with ThreadPoolExecutor() as pool:
            generated = pool.submit(_generate, data, build)
            postgres = stack.enter_context(contextlib.closing(Postgres(folder, ENTITIES, EVENTS, EVENT_BYTES)))
            generated.result()
        node = stack.enter_context(
            size.new_node(data, build, "--memory", str(ENTITIES * ACCOUNT_BYTES // 10), "--passivate", "1h"))
        start_s = time.monotonic() - node.started
        _fill_memory(node)
        warm = stack.enter_context(size.new_node(os.path.join(folder, "warm"), build, "--passivate", "1h"))
        size.fill(warm, size.FEW, 1)
        return [{**_round(node, warm, postgres, seconds), "start_s": start_s} for _ in range(count)]
