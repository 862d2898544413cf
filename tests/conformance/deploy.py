"""One row in one language: a node of its own, a rolling deploy, a rollback, and the cure of what was not right."""
import collections
import json
import math
import re
import subprocess
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import troupe_client as wire
from changes import DEFER, Change
from clients import Load, Payment
from language import Failure, Language, Release, Worker
from node import Node
from oracle import Finding, Oracle

# Every history is long enough for several snapshots before the deploy.
NODE_OPTIONS = ["--examples", "no", "--shards", "4", "--workers", "1", "--snapshot-every", "3"]
FIRST_ROUNDS = 8
CONSUMERS = {"process": "fulfil", "projection": "payments"}


class Setup(NamedTuple):
    env: dict[str, str]  # of builds and workers
    seconds: float  # to wait for anything
    seed: int
    interrupted: threading.Event


class Cell(NamedTuple):
    outcome: str
    message: str = ""
    passed: bool = False


class Violation(Failure):
    def __init__(self, findings: list[Finding]) -> None:
        self.counts = collections.Counter(finding.kind for finding in findings)
        examples = {finding.kind: f"{finding.ref}: {finding.text}" for finding in reversed(findings)}
        super().__init__(", ".join(f"{count} {kind}" for kind, count in self.counts.most_common()),
                         "\n".join(examples.values()))


