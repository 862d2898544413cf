#!/usr/bin/env python3
"""Backward reads and deletions in live feeds: in Python, on the command line and over HTTP."""
import asyncio
import os
import sys
import unittest
from typing import Any

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import gateway  # noqa: E402
from cli import DONE, USAGE, run_troupe  # noqa: E402
from node import Node  # noqa: E402
from people import Person  # noqa: E402
from troupe import AsyncClient, Client, NotFound, Worker  # noqa: E402


class Reading(unittest.IsolatedAsyncioTestCase):
    node: Node

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = cls.enterClassContext(Node(args=["--shards", "2"]))

    async def asyncSetUp(self) -> None:
        asyncio.get_running_loop().set_debug(False)
        await self.enterAsyncContext(Worker(Person, nodes=self.node.url).running())
        self.client = await self.enterAsyncContext(AsyncClient(self.node.url))
        self.blocking = self.enterContext(Client(self.node.url))
        self.http = self.enterContext(gateway.Client(self.node))

    async def note(self, id: str, count: int, size: int = 1) -> None:
        await asyncio.gather(*(self.client.send(id, Person.note("x" * size)) for _ in range(count)))

    async def seqs(self, id: str, **options: Any) -> list[int]:
        return [event.seq async for event in self.client.events(Person, id, backwards=True, **options)]

    def page(self, id: str, query: str = "") -> tuple[list[int], int, bool]:
        page = self.http.get(f"/v1/person/{id}/events?backwards=true{query}").json
        return [event["seq"] for event in page["events"]], page["next"], page["more"]

    def printed(self, id: str, *flags: str) -> list[int]:
        done = run_troupe("events", f"person/{id}", "--backwards", *flags, url=self.node.url)
        self.assertEqual(done.code, DONE, done.err)
        return [line["seq"] for line in done.lines]

    async def test_events_come_newest_first(self) -> None:
        await self.note("ann", 401)
        everything = list(range(401, 0, -1))
        self.assertEqual(await self.seqs("ann"), everything)
        self.assertEqual(await self.seqs("ann", from_seq=1000, stale=True), everything)
        self.assertEqual([await self.seqs("ann", from_seq=seq) for seq in (2, 0)], [[2, 1], []])
        self.assertEqual(await self.seqs("nobody"), [])
        events = await asyncio.to_thread(list, self.blocking.events(Person, "ann", backwards=True))
        self.assertEqual([(event.seq, event.data.text) for event in events], [(seq, "x") for seq in everything])
        self.assertEqual(self.printed("ann"), everything)
        self.assertEqual(self.printed("ann", "--from", "7", "--limit", "2"), [7, 6])
        self.assertEqual(self.page("ann", "&limit=2"), ([401, 400], 399, True))
        self.assertEqual(self.page("ann", "&limit=2&from=2"), ([2, 1], 0, False))

    async def test_a_page_of_large_events_begins_with_the_newest(self) -> None:
        for count, size in (20, 1), (12, 60_000), (3, 1):
            await self.note("large", count, size)
        seqs, next, more = self.page("large")
        self.assertEqual((seqs, more), (list(range(35, next, -1)), True))
        self.assertEqual(await self.seqs("large"), list(range(35, 0, -1)))
        self.assertEqual(self.printed("large"), list(range(35, 0, -1)))

    async def test_a_backward_read_does_not_wait(self) -> None:
        with self.assertRaisesRegex(ValueError, "follow"):
            await self.seqs("ann", follow=True)
        self.assertEqual(run_troupe("events", "person/ann", "--backwards", "--follow", url=self.node.url).code, USAGE)
        self.assertEqual(self.http.get("/v1/person/ann/events?backwards=true&wait=1s").status, 400)

    async def test_a_switch_without_a_value_is_rejected_unless_it_used_to_be_false(self) -> None:
        for path in ("/v1/person/ann/events?backwards", "/v1/feed?deletions"):
            self.assertEqual(self.http.get(path).json.get("message"), "expected true or false", path)
        self.assertEqual(self.http.get("/v1/feed?announce").status, 200)

    async def test_a_live_feed_yields_deletions_if_it_is_asked_to(self) -> None:
        await self.note("bob", 1)
        position = (await self.client.page(Person, position="end")).position
        options: dict[str, Any] = {"position": position, "tag": "unused", "deletions": True, "timeout": 60}
        path = f"/v1/feed?type=person&tag=unused&position={position}"
        stream = iter(self.enterContext(gateway.Events(self.node, path + "&deletions=true")))
        waiting = asyncio.gather(anext(self.client.feed(Person, **options)),
                                 asyncio.to_thread(next, self.blocking.feed("person", **options)))
        await self.client.send("bob", Person.leave())
        page = await asyncio.to_thread(self.blocking.page, Person, position=position, deletions=True)
        self.assertEqual([(event.name, event.id, event.data) for event in (*await waiting, page.events[-1])],
                         [("$Deleted", "bob", None)] * 3)
        for event in next(stream), *self.http.get(path + "&deletions=true").json["events"]:
            self.assertEqual((event["event"], event["id"], event["data"]), ("$Deleted", "bob", {}))
        self.assertEqual(self.http.get(path).json["events"], [])
        self.assertEqual([event.name for event in (await self.client.page(Person, position=position)).events], ["Left"])
        with self.assertRaisesRegex(NotFound, "was deleted"):
            await self.seqs("bob", from_seq=1)


if __name__ == "__main__":
    unittest.main()
