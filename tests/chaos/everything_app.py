"""The application of everything.py. As a program it serves the wallets or, given a file, runs the consumers."""
import json
import os
import sqlite3
import sys
from dataclasses import dataclass
from datetime import timedelta
from typing import Annotated

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "sdk", "python"))
from troupe import (Aggregate, Delete, Effect, Personal, Refused, Send, Stored, Timer, command, process,  # noqa: E402
                    projection, query, require, run, subscription, unique)

IS_OLD = "TROUPE_BEFORE_REMOVAL_LOG" in os.environ  # The nodes are older than 0.16.0.
# A later release has lost its marks.
OfUser = str if os.environ.get("TROUPE_RELEASE") == "unmarked" else Annotated[str, Personal("wallet")]


@dataclass
class Booked:
    amount: int
    payments: int = 0  # how many it begins or ends


@dataclass
class Due:
    to: str
    amount: int


@dataclass
class Noted:
    address: OfUser


@dataclass
class Named:
    name: OfUser


@dataclass
class Carried:
    balance: int
    payments: int
    name: OfUser


@dataclass
class Closed:
    pass


class Wallet(Aggregate):
    balance: int = 0
    payments: int = 0  # that have begun and not ended
    name: str = ""
    worth: int = 0  # the balance at a rate that no digest sees

    @command
    def book(self, amount: int, payments: int = 0) -> Booked:
        require(self.balance + amount >= 0, "too little money")
        return Booked(amount, payments)

    @command
    def pay(self, to: str, amount: int) -> tuple[Booked, Due]:
        require(self.balance >= amount, "too little money")
        return Booked(-amount, 1), Due(to, amount)

    @command
    def pay_later(self, to: str, amount: int, name: str) -> tuple[Booked, Timer]:
        require(self.balance >= amount, "too little money")
        return Booked(-amount, 1), Timer(name, Wallet.release(to, amount), after=timedelta(seconds=.5))

    @command
    def release(self, to: str, amount: int) -> Due:
        return Due(to, amount)

    @command
    def note(self, address: str) -> Noted:
        return Noted(address)

    @command
    def mail(self, url: str, address: str) -> tuple[Noted, Effect]:
        return Noted(address), Effect(url, body=address, tries=1)

    @command
    def rename(self, name: str) -> Named:
        return Named(name)

    @command
    def carry(self) -> Carried:
        return Carried(self.balance, self.payments, self.name)

    @command
    def close(self) -> tuple[Closed, Delete]:
        require(self.balance == self.payments == 0, "it is not empty")
        return Closed(), Delete()

    @query
    def has_rate(self, rate: int) -> bool:
        return self.worth == self.balance * rate

    def evolve(self, event: Booked | Due | Noted | Named | Carried | Closed) -> None:
        rate = int(os.getenv("WALLET_RATE", "1"))
        if isinstance(event, Booked):
            self.balance += event.amount
            self.worth += event.amount * rate
            self.payments += event.payments
        elif isinstance(event, Carried):
            self.balance, self.payments, self.name = event.balance, event.payments, event.name
            self.worth = event.balance * rate
        elif isinstance(event, Named):
            self.name = event.name


Name = unique("name") if IS_OLD else unique("name", owner=Wallet)


@process(Wallet)
async def payments(event: Stored[Due], send: Send) -> None:
    try:
        await send(event.data.to, Wallet.book(event.data.amount))
    except Refused:
        await send(event.id, Wallet.book(event.data.amount, -1))
    else:
        await send(event.id, Wallet.book(0, -1))


def reader(path):
    @subscription(Wallet, name="reader", changed=lambda notice: None)
    def write(events: list[Stored[object]]) -> None:
        with open(path, "a") as file:
            file.write("".join(json.dumps({"place": event.event_id, "id": event.id, "seq": event.seq,
                                           "data": repr(event.data)}) + "\n" for event in events))
    return write


def view(path):
    def forget(deleted: Stored[None], db) -> None:
        db.execute("DELETE FROM seen WHERE id = ?", (deleted.id,))

    def changed(notice: Stored[object], db) -> None:
        db.execute("UPDATE seen SET data = '' WHERE id = ?", (notice.id,))

    @projection(Wallet, connect=lambda: sqlite3.connect(path), setup="CREATE TABLE seen (id TEXT, seq INT, data TEXT)",
                reset="DROP TABLE seen", name="view", forget=forget, changed=changed)
    def rows(event: Stored[object], db) -> None:
        db.execute("INSERT INTO seen VALUES (?, ?, ?)", (event.id, event.seq, repr(event.data)))
    return rows


if __name__ == "__main__":
    run(reader(sys.argv[1]), view(sys.argv[1] + ".db")) if sys.argv[1:] else run(Wallet, Name, payments)
