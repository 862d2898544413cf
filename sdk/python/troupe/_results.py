"""The result types of client calls, and the parsing and formatting of positions in the shards' event logs."""
import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Generic, NamedTuple, TypeVar

from ._aggregate import EPOCH

T = TypeVar("T", covariant=True)  # Inferred from mutable fields, it would be invariant.


class Position(NamedTuple):
    """The location of a command's events in a shard's log. Its text form, SHARD:OFFSET, works as a position too."""

    shard: int
    offset: int

    def __str__(self) -> str:
        return f"{self.shard}:{self.offset}"


type Positions = Position | str | Iterable[Position | str]


@dataclass
class Sent(Generic[T]):
    """The result of a command that was accepted and whose events are durable."""

    reply: T
    """The value that the command returned in a `Reply`, or None."""
    seq: int
    """The entity's sequence number after the command."""
    events: int
    """The number of events that the command produced."""
    position: Position
    """The location of the command's events, for `after`, `depends_on`, `wait_for` and `Projection.wait`."""
    command_id: bytes
    repeated: bool
    """True if the command id had been used before, so that this is the original response again."""


@dataclass
class Stored(Generic[T]):
    """A stored event with its metadata."""

    data: T
    """An instance of the event's class, upcast to the current version. A dict if the type was given by name."""
    type: str
    id: str
    """The entity's id."""
    seq: int
    name: str
    version: int
    """The version in which the event is stored, before upcasting."""
    time_ms: int
    position: Position
    index: int = 0
    """The event's index among the events of its command, from 0."""
    command_id: bytes = b""
    tags: tuple[str, ...] = ()
    depends_on: str = ""
    resume: str = field(default="", repr=False)
    """In a feed, the position to save after this event. Resuming there repeats its page, unless it ends the page."""
    by: str = ""
    """The name of the token that caused the event, or "" if there was no token."""
    traceparent: str = ""
    """The W3C traceparent of the event's command, or "" if the command was not traced."""
    metadata: dict[str, str] = field(default_factory=dict)
    """The metadata that the event's command was sent with."""
    together: str = ""
    """The id that all events of one `together` call share, or "" if the event's command was sent alone."""
    together_events: int = 0
    """The number of events that the `together` call wrote, in all its entities."""
    _data_version = 0  # while `data` is bytes: the version to which the node has upcast them, or 0

    @property
    def time(self) -> datetime:
        """The UTC time at which the node accepted the event."""
        return EPOCH + timedelta(milliseconds=self.time_ms)

    @property
    def event_id(self) -> str:
        """A text that identifies the event in its cluster. Within a shard, and so an entity, later ids are greater.

        Unlike `seq`, this also holds when the id of a deleted entity is used again.
        """
        return f"{self.position.shard:04}-{self.position.offset:016}-{self.index:04}"


@dataclass
class Page:
    """One page of a feed: its `events`, the `position` to continue from, and whether `more` are available now.

    The last page is `stale` if the node could not reach a shard's leader, so that newer events may exist.
    """

    events: list[Stored[Any]]
    position: str
    more: bool
    stale: bool = False
    _next_seq = 0  # of a page of one entity's events


class Entity(NamedTuple):
    """An entity in a list: its `id`, and the sequence number `seq` of its newest event."""

    id: str
    seq: int


@dataclass
class EntityPage:
    """One page of a type's `entities`. Pass `next` as `after` to get the following page; it is None on the last."""

    entities: list[Entity]
    next: str | None


@dataclass
class Rows:
    """The result of a view query: the `rows`, and the `position` that the view had reached."""

    rows: list[dict[str, Any]]
    position: str


class Cursor:
    """A position of a feed, shard by shard (proto/position.h)."""

    def __init__(self, token: str = "") -> None:
        parts = token.split(".")[1:]
        if token and (token[:3] not in ("f1.", "f2.")
                      or not all(re.fullmatch(r"([0-9a-f]{1,16}(-[0-9a-f]{6})?)?", part) for part in parts)):
            raise ValueError(f"expected the position of a feed, found {token!r:.80}")
        self.offsets = {shard: int(part.partition("-")[0], 16) for shard, part in enumerate(parts) if part}

    def __getitem__(self, shard: int) -> int:
        return self.offsets.get(shard, 0)


def offsets_of(positions: Positions) -> dict[int, int]:
    """The highest offset that is named for each shard."""
    found: dict[int, int] = {}
    text = str(positions) if isinstance(positions, (Position, str)) else ",".join(map(str, positions))
    for part in filter(None, map(str.strip, text.split(","))):
        pair = re.fullmatch(r"([0-9]{1,9}):([0-9]{1,20})", part)
        if not pair and not part.startswith("f"):
            raise ValueError(f"expected SHARD:OFFSET or the position of a feed, found {part!r:.80}")
        for shard, offset in ({int(pair[1]): int(pair[2])} if pair else Cursor(part).offsets).items():
            found[shard] = max(offset, found.get(shard, 0))
    return found


def text_of(positions: Positions) -> str:
    if isinstance(positions, str) and "," not in positions and ":" not in positions:
        return positions.strip()
    return ",".join(f"{shard}:{offset}" for shard, offset in sorted(offsets_of(positions).items()) if offset)
