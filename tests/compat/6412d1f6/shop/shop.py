"""A shop with two aggregates, timers, an effect, a process manager and a projection.

SHOP_RELEASE chooses what is declared: 1 stores a coupon with an order; 2 has dropped that field, which this
package then passes over; 3 adds a command. With SHOP_HANG the process manager stops halfway through "half..." orders.
"""
import asyncio
import os
import sqlite3
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from enum import Enum
from typing import Optional, Union

from troupe import (Aggregate, Effect, Refused, Reply, Send, Stored, Timer, command, event, process, projection, query,
                    require, run)

RELEASE = int(os.environ.get("SHOP_RELEASE", 2))


class Speed(Enum):
    SLOW = "slow"
    FAST = "fast"


@dataclass
class Line:
    sku: str
    quantity: int = 1


@event(tags=["sales"])
@dataclass
class Placed:
    customer: str
    lines: list[Line]
    speed: Speed
    at: datetime
    tip: Optional[Decimal] = None
    if RELEASE == 1:
        coupon: str = ""


@dataclass
class Confirmed:
    pass


@dataclass
class Cancelled:
    reason: str


@dataclass
class Reminded:
    text: str


@dataclass
class Mailed:
    ok: bool
    status: int


@event(version=2, upcast={1: lambda old: {"quantity": old["n"]}})
@dataclass
class Added:
    quantity: int


@dataclass
class Reserved:
    quantity: int


class Order(Aggregate, name="py_order"):
    status: str = "new"
    lines: list[Line] = []
    notes: list[str] = []

    @command
    def place(self, customer: str, lines: list[Line], speed: Speed = Speed.SLOW) -> Reply[int, Placed]:
        require(self.status == "new", f"the order is {self.status}")
        placed = Placed(customer, lines, speed, self.context.time, Decimal("1.50"))
        if RELEASE == 1:
            placed.coupon = "WELCOME"
        return Reply(len(lines), placed)

    @command
    def confirm(self) -> tuple[Confirmed, Timer]:
        return Confirmed(), Timer("remind", Order.remind("late"), days=36500)

    @command
    def cancel(self, reason: str) -> tuple[Cancelled, Timer]:
        return Cancelled(reason), Timer.clear("remind")

    @command
    def snooze(self, seconds: float) -> Timer:
        return Timer("snooze", Order.remind("snoozed"), seconds=seconds)

    @command
    def remind(self, text: str) -> Reminded:
        return Reminded(text)

    @command
    def mail(self, url: str) -> Effect:
        return Effect(url, json={"order": self.context.id}, outcome=Order.mailed)

    @command
    def mailed(self, ok: bool, status: int) -> Mailed:
        return Mailed(ok, status)

    if RELEASE == 3:
        @command
        def wrap(self, paper: str) -> Reminded:
            return Reminded(paper)

    @query
    def status_(self) -> str:
        return self.status

    def evolve(self, event: Union[Placed, Confirmed, Cancelled, Reminded, Mailed]) -> None:
        if isinstance(event, Placed):
            self.lines = event.lines
        if isinstance(event, Reminded):
            self.notes.append(event.text)
        elif isinstance(event, Mailed):
            self.notes.append(f"mail {event.status}")
        else:
            self.status = type(event).__name__.lower()


class Stock(Aggregate, name="py_stock"):
    available: int = 0

    @command
    def add(self, quantity: int) -> Added:
        return Added(quantity)

    @command
    def reserve(self, quantity: int) -> Reserved:
        require(quantity <= self.available, f"only {self.available} left")
        return Reserved(quantity)

    def evolve(self, event: Union[Added, Reserved]) -> None:
        self.available += event.quantity if isinstance(event, Added) else -event.quantity


@process(Order, name="py_fulfilment")
async def fulfilment(event: Stored[Placed], send: Send) -> None:
    reserved: list[Line] = []
    try:
        for line in event.data.lines:
            await send(line.sku, Stock.reserve(line.quantity))
            reserved.append(line)
            if len(reserved) == 2 and event.id.startswith("half") and "SHOP_HANG" in os.environ:
                await asyncio.Event().wait()
        await send(event.id, Order.confirm())
    except Refused as refusal:
        await asyncio.gather(*(send(line.sku, Stock.add(line.quantity)) for line in reserved))
        await send(event.id, Order.cancel(refusal.reason))


@projection(Order, name="py_history", connect=lambda: sqlite3.connect("py.db"), reset="DROP TABLE history",
            setup="CREATE TABLE history (id TEXT, seq INTEGER, event TEXT)")
def history(event: Stored[object], db: sqlite3.Cursor) -> None:
    db.execute("INSERT INTO history VALUES (?, ?, ?)", (event.id, event.seq, event.name))


if __name__ == "__main__":
    run(Order, Stock, fulfilment, history, patience=5, memory_mb=64)
