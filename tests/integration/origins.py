#!/usr/bin/env python3
"""Web pages cannot read or command a node, by HTTP, WebSocket or bytes at its other ports, unless it allows them."""
import http.server
import os
import re
import socket
import sys
import tempfile
import threading
import unittest
from unittest import mock

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

import browser  # noqa: E402
from gateway import raw  # noqa: E402
from http_tokens import ask  # noqa: E402
from modules import build  # noqa: E402
from node import Node, until  # noqa: E402
from safe import SafeNode  # noqa: E402
from web import Web  # noqa: E402

SHOP = "https://shop.example.com"
FIREFOX = "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0"
PING = b"\x80\0\0\x01\x0a\x04\x08\x01\x40\x07"
SMALL = ["--shards", "1", "--rpc", "ws://127.0.0.1:0"]


def port_of(node: Node, pattern: str) -> int:
    found = re.search(pattern + r"://127\.0\.0\.1:(\d+)", node.screen)
    assert found, node.screen
    return int(found[1])


def upgrade(port: int, *lines: str) -> bytes:
    return "\r\n".join(["GET / HTTP/1.1", "Host: 127.0.0.1:%d" % port, "Upgrade: websocket", "Connection: Upgrade",
                        "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==", "Sec-WebSocket-Version: 13",
                        "Sec-WebSocket-Protocol: rep.sp.nanomsg.org", *lines, "", ""]).encode()


def ws_answers(node: Node, *lines: str) -> bool:
    port = port_of(node, "ws")
    with socket.create_connection((node.host, port), timeout=60) as sock, sock.makefile("rb") as stream:
        try:
            sock.sendall(upgrade(port, *lines))
            while stream.readline().strip():
                pass
            sock.sendall(bytes([0x82, 0x80 | len(PING)]) + bytes(4) + PING)
            return stream.read(1) == b"\x82"
        except ConnectionError:
            return False


