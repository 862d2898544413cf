"""Projections, with real nodes and databases."""
import asyncio
import contextlib
import functools
import json
import re
import shutil
import sqlite3
import threading
import unittest
from typing import Any
from unittest import mock

import troupe
from cli import run_troupe
from node import Node
from projected import SEEN, Projected, ProjectedToPostgres, postgres
from safe import wire
from tally import Added, Tally
from test_worker import OldTally
from troupe import Command, Stored, Worker, _bookkeeping, _database, _projection_runner, _scripts, projection
from troupe._link import cancel


def of(version: int, *numbers: int) -> list[tuple[int, int]]:
    return [(n, version) for n in numbers]


class WithSqlite(Projected):
    def lose(self, db: Any) -> None:
        db.connection.close()

    def held(self, version: int = 2, **options: Any) -> tuple[troupe.Projection, threading.Event, threading.Event]:
        """A projection that stays within its first event; whether it is there; and what lets it go on."""
        inside, free = threading.Event(), threading.Event()
        self.addCleanup(free.set)
        return self.seen(version, lambda n, db: (inside.set(), free.wait(60)), **options), inside, free

    async def test_each_event_once_and_after_its_cause(self) -> None:
        faults = [self.lose]
        seen = self.seen(1, lambda n, db: n == 10 and faults and faults.pop()(db), name="it's ? %s", patience=.05,
                         insert="INSERT INTO seen SELECT {n}, count(*) FROM seen", on_error="park")
        async with await self.work(seen), await self.work(seen):
            await self.client.send("0", self.source.take_notes("not wanted"))
            at: Any = "0:99999,1:99999"
            for n in range(20):
                at = (await self.client.send(str(n), self.source.add(n), depends_on=at)).position
            for _ in range(2):
                await seen.reached(at, 60)
                self.assertEqual((self.rows(), faults), ([(n, n) for n in range(20)], []))
                self.sql("UPDATE seen SET version = -1")
                await asyncio.to_thread(seen.rebuild)

    async def test_workers_share_the_shards_and_lose_no_update(self) -> None:
        threads = set()

        def count(n: int, db: Any) -> None:
            threads.add(threading.current_thread())
            db.execute("SELECT n FROM total")
            db.execute(f"UPDATE total SET n = {db.fetchone()[0] + 1}")

        seen = self.seen(1, count, setup=[SEEN, "CREATE TABLE total (n INTEGER)", "INSERT INTO total VALUES (0)"])
        await self.work(seen, name="one")
        await self.work(seen, name="two")
        sent = 0
        while len(threads) < 2 or sent < 60:
            batches = await asyncio.gather(*(self.add(n, n + 1, n + 2) for n in range(sent, sent + 30, 3)))
            await seen.reached(sum(batches, []), 60)
            sent += 30
            self.assertLess(sent, 3000, "one worker has done everything")
        self.assertEqual((self.rows(), self.sql("SELECT n FROM total")), (of(1, *range(sent)), [sent]))

    async def test_a_higher_version_is_built_while_the_old_one_is_written(self) -> None:
        old = self.seen()
        await self.work(old)
        await old.reached(await self.add(1, 2), 60)
        new, inside, free = self.held(setup=[SEEN, "CREATE TABLE more (n INTEGER)", "CREATE INDEX by_n ON seen (n)"],
                                      reset=["DROP TABLE seen", "DROP TABLE more"])
        await self.work(new)
        await self.until(inside.is_set)
        await old.reached(at := await self.add(3), 60)
        self.assertEqual(self.rows(), of(1, 1, 2, 3))
        self.assertRaisesRegex(troupe.Timeout, "at version 1", new.wait, at, 0)
        free.set()
        while (rows := await asyncio.to_thread(self.rows)) != of(2, 1, 2, 3):
            self.assertEqual(rows, of(1, 1, 2, 3))
        await self.logged("stops writing: its tables are at version 2")
        await new.reached(await self.add(4, 5, 6, 7), 60)
        await self.until(lambda: not self.leftovers())
        self.assertEqual(self.rows(), of(2, *range(1, 8)))
        self.assertRaisesRegex(ValueError, "at version 2", old.rebuild)

    async def test_an_operator_aborts_rebuilds_and_goes_back(self) -> None:
        old = self.seen()
        await self.work(old)
        await old.reached(at := await self.add(1), 60)
        self.assertIn("not being rebuilt", await self.verb("abort", code=1))
        new = self.seen(2, lambda n, db: 1 / len(mended))
        mended: list[bool] = []
        async with await self.work(new):
            await self.logged("ZeroDivisionError")
            self.assertIn("already", await self.verb("rebuild", code=1))
            await self.verb("abort")
            await self.logged("the rebuild was aborted")
            await self.until(lambda: not self.leftovers())
            self.assertEqual(self.rows(), of(1, 1))
            mended.append(True)
            await asyncio.to_thread(new.rebuild)
            await new.reached(at, 60)
            self.assertEqual(self.rows(), of(2, 1))
        await self.state("outdated")
        self.assertIn("tables are at version 2, and this program has 1", str(await self.verb("status")))
        await self.verb("rebuild")
        await self.until(lambda: self.rows() == of(1, 1))

    async def test_tables_of_migrations_keep_their_keys_and_what_refers_to_them(self) -> None:
        self.sql("CREATE TABLE seen (n INTEGER PRIMARY KEY, version INTEGER)", "CREATE TABLE rates (factor INTEGER)",
                 "CREATE TABLE parts (n INTEGER REFERENCES seen ON DELETE CASCADE)", "INSERT INTO rates VALUES (1)",
                 "CREATE TABLE stars (n INTEGER REFERENCES seen ON DELETE CASCADE)")

        def connect() -> Any:
            connection = self.connect()
            if isinstance(connection, sqlite3.Connection):
                connection.execute("PRAGMA foreign_keys = 1")
            return connection

        def write(n: int, db: Any) -> None:
            db.execute(f"INSERT INTO parts SELECT {n} * factor FROM rates")
            db.execute("DELETE FROM seen WHERE n = 2")

        old, new = (self.seen(version, write, connect=connect, setup=(), reset=(), tables=["parts", "seen"])
                    for version in (1, 2))
        async with await self.work(old):
            await old.reached(at := await self.add(1, 2), 60)
        self.sql("INSERT INTO stars VALUES (1)")
        await self.work(new)
        await self.logged("of version 2, is live")
        await new.reached(at, 60)
        self.assertEqual([self.rows(), self.sql("SELECT n FROM parts"), self.sql("SELECT n FROM stars")],
                         [of(2, 1), [1], [1]])

    async def test_a_request_that_cannot_be_met_does_not_stop_the_live_tables(self) -> None:
        self.sql(SEEN)
        await self.work(seen := self.seen(setup=(), reset=(), tables=["seen", "missing"]))
        await asyncio.to_thread(seen.rebuild)
        self.assertIn("missing", await self.logged("cannot begin"))
        await seen.reached(await self.add(1), 60)

    async def test_a_swap_that_fails_changes_nothing_and_is_tried_again(self) -> None:
        async with await self.work(old := self.seen()):
            await old.reached(at := await self.add(1), 60)
        await self.work(new := self.seen(2, reset=["DROP TABLE seen", "DELETE FROM missing"]))
        self.assertIn("missing", await self.logged("cannot replace the live ones"))
        self.assertEqual(self.rows(), of(1, 1))
        self.sql("CREATE TABLE missing (n INTEGER)")
        await new.reached(at, 60)
        self.assertEqual(self.rows(), of(2, 1))

    async def test_a_swap_waits_while_the_live_tables_are_ahead(self) -> None:
        def look(version: int, **more: Any) -> Any:
            own = self.seen(version)._definition
            request = {"task": "look", "seed": "s", "timeMs": 1, "results": [], **more,
                       "dialect": "sqlite" if db.sqlite else "postgresql",
                       "projection": {"name": self.name, "consumer": self.name, "claim": own.claim, "tables": [],
                                      "hasReset": True, "words": ["a", "b", "c"]}}
            while "script" in (done := node.send_batch([wire._call(8, "", "", "tables", request)])[0].payload):
                request["replayer"] = done["replayer"]
                try:
                    request["results"].append({"rows": _scripts.run_script(db, done["script"], own.own)})
                except _scripts.CheckFailed as error:
                    request["results"].append({"error": str(error), "check": error.kind})
            return done["plans"][0]

        db = self.stack.enter_context(contextlib.closing(_database.open_connection(self.connect)))
        node = self.stack.enter_context(wire.RetryingClient(self.node.url))
        look(1)
        self.sql("UPDATE troupe_positions SET position = 'f2.a-ffffff..10'")
        plan = look(2)
        for position in "", "f2.b", "f2.9.1.10", "f2.a..f-ffffff", "f2.10-000001..10.1":
            with contextlib.closing(db.open_file(plan["writer"]["file"]) if db.sqlite else
                                    _database.open_connection(self.connect)) as shadow, shadow.transaction():
                shadow.execute(plan["writer"]["store"], position)
            self.assertEqual(look(2, next={**plan, "caughtUp": True})["rebuilding"], not position.endswith(".1"))

    async def test_a_table_that_is_not_named_is_never_written_twice(self) -> None:
        self.sql(SEEN, "CREATE TABLE other (n INTEGER)")
        old, new = (self.seen(version, lambda n, db: db.execute("INSERT INTO other VALUES (1)"), setup=(), reset=(),
                              tables="seen") for version in (1, 2))
        async with await self.work(old):
            await old.reached(await self.add(1), 60)
        await self.work(new)
        self.assertIn("other", await self.logged("add it to `tables`"))
        self.assertEqual((self.rows(), self.sql("SELECT n FROM other")), (of(1, 1), [1]))

    async def rebuilds_in_place(self, why: str, **options: Any) -> None:
        seen = self.seen(**options)
        await self.work(seen)
        await seen.reached(at := await self.add(1, 2), 60)
        self.sql("UPDATE seen SET version = 0 WHERE n > 0")
        await asyncio.to_thread(seen.rebuild)
        await seen.reached(at, 60)
        self.assertIn(why, await self.logged("rebuilt in place"))
        self.assertEqual([row for row in self.rows() if row[0] > 0], of(1, 1, 2))
        await self.until(lambda: not self.leftovers())

    async def test_a_reset_without_setup_rebuilds_in_place(self) -> None:
        self.sql(SEEN)
        await self.rebuilds_in_place("creates no table", setup=(), reset="DELETE FROM seen")

    async def test_a_table_beyond_setup_rebuilds_in_place(self) -> None:
        self.sql(SEEN)
        await self.rebuilds_in_place("seen", setup="CREATE TABLE a (n INT)", reset=["DROP TABLE a", "DELETE FROM seen"])

    async def test_rows_of_others_in_a_shared_table_stay(self) -> None:
        self.sql(SEEN, "INSERT INTO seen VALUES (-1, 0)")
        await self.rebuilds_in_place("leaves rows", setup=SEEN.replace("TABLE", "TABLE IF NOT EXISTS"),
                                     reset="DELETE FROM seen WHERE n > 0")
        self.assertEqual(self.rows()[0], (-1, 0))

    async def test_events_are_parked_redriven_and_dropped(self) -> None:
        bad = {2, 3}
        seen = self.seen(1, lambda n, db: n in bad and db.execute("nonsense"), on_error="park")
        await self.work(seen)
        await seen.reached(at := await self.add(1, 2, 3, 4), 60)
        parked = {one["id"]: one for one in await self.parked()}
        self.assertEqual((self.rows(), parked["e2"]["payload"], parked["e3"]["offset"]),
                         (of(1, 1, 4), {"n": 2}, at[2].offset))
        self.assertIn("nonsense", parked["e3"]["error"])
        bad.remove(2)
        self.assertEqual(await self.verb("redrive"), [{"applied": 1, "failed": 1}])
        await asyncio.to_thread(seen.rebuild)
        await seen.reached(at, 60)
        await self.state("running", rebuilding=False, instances=1)  # After the swap the worker joins again.
        self.assertEqual(await self.verb("drop", "--all"), [{"dropped": 1}])
        self.assertEqual((self.rows(), await self.parked()), (of(1, 1, 2, 4), []))

    async def test_a_function_that_ends_the_transaction_is_found_out(self) -> None:
        await self.add(1)
        async with await self.work(self.seen(1, lambda n, db: db.connection.rollback())):
            await self.logged("rolled the transaction back")
        await self.work(self.seen(1, lambda n, db: (db.connection.commit(), 1 / 0)))
        await self.logged("committed the transaction")
        self.assertEqual(self.rows(), of(1, 1))

    async def test_a_rebuild_ends_the_one_that_another_cluster_has_left(self) -> None:
        seen = self.seen()
        with Node(args=["--shards", "4"]) as earlier:
            async with await self.work(self.source, seen, nodes=earlier.url), troupe.AsyncClient(earlier.url) as client:
                for _ in range(2):
                    await seen.reached((await client.send("e1", self.source.add(9))).position, 60)
        state = json.loads(self.sql("SELECT state FROM troupe_projections")[0])
        state.update(last=2, next={**state["live"], "generation": 2, "place": "troupe_rebuild_a_2_b", "awaited": False})
        self.sql(f"UPDATE troupe_projections SET state = '{json.dumps(state)}'")
        at = await self.add(1)
        await self.work(seen)
        await self.logged("its tables belong to the cluster")
        await self.verb("rebuild")
        await seen.reached(at, 60)
        self.assertEqual(self.rows(), of(1, 1))

    async def test_a_take_over_ends_the_error_that_asked_for_it(self) -> None:
        seen = self.seen()
        async with await self.work(seen):
            for n in 1, 2:
                await seen.reached(await self.add(n), 60)
        self.sql("""UPDATE troupe_projections SET state = replace(state, '"cluster":"', '"cluster":"ff')""")
        await self.work(seen)
        await self.state("another history")
        await self.verb("take-over")
        await seen.reached(await self.add(3), 60)
        await self.state("running")
        self.assertNotIn("take-over", json.dumps(await self.verb("status")))


