"""One session of proto/runs.proto: the runs that one thread of one node has given to this worker."""
import asyncio
import contextlib
import logging
import time
from collections.abc import Awaitable, Iterator
from typing import Any

from . import _run_wire as runs
from . import _wire as wire
from ._attempts import Attempt, error_text
from ._client import _call, _checked
from ._errors import BadRequest, Error, Forbidden, NotFound, TooLarge, Unauthenticated
from ._execution import Operation
from ._feed import read_page
from ._link import cancel, pause
from ._operations import CommandRequest
from ._results import Stored
from ._run_host import Host
from ._steps import StepRequest
from ._wire import varint

log = logging.getLogger("troupe")
_POLL_MS = 1000
_CALL_SECONDS = 2
_SLICE_SECONDS = .05
_SEND_BYTES = 300 << 10
_WORK = [0, wire.MANY, wire.MANY, b""]


async def call(host: Host, shard: int, name: str, payload: bytes, wait: float = 0) -> bytes:
    """Sends a query to the leader of a shard. With `wait` it may be held there, so it gets a message of its own."""
    body = _call(runs.SERVICE, shard, name, payload)
    calls = host.member.client._calls
    return _checked(await calls.call(wire.QUERY, body, _CALL_SECONDS, wait=wait, json=False, shard=shard)).payload


class _RunPort:
    """Turns what one execution does into messages to the node."""

    def __init__(self, session: Session, start: runs.Message, event: Stored[bytes]) -> None:
        self._session, self._host, self._id, self.event = session, session.host, start.run, event
        self._run = varint(start.run)
        process = self._host.process
        self.execution = process._execution(process, event, self, start.time_ms, start.op,
                                            start.key.decode().split("\n")[:-1] if start.key else ())

    def start(self, op: Operation) -> None:
        self._post(op.request.kind, b"\x18%b\x20%b\x48%b%b" % (varint(op.index), varint(op.seen), varint(op.flags),
                                                               op.fields))

    def cancel(self, op: Operation, foreign: bool) -> None:
        self._post(runs.CANCEL, wire.number(3, op.index) + wire.number(4, self.execution.seen)
                   + wire.number(9, foreign * runs.FOREIGN))

    def idle(self) -> None:
        self._post(runs.IDLE, b"\x20%b\x48%c" % (varint(self.execution.seen), self.execution.strict * runs.STRICT))

    def end(self, ending: int, error: str, result: bytes) -> None:
        fields = b"\x20%b\x50%b" % (varint(self.execution.seen), varint(self._host.process._keep_ms))
        if ending or result:
            fields += wire.blob(8, result) + runs.error_field(error) + wire.number(13, ending)
        self._post(runs.END, fields)
        self._session.remove(self._id)

    def halt(self, defect: Exception) -> None:
        self._host.log_halt(self.event, error_text(defect), defect)
        self._post(runs.HALT, runs.error_field(error_text(defect)))
        self._session.remove(self._id)

    def send_from_step(self, request: CommandRequest, command_id: bytes) -> Awaitable[Any]:
        return self._host.send(request, command_id, self.event)

    def attempt(self, message: runs.Message) -> None:
        op = self.execution.ops[message.op]
        if not op.cancelled() and isinstance(op.request, StepRequest):
            self._host.attempts.request(op.request, message.key, message.attempt, self.event, self, message.op)

    def attempted(self, attempt: Attempt) -> None:
        self._host.log_attempt(attempt)
        if self.execution.over:  # The table keeps the attempt for the next execution.
            return
        if attempt.defect:
            return self.execution.fail(attempt.defect)
        outcome = runs.error_field(error_text(attempt.error)) if attempt.error else wire.blob(8, attempt.result)
        self._post(runs.ATTEMPTED, b"\x18%b\x60%b%b" % (varint(attempt.op), varint(attempt.number), outcome))

    def note(self, attempt: Attempt, text: str) -> None:
        if not self.execution.over:
            self._post(runs.NOTE, wire.number(3, attempt.op) + runs.error_field(text))

    def _post(self, kind: int, fields: bytes) -> None:
        self._session.post(kind, self._run, fields)


