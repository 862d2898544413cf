#!/usr/bin/env python3
"""Event types that get new versions: memos of tests/fixtures/memo, whose first release wrote a data
folder long ago, and whose second one has colours (a new version of an event) and drops (a new event).

    python3 tests/integration/evolution.py        TROUPED and TROUPE name the programs, else build/release
"""
import json
import os
import re
import subprocess
import sys
import tempfile
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
FIXTURE = os.path.join(os.path.dirname(HERE), "fixtures", "memo")
sys.path[:0] = [HERE, FIXTURE, os.path.join(os.path.dirname(HERE), "client")]

import module  # noqa: E402
import troupe_client as t  # noqa: E402
from cli import DONE, UNAVAILABLE, run_troupe  # noqa: E402
from cluster import ClusterTest  # noqa: E402
from node import Node, trouped  # noqa: E402
from web import Web  # noqa: E402

COUNTS = {"desk": 12, "shop": 5, "trip": 1}


class Modules:
    """Both releases, built once."""
    directory = None

    @classmethod
    def path(cls, version):
        if cls.directory is None:
            cls.directory = tempfile.TemporaryDirectory(prefix="troupe-memo-")
            cls.built = {v: module.build(v, cls.directory.name) for v in (1, 2)}
        return cls.built[version]


def load(version):
    return ["--module", Modules.path(version)] if version else []


