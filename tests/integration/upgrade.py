#!/usr/bin/env python3
"""The feature gate, from a store that an earlier release wrote. An old node is played by the bytes that
it sends: a Join and a handshake without a feature level."""
import os
import socket
import struct
import sys
import tarfile
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]

import cluster  # noqa: E402
import troupe_client as wire  # noqa: E402
from cli import REFUSED, USAGE, run_troupe  # noqa: E402
from troupe_worker import Counter, Session  # noqa: E402

OLD_STORE = os.path.join(HERE, "..", "compat", "d7cc8208", "stores", "killed.tar.gz")
MISMATCH = "features of Troupe 0.8.0, which version 0.7.0 or older lacks"
WELCOME, REFUSAL = 2, 3


def old_handshake(target: cluster.Member, state: dict, node: int) -> tuple[int, bytes]:
    """Calls node 1 as a member that runs 0.7.0; the kind and the body of the answer."""
    member = state["members"][node - 1]
    body = (wire.number(1, 1) + wire.number(2, 1) + wire.number(4, 1) + wire.chunk(5, state["cluster"]) +
            wire.number(6, node) + wire.chunk(7, member["key"]) + wire.number(8, 1) + wire.number(9, 1) +
            wire.chunk(11, "tcp://127.0.0.1:1"))
    host, port = target.peer.removeprefix("tcp://").split(":")
    with socket.create_connection((host, int(port)), timeout=60) as link, link.makefile("rb") as answer:
        link.sendall(b"TRPN" + struct.pack("<HH", 1, len(body)) + body)
        kind, size = struct.unpack("<4xHH", answer.read(8))
        return kind, answer.read(size)


