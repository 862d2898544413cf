"""How each figure is measured: one function per program, each returns {field: number}.

What a probe needs (a Redis, a PostgreSQL, a node of ours) is started when it is first asked for and
stays until the end. Everything listens on loopback and keeps its files in one folder.
"""

import os
import shutil
import subprocess
import sys
import tempfile
import time
from typing import Any

import cold
import hosts
import join
import jvm
import saga
import scale
import size
import sustained
import worker_states
import workers
import zones
from cluster import QUICK, Cluster, call, split
from machine import Quota, Watch, thread_seconds
from node import BUILD, Absent, Node, json_lines
from overhttp import OverHttp, floor as http_floor
from peers.durable import Dbos, Temporal
from peers.pekko import Pekko
from peers.postgres import Postgres
from peers.redis import Redis
from restate import Restate, RestateSagas
from rows import IDS
from secured import JwtPair, Pair

SECONDS = float(os.environ.get("BENCH_SECONDS", "2"))
ROUNDS = int(os.environ.get("BENCH_ROUNDS", "3"))
QUOTA = 0.4  # of a core: three nodes and a client fit on two
SAGA_PEERS = {"restate": RestateSagas, "dbos": Dbos, "temporal": Temporal}


def several(rounds: list[dict[str, float]]) -> dict[str, Any]:
    """The result of a probe whose set-up takes minutes, and which therefore measures the later rounds too."""
    return {**rounds[0], "later": rounds[1:]}


