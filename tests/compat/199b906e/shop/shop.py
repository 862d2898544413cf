"""A shop with a process manager that has a recorded step, and with a subscription.

SHOP_RUNS lists what the worker runs besides the aggregates. With SHOP_HANG, the process manager stops or fails at the
point that an order's id names. The step appends to py.charges, and the subscription to py.delivered.
"""
import asyncio
import os
import uuid
from dataclasses import dataclass
from typing import Union

from troupe import Aggregate, Refused, Send, Step, Stored, command, process, require, run, subscription


@dataclass
class Placed:
    skus: list[str]


@dataclass
class Confirmed:
    receipt: str


@dataclass
class Cancelled:
    reason: str


@dataclass
class Asked:
    pass


@dataclass
class Answered:
    pass


@dataclass
class Added:
    pass


@dataclass
class Reserved:
    order: str


class Order(Aggregate, name="py_order"):
    @command
    def place(self, skus: list[str]) -> Placed:
        return Placed(skus)

    @command
    def confirm(self, receipt: str) -> Confirmed:
        return Confirmed(receipt)

    @command
    def cancel(self, reason: str) -> Cancelled:
        return Cancelled(reason)

    @command
    def ask(self) -> Asked:
        return Asked()

    @command
    def answer(self) -> Answered:
        return Answered()

    def evolve(self, event: Union[Placed, Confirmed, Cancelled, Asked, Answered]) -> None:
        pass


class Stock(Aggregate, name="py_stock"):
    available: bool = False

    @command
    def add(self) -> Added:
        return Added()

    @command
    def reserve(self, order: str) -> Reserved:
        require(self.available, "sold out")
        return Reserved(order)

    def evolve(self, event: Union[Added, Reserved]) -> None:
        self.available = True


async def pass_point(order: str, *points: str) -> None:
    if "SHOP_HANG" in os.environ and order in points:
        if order in ("failing", "skipped"):
            raise RuntimeError("a defect")
        await asyncio.Event().wait()


@process(Order, name="py_fulfilment", start="now")
async def fulfilment(event: Stored[Union[Placed, Asked]], send: Send, step: Step) -> None:
    async def charge(key: str) -> str:
        receipt = uuid.uuid4().hex
        with open("py.charges", "a") as charges:
            charges.write(f"{event.id} {key} {receipt}\n")
        await pass_point(event.id, "charging")
        require(event.id != "declined", "no credit")
        return receipt

    if isinstance(event.data, Asked):
        await send(event.id, Order.answer())
        return
    try:
        if len(event.data.skus) > 1:
            await send.together(*((sku, Stock.reserve(event.id)) for sku in event.data.skus))
        else:
            await send(event.data.skus[0], Stock.reserve(event.id))
        await pass_point(event.id, "sent", "together", "skipped")
        receipt = await step("charge", charge)
    except Refused as refusal:
        await pass_point(event.id, "refused", "declined")
        await send(event.id, Order.cancel(refusal.reason))
        return
    await pass_point(event.id, "charged", "failing")
    await send(event.id, Order.confirm(receipt))
    await pass_point(event.id, "confirmed")


@subscription(Order, name="py_delivered")
def delivered(events: list[Stored[object]]) -> None:
    with open("py.delivered", "a") as lines:
        lines.writelines(f"{event.id} {event.seq}\n" for event in events)


if __name__ == "__main__":
    consumers = {"fulfilment": fulfilment, "delivered": delivered}
    run(Order, Stock, *(consumers[name] for name in os.environ.get("SHOP_RUNS", "fulfilment delivered").split()))
