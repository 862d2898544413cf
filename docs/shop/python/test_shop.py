import sqlite3
import unittest

from order import Confirmed, Line, Order, Paid, Placed
from shop import fulfilment, orders
from stock import Added, Stock
from troupe import Refused
from troupe.testing import given, project, react

PLACED = Placed("ann", [Line("tea", 2, 300), Line("pot", 1, 900)], 1500)


class Shop(unittest.TestCase):
    def test_an_order_is_paid_once_it_is_confirmed(self) -> None:
        given(Order).when(Order.place("ann", PLACED.lines)).then(PLACED)
        given(Order, PLACED).when(Order.pay(1500)).then_refused("the order is placed")
        given(Order, PLACED, Confirmed()).when(Order.pay(1500)).then(Paid(1500))

    def test_stock_is_not_oversold(self) -> None:
        given(Stock, Added(1)).when(Stock.reserve(2)).then_refused("only 1 left")

    def test_what_was_reserved_is_given_back(self) -> None:
        sent = react(fulfilment, "o1", PLACED, None, Refused("only 0 left"))
        self.assertEqual(sent[2:], [("tea", Stock.add(2)), ("o1", Order.cancel("only 0 left"))])

    def test_the_view_follows(self) -> None:
        db = project(orders, sqlite3.connect(":memory:"), {"o1": [PLACED, Confirmed()]})
        self.assertEqual(db.execute("SELECT * FROM orders").fetchall(), [("o1", "ann", 1500, "confirmed")])
        db.close()
