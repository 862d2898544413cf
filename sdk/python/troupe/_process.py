"""The API for defining process managers (sagas), and the code that runs a process manager for one event."""
from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import inspect
import logging
from collections.abc import Awaitable, Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Protocol, TypeVar, overload

from . import _hints as hints
from . import _metadata
from . import _refusals as refusals
from ._aggregate import Command, Id, checked_id
from ._codec import Codec, Schema
from ._consumer import Start, start_fields
from ._errors import Refused
from ._feed import Interest, Source, label
from ._link import cancel
from ._model import checked_name
from ._results import Sent, Stored
from ._scalars import dumps, loads
from ._together import Transaction

T = TypeVar("T")
log = logging.getLogger("troupe")
_STEPS_MAX = 1000
_RESULT_MAX = 128 << 10
# Not the loop's own threads: a backlog of steps there would keep connections from resolving host names.
_THREADS = ThreadPoolExecutor(32, "troupe-step")


@functools.lru_cache(256)
def _codec_of(hint: Any) -> Codec:
    return Schema(strict=False).codec(hint, "the result")


class StepFunction:
    """The function of a recorded step, and how its outcome is stored: by its return hint, or as plain JSON."""

    def __init__(self, name: str, function: Callable[..., Any]) -> None:
        if not isinstance(name, str) or not 0 < len(name.encode()) <= 128 or not name.isprintable():
            raise TypeError(f"step: expected a name of 1 to 128 bytes, found {name!r:.80}")
        if not callable(function):
            raise TypeError(f"step {name!r}: expected a function, found {function!r:.80}; "
                            "write step(name, lambda key: ...), without calling it")
        self.name, self._function = name, function
        self._takes_key, self._codec = False, _codec_of(Any)
        with contextlib.suppress(ValueError):  # A built-in function may have no signature.
            required = [one for one in inspect.signature(function).parameters.values()
                        if one.default is one.empty and one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD)]
            if len(required) > 1 or required and required[0].kind is inspect.Parameter.KEYWORD_ONLY:
                raise TypeError(f"step {name!r}: its function must take the idempotency key or no parameter, "
                                f"found {', '.join(one.name for one in required)}")
            self._takes_key = bool(required)
        hinted = function.func if isinstance(function, functools.partial) else function
        if inspect.isroutine(hinted) and "return" in getattr(hinted, "__annotations__", {}):
            self._codec = _codec_of(hints.of_function(hinted, "return"))

    async def call(self, key: str) -> Any:
        """One attempt. A refusal is returned."""
        arguments = [key] if self._takes_key else []
        try:
            if inspect.iscoroutinefunction(self._function):
                return await self._function(*arguments)
            value = await asyncio.get_running_loop().run_in_executor(
                _THREADS, contextvars.copy_context().run, self._function, *arguments)
            return await value if inspect.isawaitable(value) else value
        except Refused as refusal:
            return refusal

    def encode(self, value: Any) -> bytes:
        try:
            if isinstance(value, Refused):
                parts = {"refused": dumps(refusals.reason_of(value)), "reply": dumps(value.reply)}
                if kind := refusals.kind_of(value):
                    parts.update(kind=dumps(kind), fields=refusals.as_object(refusals.written_fields(value)))
            else:
                parts = {"value": self._codec.write(value)}
            stored = refusals.as_object(parts).encode()
        except ValueError as error:
            raise TypeError(f"step {self.name!r}: its result cannot be stored: {error}; return plain JSON, "
                            "or give the function a return hint") from None
        if len(stored) > _RESULT_MAX:
            raise ValueError(f"step {self.name!r}: its result has {len(stored)} bytes; the limit is {_RESULT_MAX}")
        return stored

    def decode(self, stored: bytes) -> Any:
        outcome = loads(stored)
        if "refused" in outcome:
            refusal = refusals.rebuild(outcome["refused"], outcome.get("kind", ""), outcome.get("fields", {}),
                                       getattr(self._function, "func", self._function))
            vars(refusal)["reply"] = _codec_of(Any).read(outcome.get("reply"))
            raise refusal
        try:
            return self._codec.read(outcome.get("value"))
        except ValueError as error:
            raise TypeError(f"step {self.name!r}: the recorded result does not fit its return hint: {error}") from None


