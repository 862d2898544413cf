#!/usr/bin/env python3
"""Bad days of a cluster that is looked after by people and machines who know nothing of it: disks that are
full or empty, addresses that are new, nodes that are started in any order.

    python3 tests/integration/cluster_days.py        TROUPED and TROUPE name the programs, else build/release
"""
import http.client
import os
import re
import shutil
import subprocess
import sys
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from cli import DONE, UNAVAILABLE, run_troupe  # noqa: E402
from cluster import PATIENCE, SHARDS, ClusterTest, Member  # noqa: E402
from node import until  # noqa: E402


def health(host, port, what):
    """Status and text; 0 when nobody answers."""
    client = http.client.HTTPConnection(host, port, timeout=30)
    try:
        client.request("GET", "/health/" + what)
        answer = client.getresponse()
        return answer.status, answer.read().decode()
    except OSError as error:
        return 0, str(error)
    finally:
        client.close()


class Disks(ClusterTest):
    def small_disk(self, name):
        """The data of this node has a file system of its own, of 500 MB."""
        place = os.path.join(self.directory, name)
        os.mkdir(place)
        mounted = subprocess.run(["mount", "-t", "tmpfs", "-o", "size=500M", "troupe-test", place],
                                 capture_output=True, text=True)
        if mounted.returncode != 0:
            self.skipTest("no file system can be mounted here: " + mounted.stderr.strip())
        self.addCleanup(subprocess.run, ["umount", place], check=True)
        return place

    def leaders(self, node):
        status = self.status()
        return self.member(status, node)["leaders"] if status else None

    def test_a_full_disk_is_not_felt(self):
        """Its shards are led where there is room, and come back when there is room again."""
        place = self.small_disk("n3")
        nodes = self.start(3)
        fill = os.path.join(place, "fill")
        with open(fill, "wb") as f:
            os.posix_fallocate(f.fileno(), 0, 300 << 20)
        self.assertEqual(self.wait_for(lambda count: count == 0, lambda: self.leaders(nodes[2])), 0)
        self.assertTrue(self.member(self.status(), nodes[2])["spaceLow"])
        self.assertIn("no space", self.call("cluster", "status").out)
        for i in range(2 * 16):
            self.assertEqual(run_troupe("send", "account/full-%d" % i, "Open", "--timeout", "5",
                                        url=nodes[2].url).code, DONE)
        self.assertRegex(nodes[2].log(), r"disk space is low \(\d+ MiB are free, commands need 256\)")
        os.unlink(fill)
        self.wait_even(3)
        self.assertFalse(self.member(self.status(), nodes[2])["spaceLow"])
        self.check()

    def test_a_lone_node_says_what_it_needs(self):
        place = self.small_disk("n1")
        self.start(1)
        self.send("account/full", "Open")
        with open(os.path.join(place, "fill"), "wb") as f:
            os.posix_fallocate(f.fileno(), 0, 300 << 20)
        refused = self.wait_for(lambda r: r.code != DONE, lambda: run_troupe(
            "send", "account/full", "Deposit", '{"amount": 1}', "--timeout", "1", url=self.url))
        self.assertRegex(refused.err, r"disk space is low \(\d+ MiB are free, commands need 256\)")
        code, why = health(*self.nodes[0].http, "ready")
        self.assertEqual((code, "disk space is low" in why), (503, True), why)
        self.assertEqual(health(*self.nodes[0].http, "ready?role=view")[0], 200)


class Addresses(ClusterTest):
    """Folders that are started in other containers, or on other machines."""

    def restart_elsewhere(self, moved):
        nodes = self.start(3)
        opened = self.open_accounts("kept", 4)
        for node in nodes:
            node.terminate()
        for node in moved:
            nodes[node].host = "127.0.0.2"
            nodes[node].peer = nodes[node].peer.replace("127.0.0.1", "127.0.0.2")
        for node in nodes:
            node.join = self.url
            node.start(wait=False)
        self.wait_even(3)
        self.assert_open(opened)
        self.assertEqual(sorted(m["rpc"] for m in self.status()["nodes"]), sorted(n.url for n in nodes))

    def test_two_of_three_are_new(self):
        self.restart_elsewhere((1, 2))

    def test_all_are_new(self):
        self.restart_elsewhere((0, 1, 2))


