#!/usr/bin/env python3
"""The history check with the aggregate in Python and TypeScript workers, while nodes and workers fail.

    workers.py [--rounds 100] [--seed N] [--seconds 3] [--jobs 3]

Three nodes, and two workers of each package that share the accounts. In every round the storm of faults.py
hits the nodes, and beside it one worker is killed, one paused and one cut off; the judgement is that of
cluster.py. Meanwhile another application, with a process manager and a projection, is deployed and rolled
back (deploys.py), and sagas race, wait and are cancelled (sagas.py). In one more round a worker takes part
that forgets events: the check must fail then.
Each cluster lasts ten rounds, and `--jobs` of them run at a time.
"""
import argparse
import collections
import functools
import multiprocessing
import os
import random
import sys
import time
import traceback
from concurrent.futures import ProcessPoolExecutor

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import alarms  # noqa: E402
import cluster  # noqa: E402
import deploys  # noqa: E402
import net  # noqa: E402
import nodes  # noqa: E402
import rig  # noqa: E402
import sagas  # noqa: E402
import wire  # noqa: E402
from worker_faults import SLOTS, Worker, WorkerFaults  # noqa: E402

PYTHON = [sys.executable, os.path.join(rig.ROOT, "sdk/python/examples/account.py")]
TYPESCRIPT = ["node", os.path.join(rig.ROOT, "build/typescript/examples/account.js")]
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-Xmx256m", "-cp",
        f"{rig.ROOT}/build/java/examples:{rig.ROOT}/build/java/lib/*", "Account"]
ROUNDS_A_CLUSTER = 10


class Storm(WorkerFaults):
    shop: deploys.Shop
    sagas: sagas.Sagas

    def blow(self, seconds: float, pause: float = .6) -> None:
        killed, paused, cut = self.rnd.sample(self.workers, 3)
        self.add("kill of a worker", self.kill_worker(killed, seconds))
        self.add("pause of a worker", self.pause_worker(paused, seconds))
        self.add("deploy", self.shop.deploy(seconds, self.count))
        self.add("sagas", self.sagas.storm(seconds, self.count))
        if self.cluster.network.can_cut:
            self.add("cut of a worker", self.cut_worker(cut, seconds))
        while not self.rnd.choice((self.try_kill_leader, self.try_pause, self.try_isolate))():
            pass
        super().blow(seconds, pause)
        self.shop.rest()
        self.sagas.rest()
        for worker in self.workers:
            if not worker.running():
                raise cluster.Found(f"a worker ended by itself:\n{worker.tail()}")


class Stage:
    """A cluster and its workers, for some rounds."""

    def __init__(self, folder: str, rnd: random.Random, got: argparse.Namespace, language: str) -> None:
        self.rnd, self.got, self.scratch = rnd, got, rig.Part(folder)
        self.network = net.make(SLOTS + 4)
        self.cluster = nodes.Cluster(folder, self.network, SLOTS, [*cluster.TIMING, "--examples", "no"],
                                     ["--shards", "8"])
        programs = (PYTHON, TYPESCRIPT, JAVA, JAVA) if got.java else (PYTHON, TYPESCRIPT) * 2
        self.workers = [Worker(self.cluster, SLOTS + i, program, rnd) for i, program in enumerate(programs, 1)]
        self.receiver = None if got.no_alarms else alarms.equip(self.cluster, rnd.getrandbits(32))
        self.shop = deploys.Shop(folder, language, rnd)
        self.sagas = sagas.Sagas(folder, rnd)
        self.epochs: list[cluster.Epoch] = []

    def begin(self) -> None:
        self.cluster.begin(3, more=lambda _: rig.settings(self.rnd))
        for worker in self.workers:
            worker.start()
        self.cluster.wait_settled()
        urls = ",".join(n.url for n in self.cluster.nodes)
        self.shop.begin(urls)
        self.sagas.begin(urls)

    def await_workers(self) -> None:
        """Each has found its way (back) to each node."""
        def connected(_: nodes.Status) -> bool:
            statuses = (self.cluster.ask("", node=n, kind=wire.STATUS) for n in self.cluster.members())
            return all(sum(not session["name"].startswith("shop") for session in status["sessions"])
                       >= len(self.workers) for status in statuses)

        self.cluster.wait("all workers connected", connected, 60)

    def new_epoch(self) -> cluster.Epoch:
        self.await_workers()
        return cluster.Epoch(self.scratch, self.cluster, self.rnd.randrange(1, 1_000_000), self.rnd, 1, self.got, None,
                             self.receiver)

    def play(self) -> None:
        epoch = self.new_epoch()
        epoch.storm = Storm(self.cluster, self.rnd, 1, epoch.runs, only=self.got.faults and self.got.faults.split(","),
                            alarms=epoch.alarms)
        epoch.storm.workers, epoch.storm.shop, epoch.storm.sagas = self.workers, self.shop, self.sagas
        self.epochs.append(epoch)
        try:
            epoch.run(self.got.seconds, least=1500)
        except BaseException:
            epoch.abandon()
            raise
        if not epoch.good():
            raise cluster.Found(epoch.explain())

    def play_with_a_fault(self) -> set[str]:
        """The kinds of violation that are found when a worker's state misses some deposits."""
        right, path = "self.balance += event.amount", os.path.join(self.scratch.path, "forgetful.py")
        with open(PYTHON[1]) as source, open(path, "w") as faulty:
            faulty.write(source.read().replace(right, right + " * (event.amount % 7 != 0)"))
        for worker in self.workers:
            worker.kill9()
        self.workers = [Worker(self.cluster, SLOTS + 1, [sys.executable, path], self.rnd)]
        self.workers[0].start({"PYTHONPATH": os.path.join(rig.ROOT, "sdk/python")})
        run, = self.new_epoch().runs
        run.start()
        rig.wait_for_answers(run, self.workers[0], 500)
        run.finish()
        return {kind for kind, *_ in rig.Verdict(run, self.cluster.members()[0].rpc, 1, False, None).errors}

    def close(self) -> None:
        self.shop.close()
        self.sagas.close()
        for worker in self.workers:
            if worker.running():
                worker.kill9()
        self.cluster.kill()
        if self.receiver:
            self.receiver.close()
        self.network.close()


