"""Timers and effects without a node: mistakes are named, and the test kit keeps the node's rules."""
import functools
import json
import math
import unittest
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from typing import Any

from alarm import Alarm, Heard, Rang
from tally import Added, Tally
from troupe import Aggregate, Command, Effect, Send, Stored, Timer, command, process
from troupe.testing import given, react

START = datetime(2030, 1, 1, tzinfo=timezone.utc)
HOUR = timedelta(hours=1)
URL = "https://mail.example/send"
RING = Alarm.ring("a")


class Odd(Alarm):
    @command
    def deaf(self, body: int) -> None:
        pass


def returning(*plans: Any) -> None:
    class Doer(Aggregate):
        @command
        def do(self) -> list[Any]:
            return list(plans)
    given(Doer).when(Doer.do())


@dataclass
class Bill:
    sum: Decimal


class Mistakes(unittest.TestCase):
    def test_of_timers(self) -> None:
        for problem, make in [
            ("timer t: expected a datetime with a zone.*2030", lambda: Timer("t", RING, at=datetime(2030, 1, 1))),
            ("expected a datetime, found 5", lambda: Timer("t", RING, at=5)),
            ("before the year 9999", lambda: Timer("t", RING, at=datetime.max.replace(tzinfo=timezone.utc))),
            ("expected a timedelta, found 5", lambda: Timer("t", RING, after=5)),
            ("found -3600.0 seconds", lambda: Timer("t", RING, after=-HOUR, days=1)),
            ("days: expected a finite number of at least 0, found -1", lambda: Timer("t", RING, days=-1)),
            ("found nan", lambda: Timer("t", RING, seconds=math.nan)),
            ("found inf", lambda: Timer("t", RING, hours=math.inf)),
            ("365000 days at most", lambda: Timer("t", RING, days=1e30)),
            ("expected a number, found '3'", lambda: Timer("t", RING, days="3")),
            ("either a time", lambda: Timer("t", RING)),
            ("either a time", lambda: Timer("t", RING, at=START, days=0)),
            ("called on its class", lambda: Timer("t", Alarm.ring, days=1)),
            ("called on its class", lambda: Timer("t", Alarm.said(), days=1)),
            ("65547 bytes, and the limit is 65536", lambda: Timer("t", Alarm.ring("x" * 65536), days=1)),
            ("expected a command of alarm, found tally.Add", lambda: given(Alarm, Timer("t", Tally.add(), days=1))),
            ("alarm has no command Rign; there are Set,",
             lambda: given(Alarm, Timer("t", Command.json("alarm", "Rign"), days=1))),
            ("timer t: Ring: field word: missing",
             lambda: given(Alarm, Timer("t", Command.json("alarm", "Ring"), days=1))),
            ("expected a command of doer", lambda: returning(Timer("t", RING, days=1))),
            ("1001 timers and effects, and the limit is 1000", lambda: returning(*[Timer.clear("t")] * 1001)),
            *[("1 to 64 bytes.*encode other text", functools.partial(Timer.clear, name))
              for name in ("", "a b", "a\n", "$a", "é" * 33, "\ud800", None)],
        ]:
            with self.subTest(problem), self.assertRaisesRegex((TypeError, ValueError), problem):
                make()
        returning(*[Timer.clear("é" * 32)] * 1000)

    def test_of_effects(self) -> None:
        for problem, fields in [
            *[("url: expected http", {"url": url}) for url in ("a.example", "ftp://a/", "http://", "http://a:70000")],
            *[("url: character 10, .* needs urllib", {"url": "http://a/" + one}) for one in " é\n\\"],
            ("^effect: url: must not have a user or password, .* event log$", {"url": "http://a:b@c/"}),
            ("2049 characters", {"url": "http://a/".ljust(2049, "a")}),
            ("method: expected capital letters", {"method": "post"}),
            ("not CONNECT", {"method": "CONNECT"}),
            ("header A: expected one line", {"headers": {"A": "b\r\nC: d"}}),
            ("expected the name of a header", {"headers": {"A: b": "c"}}),
            ("header Webhook-Id: the node sets", {"headers": {"Webhook-Id": "1"}}),
            ("65 headers", {"headers": {f"A{n}": "" for n in range(64)}, "json": 1}),
            ("json or body", {"json": {}, "body": ""}),
            ("json: field a: expected a JSON value", {"json": {"a": {1}}}),
            ("the limit is 131072", {"body": bytes(128 << 10)}),
            ("done: expected a whole number from 200 to 599, found 20", {"done": [20]}),
            ("done: expected at least one", {"done": []}),
            ("tries: expected", {"tries": 0}),
            ("within: expected more than 0", {"within": timedelta(days=31)}),
            ("timeout: expected more than 0", {"timeout": timedelta()}),
            ("outcome: expected a command of the class", {"outcome": Odd.said}),
            ("the node fills in ok", {"outcome": Odd.settle(ok=True)}),
            ("outcome Hear: field about: missing", {"outcome": Odd.hear}),
            ("outcome Deaf: field body: expected an integer", {"outcome": Odd.deaf}),
            ("expected a command of odd", {"outcome": Tally.add}),
        ]:
            with self.subTest(problem), self.assertRaisesRegex((TypeError, ValueError), problem):
                Effect(**{"url": URL, **fields}).of(Odd)

    def test_headers_follow_the_rules_of_all_languages(self) -> None:
        for case in json.loads((Path(__file__).parents[3] / "tests/fixtures/effect_headers.json").read_text()):
            with self.subTest(case):
                make = functools.partial(Effect, URL, headers={case["name"]: case["value"]})
                if case["valid"]:
                    make().of(Odd)
                else:
                    self.assertRaisesRegex(ValueError, "header", lambda: make().of(Odd))

    def test_nothing_is_rounded_to_an_earlier_time(self) -> None:
        self.assertEqual(Timer("t", RING, at=START + timedelta(microseconds=1)).at, START + timedelta(milliseconds=1))
        self.assertEqual([Timer("t", RING, seconds=n).after.total_seconds() for n in (.0001, 1.1)], [.001, 1.1])


