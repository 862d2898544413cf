"""The blocking `Client`, which wraps an `AsyncClient` whose event loop runs in a background thread."""
import asyncio
import os
import threading
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping
from datetime import datetime
from typing import Any, Literal, overload

from . import _slips as slips
from ._aggregate import Aggregate, Command, Id, Query
from ._background import Background, start_background
from ._client import AsyncClient, _seconds, timed
from ._credentials import Address, Authority, Credentials
from ._feed import Interest, Source
from ._link import Nodes, addresses
from ._process import Process
from ._results import Entity, EntityPage, Page, Position, Positions, Rows, Sent, Stored
from ._run_handle import RunStatus, Trigger
from ._run_loop import RunLoop
from ._schedules import Schedule
from ._sessions import SERVING
from ._together import Part


class Client:
    """A blocking client for a Troupe cluster. It is thread-safe and can be used after a fork.

    Share one client among all threads, so that their calls are batched. The client connects on demand. It retries a
    failed call on the next node, with the same command id. A call that does not succeed raises a subclass of `Error`.

    - `nodes`: one or more URLs (default: TROUPE_URL, else tcp://127.0.0.1:7470).
    - `timeout`: how many seconds a call may take, including retries.
    - `token`: the auth token (default: TROUPE_TOKEN, else the content of the file that TROUPE_TOKEN_FILE names).
    - `ca`: the CA certificate of tls+tcp:// nodes, as a PEM file or a fingerprint (default: TROUPE_CA).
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
        self._background: Background | None = None
        self._closed = False

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes the connections. Calls that are still in flight fail."""
        with self._lock():
            self._closed = True
        if self._background:
            self._stop()
            self._background.join()

    def send[T](self, id: Id, command: Command[T], *, command_id: Id | bytes | None = None,
                expected: int | None = None, depends_on: Positions = "", settled: bool = False,
                timeout: float | None = None, traceparent: str | None = None,
                metadata: Mapping[str, str] | None = None) -> Sent[T]:
        """Sends a command to the entity `id`, and returns once its events are durable.

        Raises `Refused` if the aggregate refuses the command.

        - `command_id`: an idempotency key. A command takes effect only once, however often it is sent with this id.
        - `settled`: if true, a refusal is remembered too, so a retry with the same `command_id` is refused again.
        - `expected`: for optimistic concurrency, the sequence number that the entity must have (0 for a new entity).
          Raises `Conflict` if the entity has another.
        - `depends_on`: the positions of events that projections must apply before this command's events.
        - `traceparent`: a W3C traceparent, which is stored with the events and passed to the commands they cause
          (default: that of the current OpenTelemetry span).
        - `metadata`: your own texts by key, such as the acting user. The events keep it, and so do the commands that
          they cause.
        """
        return self._wait(lambda client: client.send(id, command, command_id=command_id, expected=expected,
                                                     depends_on=depends_on, settled=settled, timeout=timeout,
                                                     traceparent=traceparent, metadata=metadata))

    def together(self, *parts: Part, command_id: Id | bytes | None = None, depends_on: Positions = "",
                 settled: bool = False, timeout: float | None = None, traceparent: str | None = None,
                 metadata: Mapping[str, str] | None = None) -> list[Sent[Any]]:
        """Sends up to 8 commands to different entities as one transaction: all take effect, or none.

            together(("math", Course.admit("ann")), ("ann", Student.join("math")))

        A part is (id, command), or (id, command, expected) with the sequence number that the entity must have. Returns
        a `Sent` for each part, in the same order. If a part fails, the call raises what `send` would raise for it, and
        the error's `failed_part` and `failed_entity` name the part. The options are those of `send`, for all parts.
        """
        return self._wait(lambda client: client.together(*parts, command_id=command_id, depends_on=depends_on,
                                                         settled=settled, timeout=timeout, traceparent=traceparent,
                                                         metadata=metadata))

    def query[T](self, id: Id, query: Query[T], *, stale: bool = False, after: Position | str = "",
                 timeout: float | None = None, traceparent: str | None = None) -> T:
        """Sends a query to the entity `id` and returns the reply, which reflects every command acknowledged so far.

        With `stale`, a node may answer from its own replica, which can lag. To read your own write, pass the position
        of a command to this entity as `after`: the node then waits until its replica has that command.
        """
        return self._wait(lambda client: client.query(id, query, stale=stale, after=after, timeout=timeout,
                                                      traceparent=traceparent))

    @overload
    def state[A: Aggregate](self, type: type[A], id: Id, *, at: int | datetime | None = None, stale: bool = False,
                            after: Position | str = "", timeout: float | None = None) -> A:
        ...

    @overload
    def state(self, type: str, id: Id, *, at: int | datetime | None = None, stale: bool = False,
              after: Position | str = "", timeout: float | None = None) -> dict[str, Any]:
        ...

    def state(self, type: Source, id: Id, *, at: int | datetime | None = None, stale: bool = False,
              after: Position | str = "", timeout: float | None = None) -> Any:
        """Returns an entity's current state, or its past state `at` a sequence number or a time.

        If `type` is a class, the result is an instance whose `context.seq` is the sequence number. If `type` is a name,
        the result is a dict. `stale` and `after` work as in `query`.
        """
        return self._wait(lambda client: client.state(type, id, at=at, stale=stale, after=after, timeout=timeout))

    def events(self, type: Source, id: Id, *, from_seq: int | None = None, follow: bool = False, stale: bool = False,
               after: Position | str = "", timeout: float | None = None,
               backwards: bool = False) -> Iterator[Stored[Any]]:
        """Iterates over an entity's events in order, starting at the sequence number `from_seq` (default: 1).

        With `backwards`, it goes from newer events to older ones, and starts at the newest by default.
        With `follow`, the iterator waits for new events and resumes after any outage. `stale` and `after` work as in
        `query`, but `stale` cannot be combined with `follow`. The iterator raises `Timeout` if it has waited `timeout`
        seconds for the next event.
        """
        pages = self._started().client._event_pages(type, id, from_seq, follow, stale, after, backwards)
        return self._flat(Interest([type]), timed(pages, timeout))

    def feed(self, *types: Source, position: str = "", follow: bool = True, tag: str = "", id: Id = "",
             part: int = 0, parts: int = 0, shards: Iterable[int] = (), deletions: bool = False,
             timeout: float | None = None) -> Iterator[Stored[Any]]:
        """Iterates over the events of all entities of the given types, or of all types if none is given.

        The feed starts at `position`: "" for the beginning, "end" for new events only, or the `resume` value of an
        earlier event. That repeats the event's whole page, unless it was the last of the page: skip an event whose
        `seq` you have handled. Each entity's events arrive in order. With `follow`, it waits for new events and
        resumes after any outage. `tag`, `id` and `shards` filter the events. To split a feed among several readers,
        give them all the same `parts` and each a different `part`, counted from 0. The iterator raises `Timeout` if
        it has waited `timeout` seconds for the next event. With `deletions`, it also yields an event with the `name`
        "$Deleted" and the `data` None for each deleted entity, whatever `tag` is.
        """
        interest = Interest(types, tag, deletions=deletions)
        pages = self._started().client._feed_pages(interest, position, follow, id, part, parts, shards)
        return self._flat(interest, timed(pages, timeout))

    def page(self, *types: Source, position: str = "", wait: float = 0, limit: int = 0, tag: str = "",
             id: Id = "", part: int = 0, parts: int = 0, shards: Iterable[int] = (),
             deletions: bool = False) -> Page:
        """Returns one page of about `limit` events of the feed. See `feed` for the other arguments.

        If there are no events yet, the call waits up to `wait` seconds (at most 60) for some.
        """
        return self._wait(lambda client: client.page(*types, position=position, wait=wait, limit=limit, tag=tag,
                                                     id=id, part=part, parts=parts, shards=shards, deletions=deletions))

    def entities(self, type: Source, *, prefix: str = "", after: Id | None = None) -> Iterator[Entity]:
        """Iterates over the entities of a type that have events, in the byte order of their ids as text.

        Only ids that start with `prefix`, and that come after the id `after`, are listed.
        """
        while True:
            page = self.entity_page(type, prefix=prefix, after=after, limit=1000)
            yield from page.entities
            if (after := page.next) is None:
                return

    def entity_page(self, type: Source, *, prefix: str = "", after: Id | None = None, limit: int = 100,
                    timeout: float | None = None) -> EntityPage:
        """Returns one page of `entities`, with at most `limit` (1 to 1,000) entries."""
        return self._wait(lambda client: client.entity_page(type, prefix=prefix, after=after, limit=limit,
                                                            timeout=timeout))

    def view(self, name: str, query: str, parameters: Mapping[str, Any] | None = None, *,
             position: Positions = "", timeout: float | None = None) -> Rows:
        """Runs the named `query` of the node-hosted view `name`, after waiting for the view to reach `position`."""
        return self._wait(lambda client: client.view(name, query, parameters, position=position, timeout=timeout))

    def wait_for(self, process: Process | str, position: Positions, *, timeout: float | None = None) -> None:
        """Waits until a process manager has finished handling the events at `position`, such as `sent.position`.

        A run counts as finished once it waits only for sleeps and events; `run_of` waits for its end.
        Raises `Timeout`, whose message says what is still pending, if that takes more than `timeout` seconds.
        """
        self._wait(lambda client: client.wait_for(process, position, timeout=timeout))

    def run_of(self, process: Process | str, trigger: Trigger) -> RunHandle:
        """Returns the handle of a process manager's run for `trigger`: a `Sent`, an event, or its position."""
        return RunHandle(self, process, trigger)

    def add_schedule(self, name: str, rule: str, id: Id, command: Command[Any], *,
                     missed: Literal["once", "skip"] = "once",
                     metadata: Mapping[str, str] | None = None) -> Schedule:
        """Adds a schedule that sends `command` to the entity `id` by `rule`, such as "daily 02:30 Europe/Berlin".

        A schedule with the same name is replaced and keeps its progress, so a program can add its schedules at every
        start. `missed` says whether the runs that an outage prevented are made up for once, or skipped. Each run's
        command has the given `metadata`.
        """
        return self._wait(lambda client: client.add_schedule(name, rule, id, command, missed=missed, metadata=metadata))

    def remove_schedule(self, name: str) -> None:
        """Removes a schedule. Raises `NotFound` if there is none with that name."""
        self._wait(lambda client: client.remove_schedule(name))

    def pause_schedule(self, name: str) -> Schedule:
        """Keeps a schedule from firing until it is resumed."""
        return self._wait(lambda client: client.pause_schedule(name))

    def resume_schedule(self, name: str) -> Schedule:
        """Lets a paused schedule continue with its next time."""
        return self._wait(lambda client: client.resume_schedule(name))

    def run_schedule(self, name: str) -> Schedule:
        """Makes a schedule fire now, even if it is paused. Does not wait for the command's result."""
        return self._wait(lambda client: client.run_schedule(name))

    def schedules(self) -> list[Schedule]:
        """Lists all schedules by name."""
        return self._wait(AsyncClient.schedules)

    def types(self, type: Source = "") -> list[dict[str, Any]]:
        """Lists the aggregate types that the cluster knows. Given a `type`, describes it with its message fields."""
        return self._wait(lambda client: client.types(type))

    def status(self) -> dict[str, Any]:
        """Returns the status and counters of the node that answers, as `troupe status` shows them."""
        return self._wait(AsyncClient.status)

    def _lock(self) -> threading.RLock:
        return self._locks.setdefault(os.getpid(), threading.RLock())

    def _started(self) -> Background:
        with self._lock():
            if self._closed:
                raise RuntimeError("the client is closed")
            if self._background is None or self._background.pid != os.getpid():
                self._background = start_background(AsyncClient._of(self._nodes, self._credentials, self._timeout))
                self._stop: Callable[[], object] = weakref.finalize(self, self._background.stop)
            return self._background

    def _wait[T](self, call: Callable[[AsyncClient], Awaitable[T]]) -> T:
        async def run(client: AsyncClient) -> T:
            return await call(client)

        loop = asyncio._get_running_loop()
        if isinstance(loop, RunLoop):
            loop.reject("a Client")
        if loop in SERVING:
            slips.report("the blocking Client is called in the event loop of a worker, which cannot answer until the "
                         "call returns: use AsyncClient there, or asyncio.to_thread")
        with self._lock():
            background = self._started()
            wait = background.submit(run(background.client))
        return wait()

    def _flat(self, interest: Interest, pages: AsyncIterator[Page]) -> Iterator[Stored[Any]]:
        while True:
            try:
                page = self._wait(lambda _: pages.__anext__())
            except StopAsyncIteration:
                return
            yield from map(interest.decode, page.events)


class RunHandle:
    """The run of a process manager for a command's event. `Client.run_of` returns it."""

    def __init__(self, client: Client, process: Process | str, trigger: Trigger) -> None:
        self._client, self._process, self._trigger = client, process, trigger
        self.position = client._started().client.run_of(process, trigger).position
        """The position of the run's event. Store its text to get the handle again later."""

    def result(self, timeout: float | None = None) -> Any:
        """Waits until the run has ended, and returns the function's result.

        Raises `RunFailed` or `RunCancelled` if it has ended so, `Timeout` after `timeout` seconds (default: that of the
        client), and `NotFound` if the run is so old that its result may have expired.
        """
        return self._client._wait(lambda client: client.run_of(self._process, self._trigger).result(timeout))

    def status(self) -> RunStatus:
        """Returns the run's state and operations. Of several runs for one command, it takes the first unfinished."""
        return self._client._wait(lambda client: client.run_of(self._process, self._trigger).status())

    def cancel(self) -> None:
        """Raises `RunCancelled` in the runs of the command's events, unless they have ended. It does not wait."""
        self._client._wait(lambda client: client.run_of(self._process, self._trigger).cancel())
