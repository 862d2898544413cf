#!/usr/bin/env python3
"""The manual's examples of a subscription, against a real Redis, while workers, the node and Redis are killed."""
import contextlib
import os
import runpy
import shutil
import socket
import subprocess
import sys
import tempfile
import unittest
from collections import Counter
from pathlib import Path
from unittest import mock

import redis

from cli import run_troupe
from node import ROOT, Node, troupe, until

sys.path.insert(0, ROOT + "/sdk/python")
from troupe import Client, Command  # noqa: E402

EXAMPLES = ROOT + "/docs/subscriptions"
ARGS = ["--shards", "8", "--workers", "1"]


class Example(unittest.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))
        self.log = self.enterContext(open(self.home / "log", "a"))
        holder = self.enterContext(socket.socket())  # It keeps the port while Redis is down.
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        self.port = holder.getsockname()[1]
        self.enterContext(mock.patch.dict(os.environ, REDIS_URL=f"redis://127.0.0.1:{self.port}",
                                          PYTHONPATH=ROOT + "/sdk/python"))
        self.store = self.enterContext(redis.Redis("127.0.0.1", self.port, decode_responses=True))
        self.start_redis()
        self.program = [sys.executable, EXAMPLES + "/search.py"]
        self.titles, self.views = {}, Counter()

    def spawn(self, *words, **env):
        process = self.enterContext(subprocess.Popen(words, cwd=self.home, stdout=self.log, stderr=self.log,
                                                     env={**os.environ, **env}))
        self.addCleanup(process.kill)
        return process

    def start_redis(self):
        def answers():
            try:
                return self.store.ping()
            except redis.ConnectionError:
                return False

        self.redis = self.spawn("redis-server", "--bind", "127.0.0.1", "--port", str(self.port), "--save", "",
                                "--appendonly", "yes", "--appendfsync", "always", "--loglevel", "warning")
        until(self, answers)

    def start_node(self, data=None):
        self.node = self.enterContext(Node(data, args=ARGS))
        self.client = self.enterContext(Client(self.node.url, timeout=60))

    def start_worker(self):
        worker = self.spawn(*self.program, TROUPE_URL=self.node.url, TROUPE_PATIENCE="1s")
        until(self, lambda: worker.poll() is not None
              or f':{worker.pid}"' in run_troupe("projection", "list", "--json", url=self.node.url).out)
        self.assertIsNone(worker.poll(), self.said())
        return worker

    def said(self):
        return (self.home / "log").read_text()

    def cli(self, *words):
        done = run_troupe(*words, url=self.node.url)
        self.assertEqual(done.code, 0, done.err + self.said())
        return done

    def status(self):
        return self.cli("projection", "status", "search", "--json").answer

    def send(self, id, name, **fields):
        self.client.send(id, Command.json("ad", name, fields))

    def post(self, *ids):
        for id in ids:
            self.titles[id] = f"Red bike {id}"
            self.send(id, "Post", title=self.titles[id])

    def view(self):
        for id in self.titles:
            self.send(id, "View")
            self.views[id] += 1

    def check(self):
        """After one more view of each ad, Redis has each event once, and nothing else."""
        def held():
            return {key: self.store.hgetall(key) if key.startswith("ad:") else self.store.smembers(key)
                    for key in self.store.keys("[aw]*")}

        self.view()  # These events follow all repeats.
        wanted = {"ad:" + id: {"title": title, "views": str(self.views[id])} for id, title in self.titles.items()}
        for id, title in self.titles.items():
            for word in title.lower().split():
                wanted.setdefault("word:" + word, set()).add(id)
        with contextlib.suppress(AssertionError):
            until(self, lambda: held() == wanted)
        self.assertEqual(held(), wanted, self.said())

    def shares(self):
        return [owner["shards"] for owner in self.status().get("owners", [])]

    def survive(self):
        self.start_node()
        first, second = self.start_worker(), self.start_worker()
        self.post(*(f"a{n}" for n in range(24)))
        until(self, lambda: self.shares() == [4, 4])
        self.check()

        # Redis holds the workers' writes back, so the worker dies in the middle of a batch.
        self.store.execute_command("CLIENT", "PAUSE", 60_000, "WRITE")
        self.view()
        until(self, lambda: self.status()["inFlight"])
        first.kill()
        self.store.execute_command("CLIENT", "UNPAUSE")
        self.check()

        # The node has not saved its position after these events, so it delivers them again.
        self.node.kill9()
        self.node.start()
        self.check()

        self.redis.kill()
        self.redis.wait()
        self.view()
        until(self, lambda: "subscription search cannot reach its store" in self.said())
        self.start_redis()
        self.check()

        self.send("a0", "Withdraw")
        self.spawn(troupe(), "redact", "ad/a1", "1", "--set", "title=removed", "--why", "a test",
                   TROUPE_URL=self.node.url)
        del self.titles["a0"], self.titles["a1"]
        self.check()
        found = subprocess.run([*self.program, "RED", "a2"], cwd=self.home, text=True, capture_output=True, timeout=60)
        self.assertRegex(found.stdout, r"^\W*a2\W+title\W+Red bike a2\W+views\W+%d\W+$" % self.views["a2"])

        # A rebuild repeats everything, which changes nothing unless the store is empty.
        self.assertIn("has caught up", self.cli("projection", "rebuild", "search", "--wait").err)
        self.check()
        self.cli("projection", "pause", "search")
        self.store.flushall()
        self.assertIn("after troupe projection resume", self.cli("projection", "rebuild", "search", "--wait").err)
        self.cli("projection", "resume", "search")
        self.check()
        self.assertIsNone(second.poll())

    def test_python_survives_kills(self):
        self.survive()

    def test_typescript_survives_kills(self):
        subprocess.run(["make", "-s", "-C", ROOT, "typescript"], check=True)
        (self.home / "node_modules").symlink_to(ROOT + "/build/typescript/node_modules")
        self.program = ["node", shutil.copy(EXAMPLES + "/search.mjs", self.home)]
        self.survive()

    def test_a_restored_cluster_waits_for_a_rebuild(self):
        self.start_node()
        worker = self.start_worker()
        self.post("a", "b")
        self.check()
        self.cli("backup", str(self.home / "backup"))
        self.post("lost")
        self.check()
        worker.kill()
        self.cli("restore", str(self.home / "backup"), "--data", str(self.home / "restored"))
        self.start_node(str(self.home / "restored"))
        self.start_worker()
        until(self, lambda: "empty its store and run `troupe projection rebuild search`" in self.said())
        self.assertEqual(self.status()["state"], "another history")
        self.store.flushall()
        self.cli("projection", "rebuild", "search", "--wait")
        del self.titles["lost"]
        self.views = Counter(a=1, b=1)
        self.check()

    def test_the_manuals_test_passes(self):
        with mock.patch.object(sys, "path", [EXAMPLES, *sys.path]), mock.patch.object(sys, "dont_write_bytecode", True):
            tests = runpy.run_path(EXAMPLES + "/test_search.py")
        self.addCleanup(sys.modules.pop("search").store.close)
        tests["test_a_deleted_ad_is_not_found"]()


if __name__ == "__main__":
    unittest.main(verbosity=2)
