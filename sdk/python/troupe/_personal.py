"""Defines `Personal`, and finds the fields of events that it marks (docs/personal-data.md)."""
import contextlib
import dataclasses
import json
import re
from collections import abc
from collections.abc import Iterator, Mapping
from typing import Annotated, Any, NamedTuple, final, get_args, get_origin

from . import _hints as hints
from . import _pydantic as pydantic
from ._codec import Schema, _tags, members_of
from ._custom import REGISTERED

Mark = dict[str, Any]  # a Personal of work.proto


@final
@dataclasses.dataclass(frozen=True, eq=False)
class Personal:
    """Marks a field of an event as personal data, which `troupe erase SUBJECT/ID` replaces.

        address: Annotated[str, Personal("customer", by="customer_id")]

    - `subject`: the kind of person. A marker outlasts the release that has it.
    - `by`: the field with the person's id. It is looked up beside the marked one, then at the top of the entity's
      latest event that has it, then in the classes around the field. "$.who" means only the second, and "../who" one
      class up. By default the entity's id counts.
    - `stand_in`: the value that replaces the whole field. A `str`, or a list of them, needs none.
    """

    subject: str
    by: str = ""
    stand_in: Any = dataclasses.field(default_factory=lambda: dataclasses.MISSING)

    def __post_init__(self) -> None:
        if not isinstance(self.subject, str) or not re.fullmatch(r"[a-z][a-z0-9_-]{0,31}", self.subject):
            raise TypeError(f'Personal: expected a kind of person such as "customer", found {self.subject!r:.80}')
        if not isinstance(self.by, str):
            raise TypeError(f"Personal: by: expected the name of a field, found {self.by!r:.80}")


def _mark(personal: Personal, path: str, by: str, write: abc.Callable[[Any], str]) -> Mark:
    try:
        stand_in = "" if personal.stand_in is dataclasses.MISSING else write(personal.stand_in)
    except Exception as error:
        raise TypeError(f"{path}: stand_in replaces the whole field, but does not fit it: {error}") from None
    return {"field": path, "subject": personal.subject, "by": by, "stand_in": stand_in}


class _Place(NamedTuple):
    """A value in an event, with its own markers. An opaque one may have any fields."""

    path: str
    marks: tuple[Mark, ...]
    is_opaque: bool

    def is_wrongly_erased_by(self, mark: Mark) -> bool:
        own, other = self.path.split("."), mark["field"].split(".")
        return ((len(own) == len(other) or self.is_opaque and len(own) < len(other))
                and all(a == b or "*" in (a, b) for a, b in zip(own, other))
                and {**mark, "field": self.path} not in self.marks)


