"""The aggregate of these tests."""
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import datetime
from uuid import UUID

from test_codec import Everything
from troupe import Aggregate, Refused, Reply, command, event, query


@event(version=2, upcast={1: lambda old: {"n": old["amount"]}}, tags=lambda added: ["big"] * (added.n > 99))
@dataclass
class Added:
    n: int


@dataclass
class Noted:
    text: str
    time: datetime
    id: UUID


@dataclass
class Tally(Aggregate):
    sum: int = 0
    notes: list[str] = field(default_factory=list)

    @command
    def add(self, n: int = 1) -> Reply[int, Added]:
        if self.total() + n < 0:
            raise Refused("too little", self.sum)
        return Reply(self.sum + n, Added(n))

    @command
    def take_notes(self, text: str, times: int = 1) -> Iterator[Noted]:
        for _ in range(times):
            yield Noted(text, self.context.time, self.context.uuid())

    @command
    def fail(self) -> None:
        self.sum = -1
        raise KeyError("oops")

    @query
    def total(self) -> int:
        return self.sum

    @query
    def sizes(self) -> list[int]:
        return list(map(len, self.notes))

    @query
    def echo(self, value: Everything) -> Everything:
        return value

    def evolve(self, event: Added | Noted) -> None:
        if isinstance(event, Added):
            self.sum += event.n
        else:
            self.notes.append(event.text)
