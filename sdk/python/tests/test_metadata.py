"""The user's own metadata on commands, events, timers and process managers."""
import asyncio
import json
import unittest
from dataclasses import dataclass

from bed import Bed
from troupe import Aggregate, Client, Effect, Send, Stored, Timer, _tables, command, process, query
from troupe._results import Position
from troupe.testing import given, react

ANN = {"user": "änn \"a\"\n", "tenant.id": ""}


@dataclass
class Signed:
    user: str


class Sheet(Aggregate):
    @command
    def sign(self) -> Signed:
        return Signed(self.context.metadata.get("user", "nobody"))

    @command
    def later(self) -> Timer:
        return Timer("sign", Sheet.sign(), seconds=0)

    @command
    def call(self) -> Effect:
        return Effect("https://mail.example/", outcome=Sheet.sign)

    @query
    def who(self) -> str:
        return self.context.metadata["user"]


@process(Sheet)
async def copies(event: Stored[Signed], send: Send) -> None:
    if event.id == "original":
        await send("other", Sheet.sign(), metadata={**event.metadata, "user": "robot"})
        await send("none", Sheet.sign(), metadata={})
        await send(event.metadata.pop("tenant.id") or "copy", Sheet.sign())


class WithoutNode(unittest.TestCase):
    def test_the_kit_passes_it_to_commands_timers_and_outcomes(self) -> None:
        sheet = given(Sheet).when(Sheet.later(), metadata={"user": "a"}).when(Sheet.call(), metadata={"user": "b"})
        sheet.when(Sheet.sign()).then(Signed("nobody")).when_passed(seconds=1).then(Signed("a"))
        sheet.when_answered().then(Signed("b"))
        self.assertRaisesRegex(RuntimeError, "only a command has metadata", sheet.when, Sheet.who())
        self.assertEqual(react(copies, "original", Signed(""), metadata={"tenant.id": "t"})[2][0], "t")

    def test_what_a_node_would_reject_is_rejected(self) -> None:
        for said, wrong in [("expected a dict", "ann"), ("user: expected text", {"user": 7}), ("a key", {"a b": ""}),
                            ("17 keys", dict.fromkeys("abcdefghijklmnopq", "")), ("2049 bytes", {"a": "x" * 2041})]:
            self.assertRaisesRegex((TypeError, ValueError), said, given(Sheet).when, Sheet.sign(), metadata=wrong)

    def test_a_parked_event_keeps_it(self) -> None:
        event = Stored(b"{}", "sheet", "a", 1, "Signed", 1, 0, Position(0, 1), metadata=ANN)
        self.assertEqual(_tables._parked_event(json.loads(_tables._parked_text(event, "", 1))), event)


class WithNode(Bed):
    async def test_it_reaches_the_command_its_events_and_what_they_cause(self) -> None:
        await self.work(Sheet, copies)
        with Client(self.node.url) as client:
            await asyncio.to_thread(client.send, "original", Sheet.later(), metadata=ANN)
            await asyncio.to_thread(client.add_schedule, "sign", "@yearly", "yearly", Sheet.sign(), metadata=ANN)
        await self.client.run_schedule("sign")
        for id, metadata in [("original", ANN), ("other", {**ANN, "user": "robot"}), ("none", {}), ("copy", ANN),
                             ("yearly", ANN)]:
            async for event in self.client.events(Sheet, id, follow=True, timeout=60):
                self.assertEqual((event.metadata, event.data.user), (metadata, metadata.get("user", "nobody")))
                break
