"""Sends a client's calls to the cluster, with batching, retries and failover as docs/protocol.md specifies."""
import asyncio
import contextlib
import json
import random
from collections import deque
from collections.abc import AsyncGenerator
from typing import Any, NamedTuple

from . import _wire as wire
from ._credentials import Address, Credentials, Untrusted
from ._errors import Busy, Forbidden, Timeout, TooLarge, Unauthenticated, Unavailable, Unknown
from ._link import Link, address, cancel, pause
from ._routes import Routes
from ._wire import Answer

_AGAIN = (Busy.code, Unavailable.code, Unknown.code, Timeout.code)
_MESSAGE_SOFT = 512 << 10
_CALL_MAX = 384 << 10
_FLIGHTS_MAX = 250  # A node takes 256 messages of one connection.
_PROMPT_SECONDS = .05
_TYPE_TAG = 0x12  # of the field that a call of an entity begins with
_SETTLED = wire.number(15, 1)
_ASK_ROUTE = wire.batch([wire.text(4, "route") + wire.number(8, wire.PING)])
_REDIAL_SECONDS, _REDIAL_SECONDS_MAX = .5, 8.
_EXPIRED = Answer(code=Timeout.code)

called: dict[object, tuple[list[Address], Credentials]] = {}  # the last few clusters, for _history.py


class _Try(NamedTuple):
    body: bytes
    seconds: float  # that the node may take
    deadline: float
    answer: asyncio.Future[Answer]


def _settle(future: asyncio.Future[Answer], answer: Answer) -> None:
    if not future.done():
        future.set_result(answer)


class _Group:
    """The calls of one type. They share no message with others, since an answer waits for every call of its message."""

    def __init__(self, name: bytes, apart: bool) -> None:
        self.key = name, apart
        self.most_prompt, self.most_flights, self.most_calls = (_FLIGHTS_MAX,) * 2 + (1,) if apart else (2, 32, 128)
        self.queue: deque[_Try] = deque()
        self.flights: set[asyncio.Task[Any]] = set()
        self.late: set[asyncio.Task[Any]] = set()  # the flights that are too slow to hold up further messages


class _Lane:
    """The calls that share a connection to one node. Each message in flight has a task."""

    def __init__(self, calls: Calls, node: Address) -> None:
        self._calls, self.node = calls, node
        self._groups: dict[tuple[bytes, bool], _Group] = {}  # that have calls
        self._flights: set[asyncio.Task[None]] = set()
        self._link: Link | None = None
        self._closer: AsyncGenerator[None, None] | None = None
        self._opening = asyncio.Lock()

    def add(self, one: _Try, apart: bool) -> None:
        """Queues a call. One that goes `apart` gets a message of its own."""
        name = one.body[:2 + one.body[1]] if one.body[0] == _TYPE_TAG else b""
        group = self._groups.get((name, apart)) or self._groups.setdefault((name, apart), _Group(name, apart))
        group.queue.append(one)
        self._start(group)

    async def close(self) -> None:
        self._fail_queued("the client was closed")
        await cancel(*self._flights)
        if self._closer:
            await self._closer.aclose()
        if self._link:
            self._link.close()

    async def _close_with_loop(self) -> AsyncGenerator[None, None]:
        """A loop that ends closes its generators, and so the connection of a client that lives on."""
        try:
            yield
        finally:
            if self._link:
                self._link.close()

    async def _tie_to_loop(self) -> None:
        if not self._closer:
            self._closer = self._close_with_loop()
            await self._closer.__anext__()

    async def _open(self) -> Link:
        return await Link.open(self.node, 1.5 if len(self._calls.nodes) > 1 else 10, self._calls.credentials)

    def _failed(self) -> None:
        self._calls.leave(self.node)

    def _start(self, group: _Group) -> None:
        if (group.queue and len(group.flights) < min(len(group.late) + group.most_prompt, group.most_flights)
                and len(self._flights) < _FLIGHTS_MAX):
            flight = asyncio.create_task(self._fly(group))
            group.flights.add(flight)
            self._flights.add(flight)

    def _overdue(self, group: _Group, flight: asyncio.Task[Any]) -> None:
        group.late.add(flight)
        self._start(group)

    def _fail(self, tries: deque[_Try], code: int, why: object) -> None:
        answer = Answer(code=code, error=f"{self.node.url}: {why}".encode(), lasting=isinstance(why, Untrusted))
        while tries:
            _settle(tries.popleft().answer, answer)

    def _fail_queued(self, why: object) -> None:
        for group in self._groups.values():
            self._fail(group.queue, Unavailable.code, why)

    async def _fly(self, group: _Group) -> None:
        taken: deque[_Try] = deque()
        flight = asyncio.current_task()
        assert flight
        try:
            await self._tie_to_loop()
            while group.queue and flight not in group.late:
                async with self._opening:
                    if group.queue and (self._link is None or self._link.broken):
                        self._link = await self._open()
                if self._link:
                    timer = flight.get_loop().call_later(_PROMPT_SECONDS, self._overdue, group, flight)
                    try:
                        await self._exchange(self._link, group, taken)
                    finally:
                        timer.cancel()
        except OSError as error:
            self._failed()
            self._fail(taken, Unknown.code, error)
            self._fail_queued(error)
        finally:
            self._fail(taken, Unknown.code, "the client was closed")
            for flights in (self._flights, group.flights, group.late):
                flights.discard(flight)
        for other in list(self._groups.values()):
            self._start(other)
            if not other.flights and not other.queue:
                del self._groups[other.key]

    async def _exchange(self, link: Link, group: _Group, taken: deque[_Try]) -> None:
        queue, bodies, size, now = group.queue, [], 0, asyncio.get_running_loop().time()
        while queue and len(taken) < group.most_calls and size < _MESSAGE_SOFT:
            one = queue.popleft()
            if not one.answer.done():
                taken.append(one)
                # The node gives up a little before the caller does, who then learns why.
                seconds = min(one.seconds, (one.deadline - now) * .9)
                bodies.append(one.body + wire.number(10, max(1, int(seconds * 1000))))
                size += len(one.body)
        if taken:
            reply = await link.request(wire.batch(bodies), max(one.seconds for one in taken) + 1)
            answers = wire.answers(reply, len(taken))
            if all(answer.code in _AGAIN for answer in answers):
                self._failed()
            for answer in answers:
                _settle(taken.popleft().answer, answer)


