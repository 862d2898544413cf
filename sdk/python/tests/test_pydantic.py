"""Pydantic v2 models as commands, events, replies and state. Needs no node."""
import copy
import dataclasses
import enum
import json
import subprocess
import sys
import unittest
import warnings
from dataclasses import dataclass
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Any, Generic, Literal, Optional, TypeVar, Union
from uuid import UUID, uuid4

import pydantic
from pydantic import AfterValidator, BaseModel, ConfigDict, EmailStr, Field, HttpUrl, RootModel, SecretStr
from pydantic.alias_generators import to_camel

from troupe import Aggregate, Command, Effect, Invalid, Reply, Send, Stored, Timer, Unreadable, command, event, process
from troupe import query
from troupe._codec import Schema, Use
from troupe._guard import Watch
from troupe._model import Model, model_of
from troupe._turns import _weigh, read_arguments
from troupe.testing import Raw, given, react

T = TypeVar("T")


class Camel(BaseModel):
    model_config = ConfigDict(alias_generator=to_camel, populate_by_name=True)


class Line(Camel):
    model_config = ConfigDict(frozen=True)
    sku: Annotated[str, AfterValidator(str.upper)]
    unit_price: Decimal = Field(gt=0, decimal_places=2)


class Sepa(BaseModel):
    kind: Literal["sepa"] = "sepa"
    iban: str = Field(min_length=4)


class Visa(BaseModel):
    kind: Literal["visa"] = "visa"
    visa: str = Field(pattern=r"^\d{4}$")


class Place(Camel):
    buyer_email: EmailStr
    lines: list[Line] = Field(min_length=1)
    method: Union[Sepa, Visa] = Field(discriminator="kind")
    note: Optional[str] = "none"
    password: SecretStr = SecretStr("default")

    @pydantic.model_validator(mode="after")
    def not_empty(self) -> Any:
        assert self.model_fields_set  # Unlike evolve, a validator may ask.
        return self


@event(tags=["orders"])
class Placed(Camel):
    lines: list[Line]
    method: Annotated[Union[Sepa, Visa], Field(discriminator="kind")]
    cents: Annotated[int, AfterValidator(lambda euros: euros * 100)]
    given_fields: list[str] = []

    @pydantic.computed_field
    def count(self) -> int:
        return len(self.lines)


class Basket(BaseModel):
    lines: list[Line] = Field(default_factory=list, max_length=1)
    cents: int = 0


class Mailed(BaseModel):
    ok: bool


class Order(Aggregate, name="purchase"):
    basket: Basket = Basket()

    @command
    def place(self, order: Place) -> Reply[Basket, Placed]:
        assert order.password.get_secret_value() in ("default", "open sesame")
        return Reply(self.basket, Placed(lines=order.lines, method=order.method, cents=len(order.lines),
                                         given_fields=sorted(order.model_fields_set)))

    @command
    def notify(self, to: EmailStr, line: Line, hook: Optional[HttpUrl] = None) -> list[Union[Effect, Timer]]:
        return [Effect("https://mail.example/", json=line, outcome=Order.mailed),
                Timer("again", Order.mailed(Mailed(ok=False)), days=1)]

    @command
    def mailed(self, outcome: Mailed) -> Optional[Mailed]:
        return outcome

    @query
    def show(self) -> Basket:
        return self.basket

    def evolve(self, event: BaseModel) -> None:
        if isinstance(event, Placed):
            self.basket.lines += event.lines
            self.basket.cents += event.cents


@process(Order)
async def notifier(event: Stored[Placed], send: Send) -> None:
    await send(event.id, Order.notify("ann@example.com", event.data.lines[0]))


TEA = Line(sku="tea", unit_price="1.50")
PLACE = Place(buyer_email="ann@example.com", lines=[TEA], method=Sepa(iban="DE12"))
PLACED = Placed(lines=[TEA], method=Sepa(iban="DE12"), cents=1, given_fields=["buyer_email", "lines", "method"])
BODY = {"buyerEmail": "ann@example.com", "lines": [{"sku": "TEA", "unitPrice": "1.50"}],
        "method": {"kind": "sepa", "iban": "DE12"}}


