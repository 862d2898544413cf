"""Builds JSON encoders and decoders from type hints, once, along with the schemas that are declared to nodes."""
import copy
import dataclasses
import enum
import functools
import inspect
import ipaddress
import os
import re
import sys
from collections import abc, deque
from itertools import repeat
from pathlib import Path, PurePath, PurePosixPath
from typing import Annotated, Any, Final, Literal, NamedTuple, TypeVar, get_args, get_origin

from . import _hints as hints
from . import _pydantic as pydantic
from . import _unrolled as unrolled
from ._custom import IN_USE, REGISTERED
from ._digest import VOLATILE
from ._errors import Invalid
from ._scalars import FORMATS, SCALARS, Read, Write, dumps, expected, loads, plain_stored, quote, read_stored_time

_LISTS = {list: list, abc.Sequence: list, tuple: tuple, set: set, frozenset: frozenset}
_INSTEAD: dict[Any, str] = {
    PurePath: "use Path or PurePosixPath", enum.Flag: "use a set of an Enum",
    (tuple, list, deque): "use a list, tuple or data class", (dict, frozendict): "use a plain dict, or a data class",
    (str, int, float): "use its base type or a NewType, or call troupe.register_type"}
# Classes that are made from their str(), each with the format that is declared for it.
_TEXTS = {Path: "", PurePosixPath: "", ipaddress.IPv4Address: "ip", ipaddress.IPv6Address: "ip",
          ipaddress.IPv4Network: "ip", ipaddress.IPv6Network: "ip"}


class Use(enum.Enum):
    """What a Schema's codecs are for. It only matters to Pydantic's types."""

    STORED = "events, states and replies: models are rebuilt without validation"
    DECLARED = "the declaration, which covers input too"
    INPUT = "commands and queries: models are validated"
    UNVALIDATED = "within a model of the input: objects are read as the dicts that Pydantic validates"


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
    alias: str = ""

    @property
    def key(self) -> str:
        """The member's name in JSON."""
        return self.alias or self.name


class Copying(functools.partial):  # type: ignore[type-arg]
    """A default factory that copies what another gives."""

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        return copy.deepcopy(self.func())


def _constant_default(field: dataclasses.Field[Any] | pydantic.Field) -> Any:
    factory: Any = field.default_factory
    factory = factory.func if isinstance(factory, Copying) else factory
    if factory is dataclasses.MISSING:
        return field.default
    if dataclasses.is_dataclass(factory) or pydantic.is_model(factory):
        fields: Any = pydantic.fields_of(factory) if pydantic.is_model(factory) else dataclasses.fields(factory)
        if any(_constant_default(one) is dataclasses.MISSING for one in fields):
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


def members_of(cls: Any) -> list[Member]:
    """Returns the fields of a data class or a Pydantic model."""
    members = []
    is_model = pydantic.is_model(cls)
    fields: Any = pydantic.fields_of(cls) if is_model else dataclasses.fields(cls)
    for field in fields:
        if not is_model and not field.init:
            raise TypeError(f"{cls.__name__}.{field.name}: a field with init=False cannot be read back")
        optional = any(one is not dataclasses.MISSING for one in (field.default, field.default_factory))
        hint = field.hint if is_model else hints.of_field(cls, field.name)
        members.append(Member(field.name, hint, optional, _constant_default(field), field.key if is_model else ""))
    return members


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


def _converted(inner: Codec, cls: Any, decode: Read, encode: Read, accepted: Any = object) -> Codec:
    """Returns the codec of `cls`, whose values `encode` and `decode` convert to and from those of `inner`."""
    def convert(function: Read, value: Any) -> Any:
        try:
            return function(value)
        except (ValueError, ArithmeticError) as error:
            raise Invalid(f"not a valid {cls.__name__}: {error}") from error

    def write(value: Any) -> str:
        if not isinstance(value, accepted):
            raise expected(cls.__name__, value)
        return inner.write(convert(encode, value))

    return Codec(lambda value: convert(decode, inner.read(value)), write, inner.field,
                 f"{cls.__name__}({inner.layout})")


