"""One node with many entities, and right after a start. Each measurement has a node of its own."""
import contextlib
import os
import shutil
import sys
import time
from collections.abc import Iterator
from typing import Any

from cluster import Spent, split
from node import BUILD, Node, json_lines

FEW = 10_000
SOME = 100_000
MANY = 1_000_000
AFTER_START_S = 8
DEPOSIT = ("--command", 'Deposit {"amount": 5}')


@contextlib.contextmanager
def new_node(data: str, build: str, *options: str) -> Iterator[Node]:
    node = Node(data, *options, build=build)
    try:
        yield node
    finally:
        node.close()
        shutil.rmtree(data, ignore_errors=True)


def status(node: Node) -> Any:
    return json_lines([f"{BUILD}/cmd/troupe/troupe", "status", "--url", node.url])[-1]


def total(node: Node, field: str) -> int:
    """Returns the sum of a counter over the node's shard threads."""
    return sum(thread.get(field, 0) for thread in status(node)["workers"])


def load(node: Node, entities: int, seconds: float, *options: str) -> dict[str, float]:
    spent = Spent([node.process.pid])
    result = json_lines([f"{BUILD}/cmd/troupe/troupe", "bench", "--url", node.url, "--entities", str(entities),
                         "--seconds", f"{seconds:g}s", *options], timeout=3600)[-1]
    if os.environ.get("BENCH_THREADS") and options[-2:] == DEPOSIT:
        threads = {name: used * 1e6 / result["commands"] for name, used in spent.end()[0].items()}
        print(f"    {entities:,} entities, {result['perSecond']:,.0f}/s: {split(threads)}", file=sys.stderr)
    return dict(result)


def fill(node: Node, entities: int, events: int, *options: str) -> None:
    """Opens the accounts, and deposits until they have so many events on average."""
    done = entities + load(node, entities, 1, *options)["commands"]
    while done < entities * events:
        done += load(node, entities, 5, *options, *DEPOSIT)["commands"]


def rate(node: Node, entities: int, seconds: float, *options: str) -> float:
    return load(node, entities, seconds, *options, *DEPOSIT)["perSecond"]


def many(data: str, build: str, count: int, seconds: float) -> list[dict[str, float]]:
    """Returns `count` rounds of the rate for each number of entities."""
    with new_node(data, build) as node:
        sizes = {"few": FEW, "some": SOME, "many": MANY}
        for name, entities in sizes.items():
            fill(node, entities, 3, "--prefix", name)
        return [{name: rate(node, entities, seconds, "--prefix", name) for name, entities in sizes.items()}
                for _ in range(count)]


def _after_start(node: Node, how: str) -> dict[str, Any]:
    before = rate(node, FEW, AFTER_START_S)
    if how == "killed":
        node.process.kill()
    node.close()
    node.start()
    ready_s = time.monotonic() - node.started
    seconds = [load(node, FEW, 1, *DEPOSIT) for _ in range(AFTER_START_S)]
    return {how: sum(one["commands"] for one in seconds) / sum(one["seconds"] for one in seconds),
            f"{how}_before": before, f"{how}_seconds": [one["perSecond"] for one in seconds],
            f"{how}_ready_s": ready_s, f"{how}_lookups": total(node, "idLookups")}


def started(data: str, build: str, commands: int = 4_000_000, count: int = 1) -> list[dict[str, Any]]:
    """Returns `count` rounds of the rates before and after kill -9, and before and after a clean stop."""
    with new_node(data, build) as node:
        fill(node, FEW, commands // FEW)
        return [{**_after_start(node, "killed"), **_after_start(node, "stopped")} for _ in range(count)]
