#!/usr/bin/env python3
"""Nodes that start from the wrong directory: an old copy, a clone, or that of another cluster."""
import os
import re
import shutil
import signal
import sys
import unittest
from pathlib import Path

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from cli import run_troupe  # noqa: E402
from cluster import PATIENCE, Member  # noqa: E402
from node import until  # noqa: E402
from sick_nodes import Case  # noqa: E402
from troupe_client import RetryingClient  # noqa: E402

REFILLED = "have refilled this node"


def status_of(node):
    said = run_troupe("status", "--json", "--timeout", "5", url=node.url)
    return said.answer if said.out else {}


class Copies(Case):
    def begin(self):
        super().begin("--roles", "write")
        self.client = self.enterContext(RetryingClient(self.url, deadline_s=PATIENCE))

    def outgrows(self, copy, node, paths):
        """Returns True if one of the files has a stamp of the node that the copy lacks."""
        slots = Path(copy, "db", "SYNCED").read_bytes()
        synced = max(int.from_bytes(slots[at:at + 8], "big") for at in (0, 16))
        stamp = re.compile(rb"(0|[0-9a-f]{11}),[0-9a-f]+,([0-9a-f]+)," + re.escape(node.peer.encode()))
        stamps = [(int(era, 16), int(progress, 16)) for path in paths
                  for era, progress in stamp.findall(path.read_bytes())]
        return max(stamps, default=(0, 0))[1] > synced + 5  # A refill begins an era, which may count from 0.

    def snapshot(self, node, name):
        """Copies the directory of a running node, and returns once its peers have stored that it has gone on."""
        copy = os.path.join(self.directory, name)
        node.signal(signal.SIGSTOP)
        os.waitid(os.P_PID, node.pid, os.WSTOPPED)
        shutil.copytree(node.data, copy, ignore=shutil.ignore_patterns("*.sock"))
        node.signal(signal.SIGCONT)

        def knows(peer):
            return self.outgrows(copy, node, Path(peer.data, "db").glob("*.journal"))

        for _ in range(6):
            self.deposit()
        for peer in self.nodes:
            until(self, lambda: peer is node or not peer.running() or knows(peer) or self.deposit())
        return copy

    def put_back(self, node, copy):
        node.kill9()
        shutil.rmtree(node.data)
        os.rename(copy, node.data)

    def assert_whole(self):
        self.wait_even(3)
        until(self, lambda: all(status_of(node).get("store", {}).get("refilling") == "" for node in self.nodes))
        self.assert_deposits()
        self.check()

    def test_an_old_copy_is_refilled_however_often_it_starts(self):
        """Each node leads some shards and follows in others."""
        self.begin()
        n1, n2, _ = self.nodes
        self.put_back(n2, self.snapshot(n2, "copy"))
        n2.start(wait=False)
        until(self, lambda: REFILLED in n2.log())
        self.assertIn("is an old copy", n2.log())
        self.assert_whole()

        copy = self.snapshot(n1, "copy")
        for node in self.nodes:
            node.kill9()
        self.put_back(n1, copy)
        for _ in range(3):
            n1.start().kill9()
        for node in self.nodes:
            node.start(wait=False)
        until(self, lambda: REFILLED in n1.log())
        self.assert_whole()
        self.assertEqual([node.log().count("restarting for a repair") for node in self.nodes], [1, 1, 0])

    def test_a_clone_exits_but_a_directory_may_move(self):
        self.begin()
        _, n2, n3 = self.nodes
        self.snapshot(n2, "clone")
        clone = Member(self.directory, "clone", start=False)
        self.addCleanup(clone.close)
        for runs in 1, 2:
            if runs == 2:
                n2.signal(signal.SIGSTOP)
            clone.start(wait=False)
            self.assertEqual((clone.wait(PATIENCE), clone.log().count("it is a clone")), (1, runs), clone.log())
        n2.signal(signal.SIGCONT)
        self.assertIn("a clone of the node at " + n2.peer, clone.log())

        n3.terminate()
        n3.data, n3.peer = shutil.move(n3.data, n3.data + "-moved"), "tcp://127.0.0.1:0"
        n3.start()
        self.deposit()
        self.assert_whole()
        self.assertEqual([node.name for node in self.nodes if re.search("old copy|a clone", node.log())], [])

    def test_diverged_histories_are_both_kept(self):
        self.begin()
        n1, n2, n3 = self.nodes
        n3.kill9()
        copy = self.snapshot(n2, "copy")
        n1.terminate()
        self.put_back(n2, copy)
        histories = {n1: self.deposits, n3: 1}
        n2.start(wait=False)
        n3.start(wait=False)
        self.deposit()
        n1.start(wait=False)

        def alerts(node):
            return [one["text"] for one in status_of(node).get("troubles", []) if one["kind"] == "histories_diverged"]

        for node in n1, n3:
            self.assertRegex(until(self, lambda: alerts(node))[0], r"shards \d+.* with node \d.*Keep the data")
        until(self, lambda: "is an old copy" in n2.log())
        witness = until(self, lambda: [one for one in (n1, n3) if status_of(one).get("store", {}).get("diverged")])[0]
        self.assertEqual([node.terminate() for node in (n1, n3)], [0, 0], self.logs())
        n2.kill9()
        witness.start(wait=False)
        until(self, lambda: alerts(witness) and Path(witness.data, "diverged").exists())
        witness.terminate()
        current = Path(witness.data, "db", "CURRENT")
        manifest = current.read_bytes()
        current.write_bytes(b"damaged")
        witness.start(wait=False)
        self.assertEqual(witness.wait(PATIENCE), 1)
        self.assertIn("because this node has committed records that the other nodes lack", witness.log())
        current.write_bytes(manifest)

        for node, self.deposits in histories.items():
            self.assertEqual(run_troupe("cluster", "recover", node.data).code, 0)
            self.assertFalse(Path(node.data, "diverged").exists())
            node.join = None
            node.start()
            self.assert_deposits()
            self.assertEqual(until(self, lambda: status_of(node).get("store"))["diverged"], 0)
            node.terminate()

    def test_a_damaged_node_is_not_refilled_with_the_history_of_an_old_copy(self):
        self.begin()
        n1, n2, n3 = self.nodes
        until(self, lambda: Path(n1.data, "members.last").exists())
        n3.kill9()
        copy = self.snapshot(n2, "copy")
        stamps = Path(n1.data, "members.stamps")
        until(self, lambda: stamps.exists() and self.outgrows(copy, n2, [stamps]))
        n1.terminate()
        Path(n1.data, "db", "CURRENT").write_bytes(b"damaged")
        self.put_back(n2, copy)
        n2.start(wait=False)
        n3.start(wait=False)
        self.deposit()
        n1.start(wait=False)
        until(self, lambda: "is an old copy" in n2.log() or REFILLED in n1.log())
        self.assertIn("acknowledged commands may be lost", n2.log())
        self.assertTrue(Path(n1.data, "db.damaged").exists())

    def test_a_directory_of_another_cluster_is_refused(self):
        n1, n2 = self.start(2)
        other = Member(self.directory, "other", args=["--shards", "1"])
        self.addCleanup(other.close)
        n2.terminate()
        n2.join = other.url
        n2.start(wait=False)
        self.assertEqual(n2.wait(PATIENCE), 1)
        self.assertRegex(n2.log(), "cluster %s, but .* cluster %s" % tuple(
            status_of(node)["cluster"] for node in (other, n1)))
        n2.join = other.url + "," + n1.url
        n2.start()
        self.send("account/a", "Open", url=n2.url)


if __name__ == "__main__":
    unittest.main(verbosity=int(os.environ.get("VERBOSE") or 1))
