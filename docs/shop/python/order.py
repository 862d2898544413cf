from dataclasses import dataclass

from troupe import Aggregate, Effect, Timer, command, require


@dataclass
class Line:
    sku: str
    quantity: int
    price: int


@dataclass
class Placed:
    customer: str
    lines: list[Line]
    total: int


@dataclass
class Confirmed:
    pass


@dataclass
class Paid:
    amount: int


@dataclass
class Shipped:
    pass


@dataclass
class Cancelled:
    reason: str


class Order(Aggregate):
    status: str = "new"
    total: int = 0

    @command
    def place(self, customer: str, lines: list[Line]) -> Placed:
        require(self.status == "new", "the order is placed already")
        require(0 < len(lines) <= 400 and all(line.quantity > 0 for line in lines), "needs 1 to 400 lines, none empty")
        return Placed(customer, lines, sum(line.quantity * line.price for line in lines))

    @command
    def confirm(self) -> tuple[Confirmed, Timer]:
        require(self.status == "placed", f"the order is {self.status}")
        return Confirmed(), Timer("remind", Order.remind(), days=3)

    @command
    def remind(self) -> Effect:
        return Effect("https://mail.example/send", json={"order": self.context.id, "kind": "reminder"})

    @command
    def pay(self, amount: int) -> tuple[Paid, Timer]:
        require(self.status == "confirmed", f"the order is {self.status}")
        require(amount == self.total, f"the total is {self.total}")
        return Paid(amount), Timer.clear("remind")

    @command
    def ship(self) -> tuple[Shipped, Effect]:
        require(self.status == "paid", f"the order is {self.status}")
        return Shipped(), Effect("https://mail.example/send", json={"order": self.context.id, "kind": "shipped"})

    @command
    def cancel(self, reason: str) -> Cancelled:
        require(self.status == "placed", f"the order is {self.status}")
        return Cancelled(reason)

    def evolve(self, event: object) -> None:
        self.status = type(event).__name__.lower()
        self.total = event.total if isinstance(event, Placed) else self.total
