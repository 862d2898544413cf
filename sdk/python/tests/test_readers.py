"""Consumers that meet events of a newer release than their own."""
import asyncio
import json
import queue
import sqlite3
import unittest
from dataclasses import field, make_dataclass
from typing import Any

import troupe
from projected import Projected
from tally import Added, Tally
from troupe import Aggregate, Send, Stored, Worker, _tables, command, process, projection
from troupe._feed import Interest
from troupe._results import Position


def release(name: str, fee: bool = False, tips: bool = False, bonus: str = "bonus") -> Any:
    """An aggregate whose events have these fields."""
    paid = make_dataclass("Paid", [("n", int), (bonus, int, field(default=0)), *[("fee", int, field(default=0))] * fee])
    tipped = make_dataclass("Tipped", [("n", int)])

    def pay(self: Any, n: int, extra: int = 0) -> Any:
        return paid(n, 1, extra) if fee else paid(n, 1)

    def tip(self: Any, n: int) -> Any:
        return tipped(n)

    pay.__annotations__["return"], tip.__annotations__["return"] = paid, tipped
    members = {"pay": command(pay), "evolve": lambda self, event: None, **({"tip": command(tip)} if tips else {})}
    cls: Any = type("Order", (Aggregate,), members, name=name)
    cls.events = {"Paid": paid, "Tipped": tipped}
    return cls


class Parked(unittest.TestCase):
    def test_an_event_that_the_node_has_upcast_is_not_upcast_again_when_it_is_redriven(self) -> None:
        event = Stored(b'{"n":5}', "tally", "a", 1, "Added", 1, 0, Position(0, 1))
        event._data_version = 2
        parked = json.loads(_tables._parked_text(event, "", 1))
        self.assertEqual(parked["envelope"]["dataVersion"], 2)  # Workers in other languages read this name.
        redriven = Interest([Tally]).decode(_tables._parked_event(parked))
        self.assertEqual((redriven.version, redriven.data), (1, Added(5)))


