"""Maintains a worker's sessions, one with each node of the cluster (docs/worker-protocol.md)."""
import asyncio
import contextlib
import functools
import itertools
import json
import logging
from collections.abc import Callable
from time import monotonic
from typing import Any

from . import _wire as wire
from ._credentials import Address, Credentials, Untrusted
from ._errors import BY_CODE, BadRequest, Busy, Error, Forbidden, TooLarge, Unauthenticated, Unavailable
from ._link import Link, Talk, address, cancel, pause
from ._turns import States

log = logging.getLogger("troupe")
SERVING: list[object] = []  # the event loop of each worker that runs
_PIECE = 512 << 10
_HELLO_MAX = 1000 << 10
_SECONDS = 5
_STAY_SECONDS, _DRAIN_SECONDS, _HEAD_START_SECONDS = .5, 300, .6
_parse_turns = wire.parser([0, wire.MANY, wire.MANY, wire.MANY, 0])
_CALL_ID = wire.number(1, 1)
_HELLO, _WORK, _BYE, _FORWARD = (
    wire.number(8, wire.WORK) + wire.text(4, name) for name in ("hello", "work", "bye", "forward"))
_OF_RELEASES = frozenset("language defined code label source evolve_code upcast_code default_json format item key "
                         "choices tuple constants".split())


def _without_releases(part: Any) -> Any:
    """The Hello for a node that knows no releases, and rejects their fields."""
    if isinstance(part, dict):
        return {name: _without_releases(value) for name, value in part.items() if name not in _OF_RELEASES}
    return list(map(_without_releases, part)) if isinstance(part, list) else part


def _message(head: bytes, payload: bytes) -> bytes:
    return wire.blob(1, _CALL_ID + head + wire.blob(5, payload))


def _call(message: bytes, hopeless: tuple[int, ...] = ()) -> Talk:
    """Sends a message, retries while the node is busy, and returns the payload. A `hopeless` code ends the worker."""
    while (answer := wire.answers((yield message), 1)[0]).code == Busy.code:
        yield max(answer.retry_after_ms, 10) / 1000
    if answer.code in (Unauthenticated.code, Forbidden.code):
        raise BY_CODE[answer.code](answer.why)
    if answer.code:
        # A node of a release without workers rejects the kind of call; it may be about to be upgraded.
        final = answer.code in hopeless and not answer.why.startswith("field kind")
        raise BadRequest(answer.why) if final else ConnectionError(answer.why)
    return answer.payload


