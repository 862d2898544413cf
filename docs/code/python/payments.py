"""The examples of payments.md: a card payment and a transfer, each with its compensation."""
from dataclasses import dataclass

from troupe import Aggregate, Refused, Run, Stored, command, current_step, process, require
from troupe.testing import given, react


@dataclass
class Placed:
    total: int


@dataclass
class Confirmed:
    receipt: str


@dataclass
class Cancelled:
    reason: str


class Order(Aggregate):
    cancelled: bool = False

    @command(must_be_new=True)
    def place(self, total: int) -> Placed:
        return Placed(total)

    @command
    def confirm(self, receipt: str) -> Confirmed:
        require(not self.cancelled, "the order is cancelled")
        return Confirmed(receipt)

    @command
    def cancel(self, reason: str) -> list[Cancelled]:
        return [] if self.cancelled else [Cancelled(reason)]

    def evolve(self, event: object) -> None:
        self.cancelled = isinstance(event, Cancelled)


class Bank:
    def __init__(self) -> None:
        self.refunds: dict[str, str] = {}

    def charge(self, total: int, key: str) -> str:
        require(total <= 1000, "declined")
        return "r1"

    def refund(self, receipt: str, key: str) -> None:
        self.refunds[key] = receipt


bank = Bank()


@process(Order)
async def payment(event: Stored[Placed], run: Run) -> None:
    try:
        receipt = await run.step("charge", lambda: bank.charge(event.data.total, current_step().key), shielded=True)
    except Refused as declined:
        await run.send(event.id, Order.cancel(declined.reason))
        return
    try:
        await run.send(event.id, Order.confirm(receipt))
    except Refused:  # The customer has cancelled meanwhile.
        await run.step("refund", lambda: bank.refund(receipt, current_step().key), shielded=True)


@dataclass
class Debited:
    to: str
    amount: int


@dataclass
class Credited:
    amount: int


class Wallet(Aggregate):
    balance: int = 0

    @command(must_be_new=True)
    def open(self, amount: int) -> Credited:
        return Credited(amount)

    @command
    def transfer(self, to: str, amount: int) -> Debited:
        require(0 < amount <= self.balance, f"the balance is {self.balance}")
        return Debited(to, amount)

    @command(must_exist=True)
    def credit(self, amount: int) -> Credited:
        return Credited(amount)

    def evolve(self, event: Debited | Credited) -> None:
        self.balance += event.amount if isinstance(event, Credited) else -event.amount


@process(Wallet)
async def transferring(event: Stored[Debited], run: Run) -> None:
    try:
        await run.send(event.data.to, Wallet.credit(event.data.amount))
    except Refused:
        await run.send(event.id, Wallet.credit(event.data.amount))


assert react(payment, "o1", Placed(5000)) == [("o1", Order.cancel("declined"))]
assert react(payment, "o1", Placed(500)) == [("o1", Order.confirm("r1"))] and not bank.refunds
react(payment, "o1", Placed(500), Refused("the order is cancelled"))
assert list(bank.refunds.values()) == ["r1"]

given(Wallet, Credited(9)).when(Wallet.transfer("bob", 5)).then(Debited("bob", 5))
assert react(transferring, "ann", Debited("bob", 5)) == [("bob", Wallet.credit(5))]
assert react(transferring, "ann", Debited("bob", 5), Refused("no such wallet"))[1:] == [("ann", Wallet.credit(5))]
