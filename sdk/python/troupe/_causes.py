"""Holds events of a feed back until those that their `depends_on` names have been let through. No I/O."""
from __future__ import annotations

import logging
from collections import deque
from itertools import groupby
from typing import Any, NamedTuple

from ._feed import label
from ._results import Cursor, Page, Stored, offsets_of

log = logging.getLogger("troupe")
_HELD_BYTES = 32 << 20


class _Record(NamedTuple):
    """The events of one command. No position points between them."""

    offset: int
    events: list[Stored[Any]]
    causes: dict[int, int]
    due: float  # Unix time at which causes that do not exist are given up
    size: int


class Causes:
    def __init__(self, position: str, patience: float) -> None:
        self.read = position
        self.held: dict[int, deque[_Record]] = {}
        self._cursor = Cursor(position)
        self._patience = patience
        self._size = 0

    @property
    def position(self) -> str:
        """Behind exactly those events that were let through."""
        return self._cursor.moved({shard: self._reached(shard) for shard in self.held}) if self.held else self.read

    def add(self, page: Page, now: float) -> None:
        self.read, self._cursor = page.position, Cursor(page.position)
        for (shard, offset), group in groupby(page.events, lambda event: event.position):
            events = list(group)
            causes = offsets_of(events[0].depends_on)
            causes.pop(shard, None)
            record = _Record(offset, events, causes, min(now, events[0].time_ms / 1000) + self._patience,
                             sum(len(event.data) + 600 for event in events))
            self.held.setdefault(shard, deque()).append(record)
            self._size += record.size

    def urgent(self, now: float) -> int | None:
        """The shard to read by itself, because events have waited long for it or take much room."""
        if not self.held:
            return None
        due, shard = min(self._awaited())
        return shard if due <= now or self._size > _HELD_BYTES else None

    def exhausted(self, shard: int, now: float) -> None:
        """The shard was read to its end: overdue events stop waiting for what it does not have."""
        for records in self.held.values():
            for record in records:
                if record.due <= now and record.causes.get(shard, 0) > self._cursor[shard]:
                    self._give_up(record, shard)

    def release(self) -> list[Stored[Any]]:
        free: list[Stored[Any]] = []
        while self.held:
            before = len(free)
            for shard, records in list(self.held.items()):
                while records and not self._lacking(records[0]):
                    self._size -= records[0].size
                    free += records.popleft().events
                if not records:
                    del self.held[shard]
            if len(free) == before:
                if self._awaited():
                    break
                self._break_circle()
        return free

    def _reached(self, shard: int) -> int:
        return self.held[shard][0].offset - 1 if shard in self.held else self._cursor[shard]

    def _lacking(self, record: _Record) -> list[int]:
        return [shard for shard, offset in record.causes.items() if offset > self._reached(shard)]

    def _awaited(self) -> list[tuple[float, int]]:
        return [(records[0].due, shard) for records in self.held.values()
                for shard in self._lacking(records[0]) if shard not in self.held]

    def _break_circle(self) -> None:
        """Held shards wait for each other, so a command has named its own future.

        That is the oldest in the circle; within one millisecond, the one whose cause is furthest ahead.
        """
        path = [next(iter(self.held))]
        while (shard := self._lacking(self.held[path[-1]][0])[0]) not in path:
            path.append(shard)
        waits = [(self.held[one][0], self._lacking(self.held[one][0])[0]) for one in path[path.index(shard):]]
        self._give_up(*min(waits, key=lambda wait: (wait[0].due, self._cursor[wait[1]] - wait[0].causes[wait[1]])))

    def _give_up(self, record: _Record, shard: int) -> None:
        offset = record.causes.pop(shard)
        log.warning("%s is applied without its missing cause %d:%d", label(record.events[0]), shard, offset)
