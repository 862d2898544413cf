"""The rows of the table, in the order of the aims they stand for.

A row compares one value of ours with one of a peer, measured in the same round: `ratio` is ours / peer
and must reach `least` (or stay below `most`). Without a peer the value itself is held against them.
A figure is (probe, field) of probes.py. Lines of the same name make one row of the page, and groups.py
says which rows are measured together.
"""

SUSTAINED = "sustained.120"
IDS = 30_000_000  # The commands before the rows size.ids. Sending them takes ten of the group's 15 minutes.


class Row:
    def __init__(self, name, text, ours, peer=None, least=None, most=None, unit="", peer_name=""):
        self.name, self.text, self.ours, self.peer = name, text, ours, peer
        self.least, self.most, self.unit, self.peer_name = least, most, unit, peer_name

    def probes(self):
        figures = [self.ours] + (self.peer if isinstance(self.peer, list) else [self.peer])
        return [figure[0] for figure in figures if figure]

    def aim(self):
        if self.least is None and self.most is None:
            return "-"
        sign, bound = (">=", self.least) if self.least is not None else ("<=", self.most)
        return f"{sign} {bound:,}{'x' if self.peer else ' ' + self.unit}"

    def reached(self, figure):
        """figure: the ratio, or our value when there is no peer. None: nothing is asked."""
        if self.least is not None:
            return figure >= self.least
        if self.most is not None:
            return figure <= self.most
        return None

    def gap(self, figure):
        """How much is missing, as a factor above 1."""
        if self.least is not None:
            return self.least / figure if figure else float("inf")
        return figure / self.most


def _idle() -> list[Row]:
    return [Row("idle.cpu", "CPU of an idle node, of one core", ("node.idle", "value"), most=0.1, unit="%")]


def _commands():
    def row(name, text, probe, *peers):
        return [Row(f"rpc.{name}", text, (f"rpc.{probe}", "value"),
                    (peer, "value"), least=least, unit="cmd/s", peer_name=label)
                for peer, label, least in peers]

    many = ("rpc.many256", "many")
    return [
        *row("many", "256 callers, 10,000 entities", "many256",
             ("redis.many64", "redis, 64 conn.", 7), ("redis.many256", "redis, 256 conn.", 3.5),
             ("postgres.many64", "postgresql, 64 conn.", 8)),
        *row("hot", "256 callers, one entity", "hot256",
             ("redis.hot64", "redis, 64 conn.", 3.5), ("redis.hot256", "redis, 256 conn.", 2.3)),
        *row("64", "64 callers", "many64", ("redis.many64", "redis, 64 conn.", 2)),
        *row("foreign", "plain nng client, 64 contexts", "foreign64",
             ("redis.many64", "redis, 64 conn.", 1.4)),
        Row("rpc.cpu.server", "server CPU per command", (many[0], "server_us"), most=8, unit="us"),
        Row("rpc.cpu.client", "client CPU per command", (many[0], "client_us"), most=1, unit="us"),
        Row("rpc.one", "one caller, p50", ("rpc.one", "p50_us"),
            [("floor.sync", "p50_us"), ("floor.echo", "p50_us")], most=1.2, unit="us",
            peer_name="fdatasync + nng"),
    ]


def _together() -> list[Row]:
    """A transfer is a withdrawal and a deposit that are sent together."""
    many, hot = "together.many256", "together.hot256"
    return [
        *(Row("together.many", "256 callers, 10,000 accounts", (many, "value"), (peer, "value"), least=least,
              unit="txn/s", peer_name=name)
          for peer, name, least in (("rpc.many256", "rpc.many", 0.25),
                                    ("postgres.transfers64", "postgresql, 64 conn.", 3),
                                    ("postgres.transfers256", "postgresql, 256 conn.", 3))),
        Row("together.many.refused", "of these, refused", (many, "refused")),
        Row("together.cpu", "server CPU per transfer", (many, "server_us"), unit="us"),
        Row("together.hot", "256 callers, 10 accounts", (hot, "value"), (many, "value"), unit="txn/s",
            peer_name="10,000 accounts"),
        Row("together.hot.refused", "of these, refused", (hot, "refused")),
        Row("together.one", "one caller, p50", ("together.one", "p50_us"), ("rpc.one", "p50_us"), most=3.5, unit="us",
            peer_name="rpc.one"),
    ]


