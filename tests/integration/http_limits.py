#!/usr/bin/env python3
"""Limits count before the work, no token takes everything, and nothing that a request says twice is dropped."""
import gzip
import http.client
import os
import socket
import sys
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "client"))

import troupe_client as wire  # noqa: E402
from http_tokens import FORM, Said, ask  # noqa: E402
from node import until  # noqa: E402
from origins import port_of, upgrade  # noqa: E402
from safe import SafeNode  # noqa: E402
from streams import Stream  # noqa: E402
from web import Web  # noqa: E402

CONNECTIONS = 32


class Case(unittest.TestCase):
    node: SafeNode
    admin: str

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = cls.enterClassContext(SafeNode(tls=False, args=[
            "--shards", "1", "--rpc", "ws://127.0.0.1:0",
            "--http-connections", str(CONNECTIONS), "--connections", str(CONNECTIONS)]))
        cls.admin = cls.node.token("admin", "admin")

    def send(self, token: str, line: str, *headers: str, body: bytes = b"") -> socket.socket:
        sock = self.enterContext(socket.create_connection(self.node.http, timeout=20))
        sock.sendall("\r\n".join([line + " HTTP/1.1", "Host: localhost", "Authorization: Bearer " + token, *headers,
                                  "", ""]).encode() + body)
        return sock

    def ask(self, token: str, line: str, *headers: str, body: bytes = b"") -> Said:
        with self.send(token, line, *headers, body=body) as sock, http.client.HTTPResponse(sock) as response:
            response.begin()
            return Said(response.status, response.headers, response.read())


