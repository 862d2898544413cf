"""A worker whose stock moves only in transactions, and whose labels are unique."""
from dataclasses import dataclass

from troupe import Aggregate, command, require, run, unique


@dataclass
class Moved:
    quantity: int


class Stock(Aggregate, name="py_stock"):
    available: int = 100

    @command(alone=False)
    def move(self, quantity: int) -> Moved:
        require(self.available + quantity >= 0, "out of stock")
        return Moved(quantity)

    def evolve(self, event: Moved) -> None:
        self.available += event.quantity


Label = unique("py_label", key="a secret")

if __name__ == "__main__":
    run(Stock, Label)
