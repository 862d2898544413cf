"""One exception for each code of the protocol, and two for values that do not fit their types."""
from __future__ import annotations

from typing import Any, ClassVar


class Error(Exception):
    """A call did not succeed."""

    code: ClassVar[int] = -1
    seq: int = 0
    """The entity's sequence number, if the node gave it."""
    command_id: bytes = b""
    """The id that the command was sent with."""


class Refused(Error):
    """A business rule said no, and nothing was written. Raise it in a command or query; the caller catches it."""

    code = 1

    def __init__(self, reason: str, reply: Any = None) -> None:
        super().__init__(reason)
        self.reason = reason
        self.reply = reply


class Conflict(Error):
    """The entity is at `seq`, which is not the expected sequence number."""

    code = 2


class BadRequest(Error):
    """The call is malformed; the message names the field."""

    code = 3


class NotFound(Error):
    """There is no such type, command or query, or the entity has no events."""

    code = 4


class Busy(Error):
    """The nodes were over a limit until the time was up. Nothing was written."""

    code = 5


class Unavailable(Error):
    """No node or no worker served the call in time. Nothing was written."""

    code = 6


class Unknown(Error):
    """A command may or may not have taken effect. Send it again with this `command_id` and `settled=True`."""

    code = 7


class Quarantined(Error):
    """The aggregate cannot apply the entity's stored events."""

    code = 8


class TooLarge(Error):
    """The call is over the size limit that the message names."""

    code = 9


class Timeout(Unknown):
    """The time was up before an answer came. The outcome of a command is unknown."""

    code = 10


class Internal(Error):
    """A defect, such as an exception in a command. Nothing was written."""

    code = 11


class Gone(Error):
    """The position belongs to a past that the store lost when it was restored or recovered."""

    code = 12


class Unauthenticated(Error):
    """There is no token, or one that is unknown, expired or revoked. Nothing was written."""

    code = 13


class Forbidden(Error):
    """The token lacks the right that the message names. Nothing was written."""

    code = 14


class Invalid(ValueError):
    """A value does not fit its type hint. `path` leads to the field."""

    def __init__(self, problem: str, path: str = "") -> None:
        super().__init__(problem)
        self.path = path

    def __str__(self) -> str:
        return (f"field {self.path.lstrip('.')}: " if self.path else "") + super().__str__()


class Unreadable(ValueError):
    """A stored event is newer than this program, or does not fit its class."""


BY_CODE: dict[int, type[Error]] = {kind.code: kind for kind in Error.__subclasses__()}
BY_CODE[Timeout.code] = Timeout
