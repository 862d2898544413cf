"""The workers of the rows `saga`: `checkout.py aggregates` serves the entities, and `checkout.py saga` the saga."""

import sys
from dataclasses import dataclass

from troupe import Aggregate, Run, Stored, command, process, run


@dataclass
class Placed:
    wallet: str


@dataclass
class Confirmed:
    receipt: str


@dataclass
class Charged:
    amount: int


class Order(Aggregate):
    receipt: str = ""

    @command
    def place(self, wallet: str) -> Placed:
        return Placed(wallet)

    @command
    def confirm(self, receipt: str) -> Confirmed:
        return Confirmed(receipt)

    def evolve(self, event: Placed | Confirmed) -> None:
        if isinstance(event, Confirmed):
            self.receipt = event.receipt


class Wallet(Aggregate):
    spent: int = 0

    @command
    def charge(self, amount: int) -> Charged:
        return Charged(amount)

    def evolve(self, event: Charged) -> None:
        self.spent += event.amount


async def make_receipt(order: str) -> str:
    return "receipt-" + order


@process(Order)
async def checkout(event: Stored[Placed], run: Run) -> None:
    await run.send(event.data.wallet, Wallet.charge(1))
    receipt = await run.step("receipt", make_receipt, event.id)
    await run.send(event.id, Order.confirm(receipt))


if __name__ == "__main__":
    print("imported", flush=True)
    sys.stdin.read()  # The measurement begins when saga.py closes the pipe.
    run(*{"aggregates": (Order, Wallet), "saga": (checkout,)}[sys.argv[1]])
