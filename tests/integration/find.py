#!/usr/bin/env python3
"""GET /v1/find against a search of all events in Python, with tokens and in a cluster; an entity's state over HTTP.

    python3 tests/integration/find.py        TROUPED names the program, else build/release; SEED repeats a run
"""
import datetime
import json
import os
import random
import sys
import unittest
import urllib.parse
from typing import Any, Iterator

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]
import cluster  # noqa: E402
import troupe_client as wire  # noqa: E402
from node import Node, let_the_clock_move, until  # noqa: E402
from safe import SafeNode  # noqa: E402
from troupe_worker import Counter, Json, Worker  # noqa: E402
from web import Web  # noqa: E402

SEED = int(os.environ.get("SEED", "1"))
TEXTS = ["Müller", "MÜLLER", "rent", "Rental car", "ΩΜΕΓΑ", "a\\b", "two\nlines", "😀!", "invoice 17", "x" * 300 + "far"]
ASKED = [*"müller RENT ωμεγα a\\b lines 😀 far 17 7 0 -5 300 2.5 2.50 3 true false add multiply opened".split(),
         "deposited", "rental car", "r c", "amount", "sku", "nowhere", "null"]


class Diary(Counter):
    """Its event is what it is told."""
    declaration: Json = {"name": "diary", "commands": [{"name": "Note"}], "events": [{"name": "Noted"}]}

    def decide(self, state: Json, name: str, command: Json) -> list[tuple[str, Json]]:
        return [("Noted", command)]

    def evolve(self, state: Json, name: str, version: int, event: Json) -> None:
        state["total"] += 1


def steps(web: Web, **asked: Any) -> Iterator[Json]:
    answer: Json = {"more": True, "next": ""}
    while answer["more"]:
        got = web.get("/v1/find?" + urllib.parse.urlencode(dict(asked, after=answer["next"])))
        assert got.status == 200, got
        answer = got.body
        yield answer


def found(web: Web, **asked: Any) -> list[Json]:
    return [hit for step in steps(web, **asked) for hit in step["found"]]


def names(hits: list[Json]) -> list[str]:
    return ["%(type)s/%(id)s" % hit for hit in hits]


def says(value: Any, word: str, keys: bool) -> bool:
    if isinstance(value, dict):
        return any(says(one, word, keys) or (keys and word in key.lower()) for key, one in value.items())
    if isinstance(value, list):
        return any(says(one, word, keys) for one in value)
    if isinstance(value, (str, bool)):
        return word in value.lower() if isinstance(value, str) else word == json.dumps(value)
    return value is not None and word.lstrip("-").replace(".", "").isdigit() and float(word) == value