class Port(Protocol):
    """What carries a run out: the node, or the test kit. Commands and recorded steps are numbered apart."""

    async def send(self, number: int, id: str, command: Command[Any], metadata: bytes) -> Sent[Any]:
        ...

    async def together(self, number: int, transaction: Transaction, metadata: bytes) -> list[Sent[Any]]:
        ...

    async def record(self, number: int, step: StepFunction) -> bytes:
        ...


class _Run:
    """After anything but a decision nothing more is begun, even if the function catches it: what it does then
    would rest on an outcome that is not known."""

    def __init__(self, port: Port, metadata: Mapping[str, str]) -> None:
        self.port = port
        self.metadata = dict(metadata)  # of the event
        self.tasks: list[asyncio.Task[Any]] = []
        self.defect: BaseException | None = None
        self.over = False

    def start(self, count: int, work: Callable[[], Awaitable[T]], after: asyncio.Task[Any] | None = None
              ) -> asyncio.Task[T]:
        if self.over:
            raise RuntimeError("send or step was called after the process manager ended; is an await missing?")
        if count == _STEPS_MAX:
            self.defect = RuntimeError(f"cannot run more than {_STEPS_MAX} commands or steps for one event")
        if self.defect:
            raise self.defect
        self.tasks.append(asyncio.create_task(self._guarded(work, after)))
        return self.tasks[-1]

    async def _guarded(self, work: Callable[[], Awaitable[T]], after: asyncio.Task[Any] | None) -> T:
        try:
            if self.defect:
                raise self.defect
            return await work()
        except Refused:
            raise
        except BaseException as error:
            cancelled = RuntimeError("a command or step was cancelled, so its outcome is unknown")
            self.defect = self.defect or (error if isinstance(error, Exception) else cancelled)
            raise
        finally:
            if after and not after.done() and not self.defect:
                await asyncio.wait([after])

    async def finish(self) -> None:
        """Waits for what the function did not wait for."""
        for task in self.tasks:
            if not task.done() and not self.defect:
                await asyncio.wait([task])
            if task.cancelled() and not self.defect:
                raise RuntimeError("a command or step was cancelled, so its outcome is unknown")


class Send:
    """The type of a process manager's `send` parameter, which sends commands and requests effects.

    Write `await send(id, Stock.reserve(2))` or `await send(id, Effect(url).of(Order))`.
    """

    def __init__(self, run: _Run) -> None:
        self._run, self._count = run, 0
        self._last: asyncio.Task[Any] | None = None

    def __call__(self, id: Id, command: Command[T], *, metadata: Mapping[str, str] | None = None) -> Awaitable[Sent[T]]:
        """Sends a command to the entity `id`, and retries until it is accepted or raises `Refused`.

        The command takes effect only once. Several commands may be in flight (`asyncio.gather`); their results are
        delivered in the order of the calls. The command gets the event's metadata, unless `metadata` replaces it.
        """
        def send(number: int) -> Awaitable[Sent[Any]]:
            entity = checked_id(id)
            if not isinstance(command, Command):
                raise TypeError(f"expected a command such as Order.pay(500), found {command!r:.80}")
            return self._run.port.send(number, entity, command, self._encoded(metadata))

        return self._start(send)

    def together(self, *parts: tuple[Id, Command[Any]],
                 metadata: Mapping[str, str] | None = None) -> Awaitable[list[Sent[Any]]]:
        """Sends up to 8 (id, command) pairs as one transaction, and retries until all are accepted or one is refused.

        Returns a `Sent` for each part. After `Refused`, whose `failed_part` and `failed_entity` name the part, no part
        has taken effect. The call counts as one command of the process manager.
        """
        def send(number: int) -> Awaitable[list[Sent[Any]]]:
            transaction = Transaction(parts)
            if any(part.expected is not None for part in transaction.parts):
                raise TypeError("send.together: a part cannot have an expected sequence number, because a conflict "
                                "would be retried forever; let the command refuse instead")
            return self._run.port.together(number, transaction, self._encoded(metadata))

        return self._start(send)

    def _encoded(self, metadata: Mapping[str, str] | None) -> bytes:
        return _metadata.encode(self._run.metadata if metadata is None else metadata)

    def _start(self, send: Callable[[int], Awaitable[T]]) -> Awaitable[T]:
        number = self._count
        task = self._run.start(number, lambda: send(number), self._last)
        self._last, self._count = task, number + 1
        return task


