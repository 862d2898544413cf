"""Inspects an aggregate class once, and records its commands, queries, events and state with their codecs."""
import dataclasses
import functools
import inspect
import os
import re
import sys
import zlib
from collections.abc import Callable, Iterable, Iterator
from typing import Annotated, Any, NamedTuple, get_args, get_origin

from . import _hints as hints
from . import _pydantic as pydantic
from . import _slips as slips
from . import _unrolled as unrolled
from . import _wire as wire
from ._codec import Codec, Member, Schema, Use, members_of
from ._constraints import Check, Constraints
from ._custom import REGISTERED
from ._digest import digest
from ._errors import Invalid, Unreadable
from ._guard import Watch
from ._personal import marks_of
from ._review import Review
from ._scalars import Read, Write, dumps, loads, plain_for_upcast


class EventOptions(NamedTuple):
    name: str = ""
    version: int = 1
    tags: Any = ()
    upcast: dict[int, Read] = {}
    personal: dict[int, Any] = {}


@dataclasses.dataclass(eq=False)
class Handler:
    name: str
    function: Any
    signature: inspect.Signature
    arguments: Codec
    decode: Read  # a faster `arguments.decode`
    keys: list[str]  # of the payload
    reply: Codec | None
    write_reply: Write
    check: Check | None  # of the arguments
    may_return_none: bool
    needs_reply: bool
    is_query: bool
    exists: bool | None = None  # True: the entity must have events; False: it must have none
    alone: bool = True  # False: it may only be a part of `together`
    # The rest is set by the review.
    watched: tuple[str, ...] = ()  # fields of the state that it might change in place
    copied_defaults: dict[str, Any] = dataclasses.field(default_factory=dict)  # mutable ones, of parameters
    forgotten: str = ""  # says where it makes something that it does not return

    @functools.cached_property
    def positional(self) -> list[str]:
        """The names of the parameters that can be given by position."""
        return [one.name for one in self.signature.parameters.values() if one.kind is one.POSITIONAL_OR_KEYWORD]


def checked_name(name: str, pattern: str, what: str) -> str:
    if not re.fullmatch(pattern, name):
        raise TypeError(f"the name of {what} must match {pattern}, found {name!r}")
    return name


def packed_tags(tags: Iterable[str]) -> bytes:
    encoded = [tag.encode() for tag in ([tags] if isinstance(tags, str) else tags)]
    if len(encoded) > 16 or not all(0 < len(tag) <= 64 for tag in encoded):
        raise ValueError(f"an event may have at most 16 tags of 1 to 64 bytes, found sizes {list(map(len, encoded))}")
    return b"".join([wire.blob(4, tag) for tag in encoded])


def _has_fixed_size(hint: Any, outer: tuple[Any, ...] = ()) -> bool:
    """Whether the hint is a number, a bool, or a class with only such fields at any depth."""
    if hint in (int, float, bool):
        return True
    return (isinstance(hint, type) and hints.is_record(hint) and hint not in REGISTERED and hint not in outer
            and all(_has_fixed_size(member.hint, (*outer, hint)) for member in members_of(hint)))


def _undeclared(owner: object, name: str) -> Invalid:
    return Invalid(f"not declared with a type hint in {type(owner).__name__}, so a snapshot would lose it", name)


def _short(digest: bytes) -> int:
    """Cuts a digest to 32 bits. The result is never 0, which stands for "not known" on the wire."""
    return int.from_bytes(digest[:4], "big") or 1


def _shape(codec: Codec | None) -> Any:
    """Returns the name of the codec's Shape in work.proto, or "" if the codec is not that of a data class."""
    return codec.field["type"] if codec and len(codec.field) == 1 and codec.layout[0] == "#" else ""


def _whole_payload(name: str, model: Codec) -> Codec:
    """The arguments of a method whose only parameter, `name`, is a model. An effect's outcome may leave it out."""
    return model._replace(read=lambda value: {name: model.read(value)},
                          write=lambda arguments: model.write(arguments[name]) if arguments else "{}")


