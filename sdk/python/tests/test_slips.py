"""Ordinary slips: what a worker does about each, and that the test kit fails."""
import heapq
import json
import logging
import re
import time
import unittest
from collections import defaultdict
from dataclasses import dataclass, field, make_dataclass, replace
from datetime import date
from decimal import Decimal
from typing import Annotated, Any, ClassVar, Iterator, Optional, Union
from unittest import mock

from troupe import Aggregate, Command, Effect, Refused, Reply, Timer, Worker, _slips, command, event, query, require
from troupe import _wire as wire
from troupe._model import model_of
from troupe._turns import States
from troupe.testing import Raw, given

OK, REFUSED, BAD_REQUEST, INTERNAL = 0, 1, 3, 11
EMPTY: list[str] = []


@dataclass
class Added:
    item: str


@dataclass
class Line:
    notes: list[str] = field(default_factory=list)
    count: int = 0

    def bump(self) -> None:
        self.count += 1


class Base(Aggregate):
    @command
    def add(self, item: str) -> Added:
        return Added(item)


class Cart(Base):
    items: list[str] = []

    def evolve(self, event: Added) -> None:
        self.items.append(event.item)


def limit(**settings: Any) -> Any:
    """An object such as annotated_types.Gt."""
    cls = make_dataclass("Limit", settings, frozen=True)
    cls.__module__ = "annotated_types"
    return cls(**settings)


