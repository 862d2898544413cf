#!/usr/bin/env python3
"""Each message takes effect once and in order, while three real brokers and three nodes are killed in turn.

KAFKA_EVENTS=100000 is the number of messages.
"""
import collections
import os
import sys
import unittest
from pathlib import Path

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

sys.path.insert(1, str(Path(__file__).resolve().parents[1] / "integration"))
import cluster  # noqa: E402
from cli import run_troupe  # noqa: E402
from kafka_broker import Broker  # noqa: E402
from kafka_compare import feed  # noqa: E402
from node import troupe, until  # noqa: E402

KEYS = 1000
EACH = int(os.environ.get("KAFKA_EVENTS", 100_000)) // KEYS
RULES = """[{"when": {"value": 1}, "entity": "account/{key}", "command": "Open"},
            {"entity": "account/{key}", "command": "Deposit", "data": {"amount": "{value}"}}]"""


class Faults(cluster.ClusterTest):
    def inlet(self):
        found = run_troupe("inlet", "status", "in", "--timeout", "3", url=self.url)
        return found.answer if found.code == 0 else {}

    def saved(self):
        return sum(one["next"] for one in (self.inlet().get("position") or {}).get("partitions", []))

    def has_reached(self, seq):
        found = run_troupe("query", "account/k0", "Balance", "--timeout", "3", url=self.url)
        return found.code == 0 and found.answer["seq"] >= seq

    def test_brokers_and_nodes_are_killed_in_turn(self):
        brokers = [self.enterContext(Broker())]
        brokers += [self.enterContext(Broker({"node.id": id}, controller=brokers[0])) for id in (2, 3)]
        addresses = ",".join(broker.address() for broker in brokers)
        settings = {"bootstrap.servers": addresses, "log_level": 0}
        admin = AdminClient(settings)
        admin.create_topics([NewTopic("in", 6, 3, config={"min.insync.replicas": "2"})])["in"].result()
        producer = Producer({**settings, "enable.idempotence": True, "queue.buffering.max.messages": 0})
        self.start(3, "--effects-allow", addresses)
        self.call("inlet", "add", "in", "--from", f"kafka://{addresses}/in", "--map", RULES)
        victims = [one for pair in zip(self.nodes, brokers) for one in pair]
        for turn, victim in enumerate(victims):
            first, last = EACH * turn // len(victims) + 1, EACH * (turn + 1) // len(victims)
            for seq in range(first, last + 1):
                if seq == (first + 3 * last) // 4:
                    until(self, lambda: self.has_reached(first), 120)
                    victim.kill9()
                for key in range(KEYS):
                    producer.produce("in", str(seq), f"k{key}")
            if victim is not brokers[0]:  # Without the controller, Kafka elects no leaders.
                until(self, lambda: self.saved() == last * KEYS, 300)
            victim.start()
            self.assertEqual(producer.flush(120), 0)
            until(self, lambda: self.saved() == last * KEYS, 300)
            until(self, lambda: all(len(one.isrs) == 3
                                    for one in admin.list_topics("in").topics["in"].partitions.values()), 120)
            print(f"{type(victim).__name__} killed: {last * KEYS} handled, on {self.inlet().get('node')}", flush=True)
        got = collections.defaultdict(list)
        for event in feed(troupe(), self.url):
            got[event["id"]].append(event["data"].get("amount", 1))
        self.assertEqual([key for key in range(KEYS) if got[f"k{key}"] != list(range(1, EACH + 1))], [])
        print(f"{sum(map(len, got.values()))} events: none lost, doubled or out of order")


if __name__ == "__main__":
    unittest.main()
