"""What a worker declares, how it starts and ends, and what its clients do meanwhile."""
import asyncio
import json
import os
import signal
import socket
import sys
import threading
import unittest
import uuid
from dataclasses import dataclass, field
from datetime import date
from pathlib import Path
from typing import Any, Literal, Optional
from unittest import mock

import troupe
from bed import Bed
from tally import Added, Tally
from troupe import Aggregate, AsyncClient, Client, Command, Effect, Send, Stored, Worker, _slips, command, process
from troupe import _wire as wire
from troupe._model import model_of
from troupe._sessions import _without_releases
from troupe.testing import given

EXAMPLE = Path(__file__).parents[1] / "examples/account.py"


@dataclass
class Planned:
    days: list[date]
    pair: tuple[int, Optional[str]]
    table: dict[int, list[str]] = field(default_factory=dict)
    level: Literal[1, 2] = 1
    id: uuid.UUID = field(default_factory=uuid.uuid4)
    day: date = field(default_factory=lambda: date.today())


class Plan(Aggregate):
    @command
    def book(self) -> Effect:
        return Effect("https://hotel.example/", outcome=Plan.booked, handled=[409])

    @command
    def booked(self, ok: bool) -> Optional[Planned]:
        return None if ok else Planned([], (1, None), id=uuid.UUID(int=1), day=date.min)


class Declarations(unittest.TestCase):
    def test_fields_are_declared_in_full(self) -> None:
        with mock.patch.dict(os.environ, TROUPE_RELEASE="v7"):
            described = model_of(Plan).describe()
        fields, = (one["fields"] for one in described["messages"] if one["name"] == "Planned")
        self.assertEqual([{key: one[key] for key in one.keys() - {"name", "optional"}} for one in fields], [
            {"type": "string", "repeated": True, "format": "date"},
            {"type": "any", "repeated": True, "tuple": [{"type": "int64"}, {"type": "string", "nullable": True}]},
            {"type": "any", "map": True, "item": {"type": "string", "repeated": True}, "key": {"type": "int64"},
             "default_json": "{}"},
            {"type": "int64", "constants": ["1", "2"], "default_json": "1"},
            {"type": "string", "format": "uuid"}, {"type": "string", "format": "date"}])
        self.assertEqual((described["label"], described["source"]), ("v7", "test_releases.py"))

    def test_a_node_without_releases_is_told_only_what_it_knows(self) -> None:
        def keys(part: Any) -> set[str]:
            if isinstance(part, dict):
                return set(part).union(*map(keys, part.values()))
            return set().union(*map(keys, part)) if isinstance(part, list) else set()

        self.assertEqual(keys(_without_releases(Worker(Plan, Tally)._hello)), set(
            "name patience_ms types snapshot_version commands queries events messages enums message reply version "
            "oldest fields type repeated optional map nullable values".split()))

    def test_an_effect_names_the_statuses_that_its_outcome_handles(self) -> None:
        test = given(Plan).when(Plan.book())
        effect, = test.effects
        self.assertEqual(wire.parse(effect._request, [0] * 10 + [wire.MANY])[10], [409])
        self.assertEqual(json.loads(effect.of(Plan).payload)["handled"], [409])
        self.assertEqual(len(test.when_answered(409).events), 1)
        self.assertRaisesRegex(ValueError, "needs an `outcome`", Effect, effect.url, handled=[409])
        self.assertRaisesRegex(ValueError, "200 counts as done", Effect, effect.url, outcome=Plan.booked, handled=[200])

    def test_the_patience_may_come_from_the_environment(self) -> None:
        with mock.patch.dict(os.environ, TROUPE_PATIENCE="600"):
            self.assertEqual(Worker(Plan)._hello["patience_ms"], 600000)
            self.assertEqual(Worker(Plan, patience=1)._hello["patience_ms"], 1000)
        with mock.patch.dict(os.environ, TROUPE_PATIENCE="long"):
            self.assertRaisesRegex(ValueError, "TROUPE_PATIENCE: expected .* found long", Worker, Plan)

    def test_the_patience_of_the_environment_takes_a_unit(self) -> None:
        for text, ms in ("500ms", 500), ("1.5s", 1500), ("1m30s", 90000), ("10 Minutes", 600000), ("1e1s", 10000):
            with mock.patch.dict(os.environ, TROUPE_PATIENCE=text):
                self.assertEqual(Worker(Plan)._hello["patience_ms"], ms)
        for text in "5M", "1,5s", "-5s", "1m30", "50ms", "1d", "5 parsecs":
            with mock.patch.dict(os.environ, TROUPE_PATIENCE=text):
                self.assertRaisesRegex(ValueError, "TROUPE_PATIENCE: expected .* found " + text, Worker, Plan)


