#!/usr/bin/env python3
"""Inlets for webhooks, with rules and with mappers (docs/inlets.md). `make interop` has the tests with Kafka."""
import json
import os
import subprocess
import sys
import tempfile
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(1, os.path.join(sys.path[0], "../../sdk/python"))

from cli import DONE, REFUSED, UNAVAILABLE, USAGE, run_troupe  # noqa: E402
from cluster import ClusterTest  # noqa: E402
from effects import save  # noqa: E402
from node import Node, troupe, trouped, until  # noqa: E402
from programs import start_worker  # noqa: E402
from safe import SafeNode, wire  # noqa: E402
from scrape import scrape  # noqa: E402
from troupe.testing import TestNode  # noqa: E402
from webhook_sender import SECRET, deliver, post, signed  # noqa: E402

KINDS = "standard", "stripe", "github"
DEPOSIT = {"entity": "account/{value.to}", "command": "Deposit", "data": {"amount": "{value.n}", "ref": "{value.ref?}"}}
MAPPERS = {"py": """
from troupe import Command, mapper, run

@mapper
def route(message):
    if value := message["value"]:
        return value["FIELD"].lower(), Command.json(value.get("type", "account"), "Deposit", {"amount": value["n"]})

run(route)
""", "mjs": """
import { mapper, part, work } from "troupe";
await work([mapper("route", ({ value }) =>
  value && part(value.type ?? "account", value.FIELD.toLowerCase(), "Deposit", { amount: value.n }))]);
"""}


class Calls:
    def secrets(self):
        lines = "".join(f"{name} = {SECRET}\n" for name in ("pay", *KINDS))
        return ["--inlet-secrets", save(self.directory + "/secrets", lines)]

    def add_inlet(self, rules=DEPOSIT, name="pay", kind="standard", code=DONE):
        return self.call("inlet", "add", name, "--from", "webhook:" + kind, "--map", json.dumps(rules), code=code)

    def open(self, *ids):
        for id in ids:
            self.call("send", "account/" + id, "Open")

    def amounts(self, id="a"):
        return [int(event["data"]["amount"]) for event in self.call("events", "account/" + id).lines[1:]]

    def parked(self):
        return {one["id"]: one for one in self.call("inlet", "parked", "pay", "--json").lines}


