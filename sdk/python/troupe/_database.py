"""Gives projections one interface to the application's database: a DB-API driver, SQLAlchemy or Django.

This module never imports one of those libraries before the application has.
"""
import contextlib
import importlib
import re
import sys
import threading
from collections.abc import Callable, Iterator, Mapping
from typing import Any

_WRITE = re.compile(r"\s*(INSERT|UPDATE|DELETE|REPLACE|MERGE|TRUNCATE)\b", re.I)
_CONTENTION = re.compile(r"40001|40P01|55P03|database (table |schema )?is locked")
# SQLSTATEs of connections, resources, operators and privileges, and what SQLite says in those cases
_OUTAGE = re.compile(r"(08|53|57P|58)\w+$|25006|42501|database or disk is full|disk I/O error|attempt to write a read")
_VIOLATION = re.compile(r"23\w{3}$|FOREIGN KEY constraint failed")
_watching = threading.local()


def _library(value: object) -> set[str]:
    return {cls.__module__.partition(".")[0] for cls in type(value).__mro__}


def _said(error: BaseException | None, pattern: re.Pattern[str]) -> bool:
    """ORMs and users wrap the driver's error, so this looks at its causes too."""
    for _ in range(10):
        if error is None:
            break
        code = getattr(error, "sqlstate", None) or getattr(error, "pgcode", None)
        if (code or not str(error)[:1].isdigit()) and pattern.match(str(code or error)):  # KeyError(5301) has no code
            return True
        error = error.__cause__ or error.__context__
    return False


def is_contention(error: BaseException) -> bool:
    """A deadlock, a serialization failure or a lock that was not free in time."""
    return _said(error, _CONTENTION)


def is_outage(error: BaseException) -> bool:
    """True if the database is unreachable, full or read-only, so that the event is not to blame."""
    return _said(error, _OUTAGE)


def is_violation(error: BaseException) -> bool:
    """True if the error is the violation of an SQL constraint."""
    return _said(error, _VIOLATION)


def _driver(connection: Any) -> Any:
    """The driver's connection inside a proxy of SQLAlchemy's pool."""
    return connection.dbapi_connection if "sqlalchemy" in _library(connection) else connection


