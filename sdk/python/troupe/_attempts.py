"""Runs the attempts of steps, and keeps them in a table by key that outlives runs and sessions."""
import asyncio
import contextlib
import inspect
import logging
import sys
import threading
import types
from collections import Counter
from collections.abc import Awaitable, Generator
from contextvars import ContextVar
from time import monotonic
from typing import Any, Protocol

from . import _tracing as tracing
from . import _unawaited as unawaited
from ._errors import Refused
from ._results import Stored
from ._step_threads import Job, StepThreads, close_old_connections
from ._steps import StepRequest

log = logging.getLogger("troupe")
_BLOCKED_SECONDS = 1
_NOTE_SECONDS = 1
_UNCLAIMED_SECONDS = 600
_signals = threading.Lock()  # Guards CurrentStep._signal.


class CurrentStep:
    """What `current_step` returns."""

    def __init__(self, name: str, key: str, attempt: int) -> None:
        self.name = name
        self.key = key
        """The idempotency key, which is the same in every attempt of this step, and differs from all others."""
        self.attempt = attempt
        """The number of this attempt, from 1."""
        self._aborted = self._noticed = False
        self._signal: threading.Event | None = None

    @property
    def aborted(self) -> bool:
        """True if the step should give up: it has timed out or was cancelled, or the worker is stopping.

        Once a step has seen True, its result is discarded. An async step is cancelled, so it need not ask.
        """
        self._noticed = self._aborted
        return self._noticed

    def wait(self, seconds: float | None = None) -> bool:
        """Blocks the thread until the step is aborted, or for `seconds`. Returns `aborted`."""
        with _signals:
            signal = self._signal = self._signal or threading.Event()
        if not self._aborted:
            signal.wait(seconds)
        return self.aborted

    def _abort(self) -> None:
        with _signals:
            self._aborted = True
            if self._signal:
                self._signal.set()


RUNNING: ContextVar[Attempt | None] = ContextVar("troupe_attempt", default=None)


def current_step() -> CurrentStep:
    """Inside a step, returns its `key`, its `attempt`, and whether it is `aborted`. Raises `RuntimeError` elsewhere."""
    attempt = RUNNING.get()
    if attempt is None:
        raise RuntimeError("current_step() was called outside a step; call it in the step's function")
    return attempt.current


def error_text(error: BaseException) -> str:
    """Returns the exception with its first cause, which a library's own exception often hides."""
    def line(one: BaseException) -> str:
        return f"{type(one).__name__}: {one}".removesuffix(": ")

    cause = error
    for _ in range(8):
        cause = cause.__cause__ or cause
    return line(error) if str(cause) in str(error) else f"{line(error)} (caused by {line(cause)})"


class Claimant(Protocol):
    """Whoever has asked for an attempt."""

    def attempted(self, attempt: Attempt) -> None:
        """Takes an attempt that has ended."""

    def note(self, attempt: Attempt, text: str) -> None:
        """Takes what an attempt waits for, or "" if it no longer waits."""


class Waiter:
    """A claimant for a coroutine, which awaits `ended`."""

    def __init__(self) -> None:
        self.ended: asyncio.Future[Attempt] = asyncio.get_running_loop().create_future()

    def attempted(self, attempt: Attempt) -> None:
        if not self.ended.done():
            self.ended.set_result(attempt)

    def note(self, attempt: Attempt, text: str) -> None:
        pass


