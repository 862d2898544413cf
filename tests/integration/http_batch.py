#!/usr/bin/env python3
"""POST /v1/batch: independent commands in one request (docs/http.md#batches)."""
import json
import os
import sys
import tempfile
import unittest
from typing import Any

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]
import cluster  # noqa: E402
from metrics import OWN_METRICS, module_of  # noqa: E402
from node import Node, until  # noqa: E402
from safe import TRAIL, SafeNode  # noqa: E402
from scrape import scrape  # noqa: E402
from traces import DIRECT, Collector, new_trace  # noqa: E402
from troupe_worker import Counter, Json, Worker  # noqa: E402
from web import Web  # noqa: E402

PATH = "/v1/batch"


def part(id: str, command: str, type: str = "account", **payload: Any) -> Json:
    return {"type": type, "id": id, "command": command, "payload": payload}


def deposit(id: str, amount: Any = 1) -> Json:
    return part(id, "Deposit", amount=amount)


def send(web: Web, *parts: Json, **headers: str) -> list[Json]:
    """Returns the results, after checking what holds for every batch."""
    response = web.post(PATH, {"parts": parts}, **headers)
    assert response.status == 200 and len(response["parts"]) == len(parts), response
    assert response["failed"] == sum(result["status"] != 200 for result in response["parts"]), response
    assert not {"X-Position", "Retry-After", "WWW-Authenticate"} & set(response.headers), response.headers
    return list(response["parts"])


def column(results: list[Json], name: str) -> list[Any]:
    return [result.get(name) for result in results]


class Large(Counter):
    declaration = {**Counter.declaration, "name": "batch"}

    def new(self) -> Json:
        return {"total": 0, "pad": "x" * 180_000}


class OneNode(unittest.TestCase):
    node: Node

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = cls.enterClassContext(Node(args=["--shards", "4", "--threads", "2"]))

    def setUp(self) -> None:
        self.web = self.enterContext(Web(self.node))

    def test_each_result_is_what_the_command_gets_alone(self) -> None:
        def parts(id: str) -> list[Json]:
            return [part(id, "Open"), part(id, "WithdrawAtm", amount=5), deposit(id, "much"), part(id, "Dposit"),
                    part(id, "Open", type="acount"), part("a|b", "Open"), dict(deposit(id), expected=7),
                    dict(deposit(id), expected=1)]

        results = send(self.web, *parts("batched"))
        self.assertEqual(column(results, "status"), [200, 422, 400, 404, 404, 400, 409, 200])
        for one, result in zip(parts("alone"), results):
            headers = {"If_Match": str(one["expected"])} if "expected" in one else {}
            alone = self.web.post("/v1/{type}/{id}/{command}".format(**one), one["payload"], **headers)
            self.assertEqual(result.pop("position", "").replace("batched", "alone"),
                             alone.headers.get("X-Position", ""))
            self.assertEqual(result, dict(alone.body, status=alone.status))

    def test_commands_to_one_entity_run_in_order(self) -> None:
        results = send(self.web, part("hot", "Open"), *[deposit("hot")] * 99)
        self.assertEqual(column(results, "sequenceNr"), list(range(1, 101)))
        self.assertEqual(send(self.web, deposit("hot"))[0]["sequenceNr"], 101)

    def test_a_retry_runs_no_command_twice(self) -> None:
        parts = [part("r1", "Open"), part("r2", "Open"), deposit("r1"), deposit("r2"), deposit("r1")]
        first = send(self.web, *parts, Idempotency_Key="k")
        self.assertEqual(column(first, "replayed"), [None] * 5)
        self.web.close()
        self.node.kill9()
        self.node.restart()
        replayed = [dict(result, replayed=True) for result in first]
        self.assertEqual(send(self.web, *parts, Idempotency_Key="k"), replayed)
        self.assertEqual(send(self.web, *parts[1::2], Idempotency_Key="k"), replayed[1::2])
        changed = send(self.web, *parts[:4], deposit("r1", 9), Idempotency_Key="k")[4]
        self.assertEqual((changed["status"], changed["field"]), (422, "Idempotency-Key"))
        self.assertEqual(send(self.web, deposit("r1"), Idempotency_Key="new")[0]["reply"], {"balance": 3})

    def test_headers_apply_to_each_command_and_positions_to_reads(self) -> None:
        cause, = send(self.web, part("cause", "Open"))
        results = send(self.web, part("h1", "Open"), part("h,2", "Open"), Troupe_Metadata='{"user":"ann"}',
                       X_Depends_On=cause["position"])
        self.assertEqual(column(results, "position"), ["account|h1:1", "account|h%2C2:1"])
        for id in "h1", "h,2":
            event, = self.web.get(f"/v1/account/{id}/events", X_Position=results[1]["position"])["events"]
            self.assertEqual(event["metadata"], {"user": "ann"})
            self.assertRegex(event["dependsOn"], r"^\d+:\d+$")

    def test_escapes_and_white_space_are_read(self) -> None:
        ids = ['q"},', "b\\", 'c\\"]', "\u00e9"]
        text = json.dumps({"parts": [part(id, "Open") for id in ids]}, indent=1, separators=(" , ", " : "))
        results = self.web.post(PATH, text.replace('"id"', '"\\u0069d"'))["parts"]
        self.assertEqual(column(results, "position"),
                         [f"account|{id}:1" for id in ("q%22}%2C", "b%5C", "c%5C%22]", "%C3%A9")])

    def test_a_malformed_batch_runs_nothing_and_names_the_place(self) -> None:
        good = part("never", "Open")
        for parts, field, message in (
                ([], "parts", "expected 1 to 100 commands, found 0"), ([good] * 101, "parts", "found 101"),
                (good, "parts", "expected a list"), ([good, 3], "parts[1]", "expected an object"),
                ([good, dict(good, id=7)], "parts[1].id", "expected text"),
                ([good, dict(good, command=None)], "parts[1].command", "is required"),
                ([good, dict(good, key="k")], "parts[1].key", "no such field")):
            said = self.web.post(PATH, {"parts": parts})
            self.assertEqual((said.status, said["field"]), (400, field), said)
            self.assertIn(message, said["message"])
        for text in "", "[]", json.dumps({"parts": [good]})[:-1], json.dumps({"parts": [dict(good, id="never\0")]}):
            self.assertEqual(self.web.post(PATH, text).status, 400, text)
        self.assertIn('"expected"', self.web.post(PATH, {"parts": [good]}, If_Match="0")["message"])
        self.assertEqual(self.web.post(PATH, {"parts": [good, deposit("never", "x" * 600_000)]}).status, 413)
        self.assertEqual(column(send(self.web, deposit("never", "x" * 300_000), good), "status"), [413, 200])

    def test_a_workers_type_may_be_named_batch_and_have_large_replies(self) -> None:
        self.addCleanup(Worker(self.node.url, Large(), patience_ms=60000).close)
        self.assertEqual(self.web.post("/v1/batch/one/Add", {"n": 1}).status, 200)
        self.assertEqual(column(self.web.get(PATH)["entities"], "id"), ["one"])
        results = send(self.web, *[part("one", "Add", type="batch", n=1)] * 100)  # over 16 MiB of replies
        self.assertEqual([len(reply["pad"]) for reply in column(results, "reply")], [180_000] * 100)