class Connection:
    """One DB-API connection, used by one thread."""

    def __init__(self, connection: Any) -> None:
        self._given, self.driver = connection, _driver(connection)
        self.sqlite = any(getattr(sys.modules.get(name), "paramstyle", "") == "qmark" for name in _library(self.driver))
        self._autocommit = getattr(self.driver, "autocommit", None)
        self._adopt()

    def _adopt(self) -> None:
        self.driver.commit()  # What `connect` has set must outlast a rollback.
        if isinstance(self._autocommit, bool):
            if self.sqlite:  # True ends the open transaction, and -1 begins no other.
                self.driver.autocommit = True
            self.driver.autocommit = -1 if self.sqlite else False

    def release(self) -> None:
        """Leaves the connection open, as it was given."""
        if isinstance(self._autocommit, bool):
            self.driver.autocommit = self._autocommit

    def close(self) -> None:
        with contextlib.suppress(Exception):
            self.release()
        with contextlib.suppress(Exception):
            self._given.close()

    def execute(self, sql: str, *values: object) -> list[tuple[Any, ...]]:
        """Runs a statement with ? for each value, and returns its rows."""
        with contextlib.closing(self.driver.cursor()) as cursor:
            if self.sqlite:
                cursor.row_factory = None
            if values:
                cursor.execute(sql if self.sqlite else sql.replace("?", "%s"), values)
            else:
                cursor.execute(sql)
            self.changed: int = cursor.rowcount
            rows = cursor.fetchall() if cursor.description else []
            return [tuple(row.values() if isinstance(row, Mapping) else row) for row in rows]

    def column(self, sql: str, *values: object) -> list[Any]:
        return [row[0] for row in self.execute(sql, *values)]

    def _begin(self) -> None:
        if not getattr(self.driver, "in_transaction", True):  # sqlite3 does not begin one for all SQL.
            self.execute("BEGIN")

    @contextlib.contextmanager
    def transaction(self) -> Iterator[Any]:
        """Yields what a projection's function gets."""
        try:
            self._begin()
            with contextlib.closing(self.driver.cursor()) as cursor:
                yield cursor
            self.driver.commit()
        except BaseException:
            with contextlib.suppress(Exception):
                self.driver.rollback()
            raise

    @contextlib.contextmanager
    def savepoint(self) -> Iterator[None]:
        self.execute("SAVEPOINT troupe")
        try:
            yield
        except Exception:
            self.execute("ROLLBACK TO troupe")
            raise
        self.execute("RELEASE troupe")

    def end_event(self) -> None:
        """Raises if the projection's function has left the transaction aborted without raising an exception itself."""
        info = getattr(self.driver, "info", None)
        if getattr(info, "transaction_status", 0) == 3:
            raise RuntimeError("the function caught the error of a statement, which aborts the transaction in "
                               "PostgreSQL; use a savepoint or ON CONFLICT")

    def is_alive(self) -> bool:
        try:
            with self.transaction():
                return bool(self.execute("SELECT 1"))
        except Exception:
            return False

    def open_file(self, path: str) -> Connection:
        """A connection like this one to another SQLite file."""
        sqlite3 = importlib.import_module("sqlite3")
        sqlite3.register_converter("troupe_probe", lambda _: None)  # detect_types cannot be read, only tried.
        with self.savepoint():
            self.execute("CREATE TEMP TABLE troupe_probe (n troupe_probe DEFAULT 1)")
            self.execute("INSERT INTO troupe_probe DEFAULT VALUES")
            declared, named = self.execute('SELECT n, 1 AS "n [troupe_probe]" FROM troupe_probe')[0]
            self.execute("DROP TABLE temp.troupe_probe")
        other = sqlite3.connect(path, detect_types=(declared is None) + 2 * (named is None))
        other.row_factory, other.text_factory = self.driver.row_factory, self.driver.text_factory
        return Connection(other)

    @contextlib.contextmanager
    def watching(self, found: Callable[[str], None]) -> Iterator[None]:
        """Calls `found` before each write that this thread sends through another connection of an ORM."""
        def look(driver: object, sql: object) -> None:
            if driver is not self.driver and _WRITE.match(str(sql)):
                found(str(sql))

        def django_wrapper(execute: Callable[..., object], sql: str, params: Any, many: bool, context: Any) -> object:
            look(context["connection"].connection, sql)
            return execute(sql, params, many, context)

        with contextlib.ExitStack() as stack:
            if "django.db" in sys.modules and sys.modules["django.conf"].settings.configured:
                for one in sys.modules["django.db"].connections.all():
                    stack.enter_context(one.execute_wrapper(django_wrapper))
            if library := sys.modules.get("sqlalchemy"):
                hook = library.engine.Engine, "before_cursor_execute", _before_sqlalchemy_executes
                if not library.event.contains(*hook):
                    library.event.listen(*hook)
            _watching.look = look
            stack.callback(delattr, _watching, "look")
            yield


def _before_sqlalchemy_executes(connection: Any, cursor: object, sql: str, *_: object) -> None:
    if look := getattr(_watching, "look", None):
        look(_driver(connection.connection), sql)


class _SqlAlchemy(Connection):
    """The function gets a Session that has joined the transaction, so its `commit` only flushes."""

    def __init__(self, source: Any, session: Any = None) -> None:
        self._library = importlib.import_module("sqlalchemy")
        self._session = session or importlib.import_module("sqlalchemy.orm").Session(source)
        self._source, self._committing = source, False
        self._connection = source.connect() if hasattr(source, "raw_connection") else source
        if self._connection.in_transaction():
            self._connection.get_transaction().commit()
        self._chosen = self._session.get_bind
        self._session.get_bind = self._get_bind
        self._refuser = self._refuse_commit
        self._library.event.listen(self._connection, "commit", self._refuser)
        super().__init__(self._connection.connection)
        self._given = self._connection

    def _get_bind(self, *args: Any, **named: Any) -> Any:
        chosen = self._chosen(*args, **named)
        return self._connection if chosen.engine is self._source.engine else chosen

    def _refuse_commit(self, _: object) -> None:
        if not self._committing:
            raise RuntimeError("the function must not commit the connection; the projection does, with its position")

    def release(self) -> None:
        self._session.close()
        del self._session.get_bind
        self._library.event.remove(self._connection, "commit", self._refuser)
        super().release()
        if self._connection is not self._source:
            self._connection.close()

    @contextlib.contextmanager
    def transaction(self) -> Iterator[Any]:
        self._transaction = self._connection.begin()
        try:
            self._begin()
            yield self._session
            self._session.close()
            self._committing = True
            self._transaction.commit()
        except BaseException:
            for undo in (self._session.close, self._transaction.close, self.driver.rollback):
                with contextlib.suppress(Exception):
                    undo()
            raise
        finally:
            self._committing = False

    def end_event(self) -> None:
        self._session.flush()
        if not self._transaction.is_active:
            raise RuntimeError("the function rolled the transaction back; use session.begin_nested() for a part of it")
        self._session.commit()
        self._session.expunge_all()  # Each event finds the session as a new one.
        super().end_event()

    def open_file(self, path: str) -> Connection:
        engine = self._library.create_engine(self._source.engine.url.set(database=path, query={}),
                                             poolclass=self._library.pool.NullPool)
        kind = type(self._session)
        return _SqlAlchemy(engine, kind(bind=engine, autoflush=self._session.autoflush, info=self._session.info))


