#!/usr/bin/env python3
"""Outlets to webhooks on loopback, and what a Kafka outlet does without a broker (docs/outlets.md).
`make interop` has the tests with a broker.

    python3 tests/integration/outlets.py        TROUPED and TROUPE name the programs, else build/release
"""
import collections
import datetime
import json
import os
import socket
import subprocess
import sys
import tempfile
import threading
import unittest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from cli import DONE, REFUSED, USAGE, run_troupe  # noqa: E402
from cluster import ClusterTest  # noqa: E402
from consumers import TYPE, Worker  # noqa: E402
from effects import KEY, LOOPBACK, TOKEN, Sender, save  # noqa: E402
from node import Node, let_the_clock_move, troupe, until  # noqa: E402
from receiver import HANG, Receiver  # noqa: E402
from safe import SafeNode, wire  # noqa: E402
from scrape import scrape  # noqa: E402

SMALL = ["--shards", "4", "--workers", "1"]


def names(events):
    return [f"{event['id']}/{event['seq']}" for event in events]


class Hook(Receiver):
    """Keeps the events of the requests that it has accepted."""

    def __init__(self, judge=lambda request: 200, **more):
        self.judge, self.accepted = judge, []
        super().__init__(self.take, **more)

    def take(self, request):
        said = self.judge(request)
        if said == 200:
            self.accepted.extend(json.loads(request.body))
        return said

    def first_times(self):
        """Returns each entity's sequence numbers as a receiver sees them that ignores repeats."""
        seen = collections.defaultdict(list)
        for event in list(self.accepted):
            if event["seq"] > max(seen[event["id"]], default=0):
                seen[event["id"]].append(event["seq"])
        return dict(seen)


class Calls:
    def outlet(self, *words, code=DONE):
        return self.call("outlet", *words, code=code)

    def state_of(self, name):
        return self.outlet("status", name, "--json").answer

    def wait_state(self, name, state):
        return until(self, lambda: (seen := self.state_of(name))["state"] == state and seen)

    def deposit(self, client, ids, times):
        for id in ids:
            client.command("account", id, "Open", {})
        for _ in range(times):
            answers = client.send_batch([wire.command("account", id, "Deposit", {"amount": 1}) for id in ids])
            self.assertEqual({answer.code for answer in answers}, {wire.OK})