class Sessions:
    def __init__(self, seeds: list[Address], credentials: Credentials, hello: dict[str, Any], states: States,
                 ready: Callable[[], None]) -> None:
        self._seeds, self._credentials = seeds, credentials
        self._shut: set[Address] = set()  # the nodes that have rejected the token since their last session
        self._welcomed = False
        self._hello, self._old_hello = (
            _message(_HELLO + wire.number(9, 1), json.dumps(one, separators=(",", ":")).encode())
            for one in (hello, _without_releases(hello)))
        if len(self._hello) > _HELLO_MAX:
            raise TooLarge(f"the type declarations take {len(self._hello)} bytes, and the limit is {_HELLO_MAX}")
        self._types = ", ".join(one["name"] for one in hello["types"])
        self._states = states
        self._ready = ready
        self._stay_until, self._leaving = 0.0, b""  # for the fields `stay` and `leaving`
        self._count = itertools.count()
        self._tasks: dict[Address | int, asyncio.Task[None]] = {}  # `_attend` by address, `_forward` by node
        self._named: dict[Address, int] = {}  # the cluster, as a node last told it
        self._listed: set[int] = set()  # the numbers of those nodes, also of the ones without a usable address
        self._open: set[int] = set()  # the numbers of the nodes with a session, negated if it is forwarded
        self._failure: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    @property
    def is_serving(self) -> bool:
        return bool(self._open)

    async def run(self) -> None:
        """Serves until it is cancelled, a node rejects the types, or all configured nodes reject the token."""
        SERVING.append(loop := asyncio.get_running_loop())
        try:
            self._spread()
            await self._failure
        finally:
            SERVING.remove(loop)
            await cancel(*self._tasks.values())

    async def drain(self, grace: float | None) -> None:
        """Waits while the nodes move this worker's busy entities to other workers."""
        self._leaving, deadline = wire.number(5, 1), monotonic() + (_DRAIN_SECONDS if grace is None else grace)
        while (left := min(self._stay_until, deadline) - monotonic()) > 0:
            await asyncio.sleep(left)

    def _spread(self) -> None:
        goals: list[Address | int] = [*self._seeds, *self._named, *self._listed - self._open]
        for goal in goals:
            if goal not in self._tasks and not self._failure.done():
                task = asyncio.create_task(self._forward(goal) if isinstance(goal, int) else self._attend(goal))
                task.add_done_callback(functools.partial(self._ended, goal))
                self._tasks[goal] = task

    def _ended(self, goal: Address | int, task: asyncio.Task[None]) -> None:
        del self._tasks[goal]
        if not task.cancelled() and (error := task.exception()) and not self._failure.done():
            self._failure.set_exception(error)
        self._spread()

    def _learn(self, nodes: list[bytes]) -> None:
        self._named, self._listed = {}, set()
        for node, url in (wire.parse(one, [0, b""]) for one in nodes):
            self._listed.add(node)
            try:
                self._named[self._credentials.follow(address(url.decode()))] = node
            except ValueError as error:
                if node not in self._open:
                    log.warning("node %d cannot be reached: %s", node, error)
        self._spread()

    async def _attend(self, to: Address) -> None:
        node, tries, said = 0, 0, ""
        while to in self._seeds or to in self._named:
            token = self._credentials.field
            try:
                if self._named.get(to, node) not in self._open:  # Else the node is served under another address.
                    with contextlib.closing(await Link.open(to, _SECONDS, self._credentials)) as link:
                        node, session, timers = await self._greet(link)
                        tries = tries if node in self._open else 0  # A load balancer may lead to a served node.
                        said, self._welcomed = "", True
                        self._shut.discard(to)
                        await self._serve(link, to, node, session, timers)
            except (OSError, Unauthenticated, Forbidden) as error:
                if isinstance(error, Error) and self._credentials.refresh().field == token:
                    self._shut_out(to, error)
                elif isinstance(error, Untrusted) and not self._welcomed:  # Later it may be about to be renewed.
                    self._shut_out(to, Unavailable(f"{to.url}: {error}"))
                if self._failure.done():
                    return
                if said != str(error):
                    said = str(error)
                    log.warning("%s: %s; retrying", to.url, said)
            is_forwarded = to in self._named and -self._named[to] in self._open
            await asyncio.sleep(_SECONDS if is_forwarded else pause(tries))
            tries += 1

    async def _forward(self, node: int) -> None:
        """Serves a node through the given addresses. A direct session with the node cancels this task."""
        said: set[Address] = set()
        for tries, to in enumerate(itertools.cycle(self._seeds), 4):
            await asyncio.sleep(pause(tries))
            if node not in self._listed:
                return
            try:
                with contextlib.closing(await Link.open(to, _SECONDS, self._credentials)) as link:
                    await link.converse(_call(_message(_FORWARD, wire.number(1, node))), _SECONDS)
                    await asyncio.sleep(_HEAD_START_SECONDS)
                    _, session, timers = await self._greet(link)
                    said.clear()
                    await self._serve(link, to, -node, session, timers)
            except (OSError, Unauthenticated, Forbidden) as error:
                if to not in said:
                    said.add(to)
                    log.warning("node %d through %s: %s; retrying", node, to.url, error)

    def _shut_out(self, to: Address, error: Error) -> None:
        self._shut.add(to)
        if self._shut.issuperset(self._seeds) and not self._failure.done():
            self._failure.set_exception(error)

    async def _greet(self, link: Link) -> tuple[int, bytes, bool]:
        hopeless = BadRequest.code, TooLarge.code
        try:
            answer = await link.converse(_call(self._hello, hopeless), _SECONDS)
        except BadRequest as error:
            if " has no such field" not in str(error):
                raise
            answer = await link.converse(_call(self._old_hello, hopeless), _SECONDS)
        welcome = json.loads(answer)
        return int(welcome.get("node", 0)), wire.number(1, int(welcome["session"])), welcome.get("timers", False)

    async def _serve(self, link: Link, to: Address, node: int, session: bytes, timers: bool) -> None:
        if node in self._open:
            await link.request(_message(_BYE, session), 1)
            return
        self._open.add(node)
        if node in self._tasks:
            self._tasks[node].cancel()
        log.info("serving %s at %s%s", self._types, to.url, f" for node {-node}" if node < 0 else "")
        self._ready()
        number = next(self._count)
        polls = [link.converse(self._poll(session, number, timers), _SECONDS) for _ in range(2)]
        try:
            await asyncio.gather(*polls)
        except asyncio.CancelledError:
            with contextlib.suppress(OSError):
                await link.request(_message(_BYE, session), 1)
            raise
        finally:
            await cancel(*polls)
            self._open.remove(node)
            self._states.end(number)
            self._spread()

    def _poll(self, session: bytes, number: int, timers: bool) -> Talk:
        work = session
        while True:
            batch, turns, forget, nodes, stay = _parse_turns((yield from _call(_message(_WORK, work))))
            if nodes:
                self._learn(nodes)
            results = self._states.take(number, turns, forget, timers)
            if stay:
                self._stay_until = monotonic() + _STAY_SECONDS
            head, at = session + wire.number(2, batch), 0
            while len(results) - at > _PIECE:
                piece = wire.blob(3, results[at:(at := at + _PIECE)])
                yield from _call(_message(_WORK, head + piece + wire.number(4, 1)))
            work = head + wire.blob(3, results[at:]) + self._leaving