def arguments(name: str, payload: Any) -> dict[str, Any]:
    return read_arguments(model_of(Order).handlers[0][name.encode()], json.dumps(payload).encode())


def codec(hint: Any, use: Use = Use.STORED) -> Any:
    return Schema(strict=True, use=use).codec(hint, "Cart.items")


def model(config: Any = None, **fields: Any) -> Any:
    return pydantic.create_model("Made", __config__=config, **fields)


def keeping(kind: Any) -> Model:
    """An aggregate that reads this event."""
    class Keeper(Aggregate):
        def evolve(self, event: kind) -> None:
            pass
    return Model(Keeper)


class Commands(unittest.TestCase):
    def test_a_model_of_scalars_is_validated_as_a_command_and_not_as_an_event(self) -> None:
        class Count(BaseModel):
            n: Annotated[int, Field(gt=0, alias="N"), AfterValidator(lambda n: n * 2)] = 1

        class Counter(Aggregate):
            @command
            def add(self, body: Count) -> Count:
                return body

        counter = Model(Counter)
        self.assertEqual(read_arguments(counter.handlers[0][b"Add"], b'{"N":3}')["body"].n, 6)
        with self.assertRaisesRegex(Invalid, "N: .*greater than 0"):
            read_arguments(counter.handlers[0][b"Add"], b'{"N":0}')
        stored: Any = counter.by_class[Count].record(Count())[1]
        self.assertEqual((stored.n, stored.model_fields_set), (1, {"n"}))

    def test_a_sole_model_is_the_payload_under_its_aliases(self) -> None:
        self.assertEqual(json.loads(Order.place(PLACE).payload), BODY)
        self.assertEqual(arguments("Place", BODY), {"order": PLACE})

    def test_validators_run_on_input(self) -> None:
        body = {**BODY, "lines": [{"sku": "tea", "unitPrice": 1.5}]}
        self.assertEqual(arguments("Place", body)["order"].lines[0].sku, "TEA")

    def test_a_failed_validation_names_the_field(self) -> None:
        for change, said in [
                ({"buyerEmail": "ann"}, "buyerEmail: value is not a valid email"), ({"lines": []}, "lines: List"),
                ({"lines": [{"sku": "", "unitPrice": 0}]}, r"lines\[0\].unitPrice: Input should be greater than 0"),
                ({"method": {"kind": "sepa", "iban": ""}}, "method.iban: String should have at least 4"),
                ({"method": {"kind": "visa", "visa": ""}}, "method.visa: String should match"),
                ({"note": 7}, "note: expected text"),
                ({"buyer_email": ""}, "buyer_email: no such field; there are buyerE")]:
            self.assertRaisesRegex(Invalid, "^field " + said, arguments, "Place", {**BODY, **change})

    def test_pydantic_types_are_validated_outside_models_too(self) -> None:
        fields = {"to": "ann@example.com", "line": BODY["lines"][0], "hook": "https://example.com"}
        self.assertEqual(str(arguments("Notify", fields)["hook"]), "https://example.com/")
        for name, value in [("to", "ann"), ("hook", "ftp://example.com")]:
            self.assertRaisesRegex(Invalid, f"^field {name}: ", arguments, "Notify", {**fields, name: value})

    def test_the_worker_knows_which_fields_were_set(self) -> None:
        place = PLACE.model_copy(update={"note": "none", "password": SecretStr("open sesame")})
        found = given(Order).when(Order.place(place)).events[0].given_fields
        self.assertEqual(found, ["buyer_email", "lines", "method", "note", "password"])

    def test_a_validator_that_would_change_the_value_twice_is_reported_to_the_caller(self) -> None:
        with self.assertRaisesRegex(Invalid, "^field cents: validating Placed again"):
            codec(Placed, Use.INPUT).write(PLACED)

    def test_a_model_validator_sees_nested_dicts_and_may_reject(self) -> None:
        class Trip(BaseModel):
            line: Line

            @pydantic.model_validator(mode="before")
            @classmethod
            def no_gin(cls, data: Any) -> Any:
                if data["line"]["sku"] == "gin":
                    raise ValueError("no gin")
                return data

        with self.assertRaisesRegex(Invalid, "^no gin$"):
            codec(Trip, Use.INPUT).read({"line": {"sku": "gin", "unitPrice": 1}})


