import sqlite3
import unittest

from order import Confirmed, Line, Order, Paid, Placed, Shipped
from shop import fulfilment, orders
from stock import Added, Stock
from troupe import Effect, Refused
from troupe.testing import given, project, react

PLACED = Placed("ann", [Line("tea", 2, 300), Line("pot", 1, 900)], 1500)
MAIL = "https://mail.example/send"


class Shop(unittest.TestCase):
    def test_an_order_is_paid_once_it_is_confirmed(self) -> None:
        given(Order).when(Order.place("ann", PLACED.lines)).then(PLACED)
        given(Order, PLACED).when(Order.pay(1500)).then_refused("the order is placed")
        given(Order, PLACED, Confirmed()).when(Order.pay(1500)).then(Paid(1500))

    def test_only_an_unpaid_order_is_reminded(self) -> None:
        unpaid = given(Order, PLACED, id="o1").when(Order.confirm()).when_passed(hours=71).then_fired()
        unpaid.when_passed(hours=1).then_effects(Effect(MAIL, json={"order": "o1", "kind": "reminder"}))
        given(Order, PLACED).when(Order.confirm()).when(Order.pay(1500)).when_passed(days=3).then_fired()

    def test_shipping_is_mailed(self) -> None:
        shipped = given(Order, PLACED, Confirmed(), Paid(1500), id="o1").when(Order.ship()).then(Shipped())
        shipped.then_effects(Effect(MAIL, json={"order": "o1", "kind": "shipped"}))

    def test_stock_is_not_oversold(self) -> None:
        given(Stock, Added(1)).when(Stock.reserve(2)).then_refused("only 1 left")

    def test_an_order_gets_all_its_stock_or_none(self) -> None:
        parts = [("tea", Stock.reserve(2)), ("pot", Stock.reserve(1)), ("o1", Order.confirm())]
        self.assertEqual(react(fulfilment, "o1", PLACED), [parts])
        sent = react(fulfilment, "o1", PLACED, Refused("sold out"))
        self.assertEqual(sent, [parts, ("o1", Order.cancel("sold out"))])

    def test_a_large_order_gives_back_what_earlier_calls_reserved(self) -> None:
        large = Placed("ann", [Line(sku, 1, 1) for sku in "abcdefghh"], 9)
        sent = react(fulfilment, "o1", large, None, Refused("sold out"))
        self.assertEqual(sent[1], [("h", Stock.reserve(2)), ("o1", Order.confirm())])
        self.assertEqual(sent[2:], [*((sku, Stock.add(1)) for sku in "abcdefg"), ("o1", Order.cancel("sold out"))])

    def test_the_view_follows(self) -> None:
        db = project(orders, sqlite3.connect(":memory:"), {"o1": [PLACED, Confirmed()]})
        self.assertEqual(db.execute("SELECT * FROM orders").fetchall(), [("o1", "ann", 1500, "confirmed")])
        db.close()
