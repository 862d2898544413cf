"""The parameters that a process manager's function gets: `Run`, or `Send` and `Step`."""
from collections.abc import Callable, Mapping
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, overload

from . import _metadata
from ._aggregate import EPOCH, Command, Id
from ._attempts import RUNNING
from ._execution import Execution
from ._feed import Source
from ._nested import start_nested
from ._operations import CommandRequest, Duration, PatchRequest, Request, SleepRequest, WaitRequest, checked_label
from ._results import Sent, Stored
from ._steps import NO_OPTIONS, StepRequest, checked_options
from ._together import Transaction

if TYPE_CHECKING:
    from ._step_signatures import Pending, StepSignatures
else:
    StepSignatures = object


def _start(execution: Execution, make: Callable[..., Request], *args: Any) -> Any:
    """Starts the operation `make(*args)`. A mistake in it halts the run, even if the function catches the exception."""
    attempt = RUNNING.get()
    try:
        return start_nested(execution, make(*args), attempt) if attempt else execution.start(make(*args))
    except Exception as error:
        if attempt:
            attempt.defect = error
        else:
            execution.fail(error)
        raise


def _command(id: Id, command: Command[Any], metadata: Mapping[str, str] | None) -> Request:
    return CommandRequest(id, command, None if metadata is None else _metadata.encode(metadata))


def _together(parts: tuple[tuple[Id, Command[Any]], ...], metadata: Mapping[str, str] | None) -> Request:
    transaction = Transaction(parts)
    if any(part.expected is not None for part in transaction.parts):
        raise TypeError("send.together: a part cannot have an expected sequence number, because a conflict "
                        "would be retried forever; let the command refuse instead")
    return CommandRequest(transaction.first.id, transaction.first.command,
                          None if metadata is None else _metadata.encode(metadata), transaction)


def _sleep(name: str, length: Duration | datetime) -> Request:
    return SleepRequest(checked_label("sleep", name), length)


class Send:
    """The type of `run.send`, and of a process manager's `send` parameter. It sends commands and requests effects.

    Write `await send(id, Stock.reserve(2))` or `await send(id, Effect(url).of(Order))`.
    """

    def __init__(self, execution: Execution) -> None:
        self._execution = execution

    def __call__[T](self, id: Id, command: Command[T], *,
                    metadata: Mapping[str, str] | None = None) -> Pending[Sent[T]]:
        """Sends a command to the entity `id`, which is retried until it is accepted or raises `Refused`.

        The command takes effect only once, and cannot be cancelled. Several commands may be in flight
        (`asyncio.gather`); their results are delivered in the order of the calls. The command gets the event's
        metadata, unless `metadata` replaces it.
        """
        pending: Pending[Sent[T]] = _start(self._execution, _command, id, command, metadata)
        return pending

    def together(self, *parts: tuple[Id, Command[Any]],
                 metadata: Mapping[str, str] | None = None) -> Pending[list[Sent[Any]]]:
        """Sends up to 8 (id, command) pairs as one transaction, and retries until all are accepted or one is refused.

        Returns a `Sent` for each part. After `Refused`, whose `failed_part` and `failed_entity` name the part, no part
        has taken effect. The call counts as one command of the process manager.
        """
        pending: Pending[list[Sent[Any]]] = _start(self._execution, _together, parts, metadata)
        return pending

    if not TYPE_CHECKING:
        def __getattr__(self, name: str) -> Any:
            advice = "; to get a Run, write the parameter as `run: Run`" if name in dir(Run) + ["send", "step"] else ""
            raise AttributeError(f"'Send' object has no attribute {name!r}{advice}")