class BeforeTheWork(Case):
    def test_a_rejected_request_counts_against_the_rate(self) -> None:
        for number, (method, path, body) in enumerate((
                ("POST", "/accounts/a/deposits", b"{"), ("POST", "/v1/account/a/Open", b""), ("GET", "/nothing", None),
                ("GET", "/v1/feed?limit=x", None), ("GET", "/openapi.json", None), ("POST", "/loads", b"x"))):
            token = self.node.token("slow%d" % number, "view nothing", rate=1)
            self.assertTrue(any(ask(self.node, token, method, path, body).status == 429 for _ in range(100)), path)

    def test_a_forbidden_call_over_nng_counts_against_the_rate(self) -> None:
        with self.node.client(self.node.token("batch", "view nothing", rate=1)) as client:
            answers = client.send_batch([wire.command("account", "a", "Open", {})] * 100)
        self.assertEqual({answer.code for answer in answers}, {wire.FORBIDDEN, wire.BUSY})

    def test_a_write_over_the_rate_is_no_200_whatever_it_accepts(self) -> None:
        token = self.node.token("accepts", "write", rate=1)
        statuses = (ask(self.node, token, "POST", "/v1/account/none/Close", Accept="text/event-stream").status
                    for _ in range(100))
        self.assertIn(429, statuses)

    def test_a_forbidden_command_is_rejected_before_its_body(self) -> None:
        token = self.node.token("narrow", "view nothing")
        for path in ("/v1/account/a/Deposit", "/v1/schedules/add"):
            said = self.ask(token, "POST " + path, "Transfer-Encoding: chunked")
            self.assertEqual(said.status, 403)
            self.assertIn(b"lacks the permission", said.text)

    def test_a_route_that_reads_no_body_unpacks_none(self) -> None:
        self.assertEqual(ask(self.node, self.admin, "GET", "/v1/status", gzip.compress(bytes(1 << 20)),
                             Content_Encoding="gzip").status, 200)

    def test_lists_in_a_request_are_bounded(self) -> None:
        self.assertEqual(ask(self.node, self.admin, "GET", "/v1/feed?" + "limit=1&" * 257).status, 414)
        self.assertEqual(ask(self.node, self.admin, "GET", "/v1/status", X_Position=",".join(["f1."] * 64)).status, 200)
        self.assertEqual(ask(self.node, self.admin, "GET", "/v1/status", X_Position=",".join(["f1."] * 65)).status, 400)

    def test_a_body_in_chunks_gets_its_413_before_it_ends(self) -> None:
        chunks = (b"10000\r\n" + bytes(0x10000) + b"\r\n") * 9
        for path, status in (("/v1/account/a/Deposit", 413), ("/accounts/a/deposits", 413), ("/nothing", 404)):
            said = self.ask(self.admin, "POST " + path, "Transfer-Encoding: chunked", body=chunks)
            self.assertEqual(said.status, status)
        said = self.ask(self.admin, "POST /v1/account/a/Deposit", "Content-Length: 600000", "Expect: 100-continue")
        self.assertEqual(said.status, 413)

    def test_health_answers_options(self) -> None:
        with socket.create_connection(self.node.http, timeout=20) as sock, sock.makefile("rb") as stream:
            sock.sendall(b"OPTIONS /health/live HTTP/1.0\r\n\r\n")
            self.assertIn(b" 200 ", stream.readline())

    def test_wait_takes_a_unit(self) -> None:
        for wait, status in (("1ms", 200), ("1", 200), ("0s", 200), ("26s", 400), ("25001", 400), ("1x", 400)):
            for path in ("/v1/feed?", "/v1/account/nobody/events?"):
                self.assertEqual(ask(self.node, self.admin, "GET", path + "wait=" + wait).status in (200, 404),
                                 status == 200, (path, wait))

    def test_all_lines_of_a_list_count(self) -> None:
        self.assertEqual(self.ask(self.admin, "POST /v1/account/list/Open").status, 200)
        for line, headers, status in (
                ("GET /v1/account/list/Balance", ["X-Position: account|list:1", "x-position: wrong"], 400),
                ("GET /v1/account/list/Balance", ["X-Position:", *["X-Position: account|list:1"] * 300], 200),
                ("POST /v1/account/new/Open", ["X-Depends-On: account|list:1", "X-Depends-On: wrong"], 400),
                ("POST /v1/account/new/Open", ["If-None-Match: *", 'If-None-Match: "1"'], 400),
                ("POST /v1/account/new/Open", ["Content-Encoding: identity", "Content-Encoding: br"], 415)):
            self.assertEqual(self.ask(self.admin, line, *headers).status, status, headers[:2])
        said = self.ask(self.admin, "POST /v1/account/list/Deposit", 'If-Match: "7"', 'If-Match: "1"',
                        "Content-Length: 12", body=b'{"amount":1}')
        self.assertEqual(said.status, 200)
        said = self.ask(self.admin, "GET /metrics", "Accept: text/html", "Accept: application/openmetrics-text")
        self.assertIn("openmetrics", said.headers["Content-Type"])

    def test_a_single_value_that_is_given_twice_must_agree(self) -> None:
        other = self.node.token("two", "read")
        for name, first, second in (("Idempotency-Key", "a", "b"), ("Content-Type", "application/json", "text/plain"),
                                    ("Origin", "http://localhost", "null"), ("Last-Event-ID", "f1.", "end"),
                                    ("Authorization", "Bearer " + self.admin, "Bearer " + other)):
            said = self.ask(self.admin, "POST /accounts", name + ": " + first, name.lower() + ": " + second)
            self.assertEqual(said.status, 400, name)
            self.assertIn(name.encode(), said.text)
            self.assertEqual(self.ask(self.admin, "POST /accounts", *[name + ": " + first] * 2).status, 201, name)
        for path in ("/v1/feed?limit=1&limit=2", "/v1/feed?type=account&%74ype=note", "/v1/find?id=a&id=b",
                     "/health/ready?role=write&role=view", "/v1/views/account_list/account?id=a&id=b"):
            said = self.ask(self.admin, "GET " + path)
            self.assertEqual((said.status, b"given twice" in said.text), (400, True), (path, said))
        for path in ("/v1/feed?limit=1&limit=%31", "/metrics?collect[]=a&collect[]=b"):
            self.assertEqual(self.ask(self.admin, "GET " + path).status, 200, path)
        part = b'--end-of-part\r\nContent-Disposition: form-data; name="ssim"\r\n\r\n%s\r\n'
        said = ask(self.node, self.admin, "POST", "/loads", part % b"a" + part % b"b" + b"--end-of-part--\r\n",
                   Content_Type=FORM)
        self.assertEqual((said.status, b"given twice" in said.text), (400, True), said)
        more = part.replace(b'"ssim"', b'"more"; filename="more.csv"')
        said = ask(self.node, self.admin, "POST", "/config/airports",
                   part % b"a" + more % b"b" + b"--end-of-part--\r\n", Content_Type=FORM)
        self.assertEqual((said.status, b"takes one file" in said.text), (400, True), said)