class OneNode(unittest.TestCase):
    node: Node
    web: Web

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = cls.enterClassContext(Node(args=["--roles", "write", "--shards", "3"]))
        cls.web = cls.enterClassContext(Web(cls.node))

    def send(self, path: str, fields: Json) -> None:
        answer = self.web.post("/v1/" + path, fields)
        self.assertEqual(answer.status, 200, answer)

    def events(self) -> list[Json]:
        page: Json = {"more": True, "position": ""}
        events: list[Json] = []
        while page["more"]:
            page = self.web.get("/v1/feed?position=" + page["position"]).body
            events += page["events"]
        return events

    def write(self, dice: random.Random, prefix: str) -> None:
        worker = Worker(self.node.url, Diary(), patience_ms=60000)
        self.addCleanup(worker.close)
        for i in range(12):
            self.send("account/%s%d/Open" % (prefix, i), {})
            self.send("calculator/%s%d/Create" % (prefix, i), {"value": dice.choice([2.5, 3, -5])})
        for _ in range(120):
            id_ = "%s%d" % (prefix, dice.randrange(12))
            self.send("account/%s/Deposit" % id_, {"amount": dice.choice([7, 17, 300]), "ref": dice.choice(TEXTS)})
            self.send("diary/%s/Note" % id_, {dice.choice(["sku", "n"]): dice.choice([*TEXTS, 17, -5, 3.0, 2.5, None]),
                                              "more": [dice.choice([True, False, {"deep": dice.choice(TEXTS)}])]})
        for operation in ("ADD", "MULTIPLY"):
            self.send("calculator/%s0/Update" % prefix, {"operation": operation, "value": 2})

    def check_ids(self, events: list[Json], dice: random.Random) -> None:
        there = sorted({(event["id"], event["type"]) for event in events})
        for prefix in ("", "a", "a1", "a11", "b", "b7", "A", "c"):
            for type_ in ("", "account", "diary"):
                self.assertEqual(names(found(self.web, id=prefix, type=type_, limit=dice.choice([1, 7, 100]))),
                                 ["%s/%s" % (t, i) for i, t in there if i.startswith(prefix) and type_ in ("", t)])

    def check_text(self, events: list[Json], dice: random.Random) -> None:
        for words in [[word] for word in ASKED] + [dice.sample(ASKED, 2) for _ in range(40)]:
            wanted = [event for event in events if all(
                word.lower() in event["event"].lower() or says(event["data"], word.lower(), event["type"] == "diary")
                for word in words)]
            hits = found(self.web, text=" ".join("“%s”" % word if " " in word else word for word in words),
                         limit=dice.choice([7, 100]))
            got, right = (sorted((one["type"], one["id"], one["seq"], one["event"]) for one in some)
                          for some in (hits, wanted))
            self.assertEqual(got, right, (words, SEED))
            self.assertEqual([hit["timeMs"] for hit in hits], sorted((hit["timeMs"] for hit in hits), reverse=True))

    def test_finds_what_a_search_of_all_events_finds_in_the_index_and_behind_it(self) -> None:
        dice = random.Random(SEED)
        self.write(dice, "a")
        self.doCleanups()
        self.web.close()
        self.node.terminate()
        self.node.start()
        self.write(dice, "b")
        self.send("account/a1/Deposit", {"amount": 1})
        self.send("account/a1/Transfer", {"to": "c-refuses", "amount": 1, "transfer_id": "t"})  # A refusal is kept.
        until(self, lambda: any(event["event"] == "TransferReverted" for event in self.events()))
        events = self.events()
        self.check_ids(events, dice)
        self.check_text(events, dice)
        self.assertIn("far", found(self.web, text="far", type="diary")[0]["excerpt"])
        self.assertEqual(set(names(found(self.web, text="opened", id="a1"))),
                         {"account/a1", "account/a10", "account/a11"})

    def test_large_records_take_several_steps_and_none_is_passed_over(self) -> None:
        with Node(args=["--roles", "write", "--shards", "1"]) as node, Web(node) as web:
            worker = Worker(node.url, Diary(), patience_ms=60000)
            for i in range(50):
                web.post("/v1/diary/a/Note", {"pad": "y" * 200000, "n": i % 7})
            worker.close()
            all_ = list(steps(web, text="0"))
        self.assertGreater(len(all_), 2)
        self.assertEqual([hit["seq"] for step in all_ for hit in step["found"]], list(range(50, 0, -7)))
        self.assertEqual([step["left"] for step in all_[:-1]], [step["left"] + step["looked"] for step in all_[1:]])
        self.assertTrue(all(hit["timeMs"] <= before["backToMs"]
                            for before, step in zip(all_, all_[1:]) for hit in step["found"]))

    def test_says_what_is_wrong(self) -> None:
        for path, field in (("find?id=a%20b", "id"), ("find?limit=101", "limit"), ("find?type=acount", "type"),
                            ("find?text=%22%22", "text"), ("find?text=" + "a+" * 9, "text"), ("find?after=x", "after"),
                            ("find?text=" + "a" * 201, "text"), ("find?text=a&after=x/y", "after"),
                            ("account/a?at=0", "at"), ("account/a?time=noon", "time"),
                            ("account/a?at=1&time=2024-01-01T00:00:00Z", "time")):
            answer = self.web.get("/v1/" + path)
            self.assertEqual((answer.status, answer["field"]), (400, field), path)

    def test_shows_a_state_as_it_was(self) -> None:
        self.send("account/z%2F1/Open", {})
        self.send("account/z%2F1/Deposit", {"amount": 5})
        let_the_clock_move()
        then = datetime.datetime.now(datetime.timezone.utc).isoformat().replace("+", "%2B")
        let_the_clock_move()
        self.send("account/z%2F1/Deposit", {"amount": 6})
        self.assertEqual([self.web.get("/v1/account/z%2F1" + when)["state"]["balance"]
                          for when in ("", "?at=1", "?time=" + then)], [11, 0, 5])
        self.assertEqual([self.web.get("/v1/account/" + path).status for path in ("z%2F1?at=4", "nobody")], [404, 404])


