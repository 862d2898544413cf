#!/usr/bin/env python3
"""How long GET /v1/find takes among many entities: right after they were written, and after a restart.

    python3 bench/find.py [--entities 1000000] [--shards 64]
"""
import argparse
import os
import random
import statistics
import subprocess
import sys
import time
import urllib.parse
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "tests", "integration"))
from node import Node, troupe  # noqa: E402
from web import Web  # noqa: E402

DEPOSIT = 'Deposit {"amount": {{1..100000}}, "ref": "invoice {{text 20}} for {{id}}."}'


def step(web: Web, **asked: Any) -> Any:
    answer = web.get("/v1/find?" + urllib.parse.urlencode(asked))
    assert answer.status == 200 and not answer["missed"], answer
    return answer.body


def cpu_seconds(node: Node) -> float:
    with open("/proc/%d/stat" % node.pid) as file:
        return sum(map(int, file.read().rsplit(")", 1)[1].split()[11:13])) / os.sysconf("SC_CLK_TCK")


def by_id(node: Node, web: Web, entities: int, when: str) -> None:
    took, cpu = [], cpu_seconds(node)
    for i in range(100):
        wanted = "bench-%d" % random.randrange(entities)
        wanted = wanted if i % 2 else wanted[:9]
        began = time.monotonic()
        found = step(web, id=wanted)["found"]
        took.append((time.monotonic() - began) * 1000)
        assert found[0]["id"] == wanted, (wanted, found)
    print("%s, by id: first %.1f ms, median %.1f ms, longest %.1f ms, %.1f ms of CPU each" % (
        when, took[0], statistics.median(took), max(took), (cpu_seconds(node) - cpu) * 1000 / len(took)))


def by_text(node: Node, web: Web, text: str, when: str) -> None:
    """Until there are 20 hits, or all has been looked at."""
    began, cpu = time.monotonic(), cpu_seconds(node)
    answer: Any = {"more": True, "next": ""}
    hits = looked = steps = 0
    while answer["more"] and hits < 20:
        answer = step(web, text=text, after=answer["next"])
        hits, looked, steps = hits + len(answer["found"]), looked + answer["looked"], steps + 1
    print("%s, text %r: %d hits in %d records, %d steps, %.0f ms, %.0f ms of CPU" % (
        when, text, hits, looked, steps, (time.monotonic() - began) * 1000, (cpu_seconds(node) - cpu) * 1000))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--entities", type=int, default=1000000)
    parser.add_argument("--shards", default="64")
    args = parser.parse_args()
    with Node(args=["--roles", "write", "--shards", args.shards]) as node:
        subprocess.run([troupe(), "bench", "--url", node.url, "--entities", str(args.entities), "--callers", "2048",
                        "--setup", "Open", "--setup", DEPOSIT, "--command", DEPOSIT, "--seconds", "100ms"],
                       check=True, stdout=subprocess.DEVNULL)
        for when in ("just written", "restarted"):
            with Web(node) as web:
                by_id(node, web, args.entities, when)
                for text in ("invoice", "bench-%d." % (args.entities // 2), "54321", "nowhere"):
                    by_text(node, web, text, when)
            node.terminate()
            node.start()


if __name__ == "__main__":
    main()
