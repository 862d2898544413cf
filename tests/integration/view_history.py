#!/usr/bin/env python3
"""A store that is put back from a copy, or made anew, has another history: its views do not show the old one.

    python3 tests/integration/view_history.py      TROUPED and TROUPE name the programs, else build/release
"""
import contextlib
import itertools
import json
import os
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import time
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "client")]
from cli import DONE, REFUSED, USAGE, run_troupe  # noqa: E402
from node import Node, let_the_clock_move, until  # noqa: E402
from postgres import Absent, Postgres  # noqa: E402
from troupe_client import CallFailed, OK, TroupeClient  # noqa: E402

ARGS = ["--roles", "write,view", "--shards", "4", "--projection", "account_list", "--projection", "bank_totals"]


def place(answer):
    return "%d:%d" % (answer.shard, answer.offset)


class Views(unittest.TestCase):
    """Views beside the store, so that they stay when it is replaced."""

    def setUp(self):
        self.directory = tempfile.mkdtemp(prefix="troupe-test-")
        self.addCleanup(shutil.rmtree, self.directory)
        self.data = os.path.join(self.directory, "data")
        self.backup = os.path.join(self.directory, "backup")
        self.views = "sqlite:" + os.path.join(self.directory, "views")

    def node(self, *args):
        node = Node(data=self.data, args=[*ARGS, "--view", self.views, *args])
        self.addCleanup(node.close)
        return node

    def do(self, node, name="Deposit", amount=1, account="b"):
        with TroupeClient(node.host, node.port) as client:
            answer = client.command("account", account, name, {"amount": amount} if amount else {})
            self.assertEqual(answer.code, OK, answer)
            return place(answer)

    def row(self, node, position="", account="b"):
        with TroupeClient(node.host, node.port, 60) as client:
            rows = client.view("account_list", "account", {"id": account}, position=position, timeout_ms=30000)
            return (rows[0]["balance"], rows[0]["last_seq"]) if rows else None

    def standing(self, node):
        with TroupeClient(node.host, node.port) as client:
            return client.projection("status", "account_list")

    def fill(self, pause=False):
        """A copy of the store, and what happened after it was taken, in the views too."""
        with self.node() as node:
            self.do(node, "Open", 0)
        shutil.copytree(self.data, self.backup)
        with self.node() as node:
            for _ in range(3):
                last = self.do(node, amount=7)
            self.assertEqual(self.row(node, last), (21, 4))
            if pause:
                self.assertEqual(run_troupe("projection", "pause", "account_list", url=node.url).code, DONE)
        shutil.rmtree(self.data)

    def put_back(self):
        shutil.copytree(self.backup, self.data)


class History(Views):
    def test_a_store_that_is_put_back(self):
        self.fill()
        self.put_back()
        with self.node() as node:
            self.assertEqual(until(self, lambda: self.asked(node)), (0, 1))
            self.assertEqual(self.row(node, self.do(node, amount=100)), (100, 2))
            self.assertIn("account_list: the view does not match the store's event history", node.log())
            generation = self.standing(node)["generation"]
            self.assertEqual(run_troupe("projection", "rebuild", "account_list", "--wait", url=node.url).code, DONE)
            self.assertEqual(self.standing(node)["generation"], generation + 1)
            self.assertEqual(self.row(node), (100, 2))
        with self.node() as node:  # Now it is the view's own history.
            self.assertEqual(self.row(node, self.do(node, amount=1)), (101, 3))
            self.assertNotIn("does not match the store's event history", node.log())

    def asked(self, node):
        """What the view says, or nothing while it is built: never the other past."""
        try:
            return self.row(node)
        except CallFailed as failed:
            self.assertIn("it is being rebuilt", str(failed))
            return None

    def test_it_goes_on_beyond_where_the_view_was(self):
        """The offsets that the view has are there again, of other events."""
        self.fill()
        self.put_back()
        with Node(data=self.data, args=["--shards", "4"]) as node:
            for _ in range(5):
                last = self.do(node, amount=100)
        with self.node() as node:
            self.assertEqual(self.row(node, last), (500, 6))
            with TroupeClient(node.host, node.port) as client:
                self.assertEqual(client.view("bank_totals", "totals", position=last)[0]["total"], 500)

    def test_a_store_made_anew(self):
        self.fill()
        with self.node() as node:
            self.assertIsNone(self.row(node, self.do(node, "Open", 0, "c")))
            self.assertEqual(self.row(node, account="c"), (0, 1))

    def test_a_pause_stays(self):
        self.fill(pause=True)
        self.put_back()
        with self.node() as node:
            until(self, lambda: self.standing(node)["rebuild"] == "done")
            until(self, lambda: self.standing(node)["state"] == "paused")
            self.assertEqual(self.row(node), (0, 1))

    def test_a_position_that_the_log_does_not_have_is_refused(self):
        with self.node() as node:
            opened = self.do(node, "Open", 0)
            late = run_troupe("projection", "reset", "account_list", "--to", "0:999", url=node.url)
            self.assertEqual(late.code, USAGE, late)
            self.assertIn("field to: shard 0: offset 999", late.err)
            self.assertEqual(self.row(node, opened), (0, 1))


