#!/usr/bin/env python3
"""The HTTP gateway of a node, with real sockets: routes, every status, positions, server-sent
events, and clients that write what they must not or write slowly."""
import http.client
import json
import os
import re
import signal
import socket
import sys
import threading
import time
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "client")]

from node import Node, trouped, until  # noqa: E402


class Answer:
    def __init__(self, response):
        self.status = response.status
        self.headers = response.headers
        self.body = response.read()

    @property
    def json(self):
        return json.loads(self.body)


class Client:
    """One connection that is kept alive."""

    def __init__(self, node, timeout=30):
        self.connection = http.client.HTTPConnection(*node.http, timeout=timeout)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.connection.close()

    def ask(self, method, path, body=None, **headers):
        if body is not None and not isinstance(body, (bytes, str)):
            body = json.dumps(body)
            headers.setdefault("content_type", "application/json")
        self.connection.request(method, path, body, {k.replace("_", "-"): v for k, v in headers.items()})
        return Answer(self.connection.getresponse())

    def get(self, path, **headers):
        return self.ask("GET", path, **headers)

    def post(self, path, body=None, **headers):
        return self.ask("POST", path, body, **headers)


def raw(node, data, seconds=10):
    """Sends bytes and hears until the node closes or has answered the request for /health/live at
    their end. (statuses, closed)"""
    heard = b""
    with socket.create_connection(node.http, timeout=seconds) as sock:
        try:
            sock.sendall(data)
            while not heard.endswith(b'{"live":true}'):
                part = sock.recv(65536)
                if not part:
                    return statuses(heard), True
                heard += part
        except ConnectionError:
            return statuses(heard), True
    return statuses(heard), False


def statuses(heard):
    return [int(status) for status in re.findall(rb"HTTP/1\.[01] (\d+)", heard)]


LIVE = b"GET /health/live HTTP/1.1\r\nHost: a\r\n\r\n"
GET = b"GET /routes HTTP/1.1\r\n"
POST = b"POST /v1/account/raw/Deposit HTTP/1.1\r\n"


class Events:
    """A stream of server-sent events."""

    def __init__(self, node, path, **headers):
        self.connection = http.client.HTTPConnection(*node.http, timeout=30)
        headers = {k.replace("_", "-"): v for k, v in headers.items()}
        self.connection.request("GET", path, headers={"Accept": "text/event-stream", **headers})
        self.response = self.connection.getresponse()
        self.last = None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.connection.close()

    def __iter__(self):
        data = None
        for line in self.response:
            line = line.decode().rstrip("\n")
            if line.startswith("data: "):
                data = json.loads(line[6:])
            elif line.startswith("id: "):
                self.last = line[4:]
            elif line == "" and data is not None:
                yield data
                data = None

    def take(self, count):
        events = iter(self)
        return [next(events) for _ in range(count)]


