"""Runs a process manager on the events that the node delivers. The node stores its progress and its journal."""
from __future__ import annotations

import asyncio
import functools
import inspect
import itertools
import logging
import re
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any, TypeVar

from . import _wire as wire
from ._aggregate import Command
from ._consumer import FAILED, RETRYING, Consumer, Delivery, Member, start_fields
from ._digest import digest
from ._errors import BadRequest, Busy, Error, Forbidden, NotFound, Refused, TooLarge, Unauthenticated
from ._feed import label
from ._link import pause
from ._process import Process, StepFunction
from ._results import Sent, Stored
from ._together import TOGETHER, Transaction

T = TypeVar("T")
log = logging.getLogger("troupe")
_SEND_SECONDS = 7  # The node says after 5 s why no worker takes a command.
_LOGGED_MAX = 1000


class _Differs(Exception):
    """The run differs from an earlier one."""


class _Ended(Exception):
    """The node has taken the delivery back."""


def _step(number: int, type: str, id: str, name: str, payload: bytes) -> bytes:
    return (wire.number(3, number) + wire.text(4, type) + wire.text(5, id.replace("\0", " ")) + wire.text(6, name)
            + wire.blob(7, payload))


class _NodePort:
    """Carries out the run for one delivery."""

    def __init__(self, consumer: ProcessConsumer, delivery: Delivery) -> None:
        self._consumer, self._ticket, self._event = consumer, delivery.ticket, delivery.events[0]
        self._head = wire.number(1, consumer.session) + wire.number(2, delivery.ticket)

    async def send(self, number: int, id: str, command: Command[Any], metadata: bytes) -> Sent[Any]:
        step = _step(number, command.type, id, command.name, command.payload) + wire.number(8, 1)
        return await self._retry(f"{command.name} to {command.type}/{id}", step, metadata,
                                 functools.partial(self._consumer.client._send, id, command))

    async def together(self, number: int, transaction: Transaction, metadata: bytes) -> list[Sent[Any]]:
        async def attempt(command_id: bytes, options: bytes, timeout: float) -> list[Sent[Any]]:
            try:
                return await self._consumer.client._together(transaction, command_id, options, timeout)
            except BadRequest as error:
                if found := re.fullmatch(r"part (\d): (field id: needs 1 to .*)", str(error)):  # No entity can have it.
                    raise transaction.blame(Refused(found[2]), int(found[1])) from None
                raise

        first = transaction.first
        if len(transaction.parts) == 1:
            return await transaction.alone(self.send(number, first.id, first.command, metadata))
        step = _step(number, first.command.type, first.id, TOGETHER, transaction.payload)
        return await self._retry(str(transaction), step, metadata, attempt)

    async def _retry(self, what: str, step: bytes, metadata: bytes,
                     attempt: Callable[[bytes, bytes, float], Awaitable[T]]) -> T:
        """Journals `step`, and calls `attempt` with the command id, options and timeout until there is a decision."""
        # Settled, and with a fixed content: an upgrade may fill the command in another way.
        options = wire.text(13, str(self._event.position)) + wire.number(15, 1) + wire.number(16, 1)
        options += wire.text(19, self._event.traceparent) + wire.text(22, metadata.decode())
        for failures in itertools.count():
            command_id, _, _ = await self._ask("Step", step)  # Each time, so that a skip ends the retries.
            try:
                return await attempt(command_id, options, _SEND_SECONDS)
            except Refused:
                raise
            except (BadRequest, TooLarge) as error:
                if str(error).startswith("field id: needs 1 to"):  # No entity can have it.
                    raise Refused(str(error)) from None
                raise RuntimeError(f"{what} is malformed: {error}") from None
            except Error as error:
                await self._back_off(f"{what}: {error}", failures, 1)
        raise AssertionError

    async def record(self, number: int, step: StepFunction) -> bytes:
        for failures in itertools.count():
            _, key, result = await self._ask("Step", wire.number(3, number) + wire.text(6, step.name))
            if result:
                return result
            if key in self._consumer.unstorable:
                raise TypeError(self._consumer.unstorable[key])
            try:
                value = await step.call(key.decode())
            except Exception as error:
                await self._back_off(f"step {step.name!r}: {error!r}", failures + 3, 30, error)
            else:
                break
        try:
            stored = step.encode(value)
        except (TypeError, ValueError) as error:
            self._consumer.unstorable[key] = str(error)
            raise
        return (await self._ask("Record", wire.number(3, number) + wire.blob(4, stored)))[2]

    async def _ask(self, name: str, fields: bytes) -> list[bytes]:
        for failures in itertools.count():
            try:
                return wire.parse(await self._consumer.call(name, self._head + fields), [b"", b"", b""])
            except Refused as refusal:
                if "the delivery is over" in refusal.reason:
                    raise _Ended from None
                raise _Differs(refusal.reason) from None
            except NotFound:
                raise _Ended from None
            except (BadRequest, TooLarge, Unauthenticated, Forbidden):
                raise
            except Busy:
                await asyncio.sleep(pause(failures))
            except Error as error:
                await self._back_off(str(error), failures, 1)
        raise AssertionError

    async def _back_off(self, why: str, failures: int, most: float, error: Exception | None = None) -> None:
        if self._consumer.is_news(self._event, why):
            log.warning("%s retries a command or step for the event at %s, %s: %s", self._consumer.name,
                        self._event.position, label(self._event), why, exc_info=error)
        self._consumer.report(self._ticket, RETRYING, why)
        await asyncio.sleep(pause(failures, most))


class ProcessConsumer(Consumer):
    def __init__(self, process: Process, member: Member) -> None:
        super().__init__(process.name, member)
        self._process = process
        self._logged: dict[tuple[object, int, str], None] = {}
        # Why the result of a step could not be stored, by its key. Calling it again would only repeat its effect.
        self.unstorable: dict[bytes, str] = {}
        function, interest = inspect.unwrap(process._function), process._interest
        self._join_fields = (b"".join(wire.text(2, name) for name in interest.models) + wire.text(3, interest.tag)
                             + wire.number(4, process.version) + start_fields(process._start)
                             + wire.text(5, f"{Path(function.__code__.co_filename).name}:{function.__name__}")
                             + wire.text(6, digest(process._function).hex()[:32]))

    async def describe(self) -> bytes:
        return self._join_fields

    def is_news(self, event: Stored[bytes], why: str) -> bool:
        """True the first time that the event fails in this way."""
        key = event.position, event.index, why.partition(":")[0]
        if key in self._logged:
            return False
        if len(self._logged) == _LOGGED_MAX:
            del self._logged[next(iter(self._logged))]
        self._logged[key] = None
        return True

    async def deliver(self, delivery: Delivery) -> None:
        event = delivery.events[0]
        try:
            if self._process._interest.wants(event):
                await self._process._react(event, _NodePort(self, delivery))
        except _Ended:
            self.report(delivery.ticket, FAILED, "the node withdrew the event from this worker")
        except Exception as error:
            differs, at = isinstance(error, _Differs), event.position
            why = str(error) if differs else f"{type(error).__name__}: {error}"
            if self.is_news(event, why):
                advice = "" if differs else f"; troupe process skip {self.name} {at} skips that event"
                log.error("%s stops at %s, %s: %s%s", self.name, at, label(event), why, advice,
                          exc_info=None if differs else error)
            self.report(delivery.ticket, FAILED, why)
        else:
            self.report(delivery.ticket)
