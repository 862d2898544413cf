#!/usr/bin/env python3
"""Feeds: read with positions that people keep, over a store that was put back from a copy; and of
clusters in which no node has all shards.

    python3 tests/integration/feeds.py        TROUPED and TROUPE name the programs, else build/release
"""
import collections
import http.client
import itertools
import json
import os
import re
import shutil
import subprocess
import sys
import threading
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "client"), os.path.join(HERE, "../../sdk/python")]

from cli import DONE, USAGE, Follower, run_troupe  # noqa: E402
from cluster import PATIENCE, SHARDS, ClusterTest  # noqa: E402
from gateway import Client as HttpClient, Events  # noqa: E402
from node import Node, troupe, until  # noqa: E402
from scripted_node import Answer, FakeNode, wire  # noqa: E402
from troupe import Client  # noqa: E402
import troupe_client as t  # noqa: E402


class PutBack(unittest.TestCase):
    """A stopped node's folder is copied, the node goes on, and then the copy is put in its place."""

    def setUp(self):
        self.node = Node()
        self.addCleanup(self.node.close)
        self.copy = self.node.data + ".copy"

    def call(self, *words, code=DONE):
        result = run_troupe(*words, url=self.node.url)
        self.assertEqual(result.code, code, "%s\n%s%s" % (" ".join(words), result.out, result.err))
        return result

    def feed(self, *words):
        """Events and the position to go on from."""
        result = self.call("feed", *words)
        return result.lines, re.search(r"go on with --from (\S+)", result.err).group(1)

    def deposit(self, *amounts):
        for amount in amounts:
            self.call("send", "account/b", "Deposit", '{"amount":%d}' % amount)

    def stop_and(self, change):
        self.node.terminate()
        change()
        self.node.start()

    def put_back(self):
        shutil.rmtree(self.node.data)
        shutil.copytree(self.copy, self.node.data)

    def test_a_position_of_the_other_past_is_gone(self):
        self.call("send", "account/b", "Open")
        _, before = self.feed()
        self.stop_and(lambda: shutil.copytree(self.node.data, self.copy))
        self.deposit(7, 7, 7)
        events, after = self.feed("--from", before)
        self.assertEqual([e["data"]["amount"] for e in events], [7, 7, 7])

        self.stop_and(self.put_back)
        self.deposit(100, 100, 100, 100)
        gone = self.call("feed", "--from", after, code=USAGE)
        self.assertEqual(gone.out, "")
        self.assertRegex(gone.err, r"gone: shard \d+: offset \d+ is not in the history of this store")
        self.assertIn("without --from", gone.err)
        events, _ = self.feed("--from", before)
        self.assertEqual([e["data"]["amount"] for e in events], [100] * 4)

    def test_a_sender_with_a_place_in_the_other_past_says_so(self):
        state = os.path.join(os.path.dirname(self.node.data), "state")
        words = [troupe(), "queue", "--listen", "tcp://127.0.0.1:0", "--state", state]
        self.call("send", "account/b", "Open")
        self.stop_and(lambda: shutil.copytree(self.node.data, self.copy))
        self.deposit(7, 7)
        _, newest = self.feed()
        sender = subprocess.Popen(words + ["--url", self.node.url], stdout=subprocess.DEVNULL)
        self.addCleanup(sender.wait)
        self.addCleanup(sender.kill)

        def saved():
            with open(state) as file:
                return newest in file.read()

        until(self, lambda: os.path.exists(state) and saved())
        sender.terminate()
        sender.wait(30)

        self.stop_and(self.put_back)
        self.deposit(100, 100, 100)
        ended = subprocess.run(words + ["--url", self.node.url], capture_output=True, text=True, timeout=60)
        self.assertNotEqual(ended.returncode, DONE)
        self.assertRegex(ended.stderr, r"not in the history of this store.*remove the state file " + state)


class OlderNode(unittest.TestCase):
    """One of the time before positions had marks, as there are while a cluster is upgraded."""

    def test_a_feed_goes_on_there(self):
        asked = []

        def answer(call):
            position = next((text.decode() for number, text in wire.fields(call.payload.encode()) if number == 1), "")
            asked.append(position)
            if position.startswith("f2."):
                return Answer(code=t.BAD_REQUEST, error=b"field position: not a token of this node's feed")
            return Answer(payload=wire.chunk(2, b"f1.a"))

        with FakeNode(answer) as node:
            read = run_troupe("feed", "--from", "f2.9-abcdef", url=node.url)
        self.assertEqual((read.code, asked), (DONE, ["f2.9-abcdef", "f1.9"]), read.err)
        self.assertIn("--from f1.a", read.err)


