"""Tokens and TLS, with a real node."""
import asyncio
import contextlib
import hashlib
import os
import pathlib
import sqlite3
import ssl
import tempfile
from typing import Any
from unittest import mock

from bed import Bed, take
from node import Node
from safe import SafeNode
from tally import Added, Tally
from test_client import OPEN
from troupe import (AsyncClient, Client, Forbidden, Send, Stored, Unauthenticated, Unavailable, Unknown, Worker,
                    process, projection)
from troupe._credentials import Credentials
from troupe._link import address

HOUR = 3600


class Safe(Bed):
    node: SafeNode
    fingerprint: str

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = SafeNode(args=["--shards", "4", "--workers", "1"])
        cls.addClassCleanup(cls.node.close)
        cls.fingerprint = hashlib.sha256(ssl.PEM_cert_to_DER_cert(pathlib.Path(cls.node.ca).read_text())).hexdigest()
        patch = mock.patch.dict(os.environ, cls.node.environment(cls.node.token("admin", "admin")))
        patch.start()
        cls.addClassCleanup(patch.stop)

    async def relay(self, start: Any, connect: Any, lose: Any = lambda: False) -> None:
        """Passes bytes on until `lose` says so of the node's."""
        async def pump(source: asyncio.StreamReader, sink: asyncio.StreamWriter, lose: Any) -> None:
            with contextlib.suppress(OSError), contextlib.closing(sink):
                while (data := await source.read(65536)) and not lose():
                    sink.write(data)

        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            far_reader, far_writer = await connect()
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.gather(pump(reader, far_writer, lambda: False), pump(far_reader, writer, lose))

        self.stack.callback((await start(serve)).close)

    async def test_credentials_are_taken_as_they_are_saved_and_events_say_who_it_was(self) -> None:
        token, folder = self.node.token("shop", "write"), pathlib.Path(self.stack.enter_context(
            tempfile.TemporaryDirectory()))
        (folder / "ca").write_text(pathlib.Path(self.node.ca).read_text(), "utf-16", newline="\r\n")
        (folder / "token").write_text(token + "\n", "utf-8-sig")
        for i, ca in enumerate([None, "sha256:" + self.fingerprint, f' "{self.fingerprint.upper()}"\r', folder / "ca"]):
            async with AsyncClient(token=f"Bearer {token.upper()}\r\n", ca=ca) as client:
                await client.send(f"a{i}", OPEN)
                self.assertEqual([event.by async for event in client.events("account", f"a{i}")], ["shop"])
        with mock.patch.dict(os.environ, TROUPE_TOKEN="", TROUPE_TOKEN_FILE=str(folder / "token")):
            blocking = Client()
        with blocking:
            self.assertEqual([event.by for event in blocking.events("account", "a0")], ["shop"])
            self.assertNotIn(token, repr(vars(blocking)))

    def test_what_is_wrong_is_said_without_the_token(self) -> None:
        token = os.environ["TROUPE_TOKEN"]
        for options, words in [({"token": token[:-1]}, "found 54 characters"), ({"ca": token}, "found a token"),
                               ({"nodes": token}, "has a token"), ({"ca": "sha256:12"}, "found 2"),
                               ({"ca": __file__}, "found none"), ({"nodes": "tcp://node.invalid:1"}, "unencrypted")]:
            with self.assertRaisesRegex(ValueError, words) as caught:
                Client(**options)
            self.assertNotIn(token[7:30], str(caught.exception))

    async def test_refusals_have_classes_of_their_own(self) -> None:
        async with AsyncClient(token="", timeout=HOUR) as client:
            with self.assertRaises(Unauthenticated):
                await client.status()
        async with AsyncClient(token=self.node.token("reader", "read"), timeout=HOUR) as client:
            with self.assertRaisesRegex(Forbidden, "command account"):
                await client.send("b", OPEN)
            following = asyncio.create_task(take(client.events("account", "b", follow=True), 1))
            await client.types()
            self.node.revoke("reader")
            with self.assertRaises(Unauthenticated):
                await following

    async def test_a_node_that_cannot_be_verified_is_said_at_once(self) -> None:
        plain = self.stack.enter_context(Node(args=["--shards", "4"]))
        await self.relay(lambda serve: asyncio.start_server(serve, "127.0.0.2", self.node.port),
                         lambda: asyncio.open_connection(self.node.host, self.node.port))
        elsewhere = f"tls+tcp://127.0.0.2:{self.node.port}"
        for options, words in [({"ca": "sha256:" + "0" * 64}, "have the fingerprint"), ({"ca": ""}, "TROUPE_CA"),
                               ({"nodes": elsewhere}, "mismatch"),
                               ({"nodes": elsewhere, "ca": self.fingerprint}, "mismatch"),
                               ({"nodes": "tls+" + plain.url}, "does not use TLS")]:
            async with AsyncClient(timeout=HOUR, **options) as client:
                with self.assertRaisesRegex(Unavailable, words):
                    await asyncio.wait_for(client.status(), 60)
        with self.assertRaisesRegex(Unavailable, "not trusted"):
            await asyncio.wait_for(Worker(Tally, ca="").serve(), 60)

    async def test_a_refusal_after_a_lost_answer_leaves_the_outcome_unknown(self) -> None:
        path, loses = self.stack.enter_context(tempfile.TemporaryDirectory()) + "/relay", []
        await self.relay(lambda serve: asyncio.start_unix_server(serve, path),
                         lambda: asyncio.open_unix_connection(self.node.data + "/local.sock"),
                         lambda: loses and not self.node.revoke(loses.pop()))
        self.node.token("doomed", "write")
        async with AsyncClient("ipc://" + path, token="as:doomed") as client:
            await client.types()
            loses.append("doomed")
            with self.assertRaisesRegex(Unknown, "earlier attempt .* revoked"):
                await client.send("c", OPEN)

    async def test_a_worker_serves_with_its_token_and_ends_when_that_is_revoked(self) -> None:
        source: Any = type("Source", (Tally,), {}, name="source")
        database = self.stack.enter_context(tempfile.TemporaryDirectory()) + "/db"
        seen = []

        @process(source)
        async def copy(event: Stored[Added], send: Send) -> None:
            await send("a", Tally.add())

        @projection(source, connect=lambda: sqlite3.connect(database))
        def names(event: Stored[Added], db: Any) -> None:
            seen.append(event.by)

        token = self.node.token("worker", "work *", "feed source", "command tally")
        workers = [asyncio.create_task(Worker(*parts, token=token, ca=self.fingerprint).serve())
                   for parts in ([source], [copy], [names])]
        await self.logged("serving source")
        await self.work(Tally)
        trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
        sent = await self.client.send("a", source.add(), traceparent=trace)
        effect, = await take(self.client.events(Tally, "a", follow=True), 1)
        await names.reached(sent.position, 60)
        self.assertEqual((effect.by, effect.traceparent, seen), ("worker", trace, ["admin"]))
        self.node.revoke("worker")
        ends = await asyncio.wait_for(asyncio.gather(*workers, return_exceptions=True), 60)
        self.assertEqual(list(map(type, ends)), [Unauthenticated] * 3)
        with self.assertRaisesRegex(Forbidden, "work source"):
            await asyncio.wait_for(Worker(source, token=self.node.token("other", "work tally")).serve(), 60)

    def test_nodes_that_others_name_are_not_called_without_tls(self) -> None:
        def follow(given: str) -> str:
            return Credentials([address(given)], None, None).follow(address("tcp://b.invalid:1")).url
        self.assertEqual(follow("tls+tcp://a.invalid:1"), "tls+tcp://b.invalid:1")
        self.assertRaisesRegex(ValueError, "unencrypted", follow, "tcp://127.0.0.1:1")

    async def test_a_node_that_has_got_tls_is_followed_there(self) -> None:
        async with AsyncClient(f"ipc://{self.node.data}/local.sock") as client:
            calls = client._calls
            calls.nodes = [calls.credentials.follow(address(self.node.url))]
            calls._current = calls.nodes[0]
            await client.send("d", OPEN)
            self.assertEqual([event.by async for event in client.events("account", "d")], ["admin"])

    async def test_the_files_of_token_and_authority_are_read_again(self) -> None:
        directory = pathlib.Path(self.stack.enter_context(tempfile.TemporaryDirectory()))
        with SafeNode(args=["--shards", "1"]) as other:
            (directory / "ca").write_text(pathlib.Path(other.ca).read_text())
        (directory / "token").write_text(self.node.token("first", "admin"))
        with mock.patch.dict(os.environ, TROUPE_TOKEN="", TROUPE_TOKEN_FILE=str(directory / "token")):
            client = await self.stack.enter_async_context(AsyncClient(ca=directory / "ca"))
            worker = Worker(Tally, ca=directory / "ca")
        with self.assertRaisesRegex(Unavailable, "not trusted"):
            await client.status()
        (directory / "ca").write_text(pathlib.Path(self.node.ca).read_text())
        await self.stack.enter_async_context(worker.running())
        await client.send("rotated", Tally.add())
        (directory / "token").write_text(self.node.token("second", "admin"))
        (directory / "ca").write_text("half written")
        self.node.revoke("first")
        await client.send("rotated", Tally.add())
        self.assertEqual([event.by async for event in client.events(Tally, "rotated")], ["first", "second"])
