#!/usr/bin/env python3
"""An hour of three nodes under half load with a fault a minute: does anything grow, or get slower?

    setsid -w tests/chaos/soak.py [--minutes 60] [--minute 60] [--disk 25] [--nice -10] [--seed N]

It measures what 256 callers get of the cluster, and then sends half of that evenly, whatever is unanswered (steady.c),
with the visitors of visitors.py beside it. Faults take turns, so that each third of the run has the same ones. Node 1
suffers all that does not end it, and lives through the run: it is the one in which a leak shows.

A minute's figures are those of its calm seconds: from the cluster's being settled after the fault to the next one.
Memory, descriptors and threads of the last third are compared with the middle one, since caches fill in the first; the
p99 with the first third. Each is the median of the minutes. A store keeps its table files open, up to a sixteenth of
what the process may have: with --files 2048 it comes to that in the first third, and has to go on with it.
"""
import argparse
import ctypes.util
import os
import random
import resource
import signal
import statistics
import sys
import time
from typing import Any, Callable, Iterator, NamedTuple

import faults
import net
import nodes
import rig
import steady
import visitors

sys.path.append(os.path.join(rig.ROOT, "bench"))
import machine  # noqa: E402

QUERIES = 25  # percent of the calls
EVENT_BYTES = 130  # on the disk of each node, at most
VIEWS = ["--projection", "bank_totals", "--projection", "account_list", "--projection", "transfers"]
VIEWERS = (1, 2)
CALM_AFTER_S = 2  # after the cluster has settled: for the calls that waited


class Use(NamedTuple):
    """Of one process."""
    memory_mb: float
    descriptors: float
    threads: float


# By how much the last third may be above the middle one: a share of it, and some more.
FLAT = {"memory_mb": (.10, 0), "descriptors": (.05, 4), "threads": (0, 1)}
SLOWER = .20


class Minute(NamedTuple):
    fault: str
    calm_s: int
    p50_ms: float
    p99_ms: float
    longest_ms: float  # of the whole minute
    others: float  # their share of the machine's CPU
    uses: list[Use]  # by node


def use_of(pid: int) -> Use:
    with open(f"/proc/{pid}/status", encoding="utf-8") as file:
        status = {name: value.split() for name, _, value in (line.partition(":") for line in file)}
    return Use(int(status["VmRSS"][0]) / 1024, len(os.listdir(f"/proc/{pid}/fd")), int(status["Threads"][0]))


def median_use(uses: list[Use]) -> Use:
    return Use(*(statistics.median(column) for column in zip(*uses)))


def folder_bytes(folder: str) -> int:
    total = 0
    for top, _, names in os.walk(folder):
        for name in names:
            try:
                total += os.stat(os.path.join(top, name)).st_blocks * 512
            except FileNotFoundError:
                pass  # The store has done away with it meanwhile.
    return total


def judge(minutes: list[Minute]) -> list[tuple[bool, str]]:
    """Each claim, and whether it holds."""
    third = len(minutes) // 3
    first, middle, last = minutes[:third], minutes[-2 * third:-third], minutes[-third:]
    claims = []
    for k in range(len(minutes[0].uses)):
        uses = [median_use([m.uses[k] for m in part]) for part in (first, middle, last)]
        # Some threads start when they are first needed, which a node that was just restarted may not have come to.
        uses = [use._replace(threads=max(m.uses[k].threads for m in minutes[:end]))
                for use, end in zip(uses, (third, -third, None))]
        for name, (share, more) in FLAT.items():
            a, b, c = (getattr(use, name) for use in uses)
            claims.append((c <= b * (1 + share) + more, f"node {k + 1} {name} by thirds: {a:.0f}, {b:.0f}, {c:.0f}"))
    p99 = [statistics.median([m.p99_ms for m in part if m.calm_s] or [0]) for part in (first, middle, last)]
    others = ", ".join(f"{statistics.mean(m.others for m in part):.0%}" for part in (first, middle, last))
    claims.append((0 < p99[2] <= p99[0] * (1 + SLOWER),
                   "p99 ms by thirds: " + ", ".join(f"{p:.1f}" for p in p99) + f"; others used {others} of the cores"))
    restless = sum(m.calm_s == 0 for m in minutes)
    claims.append((restless == 0, f"{restless} faults were not over within their minute"))
    return claims


