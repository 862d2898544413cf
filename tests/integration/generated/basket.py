"""A Python aggregate with every kind of field, which caller.ts calls through generated code."""
from dataclasses import dataclass, field
from datetime import date, datetime
from decimal import Decimal
from typing import Literal
from uuid import UUID

from troupe import Aggregate, Reply, command, query, run


@dataclass
class Item:
    sku: UUID
    price: Decimal
    size: Literal["s", "m"] = "m"
    parts: list[Item] = field(default_factory=list)
    place: tuple[int, str] | None = None
    stock: dict[int, list[date]] = field(default_factory=dict)


@dataclass
class Added:
    item: Item
    at: datetime
    n: int


@dataclass
class Total:
    n: int


class Basket(Aggregate):
    n: int = 0

    @command
    def add(self, item: Item, at: datetime, n: int = 1) -> Reply[Item, Added]:
        return Reply(item, Added(item, at, n))

    @query
    def total(self) -> Total:
        return Total(self.n)

    def evolve(self, event: Added) -> None:
        self.n += event.n


if __name__ == "__main__":
    run(Basket)
