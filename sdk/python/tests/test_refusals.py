"""Refusals with a class, commands that need an existing or a new entity, ids that are not text, lists, schedules."""
import asyncio
import pickle
import unittest
from dataclasses import dataclass
from decimal import Decimal
from typing import Any
from uuid import UUID, uuid4

import troupe
from bed import Bed
from troupe import (Aggregate, Client, Command, EntityExists, EntityNotFound, NamedRefusal, Refused, Reply, Send, Step,
                    Stored, _refusals, command, process, query, require)
from troupe._model import model_of
from troupe.testing import given, react


@dataclass
class Changed:
    by: Decimal


@dataclass
class Left:
    balance: Decimal


class InsufficientFunds(NamedRefusal):
    def __init__(self, balance: Decimal, wanted: Decimal) -> None:
        super().__init__(f"only {balance} left", Left(balance))
        self.balance, self.wanted = balance, wanted


@dataclass
class Banned(NamedRefusal):
    kind: str
    who: UUID | None = None


class Purse(Aggregate):
    balance: Decimal = Decimal(0)

    class Locked(NamedRefusal):
        pass

    @command(must_be_new=True)
    def open(self, amount: Decimal) -> Changed:
        return Changed(amount)

    @command(must_exist=True)
    def take(self, amount: Decimal) -> Reply[Left, Changed]:
        require(amount <= self.balance, InsufficientFunds(self.balance, amount))
        return Reply(Left(self.balance - amount), Changed(-amount))

    @command
    def fail(self, how: str, text: str = "") -> None:
        raise {"plain": Refused(text), "banned": Banned(text, UUID(int=7)), "locked": self.Locked(text)}[how]

    @query
    def peek(self) -> int:
        raise self.Locked

    def evolve(self, event: Changed) -> None:
        self.balance += event.by


class Locked(NamedRefusal):
    """Has the name of the class in Purse."""


seen: list[object] = []


def screen() -> None:
    raise Banned("fraud", UUID(int=9))


@process(Purse, start="now")
async def fees(event: Stored[Changed], send: Send, step: Step) -> None:
    try:
        await send(404, Purse.take(Decimal(1)))
    except EntityNotFound as refusal:
        seen.append(refusal.reason)
    try:
        await send(UUID(event.id), Purse.take(Decimal(100)))
    except InsufficientFunds as refusal:
        seen.append(refusal.balance)
    try:
        await step("screen", screen)
    except Banned as refusal:
        seen.append(refusal.who)
    if len(seen) == 3:
        raise RuntimeError("the first run fails, so the second is replayed")


