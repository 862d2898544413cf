#!/usr/bin/env python3
"""What an outlet puts into a request: batches that fit, the data's version, and public events (docs/outlets.md)."""
import json
import os
import socket
import sys
import unittest
from dataclasses import dataclass
from typing import Any

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import work_module  # noqa: E402
from cli import DONE, UNAVAILABLE, run_troupe  # noqa: E402
from customers import Order  # noqa: E402
from effects import LOOPBACK  # noqa: E402
from importing import THEN, account, as_json  # noqa: E402
from node import Node, trouped, until  # noqa: E402
from outlets import Calls, Hook, names  # noqa: E402
from receiver import Receiver  # noqa: E402
import troupe  # noqa: E402
from troupe import mapper  # noqa: E402
from troupe.testing import TestNode  # noqa: E402


@mapper
def public(event):
    assert event["seq"] != 3, "not the third"
    if event["event"] == "MoneyDeposited":
        return {"event": "Paid", "data": {"cents": event["data"]["amount"]}}


class Shapes(Calls, unittest.TestCase):
    def setUp(self, *parts):
        os.environ["TROUPED"] = trouped()
        self.node = self.enterContext(TestNode(*parts, options=[*LOOPBACK, "--examples", "yes"]))

    def call(self, *words, code=DONE, stdin=None):
        result = run_troupe(*words, url=self.node.url, stdin=stdin)
        self.assertEqual(result.code, code, result.out + result.err)
        return result

    def publish(self, events, *options, hook=None):
        self.call("import", stdin=as_json(events))
        hook = self.enterContext(hook or Hook())
        self.outlet("add", "out", "--to", hook.url(), *options)
        return hook

    def test_a_batch_that_keeps_failing_shrinks_and_grows_again(self):
        hook = Hook(lambda request: 504 if len(hook.accepted) < 100 and len(json.loads(request.body)) > 25 else 200)
        self.publish(account("a", 3000), hook=hook)
        until(self, lambda: len(hook.accepted) >= 3000)
        sizes = [len(json.loads(request.body)) for request in hook.requests]
        self.assertEqual((sizes[:9], sizes[-2]), ([100, 100, 50, *[25] * 6], 100))
        self.assertEqual(hook.first_times(), {"a": list(range(1, 3001))})

    def test_the_version_is_that_of_the_data(self):
        hook = self.publish([{"type": "notebook", "id": "n", "event": "NoteCreated", "version": 1, "timeMs": THEN,
                              "data": {"note_id": "n", "subject": "s", "body": "b"}}])
        event, = until(self, lambda: hook.accepted)
        self.assertEqual((event["version"], event["data"]["colour"]), (2, "white"))

    def test_single_cloudevents_say_that_they_are_imported(self):
        hook = self.publish(account("a", 2), "--cloudevents", "--single", hook=Receiver(lambda _: 200))
        self.call("send", "account/a", "Deposit", '{"amount": 1}')
        hook.wait(3)
        self.assertEqual(["imported" in json.loads(one.body) for one in hook.requests], [True, True, False])
        self.assertEqual(hook.requests[0].headers["Content-Type"], "application/cloudevents+json; charset=utf-8")

    def test_imported_events_can_be_skipped(self):
        hook = self.publish(account("a", 2), "--skip-imported")
        self.call("send", "account/a", "Deposit", '{"amount": 1}')
        self.assertEqual(names(until(self, lambda: hook.accepted)), ["a/3"])

    def test_personal_fields_can_be_left_out(self):
        self.setUp(Order)
        data = {"customer": "c", "address": "secret", "lines": [{"sku": "s", "engraving": "secret"}]}
        hook = self.publish([{"type": "order", "id": "o", "event": "Placed", "timeMs": THEN, "data": data,
                              "metadata": {"m": "secret", "n": "1"}, "tags": ["to:secret"]}], "--without-personal")
        event, = until(self, lambda: hook.accepted)
        self.assertEqual((event["data"], event["metadata"]), ({"customer": "c", "lines": [{"sku": "s"}]}, {"n": "1"}))
        self.assertNotIn("secret", str(event))

    def test_a_personal_item_of_an_undeclared_list_is_left_out(self):
        @troupe.event(personal={1: {"pair.1.name": troupe.Personal("user")}})
        @dataclass
        class Met:
            pair: Any

        class Meeting(troupe.Aggregate):
            @troupe.command
            def hold(self) -> Met:
                return Met([])

            def evolve(self, event: Met) -> None:
                pass

        self.setUp(Meeting)
        hook = self.publish([{"type": "meeting", "id": "m", "event": "Met", "timeMs": THEN,
                              "data": {"pair": [{"name": "shop"}, {"name": "secret"}]}}], "--without-personal")
        self.assertEqual(until(self, lambda: hook.accepted)[0]["data"], {"pair": [{"name": "shop"}, {}]})

    def test_the_markers_of_a_modules_earlier_build_count(self):
        meter = "tests/fixtures/meter"
        self.node = self.enterContext(Node(args=["--shards", "2", *LOOPBACK, "--module", work_module.module(meter)]))
        self.call("send", "meter/m", "Assign", '{"owner": 7, "name": "Ann"}')
        until(self, lambda: run_troupe("events", "troupe.consumers/marks", url=self.node.url).lines)
        self.node.args[self.node.args.index("--module") + 1] = work_module.module(meter, "-DUNMARKED")
        self.node.restart()
        hook = self.publish([], "--without-personal")
        event, = until(self, lambda: hook.accepted)
        self.assertEqual((event["data"]["owner"], "name" in event["data"]), (7, False))

    def test_a_mapper_decides_what_is_published(self):
        self.setUp(public)
        hook = self.publish([{**each, "metadata": {"user": "ann"}} for each in account("a", 4)], "--mapper", "public")
        self.assertIn("not the third", self.wait_state("out", "stopped")["error"])
        self.outlet("skip", "out")
        until(self, lambda: len(hook.accepted) == 2)
        self.assertEqual([(one["seq"], one["event"], one["data"], one.get("metadata")) for one in hook.accepted],
                         [(seq, "Paid", {"cents": 10}, None) for seq in (2, 4)])

    def test_add_reports_a_closed_port(self):
        self.call("send", "account/a", "Open")
        closed = self.enterContext(socket.socket())
        closed.bind(("127.0.0.1", 0))
        url = "http://%s:%d/" % closed.getsockname()
        for n in range(3):
            self.assertIn("connect", self.outlet("add", f"o{n}", "--to", url, "--check", code=UNAVAILABLE).err)


if __name__ == "__main__":
    unittest.main()
