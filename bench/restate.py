"""The account of the rows `rpc` in Restate: its server and one Node.js service (peers/restate), under load from wrk.
Also the saga of the rows `saga`.

    python3 bench/restate.py     256 callers and one, with idempotency keys and without

They run in a network of their own with nothing but loopback: even with telemetry off the server asks
GitHub for its newest release. Variables such as RESTATE_DEFAULT_NUM_PARTITIONS override restate.toml.
"""

import contextlib
import filecmp
import glob
import http.client
import json
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import repeat
from typing import Any

from node import Absent
from peers import closed_loop
from peers.wrk import ENTITIES, Deposits, Figures

SOURCE = "bench/peers/restate"
INSTALLED = "build/bench/restate"
INGRESS, ADMIN = 8080, 9070


def install() -> str:
    """The path of the server. Install scripts stay off: the only one reports the installation."""
    shutil.copytree(SOURCE, INSTALLED, dirs_exist_ok=True)
    wanted, had = f"{INSTALLED}/package.json", f"{INSTALLED}/installed.json"
    if not (os.path.exists(had) and filecmp.cmp(wanted, had)):
        subprocess.run(["npm", "install", "--ignore-scripts", "--no-audit", "--no-fund"], cwd=INSTALLED, check=True,
                       capture_output=True, text=True, timeout=600)
        shutil.copy(wanted, had)
    for server in glob.glob(f"{INSTALLED}/node_modules/@restatedev/restate-server-*/bin/restate-server"):
        return server
    raise Absent("Restate: npm has no server for this machine")


def post(port: int, path: str, body: object) -> Any:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        connection.request("POST", path, json.dumps(body),
                           {"Content-Type": "application/json", "Accept": "application/json"})
        answer = connection.getresponse()
        if answer.status >= 300:
            raise RuntimeError(f"restate: {path}: {answer.status} {answer.read().decode()}")
        return json.load(answer)


class Inside:
    """Server, service and load, within their network. Started with all accounts open."""

    SERVICE = "account.js"

    def __init__(self, server: str, folder: str) -> None:
        self.processes: list[subprocess.Popen[bytes]] = []
        self.log = os.path.join(folder, "restate.log")
        try:
            self._register(self._start(server, os.path.join(folder, "restate")))
            self._prepare()
        except BaseException:
            self.close()
            raise

    def _prepare(self) -> None:
        with ThreadPoolExecutor(64) as pool:
            list(pool.map(post, repeat(INGRESS), (f"/account/a{i}/Open" for i in range(ENTITIES)), repeat({})))
        self.deposits = Deposits("restate", f"http://127.0.0.1:{INGRESS}/account", self._total,
                                 server_us=self.processes[0].pid, worker_us=self.processes[1].pid)

    def run(self, *arguments: Any) -> Figures:
        return self.deposits.run(*arguments)

    def _start(self, server: str, data: str) -> int:
        """The port of the service."""
        environment = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
        environment.update(DO_NOT_TRACK="1", NODE_ENV="production", RESTATE_LOGGING="ERROR")
        with open(self.log, "w") as log:
            self.processes.append(subprocess.Popen([server, "-c", f"{SOURCE}/restate.toml", "--base-dir", data],
                                                   env=environment, stdout=log, stderr=log))
            service = subprocess.Popen(["node", "--max-semi-space-size=64", f"{INSTALLED}/{self.SERVICE}"],
                                       env=environment, stdout=subprocess.PIPE, stderr=log)
            self.processes.append(service)
        return int(service.stdout and service.stdout.readline() or 0)

    def _register(self, port: int) -> None:
        deadline = time.monotonic() + 60
        while True:
            try:
                post(ADMIN, "/deployments", {"uri": f"http://127.0.0.1:{port}"})
                self._total()
                return
            except (OSError, RuntimeError, http.client.HTTPException) as error:
                if time.monotonic() > deadline or any(process.poll() is not None for process in self.processes):
                    with open(self.log) as log:
                        raise RuntimeError(f"restate does not start: {error}\n{log.read()[-1000:]}") from error
                time.sleep(0.1)

    def _total(self) -> int:
        query = "SELECT COALESCE(SUM(CAST(value_utf8 AS BIGINT)), 0) AS total FROM state"
        return int(post(ADMIN, "/query", {"query": query})["rows"][0]["total"])

    def close(self) -> None:
        for process in self.processes:
            process.kill()
            process.communicate()


class InsideSagas(Inside):
    """The same for the saga. Its only state is the wallets' totals and a 1 for each confirmed order."""

    SERVICE = "checkout.js"

    def _prepare(self) -> None:
        self.done, self.local = 0, threading.local()

    def _checkout(self, order: str, wallet: str) -> None:
        if not hasattr(self.local, "connection"):
            self.local.connection = http.client.HTTPConnection("127.0.0.1", INGRESS, timeout=120)
        self.local.connection.request("POST", "/checkout/Run", json.dumps({"order": order, "wallet": wallet}).encode(),
                                      {"Content-Type": "application/json", "Idempotency-Key": order})
        answer = self.local.connection.getresponse()
        body = answer.read()
        if answer.status != 200:
            raise RuntimeError(f"restate: {answer.status} {body.decode()}")

    def run(self, *arguments: Any) -> Figures:
        result = closed_loop.run(self._checkout, closed_loop.CALLERS, *arguments)
        self.done += int(result["count"])
        if self._total() != 2 * self.done:
            raise RuntimeError(f"restate: {self.done} sagas have ended, and {self._total()} commands took effect")
        return result


class Restate:
    """Has an Inside in a child process."""

    def __init__(self, folder: str) -> None:
        self.child = closed_loop.Child("Restate", [sys.executable, __file__, "--inside", install(), folder], apart=True)

    def run(self, callers: int, seconds: float, keys: bool = True) -> Figures:
        """{"value": commands/s, "p50_us", ...}. Idempotency keys do the work of our command ids."""
        self.child.ask(callers, seconds, keys)
        return self.child.answer()

    def close(self) -> None:
        self.child.close()


class RestateSagas(closed_loop.Peer):
    def __init__(self, folder: str) -> None:
        os.makedirs(folder)
        super().__init__("Restate", [[sys.executable, __file__, "--sagas", install(), folder]], apart=True)


def main(words: list[str]) -> None:
    if words:
        with contextlib.closing({"--inside": Inside, "--sagas": InsideSagas}[words[0]](*words[1:])) as inside:
            closed_loop.serve(inside.run)
        return
    with tempfile.TemporaryDirectory(prefix="troupe-bench.", dir=os.environ.get("BENCH_DIR", "/var/tmp")) as folder:
        with contextlib.closing(Restate(folder)) as restate:
            for callers, keys in ((256, True), (256, False), (1, True), (1, False)):
                print(json.dumps({"callers": callers, "keys": keys, **restate.run(callers, 5, keys)}), flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
