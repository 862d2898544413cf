import sqlite3

from order import Order, Placed
from stock import Stock
from troupe import Refused, Send, Stored, process, projection, run


@process(Order)
async def fulfilment(event: Stored[Placed], send: Send) -> None:
    reserved = []
    try:
        for line in event.data.lines:
            await send(line.sku, Stock.reserve(line.quantity))
            reserved.append(line)
        await send(event.id, Order.confirm())
    except Refused as refusal:
        for line in reserved:
            await send(line.sku, Stock.add(line.quantity))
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
