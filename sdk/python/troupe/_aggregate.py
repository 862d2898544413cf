"""The API for defining an aggregate: the `Aggregate` base class, its decorators, and its message types."""
import copy
import dataclasses
import functools
import re
from collections.abc import Callable, Hashable, Iterable, Mapping
from datetime import datetime, timedelta, timezone
from inspect import Signature
from random import Random
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, ClassVar, Concatenate, Generic, Protocol, TypeVar, overload
from uuid import UUID

from . import _hints as hints
from . import _metadata
from . import _wire as wire
from ._codec import Copying
from ._errors import Refused
from ._guard import is_mutable
from ._model import EventOptions, Handler, model_of
from ._personal import Mark, Personal, check_versions, marks_of_metadata
from ._scalars import dumps_typed

# A variance that is inferred from mutable attributes would be invariant.
R = TypeVar("R", covariant=True)
E = TypeVar("E", covariant=True)
type Id = str | UUID | int
EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
_parse_time = wire.parser([0] * 5)
parse_ask = wire.parser([0, b"", b"", b"", wire.FIXED64, b""])


def epoch_ms(time: datetime) -> int:
    """Returns the time in Unix milliseconds, rounded down."""
    return (time - EPOCH) // timedelta(milliseconds=1)


class Context:
    """The entity's id, sequence number, time and random numbers. Use it instead of the system clock and `random`."""

    __slots__ = ("id", "seq", "_time", "_ask", "_random", "_size", "_grown")

    def __init__(self, id: str, seq: int = 0) -> None:
        self.id = id
        """The entity's id, always as text."""
        self.seq = seq
        """The sequence number of the entity's newest event. In `evolve`, that of the event being applied."""
        self._time: int | bytes = 0  # or the end of an Event of work.proto, which few aggregates need decoded
        self._ask: bytes | None = None  # the current Ask of work.proto, likewise
        self._random: Random | None = None
        self._size = self._grown = 0

    @property
    def time_ms(self) -> int:
        """The value of `time` in Unix milliseconds."""
        if isinstance(self._time, bytes):
            self._time = int(_parse_time(self._time)[4])
        return self._time

    @time_ms.setter
    def time_ms(self, time_ms: int) -> None:
        self._time = time_ms

    @property
    def time(self) -> datetime:
        """The UTC time at which the node received the command. In `evolve`, the time of the event."""
        return EPOCH + timedelta(milliseconds=self.time_ms)

    @property
    def command_id(self) -> bytes:
        """The id of the current command. Raises `RuntimeError` outside a command."""
        return self._of_command(3)

    @property
    def metadata(self) -> Mapping[str, str]:
        """The metadata that the current command was sent with. Raises `RuntimeError` outside a command."""
        if self._ask is None or (ask := parse_ask(self._ask))[0] != wire.COMMAND:
            raise RuntimeError("only a command has metadata: put what evolve needs into the event, and what a query "
                               "needs into its parameters")
        return MappingProxyType(_metadata.decode(ask[5]))

    @property
    def random(self) -> Random:
        """A random generator that yields the same numbers on every run of this command.

        Do not use it for secrets. Raises `RuntimeError` outside a command.
        """
        if self._random is None:
            self._random = Random(self._of_command(4))
        return self._random

    def uuid(self) -> UUID:
        """Returns a new UUID drawn from `random`, so every run of this command gets the same UUIDs."""
        return UUID(int=self.random.getrandbits(128), version=4)

    def _of_command(self, index: int) -> bytes:
        if self._ask is None:
            raise RuntimeError("only a command has command_id, random and uuid: put what evolve needs into the event")
        return bytes(parse_ask(self._ask)[index])


def _unshared(default: Any, own: bool) -> Any:
    """The field that gives each entity a copy of a mutable default; None if the default will do as it is."""
    if not isinstance(default, dataclasses.Field):
        if not is_mutable(default) and isinstance(default, Hashable):
            return None
        default = dataclasses.field(default=default)
    elif not own:
        default = copy.copy(default)
    factory: Any = default.default_factory
    if is_mutable(default.default) or not isinstance(default.default, Hashable):
        default.default_factory = functools.partial(copy.deepcopy, default.default)
        default.default = dataclasses.MISSING
    elif callable(factory) and not isinstance(factory, type) and getattr(factory, "func", None) is not copy.deepcopy:
        default.default_factory = Copying(factory)  # It may return the same object each time.
    return default