def _http() -> list[Row]:
    """Beside those that are called over HTTP, with the same client and the same requests."""
    return [Row(f"http.{name}", text, (f"http.{callers}", field), (f"{peer}.{callers}", field), unit=unit,
                peer_name=peer, least=0.75 if peer == "floor" else None)
            for name, text, callers, field, unit in (
                ("many", "HTTP, 256 connections", 256, "value", "cmd/s"),
                ("many.p99", "HTTP, 256 connections, p99", 256, "p99_us", "us"),
                ("cpu", "HTTP, servers' CPU per command", 256, "servers_us", "us"),
                ("one", "HTTP, one connection, p50", 1, "p50_us", "us"))
            for peer in ("floor", "pekko", "restate") if peer != "floor" or name == "many"]


def _http_batch() -> list[Row]:
    """As many commands are in flight as in rpc.many."""
    return [Row("http.batch", "HTTP, 16 connections, batches of 16", ("http.16x16", "value"), ("rpc.many256", "value"),
                least=0.5, unit="cmd/s", peer_name="rpc.many"),
            Row("http.batch.cpu", "server CPU per command", ("http.16x16", "server_us"), unit="us")]


def _size() -> list[Row]:
    def row(name: str, text: str, probe: str, ours: str, base: str, base_name: str, least: float) -> Row:
        return Row(name, text, (probe, ours), (probe, base), least=least, unit="cmd/s", peer_name=base_name)

    def start(name: str, text: str, probe: str, how: str, least: float) -> list[Row]:
        return [row(name, text, probe, how, f"{how}_before", "before it", least),
                Row(f"{name}.ready", "until that node is ready", (probe, f"{how}_ready_s"), unit="s")]

    return [
        row("size.many", "1,000,000 entities", "size.many", "many", "few", "10,000 entities", 0.9),
        row("size.cold", "10,000,000, memory for a tenth", "size.cold", "value", "few", "10,000 entities", 0.4),
        row("size.cold", "", "size.cold", "value", "postgres", "postgresql, same rows", 12),
        Row("size.cold.start", "start of that node", ("size.cold", "start_s"), most=5, unit="s"),
        row("size.python", "20,000 in Python, memory for a tenth", "size.python", "value", "warm", "warm", 0.35),
        *start("size.killed", "the first 8 s after kill -9", "size.started", "killed", 0.8),
        Row("size.killed.lookups", "command ids looked up on disk", ("size.started", "killed_lookups"), most=500),
        *start("size.stopped", "the first 8 s after a clean stop", "size.started", "stopped", 0.9),
        *start("size.ids.killed", f"kill -9 after {IDS:,} commands", "size.ids", "killed", 0.8),
        *start("size.ids.stopped", "a clean stop after as many", "size.ids", "stopped", 0.9),
        row("sustained", "900 bytes for 2 minutes, slowest 5 s", SUSTAINED, "slowest", "mean", "the mean", 0.85),
        Row("sustained.written", "bytes written / records", (SUSTAINED, "written"), most=1.8, unit="x"),
        Row("sustained.disk", "disk / compressed records", (SUSTAINED, "kept"), most=1.15, unit="x"),
    ]


def _membership() -> list[Row]:
    return [
        Row("join.speed", "a new replica gets payloads at", ("join.third", "value"), least=50, unit="MB/s"),
        Row("join.commands", "commands meanwhile", ("join.third", "during"), ("join.third", "after"), least=0.8,
            unit="cmd/s", peer_name="afterwards"),
        Row("join.memory", "an old node grows by", ("join.third", "growth_mb"), most=64, unit="MB"),
        *(Row(f"zones.{nodes}", f"{nodes} nodes lose a zone, all serve after", (f"zones.{nodes}", "value"), most=3,
              unit="s") for nodes in (6, 9)),
    ]


