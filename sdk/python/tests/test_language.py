"""Each way in which Python lets a program write hints and imports is read as meant, or rejected. Needs no node."""
import contextlib
import importlib
import sys
import tempfile
import unittest
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import date
from decimal import Decimal
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any
from unittest import mock

from annotated_types import Gt

from tally import Added, Tally
from troupe import (Aggregate, Invalid, Personal, Reply, Run, Stored, _steps, command, process, projection, query,
                    subscription)
from troupe._model import model_of
from troupe._refusals import parse
from troupe._scalars import dumps_typed, loads
from troupe._snapshots import describe_shared, is_same, restore
from troupe._step_values import codec_of, copy_data, read_tagged, write_tagged
from troupe.testing import given, react

if TYPE_CHECKING:
    from sqlite3 import Cursor

PARTS = '''
from dataclasses import dataclass
from troupe import NamedRefusal
@dataclass
class Line:
    n: int
@dataclass
class Filled:
    lines: list[Line]
class Overfull(NamedRefusal):
    pass
'''
APP = '''
from dataclasses import dataclass
from troupe import Aggregate, Stored, command, process, query
from troupe import Run
import lazy_parts
from lazy_parts import Filled, Line
class Crate(Aggregate):
    type Lines = list[Line]
    lines: Lines = []
    last: Note | None = None
    @command
    def fill(self, line: Line) -> Filled:
        return Filled([line])
    @query
    def first(self) -> lazy_parts.Line:
        return self.lines[0]
    def evolve(self, event: Filled) -> None:
        self.lines += event.lines
@process(Crate)
async def shipping(event: Stored[Filled], run: Run) -> Note:
    return await run.step("note", note, event.data.lines[0])
def note(line: Line) -> Note:
    return Note(line.n)
@dataclass
class Note:
    n: int
'''


@contextlib.contextmanager
def program(text: str) -> Iterator[Any]:
    """Imports the text as a module, beside one that has PARTS."""
    with tempfile.TemporaryDirectory() as directory, mock.patch.object(sys, "path", [directory, *sys.path]):
        Path(directory, "lazy_parts.py").write_text(PARTS)
        Path(directory, "lazy_app.py").write_text(text)
        try:
            yield importlib.import_module("lazy_app")
        finally:
            for name in ("lazy_app", "lazy_parts"):
                sys.modules.pop(name, None)


def fields(aggregate: type[Aggregate]) -> dict[str, dict[str, Any]]:
    return {one["name"]: {field["name"]: field for field in one["fields"]}
            for one in model_of(aggregate).describe_events()["messages"]}


class Hints(unittest.TestCase):
    def test_strings_forward_references_and_lazy_imports_declare_the_same(self) -> None:
        lazy = APP.replace("\nfrom troupe import Run\nimport lazy_parts\nfrom",
                           "\nlazy from troupe import Run\nlazy import lazy_parts\nlazy from")
        quoted = lazy.replace("line: Line", "line: 'Line'").replace(
            "Note | None", "'Note | None'").replace("Stored[Filled]", "Stored['Filled']")
        future = "from __future__ import annotations"
        declared = []
        for text in (APP, lazy, quoted, future + APP, future + lazy):
            # Steps are cached by module and code, which these programs share.
            with self.subTest(text), program(text) as app, mock.patch.dict(_steps._shapes):
                declared.append(model_of(app.Crate).describe())
                line = app.Line(3)
                given(app.Crate).when(app.Crate.fill(line)).then(app.Filled([line])).when(
                    app.Crate.first()).then_reply(line)
                self.assertEqual(react(app.shipping, "a", app.Filled([line])).result, app.Note(3))
                self.assertEqual(declared[-1], declared[0])

    def test_a_member_with_the_name_of_a_type_does_not_hide_the_type(self) -> None:
        @dataclass
        class Dated:
            date: date = field(default_factory=date.today)

        @dataclass
        class Undated:
            date: date = None

        class Diary(Aggregate):
            date: date | None = None

            @command
            def set(self, days: set[date]) -> Dated | Undated:
                return Dated(min(days))

            def evolve(self, event: Dated) -> None:
                self.date = event.date

        day = date(2030, 1, 31)
        self.assertEqual(given(Diary).when(Diary.set({day})).then(Dated(day)).state.date, day)
        self.assertEqual([fields(Diary)[name]["date"].get("format") for name in ("Dated", "Undated")], ["date"] * 2)

    def test_a_hint_that_troupe_does_not_read_may_name_what_only_type_checkers_import(self) -> None:
        def count(rows: Cursor | None) -> int:
            return 7

        @process(Tally)
        async def manager(event: Stored[Added], run: Run, rows: Cursor | None = None) -> int:
            return await run.step("count", count, rows)

        @projection(Tally, connect=lambda: None)
        def table(event: Stored[Added], db: Cursor) -> None: ...

        @subscription(Tally)
        def copy(events: list[Stored[Added]], db: Cursor | None = None) -> None: ...

        self.assertEqual(react(manager, "a", Added(1)).result, 7)
        table._interest.check()
        copy._interest.check()

    def test_a_hint_that_troupe_reads_is_rejected_if_it_names_what_is_not_defined(self) -> None:
        type Rows = list[Cursor]

        class Direct(Aggregate):
            @query
            def rows(self) -> Cursor: ...

        class Aliased(Aggregate):
            rows: Rows = []

        for cls in (Direct, Aliased):
            self.assertRaisesRegex(TypeError, "'Cursor' is not defined; types in hints must be", model_of, cls)

    def test_an_alias_of_run_gets_a_run(self) -> None:
        type Saga = Run

        @process(Tally)
        async def manager(event: Stored[Added], run: Saga) -> bool:
            return isinstance(run, Run)

        self.assertIs(react(manager, "a", Added(1)).result, True)

    def test_a_generic_alias_keeps_replies_events_limits_and_personal_data_apart(self) -> None:
        type Positive[T] = Annotated[T, Gt(0)]
        type Secret[T] = Annotated[T, Personal("user", stand_in="")]

        @dataclass
        class Total:
            n: int

        @dataclass
        class Named:
            name: Secret[str]

        type Answer[T] = Reply[T, Named]

        class Roll(Aggregate):
            @command
            def enter(self, n: Positive[int]) -> Answer[Total]:
                return Reply(Total(n), Named("Ann"))

        declared = model_of(Roll).describe()
        self.assertEqual(([one["name"] for one in declared["events"]], declared["commands"][0]["reply"],
                          [one["field"] for one in declared["personal"]]), (["Named"], "Total", ["name"]))
        self.assertRaisesRegex(Invalid, "more than 0", model_of(Roll).by_function[Roll.enter.__wrapped__].check,
                               {"n": 0})

    def test_what_json_cannot_give_back_is_rejected(self) -> None:
        missing = sentinel("missing")

        @dataclass
        class Box[T]:
            item: T

        def aggregate(parameter: Any = int, returned: Any = None) -> type[Aggregate]:
            class Shelf(Aggregate):
                @command
                def put(self, value: parameter) -> returned: ...
            return Shelf

        for cls, message in [(aggregate(Box[int]), "cannot be generic"), (aggregate(Box), "cannot be generic"),
                             (aggregate(returned=Box[Added]), "is generic, which an event cannot be"),
                             (aggregate(int | missing), "is a union"), (aggregate(missing), "cannot be written")]:
            self.assertRaisesRegex(TypeError, message, model_of, cls)
        for hint, value in [(Any, missing), (str, t"{1}")]:
            self.assertRaises(Invalid, aggregate(hint).put, value)


