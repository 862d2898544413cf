"""Tagged unions, registered types, and the less common types of the standard library. Needs no node."""
import enum
import json
import random
import subprocess
import sys
import unittest
from dataclasses import dataclass, field
from datetime import time, timedelta, timezone
from fractions import Fraction
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any, Final, Literal, NamedTuple, TypedDict, Union
from unittest import mock

import troupe
from troupe import Aggregate, Invalid, command, register_type
from troupe._codec import Schema
from troupe._custom import REGISTERED
from troupe._model import Model, model_of
from troupe.testing import Raw, given

register_type(Fraction, str, encode=str, decode=Fraction)


@dataclass
class Sepa:
    iban: str
    kind: Literal["sepa"] = "sepa"


@dataclass
class Card:
    kind: Literal["visa", "amex"]
    last4: str


@dataclass
class Split:
    parts: list[Sepa | Card | Split]
    kind: Literal["split"] = "split"


@dataclass
class Chosen:
    method: Sepa | Card | Split
    share: Fraction = Fraction(1)


class Wallet(Aggregate):
    last: Sepa | Card | Split | None = None
    shares: dict[Fraction, int] = field(default_factory=dict)

    @command
    def choose(self, method: Sepa | Card | Split, share: Fraction = Fraction(1)) -> Chosen:
        return Chosen(method, share)

    def evolve(self, event: Chosen) -> None:
        self.last = event.method
        self.shares[event.share] = 1


def codec(hint: Any) -> Any:
    return Schema(strict=True).codec(hint, "Cart.items")


class Unions(unittest.TestCase):
    def test_members_keep_their_class_in_commands_events_and_snapshots(self) -> None:
        method = Split([Sepa("DE1"), Card("amex", "0005"), Split([])])
        given(Wallet).when(Wallet.choose(method)).then(Chosen(method)).then_state(last=method)

    def test_a_wrong_tag_or_field_is_named(self) -> None:
        for text, said in [('{"iban":"x"}', 'kind: missing; expected one of "sepa", "visa", "amex", "split"'),
                           ('{"kind":"cash"}', "kind: expected one of .*, found 'cash'"),
                           ('{"kind":[]}', "kind: expected one of"), ('{"kind":"visa"}', "last4: missing"),
                           ('{"kind":"split","parts":[{"kind":"sepa","iban":7}]}', r"parts\[0\].iban: expected text")]:
            with self.assertRaisesRegex(Invalid, "^field method." + said):
                codec(Chosen).decode(b'{"method":%s}' % text.encode())
        self.assertRaisesRegex(Invalid, "expected Sepa or Card or Split", Wallet.choose, "sepa")

    def test_a_union_is_declared_as_choices_with_a_required_tag(self) -> None:
        shapes = {one["name"]: one["fields"] for one in model_of(Wallet).describe()["messages"]}
        self.assertEqual(shapes["Chosen"][0]["choices"], [{"type": "Sepa"}, {"type": "Card"}, {"type": "Split"}])
        self.assertEqual([one["optional"] for one in shapes["Sepa"]], [False, False])

    def test_a_union_needs_a_tag_that_differs(self) -> None:
        @dataclass
        class Giro(Sepa):
            pass

        for other in (Giro, Chosen):
            self.assertRaisesRegex(TypeError, "^Cart.items: .* without a tag", codec, Union[Sepa, other])


