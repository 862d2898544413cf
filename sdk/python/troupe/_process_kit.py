"""Plays the node's part for one run in a test, on a clock of its own. `troupe.testing.react` uses it."""
import asyncio
import copy
import functools
import heapq
import itertools
from collections.abc import Awaitable, Callable, Mapping, Sequence
from datetime import timedelta
from typing import Any, NamedTuple

from . import _run_wire as runs
from ._aggregate import Command
from ._attempts import Attempt, Attempts, error_text
from ._delete import DELETED
from ._errors import Refused
from ._execution import Operation
from ._feed import Interest
from ._operations import CommandRequest, Duration, SleepRequest, WaitRequest, duration_ms
from ._process import Process
from ._results import Position, Sent, Stored
from ._steps import StepRequest

__unittest = __tracebackhide__ = True
_ATTEMPTS_MAX = 1000  # After these, a step that keeps failing goes straight to its timeout.
_ENDINGS = {runs.ENDING_DONE: "done", runs.ENDING_FAILED: "failed", runs.ENDING_CANCELLED: "cancelled"}
_AT_ONCE, _ATTEMPTED, _DEADLINE = range(3)  # The order of what is due in the same millisecond.


class Tries:
    """In the `steps` of `react`, the outcomes of a step's attempts. The last one holds for all further attempts."""

    def __init__(self, first: object, *others: object) -> None:
        self.outcomes = first, *others


class Slow(NamedTuple):
    """In the `steps` of `react`, an attempt that has its `outcome` only after some seconds or a timedelta."""

    takes: Duration
    outcome: object = None


class Reaction(list[Any]):
    """What `react` returns: the (id, command) pairs that the process manager has sent, and how its run ended."""

    def __init__(self) -> None:
        self.state = "done"
        """One of "done", "failed" and "cancelled", or "waiting" if the run waits for an event that does not come."""
        self.result: Any = None
        self.error = ""
        """What the function has not caught."""
        self.elapsed = timedelta()
        """How much time has passed on the test's clock."""
        self.attempts: dict[str, int] = {}
        """The number of attempts of each step, by name."""
        self._steps: dict[str, str] = {}  # The digests of the arguments of the steps that have any, or are a Run's.


class Script(NamedTuple):
    """What a test says about the world."""

    outcomes: Sequence[object]
    steps: Mapping[str, object]
    later: Callable[[WaitRequest], list[Stored[bytes]]]  # Returns all events of a wait's entity.
    cancel_ms: int | None
    unpatched: Sequence[str]
    calls: dict[tuple[str, int], tuple[int, Attempt | None]]  # The real attempts, each with its rank among the ends.


def check_alone(message: Command[Any], handler: object, advice: str) -> None:
    if not getattr(handler, "alone", True):
        raise AssertionError(f"the command {message.name} of {message.type} must not be sent alone: a node responds "
                             f"with BadRequest; use {advice} with the commands that belong to it")


