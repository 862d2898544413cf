"""The program of the protocol rows; see ../README.md."""
import json
import os
import sqlite3
from dataclasses import dataclass, field
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from functools import partial
from typing import Any, Literal, Optional, Union
from uuid import UUID

import troupe
from troupe import (Aggregate, Delete, Effect, NamedRefusal, Refused, Reply, Run, RunCancelled, Stored, Timer, command,
                    current_step, process, projection, query, subscription)


@dataclass
class Line:
    sku: str
    price: int
    count: int = 1


@dataclass
class Card:
    kind: Literal["card"]
    last4: str


@dataclass
class Cash:
    kind: Literal["cash"]


@dataclass
class Values:
    text: list[str] = field(default_factory=list)
    flag: list[bool] = field(default_factory=list)
    integer: list[int] = field(default_factory=list)
    int64: list[int] = field(default_factory=list)
    real: list[float] = field(default_factory=list)
    decimal: list[Decimal] = field(default_factory=list)
    binary: list[bytes] = field(default_factory=list)
    uuid: list[UUID] = field(default_factory=list)
    instant: list[datetime] = field(default_factory=list)
    day: list[date] = field(default_factory=list)
    clock: list[time] = field(default_factory=list)
    duration: list[timedelta] = field(default_factory=list)
    colour: list[Literal["red", "green"]] = field(default_factory=list)
    maybe: list[Optional[int]] = field(default_factory=list)
    sequence: list[list[int]] = field(default_factory=list)
    distinct: list[set[str]] = field(default_factory=list)
    pair: list[tuple[str, int]] = field(default_factory=list)
    named: list[dict[str, int]] = field(default_factory=list)
    numbered: list[dict[int, str]] = field(default_factory=list)
    line: list[Line] = field(default_factory=list)
    method: list[Union[Card, Cash]] = field(default_factory=list)
    anything: list[Any] = field(default_factory=list)


@dataclass
class Kept:
    values: Values


class Sample(Aggregate):
    values: Values = Values()

    @command
    def put(self, values: Values) -> Kept:
        return Kept(values)

    @query
    def get(self) -> Values:
        return self.values

    def evolve(self, event: Kept) -> None:
        self.values = event.values


@process(Sample)
async def copy(event: Stored[Kept], run: Run) -> None:
    if not event.id.startswith("copy-"):
        await run.send(f"copy-{event.id}", Sample.put(event.data.values))


@dataclass
class Changed:
    amount: int


@dataclass
class Noted:
    text: str


@dataclass
class Requested:
    to: str
    amount: int


@dataclass
class Applied:
    pass


@dataclass
class Funds:
    balance: int


class InsufficientFunds(NamedRefusal):
    def __init__(self, balance: int) -> None:
        super().__init__(f"only {balance} left")
        self.balance = balance


class Wallet(Aggregate):
    balance: int = 0
    notes: list[str] = []

    @command
    def deposit(self, amount: int) -> Reply[Funds, Changed]:
        return Reply(Funds(self.balance + amount), Changed(amount))

    @command
    def withdraw(self, amount: int) -> Reply[Funds, Changed]:
        if amount > self.balance:
            raise InsufficientFunds(self.balance)
        return Reply(Funds(self.balance - amount), Changed(-amount))

    @command
    def note(self, text: str, times: int) -> Noted:
        return Noted(text * times)

    @command
    def fail(self) -> None:
        raise RuntimeError("a defect")

    @command(alone=False)
    def guard(self) -> None:
        pass

    @command
    def close(self) -> Delete:
        return Delete()

    @command
    def remind(self, name: str, seconds: int) -> Timer:
        return Timer(name, Wallet.note(name, 1), seconds=seconds)

    @command
    def forget(self, name: str) -> Timer:
        return Timer.clear(name)

    @command
    def notify(self, url: str, ref: str) -> Effect:
        return Effect(url, method="PUT", headers={"X-Suite": "yes"}, json={"ref": ref}, tries=2, handled=[402],
                      outcome=partial(Wallet.notified, ref=ref))

    @command
    def notified(self, ref: str, ok: bool, status: int, tries: int, body: str) -> Noted:
        return Noted(f"{ref} {'done' if ok else 'failed'} {status} {tries} {body}")

    @command
    def transfer(self, to: str, amount: int) -> Requested:
        return Requested(to, amount)

    @command
    def apply(self) -> Applied:
        return Applied()

    @query
    def get(self) -> Funds:
        return Funds(self.balance)

    def evolve(self, event: Union[Changed, Noted, Requested, Applied]) -> None:
        if isinstance(event, Changed):
            self.balance += event.amount
        elif isinstance(event, Noted):
            self.notes.append(event.text)


def append(variable: str, *line: object) -> None:
    with open(os.environ[variable], "a") as file:
        file.write(json.dumps(line) + "\n")


@process(Wallet)
async def transfer(event: Stored[Requested], run: Run) -> None:
    amount = event.data.amount
    try:
        _, source = await run.send.together((event.data.to, Wallet.deposit(amount)),
                                            (event.id, Wallet.withdraw(amount)))
        text = f"moved, {source.reply.balance} left"
    except Refused as refusal:
        text = f"refused part {refusal.failed_part}"
    await run.send(event.id, Wallet.note(text, 1))


def check(id: str) -> str:
    step = current_step()
    append("CALLS", id, step.attempt, step.key)
    if step.attempt == 1:
        raise OSError("the first attempt fails")
    return os.environ["WORKER"]


@process(Wallet)
async def approval(event: Stored[Applied], run: Run) -> str:
    checker = await run.step("check", check, event.id)
    try:
        text = (await run.wait_for(Wallet, event.id, Noted)).data.text
    except RunCancelled:
        await run.send(event.id, Wallet.note("cancelled", 1))
        raise
    if text == "overdraw":
        await run.send(event.id, Wallet.withdraw(1))
    if text == "throw":
        raise RuntimeError("a defect")
    return f"{text} {checker}"


@projection(Wallet, connect=lambda: sqlite3.connect(os.environ["DATABASE"]),
            setup="CREATE TABLE changes (id TEXT, seq INT, amount INT)", reset="DROP TABLE changes")
def changes(event: Stored[Changed], db: sqlite3.Cursor) -> None:
    db.execute("INSERT INTO changes VALUES (?, ?, ?)", [event.id, event.seq, event.data.amount])


@subscription(Wallet)
def deliveries(events: list[Stored[Changed]]) -> None:
    for event in events:
        append("DELIVERED", event.id, event.seq, event.data.amount)


if __name__ == "__main__":
    troupe.run(Sample, Wallet, copy, transfer, approval, changes, deliveries, name=os.environ["WORKER"])