class Weather(faults.Storm):
    """One fault at a time, and nodes that start as they did the first time."""

    def __init__(self, cluster: nodes.Cluster, rnd: random.Random, longest_s: float, journal: str,
                 heap: str = "") -> None:
        super().__init__(cluster, rnd, 1)
        self.longest_s, self.journal, self.heap = longest_s, journal, heap
        network = cluster.network
        self.http = [(n.rpc[0], 7480 if network.can_cut else rig.free_port()) for n in cluster.nodes]

    def options(self, n: nodes.Node) -> list[str]:
        return ["--http", "%s:%d" % self.http[n.k - 1], *(["--journal", self.journal] if self.journal else []),
                *(VIEWS if n.k in VIEWERS else ["--projection", "none"])]

    def environment(self, n: nodes.Node) -> dict[str, str]:
        variables = dict(rig.faulty("sync:slow", TRIGGER=n.trigger, SLOW_MS=200))
        if self.heap and n.k == 1:
            variables["LD_PRELOAD"] += " libjemalloc.so.2"
            variables["MALLOC_CONF"] = f"prof:true,lg_prof_sample:17,lg_prof_interval:30,prof_prefix:{self.heap}/n1"
        return variables

    def start(self, n: nodes.Node) -> Iterator[float]:
        n.start(self.environment(n), self.options(n))
        end = time.monotonic() + 60
        while not n.ready():
            if time.monotonic() > end:
                raise RuntimeError(f"{n.name} is not ready after 60 s:\n{n.stuck()}")
            yield .05

    def a_while(self) -> float:
        return float(self.longest_s * self.rnd.uniform(.4, 1))

    def crash(self, n: nodes.Node) -> Iterator[float]:
        self.count("kill -9", n.kill9())
        yield self.a_while()
        yield from self.start(n)

    def slow_disk(self, n: nodes.Node) -> Iterator[float]:
        with open(n.trigger, "w", encoding="ascii"):
            yield self.a_while()
        self.count("slow disk", os.path.getsize(n.trigger) > 0)
        os.unlink(n.trigger)

    def apart(self, name: str, pairs: list[tuple[int, int]]) -> Iterator[float]:
        self.cluster.network.cut(pairs)
        yield self.a_while()
        self.count(name, any(self.cluster.network.dropped(pairs).values()))
        self.cluster.network.heal(pairs)

    def hand_over(self) -> Iterator[float]:
        """Some shards go to another leader, and back."""
        groups = self.rnd.sample(self.cluster.status().groups, 4)
        for away in (True, False):
            to = {g["shard"]: self.rnd.choice([r["node"] for r in g["replicas"] if (r["node"] != g["leader"]) == away])
                  for g in groups}
            for shard, node in to.items():
                self.cluster.admin("Move", {"shard": shard, "node": node})
            yield from self.until(lambda s: all(s.leader_of(shard) == node for shard, node in to.items()), "moved", 30)
        self.count("hand-over")

    def fault(self, number: int) -> tuple[str, Iterator[float]]:
        mortal, anyone = self.cluster[2 + number // 10 % 2], self.cluster[1 + number % 3]
        other, rest = self.cluster[5 - mortal.k], self.others(anyone)
        turns: list[tuple[str, Callable[[], Any]]] = [
            (f"kill -9 {mortal.name}", lambda: self.crash(mortal)),
            (f"pause {anyone.name}", lambda: self.pause([anyone], self.a_while())),
            (f"isolate {anyone.name}", lambda: self.apart("isolate", net.both([anyone.k], [*rest, net.HERE]))),
            (f"stop {other.name}", lambda: self.restart(other)),
            ("hand-over", self.hand_over),
            (f"slow disk {anyone.name}", lambda: self.slow_disk(anyone)),
            (f"kill -9 {other.name}", lambda: self.crash(other)),
            (f"deaf {anyone.name}", lambda: self.apart("one way", [(k, anyone.k) for k in rest])),
            (f"stop {mortal.name}", lambda: self.restart(mortal)),
            (f"cut {anyone.name}-n{rest[0]}", lambda: self.apart("one pair", net.both([anyone.k], rest[:1])))]
        if not self.cluster.network.can_cut:
            turns = [turn for turn in turns if not turn[0].startswith(("isolate", "deaf", "cut"))]
        name, make = turns[number % len(turns)]
        return name, make()


class Soak:
    def __init__(self, got: argparse.Namespace, seed: int, cluster: nodes.Cluster) -> None:
        self.got, self.cluster = got, cluster
        self.weather = Weather(cluster, random.Random(seed), min(5, got.minute / 6), got.journal, got.heap)
        self.follower = visitors.Follower(cluster.addresses(), seed)
        self.viewers = [self.weather.http[k - 1] for k in VIEWERS]
        self.visitor = visitors.Visitor(self.weather.http, self.viewers, seed)
        self.loads: list[steady.Steady] = []
        self.wrong: list[str] = []

    def load(self, rate: int) -> steady.Steady:
        urls = ",".join(n.url for n in self.cluster.nodes)
        load = steady.Steady([urls] * 3, f"load{len(self.loads)}", rate, self.got.accounts, queries=QUERIES)
        self.loads.append(load)
        load.wait_past(time.monotonic())
        return load

    def half_rate(self) -> int:
        load = self.load(0)
        begin = time.monotonic()
        with machine.Watch() as watch:
            load.wait_past(begin + self.got.measure + 1)
        full = steady.per_second(load.between(begin, time.monotonic()))
        self.wrong += load.finish()
        print(f"full load: {full:,.0f} calls/s, {QUERIES} % of them queries; others used {watch.others:.0%}")
        fits = self.got.disk * .9e9 / (3 * EVENT_BYTES * (1 - QUERIES / 100) * self.got.minutes * self.got.minute)
        if fits < full / 2:
            print(f"--disk {self.got.disk:g} has room for {fits / full:.0%} of that only")
        return int(min(full / 2, fits))

    def minute(self, number: int, load: steady.Steady) -> Minute:
        begin = time.monotonic()
        end = begin + self.got.minute
        with machine.Watch() as watch:
            name, run = self.weather.fault(number)
            self.weather.add(name, run)
            while self.weather.active:
                self.weather.step()
                time.sleep(.02)
            self.cluster.wait_settled(300)
            calm = time.monotonic() + CALM_AFTER_S
            samples: list[list[Use]] = []
            while not samples or time.monotonic() < end:
                time.sleep(max(0, min(2, end - time.monotonic())))
                self.cluster.watch()
                samples.append([use_of(n.process.pid) for n in self.cluster.nodes if n.process])
            load.wait_past(end)
        slices = load.between(calm, end)
        return Minute(name, len(slices), steady.percentile_ms(slices, .5), steady.percentile_ms(slices, .99),
                      max((s.longest_ms for s in load.between(begin - 1, end)), default=0), watch.others,
                      [median_use(list(uses)) for uses in zip(*samples)])

    def blow(self, load: steady.Steady) -> list[Minute]:
        minutes = []
        print("minute fault         calm s  p50 ms  p99 ms  longest others disk GB   MB, descriptors, threads by node")
        for number in range(self.got.minutes):
            m = self.minute(number, load)
            minutes.append(m)
            disk = folder_bytes(self.cluster.folder) / 1e9
            print(f"{number + 1:6} {m.fault:14} {m.calm_s:5} {m.p50_ms:7.1f} {m.p99_ms:7.1f} {m.longest_ms:8.0f}"
                  f" {m.others:6.0%} {disk:7.1f}", *("%6.0f %3.0f %2.0f" % use for use in m.uses), flush=True)
            if disk > self.got.disk * .95:
                self.wrong.append(f"ended after {number + 1} minutes: --disk {self.got.disk:g} is nearly used up")
                break
        return minutes

    def all_is_there(self) -> tuple[bool, str]:
        """The feed and the views have to come to the events that were acknowledged."""
        wanted = sum(load.events for load in self.loads) + self.visitor.events
        end = time.monotonic() + 120
        while True:
            seen = [self.follower.events, *map(self.visitor.events_in_view, self.viewers)]
            if set(seen) == {wanted} or time.monotonic() > end:
                return set(seen) == {wanted}, f"{wanted:,} events were acknowledged; feed and views have {seen}"
            time.sleep(.2)

    def run(self) -> list[tuple[bool, str]]:
        self.cluster.begin(3, self.weather.environment, self.weather.options)
        self.cluster.wait_settled(60, even=True)
        self.follower.start()
        self.visitor.start()
        rate = self.got.rate or self.half_rate()
        print(f"{self.got.minutes} times {self.got.minute:g} s at {rate:,} calls/s", flush=True)
        load = self.load(rate)
        minutes = self.blow(load)
        self.wrong += load.finish() + self.visitor.finish()
        print("faults that were shown:", dict(self.weather.verified), "\nserved over HTTP:", dict(self.visitor.served))
        claims = [*(judge(minutes) if len(minutes) >= 3 else []), self.all_is_there()]
        self.wrong += [f"{name} was not shown" for name in self.weather.unverified]
        self.wrong += [f"{name} ended with {code} after SIGTERM" for name, code in self.cluster.stop().items()]
        return claims + [(False, text) for text in self.wrong]


def raise_priority(nice: int) -> str:
    """Where the kernel shares the cores among sessions first, the session's counts: so only that of its own."""
    try:
        os.setpriority(os.PRIO_PROCESS, 0, nice)
        if os.getsid(0) == os.getpid() and os.path.exists("/proc/self/autogroup"):
            with open("/proc/self/autogroup", "w", encoding="ascii") as file:
                file.write(str(nice))
    except OSError as error:
        return f"the usual priority ({error.strerror})"
    return f"nice {nice}"


def arguments() -> Any:
    args = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    args.add_argument("--minutes", type=int, default=60, help="faults; at least 3")
    args.add_argument("--minute", type=float, default=60, help="seconds from one to the next")
    args.add_argument("--measure", type=float, default=20, help="seconds of full load before")
    args.add_argument("--rate", type=int, help="calls a second, instead of half of what is measured")
    args.add_argument("--accounts", type=int, default=10_000)
    args.add_argument("--journal", help="of the nodes: with 8M a store gets the files of an hour in minutes")
    args.add_argument("--heap", type=os.path.abspath, help="a directory for heap profiles of node 1, by jemalloc")
    args.add_argument("--files", type=int, default=2048, help="descriptors that a process may have")
    args.add_argument("--disk", type=float, default=25, help="GB that it may fill")
    args.add_argument("--nice", type=int, default=-10)
    args.add_argument("--seed", type=int)
    got = args.parse_args()
    if got.minutes < 3:
        args.error("--minutes: at least 3")
    if got.heap:
        if not ctypes.util.find_library("jemalloc"):
            args.error("--heap needs jemalloc: apt-get install libjemalloc-dev")
        os.makedirs(got.heap, exist_ok=True)
    return got


def main() -> int:
    got = arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that the nodes and their network go too
    resource.setrlimit(resource.RLIMIT_NOFILE, (got.files, got.files))
    seed = rig.seed_of(got.seed)
    network = net.make(3)
    print(f"soak: seed {seed}, {raise_priority(got.nice)}" + f", no cuts: {network.why}" * (not network.can_cut))
    with rig.Scratch("soak") as scratch:
        cluster = nodes.Cluster(scratch.path, network, 3)
        try:
            claims = Soak(got, seed, cluster).run()
        except (RuntimeError, OSError) as error:
            claims = [(False, f"{type(error).__name__}: {error}")]
        finally:
            cluster.kill()
            network.close()
        for holds, text in claims:
            print("ok   " if holds else "FOUND", text)
        scratch.keep = not all(holds for holds, _ in claims)
    return int(scratch.keep)


if __name__ == "__main__":
    sys.exit(main())
