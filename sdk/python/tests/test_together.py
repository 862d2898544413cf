"""`together` and `unique`, with a real node and real workers."""
import asyncio
import contextlib
import importlib
import itertools
import logging
import os
import random
import runpy
import sqlite3
import subprocess
import sys
import tempfile
from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest import mock

import purse
from bed import Bed, take
from node import ROOT, trouped
from purse import Billed, Moved, Purse, Short
from receiver import Receiver
from troupe import (Aggregate, BadRequest, Client, Command, Conflict, Internal, NotFound, Refused, Send, Stored,
                    Unavailable, Unknown, command, process, projection, require)

EXAMPLE = Path(ROOT, "docs/together/example.py")
ENV = dict(os.environ, PYTHONPATH=f"{ROOT}/sdk/python")
example = SimpleNamespace(**runpy.run_path(str(EXAMPLE)))


@dataclass
class Counted:
    what: str = ""


class Meter(Aggregate):
    counted: list[str] = []

    @command
    def count(self, most: int, what: str = "") -> Counted:
        require(len(self.counted) < most, "enough")
        return Counted(what)

    def evolve(self, event: Counted) -> None:
        self.counted.append(event.what)
        logging.getLogger("evolve").info(self.context.id)


class Course(Meter):
    pass


class Student(Meter):
    pass


class Case(Bed):
    receiver: Receiver
    numbers = itertools.count()

    @classmethod
    def setUpClass(cls) -> None:
        cls.receiver = cls.enterClassContext(Receiver())
        cls.options = ["--snapshot-every", "5", "--effects-allow", cls.receiver.destination]
        super().setUpClass()

    async def purses(self, *balances: int) -> list[str]:
        """Returns the ids of new purses, in the order in which a node locks them."""
        ids = [f"p{next(self.numbers):03}" for _ in balances]
        await asyncio.gather(*(self.client.send(id, Purse.move(balance)) for id, balance in zip(ids, balances)))
        return ids

    async def balances(self, *ids: str) -> list[int]:
        return [(await self.client.state(Purse, id)).balance for id in ids]


