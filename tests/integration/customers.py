"""The application that erasing.py erases from. As a program it is a worker, whose view is the file argv[1]."""
import os
import sqlite3
import sys
from dataclasses import dataclass, field
from datetime import date, timedelta
from typing import Annotated, Optional

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "sdk", "python"))
from troupe import (Aggregate, Changed, Delete, Effect, Personal, Reply, Stored, Timer, command, event,  # noqa: E402
                    projection, query, require, run)

OfBuyer = Annotated[str, Personal("customer", by="customer")]


@dataclass
class Line:
    sku: str
    engraving: OfBuyer = ""


@dataclass
class Visited:
    address: OfBuyer


@event(tags=lambda placed: ["orders", f"to:{placed.address[:50]}"])
@dataclass
class Placed:
    customer: str
    address: OfBuyer
    lines: list[Line]
    born: Annotated[Optional[date], Personal("customer", by="customer", stand_in=date(1900, 1, 1))] = None


@dataclass
class Shipped:
    address: OfBuyer


@dataclass
class Counted:
    pass


class Order(Aggregate, personal_metadata={"m": Personal("customer", by="customer")}):
    address: str = ""
    label: str = ""  # only in snapshots: the reversed engravings, many times

    @command
    def visit(self, address: str, times: int = 1) -> list[Visited]:
        return [Visited(address)] * times

    @command
    def place(self, customer: str, address: str, lines: list[Line], born: Optional[date] = None,
              reply: str = "") -> Reply[str, Placed]:
        return Reply(reply, Placed(customer, address, lines, born))

    @command
    def ship(self) -> Shipped:
        return Shipped(self.address)

    @command
    def count(self) -> Counted:
        return Counted()

    @command
    def echo(self, text: str) -> Reply[str, None]:
        return Reply(text)

    @command
    def remind(self, text: str, seconds: float) -> Timer:
        return Timer("remind", Order.echo(text), after=timedelta(seconds=seconds))

    @command
    def mail(self, url: str, text: str) -> Effect:
        return Effect(url, body=text, tries=1)

    @command
    def cancel(self) -> tuple[Shipped, Delete]:
        return Shipped(self.address), Delete()

    @query
    def destination(self) -> str:
        return self.address

    def evolve(self, event: Visited | Placed | Shipped | Counted) -> None:
        if isinstance(event, Placed):
            self.address = event.address
            self.label = "".join(f"{line.engraving[::-1]} {i * i}" for line in event.lines for i in range(500))


@dataclass
class Student:
    id: int
    name: Annotated[str, Personal("student", by="id")]
    phones: Annotated[list[str], Personal("student", by="id")] = field(default_factory=list)


@dataclass
class Enrolled:
    students: list[Student]


@dataclass
class Dropped:
    student: Student


class Course(Aggregate):
    roster: dict[str, int] = field(default_factory=dict)

    @command
    def enrol(self, students: list[Student]) -> Enrolled:
        return Enrolled(students)

    @command
    def drop(self, name: str) -> Dropped:
        require(name in self.roster, f"{name} is not enrolled")
        return Dropped(Student(self.roster[name], name))

    def evolve(self, event: Enrolled | Dropped) -> None:
        if isinstance(event, Enrolled):
            self.roster.update({student.name: student.id for student in event.students})
        else:
            del self.roster[event.student.name]


@dataclass
class Registered:
    mail: Annotated[str, Personal("member")]


class Member(Aggregate):
    domain: str = ""

    @command
    def register(self, mail: str) -> Registered:
        return Registered(mail)

    def evolve(self, event: Registered) -> None:
        self.domain = event.mail.split("@")[1]  # so it cannot bear the usual stand-in


def parcels(path, is_told=True):
    def changed(notice: Stored[Changed], db) -> None:
        db.executemany("UPDATE parcels SET address = ? WHERE id = ? AND seq = ?",
                       [(" ".join(notice.data.subjects), notice.id, seq) for seq in notice.data.seqs])

    def connect() -> sqlite3.Connection:
        db = sqlite3.connect(path)
        db.execute("PRAGMA secure_delete = OFF")  # This is SQLite's default, though not in Debian's build.
        return db

    @projection(Order, connect=connect, reset="DROP TABLE parcels", on_error="park",
                setup="CREATE TABLE parcels (id TEXT, seq INT, address TEXT)", tag="orders",
                name="parcels" if is_told else "hoard", changed=changed if is_told else None)
    def rows(event: Stored[Placed], db) -> None:
        if event.data.address.startswith("poison"):
            raise ValueError("this address cannot be shown")
        db.execute("INSERT INTO parcels VALUES (?, ?, ?)", (event.id, event.seq, event.data.address))
    return rows


if __name__ == "__main__":
    run(Order, Course, Member, *map(parcels, sys.argv[1:]))
