"""The examples of worker-projections.md, subscriptions.md, outlets.md and inlets.md."""
import sqlite3
from dataclasses import dataclass
from typing import Any, Union

from troupe import Aggregate, Stored, command, mapper, projection, subscription
from troupe.testing import TestNode, deliver, project


@dataclass
class Placed:
    total: int


@dataclass
class Paid:
    amount: int


class Order(Aggregate):
    @command
    def place(self, total: int) -> Placed:
        return Placed(total)

    @command
    def pay(self, amount: int) -> Paid:
        return Paid(amount)

    def evolve(self, event: Union[Placed, Paid]) -> None:
        pass


@projection(Order, connect=lambda: sqlite3.connect("shop.db"),
            setup="CREATE TABLE orders (id TEXT PRIMARY KEY, total INT)",
            reset="DROP TABLE orders")
def orders(event: Stored[Placed], db: sqlite3.Cursor) -> None:
    db.execute("INSERT INTO orders VALUES (?, ?)", (event.id, event.data.total))


cache: dict[str, int] = {}


@subscription(Order)
def totals(events: list[Stored[Placed]]) -> None:
    cache.update({event.id: event.data.total for event in events})


@mapper
def payments(message: dict[str, Any]) -> object:
    value = message["value"]
    if value["status"] != "paid":
        return None
    return value["order"], Order.pay(value["cents"])


@mapper
def public_orders(event: dict[str, Any]) -> object:
    if event["event"] == "Placed":
        return {"event": "OrderReceived", "data": {"total": event["data"]["total"]}}
    return {} if event["event"] == "$Deleted" else None


# docs: project
db = project(orders, sqlite3.connect(":memory:"), {"o1": [Placed(250)]})
assert db.execute("SELECT * FROM orders").fetchall() == [("o1", 250)]
# docs: end

# docs: deliver
assert deliver(totals, {"o1": [Placed(250)]}, read=lambda: cache["o1"]) == 250
# docs: end

assert payments.function({"value": {"status": "paid", "order": "o1", "cents": 5}}) == ("o1", Order.pay(5))
assert payments.function({"value": {"status": "open"}}) is None
published = public_orders.function({"event": "Placed", "data": {"total": 5}})
assert isinstance(published, dict) and published["event"] == "OrderReceived"

with TestNode(Order, orders) as node:
    client = node.client
    # docs: wait
    sent = client.send("o1", Order.place(250))
    orders.wait(sent.position)  # or: await orders.reached(sent.position)
    # docs: end
    assert sqlite3.connect("shop.db").execute("SELECT * FROM orders").fetchall() == [("o1", 250)]
