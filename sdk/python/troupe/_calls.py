"""Gets calls answered: batches, retries and fail-over, by the rules of docs/protocol.md."""
from __future__ import annotations

import asyncio
import contextlib
import json
import random
from collections import deque
from typing import NamedTuple

from . import _wire as wire
from ._credentials import Address, Credentials, Untrusted
from ._errors import Busy, Forbidden, Timeout, TooLarge, Unauthenticated, Unavailable, Unknown
from ._link import Link, address, cancel, pause
from ._wire import Answer

_AGAIN = (Busy.code, Unavailable.code, Unknown.code, Timeout.code)
_MESSAGE_SOFT = 512 << 10
_CALL_MAX = 384 << 10
_SETTLED = wire.number(15, 1)
_EXPIRED = Answer(code=Timeout.code)


class _Try(NamedTuple):
    body: bytes
    seconds: float  # that the node may take
    deadline: float
    answer: asyncio.Future[Answer]


def _settle(future: asyncio.Future[Answer], answer: Answer) -> None:
    if not future.done():
        future.set_result(answer)


class _Lane:
    """The calls that share a connection to one node. Each message in flight has a task."""

    def __init__(self, calls: Calls, node: Address, apart: bool) -> None:
        self._calls, self._node = calls, node
        self._most_flights, self._most_calls = (250, 1) if apart else (2, 128)
        self._queue: deque[_Try] = deque()
        self._flights: set[asyncio.Task[None]] = set()
        self._link: Link | None = None
        self._opening = asyncio.Lock()

    def add(self, one: _Try) -> None:
        self._queue.append(one)
        if len(self._flights) < self._most_flights:
            self._flights.add(asyncio.create_task(self._fly()))

    async def close(self) -> None:
        await cancel(*self._flights)
        self._fail(self._queue, Unavailable.code, "the client was closed")
        if self._link:
            self._link.close()

    def _fail(self, tries: deque[_Try], code: int, why: object) -> None:
        answer = Answer(code=code, error=f"{self._node.url}: {why}".encode(), lasting=isinstance(why, Untrusted))
        while tries:
            _settle(tries.popleft().answer, answer)

    async def _fly(self) -> None:
        taken: deque[_Try] = deque()
        try:
            while self._queue:
                async with self._opening:
                    if self._queue and (self._link is None or self._link.broken):
                        silence = 1.5 if len(self._calls.nodes) > 1 else 10
                        self._link = await Link.open(self._node, silence, self._calls.credentials)
                if self._link:
                    await self._exchange(self._link, taken)
        except OSError as error:
            self._calls.leave(self._node)
            self._fail(taken, Unknown.code, error)
            self._fail(self._queue, Unavailable.code, error)
        finally:
            self._fail(taken, Unknown.code, "the client was closed")
            self._flights -= {asyncio.current_task()}

    async def _exchange(self, link: Link, taken: deque[_Try]) -> None:
        bodies, size, now = [], 0, asyncio.get_running_loop().time()
        while self._queue and len(taken) < self._most_calls and size < _MESSAGE_SOFT:
            one = self._queue.popleft()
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
                self._calls.leave(self._node)
            for answer in answers:
                _settle(taken.popleft().answer, answer)


class Calls:
    def __init__(self, nodes: list[Address], credentials: Credentials) -> None:
        self.nodes, self.credentials = nodes, credentials
        self._current = random.choice(nodes)
        self._lanes: dict[tuple[Address, bool], _Lane] = {}
        self._loop: asyncio.AbstractEventLoop | None = None
        self.closed = False

    def leave(self, node: Address) -> None:
        if node == self._current:
            self._current = self.nodes[(self.nodes.index(node) + 1) % len(self.nodes)]

    async def close(self) -> None:
        self.closed = True
        while self._lanes:
            await self._lanes.popitem()[1].close()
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
                self.nodes = list(dict.fromkeys([*seeds, self._current, *(found if len(found) > 1 else [])]))
            await asyncio.sleep(5)

    async def call(self, kind: int, body: bytes, timeout: float, *, apart: bool = False, wait: float = 0,
                   json: bool = True) -> Answer:
        """The last answer. Calls that may wait at the node go `apart`; a long poll has `wait` seconds more."""
        loop = asyncio.get_running_loop()
        self._loop = self._loop or loop
        if self.closed or self._loop is not loop:
            raise RuntimeError("the client is closed" if self.closed else "the client belongs to another event loop")
        if len(body) > _CALL_MAX:
            return Answer(code=TooLarge.code, error=b"a call of %d bytes; a payload has 262144 at most" % len(body))
        body += wire.number(8, kind) + wire.number(9, json)
        deadline, tries, doubt = loop.time() + timeout + wait, 0, False
        answer, never = Answer(), set[Address]()  # nodes that will not serve it, however long it waits
        while True:
            node, before = self._current, answer
            seconds = wait + (2 << min(tries, 5) if len(self.nodes) > 1 else min(timeout, 500))
            answer = await self._try(node, apart or wait > 0, _Try(body, seconds, deadline, loop.create_future()))
            tries += 1
            if doubt and answer.code in (Unauthenticated.code, Forbidden.code):
                return answer._replace(code=Unknown.code, error=b"an earlier try may have been written, and the next "
                                                                b"one was not let in: " + answer.error)
            if answer.code not in _AGAIN:
                return answer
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
        return answer._replace(error=answer.error or before.error or f"no answer in {timeout + wait:g} s".encode())

    async def _try(self, node: Address, apart: bool, one: _Try) -> Answer:
        if (node, apart) not in self._lanes:
            self._lanes[node, apart] = _Lane(self, node, apart)
        self._lanes[node, apart].add(one)
        timer = one.answer.get_loop().call_at(one.deadline, _settle, one.answer, _EXPIRED)
        try:
            return await one.answer
        finally:
            timer.cancel()