class Restarts(unittest.TestCase):
    def test_every_id_of_a_stream_is_a_place_to_go_on(self):
        """Pages that reach over restarts: each of them begins a new part of the history."""
        with Node(args=["--shards", "4"]) as node:
            for i in range(5):
                for n in range(6):
                    run = run_troupe("send", "account/e%d" % n, "Deposit" if i else "Open",
                                     '{"amount":1}' if i else "{}", url=node.url)
                    self.assertEqual(run.code, DONE, run.err)
                node.restart()
            with Events(node, "/v1/feed?position=") as events:
                ids = []
                for _ in range(30):
                    events.take(1)
                    ids.append(events.last)
            for i, last in enumerate(ids):
                with Events(node, "/v1/feed", Last_Event_ID=last) as events:
                    self.assertEqual(events.response.status, 200, last)
                    events.take(len(ids) - 1 - i)


class Load:
    """Deposits on many accounts until it is stopped; knows which were acknowledged."""

    ACCOUNTS = 40

    def __init__(self, url, callers=2):
        self.acknowledged = set()
        self.failed = []
        self.stopping = False
        self.threads = [threading.Thread(target=self._run, args=(url, n)) for n in range(callers)]
        for thread in self.threads:
            thread.start()

    def _run(self, url, caller):
        client = t.RetryingClient(url, deadline_s=PATIENCE)
        try:
            for i in itertools.count():
                if self.stopping:
                    return
                name, command = "%d-%d" % (caller, i % self.ACCOUNTS), "Deposit" if i >= self.ACCOUNTS else "Open"
                answer = client.command("account", name, command, {"amount": 1} if i >= self.ACCOUNTS else {},
                                        command_id="%d/%d" % (caller, i))
                if answer.code != t.OK:
                    self.failed.append(answer)
                    return
                self.acknowledged.add("%d/%d" % (caller, i))
        except OSError as error:
            self.failed.append(error)
        finally:
            client.close()

    def stop(self):
        self.stopping = True
        for thread in self.threads:
            thread.join()


