"""The client for threads: an AsyncClient whose loop runs in a thread of its own."""
from __future__ import annotations

import asyncio
import os
import threading
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping
from datetime import datetime
from typing import Any, TypeVar, overload

from . import _slips as slips
from ._aggregate import Aggregate, Command, Query
from ._client import AsyncClient, _seconds
from ._credentials import Address, Authority, Credentials
from ._feed import Interest, Source
from ._link import Nodes, addresses
from ._process import Process
from ._results import Page, Position, Positions, Rows, Sent, Stored
from ._sessions import SERVING

T = TypeVar("T")
A = TypeVar("A", bound=Aggregate)


class _Background(threading.Thread):
    def __init__(self, client: AsyncClient) -> None:
        super().__init__(name="troupe-client", daemon=True)
        self.client, self.pid, self.loop = client, os.getpid(), asyncio.new_event_loop()
        self.start()

    def run(self) -> None:
        self.loop.run_forever()
        self.loop.run_until_complete(self._finish())
        self.loop.close()

    async def _finish(self) -> None:
        await self.client.close()
        await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()}, return_exceptions=True)
        await self.loop.shutdown_asyncgens()

    def stop(self) -> None:
        if self.pid == os.getpid():
            self.loop.call_soon_threadsafe(self.loop.stop)