class Values(unittest.TestCase):
    def test_a_frozen_dict_is_written_like_a_dict(self) -> None:
        for hint in (dict, dict[str, int], Mapping[str, int], Any, frozendict, frozendict[str, int]):
            self.assertEqual(codec_of(hint).write(frozendict(a=1)), '{"a":1}')
        prices = frozendict(a=Decimal("1.50"))
        self.assertEqual(dumps_typed(prices), '{"a":"1.50"}')
        self.assertEqual(read_tagged(loads(write_tagged(prices, []).encode())), prices)
        codec = codec_of(frozendict[str, Decimal])
        self.assertEqual(repr(codec.decode(b'{"a":"1.50"}')), repr(prices))
        self.assertEqual(codec.field, codec_of(dict[str, Decimal]).field)

    def test_the_values_of_a_frozen_dict_keep_their_limits_and_personal_marks(self) -> None:
        @dataclass
        class Named:
            names: frozendict[str, Annotated[str, Personal("guest")]]

        class Party(Aggregate):
            @command
            def invite(self, ages: frozendict[str, Annotated[int, Gt(0)]]) -> Named:
                return Named(frozendict.fromkeys(ages, "x"))

        given(Party).when(Party.invite(frozendict(a=1))).then(Named(frozendict(a="x")))
        self.assertRaises(Invalid, lambda: given(Party).when(Party.invite(frozendict(a=0))))
        self.assertEqual(len(model_of(Party).by_class[Named].personal), 1)

    def test_a_snapshot_keeps_what_a_frozen_dict_shares(self) -> None:
        @dataclass
        class Shelf:
            first: list[int]
            rows: frozendict[str, list[int]]

        shelf, codec = Shelf(row := [1], frozendict(a=[], b=row)), codec_of(Shelf)
        again = restore(codec.write(shelf).encode() + describe_shared(shelf), codec.decode)
        self.assertTrue(is_same(again, shelf))
        self.assertIs(again.rows["b"], again.first)

    def test_what_a_frozen_dict_holds_is_not_shared(self) -> None:
        class Basket(Aggregate):
            @command
            def grow(self, kinds: Any = frozendict(fruit=[])) -> Reply[int, None]:
                kinds["fruit"].append("fig")
                return Reply(len(kinds["fruit"]))

        given(Basket).when(Basket.grow()).then_reply(1).when(Basket.grow()).then_reply(1)
        argument = frozendict(fruit=[])
        self.assertIsNot(copy_data(argument)["fruit"], argument["fruit"])

    def test_a_refusal_gets_its_class_from_a_lazy_import(self) -> None:
        for text in ("lazy from lazy_parts import Overfull\norigin = None",
                     "lazy import lazy_parts\ndef origin():\n    raise lazy_parts.Overfull"):
            with self.subTest(text), program(text) as app:
                refusal = parse("no room [Overfull {}]", app.origin)
                self.assertIs(type(refusal), importlib.import_module("lazy_parts").Overfull)

    def test_a_recorded_result_gets_its_class_from_a_lazy_import(self) -> None:
        with program("lazy from lazy_parts import Line") as app:
            self.assertEqual(read_tagged({"lazy_parts:Line": {"n": 1}}), app.Line(1))
