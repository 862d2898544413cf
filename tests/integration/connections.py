#!/usr/bin/env python3
"""How many HTTP clients a node takes, what it says to one more, and what a connection may do."""
import http.client
import json
import os
import resource
import socket
import sys
import unittest
from typing import Any

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from node import Node, until  # noqa: E402
from web import Web  # noqa: E402

LIVE = b"GET /health/live HTTP/1.1\r\nHost: a\r\n\r\n"
FOLLOW = b"GET /v1/feed?id=a&type=account HTTP/1.1\r\nHost: a\r\nAccept: text/event-stream\r\n\r\n"
POLL = b"GET /v1/account/a/events?wait=25000 HTTP/1.1\r\nHost: a\r\n\r\n"
OPEN = b"POST /v1/account/a/Open HTTP/1.1\r\nHost: a\r\n\r\n"
ESTABLISHED = "01"  # in /proc/net/tcp
HARD = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
resource.setrlimit(resource.RLIMIT_NOFILE, (HARD, HARD))


def response(sock: socket.socket) -> http.client.HTTPResponse:
    heard = http.client.HTTPResponse(sock)
    heard.begin()
    return heard


def hear(sock: socket.socket, end: bytes) -> bytes:
    """Until this has come, or the end."""
    heard = b""
    while end not in heard and (part := sock.recv(65536)):
        heard += part
    return heard


class Case(unittest.TestCase):
    def start(self, descriptors: int = HARD) -> None:
        self.node: Any = self.enterContext(Node(
            args=["--threads", "2"],
            preexec=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors, descriptors))))
        self.address = self.node.http

    def dial(self, says: bytes = b"") -> socket.socket:
        sock = self.enterContext(socket.socket())
        sock.settimeout(20)
        sock.connect(self.address)
        sock.sendall(says)
        return sock

    def served(self) -> socket.socket:
        sock = self.dial(LIVE)
        self.assertIn(b"200 OK", hear(sock, b"}"))
        return sock

    def assert_refused(self, sock: socket.socket, why: str) -> None:
        with response(sock) as heard:
            self.assertEqual((heard.status, heard.headers["Retry-After"]), (503, "1"))
            self.assertIn(why, json.load(heard)["error"])

    def has_read_everything(self) -> bool:
        """No byte is queued in the kernel on any connection to the HTTP port."""
        port = ":%04X" % self.address[1]
        with open("/proc/net/tcp", encoding="ascii") as table:
            return all(row[4] == "00000000:00000000" for row in map(str.split, table)
                       if port in (row[1][-5:], row[2][-5:]) and row[3] == ESTABLISHED)

    def descriptors(self) -> int:
        return len(os.listdir(f"/proc/{self.node.pid}/fd"))


class Limits(Case):
    @unittest.skipIf(HARD < 18000, "10,000 connections need a hard limit of 18,000 descriptors")
    def test_ten_thousand_have_a_request_under_way(self) -> None:
        self.start()
        before = self.descriptors()
        socks = [self.dial() for _ in range(10000)]  # First, since a body that has begun has only 10 s.
        for i, sock in enumerate(socks):
            sock.sendall(b"POST /v1/account/a%d/Open HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n%s\r\n{"
                         % (i, b"Connection: close\r\n" * (i % 2)))
        for sock in socks:
            sock.sendall(b"}")
        self.assertEqual({hear(sock, b"}}")[:15] for sock in socks}, {b"HTTP/1.1 200 OK"})
        for sock in socks:
            sock.close()
        until(self, lambda: self.descriptors() < before + 200)  # The store may have more files by now.

    def test_one_too_many_is_told_and_one_that_leaves_makes_room(self) -> None:
        self.start(428)
        until(self, lambda: "takes 200 connections and 100 streams" in self.node.log())
        socks = [self.served() for _ in range(200)]
        self.assert_refused(self.dial(LIVE), "this node takes 200")
        for silent in [self.dial() for _ in range(300)]:
            self.assert_refused(silent, "this node takes 200")
        socks[0].sendall(LIVE)
        self.assertIn(b"200 OK", hear(socks[0], b"}"))
        socks[1].shutdown(socket.SHUT_WR)
        self.assertEqual(socks[1].recv(1), b"")
        self.served()

    def test_streams_and_requests_do_not_starve_each_other(self) -> None:
        self.start(428)
        streams = [self.dial(FOLLOW) for _ in range(10)]
        for stream in streams:
            self.assertIn(b"caught up", hear(stream, b"caught up"))
        socks = [self.served() for _ in range(200)]
        streams.append(self.dial(FOLLOW))
        self.assertIn(b"caught up", hear(streams[-1], b"caught up"))
        polls = socks[:89]
        for poll in polls:
            poll.sendall(POLL)
        until(self, self.has_read_everything)
        self.assert_refused(self.dial(POLL), "follow events: this node takes 100")
        self.assertRegex(hear(self.dial(FOLLOW), b"\n\n"), rb"(?s)200 OK.*retry: 5000\n: too many .* 100")
        self.assertIn(b"200 OK", hear(self.dial(OPEN), b"}}"))
        for sock in streams + polls:
            self.assertIn(b"AccountOpened", hear(sock, b"AccountOpened"))

    @unittest.skipIf(HARD < 2048, "needs 2,048 descriptors")
    def test_all_bodies_together_have_a_limit(self) -> None:
        self.start()
        begun = OPEN[:-2] + b"Content-Length: 524288\r\n\r\n" + b" " * 524287
        socks = [self.dial(begun) for _ in range(1100)]
        until(self, self.has_read_everything, 120)
        for sock in socks:
            sock.sendall(b" ")
        self.assertIn(b"too many request bodies are in flight", b"".join(hear(sock, b"}") for sock in socks))
        self.assertIn(b" 413 ", hear(self.dial(begun + b" "), b"}"))  # It is looked at again.

    def test_the_last_descriptors_are_the_stores(self) -> None:
        self.start(428)
        first = self.served()
        others = []  # RPC clients.
        while (had := self.descriptors()) < 200:
            others.append(self.enterContext(socket.create_connection((self.node.host, self.node.port))))
            others[-1].sendall(b"\0SP\0\0\x30\0\0")
            until(self, lambda: others[-1].recv(8) or self.descriptors() > had)
        answers = [hear(self.dial(LIVE), b"}") for _ in range(150)]
        self.assertIn(b"200 OK", answers[0])
        self.assertRegex(answers[-1], rb"(?s)503 .*none to spare of its 428 descriptors")
        self.assertLess(self.descriptors(), 428 - 80)
        first.sendall(OPEN)
        self.assertIn(b"200 OK", hear(first, b"}}"))

    def test_without_any_descriptor_it_still_says_so(self) -> None:
        self.start(428)
        first = self.served()
        # The store needs descriptors for its first writes, of which the node's own address is the last.
        with Web(self.node) as web:
            until(self, lambda: self.node.url in str(web.get("/v1/cluster").body))
            self.assertEqual(web.post("/v1/account/a/Open").status, 200)
        taken = {int(name) for name in os.listdir(f"/proc/{self.node.pid}/fd")}
        resource.prlimit(self.node.pid, resource.RLIMIT_NOFILE, (max(taken) + 1, 428))
        # The store opens and closes files meanwhile, so how many still fit is not known.
        answers = [hear(self.dial(LIVE), b"}") for _ in range(max(taken) + 1 - len(taken) + 40)]
        self.assertEqual({answer[9:12] for answer in answers} - {b"200"}, {b"503"})
        self.assertIn(b"none to spare", b"".join(answers))
        first.sendall(LIVE)
        self.assertIn(b"200 OK", hear(first, b"}"))
        resource.prlimit(self.node.pid, resource.RLIMIT_NOFILE, (428, 428))
        self.served()