class History(unittest.TestCase):
    def test_no_validator_runs_on_a_stored_event_or_a_snapshot(self) -> None:
        order = given(Order).when(Order.place(PLACE)).then(PLACED).then_reply(Basket())
        order.when(Order.place(PLACE)).when(Order.show())
        self.assertEqual((order.state.basket.cents, order.state.basket.lines), (200, [TEA, TEA]))

    def test_an_event_stays_readable_after_a_constraint_is_tightened(self) -> None:
        old = Raw("Placed", {"lines": [{"sku": "t", "unitPrice": "-1"}], "method": {"kind": "sepa", "iban": ""},
                             "cents": 5})
        self.assertEqual(given(Order, old).state.basket.lines[0].unit_price, -1)
        self.assertEqual(str(codec(HttpUrl).read("ftp://example.com/")), "ftp://example.com/")

    def test_a_default_that_varies_is_required_of_stored_events(self) -> None:
        kept = keeping(model(id=(UUID, Field(default_factory=uuid4)), tags=(list[str], Field(default_factory=list))))
        self.assertEqual([one["optional"] for one in kept.describe()["messages"][0]["fields"]], [False, True])
        self.assertRaisesRegex(Unreadable, "field id: missing", kept.read_event, b"Made", 1, b"{}")

    def test_events_do_not_share_a_mutable_default(self) -> None:
        read = codec(model(tags=(list[str], []))).read
        self.assertIsNot(read({}).tags, read({}).tags)

    def test_the_declaration_is_that_of_the_same_data_class(self) -> None:
        @dataclass
        class Made:
            unitPrice: Decimal
            fee: Optional[int] = 0

        same = model(unit_price=(Decimal, Field(alias="unitPrice", gt=0)), fee=(Optional[pydantic.PositiveInt], 0))
        self.assertEqual(keeping(same).describe_events(), keeping(Made).describe_events())

    def test_an_upcaster_uses_the_stored_names(self) -> None:
        cls = event(version=2, upcast={1: lambda old: {"feeCents": old["fee"]}})(
            model(fee_cents=(int, Field(0, alias="feeCents"))))
        self.assertEqual(keeping(cls).read_event(b"Made", 1, b'{"fee":7}').fee_cents, 7)

    def test_the_digest_follows_what_constructing_a_model_does(self) -> None:
        def code(note: Any, default: int = 0) -> int:
            return keeping(model(n=(Annotated[int, note], default))).describe()["events"][0]["evolve_code"]

        self.assertEqual(code(Field(gt=0, description="a")), code(Field(gt=0, description="b")))
        codes = [code(Field(gt=0)), code(Field(gt=1)), code(Field(gt=0), 1), code(AfterValidator(lambda n: n + 1)),
                 code(AfterValidator(lambda n: n + 2))]
        self.assertEqual(len(set(codes)), len(codes))


