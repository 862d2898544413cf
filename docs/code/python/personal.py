"""Personal fields, a command that deletes its entity, and a carry command (personal-data.md, removing.md)."""
from dataclasses import dataclass
from datetime import date
from typing import Annotated, Union

from troupe import Aggregate, Delete, Personal, command
from troupe.testing import given

# docs: markers
OfCustomer = Annotated[str, Personal("customer", by="customer_id")]


@dataclass
class Placed:
    customer_id: str
    address: OfCustomer
    born: Annotated[date, Personal("customer", by="customer_id", stand_in=date(1900, 1, 1))]


@dataclass
class Shipped:
    address: OfCustomer  # belongs to the customer_id of the order's latest event that has one


class Order(Aggregate, personal_metadata={"ip": Personal("customer", by="customer_id")}):
    address: str = ""
    # docs: end

    @command
    def place(self, customer_id: str, address: str, born: date) -> Placed:
        return Placed(customer_id, address, born)

    @command
    def ship(self) -> Shipped:
        return Shipped(self.address)

    def evolve(self, event: Union[Placed, Shipped]) -> None:
        self.address = event.address


@dataclass
class Scrapped:
    pass


@dataclass
class CarriedOver:
    reading: int


class Meter(Aggregate):
    reading: int = 0

    # docs: delete
    @command
    def scrap(self) -> tuple[Scrapped, Delete]:
        return Scrapped(), Delete()
    # docs: end

    # docs: carry
    @command
    def carry_over(self) -> CarriedOver:
        return CarriedOver(self.reading)  # evolve sets self.reading from it
    # docs: end

    def evolve(self, event: Union[Scrapped, CarriedOver]) -> None:
        if isinstance(event, CarriedOver):
            self.reading = event.reading


given(Order, Placed("42", "1 High St", date(1990, 5, 1))).when(Order.ship()).then(Shipped("1 High St"))
given(Meter, CarriedOver(7)).when(Meter.carry_over()).then(CarriedOver(7))
# docs: delete-test
given(Meter).when(Meter.scrap()).then(Scrapped(), Delete())
# docs: end
