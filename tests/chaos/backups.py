#!/usr/bin/env python3
"""The faults of cluster.py with backups in every epoch; one of each epoch is restored into a cluster of another size.

    backups.py [--seconds 600] [--epoch 20] [--round 120] [--seed N] [--short]

Beside the usual load, clients make transfers, which the process manager carries out. Backups follow each other while
the faults go on, all into one folder or file; some are killed. When a round is over, each restored cluster must have
all that was answered before its backup began, and nothing but the beginnings of the streams that the old cluster came
to. Every transfer has its debit, and comes to one end there, so that no cent is made or lost. Its timers ring there,
once. Every third restore names the time at which its backup began, and not its number.
"""
import argparse
import collections
import gc
import json
import os
import random
import shutil
import subprocess
import sys
import threading
import time
from typing import Any, NamedTuple

import alarms
import cluster as storm
import history as h
import net
import nodes
import recovery
import rig
import transfers
import wire as w

UNAVAILABLE = 3
SIZES = (1, 5, 2, 3, 4)


class Taken(NamedTuple):
    """A backup, and how things stood when it began."""
    number: int
    began_ns: int
    began_ms: int  # on the wall
    transfers: set[str]  # that were accepted


def troupe(*words: str) -> Any:
    done = subprocess.run([rig.program("troupe"), *words, "--json"], capture_output=True, text=True, timeout=600)
    if done.returncode != 0:
        raise storm.Found(f"troupe {' '.join(words)}: {done.returncode}\n{done.stdout}{done.stderr}")
    return json.loads(done.stdout.splitlines()[-1])


class Epoch(storm.Epoch):
    plants = False  # Those of a restore are planted below, also in a short history.
    place: str

    def begin(self) -> None:
        self.taken: list[Taken] = []
        self.tries: collections.Counter[str] = collections.Counter()
        self.wrong: list[str] = []
        self.over = threading.Event()
        super().begin()
        self.bank = transfers.Bank(self.cluster.addresses(), self.seed, 8, self.seconds, f"t{self.seed}-")
        self.bank.found()
        self.bank.start(6)
        self.taker = threading.Thread(target=self.take_backups, daemon=True)
        self.taker.start()

    def run(self, seconds: float, least: int = 0) -> None:
        self.seconds = seconds
        super().run(seconds, least)
        self.complaints += self.wrong + self.bank.failures[:5]

    def take_one(self, patience_s: float) -> None:
        with self.bank.lock:
            accepted = set(self.bank.accepted)
        began = time.monotonic_ns(), time.time_ns() // 1_000_000
        urls = ",".join(n.url for n in self.cluster.members())
        try:
            done = subprocess.run([rig.program("troupe"), "backup", self.place, "--url", urls, "--json"],
                                  capture_output=True, text=True, timeout=patience_s)
        except subprocess.TimeoutExpired:
            self.tries["killed"] += 1
            return
        self.tries["unavailable" if done.returncode else "taken"] += 1
        if done.returncode == 0:
            self.taken.append(Taken(json.loads(done.stdout)["backup"], *began, accepted))
        elif done.returncode != UNAVAILABLE:
            self.wrong.append(f"BACKUP ended with {done.returncode}: {done.stderr}")

    def take_backups(self) -> None:
        rnd = random.Random(self.seed)
        while not self.over.wait(rnd.uniform(.05, .25) * self.seconds):
            self.take_one(rnd.uniform(.02, .3) if rnd.random() < .2 else 120)

    def finish_load(self) -> None:
        self.over.set()
        self.taker.join()
        if not self.taken:
            self.take_one(120)
            self.tries["after the faults"] += 1
        super().finish_load()
        for thread in self.bank.threads:
            thread.join()
        missing = self.bank.wait_at_rest()
        self.wrong += [f"{missing} cents are missing at rest"] * bool(missing) + ["NO BACKUP"] * (not self.taken)


def as_known_at(ops: list[h.Op], moment_ns: int) -> list[h.Op]:
    """The history for somebody who has heard no answer since."""
    early = [op for op in ops if op.t1 < moment_ns]
    return early + [op._replace(t1=0, outcome=h.UNKNOWN, seq=-1, balance=-1, late=1)
                    for op in ops if op.t1 >= moment_ns and op.kind in h.WRITES]


def check_streams(verdict: rig.Verdict, taken: Taken, streams: Any, feed: Any = None) -> list[str]:
    errors = h.check(as_known_at(verdict.ops, taken.began_ns), streams, feed)
    errors += [("NEVER-HAPPENED", entity, "no beginning of the old stream") for entity, stream in streams.items()
               if stream != verdict.streams[entity][:len(stream)]]
    return [f"VIOLATION {kind} {name}: {text}" for kind, name, text in errors[:10]]


def plant(verdict: rig.Verdict, taken: Taken, streams: Any) -> list[str]:
    """The last event that was answered before the backup is lost; one is there that the old cluster never had."""
    last = max((op for op in verdict.ops if op.outcome == h.OK and op.kind in h.WRITES and op.t1 < taken.began_ns),
               key=lambda op: int(op.t1))
    stream = streams[last.entity]
    copies = {"LOST": stream[:last.seq - 1], "NEVER-HAPPENED": [*stream[:-1], stream[-1]._replace(offset=1 << 40)]}
    return [f"CHECKER missed {kind}" for kind, copy in copies.items()
            if not any(kind in text for text in check_streams(verdict, taken, {**streams, last.entity: copy}))]


