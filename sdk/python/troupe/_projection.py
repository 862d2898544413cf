"""Projections into the application's own database, through any DB-API driver for SQLite or PostgreSQL."""
from __future__ import annotations

import asyncio
import contextlib
import inspect
import logging
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from ._causes import Causes
from ._client import AsyncClient
from ._errors import BadRequest, Forbidden, Gone, Timeout, Unauthenticated
from ._feed import Interest, Source, label, only_shards
from ._link import pause
from ._results import Cursor, Page, Positions, Stored, offsets_of

log = logging.getLogger("troupe")
POLL_SECONDS = 1.0
_CREATE = "CREATE TABLE IF NOT EXISTS troupe_positions (name TEXT PRIMARY KEY, position TEXT NOT NULL)"
_MOVE = "UPDATE troupe_positions SET position = ? WHERE position = ? AND name = ?"
# The position while a page is applied. Only a function that commits by itself makes it last.
_TORN = "torn: the function committed part of a page; rebuild"


class Projection:
    """A projection, made by `@projection`. Give it to `run`; its methods work in any program."""

    def __init__(self, name: str, interest: Interest, function: Callable[[Stored[Any], Any], object],
                 connect: Callable[[], Any], setup: Sequence[str], reset: Sequence[str], patience: float) -> None:
        self.name = name
        self._interest, self._function, self._connect, self._patience = interest, function, connect, patience
        self._setup, self._reset = ([sql] if isinstance(sql, str) else list(sql) for sql in (setup, reset))

    def wait(self, position: Positions, timeout: float = 10) -> None:
        """Blocks until the tables include that `Sent.position`, else raises `Timeout`."""
        wanted, deadline, tries = offsets_of(position), time.monotonic() + timeout, 0
        with contextlib.closing(Tables(self, self._connect())) as tables:
            while True:
                try:
                    at = Cursor(tables.position())
                    why = ", ".join(f"it is at {one}:{at[one]} of {to}" for one, to in wanted.items() if at[one] < to)
                except tables.connection.DatabaseError as error:  # No worker has made the table yet, say.
                    why = repr(error)
                if not why:
                    return
                if time.monotonic() > deadline:
                    raise Timeout(f"projection {self.name} is behind after {timeout:g} s: {why}")
                tries += 1
                time.sleep(min(tries, 50) / 1000)

    async def reached(self, position: Positions, timeout: float = 10) -> None:
        """`wait` for asyncio."""
        await asyncio.to_thread(self.wait, position, timeout)

    def rebuild(self) -> None:
        """Runs `reset` and `setup` and forgets the position, in one transaction. Workers then fill the tables anew."""
        if not self._reset:
            raise ValueError(f"projection {self.name}: a rebuild needs `reset`, the SQL that undoes `setup`")
        with contextlib.closing(Tables(self, self._connect())) as tables:
            tables.prepare(anew=True)


class Tables:
    """One connection, used by one thread."""

    def __init__(self, projection: Projection, connection: Any) -> None:
        self._projection, self.connection = projection, connection
        drivers = [sys.modules.get(cls.__module__.partition(".")[0]) for cls in type(connection).__mro__]
        self._mark = "?" if any(getattr(driver, "paramstyle", "") == "qmark" for driver in drivers) else "%s"
        if getattr(connection, "autocommit", None) is True:
            connection.autocommit = False
        connection.commit()  # What `connect` has set must outlast a rollback.

    def close(self) -> None:
        with contextlib.suppress(Exception):
            self.connection.close()

    @contextlib.contextmanager
    def _transaction(self, begin: str = "BEGIN IMMEDIATE") -> Iterator[Any]:
        try:
            with contextlib.closing(self.connection.cursor()) as cursor:
                if not getattr(self.connection, "in_transaction", True):  # sqlite3 does not begin one for all SQL.
                    cursor.execute(begin)
                yield cursor
            self.connection.commit()
        except BaseException:
            with contextlib.suppress(Exception):
                self.connection.rollback()
            raise

    def _execute(self, cursor: Any, sql: str, *values: str) -> bool:
        """The last parameter is the projection's name. True: its row was written."""
        cursor.execute(sql.replace("?", self._mark), (*values, self._projection.name))
        return bool(cursor.rowcount == 1)

    def prepare(self, anew: bool = False) -> None:
        with self._transaction() as cursor:
            cursor.execute(_CREATE)
            statements = []
            if self._execute(cursor, "INSERT INTO troupe_positions VALUES (?, '') ON CONFLICT DO NOTHING"):
                statements = self._projection._setup
            elif anew:
                self._execute(cursor, "UPDATE troupe_positions SET position = '' WHERE name = ?")
                statements = self._projection._reset + self._projection._setup
            for sql in statements:
                cursor.execute(sql)

    def position(self) -> str:
        with self._transaction("BEGIN") as cursor:
            self._execute(cursor, "SELECT position FROM troupe_positions WHERE name = ?")
            row = cursor.fetchone() or [""]
            return str(row["position"] if isinstance(row, Mapping) else row[0])

    def apply(self, events: list[Stored[bytes]], before: str, after: str) -> bool:
        """False: the tables are not at `before`, and nothing was done. The row's lock keeps other instances out."""
        if before == after and not events:
            return self.position() == before
        interest = self._projection._interest
        with self._transaction() as cursor:
            if not self._execute(cursor, _MOVE, _TORN, before):
                return False
            for event in map(interest.decode, filter(interest.wants, events)):
                try:
                    self._projection._function(event, cursor)
                except Exception as error:
                    raise RuntimeError(f"{label(event)}: {error!r}") from error
            if not self._execute(cursor, _MOVE, after, _TORN):
                raise RuntimeError("the function rolled the transaction back")
        return True


