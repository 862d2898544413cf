import sqlite3

from order import Order, Placed
from stock import Stock
from troupe import Refused, Send, Stored, process, projection, run


@process(Order)
async def fulfilment(event: Stored[Placed], send: Send) -> None:
    wanted: dict[str, int] = {}
    for line in event.data.lines:
        wanted[line.sku] = wanted.get(line.sku, 0) + line.quantity
    parts = [(sku, Stock.reserve(quantity)) for sku, quantity in wanted.items()]
    try:
        for at in range(0, len(parts), 7):  # A call has at most 8 parts, and the last call confirms the order too.
            confirm = [(event.id, Order.confirm())] if at + 7 >= len(parts) else []
            await send.together(*parts[at:at + 7], *confirm)
    except Refused as refusal:
        for sku in list(wanted)[:at]:  # Only an order of more than 7 articles has any to give back.
            await send(sku, Stock.add(wanted[sku]))
        await send(event.id, Order.cancel(refusal.reason))


@projection(Order, connect=lambda: sqlite3.connect("shop.db"), reset="DROP TABLE orders",
            setup="CREATE TABLE orders (id TEXT PRIMARY KEY, customer TEXT, total INTEGER, status TEXT)")
def orders(event: Stored[object], db: sqlite3.Cursor) -> None:
    if isinstance(event.data, Placed):
        db.execute("INSERT INTO orders VALUES (?, ?, ?, 'placed')", (event.id, event.data.customer, event.data.total))
    else:
        db.execute("UPDATE orders SET status = ? WHERE id = ?", (event.name.lower(), event.id))


if __name__ == "__main__":
    run(Order, Stock, fulfilment, orders)