class Step:
    """The type of a process manager's `step` parameter, which runs your own I/O and records the result.

    Write `await step("charge", lambda key: bank.charge(500, key))`.
    """

    def __init__(self, run: _Run) -> None:
        self._run = run
        self._names: list[str] = []

    @overload
    def __call__(self, name: str, function: Callable[..., Awaitable[T]]) -> Awaitable[T]:
        ...

    @overload
    def __call__(self, name: str, function: Callable[..., T]) -> Awaitable[T]:
        ...

    def __call__(self, name: str, function: Callable[..., Any]) -> Awaitable[Any]:
        """Retries `function` until it returns or raises `Refused`, and records that outcome under `name`.

        Later runs for the same event get the recorded outcome without calling `function`. The function takes either no
        argument or an idempotency key, which is the same in every attempt. A function that is not async runs in a
        thread. The result is returned after a round trip through JSON. Use each `name` only once per event.
        """
        number = len(self._names)

        async def record() -> Any:
            step = StepFunction(name, function)
            if self._names.index(name) < number:
                raise ValueError(f"step {name!r}: that name is used twice for one event; "
                                 "in a loop, put the item into the name")
            return step.decode(await self._run.port.record(number, step))

        self._names.append(name)
        return self._run.start(number, record)


class Process:
    """A process manager (saga), created by `@process`. Pass it to `run` or `Worker`."""

    def __init__(self, name: str, interest: Interest, function: Callable[..., Awaitable[None]], version: int = 1,
                 start: Start = "beginning") -> None:
        self.name = checked_name(name, r"[a-z][a-z0-9_]{0,31}", "a process manager")
        if type(version) is not int or not 0 < version < 1 << 32:
            raise ValueError(f"{name}: version: expected a whole number of at least 1, found {version!r:.80}")
        start_fields(start)
        self.version, self._start = version, start
        self._interest, self._function = interest, function
        signature = inspect.signature(function)
        third = list(signature.parameters.values())[2:3]
        self._takes_step = any(one.kind in (one.POSITIONAL_ONLY, one.POSITIONAL_OR_KEYWORD)
                               and one.default is one.empty for one in third)
        try:
            signature.bind(*[None] * (2 + self._takes_step))
        except TypeError:
            raise TypeError(f"{name}: a process manager must take (event, send) or (event, send, step), "
                            f"found ({', '.join(signature.parameters)})") from None

    async def _react(self, event: Stored[bytes], port: Port) -> None:
        """Returns when all commands and steps are decided, also those that the function did not wait for."""
        if event.by.startswith("copy:"):  # of troupe restore --only: it has happened before
            return
        run = _Run(port, event.metadata)
        try:
            try:
                await self._function(self._interest.decode(event), *(Send(run), Step(run))[:1 + self._takes_step])
            except Refused as refusal:
                log.warning("%s: %s ends with a refusal that is not caught: %r", self.name, label(event), str(refusal))
            except Exception:
                if not run.defect:
                    raise
            await run.finish()
            if run.defect:
                raise run.defect
        finally:
            run.over = True
            await cancel(*run.tasks)


def process(source: Source, *sources: Source, name: str = "", tag: str = "", version: int = 1,
            start: Start = "beginning") -> Callable[[Callable[..., Awaitable[None]]], Process]:
    """Turns `async def f(event: Stored[Placed], send: Send)` into a process manager (saga) for the given types.

    The type hint of `event` and the `tag` select which events the function receives. Each entity's events arrive in
    order. Add a third parameter, `step: Step`, to do your own I/O. If a crash or a deploy interrupts the function, it
    runs again, and its `send` and `step` calls return the same outcomes as before.

    - `name`: the name under which progress is stored (default: the function's name).
    - `start`: where a process manager with a new name starts: "beginning", "now" or a datetime.
    - `version`: increase it to subscribe to other types or another tag under the same name.
    """
    if inspect.iscoroutinefunction(source):
        raise TypeError(f"{source.__name__}: write @process(Order), with the types whose events it follows")

    def make(function: Callable[..., Awaitable[None]]) -> Process:
        if not inspect.iscoroutinefunction(function):
            raise TypeError(f"{function.__name__}: a process manager must be an async function")
        return Process(name or function.__name__, Interest([source, *sources], tag, function), function, version, start)
    return make
