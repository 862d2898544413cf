#!/usr/bin/env python3
"""HTTP over TLS: curl and openssl as clients, all that plain HTTP can, and crowds of strangers.

    python3 tests/integration/https.py        TROUPED names the program, else build/release
"""
import http.client
import json
import os
import re
import resource
import socket
import ssl
import subprocess
import sys
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from node import until  # noqa: E402
from safe import SafeNode, has_ended, hello  # noqa: E402
from streams import Stream  # noqa: E402
from web import Web  # noqa: E402


class Case(unittest.TestCase):
    node: SafeNode
    token: str

    def plain(self) -> socket.socket:
        return self.enterContext(socket.create_connection(self.node.http, timeout=60))

    def secure(self) -> ssl.SSLSocket:
        """An end without close_notify is an error."""
        context = ssl.create_default_context(cafile=self.node.ca)
        context.options &= ~ssl.OP_IGNORE_UNEXPECTED_EOF
        return self.enterContext(
            context.wrap_socket(self.plain(), server_hostname="127.0.0.1", suppress_ragged_eofs=False))

    def request(self, line: str, *headers: str, body: bytes = b"", token: str | None = None) -> bytes:
        return "\r\n".join([line + " HTTP/1.1", "Host: h", "Authorization: Bearer " + (token or self.token),
                            "Content-Length: %d" % len(body), *headers, "", ""]).encode() + body


class Https(Case):
    @classmethod
    def setUpClass(cls) -> None:
        cls.node = cls.enterClassContext(SafeNode(args=["--shards", "4"]))
        cls.token = cls.node.token("admin", "admin")

    def curl(self, *words: str, scheme: str = "https") -> subprocess.CompletedProcess[str]:
        return subprocess.run(["curl", "-sS", "--noproxy", "*", "--max-time", "60", *words,
                               "%s://%s:%d/accounts" % (scheme, *self.node.http)], capture_output=True, text=True)

    def test_curl_needs_the_authority_a_token_and_https(self) -> None:
        trust, token = ("-X", "POST", "--cacert", str(self.node.ca)), ("--oauth2-bearer", self.token)
        self.assertIn("accountId", self.curl(*trust, *token).stdout)
        self.assertIn("needs a token", self.curl(*trust).stdout)
        with SafeNode() as other:
            self.assertEqual(self.curl("--cacert", str(other.ca), *token).returncode, 60, "another authority")
        self.assertEqual(self.curl("-X", "POST", *token, scheme="http").stdout,
                         '{"error":"this port speaks TLS: use https://"}')

    def test_openssl_gets_new_protocols_and_strong_ciphers_only(self) -> None:
        for words, alert in ((["-tls1_3"], None), (["-tls1_2"], None),
                             (["-tls1_1", "-cipher", "ALL:@SECLEVEL=0"], "alert protocol version"),
                             (["-tls1", "-cipher", "ALL:@SECLEVEL=0"], "alert protocol version"),
                             (["-tls1_2", "-cipher", "ALL:eNULL:!AESGCM:!CHACHA20:@SECLEVEL=0"], "handshake failure")):
            with self.subTest(words=words):
                run = subprocess.run(
                    ["openssl", "s_client", "-connect", "%s:%d" % self.node.http, "-CAfile", str(self.node.ca),
                     "-verify_return_error", "-verify_ip", "127.0.0.1", "-quiet", *words],
                    input=self.request("GET /health/live", "Connection: close"), capture_output=True, timeout=60)
                self.assertEqual(run.returncode == 0, alert is None, run)
                self.assertEqual(b'{"live":true}' in run.stdout, alert is None, run)
                self.assertIn(alert or "", run.stderr.decode())

    def test_requests_in_line_are_answered_in_order_and_the_end_is_said(self) -> None:
        """More than is read at once, in records that end anywhere."""
        sock, count = self.secure(), 600
        deposit = self.request("POST /accounts/line/deposits", body=b'{"amount":1}')
        sock.sendall(self.request("POST /v1/account/line/Open", body=b"{}") + deposit * count +
                     self.request("GET /accounts/line", "Connection: close"))
        answers = sock.makefile("rb").read().split(b"HTTP/1.1 200 OK")[2:]
        self.assertEqual([json.loads(one.split(b"\r\n\r\n")[1])["balance"] for one in answers],
                         [*range(1, count + 1), count])

    def test_many_small_records_at_once_are_all_read(self) -> None:
        sock = self.secure()
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
        for byte in self.request("GET /v1/status") + self.request("GET /health/live", "Connection: close"):
            sock.send(bytes([byte]))
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 0)
        self.assertEqual(sock.makefile("rb").read().count(b"HTTP/1.1 200 OK"), 2)

    def test_a_strangers_requests_in_line_are_all_answered_until_it_shows_a_token(self) -> None:
        sock = self.secure()
        paths = (b"/bank/x", b"/icon.svg", b"/health/live") * 200
        sock.sendall(b"".join(b"GET %s HTTP/1.1\r\nHost: h\r\n\r\n" % path for path in paths) +
                     self.request("POST /accounts") + self.request("POST /accounts", "Connection: close"))
        self.assertEqual(re.findall(rb"HTTP/1.1 (\d+)", sock.makefile("rb").read()),
                         [b"401", b"200", b"200"] * 200 + [b"201"] * 2)

    def test_large_answers_reach_a_client_that_reads_late(self) -> None:
        sock, count = self.secure(), 80
        sock.sendall(self.request("GET /openapi.json") * (count - 1) +
                     self.request("GET /openapi.json", "Connection: close"))
        with Web(self.node, token=self.token) as web:
            for _ in range(count):  # The node goes on with the others meanwhile, until the buffers are full.
                web.get("/v1/cluster")
            document = web.get("/openapi.json").body
        answers = sock.makefile("rb").read().split(b"HTTP/1.1 200 OK")[1:]
        bodies = [one.split(b"\r\n\r\n", 1)[1] for one in answers]
        self.assertEqual((len(bodies), len(set(bodies)), json.loads(bodies[0])), (count, 1, document))

    def test_a_large_body_is_taken_while_its_token_is_looked_up(self) -> None:
        sock = self.secure()
        body = b"code,min_ground_minutes\nHNL,30\n" + b"\n" * 3000000
        sock.sendall(self.request("POST /config/airports", "Connection: close", body=body,
                                  token=self.node.token("new", "write")))
        self.assertTrue(sock.makefile("rb").read().endswith(b'{"set":1}'))

    def test_a_stream_follows(self) -> None:
        with Stream(self.node, Authorization="Bearer " + self.token) as stream, Web(self.node, token=self.token) as web:
            opened = web.post("/accounts")["accountId"]
            event = json.loads(stream.until("data")["data"])
            self.assertEqual((event["id"], event["by"]), (opened, "admin"))

    def test_handshakes_that_never_end_are_few_and_end(self) -> None:
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        first, crowd = hello(), [self.plain() for _ in range(1100)]
        with Web(self.node, token=self.token) as web:
            self.assertEqual(web.get("/v1/status").status, 200)
            for sock in crowd[:1050]:
                sock.sendall(first)
                self.assertEqual(sock.recv(1), b"\x16")
            # The oldest is closed just after the step of the newest, so the last eviction may be pending.
            self.assertTrue(all(map(has_ended, crowd[:1049 - 1024])), "the oldest have been evicted")
            self.assertFalse(has_ended(crowd[1049]))
            for size, sock in enumerate(crowd[1050:], 1):
                sock.sendall(first[:size])
            until(self, lambda: all(map(has_ended, crowd)))
            self.assertEqual(web.get("/v1/status").status, 200)


