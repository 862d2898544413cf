"""The application of everything.py. As a program it serves the wallets or, given a file, writes their events to it."""
import json
import os
import sys
from dataclasses import dataclass
from datetime import timedelta
from typing import Annotated

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "sdk", "python"))
from troupe import (Aggregate, Delete, Personal, Refused, Send, Stored, Timer, command, process, require,  # noqa: E402
                    run, subscription)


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
    address: Annotated[str, Personal("user")]


@dataclass
class Carried:
    balance: int
    payments: int


@dataclass
class Closed:
    pass


class Wallet(Aggregate):
    balance: int = 0
    payments: int = 0  # that have begun and not ended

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
    def carry(self) -> Carried:
        return Carried(self.balance, self.payments)

    @command
    def close(self) -> tuple[Closed, Delete]:
        require(self.balance == self.payments == 0, "it is not empty")
        return Closed(), Delete()

    def evolve(self, event: Booked | Due | Noted | Carried | Closed) -> None:
        if isinstance(event, Booked):
            self.balance += event.amount
            self.payments += event.payments
        elif isinstance(event, Carried):
            self.balance, self.payments = event.balance, event.payments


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


if __name__ == "__main__":
    run(*map(reader, sys.argv[1:])) if sys.argv[1:] else run(Wallet, payments)