class _Django(Connection):
    """During a transaction, which is an `atomic` block, this connection is the thread's one for its alias."""

    def __init__(self, wrapper: Any) -> None:
        self._wrapper = wrapper
        wrapper.ensure_connection()
        super().__init__(wrapper.connection)
        self._given = wrapper

    def _adopt(self) -> None:
        self._autocommit = None

    @contextlib.contextmanager
    def transaction(self) -> Iterator[Any]:
        db, alias = importlib.import_module("django.db"), self._wrapper.alias
        if self._wrapper.connection is not self.driver:
            raise ConnectionError("Django has closed the connection")
        before, db.connections[alias] = db.connections[alias], self._wrapper
        try:
            with importlib.import_module("django.db.transaction").atomic(alias), self._wrapper.cursor() as cursor:
                yield cursor
        finally:
            db.connections[alias] = before

    def end_event(self) -> None:
        if self._wrapper.needs_rollback:
            raise RuntimeError("the function caught a database error or asked for a rollback; put the statement "
                               "into a transaction.atomic() of its own")
        super().end_event()

    def open_file(self, path: str) -> Connection:
        other = self._wrapper.copy()
        other.settings_dict["NAME"] = path
        return _Django(other)


def _own_django(wrapper: Any) -> Connection:
    own = importlib.import_module("django.db").connections[wrapper.alias].copy()
    own.settings_dict["AUTOCOMMIT"] = True
    return _Django(own)


def check_connect(connect: Any) -> None:
    """Raises for a `connect` that cannot work, without connecting."""
    libraries = _library(connect)
    if "AsyncEngine" in type(connect).__name__ or "async_" in type(connect).__name__:
        raise TypeError("connect: a projection runs in a thread; give it a synchronous Engine or sessionmaker")
    if "django" in libraries or "sqlalchemy" in libraries and hasattr(connect, "raw_connection"):
        return
    if not callable(connect) or hasattr(connect, "cursor"):
        raise TypeError("connect: expected a function that opens a new connection, a SQLAlchemy Engine or "
                        f"sessionmaker, or django.db.connection; found {connect!r:.80}")


def borrow(given: Any) -> Connection:
    """Uses what is open already: a DB-API connection, Django's, or an Engine, Connection or Session."""
    libraries = _library(given)
    if "django" in libraries:
        return _Django(importlib.import_module("django.db").connections[given.alias])
    if "sqlalchemy" in libraries and hasattr(given, "get_bind"):
        try:
            source = given.get_bind()
        except Exception as error:
            raise TypeError("connect: the Session needs one Engine; write sessionmaker(engine)") from error
        return _SqlAlchemy(source, given)
    if "sqlalchemy" in libraries and hasattr(given, "dialect"):
        return _SqlAlchemy(given)
    if not hasattr(given, "cursor"):
        raise TypeError(f"connect: expected a connection of sqlite3, psycopg or psycopg2, found {given!r:.80}")
    return Connection(given)


def open_connection(connect: Any) -> Connection:
    connect = getattr(connect, "session_factory", connect)  # A scoped_session would give the caller's own Session.
    given = connect() if callable(connect) else connect
    return _own_django(given) if "django" in _library(given) else borrow(given)
