#!/usr/bin/env python3
"""The commands that a node sends for runs: only what a token may send, and no repeat that would go unnoticed.

    python3 tests/integration/run_commands.py        TROUPED and TROUPE name the programs, else build/release
"""
import asyncio
import base64
import os
import sys
import unittest
from dataclasses import dataclass

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client"), os.path.join(HERE, "..", "..", "sdk", "python")]
import consumers  # noqa: E402
import troupe_client as tc  # noqa: E402
import troupe_worker  # noqa: E402
from cli import run_troupe  # noqa: E402
from node import Node, until  # noqa: E402
from safe import TRAIL, SafeNode  # noqa: E402
from troupe import (Aggregate, AsyncClient, Forbidden, NotFound, Run, RunCancelled, Stored, Worker,  # noqa: E402
                    Command, command, process)


@dataclass
class Asked:
    of: str
    waits: bool


@dataclass
class Paid:
    pass


class Wish(Aggregate):
    @command
    def ask(self, of: str, waits: bool = False) -> Asked:
        return Asked(of, waits)


class Purse(Aggregate):
    @command
    def pay(self) -> Paid:
        return Paid()


@process(Wish)
async def granting(event: Stored[Asked], run: Run) -> str:
    if event.data.waits:
        await run.wait_for(Purse, event.data.of, Paid)
    await run.send(event.data.of, Purse.pay())
    return "paid"


class Case(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)

    async def reason(self, handle, text, state=None):
        async with asyncio.timeout(120):
            while text not in (status := await handle.status()).reason or state not in (None, status.state):
                await asyncio.sleep(.05)
        return status

    async def payments(self, client, id):
        try:
            return len([event async for event in client.events(Purse, id)])
        except NotFound:
            return 0


