"""The run-time part of the modules that `troupe generate python` writes.

It builds the codecs of an aggregate that another program serves from that aggregate's declaration, a Type of
work.proto. The hints, which cmd/troupe/generate/python.c writes, must follow the same rules. Users commit generated
modules, so `Declaration` and `OMITTED` have to stay compatible.
"""
import dataclasses
import functools
from collections.abc import Callable
from typing import Any, NoReturn

from ._aggregate import Command, Query
from ._codec import Codec, _dict, _list, _nullable
from ._errors import Invalid, Unreadable
from ._model import MODELS, EventOptions, EventType, Model
from ._scalars import FORMATS, SCALARS, dumps, expected, loads, plain, plain_stored, quote

Json = dict[str, Any]
OMITTED: Any = type("Omitted", (), {"__repr__": lambda self: "OMITTED"})()
"""The default of an optional parameter. It is not sent, so the aggregate applies its own default."""
_HINTS: dict[str, Any] = {"string": str, "bytes": bytes, "bool": bool, "double": float, "any": Any}


def _codec(read: Callable[[Any], Any], write: Callable[[Any], str]) -> Codec:
    return Codec(read, write, {"type": "any"}, "")


def _scalar(hint: Any) -> Codec:
    return _codec(*SCALARS[hint][1:])


def _read_uint64(value: Any) -> int:
    number = int(value) if type(value) is str and value.isascii() and value.isdigit() and len(value) <= 20 else value
    if type(number) is not int or not 0 <= number < 1 << 64:
        raise expected("an unsigned integer of 64 bits", value)
    return number


def _write_uint64(value: Any) -> str:
    if type(value) is not int:
        raise expected("an int", value)
    return f"{value}" if _read_uint64(value) <= 1 << 53 else f'"{value}"'


def _constants(values: list[Any]) -> Codec:
    texts = list(map(dumps, values))

    def read(value: Any) -> Any:
        if dumps(value) not in texts:
            raise expected("one of " + ", ".join(texts), value)
        return plain(value)
    return _codec(read, lambda value: dumps(read(value)))


def _first(functions: list[Callable[[Any], Any]], value: Any) -> Any:
    """Returns the result of the first member of a union that takes the value."""
    problems = {}
    for function in functions:
        try:
            return function(value)
        except Invalid as error:
            problems[str(error)[:200]] = True
    raise Invalid("fits no member of the union: " + "; ".join(problems))


def _ordered(message: Json) -> list[Json]:
    """Returns the fields in the order of the generated class."""
    return sorted(message.get("fields", []), key=lambda field: field.get("optional", False))


class _Event(EventType):
    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self.record = self._record  # The fast path would take the attributes' names for the fields' names.

    def decode(self, version: int, payload: bytes) -> Any:
        if version != self.version:
            advice = "run troupe generate again" if version > self.version else "only its own program has the upcasters"
            raise Unreadable(f"{self.name} is stored in version {version}, and this generated module reads version "
                             f"{self.version}: {advice}")
        return super().decode(version, payload)


class ContractModel(Model):
    """The model of a generated class, which has events but no state or code."""

    def __init__(self, cls: type, declaration: Json, events: list[EventType]) -> None:
        super().__init__(cls)
        self.declaration = declaration
        self.events = {one.name.encode(): one for one in events}
        self.by_class = {one.cls: one for one in events}
        self.shown_state = self.shown_state._replace(read=self._no_state)

    def _no_state(self, state: Any) -> NoReturn:
        raise TypeError(f"the catalog does not describe the state of {self.name}: use a query, or pass the type's name "
                        "to get the state as JSON")

    def check_has_code(self) -> None:
        raise TypeError(f"{self.cls.__name__} was written by troupe generate and has no code to run: its own program "
                        "serves it, and this one can only call it or follow its events")

    def describe_events(self) -> Json:
        """Returns nothing for protobuf, whose events the node converts to JSON."""
        keys = () if self.declaration.get("protobuf") else ("name", "events", "messages", "enums")
        return {key: self.declaration[key] for key in keys if key in self.declaration}


@dataclasses.dataclass
class _Call:
    """What a client needs of a `Handler`."""

    arguments: Codec
    reply: Codec | None


