"""Keeps an object that a state holds in several places one object across a snapshot, which JSON would not.

Such a snapshot has a second line, with pairs of paths: a further place of an object, and its first one. A path has the
names of fields and the positions of items. Older packages cannot parse that, and replay the events instead.
"""
from __future__ import annotations

import json
from collections import deque
from collections.abc import Callable, Iterable
from typing import Any

from . import _pydantic as pydantic
from ._errors import Invalid
from ._guard import LEAVES, fields_of, is_mutable

_SEPARATOR = b"\n\0"


def _parts(value: Any) -> Iterable[tuple[Any, Any]]:
    if isinstance(value, (dict, list, tuple, deque)):
        items = value.values() if isinstance(value, dict) else value
        return () if LEAVES.issuperset(map(type, items)) else enumerate(items)
    is_record = hasattr(type(value), pydantic.MARK) or hasattr(type(value), "__dataclass_fields__")
    return fields_of(value).items() if is_record and is_mutable(value) else ()


def describe(state: object) -> bytes:
    """Returns what follows the state's JSON in its snapshot. Raises Invalid if that could not be restored."""
    firsts: dict[int, tuple[Any, ...]] = {}
    links = []
    owners: list[tuple[tuple[Any, ...], object]] = [((), state)]
    for path, owner in owners:
        for step, part in _parts(owner) if path else vars(state).items():
            if type(part) in LEAVES:
                continue
            if id(part) not in firsts:
                firsts[id(part)] = place = (*path, step)
                owners.append((place, part))
            elif is_mutable(part):
                if isinstance(owner, tuple):
                    raise Invalid("a tuple holds a mutable object that the state also has in another place", path[0])
                links.append(((*path, step), firsts[id(part)]))
    return _SEPARATOR + json.dumps(links, separators=(",", ":")).encode() if links else b""


def restore(snapshot: bytes, decode: Callable[[bytes], Any]) -> Any:
    """Returns the state of a snapshot. Raises if the places of one object do not read it alike."""
    text, _, links = snapshot.partition(_SEPARATOR)
    state = decode(text)
    if links:
        _link(state, json.loads(links))
    return state


def _link(state: object, links: list[list[list[Any]]]) -> None:
    keys: dict[int, list[Any]] = {}

    def key_at(owner: Any, position: int) -> Any:
        if not isinstance(owner, dict):
            return position
        return (keys.get(id(owner)) or keys.setdefault(id(owner), list(owner)))[position]

    def follow(value: Any, path: list[Any]) -> Any:
        for step in path:
            value = getattr(value, step) if isinstance(step, str) else value[key_at(value, step)]
        return value

    for (*path, step), first in links:
        owner, shared = follow(state, path), follow(state, first)
        if type(copy := follow(owner, [step])) is not type(shared) or copy != shared:
            raise Invalid("one object is in two places, which read it differently", first[0])
        if isinstance(step, str):
            object.__setattr__(owner, step, shared)
        else:
            owner[key_at(owner, step)] = shared
