"""Deals with what the JSON of a state leaves out.

If the state holds one object in several places, its snapshot has a second line with pairs of paths: a further place,
and the first one. A path has the names of fields and the positions of items. Older packages cannot parse that line, and
replay the events instead.
"""
import json
from collections import deque
from collections.abc import Callable
from datetime import datetime, time
from itertools import repeat
from typing import Any

from . import _pydantic as pydantic
from ._guard import LEAVES, fields_of, is_mutable

_SEPARATOR = b"\n\0"
_ABSENT = object()
_SEQUENCES = list, tuple, deque
_MAPS = dict, frozendict


def _is_record(value: object) -> bool:
    return hasattr(type(value), "__dataclass_fields__") or hasattr(type(value), pydantic.MARK)


def is_same(a: Any, b: Any, exact: bool = True) -> bool:
    """Whether two values also agree in what == ignores: types, order, time zones and digits.

    Without `exact`, it allows what the declared types leave open: the order in a set, and 1.0 for 1.
    """
    if a is b:
        return True
    if (kind := type(a)) is not type(b):
        return not exact and kind is int and type(b) is float and bool(a == b)
    if kind is int or kind is str:
        return bool(a == b)
    if isinstance(a, _SEQUENCES):
        return (len(a) == len(b) and all(map(is_same, a, b, repeat(exact)))
                and (not isinstance(a, deque) or a.maxlen == b.maxlen))
    if isinstance(a, _MAPS):
        return len(a) == len(b) and all(map(is_same, [*a, *a.values()], [*b, *b.values()], repeat(exact)))
    if isinstance(a, (set, frozenset)):  # A replay repeats the order of other items, but not that of strings.
        others = {item: item for item in b}
        return a == b and all(type(item) is str or not exact and is_same(item, others[item], exact) for item in a)
    if _is_record(a) or getattr(kind, "__eq__") is object.__eq__ and hasattr(a, "__dict__"):
        return changed_field(a, b, exact) is None and (
            not hasattr(kind, pydantic.MARK) or is_same(a.__pydantic_private__, b.__pydantic_private__, exact)
            and is_same(a.__pydantic_extra__, b.__pydantic_extra__, exact))
    if isinstance(a, (datetime, time)) and a.tzinfo and a.tzinfo.utcoffset(None) is None and a.tzinfo != b.tzinfo:
        return False  # JSON has the offset, but not the zone's rules.
    return bool(a == b) and (not exact or repr(a) == repr(b))


def changed_field(a: object, b: object, exact: bool) -> str | None:
    """Returns the name of a field that differs between two objects, or None."""
    fields, others = fields_of(a), fields_of(b)
    for name in {**fields, **others}:
        # A cached property may have been computed on only one of them.
        if not is_same(fields[name] if name in fields else getattr(a, name, _ABSENT),
                       others[name] if name in others else getattr(b, name, _ABSENT), exact):
            return name
    return None


def describe_change(field: str) -> str:
    return (f"the field {field} would come back changed, so each load replays the events; look for a value of "
            "another type than declared, a tuple in a Sequence, a named time zone, or a __post_init__ that sets it")


def describe_shared(state: object) -> bytes:
    """Returns what follows the state's JSON in its snapshot."""
    if LEAVES.issuperset(map(type, vars(state).values())):
        return b""
    places: dict[int, tuple[object, Any]] = {}  # the first owner of each object, and the step from there
    owners: list[Any] = [state]
    links = []

    def path(owner: object, step: Any) -> list[Any]:
        return [step] if owner is state else [*path(*places[id(owner)]), step]

    for owner in owners:
        if _is_record(owner):
            fields = fields_of(owner)
            steps: Any = fields
            parts: Any = fields.values()
        else:
            parts = owner.values() if isinstance(owner, _MAPS) else owner if isinstance(owner, _SEQUENCES) else ()
            steps = range(len(parts))
        for step, part in () if LEAVES.issuperset(map(type, parts)) else zip(steps, parts):
            if type(part) in LEAVES:
                continue
            if id(part) not in places:
                places[id(part)] = owner, step
                owners.append(part)
            elif is_mutable(part):
                links.append((path(owner, step), path(*places[id(part)])))
    return _SEPARATOR + json.dumps(links, separators=(",", ":")).encode() if links else b""


def restore(snapshot: bytes, decode: Callable[[bytes], Any]) -> Any:
    text, _, links = snapshot.partition(_SEPARATOR)
    state = decode(text)
    if links:
        _link(state, json.loads(links))
    return state


def _link(state: object, links: list[list[list[Any]]]) -> None:
    """Raises if the places of an object have read it differently, so that the entity is replayed instead."""
    keys: dict[int, tuple[object, list[Any]]] = {}

    def key_at(owner: Any, position: int) -> Any:
        if not isinstance(owner, _MAPS):
            return position
        return (keys.get(id(owner)) or keys.setdefault(id(owner), (owner, list(owner))))[1][position]

    def get(path: list[Any]) -> Any:
        value: Any = state
        for step in path:
            value = getattr(value, step) if isinstance(step, str) else value[key_at(value, step)]
        return value

    def put(path: list[Any], value: object) -> None:
        owner, step = get(path[:-1]), path[-1]
        if isinstance(step, str):
            object.__setattr__(owner, step, value)
        elif isinstance(owner, tuple):
            put(path[:-1], tuple.__new__(type(owner), (*owner[:step], value, *owner[step + 1:])))
        elif isinstance(owner, frozendict):
            put(path[:-1], owner | {key_at(owner, step): value})
        else:
            owner[key_at(owner, step)] = value

    for path, first in links:
        if get(path) != get(first) and not is_same(get(path), get(first)):
            raise ValueError(f"the fields {first[0]} and {path[0]} share an object, but give it different types")
    # The first pass may replace a tuple that is itself in several places.
    for path, first in links * 2:
        put(path, get(first))