class Tokens(Case):
    async def asyncSetUp(self):
        await super().asyncSetUp()
        self.node = self.enterContext(SafeNode(tls=False))
        self.admin = self.node.token("root", "admin")
        self.client = await self.enterAsyncContext(AsyncClient(self.node.url, token=self.admin))
        self.rights = "process granting", "feed wish/*", "feed purse/eu-*", "command purse/eu-*"
        await self.enterAsyncContext(Worker(Wish, Purse, nodes=self.node.url, token=self.admin).running())
        await self.enterAsyncContext(
            Worker(granting, nodes=self.node.url, token=self.node.token("saga", *self.rights)).running())

    async def test_a_run_does_only_what_its_workers_token_may_do(self):
        allowed, sends, waits = [self.client.run_of(granting, await self.client.send(id, Wish.ask(*ask)))
                                 for id, ask in (("a", ["eu-1"]), ("b", ["us-1"]), ("c", ["us-2", True]))]
        self.assertEqual(await allowed.result(), "paid")
        self.assertEqual([event.by async for event in self.client.events(Purse, "eu-1")], ["saga"])
        for handle, text in ((sends, 'lacks the permission "command purse/us-1 Pay"'), (waits, "feed purse/us-2")):
            status = await self.reason(handle, text)
            self.assertEqual((status.state, list(status.operations)), ("halted", []))
        self.assertEqual(await self.payments(self.client, "us-1"), 0)

    async def test_a_run_cannot_do_more_through_the_node_than_its_worker_can(self):
        schedule = {"name": "s", "entity": "purse/us-1", "command": "Pay", "rule": "every 1s"}

        @process(Wish)
        async def sly(event: Stored[Asked], run: Run) -> None:
            await run.send(*(("0", Command.json("$runs", "Cancel", {"process": "granting", "offset": 1})),
                             ("all", Command.json("$timers", "Add", schedule)))[event.data.waits])

        token = self.node.token("sly", "process sly", "feed wish/*", "command purse/eu-*", "timers")
        await self.enterAsyncContext(Worker(sly, nodes=self.node.url, token=token).running())
        for id, text in enumerate(("may not send commands to $runs", 'lacks the permission "command purse/us-1 Pay"')):
            await self.reason(self.client.run_of(sly, await self.client.send(id, Wish.ask("eu-1", bool(id)))), text)

    async def test_the_commands_of_a_run_are_audited_like_those_of_a_client(self):
        def audited(token):
            entries = [event.payload for event in raw.events(*TRAIL).events if "purse" in event.payload["what"]]
            return {(one["what"], one["outcome"].split(":")[0]) for one in entries if one["token"] == token}

        @process(Wish)
        async def tidy(event: Stored[Asked], run: Run) -> None:
            await run.send(event.data.of, Purse.pay())
            await run.send(event.data.of, Command.json("purse", "$Delete", {}))

        rights = "process tidy", "feed wish/*", "command purse/eu-*", "erase purse/eu-*"
        raw = self.enterContext(self.node.client(self.admin))
        await self.enterAsyncContext(Worker(tidy, nodes=self.node.url, token=self.node.token("run", *rights)).running())
        await self.client.run_of(tidy, await self.client.send("a", Wish.ask("eu-1"))).result()
        await self.reason(self.client.run_of(tidy, await self.client.send("b", Wish.ask("us-1"))), "lacks")
        direct = self.enterContext(self.node.client(self.node.token("client", *rights)))
        for id, name in (("eu-2", "Pay"), ("eu-2", "$Delete"), ("us-1", "Pay")):
            await asyncio.to_thread(direct.command, "purse", id, name, {})
        for token, id in (("client", "eu-2"), ("run", "eu-1")):
            wanted = {("command purse/%s $Delete" % id, "ok"), ("command purse/us-1 Pay", "forbidden")}
            await asyncio.to_thread(until, self, lambda token=token, wanted=wanted: audited(token) == wanted)

    async def test_a_token_for_an_entity_reaches_only_its_runs(self):
        own, other = [await self.client.send(id, Wish.ask("eu-never", True)) for id in ("own", "other")]
        for sent in (own, other):
            await self.reason(self.client.run_of(granting, sent), "Paid", "waiting")
        tokens = self.node.token("reader", "events wish/own"), self.node.token("owner", "command wish/own")
        reader, owner = [await self.enterAsyncContext(AsyncClient(self.node.url, token=token)) for token in tokens]
        self.assertEqual((await reader.run_of(granting, own).status()).state, "waiting")
        for call in (reader.run_of(granting, other).status, reader.run_of(granting, other).result,
                     reader.run_of(granting, own).cancel, owner.run_of(granting, own).status,
                     owner.run_of(granting, other).cancel):
            with self.assertRaises(Forbidden):
                await call()
        raw = self.enterContext(self.node.client(tokens[0]))
        for ask, code in (({"id": "own"}, tc.OK), ({"id": "other"}, tc.FORBIDDEN), ({"type": ""}, tc.FORBIDDEN)):
            answer = await asyncio.to_thread(raw.query, "$runs", "all", "Runs", {"type": "wish", **ask})
            self.assertEqual(answer.code, code, answer)
        await owner.run_of(granting, own).cancel()
        with self.assertRaises(RunCancelled):
            await reader.run_of(granting, own).result()
        self.assertEqual((await self.client.run_of(granting, other).status()).state, "waiting")

    async def test_the_calls_between_nodes_need_the_role_admin(self):
        raw = self.enterContext(self.node.client(self.node.token("second", *self.rights)))
        for call, name, ask in ((raw.query, "Status", {}), (raw.query, "Borrow", {}), (raw.command, "Wake", {}),
                                (raw.command, "Watch", {}), (raw.command, "Skip", {"process": "other"}),
                                (raw.query, "Open", {"process": "granting", "relayed": True}),
                                (raw.query, "Open", {"process": "other"})):
            self.assertEqual((await asyncio.to_thread(call, "$runs", "0", name, ask)).code, tc.FORBIDDEN, name)


class LargeEvents(Case):
    async def test_an_awaited_event_that_is_too_large_as_json_makes_the_run_stuck(self):
        @process(Wish)
        async def shopping(event: Stored[Asked], run: Run) -> None:
            await run.wait_for("household", event.data.of, "GroceriesPutAway")

        def shop(id):
            """Each of these 200,000 bytes becomes six in JSON."""
            payload = tc.chunk(1, b"\1" * 200) * 1000 + tc.chunk(2, b"shop")
            self.assertEqual(raw.command("household", id, "PickupGroceries", payload, json=False).code, tc.OK)

        node = self.enterContext(Node(args=["--shards", "2"]))
        raw = self.enterContext(tc.TroupeClient(node.host, node.port, timeout=consumers.PATIENCE))
        client = await self.enterAsyncContext(AsyncClient(node.url))
        shop("before")
        async with Worker(Wish, shopping, nodes=node.url).running():
            runs = [client.run_of(shopping, await client.send(id, Wish.ask(id))) for id in ("before", "after")]
            await self.reason(runs[1], "GroceriesPutAway")
            shop("after")
            async with asyncio.timeout(120):
                for run in runs:
                    while not (await self.reason(run, "over 512 KiB")).stuck:
                        await asyncio.sleep(.2)
        self.assertEqual(node.terminate(), 0, node.log())


