"""Builds JSON encoders and decoders from type hints, once, along with the schemas that are declared to nodes."""
from __future__ import annotations

import copy
import dataclasses
import enum
import functools
import inspect
import os
import re
import sys
from collections import abc, deque
from datetime import time, timedelta
from itertools import repeat
from pathlib import PurePath
from typing import Annotated, Any, Final, Literal, NamedTuple, TypeVar, get_args, get_origin

from . import _hints as hints
from ._digest import VOLATILE
from ._errors import Invalid
from ._scalars import FORMATS, SCALARS, Read, Write, dumps, expected, loads, quote

_LISTS = {list: list, abc.Sequence: list, tuple: tuple, set: set, frozenset: frozenset}
_INLINE = {
    int: ("type($) is int and -2**53 <= $ <= 2**53", "{$}"),
    str: ("type($) is str and $.isascii()", "{quote($)}"),
    bool: ("type($) is bool", '{"true" if $ else "false"}'),
}
_UNROLLED = """
def unrolled(v):
    if not (type(v) is dict and {}):
        return read(v)
    try:
        {}
    except Invalid as error:
        error.path = "." + name + error.path
        raise
    try:
        return cls({})
    except ValueError as error:
        raise Invalid(str(error)) from error
"""
_INSTEAD: dict[Any, str] = {
    timedelta: "use an int of seconds or milliseconds", time: 'use a str such as "09:30", or a datetime',
    PurePath: "use a str", enum.Flag: "use a set of an Enum", (tuple, list, deque): "use a list, tuple or data class",
    dict: "use a plain dict, or a data class", (str, int, float): "use its base type, or a NewType"}


class Codec(NamedTuple):
    read: Read
    write: Write
    field: dict[str, Any]  # a Field of work.proto, without its name
    layout: str  # differs where the meaning of the JSON does

    def decode(self, payload: bytes) -> Any:
        try:
            return self.read(loads(payload))
        except RecursionError:
            raise Invalid("nested too deeply") from None


class Member(NamedTuple):
    name: str
    hint: Any
    optional: bool
    default: Any = dataclasses.MISSING  # MISSING also where it is no constant


class Copying(functools.partial):  # type: ignore[type-arg]
    """A default factory that copies what another gives."""

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        return copy.deepcopy(self.func())


def _constant_default(field: dataclasses.Field[Any]) -> Any:
    factory: Any = field.default_factory
    factory = factory.func if isinstance(factory, Copying) else factory
    if factory is dataclasses.MISSING:
        return field.default
    if dataclasses.is_dataclass(factory):
        if any(_constant_default(one) is dataclasses.MISSING for one in dataclasses.fields(factory)):
            return dataclasses.MISSING
    elif not isinstance(factory, type) and getattr(factory, "func", None) is not copy.deepcopy:
        # A function is not even called unless all that it names is data or a class: it may count, or read the clock.
        code = getattr(factory, "__code__", None)
        if not code or code.co_freevars or any(
                name in VOLATILE or name == "next" or inspect.isroutine(found := factory.__globals__.get(name))
                or inspect.ismodule(found) for name in code.co_names):
            return dataclasses.MISSING
    try:
        return value if (value := factory()) == factory() else dataclasses.MISSING
    except Exception:
        return dataclasses.MISSING


def _each(functions: abc.Iterable[Read], items: abc.Iterable[tuple[Any, Any]]) -> list[Any]:
    done = []
    try:
        for function, (place, item) in zip(functions, items):
            done.append(function(item))
    except Invalid as error:
        error.path = f"[{place!r:.64}]{error.path}"
        raise
    return done


def _holding(item: Codec, how: str) -> dict[str, Any]:
    """The Field of a list or map. Items that have parts of their own, or may be null, are described by `item`."""
    if item.field.keys() <= {"type", "format", "constants"}:
        return {**item.field, how: True}
    return {"type": "any", how: True, "item": item.field}


def _nullable(inner: Codec) -> Codec:
    read, write = inner.read, inner.write
    return Codec(lambda value: None if value is None else read(value),
                 lambda value: "null" if value is None else write(value),
                 {**inner.field, "nullable": True}, inner.layout + "?")


def _list(cls: Any, items: list[Codec], fixed: bool) -> Codec:
    reads = [item.read for item in items] if fixed else repeat(items[0].read)
    writes = [item.write for item in items] if fixed else repeat(items[0].write)
    unordered = cls in (set, frozenset)
    accepted: Any = (set, frozenset) if unordered else (list, tuple)

    def read(value: Any) -> Any:
        if type(value) is not list or fixed and len(value) != len(items):
            raise expected(f"a list of {len(items)}" if fixed else "a list", value)
        return cls(_each(reads, enumerate(value)))

    def write(value: Any) -> str:
        if not isinstance(value, accepted) or fixed and len(value) != len(items):
            raise expected(f"a tuple of {len(items)}" if fixed else f"a {cls.__name__}", value)
        texts = _each(writes, enumerate(value))
        return f"[{','.join(sorted(texts) if unordered else texts)}]"

    field = {"type": "any", "repeated": True, "tuple": [item.field for item in items]}
    return Codec(read, write, field if fixed else _holding(items[0], "repeated"),
                 f"{cls.__name__}[{','.join(item.layout for item in items)}]")


