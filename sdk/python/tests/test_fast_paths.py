"""The fast paths of a worker give the same results and errors as the general code."""
import itertools
import json
import unittest
from dataclasses import dataclass
from typing import Any, Callable

from troupe import Aggregate, Reply, command
from troupe import _wire as wire
from troupe._contract import Declaration
from troupe._errors import Invalid
from troupe._model import model_of
from troupe._turns import States


@dataclass
class Noted:
    count: int
    text: str
    done: bool


@dataclass(init=False)
class Moved:
    x: int
    y: int

    def __init__(self, y: int, x: int) -> None:
        self.x, self.y = x, y


class Pad(Aggregate):
    count: int = 0
    text: str = ""
    done: bool = False

    @command
    def note(self, count: int, text: str, done: bool) -> Reply[str, Noted]:
        return Reply(text, Noted(count, text, done))

    @command
    def move(self) -> Moved:
        return Moved(x=1, y=2)

    def evolve(self, event: object) -> None:
        if isinstance(event, Noted):
            self.text = event.text


def outcome(function: Callable[[Any], Any], value: Any) -> str:
    try:
        return repr(function(value))
    except Invalid as error:
        return f"invalid: {error}"


class FastPaths(unittest.TestCase):
    def test_payloads_and_snapshots_are_decoded_as_by_the_json_parser(self) -> None:
        model = model_of(Pad)
        handler = model.handlers[wire.COMMAND][b"Note"]
        for parts in itertools.product(
                [b"0", b"-0", b"-7", b"07", b"1_0", b"7.0", b'"7"', b"9" * 15, b"9" * 19, b"true"],
                [b"", b"a [b] ~", b"\\n", b"\n", b"\\", b'"', b"\xc3\xa4", b"\xff", b"\\ud800", b'","text":"'],
                [b"true", b"false", b"1"], [b"", b"\n", b"}"]):
            payload = b'{"count":%b,"text":"%b","done":%b}%b' % parts
            self.assertEqual(outcome(handler.decode, payload), outcome(handler.arguments.decode, payload), payload)
            self.assertEqual(outcome(model.restore, payload), outcome(model.state.decode, payload), payload)

    def test_an_event_is_checked_escaped_and_copied(self) -> None:
        record = model_of(Pad).by_class[Noted].record
        for code in range(130):
            packed, copy = record(event := Noted(-code, chr(code), True))
            self.assertEqual(json.loads(wire.parse(packed, [b"", 0, b""])[2]), vars(event))
            self.assertEqual(copy, event)
            self.assertIsNot(copy, event)
        self.assertIn(b'"%d"' % 2**60, record(Noted(2**60, "", True))[0])
        self.assertIn("Noted.count: expected an int", outcome(record, Noted(True, "", True)))
        self.assertIn("lone surrogates", outcome(record, Noted(1, "\ud800", True)))

    def test_a_constructor_with_its_own_order_gets_its_arguments_by_name(self) -> None:
        self.assertEqual(model_of(Pad).by_class[Moved].record(Moved(x=1, y=2))[1], Moved(x=1, y=2))

    def test_numbers_and_times_of_every_length_are_parsed(self) -> None:
        parse = wire.parser([0, 0, 0], time_field=2)
        for value in [(1 << bits) - less for bits in range(64) for less in (0, 1)]:
            self.assertEqual(parse(wire.number(1, value) + wire.number(2, value) + b"\x18\x05"), [value, value, 5])

    def test_messages_are_framed_at_every_boundary_of_their_length(self) -> None:
        states = States([model_of(Pad)], 1 << 20)
        for size in [*range(wire.HEADS + 2), *range(16340, 16390)]:
            payload = b'{"count":1,"text":"%b","done":true}' % (b"x" * size)
            ask = wire.text(2, "Note") + wire.blob(3, payload) + wire.text(4, "id")
            event = wire.text(1, "Noted") + wire.number(2, 1) + wire.blob(3, payload)
            self.assertEqual(states.take(0, [wire.number(1, 1) + wire.text(2, "pad") + wire.blob(7, ask)]),
                             wire.blob(1, wire.blob(1, wire.blob(3, b'"%b"' % (b"x" * size)) + wire.blob(2, event))))

    def test_a_generated_event_keeps_the_declared_names_of_its_fields(self) -> None:
        declared = Declaration({"name": "order", "events": [{"name": "Placed", "message": "Placed"}],
                                "messages": [{"name": "Placed", "fields": [{"name": "buyerId", "type": "string"}]}]})

        @declared.event("Placed")
        @dataclass
        class Placed:
            buyer_id: str

        model = model_of(declared.aggregate(type("Order", (Aggregate,), {})))
        self.assertIn(b'{"buyerId":"a"}', model.by_class[Placed].record(Placed("a"))[0])
