"""One node with many entities, with more than its memory holds, and right after a start.

Each function makes a node of its own, and returns the rate as "value" and the rate to compare it with as "base".
"""
import contextlib
import os
import shutil
import sys
from collections.abc import Iterator

from cluster import Spent, split
from node import BUILD, Node, json_lines

FEW = 10_000
MANY = int(os.environ.get("BENCH_ENTITIES", 1_000_000))
EVENTS = int(os.environ.get("BENCH_EVENTS", 20))  # of each entity that does not fit into memory
ACCOUNT_BYTES = 1000  # in memory, with so many events
DEPOSIT = ("--command", 'Deposit {"amount": 5}')


@contextlib.contextmanager
def _node(data: str, build: str, *options: str) -> Iterator[Node]:
    node = Node(data, *options, build=build)
    try:
        yield node
    finally:
        node.close()
        shutil.rmtree(data, ignore_errors=True)


def _load(node: Node, entities: int, seconds: float, *options: str) -> dict[str, float]:
    spent = Spent([node.process.pid])
    result = json_lines([f"{BUILD}/cmd/troupe/troupe", "bench", "--url", node.url, "--entities", str(entities),
                         "--seconds", f"{seconds:g}s", *options], timeout=3600)[-1]
    if os.environ.get("BENCH_THREADS") and options[-2:] == DEPOSIT:
        threads = {name: used * 1e6 / result["commands"] for name, used in spent.end()[0].items()}
        print(f"    {entities:,} entities, {result['perSecond']:,.0f}/s: {split(threads)}", file=sys.stderr)
    return dict(result)


def _fill(node: Node, entities: int, events: int, *options: str) -> None:
    """Opens the accounts, and deposits until they have so many events on average."""
    done = entities + _load(node, entities, 1, *options)["commands"]
    while done < entities * events:
        done += _load(node, entities, 5, *options, *DEPOSIT)["commands"]


def _rate(node: Node, entities: int, seconds: float, *options: str) -> float:
    return _load(node, entities, seconds, *options, *DEPOSIT)["perSecond"]


def _beside_few(node: Node, events: int, seconds: float) -> dict[str, float]:
    few = ("--prefix", "few-")
    _fill(node, FEW, 1, *few)
    _fill(node, MANY, events)
    value = _rate(node, MANY, seconds)
    return {"value": value, "base": _rate(node, FEW, seconds, *few)}


def many(data: str, build: str, seconds: float) -> dict[str, float]:
    with _node(data, build) as node:
        return _beside_few(node, 3, seconds)


def cold(data: str, build: str, seconds: float) -> dict[str, float]:
    with _node(data, build, "--memory", str(MANY * ACCOUNT_BYTES // 10)) as node:
        return _beside_few(node, EVENTS, seconds)


def started(data: str, build: str, killed: bool) -> dict[str, float]:
    with _node(data, build) as node:
        _fill(node, FEW, 400)
        base = _rate(node, FEW, 8)
        if killed:
            node.process.kill()
        node.close()
        node.start()
        return {"value": _rate(node, FEW, 8), "base": base}