class Calls(Case):
    async def asyncSetUp(self) -> None:
        await super().asyncSetUp()
        self.worker = await self.work(Purse)

    async def test_each_part_has_its_result_and_a_retry_gets_the_same(self) -> None:
        a, b, c = await self.purses(10, 0, 1)
        parts = (b, Purse.move(3)), (c, Purse.has(1)), (a, Purse.move(-3), 1)
        with Client(self.node.url) as blocking:
            first = await asyncio.to_thread(blocking.together, *parts, command_id="once", metadata={"user": "ann"})
        again = await self.client.together(*parts, command_id="once", metadata={"user": "ann"})
        for sent, repeated in ((first, False), (again, True)):
            self.assertEqual([(one.reply, one.seq, one.events, one.repeated) for one in sent],
                             [(3, 2, 1, repeated), (None, 1, 0, repeated), (7, 2, 1, repeated)])
        for id, sent, retried in ((b, first[0], again[0]), (a, first[2], again[2])):
            self.assertEqual((await self.client.state(Purse, id, stale=True, after=sent.position)).balance, sent.reply)
            event, = await take(self.client.events(Purse, id, from_seq=2), 1)
            self.assertEqual((event.position, event.position, event.metadata, event.command_id),
                             (sent.position, retried.position, {"user": "ann"}, b"once"))

    async def test_a_refusal_by_the_last_part_leaves_the_first_unchanged(self) -> None:
        a, b = await self.purses(10, 2)
        with self.assertRaises(Short) as caught:
            await self.client.together((b, Purse.move(-5)), (a, Purse.move(5)))
        error = caught.exception
        self.assertEqual((error.failed_part, error.failed_entity, error.seq, error.reply), (0, f"purse/{b}", 1, 2))
        self.assertEqual(error.fields, {"balance": 2, "part": "all"})
        self.assertEqual((await self.client.send(a, Purse.move(1))).reply, 11)
        self.assertEqual([event.data async for event in self.client.events(Purse, a)], [Moved(10), Moved(1)])

    async def test_any_failure_names_its_part_and_writes_nothing(self) -> None:
        a, b = await self.purses(10, 2)
        for kind, said, part in [(Internal, "ZeroDivisionError", (b, Purse.divide(0))),
                                 (Conflict, "", (b, Purse.move(1), 0)),
                                 (BadRequest, "field by", (b, Command.json("purse", "Move", {"by": "x"}))),
                                 (NotFound, "Mvoe", (b, Command.json("purse", "Mvoe")))]:
            for parts in ([(a, Purse.move(1)), part], [part, (a, Purse.move(1))]):
                with self.subTest(kind), self.assertRaisesRegex(kind, said) as caught:
                    await self.client.together(*parts)
                self.assertEqual((caught.exception.failed_part, caught.exception.failed_entity),
                                 (parts.index(part), f"purse/{b}"))
        self.assertEqual(await self.balances(a, b), [10, 2])

    async def test_a_command_that_is_never_alone_needs_another(self) -> None:
        a, b = await self.purses(10, 0)
        with self.assertRaisesRegex(BadRequest, "Receive of purse must not be sent alone") as caught:
            await self.client.send(b, Purse.receive(1))
        self.assertIsNone(caught.exception.failed_part)
        with self.assertRaisesRegex(Internal, "timer later: Receive is declared with alone=False"):
            await self.client.send(b, Purse.receive_later())
        await self.client.together((a, Purse.move(-1)), (b, Purse.receive(1)))
        self.assertEqual(await self.balances(a, b), [9, 1])

    async def test_a_single_part_is_an_ordinary_command(self) -> None:
        @process(Purse, start="now")
        async def single(event: Stored[Billed], send: Send) -> None:
            await send.together((event.id, Purse.move(event.data.amount)))

        a, = await self.purses(1)
        self.assertEqual([one.reply for one in await self.client.together((a, Purse.move(1), 1))], [2])
        for kind, part in (Conflict, (a, Purse.move(1), 1)), (BadRequest, (a, Purse.receive(1))):
            with self.assertRaises(kind) as caught:
                await self.client.together(part)
            self.assertEqual(caught.exception.failed_part, 0)
        await self.work(single)
        await self.client.wait_for(single, (await self.client.send(a, Purse.bill(a, 5))).position)
        self.assertEqual(await self.balances(a), [7])

    async def test_timers_and_effects_happen_only_on_success(self) -> None:
        a, b = await self.purses(0, 1)
        with self.assertRaises(Short):
            await self.client.together((a, Purse.promise(100, self.receiver.url())), (b, Purse.move(-2)))
        await self.client.together((a, Purse.promise(7, self.receiver.url())), (b, Purse.move(-1)))
        fired, = await take(self.client.events(Purse, a, from_seq=2, follow=True), 1)
        self.assertEqual((fired.data, fired.together), (Moved(7), ""))
        self.assertEqual([one.body for one in await asyncio.to_thread(self.receiver.wait, 1)], [b"7"])
        self.assertEqual(await self.balances(a, b), [7, 0])

    async def test_a_part_deletes_its_entity_only_on_success(self) -> None:
        a, b, c = await self.purses(5, 0, 0)
        with self.assertRaises(Short):
            await self.client.together((a, Purse.close()), (b, Purse.has(1)))
        self.assertEqual(await self.balances(a), [5])
        await self.client.together((a, Purse.close()), (b, Purse.receive(5)), (c, Purse.close()))
        for deleted in (a, c):
            with self.assertRaises(NotFound) as caught:
                await self.client.together((b, Purse.move(-1)), (deleted, Purse.receive(1)))
            self.assertEqual(caught.exception.failed_part, 1)
        self.assertEqual(await self.balances(b), [5])

    async def test_a_missing_worker_writes_nothing_and_leaves_no_lock(self) -> None:
        a, = await self.purses(10)
        parts = (a, Purse.move(-1)), (a, example.Wallet.deposit(1))
        await (await self.work(example.Wallet)).aclose()
        with self.assertRaises((Unavailable, Unknown)) as caught:
            await self.client.together(*parts, timeout=.5)
        self.assertEqual(await self.balances(a), [10])
        await self.work(example.Wallet)
        await self.client.together(*parts, command_id=caught.exception.command_id, settled=True)
        self.assertEqual((await self.balances(a), (await self.client.state(example.Wallet, a)).balance), ([9], 1))

    async def test_readers_see_which_events_belong_together(self) -> None:
        path, seen = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")) + "/db", {}

        @process(Purse, start="now")
        async def watcher(event: Stored[Moved], send: Send) -> None:
            seen[event.id, event.seq] = event.together, event.together_events

        @projection(Purse, connect=lambda: sqlite3.connect(path), reset="DROP TABLE t", start="now",
                    setup="CREATE TABLE t (id, seq, together, events)")
        def table(event: Stored[Moved], db: sqlite3.Cursor) -> None:
            db.execute("INSERT INTO t VALUES (?, ?, ?, ?)", (event.id, event.seq, event.together,
                                                             event.together_events))

        await self.work(watcher, table)
        start = (await self.client.page(Purse, position="end")).position
        a, b = await self.purses(1, 0)
        positions = [one.position for one in await self.client.together((a, Purse.move(-1)), (b, Purse.move(1)))]
        fed = {(one.id, one.seq): (one.together, one.together_events)
               for one in await take(self.client.feed(Purse, position=start), 4)}
        self.assertRegex(id := fed[a, 2][0], "^[0-9a-f]{32}$")
        self.assertEqual(fed, {(a, 1): ("", 0), (b, 1): ("", 0), (a, 2): (id, 2), (b, 2): (id, 2)})
        await self.client.wait_for(watcher, positions)
        await asyncio.to_thread(table.wait, positions, 30)
        with contextlib.closing(sqlite3.connect(path)) as db:
            self.assertEqual((seen, {row[:2]: row[2:] for row in db.execute("SELECT * FROM t")}), (fed, fed))