def _scale() -> list[Row]:
    return [Row(f"scale.{name}", text, (f"scale.{name}", "value"), (f"scale.{name}", "base"), least=least,
                unit="/CPU s", peer_name="clusters of three")
            for name, text, least in (("6", "commands of 6 nodes", 0.9), ("12", "commands of 12 nodes", 0.95),
                                      ("24", "commands of 24 nodes", 0.9), ("http", "12 nodes, over HTTP", 0.6),
                                      ("small", "12 nodes, with a client for each", None))]


def _hosts() -> list[Row]:
    """Each node has its own network namespace, and the same share of a core."""
    return [Row(f"hosts.{name}.{nodes}", f"{name} of {nodes} nodes under a CPU quota", (f"hosts.{load}.{nodes}", field),
                (f"hosts.{load}.{base}", field), least=least if nodes == 12 else None, unit="/s",
                peer_name=f"{base} such")
            for name, load, field, base, least in (("commands", "calls", "value", 3, 3.6),
                                                   ("reads", "calls", "reads", 1, None),
                                                   ("sagas", "sagas", "value", 3, 3.3))
            for nodes in (3, 6, 12) if nodes > base]


def _threads() -> list[Row]:
    """0.5 us allow 2,000,000 commands a second."""
    return [Row(f"threads.{name}", text, (f"threads.{entities}", field), most=0.5, unit="us")
            for name, text, entities, field in (
                ("writer", "CPU of the writer for a record", 10000, "writer"),
                ("indexer", "of the busiest indexing thread", 10000, "index"),
                ("any", "of the store's busiest thread", 10000, "value"),
                ("million", "the same with 1,000,000 entities", 1000000, "value"))]


def _storage():
    return [
        Row("store.durable", "durable and indexed events", ("store.durable", "value"),
            ("store.raw", "value"), least=0.16, unit="/s", peer_name="raw append + sync"),
        Row("store.amplification", "write amplification", ("store.amplification", "value"),
            most=1.8, unit="x"),
        Row("store.disk", "disk / compressed payload", ("store.disk", "value"), most=1.15, unit="x"),
        Row("recovery.cold", "recovery of 50 events, cold, p50", ("store.cold", "value"), most=5000,
            unit="us"),
        Row("recovery.warm", "recovery of 50 events, warm, p50", ("store.warm", "value"), most=250,
            unit="us"),
        Row("recovery.snapshot", "recovery by snapshot, cold, p50", ("store.snapshot", "value"),
            most=300, unit="us"),
        Row("feed.scan", "feed scan, cold", ("store.feed", "value"), least=2000000, unit="events/s"),
    ]


def _replication():
    def steps(probe, text, most):
        rows = [Row(f"raft.{probe}.{batch}", f"{text}, batches of {batch}",
                    (f"raft.{probe}", f"leader{batch}"), unit="ns", most=bound)
                for batch, bound in ((1, None), (10, None), (100, most))]
        return [Row(f"raft.{probe}.message", f"{text}, an idle message",
                    (f"raft.{probe}", "message"), unit="ns"), *rows]

    def one(batch):
        probe = f"raft.one{batch}"
        return [Row(f"raft.one.{batch}", f"one voter, batches of {batch}", (probe, "value"),
                    (probe, "straight"), least=0.9, unit="/s", peer_name="direct write"),
                Row(f"raft.one.{batch}.p50", "one voter, added latency", (probe, "more_us"),
                    most=20, unit="us"),
                Row(f"raft.one.{batch}.cpu", "one voter, more of the worker", (probe, "more_cpu_us"),
                    unit="us")]

    return [
        *steps("core", "core", None), *steps("host", "Raft time per record", 300),
        Row("raft.encode", "a record into a message", ("raft.codec", "value"), unit="ns"),
        Row("raft.decode", "a record out of it, checked", ("raft.codec", "decode"), unit="ns"),
        Row("raft.mem.one", "memory of an idle Raft group of one", ("raft.memory", "one"), most=2048, unit="B"),
        Row("raft.mem.three", "the same, member of three", ("raft.memory", "three"), most=2048, unit="B"),
        *one(1), *one(100),
    ]