class OneNode(Calls, unittest.TestCase):
    def setUp(self):
        self.directory = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        self.start()
        self.open("a", "b")

    def start(self, **more):
        self.node = self.enterContext(Node(args=["--shards", "2", "--workers", "1", *self.secrets()], **more))

    def call(self, *words, code=DONE):
        result = run_troupe(*words, url=self.node.url)
        self.assertEqual(result.code, code, result.out + result.err + self.node.log())
        return result

    def pay(self, id, n, to="a", **more):
        return deliver(self.node, "pay", id, {"to": to, "n": n, **more})

    def wait_served(self):
        until(self, lambda: post(self.node, "pay", b"{}", {}) == 401)

    def test_each_kind_of_signature_is_checked_and_a_repeat_counts_once(self):
        for n, kind in enumerate(KINDS, 1):
            self.add_inlet(name=kind, kind=kind)
            value = {"id": "m1", "to": "a", "n": n}
            body = json.dumps(value).encode()
            self.assertEqual([post(self.node, kind, body, {}), post(self.node, kind, body, signed(kind, "m1", b"{}")),
                              deliver(self.node, kind, "m1", value, kind, secret="whsec_b3RoZXI=")], [401] * 3)
            for off in (-900, 900) if kind != "github" else ():
                self.assertEqual(deliver(self.node, kind, "m1", value, kind, now=time.time() + off), 401)
            self.assertEqual(len(self.amounts()), n - 1)
            with ThreadPoolExecutor(4) as pool:
                self.assertEqual(set(pool.map(lambda _: deliver(self.node, kind, "m1", value, kind), range(8))),
                                 {"accepted"})
        self.assertEqual(self.amounts(), [1, 2, 3])
        self.assertEqual([deliver(self.node, "none", "m", {}), deliver(self.node, "standard", "m", "x" * 250_000)],
                         [404, 413])
        until(self, lambda: scrape(self.node).all("troupe_inlet_rejected_total", inlet="github") == [3])

    def test_the_first_rule_that_fits_decides_and_text_stays_text(self):
        self.add_inlet([{"when": {"headers.x-kind": "ping"}, "ignore": True},
                        {"when": {"value.kind": 1}, **DEPOSIT, "metadata": {"from": "{{{id}}} {value.ref}"}}])
        text = '", "amount": 9, {id} \\ é'
        self.assertEqual([deliver(self.node, "pay", "m1", b"no JSON", headers={"X-Kind": "ping"}), self.pay("m2", 1),
                          self.pay("m3", 2**53 + 1, kind=1.0, ref=text)], ["ignored", "parked", "accepted"])
        event = self.call("events", "account/a").lines[1]
        self.assertEqual((self.amounts(), event["data"]["ref"], event["metadata"], event["by"]),
                         ([2**53 + 1], text, {"from": "{m3} " + text}, "inlet:pay"))

    def test_a_refusal_is_final_and_changed_rules_double_nothing(self):
        self.add_inlet()
        self.assertEqual([self.pay("m1", 1, "c"), self.pay("m2", 2)], ["refused", "accepted"])
        until(self, lambda: self.call("inlet", "status", "pay").answer["refused"] == 1)
        self.open("c")
        self.call("sweep", "--now")
        self.node.kill9()
        self.node.start()
        self.add_inlet({**DEPOSIT, "entity": "account/b"})
        self.assertEqual([self.pay("m1", 1, "c"), self.pay("m2", 2), self.pay("m3", 3)],
                         ["refused", "accepted", "accepted"])
        self.assertEqual([self.amounts(id) for id in "abc"], [[2], [3], []])

    def test_what_cannot_be_read_is_parked_until_it_is_redriven_or_dropped(self):
        self.add_inlet()
        for id, value in [("m1", b"\xff"), *[("m2", {"to": "a", "sum": 5})] * 2, ("m3", {"to": "a", "n": "x"})]:
            self.assertEqual(deliver(self.node, "pay", id, value), "parked")
        self.node.kill9()
        self.node.start()
        parked = self.parked()
        self.assertEqual((list(parked), parked["m1"]["base64"]), (["m1", "m2", "m3"], "/w=="))
        self.assertIn("value.n", parked["m2"]["error"])
        self.assertIn("amount", parked["m3"]["error"])
        self.assertNotIn("signature", str(parked))
        until(self, lambda: scrape(self.node).all("troupe_inlet_parked_messages", inlet="pay") == [3])
        until(self, lambda: "inlet_stuck" in run_troupe("status", "--json", url=self.node.url).out)
        self.add_inlet({**DEPOSIT, "data": {"amount": "{value.sum}"}})
        self.call("inlet", "redrive", "pay", "--all", code=REFUSED)
        self.assertEqual(deliver(self.node, "pay", "m2", {"to": "a", "sum": 5}), "accepted")
        self.call("inlet", "drop", "pay", "m1")
        self.assertEqual((list(self.parked()), self.amounts()), (["m3"], [5]))

    def test_a_pause_and_a_restore(self):
        self.add_inlet()
        self.pay("m1", 1)
        self.call("backup", self.directory + "/backup", "--no-throttle")
        self.pay("m2", 2)
        self.call("inlet", "pause", "pay")
        self.assertEqual(self.pay("m3", 3), 503)
        self.call("inlet", "resume", "pay")
        self.assertEqual(self.pay("m3", 3), "accepted")
        self.node.terminate()
        self.call("restore", self.directory + "/backup", "--data", self.directory + "/restored")
        self.start(data=self.directory + "/restored")
        self.wait_served()
        self.assertEqual([self.pay("m1", 1), self.pay("m2", 2), self.amounts()], ["accepted", "accepted", [1, 2]])

    def test_a_repeat_is_known_beyond_the_window_of_command_ids(self):
        self.node.terminate()
        self.node = self.enterContext(Node(args=["--shards", "1", *self.secrets()]))
        self.open("a")
        self.add_inlet()
        self.assertEqual([self.pay("m1", 1), self.pay("m2", 2, "c")], ["accepted", "refused"])
        self.open("c")
        self.call("send", "account/e", "Open", "--command-id", "$in:e")
        ordinary = "send", "account/a", "Deposit", '{"amount": 7}', "--command-id", "ordinary"
        while self.call(*ordinary).answer["seq"] == 3:
            self.call("bench", "--entities", "1000", "--seconds", "2")
        self.call("sweep", "--now")
        self.node.restart()
        self.wait_served()
        self.assertEqual([self.pay("m1", 1), self.pay("m2", 2, "c")], ["accepted", "refused"])
        self.assertEqual([self.amounts(), self.amounts("c")], [[1, 7, 7], []])
        with wire.RetryingClient(self.node.url) as client:
            again, = client.send_batch([wire.command("account", "e", "Open", {}, b"$in:e")._replace(after=1)])
        self.assertTrue(again.repeated)

    def test_a_retention_rule_waits_for_the_retries(self):
        self.add_inlet({"entity": "account/{id}", "command": "Open"})
        self.pay("c", 0)
        self.open("d")
        self.call("keep", "account", "forever", "--idle", "1s")
        until(self, lambda: self.call("sweep", "--now") and '"d"' not in self.call("entities", "account").out)
        self.assertEqual([one["id"] for one in self.call("entities", "account").lines], ["c"])

    def start_with_clock(self):
        os.environ["TROUPED"] = trouped()
        self.node = self.enterContext(TestNode(options=["--examples", "yes", *self.secrets()]))
        self.node.http = "127.0.0.1", int(self.node.http.rpartition(":")[2])
        self.node.log = str
        self.call("keep", "account", "forever", "--idle", "1d")

    def test_a_repeat_that_names_another_entity_is_parked(self):
        self.add_inlet()
        self.assertEqual([self.pay("m1", 1), self.pay("m1", 1, attempt=2), self.pay("m1", 1, "b")],
                         ["accepted", "accepted", "parked"])
        self.call("inlet", "redrive", "pay", "--all", code=REFUSED)
        self.assertEqual([self.amounts(), self.amounts("b")], [[1], []])
        self.call("inlet", "redrive", "pay", "m1")
        self.assertEqual([self.pay("m2", 2), deliver(self.node, "pay", "m2", {"to": "b"})], ["accepted", "parked"])
        self.add_inlet({**DEPOSIT, "data": {"amount": 2}})
        self.call("inlet", "redrive", "pay", "--all", code=REFUSED)
        self.assertEqual(self.amounts("b"), [1])

    def test_a_repeat_whose_events_have_expired_is_parked(self):
        self.start_with_clock()
        self.add_inlet({"entity": "account/{id}", "command": "Open"})
        self.pay("c", 0)
        self.node.advance(timedelta(days=40))
        until(self, lambda: self.call("sweep", "--now") and not self.call("feed", "--deletions").lines)
        self.assertEqual([self.pay("c", 0), self.pay("d", 0)], ["parked", "accepted"])
        self.call("keep", "account", "forever")
        self.node.advance(timedelta(days=5))
        self.assertEqual(self.pay("d", 0), "accepted")
        self.assertEqual([one["id"] for one in self.call("feed").lines], ["d"])

    def test_a_restore_to_before_an_erasure_pauses_the_inlets_from_kafka(self):
        with wire.RetryingClient(self.node.url) as client:
            for name, source in ("topic", "kafka://nowhere.test:1/t"), ("pay", "webhook:standard"):
                client.command("$inlets", name, "Add", {"inlet": {"from": source, "map": json.dumps(DEPOSIT)}})
        backup = self.directory + "/backup"
        self.call("backup", backup, "--no-throttle")
        self.call("send", "account/a", "Deposit", '{"amount": 1, "ref": "Ann"}')
        run_troupe("erase", "account/a", "--why", "asked", url=self.node.url)
        self.call("backup", backup, "--no-throttle")
        self.assertEqual([self.call("restore", backup, "--backup", n, "--data", backup + n, "--json")
                          .answer["heldInlets"] for n in "12"], [1, 0])
        self.start(data=backup + "1")
        self.assertEqual([one["name"] for one in self.call("inlet", "list").lines if one["state"] == "paused"],
                         ["topic"])

    def test_removed_inlets_give_way_to_new_ones(self):
        inlet = {"from": "webhook:github", "map": json.dumps(DEPOSIT)}
        with wire.RetryingClient(self.node.url) as client:
            codes = [client.command("$inlets", f"i{n}", "Add", {"inlet": inlet}).code for n in range(33)]
        self.assertEqual(codes, [wire.OK] * 32 + [wire.TOO_LARGE])
        self.call("inlet", "remove", "i0")
        self.add_inlet()
        self.node.restart()
        self.assertEqual({one["name"] for one in self.call("inlet", "list").lines},
                         {"pay", *(f"i{n}" for n in range(1, 32))})

    def check_mapper(self, suffix):
        worker = start_worker(self, self.node.url, suffix, MAPPERS[suffix].replace("FIELD", "to"))
        self.call("inlet", "add", "pay", "--from", "webhook:standard", "--mapper", "route", "--type", "account")
        self.assertEqual([self.pay("m1", 2**53 + 1, "A", other="b"), deliver(self.node, "pay", "m2", None),
                          self.pay("m3", 3, None, other="b"), self.pay("m4", 4, type="calculator")],
                         ["accepted", "ignored", "parked", "parked"], self.parked())
        self.assertIn("--type", self.parked()["m4"]["error"])
        worker.terminate()
        worker.wait()
        start_worker(self, self.node.url, suffix, MAPPERS[suffix].replace("FIELD", "other"))
        self.call("inlet", "redrive", "pay", "m3")
        self.assertEqual(self.pay("m1", 2**53 + 1, "A", other="b"), "parked")
        self.call("inlet", "redrive", "pay", "--all", code=REFUSED)
        self.assertEqual([self.amounts(), self.amounts("b")], [[2**53 + 1], [3]])

    def test_a_mapper_in_python(self):
        self.check_mapper("py")

    def test_a_mapper_in_javascript(self):
        self.check_mapper("mjs")

    def test_slips_are_named(self):
        for change, error in [({"entity": "acount/{key}"}, "acount"), ({"command": "Depost"}, "Depost"),
                              ({"entity": "{value.entity}"}, "entity"), ({"entity": "account/{val}"}, '"val"'),
                              ({"comand": "Open"}, "comand"), ({"command": "$Delete"}, "command")]:
            self.assertIn(error, self.add_inlet({**DEPOSIT, **change}, code=USAGE).err)
        self.assertIn("webhook:standard", self.add_inlet(kind="slack", code=USAGE).err)
        self.assertIn('no line "other = SECRET"', self.add_inlet(name="other", code=UNAVAILABLE).err)
        self.assertIn("by its number", self.add_inlet({"when": {"value.l[0]": 1}, **DEPOSIT}, code=USAGE).err)
        self.add_inlet({**DEPOSIT, "command": "{value.do}"})
        self.call("delete", "account/b", "--why", "closed")
        self.assertEqual(self.pay("m0", 1, "b", do="Deposit"), "parked")
        self.assertEqual(self.pay("m1", 1, do="$Delete"), "parked")

    def test_a_sender_needs_no_token_and_an_operator_the_inlets_permission(self):
        node = self.enterContext(SafeNode(args=["--shards", "2", *self.secrets()]))
        rights = "admin", "inlet pay", "inlet other", "status"
        tokens = [node.token(f"t{index}", right) for index, right in enumerate(rights)]

        def codes(*words):
            return [subprocess.run([troupe(), "inlet", *words], env=node.environment(token), timeout=60,
                                   capture_output=True).returncode for token in tokens]

        self.assertEqual(codes("add", "pay", "--from", "webhook:standard", "--force", "--map",
                               '{"entity": "account/{id}", "command": "Open"}'), [0, 4, 4, 4])
        self.assertEqual(deliver(node, "pay", "m1", {}), "accepted")
        self.assertEqual([codes(verb, "pay") for verb in ("parked", "pause")], [[0, 0, 4, 4]] * 2)
        self.assertEqual([b"{id}" in subprocess.check_output([troupe(), "inlet", "list"], env=node.environment(token))
                          for token in (tokens[0], tokens[3])], [True, False])