class Processes(Case):
    async def test_a_process_manager_that_is_killed_gets_the_same_outcomes_again(self) -> None:
        await self.work(Purse)
        payer, paid, unpaid, invalid = await self.purses(10, 0, 0, 0)
        expected = [f"{paid} left 6", f"{unpaid} part 0 purse/{payer}: only 6 left",
                    f"{invalid} part 0 purse/{'x' * 14}: field id: needs 1 to"]

        def start(*words: str) -> Any:
            worker = self.enterContext(subprocess.Popen([sys.executable, purse.__file__, *words], text=True,
                                                        env=dict(ENV, TROUPE_URL=self.node.url),
                                                        stdout=subprocess.PIPE))
            self.addCleanup(worker.kill)
            return worker

        async def line(worker: Any) -> str:
            return (await asyncio.wait_for(asyncio.to_thread(worker.stdout.readline), 60)).strip()

        first, positions = start("--hang"), []
        bills = (paid, payer, 4), (unpaid, payer, 7), (invalid, "x" * 200_000, 1)
        for (id, *bill), outcome in zip(bills, expected):
            positions.append((await self.client.send(id, Purse.bill(*bill))).position)
            self.assertEqual(await line(first), outcome)
        first.kill()
        await self.client.send(payer, Purse.move(100))
        second = start()
        self.assertEqual(sorted([await line(second) for _ in bills]), expected)
        await self.client.wait_for("billing", positions)
        self.assertEqual(await self.balances(payer, paid, unpaid, invalid), [106, 4, 0, 0])


class Workers(Case):
    async def test_an_entity_that_is_only_in_transactions_gets_snapshots(self) -> None:
        worker = await self.work(Meter)
        for _ in range(23):
            with self.assertRaises(Refused):  # A snapshot must not hold an event of a call that then fails.
                await self.client.together(("a", Meter.count(99, "x")), ("b", Meter.count(99, "x")),
                                           ("c", Meter.count(0)))
            await self.client.together(*((id, Meter.count(99)) for id in "abc"))
        await worker.aclose()
        self.node.terminate()  # A running node writes its snapshots a little later.
        self.node.start()
        await self.work(Meter)
        with self.assertLogs("evolve") as log:
            logging.getLogger("evolve").info("no event need be replayed")
            self.assertEqual([(await self.client.state(Meter, id)).counted for id in "abc"], [[""] * 23] * 3)
        replayed = Counter(record.message for record in log.records)
        self.assertLessEqual(max(replayed.values()), 10, replayed)

    async def test_transfers_go_on_across_a_deploy(self) -> None:
        class Next(Purse, name="purse"):
            @command
            def release(self) -> None:
                pass

        old = await self.work(Purse)
        ids, transfers, done = await self.purses(*[1000] * 6), [], False

        async def transfer(caller: int) -> None:
            choose = random.Random(caller)
            while not done:
                source, target = choose.sample(ids, 2)
                await self.client.together((source, Purse.move(-1)), (target, Purse.receive(1)))
                transfers.append((source, target))

        async def some_more() -> None:
            goal = len(transfers) + 30
            while len(transfers) < goal and not callers.done():
                await self.client.state(Purse, ids[0])

        callers = asyncio.gather(*map(transfer, range(8)))
        await some_more()
        await self.work(Next)
        await self.client.send(ids[0], Next.release())
        await some_more()
        await old.aclose()
        await some_more()
        done = True
        await callers
        sources, targets = map(Counter, zip(*transfers))
        self.assertEqual(await self.balances(*ids), [1000 - sources[id] + targets[id] for id in ids])