class OwnNodes(unittest.TestCase):
    def test_each_command_is_traced_and_counted(self) -> None:
        collector, trace = Collector(self), new_trace()
        with Node(args=["--shards", "1", "--otlp", collector.url], env=DIRECT) as node, Web(node) as web:
            send(web, part("a", "Open"), deposit("a"), traceparent=trace)
            spans = collector.of(trace, 3)
            self.assertEqual([spans["account " + name].parent for name in ("Open", "Deposit")],
                             [spans["POST " + PATH].id] * 2)
            until(self, lambda: scrape(node).all("troupe_requests_total", door="http", type="account") == [2])

    def test_each_command_is_authorized_audited_and_limited(self) -> None:
        node = self.enterContext(SafeNode())

        def web_of(name: str, **limits: int) -> Web:
            return self.enterContext(Web(node, token=node.token(name, "command account/a*", **limits)))

        results = send(web_of("teller"), part("a", "Open"), part("bob", "Open"), deposit("a"))
        self.assertEqual(column(results, "status"), [200, 403, 200])
        self.assertIn('"command account/bob Open"', results[1]["error"])
        with node.local() as local:
            self.assertEqual([event.by for event in local.events("account", "a").events], ["teller"] * 2)
            until(self, lambda: "account/bob" in str(local.events(*TRAIL)))
        self.assertEqual(column(send(web_of("few", calls=2), *[deposit("a")] * 3), "status"), [200, 200, 429])
        results = send(web_of("slow", rate=1), *[deposit("a")] * 100)
        self.assertEqual(results[0]["status"], 200)
        self.assertEqual({(result["status"], result["retryAfter"] > 0) for result in results if "error" in result},
                         {(429, True)})

    def test_an_application_keeps_a_route_that_matches_the_path(self) -> None:
        for path in PATH, "/v1/{name}":
            source = OWN_METRICS.replace("GET", "POST").replace("/metrics", path).replace("own 1", "12345")
            with tempfile.TemporaryDirectory() as folder, \
                    Node(args=["--shards", "1", "--module", module_of(folder, "own", source)]) as node, \
                    Web(node) as web:
                self.assertEqual(web.post(PATH, {}).body, 12345)
                until(self, lambda: "an application has " + PATH in node.log())


class Forwarded(cluster.ClusterTest):
    def test_commands_keep_their_order_and_any_node_takes_the_retry(self) -> None:
        self.add("n1", args=["--replication", "1"])  # With one replica, a busy machine causes no election.
        self.add("n2")
        self.wait_even(2, copies=1)
        self.addCleanup(Worker(self.nodes[0].url, Counter(), patience_ms=60000).close)
        one, other = (self.enterContext(Web(node)) for node in self.nodes)
        adds = [part(f"c{i}", "Add", type="counter", n=1) for i in range(12)]
        opens = [part(f"a{i}", "Open") for i in range(12)]
        for web in one, other:
            until(self, lambda: web.post(PATH, {"parts": adds + opens}, Idempotency_Key="first")["failed"] == 0)
        parts = (adds + [deposit(f"a{i}") for i in range(12)]) * 4
        results = send(one, *parts, Idempotency_Key="k")
        self.assertEqual(column(results, "sequenceNr"), [2 + i // 24 for i in range(96)])
        self.assertEqual(send(other, *parts, Idempotency_Key="k"), [dict(each, replayed=True) for each in results])


if __name__ == "__main__":
    unittest.main(verbosity=2)
