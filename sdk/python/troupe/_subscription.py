"""The API for defining subscriptions, which pass batches of events to a function at least once."""
import asyncio
import inspect
import itertools
import re
from collections.abc import Awaitable, Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Any

from . import _hints as hints
from . import _unawaited as unawaited
from ._consumer import Start, check_cause_wait, check_version, start_fields
from ._delete import CHANGED, DELETED, Changed
from ._feed import Interest, Source, decode_notice
from ._results import Stored

BATCH_MAX = 2000
Batch = list[Stored[bytes]]
"""The events of one call: either ordinary events, or a single notice."""


@dataclass(eq=False, repr=False)
class Subscription:
    """A subscription, created by `@subscription`. Pass it to `run`."""

    name: str
    _interest: Interest
    _function: Callable[[Any], object]
    _notices: dict[str, Callable[[Any], object]]  # `forget` and `changed`, by the name of their event
    _version: int
    _start: Start
    _batch: int
    _cause_wait: float

    def _batches(self, events: Iterable[Stored[bytes]]) -> Iterator[Batch]:
        """Divides the events that the functions want into calls, in their order."""
        wanted = (one for one in events
                  if (one.name in self._notices if one.name in (DELETED, CHANGED) else self._interest.wants(one)))
        for is_notice, run in itertools.groupby(wanted, lambda one: one.name in self._notices):
            while batch := list(itertools.islice(run, 1 if is_notice else self._batch)):
                yield batch

    def _function_for(self, batch: Batch) -> Callable[[Any], object]:
        return self._notices.get(batch[0].name, self._function)

    def _begin(self, batch: Batch) -> Awaitable[None] | None:
        """Calls the function for a batch. If that function is async, returns what the caller must await.

        Each call decodes the events anew, so a retry does not see what an earlier call has changed in them.
        """
        is_notice = batch[0].name in self._notices
        argument = decode_notice(batch[0]) if is_notice else [self._interest.decode(one) for one in batch]
        try:
            with unawaited.forbidden():
                result = self._function_for(batch)(argument)
                if inspect.isawaitable(result):
                    return _finish(result)
                _check_result(result)
                del result  # It may be a list of coroutines.
        except StopIteration as error:  # A future cannot hold this exception, and would never complete.
            raise RuntimeError("the function raised StopIteration") from error
        return None


async def _finish(result: Any) -> None:
    with unawaited.forbidden():
        result = await result
        while inspect.iscoroutine(result) or asyncio.isfuture(result):  # as after `return store.put(...)`
            result = await result
        _check_result(result)
        del result


def _check_result(result: object) -> None:
    if inspect.isgenerator(result) or inspect.isasyncgen(result) or isinstance(result, map):
        raise TypeError("the function returned a generator or a map object, whose code has not run; use a loop")


def _check_function(function: Any, role: str, parameter: str) -> None:
    if not callable(function):
        raise TypeError(f"{role}: expected a function, found {function!r:.80}")
    name = getattr(function, "__name__", role)
    if any(inspect.isgeneratorfunction(one) or inspect.isasyncgenfunction(one)
           for one in (function, inspect.unwrap(function))):
        raise TypeError(f"{name}: a subscription's function must not be a generator; remove the yield")
    try:
        hints.signature(function).bind(None)
    except TypeError:
        raise TypeError(f"{name}: expected a function of one argument, ({parameter})") from None


def subscription(source: Source, *sources: Source, name: str = "", tag: str = "", version: int = 1,
                 start: Start = "beginning", batch: int = 500,
                 cause_wait: float | None = None, patience: float | None = None,
                 forget: Callable[[Stored[None]], object] | None = None,
                 changed: Callable[[Stored[Changed]], object] | None = None,
                 ) -> Callable[[Callable[[list[Stored[Any]]], object]], Subscription]:
    """Turns `def f(events: list[Stored[Placed]])`, which may be async, into a subscription to the given types' events.

    The type hint of `events` and the `tag` select which events the function receives. Each event arrives at least once,
    and each entity's events arrive in order. The cluster keeps the position, so the function may write to any store.
    It must tolerate repeats, which it can recognize by `event.event_id`. A batch counts as done when the function
    returns, and is retried if the function raises an exception.

    - `name`: the name under which the position is kept (default: the function's name). Use one name for each store.
    - `version`: increase it to receive all events again, from `start`.
    - `start`: where a new subscription starts: "beginning", "now" or a datetime.
    - `batch`: the most events in one call, up to 2,000.
    - `cause_wait`: how many seconds an event waits for a cause that does not exist (default: 5).
    - `patience`: the older name of `cause_wait`.
    - `forget`: a function `(deleted)` that removes the deleted entity `deleted.type`/`deleted.id` from the store.
    - `changed`: a function `(notice)` that clears what was erased or redacted in the entity `notice.id`.
    """
    if inspect.isfunction(source):
        raise TypeError(f"{source.__name__}: name the types that it follows, as in @subscription(Order)")
    start_fields(start)
    check_version(version)
    wait_seconds = check_cause_wait(cause_wait, patience)
    if type(batch) is not int or not 1 <= batch <= BATCH_MAX:
        raise ValueError(f"batch: expected a whole number from 1 to {BATCH_MAX}, found {batch!r:.80}")
    notices: dict[str, Callable[[Any], object]] = {}
    for event, role, handler in (DELETED, "forget", forget), (CHANGED, "changed", changed):
        if handler is not None:
            _check_function(handler, role, "notice")
            notices[event] = handler

    def make(function: Callable[[list[Stored[Any]]], object]) -> Subscription:
        if not inspect.isfunction(function) and not inspect.ismethod(function):
            raise TypeError(f"subscription: expected a function or a method, found {function!r:.80}")
        _check_function(function, "subscription", "events")
        known_as = name or function.__name__
        if not re.fullmatch(r"[A-Za-z0-9_.-]{1,64}", known_as) or known_as == "all":
            raise ValueError(f'name: expected 1 to 64 ASCII letters, digits, "_", "." or "-", other than "all", found '
                             f"{known_as!r:.80}")
        interest = Interest([source, *sources], tag, function, batched=True)
        return Subscription(known_as, interest, function, notices, version, start, batch, wait_seconds)
    return make