class _Search:
    def __init__(self) -> None:
        self._open: list[type] = []
        self._recursive: set[type] = set()
        self._places: list[_Place] = []
        self._steps: list[Any] = []
        self._routes: list[tuple[Mark, list[Any]]] = []

    def in_event(self, cls: type) -> list[Mark]:
        """A marker gets its route only if its path reaches other values too, since older nodes reject routes."""
        marks = self._in_class(cls, "", ())
        for mark, route in [(mark, route) for mark, route in self._routes
                            if any(place.is_wrongly_erased_by(mark) for place in self._places)]:
            while mark["stand_in"] and isinstance(route[-1], (int, list)):  # A stand-in replaces the whole list.
                route.pop()
            mark["route"] = json.dumps(route)
        return marks

    @contextlib.contextmanager
    def _within(self, *steps: Any) -> Iterator[None]:
        outer, self._steps = self._steps, [*self._steps, *steps]
        yield
        self._steps = outer

    def _in_class(self, cls: Any, prefix: str, own: tuple[Mark, ...]) -> list[Mark]:
        is_root = pydantic.is_model(cls) and pydantic.is_root(cls)
        if prefix and not is_root:
            self._places.append(_Place(prefix[:-1], own, cls in self._open))
        if cls in self._open:
            self._recursive.add(cls)
            return []
        self._open.append(cls)
        members = members_of(cls)
        keys = {member.name: member.key for member in members}
        condition = {member.key: [value for _, value in tags] for member in members if (tags := _tags(member))}
        marks: list[Mark] = []
        for member in members:
            if pydantic.is_model(cls):
                notes = cls.model_fields[member.name].metadata
                hint = Annotated[(member.hint, *notes)] if notes else member.hint
            else:
                hint = hints.of_field(cls, member.name, extras=True)
            path = prefix[:-1] if is_root else prefix + member.key
            with self._within(*() if is_root else (condition, member.key)):
                marks += self._in_hint(hint, path, member.hint, keys, own if is_root else ())
        self._open.pop()
        if marks and cls in self._recursive:
            raise TypeError(f"{cls.__name__} contains itself, so its fields cannot be marked as Personal; mark the "
                            "field that holds it, with a stand_in")
        return marks

    def _in_hint(self, hint: Any, path: str, whole: Any, keys: dict[str, str],
                 own: tuple[Mark, ...] = ()) -> Iterator[Mark]:
        """`whole` is the hint of the value at `path`, which may be a list of `hint`. `own` marks all of `hint`."""
        for one in hints.choices(hint):
            origin, args = get_origin(one), get_args(one)
            if origin is Annotated:
                if any(note is Personal for note in args[1:]):
                    raise TypeError(f'{path}: say whose data it is, as in Personal("customer")')
                marks = [_mark(note, path, keys.get(note.by, note.by), Schema(strict=True).codec(whole, path).write)
                         for note in args[1:] if isinstance(note, Personal)]
                for mark in marks:
                    self._routes.append((mark, [step for step in self._steps if step != {}]))
                    yield mark
                yield from self._in_hint(args[0], path, whole, keys, (*own, *marks))
            elif origin in (dict, frozendict, abc.Mapping) and args:
                if list(_Search()._in_hint(args[0], path, args[0], keys)):
                    raise TypeError(f"{path}: the keys of a dict cannot be Personal; mark the whole field, with "
                                    "stand_in={}")
                self._places.append(_Place(path, own, False))
                with self._within(None):
                    yield from self._in_hint(args[1], path + ".*", args[1], keys)
            elif origin in (list, tuple, set, frozenset, abc.Sequence):
                for index, arg in enumerate(args):
                    with self._within(index if origin is tuple and ... not in args else []):
                        yield from self._in_hint(arg, path, whole, keys, own)
            elif isinstance(one, type) and one not in REGISTERED and (
                    dataclasses.is_dataclass(one) or pydantic.is_model(one)):
                yield from self._in_class(one, path + ".", own)
            elif one not in (hints.NONE, ...):
                self._places.append(_Place(path, own, one in (Any, dict, frozendict, list)))


def marks_of_metadata(keys: Mapping[str, Personal]) -> list[Mark]:
    """The markers of the option `personal_metadata` of an aggregate."""
    if not isinstance(keys, Mapping) or not all(isinstance(one, Personal) for one in keys.values()):
        raise TypeError('expected personal_metadata={"key": Personal(...)}')
    return [{"event": "$metadata", **_mark(one, key, one.by, json.dumps)} for key, one in keys.items()]


def check_versions(personal: Mapping[int, Mapping[str, Personal]]) -> None:
    """Checks the form of the option `personal` of `@event`."""
    if not all(type(version) is int and isinstance(fields, Mapping) and
               all(isinstance(one, Personal) for one in fields.values()) for version, fields in personal.items()):
        raise TypeError('@event: expected personal={old version: {"field": Personal(...)}}')


def marks_of(cls: type, name: str, versions: range, older: Mapping[int, Mapping[str, Personal]]) -> list[Mark]:
    """The personal fields of an event class, in each of its versions."""
    try:
        found = {versions[-1]: _Search().in_event(cls)}
        for version, fields in older.items():
            found[version] = found.get(version, []) + [
                _mark(one, path, one.by, lambda value: json.dumps(value, separators=(",", ":")))
                for path, one in fields.items()]
    except TypeError as error:
        raise TypeError(f"{name}: {error}") from None
    if not any(found.values()):
        return []
    for version in versions:
        if version not in found:
            raise TypeError(f"{name} has personal fields, and events are erased as they are stored. So say which "
                            f'fields of version {version} are personal: @event(personal={{{version}: {{"field": '
                            f"Personal(...)}}}}), or {{{version}: {{}}}} for none")
    return [{"event": name, "version": version, **mark} for version in sorted(found) for mark in found[version] or [{}]]
