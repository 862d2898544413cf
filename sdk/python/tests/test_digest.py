"""Digests follow what the code does, and nothing else."""
import contextlib
import importlib
import json
import os
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import troupe

PRICING = '''
import os, time
from decimal import Decimal
STARTED = time.time(), os.getpid()
RATES = {"EUR": Decimal("1.1"), "USD": Decimal("1.2")}
FREE = {"tea", "gin", "rum", "ale"}
CACHE = {}
def fee(currency):
    if currency not in CACHE:
        CACHE[currency] = RATES[currency] * 3
    return 0 if currency in FREE else int(CACHE[currency])
def unused():
    return "unused"
'''
LATE = "def bonus():\n    return 17\n"
APP = '''
import enum, functools, json, logging, os
from dataclasses import dataclass, field
import pricing
from pricing import STARTED
from troupe import Aggregate, command, event, query
from troupe._model import model_of
log = logging.getLogger(__name__)
pricing.CACHE[os.getpid()] = 1
class Size(enum.Enum):
    SMALL = 21
def scaled(factor):
    return lambda n: n * factor
double = scaled(22)
@functools.lru_cache
def tax(n, rate=23):
    return n * rate
def rename(old):
    return {"n": old["amount"]}
@dataclass
class Line:
    n: int
    notes: list[str] = field(default_factory=lambda: ["none"])
    def worth(self):
        return self.n * 24
@event(version=2, upcast={1: rename})
@dataclass
class Added:
    n: int = 25
    size: Size = Size.SMALL
    def __post_init__(self):
        self.n = min(self.n, 26)
    @property
    def gross(self):
        return self.n + 27
@dataclass
class Paid:
    currency: str
@dataclass
class Closed:
    pass
class Base(Aggregate):
    LIMIT = 28
    def capped(self, n):
        return min(n, self.LIMIT)
class Cart(Base):
    total: int = 0
    lines: list[Line] = []
    seen: set[int] = set()
    @command
    def add(self, n: int) -> Added:
        return Added(n + 29)
    @query
    def worth_(self) -> int:
        return 30
    def evolve(self, event: "Added | Paid | Closed") -> None:
        """Applies."""
        if isinstance(event, Added):  # the first
            self.total += self.capped(double(tax(event.gross))) + event.size.value
            self.seen.add(event.n)
        elif type(event) is Paid:
            from late import bonus
            log.debug("%s", STARTED)
            self.total -= pricing.fee(event.currency) + bonus() + sum(line.worth() for line in self.lines)
        else:
            self.total = 31
def digests():
    described = model_of(Cart).describe()
    return {"code": described["code"], "upcast": described["events"][0]["upcast_code"],
            **{one["name"]: one["evolve_code"] for one in described["events"]}}
if __name__ == "__main__":
    print(json.dumps(digests()))
'''
BRANCHES = APP[APP.index("        if isinstance(event, Added)"):APP.index("def digests")]
EVOLVE = "Added Closed Paid code"


@contextlib.contextmanager
def edited(edits: dict[str, str]) -> Iterator[str]:
    """Yields a directory with the program."""
    files = {"app.py": APP, "pricing.py": PRICING, "late.py": LATE}
    for old, new in edits.items():
        name, = (name for name in files if files[name].count(old) == 1)
        files[name] = files[name].replace(old, new)
    with tempfile.TemporaryDirectory() as directory:
        for name, text in files.items():
            Path(directory, name).write_text(text)
        yield directory


def digests(edits: dict[str, str] = {}) -> dict[str, Any]:
    with edited(edits) as directory, mock.patch.object(sys, "path", [directory, *sys.path]):
        try:
            return dict(importlib.import_module("app").digests())
        finally:
            for name in ("app", "pricing", "late"):
                sys.modules.pop(name, None)


def digests_of_process(edits: dict[str, str], *arguments: str, seed: int = 1) -> dict[str, Any]:
    environment = {**os.environ, "PYTHONPATH": str(Path(troupe.__file__).parents[1]), "PYTHONHASHSEED": str(seed)}
    with edited(edits) as directory:
        return dict(json.loads(subprocess.check_output([sys.executable, "-S", *arguments], cwd=directory,
                                                       env=environment)))


def changed(before: dict[str, Any], after: dict[str, Any]) -> str:
    return " ".join(sorted(name for name in before if before[name] != after[name]))


