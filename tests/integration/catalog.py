#!/usr/bin/env python3
"""What workers declare is kept in the cluster: the command line, the routes and the event browser know it, at every
node, also while no worker runs."""
import contextlib
import json
import os
import sys
import unittest
import urllib.parse
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Iterator

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]

import cluster  # noqa: E402
import openapi  # noqa: E402
import troupe_client as wire  # noqa: E402
from cli import DONE, run_troupe  # noqa: E402
from node import Node, until  # noqa: E402
from troupe_worker import Counter, Json, Session, Worker, item  # noqa: E402
from web import Web  # noqa: E402

SMALL = ["--shards", "2", "--roles", "write,view", "--projection", "event_browser"]
ORDER: Json = {
    "name": "order",
    "commands": [{"name": "Place", "message": "Place", "reply": "Box[Line]"}, {"name": "Find"}],
    "queries": [{"name": "Find", "message": "Find"}, {"name": "events"}],
    "events": [{"name": "Placed", "message": "Place"}, {"name": "Paid"}],
    "enums": [{"name": "Size", "values": ["1", "large"]}],
    "messages": [
        {"name": "Place", "fields": [{"name": "lines", "type": "Box[Line]", "repeated": True},
                                     {"name": "größe", "type": "Size", "optional": True, "nullable": True},
                                     {"name": "notes", "type": 'Box"Line"', "map": True}]},
        {"name": "Box[Line]", "fields": [{"name": "next", "type": "Box[Line]", "nullable": True}]},
        {"name": 'Box"Line"', "fields": [{"name": "extra", "type": "any", "nullable": True}]},
        {"name": "Find", "fields": [{"name": "sku", "type": "string"}, {"name": "least", "type": "int64"},
                                    {"name": "paid", "type": "bool"}, {"name": "size", "type": "Size"},
                                    {"name": "tags", "type": "string", "repeated": True, "optional": True}]}]}


class Replaying(Counter):
    declaration = ORDER

    def evolve(self, state: Json, name: str, version: int, event: Json) -> None:
        pass


def program(version: int = 1, field: str = "n", name: str = "meter", protobuf: bool = True) -> Json:
    return {"name": name, "protobuf": protobuf, "commands": [{"name": "Set", "message": "M"}],
            "events": [{"name": "WasSet", "version": version, "message": "M"}],
            "messages": [{"name": "M", "fields": [{"name": field, "type": "int64", "number": 1}]}]}


def client(node: Node) -> wire.TroupeClient:
    return wire.TroupeClient(node.host, node.port)


def described(node: Node, name: str) -> Json:
    with client(node) as asking:
        return asking.types(name)["types"][0]


def entries(node: Node) -> int:
    with client(node) as asking:
        return len(asking.events("$catalog", "types", json=False).events)


@contextlib.contextmanager
def connected(node: Node, declaration: Json) -> Iterator[Session]:
    session = Session(node.url, Counter(), types=[declaration], patience_ms=600000)
    with contextlib.closing(session.link):
        yield session
        session.call("bye", wire.number(1, session.id))


def declare(node: Node, declaration: Json) -> None:
    with connected(node, declaration):
        pass


def echoed(node: Node, declaration: Json, method: str, path: str, body: Any = None) -> Any:
    """One request, served by a worker that makes a command its first event and a query its reply."""
    with Web(node) as web, ThreadPoolExecutor() as pool, connected(node, declaration) as session:
        answer = pool.submit(web.request, method, path, body)
        turns = session.work()
        while not turns.number(1):
            assert not answer.done(), answer.result()
            turns = session.work()
        payload = turns.messages(2)[0].messages(7)[0].data(3)
        event = wire.chunk(1, declaration["events"][0]["name"]) + wire.chunk(3, payload)
        outcome = item(2, event) if method == "POST" else wire.chunk(3, payload)
        work = wire.number(1, session.id) + wire.number(2, turns.number(1)) + item(3, item(1, item(1, outcome)))
        session.link.send(item(1, wire.chunk(4, "work") + wire.chunk(5, work) + wire.number(8, 11)))
        assert answer.result().status == 200, answer.result()
        return answer.result().body


def browsed(test: unittest.TestCase, node: Node, count: int) -> dict[str, Any]:
    with client(node) as asking:
        until(test, lambda: len(asking.view("event_browser", "newest")) == count)
        return {row["id"]: row["raw"] or json.loads(row["payload"]) for row in asking.view("event_browser", "newest")}


