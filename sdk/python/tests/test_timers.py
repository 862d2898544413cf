"""Timers and effects with a real node, and a receiver on loopback."""
import asyncio
import functools
import json
from datetime import datetime, timedelta, timezone
from typing import Any

import troupe
from alarm import Alarm, Heard
from bed import Bed, take
from receiver import Receiver
from tally import Added, Tally
from troupe import Effect, Query, Send, Stored, process

TEXT = '"}, <é>\n\\'


class Timers(Bed):
    options = ["--effects-allow", "127.0.0.1:*"]

    async def listing(self, id: str) -> Any:
        async with troupe.AsyncClient(self.node.url) as client:  # It waits for no call of the other one.
            return await client.query("all", Query.json("$timers", "Timers", {"entity": "alarm/" + id}))

    async def timers(self, id: str) -> dict[str, int]:
        return {item["name"]: int(item["due_ms"]) for item in (await self.listing(id)).get("items", [])}

    async def events(self, id: str, count: int) -> list[Stored[Any]]:
        return await take(self.client.events(Alarm, id, follow=True), count)

    async def test_a_timer_fires_unless_it_is_replaced_or_cleared(self) -> None:
        await self.work(Alarm)
        far, soon = datetime(2200, 1, 1, tzinfo=timezone.utc), datetime.now(timezone.utc) + timedelta(seconds=.1)
        for one in (Alarm.set("replaced", "old", 3600), Alarm.set("cleared", "cleared", 3600),
                    Alarm.set_at("far", far), Alarm.clear("cleared"), Alarm.set_at("replaced", soon)):
            self.assertEqual((await self.client.send("a", one)).events, 0)
        self.assertGreaterEqual((await self.events("a", 1))[0].time_ms, int(soon.timestamp() * 1000))
        await self.client.send("a", Alarm.set("t", TEXT, again=1))
        last = (await self.events("a", 2))[1]
        self.assertEqual(await self.client.query("a", Alarm.said()), ["replaced", TEXT])
        timers = await self.timers("a")
        self.assertEqual(timers, {"far": far.timestamp() * 1000, "again": timers["again"]})
        self.assertGreaterEqual(timers["again"], last.time_ms + 3_600_000)

    async def test_timers_that_come_due_while_no_worker_is_there(self) -> None:
        async with await self.work(Alarm):
            await asyncio.gather(*(self.client.send(id, Alarm.set("t", "fired", .3)) for id in "bc"))
        clearing = asyncio.create_task(self.client.send("c", Alarm.note("t")))
        due = max([0, *(await self.timers("b")).values(), *(await self.timers("c")).values()])
        while int((await self.listing("c"))["now_ms"]) < due + 50:
            await asyncio.sleep(.02)
        await self.work(Alarm)
        self.assertEqual((await self.events("b", 1))[0].data.word, "fired")
        # Both wait for the next turn, the clear first. On a slow machine the timer was first, and may fire.
        seq = (await clearing).seq
        await self.client.send("c", Alarm.set("end", "end"))
        events = await self.events("c", seq + 1)
        self.assertEqual([one.data.word for one in events[-2:]], ["t", "end"])
        self.assertEqual(await self.client.query("c", Alarm.said()), [one.data.word for one in events])

    async def test_effects_of_a_command_and_of_a_process_manager_have_their_outcomes(self) -> None:
        @process(Tally)
        async def telling(event: Stored[Added], send: Send) -> None:
            await send("e", Effect(receiver.url("/told"), body=b"\0\xff\xfe", done=[200], within=timedelta(days=30),
                                   timeout=timedelta(minutes=1),
                                   outcome=functools.partial(Alarm.hear, about=TEXT)).of(Alarm))

        receiver = self.stack.enter_context(Receiver(lambda _: (202, b"queued")))
        await self.work(Alarm, Tally, telling)
        await self.client.send("d", Alarm.call(receiver.url("/called"), TEXT))
        await self.client.send("t", Tally.add())
        (called,), (told,) = await self.events("d", 1), await self.events("e", 1)
        post, put = sorted(receiver.requests, key=lambda request: request.method)
        self.assertEqual((put.method, put.path, json.loads(put.body), put.headers["X-Text"]),
                         ("PUT", "/called", {"text": TEXT}, "a b"))
        self.assertEqual((post.method, post.path, post.body), ("POST", "/told", b"\0\xff\xfe"))
        self.assertEqual([one.headers["Content-Type"] == "application/json" for one in (put, post)], [True, False])
        self.assertEqual([called.data, told.data],
                         [Heard(TEXT, True, 202, "queued", put.key), Heard(TEXT, False, 202, "queued", post.key)])

    async def test_a_node_that_does_not_say_that_it_keeps_timers_is_given_none(self) -> None:
        async def carry(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            try:
                while data := await reader.read(1 << 16):
                    writer.write(data.replace(b',"timers":true', b" " * 14))
            finally:
                writer.close()

        async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            answers, calls = await asyncio.open_connection(self.node.host, self.node.port)
            await asyncio.gather(carry(reader, calls), carry(answers, writer), return_exceptions=True)

        server = await asyncio.start_server(relay, "127.0.0.1", 0)
        self.stack.callback(server.close)
        await self.work(Alarm, nodes="tcp://%s:%d" % server.sockets[0].getsockname())
        _, failed, _ = await asyncio.gather(*(self.client.send("f", one) for one in (
            Alarm.ring("before"), Alarm.ring("lost", again=1), Alarm.ring("after"))), return_exceptions=True)
        self.assertIsInstance(failed, troupe.Internal)
        self.assertIn("too old to store timers and effects", str(failed))
        self.assertEqual(await self.client.query("f", Alarm.said()), ["before", "after"])
        self.assertEqual(await self.timers("f"), {})
