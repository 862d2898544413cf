"""`AsyncClient`, the asyncio client for commands, queries, event reads and views."""
import asyncio
import builtins
import json
import logging
import math
import os
from collections.abc import AsyncIterator, Iterable, Mapping
from datetime import datetime, timezone
from typing import TYPE_CHECKING, Any, Literal, overload

from . import _metadata
from . import _refusals as refusals
from . import _schedules as schedules
from . import _slips as slips
from . import _tracing as tracing
from . import _wire as wire
from ._aggregate import Aggregate, Command, Context, Id, Query, checked_id, epoch_ms
from ._calls import Calls
from ._credentials import Address, Authority, Credentials
from ._errors import BY_CODE, BadRequest, Busy, Error, Refused, Timeout, Unavailable, Unknown
from ._feed import Interest, Source, name_of, only_shards, read_page
from ._link import Nodes, addresses
from ._model import model_of
from ._results import Entity, EntityPage, Page, Position, Positions, Rows, Sent, Stored, offsets_of, text_of
from ._scalars import dumps, loads
from ._schedules import Schedule
from ._together import TOGETHER, Part, Transaction

if TYPE_CHECKING:
    from ._process import Process
    from ._run_handle import AsyncRunHandle, Trigger

log = logging.getLogger("troupe")
_POLL = 20
_NEWEST = (1 << 63) - 1  # the sequence number at which a backward read begins
_BACKWARD_PAGE = 200  # events; its caller usually wants only a few


def reply_to(message: Command[Any] | Query[Any] | None, payload: bytes) -> Any:
    if not payload:
        return None
    codec = message._handler.reply if message and message._handler else None
    return codec.decode(payload) if codec else json.loads(payload)


def refusal_of(message: Command[Any] | Query[Any] | None, text: str, payload: bytes) -> Refused:
    refusal = refusals.parse(text, message._handler.function if message and message._handler else None)
    vars(refusal)["reply"] = reply_to(message, payload)
    return refusal


def _error_of(answer: wire.Answer, message: Command[Any] | Query[Any] | None, id: bytes) -> Error:
    why = answer.why or f"error code {answer.code} at sequence number {answer.seq}"
    error = (refusal_of(message, why, answer.payload) if answer.code == Refused.code
             else BY_CODE.get(answer.code, Error)(why))
    vars(error).update(seq=answer.seq, command_id=id)
    return error


def _checked(answer: wire.Answer, message: Command[Any] | Query[Any] | None = None, id: bytes = b"") -> wire.Answer:
    if answer.code:
        raise _error_of(answer, message, id)
    return answer


def _type_first(type: Source, id: object) -> None:
    if isinstance(id, builtins.type):
        raise TypeError(f"the type comes first, then the entity's id: write ({id.__name__}, {type!r:.80})")


def _warn_if_stale(page: Page) -> None:
    if page.stale:
        log.warning("the end of the feed may be out of date, because the node cannot reach the leader of every"
                    " shard; see troupe cluster status")


def _call(type: str, id: Id = "", name: str = "", payload: bytes = b"") -> bytes:
    return wire.text(2, type) + wire.text(3, checked_id(id)) + wire.text(4, name) + wire.blob(5, payload)


def _entity(type: str, id: Id, stale: bool = False) -> bytes:
    """The persistence id by which a call is routed. A stale read is for the node in use."""
    return b"" if stale else f"{type}|{checked_id(id)}".encode()


def _traced(traceparent: str | None) -> bytes:
    """Returns the traceparent field. It is left out if it is long or not ASCII, which could fail the whole batch."""
    if traceparent is None:
        traceparent = tracing.current_traceparent()
    return wire.text(19, traceparent) if traceparent and traceparent.isascii() and len(traceparent) <= 512 else b""


def _with_metadata(metadata: Mapping[str, str] | None) -> bytes:
    return b"" if metadata is None else wire.text(22, _metadata.encode(metadata).decode())