class Lives(Bed):
    async def example(self, *arguments: str) -> asyncio.subprocess.Process:
        worker = await asyncio.create_subprocess_exec(sys.executable, EXAMPLE, "--node", self.node.url, *arguments,
                                                      stderr=asyncio.subprocess.PIPE)
        self.stack.push_async_callback(worker.wait)
        self.stack.callback(lambda: worker.returncode is None and worker.kill())
        return worker

    async def test_a_rejected_worker_ends_with_the_message_of_the_node(self) -> None:
        await self.client.send("kept", Command.json("account", "Open"))  # The example now keeps its name.
        worker = await self.example("--type", "account")
        said = (await worker.communicate())[1].decode()
        self.assertRegex(said, r"\Atroupe: the node does not accept this worker: .*account.*\n\Z")
        self.assertEqual(worker.returncode, 1)

    async def test_at_sigterm_another_worker_takes_over_and_no_call_fails(self) -> None:
        workers = [await self.example("--type", "leaving", "--patience-ms", "60000") for _ in range(2)]
        for worker in workers:
            self.assertIn(b"serving", await worker.stderr.readline())

        async def deposit(id: str) -> int:
            await self.client.send(id, Command.json("leaving", "Open"))
            for count in range(20):
                if (id, count) == ("0", 5):
                    workers[0].send_signal(signal.SIGTERM)
                sent = await self.client.send(id, Command.json("leaving", "Deposit", {"amount": 1}))
            return int(sent.reply["balance"])

        self.assertEqual(await asyncio.gather(*(deposit(str(n)) for n in range(20))), [20] * 20)
        self.assertEqual(((await workers[0].communicate())[1], workers[0].returncode), (b"", 0))

    async def test_a_rehearsal_goes_only_to_its_address_and_runs_no_consumer(self) -> None:
        @process(Tally)
        async def manager(event: Stored[Added], send: Send) -> None:
            pass

        with socket.socket() as deaf, mock.patch.dict(os.environ, TROUPE_REHEARSAL=self.node.url):
            deaf.bind(("127.0.0.1", 0))
            worker = Worker(Tally, manager, nodes=f"tls+tcp://127.0.0.1:{deaf.getsockname()[1]}", token="no token")
            async with worker.running(timeout=60):
                self.assertEqual(worker._followers, [])

    async def test_running_gives_up_after_its_timeout(self) -> None:
        with socket.socket() as deaf, self.assertRaisesRegex(troupe.Unavailable, "no node has accepted .* 0.05 s"):
            deaf.bind(("127.0.0.1", 0))
            async with Worker(Tally, nodes=f"127.0.0.1:{deaf.getsockname()[1]}").running(timeout=.05):
                pass

    async def test_calls_that_wait_hold_up_no_others(self) -> None:
        ready, release, done = (threading.Event() for _ in range(3))

        class Slow(Aggregate):
            @command
            def wait(self) -> None:
                release.wait()

        async def serve() -> None:
            async with Worker(Slow, nodes=self.node.url, patience=600).running():
                ready.set()
                await asyncio.to_thread(done.wait)

        thread = asyncio.create_task(asyncio.to_thread(asyncio.run, serve()))
        self.stack.push_async_callback(asyncio.wait, [thread])
        self.stack.callback(lambda: (release.set(), done.set()))
        self.assertTrue(await asyncio.to_thread(ready.wait, 60))
        await self.work(Tally)
        waiting = []
        for id in "abcd":
            waiting.append(asyncio.create_task(self.client.send(id, Slow.wait(), timeout=300)))
            await asyncio.create_task(self.client.send("w", Tally.add()))  # It is made at the same moment.
        lane, = self.client._calls._lanes[asyncio.get_running_loop()].given.values()
        while any(group.queue for group in lane._groups.values()):
            self.assertFalse(waiting[0].done())
            await self.client.status()
        with self.assertRaises(troupe.BadRequest):  # The node answers this call of the same type by itself.
            await self.client.send("no id", Slow.wait())
        release.set()
        await asyncio.gather(*waiting)

    async def test_a_client_serves_one_event_loop_after_another(self) -> None:
        for _ in range(2):
            self.assertIn("shards", await asyncio.to_thread(asyncio.run, self.client.status()))
        self.assertIn("shards", await self.client.status())

    async def test_a_state_has_the_time_that_it_was_asked_for(self) -> None:
        await self.work(Tally)
        await self.client.send("t", Tally.add())
        event, = [one async for one in self.client.events(Tally, "t")]
        self.assertEqual((await self.client.state(Tally, "t", at=event.time)).context.time, event.time)
        self.assertGreaterEqual((await self.client.state(Tally, "t")).context.time, event.time)

    async def test_a_blocking_call_in_the_loop_of_a_worker_is_warned_of(self) -> None:
        await self.work(Tally)
        _slips._reported.clear()
        with Client(self.node.url) as client:
            client.status()
        await self.logged("the blocking Client is called in the event loop of a worker")

    async def test_arguments_that_cannot_be_used_are_not_passed_over(self) -> None:
        client: AsyncClient = self.client
        for said, call in [("one entity", client.page(Tally, id=False)), ("one entity", client.page(Tally, id=[])),
                           ("tag: expected", client.page(Tally, tag=[])), (r"write \*types", client.page([Tally])),
                           ("needs parts", client.page(Tally, part=1)), ("type comes first", client.state("a", Tally)),
                           ("expected command_id", client.send("a", Tally.add(), command_id=1.5))]:
            with self.assertRaisesRegex((TypeError, ValueError), said):
                await call
        self.assertRaisesRegex(TypeError, "str, UUID or int", given, Tally, id=None)
