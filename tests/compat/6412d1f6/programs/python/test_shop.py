import sqlite3
import unittest
from datetime import datetime, timezone
from decimal import Decimal

from shop import Added, Confirmed, Line, Mailed, Order, Placed, Reminded, Speed, Stock, fulfilment, history
from troupe import Effect, Refused, Timer
from troupe.testing import Raw, given, project, react

NOW = datetime(2030, 1, 1, tzinfo=timezone.utc)
PLACED = Placed("ann", [Line("tea", 2), Line("pot")], Speed.SLOW, NOW, Decimal("1.50"))
URL = "https://mail.example/send"


class Shop(unittest.TestCase):
    def test_commands_and_queries(self):
        placed = given(Order, time=NOW).when(Order.place("ann", PLACED.lines)).then(PLACED).then_reply(2)
        placed.then_state(status="placed").when(Order.status_()).then_reply("placed")
        given(Stock, Added(1), Raw("Added", {"n": 2}, 1)).when(Stock.reserve(4)).then_refused("only 3 left")
        with self.assertRaises(AssertionError):
            given(Stock).when(Stock.add(1)).then(Added(2))

    def test_timers_and_effects(self):
        snoozed = given(Order, PLACED, id="o1").when(Order.snooze(60))
        snoozed.then_timers(Timer("snooze", Order.remind("snoozed"), minutes=1))
        snoozed.when_passed(minutes=1).then_fired(Order.remind("snoozed")).then(Reminded("snoozed"))
        mailed = given(Order, PLACED, id="o1").when(Order.mail(URL))
        mailed.then_effects(Effect(URL, json={"order": "o1"}, outcome=Order.mailed))
        mailed.when_answered(status=202).then(Mailed(True, 202))

    def test_the_process_manager(self):
        sent = react(fulfilment, "o1", PLACED, None, Refused("only 0 left"))
        self.assertEqual(sent[2:], [("tea", Stock.add(2)), ("o1", Order.cancel("only 0 left"))])

    def test_the_projection(self):
        db = project(history, sqlite3.connect(":memory:"), {"o1": [PLACED, Confirmed()]})
        self.assertEqual(db.execute("SELECT * FROM history").fetchall(), [("o1", 1, "Placed"), ("o1", 2, "Confirmed")])
        db.close()


if __name__ == "__main__":
    unittest.main()