class Step(StepSignatures):
    """The type of `run.step`, and of a process manager's `step` parameter. It runs your I/O and records the result.

        await step("charge", bank.charge, 500, timeout=60, tries=5)

    The step calls `function(*args)` until it returns or raises `Refused`, and records that outcome under `name`. A
    replay gets the recorded outcome without a call. A function that is not async runs in a thread. `current_step()`
    gives it its idempotency key; without `args`, it may also take the key as its only parameter, named `key`. The
    result is returned after a round trip through JSON. Use each `name` only once per event.

    - `timeout`: the seconds, or a timedelta, for all attempts together. Then the step raises `StepFailed`, which is
      also a `TimeoutError`.
    - `tries`: the number of attempts, after which the step raises `StepFailed` (default: no limit).
    - `backoff`: the pause after the first failure, which then doubles up to 30 s, or a pair of the first and the
      longest pause (default: 0.1 s).
    - `limit`: a `Limit` on the concurrency and the rate of attempts, across all workers.
    - `shielded`: if true, cancelling the run does not interrupt the step.
    """

    def __init__(self, execution: Execution) -> None:
        self._execution = execution

    if not TYPE_CHECKING:
        def __call__(self, name: str, function: Callable[..., Any], *args: Any, **options: Any) -> Any:
            return _start(self._execution, self._request, name, function, args, options)

    def _request(self, name: str, function: Callable[..., Any], args: tuple[Any, ...],
                 options: dict[str, Any]) -> Request:
        return StepRequest(name, function, args, checked_options(name, **options) if options else NO_OPTIONS,
                           self._execution.strict, self._execution.process._code)


class Run:
    """The second parameter of a process manager: `async def checkout(event: Stored[Placed], run: Run)`.

    The function runs on a private event loop, which repeats its course exactly in a replay. It may use asyncio's tasks,
    sleeps and timeouts. All I/O, the clock and random numbers belong into `step`.
    """

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self.send = Send(execution)
        """Sends a command: `await run.send(id, Order.confirm())`."""
        self.step = Step(execution)
        """Runs your I/O and records its result: `await run.step("charge", charge, total, tries=5)`."""

    @property
    def now(self) -> datetime:
        """The cluster's UTC time at the run's start or its latest outcome. It is the same in every replay."""
        return EPOCH + timedelta(milliseconds=self._execution.now_ms)

    def sleep(self, name: str, length: Duration | datetime) -> Pending[None]:
        """Waits for some seconds, for a timedelta, or until a datetime. A long sleep needs no worker and no memory."""
        pending: Pending[None] = _start(self._execution, _sleep, name, length)
        return pending

    @overload
    def wait_for[T](self, type: Source, id: Id, __event: type[T], *, timeout: Duration | None = None,
                    after: int | None = None) -> Pending[Stored[T]]:
        ...

    @overload
    def wait_for[T, U](self, type: Source, id: Id, __first: type[T], __second: type[U], *,
                       timeout: Duration | None = None, after: int | None = None) -> Pending[Stored[T | U]]:
        ...

    @overload
    def wait_for[T, U, V](self, type: Source, id: Id, __first: type[T], __second: type[U], __third: type[V], *,
                          timeout: Duration | None = None, after: int | None = None) -> Pending[Stored[T | U | V]]:
        ...

    @overload
    def wait_for(self, type: Source, id: Id, __event: type | str, *events: type | str, timeout: Duration | None = None,
                 after: int | None = None) -> Pending[Stored[Any]]:
        ...

    def wait_for(self, type: Source, id: Id, *events: Any, timeout: Duration | None = None,
                 after: int | None = None) -> Any:
        """Waits until the entity has one of the `events`, and returns that event. An early event is not missed.

        The wait looks at the events after the sequence number `after`. By default that is the last event that the
        function has got from the same wait, or else the run's own event for its entity, and 0 for another entity.
        Raises `TimeoutError` after `timeout` seconds or a timedelta, and `NotFound` if the entity is deleted.
        """
        return _start(self._execution, WaitRequest, type, id, events, timeout, after)

    def patched(self, name: str) -> bool:
        """Returns False if code without this call has already taken the run past this point, and otherwise True.

        Use it to change the function while runs are open: `if run.patched("fraud-check"): ...`.
        """
        if RUNNING.get():
            _start(self._execution, PatchRequest, name)
        return self._execution.patched(name)