class Session:
    """Polls and sends until the node ends the session, or `run` is cancelled."""

    def __init__(self, host: Host, id: int, shards: list[int], changed: asyncio.Event) -> None:
        self.host, self.id, self.shards = host, id, shards
        self._changed = changed  # Is set when the node has changed `shards`.
        self.runs: dict[int, _RunPort] = {}
        self._by_trigger: dict[tuple[object, int], int] = {}
        self._loop = asyncio.get_running_loop()
        self._outbox: list[bytes] = []
        self._has_mail = asyncio.Event()
        self._number = 0  # of the last Send
        self._leaving = self._is_over = False
        self._turn = 0  # Selects the shard that calls go to.

    @property
    def is_busy(self) -> bool:
        """True if a message is unsent, or a run waits for more than sleeps and events."""
        return bool(self._outbox) or any(port.execution.is_busy for port in self.runs.values())

    def post(self, kind: int, run: bytes, fields: bytes = b"") -> None:
        """Queues a ToNode. `run` is a varint."""
        if not self._outbox:
            self._has_mail.set()
        self._outbox.append(b"\x1a%b\x08%c\x10%b%b" % (varint(3 + len(run) + len(fields)), kind, run, fields))

    def remove(self, id: int) -> _RunPort | None:
        port = self.runs.pop(id, None)
        if port:
            del self._by_trigger[port.event.position, port.event.index]
        return port

    def announce_leaving(self) -> None:
        self._leaving = True
        self._has_mail.set()

    async def run(self) -> None:
        """Returns when the session has ended. Raises if the node rejects the worker's token."""
        tasks = [asyncio.create_task(self._poll()), asyncio.create_task(self._send())]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            done.pop().result()
        except (Unauthenticated, Forbidden):
            raise
        except NotFound:
            log.debug("%s: the node has ended a session; opening another", self.host.name)
        except Exception:
            log.exception("%s gives up a session, and opens another", self.host.name)
            await asyncio.sleep(1)
        finally:
            self._is_over = True
            self._loop.call_soon(self._drop_all)
            await cancel(*tasks)

    async def leave(self) -> None:
        """Tells the node that no attempt is running any more. Call it after `run` has ended."""
        with contextlib.suppress(Error, TimeoutError):
            payload = wire.number(1, self.id) + wire.number(2, self._number + 1) + wire.number(5, 1)
            await asyncio.wait_for(call(self.host, self._shard(), "Send", payload), 1)

    def _shard(self) -> int:
        return self.shards[self._turn % len(self.shards)]

    async def _insist(self, name: str, payload: bytes, wait: float = 0) -> bytes:
        """Repeats a call until it is answered. It tries the session's other shards, since one may have no leader."""
        failures = 0
        while True:
            try:
                return await call(self.host, self._shard(), name, payload, wait)
            except (NotFound, BadRequest, TooLarge, Unauthenticated, Forbidden):
                raise
            except Error as error:
                if failures == 1 and wait:
                    log.warning("%s: %s; retrying", self.host.name, error)
                failures += 1
                self._turn += 1
                await asyncio.sleep(pause(failures))

    async def _poll(self) -> None:
        received = 0
        while True:
            poll = wire.number(1, self.id) + wire.number(2, received) + wire.number(3, _POLL_MS)
            number, messages, shards, warning = wire.parse(await self._insist("Poll", poll, _POLL_MS / 1000), _WORK)
            self.host.member.polled()
            if warning:
                is_predicate = warning.startswith(b"retries ")
                log.warning("%s %s" if is_predicate else "%s: %s", self.host.name, warning.decode(errors="replace"))
            if shards:
                self.shards = shards
                self._changed.set()
            if number > received:
                received, handled = number, self._loop.create_future()
                self._loop.call_soon(self._handle, iter(messages), handled)  # A private loop cannot run in a task.
                await handled

    async def _send(self) -> None:
        while True:
            await self._has_mail.wait()
            count = size = 0
            for message in self._outbox:
                size += len(message)
                if count and size > _SEND_BYTES:
                    break
                count += 1
            self._has_mail.clear()
            self._number += 1
            await self._insist("Send", wire.number(1, self.id) + wire.number(2, self._number)
                               + b"".join(self._outbox[:count]) + wire.number(4, self._leaving))
            del self._outbox[:count]
            if self._outbox:
                self._has_mail.set()

    def _handle(self, messages: Iterator[bytes], handled: asyncio.Future[None]) -> None:
        """Works in slices, so that the Sends between them renew the lease while a long Work is handled."""
        if self._is_over or handled.done():
            return
        woken: dict[_RunPort | None, None] = {}
        slice_end, is_cut = time.monotonic() + _SLICE_SECONDS, False
        try:
            for message in messages:
                woken[self._take(runs.read_message(message))] = None
                if is_cut := time.monotonic() > slice_end:
                    break
            for port in woken:
                if port:
                    port.execution.settle()
        except Exception as error:
            handled.set_exception(error)
        else:
            if is_cut:
                self._loop.call_soon(self._handle, messages, handled)
            else:
                handled.set_result(None)

    def _take(self, message: runs.Message) -> _RunPort | None:
        """Returns the run whose function the message has woken."""
        kind = message.kind
        if kind == runs.START:
            return self._start(message)
        port = self.runs.get(message.run)
        if kind == runs.FORGET:
            self.host.attempts.forget(message.key)
        elif port is None:
            pass
        elif kind == runs.OUTCOME:
            port.execution.deliver(message)
            return port
        elif kind == runs.ATTEMPT:
            port.attempt(message)
        elif kind == runs.EVICT:
            if message.error:
                self.host.log_halt(port.event, message.why, None)
            self._drop(message.run)
        return None

    def _start(self, message: runs.Message) -> _RunPort | None:
        event = read_page(message.payload).events[0]
        trigger = event.position, event.index
        if trigger in self._by_trigger:
            self._drop(self._by_trigger[trigger])
        if not self.host.process._handles(event):
            self.post(runs.END, varint(message.run))
            return None
        port = self.runs[message.run] = _RunPort(self, message, event)
        self._by_trigger[trigger] = message.run
        port.execution.begin()
        return port

    def _drop(self, id: int) -> None:
        if port := self.remove(id):
            port.execution.drop()

    def _drop_all(self) -> None:
        for id in list(self.runs):
            self._drop(id)