class State(unittest.TestCase):
    def test_entities_do_not_share_the_default(self) -> None:
        frozen = model(ConfigDict(frozen=True), items=(list[int], []))

        class Cart(Aggregate):
            held: frozen = frozen()

        self.assertIsNot(Cart().held.items, Cart().held.items)
        self.assertIsNot(Order().basket, Order().basket)

    def test_a_change_in_place_is_found_and_undone(self) -> None:
        for change in (lambda basket: basket.lines.append(TEA), lambda basket: setattr(basket, "cents", 1)):
            watch = Watch([None, basket := Basket()])
            change(basket)
            self.assertTrue(watch.has_changed())
            watch.undo()
            self.assertEqual(basket, Basket())

    def test_only_a_command_that_may_write_is_watched(self) -> None:
        class Careless(Order):
            @command
            def clear(self) -> None:
                self.basket.cents = 0

        self.assertEqual(model_of(Careless).review.slips, [])
        self.assertEqual({one.name: one.watched for one in model_of(Careless).by_function.values() if one.watched},
                         {"Clear": ("basket",)})

    def test_a_model_counts_towards_the_memory_limit(self) -> None:
        state = Order()
        state.basket.lines += [copy.copy(TEA) for _ in range(100)]
        self.assertGreater(_weigh(state), 30000)

    def test_evolve_cannot_ask_which_fields_were_set(self) -> None:
        class Patched(Aggregate):
            basket: Basket = Basket()

            def evolve(self, event: Basket) -> None:
                self.basket = self.basket.model_copy(update=event.model_dump(exclude_unset=True))

        self.assertRaisesRegex(AssertionError, "counts as set", given, Patched)


class Elsewhere(unittest.TestCase):
    def test_effects_timers_and_outcomes(self) -> None:
        order = given(Order).when(Order.notify("ann@example.com", TEA))
        self.assertEqual(order.effects[0].json, BODY["lines"][0])
        order.when_answered(200).then(Mailed(ok=True)).when_passed(days=1).then(Mailed(ok=False))

    def test_others_get_what_pydantic_writes_but_never_asterisks(self) -> None:
        self.assertEqual(json.loads(Command.json("a", "B", {"placed": PLACED}).payload)["placed"]["count"], 1)
        self.assertRaisesRegex(Invalid, "asterisks", Effect, "https://mail.example/", json=[PLACE])

    def test_a_process_manager_gets_models(self) -> None:
        self.assertEqual(react(notifier, "a", PLACED), [("a", Order.notify("ann@example.com", TEA))])

    def test_the_examples_of_the_manual_run(self) -> None:
        package = Path(__file__).resolve().parents[1]
        code = (package / "../../docs/pydantic/models.py").read_text()
        subprocess.run([sys.executable, "-B", "-c", code], cwd=package, check=True)