class OneNode(unittest.TestCase):
    def setUp(self) -> None:
        self.node = self.enterContext(Node(args=SMALL))

    def test_types_and_events_are_known_after_a_restart_without_a_worker(self) -> None:
        placed = {"lines": [], "größe": "1", "notes": {"<b>": {"extra": None}}}
        echoed(self.node, ORDER, "POST", "/v1/order/o/Place", placed)
        declare(self.node, program(1, "feet"))
        declare(self.node, program(2, "metres"))
        echoed(self.node, program(1, "feet"), "POST", "/v1/meter/old/Set", {"feet": 3})
        echoed(self.node, program(2, "metres"), "POST", "/v1/meter/new/Set", {"metres": 1})
        self.node.kill9()
        self.node.start()
        types = [line["type"] for line in run_troupe("types", url=self.node.url).lines]
        self.assertEqual(types[-3:], ["cluster", "order", "meter"])
        order = run_troupe("describe", "order", url=self.node.url).answer
        self.assertEqual(order["commands"][0], {
            "name": "Place", "reply": {"next": "Box[Line] or null"},
            "fields": {"lines": "repeated Box[Line]", "größe": "optional Size or null", "notes": 'map of Box"Line"'}})
        stored = {"o": placed, "old": {"feet": 3}, "new": {"metres": 1}}
        self.assertEqual({line["id"]: line["data"] for line in run_troupe("feed", url=self.node.url).lines}, stored)
        self.assertEqual(browsed(self, self.node, 3), stored)
        follow = urllib.request.Request("http://%s:%d/v1/feed?type=order&position=" % self.node.http,
                                        headers={"Accept": "text/event-stream"})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(follow, timeout=60) as stream:
            self.assertEqual(json.loads(next(line for line in stream if line[:5] == b"data:")[5:])["data"], placed)
        self.assertNotIn("no module", self.node.log())

    def test_parameters_of_a_query_have_the_types_of_its_fields(self) -> None:
        echoed(self.node, ORDER, "POST", "/v1/order/o/Place", {"lines": [], "notes": {}})
        given = {"sku": "7", "least": "7", "paid": "true", "size": "1", "tags": '["a"]'}
        self.assertEqual(echoed(self.node, ORDER, "GET", "/v1/order/o/Find?" + urllib.parse.urlencode(given)),
                         {"sku": "7", "least": 7, "paid": True, "size": "1", "tags": ["a"]})
        spliced = urllib.parse.urlencode({"least": '1,"paid":true'})
        with Web(self.node) as web, contextlib.closing(Worker(self.node.url, Replaying())):
            wrong = web.request("GET", "/v1/order/o/Find?" + spliced)
        self.assertEqual((wrong.status, wrong.body["field"], wrong.body["message"]),
                         (400, "least", r'expected an integer, found "1,\"paid\":true"'))

    def test_programs_that_come_again_change_nothing(self) -> None:
        for version, field in ((2, "metres"), (1, "feet"), (2, "metres"), (1, "feet")):
            declare(self.node, program(version, field))
            self.assertEqual(described(self.node, "meter")["commands"][0]["fields"][0]["name"], "metres")
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda _: declare(self.node, ORDER), range(8)))
        with client(self.node) as asking:
            self.assertEqual(asking.command("$catalog", "types", "Declare", {"name": "x"}).code, wire.NOT_FOUND)
        self.assertEqual(entries(self.node), 3)

    def test_a_deploy_that_is_taken_back_shows_the_old_commands_and_the_new_events(self) -> None:
        with connected(self.node, program(1, "feet")):
            declare(self.node, program(2, "metres"))
            until(self, lambda: described(self.node, "meter")["commands"][0]["fields"][0]["name"] == "feet")
        self.assertEqual(described(self.node, "meter")["events"][0]["version"], 2)

    def assert_refused(self, declaration: Json, why: str) -> None:
        with self.assertRaises(wire.CallFailed) as refusal:
            declare(self.node, declaration)
        self.assertEqual(refusal.exception.answer.code, wire.BAD_REQUEST)
        self.assertIn(why, refusal.exception.answer.error)

    def test_the_encoding_may_change_only_until_there_are_events(self) -> None:
        with connected(self.node, program(protobuf=False)):
            self.assert_refused(program(), "a worker that is connected uses JSON")
        echoed(self.node, program(), "POST", "/v1/meter/m/Set", {"n": 3})
        self.assert_refused(program(protobuf=False), "uses JSON, but its stored events are protobuf")

    def test_a_new_type_cannot_take_a_name_that_a_route_hides(self) -> None:
        with Web(self.node) as web:
            paths = web.get("/openapi.json")["paths"]
        hidden = {parts[2] for path, operations in paths.items() for method, operation in operations.items()
                  if operation["tags"] == ["troupe"] and "." not in operation["operationId"]
                  for parts in [path.split("/")] if parts[1] == "v1" and parts[2] != "{type}"
                  and (len(parts) == 5 or (len(parts) == 4 and method == "get"))}
        self.assertIn("views", hidden)
        for name in hidden - {"projections"}:
            self.assert_refused(program(name=name), "the name is taken")

    def test_a_type_named_projections_keeps_its_commands(self) -> None:
        declaration = dict(program(name="projections", protobuf=False), commands=[{"name": "pause", "message": "M"}])
        echoed(self.node, declaration, "POST", "/v1/projections/a/pause", {"n": 1})
        self.assertEqual(run_troupe("events", "projections/a", url=self.node.url).answer["event"], "WasSet")

    def test_a_type_moves_from_the_node_to_workers_and_back(self) -> None:
        account = dict(program(name="account"), events=[{"name": "AccountOpened", "message": "M"}])
        self.assertEqual(run_troupe("send", "account/a", "Open", url=self.node.url).code, DONE)
        self.assert_refused(account, "the name is taken")
        self.node.args = ["--examples", "no"]
        self.node.restart()
        self.assert_refused(dict(account, protobuf=False), "its stored events are protobuf")
        declare(self.node, account)
        self.assertEqual(run_troupe("events", "account/a", url=self.node.url).answer["data"], {"n": 0})
        self.node.args = []
        self.node.restart()
        types = run_troupe("types", url=self.node.url).lines
        self.assertEqual(["workers" in line for line in types if line["type"] == "account"], [False])

    def test_a_process_with_the_view_role_only_learns_them(self) -> None:
        views = self.enterContext(Node(args=["--roles", "view", "--feed", self.node.url]))
        echoed(self.node, program(), "POST", "/v1/meter/m/Set", {"n": 3})
        self.assertEqual(browsed(self, views, 1), {"m": {"n": 3}})
        declare(self.node, ORDER)
        with Web(views) as web:
            self.assertIn("/v1/order/{id}/Place", web.get("/openapi.json")["paths"])
        self.assertEqual(described(views, "order"), described(self.node, "order"))