class Neighbors(Views):
    """Clusters with different histories that are given the same --view."""

    def beside(self, data):
        node = Node(data=data, args=[*ARGS, "--view", self.views])
        self.addCleanup(node.close)
        return node

    def settles_at(self, node, wanted):
        """The view may refuse while it is built, and its first answer is the right one."""
        def asked():
            try:
                return [self.row(node)]
            except CallFailed as failed:
                self.assertIn("it is being rebuilt", str(failed))
                return None
        self.assertEqual(until(self, asked), [wanted])

    def verb(self, node, *words):
        return run_troupe("projection", words[0], "account_list", *words[1:], url=node.url)

    def attention(self, node):
        return " ".join(json.loads(run_troupe("status", "--json", url=node.url).out).get("attention", []))

    def test_a_trial_restore_leaves_the_view_to_production_until_it_is_told_to_take_it(self):
        production, restored = self.node(), os.path.join(self.directory, "restored")
        self.do(production, "Open", 0)
        self.do(production, amount=100)
        self.assertEqual(run_troupe("backup", self.backup, url=production.url).code, DONE)
        self.assertEqual(self.row(production, self.do(production, amount=900)), (1000, 3))
        self.assertEqual(run_troupe("restore", self.backup, "--data", restored).code, DONE)
        trial = self.beside(restored)
        self.settles_at(trial, (100, 2))
        refused = self.verb(trial, "take-over")
        self.assertEqual(refused.code, REFUSED, refused)
        self.assertIn("which is running", refused.err)

        production.terminate()
        trial.terminate()
        trial.start()
        self.assertEqual(self.verb(trial, "rebuild", "--wait").code, DONE)
        self.assertEqual(self.row(trial, self.do(trial, amount=1)), (101, 3))
        self.assertEqual(self.verb(trial, "pause").code, DONE)
        production.start()
        self.assertEqual(self.row(production), (1000, 3))
        self.assertEqual(self.row(production, self.do(production, amount=1)), (1001, 4))
        kept = self.standing(production)
        self.assertEqual((kept["generation"], kept["slot"]), (1, 0))
        self.assertGreater(kept["otherBytes"], 0)
        self.assertNotIn("another", production.log())
        until(self, lambda: "troupe projection take-over account_list" in self.attention(trial))

        production.terminate()  # for good
        self.assertEqual(self.verb(trial, "take-over", "--wait").code, DONE)
        self.assertEqual(self.standing(trial)["slot"], 0)
        self.assertEqual(self.row(trial, self.do(trial, amount=1)), (102, 4))
        before = self.standing(trial)
        self.assertTrue(before["bytes"] > 0 and before["oldBytes"] > 0 and before["otherBytes"] > 0, before)
        after = json.loads(self.verb(trial, "drop-old", "--json").out)
        self.assertEqual((after["oldBytes"], after["otherBytes"] > 0), (0, True))
        self.assertEqual(json.loads(self.verb(trial, "drop-old", "--all", "--json").out)["otherBytes"], 0)
        self.assertIn("is kept", self.verb(trial, "swap-back").err)
        self.assertEqual(self.row(trial), (102, 4))

    def test_a_copied_directory_and_an_unrelated_cluster_do_not_share_the_view(self):
        """The copy has production's cluster id, and all the events that the view has."""
        with self.node() as production:
            self.assertEqual(self.row(production, self.do(production, "Open", 0)), (0, 1))
        shutil.copytree(self.data, self.backup)
        production = self.node()
        self.assertEqual(self.row(production), (0, 1))
        copy, unrelated = self.beside(self.backup), self.beside(os.path.join(self.directory, "unrelated"))
        self.settles_at(copy, (0, 1))
        self.settles_at(unrelated, None)
        self.assertEqual(self.row(copy, self.do(copy, amount=5)), (5, 2))
        self.assertEqual(self.row(production, self.do(production, amount=7)), (7, 2))
        self.assertEqual((self.row(copy), self.row(unrelated)), ((5, 2), None))
        self.assertEqual(self.standing(production)["generation"], 1)


class Upgraded(Views):
    def test_the_view_of_old_nodes_is_used_again_when_the_last_of_them_has_stopped(self):
        """A release before owners has filled slot 0, and upgraded nodes have built beside it meanwhile."""
        with self.node() as node:
            self.assertEqual(self.row(node, self.do(node, "Open", 0)), (0, 1))
        first = os.path.join(self.directory, "views", "account_list")
        shutil.copytree(first, first + "@1")
        with contextlib.closing(sqlite3.connect(os.path.join(first, "view-1.db"))) as db, db:
            self.assertEqual(db.execute("DELETE FROM troupe_view WHERE name = 'owner'").rowcount, 1)
        with self.node() as node:
            self.assertEqual(self.row(node, self.do(node, amount=3)), (3, 2))
            self.assertEqual((self.standing(node)["generation"], self.standing(node)["slot"]), (1, 0))