def _formatted(codec: Codec, format: str) -> Codec:
    return codec._replace(field={**codec.field, "format": format}) if format else codec


def _validated(cls: type, inner: Codec) -> Codec:
    """Adds Pydantic's validation to a command's codec. The caller and the worker both validate, and must agree."""
    validate = pydantic.validator(cls)

    def read(value: Any) -> Any:
        return validate(inner.read(value))

    def write(value: Any) -> str:
        text = inner.write(value)
        try:
            again = read(loads(text.encode()))
        except Exception:  # The worker will report it.
            return text
        if inner.write(again) != text:
            for name in (name for name in getattr(cls, "model_fields") if getattr(again, name) != getattr(value, name)):
                raise Invalid(f"validating {cls.__name__} again, as the worker does, changes this value; make the "
                              "validator idempotent, or convert the value in the command", "." + name)
        return text

    return inner._replace(read=read, write=write)


def _tags(member: Member) -> list[tuple[type, Any]]:
    """The values of a Literal field as they are in JSON, with their types; none for any other field."""
    choices = hints.bare_choices(member.hint)
    if any(get_origin(one) is not Literal for one in choices):
        return []
    return [(type(value), value) for one in choices for value in map(_spelling, get_args(one))]


def _union(key: str, codecs: dict[type, Codec], by_tag: dict[tuple[type, Any], Codec]) -> Codec:
    what = "one of " + ", ".join(dumps(tag) for _, tag in by_tag)

    def read(value: Any) -> Any:
        if type(value) is not dict:
            raise expected("an object", value)
        if key not in value:
            raise Invalid(f"missing; expected {what}", "." + key)
        tag = value[key]
        if isinstance(tag, (list, dict)) or (type(tag), tag) not in by_tag:
            raise Invalid(str(expected(what, tag)), "." + key)
        return by_tag[type(tag), tag].read(value)

    def write(value: Any) -> str:
        if type(value) not in codecs:
            raise expected(" or ".join(cls.__name__ for cls in codecs), value)
        return codecs[type(value)].write(value)

    return Codec(read, write, {"type": "any", "choices": [one.field for one in codecs.values()]},
                 f"({'|'.join(one.layout for one in codecs.values())})")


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


def _dict(key: Codec, item: Codec, cls: Any = dict) -> Codec:
    def read(value: Any) -> Any:
        if type(value) is not dict:
            raise expected("an object", value)
        found = cls(zip(map(key.read, value), _each(repeat(item.read), value.items())))
        if len(found) < len(value):
            raise expected("distinct keys", list(value))
        return found

    def write(value: Any) -> str:
        # A defaultdict, say, would come back as something that behaves differently.
        if type(value) not in (dict, frozendict):
            raise expected("a plain dict", value)
        pairs = zip(map(key.write, value), _each(repeat(item.write), value.items()))
        return "{%s}" % ",".join([f"{name}:{text}" if name[0] == '"' else f'"{name}":{text}' for name, text in pairs])

    keys = {} if key.field == {"type": "string"} else {"key": key.field}
    return Codec(read, write, {**_holding(item, "map"), **keys}, f"{cls.__name__}[{key.layout},{item.layout}]")


def _spelling(value: Any) -> Any:
    if isinstance(value, enum.Enum):
        return value.value if type(value.value) is str else value.name
    return value


def _instead(cls: Any) -> str:
    """What to write in place of a type that has no codec."""
    if dataclasses.is_dataclass(cls) or isinstance(cls, TypeVar):
        return "a data class, command or query cannot be generic: write one for each type"
    if cls is Final:
        return "write Final[int], or ClassVar for a constant"
    if hasattr(cls, "__total__") or hasattr(cls, "_fields"):
        return f"a {'TypedDict' if hasattr(cls, '__total__') else 'NamedTuple'} is not supported: use a data class"
    for base, advice in _INSTEAD.items():
        if isinstance(cls, type) and issubclass(cls, base):
            return advice
    home = getattr(sys.modules.get(getattr(cls, "__module__", "")), "__file__", None) or ""
    if not isinstance(cls, type) or not home or os.path.dirname(home).startswith(os.path.dirname(os.__file__)):
        return ("use str, int, float, bool, bytes, Decimal, UUID, date, datetime, an Enum, a data class or a "
                "collection, or call troupe.register_type")
    return "a class of your own needs @dataclass, Pydantic's BaseModel or troupe.register_type"


