"""What calls give back, and places in the logs."""
from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Generic, NamedTuple, TypeVar, Union

from ._aggregate import EPOCH

T = TypeVar("T", covariant=True)


class Position(NamedTuple):
    """Where a command's events stand. As text it is SHARD:OFFSET, which is taken wherever a position is."""

    shard: int
    offset: int

    def __str__(self) -> str:
        return f"{self.shard}:{self.offset}"


Positions = Union[Position, str, Iterable[Union[Position, str]]]


@dataclass
class Sent(Generic[T]):
    """A command was accepted, and its events are durable."""

    reply: T
    seq: int
    """The entity's sequence number after it."""
    events: int
    """How many events it made."""
    position: Position
    command_id: bytes
    repeated: bool
    """The id was known, and this is the first answer again."""


@dataclass
class Stored(Generic[T]):
    """An event with what the node keeps about it."""

    data: T
    """An instance of the event's class, upcast to its version; a dict if the type was named by text."""
    type: str
    id: str
    """The entity's id."""
    seq: int
    name: str
    version: int
    """The version that it is stored in."""
    time_ms: int
    position: Position
    index: int = 0
    """Among the events of its command, from 0."""
    command_id: bytes = b""
    tags: tuple[str, ...] = ()
    depends_on: str = ""
    resume: str = field(default="", repr=False)
    """In a feed, the position to store once this event is dealt with. From there none is lost; some may come twice."""
    by: str = ""
    """The name of the token that caused it; empty if there was none."""
    traceparent: str = ""
    """Of W3C Trace Context: its command in a trace; empty if that was in none."""

    @property
    def time(self) -> datetime:
        """When the node accepted it, in UTC."""
        return EPOCH + timedelta(milliseconds=self.time_ms)


@dataclass
class Page:
    """Events of a feed, the position right behind them, and whether there are more already."""

    events: list[Stored[Any]]
    position: str
    more: bool


@dataclass
class Rows:
    """The answer of a view, and how far the view was."""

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