class WithPostgres(WithSqlite, ProjectedToPostgres):
    def lose(self, db: Any) -> None:
        db.execute("SELECT pg_terminate_backend(pg_backend_pid())")

    def role(self) -> Any:
        import psycopg2.extras
        self.sql(f"CREATE ROLE {self.name} LOGIN",
                 f"GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO {self.name}")
        return functools.partial(psycopg2.connect, self.url, user=self.name,
                                 cursor_factory=psycopg2.extras.RealDictCursor)

    async def test_a_restored_database_catches_up_without_a_new_event(self) -> None:
        await self.work(seen := self.seen())
        await seen.reached(await self.add(1), 60)
        dumped, = self.sql("SELECT position FROM troupe_positions")
        await seen.reached(at := await self.add(2), 60)
        self.sql("BEGIN", f"UPDATE troupe_positions SET position = '{dumped}'", "DELETE FROM seen WHERE n = 2")
        await seen.reached(at, 60)
        self.assertEqual(self.rows(), of(1, 1, 2))

    async def test_a_wait_for_the_lock_names_its_stalled_holder(self) -> None:
        timeouts = set()
        seen = self.seen(1, lambda n, db: timeouts.add(db.execute("SHOW lock_timeout").fetchone()), on_error="park")
        await self.work(seen)
        await seen.reached(await self.add(1), 60)
        with self.connect() as frozen, frozen.transaction():
            frozen.execute(f"SELECT pg_advisory_xact_lock({int(_bookkeeping._hash(f'public/{self.name}'), 16)})")
            at = await self.add(2)
            await self.logged(cause := f"backend {frozen.info.backend_pid} (idle in transaction)")
            await self.until(lambda: cause in run_troupe("projection", "status", self.name, url=self.node.url).out)
            await self.until(lambda: self.sql("SELECT 1 FROM pg_locks WHERE NOT granted"))
        await seen.reached(at, 60)
        self.assertEqual((self.rows(), timeouts), (of(1, 1, 2), {("0",)}))

    async def test_a_role_that_may_only_write_rows_runs_and_rebuilds(self) -> None:
        async with await self.work(owner := self.seen()):
            await owner.reached(await self.add(0), 60)
        await self.rebuilds_in_place("may not create a schema", connect=self.role(), setup=(), reset=(), tables="seen")

    async def test_the_event_that_breaks_a_deferred_constraint_is_parked(self) -> None:
        self.sql("CREATE TABLE known AS SELECT 1 AS n UNION SELECT 3", "ALTER TABLE known ADD PRIMARY KEY (n)")
        at = [(await self.client.send("a", self.source.add(n))).position for n in (1, 2, 3)]
        await self.work(seen := self.seen(on_error="park", setup=SEEN.replace(
            "n INTEGER", "n INTEGER REFERENCES known INITIALLY DEFERRED", 1)))
        await seen.reached(at, 60)
        self.assertEqual(self.rows(), of(1, 1, 3))

    async def test_names_with_a_schema_rebuild_in_place(self) -> None:
        await self.rebuilds_in_place("has a schema in its name", insert="INSERT INTO public.seen VALUES ({n}, 1)")

    async def test_a_listed_table_that_is_written_with_its_schema_rebuilds_in_place(self) -> None:
        self.sql(SEEN)
        await self.rebuilds_in_place("has a schema in its name", insert="INSERT INTO public.seen VALUES ({n}, 1)",
                                     setup=(), reset=(), tables="seen")

    async def test_a_table_that_is_listed_with_its_schema_rebuilds_in_place(self) -> None:
        self.sql(SEEN)
        await self.rebuilds_in_place("has a schema in its name", setup=(), reset=(), tables="public.seen")

    async def test_a_namesake_in_another_schema_is_never_written_twice(self) -> None:
        self.sql(SEEN, "CREATE SCHEMA other", "CREATE TABLE other.seen (n INTEGER)")
        old, new = (self.seen(version, lambda n, db: db.execute("INSERT INTO other.seen VALUES (1)"), setup=(),
                              reset=(), tables="seen", insert="INSERT INTO public.seen VALUES ({n}, 1)")
                    for version in (1, 2))
        async with await self.work(old):
            await old.reached(await self.add(1), 60)
        await self.work(new)
        self.assertIn("other.seen", await self.logged("add it to `tables`"))
        self.assertEqual(self.sql("SELECT n FROM other.seen"), [1])

    async def test_a_function_that_commits_rebuilds_in_place(self) -> None:
        await self.rebuilds_in_place("commits", then=lambda n, db: db.connection.commit())

    async def test_a_swap_keeps_grants_views_sequences_and_foreign_keys(self) -> None:
        import psycopg2
        setup = ["DROP TABLE IF EXISTS seen", "CREATE TYPE kind AS ENUM ('a')",
                 "CREATE TABLE seen (n INT PRIMARY KEY, version INT, id SERIAL, kind kind DEFAULT 'a')"]
        old, new = (self.seen(version, setup=setup, reset="DROP TABLE seen; DROP TYPE kind",
                              connect=lambda: psycopg2.connect(self.url)) for version in (1, 2))
        async with await self.work(old):
            await old.reached(await self.add(1, 2), 60)
        self.sql("CREATE VIEW a AS SELECT * FROM seen", "CREATE VIEW b AS SELECT max(version) FROM a",
                 "CREATE TABLE stars (n INT REFERENCES seen)", "INSERT INTO stars VALUES (1)")
        reader = self.role()
        await self.work(new)
        await self.logged("of version 2, is live")
        await new.reached(await self.add(3), 60)
        self.assertRaisesRegex(Exception, "foreign key", self.sql, "INSERT INTO stars VALUES (9)")
        self.assertEqual(self.sql("SELECT id FROM seen ORDER BY id"), [1, 2, 3])
        with contextlib.closing(reader()) as connection, connection.cursor() as cursor:
            cursor.execute("SELECT max FROM b, seen")
            self.assertEqual(cursor.fetchone(), {"max": 2})

    async def test_parallel_workers_outlast_a_deadlock_and_park_nothing(self) -> None:
        meeting, order, met = threading.Barrier(2), [1, 2], []

        def cross(n: int, db: Any) -> None:
            first = 1
            with contextlib.suppress(threading.BrokenBarrierError):
                if not met:
                    first = order[meeting.wait(.5)]
                    db.execute(f"UPDATE total SET n = n WHERE id = {first}")
                    met.append(meeting.wait(60))
                    db.execute(f"UPDATE total SET n = n WHERE id = {3 - first}")
            if meeting.broken:
                meeting.reset()

        self.sql("CREATE TABLE total AS SELECT generate_series(1, 2) AS id, 0 AS n")
        seen, sent = self.seen(1, cross, parallel=True, on_error="park"), 0
        await self.work(seen, name="one", patience=60)
        await self.work(seen, name="two", patience=60)
        while not met:
            await seen.reached(await self.add(*range(sent, sent := sent + 8)), 60)
            self.assertLess(sent, 80, "the workers never wrote at the same time")
        self.assertEqual((self.rows(), await self.parked()), (of(1, *range(sent)), []))

    async def test_copies_of_a_database_each_get_all_events(self) -> None:
        async with await self.work(seen := self.seen()):
            await seen.reached(await self.add(0), 60)
        postgres().sql(f"CREATE DATABASE copy TEMPLATE {self.dbname}")
        copy = self.seen(connect=lambda: self.connect.func(self.url.replace(f"/{self.dbname}?", "/copy?")))
        await self.work(seen)
        await self.work(copy)
        at = await self.add(*range(1, 20))
        await asyncio.gather(seen.reached(at, 60), copy.reached(at, 60))