class LongOutage(Case):
    def relayed_step(self, raw, id):
        """Joins as a worker of an older package. Returns it, and its call for the id of a command."""
        worker = consumers.Worker(raw, "older", types=["wish"])
        while (delivery := worker.take()[0])["events"][0].id != id:
            worker.report(delivery)
        return worker, lambda: worker.step(delivery, 0, "bob")

    def import_until(self, raw, offset):
        event = tc.chunk(6, "Added") + tc.number(7, 1) + tc.chunk(8, "{}") + tc.number(9, 1)
        page = b"".join(tc.chunk(1, tc.number(3, seq) + event) for seq in range(1, 2001))
        reached = 0
        while reached < offset:
            sent = raw.command("counter", f"{offset}-{reached}", "$Import", page, json=False)
            self.assertEqual(sent.code, tc.OK, sent)
            reached = sent.offset

    async def command_id(self, step):
        async with asyncio.timeout(120):
            while (answer := await asyncio.to_thread(step)).code == tc.BUSY:
                pass
        return base64.b64decode(answer.payload["command_id"])

    async def proceed(self, node, name, handle):
        done = await asyncio.to_thread(run_troupe, "process", "continue", name, str(handle.position), url=node.url)
        self.assertEqual(done.code, 0, done.err)

    async def test_a_command_that_its_target_may_have_forgotten_waits_for_an_operator(self):
        node = self.enterContext(Node(args=["--shards", "1", "--roles", "write"]))
        client = await self.enterAsyncContext(AsyncClient(node.url))
        async with Worker(Purse, nodes=node.url).running():
            pass
        await self.enterAsyncContext(Worker(Wish, granting, nodes=node.url).running())
        old = client.run_of(granting, await client.send("old", Wish.ask("old")))
        await self.reason(old, "Pay")
        await client.send("barrier", Wish.ask("barrier", True))  # The journal's entry is committed before this.
        node.kill9()
        node.restart()  # Nobody knows now whether the command has taken effect.
        raw = self.enterContext(tc.TroupeClient(node.host, node.port, timeout=consumers.PATIENCE))
        older = client.run_of("older", await client.send("older", Wish.ask("older", True)))
        worker, step = await asyncio.to_thread(self.relayed_step, raw, "older")
        first_id = await self.command_id(step)
        worker.report(leave=True)
        self.addCleanup(troupe_worker.Worker(node.url, troupe_worker.Counter()).close)
        # The window's edge will be in the first import, whose records have a time in 1970.
        await asyncio.to_thread(self.import_until, raw, 200_000)
        done = await asyncio.to_thread(run_troupe, "bench", "--seconds", "2", "--entities", "100",
                                       "--payload", "16", "--callers", "2048", url=node.url)
        self.assertEqual(done.code, 0, done.err)
        await asyncio.to_thread(self.import_until, raw, 1_100_000)
        self.assertTrue((await self.reason(old, "would not recognize a repeat")).stuck)

        _, step = await asyncio.to_thread(self.relayed_step, raw, "older")
        self.assertEqual((await asyncio.to_thread(step)).code, tc.BUSY)
        await self.reason(older, "would not recognize a repeat")
        self.assertEqual((await asyncio.to_thread(step)).code, tc.BUSY)
        await self.proceed(node, "older", older)
        self.assertEqual(await self.command_id(step), first_id)

        new = client.run_of(granting, await client.send("new", Wish.ask("new")))
        await self.reason(new, "Pay")
        await client.send("barrier", Wish.ask("barrier", True))
        node.kill9()
        node.restart()
        await self.enterAsyncContext(Worker(Purse, nodes=node.url).running())
        self.assertEqual(await new.result(), "paid")
        self.assertEqual(await self.payments(client, "old"), 0)
        await self.proceed(node, "granting", old)
        self.assertEqual((await old.result(), await self.payments(client, "old")), ("paid", 1))


if __name__ == "__main__":
    unittest.main()