def _clusters():
    three, one = "cluster.3.256", "cluster.1.256"

    def against(name, text, field, unit, **bounds):
        return Row(f"cluster.{name}", text, (three, field), (one, field), unit=unit,
                   peer_name="1 node", **bounds)

    def latency(callers, core):
        name, figure = f"cluster.latency.{callers}", (f"cluster.3.{callers}", "p50_us")
        least = [("raft.latency", core), ("floor.sync", "p50_us"), ("floor.echo", "p50_us"),
                 ("floor.echo", "p50_us")]
        text = "3 nodes, one caller, p50" if callers == 1 else f"3 nodes, {callers} callers, p50"
        return [
            Row(name, text, figure, (f"cluster.1.{callers}", "p50_us"), unit="us",
                peer_name="1 node"),
            Row(name, "", figure, least, unit="us", peer_name="core+sync+2 trips",
                most=1.8 if callers == 1 else None),
            Row(name + ".core", "of it the Raft core alone", ("raft.latency", core), unit="us"),
        ]

    return [
        Row("cluster.many", "3 nodes, 256 callers", (three, "value"), least=40000, unit="cmd/s"),
        against("many", "", "value", "cmd/s", least=0.55),
        against("many.p50", "3 nodes, 256 callers, p50", "p50_us", "us"),
        against("many.p99", "3 nodes, 256 callers, p99", "p99_us", "us"),
        against("cpu", "CPU of all nodes per command", "nodes_us", "us"),
        against("cpu.busiest", "CPU of the busiest node", "busiest_us", "us"),
        Row("cluster.cpu.client", "client CPU per command", (three, "client_us"), unit="us"),
        Row("cluster.grow", "3 nodes of 0.4 cores each", ("cluster.quota3.1024", "value"),
            ("cluster.quota1.1024", "value"), unit="cmd/s", peer_name="1 such node"),
        *latency(1, "p50_us"), *latency(16, "p50_16_us"),
        Row("cluster.mem.million", "replica memory after 1 M records", ("raft.memory", "million_kib"),
            most=1024, unit="KiB"),
    ]


def _safety() -> list[Row]:
    """With encryption and tokens, beside the same without."""
    rows = []
    for name, text, least in (("rpc", "TLS, token, 256 callers", 0.85), ("cluster", "TLS, token, 3 nodes", 0.8),
                              ("http", "HTTPS, token, 256 connections", 0.75)):
        probe = f"safe.{name}"
        rows += [Row(probe, text, (probe, "value"), (probe, "open_value"), least=least, unit="cmd/s", peer_name="open"),
                 Row(probe + ".cpu", "the same, nodes' CPU per command", (probe, "nodes_us"), (probe, "open_nodes_us"),
                     unit="us", peer_name="open")]
    rows.append(Row("safe.jwt", "HTTPS, JWT, 256 connections", ("safe.jwt", "value"), ("safe.jwt", "open_value"),
                    least=0.95, unit="cmd/s", peer_name="token"))
    return rows + [Row("safe.token" + name, text, ("safe.token", field), most=most, unit="ns")
                   for name, text, field, most in (("", "checking a token, 1 command a message", "value", 200),
                                                   (".batched", "the same, 64 a message", "batched", 200),
                                                   (".limited", "1 a message, a token with limits", "limited", 200),
                                                   (".changing", "another token in each message", "changing", None))]


def _schedules():
    """Each rotation in its order, into an empty node."""
    probe = "load.us2015-4d"
    return [Row("load.seconds", "4,099 rotations of 55,043 legs", (probe, "seconds"), most=4, unit="s"),
            Row("load.rate", "the same, 71,439 commands", (probe, "value"), unit="cmd/s")]