class Attempt:
    """One call of a step's function. At its end it has one of `result`, `error` and `defect`."""

    def __init__(self, table: Attempts, step: StepRequest, key: bytes, number: int, event: Stored[Any],
                 claimant: Claimant, op: int) -> None:
        self.step, self.key, self.number, self.event, self.claimant, self.op = step, key, number, event, claimant, op
        self.earlier_claims: tuple[tuple[Claimant, int, int], ...] = ()
        """With their `op` and `number`. After a change of leader, the old leader's claim may arrive last."""
        self.current = CurrentStep(step.name, key.decode(), number)
        self.result = b""
        self.error: BaseException | None = None
        self.defect: Exception | None = None
        """Why the run must halt. Another attempt would only repeat the step's effect."""
        self.nested: list[asyncio.Future[Any]] = []
        """The commands and steps that the function has started itself."""
        self.nested_counts: Counter[str] | None = None
        self.changed_at = monotonic()  # When it was queued, has ended, or was last claimed.
        self.is_queued = self.is_noted = False
        self.task: asyncio.Task[None] | None = None
        self.table = table
        self._context = step.context.copy()
        self._value: Any = None
        self._span: Any = None

    def start(self) -> None:
        if self.step.is_async:
            self._context.run(self._enter)
            self._start_task()
        else:
            self.is_queued = True
            function = self.step.function
            self.table.threads.submit(Job(getattr(function, "__code__", type(function)), self._work, self._worked))

    def abort(self) -> None:
        self.current._abort()
        if self.task:
            self.task.cancel()

    def _enter(self) -> None:
        RUNNING.set(self)
        unawaited.watch()  # The run is not to blame for what a step forgets.
        if tracing.is_imported():
            event = self.event
            self._span = tracing.start_span(f"step {self.step.name}", event.traceparent, {
                "troupe.process": self.table.name, "troupe.entity": f"{event.type}/{event.id}",
                "troupe.step.key": self.current.key, "troupe.step.attempt": self.number})

    def _work(self) -> None:
        self.is_queued = False
        if not self.current.aborted:
            self._context.run(self._call)

    def _call(self) -> None:
        try:
            self._enter()
            close_old_connections()
            self._value = self.step.call(self.current.key)
        except BaseException as error:
            self.error = error
        with contextlib.suppress(Exception):  # The step has had its effect.
            close_old_connections()

    def _worked(self) -> None:
        if not inspect.isawaitable(self._value):
            return self._end()
        self._start_task()
        if self.current._aborted:
            self.abort()

    def _start_task(self) -> None:
        self.task = self._context.run(lambda: asyncio.create_task(self._await()))
        self.task.add_done_callback(self._awaited)

    async def _await(self) -> None:
        try:
            timed: Any = self._timed(self.step.call(self.current.key) if self.step.is_async else self._value)
            self._value = await timed
            if self.nested:
                await asyncio.gather(*[one for one in self.nested if not one.done()])
        except (Exception, SystemExit) as error:
            self.error = error
            if "django.db" in sys.modules and "asgiref.sync" in sys.modules:  # Django's async API has its own thread.
                await sys.modules["asgiref.sync"].sync_to_async(close_old_connections)()

    def _awaited(self, task: asyncio.Task[None]) -> None:
        if task.cancelled():
            self.error = asyncio.CancelledError("the step's task was cancelled")
            if inspect.iscoroutine(self._value):  # It may not have started.
                self._value.close()
        else:
            self.error = self.error or task.exception()
        self._end()

    @types.coroutine
    def _timed(self, awaitable: Awaitable[Any]) -> Generator[Any, None, Any]:
        """Awaits `awaitable`, and warns whenever it keeps the event loop for long."""
        inner: Any = awaitable if isinstance(awaitable, types.GeneratorType) else awaitable.__await__()
        thrown: BaseException | None = None
        while True:
            began = monotonic()
            try:
                awaited = next(inner) if thrown is None else inner.throw(thrown)
            except StopIteration as end:
                return end.value
            finally:
                if (seconds := monotonic() - began) >= _BLOCKED_SECONDS:
                    log.warning("%s: %s blocked the event loop for %.0f s; make its function a plain def, which runs "
                                "in a thread", self.table.name, self.step, seconds)
            try:
                thrown = yield awaited
            except BaseException as error:
                thrown = error

    def _end(self) -> None:
        if isinstance(self.error, Refused):
            self._value, self.error = self.error, None
        if self.current._noticed:
            self.error = InterruptedError("the attempt was aborted")
        if self.error is None and self.defect is None:
            try:
                self.result = self.step.encode(self._value)
            except (TypeError, ValueError) as error:
                self.defect = error
        if self._span is not None:
            tracing.end_span(self._span, self.defect or self.error)
        self._value = self.task = None
        del self._context  # It refers to this attempt.
        self.changed_at = monotonic()
        self.table.ended(self)


class Attempts:
    """The attempts of one process manager in one worker. A step never has two of them running."""

    def __init__(self, name: str, threads: int) -> None:
        self.name = name
        self.threads = StepThreads(f"troupe-step-{name}", threads)
        self.running: set[Attempt] = set()
        """Includes forgotten attempts whose threads have not ended."""
        self._by_key: dict[bytes, Attempt] = {}

    def request(self, step: StepRequest, key: bytes, number: int, event: Stored[Any], claimant: Claimant,
                op: int) -> None:
        """Starts attempt `number` unless the table can answer for it. The claimant gets its end, maybe at once."""
        attempt = self._by_key.get(key)
        if attempt is None or attempt not in self.running and (
                attempt.error and not attempt.defect and attempt.number != number):
            attempt = self._by_key[key] = Attempt(self, step, key, number, event, claimant, op)
            self.running.add(attempt)
            return attempt.start()
        if attempt in self.running and claimant is not attempt.claimant:
            attempt.earlier_claims = (*attempt.earlier_claims[-2:], (attempt.claimant, attempt.op, attempt.number))
        attempt.claimant, attempt.op, attempt.number, attempt.is_noted = claimant, op, number, False
        if attempt not in self.running:
            attempt.changed_at = monotonic()
            claimant.attempted(attempt)

    def unconfirmed(self) -> list[Attempt]:
        """Returns the attempts with a result that the node has not confirmed yet."""
        return [attempt for attempt in self._by_key.values()
                if attempt.result and not isinstance(attempt.claimant, Waiter)]

    def forget(self, key: bytes) -> None:
        attempt = self._by_key.pop(key, None)
        if attempt and attempt in self.running:
            attempt.abort()

    def ended(self, attempt: Attempt) -> None:
        self.running.discard(attempt)
        if self._by_key.get(attempt.key) is attempt:
            claims = (*attempt.earlier_claims, (attempt.claimant, attempt.op, attempt.number))
            attempt.earlier_claims = ()
            for attempt.claimant, attempt.op, attempt.number in claims:
                attempt.claimant.attempted(attempt)

    def tick(self) -> None:
        """Reports the attempts that wait for a thread, and drops old results. Call it about once a second."""
        now = monotonic()
        for key, attempt in list(self._by_key.items()):
            if attempt not in self.running:
                if now - attempt.changed_at > _UNCLAIMED_SECONDS:
                    del self._by_key[key]
            elif attempt.is_noted != (waits := attempt.is_queued and now - attempt.changed_at > _NOTE_SECONDS):
                attempt.is_noted = waits
                attempt.claimant.note(attempt, "waiting for a thread" if waits else "")

    def close(self) -> None:
        """Aborts all attempts, and reports none."""
        self._by_key.clear()
        self.threads.close()
        for attempt in list(self.running):
            attempt.abort()
