#!/usr/bin/env python3
"""Outlets against a real Kafka broker: records, filters, TLS and SASL, limits, and what they assume of Kafka.

NEWER_LIBRDKAFKA names a directory with a librdkafka.so.1 of version 2.6.1 or later. `make interop-kafka` sets it.
"""
import json
import os
import re
import select
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

sys.path.insert(1, str(Path(__file__).resolve().parents[1] / "integration"))
from cli import run_troupe  # noqa: E402
from kafka_broker import PASSWORD, Broker, certificate  # noqa: E402
from kafka_compare import defects, digests, feed  # noqa: E402
from issuer import Issuer  # noqa: E402
from node import Node, let_the_clock_move, troupe, until  # noqa: E402

TRACEPARENT = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
broker = None  # One broker serves all tests.


def setUpModule():
    global broker
    broker = Broker()
    unittest.addModuleCleanup(broker.close)


def login(mechanism="PLAIN", user="admin", password=PASSWORD):
    return [f"sasl.mechanism={mechanism}", f"sasl.username={user}", f"sasl.password={password}"]


class OutletTest(unittest.TestCase):
    """Each test has a node and a topic of its own. Its outlet has the name of the topic."""

    def setUp(self):
        self.topic = self._testMethodName.removeprefix("test_")[:32]
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))

    def start(self, listener="PLAIN", properties=(), args=(), shards=4, topic=(), env=None):
        """Starts the node, and creates the topic with the settings `topic` unless that is None."""
        self.address = broker.address(listener)
        self.write_secrets(properties)
        self.node = self.enterContext(Node(env=env, args=[
            "--shards", str(shards), "--effects-allow", self.address, "--effects-secrets", str(self.secrets), *args]))
        if topic is not None:
            broker.create(self.topic, config=dict(topic))

    def write_secrets(self, properties):
        self.secrets, fresh = self.directory / "secrets", self.directory / "fresh"
        fresh.touch(0o600)
        fresh.write_text(f"to = {self.address}\n" * bool(properties) + "".join(f"kafka = {p}\n" for p in properties))
        fresh.replace(self.secrets)

    def call(self, *words):
        result = run_troupe(*words, url=self.node.url)
        self.assertEqual(result.code, 0, f"troupe {' '.join(words)}: {result.out}{result.err}{self.node.log()}")
        return result

    def add(self, *options, scheme="kafka"):
        self.call("outlet", "add", self.topic, "--to", f"{scheme}://{self.address}/{self.topic}", *options)

    def outlet(self, verb, *options):
        return self.call("outlet", verb, self.topic, *options)

    def status(self):
        return json.loads(self.outlet("status", "--json").out)

    def wait(self, condition):
        """Waits until the function returns something, and explains a failure with the outlet's status."""
        try:
            return until(self, condition)
        except AssertionError:
            raise AssertionError(f"waited in vain: {self.status()}\n{self.node.log()[-3000:]}") from None

    def wait_state(self, state, error=""):
        return self.wait(lambda: (s := self.status())["state"] == state and re.search(error, s["error"]) and s)

    def open(self, *names):
        for name in names:
            self.call("send", f"account/{name}", "Open")

    def note(self, name, size):
        self.call("send", "notebook/book", "CreateNote",
                  json.dumps({"noteId": name, "subject": name, "body": "x" * size}))

    def load(self, count):
        self.call("bench", "--entities", str(count), "--seconds", "100ms", "--rate", "1000")

    def records(self, count, **options):
        return self.wait(lambda: len(found := list(broker.read(self.topic, **options))) >= count and found)

    def keys(self, count):
        return sorted(record["key"] for record in self.records(count))

    def assert_published(self):
        """Asserts that the topic gets each event of the feed once."""
        expected = digests(feed(troupe(), self.node.url))
        self.assertEqual(defects(expected, self.records(len(expected))), {})

    def transactional_id(self):
        found, = (name for name in broker.ask("transactions") if self.topic in name)
        return found


