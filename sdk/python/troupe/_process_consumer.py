"""Runs a process manager with the deliveries of consumers.proto, while the cluster's feature `runs` is off.

The worker then sends the commands and retries the steps itself. Only `serve_until_upgrade` is used elsewhere.
"""
from __future__ import annotations

import asyncio
import contextlib
import itertools
from collections.abc import Awaitable
from typing import Any

from . import _run_wire as runs
from . import _wire as wire
from ._attempts import Attempt, Waiter, error_text
from ._consumer import FAILED, RETRYING, Consumer, Delivery
from ._errors import BadRequest, Busy, Error, Forbidden, NotFound, Refused, TooLarge, Unauthenticated
from ._execution import Operation
from ._link import cancel, pause
from ._operations import CommandRequest
from ._run_host import Host
from ._steps import NO_OPTIONS, StepRequest


class _Differs(Exception):
    """The run differs from an earlier one."""


class _Ended(Exception):
    """The node has taken the delivery back."""


class _Upgraded(Exception):
    """The feature `runs` is on."""


def _needs_upgrade(what: str) -> RuntimeError:
    return RuntimeError(f"{what} needs the cluster's feature `runs`, which is off; upgrade all nodes to 0.15.0 or "
                        "later, and run `troupe cluster upgrade`")


class _DeliveryPort:
    """Carries out the operations for one delivery, each in a task."""

    def __init__(self, consumer: _ProcessConsumer, delivery: Delivery) -> None:
        self._consumer, self._host, self._ticket = consumer, consumer.host, delivery.ticket
        self._event = delivery.events[0]
        self._head = wire.number(1, consumer.session) + wire.number(2, delivery.ticket)
        self._numbers = itertools.count(), itertools.count()  # Commands and steps are numbered apart.
        self._tasks: list[asyncio.Task[None]] = []
        self._last_command: asyncio.Task[None] | None = None
        self._done: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._execution = self._host.process._execution(self._host.process, self._event, self)

    async def run(self) -> None:
        if self._execution.strict:
            raise _needs_upgrade("a function with a Run")
        self._execution.begin()
        try:
            await self._done
        finally:
            self._execution.drop()
            await cancel(*self._tasks)

    def start(self, op: Operation) -> None:
        self._tasks.append(asyncio.Task(self._carry_out(op, next(self._numbers[op.request.kind]), self._last_command)))
        if op.request.kind == runs.COMMAND:
            self._last_command = self._tasks[-1]

    def cancel(self, op: Operation, foreign: bool) -> None:
        self._execution.fail(_needs_upgrade(f"cancelling {op.request}, as a timeout or a TaskGroup does,"))

    def idle(self) -> None:
        pass

    def end(self, ending: int, error: str, result: bytes) -> None:
        if not self._done.done():
            self._done.set_result(None)

    def halt(self, defect: Exception) -> None:
        if not self._done.done():
            self._done.set_exception(defect)

    def send_from_step(self, request: CommandRequest, command_id: bytes) -> Awaitable[Any]:
        return self._host.send(request, command_id, self._event)

    async def _carry_out(self, op: Operation, number: int, last_command: asyncio.Task[None] | None) -> None:
        try:
            if self._execution.over:
                return
            if isinstance(op.request, StepRequest):
                outcome = runs.Message(op=op.index, payload=await self._record(op.request, number))
            else:
                assert isinstance(op.request, CommandRequest)
                outcome = (await self._send(op.request, number))._replace(op=op.index)
                if last_command and not last_command.done():  # Results arrive in the order of the calls.
                    await asyncio.wait([last_command])
            self._execution.deliver(outcome)
        except Exception as error:
            self._execution.fail(error)

    async def _send(self, request: CommandRequest, number: int) -> runs.Message:
        step = (wire.number(3, number) + wire.text(4, request.command.type)
                + wire.text(5, request.id.replace("\0", " ")) + wire.text(6, request.name)
                + wire.blob(7, request.payload) + wire.number(8, request.is_json))
        for failures in itertools.count():
            command_id, _, _ = await self._ask("Step", step)  # Each time, so that a skip ends the retries.
            answer = await self._host.call(request, command_id, self._event)
            try:
                with contextlib.suppress(Refused):
                    request.read(answer, command_id)
            except (BadRequest, TooLarge) as error:
                raise RuntimeError(f"{request} is malformed: {error}") from None
            except Error as error:
                await self._back_off(f"{request}: {error}", failures, 1)
            else:
                break
        return runs.Message(payload=answer.payload, outcome=runs.REFUSED if answer.code else runs.OK,
                            error=answer.error, key=command_id, code=answer.code, shard=answer.shard,
                            offset=answer.offset, seq=answer.seq, events=answer.events)

    async def _record(self, step: StepRequest, number: int) -> bytes:
        if step.options != NO_OPTIONS:
            raise _needs_upgrade(f"{step}, which has options,")
        for failures in itertools.count():
            _, key, result = await self._ask("Step", wire.number(3, number) + wire.text(6, step.name))
            if not result:
                attempt = await self._attempt(step, key, failures + 1)
                if attempt.error:
                    self._host.attempts.forget(key)
                    await self._back_off(f"{step}: {error_text(attempt.error)}", failures + 3, 30)
                    continue
                result = (await self._ask("Record", wire.number(3, number) + wire.blob(4, attempt.result)))[2]
            self._host.attempts.forget(key)
            return result
        raise AssertionError

    async def _attempt(self, step: StepRequest, key: bytes, number: int) -> Attempt:
        waiter = Waiter()
        self._host.attempts.request(step, key, number, self._event, waiter, 0)
        attempt = await waiter.ended
        self._host.log_attempt(attempt)
        if attempt.defect:
            raise attempt.defect
        return attempt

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

    async def _back_off(self, why: str, failures: int, most: float) -> None:
        self._host.log_retry(self._event, why, None)
        self._consumer.report(self._ticket, RETRYING, why)
        await asyncio.sleep(pause(failures, most))


class _ProcessConsumer(Consumer):
    def __init__(self, host: Host, session: int) -> None:
        super().__init__(host.name, host.member)
        self.host, self.session = host, session

    async def describe(self) -> bytes:
        return self.host.join_fields

    def check_joined(self, joined: bytes) -> None:
        if wire.parse(joined, [0] * 6)[5]:
            raise _Upgraded

    async def deliver(self, delivery: Delivery) -> None:
        event = delivery.events[0]
        try:
            if self.host.process._handles(event):
                await _DeliveryPort(self, delivery).run()
        except _Ended:
            self.report(delivery.ticket, FAILED, "the node withdrew the event from this worker")
        except Exception as error:
            differs = isinstance(error, _Differs)
            why = str(error) if differs else error_text(error)
            self.host.log_halt(event, why, None if differs else error)
            self.report(delivery.ticket, FAILED, why)
        else:
            self.report(delivery.ticket)


async def serve_until_upgrade(host: Host, session: int) -> None:
    """Takes over from `session`, and returns when a Join finds the feature `runs` on."""
    with contextlib.suppress(_Upgraded):
        await _ProcessConsumer(host, session).run()