class Probes:
    def __init__(self, seconds=SECONDS, build=BUILD, before=None):
        """before: the build that probes such as "before.rpc.many256" measure, with its own client."""
        self.seconds, self.build, self.before = seconds, build, before
        self.folder = tempfile.mkdtemp(prefix="troupe-bench.", dir=os.environ.get("BENCH_DIR", "/var/tmp"))
        self._servers = {}
        self._rates = {}
        self._saga_rates: dict[str, float] = {}
        self._store_lines = None

    def close(self):
        for server in self._servers.values():
            if not isinstance(server, Exception):
                server.close()
        shutil.rmtree(self.folder, ignore_errors=True)

    def new_round(self):
        self._saga_rates.clear()
        self._store_lines = None

    def run(self, probe):
        """{field: number} of a probe such as "redis.many64"."""
        kind, _, rest = probe.partition(".")
        return getattr(self, "_" + kind)(rest)

    def _server(self, name, make):
        """Started once; a failure to start is remembered and told again."""
        if name not in self._servers:
            try:
                self._servers[name] = make()
            except (Absent, OSError, RuntimeError, subprocess.SubprocessError) as error:
                detail = getattr(error, "stderr", None)
                self._servers[name] = Absent(f"{name}: {detail or error}") \
                    if not isinstance(error, Absent) else error
        if isinstance(self._servers[name], Exception):
            raise self._servers[name]
        return self._servers[name]

    def _before(self, rest: str) -> dict[str, float]:
        return self._server("before", lambda: Probes(self.seconds, self.before)).run(rest)

    # ---- durable commands ----
    def _redis(self, rest):
        server = self._server("redis", lambda: Redis(self.folder))
        hot, connections = rest.startswith("hot"), int(rest.lstrip("manyhot"))
        # As many commands as take the time, going by the run before; the first one is a short try.
        if rest not in self._rates:
            self._rates[rest] = server.run(connections, hot, 20000)["value"]
        result = server.run(connections, hot, int(self._rates[rest] * self.seconds))
        self._rates[rest] = result["value"]
        return result

    def _postgres(self, rest):
        server, seconds = self._server("postgres", lambda: Postgres(self.folder)), max(2, round(self.seconds))
        if rest.startswith("transfers"):
            return server.transfer(int(rest.removeprefix("transfers")), seconds)
        return server.run(int(rest.lstrip("many")), seconds)

    def _node_of(self, name, *extra):
        return self._server(name, lambda: Node(os.path.join(self.folder, name), *extra, build=self.build))

    def _rpc(self, rest):
        node = self._node_of("node")
        callers = {"one": 1}.get(rest) or int(rest.lstrip("manyhotforeign"))
        return self._call(node.url, [node.process.pid], "--callers", callers, "--server", node.process.pid,
                          "--entities", 1 if rest.startswith("hot") else 10000,
                          *(["--foreign"] if rest.startswith("foreign") else []))

    def _together(self, rest: str) -> dict[str, float]:
        node = self._node_of("together")
        callers, accounts = {"many256": (256, 10000), "hot256": (256, 10), "one": (1, 10000)}[rest]
        result = self._call(node.url, [node.process.pid], "--transfers", "--callers", callers, "--entities", accounts,
                            "--server", node.process.pid)
        return {**result, "unit": "transfers/s"}

    def _call(self, urls, pids, *options):
        result = call(urls, pids, *options, "--seconds", self.seconds, timeout=120 + self.seconds, build=self.build)
        if os.environ.get("BENCH_THREADS"):
            for i, threads in enumerate(result["threads"]):
                who = f"node {i + 1}" if i < len(pids) else "client"
                print(f"    {who}: {split(threads)}", file=sys.stderr)
        return result

    def _size(self, rest: str) -> dict[str, Any]:
        data = os.path.join(self.folder, "size")
        if rest == "cold":
            return several(cold.rounds(data, self.build, ROUNDS, 5 * self.seconds))
        if rest == "ids":
            return several(size.started(data, self.build, IDS, ROUNDS))
        if rest == "python":
            return several(worker_states.cold(data, self.build, ROUNDS, 2 * self.seconds))
        if rest == "started":
            return size.started(data, self.build)[0]
        return several(size.many(data, self.build, ROUNDS, 3 * self.seconds))

    def _sustained(self, rest: str) -> dict[str, Any]:
        return sustained.measure(os.path.join(self.folder, "sustained"), self.build, int(rest), 900)

    def _join(self, _: str) -> dict[str, float]:
        return join.measure(self.folder, self.build)

    def _zones(self, rest: str) -> dict[str, float]:
        return several(zones.rounds(self.folder, self.build, int(rest)))

    def _scale(self, rest: str) -> dict[str, float]:
        return scale.efficiency(os.path.join(self.folder, "scale"), self.build, int(rest) if rest.isdigit() else 12,
                                max(1, round(4 * self.seconds)), "one" if rest.isdigit() else rest)

    def _hosts(self, rest: str) -> dict[str, float]:
        """calls.12, sagas.3: the load, and so many nodes."""
        load, nodes = rest.split(".")
        return several(hosts.rounds(
            os.path.join(self.folder, "hosts"), build=self.build, sagas=load == "sagas", nodes=int(nodes), count=ROUNDS,
            seconds=2 * self.seconds))

    def _saga(self, rest: str) -> dict[str, float]:
        """1, 12: so many nodes. Or the name of a peer, or "fastest" for the best of the peers in this round."""
        data = os.path.join(self.folder, "saga-" + rest)
        if rest == "1":
            return self._server("saga", lambda: saga.Shop(data, self.build, 1)).round(saga.ORDERS)
        if rest == "java":
            shop = self._server("saga.java", lambda: saga.Shop(data, self.build, 1, program=jvm.command("Checkout")))
            return shop.round(saga.ORDERS)
        if rest.isdigit():
            return several(saga.rounds(data, self.build, int(rest), ROUNDS))
        if rest == "fastest":
            if missing := set(SAGA_PEERS) - set(self._saga_rates):
                raise Absent(f"the fastest peer is unknown without {', '.join(sorted(missing))}")
            return {"value": max(self._saga_rates.values()), "others": 0.0}  # This takes no time to watch.
        result = self._server("saga." + rest, lambda: SAGA_PEERS[rest](data)).run(3 * self.seconds)
        self._saga_rates[rest] = result["value"]
        return result

    def _workers(self, rest: str) -> dict[str, float]:
        """python.256: who serves the accounts, and so many callers."""
        kind, _, callers = rest.partition(".")
        if kind == "teller":
            teller = self._server(kind, lambda: jvm.Teller(os.path.join(self.folder, kind), self.build))
            return teller.run(256, self.seconds)
        if kind == "more":
            return worker_states.more(os.path.join(self.folder, kind), self.build)
        if not callers:
            return {"memory": workers.memory, "wake": workers.wake}[kind](os.path.join(self.folder, kind), self.build)
        if callers == "1":
            return workers.latency(self._served(kind), self._served("module"), self.seconds)
        return self._served(kind).run(int(callers), self.seconds)

    def _served(self, kind: str) -> workers.Served:
        data = os.path.join(self.folder, "workers-" + kind)
        return self._server("workers." + kind, lambda: workers.Served(data, kind, build=self.build).start_worker())

    def _http(self, rest: str) -> dict[str, float]:
        """256: so many connections. 16x16: connections, and commands in each batch. Batches get a node of their own,
        since they fill its store faster."""
        callers, _, batch = rest.partition("x")
        data = os.path.join(self.folder, name := "http" + batch)
        server = self._server(name, lambda: OverHttp(Node(data, "--http", "127.0.0.1:0", build=self.build)))
        return server.run(int(callers), self.seconds, int(batch) if batch else None)

    def _safe(self, rest: str) -> dict[str, float]:
        """With encryption and tokens, beside without."""
        if rest == "token":
            return json_lines([f"{self.build}/bench/auth"])[-1]
        name = "safe-" + rest
        if rest == "jwt":
            return self._server(name, lambda: JwtPair(os.path.join(self.folder, name), self.build)).run(self.seconds)
        return self._server(name, lambda: Pair(os.path.join(self.folder, name), rest, self.build)).run(self.seconds)

    def _pekko(self, rest: str) -> dict[str, float]:
        pekko = self._server("pekko", lambda: Pekko(self.folder))
        return pekko.ask(256, self.seconds) if rest == "asked" else pekko.run(int(rest), self.seconds)

    def _restate(self, rest: str) -> dict[str, float]:
        return self._server("restate", lambda: Restate(self.folder)).run(int(rest), self.seconds)

    def _node(self, rest):
        assert rest == "idle"
        node = self._node_of("idle")
        time.sleep(1)  # Start-up work is not idleness.
        before, start = thread_seconds(node.process.pid), time.monotonic()
        time.sleep(max(3.0, self.seconds))
        used = thread_seconds(node.process.pid) - before
        return {"value": 100 * used / (time.monotonic() - start)}

    def _floor(self, rest):
        """sync, echo, or a number of HTTP connections."""
        if rest.isdigit():
            return http_floor(self.build, int(rest), self.seconds)
        where = [self.folder] if rest == "sync" else []
        return json_lines([f"{self.build}/bench/floor", rest, *where, str(min(self.seconds, 1.0))])[-1]

    # ---- three nodes, and one that is like each of them ----
    def _cluster(self, rest):
        """3.256, 1.16: so many nodes, so many callers. quota3.1024: each node has that share of a core."""
        what, _, callers = rest.partition(".")
        quota, nodes = what.startswith("quota"), int(what.lstrip("quota"))
        name = f"nodes{nodes}"
        cluster = self._server(name, lambda: Cluster(os.path.join(self.folder, name), *QUICK, build=self.build))
        cluster.of(nodes)
        # One caller would open that many for half a minute.
        options = ["--callers", callers, "--entities", 10000 if int(callers) > 64 else 500]
        if not quota:
            return self._call(cluster.urls(), cluster.pids(), *options)
        if Quota.missing():
            raise Absent(f"shares of a core: {Quota.missing()}")
        with Quota(cluster.pids(), QUOTA):
            return self._call(cluster.urls(), cluster.pids(), *options)

    # ---- an airline's schedule, into an empty node ----
    def _load(self, rest):
        data = "tests/fixtures/flight"
        schedule, rows = f"{data}/ssim/{rest}.ssim.gz", f"{data}/assign/{rest}.csv.gz"
        if not os.path.exists(schedule):
            raise Absent(f"schedules: no {schedule}")
        folder = os.path.join(self.folder, "load")
        node = Node(folder)
        try:
            done = json_lines([f"{self.build}/cmd/troupe/troupe", "load", "ssim", "--url", node.url, "--json",
                               schedule, "--assign", rows])[-1]
        finally:
            node.close()
            shutil.rmtree(folder, ignore_errors=True)
        if done["accepted"] + done["rejectedOverlap"] != done["rows"]:
            raise RuntimeError(f"{rest}: legs are missing: {done}")
        return {"value": done["commands"] / done["seconds"], "unit": "cmd/s", "seconds": done["seconds"]}

    # ---- storage: one program, one run a round; each figure is a line of its own ----
    def _store(self, rest):
        if self._store_lines is None:
            try:
                self._store_lines = self._run_store()
            except (Absent, OSError, RuntimeError, subprocess.SubprocessError) as error:
                self._store_lines = error  # Not tried again for the other figures.
        if isinstance(self._store_lines, Exception):
            raise self._store_lines
        return self._store_lines[f"store.{rest}"]

    def _run_store(self):
        folder = os.path.join(self.folder, "store")
        os.makedirs(folder)
        try:
            with Watch() as watch:
                lines = json_lines([f"{self.build}/bench/store", "--dir", folder], timeout=180)
        finally:
            shutil.rmtree(folder, ignore_errors=True)
        return {line["bench"]: dict(line, others=watch.others, load=watch.load) for line in lines}

    def _threads(self, entities: str) -> dict[str, float]:
        """The CPU time for a record of the store's busiest threads, with the helpers and groups of a large node."""
        with tempfile.TemporaryDirectory(dir=self.folder) as folder:
            lines = json_lines([f"{self.build}/bench/store", "--dir", folder, "--threads", "24", "--group", "2048",
                                "--entities", entities], timeout=300)
        used = {name: max(line["value"] for line in lines if line["unit"] == "us" and name in line["bench"])
                for name in ("store", "writer", "index")}
        return {"value": used.pop("store"), "unit": "us", **used}

    # ---- replication ----
    def _raft(self, rest):
        command = [f"{self.build}/bench/raft"]
        if not rest.startswith("one"):
            return json_lines([*command, rest])[-1]
        folder = os.path.join(self.folder, rest)
        os.makedirs(folder)
        try:
            return json_lines([*command, "one", folder, rest.lstrip("one"), str(self.seconds)])[-1]
        finally:
            shutil.rmtree(folder, ignore_errors=True)
