"""The base class that runs a consumer (a process manager, projection or subscription) in a worker.

It holds a session with the cluster's "$consumers" service (proto/consumers.proto): it joins, polls for events and
reports results.
"""
import asyncio
import contextlib
import hashlib
import logging
import os
import re
from collections.abc import Callable, Coroutine
from datetime import datetime
from typing import Any, Literal, NamedTuple

from . import _wire as wire
from ._aggregate import epoch_ms
from ._client import AsyncClient, _call, _checked
from ._errors import BadRequest, Error, Forbidden, NotFound, Unauthenticated
from ._feed import read_page
from ._link import cancel, pause
from ._results import Stored

log = logging.getLogger("troupe")
type Start = Literal["beginning", "now"] | datetime
DONE, FAILED, RETRYING, STALE = range(4)
DRAIN_SECONDS = 5.0
_POLL_MS = 1000
_WORK = [0, wire.MANY, wire.MANY, 0, b"", b""]
_RESULTS_MAX = 128  # in one Report, which stays below the limit of a payload


class Delivery(NamedTuple):
    ticket: int
    events: list[Stored[bytes]]
    shards: list[int]
    from_: str
    to: str
    park: list[tuple[int, str, int]]  # index of the event, error, attempts


class Order(NamedTuple):
    ticket: int
    verb: str
    arguments: str


class Member(NamedTuple):
    """What a worker gives to one of its consumers."""

    client: AsyncClient
    worker: str  # its name
    lease: float  # seconds
    reads: bytes  # the encoded field `reads` of Join
    joined: Callable[[], None]  # is called after each Join
    grace: float | None = None  # seconds for the work in flight at a stop; None means the defaults
    polled: Callable[[], None] = lambda: None  # is called after each Poll that a node has answered


def consumer_name(name: str) -> str:
    """Maps a projection's name, which may be any text, to a name that the cluster accepts for a consumer."""
    if re.fullmatch(r"[A-Za-z0-9_.-]{1,64}", name) and name != "all":
        return name
    return re.sub(r"[^A-Za-z0-9]+", "_", name)[:23] + "_" + hashlib.sha256(name.encode()).hexdigest()[:8]


def start_fields(start: Start) -> bytes:
    """The fields of Join that say where a new consumer begins."""
    if isinstance(start, datetime) and start.utcoffset() is not None:
        return wire.number(10, max(1, epoch_ms(start)))
    if start not in ("beginning", "now"):
        raise ValueError(f'start: expected "beginning", "now" or a datetime with its zone, found {start!r:.80}')
    return wire.number(9, start == "now")


def check_version(version: int) -> None:
    if type(version) is not int or not 1 <= version < 1 << 31:
        raise ValueError(f"version: expected a whole number of at least 1, found {version!r:.80}")


def check_cause_wait(cause_wait: float | None, patience: float | None) -> float:
    """Returns the wait for a missing cause, given under either of its names, limited to what a node accepts."""
    if cause_wait is not None and patience is not None:
        raise TypeError("`patience` is the older name of `cause_wait`; give only one of them")
    name, seconds = ("cause_wait", cause_wait) if patience is None else ("patience", patience)
    if seconds is None:
        return 5
    if not seconds >= 0:
        raise ValueError(f"{name}: expected 0 or more seconds, found {seconds}")
    return min(seconds, 86_400)


def _delivery(packed: bytes) -> Delivery:
    ticket, events, shards, from_, to, park = wire.parse(packed, [0, b"", wire.MANY, b"", b"", wire.MANY])
    parks = [(event, error.decode(errors="replace"), attempts)
             for event, error, attempts in (wire.parse(one, [0, b"", 0]) for one in park)]
    return Delivery(ticket, read_page(events).events, list(shards), from_.decode(), to.decode(), parks)