class Shares(Case):
    def test_one_token_leaves_http_connections_to_the_others(self) -> None:
        token = self.node.token("connections", "status")
        webs = [self.enterContext(Web(self.node, token=token)) for _ in range(CONNECTIONS + 8)]
        statuses = [web.get("/health/live").status for web in webs]
        self.assertEqual(ask(self.node, self.admin, "GET", "/v1/status").status, 200)
        self.assertEqual(statuses, [200] * 28 + [429] * 12)
        webs[0].close()
        until(self, lambda: ask(self.node, token, "GET", "/v1/status").status == 200)

    def test_one_token_leaves_streams_to_the_others(self) -> None:
        def follows(token: str) -> bool:
            return "id" in next(iter(self.enterContext(Stream(self.node, Authorization="Bearer " + token))))

        token = self.node.token("streams", "read")
        followed = [follows(token) for _ in range(CONNECTIONS // 2)]
        self.assertTrue(follows(self.admin))
        self.assertEqual(followed, [True] * 14 + [False] * 2)
        self.assertEqual(ask(self.node, token, "GET", "/v1/feed?wait=1").status, 429)

    def test_one_token_leaves_an_upload_to_the_others(self) -> None:
        def begins(token: str) -> None:
            sock = self.send(token, "POST /loads", "Content-Length: 2", "Expect: 100-continue")
            self.assertIn(b" 100 ", sock.recv(100))

        token = self.node.token("uploads", "write")
        for _ in range(7):
            begins(token)
        self.assertEqual(ask(self.node, token, "POST", "/config/airports", b"x").status, 429)
        self.assertNotIn(ask(self.node, self.admin, "POST", "/config/airports", b"x").status, (429, 503))

    def test_one_token_leaves_nng_connections_to_the_others(self) -> None:
        def ask_once(client: wire.TroupeClient) -> int:
            return int(client.query("account", "nobody", "Balance").code)

        token = self.node.token("sockets", "read")
        clients, codes = [], []
        for _ in range(CONNECTIONS):
            clients.append(self.enterContext(self.node.client(token)))
            codes.append(ask_once(clients[-1]))
        self.assertEqual([code == wire.BUSY for code in codes], [False] * 28 + [True] * 4)
        other = self.enterContext(self.node.client(self.admin))
        until(self, lambda: ask_once(other) != wire.BUSY)
        other.close()
        clients[0].close()
        again = self.enterContext(self.node.client(token))
        until(self, lambda: ask_once(again) != wire.BUSY)

    def test_websockets_without_a_token_give_way(self) -> None:
        def connections() -> int:
            return int(local.status()["rpc"]["connections"])

        port, local = port_of(self.node, "ws"), self.enterContext(self.node.local())
        until(self, lambda: connections() == 0)
        for _ in range(CONNECTIONS):
            self.enterContext(socket.create_connection((self.node.host, port), timeout=20)).sendall(upgrade(port))
        until(self, lambda: connections() == CONNECTIONS)
        client = self.enterContext(self.node.client(self.admin))
        until(self, lambda: client.query("account", "nobody", "Balance").code != wire.BUSY)


if __name__ == "__main__":
    unittest.main()