class Records(OutletTest):
    def test_a_record_has_the_key_value_and_headers_of_its_event(self):
        self.start()
        self.open("zoë")
        subprocess.run([troupe(), "send", "account/zoë", "Deposit", '{"amount": 5, "ref": "a \\"b\\" ☃"}', "--metadata",
                        "user=ann", "--url", self.node.url], env={"TRACEPARENT": TRACEPARENT}, check=True,
                       capture_output=True)
        let_the_clock_move()
        added_ms = time.time_ns() // 10**6
        self.add()
        opened, deposited = self.records(2)
        events = self.call("events", "account/zoë").lines
        self.assertEqual((opened["key"], opened["value"]), ("account/zoë", "{}"))
        self.assertEqual(opened["headers"],
                         {"event": "AccountOpened", "version": "1", "seq": "1", "time": str(events[0]["timeMs"])})
        self.assertEqual(json.loads(deposited["value"]), {"amount": 5, "balance": 5, "ref": 'a "b" ☃'})
        self.assertEqual(json.loads(deposited["headers"]["metadata"]), {"user": "ann"})
        self.assertEqual(deposited["headers"]["traceparent"], events[1]["traceparent"])
        self.assertGreaterEqual(opened["timestamp"], added_ms)

    def test_the_parts_of_a_transaction_share_a_header(self):
        self.start()
        self.add()
        self.call("send", "account/a", "Open", "+", "account/b", "Open")
        first, second = (record["headers"]["together"] for record in self.records(2))
        self.assertEqual(first, second)

    def test_keys_are_partitioned_as_by_the_java_producer(self):
        self.start()
        self.load(500)
        self.add()
        self.assert_published()
        self.assertEqual({record["partition"] for record in broker.read(self.topic)}, {0, 1, 2})

    def test_filters_select_by_type_event_and_tag(self):
        self.start(topic=None)
        self.open("a", "b")
        self.note("first", 10)
        self.call("send", "account/a", "Deposit", '{"amount": 5}')
        self.call("send", "account/a", "Transfer", '{"to": "b", "amount": 2}')
        self.wait(lambda: self.call("query", "account/b", "Balance").answer["reply"]["balance"])
        events = self.call("feed").lines
        for self.topic, options, wanted in [
                ("by-type", ["--type", "notebook"], [e for e in events if e["type"] == "notebook"]),
                ("by-event", ["--event", "AccountOpened,NoteCreated"], [e for e in events if e["seq"] == 1]),
                ("by-tag", ["--tag", "transfer"], self.call("feed", "--tag", "transfer").lines)]:
            broker.create(self.topic)
            self.add(*options)
            self.assertEqual(defects(digests(wanted), self.records(len(wanted))), {}, options)

    def test_an_outlet_that_starts_now_leaves_out_the_history(self):
        self.start()
        self.open("before")
        self.add("--start", "now")
        self.open("after")
        self.assertEqual(self.keys(1), ["account/after"])

    def test_compaction_removes_a_deleted_entity(self):
        self.start(topic=None)
        broker.create(self.topic, 1, {"cleanup.policy": "compact", "segment.ms": 100, "min.cleanable.dirty.ratio": 0})
        self.add()
        self.open("gone", "stays")
        self.records(2)
        self.call("delete", "account/gone", "--why", "a test")

        def compacted():
            self.call("send", "account/stays", "Deposit", '{"amount": 1}')  # Only a write closes a segment.
            return [(r["headers"]["event"], r["value"]) for r in broker.read(self.topic)
                    if r["key"] == "account/gone"] == [("$Deleted", None)]
        self.wait(compacted)

    def test_the_cloudevents_sdk_reads_the_records(self):
        self.start()
        self.add("--cloudevents")
        self.open("zoë")
        self.call("send", "account/zoë", "Deposit", '{"amount": 5}', "--metadata", "user=ann")
        events = self.call("events", "account/zoë").lines
        self.records(2)
        self.call("delete", "account/zoë", "--why", "a test")
        found = [record["cloudevent"] for record in self.records(3, cloudevents=True)]
        for event, cloudevent in zip(events, found):
            self.assertEqual((cloudevent["specversion"], cloudevent["datacontenttype"]), ("1.0", "application/json"))
            self.assertIn(event["event"], cloudevent["type"])
            self.assertIn("zoë", cloudevent["subject"])
            self.assertEqual((cloudevent["timeMs"], json.loads(cloudevent["data"])), (event["timeMs"], event["data"]))
        self.assertIsNone(found[2]["data"])
        self.assertEqual(len({(cloudevent["source"], cloudevent["id"]) for cloudevent in found}), 3)
        self.assertEqual((found[1]["seq"], json.loads(found[1]["metadata"])), ("2", {"user": "ann"}))

    def test_the_java_client_reads_each_compression(self):
        self.start(topic=None)
        self.note("first", 60000)
        for codec in "gzip", "snappy", "lz4", "zstd":
            self.topic = "compressed-" + codec
            self.write_secrets([f"compression.type={codec}"])
            self.node.restart()
            broker.create(self.topic, config={"max.message.bytes": 10000})  # The limit applies after compression.
            self.add()
            self.assert_published()


