"""What the tests of projections share: a type of their own, a database of each kind, and `troupe projection`."""
import asyncio
import contextlib
import functools
import itertools
import json
import os
import sqlite3
import tempfile
import unittest
from collections.abc import Callable
from typing import Any
from unittest import mock

from bed import Bed
from cli import run_troupe
from postgres import Postgres
from tally import Added, Tally
from troupe import Position, Projection, Stored, _projection_runner, projection

SEEN = "CREATE TABLE seen (n INTEGER, version INTEGER)"
_numbers = itertools.count()


@functools.cache
def postgres() -> Postgres:
    server = Postgres(durable=False, settings=["deadlock_timeout=50ms"])
    unittest.addModuleCleanup(postgres.cache_clear)
    unittest.addModuleCleanup(server.close)
    return server


class Projected(Bed):
    """With SQLite."""

    async def asyncSetUp(self) -> None:
        await super().asyncSetUp()
        self.stack.enter_context(mock.patch.multiple(_projection_runner, _LOOK_SECONDS=.05, _SUSPEND_SECONDS=.2))
        self.name = f"p{next(_numbers)}"
        self.source: Any = type("Source", (Tally,), {}, name=self.name)
        self.directory = self.stack.enter_context(tempfile.TemporaryDirectory())
        self.connect = self.database()
        await self.work(self.source)

    def database(self) -> Callable[[], Any]:
        self.path = f"{self.directory}/{next(_numbers)}.db"
        return functools.partial(sqlite3.connect, self.path, timeout=30)

    def leftovers(self) -> list[str]:
        return [name for name in os.listdir(self.directory) if "rebuild" in name]

    def sql(self, *statements: str) -> list[Any]:
        """The rows of the last one; of one column, its values."""
        with contextlib.closing(self.connect()) as connection:
            cursor = connection.cursor()
            for statement in statements:
                cursor.execute(statement)
            rows = cursor.fetchall() if cursor.description else []
            connection.commit()
        return [row[0] if len(row) == 1 else tuple(row) for row in rows]

    def seen(self, version: int = 1, then: Callable[[int, Any], object] = lambda n, db: None,
             insert: str = "INSERT INTO seen VALUES ({n}, {version})", **options: Any) -> Projection:
        def seen(event: Stored[Added], db: Any) -> None:
            db.execute(insert.format(n=event.data.n, version=version))
            then(event.data.n, db)

        options = {"connect": self.connect, "name": self.name, "setup": SEEN, "reset": "DROP TABLE seen", **options}
        return projection(self.source, version=version, **options)(seen)

    def rows(self) -> list[tuple[int, int]]:
        return self.sql("SELECT n, version FROM seen ORDER BY n")

    async def add(self, *numbers: int) -> list[Position]:
        return [(await self.client.send(f"e{n}", self.source.add(n))).position for n in numbers]

    async def until(self, condition: Callable[[], object]) -> None:
        async def poll() -> None:
            while not await asyncio.to_thread(condition):
                await asyncio.sleep(.02)
        await asyncio.wait_for(poll(), 60)

    async def verb(self, verb: str, *words: str, code: int = 0) -> Any:
        done = await asyncio.to_thread(run_troupe, "projection", verb, self.name, *words, "--json", url=self.node.url)
        self.assertEqual(done.code, code, done.out + done.err)
        return done.err + done.out if code else done.lines

    async def parked(self) -> list[Any]:
        return list((await self.verb("parked"))[0]["parked"])

    async def state(self, state: str, **more: object) -> None:
        """Waits until `troupe projection status` shows that state, and those other fields."""
        def shown() -> bool:
            out = run_troupe("projection", "status", self.name, "--json", url=self.node.url).out
            return all(f'"{key}":{json.dumps(value)}' in out for key, value in {"state": state, **more}.items())
        await self.until(shown)


class ProjectedToPostgres(Projected):
    def database(self) -> Callable[[], Any]:
        import psycopg
        self.dbname = f"d{next(_numbers)}"
        self.url = postgres().url(self.dbname)
        return functools.partial(psycopg.connect, self.url, autocommit=True)

    def leftovers(self) -> list[str]:
        return self.sql("SELECT nspname FROM pg_namespace WHERE nspname LIKE 'troupe%'")