class Tokens(unittest.TestCase):
    def test_a_token_finds_only_what_it_may_read_and_learns_nothing_of_the_rest(self) -> None:
        node = self.enterContext(SafeNode(args=["--roles", "write", "--shards", "2"]))
        admin = self.enterContext(Web(node, token=node.token("admin", "admin")))
        token = node.token("eu", "events account/eu-*", "events account/eu-1", "events calc*/one", "feed *")
        web = self.enterContext(Web(node, token=token))
        for id_ in ("eu-1", "eu-2", "eu", "us-1", "one"):
            admin.post("/v1/account/%s/Open" % id_, {})
            admin.post("/v1/account/%s/Deposit" % id_, {"amount": 1, "ref": "secret of " + id_})
            admin.post("/v1/calculator/%s/Create" % id_, {"value": 1})
        admin.post("/v1/calculator/one-more/Create", {"value": 1})
        self.assertEqual(names(found(web, limit=1)), ["account/eu-1", "account/eu-2", "calculator/one"])
        self.assertEqual(names(found(web, id="e")), ["account/eu-1", "account/eu-2"])
        self.assertEqual(sorted(names(found(web, text="secret"))), ["account/eu-1", "account/eu-2"])
        self.assertEqual(*(list(steps(web, text=text, limit=1)) for text in ("us-1", "us-2")))
        self.assertEqual(web.get("/v1/find?type=note").status, 403)
        self.assertEqual(len(found(admin)), 11)
        client = self.enterContext(node.client(token))
        for scope, code in (("account/eu-1*", wire.OK), ("account/eu*", wire.FORBIDDEN), ("*/eu-1", wire.FORBIDDEN),
                            ("calculator/one*", wire.FORBIDDEN), ("account", wire.FORBIDDEN)):
            for id_ in ("all", "0"):
                payload = wire.chunk(1, "account/eu-1") + wire.chunk(1, scope)
                self.assertEqual(client.query("$find", id_, "Search", payload, json=False).code, code, scope)


class Cluster(cluster.ClusterTest):
    def test_shards_of_other_nodes_are_searched_there_and_missed_without_them(self) -> None:
        one = self.add("n1", args=["--replication", "1", "--roles", "write"])
        two = self.add("n2", args=["--roles", "write"])
        self.wait_even(2, copies=1)
        web = self.enterContext(Web(one))
        opened = ["account/a%02d" % i for i in range(40)]
        for name in opened:
            until(self, lambda: web.post("/v1/%s/Open" % name, {}, Idempotency_Key=name).status == 200)
        with Node(args=["--roles", "view", "--feed", one.url, "--projection", "account_list"]) as view:
            for asked in (web, self.enterContext(Web(view))):
                until(self, lambda: names(found(asked, id="a", limit=7)) == opened)
                until(self, lambda: sorted(names(found(asked, text="opened", limit=7))) == opened)
                self.assertEqual(asked.get("/v1/account/a00")["seq"], 1)
        two.kill9()
        step, = steps(web, id="a", limit=100)
        missed = {one["shard"] for one in step["missed"]}
        self.assertTrue(0 < len(missed) < cluster.SHARDS and 0 < len(step["found"]) < len(opened), step)


if __name__ == "__main__":
    unittest.main()