class AnyDatabase(Projected):
    """What does not depend on the kind of database, and so runs with one."""

    def test_the_cause_wait_has_two_names(self) -> None:
        def receive(events: list[Stored[Added]]) -> None:
            pass

        for make in functools.partial(self.seen, 1), lambda **given: troupe.subscription(Tally, **given)(receive):
            waits = [make(**given)._cause_wait for given in ({}, {"cause_wait": 0}, {"patience": 2})]
            self.assertEqual(waits, [5, 0, 2])
            self.assertRaisesRegex(ValueError, "cause_wait: expected 0 or more", make, cause_wait=-1)
            self.assertRaisesRegex(TypeError, "only one", make, cause_wait=1, patience=1)

    async def test_a_connection_is_closed_even_if_the_wait_for_that_is_cancelled(self) -> None:
        thread, free = _projection_runner._Thread(self.seen()), threading.Event()
        self.addCleanup(free.set)
        working = asyncio.create_task(thread.call(lambda tables: free.wait(60)))
        closing = asyncio.create_task(thread.close())
        await self.until(lambda: thread._tables)
        await cancel(closing)
        free.set()
        await working
        await asyncio.to_thread(thread._executor.shutdown)
        self.assertIsNone(thread._tables)

    async def test_wait_says_why_it_has_stopped_and_nothing_recovers_meanwhile(self) -> None:
        by_shard = {position.shard: n for n, position in enumerate(await self.add(*range(20)))}
        first, second, healthy = list(by_shard.values())[:3]
        broken = {100, 200}

        def check(n: int, db: Any) -> None:
            if n in broken:
                raise ValueError(f"{n} is not liked")

        async def add(entity: int, n: int) -> troupe.Position:
            return (await self.client.send(f"e{entity}", self.source.add(n))).position

        async def fails(at: troupe.Position, text: str) -> None:
            said = ""

            def is_said() -> bool:
                nonlocal said
                with self.assertRaises(troupe.Timeout) as caught:
                    seen.wait(at, 0)
                return bool(re.search(text, said := str(caught.exception)))
            with contextlib.suppress(TimeoutError):
                await self.until(is_said)
            self.assertRegex(said, text)

        seen = self.seen(1, check)
        worker = await self.work(seen)
        stops = {100: await add(first, 100), 200: await add(second, 200)}
        for n, at in stops.items():
            await fails(at, f'its state is "stopped" at {at}, with the error: .*{n} is not liked')
        for n in 1, 2:
            await seen.reached(await add(healthy, n), 60)
        while not self.log.empty():
            self.assertNotIn("recovered", self.log.get_nowait().message)
        broken.clear()
        await self.logged("has recovered")
        await worker.aclose()
        await fails(await add(healthy, 3), 'its state is "no worker"$')

    async def test_an_exception_that_looks_like_a_code_of_the_database_is_the_events(self) -> None:
        seen = self.seen(1, lambda n, db: {1: 0}[n], on_error="park")
        await self.work(seen)
        await seen.reached(await self.add(1, 5301, 400012), 60)
        self.assertEqual(len(await self.parked()), 2)

    async def test_it_stops_at_an_event_until_that_is_skipped_and_pauses(self) -> None:
        seen = self.seen(1, lambda n, db: 1 / n)
        await self.work(seen)
        at = await self.add(0, 1)
        await self.state("stopped")
        await self.verb("skip")
        await seen.reached(at, 60)
        await self.verb("pause")
        self.assertRaises(troupe.Timeout, seen.wait, at := await self.add(2), .1)
        await self.verb("resume")
        await seen.reached(at, 60)
        self.assertEqual((self.rows(), len(await self.parked())), (of(1, 1, 2), 1))

    async def test_a_start_of_now_holds_for_rebuilds_too(self) -> None:
        await self.add(1)
        seen = self.seen(start="now")
        await self.work(seen)
        await self.state("running")
        await seen.reached(at := await self.add(2), 60)
        await asyncio.to_thread(seen.rebuild)
        await seen.reached(at, 60)
        self.assertEqual(self.rows(), of(1, 2))

    async def test_another_claimant_of_the_name_is_refused(self) -> None:
        seen = self.seen()
        async with await self.work(seen):
            await seen.reached(await self.add(1), 60)
        for other in (self.seen(tag="big"), self.seen(setup="CREATE TABLE other (n INT)"),
                      projection(self.source, connect=self.connect, name=self.name, reset="x")(lambda event, db: 0)):
            with self.assertRaisesRegex(troupe.BadRequest, "in this database the name belongs to projected.py:seen"):
                await Worker(other, nodes=self.node.url).serve()
            self.assertRaises(troupe.BadRequest, other.rebuild)

    async def test_wait_asks_for_a_rebuild_when_the_history_is_another(self) -> None:
        seen = self.seen()
        with Node(args=["--shards", "4"]) as earlier:
            async with await self.work(self.source, seen, nodes=earlier.url), troupe.AsyncClient(earlier.url) as client:
                await seen.reached([(await client.send("e1", self.source.add(9))).position for _ in range(3)], 60)
        at = await self.add(1)
        with self.assertRaisesRegex(troupe.Gone, "needs a rebuild"):
            await seen.reached(at, 60)
        await self.work(seen)
        await self.state("another history", instances=1)
        await self.verb("rebuild")
        await seen.reached(at, 60)
        self.assertEqual(self.rows(), of(1, 1))

    async def test_the_advice_to_rebuild_has_the_name_that_the_cluster_knows(self) -> None:
        await self.add(1)
        await self.work(self.seen(1, lambda n, db: (db.connection.commit(), 1 / 0), name=f"my list {self.name}"))
        await self.logged("troupe projection rebuild my_list_")

    async def test_a_worker_of_another_cluster_leaves_the_tables_alone(self) -> None:
        seen = self.seen()
        await self.work(seen)
        await seen.reached(await self.add(1), 60)
        await seen.reached(await self.add(2), 60)
        with Node(args=["--shards", "4"]) as trial:
            async with await self.work(self.seen(version=2), nodes=trial.url):
                await self.logged("its tables belong to the cluster")
                listed = await asyncio.to_thread(run_troupe, "projection", "list", url=trial.url)
                self.assertIn("another history", listed.out)
                with mock.patch("troupe._projection_runner._CHALLENGE_SECONDS", 60):  # however slow the machine is
                    taken = await asyncio.to_thread(run_troupe, "projection", "rebuild", self.name, "--timeout", "60s",
                                                    url=trial.url)
                self.assertIn("a worker of another cluster writes the tables", taken.err)
                await seen.reached(await self.add(3), 60)
        self.assertEqual(self.rows(), of(1, 1, 2, 3))


