"""Defines `Timer`, which a command returns to schedule a later command to its own entity (docs/timers.md)."""
import math
import re
from datetime import datetime, timedelta
from typing import Any, final

from . import _wire as wire
from ._aggregate import EPOCH, Command
from ._errors import Invalid
from ._model import Handler, Model
from ._scalars import loads

_MILLISECOND = timedelta(milliseconds=1)
_LONGEST = timedelta(days=365_000)
_PAYLOAD_MAX = 64 << 10
_NAME = re.compile(r"(?!\$)[^\s\x00-\x1f\x7f-\x9f\ud800-\udfff]+")


def milliseconds(what: str, span: timedelta | None = None, **units: float | None) -> int:
    """The sum of a span and of keywords of `timedelta`, rounded up."""
    if not isinstance(span, (timedelta, type(None))):
        raise TypeError(f"{what}: expected a timedelta, found {span!r:.80}")
    total = span or timedelta()
    for unit, count in units.items():
        if count is None:
            continue
        if isinstance(count, bool) or not isinstance(count, (int, float)):
            raise TypeError(f"{what}: {unit}: expected a number, found {count!r:.80}")
        if not 0 <= count < math.inf:
            raise ValueError(f"{what}: {unit}: expected a finite number of at least 0, found {count}")
        if count > _LONGEST / timedelta(**{unit: 1}):
            raise ValueError(f"{what}: expected {_LONGEST.days} days at most, found {count} {unit}")
        total += timedelta(**{unit: count})
    if (span or total) < timedelta() or total > _LONGEST:
        raise ValueError(f"{what}: expected 0 to {_LONGEST.days} days, found {(span or total).total_seconds()} seconds")
    return -(-total // _MILLISECOND)


def unix_ms(what: str, time: datetime) -> int:
    """Returns the time in Unix milliseconds, rounded up so that nothing fires early."""
    if not isinstance(time, datetime):
        raise TypeError(f"{what}: expected a datetime, found {time!r:.80}")
    if time.utcoffset() is None:
        raise ValueError(f"{what}: expected a datetime with a zone, such as self.context.time, found {time}")
    return -((EPOCH - time) // _MILLISECOND)


def handler_in(model: Model, command: Command[Any], what: str) -> Handler:
    """Finds the handler of a timer's or effect's command, which may come from a base class with another name."""
    if all(vars(base).get("_troupe_name") != command.type for base in model.cls.__mro__):
        raise TypeError(f"{what}: expected a command of {model.name}, found {command!r:.80}")
    commands = model.handlers[wire.COMMAND]
    if command.name.encode() not in commands:
        known = ", ".join(one.name for one in commands.values()) or "none"
        raise TypeError(f"{what}: {model.name} has no command {command.name}; there are {known}")
    handler = commands[command.name.encode()]
    if not handler.alone:
        raise TypeError(f"{what}: {command.name} is declared with alone=False, but the node would send it alone")
    return handler


def meaning(command: Command[Any]) -> tuple[str, object]:
    """Returns a command's name and arguments with defaults filled in, for comparing commands."""
    if not command._handler:
        return command.name, loads(command.payload)
    bound = command._handler.signature.bind(**command._handler.arguments.decode(command.payload))
    bound.apply_defaults()
    return command.name, bound.arguments


def _checked_name(name: str) -> str:
    if not isinstance(name, str) or not _NAME.fullmatch(name) or len(name.encode()) > 64:
        raise ValueError("the name of a timer must have 1 to 64 bytes, without whitespace, control characters or a "
                         f"leading $; found {name!r:.100}; encode other text, for example with urllib.parse.quote")
    return name


@final
class Timer:
    """Schedules a command to the same entity: `Timer("remind", Order.remind(), days=3)`.

    Return it from a command, alone or among the events. The entity receives `command` once, and never early. Give
    either a time (`at`) or a delay from the current command (the sum of `after`, `days`, `hours`, `minutes` and
    `seconds`). The timer replaces any timer of the entity that has the same name.
    """

    __slots__ = ("name", "command", "at", "after")

    def __init__(self, name: str, command: Command[Any], *, at: datetime | None = None, after: timedelta | None = None,
                 days: float | None = None, hours: float | None = None, minutes: float | None = None,
                 seconds: float | None = None) -> None:
        self.name = _checked_name(name)
        what = f"timer {name}"
        if not isinstance(command, Command):
            raise TypeError(f"{what}: expected a command, called on its class as in Order.remind(), "
                            f"found {command!r:.80}")
        if len(command.payload) > _PAYLOAD_MAX:
            raise ValueError(f"{what}: its command has {len(command.payload)} bytes, and the limit is {_PAYLOAD_MAX}")
        if (at is None) == all(one is None for one in (after, days, hours, minutes, seconds)):
            raise TypeError(f"{what}: expected either a time (at) or a duration (after, days, hours, minutes, seconds)")
        self.command: Command[Any] | None = command
        """The command to send, or None if this object comes from `Timer.clear`."""
        self.at: datetime | None = None
        self.after: timedelta | None = None
        if at is None:
            self.after = _MILLISECOND * milliseconds(what, after, days=days, hours=hours, minutes=minutes,
                                                     seconds=seconds)
        else:
            # On the wire 0 is no time at all, and any time in the past is as good as another.
            due = max(1, unix_ms(what, at))
            if due > unix_ms(what, EPOCH.replace(year=9999)):
                raise ValueError(f"{what}: expected a time before the year 9999, found {at}")
            self.at = EPOCH + _MILLISECOND * due

    @staticmethod
    def clear(name: str) -> Timer:
        """Returns an object that a command returns to cancel the timer called `name`. The timer need not be set."""
        timer = Timer.__new__(Timer)
        timer.name, timer.command, timer.at, timer.after = _checked_name(name), None, None, None
        return timer

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Timer) and self._fields() == other._fields()

    def __hash__(self) -> int:
        return hash(self.name)

    def __repr__(self) -> str:
        if not self.command:
            return f"Timer.clear({self.name!r})"
        return f"Timer({self.name!r}, {self.command!r}, {f'at={self.at}' if self.at else f'after={self.after}'})"

    def _fields(self) -> tuple[object, ...]:
        return self.name, self.command and meaning(self.command), self.at, self.after

    def _packed(self, model: Model) -> bytes:
        """Returns the timer as a field of an Outcome of work.proto."""
        packed, what = wire.text(1, self.name), f"timer {self.name}"
        if self.command:
            handler = handler_in(model, self.command, what)
            try:
                if handler is not self.command._handler:
                    handler.arguments.decode(self.command.payload)
            except Invalid as error:
                raise TypeError(f"{what}: {handler.name}: {error}") from None
            packed += (wire.number(2, unix_ms(what, self.at) if self.at else 0)
                       + wire.number(3, milliseconds(what, self.after))
                       + wire.text(4, handler.name) + wire.blob(5, self.command.payload))
        return wire.blob(5, packed)
