"""Calls a TypeScript and a C aggregate through generated code, and follows their events."""
import asyncio
import unittest
from datetime import datetime, timezone

from shop import (Account, AccountMoneyDeposited, Basket, Notebook, Odd, OddEcho, Parcel, ParcelShipPayCard,
                  ParcelShipped, ParcelShipReplyPayCard)
from troupe import Client, Invalid, Send, Stored, Worker, process

check = unittest.TestCase()
at = datetime(2030, 1, 31, tzinfo=timezone.utc)
deposited = asyncio.Event()


@process(Parcel, Account)
async def fees(event: Stored[ParcelShipped | AccountMoneyDeposited], send: Send) -> None:
    if isinstance(event.data, ParcelShipped):
        await send("fees", Account.deposit(amount=len(event.data.from_)))
    elif (event.id, event.data.amount) == ("fees", 3):
        deposited.set()


async def follow() -> None:
    async with Worker(fees).running():
        await deposited.wait()


with Client() as client:
    reply = client.send("p", Parcel.ship(from_="ann", pay=ParcelShipPayCard("card", last_digits=42), at=at)).reply
    check.assertEqual((reply.pay, reply.at, reply.weight, reply.note, reply.tags),
                      (ParcelShipReplyPayCard("card", 42), at, 2**60, None, ["b"]))
    check.assertEqual([event.data.from_ for event in client.events(Parcel, "p")], ["ann"])
    check.assertEqual([(event.version, event.data.subject) for event in client.events(Notebook, "old")], [(1, "s")])
    client.send("python", Odd.delete_it(a='é😀"', class_=1))
    check.assertEqual([event.data for event in client.events(Odd, "python")], [OddEcho('é😀"', 1, '"""\\😀')])
    with check.assertRaisesRegex(Invalid, "field pay"):
        Parcel.ship("ann", {"by": "cash"}, at)  # type: ignore[arg-type]
    with check.assertRaisesRegex(TypeError, "has no code to run"):
        Worker(Basket)
    client.send("fees", Account.open())
asyncio.run(follow())