class Aggregate:
    """The base class for the business rules of one entity type.

    The annotated fields of a subclass are the entity's state, and each needs a default. Methods marked `@command`
    validate a request and return events, `evolve` applies events to the state, and `@query` methods read the state.

    In `class Cart(Aggregate, name="cart", snapshot_version=2)`, `name` is the type's name (default: the class name in
    snake case). Existing snapshots are ignored when the code of `evolve` changes. Increase `snapshot_version` if only a
    library or a file that `evolve` uses has changed. Set it to 0 to disable snapshots.
    `personal_metadata={"ip": Personal("user")}` marks keys of the events' metadata for `troupe erase`.
    """

    __slots__ = ("context",)
    context: Context
    """The entity's id and sequence number, the time, and random numbers."""
    _troupe_name: ClassVar[str]
    _troupe_named: ClassVar[bool]
    _troupe_snapshots: ClassVar[int] = 1
    _troupe_marks: ClassVar[list[Mark]] = []  # the personal data markers that belong to no event class

    def __init_subclass__(cls, name: str = "", snapshot_version: int | None = None,
                          personal_metadata: Mapping[str, Personal] | None = None) -> None:
        super().__init_subclass__()
        if "_troupe_name" in vars(cls):
            raise TypeError(f"{cls.__name__}: an aggregate cannot have slots")
        cls._troupe_name = name or re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", cls.__name__).lower()
        cls._troupe_named = bool(name)
        if snapshot_version is not None:
            cls._troupe_snapshots = snapshot_version
        if personal_metadata is not None:
            cls._troupe_marks = marks_of_metadata(personal_metadata)
        for key, hint in hints.written(cls).items():
            if "ClassVar" not in str(hint) and (field := _unshared(getattr(cls, key, None), key in vars(cls))):
                setattr(cls, key, field)
        fields = {key: value for key, value in vars(cls).items() if isinstance(value, dataclasses.Field)}
        dataclasses.dataclass(cls)
        for key, field in fields.items():  # A @dataclass of the author's own has to find them again.
            setattr(cls, key, field)

    if TYPE_CHECKING:  # With a positional parameter, an override may give it any name.
        def evolve(self, event: Any, /) -> None:
            """Applies one event, new or replayed, to the state. No other method may change the state.

            If stored events have a class that no command returns any more, declare it in the type hint of `event`.
            """
    else:
        def evolve(self, event: Any) -> None:
            """Applies one event, new or replayed, to the state."""


class Reply(Generic[R, E]):
    """Returns a value to a command's caller along with the events.

    Write `return Reply(value, *events)`, and give the command the return hint `Reply[Value, Event]`.
    """

    __slots__ = ("value", "events")

    def __init__(self, value: R, *events: E) -> None:
        self.value = value
        self.events = events


@dataclasses.dataclass(repr=False)
class _Message:
    type: str
    name: str
    payload: bytes
    _handler: Handler | None = dataclasses.field(default=None, compare=False)

    def __repr__(self) -> str:
        return f"{self.type}.{self.name}{self.payload.decode()}"


class Command[T](_Message):
    """A command that is ready to be sent. Call a `@command` method on its class to get one: `Order.pay(500)`."""

    @staticmethod
    def json(type: str, name: str, fields: Mapping[str, Any] | None = None) -> Command[Any]:
        """Builds a command by type and name, for an aggregate that is written in another language."""
        return Command(type, name, dumps_typed(dict(fields or {})).encode())


class Query[T](_Message):
    """A query that is ready to be sent. Call a `@query` method on its class to get one: `Account.balance()`."""

    @staticmethod
    def json(type: str, name: str, fields: Mapping[str, Any] | None = None) -> Query[Any]:
        """Builds a query by type and name, for an aggregate that is written in another language."""
        return Query(type, name, dumps_typed(dict(fields or {})).encode())


def checked_id(id: Id, what: str = "the entity's id") -> str:
    """Returns the text that stands for an id: a UUID in lower case with hyphens, an int in decimal."""
    if isinstance(id, str):
        return id
    if isinstance(id, UUID):
        return UUID.__str__(id)
    if isinstance(id, int) and not isinstance(id, bool):
        return int.__repr__(id)
    raise TypeError(f"expected {what} as a str, UUID or int, found {id!r:.80}")


class _Marked:
    """On an instance it is the method; on the class it makes the message."""

    troupe_handler = True

    def __init__(self, kind: int, function: Any, exists: bool | None = None, alone: bool = True) -> None:
        self.troupe_kind = kind
        self.exists = exists
        self.alone = alone
        self.function = function
        self._makers: dict[type, Callable[..., _Message]] = {}  # by owner

    def __get__(self, instance: object, owner: type) -> Any:
        if instance is not None:
            return self.function.__get__(instance, owner)
        return self._makers.get(owner) or self._makers.setdefault(owner, self._maker(owner))

    def _maker(self, owner: type) -> Callable[..., _Message]:
        @functools.wraps(self.function)
        def message(*args: Any, **kwargs: Any) -> _Message:
            return self._message(owner, Signature.bind, args, kwargs)

        # The outcome command of an effect may omit arguments, because the node fills them in.
        setattr(message, "troupe_incomplete",
                lambda *args, **kwargs: self._message(owner, Signature.bind_partial, args, kwargs))
        return message

    def _message(self, owner: type, bind: Any, args: Any, kwargs: Any) -> _Message:
        model = model_of(owner)
        handler = model.by_function[self.function]
        if not kwargs and len(args) == len(handler.positional) == len(handler.signature.parameters):
            arguments = dict(zip(handler.positional, args))  # Signature.bind is slow.
        else:
            arguments = bind(handler.signature, *args, **kwargs).arguments
        payload = handler.arguments.write(arguments).encode()
        return (Query if self.troupe_kind else Command)(model.name, handler.name, payload, handler)


