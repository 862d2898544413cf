#!/usr/bin/env python3
"""The list of a type's entities over RPC, HTTP and the command line, with tokens and in a cluster."""
import json
import os
import subprocess
import sys
import unittest
import urllib.parse
from typing import Any

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]
import cluster  # noqa: E402
import troupe_client as wire  # noqa: E402
from node import Node, troupe, until  # noqa: E402
from safe import SafeNode  # noqa: E402
from web import Web  # noqa: E402


def ask(node: Node, payload: Any, timeout_ms: int = 0) -> wire.Answer:
    with wire.TroupeClient(*wire.parse_urls(node.url)[0], timeout=60) as client:
        call = wire.Call(wire.ENTITIES, "account", "", "", json.dumps(payload).encode(), b"", None, True, timeout_ms)
        return client.send_batch([call])[0]


def listed(web: Web, **asked: Any) -> list[tuple[str, int]]:
    found: list[tuple[str, int]] = []
    page = {"next": asked.pop("after", "")}
    while "next" in page:
        got = web.get("/v1/account?" + urllib.parse.urlencode(dict(asked, after=page["next"])))
        assert got.status == 200, got
        page = got.body
        assert len(got["entities"]) <= asked.get("limit", 100), got
        found += [(one["id"], one["seq"]) for one in got["entities"]]
    return found


class OneNode(unittest.TestCase):
    def test_pages_have_each_entity_once_with_its_sequence_number(self) -> None:
        node = self.enterContext(Node(args=["--roles", "write", "--shards", "4"]))
        client = self.enterContext(wire.TroupeClient(*wire.parse_urls(node.url)[0], timeout=60))
        seqs = {id_: 1 for id_ in ["a", "a-", "a/b", "ab", 'q"\\', "é", "z" * 128, *("n%d" % i for i in range(250))]}
        for id_ in seqs:
            self.assertEqual(client.command("account", id_, "Open", {}).code, wire.OK)
        self.assertEqual(client.command("account", "refused", "Deposit", {"amount": 1}).code, wire.REFUSED)
        self.assertEqual(client.command("calculator", "other", "Create", {"value": 1}).code, wire.OK)
        for restart in (False, True, False):  # Before a restart the records may be missing from the index.
            if restart:
                node.terminate()
                node.start()
                client = self.enterContext(wire.TroupeClient(*wire.parse_urls(node.url)[0], timeout=60))
            web = self.enterContext(Web(node))
            for id_ in () if restart else ("a", "n7", "n7", "é"):
                seqs[id_] = client.command("account", id_, "Deposit", {"amount": 1}).seq
            wanted = sorted(seqs.items(), key=lambda pair: pair[0].encode())
            for limit in (7, 100, 257, 1000):
                self.assertEqual(listed(web, limit=limit), wanted)
        self.assertEqual(listed(web, prefix="a", after="a", limit=1), wanted[1:4])
        self.assertEqual(web.get("/v1/account?prefix=none").body, {"entities": []})
        done = subprocess.run([troupe(), "entities", "account", "--url", node.url, "--after", "a", "--limit", "3"],
                              capture_output=True, check=True)
        self.assertEqual([tuple(json.loads(line).values()) for line in done.stdout.splitlines()], wanted[1:4])
        for path, status in (("acount", 404), ("process", 404), ("$catalog", 404), ("*", 404),
                             ("account?limit=1001", 400), ("account?after=a%20b", 400), ("account?start=a", 400)):
            self.assertEqual(web.get("/v1/" + path).status, status, path)
        for payload in ({"limit": 0}, {"limit": "3"}, {"from": "a"}, {"prefix": 7}, {"after": "a\0"}, []):
            answer = ask(node, payload)
            self.assertEqual(answer.code, wire.BAD_REQUEST, payload)

    def test_a_token_for_some_ids_lists_only_their_prefix(self) -> None:
        node = self.enterContext(SafeNode(args=["--roles", "write", "--shards", "2"]))
        admin = self.enterContext(Web(node, token=node.token("admin", "admin")))
        web = self.enterContext(Web(node, token=node.token("eu", "events account/eu-*", "events account/us-1")))
        for id_ in ("eu-1", "eu", "us-1", "us-10"):
            admin.post("/v1/account/%s/Open" % id_, {})
        self.assertEqual(listed(web, prefix="eu-"), [("eu-1", 1)])
        self.assertEqual(listed(web, prefix="eu-", after="eu-1"), [])
        for path in ("account", "account?prefix=eu", "account?prefix=us-1", "calculator?prefix=eu-"):
            self.assertEqual(web.get("/v1/" + path).status, 403, path)


class Cluster(cluster.ClusterTest):
    def test_a_list_has_the_shards_of_all_nodes_or_fails(self) -> None:
        one = self.add("n1", args=["--replication", "1", "--roles", "write"])
        two = self.add("n2", args=["--roles", "write"])
        self.wait_even(2, copies=1)
        web = self.enterContext(Web(one))
        ids = ["a%02d" % i for i in range(40)]
        for id_ in ids:
            until(self, lambda: web.post("/v1/account/%s/Open" % id_, {}, Idempotency_Key=id_).status == 200)
        until(self, lambda: [one["id"] for one in web.get("/v1/account").body.get("entities", [])] == ids)
        two.kill9()
        answer = ask(one, {}, timeout_ms=200)
        self.assertEqual(answer.code, wire.UNAVAILABLE)
        self.assertIn("cannot list the entities of shard", answer.error)


if __name__ == "__main__":
    unittest.main()