def _workers() -> list[Row]:
    """Node, worker and client share the cores."""
    rows = []
    kinds = (("c", "the .so in a worker", 0.5), ("node", "a Node.js worker", 0.25),
             ("python", "a CPython worker", 0.12))
    for kind, text, least in kinds:
        ours = (f"workers.{kind}.256", "value")
        rows += [Row(f"workers.{kind}", f"256 callers, {text}", ours, (peer, "value"), least=aim, unit="cmd/s",
                     peer_name=name)
                 for peer, name, aim in (("workers.module.256", "module in the node", least),
                                         ("restate.256", "restate", 5))]
        rows.append(Row(f"workers.{kind}.cpu", "worker CPU per command", (ours[0], "worker_us"), unit="us"))
    rows += [Row("workers.java", "256 callers, a Java worker", ("workers.java.256", "value"),
                 ("workers.module.256", "value"), least=0.7, unit="cmd/s", peer_name="module in the node"),
             Row("workers.java.own", "the callers in that JVM too", ("workers.teller", "value"),
                 ("pekko.asked", "value"), least=5, unit="cmd/s", peer_name="pekko")]
    rows.append(Row("workers.pydantic", "256 callers, a CPython worker with Pydantic models",
                    ("workers.pydantic.256", "value"), ("workers.python.256", "value"), least=0.75, unit="cmd/s",
                    peer_name="data classes"))
    for kind, _, _ in kinds:
        one = f"workers.{kind}.1"
        rows += [Row(f"workers.{kind}.one", "one caller, p50", (one, "value"), peer, most=aim, unit="us",
                     peer_name=name)
                 for peer, name, aim in (((one, "module_us"), "module in the node", 1.5),
                                         (("restate.1", "p50_us"), "restate", 0.5))]
    many = "workers.memory"
    return rows + [
        Row(many, "100,000 entities, Python's growth", (many, "value"), most=64, unit="MiB"),
        Row(many + ".more", "fourth pass over the first", (many, "growth"), unit="x"),
        Row(many + ".rss", "the node with its store", (many, "node_mib"), unit="MiB"),
        Row(many + ".node", "the same, entities in the node", (many, "entities_mib"), most=64, unit="MiB"),
        Row("workers.more", "a command of 5 ms, three workers", ("workers.more", "value"), ("workers.more", "one"),
            least=2.7, unit="cmd/s", peer_name="one worker"),
        Row("workers.wake", "100,000 events, first command", ("workers.wake", "value"), most=50, unit="ms")]


def _sagas() -> list[Row]:
    """Two commands and one step, in Python workers."""
    one = "saga.1"
    return [
        *(Row("saga.rate", "2 commands and a step, in Python", (one, "value"), ("saga." + peer, "value"), least=least,
              unit="sagas/s", peer_name=name)
          for peer, name, least in (("restate", "restate", None), ("dbos", "dbos", None),
                                    ("temporal", "temporal", None), ("fastest", "the fastest of them", 10))),
        Row("saga.backlog", "the same, without placing the orders", (one, "backlog"), unit="sagas/s"),
        Row("saga.java", "that backlog in a new JVM", ("saga.java", "backlog"), (one, "backlog"), unit="sagas/s",
            peer_name="python"),
        Row("saga.cpu.node", "node CPU per saga", (one, "nodes_us"), (one, "plain_nodes_us"), most=4, unit="us",
            peer_name="a plain command"),
        Row("saga.cpu.workers", "workers' CPU per saga", (one, "workers_us"), (one, "plain_workers_us"), most=10,
            unit="us", peer_name="a plain command"),
        Row("saga.busiest", "CPU of the busiest of 12 nodes", ("saga.12", "busiest_us"), (one, "busiest_us"),
            most=0.33, unit="us", peer_name="1 node")]


ROWS = _idle() + _commands() + _together() + _http() + _http_batch() + _workers() + _sagas() + _size() + _threads() + \
    _storage() + _replication() + _clusters() + _scale() + _hosts() + _membership() + _safety() + _schedules()


def beside_before(rows: list[Row]) -> list[Row]:
    """Returns each row once, with the same figure of another build in place of its peers."""
    first = {row.name: row for row in reversed(rows)}
    return [Row(row.name, row.text, row.ours, ("before." + row.ours[0], row.ours[1]), unit=row.unit, peer_name="before")
            for row in rows if row is first[row.name]]
