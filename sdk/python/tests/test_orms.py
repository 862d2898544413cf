"""Projections that write through SQLAlchemy and Django."""
import asyncio
from collections.abc import Callable
from typing import Any

import django
import sqlalchemy as sa
from django.conf import settings
from django.db import connection, connections, models
from sqlalchemy import orm

from projected import Projected, ProjectedToPostgres
from tally import Added
from troupe import Stored, projection
from troupe.testing import project

settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
django.setup()
DEFAULTS = dict(connections["default"].settings_dict)


class Sum(orm.declarative_base()):  # type: ignore[misc]
    __tablename__ = "total"
    id = sa.Column(sa.Integer, primary_key=True)
    n = sa.Column(sa.Integer)


class Total(models.Model):
    id = models.AutoField(primary_key=True)
    n = models.IntegerField(default=0)

    class Meta:
        app_label, db_table = "shop", "total"


def with_session(n: int, session: orm.Session) -> None:
    total = session.get(Sum, 1) or Sum(id=1, n=0)
    total.n += n
    session.add(total)
    session.commit()


def with_django(n: int, _: object = None) -> None:
    Total.objects.get_or_create(id=1)
    Total.objects.update(n=models.F("n") + n)


class WithSqlite(Projected):
    key = "INTEGER"

    def engine(self, **options: Any) -> Any:
        engine = sa.create_engine("sqlite:///" + self.path, **options)
        self.stack.callback(engine.dispose)
        return engine

    def django(self) -> dict[str, Any]:
        return {"NAME": self.path}

    def configure(self) -> None:
        """Threads make their connection from these settings when they first need it."""
        connections.settings["default"] = {**DEFAULTS, **self.django()}
        connections["default"] = connections.create_connection("default")

    def total(self, connect: Any, write: Callable[[int, Any], object], version: int = 1, faults: int = 0) -> Any:
        left = [0] * faults

        def total(event: Stored[Added], db: Any) -> None:
            write(event.data.n * version, db)
            if event.data.n == 7 and left:
                raise KeyError(left.pop())

        return projection(self.source, connect=connect, name=self.name, tables="total", version=version)(total)

    async def asyncSetUp(self) -> None:
        await super().asyncSetUp()
        self.sql(f"CREATE TABLE total (id {self.key} PRIMARY KEY, n INTEGER)")

    async def counts_once(self, connect: Any, write: Callable[[int, Any], object] = with_session) -> None:
        """Through failures, and in a rebuild that has the live table beside it."""
        at, live = await self.add(100, 7), set()
        async with await self.work(old := self.total(connect, write, faults=3)):
            await old.reached(at, 60)
        self.assertEqual(self.sql("SELECT n FROM total"), [107])
        new = self.total(connect, lambda n, db: (write(n, db), live.update(self.sql("SELECT n FROM total"))), 2, 3)
        await self.work(new)
        await new.reached(at, 60)
        self.assertEqual((self.sql("SELECT n FROM total"), live), ([214], {107}))

    async def test_an_engine(self) -> None:
        await self.counts_once(self.engine())

    async def test_a_sessionmaker_of_an_engine_that_commits_by_itself(self) -> None:
        engine = self.engine(isolation_level="AUTOCOMMIT")
        await self.counts_once(orm.sessionmaker(engine))
        with engine.connect() as own:
            own.execute(sa.text("UPDATE total SET n = 0"))
        self.assertEqual(self.sql("SELECT n FROM total"), [0])

    async def test_waiting_leaves_the_callers_scoped_session_alone(self) -> None:
        scoped, at = orm.scoped_session(orm.sessionmaker(self.engine())), await self.add(1)
        await self.work(total := self.total(scoped, with_session))

        def request() -> None:
            scoped.add(Sum(id=2, n=5))
            total.wait(at, 60)
            scoped.commit()
            scoped.remove()

        await asyncio.to_thread(request)
        self.assertEqual(self.sql("SELECT n FROM total ORDER BY id"), [1, 5])

    async def test_the_connect_of_an_engine(self) -> None:
        await self.counts_once(self.engine().connect)

    async def test_a_raw_connection_that_commits_by_itself(self) -> None:
        await self.counts_once(self.engine(isolation_level="AUTOCOMMIT").raw_connection, lambda n, db: db.execute(
            f"INSERT INTO total VALUES (1, {n}) ON CONFLICT (id) DO UPDATE SET n = total.n + {n}"))

    async def test_django(self) -> None:
        self.configure()
        await self.counts_once(connection, with_django)

    async def test_a_session_that_rolls_back_fails_the_event(self) -> None:
        await self.add(1)
        await self.work(self.total(self.engine(), lambda n, db: (db.get(Sum, 1), db.rollback(), with_session(n, db))))
        self.assertRegex(await self.logged("stops"), "rolled the transaction back|must not commit")
        self.assertEqual(self.sql("SELECT n FROM total"), [])

    async def test_the_test_kit_takes_orms_and_fails_at_another_connection(self) -> None:
        self.configure()
        engine, events = self.engine(), {"a": [Added(5)]}

        def kit() -> None:
            with orm.Session(engine) as session:
                self.assertEqual(project(self.total(engine, with_session), session, events).get(Sum, 1).n, 5)
            project(self.total(connection, with_django), connection, events)
            self.assertEqual(Total.objects.get().n, 10)
            for write in (with_django, lambda n, db: with_session(n, session)):
                self.assertRaisesRegex(RuntimeError, "through another connection", project,
                                       self.total(self.connect, write), own := self.connect(), events)
                own.close()
            session.close()
            connections.close_all()

        await asyncio.get_running_loop().run_in_executor(None, kit)


class WithPostgres(WithSqlite, ProjectedToPostgres):
    key = "INTEGER GENERATED BY DEFAULT AS IDENTITY"

    def engine(self, **options: Any) -> Any:
        engine = sa.create_engine(self.url, **options)
        self.stack.callback(engine.dispose)
        return engine

    def django(self) -> dict[str, Any]:
        return {"ENGINE": "django.db.backends.postgresql", "NAME": self.dbname, "USER": "postgres",
                "HOST": self.url.partition("host=")[2].partition("&")[0]}

    async def test_a_write_through_another_connection_is_warned_of_and_not_doubled_by_a_rebuild(self) -> None:
        engine = self.engine()

        def apart(n: int, db: Any) -> None:
            with orm.Session(engine) as session:
                with_session(n, session)

        total = self.total(self.connect, apart)
        await self.work(total)
        await total.reached(at := await self.add(100, 7), 60)
        await self.logged("writes through another connection")
        await asyncio.to_thread(total.rebuild)
        await total.reached(at, 60)
        self.assertEqual(self.sql("SELECT n FROM total"), [107])
