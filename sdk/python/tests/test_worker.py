"""Workers with real nodes."""
import asyncio
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest import mock

import troupe
from bed import Bed
from cluster import Member
from tally import Added, Tally
from test_codec import FULL
from troupe import Aggregate, AsyncClient, Command, Query, command, event
from troupe._link import address


@event(name="Added")
@dataclass
class OldAdded:
    amount: int


class Aging(Tally):
    pass


class OldTally(Aggregate, name="aging"):
    @command
    def add(self, n: int) -> OldAdded:
        return OldAdded(n)


class Balancers(Bed):
    async def backoffs_at(self, url: str) -> list[int]:
        """Tells a worker that node 2 is at `url`. Returns the exponents of its first pauses between attempts there."""
        exponents: asyncio.Queue[int] = asyncio.Queue()

        def learn(sessions: Any, nodes: list[bytes]) -> None:
            sessions._named = {address(url): 2}
            sessions._spread()

        def pause(tries: int) -> float:
            exponents.put_nowait(tries)
            return 0

        with mock.patch("troupe._sessions.pause", pause), mock.patch("troupe._sessions.Sessions._learn", learn):
            async with await self.work(Tally):
                return [await asyncio.wait_for(exponents.get(), 30) for _ in range(4)]

    async def test_a_worker_backs_off_from_an_address_that_closes_each_connection(self) -> None:
        server = await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0)
        self.stack.callback(server.close)
        self.assertEqual(await self.backoffs_at("tcp://%s:%d" % server.sockets[0].getsockname()), [0, 1, 2, 3])

    async def test_a_worker_backs_off_from_an_address_that_leads_to_a_node_that_it_serves(self) -> None:
        with self.assertLogs("troupe") as logs:
            self.assertEqual(await self.backoffs_at(f"tcp://localhost:{self.node.port}"), [0, 1, 2, 3])
        self.assertNotIn("retrying", str(logs.output))  # Each attempt has reached the node.


class Workers(Bed):
    async def test_typed_calls(self) -> None:
        await self.work(Tally)
        client = self.client
        self.assertEqual((await client.send("a", Tally.add(100))).reply, 100)
        with self.assertRaisesRegex(troupe.Refused, "too little") as caught:
            await client.send("a", Tally.add(-101))
        self.assertEqual(caught.exception.reply, 100)
        await client.send("a", Tally.take_notes("é"))
        self.assertEqual(await client.query("a", Tally.echo(FULL)), FULL)
        now, then = await client.state(Tally, "a"), await client.state(Tally, "a", at=1)
        self.assertEqual((now, now.context.seq, then), (Tally(100, ["é"]), 2, Tally(100)))
        added, noted = [one async for one in client.events(Tally, "a")]
        self.assertEqual((added.data, added.tags, noted.data.time), (Added(100), ("big",), noted.time))

    async def test_a_bad_command_harms_no_other(self) -> None:
        await self.work(Tally)
        commands = [Tally.add(), Tally.fail(), Command.json("tally", "Add", {"m": 1}), Tally.add()]
        _, failed, bad, last = await asyncio.gather(*(self.client.send("b", one) for one in commands),
                                                    return_exceptions=True)
        self.assertRegex(repr(failed), "Internal.*KeyError: 'oops'")
        self.assertRegex(repr(bad), "BadRequest.*field m: no such field; there are n")
        self.assertEqual(last.reply, 2)
        self.assertRaisesRegex(ValueError, r"field a\[0\].b: .*lone", Command.json, "x", "Y", {"a": [{"b": "\ud83d"}]})
        self.assertIn("Traceback", await self.logged("tally/b: Fail failed"))

    async def test_large_results_and_dropped_states(self) -> None:
        await self.work(Tally, memory_mb=.001)
        for notes in [Tally.take_notes("x" * 200000, 3)] * 2 + [Tally.take_notes("y", 1000), Tally.take_notes("z")]:
            await asyncio.gather(*(self.client.send(id, notes) for id in "cd"))
        self.assertEqual(await self.client.query("c", Tally.sizes()), [200000] * 6 + [1] * 1001)

    async def test_a_new_program_upcasts_and_outlives_the_node(self) -> None:
        async with await self.work(OldTally):
            await self.client.send("v", OldTally.add(5))
        await self.work(Aging)
        self.assertEqual((await self.client.send("v", Aging.add())).reply, 6)
        self.node.kill9()
        self.node.start()
        self.assertEqual(await self.client.query("v", Aging.total()), 6)
        self.assertEqual([one.data async for one in self.client.events(Aging, "v")], [Added(5), Added(1)])

    async def test_a_hello_that_is_rejected_ends_the_worker(self) -> None:
        with self.assertRaisesRegex(troupe.BadRequest, "name"):
            await self.work(Tally, name="x" * 200)

    async def test_a_node_that_joins_is_found(self) -> None:
        folder = self.stack.enter_context(tempfile.TemporaryDirectory())
        first = Member(folder, "n1", args=["--shards", "2"])
        self.stack.callback(first.close)
        self.stack.callback(first.kill9)
        await self.work(Tally, nodes=first.url)
        second = await asyncio.to_thread(Member, folder, "n2", first.url)
        self.stack.callback(second.close)
        self.stack.callback(second.kill9)
        await self.logged("serving tally at " + second.url)
        async with AsyncClient(second.url) as client:
            self.assertEqual([(await client.send(id, Tally.add())).reply for id in "abcd"], [1] * 4)

    async def test_the_example_answers_as_the_account_in_c_and_ends_at_sigterm(self) -> None:
        async def story(type: str) -> list[object]:
            commands = [("Deposit", {"amount": 1}), ("Open", {}), ("Open", {}), ("Deposit", {})]
            commands += [("Deposit", {"amount": 2**62, "ref": "r"})] * 2
            answers = await asyncio.gather(*(self.client.send("x", Command.json(type, *one)) for one in commands),
                                           return_exceptions=True)
            return [[(getattr(one, "reason", ""), one.reply) for one in answers],
                    [(one.name, one.data) async for one in self.client.events(type, "x")],
                    await self.client.query("x", Query.json(type, "Balance"))]

        with subprocess.Popen([sys.executable, Path(__file__).parents[1] / "examples/account.py", "--type", "twin",
                               "--node", self.node.url], stderr=subprocess.PIPE, text=True) as worker:
            try:
                self.assertIn("serving twin", worker.stderr.readline())
                self.assertEqual(await story("twin"), await story("account"))
            finally:
                worker.terminate()
            self.assertEqual((worker.wait(30), worker.stderr.read()), (0, ""))