class Security(OutletTest):
    def publish(self, scheme="kafka"):
        self.open("a")
        self.add(scheme=scheme)

    def test_tls_trusts_the_given_authority(self):
        self.start("TLS", args=["--effects-ca", str(broker.ca)])
        self.publish("kafka+ssl")
        self.assert_published()

    def test_tls_refuses_another_authority(self):
        self.start("TLS", args=["--effects-ca", str(certificate(self.directory, "other")[0])])
        self.publish("kafka+ssl")
        self.wait_state("stalled", "certificate")
        self.assertEqual(list(broker.read(self.topic, committed=False)), [])

    def test_tls_refuses_a_certificate_for_another_name(self):
        by_name = broker.address("TLS").replace("127.0.0.1", "localhost")
        self.start("TLS", args=["--effects-ca", str(broker.ca), "--effects-allow",
                                f"{by_name},{broker.address('TLS')}"])
        self.address = by_name
        self.publish("kafka+ssl")
        self.wait_state("stalled", "certificate")

    def test_tls_with_a_client_certificate(self):
        self.start("MUTUAL", [f"ssl.certificate.location={broker.client_certificate}",
                              f"ssl.key.location={broker.client_key}"], ["--effects-ca", str(broker.ca)])
        self.publish("kafka+ssl")
        self.assert_published()

    def test_plaintext_to_a_tls_port_names_the_cause(self):
        self.start("TLS")
        self.publish()
        self.wait_state("stalled", "(?i)ssl|tls")

    def test_no_login_at_a_sasl_port_names_the_cause(self):
        self.start("SASL")
        self.publish()
        self.wait_state("stalled", "(?i)sasl")

    def test_a_login_without_a_mechanism_names_the_cause(self):
        """librdkafka's default is Kerberos."""
        self.start("SASL", login()[1:])
        self.publish()
        self.wait_state("stalled", "sasl.mechanism=")

    def test_sasl_plain_over_tls(self):
        self.start("SASLTLS", login(), ["--effects-ca", str(broker.ca)])
        self.publish("kafka+ssl")
        self.assert_published()

    def test_a_wrong_password_is_shown_nowhere_and_can_be_corrected(self):
        self.start("SASL", login(password="wrong-" + PASSWORD))
        self.publish()
        self.wait_state("stalled", "(?i)authentication")
        shown = self.outlet("status").out + self.outlet("status", "--json").out + self.call("status").out
        self.write_secrets(login())
        self.assert_published()
        self.assertNotIn(PASSWORD, shown + self.node.log() + self.node.screen)

    @unittest.skipUnless("NEWER_LIBRDKAFKA" in os.environ, "needs NEWER_LIBRDKAFKA")
    def test_scram_with_a_newer_librdkafka(self):
        self.start("SASLTLS", login("SCRAM-SHA-512"), ["--effects-ca", str(broker.ca)],
                   env={"LD_LIBRARY_PATH": os.environ["NEWER_LIBRDKAFKA"]})
        self.publish("kafka+ssl")
        self.assert_published()

    @unittest.skipUnless("NEWER_LIBRDKAFKA" in os.environ, "needs NEWER_LIBRDKAFKA")
    def test_oidc_with_a_newer_librdkafka(self):
        """The broker's default validator wants a JWT without a signature."""
        issuer = self.enterContext(Issuer())
        issuer.routes["/token"] = lambda _: {"error": "invalid_client"}
        settings = "method=oidc", "client.id=a", "client.secret=b", f"token.endpoint.url={issuer.url}/token"
        self.start("SASL", ["sasl.mechanism=OAUTHBEARER", *("sasl.oauthbearer." + one for one in settings)],
                   env={"LD_LIBRARY_PATH": os.environ["NEWER_LIBRDKAFKA"]})
        self.publish()
        self.wait_state("stalled", "OIDC token")
        issuer.routes["/token"] = lambda _: {"access_token": issuer.unsigned("admin")}
        self.assert_published()

    def test_scram_works_or_names_the_version_that_it_needs(self):
        """Before 2.6.1, librdkafka sends a nonce that Kafka 4 rejects as if the password were wrong."""
        self.start("SASL", login("SCRAM-SHA-512"))
        self.publish()
        self.wait(lambda: "2.6.1" in self.status()["error"] or list(broker.read(self.topic)))

    def test_the_acls_of_the_manual_are_needed_and_enough(self):
        self.start("SASL", login(user="limited"))
        self.publish()
        for resource, prefix, operation, error in [
                ("transactional_id", "troupe.", "write", "Transactional Id authorization"),
                ("topic", self.topic, "write", "use the topic.*Topic authorization"),
                ("group", "troupe.", "read", "Group authorization"),
                ("topic", self.topic, "read", "position.*Topic authorization")]:
            self.wait_state("stalled", error)
            self.assertEqual(list(broker.read(self.topic)), [])
            broker.ask("allow", user="limited", resource=resource, prefix=prefix, operation=operation)
        self.assert_published()

    def test_a_broker_that_is_not_allowed_gets_no_connection(self):
        self.start()
        with socket.create_server(("127.0.0.1", 0)) as other:
            self.address = "%s:%d" % other.getsockname()
            self.publish()
            self.assertIn(self.address, self.wait_state("stalled", "allow")["error"])
            self.assertEqual(select.select([other], [], [], 0)[0], [])

    def test_an_advertised_address_must_be_allowed_too(self):
        self.start("DETOUR")
        broker.sockets["DECOY"].listen()
        self.publish()
        self.assertIn(broker.address("DECOY"), self.wait_state("stalled", "allow")["error"])
        self.assertEqual(select.select([broker.sockets["DECOY"]], [], [], 0)[0], [])