class EmptyPage(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(b"<title>empty</title>")

    def log_message(self, *_: object) -> None:
        pass


class Open(unittest.TestCase):
    """A node on loopback without settings."""
    node: Node

    @classmethod
    def setUpClass(cls) -> None:
        module = build(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="troupe-test-")), "stars", "bool given")
        cls.node = cls.enterClassContext(Node(args=SMALL + ["--module", module]))

    def events(self, entity: str) -> int:
        with Web(self.node) as web:
            return len(web.get("/v1/%s/events" % entity).body.get("events", []))

    def test_a_rebound_name_reads_and_writes_nothing(self) -> None:
        for host in ("other.test:7480", "OTHER.test.", "localhost.other.test", "127.0.0.1.other.test",
                     "otherlocalhost.", "localhost:1@other.test", "localhost, other.test", "[::1].other.test"):
            for method, path in (("GET", "/v1/feed"), ("HEAD", "/v1/status"), ("GET", "/metrics"), ("GET", "/"),
                                 ("GET", "/openapi.json"), ("GET", "/.troupe/session"), ("GET", "/stars/click")):
                self.assertEqual(ask(self.node, None, method, path, Host=host).status, 403, (host, path))
            said = ask(self.node, None, "POST", "/v1/account/x/Open", Host=host, Origin="http://" + host)
            self.assertEqual(said.status, 403)
            self.assertIn(b"--allowed-hosts", said.text)
        said = ask(self.node, None, "GET", "/v1/feed", Host="other.test", Accept="text/event-stream")
        self.assertEqual(said.status, 403)
        for data in (b"GET http://other.test/v1/feed HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n",
                     b"GET http://localhost/v1/feed HTTP/1.1\r\nHost: other.test\r\nConnection: close\r\n\r\n",
                     b"GET /v1/feed HTTP/1.0\r\nHost: other.test\r\n\r\n"):
            self.assertEqual(raw(self.node, data)[0], [403], data)
        self.assertEqual(self.events("account/x"), 0)

    def test_programs_and_probes_keep_their_names(self) -> None:
        for host in ("localhost:1", "LOCALHOST.", "app.localhost", "[::1]:7480", "192.0.2.1"):
            self.assertEqual(ask(self.node, None, "GET", "/metrics", Host=host, User_Agent=FIREFOX).status, 200, host)
        for host, path in (("troupe", "/metrics"), ("0.0.0.0:7480", "/metrics"), ("lb.example.com", "/health/live")):
            self.assertEqual(ask(self.node, None, "GET", path, Host=host).status, 200, host)
            self.assertEqual(ask(self.node, None, "GET", path, Host=host, User_Agent=FIREFOX).status, 403, host)

    def test_another_origin_neither_reads_nor_writes(self) -> None:
        for headers in ({"Origin": "null"}, {"Origin": "http://127.0.0.1:1"}, {"Origin": SHOP},
                        {"Sec_Fetch_Site": "cross-site", "Sec_Fetch_Dest": "image"},
                        {"Sec_Fetch_Site": "same-site", "Sec_Fetch_Dest": "iframe"}):
            for method, path in (("GET", "/v1/feed"), ("GET", "/stars/click"), ("POST", "/v1/account/y/Open")):
                said = ask(self.node, None, method, path, **headers)
                self.assertEqual((said.status, said.headers["Access-Control-Allow-Origin"]), (403, None), headers)
                self.assertIn(b"--allowed-origins", said.text)
        self.assertEqual((self.events("account/y"), self.events("stars/clicks")), (0, 0))

    def test_a_link_shows_a_page_but_sends_no_command(self) -> None:
        link = {"Sec_Fetch_Site": "cross-site", "Sec_Fetch_Dest": "document"}
        self.assertEqual(ask(self.node, None, "GET", "/", **link).status, 200)
        self.assertEqual(ask(self.node, None, "GET", "/stars/click", **link).status, 403)
        self.assertEqual(ask(self.node, None, "GET", "/stars/click", Sec_Fetch_Site="none", Sec_Fetch_Dest="document",
                             Sec_Purpose="prefetch").status, 403)

    def test_a_websocket_is_for_programs_only(self) -> None:
        for line in ("Origin: " + SHOP, "origin: null", "Origin: http://127.0.0.1:1"):
            self.assertFalse(ws_answers(self.node, line), line)
        until(self, lambda: "--allowed-origins" in self.node.log())
        self.assertTrue(ws_answers(self.node))
        self.assertTrue(ws_answers(self.node, "Origin: http://127.0.0.1:%d" % port_of(self.node, "ws")))

    def test_the_tcp_and_peer_ports_hang_up_on_http(self) -> None:
        body = b"\0SP\0\0\x30\0\0" + len(PING).to_bytes(8, "big") + PING
        for port in (self.node.port, port_of(self.node, "nodes call +tcp")):
            for head in (upgrade(port), b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n" % len(body)):
                with socket.create_connection((self.node.host, port), 60) as sock, sock.makefile("rb") as stream:
                    sock.sendall(head + body)
                    try:
                        self.assertNotIn(PING[:4], stream.read())
                    except ConnectionError:
                        pass

    def test_an_application_gets_all_lines_of_a_header(self) -> None:
        with socket.create_connection(self.node.http, timeout=60) as sock, sock.makefile("rb") as stream:
            sock.sendall(b"GET /stars/headers/X-Role HTTP/1.0\r\nX-Role: a\r\nx-role: b\r\n\r\n")
            self.assertIn(b"nobody: a, b", stream.read())


class Allowed(unittest.TestCase):
    def test_a_browser_is_let_in_only_where_the_settings_say(self) -> None:
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), EmptyPage))
        threading.Thread(target=server.serve_forever, args=(.01,), daemon=True).start()
        self.addCleanup(server.shutdown)
        good, bad = ("http://%s:%d" % (host, server.server_port) for host in ("localhost", "127.0.0.1"))
        node = self.enterContext(Node(args=SMALL + ["--allowed-origins", good + "/", "--allowed-hosts", "*.Shop.test"]))
        self.enterContext(mock.patch.object(browser, "FLAGS", browser.FLAGS + [
            "--no-proxy-server", "--host-resolver-rules=MAP *.test 127.0.0.1"]))
        page = self.enterContext(browser.Browser())
        script = """const [url, ws, id] = arguments;
            return Promise.all([
                fetch(`${url}/v1/account/${id}/Open`, {method: "POST", headers: {"Idempotency-Key": id}})
                    .then((response) => response.headers.get("X-Position"), () => null),
                new Promise((done) => {
                    const source = new EventSource(url + "/v1/feed");
                    source.onopen = source.onerror = (event) => { source.close(); done(event.type); };
                }),
                new Promise((done) => {
                    const socket = new WebSocket(ws, "rep.sp.nanomsg.org");
                    socket.onopen = () => socket.send(new Uint8Array(%s));
                    socket.onmessage = socket.onclose = (event) => done(event.type);
                })]);""" % list(PING)
        url, ws = "http://%s:%d" % node.http, "ws://127.0.0.1:%d/" % port_of(node, "ws")
        rebound, listed = ("http://%s:%d" % (host, node.http[1]) for host in ("other.test", "www.shop.test"))
        for origin, target, name, expected in ((bad, url, "a", [None, "error", "close"]),
                                               (good, url, "b", ["account|b:1", "open", "message"]),
                                               (rebound, rebound, "c", [None, "error", "close"]),
                                               (listed, listed, "d", ["account|d:1", "open", "close"])):
            page.open(origin + "/health/live")
            self.assertEqual(page.run(script, target, ws, name), expected, origin)

    def test_a_node_with_tokens_takes_any_name_and_gives_cors_without_one(self) -> None:
        node = self.enterContext(SafeNode(False, args=SMALL + ["--allowed-origins", "HTTPS://Shop.Example.com:443"]))
        token = node.token("admin", "admin")
        self.assertEqual(ask(node, token, "GET", "/metrics", Host="any.example.com", User_Agent=FIREFOX).status, 200)
        self.assertTrue(ws_answers(node, "Origin: http://other.test"))
        preflight = {"Access_Control_Request_Method": "POST",
                     "Access_Control_Request_Headers": "authorization,x-position"}
        said = ask(node, None, "OPTIONS", "/accounts", Origin=SHOP, **preflight)
        self.assertEqual((said.status, said.headers["Access-Control-Allow-Headers"]), (204, "authorization,x-position"))
        self.assertEqual(ask(node, None, "OPTIONS", "/accounts", Origin=SHOP + ".other.test", **preflight).status, 403)
        for status, sent, method, path, more in ((201, token, "POST", "/accounts", {}),
                                                 (401, None, "GET", "/metrics", {}),
                                                 (404, token, "GET", "/nothing", {}),
                                                 (431, token, "GET", "/", {"X": "x" * 9000}),
                                                 (200, token, "GET", "/v1/feed", {"Accept": "text/event-stream"})):
            said = ask(node, sent, method, path, Origin=SHOP, **more)
            self.assertEqual((said.status, said.headers["Access-Control-Allow-Origin"], said.headers["Vary"]),
                             (status, SHOP, "Origin"))
            self.assertIn("X-Position", said.headers["Access-Control-Expose-Headers"])
        cookie = ask(node, token, "POST", "/.troupe/session").headers["Set-Cookie"].split(";")[0]
        self.assertEqual(ask(node, None, "POST", "/accounts", Origin=SHOP, Cookie=cookie).status, 403)


if __name__ == "__main__":
    unittest.main()
