"""The test kit finds what it promises to find; declarations are checked; turns keep to the budget."""
import itertools
import tracemalloc
import unittest
from collections import defaultdict
from dataclasses import dataclass
from typing import Any

from tally import Added, Noted, Tally
from troupe import Aggregate, Send, Stored, Unreadable, Worker, command, process, query
from troupe import _wire as wire
from troupe._model import model_of
from troupe._turns import States
from troupe.testing import Raw, given, react

COUNT = itertools.count()


@dataclass
class Did:
    what: Any


class Faulty(Aggregate):
    a: list[int] = []
    b: list[int] = []
    table: dict[str, int] = {}

    @command
    def do(self, what: str) -> Did:
        if what == "change":
            self.a.append(1)
        return Did({"count": next(COUNT), "tuple": (1,), "set": {1}}.get(what, what))

    def evolve(self, event: Did) -> None:
        if event.what == "hide":
            self.hidden = 1
        elif event.what == "default":
            self.table = defaultdict(int)
        elif event.what == "share":
            self.b = self.a
        else:
            self.a.append(1)


def aggregate(snapshots: int = 1, **members: Any) -> Any:
    return type("Cart", (Aggregate,), members, snapshot_version=snapshots)


class Kit(unittest.TestCase):
    def test_a_story(self) -> None:
        story = given(Tally, Raw("Added", {"amount": 2})).when(Tally.add()).then(Added(1)).then_reply(3)
        story.when(Tally.add(n=-4)).then_refused("little").then_reply(3).when(Tally.total()).then_reply(3)
        first, second = story.when(Tally.take_notes("a", 2)).then_state(notes=["a", "a"]).events
        self.assertNotEqual(first, second)
        self.assertRaisesRegex(Unreadable, "version 3", given, Tally, Raw("Added", {"n": 1}, 3))

    def test_wrong_expectations_fail(self) -> None:
        good, bad = given(Tally).when(Tally.add()), given(Tally).when(Tally.add(-1))
        for check in (good.then, good.then_refused, lambda: good.then_reply(2), lambda: good.then_state(sum=2),
                      bad.then, bad.then_state, lambda: bad.when(Tally.add()), lambda: bad.then_refused("much")):
            self.assertRaises(AssertionError, check)

    def test_faults_are_found_unasked(self) -> None:
        for what, said in {"change": "changes the state", "count": "second time", "tuple": "its encoding",
                           "set": "its encoding", "hide": "hidden: not declared", "default": "plain dict"}.items():
            self.assertRaisesRegex(AssertionError, said, given(Faulty).when, Faulty.do(what))
        self.assertRaisesRegex(AssertionError, "after a snapshot", given, Faulty, Did("share"), Did("append"))
        self.assertEqual(Faulty().a, [])

    def test_a_process_manager_with_a_memory_is_found(self) -> None:
        @process(Tally, tag="big")
        async def counting(event: Stored[Added], send: Send) -> None:
            await send("x", Tally.add(next(COUNT)))

        self.assertEqual(react(counting, "a", Added(1)), [])
        self.assertRaisesRegex(AssertionError, "second time", react, counting, "a", Added(100))

    def test_what_the_node_cannot_read_is_no_event(self) -> None:
        @process(Tally)
        async def manager(event: Stored[Added], send: Send) -> None:
            pass

        self.assertRaisesRegex(Unreadable, "event: why", react, manager, "a", Raw("Added", {"unreadable": "why"}, 2))


class Declarations(unittest.TestCase):
    def test_mistakes_are_named_before_anything_runs(self) -> None:
        def number(self: Any) -> int:
            return 1

        async def waits(event: Stored[Noted], send: Send) -> None:
            pass

        for said, part in {
            "needs a type hint": aggregate(add=command(lambda self, n: None)),
            "is not an event: ": aggregate(add=command(number)),
            "cannot be async": aggregate(add=command(waits)),
            "Cart.n needs a default": aggregate(__annotations__={"n": int}),
            "name that no method has": aggregate(__annotations__={"n": int}, n=query(number)),
            "'Nope' is not defined": aggregate(__annotations__={"n": "Nope"}, n=0),
            "is not an event of faulty": process(Faulty)(waits),
        }.items():
            self.assertRaisesRegex(TypeError, said, Worker, part)

    def test_the_snapshot_version_follows_shape_and_number(self) -> None:
        versions = [model_of(aggregate(number, __annotations__={"n": hint}, n=[])).snapshot_version for number, hint in
                    [(1, list[int]), (1, "list[int]"), (2, list[int]), (1, list[Added]), (1, list[Did]), (0, list)]]
        self.assertEqual((versions[0], len(set(versions)), versions[-1]), (versions[1], 5, 0))


def turn(states: States, key: int, more: bytes = b"", session: int = 0, text: str = "a") -> list[Any]:
    ask = wire.text(2, "TakeNotes") + wire.blob(3, Tally.take_notes(text).payload)
    results = states.take(session, [wire.number(1, key) + wire.blob(7, ask) + more])
    return wire.parse(wire.parse(results, [b""])[0], [wire.MANY, b"", 0, b""])


class Turns(unittest.TestCase):
    NEW, AT_1, MISSING = wire.text(2, "tally"), wire.number(4, 1), [(), b"", 1, b""]

    def test_snapshots_and_states_that_are_not_there(self) -> None:
        states, save = States([model_of(Tally)], 1 << 20), wire.number(9, 1)
        snapshot = turn(states, 1, self.NEW + save)[1]
        self.assertEqual(turn(states, 2, self.NEW + self.AT_1 + wire.blob(5, snapshot) + save)[1],
                         b'{"sum":0,"notes":["a","a"]}')
        self.assertEqual(turn(states, 1, self.AT_1, session=1), self.MISSING)
        states.end(0)
        self.assertEqual(turn(states, 1, self.AT_1), self.MISSING)
        with self.assertLogs("troupe"):
            self.assertEqual(turn(states, 3, self.NEW + self.AT_1 + wire.blob(5, b"{")), self.MISSING)
            self.assertIn(b"event Gone", turn(states, 4, self.NEW + wire.blob(6, wire.text(1, "Gone")))[3])

    def test_a_command_that_assigns_to_a_field_fails_and_its_state_is_dropped(self) -> None:
        class Eager(Tally, name="tally"):
            @command
            def take_notes(self, text: str, times: int = 1) -> None:
                self.sum += 1

        states = States([model_of(Eager)], 1 << 20)
        with self.assertLogs("troupe"):
            self.assertIn(b"field sum was assigned to", turn(states, 1, self.NEW)[0][0])
        self.assertEqual(turn(states, 1), self.MISSING)

    def test_memory_stays_within_the_budget_and_the_busy_entity_stays(self) -> None:
        states = States([model_of(Tally)], 1 << 20)
        turn(states, 1, self.NEW)
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)
        for n in range(1, 100):
            turn(states, n + 1, self.NEW)
            turn(states, n + 1, self.AT_1, text="x" * 50000)
            self.assertNotEqual(turn(states, 1, wire.number(4, n)), self.MISSING)
        self.assertLess(tracemalloc.get_traced_memory()[0], 1.2 * (1 << 20))