class EventType:
    def __init__(self, cls: Any, codec: Codec, check: Check | None) -> None:
        options: EventOptions = vars(cls).get("_troupe_event", EventOptions())
        declared = [vars(base)["_troupe_event"] for base in cls.__mro__ if "_troupe_event" in vars(base)]
        options = options._replace(tags=next((one.tags for one in declared if one.tags), ()))
        self._fields = {member.key for member in members_of(cls)}
        self.check = check
        self.cls = cls
        self.codec = codec
        self.name = checked_name(options.name or cls.__name__, r"[A-Za-z0-9_.]{1,64}", "an event")
        self.version = options.version
        self.oldest = options.version - len(options.upcast)
        self.upcast = options.upcast
        self.personal = marks_of(cls, self.name, range(self.oldest, self.version + 1), options.personal)
        self.tags = options.tags
        self.tags_of = options.tags if callable(options.tags) else None
        # An Event of work.proto, up to its payload.
        self.head = (wire.text(1, self.name) + wire.number(2, self.version)
                     + (b"" if self.tags_of else packed_tags(options.tags)))
        make = pydantic.Constructor(cls) if pydantic.is_model(cls) else pydantic.by_names(cls)
        self._copy = unrolled.copier(make, members_of(cls))  # A copy saves parsing the payload.
        self.record: Callable[[Any], tuple[bytes, object]] = self._record
        if self._copy and not check and not self.tags_of:
            self.record = unrolled.recorder(make, members_of(cls), self.head, self._record)

    def _record(self, event: object) -> tuple[bytes, object]:
        """Returns an Event of work.proto, and the event as it will be read back from that."""
        try:
            payload = self.codec.write(event).encode()
            if self.check:
                self.check(event)
        except Invalid as error:
            error.path = self.name + error.path
            raise
        packed = self.head + wire.blob(3, payload)
        if self.tags_of:
            packed += packed_tags(self.tags_of(event))
        return packed, self._copy(event) if self._copy else self.codec.decode(payload)

    def decode(self, version: int, payload: bytes) -> Any:
        if not self.oldest <= version <= self.version:
            raise Unreadable(f"{self.name} is stored in version {version}, and this program reads versions "
                             f"{self.oldest} to {self.version}")
        try:
            stored = fields = loads(payload)
            for step in range(version, self.version):
                fields = self.upcast[step](plain_for_upcast(fields))
                if not isinstance(fields, dict):
                    raise TypeError(f"upcast[{step}] returned {fields!r:.80}; it must return the dict of fields")
            event = self.codec.read(fields)
        except Exception as error:
            raise Unreadable(f"{self.name} version {version}: {type(error).__name__}: {error}") from error
        if fields is not stored and not fields.keys() >= self._fields:
            self._check_upcast(version, stored, fields)
        return event

    def _check_upcast(self, version: int, stored: dict[str, Any], fields: dict[str, Any]) -> None:
        """A field took its default. That hides a mistake if it was stored, or may be there under another name."""
        absent, where = sorted(self._fields - fields.keys()), f"{self.name}: upcasting version {version}"
        for name in absent:
            if name in stored:
                slips.report(f"{where} drops the stored field {name}, which is then read as its default: "
                             f'return {{**old, ...}}, or set "{name}" yourself')
        for name in sorted(fields.keys() - self._fields):
            slips.report(f"{where} gives the field {name}, which the class does not have, and leaves "
                         f"{', '.join(absent)} to the default: rename {name}, or remove it in the upcaster")


def _event_classes(hint: Any, where: str) -> Iterator[Any]:
    from ._delete import Delete
    from ._effects import Effect
    from ._timers import Timer
    for one in hints.choices(hint):
        if hints.is_record(get_origin(one)):
            raise TypeError(f"{where}: {one} is generic, which an event cannot be: write a class for each type")
        if get_origin(one):
            for inner in get_args(one):
                yield from _event_classes(inner, where)
        elif one is Delete or pydantic.is_model(one) and pydantic.is_ours(one):  # BaseModel says as little as `object`.
            continue
        elif hints.is_record(one) and one not in REGISTERED:
            yield one
        elif one not in (type(None), ..., Any, object, Timer, Effect):
            pydantic.reject_v1(one, where)
            raise TypeError(f"{where}: {one} is not an event: events need @dataclass or Pydantic's BaseModel, and a "
                            "value for the caller is returned as Reply[Value, Event]")