class Schema:
    """The codecs of one aggregate. Unless `strict`, they pass over fields that they do not know."""

    def __init__(self, strict: bool, use: Use = Use.STORED) -> None:
        self.strict, self._use = strict, use
        self.shapes: dict[str, list[dict[str, Any]]] = {}
        self.enums: dict[str, list[str]] = {}
        self.layouts: list[str] = []
        self.misfits: dict[str, tuple[Any, Invalid]] = {}  # defaults that do not fit their hints
        self._made: dict[Any, Codec] = {}
        self._tag_fields: set[tuple[str, str]] = set()  # by shape and key
        self._enum_values = False  # the innermost model has use_enum_values

    def codec(self, hint: Any, where: str) -> Codec:
        try:
            return self._codec(hint, where)
        except RecursionError:  # A class may contain itself, since it has a codec before its members do.
            raise TypeError(f"{where}: an alias or a root model cannot contain itself; use a recursive class with "
                            "fields, or Any") from None

    def _codec(self, hint: Any, where: str) -> Codec:
        choices = hints.choices(hint)
        some = [one for one in choices if one is not hints.NONE]
        if all(get_origin(one) is Literal for one in some):
            return self._choice([value for one in choices for value in get_args(one) or [None]], where)
        if len(some) > 1:
            choices = hints.bare_choices(hint)
            some = list(dict.fromkeys(one for one in choices if one is not hints.NONE))
        codec = self._single(some[0], where) if len(some) == 1 else self._tagged(some, f"{where}: {hint}")
        return _nullable(codec) if hints.NONE in choices else codec

    def classes(self) -> list[type]:
        """The data classes, models, enums and other classes that have a codec."""
        return [cls for cls in self._made if isinstance(cls, type) and not pydantic.is_ours(cls)]

    def messages(self, stored: abc.Iterable[type]) -> list[dict[str, Any]]:
        """The Shapes of work.proto. A field is required, despite a default, if it is the tag of a union, or if it
        belongs to one of the `stored` models and could not be filled in alike on every read."""
        required = self._tag_fields | {
            (shape, field["name"]) for cls in stored if pydantic.is_model(cls) and hints.is_record(cls)
            for shape in [self._made[cls].field["type"]] for field in self.shapes[shape]
            if field["optional"] and "default_json" not in field}
        return [{"name": shape, "fields": [
            {**field, "optional": False, "default_json": ""} if (shape, field["name"]) in required else field
            for field in fields]} for shape, fields in self.shapes.items()]

    @functools.cached_property
    def _unvalidated(self) -> Schema:
        return Schema(self.strict, Use.UNVALIDATED)

    def _tagged(self, classes: list[Any], what: str) -> Codec:
        """Returns the codec of a union of classes that a common Literal field tells apart."""
        if not all(hints.is_record(cls) and cls not in REGISTERED for cls in classes):
            raise TypeError(f"{what} is a union, and the only unions that a field can have are X | None, Literals, and "
                            "data classes or models with a Literal field as their tag; use an optional field for each")
        tags = [{member.key: _tags(member) for member in members_of(cls)} for cls in classes]
        for key in tags[0]:
            values = [value for one in tags for value in one.get(key, [])]
            if all(one.get(key) for one in tags) and len(set(values)) == len(values):
                codecs = {cls: self._single(cls, what) for cls in classes}
                self._tag_fields.update((codec.field["type"], key) for codec in codecs.values())
                return _union(key, codecs, {tag: codecs[cls] for cls, one in zip(classes, tags) for tag in one[key]})
        raise TypeError(f"{what} is a union without a tag: give each class a Literal field of the same name, with a "
                        f'value of its own, such as kind: Literal["{classes[0].__name__.lower()}"]')

    def _single(self, hint: Any, where: str) -> Codec:
        origin, args = get_origin(hint) or hint, get_args(hint)
        if origin is Annotated:  # within an alias, a NewType or a model
            pydantic.reject_decoding(args[1:], where)
            return self.codec(args[0], where)
        if origin in _LISTS:
            items = [self.codec(arg, where) for arg in args or [Any] if arg is not ...]
            codec = _list(_LISTS[origin], items, origin is tuple and len(items) == len(args))
            if self._use is Use.UNVALIDATED and origin in (set, frozenset) and "#" in items[0].layout:
                return codec._replace(read=_list(list, items, False).read)  # A dict cannot be in a set.
            return codec
        if origin in (dict, frozendict, abc.Mapping):
            key, item = (self.codec(arg, where) for arg in args or (str, Any))
            if (key.field.keys() - {"type", "format"}
                    or key.layout != "int" and key.field["type"] not in ("string", "bytes", *self.enums)):
                raise TypeError(f"{where}: {args[0]} cannot be a key in JSON")
            return _dict(key, item, frozendict if origin is frozendict else dict)
        if args:
            raise TypeError(f"{where}: {hint} cannot be written as JSON; {_instead(origin)}")
        if hint in SCALARS:
            name, read, write = SCALARS[hint]
            if FORMATS.get(hint) == "date-time" and not self.strict:
                read = read_stored_time
            elif name == "any" and not self.strict:
                read = plain_stored
            format = {"format": FORMATS[hint]} if hint in FORMATS else {}
            return Codec(read, write, {"type": name, **format}, name if name == "any" else hint.__name__)
        if hint not in self._made:
            outer, self._enum_values = self._enum_values, pydantic.keeps_enum_values(hint)
            self._made[hint] = self._class(hint, where)
            self._enum_values = outer
            IN_USE.add(hint)
        if self._enum_values and isinstance(hint, enum.EnumMeta):
            codec = _converted(self._made[hint], hint, lambda member: member.value, hint)
            return codec._replace(read=self._made[hint].read) if self._use is Use.UNVALIDATED else codec
        return self._made[hint]

    def _class(self, cls: Any, where: str) -> Codec:
        if custom := REGISTERED.get(cls):
            schema = Schema(self.strict) if self._use is Use.UNVALIDATED else self
            return _converted(schema.codec(custom.hint, where), cls, custom.decode, custom.encode, cls)
        if cls in _TEXTS:
            return _formatted(_converted(self.codec(str, where), cls, cls, str, cls), _TEXTS[cls])
        if isinstance(cls, type) and issubclass(cls, enum.Enum) and not issubclass(cls, enum.Flag):
            return self._choice(list(cls), cls.__name__)
        if pydantic.is_model(cls):
            return self._model(cls, where)
        if dataclasses.is_dataclass(cls):
            return self.record(getattr(cls, "__name__"), members_of(cls), cls,
                               dict if self._use is Use.UNVALIDATED else pydantic.by_names(cls))
        if leaf := pydantic.leaf(cls):
            return self._leaf(cls, leaf, where)
        pydantic.reject_v1(cls, where)
        raise TypeError(f"{where}: {cls} cannot be written as JSON; {_instead(cls)}")

    def _leaf(self, cls: Any, leaf: pydantic.Leaf, where: str) -> Codec:
        if leaf.is_secret and self._use is Use.STORED:
            raise TypeError(f"{where}: a {cls.__name__} can only be part of a command or query, since events, states "
                            "and replies hold plain text; store a hash, or use str")
        codec = inner = self.codec(leaf.hint, where)
        if leaf.decode and leaf.encode:
            codec = _formatted(_converted(inner, cls, leaf.decode, leaf.encode), leaf.format)
        if self._use is Use.INPUT:
            validate = pydantic.validator(cls)
            return codec._replace(read=lambda value: validate(inner.read(value)))
        if self._use is Use.UNVALIDATED and not leaf.is_secret:
            return codec._replace(read=inner.read)
        return codec

    def _model(self, cls: Any, where: str) -> Codec:
        if self._use is Use.INPUT:
            return _validated(cls, self._unvalidated.codec(cls, where))
        members = members_of(cls)
        make: Any = pydantic.Constructor(cls)
        if self._use is Use.STORED:
            pydantic.check_storable(cls)
            members = [one._replace(optional=one.default is not dataclasses.MISSING) for one in members]
        elif self._use is Use.UNVALIDATED:
            keys = {field.name: field.input_key for field in pydantic.fields_of(cls)}

            def renamed(**values: Any) -> Any:
                return {keys[name]: value for name, value in values.items()}
            make = dict if list(keys) == list(keys.values()) else renamed
        if not pydantic.is_root(cls):
            return self.record(cls.__name__, members, cls, make)
        root = self.codec(members[0].hint, f"{cls.__name__}.root")
        codec = _converted(root, cls, lambda value: make(root=value), lambda model: model.root, cls)
        return codec._replace(read=root.read) if self._use is Use.UNVALIDATED else codec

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

    def record(self, title: str, members: list[Member], cls: Any = None, make: Any = dict) -> Codec:
        """Returns the codec of `cls`, whose instances `make` builds. Without `cls`, a value is a dict of arguments."""
        reads: dict[str, Read] = {}
        writes: list[tuple[str, str, Write]] = []
        names = {member.key: member.name for member in members}
        needed = [member.key for member in members if not member.optional]
        strict = self.strict
        # A command leaves out what its caller did not set, so that model_fields_set is the same in the worker.
        omitted = {one.name: one.default for one in members if one.default is not dataclasses.MISSING
                   and not _tags(one)} if self._use is Use.UNVALIDATED and pydantic.is_model(cls) else {}

        def read(value: Any) -> Any:
            if type(value) is not dict:
                raise expected("an object", value)
            found = {}
            try:
                for name in value:
                    if name in reads:
                        found[names[name]] = reads[name](value[name])
                    elif strict:
                        raise Invalid(f"no such field; there are {', '.join(reads) or 'none'}")
                for name in needed:
                    if name not in value:
                        raise Invalid("missing")
            except Invalid as error:
                error.path = f".{name:.64}{error.path}"
                raise
            try:
                return make(**found)
            except ValueError as error:  # of __post_init__
                raise Invalid(str(error)) from error

        def write(value: Any) -> str:
            if cls and type(value) is not cls:
                raise expected(title, value)
            text = ""
            try:
                for name, label, function in writes:
                    if name in omitted and name not in value.model_fields_set and getattr(value, name) == omitted[name]:
                        continue
                    if cls:
                        text += label + function(getattr(value, name))
                    elif name in value:
                        text += label + function(value[name])
            except Invalid as error:
                error.path = f".{next(key for key in names if names[key] == name)}{error.path}"
                raise
            return f"{{{text[1:]}}}"

        shape = self._name(title)
        self.shapes[shape] = []
        # The codec is registered before those of the members are made, because a member may refer to this class.
        codec = self._made[cls] = Codec(read, write, {"type": shape}, f"#{len(self.shapes)}")
        for member in members:
            inner = self.codec(member.hint, f"{title}.{member.name}")
            reads[member.key] = inner.read
            writes.append((member.name, f",{quote(member.key)}:", inner.write))
            self.shapes[shape].append({"name": member.key, "optional": member.optional, **inner.field})
            if member.default is not dataclasses.MISSING and not hasattr(member.default, "get_secret_value"):
                try:
                    self.shapes[shape][-1]["default_json"] = inner.write(member.default)
                except Invalid as error:
                    if not (cls and pydantic.is_ours(member.default) and pydantic.validating_base(cls)):
                        self.misfits[f"{title}.{member.name}"] = member.default, error
            self.layouts.append(f"{codec.layout}.{member.key}:{inner.layout}")
        codec = codec._replace(read=unrolled.reader(make, members, reads, read))
        if cls and not omitted:
            codec = codec._replace(write=unrolled.writer(cls, members, [function for *_, function in writes], write))
        self._made[cls] = codec
        return codec
