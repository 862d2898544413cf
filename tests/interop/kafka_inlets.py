#!/usr/bin/env python3
"""Inlets and public events against a real Kafka broker, and what an inlet assumes of librdkafka's consumer.

The messages come from confluent-kafka, which `make interop-kafka` puts into PYTHONPATH.
"""
import json
import os
import signal
import unittest

import kafka_outlets as base
from cli import run_troupe
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions
from issuer import Issuer
from kafka_outlets import login, setUpModule  # noqa: F401
from node import Node, let_the_clock_move
from programs import start_worker

RULE = '{"entity": "account/{key}", "command": "Deposit", "data": {"amount": "{value}"}}'


def client(kind, **settings):
    return kind({"bootstrap.servers": base.broker.address(), "log_level": 0,
                 **{name.replace("_", "."): value for name, value in settings.items()}})


class Inlets(base.OutletTest):
    def begin(self, *args, **more):
        self.start(*args, **more)
        self.open("a")
        self.admin = client(AdminClient)

    def add(self, *options, rule=RULE):
        return run_troupe("inlet", "add", self.topic, "--from", f"kafka://{self.address}/{self.topic}", "--map", rule,
                          *options, url=self.node.url)

    def inlet(self, verb, *options):
        return self.call("inlet", verb, self.topic, *options)

    def status(self):
        return self.inlet("status", "--json").answer

    def produce(self, *values, producer=None, partition=0, key="a", **more):
        producer = client(Producer, enable_idempotence=True) if producer is None else producer
        for value in values:
            producer.produce(self.topic, json.dumps(value), key, partition=partition, **more)
        self.assertEqual(producer.flush(30), 0)

    def expect(self, *amounts):
        events = self.wait(lambda: len(found := self.call("events", "account/a").lines) > len(amounts) and found)
        self.assertEqual(tuple(event["data"]["amount"] for event in events[1:]), amounts)

    def wait_saved(self, offset):
        self.wait(lambda: self.status()["position"]["partitions"][0]["next"] == offset)

    def test_only_committed_records_count(self):
        self.begin()
        producer = client(Producer, transactional_id=self.topic)
        producer.init_transactions()
        producer.begin_transaction()
        self.produce(1, producer=producer)
        producer.abort_transaction()
        producer.begin_transaction()
        self.produce(2, producer=producer)
        self.produce(3)
        self.add()
        self.produce(4, partition=1)
        self.expect(4)
        self.assertEqual(self.status()["state"], "running")
        producer.commit_transaction()
        self.expect(4, 2, 3)
        self.wait_saved(5)
        self.wait(lambda: self.status()["lagEvents"] == 0)

    def test_a_group_of_the_same_name_takes_no_partitions_away(self):
        self.begin()
        self.add()
        other = client(Consumer, group_id="troupe.inlet." + self.topic, auto_offset_reset="earliest")
        other.subscribe([self.topic])
        self.produce(1)
        self.wait(lambda: other.poll(1) is not None)
        self.assertEqual(len(other.assignment()), 3)
        self.expect(1)
        self.node.kill9()
        self.produce(2)
        self.assertEqual(other.poll(30).value(), b"2")
        other.close()
        self.node.start()
        self.expect(1, 2)

    def test_new_partitions_are_read_from_their_beginning(self):
        self.begin()
        self.produce(1)
        let_the_clock_move()
        self.add("--start", "now")
        self.admin.create_partitions([NewPartitions(self.topic, 5)])[self.topic].result()
        self.wait(lambda: len(self.admin.list_topics(self.topic).topics[self.topic].partitions) == 5)
        self.produce(2, partition=4)
        self.expect(2)

    def test_now_is_when_the_inlet_was_added(self):
        self.begin("SASL", login(password="wrong"))
        self.produce(1)
        let_the_clock_move()
        self.assertEqual(self.add("--start", "now").code, 3)
        self.produce(2)
        self.write_secrets(login())
        self.expect(2)

    def test_removed_offsets_stop_the_inlet(self):
        self.begin()
        self.produce(1)
        self.add()
        self.wait_saved(1)
        self.node.terminate()
        self.produce(2, 3, 4)
        for done in self.admin.delete_records([TopicPartition(self.topic, 0, 3)]).values():
            done.result()
        self.node.start()
        self.wait_state("stopped", "offsets 1 to 2 of partition 0")
        self.inlet("skip")
        self.expect(1, 4)

    def test_a_new_topic_of_the_same_name_stops_the_inlet(self):
        self.begin()
        self.produce(1, 2)
        self.add()
        self.wait_saved(2)
        self.inlet("pause")
        base.broker.ask("delete", topic=self.topic)
        base.broker.create(self.topic)
        self.produce(3, 4, 5)
        self.inlet("resume")
        self.wait_state("stopped", "created again")
        self.inlet("skip")
        self.expect(1, 2, 3, 4, 5)

    def test_a_new_topic_is_noticed_without_a_new_connection(self):
        self.begin()
        self.add()
        self.produce(1, 2)
        self.wait_saved(2)
        self.node.signal(signal.SIGSTOP)
        base.broker.ask("delete", topic=self.topic)
        base.broker.create(self.topic)
        self.produce(3, 4, 5)
        self.node.signal(signal.SIGCONT)
        self.wait_state("stopped", "created again")
        self.inlet("skip")
        self.expect(1, 2, 3, 4, 5)

    def test_dropped_messages_are_not_read_again(self):
        self.begin()
        self.produce(*[{"n": 1}] * 10_001)
        self.add(rule=RULE.replace("{value}", "{value.none}"))
        self.wait_state("stalled", "no more messages can be parked")
        self.produce({"n": 2})
        self.add(rule=RULE.replace("{value}", "{value.n}"))
        self.inlet("drop", "--all")
        self.expect(2)

    def test_a_restore_reads_the_lost_messages_again(self):
        self.begin()
        self.add()
        self.produce(1)
        self.expect(1)
        self.call("backup", f"{self.directory}/backup", "--no-throttle")
        self.produce(2, 3)
        self.wait_saved(3)
        self.node.terminate()
        self.call("restore", f"{self.directory}/backup", "--data", f"{self.directory}/restored")
        self.node = self.enterContext(Node(f"{self.directory}/restored", self.node.args))
        self.produce(4)
        self.expect(1, 2, 3, 4)

    def test_an_inlet_that_is_added_again_goes_on(self):
        self.begin()
        self.open("b")
        self.add(rule=RULE.replace("{key}", "b"))
        self.produce(1)
        self.wait(lambda: self.status()["done"] == 1)
        self.inlet("remove")
        self.produce(2)
        self.assertEqual(self.add().code, 0)
        self.expect(2)

    def test_the_calculator_and_its_outcomes(self):
        self.begin()
        base.broker.create("outcomes", 1)
        update = {"operation": "MULTIPLY", "value": 3}
        for command, fields in ("Update", update), ("Create", {"value": 2}), ("Update", {}), ("Update", update):
            self.produce(fields, headers={"command": command})
        self.add("--outcomes", f"kafka://{self.address}/outcomes",
                 rule='{"entity": "calculator/{key}", "command": "{headers.command}", "data": "{value}"}')
        records = self.wait(lambda: len(found := list(base.broker.read("outcomes"))) >= 4 and found)
        outcomes = [json.loads(record["value"]) for record in records]
        self.assertEqual([(one["outcome"], one.get("reply")) for one in outcomes],
                         [("refused", None), ("accepted", {"value": 2}), ("parked", None), ("accepted", {"value": 6})])
        self.assertEqual((records[1]["key"], records[1]["headers"]), ("a", {"command": "Create"}))

    def check_login(self, properties):
        self.begin("SASL", properties, env={"LD_LIBRARY_PATH": os.environ["NEWER_LIBRDKAFKA"]})
        self.produce(1)
        self.add()
        self.expect(1)

    def test_scram(self):
        self.check_login(login("SCRAM-SHA-512"))

    def test_oauth(self):
        issuer = self.enterContext(Issuer())
        issuer.routes["/token"] = lambda _: {"access_token": issuer.unsigned("admin")}
        settings = "method=oidc", "client.id=a", "client.secret=b", f"token.endpoint.url={issuer.url}/token"
        self.check_login(["sasl.mechanism=OAUTHBEARER", *("sasl.oauthbearer." + one for one in settings)])

    def test_reading_the_topic_is_the_only_acl(self):
        self.begin("SASL", login(user="limited"))
        self.produce(1)
        self.assertIn("authorization", self.add().err)
        base.broker.ask("allow", user="limited", resource="topic", prefix=self.topic, operation="read")
        self.expect(1)


