"""The examples of docs/python.md, which sdk/python/tests/test_pydantic.py runs."""
# docs: union
from dataclasses import dataclass
from typing import Literal
# docs: end
# docs: model
from decimal import Decimal

from pydantic import BaseModel, EmailStr, Field

from troupe import Aggregate, command
from troupe.testing import given


class Line(BaseModel):
    sku: str = Field(min_length=1)
    unit_price: Decimal = Field(gt=0, alias="unitPrice")


class PlaceOrder(BaseModel):
    email: EmailStr
    lines: list[Line] = Field(min_length=1)


class Placed(BaseModel):
    lines: list[Line]


class Order(Aggregate):
    lines: list[Line] = []

    @command
    def place(self, order: PlaceOrder) -> Placed:
        return Placed(lines=order.lines)

    def evolve(self, event: Placed) -> None:
        self.lines += event.lines


tea = Line(sku="tea", unitPrice=Decimal("1.50"))
given(Order).when(Order.place(PlaceOrder(email="ann@example.com", lines=[tea]))).then(Placed(lines=[tea]))
# docs: end


# docs: union
@dataclass
class Sepa:
    iban: str
    kind: Literal["sepa"] = "sepa"


@dataclass
class Visa:
    last4: str
    kind: Literal["visa"] = "visa"


@dataclass
class Paid:
    method: Sepa | Visa
# docs: end