async def _next_events(client: AsyncClient, filter: bytes, causes: Causes) -> list[Stored[bytes]]:
    shard = causes.urgent(time.time())
    if shard is None:
        causes.add(await client._page(filter, causes.read, .1 if causes.held else POLL_SECONDS), time.time())
        return causes.release()
    try:
        page = await client._page(filter + only_shards([shard]), causes.read, 0)
    except BadRequest:  # The cause is in a shard that the store does not have.
        page = Page([], causes.read, False)
    if page.position == causes.read:
        await asyncio.sleep(.01)
    causes.add(page, time.time())
    if not page.more:
        causes.exhausted(shard, time.time())
    return causes.release()


async def run_projection(projection: Projection, client: AsyncClient) -> None:
    loop, thread = asyncio.get_running_loop(), ThreadPoolExecutor(1, "troupe-" + projection.name)
    opened, tries, said = contextlib.ExitStack(), 0, ""

    def connect() -> Tables:
        opened.close()
        return opened.enter_context(contextlib.closing(Tables(projection, projection._connect())))

    try:
        while True:
            try:
                tables = await loop.run_in_executor(thread, connect)
                while True:
                    await loop.run_in_executor(thread, tables.prepare)
                    causes = Causes(await loop.run_in_executor(thread, tables.position), projection._patience)
                    ours = True
                    while ours:
                        before = causes.position
                        events = await _next_events(client, projection._interest.filter, causes)
                        ours = await loop.run_in_executor(thread, tables.apply, events, before, causes.position)
                        if said:
                            log.info("projection %s goes on", projection.name)
                        tries, said = 0, ""
                    await asyncio.sleep(POLL_SECONDS / 4)  # Another instance is at work.
            except (Unauthenticated, Forbidden):
                raise
            except Exception as error:
                if said != repr(error):
                    said = repr(error)
                    log.exception("projection %s stops and %s: %s", projection.name,
                                  "needs a rebuild" if isinstance(error, Gone) else "tries again", error)
                tries += 1
                await asyncio.sleep(pause(tries, 5))
    finally:
        closed = loop.run_in_executor(thread, opened.close)
        thread.shutdown(wait=False)
        await closed


def projection(source: Source, *sources: Source, connect: Callable[[], Any], setup: str | Sequence[str] = (),
               reset: str | Sequence[str] = (), name: str = "", tag: str = "",
               patience: float = 5) -> Callable[[Callable[[Stored[Any], Any], object]], Projection]:
    """Makes a projection of `def f(event: Stored[Placed], db: Cursor)`, for events of those types.

    The hint of `event` and the `tag` select events. Each takes effect once: the position is saved under `name`
    (default: the function's) in the same transaction, which the function must not end.
    `connect` opens a new connection of sqlite3, psycopg or psycopg2. The statements of `setup` run before the first
    event, and `reset` undoes them for a rebuild. An event waits `patience` seconds for a cause that does not exist.
    """
    def make(function: Callable[[Stored[Any], Any], object]) -> Projection:
        if inspect.iscoroutinefunction(function) or inspect.isgeneratorfunction(function):
            raise TypeError(f"{function.__name__}: a projection is a plain function; it runs in a thread of its own")
        interest = Interest([source, *sources], tag, function)
        return Projection(name or function.__name__, interest, function, connect, setup, reset, patience)
    return make