class Document(openapi.OpenApi):
    """All that holds of /openapi.json holds with the types of workers too."""

    @classmethod
    def prepare(cls, node: Node) -> None:
        declare(node, ORDER)
        declare(node, program())

    def test_commands_queries_and_events_have_their_fields(self) -> None:
        place = self.schema("post", "/v1/order/{id}/Place", "requestBody")
        fields = place["properties"]
        self.assertEqual(place["required"], ["lines", "notes"])
        self.assertEqual(self.resolve(fields["größe"])["enum"], ["1", "large", None])
        self.assertTrue(self.resolve(self.resolve(fields["lines"]["items"])["properties"]["next"])["nullable"])
        self.assertEqual(self.resolve(fields["notes"]["additionalProperties"])["properties"], {"extra": {}})
        self.assertEqual(self.document["components"]["schemas"]["v1.order.event.Placed"]["properties"], fields)
        self.assertIn({"name": "paid", "in": "query", "required": True, "schema": {"type": "boolean"}},
                      self.operations["get", "/v1/order/{id}/Find"]["parameters"])
        self.assertNotIn("/v1/order/{id}/events", self.document["paths"])
        for path, field in (("/v1/meter/{id}/Set", "n"), ("/v1/account/{id}/Deposit", "amount")):
            self.assertEqual(self.schema("post", path, "requestBody")["properties"][field]["format"], "int64")


class Cluster(cluster.ClusterTest):
    def test_every_node_knows_a_type_at_once_and_keeps_it_without_the_others(self) -> None:
        """Each group has one replica, so one of the two nodes has none of the meta group."""
        declare(self.add("n1", args=["--replication", "1"]), ORDER)
        self.add("n2")
        meta = self.wait_even(2, copies=1)["groups"][-1]["leader"]
        keeper, other = self.nodes[meta - 1], self.nodes[2 - meta]
        for name, greeted, asked in (("a", keeper, other), ("b", other, keeper), ("c", keeper, keeper)):
            declare(greeted, program(name=name))
            with client(asked) as asking:
                calls = [wire._call(wire.EVENTS, each, str(i)) for i in range(32) for each in (name, "misspelt")]
                self.assertEqual([answer.code for answer in asking.send_batch(calls)], [wire.OK, wire.NOT_FOUND] * 32)
        with Web(other) as web:
            declare(keeper, program(name="d"))
            self.assertEqual([web.get("/v1/feed?type=" + name).status for name in "dx"], [200, 400])
        known = described(keeper, "order")

        keeper.kill9()
        other.join = None
        other.restart()
        declare(other, ORDER)
        self.assertEqual(described(other, "order"), known)
        with client(other) as asking:
            self.assertEqual(asking.command("unheard", "1", "Set").code, wire.UNAVAILABLE)

        other.terminate()
        for node in self.nodes:
            recovered = run_troupe("cluster", "recover", node.data, "--accept-loss")
            self.assertEqual(recovered.code, DONE, recovered.err)
            node.join = None
            node.start()
            declare(node, program())
            self.assertEqual((entries(node), described(node, "order")), (6, known))
            node.terminate()


if __name__ == "__main__":
    unittest.main()
