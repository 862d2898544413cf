"""Process managers and projections, with real nodes and databases."""
import asyncio
import contextlib
import sqlite3
import tempfile
from collections.abc import Callable
from typing import Any
from unittest import mock

import troupe
from bed import Bed, take
from cli import run_troupe
from postgres import Postgres
from tally import Added, Tally
from test_client import ONE, OPEN
from test_worker import OldAdded, OldTally
from troupe import Command, Refused, Send, Stored, _process_runner, _projection, process, projection


class Processes(Bed):
    async def asyncSetUp(self) -> None:
        await super().asyncSetUp()
        self.stack.enter_context(mock.patch.multiple(_process_runner, KEEP_SECONDS=.02, TAKE_OVER_SECONDS=.1))
        self.source: Any = type("Source", (Tally,), {}, name=self._testMethodName[:32])
        await self.work(Tally, self.source)

    async def added(self, id: str, count: int) -> list[int]:
        return [one.data.n for one in await take(self.client.events(Tally, id, follow=True), count)]

    async def test_ids_are_those_of_the_node(self) -> None:
        for id, command in [("a", OPEN), ("b", OPEN), ("a", ONE),
                            ("a", Command.json("account", "Transfer", {"to": "b", "amount": 1}))]:
            await self.client.send(id, command)
        debit, = await take(self.client.events("account", "a", from_seq=3), 1)
        credit, = await take(self.client.events("account", "b", from_seq=2, follow=True), 1)
        key = _process_runner.key_of("transfers")
        self.assertEqual(_process_runner.command_id(key, debit, 0, []), credit.command_id)
        self.assertEqual(_process_runner.command_id(key, debit, 258, [[], [99] * 4])[14:], b"\x02\x05")

    async def test_a_second_run_is_told_the_same(self) -> None:
        stuck = asyncio.Event()

        @process(self.source)
        async def again(event: Stored[Added], send: Send) -> None:
            if event.id == "free":
                await send("free", Tally.add())
                return
            for id in ("again", "no id"):
                with contextlib.suppress(Refused):
                    await send(id, Tally.add(-1))
            await send("again", Tally.add(5))
            await stuck.wait()
            await send("again", Tally.add(7))

        async with await self.work(again):
            cause = await self.client.send("a", self.source.add())
            effect, = await take(self.client.events(Tally, "again", follow=True), 1)
            await self.client.send("free", self.source.add())
            await self.added("free", 1)
        stuck.set()
        await self.work(again)
        self.assertEqual((await self.added("again", 2), effect.depends_on), ([5, 7], str(cause.position)))

    async def test_copied_events_order_nothing(self) -> None:
        @process(self.source)
        async def mirror(event: Stored[Added], send: Send) -> None:
            await send("mirror", Tally.add(event.data.n))

        await self.work(mirror)
        await self.client.send("a", self.source.add(1))
        await self.added("mirror", 1)
        place, name = self.stack.enter_context(tempfile.TemporaryDirectory()), self._testMethodName[:32]
        for words in (["backup", place], ["restore", place, "--only", name + "/a", "--as", name + "/b"]):
            done = await asyncio.to_thread(run_troupe, *words, url=self.node.url)
            self.assertEqual(done.code, 0, done.err)
        await self.client.send("b", self.source.add(2))
        self.assertEqual(await self.added("mirror", 2), [1, 2])

    async def test_one_of_two_steps_back_and_takes_over(self) -> None:
        ran: list[int] = []

        def instance(number: int) -> troupe.Process:
            @process(self.source)
            async def copy(event: Stored[Added], send: Send) -> None:
                ran.append(number)
                await send("copy", Tally.add(event.data.n))
            return copy

        workers = [await self.work(instance(number)) for number in (0, 1)]
        await asyncio.gather(*(self.client.send("a", self.source.add(n)) for n in range(20)))
        await self.logged("stands by")
        await self.client.send("a", self.source.add(20))
        await self.added("copy", 21)
        await workers[ran[-1]].aclose()
        shard, offset = (await self.client.send("a", self.source.add(21))).position
        self.assertEqual(await self.added("copy", 22), list(range(22)))
        progress, saved = self.client.events("process", "copy", follow=True), {}
        while saved.get(shard, 0) < offset:
            reached, = await take(progress, 1)
            saved.update(zip(reached.data["shards"], reached.data["offsets"]))

    async def test_it_stops_until_the_event_is_skipped(self) -> None:
        @process(self.source)
        async def divide(event: Stored[Added], send: Send) -> None:
            await send("divide", Tally.add(6 // event.data.n))

        await self.work(divide)
        at = (await self.client.send("a", self.source.add(0))).position
        await self.logged(f"troupe process skip divide {at}")
        await self.client.send("a", self.source.add(2))
        done = await asyncio.to_thread(run_troupe, "process", "skip", "divide", str(at), url=self.node.url)
        self.assertEqual(done.code, 0, done.err)
        self.assertEqual(await self.added("divide", 1), [3])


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
