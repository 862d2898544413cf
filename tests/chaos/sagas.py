"""Runs with races, waits and cancellations beside the load of workers.py, and their check.

Each job starts a run in Python and one in TypeScript (saga_worker.*). A run races two steps, waits for a signal and
sleeps. It marks each outcome with a command, and returns the list of its marks. Its workers are killed in every round.
"""
import collections
import os
import random
import shutil
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import cluster
import rig

sys.path.insert(0, os.path.join(rig.ROOT, "sdk/python"))
import troupe  # noqa: E402
from saga_worker import Job  # noqa: E402

HERE = Path(__file__).parent
LANGUAGES = ("python", "typescript")
HOUR_MS = 3_600_000
DRAIN_SECONDS = 120
# The plan of a job -> its timeout, and how its wait may end.
PLANS = {"early signal": (300, {"signalled"}), "late signal": (HOUR_MS, {"signalled"}),
         "signal or timeout": (300, {"signalled", "timeout"}), "no signal": (300, {"timeout"}),
         "cancel or signal": (HOUR_MS, {"signalled"}), "cancel": (HOUR_MS, set())}


class Begun(NamedTuple):
    id: str
    plan: str
    sent: troupe.Sent


def fault_of(plan: str, marks: list[str], result: object) -> str | None:
    """What is wrong with the marks in a run's stream, and with the list that the run has returned."""
    if marks != result:
        return "the stream and the result differ"
    paths = [[*race, waited, "done"] for race in ("ab", "ba") for waited in PLANS[plan][1] | {""}]
    if marks[-1:] == ["cancelled"] and plan.startswith("cancel"):
        return None if any(path[:len(marks) - 1] == marks[:-1] for path in paths) else "no path leads here"
    return None if marks in paths else "it has not taken a path of its plan"


class Sagas:
    def __init__(self, folder: str, rnd: random.Random) -> None:
        self._scratch, self._rnd = Path(folder, "sagas"), random.Random(rnd.getrandbits(32))
        self._overlaps = self._scratch / "overlaps"
        self._workers: list[subprocess.Popen[bytes]] = []
        self._jobs: list[Future[Begun]] = []
        self._stop = threading.Event()
        self._pool = ThreadPoolExecutor(8)
        self.counts: collections.Counter[str] = collections.Counter()

    def begin(self, urls: str) -> None:
        self._scratch.mkdir()
        self._overlaps.touch()
        shutil.copy(HERE / "saga_worker.mjs", self._scratch)
        (self._scratch / "node_modules").symlink_to(Path(rig.ROOT, "build/typescript/node_modules"))
        self._env = {**os.environ, "TROUPE_URL": urls, "OVERLAPS": str(self._overlaps)}
        self._workers = [self._start(slot) for slot in range(4)]
        self._client = troupe.Client(urls.split(","), timeout=DRAIN_SECONDS)
        while not self._is_served():
            self._watch()
            self._stop.wait(.1)

    def _is_served(self) -> bool:
        """The first job may be cancelled at once, so both process managers must be registered."""
        status = self._client.status()
        return (any(session["name"] == "shop-sagas" for session in status["sessions"]) and
                {f"trial_{language}" for language in LANGUAGES} <= {one["name"] for one in status.get("consumers", [])})

    def _start(self, slot: int) -> subprocess.Popen[bytes]:
        program = ([sys.executable, HERE / "saga_worker.py"], ["node", "--no-opt", "saga_worker.mjs"])[slot % 2]
        with (self._scratch / f"worker{slot}.log").open("ab") as log:
            return subprocess.Popen(program, cwd=self._scratch, env=self._env, stdin=subprocess.DEVNULL, stdout=log,
                                    stderr=log)

    def _watch(self) -> None:
        for slot, worker in enumerate(self._workers):
            if worker.poll() is not None:
                log = (self._scratch / f"worker{slot}.log").read_text()
                raise cluster.Found(f"a worker of the sagas ended by itself:\n{log[-3000:]}")

    def _play(self, id: str, plan: str, pause: float) -> Begun:
        if plan == "early signal":
            self._client.send(f"{id}-signal", Job.signal())
        sent = self._client.send(id, Job.begin(PLANS[plan][0]))
        self._stop.wait(pause)
        if "signal" in plan and plan not in ("early signal", "no signal"):
            self._client.send(f"{id}-signal", Job.signal())
        for language in LANGUAGES if plan.startswith("cancel") else ():
            self._client.run_of(f"trial_{language}", sent).cancel()
        return Begun(id, plan, sent)

    def storm(self, within: float, count: Callable[[str], None]) -> Iterator[float]:
        """A fault for the storm: it yields the seconds until its next step."""
        self._jobs = []
        kills = self._rnd.sample(range(20), 2)
        for turn in range(20):
            self.counts["jobs"] += 1
            self._jobs.append(self._pool.submit(self._play, f"j{self.counts['jobs']}", self._rnd.choice([*PLANS]),
                                                self._rnd.random() * 1.2))
            if turn in kills:
                self._watch()
                slot = 2 * self._rnd.randrange(2) + kills.index(turn)
                self._workers[slot].kill()
                self._workers[slot].wait()
                self._workers[slot] = self._start(slot)
                count("worker of sagas killed")
            yield within / 20

    def _judge(self, job: Begun, language: str) -> list[str]:
        handle = self._client.run_of(f"trial_{language}", job.sent)
        try:
            result = handle.result()
        except troupe.RunCancelled:  # before it had started
            result = ["cancelled"]
        except troupe.Timeout as error:
            raise cluster.Found(f"{job.id} ({job.plan}) does not end in {language}: {error}") from None
        marks = [event.data.what for event in self._client.events(Job, f"{job.id}-{language}")] or ["cancelled"]
        if fault := fault_of(job.plan, marks, result):
            raise cluster.Found(f"{job.id} ({job.plan}) in {language}: {fault}: {marks}, {result}")
        return marks

    def rest(self) -> None:
        """Replicas can be compared only while nothing writes, so all runs end first."""
        for job in [job.result() for job in self._jobs]:
            for language in LANGUAGES:
                marks = self._judge(job, language)
                self.counts.update({"runs": 1, "b_won": marks[0] == "b", **{
                    what: what in marks for what in ("signalled", "timeout", "cancelled")}})
                for planted in (marks + marks[-1:], marks[1::-1] + marks[2:] if len(marks) > 2 else []):
                    if not fault_of(job.plan, planted, marks):
                        raise cluster.Found(f"the check has missed {planted} in place of {marks}")
        self._watch()
        if overlaps := self._overlaps.read_text():
            raise cluster.Found(f"steps have run twice at once:\n{overlaps}")

    def close(self) -> None:
        self._stop.set()
        self._pool.shutdown(wait=False, cancel_futures=True)
        for worker in self._workers:
            worker.kill()
            worker.wait()