class Deploy:
    PHASES = ("deploy", "rollback")

    def __init__(self, language: Language, change: Change, scratch: Path, setup: Setup, lost_after: float) -> None:
        self._lost_after = lost_after  # seconds after which what timers and consumers have not done counts as lost
        self.cells: list[Cell] = []  # of the deploy and of the rollback, as far as it got
        self.counts: collections.Counter[str] = collections.Counter()
        self._language, self._change, self._scratch, self._setup = language, change, scratch, setup
        self._accepted = language.protobuf and change.protobuf or (change.deploy, change.rollback)
        self._kind = change.serve.split(",")[-1]
        self._consumer = CONSUMERS.get(self._kind, "")
        self._started: list[Worker] = []
        self._workers: list[Worker] = []
        self._depot: list[Worker] = []
        self._waiting: list[Payment] = []  # when the last deploy had ended

    def run(self) -> None:
        with Node(str(self._scratch / "data"), NODE_OPTIONS) as node, \
                wire.TroupeClient(node.host, node.port, 120) as self._client:
            self._load = Load(wire.TroupeClient(node.host, node.port, 120), self._change, self._setup.seed)
            self._oracle = Oracle(self._client, self._change, self._load.payments, self._scratch)
            self._env = {**self._setup.env, "TROUPE_URL": node.url, "DATABASE": str(self._oracle.database),
                         "CALLS": str(self._oracle.calls)}
            try:
                self._play()
            except (Failure, OSError, wire.CallFailed) as error:
                outcome, message = error.args if isinstance(error, Failure) else ("the node fails", repr(error))
                self.cells[1:] = []
                self.cells.append(Cell(outcome, message))
                self.counts = error.counts if isinstance(error, Violation) else self.counts
            finally:
                self._load.close()
                for worker in self._started:
                    worker.kill()
                node.kill9()
                (self._scratch / "node.log").write_text(node.log())
        self.counts["commands"] = sum(payment.final for payment in self._load.payments)

    def _play(self) -> None:
        before, after = self._build("before"), self._build("after")
        self._begin(before)
        if rejection := self._roll(before, after):
            if "rejected" not in self._accepted[0] or not self._names_cause(rejection):
                raise Failure("does not start", rejection)
            self._settle()
            after = self._build("cure")
            self._roll_admitted(before, after)
            if (cured := self._conclude(before, after)).outcome != "right":
                raise Failure(f"cure {cured.outcome}", cured.message)
            self._record(Cell("rejected", rejection))
        else:
            self._record(self._conclude(before, after))
        self._roll_admitted(after, before)
        self._record(self._conclude(after, before))
        if self.cells[1].outcome != "right" and not self._cured_in_place(self.cells[1]):
            self._roll_forward(after)

    def _record(self, cell: Cell) -> None:
        self.cells.append(cell._replace(passed=cell.outcome in self._accepted[len(self.cells)].split("|")))

    def _names_cause(self, message: str) -> bool:
        cause = self.cells and self._change.rollback_cause or self._change.cause
        return bool(cause and re.search(cause, message))

    # ---- waiting and asking

    def _until(self, what: str, done: Callable[[], Any], hurry: bool = False, seconds: float = 0) -> Any:
        deadline, pause = time.monotonic() + (seconds or self._setup.seconds), .01
        while not (result := done()):
            for worker in self._workers + self._depot:
                if worker.ended():
                    raise Failure("a worker ends", worker.log())
            if self._consumer == "payments":
                self._oracle.read_table()
            if self._setup.interrupted.is_set():
                raise Failure("interrupted", "")
            if time.monotonic() > deadline:
                answers = {payment.answer.error for payment in self._load.payments
                           if payment.answer and not payment.final}
                raise Failure("stuck", f"waiting for {what}; open calls: {answers}; consumers: {self._consumers()}")
            if hurry:
                self._load.hurry()
            time.sleep(pause)
            pause = min(pause * 1.3, .25)
        return result

    def _consumers(self) -> list[dict[str, Any]] | None:
        """None: this node knows no consumers."""
        answer = self._client.query("$consumers", "all", "List", {})
        if answer.code in (wire.NOT_FOUND, wire.BAD_REQUEST):
            return None
        return (answer.payload or {}).get("consumers", []) if answer.code == wire.OK else []

    def _troupe(self, *words: str) -> str:
        done = subprocess.run([self._env["TROUPE"], *words, "--timeout", "60"], env=self._env, text=True,
                              capture_output=True)
        if done.returncode != 0:
            raise Failure("the cure fails", f"troupe {' '.join(words)}: {done.stdout}{done.stderr}")
        return done.stdout

    def _rounds(self, count: int) -> None:
        """Every client gets so many final answers."""
        since = self._load.round
        self._until(f"{count} answers for each entity", lambda: all(
            sum(payment.final for payment in payments) >= count
            for payments in self._load.answered_since(since).values()), hurry=True)

    # ---- workers

    def _build(self, name: str) -> Release:
        return Release(self._language, self._language.sources(f"{self._change.name} {name}"), name, self._scratch,
                       self._env)

    def _connected(self, worker: Worker) -> bool:
        if all(session["name"] != worker.name for session in self._client.status()["sessions"]):
            return False
        consumers = self._consumers() if self._consumer and worker.serve != "depot" else None
        return consumers is None or any(
            owner.get("worker") == worker.name for consumer in consumers for owner in consumer.get("owners", []))

    def _try_start(self, release: Release, serve: str = "") -> str:
        """Returns the output of a worker that ends with an error instead."""
        worker = Worker(release, f"{release.name}{len(self._started)}", serve or self._change.serve)
        self._started.append(worker)
        self._until(f"worker {worker.name}", lambda: worker.failed() or self._connected(worker))
        if worker.failed():
            return worker.log() or "no message"
        (self._depot if serve else self._workers).append(worker)
        return ""

    def _start(self, release: Release, serve: str = "") -> None:
        if output := self._try_start(release, serve):
            raise Failure("does not start", output)

    def _kill_oldest(self) -> None:
        worker = self._workers.pop(0)
        self._load.await_calls_in_flight()
        worker.kill()

    def _replace_workers(self, release: Release) -> None:
        former = list(self._workers)
        self._start(release)
        for worker in former:
            self._workers.remove(worker)
            worker.terminate(self._setup.seconds)

    # ---- deploys

    def _begin(self, before: Release) -> None:
        self._before = self._depot_release = before
        if self._language.has(self._change.name, "first"):
            self._start(self._build("first"))
            self._load.resume()
            self._rounds(FIRST_ROUNDS)
        self._replace_workers(before)
        self._start(before)
        if self._consumer == "fulfil":
            self._start(before, "depot")
        if self._change.old_clients is DEFER:
            self._load.set_distant_timer()
        self._load.resume()
        self._rounds(FIRST_ROUNDS)
        if (cell := self._settle()).outcome != "right":
            raise Failure(f"{cell.outcome} before the deploy", cell.message)

    def _roll_admitted(self, old: Release, new: Release) -> None:
        if output := self._roll(old, new):
            raise Failure(f"{new.name} rejected", output)

    def _roll(self, old: Release, new: Release) -> str:
        """Replaces the workers one by one, and kills an old one and a new one. Returns why `new` is rejected."""
        forward = new is not self._before
        self._load.resume()
        self._oracle.expect_steps(self._change.steps[0] & self._change.steps[1])
        if self._depot:
            self._depot.pop().terminate(self._setup.seconds)
            self._rounds(1)
            self._until("events that are half done", lambda: self._oracle.half_done(self._change.steps[not forward]))
        backlog = self._change.backlog and not forward
        if backlog:
            self._troupe(self._kind, "pause", self._consumer)
        if output := self._try_start(new):
            return output
        self._load.upgraded = True
        self._rounds(2)
        if self._change.refuses_fours and forward:
            self._until("the newest release to take over", self._all_decided_by(new), hurry=True)
        self._kill_oldest()
        self._start(new)
        if self._workers[0].release is old:
            self._rounds(1)
            self._workers.pop(0).terminate(self._setup.seconds)
        self._kill_oldest()
        if backlog:
            self._troupe(self._kind, "resume", self._consumer)
        self._oracle.expect_steps(self._change.steps[forward])
        if forward:
            self._oracle.row_factor = self._change.row_factor
            self._load.poison = self._change.poison
        if self._consumer == "fulfil":
            self._start(self._depot_release, "depot")
        return ""

    def _all_decided_by(self, release: Release) -> Callable[[], bool]:
        since = self._load.round
        return lambda: all(any(payment.answer.code == wire.OK and payment.answer.payload["release"] == release.name
                               for payment in payments) for payments in self._load.answered_since(since).values())

    def _roll_forward(self, after: Release) -> None:
        """The cure for a rollback that cannot serve everything: all that waited completes."""
        self._load.resume()
        self._start(after)
        self._rounds(1)
        self._kill_oldest()
        self._load.pause()
        self._check_waiting_calls_completed()
        self._drain(lambda findings: None)

    # ---- outcomes

    def _conclude(self, old: Release, new: Release) -> Cell:
        if self.cells and self.cells[0].outcome == "parked":
            self._troupe("projection", "redrive", "payments")
        self._check_waiting_calls_completed()
        cell = self._settle()
        if self._cured_in_place(cell):
            self._cure_halt(old, new)
        return cell

    def _cured_in_place(self, cell: Cell) -> bool:
        return cell.outcome != "right" and self._change.halt_cure != "next"

    def _cure_halt(self, old: Release, new: Release) -> None:
        if self._change.halt_cure == "depot" and new is self._before:
            self._start(old)
            self._drain(lambda findings: None)
            return
        if self._change.halt_cure == "depot":
            self._depot_release = new
            self._depot.pop().terminate(self._setup.seconds)
            self._start(new, "depot")
            self._drain(lambda findings: None)
            return
        if self._change.halt_cure == "continue":
            def continue_halted(_: list[Finding]) -> None:
                for consumer in self._consumers() or []:
                    if consumer["differs"]:
                        self._troupe("process", "continue", "fulfil", consumer["stopped_at"])

            self._drain(continue_halted)
            return
        # The former release finishes its events. It may halt in turn at one that the new release has begun.
        for _ in range(3):
            for release in (old, new):
                self._replace_workers(release)
                halted = self._drain(self._halt)
            if not halted:
                return
        raise Failure("the cure fails", halted.message)

    def _check_waiting_calls_completed(self) -> None:
        for payment in self._waiting:
            if not payment.final:
                raise Failure("the cure fails", f"{payment.ref} still waits: {payment.answer}")

    def _waits(self, payment: Payment) -> bool:
        return payment.answer.code == wire.UNAVAILABLE and self._names_cause(payment.answer.error)

    def _settle(self) -> Cell:
        """Waits until every client is served or told why not, pauses the load, and judges all so far."""
        since = self._load.round
        self._until("an answer or a reason for each entity", lambda: all(
            sum(payment.final for payment in payments) >= 3 or any(map(self._waits, payments))
            for payments in self._load.answered_since(since).values()), hurry=True)
        self._load.pause()
        self._waiting = [payment for payment in self._load.payments if self._waits(payment)]
        behind = self._drain(self._failing_timers if self._change.old_clients is DEFER else self._halt)
        return behind or (Cell("waits", self._waiting[0].answer.error) if self._waiting else Cell("right"))

    def _drain(self, explain: Callable[[list[Finding]], Cell | None]) -> Cell | None:
        """Waits until nothing is missing, or until `explain` says why something is. Progress renews the time."""
        def look() -> list[Cell | None]:
            idle = not findings and (not can_wait or self._oracle.process_is_idle())
            findings[:] = self._oracle.judge()
            if not all(finding.pending for finding in findings):
                raise Violation([finding for finding in findings if not finding.pending])
            if not findings:
                return [None] if idle else []
            if cell := explain(findings):
                return [cell]
            return [progress] if len(findings) < fewest else []

        findings: list[Finding] = []
        progress, fewest = Cell("progress"), math.inf
        can_wait = self._consumer == "fulfil" and self._consumers() is not None
        try:
            seconds = self._lost_after if self._load.upgraded else self._setup.seconds
            while (cell := self._until("timers and consumers", look, seconds=seconds)[0]) is progress:
                fewest = len(findings)
            return cell
        except Failure as failure:
            if failure.args[0] != "stuck" or not findings:
                raise
            violation = Violation(findings)
            violation.args = (violation.args[0], f"{violation.args[1]}\n{failure.args[1]}")
            raise violation from None

    def _failing_timers(self, findings: list[Finding]) -> Cell | None:
        timers = map(json.loads, self._troupe("timers", "--json").splitlines())
        errors = {timer["name"]: timer["error"] for timer in timers if self._names_cause(timer["error"])}
        return Cell("waits", errors[findings[0].ref]) if all(one.ref in errors for one in findings) else None

    def _halt(self, findings: list[Finding]) -> Cell | None:
        running = {worker.name for worker in self._workers}
        for consumer in self._consumers() or []:
            if {owner.get("worker") for owner in consumer.get("owners", [])} - running:
                continue  # The lease of a worker that was killed has not ended yet.
            state, error = consumer.get("state"), consumer.get("error", "")
            if state == "stopped" and self.cells and self._change.halt_cure == "next" and self._accepted[1] == "right":
                continue  # The rollback is the cure, but the state changes only with the event's next delivery.
            if state in ("stopped", "outdated") and self._names_cause(error) and "parked" not in self._accepted[0]:
                return Cell("halted", f"{state}: {error}")
            # After the cure, `error` is still the last error, and a depot that restarts may stall the consumer.
            lacks_cure = self._change.halt_cure == "depot" and self._depot_release is self._before
            # A rollback kills the last worker that can read a new parameter, perhaps while such a command is pending.
            lacks_cure |= self._change.halt_cure == "depot" and bool(self.cells) and "no worker of ledger" in error
            if state == "stalled" and self._names_cause(error) and lacks_cure:
                return Cell("waits", f"{state}: {error}")
            if int(consumer.get("parked", 0)) == len(findings) and not self.cells:
                if self._names_cause(parked := self._troupe("projection", "parked", "payments")):
                    return Cell("parked", parked)
        return None