class Readers(Projected):
    def order(self, **fields: Any) -> Any:
        return release(self.name + "order", **fields)

    def sums(self, order: Any, *wanted: str, fails_at: int = 0, **options: Any) -> troupe.Projection:
        def sums(event: Any, db: sqlite3.Cursor) -> None:
            assert event.data.n != fails_at
            db.execute("INSERT INTO seen VALUES (?, ?)", [event.data.n, getattr(event.data, "fee", 0)])

        first, *others = [order.events[name] for name in wanted or ["Paid"]]
        sums.__annotations__["event"] = Stored[first | others[0]] if others else Stored[first]  # type: ignore
        return projection(order, name=self.name, connect=self.connect,
                          setup="CREATE TABLE seen (n INTEGER, version INTEGER)", **options)(sums)

    async def stopped(self) -> str:
        while True:
            listed = await self.client.query(self.name, troupe.Query.json("$consumers", "List"))
            if [one for one in listed["consumers"] if one["state"] == "stopped"]:
                return str(listed["consumers"][0]["error"])
            await asyncio.sleep(.02)

    async def test_a_consumer_beside_its_aggregate_waits_for_the_release_that_reads_a_new_field(self) -> None:
        old, new = self.order(), self.order(fee=True)
        await self.work(old, self.sums(old, on_error="park"))
        await self.sums(old).reached((await self.client.send("a", old.pay(1))).position, 60)
        await self.work(new)
        await self.sums(old).reached((await self.client.send("a", new.pay(2))).position, 60)
        sent = await self.client.send("a", new.pay(3, 7))
        self.assertIn("lacks field fee of event Paid; start a worker with release 2",
                      await asyncio.wait_for(self.stopped(), 60))
        await self.work(self.sums(new, on_error="park"))
        await self.sums(new).reached(sent.position, 60)
        self.assertEqual(self.rows(), [(1, 0), (2, 0), (3, 7)])

    async def test_a_subscription_waits_too(self) -> None:
        def fees(order: Any) -> troupe.Subscription:
            return troupe.subscription(order, name=self.name)(lambda events: seen.put_nowait(events[0].data))

        old, new = self.order(), self.order(fee=True)
        seen: queue.Queue[Any] = queue.Queue()
        await self.work(old, fees(old))
        await self.client.send("a", old.pay(1))
        await asyncio.to_thread(seen.get, timeout=60)
        await self.work(new)
        await self.client.send("a", new.pay(3, 7))
        self.assertIn("lacks field fee of event Paid", await asyncio.wait_for(self.stopped(), 60))
        await self.work(fees(new))
        self.assertEqual((await asyncio.to_thread(seen.get, timeout=60)).fee, 7)

    async def test_a_consumer_apart_warns_until_it_has_had_a_release_that_reads_the_field(self) -> None:
        old, new = self.order(), self.order(fee=True)
        await self.work(new)
        await self.work(self.sums(old))
        await self.sums(old).reached((await self.client.send("a", new.pay(1, 7))).position, 60)
        await self.logged("this program lacks field fee of event Paid, which release 1")
        upgraded = await self.work(self.sums(new, start="now"))
        await self.sums(new).reached((await self.client.send("a", new.pay(2, 7))).position, 60)
        await upgraded.aclose()
        sent = await self.client.send("a", new.pay(3, 7))
        self.assertIn("lacks field fee", await asyncio.wait_for(self.stopped(), 60))
        self.assertEqual(self.rows(), [(1, 0), (2, 7)])
        await self.work(self.sums(new))
        await self.sums(new).reached(sent.position, 60)

    async def test_a_rollback_halts_only_at_a_new_event_that_the_newer_release_has_a_function_for(self) -> None:
        old, new = self.order(), self.order(tips=True)
        await self.work(new)
        await self.work(self.sums(old, start="now"))
        await (await self.work(self.sums(new, start="now"))).aclose()
        await self.sums(old).reached((await self.client.send("a", new.tip(1))).position, 60)
        await (await self.work(self.sums(new, "Paid", "Tipped", start="now"))).aclose()
        await self.client.send("a", new.tip(2))
        self.assertIn("has no event Tipped", await asyncio.wait_for(self.stopped(), 60))

    async def test_parked_events_are_not_redriven_by_a_release_that_may_misread_them(self) -> None:
        old, new = self.order(), self.order(fee=True)
        await self.work(new)
        await self.work(self.sums(old, on_error="park", start="now"))
        upgraded = await self.work(self.sums(new, fails_at=1, on_error="park", start="now"))
        await self.sums(new).reached((await self.client.send("a", new.pay(1, 7))).position, 60)
        await upgraded.aclose()
        with self.assertRaisesRegex(troupe.Refused, "may misread parked events"):
            await self.client.send(self.name, troupe.Command.json("$consumers", "Order", {"verb": "redrive"}))
        self.assertEqual(self.rows(), [])

    async def test_a_release_that_is_rejected_does_not_join(self) -> None:
        old, renamed = self.order(), self.order(bonus="tip")
        await self.work(old)
        await self.client.send("a", old.pay(1))
        with self.assertRaisesRegex(troupe.Error, "lacks field bonus"):
            await Worker(renamed, self.sums(renamed), nodes=self.node.url).serve()
        self.assertEqual(self.sql("SELECT name FROM sqlite_master"), [])

    async def test_a_worker_is_ready_when_its_consumers_that_start_now_have_begun(self) -> None:
        order, seen = self.order(), asyncio.Queue[int]()

        @process(order, name=self.name, start="now")
        async def note(event: Stored[Any], send: Send) -> None:
            seen.put_nowait(event.data.n)

        await self.work(order, note)
        await self.client.send("a", order.pay(5))
        self.assertEqual(await asyncio.wait_for(seen.get(), 30), 5)
