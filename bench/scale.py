"""Whether a cluster does more with more nodes.

All nodes share this machine, so rates say little, and the CPU time of a command grows with the number of
processes. The control is therefore a third as many separate clusters of three, under the same load at the same
time. That is what perfect scaling would cost. Each cluster has one client. With the loads "small" and "http", each
node has one, which is given only that node's URL.
"""
import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
import time
from collections import Counter

from cluster import INDEX_SECONDS, Cluster, Spent, split
from node import BUILD, Node

SHARDS = 64
CALLERS = 85  # for each node
ENTITIES = 1000  # for each node


class _Large(Cluster):
    def urls(self) -> str:
        return ",".join(node.url for node in self.nodes[:3])


def _bench(node: Node, prefix: str, entities: int, seconds: int, callers: int = CALLERS) -> list[str]:
    return [f"{BUILD}/cmd/troupe/troupe", "bench", "--url", node.url, "--callers", str(callers),
            "--entities", str(entities), "--prefix", prefix, "--seconds", f"{seconds}s"]


def _wrk(node: Node, entities: int, seconds: int) -> list[str]:
    url = re.findall(r"http://127\.0\.0\.1:\d+", node.says())[0]
    return ["wrk", "-t1", f"-c{CALLERS}", f"-d{seconds}s", "--timeout", "30s", "-s", "bench/peers/deposit.lua",
            f"{url}/v1/account", "--", str(entities), os.urandom(4).hex()]


def _run(commands: list[list[str]]) -> int:
    """Runs the clients at the same time, and returns how many commands they sent."""
    clients = [subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
               for command in commands]
    outputs = [client.communicate()[0] for client in clients]
    results = [json.loads(output.splitlines()[-1]) for output in outputs if output]
    if any(client.returncode for client in clients) or any(result.get("errors") for result in results):
        raise RuntimeError("commands failed")
    return sum(result["commands"] if "commands" in result else result["count"] for result in results)


def _load(clusters: list[_Large], seconds: int, load: str) -> int:
    if load == "one":
        return _run([_bench(cluster.nodes[0], "p", ENTITIES * len(cluster.nodes), seconds, CALLERS * len(cluster.nodes))
                     for cluster in clusters])
    return _run([_wrk(node, ENTITIES * len(cluster.nodes), seconds) if load == "http"
                 else _bench(node, f"p{number}-", ENTITIES, seconds)
                 for cluster in clusters for number, node in enumerate(cluster.nodes)])


def _cost(data: str, build: str, sizes: list[int], seconds: int, load: str) -> float:
    """Returns the CPU time that all nodes together spend on a command, in microseconds."""
    with contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, data, ignore_errors=True)
        clusters = []
        for number, size in enumerate(sizes):
            cluster = _Large(f"{data}/{number}", "--threads", "1", "--election-ms", "3000",
                             *(["--http", "127.0.0.1:0"] if load == "http" else []),
                             founding=("--shards", str(SHARDS // len(sizes))), build=build)
            clusters.append(stack.enter_context(contextlib.closing(cluster)))
            while len(cluster.nodes) < size:
                cluster.add()
        for cluster in clusters:
            cluster.settle(400)
        if load == "http":  # This opens the accounts.
            _run([_bench(cluster.nodes[0], "a", ENTITIES * len(cluster.nodes), 1) for cluster in clusters])
        _load(clusters, 2, load)
        time.sleep(INDEX_SECONDS)
        spent = Spent(pid for cluster in clusters for pid in cluster.pids())
        commands = _load(clusters, seconds, load)
        threads = sum(map(Counter, spent.end_indexed()), Counter[str]())
    each = {name: used * 1e6 / commands for name, used in threads.items()}
    if os.environ.get("BENCH_THREADS"):
        print(f"    {sizes}: {commands / seconds:,.0f}/s, {sum(each.values()):.1f} us: {split(each, .5)}",
              file=sys.stderr)
    return sum(each.values())


def efficiency(data: str, build: str, nodes: int, seconds: int, load: str) -> dict[str, float]:
    """Returns commands for each second of the nodes' CPU time: the cluster's as "value", the control's as "base"."""
    return {"value": 1e6 / _cost(data, build, [nodes], seconds, load),
            "base": 1e6 / _cost(data, build, [3] * (nodes // 3), seconds, load)}
