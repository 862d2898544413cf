"""What a saga of two commands and one step costs, in units of a plain command. checkout.py has the saga.

A round has two phases. It places the orders while there is no process manager, which gives the cost of a plain
command. It then starts the process manager, which works off those orders.
"""

import asyncio
import contextlib
import json
import os
import shutil
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from typing import IO

from cluster import Cluster, Spent, split

SDK = os.path.abspath("sdk/python")
sys.path.append(SDK)
import troupe  # noqa: E402
from checkout import Order  # noqa: E402
from peers.closed_loop import CALLERS, WALLETS, Figures  # noqa: E402

ORDERS = int(os.environ.get("SAGA_ORDERS", "30000"))


class Shop:
    """A cluster with one worker for the aggregates. Each round starts another for the process manager."""

    def __init__(self, folder: str, build: str, nodes: int, make: Callable[..., Cluster] = Cluster,
                 program: Sequence[str] = (sys.executable, "bench/checkout.py")) -> None:
        self.program = program
        self.folder, self.build, self.placed = folder, build, 0
        self.cluster = make(folder, "--examples", "no", "--threads", "1", "--election-ms", "3000", build=build)
        self.workers: list[subprocess.Popen[bytes]] = []
        self.last: dict[int, troupe.Position] = {}  # The last order of each shard.
        try:
            while len(self.cluster.nodes) < nodes:
                self.cluster.add()
            self.cluster.settle(400)
            self._spawn("aggregates").close()
            for node in self.cluster.nodes:
                self._troupe("describe", "order", url=node.url)
            self.round(min(ORDERS, WALLETS))  # This warms up, and creates the wallets.
        except BaseException:
            self.close()
            raise

    def _spawn(self, what: str) -> IO[bytes]:
        """Returns the worker's standard input, once its imports are done. The worker connects when that is closed."""
        with open(f"{self.folder}/workers.log", "a") as log:
            worker = subprocess.Popen([*self.program, what], stdin=subprocess.PIPE,
                                      stdout=subprocess.PIPE, stderr=log,
                                      env={**os.environ, "PYTHONPATH": SDK, "TROUPE_URL": self.cluster.urls()})
        self.workers.append(worker)
        if not (worker.stdin and worker.stdout and worker.stdout.readline()):
            raise RuntimeError(f"the worker does not start: {self._said()}")
        return worker.stdin

    def _said(self) -> str:
        with open(f"{self.folder}/workers.log") as log:
            return log.read()[-500:]

    def _troupe(self, *words: str, url: str = "") -> str:
        """Retries a command until it succeeds."""
        deadline = time.monotonic() + 30
        while True:
            done = subprocess.run([f"{self.build}/cmd/troupe/troupe", *words, "--url", url or self.cluster.urls()],
                                  capture_output=True, text=True)
            if done.returncode == 0:
                return done.stdout
            if time.monotonic() > deadline:
                raise RuntimeError(done.stderr.strip())
            time.sleep(0.2)

    def _await_sagas(self, client: troupe.Client) -> None:
        deadline = time.monotonic() + 60 + ORDERS / 500
        while True:
            try:
                return client.wait_for("checkout", list(self.last.values()), timeout=deadline - time.monotonic())
            except troupe.Error as error:  # NotFound, until the worker has joined.
                if time.monotonic() > deadline - 1 or self.workers[-1].poll() is not None:
                    raise RuntimeError(f"the sagas do not end: {error} {self._said()}") from error
                time.sleep(0.1)

    @contextlib.contextmanager
    def _phase(self, name: str, count: int) -> Iterator[Figures]:
        """Fills the dictionary at its end, with CPU microseconds for each of `count` orders."""
        figures: Figures = {}
        nodes = len(self.cluster.nodes)
        spent = Spent([*self.cluster.pids(), *(worker.pid for worker in self.workers)])
        yield figures
        threads = [{thread: used * 1e6 / count for thread, used in process.items()} for process in spent.end_indexed()]
        each = [sum(process.values()) for process in threads]
        figures.update(busiest_us=max(each[:nodes]), nodes_us=sum(each[:nodes]), workers_us=sum(each[nodes:]))
        if os.environ.get("BENCH_THREADS"):
            print(f"    {name}: busiest node: {split(threads[each.index(figures['busiest_us'])], .5)};"
                  f" workers: {', '.join(f'{used:.2f}' for used in each[nodes:])}", file=sys.stderr)

    async def _place(self, numbers: Iterator[int]) -> None:
        async def caller() -> None:
            for number in numbers:
                position = (await client.send(f"o{number}", Order.place(f"w{number % WALLETS}"))).position
                self.last[position.shard] = position

        async with troupe.AsyncClient(self.cluster.urls(), timeout=60) as client:
            try:
                await asyncio.gather(*(caller() for _ in range(CALLERS)))
            except troupe.Error as error:
                raise RuntimeError(f"cannot place an order: {error}") from error

    def round(self, count: int, limit: contextlib.AbstractContextManager[object] = contextlib.nullcontext()) -> Figures:
        """`limit` is in force while the sagas run."""
        with troupe.Client(self.cluster.urls()) as client:
            since = str(client.page(position="end").position)
            with self._phase("plain", count) as plain:
                asyncio.run(self._place(iter(range(self.placed, self.placed + count))))
            self.placed += count
            gate = self._spawn("saga")
            with self._phase("saga", count) as saga, limit:
                gate.close()
                self._await_sagas(client)
        self.workers[-1].terminate()
        self.workers.pop().wait()
        self._troupe("process", "remove", "checkout")  # This keeps its progress for the next round.
        events = [event for event in map(json.loads, self._troupe("feed", "--from", since).splitlines())
                  if event["type"] in ("order", "wallet")]
        found = Counter(event["event"] for event in events)
        confirmed = {event["id"] for event in events if event["event"] == "Confirmed"}
        if found != dict.fromkeys(("Placed", "Charged", "Confirmed"), count) or len(confirmed) != count:
            raise RuntimeError(f"{count} orders were placed, {len(confirmed)} are confirmed, and there are {found}")

        placed_ms = [event["timeMs"] for event in events if event["event"] == "Placed"]
        sent_ms = [event["timeMs"] for event in events if event["event"] != "Placed"]
        placing, working = ((max(times) - min(times) + 1) / 1000 for times in (placed_ms, sent_ms))
        return {"value": count / (placing + working), "backlog": count / working, **saga,
                **{"plain_" + name: value for name, value in plain.items()}}

    def close(self) -> None:
        for worker in self.workers:
            worker.kill()
            worker.wait()
        self.cluster.close()
        shutil.rmtree(self.folder, ignore_errors=True)


def rounds(folder: str, build: str, nodes: int, count: int) -> list[Figures]:
    with contextlib.closing(Shop(folder, build, nodes)) as shop:
        return [shop.round(ORDERS) for _ in range(count)]
