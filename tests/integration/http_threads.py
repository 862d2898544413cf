#!/usr/bin/env python3
"""HTTP on several shard threads: which thread serves a connection, and what the threads share."""
import contextlib
import glob
import gzip
import http.client
import os
import re
import signal
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import Any

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from node import Node, until  # noqa: E402
from safe import SafeNode  # noqa: E402
from scrape import scrape  # noqa: E402
from streams import Stream  # noqa: E402
from web import Web  # noqa: E402

THREADS = 3
ARGS = ["--threads", str(THREADS), "--roles", "write", "--shards", "6"]


def loop_of(node: Any, web: Any) -> str | None:
    """The node's epoll descriptor that polls this connection; None while the connection moves."""
    ports = ":%04X" % node.http[1], ":%04X" % web.connection.sock.getsockname()[1]
    with open("/proc/net/tcp", encoding="ascii") as table:
        inodes = [int(row[9]) for row in map(str.split, table) if (row[1][-5:], row[2][-5:]) == ports]
    for path in glob.glob("/proc/%d/fdinfo/*" % node.pid) if inodes else ():
        with contextlib.suppress(OSError), open(path, encoding="ascii") as info:
            if re.search(r"^tfd:.* ino:%x " % inodes[0], info.read(), re.MULTILINE):
                return path
    return None


class Case(unittest.TestCase):
    node: Any
    accept_loop: str
    token: str | None = None

    def start(self, node: Any) -> None:
        self.node = self.enterContext(node)
        with Web(self.node) as web:
            web.get("/health/live")
            self.accept_loop = until(self, lambda: loop_of(self.node, web))

    def on_a_shard_thread(self, web: Any = None) -> Any:
        """Returns a connection that has made enough queries to move."""
        web = web or self.enterContext(Web(self.node, token=self.token))
        for _ in range(2):
            self.assertEqual(web.get("/accounts/nobody").status, 404)
        until(self, lambda: loop_of(self.node, web) not in (None, self.accept_loop))
        return web

    def assert_on_the_accept_loop(self, web: Any) -> None:
        until(self, lambda: loop_of(self.node, web) == self.accept_loop)


