"""What a run can ask of the node: commands, sleeps, waits and patches. Steps are in _steps.py."""
import functools
import math
import re
from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any

from . import _run_wire as runs
from . import _wire as wire
from ._aggregate import Command, Id, checked_id
from ._client import _checked, _sent, _type_first, reply_to, sent_together
from ._errors import BadRequest, NotFound, Refused
from ._feed import Interest, Source, name_of, read_page
from ._model import model_of
from ._results import Position, Sent
from ._timers import milliseconds, unix_ms
from ._together import TOGETHER, Transaction
from ._wire import varint

type Duration = float | timedelta
"""Seconds, or a timedelta."""
_PAYLOAD_MAX = 256 << 10
_ID_CUT = 1024  # A longer id is still invalid when it is cut.


class Failure(Exception):
    """The base class of the outcomes, other than refusals, that a process manager may catch."""


class RunCancelled(Failure):
    """The run was cancelled. It is raised at the run's pending steps, sleeps and waits, and by its handle's `result`.

    Catch it to compensate: later operations work as usual.
    """


class WaitTimeout(Failure, TimeoutError):
    """No event arrived before the timeout of `run.wait_for`."""


class EntityDeleted(Failure, NotFound):
    """The entity of `run.wait_for` has been deleted."""


def duration_ms(what: str, span: Duration) -> int:
    """Rounds up to at least 1, since 0 means "none" on the wire. A deadline that has passed gives a negative span."""
    if isinstance(span, timedelta):
        return max(1, milliseconds(what, max(span, timedelta())))
    if isinstance(span, bool) or not isinstance(span, (int, float)):
        raise TypeError(f"{what}: expected seconds or a timedelta, found {span!r:.80}")
    return max(1, milliseconds(what, seconds=0 if -math.inf < span < 0 else span))


def checked_label(what: str, name: str) -> str:
    if not isinstance(name, str) or not name.isprintable() or not 0 < len(name.encode()) <= 128:
        raise TypeError(f"{what}: expected a name of 1 to 128 bytes, found {name!r:.80}")
    return name


@functools.lru_cache(1024)
def _command_fields(type: str, name: str) -> bytes:
    return wire.text(5, type) + wire.text(7, name)


class Request:
    """The content of an operation."""

    kind: int
    flags = 0

    def fields(self) -> bytes:
        """Returns the fields of ToNode that describe the operation, apart from the flags."""
        raise NotImplementedError

    def decode(self, outcome: runs.Message) -> Any:
        """Returns the operation's value, or raises a `Refused` or a `Failure`. Any other exception is a defect."""
        raise NotImplementedError


class CommandRequest(Request):
    """One command. With `transaction`, the commands of `send.together`, of which `command` is the first."""

    kind = runs.COMMAND

    def __init__(self, id: Id, command: Command[Any], metadata: bytes | None,
                 transaction: Transaction | None = None) -> None:
        self.id, self.command, self.metadata, self.transaction = checked_id(id), command, metadata, transaction
        if not isinstance(command, Command):
            raise TypeError(f"expected a command such as Order.pay(500), found {command!r:.80}")
        self.name, self.payload, self.flags = command.name, command.payload, runs.JSON
        if transaction and len(transaction.parts) > 1:
            self.name, self.payload, self.flags = TOGETHER, transaction.payload, 0
        self.is_json = bool(self.flags)
        if metadata is not None:
            self.flags |= runs.OWN_METADATA
        if len(self.payload) > _PAYLOAD_MAX:
            raise ValueError(f"{self} is malformed: it has {len(self.payload)} bytes; the limit is {_PAYLOAD_MAX}")

    def __str__(self) -> str:
        return str(self.transaction or f"{self.name} to {self.command.type}/{self.id:.200}")

    def fields(self) -> bytes:
        id = self.id.encode()[:_ID_CUT]
        fields = b"%b\x32%b%b\x42%b%b" % (_command_fields(self.command.type, self.name), varint(len(id)), id,
                                          varint(len(self.payload)), self.payload)
        return fields + wire.blob(15, self.metadata) if self.metadata else fields

    def decode(self, outcome: runs.Message) -> Any:
        if outcome.outcome == runs.OK and not self.transaction:
            return Sent(reply_to(self.command, outcome.payload), outcome.seq, outcome.events,
                        Position(outcome.shard, outcome.offset), outcome.key, False)
        code = 0 if outcome.outcome == runs.OK else outcome.code or Refused.code
        return self.read(wire.Answer(0, code, outcome.shard, outcome.offset, outcome.seq, outcome.payload,
                                     outcome.error, 0, outcome.events), outcome.key)

    def read(self, answer: wire.Answer, command_id: bytes) -> Any:
        """Returns what `send` returns. An id that no entity can have counts as a refusal."""
        try:
            if self.transaction and self.name == TOGETHER:
                return sent_together(self.transaction, answer, command_id)
            sent = _sent(self.command, _checked(answer, self.command, command_id), command_id)
            return [sent] if self.transaction else sent
        except Refused as refusal:
            raise self.transaction.blame(refusal, 0) if self.transaction and self.name != TOGETHER else refusal
        except BadRequest as error:
            if not (found := re.fullmatch(r"(?:part (\d): )?(field id: needs 1 to .*)", str(error), re.S)):
                raise
            impossible = Refused(found[2])
            raise self.transaction.blame(impossible, int(found[1] or 0)) if self.transaction else impossible from None