class OneNode(Calls, unittest.TestCase):
    def setUp(self):
        self.directory = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))

    def start(self, *args, **more):
        self.node = self.enterContext(Node(args=[*args, *(SMALL[2:] if "--shards" in args else SMALL)], **more))
        self.client = self.enterContext(wire.RetryingClient(self.node.url))

    def call(self, *words, code=DONE):
        result = run_troupe(*words, url=self.node.url)
        self.assertEqual(result.code, code, result.out + result.err + self.node.log())
        return result

    def alerts(self):
        return [one["text"] for one in self.client.status().get("troubles", []) if one["kind"] == "outlet_stuck"]

    def test_a_webhook_gets_signed_batches_of_what_the_feed_prints(self):
        hook = self.enterContext(Hook())
        secrets = save(self.directory + "/secrets",
                       f"to = {hook.destination}\nkey = {KEY}\nheader = X-Token: {TOKEN}\n")
        self.start(*LOOPBACK, "--effects-secrets", secrets)
        self.deposit(self.client, ["a", "b", "c"], 4)
        self.call("send", "account/a", "Deposit", '{"amount": 5, "ref": "\\"é\\n"}', "--metadata", "user=ann")
        self.assertEqual(self.outlet("add", "hook", "--to", hook.url("/in"), "--batch", "5").err, "")
        until(self, lambda: len(hook.accepted) == 16)
        feed = [{key: value for key, value in line.items() if key != "position"} for line in self.call("feed").lines]
        self.assertEqual(sorted(hook.accepted, key=lambda event: event["id"]), sorted(feed, key=lambda e: e["id"]))
        self.assertEqual([len(json.loads(request.body)) for request in hook.requests], [5, 5, 5, 1])
        self.assertEqual({(r.method, r.path, r.headers["Content-Type"], r.headers["X-Token"], r.is_signed_by(KEY))
                          for r in hook.requests}, {("POST", "/in", "application/json", TOKEN, True)})
        self.assertEqual(len({request.key for request in hook.requests}), 4)
        until(self, lambda: scrape(self.node).one("troupe_outlet_events_total", outlet="hook") == 16)

    def test_filters_start_and_cloudevents(self):
        old, new, cloud, since = (self.enterContext(Hook()) for _ in range(4))
        self.start(*LOOPBACK)
        self.deposit(self.client, ["a"], 1)
        self.client.command("calculator", "c", "Add", {"value": 1})
        let_the_clock_move()
        second = self.call("send", "account/a", "Deposit", '{"amount": 2}', "--metadata", "user=ann").answer
        adding = [("old", old, "--type", "account", "--event", "AccountOpened"), ("new", new, "--start", "now"),
                  ("cloud", cloud, "--type", "account", "--cloudevents")]
        for name, hook, *options in adding:
            self.client.command(TYPE, name, "Add", {"outlet": {"url": "http://nowhere.test/"}})
            self.outlet("remove", name)
            self.outlet("add", name, "--to", hook.url(), *options)
        time = until(self, lambda: len(cloud.accepted) == 3 and cloud.accepted)[2].pop("time")
        self.outlet("add", "since", "--to", since.url(), "--start", time)
        self.call("delete", "account/a", "--why", "test")
        for hook, expected in ((old, ["a/1", "a/4"]), (new, ["a/4"]), (since, ["a/3", "a/4"])):
            until(self, lambda: any(event["event"] == "$Deleted" for event in hook.accepted))
            self.assertEqual(names(hook.accepted), expected)
        deposited, deleted = until(self, lambda: len(cloud.accepted) == 4 and cloud.accepted)[2:]
        self.assertEqual(deposited, {
            "specversion": "1.0", "id": f"{second['shard']}:{second['offset']}:0", "type": "account.MoneyDeposited",
            "source": "/troupe/" + self.client.status()["cluster"], "subject": "account/a", "seq": "3", "version": "1",
            "metadata": '{"user":"ann"}', "datacontenttype": "application/json",
            "data": {"amount": 2, "balance": 3, "ref": ""}})
        self.assertEqual((deleted["type"], "data" in deleted), ("account.$Deleted", False))
        self.assertRegex(cloud.requests[0].headers["Content-Type"], r"^application/cloudevents-batch\+json")

    def test_a_start_time_counts_imported_events_from_their_import(self):
        hook = self.enterContext(Hook())
        self.start(*LOOPBACK, "--shards", "1")

        def import_old(prefix, count):
            lines = "".join(json.dumps({"type": "account", "id": f"{prefix}{i}", "seq": 1, "event": "AccountOpened",
                                        "data": {}, "timeMs": 10**12 + i}) + "\n" for i in range(count))
            self.assertEqual(run_troupe("import", "-", stdin=lines, url=self.node.url).code, DONE)

        import_old("before", 5)
        let_the_clock_move()
        self.client.command("account", "live", "Open", {})
        let_the_clock_move()
        import_old("after", 20)
        time_ms = self.call("events", "account/live").answer["timeMs"]
        time = datetime.datetime.fromtimestamp(time_ms // 1000, datetime.UTC).strftime("%FT%T")
        self.outlet("add", "hook", "--to", hook.url(), "--start", f"{time}.{time_ms % 1000:03}Z")
        self.client.command("account", "last", "Open", {})
        until(self, lambda: "last" in hook.first_times())
        self.assertEqual(sorted(hook.first_times()), sorted(["live", "last", *(f"after{i}" for i in range(20))]))

    def test_an_outage_skips_nothing_and_holds_back_the_sweep(self):
        hook = self.enterContext(Hook(lambda _: (503, b"down for lunch")))
        self.start(*LOOPBACK)
        self.deposit(self.client, ["a"], 2)
        self.outlet("add", "hook", "--to", hook.url())
        self.assertRegex(self.wait_state("hook", "stalled")["error"], "503: down for lunch")
        self.assertRegex(until(self, self.alerts)[0], "^The outlet hook cannot publish .*503")
        self.assertEqual(scrape(self.node).one("troupe_outlet_running", outlet="hook"), 0)
        self.assertIn("outlet hook has not handled",
                      self.call("delete", "account/a", "--why", "test", "--now", code=REFUSED).err)
        self.assertEqual(len({request.key for request in hook.requests[:2]}), 1)
        hook.judge = lambda _: 200
        until(self, lambda: len(hook.accepted) == 4)
        self.assertEqual([event["event"] for event in hook.accepted],
                         ["AccountOpened", "MoneyDeposited", "MoneyDeposited", "$Deleted"])
        until(self, lambda: run_troupe("sweep", "--now", url=self.node.url).code == DONE and not self.alerts())

    def test_a_rejected_event_stops_only_its_shard_until_it_is_skipped(self):
        hook = self.enterContext(Hook(lambda request: 413 if len(json.loads(request.body)) > 3
                                      else 422 if b"poison" in request.body else 200))
        self.start(*LOOPBACK)
        ids = list({self.client.command("account", f"a{i}", "Open", {}).shard: f"a{i}" for i in range(9)}.values())
        self.client.command("account", ids[0], "Deposit", {"amount": 1, "ref": "poison"})
        self.deposit(self.client, ids, 1)
        self.outlet("add", "hook", "--to", hook.url())
        stopped = self.wait_state("hook", "stopped")
        self.assertEqual(stopped["stoppedEvent"], f"account/{ids[0]} event 2 (MoneyDeposited)")
        until(self, lambda: all(hook.first_times().get(id) == [1, 2] for id in ids[1:]))
        self.assertRegex(until(self, self.alerts)[0], "422.*: troupe outlet skip hook$")
        self.assertEqual(hook.first_times()[ids[0]], [1])
        self.outlet("skip", "hook")
        until(self, lambda: hook.first_times()[ids[0]] == [1, 3])
        self.assertIn("outlet hook skips", self.node.log())

    def test_the_position_and_a_pause_outlast_the_node_and_move_to_a_changed_outlet(self):
        hook = self.enterContext(Hook())
        self.start(*LOOPBACK)
        self.outlet("add", "hook", "--to", hook.url("/old"))
        for count in (1, 2):  # The second position is not due to be saved when the node stops.
            self.client.command("account", f"a{count}", "Open", {})
            until(self, lambda: len(hook.accepted) == count)
        self.assertEqual(self.node.terminate(), 0)
        self.node.start()
        self.client.command("account", "a3", "Open", {})
        until(self, lambda: self.state_of("hook")["done"] > 0)
        self.outlet("pause", "hook")
        self.node.kill9()
        self.node.start()
        self.client.command("account", "a4", "Open", {})
        paused = until(self, lambda: (seen := self.state_of("hook"))["lagEvents"] == 1 and seen["owners"] and seen)
        self.assertEqual((paused["state"], names(hook.accepted)), ("paused", ["a1/1", "a2/1", "a3/1"]))
        self.outlet("add", "hook", "--to", hook.url("/old"))
        self.assertIn("other settings", self.outlet("add", "hook", "--to", hook.url("/new"), code=REFUSED).err)
        self.outlet("remove", "hook")
        self.outlet("add", "hook", "--to", hook.url("/new"), "--start", paused["position"])
        until(self, lambda: hook.requests[-1].path == "/new")
        self.assertEqual(names(hook.accepted), ["a1/1", "a2/1", "a3/1", "a4/1"])

    def test_a_restored_cluster_publishes_nothing_until_it_takes_over(self):
        hook = self.enterContext(Hook())
        self.start(*LOOPBACK)
        self.client.command("account", "a", "Open", {})
        self.outlet("add", "hook", "--to", hook.url())
        until(self, lambda: self.state_of("hook")["done"] == 1)
        self.node.terminate()
        self.node.start()
        self.call("backup", self.directory + "/backup", "--no-throttle")
        self.node.terminate()
        self.call("restore", self.directory + "/backup", "--data", self.directory + "/restored")
        self.start(*LOOPBACK, data=self.directory + "/restored")
        self.client.command("account", "b", "Open", {})
        until(self, lambda: self.wait_state("hook", "another history")["owners"])
        self.assertRegex(until(self, self.alerts)[0], "troupe outlet take-over hook$")
        self.assertEqual(names(hook.accepted), ["a/1"])
        self.outlet("take-over", "hook")
        until(self, lambda: len(hook.accepted) > 1)
        self.assertEqual(names(hook.accepted), ["a/1", "b/1"])

    def test_slips_are_named(self):
        self.start("--effects-allow", "localhost")
        hook = ["--to", "http://localhost/"]
        for words, error in [
                (["x"], "needs --to"), (["X y", *hook], "id"), (["all", *hook], "name of an outlet"),
                (["x", "--to", "localhost:9092/t"], "expected kafka://"), (["x", "--to", "kafka://b:9092"], "TOPIC"),
                (["x", "--to", "kafka://b/a b"], "TOPIC"), (["x", "--to", "kafka:///t"], "expected a host"),
                (["x", "--to", "kafka://b:99999/t"], "port"), (["x", "--to", "kafka://b/t?acks=1"], "query"),
                (["x", "--to", f"kafka://me:{TOKEN}@b/t"], "user or password"),
                (["x", "--to", "kafka://b/t", "--batch", "5"], "only a webhook"),
                (["x", *hook, "--batch", "2001"], "at most 2000"),
                (["x", *hook, "--type", "acount"], 'no type "acount"'),
                (["x", *hook, "--type", "calculator", "--event", "AccountOpened"], 'event "AccountOpened"'),
                (["x", *hook, "--start", "yesterday"], "cannot start at"),
                (["x", *hook, "--start", "2999-01-01T00:00:00Z"], "future")]:
            with self.subTest(words):
                said = self.outlet("add", *words, code=USAGE).err
                self.assertIn(error, said)
                self.assertNotIn(TOKEN, said)
        self.assertEqual(self.outlet("list", "--json").out, "")
        for verb in ("status", "pause", "remove"):
            self.assertIn('no outlet "x"', self.outlet(verb, "x", code=USAGE).err)
        self.assertIn("127.0.0.1:9 is not in --effects-allow",
                      self.outlet("add", "x", "--to", "http://127.0.0.1:9/", "--type", "later", "--force").err)

    def test_a_kafka_outlet_without_a_broker_says_why_and_lets_the_node_stop(self):
        closed = self.enterContext(socket.socket())
        closed.bind(("127.0.0.1", 0))
        broker = "127.0.0.1:%d" % closed.getsockname()[1]
        secrets = save(self.directory + "/secrets", f"to = {broker}\nkafka = compression.type={TOKEN}\n")
        self.start("--effects-allow", broker, "--effects-secrets", secrets)
        self.assertIn("the broker localhost:9092 is not in --effects-allow",
                      self.outlet("add", "barred", "--to", f"KAFKA://{broker}, localhost/t").err)
        self.assertIn("line 2: librdkafka", self.outlet("add", "down", "--to", f"kafka://{broker}/t").err)
        save(secrets, f"to = {broker}\nkafka = security.protocol=ssl\n")
        until(self, lambda: "begin the outlet's URL with kafka+ssl://" in self.node.log())
        save(secrets, f"to = {broker}\nkafka = compression.type = lz4\n")
        until(self, lambda: "Connection refused" in self.state_of("down")["error"])
        self.assertEqual(self.node.terminate(), 0)
        self.assertNotIn(TOKEN, self.node.log())


class Protocol(unittest.TestCase):
    """The consumer service, with sessions that the test drives call by call."""

    def setUp(self):
        self.node = self.enterContext(Node(args=SMALL))
        self.client = self.enterContext(wire.RetryingClient(self.node.url))

    def take(self, worker, **result):
        """Returns the next delivery, after it has reported the result."""
        delivery, = worker.take()
        worker.report(delivery, **result)
        return delivery

    def events(self, worker, count):
        found = []
        while len(found) < count:
            found += [f"{event.id}/{event.seq}" for event in self.take(worker)["events"]]
        return found

    def test_what_an_outlet_has_not_committed_is_delivered_again(self):
        self.client.send_batch([wire.command("account", "a", "Open", {})] +
                               [wire.command("account", "a", "Deposit", {"amount": 1}) for _ in range(3)])
        self.client.command(TYPE, "out", "Add", {"outlet": {"url": "http://nowhere.test/", "batch": 1}})
        first, second = (Worker(self.client, "out", kind="KIND_OUTLET") for _ in range(2))
        self.assertEqual(self.events(first, 1), ["a/1"])
        self.assertEqual(second.poll(wait_ms=1)["deliveries"], [])
        self.assertTrue(self.take(first, provisional=True)["more"])
        self.take(first, status="FAILED", error="the commit has failed")
        self.assertEqual(self.events(second, 1), ["a/2"])
        self.take(second, provisional=True)
        second.report(leave=True)
        self.assertEqual(self.events(first, 1), ["a/3"])

    def test_a_pause_lets_an_outlet_commit_its_transaction(self):
        self.client.send_batch([wire.command("account", f"a{i}", "Open", {}) for i in range(5)])
        self.client.command(TYPE, "out", "Add", {"outlet": {"url": "http://nowhere.test/", "batch": 1}})
        worker = Worker(self.client, "out", kind="KIND_OUTLET")
        self.events(worker, 1)
        delivery, = worker.take()
        self.client.command(TYPE, "out", "Pause", {})
        worker.report(delivery, provisional=True)
        self.assertFalse(self.take(worker)["more"])
        self.assertEqual(worker.poll(wait_ms=1)["deliveries"], [])

    def test_each_version_of_a_subscription_has_a_position_and_a_rebuild_returns_to_the_start(self):
        def join(version):
            return Worker(self.client, "cache", kind="KIND_PROJECTION", subscription=True, start_now=True,
                          version=version)

        self.client.command("account", "before", "Open", {})
        first = join(1)
        self.client.command("account", "a", "Open", {})
        self.assertEqual(self.events(first, 1), ["a/1"])
        second = join(2)
        self.assertEqual(self.events(second, 1), ["a/1"])
        second.report(leave=True)
        self.node.kill9()
        self.node.start()
        self.client.command("account", "a", "Deposit", {"amount": 1})
        second = join(2)
        self.assertEqual(self.events(second, 1), ["a/2"])
        self.assertEqual(run_troupe("projection", "rebuild", "cache", url=self.node.url).code, DONE)
        self.assertEqual(self.events(second, 2), ["a/1", "a/2"])


class Tokens(Calls, unittest.TestCase):
    def test_an_admin_adds_an_outlet_and_a_node_with_the_effects_role_runs_it(self):
        hook = self.enterContext(Hook())
        node = self.enterContext(SafeNode(args=SMALL))
        tokens = {name: node.token(name, *rights) for name, rights in {
            "admin": ["admin"], "operator": ["projection hook", "read"], "watcher": ["status"],
            "sender": ["effects", "feed calculator"]}.items()}

        def run(name, *words):
            return subprocess.run([troupe(), "outlet", *words], env=node.environment(tokens[name]), timeout=60,
                                  capture_output=True, text=True)

        self.assertEqual(run("operator", "add", "hook", "--to", hook.url()).returncode, 4)
        self.enterContext(Sender(args=["--feed", node.url], env=node.environment(tokens["sender"])))
        self.assertEqual(run("admin", "add", "hook", "--to", hook.url("/" + TOKEN)).returncode, DONE)
        with node.client(tokens["admin"]) as client:
            client.command("account", "a", "Open", {})
        until(self, lambda: names(hook.accepted) == ["a/1"])
        with node.client(tokens["operator"]) as client:
            self.assertEqual(client.query(TYPE, "hook", "Join", {"kind": "KIND_OUTLET"}).code, wire.FORBIDDEN)
        with node.client(node.token("only", "effects")) as client:
            self.assertEqual(client.query(TYPE, "own", "Join", {"kind": "KIND_PROJECTION"}).code, wire.FORBIDDEN)
        self.assertEqual([TOKEN in run(name, "list").stdout for name in ("operator", "watcher")], [True, False])
        self.assertEqual([run(name, "pause", "hook").returncode for name in ("watcher", "operator")], [4, DONE])


class InACluster(Calls, ClusterTest):
    def test_another_node_takes_over_and_every_entity_stays_in_order(self):
        hangs = threading.Event()
        hook = self.enterContext(Hook(lambda _: HANG if hangs.is_set() else 200))
        self.start(3, *LOOPBACK)
        client = self.enterContext(wire.RetryingClient(self.url))
        ids = [f"a{i}" for i in range(20)]
        self.outlet("add", "hook", "--to", hook.url(), "--batch", "7")
        until(self, lambda: len(self.state_of("hook")["owners"]) == 3)
        self.deposit(client, ids, 5)
        until(self, lambda: len(hook.accepted) >= 120)
        hangs.set()
        count = len(hook.requests)
        self.deposit(client, ids, 5)
        hook.wait(count + 1)
        owner, = [one["worker"] for one in self.state_of("hook")["owners"] if one["shards"] > 0]
        victim, = [node for node in self.nodes if f"-{node.pid}-" in owner]
        victim.kill9()
        hangs.clear()
        self.deposit(client, ids, 5)
        until(self, lambda: all(seqs[-1] == 16 for seqs in hook.first_times().values()))
        self.assertEqual(hook.first_times(), {id: list(range(1, 17)) for id in ids})


if __name__ == "__main__":
    unittest.main()