class Threads(Case):
    def test_concurrent_clients_use_all_threads_and_lose_nothing(self) -> None:
        def deposit(web: Any) -> None:
            for i in range(50):
                self.assertEqual(web.post("/accounts/a%d/deposits" % (i % 10), {"amount": 1}).status, 200)
                if i % 10 == 9:
                    self.assertEqual(web.get("/v1/status").status, 200)

        self.start(Node(args=ARGS))
        webs = [self.on_a_shard_thread() for _ in range(2 * THREADS)]
        self.assertEqual(len({loop_of(self.node, web) for web in webs}), THREADS)
        for i in range(10):
            self.assertEqual(webs[0].post("/v1/account/a%d/Open" % i).status, 200)
        with Stream(self.node, "/v1/feed?type=account") as stream, ThreadPoolExecutor(len(webs)) as pool:
            stream.until("id")
            list(pool.map(deposit, webs))
            self.assertEqual(len({stream.until("data")["data"] for _ in range(300)}), 300)
        self.assertEqual([webs[1].get("/accounts/a%d" % i)["balance"] for i in range(10)], [30] * 10)
        self.assertEqual(scrape(self.node).one("troupe_http_requests_total", route="/accounts/{id}/deposits"), 300)

    def test_a_single_shard_thread_shares_the_connections_with_the_accept_loop(self) -> None:
        self.start(Node(args=["--threads", "1", "--roles", "write"]))
        webs = [self.enterContext(Web(self.node)) for _ in range(8)]
        for web in webs:
            self.assertEqual([web.get("/accounts/nobody").status for _ in range(3)], [404] * 3)
        self.assertIn([loop_of(self.node, web) for web in webs].count(self.accept_loop), (3, 4))

    def test_slow_work_goes_back_to_the_accept_loop(self) -> None:
        self.start(Node(args=ARGS))
        web = self.on_a_shard_thread()
        web.post("/v1/account/a/Open")
        deposit = "/accounts/a/deposits"
        for method, path, body, headers in (
                ("GET", "/health/live", None, {}), ("GET", "/openapi.json", None, {}), ("GET", "/metrics", None, {}),
                ("GET", "/", None, {}), ("POST", deposit, b'{"amount":1}' + b" " * 100_000, {}),
                ("POST", deposit, gzip.compress(b'{"amount":1}'), {"Content-Encoding": "gzip"})):
            self.on_a_shard_thread(web).connection.request(method, path, body, headers)
            with web.connection.getresponse() as response:
                self.assertEqual(response.status, 200, (path, response.read()))
            self.assert_on_the_accept_loop(web)

    def test_an_idempotency_key_is_known_on_every_thread(self) -> None:
        self.start(Node(args=ARGS))
        first, *others = [self.on_a_shard_thread() for _ in range(THREADS)]
        for name in "abc":
            first.post("/v1/account/%s/Open" % name)
            first.post("/accounts/%s/deposits" % name, {"amount": 9})
        sent = first.post("/transfers", {"from": "a", "to": "c", "amount": 1}, Idempotency_Key="k")
        self.assertLess(sent.status, 300, sent)
        for web in others:
            said = web.post("/transfers", {"from": "b", "to": "c", "amount": 1}, Idempotency_Key="k")
            self.assertEqual((said.status, said["field"]), (422, "Idempotency-Key"))

    def test_the_limits_count_the_connections_of_all_threads(self) -> None:
        def status_of_one_more() -> int:
            with Web(self.node) as web:
                return int(web.get("/health/live").status)

        self.start(Node(args=ARGS + ["--http-connections", "6"]))
        webs = [self.on_a_shard_thread() for _ in range(6)]
        self.assertEqual(status_of_one_more(), 503)
        for web in webs[:3]:
            web.connection.request("GET", "/v1/feed", headers={"Accept": "text/event-stream"})
            self.assertEqual(self.enterContext(web.connection.getresponse()).readline(), b"retry: 1000\n")
        self.assertIn("this node takes 3", webs[3].get("/v1/feed?wait=1")["error"])
        self.assertEqual(status_of_one_more(), 200)  # Streams do not count as connections.

    def test_a_stop_answers_the_requests_of_all_threads(self) -> None:
        def deposit_until_the_stop(web: Any) -> int:
            done = 0
            with contextlib.suppress(OSError, http.client.HTTPException):
                while web.post("/accounts/a/deposits", {"amount": 1}).status == 200:
                    done += 1
            return done

        self.start(Node(args=ARGS))
        reader, *webs = [self.on_a_shard_thread() for _ in range(1 + 2 * THREADS)]
        reader.post("/v1/account/a/Open")
        with ThreadPoolExecutor(len(webs)) as pool:
            counts = pool.map(deposit_until_the_stop, webs)
            until(self, lambda: reader.get("/accounts/a")["balance"] > 50)
            self.node.signal(signal.SIGTERM)
            self.assertEqual(self.node.wait(), 0)
        self.node.start()
        with Web(self.node) as web:
            self.assertEqual(web.get("/accounts/a")["balance"], sum(counts))


class Tokens(Case):
    def test_only_a_valid_token_gets_a_connection_to_a_shard_thread(self) -> None:
        self.start(SafeNode(args=ARGS))
        with Web(self.node) as web:
            self.assertEqual([web.get("/accounts/nobody").status for _ in range(4)], [401] * 4)
            self.assert_on_the_accept_loop(web)
        self.token = self.node.token("reader", "read")
        web = self.on_a_shard_thread()
        web.token = None
        self.assertEqual([web.get("/accounts/nobody").status for _ in range(2)], [401] * 2)
        self.assert_on_the_accept_loop(web)


if __name__ == "__main__":
    unittest.main()
