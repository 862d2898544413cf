"""The examples of the pages on aggregates, clients, transactions, metadata, upcasting and tests."""
from dataclasses import dataclass
from typing import Union

from troupe import Aggregate, Client, NamedRefusal, Refused, command, event, query, require
from troupe.testing import Raw, TestNode, given, together


# docs: stock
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
        require(quantity > 0, "a quantity must be positive")
        return Added(quantity)

    @command
    def reserve(self, quantity: int) -> Reserved:
        require(quantity > 0, "a quantity must be positive")
        require(quantity <= self.available, f"only {self.available} left")
        return Reserved(quantity)

    @query
    def left(self) -> int:
        return self.available

    def evolve(self, event: Union[Added, Reserved]) -> None:
        self.available += event.quantity if isinstance(event, Added) else -event.quantity
# docs: end


# docs: paid
@event(version=2, upcast={1: lambda old: {"cents": old["euros"] * 100}})
@dataclass
class Paid:
    cents: int
    currency: str = "EUR"
# docs: end


class TooMuch(NamedRefusal):
    def __init__(self, due: int) -> None:
        super().__init__(f"only {due} due")
        self.due = due


class Invoice(Aggregate):
    due: int = 500

    @command
    def pay(self, cents: int) -> Paid:
        # docs: refuse
        require(cents <= self.due, TooMuch(self.due))  # in the command
        # docs: end
        return Paid(cents)

    def evolve(self, event: Paid) -> None:
        self.due -= event.cents


def without_a_node() -> None:
    # docs: given
    given(Stock, Added(3)).when(Stock.reserve(2)).then(Reserved(2)).then_state(available=1)
    given(Stock, Added(3)).when(Stock.reserve(4)).then_refused("only 3 left")
    # docs: end
    # docs: given-together
    tea, cup = given(Stock, Added(3), id="tea"), given(Stock, id="cup")
    together((tea, Stock.reserve(1)), (cup, Stock.reserve(1))).then_refused("only 0 left", failed_part=1)
    # docs: end
    given(Invoice, Raw("Paid", {"euros": 2}, 1)).when(Invoice.pay(400)).then_refused(TooMuch, due=300)


def with_a_client(client: Client) -> None:
    seen: list[object] = []

    def print(*values: object) -> None:
        seen.extend(values)

    # docs: send
    client.send("tea", Stock.add(3), command_id="delivery-17")
    try:
        client.send("tea", Stock.reserve(4))
    except Refused as refusal:
        print(refusal.reason)  # only 3 left
    print(client.query("tea", Stock.left()))  # 3
    # docs: end
    # docs: read
    for stored in client.events(Stock, "tea"):
        print(stored.seq, stored.data)
    for stored in client.feed(Stock, follow=False):
        print(stored.id, stored.resume)
    # docs: end
    assert seen[:5] == ["only 3 left", 3, 1, Added(3), "tea"], seen
    seen.clear()
    # docs: together
    try:
        client.together(("tea", Stock.reserve(1)), ("cup", Stock.reserve(1)))
    except Refused as refusal:
        print(refusal.failed_entity, refusal.reason)  # stock/cup only 0 left
    # docs: end
    # docs: metadata
    client.send("cup", Stock.add(1), metadata={"user": "ann"})
    for stored in client.events(Stock, "cup"):
        print(stored.metadata["user"])
    # docs: end
    # docs: catch
    try:  # in the caller
        client.send("i1", Invoice.pay(600))
    except TooMuch as refusal:
        print(refusal.due)
    # docs: end
    assert seen == ["stock/cup", "only 0 left", "ann", 500], seen


if __name__ == "__main__":
    without_a_node()
    with TestNode(Stock, Invoice) as node:
        with_a_client(node.client)