class Slips(unittest.TestCase):
    """Plays the node for a worker's `States`."""

    def setUp(self) -> None:
        self.log: list[logging.LogRecord] = []
        handler = logging.Handler()
        handler.emit = self.log.append
        logging.getLogger("troupe").addHandler(handler)
        self.addCleanup(logging.getLogger("troupe").removeHandler, handler)
        _slips._reported.clear()

    def serve(self, cls: Any, **options: Any) -> None:
        self.type, self.states = model_of(cls).name, States([model_of(cls)], 1 << 20, **options)
        self.history: dict[int, list[bytes]] = defaultdict(list)
        self.kept: set[int] = set()

    def call(self, message: Any, entity: int = 1) -> tuple[int, str]:
        """The code, and the error or the reply. `state` is then the snapshot."""
        history = self.history[entity]
        turn = (wire.number(4, len(history)) if entity in self.kept else
                wire.text(2, self.type) + b"".join(wire.blob(6, one) for one in history))
        ask = wire.number(1, not isinstance(message, Command)) + wire.text(2, message.name)
        turn += wire.blob(7, ask + wire.blob(3, message.payload)) + wire.number(9, 1)
        results = self.states.take(0, [wire.number(1, entity) + turn], timers=True)
        outcome, snapshot, _, broken = wire.parse(wire.parse(results, [b""])[0], [b"", b"", 0, b""])
        code, events, reply, error = wire.parse(outcome, [0, wire.MANY, b"", b""])
        history += events
        (self.kept.discard if code == INTERNAL else self.kept.add)(entity)
        self.state = json.loads(snapshot or "null")
        return code, (broken or error or reply).decode()

    def assert_warned(self, pattern: str) -> None:
        self.assertEqual(len([one for one in self.log if re.search(pattern, one.getMessage())]), 1, self.log)

    def assert_fails(self, message: Any, code: int, pattern: str) -> None:
        found = self.call(message)
        self.assertEqual(found[0], code, found)
        self.assertRegex(found[1], pattern)

    def assert_kit_fails(self, cls: Any, message: Any, pattern: str) -> None:
        with self.assertRaisesRegex((AssertionError, TypeError), pattern):
            given(cls).when(message)

    def test_what_all_entities_share_cannot_be_changed(self) -> None:
        class Unhinted(Base):
            items = []
            evolve = Cart.evolve

        class Mixin:
            items: list[str] = []

        class Mixed(Mixin, Base):
            evolve = Cart.evolve

        @dataclass
        class Bag:
            items = []

        class Nested(Base):
            bag: Bag = Bag()

            def evolve(self, event: Added) -> None:
                self.bag.items.append(event.item)

        class Plain:
            def __init__(self) -> None:
                self.items: list[str] = []

        class Holding(Base):
            bag = Plain()
            evolve = Nested.evolve

        class Aliased(Cart):
            def evolve(self, event: Added) -> None:
                self.items = EMPTY
                self.items.append(event.item)

        for cls, name, shared in [(Unhinted, "Unhinted.items", Unhinted.items), (Mixed, "Mixin.items", Mixin.items),
                                  (Nested, "Bag.items", Bag.items), (Holding, "Holding.bag", Holding.bag.items),
                                  (Aliased, "EMPTY", EMPTY)]:
            with self.subTest(name):
                self.serve(cls)
                self.assert_fails(cls.add("tea"), INTERNAL, name + ".* all entities share")
                self.assert_kit_fails(cls, cls.add("tea"), name)
                self.assertEqual(shared, [])

    def test_a_constant_on_the_class_keeps_working(self) -> None:
        class Sizes(Cart):
            SIZES = ["s"]
            colours: ClassVar[list[str]] = ["red"]

        class Doubtful(Cart):
            sizes = ["s"]

        for cls in (Sizes, Doubtful):
            self.serve(cls)
            self.assertEqual(self.call(cls.add("tea")), (OK, ""))
        self.assert_warned("is not a field")
        given(Sizes).when(Sizes.add("tea"))
        self.assert_kit_fails(Doubtful, Doubtful.add("tea"), "Doubtful.sizes is not a field.*ClassVar")

    def test_every_mutable_default_is_copied(self) -> None:
        @dataclass(frozen=True)
        class Frozen:
            items: list[str]

        class Defaults(Base):
            frozen: Frozen = Frozen([])
            pair: tuple[list[str], int] = ([], 0)
            made: list[str] = field(default_factory=lambda: EMPTY)

            @command
            def tag(self, tags: list[str] = []) -> Added:
                tags.append("new")
                return Added(" ".join(tags))

            def evolve(self, event: Added) -> None:
                for items in (self.frozen.items, self.pair[0], self.made):
                    items.append(event.item)

        self.serve(Defaults)
        self.call(Defaults.tag(), entity=2)
        self.call(Defaults.tag())
        self.assertEqual(self.state, {"frozen": {"items": ["new"]}, "pair": [["new"], 0], "made": ["new"]})

    def test_a_change_in_place_by_a_command_or_query_is_undone(self) -> None:
        def helper(items: list[str]) -> None:
            items += ["x"]

        class Rare(Cart):
            lines: dict[str, Line] = {"a": Line(), "b": Line()}

            @command
            def refuse(self) -> None:
                self.items.append("x")
                require(False, "no")

            @command
            def both(self) -> Added:
                self.items.append("twice")
                return Added("twice")

            @command
            def only_in_place(self) -> None:
                self.lines["a"].notes.append("x")

            @query
            def by_method(self) -> None:
                self.lines["a"].bump()

            @query
            def by_helper(self) -> None:
                helper(self.items)

            @query
            def by_library(self) -> None:
                heapq.heappush(self.items, "a")

            @query
            def by_order(self) -> None:
                self.lines["a"] = self.lines.pop("a")

            @query
            def by_alias(self) -> None:
                notes = []
                for line in self.lines.values():
                    notes = line.notes
                notes.append("x")

        self.serve(Rare)
        self.call(Rare.add("tea"))
        before = json.dumps(self.state)
        for message in (Rare.refuse(), Rare.by_method(), Rare.by_helper(), Rare.by_library(), Rare.by_order(),
                        Rare.by_alias()):
            self.assertEqual(self.call(message)[0], REFUSED if message.name == "Refuse" else OK)
            self.assertEqual(json.dumps(self.state), before, message)
        self.assert_warned("Rare.refuse changed the state in place")
        self.assert_fails(Rare.only_in_place(), INTERNAL, "in place.*return an event")
        self.call(Rare.both())
        self.assertEqual(self.state, {**json.loads(before), "items": ["tea", "twice"]})

    def test_a_command_that_cannot_change_the_state_is_not_watched(self) -> None:
        class Reading(Cart):
            @command
            def double(self) -> list[Added]:
                events, count = [], 0
                for item in sorted(self.items):
                    count += len(item)
                    events.append(Added(item))
                return events

        self.serve(Reading)
        self.assertEqual([one.watched for one in model_of(Reading).by_function.values()], [(), ()])

    def test_what_a_command_returns_is_held_against_its_hint(self) -> None:
        class Forgetful(Cart):
            @command
            def dropped(self) -> Optional[Added]:
                Added("tea")

            @command
            def unraised(self) -> None:
                Refused("no")

            @command
            def unset(self) -> Timer:
                Timer("t", Cart.add("tea"), days=1)

        class Doubtful(Cart):
            @command
            def nothing(self) -> Added:
                return None

            @command
            def bare(self) -> Reply[int, Added]:
                return Added("tea")

            @command
            def mixed(self) -> Iterator[Added]:
                yield Added("tea")
                return "gin"

            @command
            def wrong(self, how: int) -> Added:
                return [Reply(1, [Added("a")]), Refused("no"), Added, "done", Added(None)][how]

        self.serve(Forgetful)
        for message, said in [(Forgetful.dropped(), r"line \d+: Added\(...\) is created but not used; return it"),
                              (Forgetful.unraised(), "raise it"), (Forgetful.unset(), "Timer")]:
            self.assert_fails(message, INTERNAL, said)
        self.assert_kit_fails(Forgetful, Forgetful.add("tea"), "dropped")
        self.serve(Doubtful)
        for message, said in [(Doubtful.nothing(), "returned None"), (Doubtful.bare(), "hint Reply"),
                              (Doubtful.mixed(), "has a yield")]:
            self.assertEqual([self.call(message)[0] for _ in range(2)], [OK, OK])
            self.assert_warned(said)
            self.assert_kit_fails(Doubtful, message, said)
        for how, said in enumerate([r"\*events", "raise it", r"write Added\(", r"Reply\(value", "field Added.item"]):
            self.assert_fails(Doubtful.wrong(how), INTERNAL, said)

    def test_an_evolve_that_has_no_effect_is_found(self) -> None:
        class Misnamed(Base):
            count: int = 0

            def apply(self, event: Added) -> None:
                self.count += 1

        class Pure(Misnamed):
            def evolve(self, event: Added) -> Any:
                return replace(self, count=self.count + 1)

        class Valued(Misnamed):
            def evolve(self, event: Added) -> Any:
                return self.count + 1

        class Rebinding(Misnamed):
            def evolve(self, event: Added) -> None:
                self = replace(self, count=1)

        class Unhinted(Base):
            count = 0

            def evolve(self, event: Added) -> None:
                self.count += 1

        for cls, said in [(Misnamed, "rename apply to evolve"), (Valued, "returned a value"),
                          (Rebinding, "assigning to self"), (Unhinted, "Unhinted.count is not a field")]:
            self.serve(cls)
            self.assertEqual(self.call(cls.add("tea"))[0], OK)
            self.assert_warned(said)
            self.assert_kit_fails(cls, cls.add("tea"), said)
        self.serve(Pure)
        self.assert_fails(Pure.add("tea"), INTERNAL, "returned a new state")
        self.assert_kit_fails(Pure, Pure.add("tea"), "returned a new state")
        given(Base).when(Base.add("tea"))

    def test_no_snapshot_loses_an_undeclared_attribute_of_a_part(self) -> None:
        class Deep(Base):
            line: Line = Line()

            def evolve(self, event: Added) -> None:
                self.line.last = event.item

        self.serve(Deep)
        self.assertEqual((self.call(Deep.add("tea"))[0], self.state), (OK, None))
        self.assert_kit_fails(Deep, Deep.add("tea"), "last: not declared with a type hint in Line")

    def test_limits_in_annotated_are_checked_or_named(self) -> None:
        @dataclass
        class Part:
            sku: Annotated[str, limit(pattern="^[a-z]+$"), "a note"]

        @dataclass
        class Paid:
            amount: Annotated[int, limit(lt=100)]

        class Till(Aggregate):
            @command
            def pay(self, amount: Annotated[int, limit(gt=0, multiple_of=5)],
                    parts: Optional[Annotated[list[Part], limit(max_length=1)]] = None) -> Paid:
                return Paid(amount)

        class Validated(Till):
            @command
            def name(self, name: Annotated[str, limit(func=str.strip)]) -> None:
                pass

        self.serve(Till)
        self.assertEqual(self.call(Till.pay(5, [Part("a")]))[0], OK)
        self.assert_fails(Till.pay(-5), BAD_REQUEST, "field amount: expected more than 0, found -5")
        self.assert_fails(Till.pay(7), BAD_REQUEST, "a multiple of 5")
        self.assert_fails(Till.pay(5, [Part("A")]), BAD_REQUEST, r"field parts\[0\].sku: expected text that matches")
        self.assert_fails(Till.pay(5, [Part("a")] * 2), BAD_REQUEST, "a length of at most 1")
        self.assert_fails(Till.pay(100), INTERNAL, "field Paid.amount: expected less than 100")
        given(Till, Raw("Paid", {"amount": 100}))  # What is stored stays readable.
        self.assert_kit_fails(Validated, Validated.name(""), r"Name.name: Limit\(func=...\) in Annotated has no effect")

    def test_an_upcaster_that_loses_a_field_is_found(self) -> None:
        for upcaster, said in [(lambda old: {"cents": old["amount"]}, "drops the stored field note"),
                               (lambda old: {**old, "cent": old["amount"]}, "gives the field .* leaves cents"),
                               (lambda old: old.update(cents=1), r"upcast\[1\] returned None"),
                               (lambda old: {**old, "cents": old["amount"]}, "")]:
            @event(version=2, upcast={1: upcaster})
            @dataclass
            class Paid:
                cents: int = 0
                note: str = ""

            class Till(Aggregate):
                def evolve(self, event: Paid) -> None:
                    pass

            stored = Raw("Paid", {"amount": 5, "note": "tip"})
            if said:
                self.assertRaisesRegex((AssertionError, ValueError), said, given, Till, stored)
            else:
                given(Till, stored)

    def test_tags_of_a_base_class_are_inherited(self) -> None:
        @event(tags=["audit"])
        @dataclass
        class Audited:
            pass

        @dataclass
        class Opened(Audited):
            pass

        class Door(Aggregate):
            @command
            def open(self) -> Opened:
                return Opened()

        self.serve(Door)
        self.call(Door.open())
        self.assertEqual(wire.parse(self.history[1][0], [b"", 0, b"", wire.MANY])[::3], [b"Opened", [b"audit"]])

    def test_a_repeated_trace_is_logged_once_with_a_count(self) -> None:
        class Broken(Cart):
            @command
            def fail(self) -> None:
                raise KeyError(self.context.id)

        self.serve(Broken)
        for entity in range(1, 151):
            self.call(Broken.fail(), entity)
        self.assertEqual([bool(one.exc_info) for one in self.log], [True, False, False])
        self.assert_warned("Fail failed: KeyError.*100 times")

    def test_a_command_that_outlasts_the_patience_is_named(self) -> None:
        self.serve(Cart, patience=3)
        with mock.patch("troupe._turns.monotonic", side_effect=[now := time.monotonic(), now + 7]):
            self.call(Cart.add("tea"))
        self.assert_warned("cart/: Add took 7.0 s, but the turn timeout is 3 s.*TROUPE_PATIENCE")

    def test_messages_name_the_real_mistake(self) -> None:
        for hint, said in [(complex, "register_type"), (defaultdict[str, int], "plain dict"),
                           (Union[int, str], "only unions"),
                           (str, r"Cart.n: the default does not fit.*\| None")]:
            cls = type("Cart", (Aggregate,), {"__annotations__": {"n": hint}, "n": None})
            self.assertRaisesRegex(TypeError, said, Worker, cls)
        self.assertRaisesRegex(TypeError, r"run\(\*parts\)", Worker, [Cart])
        self.assertRaisesRegex(TypeError, "leave out the parentheses", Worker, Cart())
        self.assertRaisesRegex(TypeError, "@event needs options", event, Added)

    def test_any_json_takes_the_types_that_fields_take(self) -> None:
        fields = {"day": date(2030, 1, 2), "price": Decimal("1.10"), "lines": [Line()]}
        expected = {"day": "2030-01-02", "price": "1.10", "lines": [{"notes": [], "count": 0}]}
        self.assertEqual(Effect("https://mail.example/", json=fields).json, expected)
        self.assertEqual(json.loads(Command.json("bill", "Issue", fields).payload), expected)
        self.assertRaisesRegex(ValueError, "a JSON value", Command.json, "bill", "Issue", {"who": object()})
