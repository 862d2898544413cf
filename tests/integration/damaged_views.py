#!/usr/bin/env python3
"""A node never serves a damaged SQLite view: it raises an alert, and rebuilds the view or says why not."""
import contextlib
import http.client
import os
import re
import shutil
import socket
import sqlite3
import sys
import tempfile
import unittest
from pathlib import Path

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "client")]
sys.path.append(os.path.join(os.path.dirname(HERE), "support"))
import sick_nodes  # noqa: E402
from cli import DONE, REFUSED, run_troupe  # noqa: E402
from cluster import PATIENCE  # noqa: E402
from cluster_days import health  # noqa: E402
from forged_journal import forge  # noqa: E402
from node import Node, until  # noqa: E402
from troupe_client import OK, UNAVAILABLE, CallFailed, RetryingClient, TroupeClient  # noqa: E402

VIEW = "account_list"
BALANCE = 0x01234567
PAGE = 4096


def flip(path, at):
    with open(path, "r+b") as file:
        byte, = os.pread(file.fileno(), 1, at)
        os.pwrite(file.fileno(), bytes([byte ^ 0x40]), at)


def flip_balance(path):
    places = [found.start() for found in re.finditer(re.escape(BALANCE.to_bytes(4, "big")), path.read_bytes())]
    assert places
    for at in places:
        flip(path, at)


def page_of(path, table):
    with contextlib.closing(sqlite3.connect(path)) as db:
        return (db.execute("SELECT rootpage FROM sqlite_master WHERE name = ?", [table]).fetchone()[0] - 1) * PAGE


DAMAGES = {
    "a row": flip_balance,
    "the header": lambda path: flip(path, 20),
    "the schema": lambda path: flip(path, path.read_bytes().index(b"last_seq")),
    "the positions": lambda path: flip(path, page_of(path, "troupe_offsets") + PAGE - 10),
    "the settings": lambda path: flip(path, page_of(path, "troupe_settings") + PAGE - 10),
    "cut in half": lambda path: os.truncate(path, path.stat().st_size // 2),
    "emptied": lambda path: os.truncate(path, 0),
    "deleted": os.unlink,
    "CURRENT": lambda path: flip(path.with_name("CURRENT"), 3),
}


class Case(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))

    def node(self, name, *args):
        return self.enterContext(Node(data=str(self.directory / name), args=args))

    def view_node(self, name, *args):
        return self.node(name, "--projection", VIEW, *args)

    def open_account(self, node, id="ann"):
        with TroupeClient(node.host, node.port) as client:
            self.assertEqual(client.command("account", id, "Open", {}).code, OK)
            answer = client.command("account", id, "Deposit", {"amount": BALANCE})
            self.position = "%d:%d" % (answer.shard, answer.offset)

    def live_file(self, node):
        views = Path(node.data, "views", VIEW)
        return views / ("view-%s.db" % re.search(r"live (\d+)", (views / "CURRENT").read_text())[1])

    def stop(self, node):
        """Returns the view's file, which then has all pages."""
        node.terminate()
        path = self.live_file(node)
        with contextlib.closing(sqlite3.connect(path)) as db:
            db.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        return path

    def serves(self, node, position=""):
        """A query gives the right balance, or UNAVAILABLE."""
        with TroupeClient(node.host, node.port, 60) as client:
            try:
                rows = client.view(VIEW, "account", {"id": "ann"}, position=position, timeout_ms=30000)
            except CallFailed as failure:
                self.assertEqual(failure.answer.code, UNAVAILABLE, failure)
                return False
        self.assertEqual([row["balance"] for row in rows], [BALANCE])
        return True

    def status(self, node):
        with TroupeClient(node.host, node.port) as client:
            return client.projection("status", VIEW)

    def wait_healed(self, node, damages=1):
        def is_healed():
            serves, status = self.serves(node), self.status(node)
            return serves and (status["failedReads"], status["state"]) == (damages, "running")
        until(self, is_healed)

    def wait_alert(self, node, words):
        def texts():
            alerts = run_troupe("status", "--json", url=node.url).answer.get("troubles", [])
            return [one["text"] for one in alerts if one["kind"] == "data_damaged" and words in one["text"]]
        return until(self, texts)[0]

    def wait_for_views(self, node):
        with TroupeClient(node.host, node.port) as client:
            until(self, lambda: all(client.projection("status", name)["lagEvents"] == 0
                                    for name in (VIEW, "account_ledger")))

    def rebuild(self, node):
        self.assertEqual(run_troupe("projection", "rebuild", VIEW, "--wait", url=node.url).code, DONE)