class Consumer:
    """Joins, polls and reports until it is cancelled. A subclass says what it is, and does the work."""

    def __init__(self, name: str, member: Member) -> None:
        self.name, self.client, self._joined = name, member.client, member.joined
        self.session = 0
        self._grace, self._on_poll = member.grace, member.polled
        self._identity = (wire.text(7, member.worker) + wire.number(8, round(member.lease * 1000)) + member.reads
                          + wire.text(11, os.environ.get("TROUPE_RELEASE", "")) + wire.number(22, 1))
        self._tasks: set[asyncio.Task[None]] = set()
        self._results: list[bytes] = []
        self._reporting: asyncio.Task[None] | None = None
        self._rejoining = self._draining = False

    async def describe(self) -> bytes:
        """Fields of Join, but for worker, lease_ms, label, replaces, json and reads. Called before each Join."""
        raise NotImplementedError

    def check_joined(self, joined: bytes) -> None:
        """Called with each Joined. It may raise BadRequest, which ends the session and the worker."""

    async def deliver(self, delivery: Delivery) -> None:
        """Runs as a task, which is cancelled when the session ends. It calls `report`; an exception is FAILED."""
        raise NotImplementedError

    async def order(self, order: Order) -> None:
        """Carries out an operator's command, such as a rebuild. It runs and reports as `deliver` does."""
        raise NotImplementedError

    async def polled(self, caught_up: bool, gone: str) -> None:
        """Called with those fields of each Work, so about once a second. The lease is not renewed meanwhile."""

    def rejoin(self) -> None:
        """Ends the session after the current Poll, and joins with a new `describe`."""
        self._rejoining = True

    def report(self, ticket: int, status: int = DONE, error: str = "", more: bytes = b"") -> None:
        """Queues a Result; `more` are its fields from 4 on."""
        text = error.encode(errors="replace")[:1000].decode(errors="ignore").replace("\0", " ")
        self._results.append(wire.blob(2, wire.number(1, ticket) + wire.number(2, status) + wire.text(3, text) + more))
        if self._reporting is None or self._reporting.done():
            self._reporting = asyncio.create_task(self._send_results())

    async def call(self, name: str, payload: bytes, timeout: float = 10, wait: float = 0) -> bytes:
        """A query to the consumer; with `wait` it may be held at the node."""
        body = _call("$consumers", self.name, name, payload)
        return _checked(await self.client._calls.call(wire.QUERY, body, timeout, wait=wait, json=False)).payload

    async def run(self) -> None:
        """Raises if the node rejects the consumer or the token. When cancelled, it finishes what is in flight."""
        serving = asyncio.create_task(self._serve())
        try:
            await asyncio.shield(serving)
        except asyncio.CancelledError:
            self._draining = True
            if self._tasks:
                with contextlib.suppress(Error):  # Other workers get its shards meanwhile.
                    await self.call("Report", wire.number(1, self.session) + wire.number(4, 1), 1)
            if self._tasks:  # Polling continues, to keep the lease.
                await asyncio.wait(self._tasks, timeout=DRAIN_SECONDS if self._grace is None else self._grace)
            raise
        finally:
            await cancel(serving)
            await self._leave()

    async def join(self) -> tuple[bytes, bytes]:
        """Retries until the node accepts or rejects the consumer. Returns the Join and the Joined."""
        failures, said = 0, ""
        while True:
            try:
                exchange = await self._join()
            except (BadRequest, Unauthenticated, Forbidden):
                raise
            except Error as error:
                if str(error) != said:
                    log.warning("%s: %s; retrying", self.name, said := str(error))
                failures += 1
                await asyncio.sleep(pause(failures, 1))
            else:
                self._joined()
                return exchange

    async def _serve(self) -> None:
        while not self._draining:
            await self.join()
            try:
                await self._poll()
            except (BadRequest, Unauthenticated, Forbidden):
                raise
            except Error as error:
                log.warning("%s: %s; retrying", self.name, error)
                await asyncio.sleep(pause(1))

    async def _join(self) -> tuple[bytes, bytes]:
        self._rejoining = False
        join = await self.describe() + self._identity + wire.number(12, self.session)
        try:
            joined = await self.call("Join", join)
        except (NotFound, BadRequest) as error:
            if "aggregate type" not in str(error) and "field type" not in str(error):
                raise
            self.client._calls.leave(self.client._calls._current)
            raise Error("the node is too old for the process managers and projections of this package; "
                        "upgrade the nodes first") from None
        self.session = wire.parse(joined, [0])[0]
        self.check_joined(joined)
        return join, joined

    async def _poll(self) -> None:
        received, failures = 0, 0
        while not self._rejoining:
            poll = wire.number(1, self.session) + wire.number(2, received) + wire.number(3, _POLL_MS)
            try:
                work = await self.call("Poll", poll, 2, _POLL_MS / 1000)
            except NotFound:
                log.warning("%s: the node has ended this worker's session; joining again", self.name)
                break
            except (BadRequest, Unauthenticated, Forbidden):
                raise
            except Error as error:
                if failures == 1:
                    log.warning("%s: %s; retrying", self.name, error)
                failures += 1
                await asyncio.sleep(pause(failures))
                continue
            self._on_poll()
            number, deliveries, orders, caught_up, gone, warning = wire.parse(work, _WORK)
            if warning:
                log.warning("%s: %s", self.name, warning.decode(errors="replace"))
            if number > received and not self._draining:
                for delivery in map(_delivery, deliveries):
                    self._start(delivery.ticket, self.deliver(delivery))
                for ticket, verb, arguments in (wire.parse(one, [0, b"", b""]) for one in orders):
                    self._start(ticket, self.order(Order(ticket, verb.decode(), arguments.decode())))
            received, failures = max(received, number), 0
            await self.polled(bool(caught_up), gone.decode(errors="replace"))
        await self._stop(flush=self._rejoining)
        self._results.clear()

    def _start(self, ticket: int, work: Coroutine[Any, Any, None]) -> None:
        def ended(task: asyncio.Task[None]) -> None:
            if task in self._tasks:  # Otherwise its session has ended.
                self._tasks.remove(task)
                if task.cancelled() or task.exception():
                    self.report(ticket, FAILED, "task was cancelled" if task.cancelled() else repr(task.exception()))

        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(ended)

    async def _stop(self, flush: bool) -> None:
        """Cancels the work in flight. With `flush`, queued results get a second to be sent."""
        tasks, self._tasks = self._tasks, set()
        await cancel(*tasks)
        if flush and self._reporting:
            await asyncio.wait([self._reporting], timeout=1)
        await cancel(*filter(None, [self._reporting]))

    async def _send_results(self) -> None:
        failures = 0
        # A worker that is cancelled again while it stops closes its client without waiting for this task.
        while self._results and not self.client._calls.closed:
            batch = self._results[:_RESULTS_MAX]
            try:
                await self.call("Report", wire.number(1, self.session) + b"".join(batch))
            except NotFound:
                pass  # The Poll finds that out too.
            except Error as error:
                if failures == 3:
                    log.warning("%s cannot report its results: %s; retrying", self.name, error)
                failures += 1
                await asyncio.sleep(pause(failures))
                continue
            del self._results[:len(batch)]

    async def _leave(self) -> None:
        await self._stop(flush=True)
        if self.session:
            with contextlib.suppress(Error):
                await self.call("Report", wire.number(1, self.session) + wire.number(3, 1), 1)
