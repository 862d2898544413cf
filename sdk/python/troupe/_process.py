"""Process managers as their authors see them, and one run of one for one event."""
from __future__ import annotations

import asyncio
import inspect
import logging
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

from ._aggregate import Command
from ._errors import Refused
from ._feed import Interest, Source, label
from ._link import cancel
from ._model import checked_name
from ._results import Sent, Stored

T = TypeVar("T")
Deliver = Callable[[int, str, Command[Any]], Awaitable[Sent[Any]]]  # number of the command, entity, command
log = logging.getLogger("troupe")
_COMMANDS_MAX = 1000


class Send:
    """How a process manager sends commands: `await send(id, Stock.reserve(2))`, or an `Effect(url).of(Order)`."""

    def __init__(self, deliver: Deliver) -> None:
        self._deliver = deliver
        self._tasks: list[asyncio.Task[Sent[Any]]] = []

    def __call__(self, id: str, command: Command[T]) -> Awaitable[Sent[T]]:
        """Repeats the command until it is decided; it takes effect once. Raises `Refused`, also if it is malformed.

        Several may be under way (`asyncio.gather`). Their outcomes come in the order of the calls.
        """
        if len(self._tasks) == _COMMANDS_MAX:
            raise RuntimeError(f"more than {_COMMANDS_MAX} commands for one event")
        self._tasks.append(asyncio.create_task(self._in_order(len(self._tasks), id, command)))
        return self._tasks[-1]

    async def _in_order(self, number: int, id: str, command: Command[Any]) -> Sent[Any]:
        try:
            return await self._deliver(number, id, command)
        finally:
            if number and not self._tasks[number - 1].done():
                await asyncio.wait([self._tasks[number - 1]])


class Process:
    """A process manager, made by `@process`. Give it to `run`."""

    def __init__(self, name: str, interest: Interest, function: Callable[[Stored[Any], Send], Awaitable[None]]) -> None:
        self.name = checked_name(name, r"[a-z][a-z0-9_]{0,31}", "a process manager")
        self._interest = interest
        self._function = function

    async def _react(self, event: Stored[bytes], deliver: Deliver) -> None:
        """Returns when all commands are decided, also those that the function did not wait for."""
        if event.by.startswith("copy:"):  # of troupe restore --only: it has happened before
            return
        send = Send(deliver)
        try:
            try:
                await self._function(self._interest.decode(event), send)
            except Refused as refusal:
                log.warning("%s: %s ends with a refusal that is not caught: %r", self.name, label(event), str(refusal))
            for task in send._tasks:
                if not task.done():
                    await asyncio.wait([task])
                if task.cancelled():
                    raise RuntimeError("a command was cancelled, so its outcome is unknown")
                if not isinstance(task.exception(), Refused):
                    task.result()
        finally:
            await cancel(*send._tasks)


def process(source: Source, *sources: Source, name: str = "",
            tag: str = "") -> Callable[[Callable[[Stored[Any], Send], Awaitable[None]]], Process]:
    """Makes a process manager of `async def f(event: Stored[Placed], send: Send)`, for events of those types.

    The hint of `event` and the `tag` select events. Those of an entity come in order. After a crash the function
    runs again and is told the same outcomes, so it must send the same commands in the same order.
    Progress is kept under `name` (default: the function's); under a new name it begins with the first event.
    """
    def make(function: Callable[[Stored[Any], Send], Awaitable[None]]) -> Process:
        if not inspect.iscoroutinefunction(function):
            raise TypeError(f"{function.__name__}: a process manager is an async function")
        return Process(name or function.__name__, Interest([source, *sources], tag, function), function)
    return make
