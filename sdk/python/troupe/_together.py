"""Validates the parts of a `together` call, and encodes them as the built-in command "$Together" (proto/together.h)."""
from collections.abc import Awaitable, Sequence
from typing import Any, NamedTuple

from . import _wire as wire
from ._aggregate import Command, Id, checked_id
from ._errors import BadRequest, Conflict, Error, Internal, NotFound, Quarantined, Refused
from ._results import Sent

type Part = tuple[Id, Command[Any]] | tuple[Id, Command[Any], int | None]
"""One command of `together`: (id, command), or (id, command, expected sequence number)."""
TOGETHER = "$Together"
_PARTS_MAX = 8
_ID_CUT = 1024  # A longer id is still invalid when it is cut, and the node then says so instead of "too large".


class CheckedPart(NamedTuple):
    id: str
    command: Command[Any]
    expected: int | None

    @property
    def entity(self) -> str:
        return f"{self.command.type}/{self.id}"

    @property
    def order(self) -> tuple[bytes, bytes]:
        """The key by which a node sorts the parts. It decides them in that order."""
        return self.command.type.encode(), self.id.encode()[:_ID_CUT]


def _checked_part(index: int, part: Any) -> CheckedPart:
    where = f"together: part {index}"
    if isinstance(part, (list, tuple)) and part and isinstance(part[0], (list, tuple)):
        raise TypeError(f"{where}: expected each part as an argument, found several in one: write together(*parts)")
    if not isinstance(part, (list, tuple)) or len(part) not in (2, 3):
        raise TypeError(f'{where}: expected (id, command), such as ("o1", Order.pay(500)), found {part!r:.80}')
    id, command, expected = checked_id(part[0], f"the id of part {index}"), part[1], (*part, None)[2]
    if not isinstance(command, Command):
        raise TypeError(f"{where}: expected a command such as Order.pay(500), found {command!r:.80}")
    if command.name.startswith("$"):
        raise TypeError(f"{where}: {command.name} cannot be a part; let one of the commands return the effect")
    if expected is not None and (type(expected) is not int or expected < 0):
        raise ValueError(f"{where}: `expected` must be a sequence number of 0 or more, found {expected!r:.80}")
    return CheckedPart(id, command, expected)


class Transaction:
    """The validated `parts` of one call in the caller's order, and the `payload` that goes to the `first` entity."""

    def __init__(self, given: Sequence[Part]) -> None:
        self.parts = [_checked_part(index, part) for index, part in enumerate(given)]
        if not 1 <= len(given) <= _PARTS_MAX:
            raise ValueError(f"together: expected 1 to {_PARTS_MAX} parts, found {len(given)}")
        entities = [part.entity for part in self.parts]
        for index, entity in enumerate(entities):
            if entities.index(entity) < index:
                raise ValueError(f"together: parts {entities.index(entity)} and {index} are both for {entity:.200}; "
                                 "an entity can have only one part, so merge the two commands")
        self.first = min(self.parts, key=lambda part: part.order)
        self.payload = b"".join([
            wire.blob(1, wire.text(2, part.command.type) + wire.blob(3, part.order[1]) + wire.text(4, part.command.name)
                      + wire.blob(5, part.command.payload)
                      + wire.number(7, 0 if part.expected is None else part.expected + 1) + wire.number(9, 1))
            for part in self.parts])

    def __str__(self) -> str:
        return " together with ".join(f"{part.command.name} to {part.entity:.200}" for part in self.parts)

    def answers(self, answer: wire.Answer) -> list[wire.Answer]:
        """Returns the responses of all parts, or of the part that failed, or none if the call failed as a whole."""
        found = wire.unpack_answers(answer.payload)
        if any(one.call_id >= len(self.parts) for one in found) or not answer.code and len(found) != len(self.parts):
            raise wire.Malformed(f"the node sent {len(found)} responses to {len(self.parts)} parts")
        return found

    async def alone(self, sending: Awaitable[Sent[Any]]) -> list[Sent[Any]]:
        """Awaits the only part, which is sent as an ordinary command because a node needs two."""
        try:
            return [await sending]
        except (Refused, Conflict, BadRequest, NotFound, Quarantined, Internal) as error:
            raise self.blame(error, 0)

    def blame(self, error: Error, index: int) -> Error:
        """Names the part at `index` as the cause of `error`, and returns `error`."""
        vars(error).update(failed_part=index, failed_entity=self.parts[index].entity)
        return error
