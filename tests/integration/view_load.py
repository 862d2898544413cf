#!/usr/bin/env python3
"""Views under load. A view node and its database, killed at random: each event has its effect once. A
rebuild: the view that answers goes on meanwhile.

    KILLS=100 python3 tests/integration/view_load.py       half of them hit the node, half PostgreSQL

The view has a hash over the events of each entity in their order, so an offset that was ahead of the rows
by one event, or behind, shows for ever. It is compared with the stream that was written.
"""
import os
import random
import sys
import tempfile
import time
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
TESTS = os.path.dirname(HERE)
sys.path[:0] = [os.path.join(TESTS, "strategies"), os.path.join(TESTS, "client"), HERE]

import run  # noqa: E402
from postgres import Absent, Postgres  # noqa: E402
from troupe_client import TroupeClient  # noqa: E402

KILLS = int(os.environ.get("KILLS", "10"))
SEED = int(os.environ.get("SEED", random.randrange(1 << 30)))
ENTITIES, RATE = 500, 2000
GAP_S = 0.4  # between kills, on average


class WithStream(unittest.TestCase):
    EVENTS = 0

    def setUp(self):
        directory = tempfile.TemporaryDirectory(prefix="troupe-kills-")
        self.addCleanup(directory.cleanup)
        stream = os.path.join(directory.name, "stream.csv")
        run.make_stream(stream, ENTITIES, self.EVENTS, SEED)
        self.bed = run.Bed(directory.name, stream)
        self.addCleanup(self.bed.close)

    def view_node(self, *more):
        node = run.nodes.Node(args=["--roles", "view", "--feed", self.bed.node.url, "--module", run.tool("sample.so"),
                                    "--projection", "model", "--log-level", "error", *more])
        self.addCleanup(node.close)
        return node

    def shown(self, node, prefix=""):
        with TroupeClient(node.host, node.port, timeout=130) as client:
            rows = client.view("model", "all", position=self.bed.end(), timeout_ms=120000)
            status = client.projection("status", "model")
        self.assertEqual((status["lagEvents"], status["parked"]), (0, 0))
        return run.digest_of_rows(rows, prefix)


class Kills(WithStream):
    EVENTS = int(RATE * GAP_S * (KILLS + 5))

    def kill_at_random(self, node, victims):
        dice = random.Random(SEED)
        killed = {name: 0 for name in victims}
        writer = self.bed.write("", RATE)
        for _ in range(KILLS):
            time.sleep(GAP_S * 2 * dice.random())
            name = dice.choice(sorted(victims))
            victims[name]()
            killed[name] += 1
        self.bed.written(writer)
        if not node.port or "ready " not in node.screen:
            node.wait_ready()
        digest, events = run.digest_of(self.bed.stream)
        self.assertEqual(self.shown(node), (digest, events), "seed %d" % SEED)
        print("%s, %d events: %s" % (", ".join("%s killed %d times" % k for k in killed.items()), events,
                                     "the view equals the stream"), file=sys.stderr)

    @staticmethod
    def kill_node(node):
        node.kill9()
        node.start(wait=False)

    def test_sqlite(self):
        node = self.view_node()
        self.kill_at_random(node, {"view node": lambda: self.kill_node(node)})

    def test_postgresql(self):
        try:
            server = Postgres(durable=False)
        except Absent as absent:
            self.skipTest(str(absent))
        self.addCleanup(server.close)
        node = self.view_node("--view", server.url("views"))

        def kill_server():
            server.kill9()
            server.start()

        self.kill_at_random(node, {"view node": lambda: self.kill_node(node), "PostgreSQL": kill_server})


class Rebuild(WithStream):
    EVENTS = 150000

    def test_the_old_view_goes_on_until_the_new_one_is_nearly_there(self):
        old = self.EVENTS - 6 * RATE
        self.bed.written(self.bed.write("", 0, 0, old))
        node = self.view_node()
        writer = self.bed.write("new", RATE, old)
        with TroupeClient(node.host, node.port) as client:
            left = 0
            client.projection("rebuild", "model")
            self.assertIsNone(writer.process.poll(), "it was to be rebuilt while events arrive")
            until = time.monotonic() + 30
            while isinstance((status := client.projection("status", "model"))["rebuild"], dict):
                # Held only at the end; what came since is what it may lack more.
                left = max(left, status["rebuild"]["left"] if status["state"] == "held" else 0)
                self.assertLess(time.monotonic(), until, status)
            self.assertEqual(status["rebuild"], "done")
            self.assertLess(left, old / 3)
        self.bed.written(writer)
        self.assertEqual(self.shown(node), run.digest_of(self.bed.stream, 0, old))
        self.assertEqual(self.shown(node, "new"), run.digest_of(self.bed.stream, old))


if __name__ == "__main__":
    unittest.main(verbosity=2)
