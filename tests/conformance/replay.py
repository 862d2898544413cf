"""The row `evicted`: a run that is replayed after every outcome must do what an uninterrupted run does.

The program prints each outcome that it gets, and blocks until the runner responds. At each new outcome the runner first
kills and restarts the node. The run thus leaves the worker and the node's memory, and is replayed from its journal.
"""
import collections
import contextlib
import select
import subprocess
import time
from pathlib import Path

import troupe_client as wire
from deploy import Cell, Setup
from language import Failure, Language, Release
from node import Node

NODE_OPTIONS = ["--examples", "no", "--shards", "1", "--workers", "1"]
# In the race and in the gather, the operation that starts first ends last. A replay gets both outcomes of the race in
# one batch. The step "long" lasts through most restarts, and keeps the uninterrupted run in its worker.
OUTCOMES = ["note 1", "race fast", "slow", "quote", "wait signal", "gather 2 1", "sleep", "wait timeout",
            "step timeout", "refused no", "failed broken", "release", "long", "note 2"]
CALLS = ["broken", "fast", "long", "quote", "release", "slow"]
NOTES = {"": ["begin", "fast 2 1"], "-signal": ["signal"]}  # by the suffix of the entity's id


class Replay:
    PHASES = ("uninterrupted", "evicted")

    def __init__(self, language: Language, scratch: Path, setup: Setup) -> None:
        self.cells: list[Cell] = []
        self.counts: collections.Counter[str] = collections.Counter()
        self._language, self._scratch, self._setup = language, scratch, setup
        self._log = scratch / "worker.log"

    def run(self) -> None:
        with contextlib.ExitStack() as stack:
            self._node = stack.enter_context(Node(str(self._scratch / "data"), NODE_OPTIONS))
            stack.callback(lambda: (self._scratch / "node.log").write_text(self._node.log()))
            stack.callback(self._node.kill9)
            try:
                release = Release(self._language, self._language.replay_sources, "replay", self._scratch,
                                  {**self._setup.env, "TROUPE_URL": self._node.url})
                self._worker = stack.enter_context(subprocess.Popen(
                    self._language.replay_start, shell=True, cwd=release.directory, env=release.env, bufsize=0,
                    stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=stack.enter_context(self._log.open("w"))))
                stack.callback(self._worker.kill)
                for phase in self.PHASES:
                    self.cells.append(self._play(phase, evicts=phase == "evicted"))
            except (Failure, OSError, wire.CallFailed) as error:
                outcome, message = error.args if isinstance(error, Failure) else ("the node fails", repr(error))
                self.cells.append(Cell(outcome, f"{self._log.read_text() if self._log.exists() else ''}{message}"))

    def _client(self) -> wire.RetryingClient:
        return wire.RetryingClient(self._node.host, self._node.port, deadline_s=self._setup.seconds)

    def _play(self, id: str, evicts: bool) -> Cell:
        with self._client() as client:
            self._start(client, id)
        executions, calls = self._follow(evicts)
        if not evicts and len(executions) > 1:
            raise Failure("interrupted", f"the function ran {len(executions)} times")
        with self._client() as client:
            notes = {suffix: [event.payload["text"] for event in client.events("job", id + suffix).events
                              if event.manifest == "Noted"] for suffix in NOTES}
        if (executions[-1], sorted(calls), notes) != (OUTCOMES, CALLS, NOTES):
            raise Failure("wrong", f"outcomes {executions[-1]}, calls {calls}, notes {notes}")
        return Cell("right", f"{len(executions)} executions for {len(OUTCOMES)} outcomes", True)

    def _start(self, client: wire.RetryingClient, id: str) -> None:
        deadline = time.monotonic() + self._setup.seconds
        while (answer := client.command("job", id, "Start", {}, f"start-{id}")).code != wire.OK:
            if time.monotonic() > deadline or self._worker.poll() is not None or self._setup.interrupted.is_set():
                raise Failure("does not start", answer.error)
            time.sleep(.1)

    def _follow(self, evicts: bool) -> tuple[list[list[str]], list[str]]:
        """Responds to the program until its run ends. Returns the outcomes of each execution, and the steps' calls."""
        executions: list[list[str]] = []
        calls: list[str] = []
        evictions, is_evicted = 0, False  # An evicted execution may go on with outcomes that it has already received.
        while True:
            verb, _, text = self._read(executions).partition(" ")
            if verb == "start":
                executions.append([])
                is_evicted = False
            elif verb == "call":
                calls.append(text)
            elif verb == "saw":
                seen = executions[-1]
                seen.append(text)
                if seen != OUTCOMES[:len(seen)]:
                    raise Failure("wrong", f"execution {len(executions)} saw {seen}; expected {OUTCOMES}")
                if evicts and not is_evicted and len(seen) > evictions:
                    self._node.kill9()
                    self._node.start()
                    evictions, is_evicted = evictions + 1, True
            assert self._worker.stdin
            self._worker.stdin.write(b"\n")
            if verb == "end" and not is_evicted:
                if evicts and not len(executions) > evictions == len(OUTCOMES):
                    raise Failure("not replayed", f"{len(executions)} executions after {evictions} evictions")
                return executions, calls

    def _read(self, executions: list[list[str]]) -> str:
        assert self._worker.stdout
        deadline = time.monotonic() + self._setup.seconds
        while not select.select([self._worker.stdout], [], [], .25)[0]:
            if time.monotonic() > deadline or self._setup.interrupted.is_set():
                raise Failure("stuck", f"execution {len(executions)} has seen {executions[-1:]}")
        line: bytes = self._worker.stdout.readline()
        if not line:
            raise Failure("a worker ends", "")
        return line.decode().strip()