def check_bank(bank: transfers.Bank, taken: Taken, restored: nodes.Cluster) -> list[str]:
    bank.addresses = [n.rpc for n in restored.members()]
    missing = bank.wait_at_rest()
    ledgers = bank.ledgers()
    there = recovery.ends_of_debits(ledgers).keys() | taken.transfers
    wanted = {name: transfer for name, transfer in bank.accepted.items() if name in there}
    return [*transfers.check(wanted, ledgers)[:10], *[f"{missing} cents are missing at rest"] * bool(missing)]


class Round(storm.Round):
    def __init__(self, scratch: rig.Scratch, number: int, rnd: random.Random, got: argparse.Namespace) -> None:
        super().__init__(scratch, number, rnd, got)
        self.place = os.path.join(self.scratch.path, rnd.choice(("backup", "backup.file")))

    def make_epoch(self, *words: Any) -> Epoch:
        epoch = Epoch(*words)
        epoch.place = self.place
        return epoch

    def check(self, index: int, taken: Taken, restored: nodes.Cluster) -> list[str]:
        wrong = []
        epoch = self.epochs[index]
        node = self.rnd.choice(restored.members()).rpc
        for verdict in epoch.verdicts:
            streams, feed, _ = rig.read_everything(node, list(verdict.streams), epoch.position)
            wrong += check_streams(verdict, taken, streams, feed) or plant(verdict, taken, streams)
        for verdict in (v for earlier in self.epochs[:index] for v in earlier.verdicts):
            if rig.read_everything(node, list(verdict.streams), None)[0] != verdict.streams:
                wrong.append("the streams of an earlier epoch differ")
        for earlier in self.epochs[:index]:
            wrong += check_bank(earlier.bank, taken._replace(transfers=set(earlier.bank.accepted)), restored)
        wrong += epoch.alarms.check_restored(restored) if epoch.alarms else []
        return wrong + check_bank(epoch.bank, taken, restored)

    def restore(self, index: int, network: Any, size: int, by_time: bool) -> None:
        epoch = self.epochs[index]
        taken = self.rnd.choice(epoch.taken)
        which = ["--at", str(taken.began_ms)] if by_time else ["--backup", str(taken.number)]
        options = [*storm.TIMING, *(alarms.RESTORED if epoch.alarms else [])]
        restored = nodes.Cluster(os.path.join(self.scratch.path, f"restored.{index}"), network, size, options)
        said = troupe("restore", self.place, "--data", restored[1].data, *which)
        try:
            restored.begin(size)
            restored.wait_settled(120)
            wrong = self.check(index, taken, restored)
            nodes.wait_equal(restored, storm.HEAL_SECONDS, time.monotonic())
            wrong += [f"{name} ended with {code} after SIGTERM" for name, code in restored.stop().items()]
        finally:
            restored.kill()
        if wrong:
            raise storm.Found(f"restored with {' '.join(which)} into {size} nodes:\n" + "\n".join(wrong))
        for n in restored.nodes:
            rig.verify(n.data)
        shutil.rmtree(restored.folder)
        rig.show("  restored", {which[0][2:]: which[1], "nodes": size, "records": said["records"],
                                "causes": said["causes"], "transfers_before": len(taken.transfers), **epoch.tries})

    def restore_all(self, before: int) -> None:
        troupe("backup", "verify", self.place)
        sizes = [size for size in SIZES if size != self.size]
        network = net.make(max(sizes))
        try:
            for index in range(len(self.epochs)):
                turn = before + index
                self.restore(index, network, self.got.into or sizes[turn % len(sizes)], turn % 3 == 2)
        finally:
            network.close()


def main() -> int:
    args = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    args.add_argument("--seconds", type=float, default=600)
    args.add_argument("--epoch", type=float, default=20, help="seconds of faults before each check")
    args.add_argument("--round", type=float, default=120, help="seconds of a cluster's life")
    args.add_argument("--nodes", type=int, default=0, help="3, 4 or 5; by turns when not given")
    args.add_argument("--into", type=int, help="nodes of a restored cluster; by turns when not given")
    args.add_argument("--rate", type=int, default=1500, help="operations per second, all clients")
    args.add_argument("--faults", metavar="KIND,KIND", help="only these of cluster.py")
    args.add_argument("--short", action="store_true", help="few shards and entities")
    args.add_argument("--no-alarms", action="store_true", help="no timers and effects")
    args.add_argument("--seed", type=int)
    args.set_defaults(replication=0, patience=20, no_library=False, no_views=True)
    got = args.parse_args()
    seed = rig.seed_of(got.seed)
    rnd = random.Random(seed)
    print(f"backups: seed {seed}", flush=True)
    gc.disable()  # millions of small tuples and hardly a cycle
    begin, rounds, restores, faults = time.monotonic(), 0, 0, 0
    with rig.Scratch("backups") as scratch:
        while not scratch.keep and (rounds == 0 or time.monotonic() + 10 < begin + got.seconds):
            round_ = Round(scratch, rounds, rnd, got)
            try:
                if not round_.run(min(got.round, begin + got.seconds - time.monotonic())):
                    raise storm.Found("in the cluster that was backed up")
                round_.restore_all(restores)
                shutil.rmtree(round_.scratch.path)
                restores += len(round_.epochs)
            except (RuntimeError, OSError, w.ReadError) as error:
                print(f"FOUND {type(error).__name__}: {error}", flush=True)
                scratch.keep = True
            rounds += 1
            faults += sum(sum(epoch.storm.verified.values()) for epoch in round_.epochs)
        rig.show("backups", {"rounds": rounds, "faults_verified": faults, "restores_clean": restores})
    return int(scratch.keep)


if __name__ == "__main__":
    sys.exit(main())