class Examples(Case):
    async def test_the_example_runs(self) -> None:
        done = subprocess.run([sys.executable, EXAMPLE], env=dict(ENV, TROUPED=trouped()), text=True, timeout=120,
                              capture_output=True)
        self.assertEqual((done.stdout.splitlines(), done.returncode),
                         (["course/math: the course is full", "wallet/ann: only 30 left; bob has 70",
                           "the username is taken", "Anna ANN"], 0), done.stderr)

    async def test_16_callers_fill_exactly_24_seats(self) -> None:
        """Each student applies for 4 courses of 6 seats, and may take 2. A seat can stay free only by a fault."""
        async def apply(student: int, course: str) -> tuple[str, str] | None:
            with contextlib.suppress(Refused):
                await self.client.together((course, Course.count(6, str(student))),
                                           (student, Student.count(2, course)))
                return str(student), course
            return None

        for _ in range(2):
            await self.work(Course, Student)
        accepted = sorted(filter(None, await asyncio.gather(*(apply(student, course) for student in range(16)
                                                              for course in "abcd"))))
        by_course = [(student, id) for id in "abcd" for student in (await self.client.state(Course, id)).counted]
        by_student = [(one.id, course) async for one in self.client.entities(Student)
                      for course in (await self.client.state(Student, one.id)).counted]
        self.assertEqual((len(accepted), sorted(by_course), sorted(by_student)), (24, accepted, accepted))
        self.assertLessEqual(max(Counter(student for student, _ in accepted).values()), 2)

    async def test_the_shop_cancels_no_order_for_an_article_that_stays_unsold(self) -> None:
        with mock.patch.object(sys, "path", [f"{ROOT}/docs/shop/python", *sys.path]):
            shop, Line = importlib.import_module("shop"), importlib.import_module("order").Line
        await self.work(shop.Order, shop.Stock, shop.fulfilment)

        async def order(id: str, *skus: str) -> str:
            sent = await self.client.send(id, shop.Order.place("ann", [Line(sku, 1, 1) for sku in skus]))
            await self.client.wait_for(shop.fulfilment, sent.position)
            return (await self.client.state(shop.Order, id)).status

        async def race(sku: str) -> list[str]:
            await self.client.send(sku, shop.Stock.add(1))
            return await asyncio.gather(order("more-" + sku, sku, "sold-out"), order("only-" + sku, sku))

        self.assertEqual(await asyncio.gather(*(race(f"a{n}") for n in range(20))), [["cancelled", "confirmed"]] * 20)
        many = [f"b{n}" for n in range(15)]
        await asyncio.gather(*(self.client.send(sku, shop.Stock.add(2)) for sku in many))
        self.assertEqual([await order("short", *many, "sold-out"), await order("invalid", "b0", "no such id"),
                          await order("large", *many, *many)], ["cancelled", "cancelled", "confirmed"])
        self.assertEqual({(await self.client.state(shop.Stock, sku)).available for sku in many}, {0})

    async def test_a_name_has_one_owner_and_a_rename_frees_it(self) -> None:
        Username, User = example.Username, example.User
        await self.work(Username, User)

        async def owner(name: str) -> str | None:
            return await self.client.query(Username.id(name), Username.owner_())

        results = await asyncio.gather(*(self.client.together((user, User.register(name)), Username.claim(name, user))
                                         for user, name in enumerate(["Ann", " ann", "ＡＮＮ", "ANN"] * 4)),
                                       return_exceptions=True)
        self.assertEqual(Counter(str(one) for one in results if isinstance(one, Exception)),
                         {"the username is taken": 15})
        winner, = [one.id async for one in self.client.entities(User)]
        await self.client.send(*Username.claim("bob", "other"))
        with self.assertRaisesRegex(Refused, "taken"):
            await self.client.together((winner, User.rename("Bob")), *Username.rename("ann", "Bob", winner))
        await self.client.together((winner, User.rename("aNN")), *Username.rename("ann", "aNN", winner))
        self.assertEqual((await owner("ann"), await owner("bob")), (winner, "other"))
        await self.client.together((winner, User.rename("Cy")), *Username.rename("aNN", "Cy", winner))
        self.assertEqual((await owner("ann"), await owner("cy")), (None, winner))
        self.assertEqual([(one.name, one.data) async for one in self.client.events("username", Username.id("ann"))],
                         [("Claimed", {"owner": winner}), ("Released", {})])