class Report(cluster.Total):
    """What one cluster has shown, or several."""

    def __init__(self) -> None:
        super().__init__()
        self.shop: collections.Counter[str] = collections.Counter()
        self.sagas: collections.Counter[str] = collections.Counter()
        self.planted: list[str] = []  # the kinds of violation that the forgetful worker caused
        self.network = argparse.Namespace()

    def merge(self, other: "Report") -> None:
        for name in ("verified", "unverified", "figures", "alarms", "shop", "sagas"):
            getattr(self, name).update(getattr(other, name))
        for name in ("gaps", "equal", "late_ms", "planted"):
            getattr(self, name).extend(getattr(other, name))
        self.changes += other.changes
        self.slowest, self.longest = max(self.slowest, other.slowest), max(self.longest, other.longest)
        self.network = other.network


def play_cluster(got: argparse.Namespace, seed: int, first: int) -> Report:
    """The rounds from `first` on that one cluster lasts."""
    wire.JSON = True
    last, report = min(first + ROUNDS_A_CLUSTER, got.rounds), Report()
    with rig.Scratch("workers") as scratch:
        language = ("python", "typescript")[(seed + first // ROUNDS_A_CLUSTER) % 2]
        stage = Stage(scratch.path, random.Random(f"{seed} {first}"), got, language)
        try:
            stage.begin()
            for _ in range(first, last):
                stage.play()
            report.shop, report.sagas = stage.shop.finish(), stage.sagas.counts
            stage.sagas.close()
            report.planted = sorted(stage.play_with_a_fault()) if last == got.rounds else []
            if bad := stage.cluster.stop():
                raise cluster.Found(f"ended with {bad} after SIGTERM")
        except Exception:
            # The pool reports only the first cluster's failure, and only when all clusters have ended.
            print(f"  FAILED round {first + max(len(stage.epochs), 1)}:\n{traceback.format_exc()}", flush=True)
            raise
        finally:
            stage.close()
    report.add(stage)
    report.network = argparse.Namespace(can_cut=stage.network.can_cut, why=getattr(stage.network, "why", ""))
    print(f"  rounds {first + 1} to {last}, the shop in {language}", flush=True)
    return report


def main() -> int:
    args = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    args.add_argument("--rounds", type=int, default=100)
    args.add_argument("--seconds", type=float, default=3, help="of a round, in which faults begin")
    args.add_argument("--rate", type=int, default=3000, help="operations per second")
    args.add_argument("--faults", metavar="KIND,KIND", help="only these of the nodes, as in cluster.py")
    args.add_argument("--no-alarms", action="store_true", help="no timers and effects")
    args.add_argument("--jobs", type=int, default=3, help="clusters at a time; each waits most of its time")
    args.add_argument("--java", action="store_true", help="two of the accounts' workers in Java, after `make java`")
    args.add_argument("--seed", type=int)
    got = args.parse_args(namespace=argparse.Namespace(no_library=True, short=True, patience=20))
    seed = rig.seed_of(got.seed)
    total, begin = Report(), time.monotonic()
    print(f"workers: seed {seed}", flush=True)
    with ProcessPoolExecutor(got.jobs, multiprocessing.get_context("fork")) as pool:
        for report in pool.map(functools.partial(play_cluster, got, seed), range(0, got.rounds, ROUNDS_A_CLUSTER)):
            total.merge(report)
    total.show(time.monotonic() - begin, total.network)
    rig.show("shop", total.shop)
    rig.show("sagas", total.sagas)
    print("  a worker that forgets deposits:", ", ".join(total.planted) or "NOT FOUND")
    return 0 if total.planted else 1


if __name__ == "__main__":
    sys.exit(main())
