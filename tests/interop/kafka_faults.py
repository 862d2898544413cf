#!/usr/bin/env python3
"""An outlet publishes each event exactly once while nodes and a real Kafka broker fail.

KAFKA_EVENTS=100000 is the least number of events that the cluster stores during the faults.
KAFKA_DOWN_SECONDS=20 is the length of the broker's outage, and KAFKA_DOWN_RATE=2000 the commands per second meanwhile.
"""
import itertools
import json
import math
import os
import signal
import subprocess
import sys
import time
import unittest
from pathlib import Path

sys.path.insert(1, str(Path(__file__).resolve().parents[1] / "integration"))
import cluster  # noqa: E402
from cli import run_troupe  # noqa: E402
from kafka_broker import Broker  # noqa: E402
from kafka_compare import defects, digests, feed  # noqa: E402
from node import Node, troupe, until  # noqa: E402

EVENTS = int(os.environ.get("KAFKA_EVENTS", 100_000))
DOWN_SECONDS = float(os.environ.get("KAFKA_DOWN_SECONDS", 20))
DOWN_RATE = int(os.environ.get("KAFKA_DOWN_RATE", 2000))
MAX_RATE = 8000  # commands per second that three nodes and a broker bear on two cores
ROUND_SECONDS = 10
TOPIC = "events"


