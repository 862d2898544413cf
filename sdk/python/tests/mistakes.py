"""Mistakes in a user's code. `make lint-python` fails unless mypy finds each, since --strict reports an unused ignore.

It is never run.
"""
import asyncio

from account import Account
from order import Line, Order, Placed
from troupe import Aggregate, AsyncClient, Client, Effect, Run, Send, Step, Stored, Timer, command, process
from troupe.testing import given


class Cart(Aggregate):
    total: int = 0

    @command
    def place(self, line: Line) -> Placed:
        print(self.totl)  # type: ignore[attr-defined]
        print(line.quantty)  # type: ignore[attr-defined]
        print(self.context.tme)  # type: ignore[attr-defined]
        return Placed(custmer="ann", lines=[], total=0)  # type: ignore[call-arg]


@process(Order)
async def manager(event: Stored[Placed], send: Send) -> None:
    print(event.data.custmer)  # type: ignore[attr-defined]
    print((await send("a", Account.deposit(1))).reply.balanse)  # type: ignore[attr-defined]


def charge(amount: int, currency: str) -> Line:
    raise NotImplementedError


async def refund(amount: int) -> Line:
    raise NotImplementedError


@process(Order)
async def steps(event: Stored[Placed], send: Send, step: Step) -> None:
    print((await step("a", lambda key: key.upper())).lower(), (await step("b", lambda: refund(1))).quantity)
    await step("c", charge)  # type: ignore[arg-type]
    await step("d", refund)  # type: ignore[arg-type]


@process(Order)
async def checkout(event: Stored[Placed], run: Run) -> None:
    await asyncio.wait([run.sleep("nap", 1), asyncio.create_task(run.step("a", refund, 1, timeout=5))])
    await asyncio.wait([run.sleep("deadline", 1), run.step("race", refund, 1)])
    print((await run.step("b", charge, 5, "EUR", tries=3)).quantty)  # type: ignore[attr-defined]
    print((await run.step("c", refund, 5)).quantty)  # type: ignore[attr-defined]
    await run.step("d", charge, 5)  # type: ignore[arg-type]
    await run.step("e", charge, "EUR", 5)  # type: ignore[arg-type]
    await run.step("f", refund, 5, trys=3)  # type: ignore[call-overload]
    print((await run.wait_for(Order, "o", Placed)).data.custmer)  # type: ignore[attr-defined]


@process(Order)  # type: ignore[arg-type]
async def swapped(send: Send, event: Stored[Placed]) -> None:
    pass


async def calls(client: Client, other: AsyncClient) -> None:
    client.send("o", Order.pay(amont=5))  # type: ignore[call-arg]
    client.send("o", Order.pay("5"))  # type: ignore[arg-type]
    client.send("o", Order.pai(5))  # type: ignore[attr-defined]
    client.send("a", Account.balance_())  # type: ignore[arg-type]
    print(client.send("a", Account.deposit(1)).reply.balanse)  # type: ignore[attr-defined]
    print((await other.query("a", Account.balance_())).balanse)  # type: ignore[attr-defined]
    print(client.state(Order, "o").statos)  # type: ignore[attr-defined]
    print(given(Order).when(Order.confirm()).state.statos)  # type: ignore[attr-defined]
    client.together(("o", Order.confirm()), ("a", Account.balance_()))  # type: ignore[arg-type]
    client.together(("o", Order.confirm()), Account.deposit(1))  # type: ignore[arg-type]


def plans(order: Order) -> None:
    Timer("t", Order.remnd(), days=3)  # type: ignore[attr-defined]
    Timer("t", Order.pay(), days=3)  # type: ignore[call-arg]
    Timer("t", order.remind(), days=3)  # type: ignore[arg-type]
    Timer("t", Account.balance_(), days=3)  # type: ignore[arg-type]
    Timer("t", Order.remind(), after=3)  # type: ignore[arg-type]
    Effect("https://mail.example/", outcome=Order.pay)
    Effect("https://mail.example/", outcome="Pay")  # type: ignore[arg-type]
    Effect("https://mail.example/", outcome=order.pay)  # type: ignore[arg-type]
    Effect("https://mail.example/", outcome=Account.balance_)  # type: ignore[arg-type]
