"""The aggregate of the tests of `together`. As a program, it is a worker whose process manager pays each bill."""
import asyncio
import sys
from dataclasses import dataclass

from troupe import (Aggregate, Delete, Effect, NamedRefusal, Refused, Reply, Send, Stored, Timer, command, process,
                    require, run)


@dataclass
class Moved:
    by: int


@dataclass
class Billed:
    payer: str
    amount: int


class Short(NamedRefusal):
    def __init__(self, balance: int, part: str = "all") -> None:
        super().__init__(f"only {balance} left", balance)
        self.balance, self.part = balance, part


class Purse(Aggregate):
    balance: int = 0

    @command
    def move(self, by: int) -> Reply[int, Moved]:
        require(self.balance + by >= 0, Short(self.balance))
        return Reply(self.balance + by, Moved(by))

    @command(alone=False)
    def receive(self, amount: int) -> Moved:
        return Moved(amount)

    @command
    def has(self, amount: int) -> None:
        require(self.balance >= amount, Short(self.balance))

    @command
    def bill(self, payer: str, amount: int) -> Billed:
        return Billed(payer, amount)

    @command
    def promise(self, amount: int, url: str) -> tuple[Timer, Effect]:
        return Timer(f"pay{amount}", Purse.move(amount), seconds=0), Effect(url, json=amount)

    @command
    def receive_later(self) -> Timer:
        return Timer("later", Purse.receive(1), days=1)

    @command
    def divide(self, by: int) -> Moved:
        return Moved(self.balance // by - self.balance)

    @command
    def close(self) -> tuple[Moved, Delete]:
        return Moved(-self.balance), Delete()

    def evolve(self, event: Moved | Billed) -> None:
        self.balance += event.by if isinstance(event, Moved) else 0


@process(Purse)
async def billing(event: Stored[Billed], send: Send) -> None:
    bill = event.data
    try:
        paid, _ = await send.together((bill.payer, Purse.move(-bill.amount)), (event.id, Purse.receive(bill.amount)))
        outcome = f"left {paid.reply}"
    except Refused as refusal:
        outcome = f"part {refusal.failed_part} {refusal.failed_entity:.20}: {refusal.reason:.20}"
    print(event.id, outcome, flush=True)
    if "--hang" in sys.argv:
        await asyncio.Event().wait()


if __name__ == "__main__":
    run(billing, patience=2)