class PublicEvents(base.OutletTest):
    def test_a_compacted_topic_gets_a_warning(self):
        self.start(topic={"cleanup.policy": "compact"})
        said = self.call("outlet", "add", self.topic, "--to", f"kafka://{self.address}/{self.topic}")
        self.assertIn("compacted", said.err.replace(self.topic, ""))

    def test_each_type_has_its_topic(self):
        self.start(topic=None)
        for type in "account", "notebook":
            base.broker.create("shop." + type)
        self.open("a")
        self.note("n", 1)
        self.call("outlet", "add", self.topic, "--to", f"kafka://{self.address}/shop.{{type}}", "--type",
                  "account,notebook", "--check")
        self.assertEqual([[one["key"] for one in self.wait(lambda: list(base.broker.read("shop." + type)))]
                          for type in ("account", "notebook")], [["account/a"], ["notebook/book"]])

    def test_a_mapper_chooses_topic_and_key(self):
        self.start()
        base.broker.create("chosen")
        start_worker(self, self.node.url, "mjs", """import { mapper, work } from "troupe";
            await work([mapper("public", ({ id }) =>
              id === "a" ? null : { event: "Joined", data: { id }, topic: "chosen", key: "k" })]);""")
        self.open("a", "b")
        self.add("--mapper", "public")
        record, = self.wait(lambda: list(base.broker.read("chosen")))
        self.assertEqual((record["key"], record["value"], record["headers"]["event"]), ("k", '{"id":"b"}', "Joined"))
        self.assertEqual(list(base.broker.read(self.topic)), [])


if __name__ == "__main__":
    unittest.main()
