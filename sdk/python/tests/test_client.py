"""Both clients, against the aggregates that are built into a node."""
import asyncio
import os
import socket
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import troupe
from bed import Bed, take
from node import trouped
from troupe import AsyncClient, Client, Command, Query
from troupe import _wire as wire

OPEN, BALANCE = Command.json("account", "Open"), Query.json("account", "Balance")
ONE = Command.json("account", "Deposit", {"amount": 1})


class Clients(Bed):
    async def relay(self, lose: int, silent: bool = False) -> tuple[str, list[list[Any]]]:
        """A way to the node that loses its first answers. Its URL, and the calls of each message."""
        messages: list[list[Any]] = []

        async def frame(reader: asyncio.StreamReader) -> bytes:
            head = await reader.readexactly(8)
            return head + await reader.readexactly(int.from_bytes(head, "big"))

        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            self.stack.callback(asyncio.current_task().cancel)
            back, on = await asyncio.open_connection(self.node.host, self.node.port)
            try:
                on.write(await reader.readexactly(8))
                writer.write(await back.readexactly(8))
                while True:
                    on.write(request := await frame(reader))
                    messages.append([wire.parse(call, [0] * 17) for call in wire.parse(request[12:], [wire.MANY])[0]])
                    answer = await frame(back)
                    if len(messages) > lose:
                        writer.write(answer)
                    elif not silent:
                        break
            except (EOFError, OSError, asyncio.CancelledError):
                pass
            finally:
                on.close()
                writer.close()

        server = await asyncio.start_server(serve, "127.0.0.1", 0)
        self.stack.callback(server.close)
        return f"127.0.0.1:{server.sockets[0].getsockname()[1]}", messages

    def test_every_kind_of_call(self) -> None:
        with Client(self.node.url) as client:
            opened = client.send("a", OPEN, expected=0)
            sent = client.send("a", ONE, command_id="one", depends_on=opened.position)
            self.assertEqual((sent.reply, sent.seq, sent.events, sent.repeated), ({"balance": 1}, 2, 1, False))
            self.assertTrue(client.send("a", ONE, command_id=b"one").repeated)
            self.assertEqual(client.query("a", BALANCE, stale=True, after=sent.position), {"balance": 1})
            first, second = client.events("account", "a")
            self.assertEqual((first.name, second.depends_on), ("AccountOpened", str(opened.position)))
            self.assertEqual([client.state("account", "a", at=at)["balance"] for at in (1, second.time)], [0, 1])
            *_, last = client.feed("account", id="a", follow=False)
            self.assertEqual((last.seq, client.page("account", id="a", position=last.resume).events), (2, []))
            self.assertEqual(client.view("account_list", "account", {"id": "a"}, position=sent.position)
                             .rows[0]["balance"], 1)
            self.assertEqual(client.types("account")[0]["name"], "account")
            self.assertIn("shards", client.status())
        self.assertRaisesRegex(RuntimeError, "closed", client.status)

    async def test_errors_have_classes(self) -> None:
        client = self.client
        await client.send("e", OPEN)
        for kind, text, call in [
            (troupe.Refused, "open already", client.send("e", OPEN)),
            (troupe.Conflict, "1", client.send("e", ONE, expected=0)),
            (troupe.BadRequest, "id", client.send("e e", ONE)),
            (troupe.NotFound, "", client.query("nobody", BALANCE)),
            (troupe.TooLarge, "262144", client.send("e", Command.json("account", "Deposit", {"ref": "x" * 2**20}))),
            (troupe.Gone, "", take(client.feed(position="f2.ffffff-000001"), 1)),
            (troupe.Timeout, "", client.view("bank_totals", "totals", position="0:999999", timeout=.05)),
        ]:
            with self.assertRaisesRegex(kind, text):
                await call

    async def test_calls_share_messages_and_keep_their_order(self) -> None:
        url, messages = await self.relay(0)
        async with AsyncClient(url) as client:
            sent = await asyncio.gather(client.send("b", OPEN), *(client.send("b", ONE) for _ in range(299)))
        self.assertEqual([one.seq for one in sent], list(range(1, 301)))
        self.assertEqual(list(map(len, messages)), [128, 128, 44])

    async def test_a_lost_answer_is_asked_for_again_settled(self) -> None:
        url, messages = await self.relay(1)
        async with AsyncClient(url) as client:
            sent = await client.send("l", OPEN)
        self.assertTrue(sent.repeated)
        self.assertEqual([(call[5], call[14], call[16]) for call, in messages],
                         [(sent.command_id, 0, 1), (sent.command_id, 1, 1)])

    async def test_an_unknown_outcome_is_said_and_dead_nodes_are_left(self) -> None:
        silent, _ = await self.relay(99, silent=True)
        async with AsyncClient(silent, timeout=.05) as client:
            with self.assertRaises(troupe.Unknown) as caught:
                await client.send("u", OPEN)
        with socket.socket() as deaf:
            deaf.bind(("127.0.0.1", 0))
            async with AsyncClient([f"127.0.0.1:{deaf.getsockname()[1]}", silent, self.node.url]) as client:
                client._calls._current = client._calls.nodes[0]
                self.assertEqual((await client.send("u", OPEN, command_id=caught.exception.command_id)).seq, 1)

    async def test_readers_go_on_after_a_crash(self) -> None:
        await self.client.send("f", OPEN)
        readers = [self.client.feed("account", id="f"), self.client.events("account", "f", follow=True)]
        self.assertEqual([(await take(reader, 1))[0].seq for reader in readers], [1, 1])
        waiting = asyncio.gather(*(take(reader, 2) for reader in readers))
        await self.client.send("f", ONE)
        self.node.kill9()
        await asyncio.gather(self.client.send("f", ONE), asyncio.to_thread(self.node.start))
        self.assertEqual([[event.seq for event in events] for events in await waiting], [[2, 3], [2, 3]])

    def test_threads_share_a_client_and_close_ends_their_waits(self) -> None:
        with ThreadPoolExecutor(8) as pool, Client(self.node.url) as client:
            waiting = pool.submit(list, client.feed("account", id="never"))
            client.send("t", OPEN)
            self.assertCountEqual(pool.map(lambda _: client.send("t", ONE).seq, range(100)), range(2, 102))
        self.assertIsInstance(waiting.exception(), (troupe.Error, RuntimeError))

    def test_ipc_before_and_after_a_fork(self) -> None:
        program = ("import os, troupe\nclient = troupe.Client()\nclient.status()\nif os.fork():\n    os.wait()\n"
                   "print(client.types('account')[0]['name'])")
        with tempfile.TemporaryDirectory() as folder, subprocess.Popen(
                [trouped(), "--data", f"{folder}/data", "--rpc", f"ipc://{folder}/rpc", "--shards", "1",
                 "--cluster", "tcp://127.0.0.1:0", "--http", "127.0.0.1:0"],
                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as node:
            try:
                said = subprocess.check_output([sys.executable, "-Wignore", "-c", program], timeout=20, env=dict(
                    os.environ, TROUPE_URL=f"ipc://{folder}/rpc", PYTHONPATH=os.path.dirname(troupe.__path__[0])))
            finally:
                node.kill()
        self.assertEqual(said, b"account\naccount\n")
