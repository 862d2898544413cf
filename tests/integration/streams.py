#!/usr/bin/env python3
"""Server-sent events as browsers, proxies and programs take them."""
import http.client
import os
import sys
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

import gateway  # noqa: E402
from node import Node  # noqa: E402
from web import Web, connection_to  # noqa: E402


class Stream:
    """Blocks of lines, as they come: [(field, value), ...]; a comment has no field."""

    def __init__(self, node, path="/v1/feed", **headers):
        self.connection = connection_to(node)
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        self.connection.request("GET", path, headers={"Accept": "text/event-stream", **headers})
        self.response = self.connection.getresponse()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.connection.close()

    def __iter__(self):
        block = []
        for line in self.response:
            line = line.decode().rstrip("\n")
            if line:
                field, _, value = line.partition(":")
                block.append((field, value.strip()))
            else:
                yield dict(block)
                block = []

    def until(self, field, value=None):
        """The first block with this field, or this value of it; the ids on the way are remembered."""
        for block in self:
            self.last = block.get("id", getattr(self, "last", None))
            if field in block and value in (None, block[field]):
                return block
        raise AssertionError("the stream ended")


class Streams(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(Node())
        cls.web = cls.enterClassContext(Web(cls.node))

    def test_a_quiet_stream_that_breaks_misses_nothing(self):
        with Stream(self.node, "/v1/feed?type=account") as stream:
            first = next(iter(stream))
            self.assertEqual(first["retry"], "1000")
        account = self.web.post("/accounts")["accountId"]
        with Stream(self.node, "/v1/feed?type=account", Last_Event_ID=first["id"]) as stream:
            self.assertIn(account, stream.until("data")["data"])

    def test_says_once_when_all_that_there_was_is_told(self):
        made = [self.web.post("/accounts")["accountId"] for _ in range(3)]
        for path in ("/v1/feed?position=&announce=true", "/v1/feed?position=end&announce=true"):
            with self.subTest(path), Stream(self.node, path) as stream:
                told = []
                for block in stream:
                    self.assertNotEqual(block, {"": ""}, "nothing happens, and nothing was said of it")
                    told.append(block)
                    if block.get("event") == "caught-up":
                        break
                self.assertEqual(told[-2], {"": "caught up"})
                last = "".join(block.get("data", "") for block in told[:-1])
                self.assertEqual([id_ in last for id_ in made], ["end" not in path] * 3)
                account = self.web.post("/accounts")["accountId"]
                self.assertIn(account, stream.until("data")["data"])
            with Stream(self.node, "/v1/feed", Last_Event_ID=told[-1]["id"]) as stream:
                self.assertIn(account, stream.until("data")["data"])

    def test_proxies_are_told_not_to_wait(self):
        with Stream(self.node) as stream:
            self.assertEqual(stream.response.headers["X-Accel-Buffering"], "no")

    def test_a_head_request_leaves_the_connection_as_it_was(self):
        client = http.client.HTTPConnection(*self.node.http, timeout=30)
        self.addCleanup(client.close)
        for path in ("/v1/feed", "/commands/stream"):
            client.request("HEAD", path, headers={"Accept": "text/event-stream"})
            answer = client.getresponse()
            self.assertEqual((answer.status, answer.headers["Content-Type"], answer.read()),
                             (200, "text/event-stream", b""))
            client.request("GET", "/health/live")
            self.assertEqual(client.getresponse().read(), b'{"live":true}')

    def test_a_type_that_does_not_exist_is_no_silent_stream(self):
        for accept in ("text/event-stream", "application/json"):
            answer = self.web.get("/v1/feed?type=acount", Accept=accept)
            self.assertEqual((answer.status, answer["field"]), (400, "type"))
        self.assertEqual(self.web.get("/v1/feed?announce=yes")["field"], "announce")

    def test_events_come_through_a_filter_of_a_route(self):
        value = self.web.post("/values", {"value": 3})
        with gateway.Events(self.node, "/commands/stream", Last_Event_ID="f1.") as events:
            self.assertEqual(events.take(1)[0]["command_id"], value["command_id"])


if __name__ == "__main__":
    unittest.main()
