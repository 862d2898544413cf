from dataclasses import dataclass
from typing import Union

from troupe import Aggregate, command, require


@dataclass
class Added:
    quantity: int


@dataclass
class Reserved:
    quantity: int


class Stock(Aggregate):
    available: int = 0

    @command
    def add(self, quantity: int) -> Added:
        require(quantity > 0, "the quantity must be above 0")
        return Added(quantity)

    @command
    def reserve(self, quantity: int) -> Reserved:
        require(quantity > 0, "the quantity must be above 0")
        require(quantity <= self.available, f"only {self.available} left")
        return Reserved(quantity)

    def evolve(self, event: Union[Added, Reserved]) -> None:
        self.available += event.quantity if isinstance(event, Added) else -event.quantity