class OneConnection(Case):
    def setUp(self) -> None:
        self.start()

    def test_responses_wait_for_who_reads_late(self) -> None:
        with response(self.dial(b"GET /openapi.json HTTP/1.1\r\nHost: a\r\n\r\n")) as heard:
            document = heard.read()
        count = 12_000_000 // len(document)  # More than the kernel holds.
        sock = self.dial(b"GET /openapi.json HTTP/1.1\r\nHost: a\r\n\r\n" * count + OPEN)
        sock.shutdown(socket.SHUT_WR)
        sock.recv(1, socket.MSG_PEEK)
        self.served()  # So the server has turned to another connection.
        with sock.makefile("rb") as file:
            everything = file.read()
        self.assertEqual(everything.count(document), count)
        self.assertIn(b'"sequenceNr":1', everything[-200:])

    def test_a_stream_that_is_read_late_misses_nothing(self) -> None:
        stream, writer = self.dial(FOLLOW), self.dial(OPEN)
        hear(writer, b"}}")
        stream.recv(1, socket.MSG_PEEK)
        body = b'{"amount":1,"ref":"%s"}' % (b"x" * 1000)
        deposit = OPEN[:-2].replace(b"Open", b"Deposit") + b"Content-Length: %d\r\n\r\n" % len(body) + body
        for sock in [self.dial(deposit * 60 + LIVE) for _ in range(100)]:
            self.assertEqual(hear(sock, b'"live"').count(b"200 OK"), 61)
        with response(stream) as heard:
            numbers = (json.loads(line[6:])["seq"] for line in heard if line.startswith(b"data: "))
            self.assertEqual([next(number for number in numbers if number > 1) for _ in range(6000)],
                             list(range(2, 6002)))

    def test_a_body_is_asked_for(self) -> None:
        sock = self.dial(OPEN[:-2] + b"Expect: 100-continue\r\nContent-Length: 2\r\n\r\n")
        self.assertEqual(hear(sock, b"\r\n\r\n"), b"HTTP/1.1 100 Continue\r\n\r\n")
        sock.sendall(b"{}")
        self.assertIn(b"200 OK", hear(sock, b"}}"))

    def test_clients_of_http_1_0(self) -> None:
        sock = self.dial(b"GET /health/live HTTP/1.0\r\nConnection: keep-alive\r\n\r\n")
        self.assertIn(b"Connection: Keep-Alive\r\n", hear(sock, b"}"))
        sock.sendall(b"HEAD /health/live HTTP/1.0\r\n\r\n")
        self.assertRegex(hear(sock, b"the end"), rb"(?s)Date: \w{3}, \d\d .*Content-Length: 13\r\n.*\r\n\r\n$")
        self.assertIn(b"\r\n\r\nretry: 1000\n", hear(self.dial(FOLLOW.replace(b"1.1", b"1.0")), b"caught up"))

    def test_a_refusal_reaches_who_goes_on_sending(self) -> None:
        with response(self.dial(OPEN[:-2] + b"Content-Length: 99000000\r\n\r\n" + b" " * 8_000_000)) as heard:
            self.assertEqual(heard.status, 413)


if __name__ == "__main__":
    unittest.main()