class Limits(OutletTest):
    def test_a_missing_topic_stalls_until_it_is_created(self):
        """The broker would create a topic for any producer that asks for that, with one partition."""
        self.start(topic=None)
        self.open("a")
        self.add()
        self.wait_state("stalled", self.topic)
        broker.create(self.topic)
        self.assert_published()
        self.wait_state("running")

    def stops_until_skipped(self):
        self.note("before", 10)
        self.note("large", 20000)
        self.note("after", 10)
        self.add()
        status = self.wait_state("stopped", "(?i)large")
        self.assertIn("notebook/book event 2", status["stoppedEvent"])
        self.assertEqual([record["headers"]["seq"] for record in self.records(1)], ["1"])

    def skip(self):
        self.outlet("skip")
        self.assertEqual([record["headers"]["seq"] for record in self.records(2)], ["1", "3"])
        self.node.kill9()
        self.node.start()
        self.note("later", 10)
        self.assertEqual([record["headers"]["seq"] for record in self.records(3)], ["1", "3", "4"])

    def test_over_the_producers_limit_an_event_stops_until_skipped(self):
        self.start(properties=["message.max.bytes=10000"])
        self.stops_until_skipped()
        self.skip()

    def test_over_the_topics_limit_an_event_stops_until_skipped(self):
        self.start(topic={"max.message.bytes": 10000})
        self.stops_until_skipped()
        self.skip()

    def test_raising_the_topics_limit_lets_the_event_through(self):
        self.start(topic={"max.message.bytes": 10000})
        self.stops_until_skipped()
        broker.ask("configure", topic=self.topic, config={"max.message.bytes": 100000})
        self.outlet("resume")
        self.assert_published()

    def test_small_events_pass_a_topic_with_a_low_limit(self):
        """Kafka's limit applies to a batch of records, and librdkafka does not split a batch that was refused."""
        self.start(topic={"max.message.bytes": 10000})
        self.load(20000)
        self.add()
        self.assert_published()
        # The events of aborted transactions do not count.
        self.wait(lambda: self.status()["done"] == len(self.call("feed").lines))

    def test_the_position_of_1024_shards_is_stored(self):
        """Kafka takes 4,096 bytes of metadata with an offset."""
        self.start(shards=1024)
        self.load(5000)
        self.add()
        self.assert_published()
        self.load(6000)
        self.assert_published()
        self.node.kill9()
        self.node.start()
        self.open("last")
        self.assert_published()