class Gateway(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.node = Node(args=["--projection", "account_list"])

    @classmethod
    def tearDownClass(cls):
        cls.node.close()

    def setUp(self):
        self.client = Client(self.node)
        self.addCleanup(self.client.connection.close)

    def open(self):
        answer = self.client.post("/accounts")
        self.assertEqual(answer.status, 201)
        return answer.json["accountId"]


class Routes(Gateway):
    def test_an_application_over_one_connection(self):
        account = self.open()
        path = "/accounts/" + account
        answer = self.client.post(path + "/deposits", {"amount": 400000})
        self.assertEqual((answer.status, answer.json), (200, {"balance": 400000, "sequenceNr": 2}))
        self.assertEqual(answer.headers["X-Position"], "account|%s:2" % account)
        answer = self.client.post(path + "/withdrawals", {"amount": 400001})
        self.assertEqual((answer.status, answer.json), (422, {"error": "insufficient funds", "balance": 400000}))
        self.assertIsNone(answer.headers["X-Position"])
        answer = self.client.get(path)
        self.assertEqual(answer.json, {"accountId": account, "balance": 400000, "sequenceNr": 2})

    def test_statuses_of_what_is_wrong(self):
        ask = self.client.ask
        self.assertEqual(ask("GET", "/nowhere").status, 404)
        self.assertEqual(ask("GET", "/accounts/nobody").status, 404)
        wrong = ask("DELETE", "/accounts")
        self.assertEqual((wrong.status, wrong.headers["Allow"]), (405, "POST"))
        self.assertEqual(wrong.json["error"], "this path takes POST, not DELETE")
        self.assertIn("without the slash", ask("GET", "/bank/").json["error"])
        self.assertEqual(ask("POST", "/accounts/a/deposits", "a=1", content_type="text/plain").status, 415)
        self.assertEqual(ask("POST", "/accounts/a/deposits", " " * 600000, content_type="application/json").status, 413)
        self.assertEqual(ask("POST", "/v1/account/a/Nothing").status, 404)
        self.assertEqual(ask("POST", "/v1/nothing/a/Open").status, 404)
        self.assertEqual(ask("GET", "/accounts/%zz").status, 400)

    def test_misspelt_parameters_are_named(self):
        for path, name in (("/v1/feed?typ=account", "typ"), ("/v1/account/a/events?form=3", "form"),
                           ("/notes?sujbect=milk", "sujbect"), ("/v1/status?all=1", "all"),
                           ("/v1/account/%s/Ledger?limt=1" % self.open(), "limt")):
            answer = self.client.get(path)
            self.assertEqual((answer.status, answer.json.get("field")), (400, name), path)
        self.assertEqual(self.client.get("/health/live?from=balancer").status, 200)

    def test_every_wrong_field_is_named(self):
        answer = self.client.post("/accounts/a/deposits", {"amount": "x", "ref": 1, "more": {}})
        self.assertEqual((answer.status, answer.json["error"], answer.json["field"]), (400, "validation", "amount"))
        self.assertEqual([wrong["field"] for wrong in answer.json["fields"]], ["amount", "ref", "more"])
        answer = self.client.post("/accounts/a/deposits", {"amount": -1})
        self.assertEqual((answer.status, answer.json["field"]), (400, "amount"))
        answer = self.client.post("/v1/account/a/Deposit", {"amount": "x"})
        self.assertEqual((answer.status, answer.json["field"]), (400, "amount"))

    def test_any_aggregate_and_any_view(self):
        opened = self.client.post("/v1/account/v1%2Fa/Open").json
        self.assertEqual((opened["sequenceNr"], opened["events"], opened["reply"]["balance"]), (1, 1, 0))
        written = self.client.post("/v1/account/v1%2Fa/Deposit", {"amount": 3})
        self.assertEqual(self.client.get("/v1/account/v1%2Fa/Balance").json["balance"], 3)
        self.assertEqual(self.client.get("/v1/account/v1%2Fa/Ledger?limit=1").json["entries"][0]["delta"], 3)
        events = self.client.get("/v1/account/v1%2Fa/events?from=2").json
        self.assertEqual([event["data"]["amount"] for event in events["events"]], [3])
        row = self.client.get("/v1/views/account_list/account?id=v1/a", X_Position=written.headers["X-Position"])
        self.assertEqual((row.status, row.json["rows"][0]["balance"]), (200, 3), row.body)

    def test_what_the_routes_are(self):
        paths = self.client.get("/openapi.json").json["paths"]
        self.assertIn("post", paths["/accounts/{id}/deposits"])
        for page in ("/", "/routes"):
            self.assertIn(b"<title>", self.client.get(page).body)

    def test_pages_are_sent_once(self):
        page = self.client.get("/icon.svg")
        self.assertEqual((page.status, page.headers["Content-Type"]), (200, "image/svg+xml"))
        self.assertEqual(self.client.get("/icon.svg", If_None_Match=page.headers["ETag"]).status, 304)

    def test_ready(self):
        until(self, lambda: self.client.get("/health/ready").status == 200)


class Promises(Gateway):
    def test_a_repeated_key_has_its_effect_once(self):
        first = self.client.post("/accounts", Idempotency_Key="k")
        again = self.client.post("/accounts", Idempotency_Key="k")
        self.assertEqual(first.json, again.json)
        path = "/accounts/" + first.json["accountId"]
        for _ in range(3):
            answer = self.client.post(path + "/deposits", {"amount": 5}, Idempotency_Key="k")
            self.assertEqual(answer.json, {"balance": 5, "sequenceNr": 2})
        self.assertEqual(self.client.get(path).json["balance"], 5)

    def test_a_write_that_rests_on_an_older_state_is_a_conflict(self):
        path = "/accounts/%s/deposits" % self.open()
        answer = self.client.post(path, {"amount": 5}, If_Match='"3"')
        self.assertEqual((answer.status, answer.json), (409, {"error": "conflict", "sequenceNr": 1}))
        self.assertEqual(self.client.post(path, {"amount": 5}, If_Match='"1"').status, 200)
        self.assertEqual(self.client.post(path, {"amount": 5}, If_Match="x").status, 400)

    def test_a_read_waits_for_what_it_has_to_see(self):
        account = self.open()
        position = "account|%s:2" % account
        answers = []

        def read():
            with Client(self.node) as other:
                answers.append(other.get("/accounts/" + account, X_Position=position))
        reader = threading.Thread(target=read)
        reader.start()
        self.client.post("/accounts/%s/deposits" % account, {"amount": 5})
        reader.join()
        self.assertEqual((answers[0].status, answers[0].json["balance"]), (200, 5))
        began = time.monotonic()
        answer = self.client.get("/accounts/" + account, X_Position="account|%s:3" % account)
        self.assertEqual(answer.status, 504)
        self.assertGreater(time.monotonic() - began, 1.9)

    def test_what_a_command_rests_on_is_kept_with_it(self):
        first = self.open()
        answer = self.client.post("/v1/account/%s/Deposit" % first, {"amount": 1})
        second = self.open()
        self.client.post("/accounts/%s/deposits" % second, {"amount": 1},
                         X_Depends_On=answer.headers["X-Position"])
        cause = self.client.get("/v1/account/%s/events?from=2" % first).json["events"][0]
        event = self.client.get("/v1/account/%s/events?from=2" % second).json["events"][0]
        self.assertEqual(event["dependsOn"], "%d:%d" % (cause["shard"], cause["offset"]))

    def test_events_are_followed_over_a_crash(self):
        with Node() as node:
            with Client(node) as client:
                client.post("/v1/account/a/Open")
                with Events(node, "/v1/feed?type=account") as events:
                    for _ in range(3):
                        client.post("/v1/account/a/Deposit", {"amount": 1})
                    self.assertEqual([event["seq"] for event in events.take(2)], [2, 3])
                    last = events.last
            node.kill9()
            node.start()
            with Client(node) as client, Events(node, "/v1/feed?type=account", Last_Event_ID=last) as events:
                client.post("/v1/account/a/Deposit", {"amount": 1})
                self.assertEqual([event["seq"] for event in events.take(2)], [4, 5])

    def test_a_reader_that_is_gone_or_slow_harms_nobody(self):
        with socket.create_connection(self.node.http) as gone:
            gone.sendall(b"GET /v1/feed HTTP/1.1\r\nHost: a\r\nAccept: text/event-stream\r\n\r\n")
            self.assertTrue(gone.recv(100))
        with socket.create_connection(self.node.http) as slow:
            slow.sendall(b"GET /v1/feed?position= HTTP/1.1\r\nHost: a\r\nAccept: text/event-stream\r\n\r\n")
            path = "/accounts/%s/deposits" % self.open()
            for _ in range(300):
                self.assertEqual(self.client.post(path, {"amount": 1}).status, 200)

    def test_a_stop_answers_what_is_under_way(self):
        with Node() as node:
            with Client(node) as client, Events(node, "/v1/feed") as events:
                client.post("/v1/account/a/Open")
                waits = Client(node)
                waits.connection.request("GET", "/v1/account/a/events?from=2&wait=20000")
                self.assertEqual(events.take(1)[0]["seq"], 1)
                node.signal(signal.SIGTERM)
                self.assertIn(Answer(waits.connection.getresponse()).status, (200, 503))
                self.assertEqual(list(events), [])  # an end, not a break
                self.assertEqual(node.wait(), 0)
                until(self, lambda: 'msg="stopped"' in node.log() or "msg=stopped" in node.log())  # not cut short


class Abuse(Gateway):
    def refuses(self, data, statuses=((400,),), closed=True):
        heard = raw(self.node, data + LIVE)
        self.assertIn(tuple(heard[0]), statuses, data[:200])
        self.assertEqual(heard[1], closed, data[:200])

    def test_requests_that_others_could_read_differently(self):
        body = b"2\r\n{}\r\n0\r\n\r\n"
        host = b"Host: a\r\n"
        for data in (
                POST + host + b"Content-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n" + body,
                POST + host + b"Content-Length: 2\r\nContent-Length: 2\r\n\r\n{}",
                POST + host + b"Transfer-Encoding: xchunked\r\n\r\n" + body,
                POST + host + b"Transfer-Encoding: identity, chunked\r\n\r\n" + body,
                POST.replace(b"1.1", b"1.0") + b"Transfer-Encoding: chunked\r\n\r\n" + body,
                GET + b"\r\n", GET + host + host + b"\r\n",
                GET + b"Host: a\nX: b\r\n\r\n", GET + b"Host: a\r\nX: b\n\r\n",
                GET.replace(b"\r", b"") + host + b"\r\n",
                GET + b"Host: a\rX: b\r\n\r\n",
                GET + host + b"X: a\r\n b\r\n\r\n", GET + b"Host: a\r\n b\r\nX: a\r\n\r\n",
                POST + host + b"X: a\r\n Content-Length: 2\r\n\r\n{}",
                GET + host + b"X: a\0b\r\n\r\n", GET + host + b": b\r\n\r\n",
                GET + b"Host : a\r\n\r\n", GET.replace(b"routes", b"rou tes") + host + b"\r\n"):
            with self.subTest(data):
                self.refuses(data)

    def test_what_is_unusual_and_right(self):
        host = b"Host: a\r\n"
        ok = (((200, 200),))
        for data in (GET + b"Host: a \t\r\nX:\r\nY: \t b\r\n\r\n", b"\r\n" + GET + host + b"\r\n",
                     GET.replace(b"/routes", b"http://a/routes") + host + b"\r\n"):
            with self.subTest(data):
                heard = raw(self.node, data + LIVE)
                self.assertEqual((tuple(heard[0]), heard[1]), (ok[0], False))
        self.refuses(POST + host + b"Transfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n", ((400, 200), (422, 200)), False)

    def test_requests_one_behind_the_other(self):
        self.open()
        deposit = POST + b"Host: a\r\nContent-Length: 12\r\n\r\n{\"amount\":1}"
        with socket.create_connection(self.node.http, timeout=30) as sock:
            sock.sendall((deposit + b"GET /nowhere HTTP/1.1\r\nHost: a\r\n\r\n") * 20)
            heard = b""
            while len(statuses(heard)) < 40:
                heard += sock.recv(65536)
        self.assertEqual(statuses(heard), [422, 404] * 20)

    def test_headers_and_bodies_have_limits(self):
        self.refuses(GET + b"Host: a\r\nX: " + b"x" * 9000 + b"\r\n\r\n", ((431,),))
        self.refuses(POST + b"Host: a\r\nContent-Length: 100000000\r\n\r\n", ((413,),))
        self.refuses(POST + b"Host: a\r\nTransfer-Encoding: chunked\r\n\r\n" +
                     (b"10000\r\n" + b"x" * 65536 + b"\r\n") * 140, ((413,),))

    def test_too_large_says_how_large(self):
        for path, size, limit in (("/accounts/a/deposits", 600_000, 524_288),
                                  ("/v1/account/a/Deposit", 300_000, 262_144)):
            body = '{"amount":1,"ref":"%s"}' % ("x" * size)
            with Client(self.node) as client:
                answer = client.post(path, body, Content_Type="application/json")
                self.assertEqual(answer.status, 413)
                self.assertRegex(answer.json["error"], r"%d bytes.* %d\b" % (len(body), limit))

    def test_pages_of_other_sites_cannot_write(self):
        own = "http://%s:%d" % self.node.http
        self.assertEqual(self.client.post("/accounts", Origin=own).status, 201)
        for other in ("http://example.org", "null", own + "0"):
            self.assertEqual(self.client.post("/accounts", Origin=other).status, 403)

    def test_a_packed_body_cannot_become_much(self):
        import gzip
        headers = {"content_encoding": "gzip", "content_type": "application/json"}
        post = lambda body: self.client.post("/accounts/a/deposits", body, **headers)  # noqa: E731
        self.assertEqual(post(gzip.compress(b'{"amount":1}')).status, 422)
        self.assertEqual(post(gzip.compress(b" " * 100_000_000)).status, 413)
        self.assertEqual(post(gzip.compress(b'{"amount":1}')[:-4]).status, 400)
        self.assertEqual(post(b"plain").status, 400)
        members = gzip.compress(b'{"amount"') + gzip.compress(b":1}")
        self.assertEqual(post(members).status, 422)
        self.assertEqual(post(members + b"x").status, 400)
        headers["content_encoding"] = "x-gzip"
        self.assertEqual(post(members).status, 422)

    def test_slow_clients_are_cut_off_and_idle_ones_are_not(self):
        ended = set()

        def drip(name, first, piece):
            """Too few pieces to reach any limit on size, so only a timeout can end the connection."""
            with socket.create_connection(self.node.http, timeout=.2) as sock:
                sock.sendall(first)
                for _ in range(300):
                    try:
                        sock.sendall(piece)
                        if sock.recv(1000):
                            continue
                    except TimeoutError:
                        continue
                    except ConnectionError:
                        pass
                    ended.add(name)
                    return
        idle = socket.create_connection(self.node.http, timeout=10)
        idle.sendall(LIVE)
        self.assertIn(b"200 OK", idle.recv(1000))
        threads = [threading.Thread(target=drip, args=what) for what in (
            ("header", b"GET /health/live HTTP/1.1\r\nX: ", b"x"),
            ("body", POST + b"Host: a\r\nContent-Length: 10000\r\n\r\n", b" "))]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(ended, {"header", "body"})
        idle.sendall(LIVE)
        self.assertIn(b"200 OK", idle.recv(1000))
        idle.close()

    def test_a_client_that_leaves_has_its_command_done(self):
        account = self.open()
        body = b'{"amount":1}'
        for _ in range(50):
            with socket.create_connection(self.node.http) as sock:
                sock.sendall(b"POST /accounts/%s/deposits HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s"
                             % (account.encode(), len(body), body))
        until(self, lambda: self.client.get("/accounts/" + account).json["balance"] == 50)


class ViewNode(Node):
    def __init__(self, feed):
        self.feed = feed
        super().__init__()

    def command(self):
        return [trouped(), "--data", self.data, "--rpc", self.url, "--http", "127.0.0.1:0",
                "--roles", "view", "--feed", self.feed]


class WithoutEvents(Gateway):
    def test_a_view_node_reads_and_says_where_to_write(self):
        account = self.open()
        written = self.client.post("/accounts/%s/deposits" % account, {"amount": 7})
        with ViewNode(self.node.url) as node, Client(node) as client:
            seen = {"X_Position": written.headers["X-Position"]}
            rows = client.get("/v1/views/account_list/account?id=" + account, **seen)
            self.assertEqual((rows.status, rows.json["rows"][0]["balance"]), (200, 7), rows.body)
            self.assertEqual(client.get("/accounts/" + account, **seen).json["balance"], 7)
            refused = client.post("/accounts/%s/deposits" % account, {"amount": 7})
            self.assertEqual(refused.status, 503)
            self.assertIn(self.node.url, refused.json["error"])
            with Events(node, "/v1/feed?position=&type=account&id=" + account) as events:
                self.assertEqual([event["seq"] for event in events.take(2)], [1, 2])
            self.assertEqual(client.get("/health/ready").status, 200)


if __name__ == "__main__":
    unittest.main()
