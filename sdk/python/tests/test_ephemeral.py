"""`TestNode`, the real node in users' tests."""
import asyncio
import contextlib
import os
import sqlite3
import tempfile
import unittest
from dataclasses import dataclass
from datetime import timedelta
from unittest import mock

from node import trouped
from troupe import Aggregate, Run, Send, Stored, Timer, Unavailable, command, current_step, process, projection
from troupe.testing import TestNode


@dataclass
class Rung:
    day: int


class Bell(Aggregate):
    @command
    def ring(self, day: int) -> list[Rung | Timer]:
        return [Rung(day), Timer("again", Bell.ring(day + 1), days=1)]


@dataclass
class Noted:
    day: int


class Account(Aggregate):  # A node with the examples would refuse this name.
    @command
    def note(self, day: int) -> Noted:
        return Noted(day)


@process(Bell)
async def listen(event: Stored[Rung], send: Send) -> None:
    await asyncio.to_thread(os.getpid)
    if event.id == "cracked":
        raise RuntimeError("no sound")
    await send("log", Account.note(event.data.day))


class Ephemeral(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = directory.name
        real = {"TMPDIR": directory.name, "TROUPE_URL": "tcp://127.0.0.1:9", "TROUPE_TOKEN_FILE": "/no/such/file",
                "TROUPED": os.path.abspath(trouped())}
        patch = mock.patch.dict(os.environ, real)
        patch.start()
        self.addCleanup(patch.stop)

    def test_timers_fire_at_their_own_times_and_all_that_follows_is_done(self):
        database = self.directory + "/days.db"

        @projection(Account, connect=lambda: sqlite3.connect(database), setup="CREATE TABLE days (day INTEGER)")
        def days(event: Stored[Noted], db) -> None:
            db.execute("INSERT INTO days VALUES (?)", (event.data.day,))

        def stored():
            connection = sqlite3.connect(database, timeout=60)
            self.addCleanup(connection.close)
            return [day for day, in connection.execute("SELECT day FROM days")]

        with TestNode(Bell, Account, listen, days, timeout=120) as node:
            node.client.send("b", Bell.ring(0))
            node.wait_until_idle()
            self.assertEqual(stored(), [0])
            node.advance(hours=23)
            self.assertEqual(stored(), [0])
            now = node.advance(timedelta(days=9, hours=1))
            self.assertEqual(stored(), list(range(11)))
            times = [event.time for event in node.client.events(Bell, "b")]
            self.assertEqual([(time - times[0]).days for time in times], list(range(11)))
            self.assertEqual((now - times[0]).days, 10)
            self.assertRaisesRegex(ValueError, "only forward", node.advance, days=-1)
            self.assertRaisesRegex(TypeError, "days=3", node.advance, 3)
        self.assertEqual([name for name in os.listdir(self.directory) if "days.db" not in name], [])
        self.assertRaisesRegex(Unavailable, "closed", node.wait_until_idle)

    def test_the_clock_stops_at_each_sleep_timeout_and_backoff(self):
        def strike(fails: int) -> int:
            if current_step().attempt <= fails:
                raise OSError("jammed")
            return current_step().attempt

        @process(Account)
        async def chime(event: Stored[Noted], run: Run) -> None:
            if event.id == "start":
                await run.send("log", Account.note(await run.step("soon", strike, 1)))
                await run.sleep("rest", timedelta(days=1))
                await run.send("log", Account.note(await run.step("late", strike, 2, backoff=(86400, 86400))))
                with contextlib.suppress(TimeoutError):
                    await run.wait_for(Bell, "never", Rung, timeout=timedelta(days=2))
                await run.send("log", Account.note(0))

        with TestNode(Bell, Account, chime, timeout=120) as node, self.assertLogs("troupe"):
            node.client.send("start", Account.note(0))
            node.wait_until_idle()
            self.assertEqual([event.data.day for event in node.client.events(Account, "log")], [2])
            node.advance(days=2, hours=1)
            self.assertEqual(len(list(node.client.events(Account, "log"))), 1)
            node.advance(days=30)
            events = list(node.client.events(Account, "log"))
            self.assertEqual([(event.data.day, (event.time - events[0].time).days) for event in events],
                             [(2, 0), (3, 3), (0, 5)])

    def test_what_is_stuck_is_named(self):
        with TestNode(Bell, Account, listen, timeout=.1) as node, self.assertLogs("troupe"):
            node.client.send("cracked", Bell.ring(0))
            for _ in range(1000):
                with self.assertRaisesRegex(AssertionError, "not idle after 0.1 s") as caught:
                    node.wait_until_idle()
                if "no sound" in str(caught.exception):
                    break
            self.assertRegex(str(caught.exception), "process manager listen .*bell/cracked.*no sound")

    def test_a_node_that_cannot_start_says_why(self):
        with self.assertRaisesRegex(Unavailable, "--data cannot be used with --ephemeral"):
            TestNode(Bell, options=["--data", self.directory])