class Gate(cluster.ClusterTest):
    def features(self, node: cluster.Member) -> dict:
        return run_troupe("status", "--json", url=node.url).answer["features"]

    def state(self) -> dict:
        return self.call("query", "cluster/cluster", "State").answer["reply"]

    def start_old_store(self) -> cluster.Member:
        with tarfile.open(OLD_STORE) as archive:
            archive.extractall(self.directory)
        first = cluster.Member(self.directory, "data")
        self.addCleanup(first.close)
        self.nodes.append(first)
        return first

    def test_a_node_that_has_just_started_is_upgraded_and_has_the_features_at_once(self) -> None:
        first = self.start_old_store()
        self.call("cluster", "upgrade", "--timeout", "60s")
        self.assertEqual(self.features(first)["off"], [])

    def test_a_coordinator_that_is_older_than_a_member_holds_the_upgrade_back(self) -> None:
        first = self.add("n1")
        newer = {"version": "99.0.0", "feature_level": self.features(first)["supported"] + 1}
        self.send("cluster/cluster", "Join", {"key": "new", "build": newer})
        self.wait_status(lambda status: len(status["nodes"]) == 2, "two members")
        self.assertRegex(self.call("cluster", "upgrade", code=REFUSED).err, r"^troupe: node 1 runs .*it first\n$")

    def test_features_stay_off_until_no_member_is_older_and_then_for_good(self) -> None:
        first = self.start_old_store()
        self.assertEqual(self.features(first)["level"], 0)
        self.send("cluster/cluster", "Join", {"key": "old"})
        self.assertEqual(self.wait_status(lambda status: status["features"]["heldBackBy"] == [2] and
                                          len(status["nodes"]) == 2, "node 2 held back")["features"]["level"], 0)
        self.wait_for(lambda kind: kind == WELCOME, lambda: old_handshake(first, self.state(), 2)[0])
        self.assertEqual(run_troupe("status", "--json", url=first.url).answer["otherVersions"],
                         [{"node": 2, "version": "0.7.0 or older"}])
        self.assertIn("node 2 cannot be reached", self.call("cluster", "upgrade", code=REFUSED).err)
        self.assertIn("node 2 ran 0.7.0 or older",
                      str(self.send("cluster/cluster", "Upgrade", {"feature_level": 1}, code=REFUSED)))

        # The member is upgraded, and goes back at the moment at which the features are turned on.
        self.send("cluster/cluster", "Announce", {"node": 2, "build": {"version": "0.8.0", "feature_level": 1}})
        self.send("cluster/cluster", "Upgrade", {"feature_level": 1})
        self.wait_for(lambda features: features["level"] == 1, lambda: self.features(first))
        first.terminate()
        first.start()
        self.assertEqual(self.features(first)["level"], 1)
        kind, body = old_handshake(first, self.state(), 2)
        self.assertEqual(kind, REFUSAL)
        self.assertIn(MISMATCH.encode(), body)

        # A member of 0.8.0 would drop metadata, so that feature is still off.
        with_metadata = ("send", "account/gated", "Open", "--metadata", "user=ann")
        self.assertIn("troupe cluster upgrade", self.call(*with_metadata, code=USAGE).err)
        self.send("cluster/cluster", "Announce", {"node": 2, "build": {"version": "0.10.0", "feature_level": 2}})
        self.send("cluster/cluster", "Upgrade", {"feature_level": 2})
        self.wait_for(lambda features: features["level"] == 2, lambda: self.features(first))
        self.call(*with_metadata)

        # A member of 0.10.0 would keep serving what the others delete.
        removing = ("delete", "account/gated", "--why", "a test"), ("sweep",), ("keep",)
        for words in removing:
            self.assertIn("troupe cluster upgrade", self.call(*words, code=USAGE).err)
        self.send("cluster/cluster", "Announce", {"node": 2, "build": {"version": "0.12.0", "feature_level": 3}})
        self.send("cluster/cluster", "Upgrade", {"feature_level": 3})
        self.wait_for(lambda features: features["level"] == 3, lambda: self.features(first))
        self.call(*removing[0])

        # A leader of 0.12.0 would ignore a lock.
        both = ("send", "account/one", "Open", "+", "account/two", "Open")
        self.assertIn("troupe cluster upgrade", self.call(*both, code=USAGE).err)
        self.send("cluster/cluster", "Announce", {"node": 2, "build": {"version": "0.13.0", "feature_level": 4}})
        self.send("cluster/cluster", "Upgrade", {"feature_level": 4})
        self.wait_for(lambda features: features["level"] == 4, lambda: self.features(first))
        self.call(*both)

        # A leader of 0.13.0 would feed a subscription from the beginning.
        subscribe = ("query", "$consumers/cache", "Join", '{"kind": "KIND_PROJECTION", "subscription": true}')
        for words in subscribe, ("outlet", "add", "hook", "--to", "http://nowhere.test/"):
            self.assertIn("troupe cluster upgrade", self.call(*words, code=USAGE).err)
        line = '{"type": "account", "id": "old", "event": "AccountOpened", "data": {}, "timeMs": 1600000000000}'
        self.assertIn("troupe cluster upgrade", run_troupe("import", url=self.url, stdin=line).err)
        self.send("cluster/cluster", "Announce", {"node": 2, "build": {"version": "0.14.0", "feature_level": 5}})
        self.send("cluster/cluster", "Upgrade", {"feature_level": 5})
        self.wait_for(lambda features: features["level"] == 5, lambda: self.features(first))
        self.call(*subscribe)

        # A leader of 0.14.0 would drive no runs of process managers.
        self.assertIn("node 2 ran 0.14.0",
                      str(self.send("cluster/cluster", "Upgrade", {"feature_level": 6}, code=REFUSED)))
        self.send("cluster/cluster", "Announce", {"node": 2, "build": {"version": "0.15.0", "feature_level": 6}})
        self.send("cluster/cluster", "Upgrade", {"feature_level": 6})
        self.wait_for(lambda features: features["level"] == 6, lambda: self.features(first))

        # A replica of 0.15.0 would not apply the changes of metadata in a patch.
        self.assertIn("troupe cluster upgrade", run_troupe("sweep", "--free", "account/a", url=self.url).err)
        self.send("cluster/cluster", "Announce", {"node": 2, "build": {"version": "0.16.0", "feature_level": 7}})
        self.send("cluster/cluster", "Upgrade", {"feature_level": 7})

        # A node of 0.18.0 would go on serving the example under a name that a worker has taken.
        with self.assertRaisesRegex(wire.CallFailed, "built-in example household, until .*troupe cluster upgrade"):
            Session(first.url, Counter(), types=[dict(Counter.declaration, name="household")])
        self.send("cluster/cluster", "Announce", {"node": 2, "build": {"version": "0.19.0", "feature_level": 8}})
        self.send("cluster/cluster", "Upgrade", {"feature_level": 8})

        # A node of 0.21.0 would forget the command ids of inlets, and publish what an outlet is to leave out.
        for words in (["inlet", "add", "in", "--from", "webhook:github", "--map", '{"ignore": true}'],
                      ["outlet", "add", "out", "--to", "http://127.0.0.1:1/", "--without-personal"]):
            self.assertIn("troupe cluster upgrade", run_troupe(*words, url=first.url).err)
        self.send("cluster/cluster", "Announce", {"node": 2, "build": {"version": "0.22.0", "feature_level": 9}})
        self.send("cluster/cluster", "Upgrade", {"feature_level": 9})
        self.assertEqual(self.wait_for(lambda features: features["off"] == [], lambda: self.features(first))["off"], [])

    def test_a_new_cluster_has_all_features_and_shows_the_version_of_each_member(self) -> None:
        first, second = self.add("n1"), self.add("n2")
        self.assertEqual([self.features(node)["off"] for node in (first, second)], [[], []])
        printed = run_troupe("--version").out
        for member in self.wait_status(lambda status: len(status["nodes"]) == 2, "two members")["nodes"]:
            self.assertIn("%(version)s (commit %(commit)s, store format %(storeFormat)d)" % member, printed)
        self.assertIn(MISMATCH.replace("0.8.0", "0.22.0"),
                      str(self.send("cluster/cluster", "Join", {"key": "old"}, code=REFUSED)))
        self.call("cluster", "upgrade")


if __name__ == "__main__":
    unittest.main()