class _DirectLane(_Lane):
    """A lane to a leader. It connects in the background, and gets calls once the node has confirmed its route."""

    def __init__(self, calls: Calls, node: Address, route: bytes) -> None:
        super().__init__(calls, node)
        self._route = route
        self._dial_at, self._pause = 0., _REDIAL_SECONDS

    @property
    def usable(self) -> bool:
        return bool(self._link and not self._link.broken)

    @property
    def unused(self) -> bool:
        return not self.usable and not self._flights

    def dial(self) -> None:
        now = asyncio.get_running_loop().time()
        if self.unused and now >= self._dial_at:
            self._dial_at, self._pause = now + self._pause, min(2 * self._pause, _REDIAL_SECONDS_MAX)
            task = asyncio.create_task(self._connect())
            self._flights.add(task)
            task.add_done_callback(self._flights.discard)

    async def _connect(self) -> None:
        await self._tie_to_loop()
        with contextlib.suppress(OSError, ValueError), contextlib.ExitStack() as undo:
            link = await Link.open(self.node, 1.5, self._calls.credentials)
            undo.callback(link.close)
            if wire.answers(await link.request(_ASK_ROUTE, 2), 1)[0].route == self._route:
                self._link, self._pause = link, _REDIAL_SECONDS
                undo.pop_all()

    async def _open(self) -> Link:
        raise ConnectionError("the connection to the shard's leader broke")

    def _failed(self) -> None:
        """Keeps the client on its current node, because only the connection to a leader has failed."""


class _Lanes:
    """The lanes of one event loop."""

    def __init__(self, calls: Calls) -> None:
        self.given: dict[tuple[Address, bool], _Lane] = {}
        self.routes = Routes(calls.credentials, lambda node, route: _DirectLane(calls, node, route))

    async def close(self) -> None:
        for lane in [*self.given.values(), *self.routes.ways.values()]:
            await lane.close()