class Registered(unittest.TestCase):
    def test_a_registered_type_is_a_field_and_a_key(self) -> None:
        stored = Raw("Chosen", {"method": {"kind": "sepa", "iban": ""}, "share": "1/3"})
        given(Wallet, stored).when(Wallet.choose(Sepa(""), Fraction(1, 2))).then_state(
            shares={Fraction(1, 3): 1, Fraction(1, 2): 1})

    def test_what_decode_rejects_is_invalid(self) -> None:
        for text in (b'["half"]', b'["1/0"]'):
            self.assertRaisesRegex(Invalid, r"^field \[0\]: not a valid Fraction", codec(list[Fraction]).decode, text)
        self.assertRaisesRegex(Invalid, "expected Fraction, found 0.5", codec(Fraction).write, .5)

    def test_another_decode_invalidates_snapshots(self) -> None:
        before = Model(Wallet).describe()["events"]
        with mock.patch.dict(REGISTERED, {Fraction: REGISTERED[Fraction]._replace(decode=lambda s: Fraction(s) * 2)}):
            self.assertNotEqual(Model(Wallet).describe()["events"], before)

    def test_mistakes_in_registering_are_named(self) -> None:
        codec(Sepa)
        for cls, said in [(int, "already"), (Fraction, "already"), (Sepa, "uses the type already"),
                          (bytearray, "immutable"), (type("Plain", (), {}), "immutable"), (7, "expected a class")]:
            self.assertRaisesRegex(TypeError, said, register_type, cls, str, encode=str, decode=str)


class Ordinary(unittest.TestCase):
    def test_each_has_its_usual_text(self) -> None:
        for value, text in [(timedelta(), "PT0S"), (timedelta(days=400), "P400D"), (timedelta(seconds=10), "PT10S"),
                            (-timedelta(1, 3660, 500000), "-P1DT1H1M0.5S"), (time(9, 30), "09:30:00"),
                            (time(9, 30, 0, 5, timezone.utc), "09:30:00.000005+00:00"),
                            (IPv4Address("192.0.2.1"), "192.0.2.1")]:
            self.assertEqual(codec(type(value)).write(value), json.dumps(text))
            self.assertEqual(codec(type(value)).read(text), value)
        self.assertEqual(codec(Path).decode(codec(Path).write(Path("a/b")).encode()), Path("a/b"))
        self.assertEqual(codec(Final[int]).read(7), 7)

    def test_every_duration_comes_back(self) -> None:
        chance, spans = random.Random(1), codec(timedelta)
        for span in [timedelta.max, timedelta.min, *(
                timedelta(microseconds=chance.randrange(-10**6, 10**6) * 10**(n % 12)) for n in range(500))]:
            self.assertEqual(spans.decode(spans.write(span).encode()), span)

    def test_text_without_one_meaning_is_rejected(self) -> None:
        for hint, values in [(timedelta, ["P", "PT", "P1M", "P1Y", "PT0.1234567S", 60, "P999999999DT99H"]),
                             (time, ["25:00", "9:30", 930]), (IPv4Address, ["1.2.3", 1])]:
            for value in values:
                self.assertRaises(Invalid, codec(hint).read, value)

    def test_what_is_not_supported_gets_true_advice(self) -> None:
        self.assertRaisesRegex(TypeError, "TypedDict is not supported", codec, TypedDict("Row", {"n": int}))
        self.assertRaisesRegex(TypeError, "NamedTuple is not supported", codec, NamedTuple("Row", [("n", int)]))
        colour = enum.Enum("Colour", {"RED": "red"}, type=str)
        self.assertRaisesRegex(Invalid, "found Colour.RED; pass its .value", codec(str).write, colour.RED)

    def test_the_type_statement(self) -> None:
        type Method = Sepa | Card
        type Tree = list[Tree] | None
        type Flipped[A, B] = tuple[B, A]
        type Many[*Ts] = tuple[*Ts]
        self.assertEqual(codec(list[Method]).read([{"kind": "sepa", "iban": "x"}]), [Sepa("x")])
        self.assertRaisesRegex(TypeError, "cannot contain itself", codec, Tree)
        self.assertEqual(codec(Flipped[int, str]).layout, codec(tuple[str, int]).layout)
        self.assertRaisesRegex(TypeError, "expected plain type parameters", codec, Many[int])
        self.assertRaisesRegex(TypeError, "cannot be generic", codec, Flipped)

    def test_pydantic_is_not_imported(self) -> None:
        code = "import sys, test_types as t; t.model_of(t.Wallet).describe(); sys.exit('pydantic' in sys.modules)"
        paths = [str(Path(__file__).parent), str(Path(troupe.__file__).parents[1])]
        subprocess.run([sys.executable, "-B", "-c", f"import sys; sys.path[:0] = {paths}; {code}"], check=True)