class InACluster(Calls, ClusterTest):
    def test_every_node_takes_messages_and_knows_those_of_a_dead_one(self):
        self.start(3, *self.secrets())
        self.open("a")
        self.add_inlet()

        def send_all(nodes, count):
            for n in range(1, count + 1):
                node = nodes[n % len(nodes)]
                until(self, lambda: deliver(node, "pay", f"m{n}", {"to": "a", "n": n}) == "accepted")

        send_all(self.nodes, 9)
        self.assertEqual(deliver(self.nodes[0], "pay", "odd", {"to": "a"}), "parked")
        self.nodes[0].kill9()
        send_all(self.nodes[1:], 12)
        self.add_inlet({**DEPOSIT, "data": {"amount": 13}})
        self.call("inlet", "redrive", "pay", "odd", "--timeout", "50")
        self.assertEqual(self.amounts(), list(range(1, 14)))

    def test_a_recovery_takes_the_position_back_to_before_a_lost_command(self):
        self.start(3)
        with wire.RetryingClient(self.url) as client:
            inlet = {"from": "kafka://nowhere.test:1/t", "map": json.dumps(DEPOSIT)}
            client.command("$inlets", "pay", "Add", {"inlet": inlet})
            created = self.call("inlet", "status", "pay").answer["inlet"]["createdMs"]
            for next, cause in (5, "1:1"), (9, "1:1000000"):
                ask = {"createdMs": created, "position": {"partitions": [{"next": next}]}}
                saved, = client.send_batch([wire.command("$inlets", "pay", "Save", ask, depends_on=cause)])
                self.assertEqual(saved.code, wire.OK, saved.error)
        until(self, lambda: run_troupe("cluster", "check", url=self.url).code == DONE)
        for node in self.nodes:
            node.kill9()
        self.assertEqual(run_troupe("cluster", "recover", self.nodes[0].data).code, DONE)
        self.nodes[0].start()
        self.assertEqual(self.call("inlet", "status", "pay").answer["position"]["partitions"][0]["next"], 5)


if __name__ == "__main__":
    unittest.main()
