"""Three rules that span entities. `python example.py` starts a throw-away node and tries to break each."""
from dataclasses import dataclass
from typing import Union

from troupe import Aggregate, Client, Refused, command, require, unique
from troupe.testing import TestNode


# A course has ten seats, and a student takes at most five courses.

@dataclass
class Admitted:
    student: str


@dataclass
class Joined:
    course: str


class Course(Aggregate):
    students: list[str] = []

    @command(alone=False)
    def admit(self, student: str) -> Admitted:
        require(student not in self.students, "the student is enrolled already")
        require(len(self.students) < 10, "the course is full")
        return Admitted(student)

    def evolve(self, event: Admitted) -> None:
        self.students.append(event.student)


class Student(Aggregate):
    courses: list[str] = []

    @command(alone=False)
    def join(self, course: str) -> Joined:
        require(len(self.courses) < 5, "the student has five courses")
        return Joined(course)

    def evolve(self, event: Joined) -> None:
        self.courses.append(event.course)


def enrol(client: Client, student: str, course: str) -> None:
    client.together((course, Course.admit(student)), (student, Student.join(course)))


# The money leaves one wallet and arrives in the other.

@dataclass
class Deposited:
    amount: int


@dataclass
class Withdrawn:
    amount: int


class Wallet(Aggregate):
    balance: int = 0

    @command
    def deposit(self, amount: int) -> Deposited:
        require(amount > 0, "the amount must be above 0")
        return Deposited(amount)

    @command
    def withdraw(self, amount: int) -> Withdrawn:
        require(amount > 0, "the amount must be above 0")
        require(amount <= self.balance, f"only {self.balance} left")
        return Withdrawn(amount)

    def evolve(self, event: Union[Deposited, Withdrawn]) -> None:
        self.balance += event.amount if isinstance(event, Deposited) else -event.amount


def transfer(client: Client, source: str, target: str, amount: int) -> None:
    client.together((source, Wallet.withdraw(amount)), (target, Wallet.deposit(amount)))


# A user name has one owner.

Username = unique("username")


@dataclass
class Named:
    name: str


class User(Aggregate):
    name: str = ""

    @command(must_be_new=True, alone=False)
    def register(self, name: str) -> Named:
        return Named(name)

    @command(must_exist=True, alone=False)
    def rename(self, name: str) -> Named:
        return Named(name)

    def evolve(self, event: Named) -> None:
        self.name = event.name


def register(client: Client, user: str, name: str) -> None:
    client.together((user, User.register(name)), Username.claim(name, user))


def rename(client: Client, user: str, name: str) -> None:
    old = client.state(User, user)
    client.together((user, User.rename(name), old.context.seq), *Username.rename(old.name, name, user))


def main(client: Client) -> None:
    try:
        for number in range(11):
            enrol(client, f"s{number}", "math")
    except Refused as refusal:
        print(f"{refusal.failed_entity}: {refusal.reason}")

    client.send("ann", Wallet.deposit(100))
    try:
        transfer(client, "ann", "bob", 70)
        transfer(client, "ann", "bob", 70)
    except Refused as refusal:
        print(f"{refusal.failed_entity}: {refusal.reason}; bob has {client.state(Wallet, 'bob').balance}")

    register(client, "u1", "Ann")
    try:
        register(client, "u2", "ANN")
    except Refused as refusal:
        print(refusal.reason)
    rename(client, "u1", "Anna")
    register(client, "u2", "ANN")
    print(client.state(User, "u1").name, client.state(User, "u2").name)


if __name__ == "__main__":
    with TestNode(Course, Student, Wallet, Username, User) as node:
        main(node.client)
