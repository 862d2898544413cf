#!/usr/bin/env python3
"""Inlets and public events against a real Kafka broker, and what an inlet assumes of librdkafka's consumer.

The messages come from confluent-kafka, which `make interop-kafka` puts into PYTHONPATH with the Python package.
"""
import json
import os
import signal
import time
import unittest
from datetime import timedelta

import kafka_outlets as base
from cli import run_troupe
from cluster import ClusterTest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions
from issuer import Issuer
from kafka_outlets import login, setUpModule  # noqa: F401
from node import Node, let_the_clock_move, trouped, until
from programs import start_worker
from troupe.testing import TestNode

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

    def test_a_new_topic_with_older_timestamps_is_noticed(self):
        self.test_a_new_topic_is_noticed_without_a_new_connection(1000, 2000)

    def test_a_new_topic_with_newer_past_timestamps_is_noticed(self):
        self.test_a_new_topic_is_noticed_without_a_new_connection(2000, 1000)

    def test_a_new_topic_is_noticed_without_a_new_connection(self, first_age=0, second_age=0):
        self.begin()
        self.add()
        self.produce(1, 2, timestamp=int((time.time() - first_age) * 1000))
        self.wait_saved(2)
        self.node.signal(signal.SIGSTOP)
        base.broker.ask("delete", topic=self.topic)
        base.broker.create(self.topic)
        self.produce(3, 4, 5, timestamp=int((time.time() - second_age) * 1000))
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

    def test_events_do_not_expire_while_their_messages_may_be_read_again(self):
        self.begin()
        os.environ["TROUPED"] = trouped()
        self.node = self.enterContext(TestNode(options=["--examples", "yes", "--effects-allow", self.address]))
        self.node.log = str
        self.open("a")
        self.add()
        self.produce(1)
        self.expect(1)
        self.inlet("pause")
        self.produce(2, key="b")
        self.node.advance(timedelta(days=6))
        self.call("keep", "account", "forever", "--idle", "1d")
        self.assertIn("has caught up", run_troupe("sweep", "--now", url=self.node.url).err)
        self.expect(1)
        self.inlet("resume")
        self.wait(lambda: run_troupe("sweep", "--now", url=self.node.url).code == 0)
        self.assertEqual(self.call("entities", "account").lines, [])
        self.inlet("remove")
        self.node.advance(timedelta(days=6))
        self.assertIn("may have expired", self.add().err)
        self.assertEqual(self.add("--force").code, 0)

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


class Recovery(ClusterTest):
    def test_old_messages_go_only_to_the_shards_that_are_lost(self):
        nodes = self.start(4, "--effects-allow", base.broker.address())
        base.broker.create("opened", 1)
        producer = client(Producer)

        def produce(*keys):
            for key in keys:
                producer.produce("opened", "{}", key)
            producer.flush(30)

        def shards(count):
            until(self, lambda: f'"next":{count},' in self.call("inlet", "status", "in", "--json").out)
            return {event["id"]: event["shard"] for event in self.call("feed").lines}

        produce(*map(str, range(40)))
        self.call("inlet", "add", "in", "--from", f"kafka://{base.broker.address()}/opened", "--map",
                  '{"entity": "account/{key}", "command": "Open"}')
        before = shards(40)
        for id in {shard: id for id, shard in before.items()}.values():
            self.call("delete", "account/" + id, "--why", "expired")
            self.call("sweep", "--free", "account/" + id)
        kept = shards(40)
        self.check()
        for node in nodes:
            node.terminate()
        node, missing = next((node, missing) for node in nodes
                             if 0 not in (missing := run_troupe("cluster", "recover", node.data).answer["missing"]))
        self.assertEqual(run_troupe("cluster", "recover", node.data, "--accept-loss").code, 0)
        node.start()
        produce("new")
        self.assertEqual(set(shards(41)), {*kept, "new", *(id for id in before if before[id] in missing)})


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