class Simulation:
    """The port of one execution. A second simulation with the same script does not call the steps' functions again."""

    def __init__(self, process: Process, event: Stored[bytes], script: Script) -> None:
        self._process, self._event, self._script = process, event, script
        self._now = event.time_ms
        self._execution = process._execution(process, event, self, self._now)
        self._attempts = Attempts(process.name, process._threads)
        self._agenda: list[tuple[int, int, int, int, Callable[[], object]]] = []
        self._serial = itertools.count()
        self._open: dict[int, Operation] = {}
        self._errors: dict[int, str] = {}  # of each step's last attempt
        self._calling: set[int] = set()  # the steps whose real functions are running
        self._is_idle = self._is_cancelling = False
        self._loop = asyncio.get_running_loop()
        self._done: asyncio.Future[None] = self._loop.create_future()
        self.reaction = Reaction()

    async def run(self) -> Reaction:
        if self._script.cancel_ms is not None:
            self._at(self._now + self._script.cancel_ms, _DEADLINE, self._cancel_run)
        for name in self._script.unpatched:
            self._execution.unpatch(name)
        self._loop.call_soon(self._guarded, self._begin)
        try:
            await self._done
        finally:
            self._attempts.close()
        self.reaction.elapsed = timedelta(milliseconds=self._now - self._event.time_ms)
        return self.reaction

    def start(self, op: Operation) -> None:
        request = op.request
        if isinstance(request, CommandRequest):
            self._at(self._now, _AT_ONCE, functools.partial(self._answer, op, request, len(self.reaction)))
            self.reaction.append([(part.id, part.command) for part in request.transaction.parts]
                                 if request.transaction else (request.id, request.command))
        elif isinstance(request, SleepRequest):
            self._at(request.until_ms or self._now + request.duration_ms, _DEADLINE, lambda: self._give(op))
        elif isinstance(request, StepRequest):
            if request.digest or request.strict:
                self.reaction._steps[request.name] = request.digest.hex()
            self._at(self._now, _AT_ONCE, functools.partial(self._attempt, op, request, 1))
            if request.options.timeout_ms:
                self._at(self._now + request.options.timeout_ms, _DEADLINE, lambda: self._fail(op, runs.TIMEOUT))
        elif isinstance(request, WaitRequest):
            self._at(self._now, _AT_ONCE, functools.partial(self._watch, op, request))
        else:
            return
        self._open[op.index] = op
        if self._is_cancelling:
            self._cancel_run()

    def cancel(self, op: Operation, foreign: bool) -> None:
        self._close(op)

    def idle(self) -> None:
        self._is_idle = True
        self._wake()

    def end(self, ending: int, error: str, result: bytes) -> None:
        self.reaction.state, self.reaction.error = _ENDINGS[ending], error
        self.reaction.result = self._process._result_codec.decode(result) if result else None
        self._done.set_result(None)

    def halt(self, defect: Exception) -> None:
        if not self._done.done():
            self._done.set_exception(defect)

    def send_from_step(self, request: CommandRequest, command_id: bytes) -> Awaitable[Any]:
        raise AssertionError(f"{request} is sent inside a step, so {self._process.name} sends different commands the "
                             "second time; return from the step first, and send it in the process manager's function")

    def attempted(self, attempt: Attempt) -> None:
        rank = attempt.op if self._execution.strict else next(self._serial)
        self._script.calls[attempt.step.name, attempt.number] = rank, attempt
        self._calling.discard(attempt.op)
        self._report(attempt.op, rank, attempt)

    def note(self, attempt: Attempt, text: str) -> None:
        pass

    def _begin(self) -> None:
        self._execution.begin()
        self._execution.settle()

    def _guarded(self, action: Callable[[], object]) -> None:
        try:
            action()
        except Exception as error:
            self._execution.fail(error)

    def _at(self, time_ms: int, phase: int, action: Callable[[], object], rank: int = 0) -> None:
        heapq.heappush(self._agenda, (max(time_ms, self._now), phase, rank, next(self._serial), action))
        self._wake()

    def _wake(self) -> None:
        self._loop.call_soon(self._guarded, self._advance)

    def _advance(self) -> None:
        """Does what is due next. A real function takes no time on the test's clock, so the clock waits for it."""
        execution = self._execution
        while self._is_idle and not execution.over and not execution._defect:
            if not self._agenda:
                if execution.strict and not self._calling:
                    execution.drop()
                    self.reaction.state = "waiting"
                    self._done.set_result(None)
                return
            time_ms, phase, _, _, action = self._agenda[0]
            is_due = time_ms == self._now and phase <= (_AT_ONCE if execution.strict else _ATTEMPTED)
            if not is_due and (self._calling or not self._open and not execution.strict):
                return
            heapq.heappop(self._agenda)
            before, self._now = self._now, time_ms
            if action() is False:  # The operation has ended already, so no time has passed.
                self._now = before

    def _close(self, op: Operation) -> bool:
        if op.index in self._calling and isinstance(op.request, StepRequest):
            self._calling.remove(op.index)
            self._attempts.forget(b"key-" + op.request.name.encode())
            self._wake()
        return self._open.pop(op.index, None) is not None

    def _give(self, op: Operation, decode: Callable[[], object] | None = None, **fields: Any) -> bool:
        """Delivers an outcome. `decode` stands in for the wire form of a value that the test has as an object."""
        if not self._close(op):
            return False
        if decode:
            setattr(op.request, "decode", lambda outcome: decode())
        self._is_idle = False
        self._execution.deliver(runs.Message(op=op.index, time_ms=self._now, **fields))
        self._execution.settle()
        return True

    def _cancel_run(self) -> None:
        ops = [op for op in self._open.values() if op.request.kind != runs.COMMAND and not op.flags & runs.SHIELDED]
        self._is_cancelling = not ops
        for op in ops:
            self._at(self._now, _AT_ONCE, functools.partial(self._give, op, outcome=runs.CANCELLED), -1)

    def _answer(self, op: Operation, request: CommandRequest, number: int) -> None:
        transaction, outcomes = request.transaction, self._script.outcomes
        outcome = outcomes[number] if number < len(outcomes) else None
        count = len(transaction.parts) if transaction else 1
        if count == 1:
            check_alone(request.command, request.command._handler, "send.together")
        replies = [outcome] * count if not transaction or outcome is None or isinstance(outcome, Refused) else outcome
        if not isinstance(replies, list) or len(replies) != count:
            raise AssertionError(f"outcome {number} is for {transaction}: expected None, a Refused, or a list of "
                                 f"{count} outcomes, found {outcome!r:.80}")

        def decode() -> object:
            assert isinstance(replies, list)
            for index, reply in enumerate(replies):
                if isinstance(reply, Refused):
                    raise transaction.blame(copy.copy(reply), index) if transaction else reply
            sent = [Sent(reply, 1, 1, Position(1, number + 1), b"command-%d" % number, False) for reply in replies]
            return sent if transaction else sent[0]

        self._give(op, decode)

    def _watch(self, op: Operation, wait: WaitRequest) -> None:
        trigger = self._event
        own = trigger.seq if (wait.type, wait.id) == (trigger.type, trigger.id) else 0
        after = own if wait.after is None else wait.after
        if wait.timeout_ms:
            self._at(self._now + wait.timeout_ms, _DEADLINE, lambda: self._give(op, outcome=runs.TIMEOUT))

        def match(event: Stored[bytes]) -> bool:
            if event.name == DELETED or op.index not in self._open:
                return self._give(op, outcome=runs.DELETED)
            return self._give(op, lambda: Interest([wait.source]).decode(event))

        for event in self._script.later(wait):
            if event.seq > after and event.name in (*wait.names, DELETED):
                return self._at(event.time_ms, _ATTEMPTED, functools.partial(match, event))

    def _attempt(self, op: Operation, step: StepRequest, number: int) -> bool:
        if op.index not in self._open:
            return False
        self.reaction.attempts[step.name] = number
        if step.name in self._script.steps:
            self._play(op, step, number)
        elif (step.name, number) in self._script.calls:
            rank, attempt = self._script.calls[step.name, number]
            if attempt:
                self._report(op.index, rank, attempt)
            else:  # The function cancelled the step in the first run.
                self._calling.add(op.index)
        else:
            self._script.calls[step.name, number] = 0, None
            self._calling.add(op.index)
            self._attempts.request(step, b"key-" + step.name.encode(), number, self._event, self, op.index)
        return True

    def _play(self, op: Operation, step: StepRequest, number: int) -> None:
        """Plays an attempt whose outcome the test has given."""
        given = self._script.steps[step.name]
        outcomes = given.outcomes if isinstance(given, Tries) else (given,)
        outcome, end = outcomes[min(number, len(outcomes)) - 1], self._now
        if isinstance(outcome, Slow):
            end += duration_ms("Slow", outcome.takes)
            outcome = outcome.outcome
        if isinstance(outcome, BaseException) and not isinstance(outcome, Refused):
            error = outcome
            self._at(end, _ATTEMPTED, lambda: self._retry(op, step, error, number < len(outcomes)))
        else:
            stored = step.encode(outcome)
            self._at(end, _ATTEMPTED, lambda: self._succeed(op, step, stored))

    def _report(self, index: int, rank: int, attempt: Attempt) -> None:
        def report() -> bool:
            op = self._open.get(index)
            if op is None:
                return False
            if attempt.defect:
                raise attempt.defect
            if attempt.error:
                return self._retry(op, attempt.step, attempt.error, False)
            return self._succeed(op, attempt.step, attempt.result)

        self._at(self._now, _ATTEMPTED, report, rank)

    def _succeed(self, op: Operation, step: StepRequest, stored: bytes) -> bool:
        if step.result_classes:
            raise TypeError(f"{step}: its result cannot be stored without the name of the class "
                            f"{step.result_classes[0]}; pass a function with a return hint, as in "
                            "step(name, function, *arguments)")
        return self._give(op, payload=stored)

    def _retry(self, op: Operation, step: StepRequest, error: BaseException, may_change: bool) -> bool:
        if op.index not in self._open:
            return False
        options, number = step.options, self.reaction.attempts[step.name]
        if not (options.tries or options.timeout_ms or options.backoff_ms or may_change) or (
                number == _ATTEMPTS_MAX and not options.tries and not options.timeout_ms):
            self._execution.fail(self._execution._as_defect(error))  # A node would retry for ever.
            return True
        self._errors[op.index] = error_text(error)
        if number == options.tries:
            return self._fail(op, runs.FAILED)
        if number < _ATTEMPTS_MAX or options.tries:
            first = options.backoff_ms or 100
            pause = min(first << min(number - 1, 50), options.backoff_max_ms or max(first, 30_000))
            assert isinstance(op.request, StepRequest)
            own = op.request
            self._at(self._now + pause, _AT_ONCE, lambda: self._attempt(op, own, number + 1))
        return True

    def _fail(self, op: Operation, outcome: int) -> bool:
        return self._give(op, outcome=outcome, error=self._errors.get(op.index, "").encode(errors="replace"),
                          attempt=self.reaction.attempts.get(getattr(op.request, "name"), 0))
