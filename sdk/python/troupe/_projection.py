"""The API for defining projections, which write events into the application's own database."""
import asyncio
import contextlib
import inspect
import os
import time
from collections.abc import Callable, Sequence
from typing import Any, Literal

from . import _hints as hints
from . import _bookkeeping as bookkeeping
from ._bookkeeping import Definition
from ._consumer import Start, check_cause_wait, check_version, consumer_name, start_fields
from ._database import Connection, borrow, check_connect, open_connection
from ._delete import CHANGED, DELETED, Changed
from ._errors import Gone, Timeout
from ._feed import Interest, Source
from ._history import why_gone, why_stopped
from ._results import Cursor, Positions, Stored, offsets_of
from ._tables import Tables


class Projection:
    """A projection, created by `@projection`. Pass it to `run`. Its methods also work outside the worker process."""

    def __init__(self, definition: Definition, connect: Any, cause_wait: float, parks: bool, start: Start) -> None:
        self.name = definition.name
        self._definition, self._interest, self._function = definition, definition.interest, definition.function
        self._connect, self._cause_wait, self._parks, self._start = connect, cause_wait, parks, start

    def _open(self) -> contextlib.closing[Connection]:
        return contextlib.closing(open_connection(self._connect))

    def wait(self, position: Positions, timeout: float = 10) -> None:
        """Blocks until the tables include the events at `position`, such as `sent.position`.

        Raises `Timeout` after `timeout` seconds; its message says why the projection has stopped. Raises `Gone` if the
        tables were built from an event history that the cluster no longer has.
        """
        wanted, deadline, tries = offsets_of(position), time.monotonic() + timeout, 0
        with self._open() as db:
            while why := self._lacks(db, wanted, (late := time.monotonic() > deadline) or tries % 40 == 39):
                if late:
                    with contextlib.suppress(Exception):  # The tables may not exist.
                        places = ",".join(f"{shard}:{offset}" for shard, offset in wanted.items())
                        database = bookkeeping.identity(db, bookkeeping.read(db, self.name).state.get("id", ""))
                        why += why_stopped(consumer_name(self.name), database, places)
                    raise Timeout(f"projection {self.name} is behind after {timeout:g} s: {why}")
                tries += 1
                time.sleep(min(tries, 50) / 1000)

    def _lacks(self, db: Connection, wanted: dict[int, int], slow: bool) -> str:
        """What the tables lack. The cluster is asked about their history if they lack nothing, or are `slow`."""
        try:
            position, live, state, asked = bookkeeping.read(db, self.name)
        except db.driver.DatabaseError as error:
            return repr(error)
        next, version = state.get("next"), self._definition.version
        if position is None or position.startswith("torn:"):
            return position or "no worker has created its tables yet"
        if live < version:
            return f"its tables are at version {live}, and this program has {version}"
        if live <= asked.get("version", 0) <= version:
            return "it is being rebuilt once a worker with that definition, and a package of 0.23.0 or later, runs"
        if next and next["awaited"] and next["version"] <= version:
            return "it is being rebuilt"
        at, noted = Cursor(position), state.get("gone") or {}
        why = ", ".join(f"it is at {one}:{at[one]} and needs {one}:{to}" for one, to in wanted.items() if at[one] < to)
        gone = noted["why"] if noted.get("position") == position else ""
        # A worker of another cluster may have left the note, so an answer of the cluster counts more.
        if position and (gone or not why or slow) and (said := why_gone(self._interest, position)) is not None:
            gone = said
        if gone and not next:
            raise Gone(f"projection {self.name} needs a rebuild: its tables were built from an event history that the "
                       f"cluster no longer has ({gone}); run: troupe projection rebuild {consumer_name(self.name)}")
        return "it is being rebuilt" if gone else why

    async def reached(self, position: Positions, timeout: float = 10) -> None:
        """Waits like `wait`, without blocking the asyncio event loop."""
        await asyncio.to_thread(self.wait, position, timeout)

    def rebuild(self) -> None:
        """Asks the workers to fill new tables, which then replace the live tables. `wait` blocks until they have."""
        with self._open() as db:
            bookkeeping.ask_for_rebuild(db, self._definition)

    def _fill(self, connection: object, events: list[Stored[bytes]]) -> None:
        """For the test kit: makes the tables in a database that is open, and applies events."""
        db = borrow(connection)
        try:
            Tables(self._definition, db, strict=True).fill(events)
        finally:
            db.release()