class Old(unittest.TestCase):
    """The data folder of the first release."""

    def setUp(self):
        directory = tempfile.TemporaryDirectory(prefix="troupe-test-")
        self.addCleanup(directory.cleanup)
        subprocess.run(["tar", "-xJf", os.path.join(FIXTURE, "data.tar.xz"), "-C", directory.name], check=True)
        self.data = os.path.join(directory.name, "data")
        with open(os.path.join(FIXTURE, "told.jsonl")) as f:
            self.told = [json.loads(line) for line in f]
        self.events = [line for line in self.told if "event" in line]
        self.states = {line["id"]: line["state"] for line in self.told if "state" in line}
        self.assertEqual(len(self.events), sum(COUNTS.values()))

    def open(self, version, *args):
        node = Node(data=self.data, args=load(version) + list(args))
        self.addCleanup(node.close)
        client = t.TroupeClient(node.host, node.port)
        self.addCleanup(client.close)
        return node, client

    def refused(self, version):
        """What a node says that does not start."""
        node = subprocess.run([trouped(), "--data", self.data, "--rpc", "tcp://127.0.0.1:0", *load(version)],
                              timeout=60, capture_output=True, text=True, stdin=subprocess.DEVNULL)
        self.assertEqual(node.returncode, 1, node.stderr)
        return node.stderr

    def write(self, client, name, text, colour=None, command_id=None):
        fields = {"text": text} if colour is None else {"text": text, "colour": colour}
        answer = client.command("memo", name, "Write", fields, command_id=command_id)
        self.assertEqual(answer.code, t.OK, answer)
        return answer

    def feed(self, client, json=True, **filters):
        found, position = [], ""
        while True:
            page = client.feed(position, type="memo", json=json, **filters)
            found += page.events
            position = page.position
            if not page.more:
                return found

    def verify(self):
        result = run_troupe("verify", self.data)
        self.assertEqual((result.code, result.answer["problems"]), (DONE, 0), result.err)

    def seen(self, event):
        """As told.jsonl has it."""
        return {"id": event.id, "seq": event.seq, "event": event.manifest, "version": event.version,
                "data": event.payload, "timeMs": event.time_ms, "commandId": event.command_id.decode(),
                "tags": event.tags, "shard": event.shard, "offset": event.offset}

    def white(self, line):
        return dict(line, data=dict(line["data"], colour="white"))

    def white_state(self, state):
        return {"memos": [dict(m, colour="white", dropped=False) for m in state["memos"]]}

    # ---- forwards

    def test_version_1_reads_what_it_wrote(self):
        _, client = self.open(1)
        for name in COUNTS:
            self.assertEqual([self.seen(e) for e in client.events("memo", name).events],
                             [e for e in self.events if e["id"] == name])
            self.assertEqual(client.state("memo", name).payload["state"], self.states[name])

    def test_version_2_reads_what_version_1_wrote(self):
        node, client = self.open(2)
        whites = [self.white(e) for e in self.events]
        by_place = lambda e: (e["shard"], e["offset"], e["seq"])  # noqa: E731
        for name, count in COUNTS.items():
            self.assertEqual([self.seen(e) for e in client.events("memo", name).events],
                             [e for e in whites if e["id"] == name])
            raw = client.events("memo", name, json=False).events[0]  # as stored
            self.assertEqual((raw.version, dict(t.fields(raw.payload))), (1, {1: 1, 2: raw.payload[4:]}))
            expected = self.white_state(self.states[name])
            self.assertEqual(client.state("memo", name).payload["state"], expected)
            self.assertEqual(client.query("memo", name, "Read", {}).payload, expected)
            self.assertEqual(client.query("memo", name, "Read", {}, stale=True).payload, expected)
            then = client.state("memo", name, at_seq=count // 2 + 1).payload["state"]
            self.assertEqual(then, {"memos": expected["memos"][:count // 2 + 1]})
            at = next(e["timeMs"] for e in self.events if (e["id"], e["seq"]) == (name, 1))
            self.assertEqual(client.state("memo", name, at_time_ms=at).payload["state"],
                             {"memos": expected["memos"][:1]})
        fed = [self.seen(e) for e in self.feed(client)]
        self.assertEqual(sorted(fed, key=by_place), sorted(whites, key=by_place))
        self.assertEqual(node.log().count("ERROR"), 0, node.log())

    def test_tags_of_version_1_are_found_from_any_position(self):
        _, client = self.open(2)
        for tag in ("odd", "even", "all", "none"):
            expected = [(e["id"], e["seq"]) for e in self.events if tag in e["tags"]]
            self.assertEqual(sorted((e.id, e.seq) for e in self.feed(client, tag=tag)), sorted(expected), tag)
        positions, position, all_events = [], "", []
        while True:  # one event a page: a position behind each
            page = client.feed(position, type="memo", limit=1)
            if not page.events:
                break
            all_events += page.events
            position = page.position
            positions.append((position, len(all_events)))
        self.assertEqual(len(all_events), len(self.events))
        self.write(client, "desk", "late #odd")
        late = [("desk", 13)]
        for position, known in positions:
            page = client.feed(position, type="memo", tag="odd")
            rest = [(e.id, e.seq) for e in all_events[known:] if "odd" in e.tags] + late
            self.assertEqual(sorted((e.id, e.seq) for e in page.events), sorted(rest), position)
            self.assertEqual({tuple(e.tags) for e in page.events}, {("odd",)})

    def test_version_2_writes_version_2_and_leaves_the_log_as_it_is(self):
        node, client = self.open(2)
        before = {(e.shard, e.offset): e for e in self.feed(client, json=False)}
        again = self.write(client, "desk", "never mind", command_id="desk-3")
        self.assertTrue(again.repeated)
        self.write(client, "desk", "desk 13", "red")
        self.write(client, "new", "new 1")
        self.assertEqual(client.command("memo", "desk", "Drop", {"number": 2}).code, t.OK)
        for _ in range(2):
            events = client.events("memo", "desk").events
            self.assertEqual([e.version for e in events], [1] * 12 + [2, 1])
            self.assertEqual(events[12].payload["colour"], "red")
            self.assertEqual([e.manifest for e in events[12:]], ["MemoWritten", "MemoDropped"])
            memos = client.state("memo", "desk").payload["state"]["memos"]
            self.assertEqual([m["colour"] for m in memos], ["white"] * 12 + ["red"])
            self.assertEqual([m["number"] for m in memos if m["dropped"]], [2])
            self.assertEqual(client.query("memo", "desk", "Read", {}).payload["memos"], memos)
            node.kill9()
            node.restart()
            client = t.TroupeClient(node.host, node.port)
            self.addCleanup(client.close)
        after = {(e.shard, e.offset): e for e in self.feed(client, json=False)}
        self.assertEqual({place: after[place] for place in before}, before)
        node.terminate()
        self.verify()

    def test_snapshots_of_version_2_are_used_and_those_of_version_1_are_not(self):
        node, client = self.open(2, "--snapshot-every", "5")
        for number in range(13, 25):
            self.write(client, "desk", "desk %d" % number, "green")
        node.terminate()
        node.start()
        with t.TroupeClient(node.host, node.port) as client:
            memos = client.query("memo", "desk", "Read", {}).payload["memos"]
            self.assertEqual([m["colour"] for m in memos], ["white"] * 12 + ["green"] * 12)
            for seq in (1, 12, 13, 20, 24):
                self.assertEqual(client.state("memo", "desk", at_seq=seq).payload["state"]["memos"], memos[:seq])
        node.terminate()
        self.verify()

    # ---- and back

    def test_version_1_does_not_start_once_version_2_has_written(self):
        node, client = self.open(2)
        self.write(client, "desk", "desk 13", "red")
        node.kill9()
        said = self.refused(1)
        self.assertIn("aggregate memo: event MemoWritten has version 2, this node knows up to 1", said)
        self.assertIn("need a newer or another module", said)
        node.start()
        with t.TroupeClient(node.host, node.port) as client:
            self.assertEqual(client.events("memo", "desk").events[-1].payload["colour"], "red")
        node.terminate()
        self.verify()

    def test_version_1_does_not_start_with_an_event_it_does_not_know(self):
        node, client = self.open(2)
        self.assertEqual(client.command("memo", "desk", "Drop", {"number": 2}).code, t.OK)
        node.kill9()
        self.assertIn("aggregate memo: event type MemoDropped is not known", self.refused(1))

    def test_version_1_starts_if_version_2_has_only_read(self):
        node, client = self.open(2)
        self.feed(client)
        client.query("memo", "desk", "Read", {})
        node.terminate()
        _, client = self.open(1)
        self.write(client, "desk", "desk 13")
        self.assertEqual(len(client.events("memo", "desk").events), 13)

    def test_without_the_module_the_node_serves_the_rest(self):
        node, client = self.open(0)
        self.assertIn("events of aggregate memo may be stored here", node.log())
        self.assertEqual(client.command("account", "a", "Open", {}).code, t.OK)
        self.assertEqual(client.command("memo", "desk", "Write", {"text": "x"}).code, t.NOT_FOUND)
        fed = self.feed(client)
        self.assertEqual(len(fed), len(self.events))  # never skipped
        self.assertEqual({json.dumps(e.payload) for e in fed}, {'{"unreadable": "aggregate type is not loaded here"}'})
        with Web(node) as web:
            self.assertEqual(len(web.get("/v1/feed?type=memo")["events"]), len(self.events))
            self.assertEqual(web.get("/v1/feed?type=meno").status, 400)
        raw = self.feed(client, json=False)
        self.assertEqual([dict(t.fields(e.payload))[1] for e in raw], [e.seq for e in raw])
        node.terminate()
        _, client = self.open(2)
        self.assertEqual(len(client.events("memo", "desk").events), 12)


class Rolling(ClusterTest):
    """Three nodes get the second release one after the other, with all that can go wrong meanwhile."""

    def write(self, entity, text, *flags, url=None):
        return self.send(entity, "Write", {"text": text}, *flags, url=url)

    def load(self, node, version):
        node.args[-1] = Modules.path(version)

    def upgrade(self, node):
        node.terminate()
        self.load(node, 2)
        node.start()

    def write_all(self, entities, text, *flags, url=None):
        """Each gets one more; the sequence numbers say that none is lost or doubled."""
        for entity in entities:
            entities[entity] += 1
            self.assertEqual(self.write(entity, text, *flags, url=url)["seq"], entities[entity], entity)

    def unread(self, node):
        """Shards that the node says it cannot read."""
        return {int(s) for s in re.findall(r"shard (\d+) holds what this node cannot read", node.log())}

    def leader_of(self, shard):
        status = self.status()
        return status and next(g["leader"] for g in status["groups"] if g["name"] == str(shard))

    def test_what_a_newer_node_wrote_is_kept_by_older_ones_and_served_by_newer_ones(self):
        n1, n2, n3 = self.start(3, *load(1))
        entities = {"memo/m%d" % i: 0 for i in range(12)}
        # Through one node, so that most are forwarded, with what they depend on.
        self.write_all(entities, "first", "--depends-on", "1:2,0:1", url=n1.url)
        self.upgrade(n3)
        self.wait_even(3)
        self.write_all(entities, "second")  # through any node: what n3 leads becomes version 2
        found = {e: self.call("events", e).lines[-1] for e in entities}
        newer = {e for e, line in found.items() if line["version"] == 2}
        shards = {found[e]["shard"] for e in newer}
        self.assertTrue(newer and newer != set(entities), "n3 leads some shards and not all")
        for node in (n1, n2):
            self.assertEqual(self.wait_for(lambda seen: seen >= shards, lambda: self.unread(node)), shards)
            for e in newer:  # what it holds itself it cannot read, so it asks
                said = self.call("query", e, "Read", "--stale", url=node.url).answer["reply"]["memos"]
                self.assertEqual([m.get("colour") for m in said], ["white", "blue"], e)

        # The only one that can read them is gone.
        n3.kill9()
        for e in entities:
            if found[e]["shard"] not in shards:
                entities[e] += 1
                self.assertEqual(self.write(e, "third")["seq"], entities[e], e)
        e = sorted(newer)[0]

        def ask():
            return run_troupe("send", e, "Write", '{"text":"lost"}', "--timeout", "8", url=n1.url + "," + n2.url)

        told = self.wait_for(lambda r: "cannot read all of its events" in r.err, ask)
        self.assertEqual(told.code, UNAVAILABLE)
        self.assertIn("event MemoWritten has version 2, this node knows up to 1", told.err)
        self.assertTrue(n1.running() and n2.running(), self.logs())

        # An older one does not start with it any more.
        n1.terminate()
        n1.start(wait=False)
        self.assertEqual(n1.wait(), 1)
        self.assertIn("aggregate memo: event MemoWritten has version 2, this node knows up to 1", n1.log())

        # It comes back to who leads and cannot read, and is given the lead.
        n3.start()
        for e in newer:
            entities[e] += 1
            self.assertEqual(self.write(e, "third")["seq"], entities[e], e)
        for shard in shards:
            self.assertEqual(self.wait_for(lambda leader: leader == 3, lambda: self.leader_of(shard)), 3)
        self.load(n1, 2)
        n1.start()
        self.upgrade(n2)
        self.wait_even(3)
        self.write_all(entities, "fourth")
        for e in entities:
            events = self.call("events", e).lines
            self.assertEqual([line["data"]["text"] for line in events], ["first", "second", "third", "fourth"])
            self.assertEqual([line.get("dependsOn") for line in events], ["0:1,1:2", None, None, None])
            self.assertEqual(sorted(set(line["version"] for line in events)), [1, 2])
            memos = self.call("query", e, "Read").answer["reply"]["memos"]
            self.assertEqual([m["colour"] for m in memos],
                             ["white" if line["version"] == 1 else "blue" for line in events])
        self.call("cluster", "check")


if __name__ == "__main__":
    unittest.main()