class Seats(Case):
    def test_strangers_make_room_and_those_with_a_token_do_not(self) -> None:
        self.node = self.enterContext(SafeNode(args=["--shards", "4", "--http-connections", "8"]))
        self.token = self.node.token("admin", "admin")
        strangers = [self.plain(), self.plain(), self.plain(), *(self.secure() for _ in range(5))]
        strangers[1].sendall(hello())
        strangers[3].sendall(b"GET /health/live HTTP/1.1\r\nHost: h\r\n\r\n")
        strangers[4].sendall(b"POST /accounts HTTP/1.1\r\nHost: h\r\nContent-Length: 100\r\n\r\n")
        strangers[5].sendall(self.request("GET /v1/status", token="troupe_" + "0" * 48))
        known = [self.enterContext(Web(self.node, token=self.node.token("t%d" % i, "status"))) for i in range(9)]
        self.assertEqual([web.get("/v1/status").status for web in known[:8]], [200] * 8)
        self.assertTrue(all(map(has_ended, strangers)))
        self.assertEqual(known[8].get("/v1/status").body, {"error": "too many connections: this node takes 8"})
        self.assertEqual([web.get("/v1/status").status for web in known[:8]], [200] * 8)

    def test_a_lenient_node_takes_both(self) -> None:
        self.node = self.enterContext(SafeNode(args=["--shards", "4", "--insecure-listen-anywhere"]))
        plain = http.client.HTTPConnection("%s:%d" % self.node.http, timeout=60)
        self.addCleanup(plain.close)
        plain.request("POST", "/accounts")
        with Web(self.node) as web:
            self.assertEqual((plain.getresponse().status, web.post("/accounts").status), (201, 201))


if __name__ == "__main__":
    unittest.main()