class SleepRequest(Request):
    """A sleep. Those of asyncio have no name, and are `shielded` from a cancellation if they only bound a wait."""

    kind = runs.SLEEP

    def __init__(self, name: str, length: Duration | datetime, shielded: bool = False) -> None:
        self.name = name
        self.until_ms = self.duration_ms = 0
        if isinstance(length, datetime):
            self.until_ms = max(1, unix_ms(str(self), length))
        else:
            self.duration_ms = duration_ms(str(self), length)
        self.flags = runs.SHIELDED if shielded else 0

    def __str__(self) -> str:
        return f"sleep {self.name!r}" if self.name else "a sleep"

    def fields(self) -> bytes:
        return wire.text(7, self.name) + wire.number(10, self.duration_ms) + wire.number(17, self.until_ms)

    def decode(self, outcome: runs.Message) -> None:
        return None


def _event_names(source: Source, events: Sequence[type | str]) -> list[str]:
    model = None if isinstance(source, str) else model_of(source)
    if not events:
        raise TypeError("wait_for: name the events to wait for, as in wait_for(Order, event.id, Approved, Rejected)")
    names: set[str] = set()
    for event in events:
        if model:
            found = [one.name for one in model.events.values() if event == one.name or event in one.cls.__mro__]
        else:
            found = [event] if isinstance(event, str) and re.fullmatch(r"[^,\s]+", event) else []
        if not found:
            raise TypeError(f"wait_for: {event!r:.80} is not an event of {name_of(source)}; give "
                            + ("the event's class" if model else "its name, since the type is given by name"))
        names.update(found)
    return sorted(names)


class WaitRequest(Request):
    kind = runs.WAIT

    def __init__(self, source: Source, id: Id, events: Sequence[type | str], timeout: Duration | None,
                 after: int | None) -> None:
        _type_first(source, id)
        if after is not None and (type(after) is not int or after < 0):
            raise ValueError(f"wait_for: after: expected a sequence number of 0 or more, found {after!r:.80}")
        self.source, self.type, self.id, self.after = source, name_of(source), checked_id(id), after
        self.names = _event_names(source, events)
        self.subject = self.type, self.id, self.names
        self.timeout_ms = 0 if timeout is None else duration_ms("wait_for: timeout", timeout)
        self.flags = 0 if after is None else runs.AFTER_GIVEN

    def __str__(self) -> str:
        return f"the wait for {' or '.join(self.names)} of {self.type}/{self.id:.200}"

    def fields(self) -> bytes:
        return (wire.text(5, self.type) + wire.blob(6, self.id.encode()[:_ID_CUT]) + wire.text(7, ",".join(self.names))
                + wire.number(10, self.timeout_ms) + wire.number(18, self.after or 0))

    def decode(self, outcome: runs.Message) -> Any:
        if outcome.outcome == runs.TIMEOUT:
            raise WaitTimeout(f"{self} has timed out")
        if outcome.outcome == runs.DELETED:
            raise EntityDeleted(f"{self} has ended: the entity is deleted")
        if outcome.outcome == runs.REFUSED:
            raise Refused(outcome.why)
        return Interest([self.source]).decode(read_page(outcome.payload).events[0])


class PatchRequest(Request):
    kind = runs.PATCH

    def __init__(self, name: str) -> None:
        self.name = checked_label("patched", name)

    def __str__(self) -> str:
        return f"patch {self.name!r}"

    def fields(self) -> bytes:
        return wire.text(7, self.name)
