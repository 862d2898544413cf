#!/usr/bin/env python3
"""A traceparent on its way from request to event to ordered command, and the spans that a collector gets."""
import http.server
import json
import os
import socket
import ssl
import struct
import subprocess
import sys
import tempfile
import threading
import unittest
from typing import Any, NamedTuple

from cluster import ClusterTest
from node import ROOT, Node, troupe, trouped, until
from web import Web

sys.path.insert(0, os.path.join(ROOT, "tests", "client"))
import troupe_client as wire  # noqa: E402

PARENT = "00f067aa0ba902b7"
INTERNAL, SERVER, CONSUMER = 1, 2, 5
ALARM = os.path.join(os.path.dirname(trouped()), "..", "..", "tests", "fixtures", "alarm", "alarm.so")
DIRECT = {"no_proxy": "*"}


def new_trace(flags: str = "01") -> str:
    return f"00-{os.urandom(16).hex()}-{PARENT}-{flags}"


class Span(NamedTuple):
    trace: str
    id: str
    parent: str
    name: str
    kind: int
    start: int
    end: int
    attributes: dict[str, Any]
    failed: bool
    resource: dict[str, Any]


def message(data: bytes) -> dict[int, list[Any]]:
    found: dict[int, list[Any]] = {}
    at = 0
    while at < len(data):
        key, at = wire.read_varint(data, at)
        value: Any
        if key & 7 == 1:
            (value,), at = struct.unpack_from("<Q", data, at), at + 8
        else:
            value, at = wire.read_varint(data, at)
            if key & 7 == 2:
                value, at = data[at:at + value], at + value
        found.setdefault(key >> 3, []).append(value)
    assert at == len(data)
    return found


def attributes(pairs: list[bytes]) -> dict[str, Any]:
    values = [(pair[1][0].decode(), message(pair[2][0])) for pair in map(message, pairs)]
    assert len(dict(values)) == len(values), values
    return {key: value[1][0].decode() if 1 in value else value[3][0] for key, value in values}


def spans_of(request: bytes) -> list[Span]:
    whole = message(message(request)[1][0])
    resource = attributes(message(whole[1][0])[1])
    return [Span(one[1][0].hex(), one[2][0].hex(), one.get(4, [b""])[0].hex(), one[5][0].decode(), one[6][0], one[7][0],
                 one[8][0], attributes(one[9]), 15 in one, resource) for one in map(message, message(whole[2][0])[2])]


class Collector(http.server.ThreadingHTTPServer):
    """Answers with `status`. While `open` is clear it answers nobody. A body over `limit` gets 413."""

    def __init__(self, test: unittest.TestCase, tls: ssl.SSLContext | None = None) -> None:
        super().__init__(("127.0.0.1", 0), Receiver)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"
        self.test, self.status, self.open = test, 200, threading.Event()
        self.limit, self.reply = 1 << 20, b""
        self.reply_headers: dict[str, str] = {}
        self.posts: list[tuple[str, Any, bytes]] = []
        self.spans: list[Span] = []
        self.open.set()
        threading.Thread(target=self.serve_forever, args=(.02,), daemon=True).start()
        test.addCleanup(self.server_close)
        test.addCleanup(self.shutdown)
        test.addCleanup(self.open.set)

    def handle_error(self, request: Any, client_address: Any) -> None:
        """A node that ends does not wait for its answer."""

    def of(self, traceparent: str, count: int) -> dict[str, Span]:
        """By name, once there are so many."""
        def look() -> dict[str, Span] | None:
            found = {span.name: span for span in self.spans if span.trace == traceparent[3:35]}
            return found if len(found) >= count else None
        spans: dict[str, Span] = until(self.test, look)
        return spans