class WithoutNode(unittest.TestCase):
    def test_the_kit_checks_class_and_fields(self) -> None:
        purse = given(Purse, Changed(Decimal(5)), id=uuid4()).when(Purse.take(Decimal(6)))
        purse.then_refused(InsufficientFunds, wanted=Decimal(6)).then_refused(reason="only 5").then_refused(Refused)
        self.assertRaises(AssertionError, purse.then_refused, Banned)
        self.assertRaises(AssertionError, purse.then_refused, "InsufficientFunds")
        self.assertRaises(AssertionError, purse.then_refused, InsufficientFunds, wanted=Decimal(7))
        purse.when(Purse.open(Decimal(1))).then_refused(EntityExists).when(Purse.peek()).then_refused(Purse.Locked)
        self.assertRaises(AssertionError, purse.when(Purse.take(Decimal(1))).then_refused)
        given(Purse, id=7).when(Purse.take(Decimal(0))).then_refused(EntityNotFound).then_refused("purse/7 does not")

    def test_the_kit_reports_a_field_that_would_be_lost(self) -> None:
        self.assertRaisesRegex(AssertionError, "Banned.kind does not reach", given(Purse).when,
                               Purse.fail("banned", "x" * 400))

    def test_a_refusal_survives_pickle_as_task_queues_need(self) -> None:
        copy = pickle.loads(pickle.dumps(InsufficientFunds(Decimal(1), Decimal(2))))
        self.assertEqual((str(copy), copy.wanted, copy.reply), ("only 1 left", 2, Left(Decimal(1))))

    def test_react_takes_any_id_and_returns_text(self) -> None:
        seen.clear()
        id = uuid4()
        self.assertEqual([to for to, _ in react(fees, id, Changed(Decimal(1)))], ["404", str(id)])

    def test_another_subclass_of_refused_sends_only_its_reason(self) -> None:
        """Earlier programs have such classes, and their callers compare the text."""
        class Old(Refused):
            def __init__(self, left: int) -> None:
                super().__init__(f"only {left} left")
                self.left = left

        self.assertEqual(_refusals.text_of(Old(5)), "only 5 left")
        self.assertIs(type(_refusals.parse("no [Old {}]")), Refused)
        self.assertRaisesRegex(TypeError, "derive it from NamedRefusal", given(Purse).then_refused, Old)

    def test_the_text_cannot_name_other_classes_or_attributes(self) -> None:
        for kind in ("SystemExit", "Timeout", "Popen", "Refused"):
            refusal = _refusals.parse('no [%s {"a":1.5}]' % kind)
            self.assertEqual((type(refusal), refusal.reason, refusal.kind, refusal.fields),
                             (Refused, "no", kind, {"a": 1.5}))
        refusal = _refusals.parse('no [EntityExists {"__class__":1,"args":[],"with_traceback":1,"reason":"x"}]')
        self.assertEqual((type(refusal), str(refusal), refusal.fields), (EntityExists, "no", {}))
        self.assertEqual(_refusals.parse("no [A {b}]").reason, "no [A {b}]")

    def test_options_of_a_command_are_checked_and_make_a_new_release(self) -> None:
        wrong: Any = command
        self.assertRaises(TypeError, wrong, must_exist=True, must_be_new=True)
        self.assertRaises(TypeError, wrong, "must_exist")

        def code(**options: bool) -> str:
            class Door(Aggregate):
                @command(**options)
                def knock(self) -> None:
                    pass
            return str(model_of(Door).describe()["code"])
        self.assertEqual(len({code(), code(must_exist=True), code(must_be_new=True)}), 3)


