#!/usr/bin/env python3
"""Commands that are sent together, while nodes and workers fail; then restores to random moments.

    together.py [--seconds 1800] [--round 300] [--restores 6] [--rate 200] [--seed N]

Each round has a new cluster of three nodes and two Python workers. Callers move money between accounts in the node,
and enrol and rename students in the workers, while readers look at the entities of calls in flight (together_load.py).
Backups are taken meanwhile. When no lock is left, the history is checked (together_history.py), and then each restore.
"""
import argparse
import collections
import contextlib
import json
import os
import random
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from typing import Any

import backups
import faults
import net
import nodes
import rig
import together_history as h
import wire as w
from cluster import TIMING, Found
from together_load import Client, Load
from worker_faults import SLOTS, Worker, WorkerFaults

WORKER = [sys.executable, os.path.join(rig.ROOT, "tests", "chaos", "together_worker.py")]
KINDS = [kind for kind in faults.Storm.KINDS if kind != "kill_at_due"]  # There are no timers.
STORM_S = 10
PATIENCE_S = 120


class Storm(WorkerFaults):
    def blow(self, seconds: float, pause: float = 1) -> None:
        killed, paused = self.rnd.sample(self.workers, 2)
        self.wrong_clock = None
        self.add("kill of a worker", self.kill_worker(killed, seconds))
        self.add("pause of a worker", self.pause_worker(paused, seconds))
        if self.cluster.network.can_cut:
            self.add("cut of a worker", self.cut_worker(self.rnd.choice(self.workers), seconds))
        super().blow(seconds, pause)


@contextlib.contextmanager
def running(cluster: nodes.Cluster, size: int, programs: list[Worker]) -> Iterator[None]:
    """Runs nodes and workers. The nodes must end well, and their data must be sound."""
    def declared(_: nodes.Status) -> bool:
        return all(cluster.ask("", node=n, kind=w.STATUS)["sessions"] for n in cluster.members())

    try:
        cluster.begin(size)
        for worker in programs:
            worker.start()
        cluster.wait_settled(PATIENCE_S)
        cluster.wait("a worker at each node", declared, PATIENCE_S)
        yield
        if ended := [worker.tail() for worker in programs if not worker.running()]:
            raise Found(f"a worker ended by itself:\n{ended[0]}")
        if bad := cluster.stop():
            raise Found(f"ended with {bad} after SIGTERM")
    finally:
        for worker in programs:
            if worker.running():
                worker.kill9()
        cluster.kill()
    for n in cluster.members():
        rig.verify(n.data)


def read_at_rest(cluster: nodes.Cluster, rnd: random.Random) -> tuple[list[h.Read], list[h.Event]]:
    """Waits until no lock is left, and returns a query of each entity and all events."""
    def locked() -> int:
        return sum(thread["together"]["locked"] for n in cluster.members()
                   for thread in cluster.ask("", node=n, kind=w.STATUS)["threads"])

    with contextlib.closing(Client([n.rpc for n in cluster.members()], rnd)) as client:
        client.read_all()  # A shard counts its locks only once it serves.
        cluster.wait("free of locks", lambda _: locked() == 0, PATIENCE_S)
        return client.read_all(), client.read_feed()


def require_sound(what: str, history: h.History, folder: str) -> None:
    if found := h.check(history):
        with open(os.path.join(folder, "history.json"), "w", encoding="utf-8") as file:
            json.dump(history._asdict(), file)
        kinds = dict(collections.Counter(kind for kind, _ in found))
        raise Found("\n".join([f"{what}: {kinds}", *(f"VIOLATION {kind} {text}" for kind, text in found[:10])]))