if TYPE_CHECKING:
    class Method[**P, Message, Result](Protocol):
        @overload
        def __get__(self, instance: None, owner: Any) -> Callable[P, Message]:
            ...

        @overload
        def __get__(self, instance: Aggregate, owner: Any) -> Callable[P, Result]:
            ...

    class CommandDecorator(Protocol):
        @overload
        def __call__[A: Aggregate, **P, T, V](
                self, method: Callable[Concatenate[A, P], Reply[T, V]]) -> Method[P, Command[T], Reply[T, V]]:
            ...

        @overload
        def __call__[A: Aggregate, **P, T](
                self, method: Callable[Concatenate[A, P], T]) -> Method[P, Command[object], T]:
            ...


@overload
def command[A: Aggregate, **P, T, V](
        method: Callable[Concatenate[A, P], Reply[T, V]]) -> Method[P, Command[T], Reply[T, V]]:
    ...


@overload
def command[A: Aggregate, **P, T](method: Callable[Concatenate[A, P], T]) -> Method[P, Command[object], T]:
    ...


@overload
def command(*, must_exist: bool = False, must_be_new: bool = False, alone: bool = True) -> CommandDecorator:
    ...


def command(method: Any = None, *, must_exist: bool = False, must_be_new: bool = False, alone: bool = True) -> Any:
    """Marks a method as a command. `add_line` is named `AddLine` on the wire, and its parameters are the fields.

    The method must not change the state. It returns an event, several events (in a list, or by `yield`), None or a
    `Reply`, or it raises `Refused`. Events are data classes, and must be declared in the return hint. Return a
    `Timer`, an `Effect` or `Delete()` in the same way as an event.

    With `must_exist`, an entity without events refuses the command with `EntityNotFound`. With `must_be_new`, an entity
    that has events refuses it with `EntityExists`.

    With `alone=False`, the command is accepted only as a part of `together`. Sent alone, it fails with `BadRequest`.
    """
    if type(alone) is not bool:
        raise TypeError(f"@command: alone: expected True or False, found {alone!r:.80}")
    if type(must_exist) is not bool or type(must_be_new) is not bool or must_exist and must_be_new:
        raise TypeError("@command: expected either must_exist=True or must_be_new=True")
    if isinstance(method, (str, bool)):
        raise TypeError(f"@command: expected must_exist=True or must_be_new=True, found {method!r:.80}")
    exists = must_exist if must_exist or must_be_new else None
    if method is None:
        return functools.partial(_Marked, wire.COMMAND, exists=exists, alone=alone)
    return _Marked(wire.COMMAND, method, exists, alone)


def query[A: Aggregate, **P, T](method: Callable[Concatenate[A, P], T]) -> Method[P, Query[T], T]:
    """Marks a method as a query. The method returns the reply or raises `Refused`, and must not change the state."""
    return _Marked(wire.QUERY, method)


def event[T](name: str = "", *, version: int = 1, tags: Iterable[str] | Callable[[Any], Iterable[str]] = (),
             upcast: Mapping[int, Callable[[dict[str, Any]], dict[str, Any]]] | None = None,
             personal: Mapping[int, Mapping[str, Personal]] | None = None) -> Callable[[T], T]:
    """Sets the stored name, version, upcasters and tags of an event's data class.

    `name` is the name under which the event is stored (default: the class name). `upcast[n]` is a function that
    converts the event's JSON from version n to version n + 1. `tags` is a list of tags that feeds can filter by, or a
    function that returns the tags for an event. `personal[n]` has the `Personal` fields of the older version n, by
    their names in its JSON.
    """
    if not isinstance(name, str):
        raise TypeError("@event needs options, as in @event(version=2, upcast={1: ...}); an event that has none needs "
                        "only @dataclass")
    if type(version) is not int or not all(map(callable, dict(upcast or {}).values())):
        raise TypeError("@event: expected a whole number as version, and {old version: function} as upcast")
    steps = dict(upcast or {})
    if version <= len(steps) or sorted(steps) != list(range(version - len(steps), version)):
        raise ValueError(f"@event: versions start at 1, and upcast must have a step for each version up to {version} "
                         f"without a gap: found {list(steps)}")
    check_versions(personal or {})

    def mark(cls: T) -> T:
        setattr(cls, "_troupe_event", EventOptions(name, version, tags, steps, dict(personal or {})))
        return cls
    return mark


def require(condition: object, reason: str | Refused | type[Refused]) -> None:
    """Refuses the current command or query if `condition` is false. `reason` is a text, or the `Refused` to raise."""
    if not condition:
        raise reason if isinstance(reason, (Refused, type)) else Refused(reason)
