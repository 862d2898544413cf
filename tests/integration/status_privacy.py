#!/usr/bin/env python3
"""A marker is planted in each kind of error, and a token with only `status` finds it nowhere.

    python3 tests/integration/status_privacy.py
"""
import contextlib
import json
import os
import re
import subprocess
import sys
import tempfile
import unittest
from typing import Any

from health import SOURCE as GREEDY
from node import ROOT, until
from safe import SafeNode, wire
from web import connection_to

MARKER = "s3cr3t"
PATHS = ("/v1/status", "/v1/cluster", "/v1/history", "/metrics", "/models", "/admin/consumers",
         "/health/ready", "/health/ready?role=view")
# Where the marker must show to an operator, which proves that it was planted.
PLANTED = ("-timer", "-process", "-projection", "bad-%s is not liked" % MARKER, "job/" + MARKER)


class Privacy(unittest.TestCase):
    def module(self, source: str) -> list[str]:
        built = os.path.join(self.directory, os.path.basename(source) + ".so")
        subprocess.run(["cc", "-shared", "-fPIC", "-I", ROOT + "/proto/include", "-o", built, source], check=True)
        return ["--module", built]

    def get(self, path: str, token: str | None) -> tuple[int, str]:
        with contextlib.closing(connection_to(self.node)) as connection:
            connection.request("GET", path, None, {"Authorization": "Bearer " + token} if token else {})
            response = connection.getresponse()
            return response.status, response.read().decode()

    def everything(self, token: str) -> dict[str, str]:
        """What each call answers that the permission `status` allows."""
        seen = {}
        for path in PATHS:
            status, seen[path] = self.get(path, token)
            self.assertIn(status, (200, 503), path)
        with self.node.client(token) as client:
            read: dict[str, Any] = {"status": client.status(), "cluster": client.cluster(), "list": client.projection()}
            for name in ("jobs", "strict"):
                read[name] = client.projection("status", name)
            for name, answer in {"consumers": client.query("$consumers", "all", "List", {}),
                                 "protobuf": client.query("$consumers", "all", "List", json=False),
                                 "releases": client.query("$catalog", "types", "Releases")}.items():
                self.assertEqual(answer.code, wire.OK, answer)
                read[name] = answer.payload
        return seen | {name: str(value) for name, value in read.items()}

    def test_users_text_needs_more_than_the_permission_status(self) -> None:
        self.directory = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        with open(self.directory + "/greedy.c", "w") as file:
            file.write(GREEDY)
        self.node = node = self.enterContext(SafeNode(tls=False, args=[
            "--shards", "1", "--roles", "write,view,effects", "--effects-allow", "*.localhost",
            *self.module(ROOT + "/tests/fixtures/picky/picky.c"), *self.module(self.directory + "/greedy.c")]))
        admin, operator, scraper = (node.token(name, name) for name in ("admin", "operate", "status"))
        worker = self.enterContext(subprocess.Popen(
            [sys.executable, ROOT + "/tests/fixtures/indiscreet/app.py", self.directory, node.url],
            env=dict(node.environment(admin), PYTHONPATH=ROOT + "/sdk/python"), stderr=subprocess.DEVNULL))
        self.addCleanup(worker.kill)
        url = "http://%s.localhost:%d/%s" % (MARKER, node.http[1], MARKER)
        with node.local() as client:
            until(self, lambda: client.command("job", MARKER, "Begin", {"text": MARKER, "url": url}).code == wire.OK)
            for id in ("bad-" + MARKER, "greedy"):
                self.assertEqual(client.command("account", id, "Open", {}).code, wire.OK)
            until(self, lambda: all(text in json.dumps(client.status()) for text in PLANTED) and "has stopped" in
                  self.get("/health/ready", admin)[1])

        told = self.everything(operator)
        for where in ("/v1/status", "status"):
            self.assertEqual([text for text in PLANTED if text not in told[where]], [])
        for where in ("list", "jobs", "strict", "consumers", "protobuf"):
            self.assertIn(MARKER, told[where], where)
        self.assertIn("Fail failed", told["releases"])
        self.assertEqual([where for where, text in told.items() if "(hidden)" in text], [])

        seen = self.everything(scraper)
        self.assertEqual([where for where, text in seen.items() if re.search(MARKER + "|greedy|Fail failed", text)], [])
        status = json.loads(seen["/v1/status"])
        self.assertLessEqual({"process_stopped", "projection_stuck"}, {one["kind"] for one in status["troubles"]})
        self.assertEqual({one["state"] for one in status["consumers"] if one["name"] in ("follow", "jobs")},
                         {"stopped"})
        self.assertNotEqual(seen["/health/ready"], told["/health/ready"])
        self.assertNotIn("faulty", self.get("/health/ready", None)[1])

        narrow = self.everything(node.token("narrow", "status", "projection jobs"))
        for where in ("/v1/status", "status", "list", "jobs", "consumers", "protobuf"):
            self.assertEqual([text for text in PLANTED[:4] if text in narrow[where]], ["-projection"], where)


if __name__ == "__main__":
    unittest.main()