class Declaration:
    """One aggregate type of a generated module. The module's classes register themselves here."""

    def __init__(self, declaration: Json) -> None:
        self._declaration = declaration
        self._messages = {one["name"]: one for one in declaration.get("messages", [])}
        self._enums = {one["name"]: one.get("values", []) for one in declaration.get("enums", [])}
        self._classes: dict[str, type] = {}
        self._event_classes: dict[str, type] = {}
        self._codecs: dict[tuple[str, bool], Codec] = {}
        self._calls: dict[tuple[str, str], Any] = {}

    def shape[C: type](self, name: str) -> Callable[[C], C]:
        return functools.partial(self._classes.setdefault, name)  # type: ignore[return-value]

    def event[C: type](self, name: str) -> Callable[[C], C]:
        return functools.partial(self._event_classes.setdefault, name)  # type: ignore[return-value]

    def default(self, message: str, name: str) -> Any:
        """Returns the data class field for a default that is not a simple literal."""
        field = next(one for one in self._messages[message]["fields"] if one.get("name", "") == name)
        make: Any = dataclasses.field
        return make(default_factory=lambda: self._field(field, False).read(loads(field["default_json"].encode())))

    def aggregate[C: type](self, cls: C) -> C:
        for kind in ("commands", "queries"):
            for call in self._declaration.get(kind, []):
                reply = self._named(call["reply"], False) if call.get("reply") in self._messages else None
                self._calls[kind, call["name"]] = _Call(self._record(call.get("message", ""), None, True), reply)
        events: list[EventType] = []
        for event in self._declaration.get("events", []):
            data = self._event_classes[event["name"]]
            setattr(data, "_troupe_event", EventOptions(event["name"], event.get("version", 1)))
            events.append(_Event(data, self._record(event.get("message", ""), data, False), None))
        MODELS[cls] = ContractModel(cls, self._declaration, events)
        return cls

    def command(self, name: str, fields: Json) -> Command[Any]:
        call = self._calls["commands", name]
        return Command(self._declaration["name"], name, call.arguments.write(fields).encode(), call)

    def query(self, name: str, fields: Json) -> Query[Any]:
        call = self._calls["queries", name]
        return Query(self._declaration["name"], name, call.arguments.write(fields).encode(), call)

    def _named(self, name: str, strict: bool) -> Codec:
        if (name, strict) not in self._codecs:
            self._codecs[name, strict] = self._record(name, self._classes[name], strict)
        return self._codecs[name, strict]

    def _record(self, name: str, cls: Any, strict: bool) -> Codec:
        """Returns the codec of a class or, without one, of a call's arguments. Only `strict` rejects unknown fields."""
        if name not in self._messages:  # The message may be any object.
            return _codec(lambda value: cls(plain_stored(value)), lambda value: dumps(value.fields if cls else value))
        fields = _ordered(self._messages[name])
        keys = [field.get("name", "") for field in fields]
        attributes = [one.name for one in dataclasses.fields(cls)] if cls else keys
        # They are made at the first use, because a field may refer to this message.
        codecs = functools.cache(lambda: [self._field(field, strict) for field in fields])

        def read(value: Any) -> Any:
            if type(value) is not dict:
                raise expected("an object", value)
            for key in value.keys() - keys if strict else ():
                raise Invalid("unknown", key[:64])
            found = {}
            for field, key, attribute, codec in zip(fields, keys, attributes, codecs()):
                try:
                    if key in value:
                        found[attribute] = codec.read(value[key])
                    elif not field.get("optional"):
                        raise Invalid("missing")
                except Invalid as error:
                    error.path = f".{key}{error.path}"
                    raise
            return cls(**found)

        def write(value: Any) -> str:
            if cls and not isinstance(value, cls):
                raise expected(cls.__name__, value)
            members = []
            for field, key, attribute, codec in zip(fields, keys, attributes, codecs()):
                item = getattr(value, attribute) if cls else value[key]
                absent = item is None and field.get("optional") and not (field.keys() & {"nullable", "default_json"})
                try:
                    if item is not OMITTED and not absent:
                        members.append(f"{quote(key)}:{codec.write(item)}")
                except Invalid as error:
                    error.path = f".{key}{error.path}"
                    raise
            return "{%s}" % ",".join(members)

        return _codec(read, write)

    def _field(self, field: Json, strict: bool) -> Codec:
        if "tuple" in field:
            codec = _list(tuple, [self._field(item, strict) for item in field["tuple"]], True)
        else:
            codec = self._item(field, strict)
            codec = _dict(self._item(field.get("key", {"type": "string"}), strict), codec) if "map" in field else codec
            codec = _list(list, [codec], False) if "repeated" in field else codec
        return _nullable(codec) if "nullable" in field else codec

    def _item(self, field: Json, strict: bool) -> Codec:
        name = field["type"]
        if "item" in field:
            return self._field(field["item"], strict)
        if "choices" in field:
            # A member that fits exactly comes before one that would ignore fields.
            choices = [self._field(one, exact) for exact in dict.fromkeys((True, strict)) for one in field["choices"]]
            return _codec(functools.partial(_first, [one.read for one in choices]),
                          functools.partial(_first, [one.write for one in choices[:len(field["choices"])]]))
        if "constants" in field:
            return _constants([loads(text.encode()) for text in field["constants"]])
        if name in self._messages:
            return self._named(name, strict)
        if name in self._enums:
            return _constants(self._enums[name])
        if name == "uint64":
            return _codec(_read_uint64, _write_uint64)
        if name == "any" and not strict:
            return _codec(plain_stored, dumps)
        formatted = [hint for hint, format in FORMATS.items() if name == "string" and format == field.get("format")]
        return _scalar(formatted[0] if formatted else _HINTS.get(name, int))
