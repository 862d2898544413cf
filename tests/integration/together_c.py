#!/usr/bin/env python3
"""Commands that C programs send together: the client, and the route and process manager of a module
(tests/fixtures/purse/purse.h).

    python3 tests/integration/together_c.py     TROUPED, TROUPE, PURSE and TOGETHER name the programs,
                                                else build/release
"""
import json
import subprocess
import unittest
from typing import Any

from cli import run_troupe
from node import Node, program, until
from web import Web


class Purses(unittest.TestCase):
    def setUp(self) -> None:
        self.node = Node(args=["--roles", "write,view", "--module", program("PURSE", "tests/fixtures/purse/purse.so")])
        self.addCleanup(self.node.close)
        self.web = Web(self.node)
        self.addCleanup(self.web.close)
        self.assertEqual(self.web.post("/v1/purse/z/Put", {"amount": 10}).status, 200)

    def lines(self, *words: str) -> list[Any]:
        return [json.loads(line) for line in run_troupe(*words, url=self.node.url).out.splitlines()]

    def changes(self, purse: str) -> list[int]:
        return [event["data"]["by"] for event in self.lines("events", "purse/" + purse) if event["event"] == "Changed"]

    def noted(self, purse: str, count: int) -> list[str]:
        until(self, lambda: len(self.lines("events", "purse/" + purse)) >= count)
        return [event["data"]["text"] for event in self.lines("events", "purse/" + purse)]

    def send(self, how: str, key: str, amount: int, to: str = "a", expected: int = -1) -> list[str]:
        body = json.dumps({"amount": amount})
        words = [self.node.url, how, key, "purse", "z", "Take", body, str(expected), "purse", to, "Put", body, "-1"]
        done = subprocess.run([program("TOGETHER", "tests/client/together"), *words], check=True, timeout=60,
                              capture_output=True, text=True)
        return [line.strip() for line in done.stdout.splitlines()]

    def test_the_client_reads_each_part_or_the_failing_one(self) -> None:
        parts = ['0 seq=2 {"coins":6}', '1 seq=1 {"coins":4}']
        self.assertEqual(self.send("call", "one", 4, expected=1), ["ok failed=-1 events=2 repeated=0", *parts])
        self.assertEqual(self.send("submit", "one", 4, expected=1), ["ok failed=-1 events=2 repeated=1", *parts])
        for how in ("call", "submit"):
            self.assertEqual(self.send(how, "", 7),
                             ["refused failed=0 events=0 repeated=0 too little", '0 seq=2 {"coins":6}'])
        self.assertRegex(self.send("call", "", 1, expected=1)[0], "^conflict failed=0 ")
        self.assertRegex(self.send("call", "", 1, to="z")[0], "^bad_request failed=-1 .* for the same entity")
        self.assertEqual((self.changes("z"), self.changes("a")), ([10, -4], [4]))
        self.assertEqual(self.lines("events", "purse/a")[0]["metadata"], {"user": "ann"})

    def test_a_route_gets_all_replies_or_the_refusing_part(self) -> None:
        for replayed in (None, "true"):
            moved = self.web.post("/purses/z/to/a", {"amount": 4}, Idempotency_Key="one")
            self.assertEqual((moved.status, moved["error"]), (200, "4 and 6"))
            self.assertEqual(moved.headers["X-Position"], "purse|a:1,purse|z:2")
            self.assertEqual(moved.headers["Idempotent-Replayed"], replayed)
        refused = self.web.post("/purses/z/to/a", {"amount": 7})
        self.assertEqual((refused.status, refused["error"]), (409, "part 1 has 6: too little"))
        self.assertEqual(self.web.post("/purses/z/to/z", {"amount": 1}).status, 400)
        self.assertEqual((self.changes("z"), self.changes("a")), ([10, -4], [4]))

    def test_if_match_applies_to_the_first_part_of_a_route(self) -> None:
        self.web.post("/purses/z/to/a", {"amount": 4})
        stale = self.web.post("/purses/a/to/z", {"amount": 1}, If_Match='"1"')
        self.assertEqual((stale.status, stale["sequenceNr"]), (409, 2))
        self.assertEqual(self.web.post("/purses/a/to/z", {"amount": 1}, If_Match='"1", "2"').status, 200)
        self.assertEqual(self.web.post("/purses/a/to/z", {"amount": 1}, If_None_Match="*").status, 412)

    def test_a_process_manager_gets_all_replies_or_the_refusing_part(self) -> None:
        for to, amount in (("a", 4), ("a", 7), ("z", 1), ("a", 6)):
            self.assertEqual(self.web.post("/v1/purse/z/Pay", {"to": to, "amount": amount}).status, 200)
        self.node.kill9()
        self.node.restart()
        outcomes = self.noted("outcomes", 4)
        self.assertRegex(outcomes.pop(2), "^part -1 has -1: parts 0 and 1 are for the same entity")
        self.assertEqual(outcomes, ["4 and 6", "part 1 has 6: too little", "10 and 0"])
        self.assertEqual((self.changes("z"), self.changes("a")), ([10, -4, -6], [4, 6]))

    def test_views_and_process_managers_see_which_events_belong_together(self) -> None:
        self.web.post("/purses/z/to/a", {"amount": 4})
        together = self.lines("events", "purse/a")[0]["together"]
        self.assertEqual(self.noted("seen", 2), [together + " 2"] * 2)
        until(self, lambda: self.lines("view", "moves", "all") == [{"id": together, "seen": 2, "events": 2}])


if __name__ == "__main__":
    unittest.main()