class Model:
    def __init__(self, cls: Any) -> None:
        self.cls = cls
        self.name = checked_name(cls._troupe_name, r"[a-z][a-z0-9_-]{0,31}", "an aggregate")
        self.handlers: tuple[dict[bytes, Handler], ...] = ({}, {})  # by kind
        self.by_function: dict[Any, Handler] = {}
        self.events: dict[bytes, EventType] = {}
        self.by_class: dict[type, EventType] = {}
        self._declared = Schema(strict=True, use=Use.DECLARED)
        self._input = Schema(strict=True, use=Use.INPUT)
        self._tolerant = Schema(strict=False)  # for what a program with more fields may have written
        self._constraints = Constraints()
        self._add_state()
        for name, member in {k: v for base in reversed(cls.__mro__) for k, v in vars(base).items()}.items():
            if hasattr(member, "troupe_kind"):
                self._add_handler(name, member.troupe_kind, member.function)
                self.by_function[member.function].exists = member.exists
                self.by_function[member.function].alone = member.alone
        if inspect.iscoroutinefunction(cls.evolve):
            raise TypeError(f"{cls.__name__}.evolve cannot be async")
        for name in list(hints.signature(cls.evolve).parameters)[1:]:
            if name in hints.written(cls.evolve):
                self._add_events(hints.of_function(cls.evolve, name, cls), f"{cls.__name__}.evolve")
        self.classes: list[type] = [*self.state_classes, *self.state_models, *self._declared.classes()]
        # By the bytes of an Event of work.proto up to the length of its payload, where no upcaster is needed.
        self.readers = {wire.text(1, one.name) + wire.number(2, one.version) + b"\x1a": one.codec.read
                        for one in self.events.values()}
        # By the bytes of an Ask of work.proto up to the length of its payload.
        self.commands = {wire.blob(2, name) + b"\x1a": one for name, one in self.handlers[wire.COMMAND].items()}

    @functools.cached_property
    def review(self) -> Review:
        """Only workers and tests need it, so a client does not pay for it."""
        review = Review(self)
        review.slips += self._constraints.slips
        for where, (default, error) in self._declared.misfits.items():
            if type(default).__module__.startswith(("pydantic", "msgspec", "fastapi", "dataclasses")) and (
                    not pydantic.is_model(type(default))):
                review.slips.append(f"{where}: {type(default).__name__} as a default has no effect; write limits as "
                                    "Annotated[int, Field(gt=0)], and give a plain default")
        for kind in self.events.values():
            for base in kind.cls.__mro__[1:] if "_troupe_event" not in vars(kind.cls) else ():
                if base not in self.by_class and vars(base).get("_troupe_event", EventOptions()).version > 1:
                    review.slips.append(f"{kind.name} inherits only the tags of {base.__name__}, not its version and "
                                        "upcasters: give it an @event of its own")
        return review

    def _add_state(self) -> None:
        cls, schema = self.cls, Schema(strict=True)
        self.fields = {field.name for field in dataclasses.fields(cls)}
        if pydantic.is_model(cls):
            raise TypeError(f"{cls.__name__}: an aggregate cannot be a Pydantic model itself; keep the model in a "
                            "field, such as `state: State = State()`")
        if "context" in self.fields:
            raise TypeError(f"{cls.__name__}.context: the name is reserved by Aggregate; rename the field")
        for field in dataclasses.fields(cls):
            if hasattr(field.default, "__wrapped__") or field.default is field.default_factory:
                raise TypeError(f"{cls.__name__}.{field.name} needs a default, and a name that no method has")
        self.state = schema.codec(cls, cls.__name__)
        for where, (default, error) in schema.misfits.items():
            if where.partition(".")[0] == cls.__name__:
                raise TypeError(f"{where}: the default does not fit the hint: {error}"
                                + "; add `| None` to the hint" * (default is None))
        self.state_classes = [one for one in schema.classes() if dataclasses.is_dataclass(one)]
        self.state_models = [one for one in schema.classes() if pydantic.is_model(one)]
        self.mutable_fields = [field["name"] for field in next(iter(schema.shapes.values())) if field.get("repeated")
                               or field.get("map") or field["type"] in ("any", *schema.shapes)
                               or pydantic.is_model(hints.of_field(cls, field["name"]))]
        for field in dataclasses.fields(cls):
            hint = hints.of_field(cls, field.name, extras=True)
            if get_origin(hint) is Annotated and Constraints().of(hint, ""):
                self._constraints.slips.append(f"{cls.__name__}.{field.name}: limits in Annotated are checked for "
                                               "commands and new events, not for the state; use require in commands")
        self.grows = not _has_fixed_size(cls)
        members = members_of(cls)
        self.restore = unrolled.decoder(members, [one.name for one in members], self.state.decode,
                                        lambda fields: cls(**fields))
        self.shown_state = Schema(strict=False).codec(cls, cls.__name__)
        meaning = f"python {cls._troupe_snapshots} {schema.layouts} {self.state.write(cls())}"
        self.snapshot_version = (zlib.crc32(meaning.encode()) or 1) if cls._troupe_snapshots else 0

    def _add_handler(self, attribute: str, kind: int, function: Any) -> None:
        from ._aggregate import Reply
        where = function.__qualname__
        name = "".join(part[:1].upper() + part[1:] for part in attribute.split("_"))
        if checked_name(name, r"[A-Za-z0-9]{1,64}", where).encode() in self.handlers[kind]:
            raise TypeError(f"{where}: another method also has the command or query name {name}")
        if inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"{where} cannot be async: it decides from the state and its arguments alone")
        parameters = list(hints.signature(function).parameters.values())[1:]
        if any(one.kind not in (one.POSITIONAL_OR_KEYWORD, one.KEYWORD_ONLY) for one in parameters):
            raise TypeError(f"{where}: every parameter must be one that can be passed by name")
        arguments, decode, keys = self._arguments(name, where, [
            Member(one.name, hints.of_function(function, one.name, self.cls), one.default is not one.empty,
                   dataclasses.MISSING if one.default is one.empty else one.default)
            for one in parameters])
        returned = hints.of_function(function, "return", self.cls)
        reply = self._output(returned, where) if kind == wire.QUERY else None
        choices = hints.choices(returned)
        for one in choices if kind == wire.COMMAND else []:
            if get_origin(one) is Reply:
                reply, one = self._output(get_args(one)[0], where), get_args(one)[1]
            self._add_events(one, where)
        check = self._constraints.of_members({one.name: hints.of_function(function, one.name, self.cls, extras=True)
                                              for one in parameters}, name, dict.get, {})
        handler = Handler(name, function, inspect.Signature(parameters), arguments, decode, keys, reply,
                          reply.write if reply else dumps, check, is_query=kind == wire.QUERY,
                          may_return_none=any(one in (hints.NONE, Any, object) for one in choices),
                          needs_reply=all(get_origin(one) is Reply and hints.NONE not in hints.choices(get_args(one)[0])
                                          for one in choices if one is not hints.NONE) and reply is not None)
        self.handlers[kind][name.encode()] = self.by_function[function] = handler

    def _arguments(self, name: str, where: str, members: list[Member]) -> tuple[Codec, Read, list[str]]:
        """A payload's codec, decoder and keys. As in FastAPI, a sole parameter that is a model is the payload."""
        cls, *others = hints.choices(members[0].hint) if len(members) == 1 and not members[0].optional else [None]
        if not others and pydantic.is_model(cls) and hints.is_record(cls) and cls not in REGISTERED:
            declared, codec = self._declared.codec(cls, where), self._input.codec(cls, where)
            parameter, validate = members[0].name, pydantic.validator(cls)
            codec, members = _whole_payload(parameter, codec), members_of(cls)
            decode = unrolled.decoder(members, [field.input_key for field in pydantic.fields_of(cls)], codec.decode,
                                      lambda fields: {parameter: validate(fields)})
        else:
            declared, codec = self._declared.record(name, members), self._input.record(name, members)
            decode = unrolled.decoder(members, [member.name for member in members], codec.decode)
        return declared._replace(read=codec.read, write=codec.write), decode, [member.key for member in members]

    def _output(self, hint: Any, where: str) -> Codec:
        declared, codec = self._declared.codec(hint, where), self._tolerant.codec(hint, where)
        return declared._replace(read=codec.read, write=codec.write)

    def _add_events(self, hint: Any, where: str) -> None:
        for cls in _event_classes(hint, where):
            if cls not in self.by_class:
                kind = self.by_class[cls] = EventType(cls, self._output(cls, where), self._constraints.of(cls, where))
                if self.events.setdefault(kind.name.encode(), kind) is not kind:
                    raise TypeError(f"{where}: two event classes have the same name {kind.name}")

    def check_has_code(self) -> None:
        """Raises for a generated class, which no worker or test kit can run."""

    def event_type(self, event: object) -> EventType:
        if isinstance(event, Exception):
            raise TypeError(f"{event!r:.200} was returned: raise it")
        if isinstance(event, type):
            raise TypeError(f"the class {event.__name__} was given as an event: write {event.__name__}(...)")
        if isinstance(event, (list, tuple, Iterator)):
            raise TypeError(f"a {type(event).__name__} was given as one event: spread it, as in Reply(value, *events)")
        if type(event) not in self.by_class and not hints.is_record(type(event)):
            raise TypeError(f"expected an event of {self.cls.__name__}, found {event!r:.80}; a value for the caller "
                            "is returned as Reply(value, *events)")
        if type(event) not in self.by_class:
            raise TypeError(f"{type(event).__name__} is not an event of {self.cls.__name__}: "
                            "name it in the return hint of a command, or in the hint of evolve")
        return self.by_class[type(event)]

    def read_event(self, name: bytes, version: int, payload: bytes) -> Any:
        if name not in self.events:
            raise Unreadable(f"this program does not know the event {name.decode()} of {self.name}")
        return self.events[name].decode(version or 1, payload)

    def save(self, state: object) -> bytes:
        if not self.fields.issuperset(state.__dict__):
            raise _undeclared(state, min(vars(state).keys() - self.fields))
        for owner, attributes in Watch(vars(state).values()).objects if self.review.undeclared else ():
            for name in attributes.keys() & self.review.undeclared:
                raise _undeclared(owner, name)
        return self.state.write(state).encode()

    def describe_events(self) -> dict[str, Any]:
        """The part of a Type of work.proto that says how events are read."""
        return {
            "name": self.name,
            "events": [{"name": one.name, "version": one.version, "oldest": one.oldest, "message": _shape(one.codec)}
                       for one in self.events.values()],
            "messages": self._declared.messages(stored=self._tolerant.classes()),
            "enums": [{"name": name, "values": values} for name, values in self._declared.enums.items()],
        }

    def describe(self) -> dict[str, Any]:
        """A Type of work.proto."""
        path = getattr(sys.modules.get(self.cls.__module__), "__file__", None) or ""
        commands, queries = ([{"name": one.name, "message": _shape(one.arguments), "reply": _shape(one.reply)}
                              for one in handlers.values()] for handlers in self.handlers)
        declared, evolve = self.describe_events(), inspect.getattr_static(self.cls, "evolve")
        applying = digest(self.cls, evolve, *[(one.cls, one.upcast) for _, one in sorted(self.events.items())])
        for event, one in zip(declared["events"], self.events.values()):
            event["evolve_code"] = _short(applying)
            event["upcast_code"] = _short(digest(*one.upcast.values())) if one.upcast else 0
        personal = [mark for one in self.events.values() for mark in one.personal] + self.cls._troupe_marks
        if personal:  # Older nodes reject the field.
            declared["personal"] = personal
        if never_alone := [one.name for one in self.handlers[wire.COMMAND].values() if not one.alone]:  # Likewise.
            declared["never_alone"] = never_alone
        return {
            **declared, "snapshot_version": self.snapshot_version, "commands": commands, "queries": queries,
            "code": digest(self.cls, *self.classes, evolve, *self.by_function,
                           *[(one.name, one.exists) for one in self.by_function.values() if one.exists is not None],
                           *never_alone, *getattr(self.cls, "_troupe_code", ()),
                           *[(one.upcast, one.tags) for one in self.events.values()]).hex()[:16],
            "label": os.environ.get("TROUPE_RELEASE", "").strip().encode(errors="replace")[:64].decode(errors="ignore"),
            # It tells a class that was renamed, so it is left out where the name is not that of the class.
            "source": "" if self.cls._troupe_named else os.path.basename(path),
        }


MODELS: dict[type, Model] = {}


def model_of(cls: type) -> Model:
    """Returns an aggregate's model. It is built at the first use, when the names in its hints are defined."""
    if not isinstance(cls, type) or not hasattr(cls, "_troupe_name"):
        raise TypeError(f"expected a subclass of Aggregate, found {cls!r:.200}"
                        + "; leave out the parentheses" * hasattr(cls, "_troupe_name"))
    if cls not in MODELS:
        MODELS.setdefault(cls, Model(cls))
    return MODELS[cls]
