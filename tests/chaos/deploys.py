"""Deploys and rollbacks as a fault of workers.py: the shop of tests/conformance/, with its clients and its oracle.

Two workers run the shop's aggregates, process manager and projection. Every release has other steps, fields or code
than the one before, and some raise the projection's version. Workers are replaced by kill -9.
"""
import collections
import os
import random
import re
import signal
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import cluster
import rig

CONFORMANCE = os.path.join(rig.ROOT, "tests/conformance")
sys.path += [CONFORMANCE, os.path.join(rig.ROOT, "tests/client")]
import troupe_client  # noqa: E402
from changes import Change  # noqa: E402
from clients import Load  # noqa: E402
from language import Language, Release, Worker, environment  # noqa: E402
from oracle import Oracle  # noqa: E402

SHOP = Change("shop", "right", "right", serve="order,process,depot,projection")
# A release has one of each line, or none. All can be rolled back.
CHOICES = (("steps-reordered", "steps-concurrent", "step-added-last", "step-added-first", "step-parameter-added"),
           ("parameter-added",), ("state-field-added",), ("projection-code-changed",))
DRAIN_SECONDS = 120


class Shop:
    def __init__(self, folder: str, language: str, rnd: random.Random) -> None:
        self._scratch, self._language, self._rnd = Path(folder, "shop"), Language(Path(CONFORMANCE, language)), rnd
        self._workers: list[Worker] = []
        self._load: Load | None = None
        self._continued: set[str] = set()
        self._last_continue = "none"
        self._started, self._version, self._has_fee = 0, 1, False

    def begin(self, urls: str) -> None:
        self._scratch.mkdir()
        self._client = troupe_client.RetryingClient(urls)
        self._operator = troupe_client.RetryingClient(urls, deadline_s=.3)  # It must not hold up the storm.
        self._load = Load(troupe_client.RetryingClient(urls, deadline_s=DRAIN_SECONDS), SHOP,
                          self._rnd.getrandbits(32), longest_pause=.2)
        self._oracle = Oracle(self._client, SHOP, self._load.payments, self._scratch)
        self._impatient_oracle = Oracle(troupe_client.RetryingClient(urls, deadline_s=1), SHOP, self._load.payments,
                                        self._scratch)
        self._env = {**environment(Path(rig.ROOT), self._scratch), "TROUPE_URL": urls,
                     "DATABASE": str(self._oracle.database), "CALLS": str(self._oracle.calls)}
        self._release = self._build()
        self._workers = [self._start(self._release), self._start(self._release)]
        self._await("its first worker", lambda: any(session["name"].startswith("shop")
                                                    for session in self._client.status()["sessions"]))

    def _build(self) -> Release:
        changes = [self._rnd.choice(choice) for choice in CHOICES if self._rnd.random() < .7]
        changes += ["field-added"] * self._has_fee
        sources = self._language.sources(*[f"{change} after" for change in changes], "projection-version any")
        sources = {name: re.sub(r"\bVERSION\b", str(self._version), text) for name, text in sources.items()}
        return Release(self._language, sources, f"release{self._started}", self._scratch, self._env)

    def _start(self, release: Release) -> Worker:
        self._started += 1
        return Worker(release, f"shop{self._started}", SHOP.serve)

    def _watch(self) -> None:
        for worker in self._workers:
            if worker.ended():
                raise cluster.Found(f"{worker.name} of {worker.release.name} ended by itself:\n{worker.log()[-3000:]}")

    def _replace(self, slot: int, release: Release) -> None:
        self._watch()
        self._workers[slot].kill()
        self._workers[slot] = self._start(release)

    def deploy(self, within: float, count: Callable[[str], None]) -> Iterator[float]:
        """A fault for the storm: it yields the seconds until its next step."""
        self._load.resume()
        self._continue_halted()
        old, lasting = self._release, self._rnd.random() < .4
        if lasting and not self._has_fee and self._rnd.random() < .5:
            self._has_fee = True
            count("deploy: events get a field")
        elif lasting:
            self._version += 1
            count("deploy: projection is rebuilt")
        self._release = new = self._build()
        self._replace(0, new)
        yield self._rnd.uniform(.2, .4) * within
        self._workers[0].signal(signal.SIGSTOP)
        yield self._rnd.uniform(0, .2) * within
        self._workers[0].signal(signal.SIGCONT)
        self._replace(1, new)
        count("deploy")
        yield self._rnd.uniform(.2, .4) * within
        if self._rnd.random() < .5:
            # The old release cannot serve everything after a lasting change, so one new worker stays.
            self._release = new if lasting else old
            self._replace(0, old)
            self._replace(1, self._release)
            count("rollback of one worker" if lasting else "rollback")

    def rest(self) -> None:
        """Replicas can be compared only while nothing writes. So the clients pause until the next deploy, and the
        process manager finishes its backlog."""
        self._load.pause()
        self._await("its process manager", self._process_is_idle)

    def _process_is_idle(self) -> bool:
        """A halted process manager keeps the question waiting until the client gives up. That must be soon, because
        only one halt is continued between two questions."""
        self._continue_halted()
        try:
            return self._impatient_oracle.process_is_idle()
        except OSError:
            return False

    def _continue_halted(self) -> None:
        """The operator's part: changed steps may halt an event that is half done. No release replaces a command by
        another, so `troupe process continue` must double nothing."""
        try:
            listing = self._operator.query("$consumers", "fulfil", "List", {}).payload or {}
            for consumer in listing.get("consumers", []):
                if consumer["differs"]:
                    ask = {"kind": "process", "position": consumer["stopped_at"]}
                    answer = self._operator.command("$consumers", "fulfil", "Continue", ask)
                    self._last_continue = f"{ask}: {answer}"
                    if answer.code == troupe_client.OK:
                        self._continued.add(consumer["stopped_at"])
        except OSError as error:
            self._last_continue = repr(error)

    def _await(self, what: str, done: Callable[[], bool], explain: Callable[[], object] = str) -> None:
        deadline = time.monotonic() + DRAIN_SECONDS
        while not done():
            self._watch()
            if time.monotonic() > deadline:
                consumers = self._client.query("$consumers", "all", "List", {}).payload
                raise cluster.Found(f"the shop waits in vain for {what}: {explain()}\n{consumers}\n"
                                    f"last continue: {self._last_continue}")
            time.sleep(.2)

    def finish(self) -> collections.Counter[str]:
        """When the faults are over, everything that clients were promised has happened once."""
        def nothing_is_missing() -> bool:
            idle, findings = self._process_is_idle(), self._oracle.judge()
            if violations := [finding for finding in findings if not finding.pending]:
                raise cluster.Found(f"the shop has {len(violations)} violations: {violations[:10]}")
            return idle and not findings

        since = self._load.round
        self._load.resume()
        self._await("answers", lambda: all(any(payment.final for payment in payments)
                                           for payments in self._load.answered_since(since).values()))
        self._load.pause()
        self._await("steps and rows", nothing_is_missing, lambda: self._oracle.judge()[:10])
        self.close()
        return collections.Counter(payments=sum(payment.final for payment in self._load.payments),
                                   halts_continued=len(self._continued), lost=0, doubled=0, wrong=0)

    def close(self) -> None:
        for worker in self._workers:
            worker.kill()
        if self._load:
            self._load.close()