class Round:
    def __init__(self, folder: str, network: Any, rnd: random.Random, got: argparse.Namespace) -> None:
        self.folder, self.network, self.rnd, self.got = folder, network, rnd, got
        self.place = os.path.join(folder, "backup")
        self.cluster = nodes.Cluster(os.path.join(folder, "cluster"), network, SLOTS, TIMING,
                                     ["--shards", str(rnd.choice((4, 8, 16)))])
        self.cluster.weather = rig.shim("fixtures/weather/weather.c")
        self.load = Load(self.cluster.addresses(), rnd.getrandbits(32), got.rate)
        self.taken: list[tuple[int, int]] = []  # the number of each backup, and when it began
        self.figures: collections.Counter[str] = collections.Counter()

    def back_up(self) -> bool:
        began, urls = time.monotonic_ns(), ",".join(n.url for n in self.cluster.members())
        done = subprocess.run([rig.program("troupe"), "backup", self.place, "--url", urls, "--json"],
                              capture_output=True, text=True, timeout=600)
        if done.returncode == 0:
            self.taken.append((json.loads(done.stdout)["backup"], began))
        elif done.returncode != backups.UNAVAILABLE:
            self.load.failures.append(f"a backup ended with {done.returncode}: {done.stderr}")
        return done.returncode == 0

    def back_up_often(self, seconds: float, rnd: random.Random) -> None:
        while not self.load.over.wait(rnd.uniform(.2, 1) * min(seconds / 2, STORM_S)):
            self.back_up()

    def play(self, seconds: float) -> Storm:
        programs = [Worker(self.cluster, SLOTS + i, WORKER, self.rnd) for i in (1, 2)]
        # The fault "clock" only leaves a note in `alarms`.
        storm = Storm(self.cluster, self.rnd, 1, [self.load], PATIENCE_S, self.got.faults, argparse.Namespace())
        storm.workers = programs
        taker = threading.Thread(target=self.back_up_often, args=(seconds, random.Random(self.load.seed)), daemon=True)
        with running(self.cluster, 3, programs):
            self.load.start()
            end = time.monotonic() + seconds
            taker.start()
            try:
                while not self.load.failures and (left := end - time.monotonic()) > 0:
                    storm.blow(min(left, STORM_S))
                self.cluster.wait("each kind of call acknowledged", self.has_each_kind, PATIENCE_S)
            finally:
                self.load.over.set()
            self.load.finish()
            taker.join()
            if self.load.failures:
                raise Found(self.load.failures[0])
            reads, events = read_at_rest(self.cluster, self.rnd)
            self.history = h.History(self.load.calls, self.load.reads + reads, events)
            require_sound("the cluster", self.history, self.folder)
            nodes.wait_equal(self.cluster, PATIENCE_S, time.monotonic())
            self.cluster.wait("backed up", lambda _: self.back_up(), PATIENCE_S)
        planted = h.plant(self.history, self.rnd)
        if not all(planted.values()):
            raise Found(f"the check has missed a planted fault: {planted}")
        self.figures.update(self.load.figures, **collections.Counter(call.outcome for call in self.load.calls),
                            reads=len(self.load.reads), events=len(events), planted_found=len(planted),
                            backups=len(self.taken), faults=sum(storm.verified.values()))
        return storm

    def has_each_kind(self, _: nodes.Status) -> bool:
        return bool(self.load.failures) or all(self.load.figures[kind] for kind in ("transfer", "enrolment", "rename"))

    def choose_moment(self, turn: int) -> tuple[list[str], int]:
        """Returns the options of a restore, and the time before which it must have all acknowledged calls."""
        if turn % 3 == 2:
            number, began_ns = self.rnd.choice(self.taken)
            return ["--backup", str(number)], began_ns
        event = self.rnd.choice([event for event in self.history.events if event.together])
        if turn % 3 == 1:
            return ["--at", f"{event.shard}:{event.offset - self.rnd.randrange(2)}"], 0
        call = next(call for call in self.history.calls if call.id == event.call)
        wall_ns = self.rnd.randint(call.began_ns, call.ended_ns) + time.time_ns() - time.monotonic_ns()
        return ["--at", str(wall_ns // 1_000_000)], 0

    def restore(self, turn: int) -> None:
        """A call that was in flight may end otherwise than it did, so only earlier responses still count."""
        which, known_ns = self.choose_moment(turn)
        restored = nodes.Cluster(os.path.join(self.folder, f"restored.{turn}"), self.network, 1, TIMING)
        said = backups.troupe("restore", self.place, "--data", restored[1].data, *which)
        with running(restored, 1, [Worker(restored, SLOTS + 1, WORKER, self.rnd)]):
            reads, events = read_at_rest(restored, self.rnd)
        calls = [call if call.ended_ns < known_ns else call._replace(outcome=h.UNKNOWN, results=[])
                 for call in self.history.calls]
        require_sound(f"restored with {' '.join(which)}", h.History(calls, reads, events), restored.folder)
        shutil.rmtree(restored.folder)
        self.figures.update(restores=1, causes=said["causes"])


def main() -> int:
    args = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    args.add_argument("--seconds", type=float, default=1800, help="of faults, in all rounds")
    args.add_argument("--round", type=float, default=300, help="seconds of faults in one cluster")
    args.add_argument("--restores", type=int, default=6, help="after each round")
    args.add_argument("--rate", type=float, default=200, help="calls per second, at most")
    args.add_argument("--faults", type=lambda text: text.split(","), default=KINDS, metavar="KIND,KIND",
                      help="only these of the nodes, as in cluster.py")
    args.add_argument("--seed", type=int)
    got = args.parse_args()
    seed = rig.seed_of(got.seed)
    rnd = random.Random(seed)
    print(f"together: seed {seed}", flush=True)
    total: collections.Counter[str] = collections.Counter()
    shown: collections.Counter[str] = collections.Counter()
    with rig.Scratch("together") as scratch, contextlib.closing(net.make(SLOTS + 2)) as network:
        if not network.can_cut:
            print(f"  the network cannot be cut: {network.why}")
        left = got.seconds
        while left > 0:
            round_ = Round(os.path.join(scratch.path, f"round.{total['rounds']}"), network, rnd, got)
            shown += round_.play(min(left, got.round)).verified
            for turn in range(got.restores):
                round_.restore(turn)
            shutil.rmtree(round_.folder)
            rig.show("  round", round_.figures)
            total.update(round_.figures, rounds=1)
            left -= got.round
    print("  faults:", ", ".join(f"{name} {count}" for name, count in shown.most_common()))
    rig.show("together", total)
    return 0


if __name__ == "__main__":
    sys.exit(main())