def _sending(command_id: Id | bytes | None, depends_on: Positions, settled: bool, traceparent: str | None,
             metadata: Mapping[str, str] | None) -> tuple[bytes, bytes]:
    """Returns the command id, which is random unless it is given, and the other options as fields of a Call."""
    if command_id is not None and not isinstance(command_id, (bytes, bytearray)):
        command_id = checked_id(command_id, "command_id").encode()
    if command_id is not None and not command_id:
        raise ValueError("command_id: expected 1 to 64 bytes, found none")
    return command_id or os.urandom(16), (wire.text(13, text_of(depends_on)) + wire.number(15, settled)
                                          + wire.number(17, command_id is None) + _traced(traceparent)
                                          + _with_metadata(metadata))


def _expecting(expected: int | None) -> bytes:
    return b"" if expected is None else wire.number(7, expected + 1)


def _sent[T](command: Command[T], answer: wire.Answer, command_id: bytes) -> Sent[T]:
    return Sent(reply_to(command, answer.payload), answer.seq, answer.events, Position(answer.shard, answer.offset),
                command_id, bool(answer.repeated))


def sent_together(transaction: Transaction, answer: wire.Answer, command_id: bytes) -> list[Sent[Any]]:
    answers = transaction.answers(answer)
    if answer.code and answers:
        index, own = answers[0].call_id, answer._replace(payload=answers[0].payload)
        raise transaction.blame(_error_of(own, transaction.parts[index].command, command_id), index)
    _checked(answer, None, command_id)
    return [_sent(part.command, one, command_id) for part, one in zip(transaction.parts, answers)]


def _reading(stale: bool, after: Position | str) -> bytes:
    offsets = offsets_of(after)
    if len(offsets) > 1:
        raise ValueError(f"after: expected the position of one command, found {after!r:.80}")
    return wire.number(11, stale) + wire.number(12, sum(offsets.values()))


def _narrowed(id: Id | None, part: int, parts: int, shards: Iterable[int]) -> bytes:
    """Returns a feed's filter fields, and reports arguments that would silently select all events."""
    if id is None:
        slips.report("a feed was asked for with id=None, which gives the events of all entities: leave id out if that "
                     "is meant")
    entity = "" if id is None else checked_id(id, "the id of one entity")
    if part and not parts:
        raise ValueError(f"part={part} needs parts, the number of readers that share the feed")
    return wire.text(7, entity) + wire.number(8, part) + wire.number(9, parts) + only_shards(shards)


def _seconds(timeout: float) -> float:
    if not 0 < timeout < math.inf:
        raise ValueError(f"timeout: expected seconds above 0, found {timeout}")
    return timeout


