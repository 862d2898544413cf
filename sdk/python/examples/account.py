#!/usr/bin/env python3
"""A worker for load and fault tests: cmd/examples/account without transfers."""
import argparse
import sys
from dataclasses import dataclass
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))  # It runs from a checkout too.
from troupe import Aggregate, Refused, Reply, command, event, query, require, run  # noqa: E402

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--type", default="account", help="name of the aggregate type")
parser.add_argument("--node", action="append", metavar="URL", help="default: TROUPE_URL")
parser.add_argument("--patience-ms", type=int, default=3000)
parser.add_argument("--memory-mb", type=float, default=256)
parser.add_argument("--event-version", type=int, choices=(1, 2), default=1, help="of MoneyDeposited")
options = parser.parse_args()


@dataclass
class Standing:
    balance: int


@dataclass
class AccountOpened:
    pass


@dataclass
class MoneyDeposited:
    amount: int
    balance: int
    ref: str


@dataclass
class AtmWithdrawn:
    amount: int
    balance: int


@dataclass
class CheckWritten:
    number: int
    amount: int
    balance: int


@event(name="MoneyDeposited", version=2, upcast={1: lambda old: {**old, "currency": "EUR"}})
@dataclass
class MoneyDeposited2(MoneyDeposited):
    currency: str = "EUR"


if options.event_version == 2:  # A real program has one version; this one plays both sides of a deploy.
    globals()["MoneyDeposited"] = MoneyDeposited2


class Account(Aggregate, name=options.type):
    opened: bool = False
    balance: int = 0

    @command
    def open(self) -> Reply[Standing, AccountOpened]:
        if self.opened:
            raise Refused("account is open already", Standing(self.balance))
        return Reply(Standing(0), AccountOpened())

    @command
    def deposit(self, amount: int = 0, ref: str = "") -> Reply[Standing, MoneyDeposited]:
        require(self.opened, "account is not open")
        require(amount > 0, "amount must be above 0")
        require(len(ref.encode()) <= 1024, "ref is longer than 1024 bytes")
        balance = self.balance + amount
        if balance >= 1 << 63:
            raise Refused("balance would be too large", Standing(self.balance))
        return Reply(Standing(balance), MoneyDeposited(amount, balance, ref))

    @command
    def write_check(self, number: int, amount: int) -> Reply[Standing, CheckWritten]:
        balance = self.without(amount)
        return Reply(Standing(balance), CheckWritten(number, amount, balance))

    @command
    def withdraw_atm(self, amount: int) -> Reply[Standing, AtmWithdrawn]:
        balance = self.without(amount)
        return Reply(Standing(balance), AtmWithdrawn(amount, balance))

    def without(self, amount: int) -> int:
        require(self.opened, "account is not open")
        require(amount > 0, "amount must be above 0")
        if amount > self.balance:
            raise Refused("insufficient funds", Standing(self.balance))
        return self.balance - amount

    @query
    def balance_(self) -> Standing:
        return Standing(self.balance)

    def evolve(self, event: object) -> None:
        if isinstance(event, MoneyDeposited):
            self.balance += event.amount
        elif isinstance(event, (CheckWritten, AtmWithdrawn)):
            self.balance -= event.amount
        else:
            self.opened = True


if __name__ == "__main__":
    run(Account, nodes=options.node, patience=options.patience_ms / 1000, memory_mb=options.memory_mb)
