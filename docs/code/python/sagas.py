"""The examples of the pages on process managers, and of schedules.md."""
from dataclasses import dataclass
from datetime import timedelta

from troupe import Aggregate, Limit, Refused, Run, StepFailed, Stored, command, current_step, process
from troupe.testing import TestNode, Tries, react


@dataclass
class Placed:
    total: int


@dataclass
class Approved:
    pass


@dataclass
class Confirmed:
    receipt: str


@dataclass
class Cancelled:
    pass


class Order(Aggregate):
    @command
    def place(self, total: int) -> Placed:
        return Placed(total)

    @command
    def approve(self) -> Approved:
        return Approved()

    @command
    def confirm(self, receipt: str) -> Confirmed:
        return Confirmed(receipt)

    @command
    def cancel(self) -> Cancelled:
        return Cancelled()


class Bank:
    def charge(self, total: int, idempotency_key: str) -> str:
        return "r1"


bank = Bank()


def charge(total: int) -> str:
    return bank.charge(total, idempotency_key=current_step().key)


@process(Order)
async def checkout(event: Stored[Placed], run: Run) -> str:
    try:
        await run.wait_for(Order, event.id, Approved, timeout=timedelta(days=30))
        receipt = await run.step("charge", charge, event.data.total)
    except (TimeoutError, Refused):
        await run.send(event.id, Order.cancel())
        return "cancelled"
    await run.send(event.id, Order.confirm(receipt))
    return "confirmed"


def book(order: str, key: str) -> str:
    return "label-" + order


# docs: shipping
carrier = Limit("carrier", concurrent=10, per_second=50)


@process(Order)
async def shipping(event: Stored[Confirmed], run: Run) -> str:
    await run.sleep("cool-off", timedelta(hours=1))
    try:
        return await run.step("book", lambda: book(event.id, current_step().key), tries=5, timeout=60, limit=carrier)
    except StepFailed:
        return "book by hand"
# docs: end


# docs: test
sent = react(checkout, "o1", Placed(500), later=[(timedelta(days=2), "o1", Approved())],
             steps={"charge": Tries(OSError("no response"), "r1")})
assert sent == [("o1", Order.confirm("r1"))]
assert (sent.result, sent.attempts) == ("confirmed", {"charge": 2})

assert react(checkout, "o1", Placed(500)) == [("o1", Order.cancel())]  # Nobody approves.
# docs: end

assert react(shipping, "o1", Confirmed("r1")).result == "label-o1"
assert react(shipping, "o1", Confirmed("r1"), steps={"book": OSError("down")}).result == "book by hand"

with TestNode(Order, checkout) as node:
    client = node.client
    # docs: result
    handle = client.run_of(checkout, client.send("o1", Order.place(500)))
    client.send("o1", Order.approve())
    assert handle.result(timeout=30) == "confirmed"
    # docs: end
    # docs: schedule
    client.add_schedule("standing-order", "weekly mon 08:00", "o2", Order.place(500), missed="skip")
    # docs: end
    assert [schedule.rule for schedule in client.schedules()] == ["weekly mon 08:00 UTC"]
