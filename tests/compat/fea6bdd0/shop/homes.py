"""The aggregates for timers, schedules, inlets, removals and locks. "household" is the name of an example's type."""
from dataclasses import dataclass
from typing import Annotated

from troupe import Aggregate, Personal, Timer, command, run


@dataclass
class MovedIn:
    customer: str
    address: Annotated[str, Personal("customer", by="customer")]


@dataclass
class Noted:
    text: str


@dataclass
class Read:
    units: int


@dataclass
class CarriedOver:
    total: int


class Household(Aggregate):
    address: str = ""

    @command
    def move_in(self, customer: str, address: str) -> MovedIn:
        return MovedIn(customer, address)

    @command
    def note(self, text: str) -> Noted:
        return Noted(text)

    @command
    def remind(self, name: str, seconds: int) -> Timer:
        return Timer(name, Household.note(name), seconds=seconds)

    def evolve(self, event: MovedIn | Noted) -> None:
        if isinstance(event, MovedIn):
            self.address = event.address


class Meter(Aggregate):
    total: int = 0

    @command
    def read(self, units: int) -> Read:
        return Read(units)

    @command
    def carry_over(self) -> CarriedOver:
        return CarriedOver(self.total)

    def evolve(self, event: Read | CarriedOver) -> None:
        self.total = event.total if isinstance(event, CarriedOver) else self.total + event.units


class Turnstile(Aggregate):
    """Its name sorts last, so the other entities of a transaction stay locked while this worker is stopped."""

    @command
    def note(self, text: str) -> Noted:
        return Noted(text)

    def evolve(self, event: Noted) -> None:
        pass


if __name__ == "__main__":
    run(Household, Meter, Turnstile)
