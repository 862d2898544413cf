#!/usr/bin/env python3
"""Nodes that are half broken: disks that hang, fail or are slow, and lost directories.

    python3 tests/integration/sick_nodes.py        prints how long the shards took to serve again
"""
import os
import shutil
import sys
import time
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from cli import REFUSED, run_troupe  # noqa: E402
from cluster import PATIENCE, ClusterTest  # noqa: E402
from cluster_days import health  # noqa: E402
from node import ROOT, until  # noqa: E402
from troupe_client import OK, CallFailed, RetryingClient, TroupeClient, command  # noqa: E402

sys.path.append(os.path.join(ROOT, "tests", "chaos"))
import rig  # noqa: E402

ACCOUNTS = ["a%d" % number for number in range(100)]


class Case(ClusterTest):
    def begin(self, *args):
        self.start(3, *args)
        self.trigger = os.path.join(self.directory, "trigger")
        self.addCleanup(self.cure)
        self.client = self.enterContext(RetryingClient(self.nodes[0].url, deadline_s=PATIENCE))
        self.deposits = 0
        self.send_to_all("Open", {})

    def send_to_all(self, name, fields):
        answers = self.client.send_batch([command("account", id, name, fields) for id in ACCOUNTS])
        self.assertEqual({one.code for one in answers}, {OK}, self.logs())

    def deposit(self, **fields):
        self.send_to_all("Deposit", {"amount": 1, **fields})
        self.deposits += 1

    def assert_deposits(self):
        """Each is stored once."""
        self.assertEqual({self.client.query("account", id, "Balance", {}).seq for id in ACCOUNTS}, {1 + self.deposits})

    def prepare(self, nodes, fault, **more):
        """Restarts the nodes, so that their entities are on the disk alone."""
        for node in nodes:
            node.terminate()
            node.env.update(rig.faulty(fault, MATCH=node.data, TRIGGER=self.trigger, **more))
            node.start()
        self.wait_even(3)

    def sicken(self):
        open(self.trigger, "w").close()

    def cure(self):
        if os.path.exists(self.trigger):
            os.unlink(self.trigger)

    def status_of(self, node):
        """Waits for a node that is restarting."""
        return until(self, lambda: run_troupe("status", "--json", url=node.url).lines)[0]

    def alerts(self):
        return self.status_of(self.nodes[0]).get("troubles", [])

    def assert_relieved(self, node, kind, words, provoke=bool):
        """`provoke` keeps the symptom coming."""
        def leads_nothing():
            status = self.status()
            return status and self.member(status, node)["sick"] and not self.member(status, node)["leaders"]

        def is_needed():
            said = run_troupe("cluster", "can-stop", "n1", url=self.url)
            return said.code == REFUSED and "has a sick disk" in said.out + said.err

        def is_named():
            return any(one["kind"] == kind and one["text"].startswith("On n2: ") and words in one["text"]
                       for one in self.alerts())

        for holds in leads_nothing, lambda: "disk is sick" in health(*node.http, "ready")[1], is_named, is_needed:
            until(self, lambda: (provoke(), holds())[1])

    def read_feed(self, node):
        """Returns the error, if there is one."""
        with TroupeClient(node.host, node.port) as client:
            try:
                page = client.feed(limit=1000)
                while page.more:
                    page = client.feed(page.position, limit=1000)
            except CallFailed as failure:
                return failure
        return None


class Disks(Case):
    def test_a_node_whose_disk_hangs_or_fails_gives_up_its_shards_until_it_is_well(self):
        self.begin()
        sick = self.nodes[1]
        for fault, words in (("sync:hang", "writes hang"), ("write:hang", "writes hang"), ("read:hang", "reads hang"),
                             ("read:EIO", "reads fail")):
            self.prepare([sick], fault)
            self.sicken()
            began = time.monotonic()
            self.deposit()
            print("%s: all shards served again after %.1f s" % (fault, time.monotonic() - began), file=sys.stderr)
            self.assert_relieved(sick, "node_slow", words, lambda: "EIO" in fault and self.read_feed(sick))
            self.cure()
        self.wait_even(3)
        until(self, lambda: health(*sick.http, "ready")[0] == 200 and not self.alerts())
        self.assert_deposits()
        self.check()

    def test_a_slow_disk_counts_only_beside_faster_ones(self):
        self.begin()
        self.prepare(self.nodes, "sync:slow,read:slow", SLOW_MS=250)
        self.sicken()
        for _ in range(12):
            self.deposit()
        # Shards may still move after the restarts, so hand-overs cannot be counted. But no node gives up all.
        self.wait_status(lambda status: all(one["leaders"] and not one["sick"] for one in status["nodes"]),
                         "each of the slow nodes led shards")
        self.assertEqual([node.name for node in self.nodes if "is sick" in node.log()], [])
        self.cure()
        self.prepare(self.nodes[::2], "sync:pass")
        self.sicken()
        self.assert_relieved(self.nodes[1], "node_slow", "far slower", self.deposit)
        self.assert_deposits()

    def test_slow_reads_count_although_the_node_has_nothing_to_read(self):
        self.begin()
        self.prepare([self.nodes[1]], "read:slow", SLOW_MS=250)
        self.sicken()
        self.assert_relieved(self.nodes[1], "node_slow", "reads are far slower")


class Replacements(Case):
    def replace(self, node, name):
        node.kill9()
        shutil.rmtree(node.data)
        node.name, node.join = name, self.nodes[0].url
        node.start()
        self.wait_even(3)

    def test_a_member_is_retired_only_by_a_node_of_its_name_and_address(self):
        self.begin()
        first, second, third = self.nodes
        self.replace(second, "n2")
        self.wait_status(lambda status: status["nodes"][1]["state"] == "left", "the old member had left")
        until(self, lambda: not self.alerts())
        self.call("cluster", "remove", "2")
        self.replace(third, "other3")
        self.assertEqual(self.status()["nodes"][2]["state"], "dead")
        self.assert_deposits()
        for node in first, second:
            node.kill9()
        # It dials the old member, which is itself. That is logged every 5 s, and a refused node ends after 10 s.
        refusals = third.log().count("was refused by")
        until(self, lambda: third.log().count("was refused by") >= refusals + 4 or not third.running())
        self.assertTrue(third.running(), third.log())


if __name__ == "__main__":
    unittest.main()