class Digests(unittest.TestCase):
    def test_they_ignore_process_path_seed_comments_and_layout(self) -> None:
        first = digests()
        self.assertEqual(digests_of_process({}, "app.py"), first)
        layout = {'"""Applies."""': "# Nothing.\n", "  # the first": "", "def fee": "\n\ndef fee",
                  "min(n, self.LIMIT)": "min(\n n,\n self.LIMIT)"}
        self.assertEqual(digests_of_process(layout, "app.py", seed=2), first)

    def test_an_edit_changes_the_digest_of_evolve_only_if_evolve_reaches_it(self) -> None:
        first = digests()
        for old, new, expected in [
            ('"1.1"', '"1.3"', EVOLVE), ('"gin"', '"pop"', EVOLVE), ("* 3", "* 4", EVOLVE), ("= 21", "= 0", EVOLVE),
            *[(str(number), "0", EVOLVE) for number in (17, *range(22, 29), 31)], ('"none"', '"some"', EVOLVE),
            ("29", "0", "code"), ("30", "0", "code"), ('"amount"', '"cents"', EVOLVE + " upcast"),
        ]:
            with self.subTest(old):
                self.assertEqual(changed(first, digests({old: new})), expected)

    def test_dispatch_by_name_or_table_is_followed(self) -> None:
        for body in ['getattr(self, "on_" + type(event).__name__)(event)', "TABLE[type(event)](self, event)"]:
            head = f"        {body}\n    def on_Paid(self, event):\n        self.total = "
            first, second = (digests({BRANCHES: head + n + "\nTABLE = {}\nTABLE[Paid] = Cart.on_Paid\n"}) for n in "12")
            self.assertIn("Paid", changed(first, second))

    def test_a_variable_that_looks_like_one_of_this_process_is_followed_to_its_inputs(self) -> None:
        for body, variables in [
            ("HANDLERS['Paid'](self)",
             "def on_paid(cart):\n    cart.total = {}\nHANDLERS = {{Paid.__name__: on_paid}}"),
            ("self.total = CUT.day", "from datetime import date, datetime, time\nDAY = date(2020, 1, {})\n"
                                     "CUT = datetime.combine(DAY, time(12))")]:
            with self.subTest(body):
                first, second = (digests({BRANCHES: f"        {body}\n{variables.format(n)}\n"}) for n in "12")
                self.assertIn("Paid", changed(first, second))

    def test_a_lazy_import_counts_like_another_whether_or_not_it_has_run(self) -> None:
        lazy = {"import pricing\nfrom": "lazy import pricing\nlazy from"}
        first = digests()
        self.assertEqual(digests(lazy), first)
        self.assertEqual(digests({**lazy, "pricing.CACHE[os.getpid()] = 1": ""}), first)

    def test_frozen_dicts_template_strings_and_classes_behind_aliases_count(self) -> None:
        for body, rest in [
            ("self.total = RATES['EUR']", "RATES = frozendict(EUR={})"),
            ("self.total = TEXT.values[0]", "RATE = {}\nTEXT = t'{{RATE}} each'"),
            ("self.total = self.fees[0].cost()\n    fees: list[AnyFee] = []",
             "@dataclass\nclass Fee:\n    def cost(self):\n        return {}\ntype AnyFee = Fee | None")]:
            with self.subTest(body):
                first, second = (digests({BRANCHES: f"        {body}\n{rest.format(n)}\n"}) for n in "12")
                self.assertIn("Paid", changed(first, second))

    def test_code_without_source_counts_too(self) -> None:
        run = "-c", "exec(open('app.py').read())"
        first = digests_of_process({}, *run)
        self.assertEqual(digests_of_process({"  # the first": "\n"}, *run, seed=2), first)
        self.assertIn("Added", changed(first, digests_of_process({"27": "0"}, *run)))

    def test_a_variable_that_another_module_changes_hides_no_constant_of_the_same_name(self) -> None:
        evolve = ("        self.total = pricing.rate() + reset()\nRATE = {}\n"
                  "def reset():\n    global RATE\n    RATE.clear()\n")
        first, second = (digests({BRANCHES: evolve, "def unused": f"rate = (lambda RATE: lambda: RATE)({n})\ndef f"})
                         for n in "12")
        self.assertIn("Paid", changed(first, second))

    def test_an_evolve_behind_super_or_singledispatch_counts(self) -> None:
        for evolve in ["        super().evolve(event)\n"
                       "def evolve(self, event):\n    self.total = {}\nBase.evolve = evolve\n",
                       "        pass\n    evolve = functools.singledispatchmethod(evolve)\n"
                       "    @evolve.register(Paid)\n    def _(self, event):\n        self.total = {}\n"]:
            with self.subTest(evolve):
                self.assertEqual(changed(*(digests({BRANCHES: evolve.format(n)}) for n in "12")), EVOLVE)