def _texts(option: str, value: str | Sequence[str]) -> list[str]:
    texts = [value] if isinstance(value, str) else list(value)
    for text in texts:
        if not isinstance(text, str):
            raise TypeError(f"{option}: expected text or a list of texts, found {text!r:.80}")
    return [text for text in texts if text.strip()]


def source_of(function: Callable[..., object]) -> str:
    code = getattr(inspect.unwrap(function), "__code__", None)
    return f"{os.path.basename(code.co_filename) if code else ''}:{getattr(function, '__name__', '')}"


def _check_function(function: Callable[..., object]) -> None:
    name = getattr(function, "__name__", repr(function))
    if inspect.iscoroutinefunction(function) or inspect.isgeneratorfunction(function):
        raise TypeError(f"{name}: a projection must be a plain function, not async or a generator")
    try:
        hints.signature(function).bind(None, None)
    except TypeError:
        raise TypeError(f"{name}: a projection must take two arguments, (event, db)") from None


def projection(source: Source, *sources: Source, connect: Any, setup: str | Sequence[str] = (),
               reset: str | Sequence[str] = (), name: str = "", tag: str = "", version: int = 1,
               cause_wait: float | None = None, patience: float | None = None,
               tables: str | Sequence[str] = (), on_error: Literal["stop", "park"] = "stop", start: Start = "beginning",
               parallel: bool = False, forget: Callable[[Stored[None], Any], object] | None = None,
               changed: Callable[[Stored[Changed], Any], object] | None = None,
               ) -> Callable[[Callable[[Stored[Any], Any], object]], Projection]:
    """Turns `def f(event: Stored[Placed], db)` into a projection of the given types' events into your database.

    The type hint of `event` and the `tag` select which events the function receives. Each event takes effect exactly
    once, because the projection's position is saved in the same transaction as the function's writes. The function must
    not commit or roll back that transaction.

    - `connect`: a function that opens a new sqlite3, psycopg or psycopg2 connection (`db` is then a cursor), a
      SQLAlchemy Engine or sessionmaker (`db` is a Session), or `django.db.connection` (the function runs in `atomic`).
    - `setup`: SQL statements that run before the first event.
    - `reset`: SQL statements that undo `setup`.
    - `tables`: the names of the tables, if your migrations create them instead of `setup`.
    - `name`: the name under which the position is saved (default: the function's name).
    - `version`: increase it to fill new tables beside the live tables, and then swap them in.
    - `on_error`: "stop" halts at an event that keeps failing; "park" sets the event aside as a dead letter.
    - `start`: where new tables start: "beginning", "now" or a datetime.
    - `cause_wait`: how many seconds an event waits for a cause that does not exist (default: 5).
    - `patience`: the older name of `cause_wait`.
    - `parallel`: lets several workers write to PostgreSQL at once. The function must then not do a read-modify-write on
      a row that events of other entities also change.
    - `forget`: a function `(deleted, db)` that removes the rows of the deleted entity `deleted.type`/`deleted.id`.
    - `changed`: a function `(notice, db)` that clears what was erased or redacted in the entity `notice.id`.
    """
    check_connect(connect)
    start_fields(start)
    schema = _texts("setup", setup), _texts("reset", reset), _texts("tables", tables)
    if tuple(map(bool, schema)) == (True, False, True):
        raise TypeError("`tables` is for tables that migrations create; with `setup`, give `reset`, which undoes it")
    check_version(version)
    if on_error not in ("stop", "park"):
        raise ValueError(f'on_error: expected "stop" or "park", found {on_error!r:.80}')
    wait_seconds = check_cause_wait(cause_wait, patience)
    given: dict[str, Any] = {DELETED: forget, CHANGED: changed}
    notices = {event: handler for event, handler in given.items() if handler is not None}
    for handler in notices.values():
        _check_function(handler)

    def make(function: Callable[[Stored[Any], Any], object]) -> Projection:
        _check_function(function)
        definition = Definition(name or function.__name__, Interest([source, *sources], tag, function), function,
                                *schema, source_of(function), version, parallel, notices)
        return Projection(definition, connect, wait_seconds, on_error == "park", start)
    return make
