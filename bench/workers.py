"""The account of the rows `rpc`, served by a node without examples: as its module, or by one worker."""

import json
import os
import shutil
import statistics
import subprocess
import sys
import time

import jvm
from machine import peak_bytes, resident_bytes, tree_seconds
from node import BUILD, Node, json_lines
from peers.packages import pypi

sys.path.append("tests/client")
import troupe_client as wire  # noqa: E402

Figures = dict[str, float]


def program(kind: str, build: str) -> list[str]:
    """The worker of the tree that has this build, with that tree's package."""
    if kind == "java":
        return jvm.command("Account")
    if kind == "pydantic":
        python, path = pypi("pydantic"), "build/bench/account_pydantic.py"
        subprocess.run([sys.executable, "tests/interop/with_pydantic.py", program("python", build)[1], path],
                       check=True)
        return ["env", f"PYTHONPATH={build}/../../sdk/python", python, path]
    return {"c": [f"{build}/cmd/troupe/troupe", "work", "--module", f"{build}/bench/account.so"],
            "node": ["node", f"{build}/../typescript/examples/account.js"],
            "python": [sys.executable, f"{build}/../../sdk/python/examples/account.py"]}[kind]


class Served:
    """kind: "module", "c", "java", "node", "python" or "pydantic"."""

    def __init__(self, data: str, kind: str, *options: str, build: str = BUILD) -> None:
        self.kind, self.build, self.worker = kind, build, None
        self.program = [] if kind == "module" else program(kind, build)
        module = ["--module", f"{build}/bench/account.so"] if kind == "module" else []
        self.node = Node(data, "--examples", "no", *module, *options, build=build)

    def start_worker(self, *options: str, command: list[str] | None = None) -> "Served":
        if self.kind == "module":
            return self
        self.worker = subprocess.Popen([*(command or self.program), *options], stdout=self.node.log,
                                       stderr=self.node.log, env={**os.environ, "TROUPE_URL": self.node.url})
        with wire.RetryingClient(self.node.url) as client:
            while not client.status()["sessions"]:
                if self.worker.poll() is not None:
                    self.close()
                    raise RuntimeError(f"the worker has ended: {self.node.says().splitlines()[-1]}")
                time.sleep(.02)
        if self.kind == "java":
            jvm.warm(self.run)
        return self

    def run(self, callers: int, seconds: float) -> Figures:
        before = tree_seconds(self.worker.pid) if self.worker else 0
        entities, warm = (10000, 1) if callers > 1 else (100, .1)
        result = json_lines([f"{self.build}/bench/rpc", "--url", self.node.url, "--callers", str(callers),
                             "--entities", str(entities), "--seconds", str(seconds), "--warm", str(warm),
                             "--server", str(self.node.process.pid),
                             *(["--json"] if self.kind not in ("module", "c") else [])])[-1]
        if self.worker:
            commands = entities + result["value"] * (seconds + warm)
            result["worker_us"] = (tree_seconds(self.worker.pid) - before) * 1e6 / commands
        return result

    def close(self) -> None:
        if self.worker:
            self.worker.terminate()
            self.worker.wait()
        self.node.close()


def latency(served: Served, module: Served, seconds: float) -> Figures:
    """One caller, by turns with the module in the node: the disk changes its speed from second to second."""
    pairs = [[side.run(1, seconds / 8)["p50_us"] for side in (served, module)] for _ in range(8)]
    ours, inside = map(statistics.median, zip(*pairs))
    return {"value": ours, "module_us": inside}


def send_all(client: wire.RetryingClient, ids: list[str], name: str, fields: Figures, balances: list[int]) -> None:
    """A command to each, whose answer must be that balance."""
    payload = json.dumps(fields).encode()
    for at in range(0, len(ids), 500):
        answers = client.send_batch([wire.command("account", id, name, payload) for id in ids[at:at + 500]])
        if [answer.payload for answer in answers] != [{"balance": balance} for balance in balances[at:at + 500]]:
            raise RuntimeError(f"wrong answers to {name} from {ids[at]} on: {answers[0]}")


def memory(data: str, build: str, count: int = 100_000, passes: int = 4) -> Figures:
    """Goes through all entities again and again, with 64 MB for states in the node and in the worker."""
    served = Served(data, "python", "--memory", "64M", build=build).start_worker("--memory-mb", "64")
    ids, sizes, entities = [f"account-{i}" for i in range(count)], [], 0
    idle = resident_bytes(served.worker.pid)
    try:
        with wire.RetryingClient(served.node.url) as client:
            send_all(client, ids, "Open", {}, [0] * count)
            for number in range(1, passes + 1):
                send_all(client, ids, "Deposit", {"amount": 7}, [7 * number] * count)
                sizes.append(resident_bytes(served.worker.pid))
                entities = max(entities, sum(thread["entityBytes"] for thread in client.status()["workers"]))
        return {"value": (peak_bytes(served.worker.pid) - idle) / 2**20, "growth": sizes[-1] / sizes[0],
                "entities_mib": entities / 2**20, "node_mib": peak_bytes(served.node.process.pid) / 2**20}
    finally:
        served.close()
        shutil.rmtree(data)


def wake(data: str, build: str, events: int = 100_000) -> Figures:
    """The first command to an entity with a long history, after node and worker were started anew."""
    served, took = Served(data, "python", build=build).start_worker(), []
    try:
        with wire.RetryingClient(served.node.url) as client:
            send_all(client, ["old"], "Open", {}, [0])
            send_all(client, ["old"] * events, "Deposit", {"amount": 1}, list(range(1, events + 1)))
        for number in range(1, 4):
            served.close()
            served.node.start()
            served.start_worker()
            with wire.RetryingClient(served.node.url) as client:
                client.ping()
                begin = time.perf_counter()
                send_all(client, ["old"], "Deposit", {"amount": 1}, [events + number])
                took.append((time.perf_counter() - begin) * 1e3)
        return {"value": max(took), "median": statistics.median(took)}
    finally:
        served.close()
        shutil.rmtree(data)
