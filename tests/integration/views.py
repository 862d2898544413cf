#!/usr/bin/env python3
"""The read side as a client meets it: views of a node, of nodes with views only, killed and rebuilt.

    python3 tests/integration/views.py      TROUPED names the program, else build/release
"""
import os
import random
import shutil
import sys
import tempfile
import threading
import time
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "client")]
from node import Node, until  # noqa: E402
from troupe_client import (CallFailed, NOT_FOUND, OK, REFUSED, TIMEOUT, TroupeClient, UNAVAILABLE,  # noqa: E402
                           command)

BOTH = ["--roles", "write,view", "--shards", "8"]


def place(answer):
    return "%d:%d" % (answer.shard, answer.offset)


def totals(client, position=""):
    rows = client.view("bank_totals", "totals", position=position)
    return rows[0] if rows else {"accounts": 0, "total": 0, "events": 0}


class OneNode(unittest.TestCase):
    def test_reads_its_own_writes(self):
        with Node(args=BOTH) as node, TroupeClient(node.host, node.port) as client:
            self.assertEqual(client.command("account", "ann", "Open").code, OK)
            for i in range(1, 101):
                answer = client.command("account", "ann", "Deposit", {"amount": 10})
                row = client.view("account_list", "account", {"id": "ann"}, position=place(answer))[0]
                self.assertEqual((row["balance"], row["last_seq"]), (10 * i, i + 1))
            position = client.feed("end").position
            self.assertEqual(totals(client, position)["total"], 1000)
            self.assertEqual(len(client.view("event_browser", "search", {"id": "ann", "limit": 1000},
                                             position=position)), 101)
            statuses = client.projection("list")["projections"]
            self.assertLessEqual({"bank_totals", "account_list", "event_browser"}, {s["name"] for s in statuses})
            until(self, lambda: all(s["lagEvents"] == 0 for s in client.projection("list")["projections"]))

    def test_says_what_is_wrong(self):
        with Node(args=BOTH) as node, TroupeClient(node.host, node.port) as client:
            for kind, ask in ((NOT_FOUND, lambda: client.view("nothing", "totals")),
                              (NOT_FOUND, lambda: client.view("bank_totals", "nothing")),
                              (NOT_FOUND, lambda: client.projection("jump", "bank_totals")),
                              (TIMEOUT, lambda: client.view("bank_totals", "totals", position="0:999999",
                                                            timeout_ms=50))):
                with self.assertRaises(CallFailed) as caught:
                    ask()
                self.assertEqual(caught.exception.answer.code, kind, caught.exception)
            self.assertIn("the view is at 0:", str(caught.exception))

    def test_a_node_without_views_says_so(self):
        with Node(args=["--roles", "write"]) as node, TroupeClient(node.host, node.port) as client:
            with self.assertRaises(CallFailed) as caught:
                client.view("bank_totals", "totals")
            self.assertIn("write role only", str(caught.exception))
            self.assertFalse(os.path.exists(os.path.join(node.data, "views")))

    def test_rebuilds_and_survives_kills(self):
        with Node(args=BOTH) as node:
            amount = accounts = 0
            for round_ in range(6):
                with TroupeClient(node.host, node.port) as client:
                    calls = [command("account", "a%d" % i, "Open") for i in range(50)]
                    accounts += sum(a.code == OK for a in client.send_batch(calls))
                    for _ in range(10):
                        calls = [command("account", "a%d" % i, "Deposit", {"amount": 1}) for i in range(50)]
                        amount += sum(a.code == OK for a in client.send_batch(calls))
                    if round_ == 2:
                        client.projection("rebuild", "bank_totals")
                node.kill9()
                node.start()
            with TroupeClient(node.host, node.port) as client:
                row = totals(client, client.feed("end").position)
                self.assertEqual((row["accounts"], row["total"], row["events"]),
                                 (accounts, amount, accounts + amount))


class ViewNodes(unittest.TestCase):
    def setUp(self):
        self.dir = tempfile.mkdtemp(prefix="troupe-views-")
        self.addCleanup(shutil.rmtree, self.dir, True)

    def view_node(self, name, feed):
        return Node(data=os.path.join(self.dir, name), args=["--roles", "view", "--feed", feed])

    def test_serves_views_and_nothing_else(self):
        with Node() as writer, TroupeClient(writer.host, writer.port) as client:
            client.command("account", "ann", "Open")
            answer = client.command("account", "ann", "Deposit", {"amount": 7})
            with self.view_node("one", writer.url) as node, TroupeClient(node.host, node.port) as views:
                # Ready means caught up.
                self.assertEqual(totals(views)["total"], 7)
                self.assertEqual(views.command("account", "ann", "Deposit", {"amount": 1}).code, UNAVAILABLE)
                self.assertTrue(views.status()["ready"])
                self.assertTrue(views.types()["types"])
                answer = client.command("account", "ann", "Deposit", {"amount": 1})
                self.assertEqual(totals(views, place(answer))["total"], 8)
                # The feed goes away and comes back: the view goes on.
                writer.kill9()
                until = time.monotonic() + 30
                while views.projection("status", "bank_totals")["state"] != "waiting for the feed":
                    self.assertLess(time.monotonic(), until)
                self.assertEqual(totals(views)["total"], 8)
                writer.start()
                with TroupeClient(writer.host, writer.port) as again:
                    answer = again.command("account", "ann", "Deposit", {"amount": 1})
                self.assertEqual(totals(views, place(answer))["total"], 9)

    def test_killed_at_random_under_load_it_equals_the_truth(self):
        kills = int(os.environ.get("KILLS", "12"))
        seed = int(os.environ.get("SEED", random.randrange(1 << 30)))
        dice = random.Random(seed)
        sent = {"opened": 0, "amount": 0}
        stop = threading.Event()

        def load(url_host, url_port):
            with TroupeClient(url_host, url_port) as client:
                while not stop.is_set():
                    calls = []
                    for _ in range(20):
                        who = "p%d" % dice.randrange(200)
                        calls += [command("account", who, "Open"), command("account", who, "Deposit", {"amount": 3})]
                    for call, answer in zip(calls, client.send_batch(calls)):
                        self.assertIn(answer.code, (OK, REFUSED))
                        if answer.code == OK:
                            sent["opened" if call.name == "Open" else "amount"] += 1 if call.name == "Open" else 3

        with Node(args=["--shards", "8"]) as writer, self.view_node("one", writer.url) as node:
            loader = threading.Thread(target=load, args=(writer.host, writer.port))
            loader.start()
            try:
                for _ in range(kills):
                    # Killed while it starts, while it catches up, or after that.
                    time.sleep(dice.random() * 0.25)
                    node.kill9()
                    node.start(wait=dice.random() < 0.5)
            finally:
                stop.set()
                loader.join()
            if not node.port or "ready" not in node.screen:
                node.wait_ready()
            with TroupeClient(writer.host, writer.port) as client:
                end = client.feed("end").position
            with TroupeClient(node.host, node.port) as views:
                row = totals(views, end)
                self.assertEqual((row["accounts"], row["total"]), (sent["opened"], sent["amount"]), "seed %d" % seed)
                # The same as one that is built anew.
                before = views.view("account_list", "accounts", {"limit": 1000}, position=end)
                views.projection("rebuild", "account_list")
                until = time.monotonic() + 60
                while views.projection("status", "account_list")["rebuild"] != "done":
                    self.assertLess(time.monotonic(), until)
                self.assertEqual(views.view("account_list", "accounts", {"limit": 1000}, position=end), before)


if __name__ == "__main__":
    unittest.main(verbosity=2)