def load(test, url, rate, seconds):
    process = subprocess.Popen(
        [troupe(), "bench", "--url", url, "--rate", str(rate), "--seconds", str(seconds), "--entities", "1000",
         "--keep-going", "--timeout", "120"], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    test.enterContext(process)
    test.addCleanup(process.kill)
    return process


def result(process):
    out, err = process.communicate(timeout=600)
    assert out, err
    return json.loads(out)


def outlet_status(url):
    """Returns the outlet's status, or an empty one while no node can tell."""
    found = run_troupe("outlet", "status", "out", "--json", "--timeout", "3", url=url)
    return json.loads(found.out) if found.code == 0 else {}


def wait_for_all(test, broker, url):
    """Waits until the topic has as many events as the feed. Returns the digests of the feed and the defects."""
    def caught_up():
        status = outlet_status(url)
        return status.get("state") == "running" and not status.get("lagEvents") and not status.get("inFlight")

    expected = digests(feed(troupe(), url))
    deadline = time.monotonic() + 120
    while True:
        until(test, caught_up, 300)
        found = defects(expected, broker.read(TOPIC))
        if "lost" not in found or time.monotonic() > deadline:
            return expected, found


def freeze_in_transaction(node, broker):
    """Stops the node, and lets it go on unless its open transaction has records in the topic."""
    node.signal(signal.SIGSTOP)
    if broker.ask("open_records", topic=TOPIC) and "ONGOING" in broker.ask("transactions").values():
        return True
    node.signal(signal.SIGCONT)
    return False


class Faults(cluster.ClusterTest):
    def setUp(self):
        super().setUp()
        self.broker = self.enterContext(Broker())
        self.broker.create(TOPIC, 6)
        self.frozen = None

    @property
    def url(self):
        return ",".join(node.url for node in self.nodes if node.port and node is not self.frozen)

    def owner(self):
        """Waits until a node runs the outlet, and returns that node."""
        def find():
            status = outlet_status(self.url)
            names = [owner["worker"] for owner in status.get("owners", []) if owner.get("shards")]
            return status.get("state") == "running" and next(
                (node for node in self.nodes if node.running() and node is not self.frozen and
                 any(f"-{node.pid}-" in name for name in names)), None)
        return until(self, find, 120)

    def meta_leader(self):
        status = self.wait_status(lambda status: status["groups"][-1]["leader"], "the meta group had a leader")
        return next(n for n in self.nodes if self.member(status, n)["node"] == status["groups"][-1]["leader"])

    def wait_for_progress(self):
        """Waits until a transaction has been committed, for which it stores one event of its own."""
        before = self.broker.ask("offset", id=self.group, topic=TOPIC)
        self.call("send", "account/probe", "Deposit", '{"amount": 1}')
        try:
            until(self, lambda: self.broker.ask("offset", id=self.group, topic=TOPIC) != before, 120)
        except AssertionError:
            self.fail(f"nothing is committed: {outlet_status(self.url)}\n{self.logs()}")

    def freeze_owner(self):
        owner = self.owner()

        def attempt():
            if self.load.poll() is not None:  # On a slow machine, the load may end before a freeze succeeds.
                owner.signal(signal.SIGSTOP)
                return True
            return freeze_in_transaction(owner, self.broker)
        until(self, attempt, 120)
        return owner

    # ---- the faults

    def kill_owner(self):
        owner = self.freeze_owner()
        owner.kill9()
        self.wait_for_progress()
        owner.start()

    def kill_broker(self):
        self.broker.kill9()
        self.broker.start()

    def freeze_and_thaw_owner(self):
        self.frozen = self.freeze_owner()
        try:
            self.owner()
            self.wait_for_progress()
        finally:
            self.frozen.signal(signal.SIGCONT)
            self.frozen = None

    def kill_meta_leader(self):
        leader = self.meta_leader()
        leader.kill9()
        self.wait_for_progress()
        leader.start()

    def kill_owner_and_broker(self):
        owner = self.freeze_owner()
        self.broker.kill9()
        owner.kill9()
        self.broker.start()
        owner.start()

    def stop_owner_gracefully(self):
        owner = self.owner()
        self.assertEqual(owner.terminate(), 0)
        owner.start()

    def kill_all_nodes(self):
        for node in self.nodes:
            node.kill9()
        for node in self.nodes:
            node.start(wait=False)
        for node in self.nodes:
            node.wait_ready()

    def test_no_event_is_lost_doubled_or_out_of_order(self):
        self.start(3, "--effects-allow", self.broker.address())
        self.call("outlet", "add", "out", "--to", f"kafka://{self.broker.address()}/{TOPIC}")
        self.send("account/probe", "Open")
        until(self, lambda: list(self.broker.read(TOPIC)), 120)
        self.group, = self.broker.ask("transactions")
        faults = [self.kill_owner, self.kill_broker, self.freeze_and_thaw_owner, self.kill_meta_leader,
                  self.kill_owner_and_broker, self.stop_owner_gracefully, self.kill_all_nodes]
        rate = min(MAX_RATE, math.ceil(EVENTS / len(faults) / ROUND_SECONDS))
        stored = 0
        for number, fault in enumerate(itertools.cycle(faults)):
            if stored >= EVENTS and number >= len(faults):
                break
            self.load = load(self, self.url, rate, ROUND_SECONDS)
            for _ in range(3):
                self.wait_for_progress()
            began = time.monotonic()
            fault()
            self.wait_for_progress()
            took = time.monotonic() - began
            stored += result(self.load)["commands"]
            print(f"{fault.__name__:24} over after {took:4.1f} s; {stored:9,} commands so far", flush=True)
            self.wait_even(3)

        expected, found = wait_for_all(self, self.broker, self.url)
        print(f"{len(expected):,} events, {number} faults; defects for a reader of committed records: {found or 0}")
        self.assertEqual(found, {}, self.logs())
        self.assertGreaterEqual(len(expected), EVENTS)
        found = defects(expected, self.broker.read(TOPIC, committed=False))
        print(f"defects for a reader of uncommitted records: {found}")
        self.assertIn("doubled", found, "no fault has aborted a transaction")


class Outage(unittest.TestCase):
    def test_commands_go_on_while_the_broker_is_down_and_all_events_arrive_afterwards(self):
        """A second node without an outlet gets the same load at the same time, for comparison."""
        broker = self.enterContext(Broker())
        broker.create(TOPIC, 6)
        nodes = [self.enterContext(Node(args=["--effects-allow", broker.address()])) for _ in range(2)]
        url = nodes[0].url
        added = run_troupe("outlet", "add", "out", "--to", f"kafka://{broker.address()}/{TOPIC}", url=url)
        self.assertEqual(added.code, 0, added.err)

        def measure(label, seconds, meanwhile=lambda: None):
            loads = [load(self, node.url, DOWN_RATE, seconds) for node in nodes]
            meanwhile()
            line = f"{label:>12}"
            for node, figures in zip(nodes, [result(process) for process in loads]):
                self.assertEqual((figures["failed"], figures["dropped"]), (0, 0))
                resident = int(Path(f"/proc/{node.pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")
                line += f" | {figures['p50Us']:8.0f} {figures['p99Us']:8.0f} {resident / 2**20:6.1f}"
            print(line, "|", outlet_status(url).get("state"), flush=True)

        def kill_broker():
            until(self, lambda: broker.ask("open_records", topic=TOPIC))
            broker.kill9()

        print(f"\n{DOWN_RATE} commands/s for each node\n{'':12} | {'with the outlet':^24} | {'without':^24} |")
        print(f"{'broker':>12}" + f" | {'p50 us':>8} {'p99 us':>8} {'MiB':>6}" * 2 + " | outlet")
        measure("up", 5)
        measure("killed", 5, kill_broker)
        slices = 10
        for number in range(1, slices + 1):
            measure(f"down {number * DOWN_SECONDS / slices:.0f} s", DOWN_SECONDS / slices)
        status = until(self, lambda: (status := outlet_status(url)).get("state") == "stalled" and status)
        print("error:", status["error"])
        broker.start()
        began = time.monotonic()
        until(self, lambda: (status := outlet_status(url)).get("state") == "running" and not status.get("lagEvents"),
              300)
        print(f"caught up {time.monotonic() - began:.1f} s after the broker's return")
        expected, found = wait_for_all(self, broker, url)
        print(f"{len(expected):,} events; defects: {found or 0}")
        self.assertEqual(found, {})


class ManyOutlets(unittest.TestCase):
    """With 32 outlets, a broker's crash nearly always interrupts a commit."""

    def check(self, brokers, victims, with_node):
        """Crashes each victim under load. Returns what `outlet add` and `outlet status` say of one outlet."""
        addresses = ",".join(broker.address() for broker in brokers)
        node = self.enterContext(Node(args=["--effects-allow", addresses, "--shards", "4"]))
        names = [f"out{number}" for number in range(32)]
        ids = list(range(1, len(brokers) + 1))
        adding = []
        for number, name in enumerate(names):
            brokers[0].create(name, 1, brokers=ids[number % len(ids):] + ids[:number % len(ids)])
            adding.append(subprocess.Popen(
                [troupe(), "outlet", "add", name, "--url", node.url, "--timeout", "120", "--to",
                 f"kafka://{addresses}/{name}"], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True))
        said = [process.communicate()[1] for process in adding]

        def done():
            return [json.loads(run_troupe("outlet", "status", name, "--json", url=node.url).out).get("done", 0)
                    for name in names]

        for victim in victims:
            running = load(self, node.url, 50, 3600)
            before = max(done())
            until(self, lambda: min(done()) > before + 50, 120)
            victim.kill9()
            if with_node:
                node.kill9()
                node.start()
            victim.start()
            running.kill()
        result(load(self, node.url, 50, 0.1))
        for name in names:
            def defects_once_complete():
                found = defects(digests(feed(troupe(), node.url)), brokers[0].read(name))
                return "lost" not in found and [found]
            self.assertEqual(until(self, defects_once_complete, 120), [{}], name)
        return said[-1], run_troupe("outlet", "status", names[-1], url=node.url).out

    def test_the_only_broker_crashes(self):
        """That leaves about one outlet in thirty with a group whose offset cannot be read."""
        broker = self.enterContext(Broker())
        for text in self.check([broker], [broker] * 2, with_node=False):
            self.assertIn("its topic has one replica", text)

    def test_the_node_crashes_with_the_only_broker(self):
        """This would fail with Kafka 4.3 or 4.4, which write no markers to a partition without a leader."""
        broker = self.enterContext(Broker(version="4.2.2"))
        self.check([broker], [broker] * 3, with_node=True)

    def test_the_node_crashes_with_one_of_three_brokers(self):
        settings = {"min.insync.replicas": 2, "transaction.state.log.min.isr": 2}
        for topic in "offsets.topic", "transaction.state.log":
            settings |= {f"{topic}.replication.factor": 3, f"{topic}.num.partitions": 3}
        brokers = [self.enterContext(Broker(settings))]
        brokers += [self.enterContext(Broker({**settings, "node.id": id}, controller=brokers[0])) for id in (2, 3)]
        for text in self.check(brokers, brokers[1:], with_node=True):
            self.assertNotIn("warning", text)


class Markers(unittest.TestCase):
    """Shows the fault of Kafka that the manual names, with Apache's own producer."""

    def read_after_an_abort_without_a_leader(self, version, state):
        with Broker(version=version) as first:
            first.ask("fence", id="java")  # This puts the log of transactions on the first broker.
            with Broker({"node.id": 2}, controller=first, version=version) as second:
                first.create(TOPIC, 1, brokers=[2])
                first.ask("begin", topic=TOPIC, id="aborted")
                second.kill9()
                until(self, lambda: not first.ask("leaders", topic=TOPIC))
                first.ask("abort")
                until(self, lambda: first.ask("transactions") == {"java": state})
                second.start()
                first.ask("begin", topic=TOPIC, id="committed")
                first.ask("commit")
                return until(self, lambda: [record["key"] for record in first.read(TOPIC)])

    def test_kafka_4_2_waits_for_the_leader(self):
        self.assertEqual(self.read_after_an_abort_without_a_leader("4.2.2", "PREPARE_ABORT"), ["committed"])

    def test_kafka_4_4_commits_an_aborted_record(self):
        self.assertEqual(self.read_after_an_abort_without_a_leader("", "COMPLETE_ABORT"), ["aborted", "committed"])


class Timeouts(unittest.TestCase):
    """The broker's own timers, which are a week by default, are set to their shortest here."""

    def test_the_outlet_survives_each_timeout_of_the_broker(self):
        broker = self.enterContext(Broker({
            "offsets.retention.minutes": 1, "offsets.retention.check.interval.ms": 500,
            "transactional.id.expiration.ms": 20000, "transaction.remove.expired.transaction.cleanup.interval.ms": 500,
            "producer.id.expiration.ms": 20000, "producer.id.expiration.check.interval.ms": 500,
            "transaction.abort.timed.out.transaction.cleanup.interval.ms": 500}))
        broker.create(TOPIC)
        node = self.enterContext(Node(args=["--effects-allow", broker.address()]))
        added = run_troupe("outlet", "add", "out", "--to", f"kafka://{broker.address()}/{TOPIC}", url=node.url)
        self.assertEqual(added.code, 0, added.err)

        def check():
            result(load(self, node.url, 1000, 0.1))
            self.assertEqual(wait_for_all(self, broker, node.url)[1], {})

        # The broker aborts the transaction of a frozen node that no other node replaces.
        running = load(self, node.url, 1000, 600)
        until(self, lambda: freeze_in_transaction(node, broker))
        running.kill()
        try:
            until(self, lambda: "COMPLETE_ABORT" in broker.ask("transactions").values(), 120)
        finally:
            node.signal(signal.SIGCONT)
        until(self, lambda: outlet_status(node.url))
        check()

        # The broker forgets the producer and the position of an idle outlet.
        group, = broker.ask("transactions")
        until(self, lambda: not broker.ask("transactions") and not broker.ask("offset", id=group, topic=TOPIC), 300)
        check()


class Checker(unittest.TestCase):
    def test_it_finds_each_planted_fault(self):
        expected = digests({"type": "account", "id": "a", "seq": seq, "event": "E", "version": 1, "timeMs": 5,
                            "data": {"n": seq}} for seq in (1, 2, 3))
        a, b, c, d = ({"key": "account/a", "value": '{"n":%d}' % seq, "partition": 0, "javaPartition": 0,
                       "headers": {"seq": str(seq), "event": "E", "version": "1", "time": "5"}} for seq in (1, 2, 3, 4))
        self.assertEqual(defects(expected, [a, b, c]), {})
        for defect, records in {"lost": [a, c], "doubled": [a, b, b, c], "out of order": [a, c, b],
                                "unknown": [a, b, c, d], "altered": [a, b, {**c, "value": "{}"}],
                                "in the wrong partition": [a, b, {**c, "partition": 1}]}.items():
            self.assertEqual(defects(expected, records), {defect: 1})


if __name__ == "__main__":
    unittest.main()