class Beginnings(ClusterTest):
    """Nodes with empty folders, at addresses that are known before."""

    def place(self, name, number, join=None):
        """Not started. Nobody else has an address of this kind."""
        node = Member(self.directory, name, join, ["--shards", str(SHARDS)], start=False, timeout=PATIENCE)
        node.host = "127.0.%d.%d" % (os.getpid() % 250 + 1, number)
        node.port = 7470
        node.peer = "tcp://%s:7471" % node.host
        self.addCleanup(node.close)
        self.nodes.append(node)
        return node

    def health(self, node, what):
        return health(node.host, 7480, what)

    def start_three(self, together):
        """Each is told of all of them, or of the first one."""
        for n in (1, 2, 3):
            node = self.place("n%d" % n, n)
            node.args += ["--http", node.host + ":7480"]
        for node in self.nodes:
            node.join = self.url if together else self.nodes[0].url if node != self.nodes[0] else None
            node.start(wait=False)
        self.wait_even(3)

    def assert_stranded(self, node, cluster):
        """It serves nothing, and says why to everybody; that."""
        self.assertEqual(until(self, lambda: self.health(node, "live")[0]), 200)
        why = until(self, lambda: (run_troupe("status", "--timeout", "5", url=node.url).answer or {}).get("why"))
        self.assertIn(cluster, why)
        until(self, lambda: why in node.log())
        for what, kind in (("send", "Open"), ("query", "Balance")):
            refused = run_troupe(what, "account/kept", kind, "--timeout", "1", url=node.url)
            self.assertEqual((refused.code, why in refused.err), (UNAVAILABLE, True), refused.err)
        self.assertEqual([self.health(node, what)[0] for what in ("live", "started", "ready")], [200, 503, 503])
        self.assertIn(cluster, self.health(node, "ready")[1])
        return why

    def test_a_founder_that_lost_its_disk_founds_no_second_cluster(self):
        self.start_three(together=False)
        first, others = self.nodes[0], self.nodes[1:]
        self.send("account/kept", "Open")
        cluster = self.status()["cluster"]
        first.kill9()
        shutil.rmtree(first.data)
        first.start(wait=False)
        for _ in range(20):  # any node is asked, also that one
            self.send("account/kept", "Deposit", {"amount": 1})
        why = self.assert_stranded(first, cluster)
        self.assertEqual(first.terminate(), 0)
        for node in others:
            node.terminate()
        first.start(wait=False)  # nobody calls now
        self.assert_stranded(first, cluster)
        self.assertEqual(first.terminate(), 0)
        for node in others:
            node.start(wait=False)
        first.join = re.search(r"start with --join (tcp://[0-9.:]+[0-9])", why).group(1)
        first.start(wait=False)
        self.wait_even(3)
        self.assertEqual(self.call("query", "account/kept", "Balance", url=first.url).answer["reply"],
                         {"balance": 20})

    def test_a_last_member_waits_for_its_own(self):
        """Although the only one that it reaches refuses it: that has lost its data."""
        self.start_three(together=False)
        first, last, third = self.nodes
        self.send("account/kept", "Open")
        first.kill9()
        third.kill9()
        shutil.rmtree(first.data)
        first.start(wait=False)
        # Said every 5 s; a node gives up that its own cluster refuses for 10.
        until(self, lambda: last.log().count("was refused by") >= 4 or not last.running())
        self.assertTrue(last.running(), last.log())
        third.start(wait=False)
        self.send("account/kept", "Deposit", {"amount": 1})

    def test_the_same_list_for_all_founds_one_cluster(self):
        self.start_three(together=True)
        self.assertEqual(len(self.status()["nodes"]), 3)
        self.assertEqual(self.member(self.status(), self.nodes[0])["node"], 1)
        self.send("account/kept", "Open")
        self.nodes[0].kill9()
        shutil.rmtree(self.nodes[0].data)
        self.nodes[0].start(wait=False)
        self.wait_even(3)
        self.assertEqual(self.call("events", "account/kept", url=self.nodes[0].url).lines[0]["seq"], 1)

    def test_one_by_one_under_an_orchestrator(self):
        """Which starts the next one when the last one has started."""
        for n in (1, 2, 3):
            node = self.place("n%d" % n, n)
            node.args += ["--http", node.host + ":7480"]
        for round in range(2):  # as new ones, and with data
            for node in self.nodes:
                node.join = self.url
                node.start(wait=False)
                until(self, lambda: self.health(node, "started")[0] == 200)
            self.wait_even(3)
            self.assertEqual(self.health(self.nodes[0], "ready")[0], 200)
            for node in self.nodes:
                node.terminate()

    def test_a_node_that_joins_hears_the_signal_and_says_what_is_wrong(self):
        node = self.place("lost", 1, "tcp://127.0.0.1:9,tcp://no.such.name.invalid:7470")
        node.start(wait=False)
        until(self, lambda: "not in a cluster yet" in node.log())
        self.assertIn("tcp://127.0.0.1:9: Connection refused", node.log())
        self.assertRegex(node.log(), r"tcp://no.such.name.invalid:7470: .*(name|Name|resolution)")
        refused = run_troupe("send", "account/a", "Open", "--timeout", "1", url=node.url)
        self.assertIn("waits to join a cluster", refused.err)
        self.assertEqual(node.terminate(), 0)

    def test_data_of_another_cluster_does_not_join_and_says_so(self):
        self.start(1)
        other = Member(self.directory, "other", self.url, ["--shards", "4"], start=False)
        self.addCleanup(other.close)
        other.join = None
        other.start()
        other.terminate()
        other.join = self.url
        other.start(wait=False)
        self.assertEqual(other.wait(PATIENCE), 1)
        self.assertIn("it does not join", other.log())
        self.assertIn(self.status()["cluster"], other.log())
        self.assertEqual(len(self.status()["nodes"]), 1)

    def test_a_taken_port_is_noticed_before_the_node_is_a_member(self):
        first = self.start(1)[0]
        for http_at, peer in (("%s:%d" % first.http, "tcp://127.0.0.1:0"), ("127.0.0.1:0", first.peer)):
            late = Member(self.directory, "late", first.url, ["--http", http_at], start=False)
            late.peer = peer
            self.addCleanup(late.close)
            late.start(wait=False)
            self.assertEqual(late.wait(PATIENCE), 1)
            self.assertIn("ddress already in use", late.log())
        self.assertEqual(len(self.status()["nodes"]), 1)


if __name__ == "__main__":
    unittest.main(verbosity=int(os.environ.get("VERBOSE") or 1))
