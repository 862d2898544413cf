import unittest

from shop import Order, Placed, Stock, delivered, fulfilment
from troupe import Refused
from troupe.testing import deliver, react


def delivered_lines():
    with open("py.delivered") as lines:
        return set(lines)


class Shop(unittest.TestCase):
    def test_a_step_gets_the_given_result(self):
        sent = react(fulfilment, "o1", Placed(["tea"]), steps={"charge": "r1"})
        self.assertEqual(sent, [("tea", Stock.reserve("o1")), ("o1", Order.confirm("r1"))])

    def test_a_step_without_a_given_result_runs(self):
        self.assertEqual(react(fulfilment, "declined", Placed(["tea"]))[1:], [("declined", Order.cancel("no credit"))])

    def test_a_refusal_cancels(self):
        sent = react(fulfilment, "o1", Placed(["tea"]), Refused("sold out"))
        self.assertEqual(sent[1:], [("o1", Order.cancel("sold out"))])

    def test_the_subscription(self):
        self.assertEqual(deliver(delivered, {"o1": [Placed(["tea"])]}, read=delivered_lines), {"o1 1\n"})


if __name__ == "__main__":
    unittest.main()
