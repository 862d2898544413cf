"""Orders and their saga. The aggregate guards against nothing, so a doubled command is a doubled event.

With SHOP_HANG, the saga hangs or fails at the point that an order's id names. Each step appends to py.steps.
"""
import asyncio
import contextlib
import os
import uuid
from dataclasses import dataclass
from datetime import timedelta

from troupe import Aggregate, Refused, Run, Send, Stored, command, current_step, process, require, run

HANGS = "SHOP_HANG" in os.environ
SOON = timedelta(minutes=2)


@dataclass
class Placed:
    pass


@dataclass
class Approved:
    pass


@dataclass
class Noted:
    text: str


class Order(Aggregate, name="py_order"):
    approved: bool = False

    @command
    def place(self) -> Placed:
        return Placed()

    @command
    def approve(self) -> Approved:
        return Approved()

    @command
    def hurry(self) -> Noted:
        require(self.approved, "not approved")
        return Noted("hurried")

    @command
    def note(self, text: str) -> Noted:
        return Noted(text)

    def evolve(self, event: Placed | Approved | Noted) -> None:
        self.approved |= isinstance(event, Approved)


class PacedOrder(Order, name="paced_order"):
    pass


async def call(order: str, step: str) -> str:
    if HANGS and (order, step) == ("retrying", "ship"):
        raise OSError("no response")
    receipt = uuid.uuid4().hex
    with open("py.steps", "a") as steps:
        steps.write(f"{order} {step} {current_step().key} {receipt}\n")
    if HANGS and (order, step) in (("charging", "charge"), ("charged", "ship"), ("declined", "ship")):
        await asyncio.Event().wait()
    require((order, step) != ("declined", "charge"), "declined")
    return receipt


@process(Order, name="py_fulfilment", keep=timedelta(days=3650))
async def fulfilment(event: Stored[Placed], run: Run) -> str:
    order = event.id
    with contextlib.suppress(Refused):
        await run.send(order, Order.hurry())
    await run.send(order + ".parcel", Order.note("reserved"))
    await run.send.together((order, Order.note("packed")), (order + ".box", Order.note("packed")))
    if order == "waiting":
        await run.wait_for(Order, order, Approved)
    if order == "expiring":
        with contextlib.suppress(TimeoutError):
            await run.wait_for(Order, order, Approved, timeout=SOON)
    if order == "sleeping":
        await run.sleep("cool-off", SOON)
    try:
        receipt = await run.step("charge", call, order, "charge")
    except Refused as refusal:
        receipt = refusal.reason
    if HANGS and order == "failing":
        raise RuntimeError("a defect")
    await run.step("ship", call, order, "ship")
    await run.send(order, Order.note(receipt))
    return receipt


@process(PacedOrder, name="paced_fulfilment")
async def paced(event: Stored[Placed], send: Send) -> None:
    """The package has another executor for a function that takes `send`."""
    order = event.id
    with contextlib.suppress(Refused):
        await send(order, PacedOrder.hurry())
    await send(order + ".parcel", PacedOrder.note("reserved"))
    await send.together((order, PacedOrder.note("packed")), (order + ".box", PacedOrder.note("packed")))
    await send(order, PacedOrder.note("done"))


if __name__ == "__main__":
    run(Order, PacedOrder, fulfilment, paced)