class WithNode(Bed):
    async def refused(self, id: Any, message: Command[Any], **options: Any) -> Any:
        with self.assertRaises(Refused) as caught:
            await self.client.send(id, message, **options)
        return caught.exception

    async def test_a_refusal_arrives_as_its_class_also_when_it_is_repeated(self) -> None:
        await self.work(Purse)
        self.assertIsInstance(await self.refused(1, Purse.take(Decimal(1))), EntityNotFound)
        await self.client.send(1, Purse.open(Decimal("5.10")))
        self.assertIsInstance(await self.refused("1", Purse.open(Decimal(1))), EntityExists)
        key = uuid4()
        for command_id in (key, str(key)):
            refusal = await self.refused(1, Purse.take(Decimal(6)), command_id=command_id, settled=True)
            self.assertEqual((type(refusal), str(refusal), refusal.fields, refusal.reply),
                             (InsufficientFunds, "only 5.10 left", {"balance": Decimal("5.10"), "wanted": Decimal(6)},
                              Left(Decimal("5.10"))))
            await self.client.send(1, Purse.take(Decimal(1)))
        with self.assertRaises(Purse.Locked):
            await self.client.query(1, Purse.peek())

    async def test_any_text_survives_and_never_passes_for_a_kind(self) -> None:
        await self.work(Purse)
        forged = 'é\n"x" [EntityExists {}]'
        self.assertEqual(await self.refused(2, Purse.fail("banned", forged)), Banned(forged, UUID(int=7)))
        for text in (forged, "x" * 378 + " [EntityExists {}] and more"):
            self.assertIs(type(await self.refused(2, Purse.fail("plain", text))), Refused)
        refusal = await self.refused(2, Purse.fail("locked", "é" * 1000))
        self.assertEqual((type(refusal), set(refusal.reason)), (Purse.Locked, {"é"}))
        refusal = await self.refused(2, Purse.fail("banned", "x" * 1000))
        self.assertEqual((type(refusal), refusal.who), (Banned, UUID(int=7)))
        await self.logged("Banned.kind does not reach the caller")

    async def test_a_process_manager_catches_the_classes_also_in_a_replay(self) -> None:
        seen.clear()
        await self.work(Purse, fees)
        sent = await self.client.send(uuid4(), Purse.open(Decimal(3)))
        await self.client.wait_for(fees, sent.position, timeout=60)
        self.assertEqual(seen[:6], ["purse/404 does not exist", Decimal(3), UUID(int=9)] * 2)

    async def test_ids_come_back_as_text_and_following_can_time_out(self) -> None:
        await self.work(Purse)
        for id in (uuid4(), 0, -1 << 70):
            await self.client.send(id, Purse.open(Decimal(1)))
            self.assertEqual((await self.client.state(Purse, id)).context.id, str(id))
            self.assertEqual([one.id async for one in self.client.events(Purse, id, timeout=60)], [str(id)])
            self.assertEqual([one.id async for one in self.client.feed(Purse, id=id, follow=False)], [str(id)])
        for wrong in (True, 1.0, b"a", None):
            with self.assertRaisesRegex(TypeError, "str, UUID or int"):
                await self.client.send(wrong, Purse.open(Decimal(1)))
        with Client(self.node.url) as client:
            for events in (client.events(Purse, 0, from_seq=2, follow=True, timeout=.05),
                           client.feed(Purse, id="nobody", timeout=.05)):
                with self.assertRaisesRegex(troupe.Timeout, "no event has arrived"):
                    await asyncio.to_thread(list, events)

    async def test_the_entities_of_a_type_are_listed_across_pages(self) -> None:
        await self.work(Purse)
        ids = [f"é{n:04}" for n in range(1001)]
        await asyncio.gather(*[self.client.send(id, Purse.open(Decimal(1))) for id in ids])
        self.assertEqual([one async for one in self.client.entities(Purse, prefix="é")], [(id, 1) for id in ids])
        with Client(self.node.url) as client:
            self.assertEqual(len(await asyncio.to_thread(list, client.entities("purse", prefix="é"))), len(ids))
            page = await asyncio.to_thread(client.entity_page, Purse, after=ids[0], limit=2)
        self.assertEqual(([one.id for one in page.entities], page.next), (ids[1:3], ids[2]))
        self.assertEqual(await self.client.entity_page(Purse, prefix="ö"), troupe.EntityPage([], None))
        with self.assertRaises(troupe.NotFound):
            await self.client.entity_page("nothing")

    async def test_a_client_manages_schedules(self) -> None:
        await self.work(Purse)

        def manage(client: Client) -> None:
            added = client.add_schedule("gift", "@yearly", 77, Purse.open(Decimal(2)), missed="skip")
            self.assertEqual((added.type, added.id, added.command, added.missed, added.last),
                             ("purse", "77", "Open", "skip", None))
            self.assertEqual(added.next and (added.next.month, added.next.day), (1, 1))
            paused = client.pause_schedule("gift")
            self.assertEqual((paused.state, paused.next), ("paused", None))
            self.assertEqual(client.resume_schedule("gift").state, "waiting")
            client.run_schedule("gift")
            self.assertEqual(next(client.events(Purse, 77, follow=True, timeout=60)).data, Changed(Decimal(2)))
            client.remove_schedule("gift")
            self.assertRaises(troupe.NotFound, client.remove_schedule, "gift")
            self.assertRaises(ValueError, client.pause_schedule, "")
            self.assertRaisesRegex(troupe.BadRequest, "rule", client.add_schedule, "a", "often", 1, Purse.fail("plain"))

        with Client(self.node.url) as client:
            await asyncio.to_thread(manage, client)
        names = [f"s{n:03}" for n in range(101)]
        await asyncio.gather(*[self.client.add_schedule(name, "@yearly", 1, Purse.fail("plain")) for name in names])
        self.assertEqual([one.name for one in await self.client.schedules()], names)