CLOCK = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <sys/time.h>
int gettimeofday(struct timeval *now, void *zone)
{
	static int (*real)(struct timeval *, void *);
	real = real ? real : dlsym(RTLD_NEXT, "gettimeofday");
	int result = real(now, zone);
	now->tv_sec -= atoi(getenv("LATE"));
	return result;
}
"""


class ClockSetBack(Views):
    def test_a_time_finds_all_that_came_after_it(self):
        source, library = (os.path.join(self.directory, "clock." + end) for end in ("c", "so"))
        with open(source, "w") as file:
            file.write(CLOCK)
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source], check=True)
        with self.node() as node:
            self.do(node, "Open", 0)
            let_the_clock_move()
            moment = time.time()
            self.do(node)
        late = Node(data=self.data, args=[*ARGS, "--view", self.views], env={"LD_PRELOAD": library, "LATE": "3600"})
        self.addCleanup(late.close)
        for _ in range(4):
            last = self.do(late)
        late.terminate()
        with self.node() as node:
            when = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(moment)) + ".%03dZ" % (moment * 1000 % 1000)
            reset = run_troupe("projection", "reset", "bank_totals", "--to", when, "--clear", url=node.url)
            self.assertEqual(reset.code, DONE, reset.err)
            with TroupeClient(node.host, node.port) as client:
                self.assertEqual(client.view("bank_totals", "totals", position=last)[0]["total"], 5)


class Shared(History, Neighbors):
    """In PostgreSQL, by two nodes that go on while the store is replaced."""

    # Telling a copy from its original does not depend on the database.
    test_a_copied_directory_and_an_unrelated_cluster_do_not_share_the_view = None
    databases = ("views%d" % number for number in itertools.count())

    @classmethod
    def setUpClass(cls):
        try:
            cls.server = Postgres(durable=False)
        except Absent as absent:
            raise unittest.SkipTest(str(absent))
        cls.addClassCleanup(cls.server.close)

    def setUp(self):
        super().setUp()
        self.database = next(self.databases)
        self.views = self.server.url(self.database)

    def test_a_recovery_right_after_a_crash_keeps_the_view_if_it_loses_nothing(self):
        node = self.node()
        self.assertEqual(self.row(node, self.do(node, "Open", 0)), (0, 1))
        killed = self.standing(node)["instance"]
        node.kill9()
        recovered = run_troupe("cluster", "recover", self.data)
        self.assertEqual(recovered.code, DONE, recovered)
        node.start()
        with TroupeClient(node.host, node.port) as client, contextlib.suppress(CallFailed):
            client.view("account_list", "account", {"id": "b"}, timeout_ms=300)  # The node meets the killed writer.
        self.server.sql("UPDATE account_list_1.troupe_instances SET seen_ms = 0 WHERE name = '%s'" % killed,
                        self.database)
        self.assertEqual(self.row(node, self.do(node, amount=3)), (3, 2))
        self.assertEqual((self.standing(node)["generation"], self.standing(node)["slot"]), (1, 0))

    def test_no_answer_comes_from_rows_that_another_history_has_written(self):
        """As a node of a release that knows no owners does, when it is given a shard."""
        with self.node() as node:
            opened = self.do(node, "Open", 0)
            self.assertEqual(self.row(node, opened), (0, 1))
            self.server.sql("UPDATE account_list_1.accounts SET balance = 666; UPDATE account_list_1.troupe_offsets "
                            "SET owner = 'other', pos = pos + 9, mark = (pos + 9) << 24 | 1 WHERE shard = "
                            + opened.split(":")[0], self.database)
            self.settles_at(node, (0, 1))

    def test_nodes_that_share_a_view_agree(self):
        store = Node(data=self.data, args=["--shards", "4"])
        self.addCleanup(store.close)
        self.do(store, "Open", 0)
        store.terminate()
        shutil.copytree(self.data, self.backup)
        store.start()
        readers = [Node(args=["--roles", "view", "--feed", store.url, "--projection", "account_list", "--view",
                              self.views]) for _ in range(2)]
        for reader in readers:
            self.addCleanup(reader.close)
        until(self, lambda: [self.standing(r)["shards"] for r in readers] == [2, 2])
        for account in "bcdefgh":
            last = self.do(store, "Open", 0, account) if account != "b" else self.do(store, amount=7)
            for reader in readers:
                self.row(reader, last)
        store.terminate()
        shutil.rmtree(self.data)
        self.put_back()
        store.start()
        last = self.do(store, amount=100)
        for reader in readers:  # They hear of it when they are connected again.
            until(self, lambda: self.standing(reader)["generation"] == 2)
            self.assertEqual(self.row(reader, last), (100, 2))
            self.assertIsNone(self.row(reader, account="c"))
        until(self, lambda: [self.standing(r)["shards"] for r in readers] == [2, 2])
        self.assertEqual({self.standing(r)["generation"] for r in readers}, {2})
        until(self, lambda: [self.standing(r)["rebuild"] for r in readers] == ["done", "done"])


if __name__ == "__main__":
    unittest.main()