def _dict(key: Codec, item: Codec) -> Codec:
    def read(value: Any) -> Any:
        if type(value) is not dict:
            raise expected("an object", value)
        found = dict(zip(map(key.read, value), _each(repeat(item.read), value.items())))
        if len(found) < len(value):
            raise expected("distinct keys", list(value))
        return found

    def write(value: Any) -> str:
        if type(value) is not dict:  # A defaultdict, say, would come back as something that behaves differently.
            raise expected("a plain dict", value)
        pairs = zip(map(key.write, value), _each(repeat(item.write), value.items()))
        return "{%s}" % ",".join([f"{name}:{text}" if name[0] == '"' else f'"{name}":{text}' for name, text in pairs])

    keys = {} if key.field == {"type": "string"} else {"key": key.field}
    return Codec(read, write, {**_holding(item, "map"), **keys}, f"dict[{key.layout},{item.layout}]")


def _inlined(cls: type, members: list[Member], write: Write) -> Write:
    """`write` as one expression, for ordinary values in a class of scalars. Most events and replies are that."""
    tests, texts = ["type(v) is cls"], []
    for name, hint, *_ in members:
        test, text = (code.replace("$", "v." + name) for code in _INLINE[hint])
        tests.append(test)
        texts.append(f'"{name}":{text}')
    source = "lambda v: f'{{%s}}' if %s else write(v)" % (",".join(texts), " and ".join(tests))
    inlined: Write = eval(source, {"cls": cls, "quote": quote, "write": write})
    return inlined


def _spelling(value: Any) -> Any:
    if isinstance(value, enum.Enum):
        return value.value if type(value.value) is str else value.name
    return value


def _instead(cls: Any) -> str:
    """What to write in place of a type that has no codec."""
    if dataclasses.is_dataclass(cls) or isinstance(cls, TypeVar):
        return "a data class cannot be generic: write one for each type"
    if cls is Final:
        return "leave out Final, or write ClassVar for a constant"
    for base, advice in _INSTEAD.items():
        if isinstance(cls, type) and issubclass(cls, base):
            return advice
    home = getattr(sys.modules.get(getattr(cls, "__module__", "")), "__file__", None) or ""
    if not isinstance(cls, type) or not home or os.path.dirname(home).startswith(os.path.dirname(os.__file__)):
        return "use str, int, float, bool, bytes, Decimal, UUID, date, datetime, an Enum, a data class or a collection"
    return "a class of your own needs @dataclass"


def _unrolled(cls: Any, members: list[Member], reads: dict[str, Read], read: Read) -> Read:
    """`read` without a loop, for an object that has just these members."""
    lines, tests = [], [f"len(v) == {len(members)}"]
    for number, (name, hint, *_) in enumerate(members):
        if hint in (int, str, bool):
            tests.append(_INLINE[hint][0].replace("$", f"(m{number} := v.get({name!r}))", 1).replace("$", f"m{number}"))
        else:
            tests.append(f"{name!r} in v")
            lines.append(f"name = {name!r}; m{number} = reads[name](v[name])")
    arguments = ", ".join(f"{member.name}=m{number}" for number, member in enumerate(members))
    names = {"cls": cls or dict, "reads": reads, "read": read, "Invalid": Invalid}
    exec(_UNROLLED.format(" and ".join(tests), "; ".join(lines) or "pass", arguments), names)
    unrolled: Read = names["unrolled"]  # type: ignore[assignment]
    return unrolled