class FieldTypes(unittest.TestCase):
    def test_usual_types_come_back_as_input_and_from_storage(self) -> None:
        class Page(BaseModel, Generic[T]):
            items: list[T]

        class Tree(BaseModel):
            children: list["Tree"] = []  # noqa: F821

        @dataclass
        class Point:
            x: int

        colour, now = enum.Enum("Colour", {"RED": "red", "BLUE": 2}), datetime(2030, 1, 1, tzinfo=timezone.utc)
        for hint, value in [
                (HttpUrl, "https://example.com/a"), (pydantic.PostgresDsn, "postgres://a@db.example/c"),
                (pydantic.AwareDatetime, now), (pydantic.PastDate, date(2000, 1, 1)), (pydantic.UUID4, uuid4()),
                (pydantic.conint(gt=0), 2**60), (pydantic.constr(to_lower=True), "A"), (pydantic.StrictBool, True),
                (pydantic.conlist(int, min_length=1), [1]), (pydantic.IPvAnyAddress, "2001:db8::1"), (bytes, b"\xff"),
                (pydantic.JsonValue, {"a": [1.5]}), (timedelta, timedelta(1)), (colour, colour.BLUE), (float, 1.5),
                (frozenset[Line], frozenset([TEA])), (dict[int, Line], {1: TEA}), (tuple[int, str], (1, "a")),
                (RootModel[list[int]], [1]), (Page[Line], {"items": [TEA]}), (Tree, {"children": [{}]}),
                (Point, Point(1)), (list[Union[Sepa, Visa, None]], [Visa(visa="1234"), None])]:
            for config in ({}, {"use_enum_values": True}, {"strict": True}):
                with self.subTest(hint=hint, config=config):
                    cls = model(config, it=(hint, ...))
                    made = cls.model_validate({"it": value}, strict=False)
                    for one in (codec(cls), codec(cls, Use.INPUT)):
                        self.assertEqual(one.decode(one.write(made).encode()), made)

    def test_a_field_has_one_name_in_json(self) -> None:
        for info, key in [(Field(validation_alias=pydantic.AliasChoices("a", "b")), "a"),
                          (Field(serialization_alias='x "y"'), 'x "y"'), (Field(alias="from"), "from")]:
            for use in (Use.STORED, Use.INPUT):
                one = codec(model(n=(int, info)), use)
                self.assertEqual(json.loads(one.write(one.read({key: 1}))), {key: 1})

    def test_what_would_be_lost_or_misread_is_rejected_at_the_start(self) -> None:
        class Private(BaseModel):
            _seen: int = 0

        for cls, said in [
                (model(word=(SecretStr, ...)), "Made.word: a SecretStr can only be part of a command"),
                (model(word=(str, Field(exclude=True))), "Made.word: an excluded field"),
                (model({"extra": "allow"}), 'extra="allow"'), (Private, "Private._seen: a private attribute"),
                (model(n=(int, Field(validation_alias=pydantic.AliasPath("a", 0)))), "AliasPath"),
                (model(n=(pydantic.Json[int], ...)), "Json is not"), (model(n=(Union[int, str], ...)), "is a union"),
                (model(n=(list[pydantic.Base64Bytes], ...)), "use bytes"), (model(n=(BaseModel, ...)), "subclass"),
                (model(n=(pydantic.NaiveDatetime, ...)), "NaiveDatetime"), (model(n=("Later", ...)), "Later"),
                (model(a=(int, Field(alias="b")), b=(int, ...)), "the same name in JSON")]:
            self.assertRaisesRegex(TypeError, said, keeping, cls)

    def test_an_aggregate_is_not_a_model(self) -> None:
        with self.assertRaisesRegex(TypeError, "lay-?out conflict|cannot be a Pydantic model"):
            model_of(type("Both", (Aggregate, BaseModel), {"__module__": __name__}))

    def test_a_model_of_pydantic_v1_is_named_as_such(self) -> None:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            from pydantic import v1
            old = v1.create_model("Old")
        self.assertRaisesRegex(TypeError, "Old is a model of Pydantic v1", keeping, old)
        self.assertRaisesRegex(TypeError, "Old is a model of Pydantic v1", codec, old)


class Aliases(unittest.TestCase):
    def test_a_data_class_of_pydantic_keeps_the_fields_that_have_aliases(self):
        @pydantic.dataclasses.dataclass(config=ConfigDict(alias_generator=to_camel))
        class Moved:
            to_city: str = ""
            in_days: int = 0

        class Mover(Aggregate):
            last: Moved = Moved()

            @command
            def move(self, where: Moved) -> Moved:
                return where

            def evolve(self, event: Moved) -> None:
                self.last = event

        moved = Moved(toCity="Ulm", inDays=2)
        self.assertEqual(given(Mover).when(Mover.move(moved)).then(moved).state.last, moved)

    def test_a_data_class_that_takes_the_names_of_its_fields_gets_them(self):
        @pydantic.dataclasses.dataclass(config=ConfigDict(alias_generator=to_camel))
        class Aliased:
            to_city: str = ""

        @dataclasses.dataclass
        class Plain(Aliased):
            in_days: int = 0

        @pydantic.dataclasses.dataclass(config=ConfigDict(populate_by_name=True))
        class Nested:
            city: str = pydantic.Field("", validation_alias=pydantic.AliasPath("to", "city"))

        for value in Plain(to_city="Ulm", in_days=2), Nested(city="Ulm"):
            class Mover(Aggregate):
                @command
                def move(self) -> type(value):
                    return value  # noqa: B023

            given(Mover).when(Mover.move()).then(value)
