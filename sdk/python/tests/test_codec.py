"""Values as JSON, the wire, addresses and positions."""
import contextlib
import enum
import json
import os
import random
import unittest
from dataclasses import dataclass, field, make_dataclass
from datetime import date, datetime, timezone
from decimal import Decimal
from typing import Annotated, Any, Literal, NewType, Optional, Union
from unittest import mock
from uuid import UUID

from troupe import Aggregate, Invalid, Position, command, event
from troupe import _wire as wire
from troupe._codec import Schema
from troupe._link import addresses
from troupe._model import model_of
from troupe._results import text_of

Sku = NewType("Sku", str)


class Colour(enum.Enum):
    RED = "red"
    BLUE = 2


@dataclass
class Everything:
    n: Annotated[int, "cents"] = 0
    x: float = 0.0
    sku: Sku = Sku("")
    flag: bool = False
    size: Literal["", "s", "x l"] | None = None
    colour: Colour = Colour.RED
    money: Optional[Decimal] = None
    time: datetime | None = None
    date: date | None = None
    id: UUID | None = None
    data: bytes = b""
    pair: tuple[int, str] = (0, "")
    seen: frozenset[str] = frozenset()
    table: dict[int, list[int | None]] = field(default_factory=dict)
    parts: list[Everything] = field(default_factory=list)
    other: Any = None


CODEC = Schema(strict=True).codec(Everything, "test")
FULL = Everything(2**63 - 1, .1, Sku('é"\n\0😀'), True, "x l", Colour.BLUE, Decimal("1.10"),
                  datetime(2030, 1, 2, 3, 4, 5, 6, timezone.utc), date(2030, 1, 2), UUID(int=7), b"\xff\xfe", (1, "a"),
                  frozenset("ab"), {-1: [None, 2]}, [Everything()], {"a": [1.5, None]})


def damaged(data: bytes, seed: int, signs: bytes) -> bytes:
    chance = random.Random(seed)
    at = chance.randrange(len(data))
    return data[:at] + bytes(chance.choices(signs, k=chance.randrange(3))) + data[at + chance.randrange(3):]


class Json(unittest.TestCase):
    def test_every_type_comes_back(self) -> None:
        self.assertEqual(CODEC.decode(CODEC.write(FULL).encode()), FULL)
        written = json.loads(CODEC.write(FULL))
        self.assertEqual([written[name] for name in ("n", "colour", "money", "data", "time")],
                         ["9223372036854775807", "BLUE", "1.10", "//4=", "2030-01-02T03:04:05.000006+00:00"])

    def test_other_spellings_mean_the_same(self) -> None:
        text = '\ufeff {"n":7.0,"money":0.10000000000000000001,"data":"__4","time":"2030-01-02t03:04:05.5z"}\r\n'
        self.assertEqual(CODEC.decode(text.encode()), Everything(
            7, money=Decimal("0.10000000000000000001"), data=b"\xff\xfe",
            time=datetime(2030, 1, 2, 3, 4, 5, 500000, timezone.utc)))

    def test_what_does_not_fit_is_refused_with_its_path(self) -> None:
        for name, texts in {
            "n": ["true", "1.5", "1.00000000000000000001", '"1_0"', "9223372036854775808", "null", '1,"n":2'],
            "x": ["NaN", "1e999", "1e-999", "9007199254740993", '"1"'], "sku": [r'"\ud800"'], "flag": ["1"],
            "size": ['"m"', "[]"], "money": ['"NaN"', '"1,5"', "true"], "date": ['"2030-02-30"'], "data": ['"a"'],
            "time": ['"2030-01-02T03:04:05"', '"2030-01-02T03:04:05.1234567Z"'], "pair": ["[1]"],
            "table": ['{"1":[],"01":[]}'], "other": ["0.12345678901234567890"], "nn": ["1"],
        }.items():
            for text in texts:
                with self.assertRaisesRegex(Invalid, f"^field {name}: ", msg=text):
                    CODEC.decode(f'{{"{name}":{text}}}'.encode())
        with self.assertRaisesRegex(Invalid, r"^field parts\[1\].sku: expected text, found 7$"):
            CODEC.decode(b'{"parts":[{},{"sku":7}]}')

    def test_a_stored_number_that_only_java_can_hold_is_read_as_the_nearest_float(self) -> None:
        @event(version=2, upcast={1: lambda fields: fields})
        @dataclass
        class Put:
            other: Any
            money: Decimal

        class Box(Aggregate):
            @command
            def put(self) -> Put: ...

        for version in (1, 2):
            found = model_of(Box).by_class[Put].decode(
                version, b'{"other":{"a":[0.1234567890123456789012345,1e-400]},"money":0.10000000000000000001}')
            self.assertEqual(repr(found.other), "{'a': [0.12345678901234568, 0.0]}")
            self.assertEqual(found.money, Decimal("0.10000000000000000001"))

    def test_what_would_come_back_otherwise_is_not_written(self) -> None:
        for name, value in {"n": 2.5, "x": float("nan"), "time": datetime(2030, 1, 1), "date": FULL.time,
                            "money": .1, "other": {1: 2}, "colour": "red", "parts": "ab"}.items():
            with self.assertRaisesRegex(Invalid, rf"^field {name}\b"):
                CODEC.write(Everything(**{name: value}))

    def test_a_class_of_scalars_is_written_by_the_same_rules(self) -> None:
        cls = make_dataclass("Flat", [("n", int), ("s", str), ("b", bool)])
        write = Schema(True).codec(cls, "test").write
        self.assertEqual(write(cls(-1, '"', False)), r'{"n":-1,"s":"\"","b":false}')
        self.assertEqual(write(cls(2**53 + 1, "", True)), '{"n":"9007199254740993","s":"","b":true}')
        for wrong in (cls(True, "", True), cls(1, "\ud800", True), cls(1, "", 1), FULL):
            self.assertRaises(Invalid, write, wrong)

    def test_hints_without_a_form_are_named(self) -> None:
        for hint in (complex, Union[int, str], dict[float, int]):
            with self.assertRaisesRegex(TypeError, "^Cart.items: "):
                Schema(True).codec(hint, "Cart.items")

    def test_damaged_text_is_invalid_or_stable(self) -> None:
        text = CODEC.write(FULL).encode()
        for seed in range(2000):
            try:
                value = CODEC.decode(damaged(text, seed, b'0159e.-:,"[]{}\\\xff '))
            except Invalid:
                continue
            self.assertEqual(CODEC.decode(CODEC.write(value).encode()), value, seed)


