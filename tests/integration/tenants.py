"""The application of erasing_owners.py and removal_log.py, and what their tests share."""
import contextlib
import os
import sqlite3
import sys
import tempfile
import unittest
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Annotated, Optional

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "sdk", "python"))
import unpacked  # noqa: E402
from cli import DONE, run_troupe  # noqa: E402
from node import Node, trouped, until  # noqa: E402
from troupe import (Aggregate, Client, Delete, Effect, Personal, Reply, Stored, Timer, Worker,  # noqa: E402
                    command, projection, unique)
from troupe.testing import TestNode  # noqa: E402

STAND_IN = r"^erased-\d+-\d+$"


@dataclass
class Registered:
    mail: Annotated[str, Personal("user")]


@dataclass
class Greeted:
    pass


class User(Aggregate, personal_metadata={"ip": Personal("user")}):
    mail: str = ""
    greetings: int = 0

    @command
    def register(self, mail: str) -> Registered:
        return Registered(mail)

    @command
    def greet(self, mail: str = "") -> Greeted:
        return Greeted()

    @command
    def wake(self) -> Greeted:
        return Greeted()

    @command
    def greet_later(self, seconds: float) -> Timer:
        return Timer("hello", User.greet(self.mail), after=timedelta(seconds=seconds))

    @command
    def wake_later(self) -> Timer:
        return Timer("wake", User.wake(), after=timedelta(days=300))

    @command
    def post(self, url: str) -> Effect:
        return Effect(url, body=self.mail, tries=1)

    @command
    def leave(self) -> Delete:
        return Delete()

    def evolve(self, event: Registered | Greeted) -> None:
        if isinstance(event, Registered):
            self.mail = event.mail
        else:
            self.greetings += 1


Email = unique("email", owner=User)


@dataclass
class Installed:
    tenant: str


@dataclass
class Visited:
    address: Annotated[str, Personal("user", by="tenant")]


@dataclass
class Used:
    amount: int


@dataclass
class Carried:
    total: int


class Meter(Aggregate):
    total: int = 0
    changed: Optional[datetime] = None
    version: int = 0
    last_event: str = ""

    @command
    def install(self, tenant: str) -> Installed:
        return Installed(tenant)

    @command
    def visit(self, address: str) -> Visited:
        return Visited(address)

    @command
    def visit_twice(self, address: str) -> tuple[Visited, Timer]:
        return Visited(address), Timer("visit", Meter.visit(address), after=timedelta(days=300))

    @command
    def tell(self, address: str) -> Reply[str, Visited]:
        return Reply(address, Visited(address))

    @command
    def remove(self, address: str) -> tuple[Visited, Delete]:
        return Visited(address), Delete()

    @command
    def give_up(self, address: str) -> Reply[str, Delete]:
        return Reply(address, Delete())

    @command
    def use(self, amount: int) -> Used:
        return Used(amount)

    @command
    def carry(self) -> Carried:
        return Carried(self.total)

    @command
    def reset(self) -> Carried:
        return Carried(0)

    def evolve(self, event: Installed | Visited | Used | Carried) -> None:
        self.changed, self.version, self.last_event = self.context.time, self.context.seq, type(event).__name__
        if isinstance(event, Used):
            self.total += event.amount
        elif isinstance(event, Carried):
            self.total = event.total


def totals(path):
    def forget(deleted: Stored[None], db) -> None:
        db.execute("DELETE FROM used WHERE id = ?", (deleted.id,))

    @projection(Meter, connect=lambda: sqlite3.connect(path), setup="CREATE TABLE used (id TEXT, amount INT)",
                reset="DROP TABLE used", name="totals", forget=forget)
    def rows(event: Stored[Used], db) -> None:
        db.execute("INSERT INTO used VALUES (?, ?)", (event.id, event.data.amount))
    return rows


class Case(unittest.TestCase):
    """One node on a fast clock. After `restore` the calls go to the restored node, whose clock is the machine's."""

    def start(self, *parts, options=()):
        os.environ["TROUPED"] = os.path.abspath(trouped())
        self.directory = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        self.backups = os.path.join(self.directory, "backups/")
        self.options = ["--shards", "4", *options]
        self.node = self.enterContext(TestNode(*parts, options=self.options))
        self.url, self.client = self.node.url, self.node.client

    @contextlib.contextmanager
    def worker(self, *parts):
        with contextlib.ExitStack() as stack:
            self.node._start_worker(Worker(*parts, nodes=self.url), stack)
            yield

    def attempt(self, *words, **options):
        return run_troupe(*words, url=self.url, **options)

    def call(self, *words, code=DONE, **options):
        result = self.attempt(*words, **options)
        self.assertEqual(result.code, code, result.out + result.err)
        return result

    def erase(self, *words, code=DONE):
        return self.call("erase", *words, "--why", "ticket 7", code=code)

    def pass_days(self, days):
        """Ends with a sweep, as each day does."""
        self.node.advance(days=days)
        until(self, lambda: self.attempt("sweep").code == DONE)

    def data(self, type, id):
        return [one.data for one in self.client.events(type, id)]

    def consumer(self, name):
        """The list fails until the first projection has joined."""
        return next((one for listed in self.attempt("projection", "list", "--json").lines
                     for one in listed["projections"] if one["name"] == name), {})

    def restore(self, *words, parts=(), lacks=()):
        """Returns the command's result. No restored file may have one of `lacks`."""
        data = os.path.join(tempfile.mkdtemp(dir=self.directory), "data")
        result = self.call("restore", self.backups, "--data", data, "--json", *words)
        self.assertEqual(unpacked.found(lacks, data), {})
        self.restored = self.enterContext(Node(data, self.options[2:]))
        self.url = self.restored.url
        self.client = self.enterContext(Client(self.url))
        if parts:
            self.enterContext(self.worker(*parts))
        return result
