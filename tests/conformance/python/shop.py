"""The application of ../README.md. changes.txt makes its releases."""
import os
import sqlite3
from dataclasses import dataclass
from typing import Literal

from troupe import Aggregate, Reply, Send, Stored, Timer, command, process, projection, run

BONUS_WEIGHT = 1


@dataclass
class Tax:
    cents: int = 0


@dataclass
class Paid:
    ref: str
    release: str
    method: Literal["card", "cash"]
    tax: Tax
    amount: int
    bonus: int = 0


@dataclass
class Seen:
    release: str
    count: int
    total: int


def payment(ref: str, amount: int, bonus: int) -> Paid:
    method, tax = "cash" if amount % 2 else "card", amount // 10
    return Paid(ref, os.environ["RELEASE"], method, Tax(tax), amount - tax, bonus)


def worth(event: Paid) -> int:
    return event.amount + event.tax.cents + event.bonus * BONUS_WEIGHT


class Order(Aggregate):
    count: int = 0
    total: int = 0

    @command
    def pay(self, ref: str, amount: int, bonus: int = 0) -> Reply[Seen, Paid]:
        return Reply(self.seen(), payment(ref, amount, bonus))

    @command
    def defer(self, ref: str, amount: int, bonus: int, delay: int) -> Reply[Seen, Timer]:
        return Reply(self.seen(), Timer(ref, Order.collect(ref, amount, bonus), seconds=delay))

    @command
    def collect(self, ref: str, due: int, extra: int = 0) -> Paid:
        return payment(ref, due, extra)

    def seen(self) -> Seen:
        return Seen(os.environ["RELEASE"], self.count, self.total)

    def evolve(self, event: Paid) -> None:
        self.count += 1
        self.total += worth(event)


@dataclass
class Booked:
    ref: str
    step: str
    value: int


class Ledger(Aggregate):
    @command
    def reserve(self, ref: str, value: int) -> Booked:
        return Booked(ref, "Reserve", value)

    @command
    def charge(self, ref: str, value: int) -> Booked:
        return Booked(ref, "Charge", value)

    @command
    def ship(self, ref: str, value: int) -> Booked:
        return Booked(ref, "Ship", value)

    @command
    def audit(self, ref: str, value: int) -> Booked:
        return Booked(ref, "Audit", value)

    def evolve(self, event: Booked) -> None:
        pass


class Depot(Ledger):
    pass


@process(Order)
async def fulfil(event: Stored[Paid], send: Send) -> None:
    ref, value = event.data.ref, worth(event.data)
    carrier = Depot if event.id.startswith("held") else Ledger
    await send(event.id, Ledger.reserve(ref, value))
    await send(event.id, Ledger.charge(ref, value))
    await send(event.id, carrier.ship(ref, value))


def connect() -> sqlite3.Connection:
    return sqlite3.connect(os.environ["DATABASE"])


@projection(Order, connect=connect, setup="CREATE TABLE payments (ref TEXT, value INT)", reset="DROP TABLE payments")
def payments(event: Stored[Paid], db: sqlite3.Cursor) -> None:
    db.execute("INSERT INTO payments VALUES (?, ?)", [event.data.ref, worth(event.data)])


if __name__ == "__main__":
    parts = {"order": [Order], "process": [Ledger, fulfil], "depot": [Depot], "projection": [payments]}
    run(*[part for name in os.environ["SERVE"].split(",") for part in parts[name]], name=os.environ["WORKER"])
