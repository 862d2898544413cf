"""The application of docs/tutorial.md. The parts `aggregate`, `saga` and `projection` are the reader's seats.py."""
# docs: aggregate
import sqlite3
from dataclasses import dataclass
from datetime import timedelta

from troupe import Aggregate, Run, Stored, command, process, projection, require

# docs: end
from troupe import Client, Refused
from troupe.testing import TestNode


# docs: aggregate
@dataclass
class Booked:
    guest: str


@dataclass
class Paid:
    guest: str


@dataclass
class Released:
    pass


class Seat(Aggregate):
    status: str = "free"
    guest: str = ""

    @command
    def book(self, guest: str) -> Booked:
        require(self.status == "free", "the seat is taken")
        return Booked(guest)

    @command
    def pay(self) -> Paid:
        require(self.status == "booked", f"the seat is {self.status}")
        return Paid(self.guest)

    @command
    def release(self) -> list[Released]:
        return [Released()] if self.status == "booked" else []

    def evolve(self, event: object) -> None:
        if isinstance(event, Booked):
            self.status, self.guest = "booked", event.guest
        elif isinstance(event, Paid):
            self.status = "sold"
        else:
            self.status, self.guest = "free", ""
# docs: end


# docs: saga
@process(Seat)
async def payment(event: Stored[Booked], run: Run) -> str:
    try:
        await run.wait_for(Seat, event.id, Paid, timeout=timedelta(minutes=15))
        return "paid"
    except TimeoutError:
        await run.send(event.id, Seat.release())
        return "timed out"
# docs: end


# docs: projection
@projection(Seat, connect=lambda: sqlite3.connect("seats.db"),
            setup="CREATE TABLE tickets (seat TEXT PRIMARY KEY, guest TEXT)", reset="DROP TABLE tickets")
def tickets(event: Stored[Paid], db: sqlite3.Cursor) -> None:
    db.execute("INSERT INTO tickets VALUES (?, ?)", (event.id, event.data.guest))
# docs: end


def book(client: Client) -> None:
    # docs: client
    try:
        client.send("a7", Seat.book(guest="bob"))
    except Refused as refusal:
        print(refusal.reason)
    # docs: end


if __name__ == "__main__":
    with TestNode(Seat, payment, tickets) as node:
        sold, unpaid = node.client.send("a7", Seat.book("ann")), node.client.send("a8", Seat.book("bob"))
        book(node.client)
        node.client.send("a7", Seat.pay())
        node.advance(minutes=15)
        assert [node.client.run_of(payment, sent).result() for sent in (sold, unpaid)] == ["paid", "timed out"]
        assert [node.client.state(Seat, id).status for id in ("a7", "a8")] == ["sold", "free"]
        assert sqlite3.connect("seats.db").execute("SELECT * FROM tickets").fetchall() == [("a7", "ann")]
