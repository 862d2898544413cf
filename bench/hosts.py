"""Horizontal scale: each node has its own network namespace, a fixed share of a core, and a delay on its link.

The clients and workers have no quota. Their number stays the same, while the callers grow with the nodes. They run in a
namespace too, so the machine's network is left alone.
"""
import contextlib
import functools
import json
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import saga
from cluster import INDEX_SECONDS, Cluster
from machine import Quota
from node import BUILD, Absent, Node, end_cleanly, json_lines

DELAY_US = 250  # in each direction
QUOTA = 0.08  # Twelve nodes leave a core to the clients and the network.
SAGA_QUOTA = 0.04  # The Python workers need more than the clients.
CLIENTS, CALLERS, ENTITIES = 2, 340, 2000  # The callers are for each node, and the entities for each client.
ORDERS = 1000  # for each node


def _address(host: int) -> str:
    return f"10.0.0.{host + 1}"


@contextlib.contextmanager
def _namespaces(count: int) -> Iterator[list[list[str]]]:
    """Yields the command that enters each host's namespace. Host 0 is this process."""
    with subprocess.Popen([f"{BUILD}/bench/network", str(count), str(DELAY_US)], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True) as network:
        entries = [["nsenter", "--net=" + path.strip()] for _, path in zip(range(count), network.stdout or ())]
        for host, enter in enumerate(entries):
            subprocess.run([*enter, "ip", "-batch", "-"], check=True, text=True, input=(
                f"link set dev lo up\nlink set dev link up mtu 9000\naddress add {_address(host)}/24 dev link\n"))
        yield entries


class _Spread(Cluster):
    def __init__(self, entries: list[list[str]], folder: str, *options: str, build: str) -> None:
        super().__init__(folder, *options, "--insecure-listen-anywhere", build=build)
        self.entries = entries

    def start_node(self, data: str, *options: str) -> Node:
        host = len(self.nodes) + 1
        return Node(data, *options, build=self.build, host=_address(host), launcher=self.entries[host])

    def urls(self) -> str:
        return ",".join(node.url for node in self.nodes[:3])


def _rate(cluster: Cluster, seconds: float, *options: str) -> float:
    def client(number: int) -> float:
        return float(json_lines([
            f"{BUILD}/cmd/troupe/troupe", "bench", *cluster.reach(), "--prefix", f"p{number}-", "--entities",
            str(ENTITIES), "--callers", str(CALLERS * len(cluster.nodes) // CLIENTS), "--warm-up", "1s",
            "--seconds", f"{seconds:g}s", *options], timeout=120 + seconds)[-1]["perSecond"])

    with ThreadPoolExecutor(CLIENTS) as pool:
        return sum(pool.map(client, range(CLIENTS)))


def _calls(cluster: Cluster, nodes: int, count: int, seconds: float) -> Iterator[dict[str, float]]:
    while len(cluster.nodes) < nodes:
        cluster.add()
    cluster.settle(400)
    _rate(cluster, 1)  # This opens the accounts.
    time.sleep(INDEX_SECONDS)
    with Quota(cluster.pids(), QUOTA):
        # The commands' rounds follow each other and are longer, so that each pays for its share of the indexing.
        reads = [_rate(cluster, seconds, "--query", "Balance") for _ in range(count)]
        for rate in reads:
            yield {"value": _rate(cluster, 3.5 * seconds, "--command", 'Deposit {"amount": 5}'), "reads": rate}


def _measure(folder: str, build: str, sagas: bool, nodes: int, count: int, seconds: float) -> list[dict[str, float]]:
    with _namespaces(nodes + 1) as entries:
        make = functools.partial(_Spread, entries)
        if sagas:
            with contextlib.closing(saga.Shop(folder, build, nodes, make)) as shop:
                return [{"value": shop.round(ORDERS * nodes, Quota(shop.cluster.pids(), SAGA_QUOTA))["backlog"]}
                        for _ in range(count)]
        with contextlib.closing(make(folder, "--threads", "1", "--election-ms", "3000", build=build)) as cluster:
            return list(_calls(cluster, nodes, count, seconds))


def rounds(folder: str, **options: Any) -> list[dict[str, float]]:
    """Runs _measure in a new network namespace."""
    if why := Quota.missing() or ("" if os.path.exists("/dev/net/tun") else "no /dev/net/tun"):
        raise Absent(f"nodes in namespaces: {why}")
    try:
        return list(json_lines(["unshare", "--net", sys.executable, __file__,
                                json.dumps({"folder": folder, **options})], timeout=1800))
    finally:
        shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    end_cleanly()
    print(*map(json.dumps, _measure(**json.loads(sys.argv[1]))), sep="\n")
