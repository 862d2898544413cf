"""Feeds a subscription in a test, with the repeats that a crash would cause."""
import asyncio
import atexit
import copy
import functools
import inspect
import itertools
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import Any

from ._feed import label
from ._results import Position, Stored
from ._subscription import Subscription

__unittest = __tracebackhide__ = True
_REPLAYS_MAX = 32
_offsets = itertools.count(1)  # The events of a later call are no repeats of those of an earlier call.


@functools.cache
def _loop() -> asyncio.AbstractEventLoop:
    """All tests share one loop, because an async client is bound to the loop that first used it."""
    loop = asyncio.new_event_loop()
    atexit.register(loop.close)
    return loop


def _resolve(value: Any) -> Any:
    if not inspect.isawaitable(value):
        return value
    run: Callable[[Any], Any] = _loop().run_until_complete
    with ThreadPoolExecutor(1) as thread:  # The test may have a loop running.
        return thread.submit(run, value).result()


def deliver_with_repeats(subscription: Subscription, given: list[Stored[bytes]], read: Callable[[], object]) -> Any:
    def deliver(events: list[Stored[bytes]]) -> Any:
        for batch in subscription._batches(events):
            _resolve(subscription._begin(batch))
        return copy.deepcopy(_resolve(read()))

    events = [replace(one, position=Position(0, next(_offsets))) for one in given]
    first = deliver(events)
    for start in range(0, len(events), len(events) // _REPLAYS_MAX + 1):
        problem = f"{subscription.name} does not tolerate repeats: when the events from {label(events[start])} on " \
                  "arrive again,"
        try:
            again = deliver(events[start:])
        except Exception as error:
            raise AssertionError(f"{problem} it raises {error!r}") from error
        if again != first:
            raise AssertionError(f"{problem} the store changes from {first!r} to {again!r}")
    return first