class Calls:
    def __init__(self, nodes: list[Address], credentials: Credentials) -> None:
        self.nodes, self.credentials = nodes, credentials
        called.pop(tuple(nodes), None)
        called[tuple(nodes)] = nodes, credentials
        for key in list(called)[:-4]:
            called.pop(key, None)
        self._current = random.choice(nodes)
        # An asynchronous view under WSGI has a new event loop for each request.
        self._lanes: dict[asyncio.AbstractEventLoop, _Lanes] = {}
        self.closed = False

    def leave(self, node: Address) -> None:
        if node == self._current:
            self._current = self.nodes[(self.nodes.index(node) + 1) % len(self.nodes)]

    async def close(self) -> None:
        self.closed = True
        if lanes := self._lanes.pop(asyncio.get_running_loop(), None):
            await lanes.close()
        while self._lanes:
            loop, lanes = self._lanes.popitem()
            if loop.is_running():
                asyncio.run_coroutine_threadsafe(lanes.close(), loop)
        await asyncio.sleep(0)  # Transports close their sockets in the next round of the loop.

    async def discover(self) -> None:
        """Keeps the nodes of the cluster beside those that were given, until it is cancelled or may not ask."""
        seeds = self.nodes
        while True:
            answer = await self.call(wire.CLUSTER, wire.text(4, "status"), 10, apart=True)
            if answer.code == Forbidden.code:
                return
            if not answer.code:
                found = []
                for node in json.loads(answer.payload).get("nodes", []):
                    with contextlib.suppress(ValueError):
                        found += [self.credentials.follow(address(node["rpc"]))] if node["state"] != "left" else []
                found = found if len(found) > 1 else []
                self.nodes = list(dict.fromkeys([*seeds, self._current, *(to for to in found if to in self.nodes)]))
                await asyncio.gather(*map(self._add_if_reachable, set(found) - set(self.nodes)))
            await asyncio.sleep(5)

    async def _add_if_reachable(self, to: Address) -> None:
        """Behind a load balancer, the nodes' own addresses may be silent, and each would delay a failover."""
        with contextlib.suppress(OSError), contextlib.closing(await Link.open(to, 2, self.credentials)) as link:
            await link.request(_ASK_ROUTE, 2)
            self.nodes = [*self.nodes, to]

    async def call(self, kind: int, body: bytes, timeout: float, *, apart: bool = False, wait: float = 0,
                   json: bool = True, entity: bytes = b"", shard: int | None = None) -> Answer:
        """Retries a call, and returns the last response. `apart` avoids batching; a long poll adds `wait` seconds.

        With `entity` or `shard`, the first attempt goes to the shard's leader if that is known.
        """
        loop = asyncio.get_running_loop()
        if self.closed:
            raise RuntimeError("the client is closed")
        if len(body) > _CALL_MAX:
            return Answer(code=TooLarge.code, error=b"the call has %d bytes; the payload limit is 262144" % len(body))
        body += wire.number(8, kind) + wire.number(9, json)
        deadline, tries, doubt = loop.time() + timeout + wait, 0, False
        answer, never = Answer(), set[Address]()  # nodes that will not serve it, however long it waits
        lanes = self._lanes.get(loop) or self._new_lanes(loop)
        apart = apart or wait > 0
        target: bytes | int = entity if shard is None else shard
        while True:
            before, token = answer, self.credentials.field
            direct = lanes.routes.begin(entity) if entity and not tries else None
            if shard is not None and not tries:
                direct = lanes.routes.to_shard(shard)
            lane = direct or self._lane(lanes, apart)
            node = lane.node
            seconds = wait + (2 << min(tries, 5) if direct or len(self.nodes) > 1 else min(timeout, 500))
            try:
                answer = await self._try(lane, _Try(body, seconds, deadline, loop.create_future()), apart)
            finally:
                if entity and not tries:
                    lanes.routes.end(entity)
            tries += 1
            if answer.code == Unauthenticated.code and self.credentials.refresh().field != token:
                continue
            if doubt and answer.code in (Unauthenticated.code, Forbidden.code):
                return answer._replace(code=Unknown.code, error=b"an earlier attempt may have been written, and its "
                                                                b"retry was denied access: " + answer.error)
            if answer.code not in _AGAIN:
                if answer.route and target != b"" and node.port and not self.closed:  # The local socket needs no token.
                    lanes.routes.learn(target, answer.route)
                return answer
            if direct and answer.code != Busy.code:
                lanes.routes.drop(direct)
            if kind == wire.COMMAND and not doubt and answer.code in (Unknown.code, Timeout.code):
                doubt, body = True, body + _SETTLED
            if tries > (4 if answer.code == Busy.code else 1):
                self.leave(node)
            if answer.lasting:
                never.add(node)
                self.leave(node)
            rest = max(pause(tries - 1), answer.retry_after_ms / 1000)
            if loop.time() + rest + .05 > deadline or never.issuperset(self.nodes):
                break
            if not self.closed and (tries > 1 or node == self._current or answer.code == Busy.code):
                await asyncio.sleep(rest)
            if self.closed:
                break
        if doubt and answer.code != Timeout.code:
            answer = answer._replace(code=Unknown.code)
        return answer._replace(error=answer.error or before.error or f"no response in {timeout + wait:g} s".encode())

    def _new_lanes(self, loop: asyncio.AbstractEventLoop) -> _Lanes:
        for ended in filter(lambda other: other.is_closed(), list(self._lanes)):
            self._lanes.pop(ended, None)
        return self._lanes.setdefault(loop, _Lanes(self))

    def _lane(self, lanes: _Lanes, apart: bool) -> _Lane:
        key = self._current, apart
        return lanes.given.get(key) or lanes.given.setdefault(key, _Lane(self, self._current))

    async def _try(self, lane: _Lane, one: _Try, apart: bool) -> Answer:
        lane.add(one, apart)
        timer = one.answer.get_loop().call_at(one.deadline, _settle, one.answer, _EXPIRED)
        try:
            return await one.answer
        finally:
            timer.cancel()