class ManyNodes(ClusterTest):
    """Three replicas of each shard, more nodes than that."""

    def follow(self, node):
        follower = Follower(node.url, ["feed", "--follow", "--timeout", str(PATIENCE)])
        self.addCleanup(follower.close)
        return follower

    def load(self, nodes):
        load = Load(",".join(node.url for node in nodes))
        self.addCleanup(load.stop)
        return load

    def assert_whole(self, follower, load):
        """Everything that was acknowledged, each event once, those of an entity in order."""
        seen, places, seqs = set(), set(), collections.Counter()
        while not load.acknowledged <= seen:
            event = follower.try_line(PATIENCE)
            if event is None:
                missing = load.acknowledged - seen
                self.fail("%d of %d did not come, %s\n%s" % (
                    len(missing), len(load.acknowledged), sorted(missing)[:5], self.logs()))
            seqs[event["id"]] += 1
            self.assertEqual(event["seq"], seqs[event["id"]], event)
            place = event["shard"], event["offset"], event.get("index", 0)
            self.assertNotIn(place, places)
            places.add(place)
            seen.add(event["commandId"])

    def test_every_node_serves_the_feed_of_all_shards(self):
        nodes = self.start(4)
        held = {n["replicas"] for n in self.status()["nodes"]}
        self.assertLess(max(held), SHARDS + 1)
        opened = {sent["commandId"] for sent in self.open_accounts("some", 48).values()}
        positions = set()
        for node in nodes:
            read = self.call("feed", "--type", "account", url=node.url)
            self.assertEqual(len(read.lines), len(opened), node.name)
            self.assertEqual({e["commandId"] for e in read.lines}, opened)
            positions.add(re.search(r"--from (\S+)", read.err).group(1))
        # One node goes on where another one was.
        sent = self.send("account/some-7", "Deposit", {"amount": 3})["commandId"]
        for node, position in itertools.product(nodes, positions):
            read = self.call("feed", "--type", "account", "--from", position, url=node.url)
            self.assertEqual([e["commandId"] for e in read.lines], [sent])
            one = self.call("feed", "--type", "account", "--id", "some-7", url=node.url)
            self.assertEqual([e["seq"] for e in one.lines], [1, 2])
            few = self.call("feed", "--limit", "5", url=node.url)
            self.assertEqual(len(few.lines), 5)
            end = self.call("feed", "--from", "end", url=node.url)
            self.assertEqual(end.lines, [])

    def test_followers_miss_nothing_while_shards_move(self):
        nodes = self.start(5)
        load = self.load(nodes)
        followers = [self.follow(node) for node in nodes]
        for shard in range(0, SHARDS, 3):
            to = nodes[shard % 5].name
            self.call("cluster", "move", str(shard), to)
        number = {m["name"]: m["node"] for m in self.status()["nodes"]}
        self.wait_status(lambda status: all(
            status["groups"][shard]["leader"] == number[nodes[shard % 5].name] and
            not status["groups"][shard]["moving"] for shard in range(0, SHARDS, 3)), "the shards had moved")
        load.stop()
        self.assertEqual(load.failed, [])
        for follower in followers:
            self.assert_whole(follower, load)

    def test_followers_miss_nothing_when_a_node_is_killed(self):
        nodes = self.start(4)
        load = self.load(nodes)
        followers = [self.follow(node) for node in nodes[:3]]
        for _ in range(2):
            until(self, lambda: len(load.acknowledged) > 500 or load.failed)
            nodes[3].kill9()
            before = len(load.acknowledged)
            until(self, lambda: len(load.acknowledged) > before + 200 or load.failed)
            nodes[3].start(wait=False)
        load.stop()
        self.assertEqual(load.failed, [])
        for follower in followers:
            self.assert_whole(follower, load)

    def test_the_end_of_a_feed_is_marked_while_a_node_has_no_leaders(self):
        last = self.start_and_lose_the_quorum()

        def last_page_over_http():
            page = {"position": "", "more": True}
            with HttpClient(last) as client:
                while page["more"]:
                    page = client.get("/v1/feed?position=" + page["position"]).json
            return page

        read = self.call("feed", url=last.url)
        self.assertEqual(len(read.lines), 1)
        self.assertEqual(read.err.count("warning: the end of the feed may be out of date"), 1)
        self.assertIs(last_page_over_http()["stale"], True)
        with Events(last, "/v1/feed?announce=true") as stream:
            self.assertEqual(stream.take(1), [{"stale": True}])
        with Client(last.url) as client:
            with self.assertLogs("troupe", "WARNING"):
                client.page(position="end", wait=0.01)
            self.assertTrue(client.page(position="end").stale)
            with self.assertLogs("troupe", "WARNING") as logged:
                self.assertEqual(len(list(client.feed(follow=False))), 1)
            self.assertRegex("".join(logged.output), "the end of the feed may be out of date")
            self.nodes[1].start()
            until(self, lambda: not client.page(position="end").stale)
        until(self, lambda: "stale" not in last_page_over_http())

    def test_a_cluster_that_was_put_back_says_so_at_every_node(self):
        """Nothing new was written yet: the places lie ahead of what any node has."""
        nodes = self.start(4)
        self.open_accounts("kept", 16)
        before = re.search(r"--from (\S+)", self.call("feed").err).group(1)
        for node in nodes:
            node.terminate()
            shutil.copytree(node.data, node.data + ".copy")
        for node in nodes:
            node.start(wait=False)
        for _ in range(4):
            self.open_accounts("lost-%d" % _, 16)
        after = re.search(r"--from (\S+)", self.call("feed").err).group(1)
        plain = "f1." + re.sub(r"-[0-9a-f]{6}", "", after[3:])
        for node in nodes:
            node.terminate()
            shutil.rmtree(node.data)
            os.rename(node.data + ".copy", node.data)
        for node in nodes:
            node.start(wait=False)
        self.wait_even(4)
        for node in nodes:
            self.assertEqual(self.call("feed", "--from", before, url=node.url).lines, [])
            for position in (after, plain):
                gone = self.call("feed", "--from", position, url=node.url, code=USAGE)
                self.assertIn("is not in the history of this store", gone.err)

    def test_views_and_pages_of_every_node_are_whole(self):
        nodes = self.start(4, "--roles", "write,view")
        for i in range(24):
            self.send("account/v-%d" % i, "Open")
        sent = [self.send("account/v-%d" % i, "Deposit", {"amount": 100}) for i in range(24)]
        behind = ",".join("%d:%d" % (shard, max(s["offset"] for s in sent if s["shard"] == shard))
                          for shard in sorted({s["shard"] for s in sent}))
        nodes[3].kill9()
        for node in nodes[:3]:
            totals = self.call("view", "bank_totals", "totals", "--position", behind, url=node.url).answer
            self.assertEqual((totals["accounts"], totals["total"]), (24, 2400), node.name)
            connection = http.client.HTTPConnection(*node.http, timeout=PATIENCE)
            self.addCleanup(connection.close)
            connection.request("GET", "/bank", headers={"X-Position": behind})
            bank = json.load(connection.getresponse())
            self.assertEqual((bank["accounts"], bank["total"]), (24, 2400), node.name)


if __name__ == "__main__":
    unittest.main()