class Damage(Case):
    def test_a_node_of_views_rebuilds_after_any_damage(self):
        store = self.node("store", "--shards", "2")
        self.open_account(store)
        node = self.view_node("views", "--roles", "view", "--feed", store.url)
        self.assertTrue(self.serves(node, self.position))
        for name, damage in DAMAGES.items():
            with self.subTest(name):
                path = self.stop(node)
                self.assertEqual(run_troupe("verify", node.data).code, DONE)
                damage(path)
                verified = run_troupe("verify", node.data)
                self.assertEqual((verified.code, verified.answer["problems"]), (REFUSED, 1), verified)
                self.assertIn(str(path.parent), verified.err)
                node.start()
                self.wait_healed(node)
        self.assertIn("The view account_list was damaged (", self.wait_alert(node, "CURRENT"))

    def test_rebuilds_are_limited_on_a_dying_disk(self):
        node = self.view_node("data", "--roles", "write,view", "--shards", "2", "--name", "n1")
        self.open_account(node)
        self.assertTrue(self.serves(node, self.position))
        path = self.stop(node)
        flip_balance(path)
        self.assertEqual(run_troupe("verify", node.data).code, REFUSED)
        node.start()
        for damages in 1, 2, 3:
            self.wait_healed(node, damages)
            path = self.live_file(node)
            flip(path, page_of(path, "troupe_parked") + 100)  # Only the scrub reads this page again.
        self.assertIn(str(path), self.wait_alert(node, "three rebuilds within a day"))
        self.assertFalse(self.serves(node) or self.serves(node, self.position))
        self.rebuild(node)
        self.wait_healed(node, 4)

    def test_a_view_of_removed_events_waits_for_the_operator(self):
        """account_list forgets deleted entities, so a rebuild loses nothing of it. account_ledger does not."""
        node = self.view_node("data", "--roles", "write,view", "--shards", "2", "--projection", "account_ledger")
        self.open_account(node)
        self.open_account(node, "bob")
        self.wait_for_views(node)
        self.assertIn("account_ledger", run_troupe("delete", "account/bob", "--why", "x", "--now", url=node.url).err)
        self.wait_for_views(node)
        flip_balance(self.stop(node))
        ledger = Path(node.data, "views", "account_ledger")
        shutil.copytree(ledger, self.directory / "copy")
        for path in ledger.glob("view-*.db*"):
            os.truncate(path, 0)
        node.start()
        self.wait_healed(node)
        self.assertIn("troupe projection rebuild account_ledger", self.wait_alert(node, "events have been removed"))
        node.terminate()
        shutil.rmtree(ledger)
        shutil.copytree(self.directory / "copy", ledger)
        node.start()
        self.wait_for_views(node)

    def test_an_added_index_ends_the_checksums_until_a_rebuild(self):
        node = self.view_node("data", "--roles", "write,view", "--shards", "2")
        self.open_account(node)
        self.assertTrue(self.serves(node, self.position))
        with contextlib.closing(sqlite3.connect(self.stop(node))) as db:
            db.executescript("CREATE INDEX mine ON accounts (last_seq); VACUUM")
        verified = run_troupe("verify", node.data)
        self.assertEqual((verified.code, "has no checksums" in verified.err), (DONE, True), verified)
        node.start()
        self.assertTrue(self.serves(node))
        self.assertEqual((self.status(node)["generation"], self.status(node)["failedReads"]), (1, 0))
        self.rebuild(node)
        self.stop(node)
        self.assertNotIn("has no checksums", run_troupe("verify", node.data).err)


class Scrub(Case):
    def test_a_pass_reads_all_pages_of_a_view(self):
        node = self.view_node("data", "--roles", "write,view", "--shards", "2")
        self.open_account(node)
        self.assertTrue(self.serves(node, self.position))
        self.assertEqual(run_troupe("cluster", "scrub", url=node.url).code, DONE)
        path = self.live_file(node)
        flip(path, page_of(path, "troupe_parked") + 100)
        run_troupe("cluster", "scrub", url=node.url)
        self.assertEqual(self.status(node)["failedReads"], 1)
        self.wait_healed(node)


class WrongRecord(sick_nodes.Case):
    def test_a_view_of_an_outvoted_record_is_rebuilt_once(self):
        self.begin("--roles", "write,view", "--projection", VIEW)
        node = self.nodes[1]
        self.client.command("account", "ann", "Open", {})
        answer = self.client.command("account", "ann", "Deposit", {"amount": BALANCE})
        self.deposit()  # The scrub blames a record only if the next one is equal.

        def ask():
            with RetryingClient(node.url, deadline_s=PATIENCE) as client:
                rows = client.view(VIEW, "account", {"id": "ann"}, position="%d:%d" % (answer.shard, answer.offset))
                return rows[0]["balance"], client.projection("status", VIEW)["failedReads"]

        ask()
        node.terminate()
        shutil.rmtree(Path(node.data, "views"))
        forge(node.data, b"\xe7\x8a\x8d\x09", b"\xe6\x8a\x8d\x09")  # BALANCE as a varint
        node.start()
        ask()

        def is_healed():
            if "differs from the other replicas" not in node.log():
                run_troupe("cluster", "scrub", node.name, url=node.url)
            with contextlib.suppress(OSError, CallFailed):  # The node restarts.
                return ask() == (BALANCE, 1)
        until(self, is_healed)
        node.terminate()
        node.start()
        self.assertEqual(ask(), (BALANCE, 0))


class Joining(Case):
    def reserve_port(self):
        """Nobody listens there, and only a node that is given the port can."""
        reserved = self.enterContext(socket.socket())
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        return reserved.getsockname()[1]

    def test_a_node_that_is_joining_rules_out_no_type(self):
        port = self.reserve_port()
        self.enterContext(Node(data=str(self.directory / "data"), start=False, args=[
            "--join", "tcp://127.0.0.1:%d" % self.reserve_port(), "--http", "127.0.0.1:%d" % port])).start(wait=False)
        until(self, lambda: health("127.0.0.1", port, "live")[0])
        for path in "/v1/feed?type=order", "/v1/find?type=order&id=a":
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as client:
                client.request("GET", path)
                self.assertEqual(client.getresponse().status, 503, path)


if __name__ == "__main__":
    unittest.main()
