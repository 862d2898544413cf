#!/usr/bin/env python3
"""A worker takes the type name of a built-in example, unless the example has events of that type."""
import os
import subprocess
import sys
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]

import catalog  # noqa: E402
import cluster  # noqa: E402
import gateway  # noqa: E402
import troupe_client as wire  # noqa: E402
from cli import DONE, run_troupe  # noqa: E402
from node import Node, until  # noqa: E402
from troupe_worker import Counter, Json, Worker  # noqa: E402
from web import Web  # noqa: E402

ACCOUNT = os.path.join(HERE, "..", "..", "sdk", "python", "examples", "account.py")
VIEWS = ["--roles", "write,view"]


def counter(name: str) -> Json:
    return dict(Counter.declaration, name=name)


def is_declared(node: Node, declaration: Json) -> bool:
    """False if the example keeps the name. Repeats the hello while the cluster cannot decide."""
    while True:
        try:
            catalog.declare(node, declaration)
            return True
        except wire.CallFailed as failed:
            if failed.answer.code != wire.UNAVAILABLE:
                assert "which has stored events of this type. Give the type another name" in str(failed), failed
                return False


class OneNode(unittest.TestCase):
    def assert_taken(self, node: Node, events: int) -> None:
        """The type is the workers', and the bank has passed over its events."""
        types = run_troupe("types", url=node.url).lines
        self.assertEqual(["workers" in line for line in types if line["type"] == "account"], [True])
        catalog.browsed(self, node, events)
        with Web(node) as web, wire.RetryingClient(node.url) as client:
            self.assertEqual(web.post("/accounts", {}).status, 404)
            self.assertEqual({"/accounts", "/notes"} & set(web.get("/openapi.json")["paths"]), {"/notes"})
            until(self, lambda: all(view["lagEvents"] == 0 and view["state"] == "running"
                                    for view in web.get("/v1/status")["projections"]))
            self.assertEqual([view["name"] for view in client.status()["projections"] if view.get("parked")], [])
            self.assertEqual(web.get("/v1/views/account_list/accounts")["rows"], [])

    def test_class_account_works_on_a_default_node_and_after_a_restart_and_a_restore(self) -> None:
        folder = self.enterContext(tempfile.TemporaryDirectory())
        node = self.enterContext(Node(args=["--shards", "4", *VIEWS]))
        self.assertNotEqual(run_troupe("send", "account/a", "Deposit", '{"amount":1}', url=node.url).code, DONE)
        worker = self.enterContext(subprocess.Popen([sys.executable, ACCOUNT, "--node", node.url],
                                                    stderr=subprocess.DEVNULL))
        self.addCleanup(worker.kill)
        until(self, lambda: worker.poll() is not None or run_troupe("status", url=node.url).answer.get("sessions"))
        self.assertIsNone(worker.poll())
        for command, fields in (("Open", "{}"), ("Deposit", '{"amount":5}')):
            self.assertEqual(run_troupe("send", "account/a", command, fields, url=node.url).code, DONE)
        self.assert_taken(node, 2)
        worker.kill()
        self.assertEqual(run_troupe("backup", folder + "/backup", url=node.url).code, DONE)
        node.kill9()
        node.start()
        self.assert_taken(node, 2)
        self.assertEqual(run_troupe("restore", folder + "/backup", "--data", folder + "/data").code, DONE)
        with Node(data=folder + "/data", args=VIEWS) as restored:
            self.assertNotIn("account/", restored.screen)
            self.assert_taken(restored, 2)

    def test_the_examples_ignore_events_that_look_like_their_own(self) -> None:
        node = self.enterContext(Node(args=["--shards", "1", "--roles", "write"]))
        views = self.enterContext(Node(args=["--roles", "view", "--feed", node.url]))
        for seq, (name, event) in enumerate((("account", "AccountOpened"), ("airport", "WasSet")), 1):
            declaration = dict(catalog.program(name=name), events=[{"name": event, "message": "M"}])
            catalog.echoed(node, declaration, "POST", f"/v1/{name}/{name}/Set", {"n": seq})
        self.assertEqual(catalog.browsed(self, views, 2), {"account": {"n": 1}, "airport": {"n": 2}})
        self.assert_taken(views, 2)
        processes = [one for thread in run_troupe("status", url=node.url).answer["threads"]
                     for one in thread["processes"]]
        self.assertEqual({(one["events"], len(one["haltedAt"])) for one in processes}, {(0, 0)})

    def test_an_example_sends_no_command_to_a_type_that_it_has_lost(self) -> None:
        node = self.enterContext(Node(args=["--shards", "1"]))
        catalog.declare(node, counter("calculator"))
        run_troupe("send", "calculator_commands/c", "Submit", '{"command_id":"1","create":{"value":1}}', url=node.url)
        rejected = until(self, lambda: run_troupe("events", "calculator_commands/c", url=node.url).lines[1:])
        self.assertIn("from the built-in example", rejected[0]["data"]["reason"])

    def test_the_worker_gets_no_call_that_a_late_node_sends_for_the_example(self) -> None:
        node = self.enterContext(Node(args=["--shards", "1"]))
        worker = Worker(node.url, Counter(), types=[counter("account")])
        self.addCleanup(worker.close)
        command = wire.command("account", "a", "Add", {"n": 1})
        with wire.RetryingClient(node.url) as client:
            self.assertEqual(client.send_batch([command._replace(after=2**64 - 1)])[0].code, wire.NOT_FOUND)
            self.assertEqual(client.send_batch([command])[0].seq, 1)

    def test_a_view_node_forwards_no_query_of_the_example_to_the_worker(self) -> None:
        node = self.enterContext(Node(args=["--shards", "1"]))
        views = self.enterContext(Node(args=["--roles", "view", "--feed", node.url]))
        with wire.RetryingClient(views.url) as client:  # A running view would tell its node of the takeover.
            for name in {view["name"] for view in client.status()["projections"]} - {"schedule"}:
                client.projection("pause", name)
        worker = Worker(node.url, Counter(), types=[dict(counter("account"), queries=[{"name": "Balance"}])])
        self.addCleanup(worker.close)
        self.assertEqual(run_troupe("send", "account/a", "Add", '{"n":1}', url=node.url).code, DONE)
        with Web(views) as web:
            self.assertEqual(web.request("GET", "/accounts/a").status, 404)

    def test_an_open_stream_of_the_example_ends_before_a_workers_event(self) -> None:
        node = self.enterContext(Node(args=["--shards", "1"]))
        views = self.enterContext(Node(args=["--roles", "view", "--feed", node.url]))
        streams = [self.enterContext(gateway.Events(each, "/commands/stream")) for each in (node, views)]
        for stream in streams:
            self.assertEqual(stream.response.readline(), b"retry: 1000\n")
        declaration = dict(catalog.program(name="calculator_commands"),
                           events=[{"name": "CommandSubmitted", "message": "M"}])
        catalog.echoed(node, declaration, "POST", "/v1/calculator_commands/c/Set", {"n": 1})
        for stream in streams:
            self.assertIsNone(next(iter(stream), None))
        for each in (node, views):  # A crash would end the stream too.
            self.assertEqual(run_troupe("status", url=each.url).code, DONE)

    def test_a_log_that_was_cut_before_its_fence_gets_another(self) -> None:
        def rows() -> int:
            kinds = run_troupe("verify", folder + "/data", "--kinds").lines
            return sum(kind["count"] for kind in kinds if kind["name"] == "catalog-mark")

        folder = self.enterContext(tempfile.TemporaryDirectory())
        node = self.enterContext(Node(args=["--shards", "1"]))
        sent = run_troupe("send", "household/h", "PickupGroceries", '{"items":["a"],"shop":"b"}', url=node.url).answer
        catalog.declare(node, counter("account"))
        self.assertEqual(run_troupe("backup", folder + "/backup", url=node.url).code, DONE)
        self.assertEqual(run_troupe("restore", folder + "/backup", "--data", folder + "/data",
                                    "--at", f"0:{sent['offset']}").code, DONE)
        self.assertEqual(rows(), 0)
        with Node(data=folder + "/data") as restored, wire.RetryingClient(restored.url) as client:
            self.assertEqual(client.command("household", "i", "PickupGroceries", {"items": ["a"], "shop": "b"}).code,
                             wire.OK)
        self.assertEqual(rows(), 2)  # the mark, and the fence


class Cluster(cluster.ClusterTest):
    def test_events_on_another_node_keep_the_name_and_a_race_has_one_winner(self) -> None:
        """Each shard has one replica, so a node sees only some of the events."""
        first = self.add("n1", args=["--replication", "1"])
        second = self.add("n2")
        groups = self.wait_even(2, copies=1)["groups"]
        shard = self.send("account/a", "Open")["shard"]
        self.assertFalse(is_declared(self.nodes[2 - groups[shard]["leader"]], counter("account")))
        self.send("account/a", "Deposit", {"amount": 1})

        with ThreadPoolExecutor() as pool, wire.RetryingClient(second.url) as client:
            declared = pool.submit(is_declared, first, counter("household"))
            sent = client.command("household", "h", "PickupGroceries", {"items": ["milk"], "shop": "corner"})
            self.assertNotEqual(declared.result(), sent.code == wire.OK, sent)

        worker = Worker(first.url, Counter(), types=[counter("note")])
        self.addCleanup(worker.close)
        with wire.RetryingClient(second.url) as client:
            for number in range(cluster.SHARDS):
                self.assertEqual(client.command("note", str(number), "Add", {"n": 1}).code, wire.OK)


if __name__ == "__main__":
    unittest.main()
