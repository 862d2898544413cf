#!/usr/bin/env python3
"""With --examples no nothing of the applications that are built in is left. modules.py, sdk_typescript.py and
workers_deploy.py have a module and workers call their aggregate `account`."""
import json
import subprocess
import tempfile
import unittest

from cli import run_troupe
from node import Node, trouped
from web import Web, connection_to

TYPES = "account calculator household rotation airplane airport notebook note".split()
PAGES = "bank calculator notes schedule".split()


def page(node: Node, path: str) -> int:
    connection = connection_to(node)
    try:
        connection.request("GET", path)
        return connection.getresponse().status
    finally:
        connection.close()


class LeftOut(unittest.TestCase):
    def test_their_types_routes_views_processes_and_pages_are_gone(self) -> None:
        full = self.enterContext(Node(args=["--roles", "write,view"]))
        bare = self.enterContext(Node(args=["--roles", "write,view", "--examples", "no"]))
        all_of, left = self.enterContext(Web(full)), self.enterContext(Web(bare))
        for name in TYPES:
            self.assertEqual([run_troupe("describe", name, url=node.url).code == 0 for node in (full, bare)],
                             [True, False], name)
        self.assertEqual(left.post("/v1/account/a/Open", {}).status, 404)
        with_examples, without = (set(web.get("/openapi.json")["paths"]) for web in (all_of, left))
        self.assertLess({"/accounts", "/transfers", "/loads", "/checks/continuity"}, with_examples)
        self.assertEqual([path for path in without
                          if path.split("/")[1] not in ("v1", "health", "metrics", "models", "routes", "openapi.json",
                                                        ".troupe", "admin", "processes")], [])
        self.assertEqual(left.post("/loads", {}).status, 404)
        status = left.get("/v1/status")
        self.assertNotRegex(json.dumps([status["projections"], [w["processes"] for w in status["workers"]]]),
                            "account|transfer|calculat|note|schedule|flight|ledger")
        for name in PAGES:
            self.assertEqual([page(node, f"/{name}.html") for node in (full, bare)], [200, 404], name)
        self.assertEqual(page(bare, "/"), 200)
        self.assertNotIn("account", bare.screen)

    def test_a_view_of_theirs_cannot_be_asked_for(self) -> None:
        with Node(args=["--roles", "write,view"]) as full, Web(full) as web:
            names = [view["name"] for view in web.get("/v1/status")["projections"]]
        name = next(name for name in names if "account" in name or "balance" in name)
        folder = self.enterContext(tempfile.TemporaryDirectory())
        ended = subprocess.run([trouped(), "--data", folder + "/data", "--rpc", "tcp://127.0.0.1:0", "--examples", "no",
                                "--projection", name], capture_output=True, text=True, timeout=60)
        self.assertIn(f'has a projection called "{name}"', ended.stderr)


if __name__ == "__main__":
    unittest.main()