class Schema:
    """The codecs of one aggregate. Unless `strict`, they pass over fields that they do not know."""

    def __init__(self, strict: bool) -> None:
        self.strict = strict
        self.shapes: dict[str, list[dict[str, Any]]] = {}
        self.enums: dict[str, list[str]] = {}
        self.layouts: list[str] = []
        self.misfits: dict[str, tuple[Any, Invalid]] = {}  # defaults that do not fit their hints
        self._made: dict[Any, Codec] = {}

    def codec(self, hint: Any, where: str) -> Codec:
        choices = hints.choices(hint)
        some = [one for one in choices if one is not hints.NONE]
        if all(get_origin(one) is Literal for one in some):
            return self._choice([value for one in choices for value in get_args(one) or [None]], where)
        if len(some) > 1:
            raise TypeError(f"{where}: {hint} is a union, and the only unions that a field can have are X | None and "
                            "Literals; use an optional field for each")
        codec = self._single(some[0], where)
        return _nullable(codec) if len(choices) > 1 else codec

    def classes(self) -> list[type]:
        """The data classes and enums that have a codec."""
        return [cls for cls in self._made if cls]

    def _single(self, hint: Any, where: str) -> Codec:
        origin, args = get_origin(hint) or hint, get_args(hint)
        if origin is Annotated:  # within an alias or a NewType
            return self.codec(args[0], where)
        if hint in SCALARS:
            name, read, write = SCALARS[hint]
            format = {"format": FORMATS[hint]} if hint in FORMATS else {}
            return Codec(read, write, {"type": name, **format}, name if name == "any" else hint.__name__)
        if origin in _LISTS:
            items = [self.codec(arg, where) for arg in args or [Any] if arg is not ...]
            return _list(_LISTS[origin], items, origin is tuple and len(items) == len(args))
        if origin in (dict, abc.Mapping):
            key, item = (self.codec(arg, where) for arg in args or (str, Any))
            if (key.field.keys() - {"type", "format"}
                    or key.layout != "int" and key.field["type"] not in ("string", "bytes", *self.enums)):
                raise TypeError(f"{where}: {args[0]} cannot be a key in JSON")
            return _dict(key, item)
        if hint in self._made:
            return self._made[hint]
        if isinstance(hint, enum.EnumMeta) and not issubclass(hint, enum.Flag):
            return self._made.setdefault(hint, self._choice(list(origin), origin.__name__))
        if args or not dataclasses.is_dataclass(hint):
            raise TypeError(f"{where}: {hint} cannot be written as JSON; {_instead(origin)}")
        members = []
        for field in dataclasses.fields(origin):
            if not field.init:
                raise TypeError(f"{origin.__name__}.{field.name}: a field with init=False cannot be read back")
            optional = any(one is not dataclasses.MISSING for one in (field.default, field.default_factory))
            members.append(Member(field.name, hints.of_field(origin, field.name), optional, _constant_default(field)))
        return self.record(origin.__name__, members, origin)

    def _name(self, wish: str) -> str:
        name = wish = "".join(part[:1].upper() + part[1:] for part in re.split("[^A-Za-z0-9]", wish))[:60] or "Shape"
        count = 1
        while name in self.shapes or name in self.enums:
            count += 1
            name = f"{wish}{count}"
        return name

    def _choice(self, values: list[Any], name: str) -> Codec:
        spelt = [_spelling(value) for value in values]
        what = "one of " + ", ".join(map(dumps, spelt))

        def by(keys: list[Any], results: list[Any]) -> Read:
            table = {(type(key), key): result for key, result in zip(keys, results)}

            def look_up(value: Any) -> Any:
                try:
                    return table[type(value), value]
                except (KeyError, TypeError):
                    raise expected(what, value) from None
            return look_up

        kinds = {type(one) for one in spelt if one is not None}
        field: dict[str, Any] = {"type": SCALARS[next(iter(kinds))][0] if len(kinds) == 1 else "any"}
        if kinds == {str}:
            field["type"] = self._name(name)
            self.enums[field["type"]] = [one for one in spelt if one is not None]
        else:
            field["constants"] = [dumps(one) for one in spelt if one is not None]
        if None in spelt:
            field["nullable"] = True
        return Codec(by(spelt, values), by(values, list(map(dumps, spelt))), field, what)

    def record(self, title: str, members: list[Member], cls: Any = None) -> Codec:
        """Of a data class or, without one, of the arguments of a call, which are a dict."""
        reads: dict[str, Read] = {}
        writes: list[tuple[str, str, Write]] = []
        needed = [member.name for member in members if not member.optional]
        strict = self.strict

        def read(value: Any) -> Any:
            if type(value) is not dict:
                raise expected("an object", value)
            found = {}
            try:
                for name in value:
                    if name in reads:
                        found[name] = reads[name](value[name])
                    elif strict:
                        raise Invalid(f"unknown; {title} has {', '.join(reads) or 'no fields'}")
                for name in needed:
                    if name not in found:
                        raise Invalid("missing")
            except Invalid as error:
                error.path = f".{name:.64}{error.path}"
                raise
            try:
                return cls(**found) if cls else found
            except ValueError as error:  # of __post_init__
                raise Invalid(str(error)) from error

        def write(value: Any) -> str:
            if cls and type(value) is not cls:
                raise expected(title, value)
            text = ""
            try:
                for name, label, function in writes:
                    if cls:
                        text += label + function(getattr(value, name))
                    elif name in value:
                        text += label + function(value[name])
            except Invalid as error:
                error.path = f".{name}{error.path}"
                raise
            return f"{{{text[1:]}}}"

        shape = self._name(title)
        self.shapes[shape] = []
        # It is known before its members are, which may refer to it.
        codec = self._made[cls] = Codec(read, write, {"type": shape}, f"#{len(self.shapes)}")
        for member in members:
            inner = self.codec(member.hint, f"{title}.{member.name}")
            reads[member.name] = inner.read
            writes.append((member.name, f",{quote(member.name)}:", inner.write))
            self.shapes[shape].append({"name": member.name, "optional": member.optional, **inner.field})
            if member.default is not dataclasses.MISSING:
                try:
                    self.shapes[shape][-1]["default_json"] = inner.write(member.default)
                except Invalid as error:
                    self.misfits[f"{title}.{member.name}"] = member.default, error
            self.layouts.append(f"{codec.layout}.{member.name}:{inner.layout}")
        codec = codec._replace(read=_unrolled(cls, members, reads, read))
        if cls and members and all(member.hint in (int, str, bool) for member in members):
            codec = codec._replace(write=_inlined(cls, members, write))
        self._made[cls] = codec
        return codec