class Receiver(http.server.BaseHTTPRequestHandler):
    server: Collector

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        status = self.server.status if len(body) <= self.server.limit else 413
        self.server.posts.append((self.path, self.headers, body))
        self.server.open.wait()
        if status == 200:
            self.server.spans += spans_of(body)
        self.send_response(status)
        for name, value in {"Content-Length": str(len(self.server.reply)), **self.server.reply_headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(self.server.reply)

    def log_message(self, *_: Any) -> None:
        pass


def stored(web: Web, account: str) -> list[str | None]:
    return [event.get("traceparent") for event in web.get(f"/v1/account/{account}/events")["events"]]


def pay(test: unittest.TestCase, web: Web, name: str, **headers: str) -> None:
    """From a new account to another, until the money is there and the payer knows."""
    for path, body in ((f"{name}-a/Open", {}), (f"{name}-b/Open", {}), (f"{name}-a/Deposit", {"amount": 9})):
        test.assertEqual(web.post("/v1/account/" + path, body).status, 200)
    transfer = {"to": name + "-b", "amount": 5, "transferId": name}
    test.assertEqual(web.post(f"/v1/account/{name}-a/Transfer", transfer, **headers).status, 200)
    until(test, lambda: len(stored(web, name + "-b")) == 2)


def over_the_wire(node: Node, call: Any, traceparent: str) -> Any:
    body = message(wire.encode_call(call, 1))[1][0]
    body += wire.varint(19 << 3 | 2) + wire.varint(len(traceparent)) + traceparent.encode()
    with wire.TroupeClient(node.host, node.port) as client:
        return wire.decode_answers(client.link.ask(b"\x0a" + wire.varint(len(body)) + body))[0]


class WithoutCollector(unittest.TestCase):
    def setUp(self) -> None:
        self.node = self.enterContext(Node())
        self.web = self.enterContext(Web(self.node))

    def test_it_reaches_the_event_and_what_that_orders(self) -> None:
        trace = new_trace("00")
        pay(self, self.web, "t", TraceParent=f" {trace}\t")
        self.assertEqual(stored(self.web, "t-a")[:3], [None, None, trace])
        self.assertEqual(stored(self.web, "t-b"), [None, trace])
        self.assertNotIn("traces", self.web.get("/v1/status").body)
        self.web.close()
        self.node.restart()
        fed = self.web.get("/v1/feed?type=account")["events"]
        self.assertEqual({event["id"] for event in fed if event.get("traceparent") == trace}, {"t-a", "t-b"})

    def test_what_is_not_valid_is_ignored_by_both_doors(self) -> None:
        good = new_trace()
        cases = [(good.upper(), None), (good[:-1], None), (good + "-more", None), ("ff" + good[2:], None),
                 (f"00-{'0' * 32}-{PARENT}-01", None), (good[:36] + "0" * 16 + "-01", None), (f"{good},{good}", None),
                 ("x" * 5000, None), (f"cc{good[2:]}.more", None), (f"cc{good[2:]}-more", good),
                 (good[:-2] + "f1", good)]
        for n, (given, kept) in enumerate(cases):
            self.assertEqual(self.web.post(f"/v1/account/h{n}/Open", {}, traceparent=given).status, 200)
            self.assertEqual(over_the_wire(self.node, wire.command("account", f"w{n}", "Open"), given).code, wire.OK)
            self.assertEqual(stored(self.web, f"h{n}") + stored(self.web, f"w{n}"), [kept, kept], given)
        self.web.post("/v1/account/two/Open", {}, traceparent=good, TRACEPARENT=new_trace())
        self.assertEqual(stored(self.web, "two"), [None])

    def test_the_command_line_takes_it_from_the_environment(self) -> None:
        trace = new_trace()
        for name, given, kept in (("good", trace + "\r\n", trace), ("bad", "\udcff", None)):
            env = {**os.environ, "TROUPE_URL": self.node.url, "TRACEPARENT": given}
            subprocess.run([troupe(), "send", "account/" + name, "Open"], env=env, check=True, capture_output=True)
            shown = subprocess.check_output([troupe(), "events", "account/" + name], env=env)
            self.assertEqual(json.loads(shown).get("traceparent"), kept)


class Exported(unittest.TestCase):
    def start(self, url: str, *args: str, **env: str) -> Web:
        self.node = self.enterContext(Node(args=["--otlp", url, *args], env={**DIRECT, **env}))
        return self.enterContext(Web(self.node))

    def test_request_command_and_order_are_parent_and_child(self) -> None:
        collector, trace, unsampled = Collector(self), new_trace(), new_trace("00")
        web = self.start(collector.url + "/otel/", OTEL_SERVICE_NAME="bank",
                         OTEL_RESOURCE_ATTRIBUTES="service.name=other, region = north",
                         OTEL_EXPORTER_OTLP_HEADERS=" Authorization = Basic%20abc= ,x-team=7,\r\n")
        pay(self, web, "quiet", traceparent=unsampled)
        pay(self, web, "t", traceparent=trace)
        spans = collector.of(trace, 3)
        request, command, order = (spans[name] for name in (
            "POST /v1/{type}/{id}/{name}", "account Transfer", "account CreditTransfer"))
        self.assertEqual([(span.parent, span.kind) for span in (request, command, order)],
                         [(PARENT, SERVER), (request.id, INTERNAL), (command.id, CONSUMER)])
        self.assertEqual(request.attributes["http.response.status_code"], 200)
        self.assertEqual([command.attributes["troupe." + key] for key in ("id", "seq", "code")], ["t-a", 3, "ok"])
        self.assertTrue(all(10**18 < span.start < span.end and not span.failed for span in spans.values()))
        self.assertEqual([stored(web, "t-a")[2], stored(web, "t-b")[1]],
                         [trace.replace(PARENT, command.id), trace.replace(PARENT, order.id)])
        self.assertEqual(stored(web, "quiet-b")[1], unsampled)
        self.assertEqual({span.trace for span in collector.spans}, {trace[3:35]})
        path, headers, _ = collector.posts[0]
        self.assertEqual((path, headers["Content-Type"], headers["Authorization"], headers["X-Team"]),
                         ("/otel/v1/traces", "application/x-protobuf", "Basic abc=", "7"))
        self.assertEqual((order.resource["service.name"], order.resource["region"]), ("bank", "north"))

    def test_those_without_are_sampled_and_the_last_spans_leave_at_the_end(self) -> None:
        collector = Collector(self)
        web = self.start(collector.url + "/v1/traces", "--otlp-sample", "1")
        web.get("/health/ready")
        web.post("/v1/account/a/Open", {})
        over_the_wire(self.node, wire.command("account", "b", "Deposit", {"amount": 1}), "")
        with socket.create_connection(self.node.http) as raw:
            raw.sendall(b"GET /\xff" + "ä".encode() * 300 + b" HTTP/1.1\r\nHost: localhost\r\n\r\n")
            self.assertTrue(raw.recv(1))
        web.close()
        self.assertEqual(self.node.terminate(), 0)
        spans = {span.name: span for span in collector.spans}
        request, refused = spans["POST /v1/{type}/{id}/{name}"], spans["account Deposit"]
        self.assertEqual(sorted(spans), ["GET", "POST /v1/{type}/{id}/{name}", "account Deposit", "account Open"])
        self.assertEqual((request.parent, spans["account Open"].parent), ("", request.id))
        self.assertEqual((refused.parent, refused.kind, refused.attributes["troupe.code"], refused.failed),
                         ("", SERVER, "refused", False))
        self.assertEqual(collector.posts[0][0], "/v1/traces")

    def test_a_collector_in_trouble_is_said_once_and_gets_the_spans_later(self) -> None:
        collector, trace = Collector(self), new_trace()
        collector.status = 503
        web = self.start(collector.url + "?key=secret")
        web.post("/v1/account/a/Open", {}, traceparent=trace)
        until(self, lambda: len(collector.posts) >= 2)
        collector.status = 200
        collector.of(trace, 2)
        until(self, lambda: "accepts spans again" in self.node.log())
        self.assertEqual(self.node.log().count("HTTP status 503"), 1)
        self.assertNotIn("secret", self.node.log())
        until(self, lambda: web.get("/v1/status")["traces"] == {"sent": 2, "dropped": 0, "failing": False})

    def test_spans_have_no_text_of_an_error_and_no_query(self) -> None:
        collector, trace = Collector(self), new_trace()
        web = self.start(collector.url, "--module", ALARM)
        web.get("/v1/status?note=hush", traceparent=trace)
        failed = web.post("/v1/alarm/a/Call", {"url": "http://ann:hush@a/"}, traceparent=trace)
        self.assertIn("user or password", str(failed.body))
        self.assertTrue(collector.of(trace, 3)["alarm Call"].failed)
        self.assertNotRegex(b"".join(body for _, _, body in collector.posts), b"hush|user or password")

    def test_a_token_in_a_path_or_an_id_reaches_no_span(self) -> None:
        collector, trace, token = Collector(self), new_trace(), "troupe_" + "5ec2e7" * 8
        web = self.start(collector.url)
        web.post(f"/v1/account/{token}/Open", {}, traceparent=trace)
        collector.of(trace, 2)
        sent = b"".join(body for _, _, body in collector.posts)
        self.assertEqual((sent.count(b"5ec2e7"), sent.count(b"troupe_***")), (0, 2))

    def test_spans_that_are_rejected_in_a_success_are_counted_and_said(self) -> None:
        collector = Collector(self)
        collector.reply = b"\x0a\x0b\x08\x01\x12\x07too old"
        web = self.start(collector.url)
        web.get("/v1/types", traceparent=new_trace())
        until(self, lambda: web.get("/v1/status")["traces"] == {"sent": 0, "dropped": 1, "failing": False})
        self.assertIn("has rejected 1 spans so far: too old", self.node.log())
        self.assertNotIn("created faster", self.node.log())

    def test_retry_after_is_obeyed_to_the_end(self) -> None:
        collector = Collector(self)
        collector.status, collector.reply_headers = 429, {"Retry-After": "3000"}
        self.start(collector.url).get("/v1/status", traceparent=new_trace())
        until(self, lambda: "HTTP status 429" in self.node.log())
        self.assertEqual(self.node.terminate(), 0)
        self.assertEqual(len(collector.posts), 1)

    def test_a_batch_that_is_too_large_is_sent_in_parts(self) -> None:
        collector = Collector(self)
        collector.limit = 20000
        self.start(collector.url, "--otlp-sample", "1")
        with wire.TroupeClient(self.node.host, self.node.port) as client:
            client.send_batch([wire.query("account", "x" * 128, "Balance")] * 1000)
        until(self, lambda: len(collector.spans) >= 1000)
        self.assertEqual(len({span.id for span in collector.spans}), len(collector.spans))

    def test_a_grpc_port_is_named_as_such(self) -> None:
        grpc = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        grpc.settimeout(60)
        self.start(f"http://127.0.0.1:{grpc.getsockname()[1]}").get("/v1/status", traceparent=new_trace())
        self.enterContext(grpc.accept()[0]).sendall(bytes.fromhex("000006040000000000000500004000"))  # SETTINGS
        until(self, lambda: "gRPC port" in self.node.log() and "4318" in self.node.log())

    def test_a_collector_that_hangs_holds_up_neither_calls_nor_the_end(self) -> None:
        collector = Collector(self)
        collector.open.clear()
        web = self.start(collector.url, "--otlp-sample", "1")
        with wire.TroupeClient(self.node.host, self.node.port) as client:
            for _ in range(12):
                answers = client.send_batch([wire.query("account", "x" * 128, "Balance")] * 1000)
                self.assertEqual({answer.code for answer in answers}, {wire.NOT_FOUND})
        self.assertGreater(web.get("/v1/status")["traces"]["dropped"], 0)
        web.close()
        self.assertEqual(self.node.terminate(), 0)
        self.assertEqual(collector.spans, [])

    def test_https_needs_a_certificate_that_is_trusted(self) -> None:
        folder = self.enterContext(tempfile.TemporaryDirectory())
        pem, trace = folder + "/collector.pem", new_trace()
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=collector", "-addext",
                        "subjectAltName=IP:127.0.0.1", "-keyout", pem, "-out", pem], check=True, capture_output=True)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(pem)
        collector = Collector(self, tls)
        self.start(collector.url).get("/v1/status", traceparent=trace)
        until(self, lambda: "certificate" in self.node.log())
        self.assertEqual(collector.posts, [])
        self.start(collector.url, OTEL_EXPORTER_OTLP_CERTIFICATE=pem).get("/v1/status", traceparent=trace)
        collector.of(trace, 1)

    def test_wrong_settings_are_named_without_their_secrets(self) -> None:
        folder = self.enterContext(tempfile.TemporaryDirectory())
        good, headers = ["--otlp", Collector(self).url], "OTEL_EXPORTER_OTLP_HEADERS"
        for args, env, said in (
                (["--otlp", "localhost:4318"], {}, 'expected http://HOST:4318 or https://..., found "localhost:4318"'),
                (["--otlp", "ftp://localhost"], {}, "expected http://"),
                (["--otlp", "http://me:secret@localhost"], {}, "put Authorization into " + headers),
                (["--otlp-sample", "10"], {}, "requires --otlp"),
                (good, {headers: "a=b,Authorization: secret"}, headers + ": expected name=value,name=value"),
                (good, {headers: "a=secret%0d%0aHost: x"}, "item 1 is invalid: its value has a control character"),
                (good, {"OTEL_EXPORTER_OTLP_CERTIFICATE": folder + "/none"}, "cannot read")):
            ended = subprocess.run([trouped(), "--data", folder + "/data", "--rpc", "tcp://127.0.0.1:0", *args],
                                   env={**os.environ, **env}, capture_output=True, text=True, timeout=60)
            self.assertNotEqual(ended.returncode, 0)
            self.assertIn(said, ended.stderr)
            self.assertNotIn("secret", ended.stderr)


class Forwarded(ClusterTest):
    def test_it_goes_with_calls_and_orders_to_other_nodes(self) -> None:
        collector = Collector(self)
        self.add("n1", args=["--otlp", collector.url], env=DIRECT)
        self.add("n2", args=["--otlp", collector.url], env=DIRECT)
        self.wait_even(2)
        web = self.enterContext(Web(self.nodes[0]))
        served = set()
        for n in range(200):
            trace = new_trace()
            pay(self, web, f"t{n}", traceparent=trace)
            spans = collector.of(trace, 3)
            command, order = spans["account Transfer"], spans["account CreditTransfer"]
            self.assertEqual(order.parent, command.id)
            self.assertEqual(str(stored(web, f"t{n}-b")[1])[:35], trace[:35])
            served.add((command.attributes["troupe.node"], order.attributes["troupe.node"]))
            if (2, 1) in served:
                return
        self.fail(served)


if __name__ == "__main__":
    unittest.main()
