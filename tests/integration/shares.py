#!/usr/bin/env python3
"""One token cannot use up the catalog, the sessions of workers or the consumers."""
import json
import os
import re
import sys
import unittest
from typing import Any

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "client")]

import troupe_client as wire  # noqa: E402
from consumers import TYPE as CONSUMERS  # noqa: E402
from node import until  # noqa: E402
from safe import SafeNode  # noqa: E402
from troupe_worker import WORK, Json  # noqa: E402

FIELDS = [{"name": "f%d" % i, "type": "int64", "number": i} for i in range(1, 36)]


def declaration(name: str, command: str = "Do", shapes: int = 1, protobuf: bool = True) -> Json:
    return {"name": name, "protobuf": protobuf, "commands": [{"name": command, "message": "M0"}],
            "messages": [{"name": "M%d" % i, "fields": FIELDS} for i in range(shapes)]}


def hello(client: wire.TroupeClient, *types: Json) -> Any:
    """The session stays until the client is closed."""
    return client.send_batch([wire._call(WORK, "", "", "hello", {"types": types, "patience_ms": 600000})])[0]


class Shares(unittest.TestCase):
    def setUp(self) -> None:
        self.node = self.enterContext(SafeNode(tls=False, args=["--shards", "2"]))
        self.root = self.node.token("root", "admin")
        self.admin = self.enterContext(self.node.client(self.root))

    def client(self, name: str, *rights: str) -> wire.TroupeClient:
        return self.enterContext(self.node.client(self.node.token(name, *rights)))

    def releases(self) -> dict[str, int]:
        listed = self.admin.query("$catalog", "types", "Releases", {}).payload["types"]
        return {one["name"]: len(one["releases"]) for one in listed}

    def test_a_type_fills_only_its_share_and_a_drop_returns_it(self) -> None:
        token = self.node.token("small", "work small")
        for count in range(100):
            with self.node.client(token) as small:
                answer = hello(small, declaration("small", "C%d" % count, 200))
            if answer.code != wire.OK:
                break
        self.assertRegex(answer.error, "type small: its releases take .*troupe release drop")
        self.assertEqual(hello(self.client("job", "work job"), declaration("job")).code, wire.OK)
        self.assertRegex(" ".join(self.admin.status()["attention"]), "catalog .* type small")
        drop = {"type": "small", "first": 1, "last": count - 1}
        until(self, lambda: len(self.admin.status()["sessions"]) == 1)
        self.assertEqual(self.admin.command("$catalog", "types", "Drop", drop).payload, {"dropped": count - 1})
        before = self.admin.status()["catalog"]
        self.assertLess(before["usedPercent"], 80)
        self.node.terminate()
        self.node.start()
        self.admin = self.enterContext(self.node.client(self.root))
        after = self.admin.status()["catalog"]
        self.assertEqual(after["bytes"], before["bytes"])
        self.assertLess(after["memoryBytes"], before["memoryBytes"] / 2)
        self.assertEqual(hello(self.admin, declaration("small", "New", 200)).code, wire.OK)
        self.assertEqual(self.releases(), {"small": 2, "job": 1})

    def test_a_refused_hello_and_a_consumer_that_has_left_keep_nothing(self) -> None:
        self.assertEqual(hello(self.admin, declaration("taken")).code, wire.OK)
        before = self.admin.status().get("catalog")
        for second in (declaration("taken", protobuf=False), declaration("Bad name")):
            self.assertEqual(hello(self.admin, declaration("first"), second).code, wire.BAD_REQUEST)
        self.assertEqual(self.releases(), {"taken": 1})
        join = {"kind": "KIND_PROJECTION", "database": "d", "reads": [{"declaration": json.dumps(declaration("r"))}]}
        session = self.admin.query(CONSUMERS, "reader", "Join", join).payload["session"]
        self.assertGreater(self.admin.status()["catalog"]["memoryBytes"], before["memoryBytes"])
        self.admin.query(CONSUMERS, "reader", "Report", {"session": session, "leave": True})
        self.assertEqual(self.admin.status()["catalog"], before)

    def test_one_token_cannot_take_all_sessions(self) -> None:
        greedy, other = self.client("greedy", "work a", "feed *"), self.client("other", "work b", "feed *")
        for _ in range(128):
            self.assertEqual(hello(greedy, declaration("a")).code, wire.OK)
        self.assertEqual(hello(greedy, declaration("a", "New")).code, wire.BUSY)
        self.assertEqual(hello(other, declaration("b")).code, wire.OK)
        self.assertEqual(self.releases(), {"a": 1, "b": 1})
        join = {"kind": "KIND_PROJECTION", "database": "d", "lease_ms": 600000}
        codes = [greedy.query(CONSUMERS, "totals", "Join", join).code for _ in range(65)]
        self.assertEqual(codes, [wire.OK] * 64 + [wire.BUSY])
        self.assertEqual(other.query(CONSUMERS, "totals", "Join", join).code, wire.OK)

    def test_one_token_cannot_register_all_consumers(self) -> None:
        greedy, other = self.client("greedy", "feed *"), self.client("other", "feed *")
        join = {"kind": "KIND_PROJECTION", "database": "d", "lease_ms": 600000}
        answers = [greedy.query(CONSUMERS, "p%d" % i, "Join", join) for i in range(256)]
        self.assertEqual(other.query(CONSUMERS, "totals", "Join", join).code, wire.OK)
        self.assertEqual(re.findall(r"greedy has registered (\d+)", answers[-1].error), ["192"])


if __name__ == "__main__":
    unittest.main()