class AsyncClient:
    """An asyncio client for a Troupe cluster. Concurrent calls are batched.

    The client connects on demand. It retries a failed call on the next node, with the same command id. A call that does
    not succeed raises a subclass of `Error`.

    - `nodes`: one or more URLs (default: TROUPE_URL, else tcp://127.0.0.1:7470).
    - `timeout`: how many seconds a call may take, including retries.
    - `token`: the auth token (default: TROUPE_TOKEN, else the content of the file that TROUPE_TOKEN_FILE names).
    - `ca`: the CA certificate of tls+tcp:// nodes, as a PEM file or a fingerprint (default: TROUPE_CA).
    """

    def __init__(self, nodes: Nodes = None, *, timeout: float = 30, token: str | None = None,
                 ca: Authority = None) -> None:
        found = addresses(nodes)
        self._calls = Calls(found, Credentials(found, token, ca))
        self._timeout = _seconds(timeout)

    @classmethod
    def _of(cls, nodes: list[Address], credentials: Credentials, timeout: float) -> AsyncClient:
        client = cls.__new__(cls)
        client._calls, client._timeout = Calls(nodes, credentials), timeout
        return client

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Closes the connections. Calls that are still in flight fail."""
        await self._calls.close()

    async def send[T](self, id: Id, command: Command[T], *, command_id: Id | bytes | None = None,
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
        used_id, options = _sending(command_id, depends_on, settled, traceparent, metadata)
        if expected is not None and expected < 0:
            raise ValueError(f"`expected` must be a sequence number of 0 or more, found {expected}")
        return await self._send(id, command, used_id, _expecting(expected) + options, timeout)

    async def together(self, *parts: Part, command_id: Id | bytes | None = None, depends_on: Positions = "",
                       settled: bool = False, timeout: float | None = None, traceparent: str | None = None,
                       metadata: Mapping[str, str] | None = None) -> list[Sent[Any]]:
        """Sends up to 8 commands to different entities as one transaction: all take effect, or none.

            together(("math", Course.admit("ann")), ("ann", Student.join("math")))

        A part is (id, command), or (id, command, expected) with the sequence number that the entity must have. Returns
        a `Sent` for each part, in the same order. If a part fails, the call raises what `send` would raise for it, and
        the error's `failed_part` and `failed_entity` name the part. The options are those of `send`, for all parts.
        """
        used_id, options = _sending(command_id, depends_on, settled, traceparent, metadata)
        transaction = Transaction(parts)
        id, command, expected = transaction.first
        if len(parts) == 1:
            return await transaction.alone(self._send(id, command, used_id, _expecting(expected) + options, timeout))
        body = _call(command.type, id, TOGETHER, transaction.payload) + wire.blob(6, used_id) + options
        answer = await self._calls.call(wire.COMMAND, body, self._timeout_of(timeout), json=False,
                                        entity=_entity(command.type, id))
        return sent_together(transaction, answer, used_id)

    async def query[T](self, id: Id, query: Query[T], *, stale: bool = False, after: Position | str = "",
                       timeout: float | None = None, traceparent: str | None = None) -> T:
        """Sends a query to the entity `id` and returns the reply, which reflects every command acknowledged so far.

        With `stale`, a node may answer from its own replica, which can lag. To read your own write, pass the position
        of a command to this entity as `after`: the node then waits until its replica has that command.
        """
        if not isinstance(query, Query):
            raise TypeError(f"expected a query such as Account.balance(), found {query!r:.80}")
        body = _call(query.type, id, query.name, query.payload) + _reading(stale, after) + _traced(traceparent)
        answer = await self._ask(wire.QUERY, body, timeout, bool(after), _entity(query.type, id, stale))
        reply: T = reply_to(query, _checked(answer, query).payload)
        return reply

    @overload
    async def state[A: Aggregate](self, type: type[A], id: Id, *, at: int | datetime | None = None, stale: bool = False,
                                  after: Position | str = "", timeout: float | None = None) -> A:
        ...

    @overload
    async def state(self, type: str, id: Id, *, at: int | datetime | None = None, stale: bool = False,
                    after: Position | str = "", timeout: float | None = None) -> dict[str, Any]:
        ...

    async def state(self, type: Source, id: Id, *, at: int | datetime | None = None, stale: bool = False,
                    after: Position | str = "", timeout: float | None = None) -> Any:
        """Returns an entity's current state, or its past state `at` a sequence number or a time.

        If `type` is a class, the result is an instance whose `context.seq` is the sequence number. If `type` is a name,
        the result is a dict. `stale` and `after` work as in `query`.
        """
        _type_first(type, id)
        if isinstance(at, datetime) and at.utcoffset() is not None:
            moment = wire.number(2, max(1, epoch_ms(at)))
        elif at is None or isinstance(at, int) and at > 0:
            moment = wire.number(1, at or 0)
        else:
            raise ValueError(f"at: expected a positive sequence number, or a datetime with a time zone; found {at}")
        body = _call(name_of(type), id, "", moment) + _reading(stale, after)
        answer = _checked(await self._ask(wire.STATE, body, timeout, bool(after), _entity(name_of(type), id, stale)))
        if isinstance(type, str):
            return json.loads(answer.payload)["state"]
        state = model_of(type).shown_state.read(loads(answer.payload)["state"])
        state.context = Context(checked_id(id), answer.seq)
        state.context.time_ms = epoch_ms(at if isinstance(at, datetime) else datetime.now(timezone.utc))
        return state

    def events(self, type: Source, id: Id, *, from_seq: int | None = None, follow: bool = False, stale: bool = False,
               after: Position | str = "", timeout: float | None = None,
               backwards: bool = False) -> AsyncIterator[Stored[Any]]:
        """Iterates over an entity's events in order, starting at the sequence number `from_seq` (default: 1).

        With `backwards`, it goes from newer events to older ones, and starts at the newest by default.
        With `follow`, the iterator waits for new events and resumes after any outage. `stale` and `after` work as in
        `query`, but `stale` cannot be combined with `follow`. The iterator raises `Timeout` if it has waited `timeout`
        seconds for the next event.
        """
        pages = self._event_pages(type, id, from_seq, follow, stale, after, backwards)
        return _flat(Interest([type]), timed(pages, timeout))

    def feed(self, *types: Source, position: str = "", follow: bool = True, tag: str = "", id: Id = "",
             part: int = 0, parts: int = 0, shards: Iterable[int] = (), deletions: bool = False,
             timeout: float | None = None) -> AsyncIterator[Stored[Any]]:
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
        return _flat(interest, timed(self._feed_pages(interest, position, follow, id, part, parts, shards), timeout))

    async def page(self, *types: Source, position: str = "", wait: float = 0, limit: int = 0, tag: str = "",
                   id: Id = "", part: int = 0, parts: int = 0, shards: Iterable[int] = (),
                   deletions: bool = False) -> Page:
        """Returns one page of about `limit` events of the feed. See `feed` for the other arguments.

        If there are no events yet, the call waits up to `wait` seconds (at most 60) for some.
        """
        if not 0 <= wait <= 60:
            raise ValueError(f"wait: expected 0 to 60 seconds, found {wait}")
        interest = Interest(types, tag, deletions=deletions)
        filter = interest.filter + wire.number(4, limit) + _narrowed(id, part, parts, shards)
        page = await self._page(filter, position, wait, insist=False)
        return Page(list(map(interest.decode, page.events)), page.position, page.more, page.stale)

    async def entities(self, type: Source, *, prefix: str = "", after: Id | None = None) -> AsyncIterator[Entity]:
        """Iterates over the entities of a type that have events, in the byte order of their ids as text.

        Only ids that start with `prefix`, and that come after the id `after`, are listed.
        """
        while True:
            page = await self.entity_page(type, prefix=prefix, after=after, limit=1000)
            for entity in page.entities:
                yield entity
            if (after := page.next) is None:
                return

    async def entity_page(self, type: Source, *, prefix: str = "", after: Id | None = None, limit: int = 100,
                          timeout: float | None = None) -> EntityPage:
        """Returns one page of `entities`, with at most `limit` (1 to 1,000) entries."""
        if not isinstance(prefix, str):
            raise TypeError(f"prefix: expected text, found {prefix!r:.80}")
        if builtins.type(limit) is not int or not 1 <= limit <= 1000:
            raise ValueError(f"limit: expected 1 to 1000, found {limit!r:.80}")
        ask = {"prefix": prefix, "after": "" if after is None else checked_id(after, "after"), "limit": limit}
        body = _call(name_of(type), payload=dumps({key: value for key, value in ask.items() if value}).encode())
        page = json.loads(_checked(await self._ask(wire.ENTITIES, body, timeout, True)).payload)
        return EntityPage([Entity(one["id"], int(one["seq"])) for one in page["entities"]], page.get("next"))

    async def view(self, name: str, query: str, parameters: Mapping[str, Any] | None = None, *,
                   position: Positions = "", timeout: float | None = None) -> Rows:
        """Runs the named `query` of the node-hosted view `name`, after waiting for the view to reach `position`."""
        body = _call(name, "", query, dumps(dict(parameters or {})).encode()) + wire.text(14, text_of(position))
        found = json.loads(_checked(await self._ask(wire.VIEW, body, timeout, True)).payload)
        return Rows(found["rows"], found.get("position", ""))

    async def wait_for(self, process: Process | str, position: Positions, *, timeout: float | None = None) -> None:
        """Waits until a process manager has finished handling the events at `position`, such as `sent.position`.

        A run counts as finished once it waits only for sleeps and events; `run_of` waits for its end.
        Raises `Timeout`, whose message says what is still pending, if that takes more than `timeout` seconds.
        """
        name, now = process if isinstance(process, str) else process.name, asyncio.get_running_loop().time
        deadline = now() + self._timeout_of(timeout)
        text = str(position) if isinstance(position, (Position, str)) else ",".join(map(str, position))
        # One by one: a later event of a shard may be finished before an earlier one.
        for place in filter(None, map(text_of, text.split(","))):
            while True:
                wait = min(max(deadline - now(), .001), _POLL)
                body = _call("$consumers", name, "Wait", wire.text(1, place) + wire.number(2, math.ceil(wait * 1000)))
                answer = await self._calls.call(wire.QUERY, body, .5, wait=wait, json=False)
                if answer.code != Timeout.code or now() >= deadline:
                    break
            _checked(answer)

    def run_of(self, process: Process | str, trigger: Trigger) -> AsyncRunHandle:
        """Returns the handle of a process manager's run for `trigger`: a `Sent`, an event, or its position."""
        from ._run_handle import AsyncRunHandle
        return AsyncRunHandle(self, process, trigger)

    async def add_schedule(self, name: str, rule: str, id: Id, command: Command[Any], *,
                           missed: Literal["once", "skip"] = "once",
                           metadata: Mapping[str, str] | None = None) -> Schedule:
        """Adds a schedule that sends `command` to the entity `id` by `rule`, such as "daily 02:30 Europe/Berlin".

        A schedule with the same name is replaced and keeps its progress, so a program can add its schedules at every
        start. `missed` says whether the runs that an outage prevented are made up for once, or skipped. Each run's
        command has the given `metadata`.
        """
        added = await self._schedule("Add", schedules.definition(name, rule, id, command, missed), metadata)
        for warning in added.warnings:
            log.warning("schedule %s: %s", name, warning)
        return added

    async def remove_schedule(self, name: str) -> None:
        """Removes a schedule. Raises `NotFound` if there is none with that name."""
        await self._ask_timers(wire.COMMAND, "Remove", schedules.named(name))

    async def pause_schedule(self, name: str) -> Schedule:
        """Keeps a schedule from firing until it is resumed."""
        return await self._schedule("Pause", schedules.named(name))

    async def resume_schedule(self, name: str) -> Schedule:
        """Lets a paused schedule continue with its next time."""
        return await self._schedule("Resume", schedules.named(name))

    async def run_schedule(self, name: str) -> Schedule:
        """Makes a schedule fire now, even if it is paused. Does not wait for the command's result."""
        return await self._schedule("Run", schedules.named(name))

    async def schedules(self) -> list[Schedule]:
        """Lists all schedules by name."""
        found, after = await self._ask_timers(wire.QUERY, "Schedules", {})
        while after:
            more, after = await self._ask_timers(wire.QUERY, "Schedules", {"after": after})
            found += more
        return found

    async def types(self, type: Source = "") -> list[dict[str, Any]]:
        """Lists the aggregate types that the cluster knows. Given a `type`, describes it with its message fields."""
        return list(json.loads(_checked(await self._ask(wire.TYPES, _call(name_of(type)))).payload)["types"])

    async def status(self) -> dict[str, Any]:
        """Returns the status and counters of the node that answers, as `troupe status` shows them."""
        return dict(json.loads(_checked(await self._ask(wire.STATUS, b"")).payload))

    def _timeout_of(self, timeout: float | None) -> float:
        return self._timeout if timeout is None else _seconds(timeout)

    async def _ask(self, kind: int, body: bytes, timeout: float | None = None, apart: bool = False,
                   entity: bytes = b"") -> wire.Answer:
        seconds = self._timeout_of(timeout)
        return await self._calls.call(kind, body, seconds, apart=apart, entity=b"" if apart else entity)

    async def _ask_timers(self, kind: int, name: str, ask: dict[str, Any],
                          metadata: Mapping[str, str] | None = None) -> tuple[list[Schedule], str]:
        body = _call("$timers", "all", name, dumps(ask).encode()) + _with_metadata(metadata)
        body += wire.blob(6, os.urandom(16)) if kind == wire.COMMAND else b""
        return schedules.read_listing(_checked(await self._ask(kind, body)).payload)

    async def _schedule(self, verb: str, ask: dict[str, Any], metadata: Mapping[str, str] | None = None) -> Schedule:
        return (await self._ask_timers(wire.COMMAND, verb, ask, metadata))[0][0]

    async def _send[T](self, id: Id, command: Command[T], command_id: bytes, options: bytes,
                       timeout: float | None = None) -> Sent[T]:
        if not isinstance(command, Command):
            raise TypeError(f"expected a command such as Order.pay(500), found {command!r:.80}")
        body = _call(command.type, id, command.name, command.payload) + wire.blob(6, command_id) + options
        answer = await self._ask(wire.COMMAND, body, timeout, entity=_entity(command.type, id))
        return _sent(command, _checked(answer, command, command_id), command_id)

    async def _read(self, kind: int, body: bytes, wait: float, insist: bool) -> Page:
        while True:
            answer = await self._calls.call(kind, body, self._timeout, apart=True, wait=wait)
            try:
                return read_page(_checked(answer).payload)
            except (Busy, Unavailable, Unknown) as error:
                if not insist or answer.lasting or self._calls.closed:
                    raise
                log.warning("cannot read events: %s; retrying", error)
                await asyncio.sleep(.1)

    async def _page(self, filter: bytes, position: str, wait: float, insist: bool = True) -> Page:
        position = position.strip()
        if position == "end" and wait:  # A repeat of a long poll from "end" would miss what came in between.
            end = await self._page(filter, position, 0, insist)
            _warn_if_stale(end)
            position = end.position
        request = wire.text(1, position) + filter + wire.number(5, int(wait * 1000)) + wire.number(12, 1)
        page = await self._read(wire.FEED, wire.blob(5, request), wait, insist)
        for event in page.events:
            event.resume = page.position if event is page.events[-1] else position
        return page

    async def _feed_pages(self, interest: Interest, position: str, follow: bool, id: Id, part: int, parts: int,
                          shards: Iterable[int]) -> AsyncIterator[Page]:
        filter, page = interest.filter + _narrowed(id, part, parts, shards), Page([], position, True)
        while page.more or follow:
            page = await self._page(filter, page.position, _POLL if follow else 0, follow)
            _warn_if_stale(page)
            yield page

    async def _event_pages(self, type: Source, id: Id, seq: int | None, follow: bool, stale: bool,
                           after: Position | str, backwards: bool) -> AsyncIterator[Page]:
        _type_first(type, id)
        if follow and stale:
            raise ValueError("`stale` cannot be combined with `follow`: a stale read does not wait for events")
        if follow and backwards:
            raise ValueError("`backwards` cannot be combined with `follow`")
        if seq is None:
            seq = _NEWEST if backwards else 1
        wait, more = _POLL if follow else 0, True
        how = wire.number(2, _BACKWARD_PAGE) + wire.number(4, 1) if backwards else wire.number(3, wait * 1000)
        while more or follow:
            body = _call(name_of(type), id, "", wire.number(1, seq) + how)
            page = await self._read(wire.EVENTS, body + _reading(stale, after), wait, follow)
            if backwards and page._next_seq >= max(seq, 1):
                raise BadRequest("reading backwards needs nodes of version 0.17.0 or later; upgrade them first")
            seq, more = page._next_seq if page.events else seq, page.more
            yield page


def timed(pages: AsyncIterator[Page], timeout: float | None) -> AsyncIterator[Page]:
    return pages if timeout is None else _within(pages, _seconds(timeout))


async def _within(pages: AsyncIterator[Page], timeout: float) -> AsyncIterator[Page]:
    async def next_with_events() -> Page | None:
        async for page in pages:
            if page.events:
                return page
        return None

    try:
        while page := await asyncio.wait_for(next_with_events(), timeout):
            yield page
    except TimeoutError:
        raise Timeout(f"no event has arrived in {timeout:g} s") from None


async def _flat(interest: Interest, pages: AsyncIterator[Page]) -> AsyncIterator[Stored[Any]]:
    async for page in pages:
        for event in page.events:
            yield interest.decode(event)
