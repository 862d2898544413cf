"""Process managers and projections, with real nodes and databases."""
import asyncio
import contextlib
import sqlite3
import tempfile
from collections.abc import Callable
from typing import Any
from unittest import mock

import troupe
from bed import Bed
from postgres import Postgres
from tally import Added, Tally
from test_client import OPEN
from test_worker import OldAdded, OldTally
from troupe import Send, Stored, _projection, process, projection


class Projections(Bed):
    async def asyncSetUp(self) -> None:
        await super().asyncSetUp()
        self.stack.enter_context(mock.patch.object(_projection, "POLL_SECONDS", .03))
        path = self.stack.enter_context(tempfile.TemporaryDirectory()) + "/db"
        self.connect: Callable[[], Any] = lambda: sqlite3.connect(path, isolation_level=None)

    async def story(self, name: str, mark: str, lose: Callable[[Any], object]) -> None:
        source: Any = type("Source", (Tally,), {}, name=name)
        faults = [lose]

        @projection(source, connect=self.connect, name="it's ? %s", patience=.05,
                    setup="CREATE TABLE seen (turn INTEGER, n INTEGER)", reset="DROP TABLE seen")
        def seen(event: Stored[Added], db: Any) -> None:
            db.execute(f"INSERT INTO seen SELECT count(*), {mark} FROM seen", (event.data.n,))
            if event.data.n == 10 and faults:
                faults.pop()(db)

        def rows() -> list[int]:
            with contextlib.closing(self.connect()) as connection:
                cursor = connection.cursor()
                cursor.execute("SELECT n FROM seen ORDER BY turn")
                return [n for n, in cursor.fetchall()]

        async with await self.work(source, seen), await self.work(seen):
            await self.client.send("0", source.take_notes("not wanted"))
            at: Any = "0:99999,1:99999"
            for n in range(20):
                at = (await self.client.send(str(n), source.add(n), depends_on=at)).position
            for _ in range(2):
                await seen.reached(at, 30)
                self.assertEqual((rows(), faults), (list(range(20)), []))
                await asyncio.to_thread(seen.rebuild)

    async def test_sqlite_has_each_event_once_and_after_its_cause(self) -> None:
        await self.story("lite", "?", lambda db: db.connection.close())

    async def test_postgresql_too_with_both_drivers(self) -> None:
        import psycopg
        import psycopg2

        def lose(db: Any) -> None:
            db.execute("SELECT pg_terminate_backend(pg_backend_pid())")

        with Postgres(durable=False) as server:
            three, two = server.url("three"), server.url("two")
            self.connect = lambda: psycopg.connect(three, autocommit=True)
            await self.story("three", "%s", lose)
            self.connect = lambda: psycopg2.connect(two)
            await self.story("two", "%s", lose)

    async def test_a_newer_event_stops_both_kinds_of_follower(self) -> None:
        @process(OldTally)
        async def manager(event: Stored[OldAdded], send: Send) -> None:
            pass

        old = projection(OldTally, connect=self.connect, name="old")(lambda event, db: None)
        await self.work(Tally)
        sent = await self.client.send("n", Tally.add())
        for part in (old, manager):
            await self.work(part)
            self.assertIn("stored in version 2", await self.logged(part.name + " stops"))
        self.assertRaises(troupe.Timeout, old.wait, sent.position, 0)

    async def test_half_a_page_that_was_committed_is_not_passed_over(self) -> None:
        await self.client.send("a", OPEN)
        await self.work(projection("account", connect=self.connect)(lambda event, db: db.executescript("nonsense")))
        await self.logged("committed part of a page")