class Kit(unittest.TestCase):
    def test_timers_fire_in_order_and_at_their_own_times(self) -> None:
        test = given(Alarm, Timer("late", Alarm.ring("late"), minutes=90), Timer("far", RING, days=3))
        test.when(Alarm.set("t", "tick", 3600, again=2)).then()
        test.when_passed(seconds=3599.999).then_fired().then()
        test.when_passed(until=START + 2 * HOUR)
        test.then_fired(Alarm.ring("tick", 2), Alarm.ring("late"), Alarm.ring("tick", 1))
        test.then(Rang("tick", START + HOUR), Rang("late", START + 1.5 * HOUR), Rang("tick", START + 2 * HOUR))
        test.then_timers(Timer("far", RING, at=START + 72 * HOUR), Timer("again", Alarm.ring("tick", 0), hours=1))
        test.when_passed(timedelta(days=9)).then_timers().when(Alarm.note("n")).then(Rang("n", START + 218 * HOUR))

    def test_what_is_replaced_cleared_or_refused_does_not_fire(self) -> None:
        test = given(Alarm).when(Alarm.set("a", "old", 1)).when(Alarm.set("a", "new", 2)).when(Alarm.set("b", "b", 1))
        test.when(Alarm.clear("b")).when(Alarm.ring("no", 1)).then_refused().when(Alarm.set("c", "no", 3))
        test.when_passed(days=1).then_fired(Alarm.ring("new"), Alarm.ring("no")).then_refused("not that").then_timers()

    def test_a_time_in_the_past_is_due_at_once(self) -> None:
        test = given(Odd).when(Odd.set_at("a", datetime(1960, 1, 1, tzinfo=timezone.utc))).then_reply("a")
        test.when_passed().then(Rang("a", START))

    def test_an_effect_gets_its_outcome(self) -> None:
        other = Effect(URL, outcome=Alarm.settle(word="w"))
        test = given(Alarm).when(Alarm.call(URL, '"é')).when(other.of(Alarm)).then_effects(other)
        self.assertEqual([test.effects[0].body, test.effects[0].headers],
                         ['{"text":"\\"é"}'.encode(), {"X-Text": "a b", "Content-Type": "application/json"}])
        test.when_answered(0, effect=other).then(Rang("w False no answer", START)).then_effects()
        test.when_answered(200, "fine").then(Heard('"é', False, 200, "fine", "effect-1"))
        test.when(Alarm.call(URL, "")).when_answered(202).then(Heard("", True, 202, "", "effect-3"))
        self.assertEqual(Effect(URL, json=Bill(Decimal("1.50"))).json, {"sum": "1.50"})
        self.assertEqual(Effect(URL, json={"a": 1, "b": 2}), Effect(URL, json={"b": 2, "a": 1}))

    def test_a_process_manager_asks_for_an_effect(self) -> None:
        @process(Tally)
        async def telling(event: Stored[Added], send: Send) -> None:
            await send(event.id, Effect(URL, json=event.data).of(Alarm))

        self.assertEqual(react(telling, "a", Added(1)), [("a", Effect(URL, json={"n": 1}).of(Alarm))])

    def test_what_is_not_so_fails(self) -> None:
        class Clocked(Alarm):
            @command
            def now(self) -> Effect:
                return Effect(URL, json=next(numbers))

        numbers = iter(range(9))
        for problem, step in [
            ("fired timers differ", lambda test: test.when_passed(days=1).then_fired()),
            ("the timers differ", lambda test: test.then_timers(Timer("t", RING, hours=2))),
            ("the timers differ", lambda test: test.then_timers(Timer("t", Alarm.ring("b"), hours=1))),
            ("the effects differ", lambda test: test.when(Effect(URL, json=1).of(Clocked)).then_effects(Effect(URL))),
            ("no effect is pending", lambda test: test.when_answered()),
            ("keeps firing", lambda test: test.when(Clocked.ring("spin", 5000)).when_passed()),
            ("decides differently", lambda test: test.when(Clocked.now())),
        ]:
            with self.subTest(problem), self.assertRaisesRegex(AssertionError, problem):
                step(given(Clocked, Timer("t", RING, hours=1)))
