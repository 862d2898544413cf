"""Pydantic models and tagged unions at a real node: what callers get, and what the deploy check makes of them."""
from datetime import timedelta
from typing import Any, Union
from uuid import UUID, uuid4

from bed import Bed
from test_pydantic import BODY, PLACE, PLACED, TEA, Basket, Field, HttpUrl, Order, Sepa, Visa, model
from troupe import Aggregate, BadRequest, Command, Error, command


def release(name: str, **fields: Any) -> Any:
    """An aggregate whose one model is both its command and its event."""
    made = model(**fields)

    class Keeper(Aggregate, name=name):
        @command
        def keep(self, it: made) -> made:
            return it
    return Keeper


class WithNode(Bed):
    async def test_models_are_sent_stored_and_read(self) -> None:
        await self.work(Order)
        self.assertEqual((await self.client.send("a", Order.place(PLACE))).reply, Basket())
        await self.client.send("a", Command.json("purchase", "Place", BODY))
        self.assertEqual([one.data async for one in self.client.events(Order, "a")], [PLACED, PLACED])
        self.assertEqual((await self.client.state(Order, "a")).basket.lines, [TEA, TEA])
        with self.assertRaisesRegex(BadRequest, r"field lines\[0\].unitPrice: Input should be greater than 0"):
            await self.client.send("a", Command.json("purchase", "Place", {
                **BODY, "lines": [{"sku": "a", "unitPrice": 0}]}))

    async def test_a_caller_may_omit_a_field_whose_default_varies(self) -> None:
        await self.work(release("varying", id=(UUID, Field(default_factory=uuid4))))
        self.assertEqual((await self.client.send("a", Command.json("varying", "Keep"))).seq, 1)

    async def test_the_deploy_check_sees_models(self) -> None:
        before = {"fee": (int, Field(alias="feeCents")), "link": (str, ...), "method": (Union[Sepa, Visa], ...)}
        async with await self.work(release("kept", **before)):
            await self.client.send("a", Command.json("kept", "Keep", {
                "feeCents": 1, "link": "none", "method": {"kind": "visa", "visa": "1234"}}))
        for change, said in [({"fee": (int, ...)}, "feeCents"), ({"link": (HttpUrl, ...)}, "link"),
                             ({"link": (timedelta, ...)}, "link"), ({"method": (Sepa, ...)}, "method"),
                             ({"id": (UUID, Field(default_factory=uuid4))}, "id")]:
            with self.subTest(change), self.assertRaisesRegex(Error, rf"\b{said}\b"):
                await self.work(release("kept", **{**before, **change}))
        before["cents"] = int, Field(alias=before.pop("fee")[1].alias, gt=100)
        await self.work(after := release("kept", **before))
        self.assertEqual([one.data.cents async for one in self.client.events(after, "a")], [1])
