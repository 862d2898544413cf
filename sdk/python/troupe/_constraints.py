"""Validates the constraints that annotated-types, Pydantic and msgspec put into `Annotated` hints.

This module imports none of those libraries.
"""
import dataclasses
import inspect
import operator
import re
from collections import abc
from fractions import Fraction
from typing import Annotated, Any, Callable, get_args, get_origin

from . import _hints as hints
from . import _pydantic as pydantic
from ._errors import Invalid
from ._scalars import expected

Check = Callable[[Any], None]  # raises Invalid
_LIBRARIES = ("annotated_types", "pydantic", "msgspec")
_LIMITS: dict[str, tuple[str, Callable[[Any, Any], object]]] = {
    "gt": ("more than {}", operator.gt), "ge": ("at least {}", operator.ge),
    "lt": ("less than {}", operator.lt), "le": ("at most {}", operator.le),
    "multiple_of": ("a multiple of {}", lambda value, step: not Fraction(str(value)) % Fraction(str(step))),
    "min_length": ("a length of at least {}", lambda value, least: len(value) >= least),
    "max_length": ("a length of at most {}", lambda value, most: len(value) <= most),
    "pattern": ("text that matches {}", lambda value, pattern: re.search(pattern, value)),
}
# These change no value and reject none that the type itself takes.
_HARMLESS = frozenset("title description examples documentation unit strict allow_inf_nan extra extra_json_schema "
                      "json_schema_extra metadata annotation repr discriminator".split())


def _settings(note: Any) -> dict[str, Any]:
    """Returns the arguments of a constraint object, such as {"gt": 0} for Field(gt=0)."""
    if hasattr(note, "_attributes_set"):  # Pydantic's Field
        return dict([pair for one in note.metadata for pair in _settings(one).items()], **note._attributes_set)
    names = [name for name in dir(note) if name[0] != "_" and not inspect.isfunction(getattr(type(note), name, None))]
    return {name: value for name in names if (value := getattr(note, name, None)) is not None}


def _at(path: str, check: Check, value: Any) -> None:
    try:
        check(value)
    except Invalid as error:
        error.path = path + error.path
        raise


class Constraints:
    """Makes checks from hints. `slips` names the constraints that it cannot check."""

    def __init__(self) -> None:
        self.slips: list[str] = []
        self._open: dict[type, dict[str, Check]] = {}  # data classes whose fields are being read

    def of_members(self, members: dict[str, Any], where: str, get: Callable[[Any, str], Any],
                   checks: dict[str, Check]) -> Check | None:
        for name, hint in members.items():
            if check := self.of(hint, f"{where}.{name}"):
                checks[name] = check
        return _record(checks, get) if checks else None

    def of(self, hint: Any, where: str) -> Check | None:
        """None if there is nothing to check."""
        checks = list(filter(None, self._checks(hint, where)))

        def check(value: Any) -> None:
            for one in checks if value is not None else ():
                one(value)
        return check if checks else None

    def _checks(self, hint: Any, where: str) -> abc.Iterator[Check | None]:
        origin, args = get_origin(hint), get_args(hint)
        if origin is Annotated:
            yield self.of(args[0], where)
            for note in args[1:]:
                yield from self._limits(note, where)
        elif (choices := hints.choices(hint)) != [hint]:
            some = [one for one in choices if one is not hints.NONE]
            for one in some:
                check = self.of(one, where)
                yield _only_for(hints.bare_choices(one), check) if check and len(some) > 1 else check
        elif pydantic.leaf(hint):
            yield pydantic.validator(hint)
        elif origin in (dict, frozendict, abc.Mapping) and args:
            if keys := self.of(args[0], where):
                yield _items([keys], lambda value: zip(value, value))
            if items := self.of(args[1], where):
                yield _items([items], lambda value: value.items())
        elif origin in (list, tuple, set, frozenset, abc.Sequence):
            if any(each := [self.of(arg, where) for arg in args if arg is not ...]):
                yield _items(each, enumerate)
        elif isinstance(hint, type) and dataclasses.is_dataclass(hint):
            if hint in self._open:
                yield _record(self._open[hint], getattr)
                return
            members = {one.name: hints.of_field(hint, one.name, extras=True) for one in dataclasses.fields(hint)}
            yield self.of_members(members, hint.__name__, getattr, self._open.setdefault(hint, {}))
            del self._open[hint]

    def _limits(self, note: Any, where: str) -> abc.Iterator[Check]:
        if all(base.__module__.partition(".")[0] not in _LIBRARIES for base in type(note).__mro__):
            return
        for name, setting in _settings(note).items():
            if name in _LIMITS:
                yield _limit(*_LIMITS[name], setting)
            elif name not in _HARMLESS:
                self.slips.append(f"{where}: {type(note).__name__}({name}=...) in Annotated has no effect; only "
                                  f"{', '.join(_LIMITS)} are checked outside a Pydantic model, so move the field into "
                                  "a model, or check it in the command")


def _limit(words: str, holds: Callable[[Any, Any], object], limit: Any) -> Check:
    def check(value: Any) -> None:
        if not holds(value, limit):
            raise expected(words.format(getattr(limit, "pattern", limit)), value)
    return check


def _only_for(classes: list[Any], check: Check) -> Check:
    """Limits a check to the values of one member of a union."""
    return lambda value: check(value) if type(value) in classes else None


def _items(checks: list[Check | None], pairs: Callable[[Any], abc.Iterable[tuple[Any, Any]]]) -> Check:
    def check(value: Any) -> None:
        for number, (place, item) in enumerate(pairs(value)):
            if one := checks[number % len(checks)]:
                _at(f"[{place!r:.64}]", one, item)
    return check


def _record(checks: dict[str, Check], get: Callable[[Any, str], Any]) -> Check:
    def check(value: Any) -> None:
        for name, one in checks.items():
            _at("." + name, one, get(value, name))
    return check