class Client:
    """Calls a cluster and blocks. Share one among all threads, whose calls then share messages; it survives a fork.

    `nodes` is one URL or several; default TROUPE_URL, else tcp://127.0.0.1:7470. It connects when needed, and
    repeats a call on the next node, with the same command id, for `timeout` seconds. Failures are `Error`s.
    `token` defaults to TROUPE_TOKEN or the file TROUPE_TOKEN_FILE. `ca`, default TROUPE_CA, is the authority of nodes
    at tls+tcp://: a PEM file, or its fingerprint.
    """

    def __init__(self, nodes: Nodes = None, *, timeout: float = 30, token: str | None = None,
                 ca: Authority = None) -> None:
        found = addresses(nodes)
        self._set_up(found, Credentials(found, token, ca), _seconds(timeout))

    @classmethod
    def _of(cls, nodes: list[Address], credentials: Credentials, timeout: float) -> Client:
        client = cls.__new__(cls)
        client._set_up(nodes, credentials, timeout)
        return client

    def _set_up(self, nodes: list[Address], credentials: Credentials, timeout: float) -> None:
        self._nodes, self._credentials, self._timeout = nodes, credentials, timeout
        self._locks: dict[int, threading.RLock] = {}  # by process: a fork may copy one that is held
        self._background: _Background | None = None
        self._closed = False

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes the connections. Calls that are under way fail."""
        with self._lock():
            self._closed = True
        if self._background:
            self._stop()
            self._background.join()

    def send(self, id: str, command: Command[T], *, command_id: str | bytes | None = None,
             expected: int | None = None, depends_on: Positions = "", settled: bool = False,
             timeout: float | None = None, traceparent: str | None = None) -> Sent[T]:
        """Sends a command to the entity `id`, and returns when its events are durable. Raises `Refused`.

        A `command_id` takes effect once, however often it is sent; with `settled` a refusal is final for it too.
        `expected` is the sequence number that the entity must be at (0: new), else `Conflict`. Projections apply
        what `depends_on` names before this command's events. A `traceparent` is kept with them, and goes on to
        the commands that they cause.
        """
        return self._wait(lambda client: client.send(id, command, command_id=command_id, expected=expected,
                                                     depends_on=depends_on, settled=settled, timeout=timeout,
                                                     traceparent=traceparent))

    def query(self, id: str, query: Query[T], *, stale: bool = False, after: Position | str = "",
              timeout: float | None = None, traceparent: str | None = None) -> T:
        """Asks the entity `id`. The reply includes every command that was answered before.

        With `stale` a node may answer from its own copy, once that has the entity's command at `after`.
        """
        return self._wait(lambda client: client.query(id, query, stale=stale, after=after, timeout=timeout,
                                                      traceparent=traceparent))

    @overload
    def state(self, type: type[A], id: str, *, at: int | datetime | None = None, stale: bool = False,
              after: Position | str = "", timeout: float | None = None) -> A:
        ...

    @overload
    def state(self, type: str, id: str, *, at: int | datetime | None = None, stale: bool = False,
              after: Position | str = "", timeout: float | None = None) -> dict[str, Any]:
        ...

    def state(self, type: Source, id: str, *, at: int | datetime | None = None, stale: bool = False,
              after: Position | str = "", timeout: float | None = None) -> Any:
        """An entity's state, now or `at` a sequence number or time. Its `context.seq` is the sequence number."""
        return self._wait(lambda client: client.state(type, id, at=at, stale=stale, after=after, timeout=timeout))

    def events(self, type: Source, id: str, *, from_seq: int = 1, follow: bool = False, stale: bool = False,
               after: Position | str = "") -> Iterator[Stored[Any]]:
        """An entity's events in order. With `follow` it waits for new ones, and goes on after any break."""
        pages = self._started().client._event_pages(type, id, from_seq, follow, stale, after)
        return self._flat(Interest([type]), pages)

    def feed(self, *types: Source, position: str = "", follow: bool = True, tag: str = "", id: str = "",
             part: int = 0, parts: int = 0, shards: Iterable[int] = ()) -> Iterator[Stored[Any]]:
        """Events of those types (none: of all) after `position`: "", "end", or the `resume` of an event.

        Order holds within an entity. With `follow` it waits for new ones, and goes on after any break.
        Readers that share the work take one `part` of `parts` each.
        """
        interest = Interest(types, tag)
        pages = self._started().client._feed_pages(interest, position, follow, id, part, parts, shards)
        return self._flat(interest, pages)

    def page(self, *types: Source, position: str = "", wait: float = 0, limit: int = 0, tag: str = "",
             id: str = "", part: int = 0, parts: int = 0, shards: Iterable[int] = ()) -> Page:
        """One page of `feed`, of about `limit` events. Without any it waits up to `wait` seconds (60 at most)."""
        return self._wait(lambda client: client.page(*types, position=position, wait=wait, limit=limit, tag=tag,
                                                     id=id, part=part, parts=parts, shards=shards))

    def view(self, name: str, query: str, parameters: Mapping[str, Any] | None = None, *,
             position: Positions = "", timeout: float | None = None) -> Rows:
        """Asks a view that a node keeps, once it has reached `position`."""
        return self._wait(lambda client: client.view(name, query, parameters, position=position, timeout=timeout))

    def wait_for(self, process: Process | str, position: Positions, *, timeout: float | None = None) -> None:
        """Returns when a process manager has finished with the events at `position`, such as `sent.position`."""
        self._wait(lambda client: client.wait_for(process, position, timeout=timeout))

    def types(self, type: Source = "") -> list[dict[str, Any]]:
        """The types that the cluster knows, or one of them with the fields of its messages."""
        return self._wait(lambda client: client.types(type))

    def status(self) -> dict[str, Any]:
        """The numbers of the node that answers, as `troupe status` shows them."""
        return self._wait(AsyncClient.status)

    def _lock(self) -> threading.RLock:
        return self._locks.setdefault(os.getpid(), threading.RLock())

    def _started(self) -> _Background:
        with self._lock():
            if self._closed:
                raise RuntimeError("the client is closed")
            if self._background is None or self._background.pid != os.getpid():
                self._background = _Background(AsyncClient._of(self._nodes, self._credentials, self._timeout))
                self._stop: Callable[[], object] = weakref.finalize(self, self._background.stop)
            return self._background

    def _wait(self, call: Callable[[AsyncClient], Awaitable[T]]) -> T:
        async def run(client: AsyncClient) -> T:
            return await call(client)

        if asyncio._get_running_loop() in SERVING:
            slips.report("the blocking Client is called in the event loop of a worker, which cannot answer until the "
                         "call returns: use AsyncClient there, or asyncio.to_thread")
        with self._lock():
            background = self._started()
            future = asyncio.run_coroutine_threadsafe(run(background.client), background.loop)
        try:
            return future.result()
        finally:
            future.cancel()  # after KeyboardInterrupt

    def _flat(self, interest: Interest, pages: AsyncIterator[Page]) -> Iterator[Stored[Any]]:
        while True:
            try:
                page = self._wait(lambda _: pages.__anext__())
            except StopAsyncIteration:
                return
            yield from map(interest.decode, page.events)