class Positions(OutletTest):
    def publish(self):
        self.start()
        self.add()
        self.load(100)
        self.assert_published()

    def test_a_restart_right_after_a_commit_doubles_nothing(self):
        self.publish()
        for number in range(3):
            self.node.kill9()
            self.node.start()
            self.open(f"after-{number}")
            self.assert_published()

    def test_the_clusters_copy_replaces_an_offset_that_kafka_has_dropped(self):
        """Kafka drops an offset 7 days after its commit. To a client, a deleted group looks the same."""
        self.publish()
        self.assertEqual(self.node.terminate(), 0)
        broker.ask("delete_group", id=self.transactional_id())
        self.node.start()
        self.open("after")
        self.assert_published()

    def test_a_foreign_offset_in_the_group_is_not_taken_for_a_position(self):
        """`kafka-consumer-groups --reset-offsets` stores an offset with empty metadata."""
        self.publish()
        self.assertEqual(self.node.terminate(), 0)
        broker.ask("set_offset", id=self.transactional_id(), topic=self.topic, metadata="")
        self.node.start()
        self.open("after")
        self.assert_published()

    def test_a_fenced_producer_starts_again(self):
        self.publish()
        broker.ask("fence", id=self.transactional_id())
        self.load(200)
        self.assert_published()

    def test_a_broker_that_hangs_stalls_the_outlet_and_not_the_nodes_shutdown(self):
        self.publish()
        broker.process.send_signal(signal.SIGSTOP)
        try:
            self.load(200)
            self.wait_state("stalled", ".")
            self.assertEqual(self.node.terminate(), 0)
        finally:
            broker.process.send_signal(signal.SIGCONT)
        self.node.start()
        self.assert_published()

    def test_a_paused_outlet_publishes_nothing_until_it_is_resumed(self):
        self.publish()
        self.outlet("pause")
        self.node.restart()
        self.open("meanwhile")
        self.wait(lambda: (status := self.status())["state"] == "paused" and status["lagEvents"])
        self.assertNotIn("account/meanwhile", self.keys(1))
        self.outlet("resume")
        self.assert_published()

    def test_a_new_outlet_with_an_old_name_starts_from_the_beginning(self):
        self.start()
        self.open("a")
        self.add()
        self.records(1)
        self.outlet("remove")
        self.add()
        self.assertEqual(self.keys(2), ["account/a"] * 2)

    def test_two_clusters_with_the_same_outlet_do_not_fence_each_other(self):
        for name in "a", "b":
            self.start(topic=() if name == "a" else None)
            self.open(name)
            self.add()
        self.assertEqual(self.keys(2), ["account/a", "account/b"])
        self.assertEqual(sum(self.topic in name for name in broker.ask("transactions")), 2)

    def test_a_topic_that_is_deleted_and_created_again_gets_the_later_events(self):
        self.publish()
        broker.ask("delete", topic=self.topic)
        self.open("meanwhile")
        self.wait_state("stalled", "(?i)topic")
        broker.create(self.topic)
        self.assertEqual(self.keys(1), ["account/meanwhile"])


class Restores(OutletTest):
    def back_up(self):
        self.start(shards=1)
        self.add()
        self.open("a", "b")
        self.assert_published()
        self.call("backup", str(self.directory / "backup"), "--no-throttle")

    def restore(self):
        self.node.terminate()
        self.node.data = str(self.directory / "restored")
        self.call("restore", str(self.directory / "backup"), "--data", self.node.data)
        self.node.start()
        self.open("c", "d", "e")
        self.wait_state("another history")

    def test_a_take_over_continues_after_a_restore_that_lost_nothing(self):
        self.back_up()
        self.restore()
        self.outlet("take-over")
        self.assert_published()

    def test_a_topic_with_events_that_the_restore_lost_gets_no_more(self):
        self.back_up()
        self.open("lost")
        self.assert_published()
        self.restore()
        self.outlet("take-over")
        self.wait_state("another history", "not in the history of this store")
        self.assertEqual(self.keys(3), ["account/a", "account/b", "account/lost"])


class Library(OutletTest):
    def test_librdkafka_is_loaded_only_for_an_outlet(self):
        self.start()
        maps = Path(f"/proc/{self.node.pid}/maps")
        self.open("a")
        self.assertNotIn("librdkafka", maps.read_text())
        self.add()
        self.assert_published()
        self.assertIn("librdkafka", maps.read_text())

    def test_a_node_that_cannot_load_it_says_so_and_serves_commands(self):
        (self.directory / "librdkafka.so.1").touch()  # The loader gives up at a file that is no library.
        self.start(env={"LD_LIBRARY_PATH": str(self.directory)})
        self.add()
        self.open("a")
        self.wait_state("stalled", "librdkafka")


if __name__ == "__main__":
    unittest.main()