class OnlySqlite(Projected):
    async def test_copies_of_a_file_each_get_all_events(self) -> None:
        async with await self.work(seen := self.seen()):
            await seen.reached(await self.add(0), 60)
        copy = self.seen(connect=functools.partial(sqlite3.connect, shutil.copy(self.path, self.path + "2")))
        await self.work(seen)
        await self.work(copy)
        at = await self.add(*range(1, 20))
        await asyncio.gather(seen.reached(at, 60), copy.reached(at, 60))

    async def test_rebuild_waits_for_a_writer(self) -> None:
        def connect() -> Any:
            connection = self.connect()
            connection.set_trace_callback(lambda sql: sql.startswith("UPDATE") and writer.commit())
            return connection

        self.seen().rebuild()
        writer = self.stack.enter_context(contextlib.closing(self.connect()))
        writer.execute("PRAGMA journal_mode = WAL")
        writer.execute("INSERT INTO seen VALUES (1, 1)")
        self.seen(connect=connect).rebuild()
        self.assertEqual(self.rows(), of(1, 1))

    async def test_an_emptied_shadow_is_made_again(self) -> None:
        async with await self.work(old := self.seen()):
            await old.reached(await self.add(1), 60)
        async with await self.work(self.seen(2, lambda n, db: 1 / 0)):
            await self.logged("ZeroDivisionError")
        open(f"{self.directory}/{self.leftovers()[0]}", "w").close()
        await self.work(self.seen(2))
        await self.logged("generation 3, of version 2, is live")

    async def test_triggers_fire_once_and_first_rows_are_not_doubled(self) -> None:
        seen = self.seen(reset=["DROP TABLE seen", "DROP TABLE total"], setup=[
            SEEN, "CREATE TABLE total (n INTEGER)", "INSERT INTO total VALUES (0)",
            "CREATE TRIGGER sum AFTER INSERT ON seen BEGIN UPDATE total SET n = n + new.n; END"])
        await self.work(seen)
        await self.add(1, 2)
        await asyncio.to_thread(seen.rebuild)
        await self.logged("is live")
        await seen.reached(await self.add(4), 60)
        self.assertEqual(self.sql("SELECT n FROM total"), [7])

    async def test_a_function_of_the_connection_rebuilds_in_place(self) -> None:
        def connect() -> Any:
            connection = self.connect()
            connection.create_function("same", 1, int)
            return connection

        await WithSqlite.rebuilds_in_place(self, "same exists only", connect=connect,
                                           insert="INSERT INTO seen VALUES (same({n}), 1)")

    async def test_an_event_that_is_newer_than_the_program_is_not_parked(self) -> None:
        earlier = type("Earlier", (OldTally,), {}, name=self.name)
        old = projection(earlier, connect=self.connect, name=self.name, on_error="park")(lambda event, db: None)
        sent = await self.client.send("n", self.source.add())
        await self.work(old)
        self.assertIn("stored in version 2", await self.logged("stops"))
        await self.state("stalled")
        self.assertRaises(troupe.Timeout, old.wait, sent.position, 0)

    async def test_a_database_that_is_away_shows_in_the_cluster(self) -> None:
        away = [True]
        seen = projection("account", name=self.name, connect=lambda: sqlite3.connect("/" if away else self.path))(
            lambda event, db: None)
        await self.work(seen)
        await self.state("stalled")
        away.clear()
        await seen.reached((await self.client.send("a", Command.json("account", "Open", {}))).position, 60)


class Slips(unittest.TestCase):
    def test_options_are_checked_where_the_projection_is_defined(self) -> None:
        def rows(event: Stored[Added], db: Any) -> None:
            pass

        with contextlib.closing(sqlite3.connect(":memory:")) as opened:
            for options, text in [({"on_error": "skip"}, '"stop" or "park"'), ({"version": "2"}, "version"),
                                  ({"start": "end"}, "start"), ({"connect": opened}, "opens a new connection"),
                                  ({"tables": [Tally]}, "tables"), ({"setup": SEEN, "tables": "seen"}, "reset"),
                                  ({"drop": "x"}, "drop")]:
                with self.assertRaisesRegex((TypeError, ValueError), text):
                    projection(Tally, **{"connect": list, **options})(rows)
        self.assertRaisesRegex(TypeError, "two arguments", projection(Tally, connect=list), lambda event: None)
