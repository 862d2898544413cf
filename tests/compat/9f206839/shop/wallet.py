"""An aggregate with the types that are new in this release."""
from dataclasses import dataclass, field
from datetime import timedelta
from fractions import Fraction
from typing import Literal

from troupe import Aggregate, NamedRefusal, Timer, command, register_type, require, run

register_type(Fraction, str, encode=str, decode=Fraction)


@dataclass(frozen=True)
class Sepa:
    iban: str
    kind: Literal["sepa"] = "sepa"


@dataclass(frozen=True)
class Visa:
    last4: str
    kind: Literal["visa"] = "visa"


@dataclass
class Opened:
    user: str
    term: timedelta


@dataclass
class Paid:
    share: Fraction
    method: Sepa | Visa


@dataclass
class Reminded:
    why: str


class Overpaid(NamedRefusal):
    def __init__(self, left: Fraction) -> None:
        super().__init__("too much")
        self.left = left


class Wallet(Aggregate):
    paid: Fraction = Fraction(0)
    methods: list[Sepa | Visa] = field(default_factory=list)

    @command(must_be_new=True)
    def open(self, term: timedelta) -> list[Opened | Timer]:
        return [Opened(self.context.metadata["user"], term), Timer("due", Wallet.remind("timer"), after=term)]

    @command(must_exist=True)
    def pay(self, share: Fraction, method: Sepa | Visa) -> Paid:
        require(self.paid + share <= 1, Overpaid(1 - self.paid))
        return Paid(share, method)

    @command
    def remind(self, why: str) -> Reminded:
        return Reminded(why)

    def evolve(self, event: Opened | Paid | Reminded) -> None:
        if isinstance(event, Paid):
            self.paid += event.share
            self.methods.append(event.method)


if __name__ == "__main__":
    run(Wallet)