class Wire(unittest.TestCase):
    def test_the_example_of_the_manual(self) -> None:
        body = bytes.fromhex("0a 10 08 02 18 34 20 03 28 02 32 04 08 80 b5 18 48 01")
        self.assertEqual(wire.answers(body, 1), [wire.Answer(2, 0, 52, 3, 2, b"\x08\x80\xb5\x18", events=1)])
        for size in range(len(body)):
            self.assertRaises(wire.Malformed, wire.answers, body[:size], 1)

    def test_unknown_fields_are_passed_over(self) -> None:
        for seed in range(1000):
            n = random.Random(seed).getrandbits(seed % 64 + 1)
            data = wire.number(1, n) + wire.blob(99, b"x") + b"\x1d1234\x1912345678" + wire.blob(2, bytes(n % 200)) * 2
            self.assertEqual(wire.parse(data, [0, wire.MANY]), [n, [bytes(n % 200)] * 2])

    def test_the_unrolled_parser_agrees_also_on_damaged_messages(self) -> None:
        def result(parse: Any, *args: Any) -> Any:
            with contextlib.suppress(wire.Malformed):
                return [value or None for value in parse(*args)]

        defaults = [0, wire.MANY, wire.FIXED64, b""]
        unrolled = wire.parser(defaults)
        for seed in range(2000):
            data = wire.number(1, 3**(seed % 40)) + wire.blob(2, bytes(seed % 3 * 70)) * 2 + b"\x1912345678\x22\x01a"
            for one in (data, data[:seed % len(data)], damaged(data, seed, bytes(range(256)))):
                self.assertEqual(result(unrolled, one), result(wire.parse, one, defaults), seed)

    def test_addresses_as_people_write_them(self) -> None:
        with mock.patch.dict(os.environ, TROUPE_URL='\ufeff"TCP://localhost:1/, [::1]:2 ,IPC:///a B,"\r\n'):
            self.assertEqual([one[1:] for one in addresses(None)], [("localhost", 1), ("::1", 2), ("/a B", 0)])
        for wrong in ("", "http://a:1", "a", "a:70000", "::1:2", "a:1;b:2", "a..b:1"):
            with self.assertRaisesRegex(ValueError, f"^nodes: .* found '{wrong}'"):
                addresses(wrong)

    def test_positions(self) -> None:
        self.assertEqual(text_of([Position(2, 5), " 2:9, 1:1", "f2.a-00000b"]), "0:10,1:1,2:9")
        self.assertRaisesRegex(ValueError, "found '1:2;3:4'", text_of, "1:2;3:4")
