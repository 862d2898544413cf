"""The package's exceptions: one for each error code of the protocol, and two for values that fail validation."""
from typing import TYPE_CHECKING, Any, ClassVar


class Error(Exception):
    """The base class of the errors that a failed call raises."""

    code: ClassVar[int] = -1
    seq: int = 0
    """The entity's sequence number, or 0 if the node did not report it."""
    command_id: bytes = b""
    """The id that the command was sent with."""
    failed_part: int | None = None
    """After `together`, the index of the part that failed, from 0. None if the call failed as a whole."""
    failed_entity: str = ""
    """After `together`, the entity of the part that failed, as TYPE/ID."""


class Refused(Error):
    """A business rule refused the command or query, and nothing was written.

    Raise it in a command or query. The caller receives it with the same `reason` and `reply`.

    A subclass arrives as a plain `Refused`, unless it derives from `NamedRefusal`.
    """

    code = 1
    _OWN = ("reason", "reply", "seq", "command_id", "failed_part", "failed_entity")
    _foreign: tuple[str, dict[str, Any]] = "", {}  # the kind and fields of a class that this program lacks

    def __init__(self, reason: str = "", reply: Any = None) -> None:
        super().__init__(reason)
        self.reason = reason
        self.reply = reply

    def __reduce__(self) -> tuple[Any, ...]:
        # The default would pass the reason to a subclass's constructor, which may take other parameters.
        slots = {} if type(self) is Refused else self._fields()
        return _without_constructor, (type(self), self.args), {**slots, **vars(self)}

    def _fields(self) -> dict[str, Any]:
        if type(self) is Refused:
            return dict(self._foreign[1])
        slots = [name for base in type(self).__mro__ for name in vars(base).get("__slots__", ()) if hasattr(self, name)]
        return {name: getattr(self, name) for name in (*vars(self), *slots)
                if not name.startswith("_") and name not in self._OWN}

    if TYPE_CHECKING:
        kind: Any
        """The name of the refusal's class, or "" for a plain `Refused`."""
        fields: Any
        """The refusal's public attributes as a dict; plain JSON values if this program lacks the class."""
    else:
        # Not properties: a subclass may have fields with these names, or a constructor that does not call ours.
        def __getattr__(self, name: str) -> Any:
            if name == "kind":
                return type(self).__name__ if isinstance(self, NamedRefusal) else self._foreign[0]
            if name == "fields":
                return self._fields()
            if name in ("reason", "reply"):
                return "" if name == "reason" else None
            raise AttributeError(f"{type(self).__name__!r} object has no attribute {name!r}")


def _without_constructor(cls: type[Refused], args: tuple[Any, ...]) -> Refused:
    return cls.__new__(cls, *args)


class NamedRefusal(Refused):
    """A subclass of this arrives as that class, with its public attributes, if the caller's program defines it too."""


class EntityNotFound(NamedRefusal):
    """A command that is marked `must_exist` was sent to an entity without events."""


class EntityExists(NamedRefusal):
    """A command that is marked `must_be_new` was sent to an entity that has events."""


class Conflict(Error):
    """The entity is not at the `expected` sequence number. `seq` holds its actual sequence number."""

    code = 2


class BadRequest(Error):
    """The call is malformed; the message names the field."""

    code = 3


class NotFound(Error):
    """There is no such type, command or query, or the entity has no events."""

    code = 4


class Busy(Error):
    """The nodes were over a capacity or rate limit until the call timed out. Nothing was written."""

    code = 5


class Unavailable(Error):
    """No node or no worker served the call in time. Nothing was written."""

    code = 6


class Unknown(Error):
    """The command may or may not have taken effect. Retry it with this error's `command_id` and `settled=True`."""

    code = 7


class Quarantined(Error):
    """The entity is quarantined because its aggregate cannot apply its stored events."""

    code = 8


class TooLarge(Error):
    """The call is over the size limit that the message names."""

    code = 9


class Timeout(Unknown):
    """No response arrived before the deadline. A command may or may not have taken effect; see `Unknown`."""

    code = 10


class Internal(Error):
    """The call hit a bug, such as an unexpected exception in a command. Nothing was written."""

    code = 11


class Gone(Error):
    """The position refers to event history that was lost when the store was restored or recovered."""

    code = 12


class Unauthenticated(Error):
    """The token is missing, unknown, expired or revoked. Nothing was written."""

    code = 13


class Forbidden(Error):
    """The token lacks the permission that the message names. Nothing was written."""

    code = 14


class Invalid(ValueError):
    """A value does not match its type hint. `path` is the path of the offending field."""

    def __init__(self, problem: str, path: str = "") -> None:
        super().__init__(problem)
        self.path = path

    def __str__(self) -> str:
        return (f"field {self.path.lstrip('.')}: " if self.path else "") + super().__str__()


class Unreadable(ValueError):
    """A stored event cannot be decoded: it is newer than this program, or does not match its class."""


BY_CODE: dict[int, type[Error]] = {kind.code: kind for kind in Error.__subclasses__()}
BY_CODE[Timeout.code] = Timeout
