#!/usr/bin/env python3
"""One stream of events through every way to feed a read model, short: tests/strategies/run.py.

Each must end with the digest that was computed from the stream itself, whatever is dropped, doubled,
delayed or killed; pushed events are not later than a poll would find them.
"""
import os
import subprocess
import sys
import tempfile
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
TESTS = os.path.dirname(HERE)
sys.path[:0] = [os.path.join(TESTS, "strategies"), os.path.join(TESTS, "client"), HERE]

import run  # noqa: E402
from troupe_client import TroupeClient  # noqa: E402
from node import troupe, until  # noqa: E402

ENTITIES, EVENTS = 200, 6000


class Strategies(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.directory = tempfile.TemporaryDirectory(prefix="troupe-strategies-")
        cls.stream = os.path.join(cls.directory.name, "stream.csv")
        run.make_stream(cls.stream, ENTITIES, EVENTS)
        cls.digest, _ = run.digest_of(cls.stream)
        cls.bed = run.Bed(cls.directory.name, cls.stream)
        cls.bed.written(cls.bed.write(""))

    @classmethod
    def tearDownClass(cls):
        cls.bed.close()
        cls.directory.cleanup()

    def read(self, strategy, faults=None):
        figures = run.feed(self.bed, strategy, "", EVENTS, ENTITIES, faults).finish()
        self.assertEqual(run.check(figures, self.digest, EVENTS), "", run.details(figures))
        return figures

    def test_every_strategy_gives_the_same(self):
        for strategy in run.DIGESTS:
            with self.subTest(strategy):
                self.read(strategy)

    def test_and_with_faults(self):
        for strategy in run.DIGESTS:
            with self.subTest(strategy):
                self.read(strategy, run.FAULTS)

    def test_a_digest_sees_lost_doubled_and_swapped_events(self):
        with open(self.stream) as f:
            head, *lines = f.readlines()
        same = next(i for i in range(len(lines) - 1) if lines[i].split(",")[0] == lines[i + 1].split(",")[0])
        swapped = lines[:same] + [lines[same + 1], lines[same]] + lines[same + 2:]
        for changed in (lines[:-1], lines + lines[-1:], swapped):
            other = os.path.join(self.directory.name, "other.csv")
            with open(other, "w") as f:
                f.writelines([head] + changed)
            self.assertNotEqual(run.digest_of(other)[0], self.digest)

    def test_pushed_events_are_there_at_once(self):
        figures = run.live(self.bed, "queue", ENTITIES, 1000, 0, 2000)
        self.assertEqual(figures["wrong"], "")
        self.assertLess(figures["p50Ms"], 100)  # a poll every half second: 250

    def test_drops_and_kills_while_somebody_writes(self):
        figures = run.live(self.bed, "queue", ENTITIES, 1500, 0, 4000, run.FAULTS)
        self.assertEqual(figures["wrong"], "", run.details(figures))
        self.assertGreater(figures["kills"], 0)
        self.assertGreater(figures["gaps"] + figures["tails"], 0)


class Commandline(unittest.TestCase):
    def queue(self, *words):
        return subprocess.run([troupe(), "queue", *words], capture_output=True, text=True, timeout=60)

    def test_says_what_is_missing(self):
        self.assertEqual(self.queue().returncode, 2)
        done = self.queue("--push", "nonsense://x")
        self.assertEqual(done.returncode, 2)
        self.assertIn("nonsense://x", done.stderr)

    def test_refuses_a_state_file_of_something_else(self):
        with tempfile.NamedTemporaryFile("w") as state:
            state.write("hello\n")
            state.flush()
            done = self.queue("--push", "tcp://127.0.0.1:1", "--state", state.name)
        self.assertEqual(done.returncode, 2)
        self.assertIn(state.name, done.stderr)

    def test_ends_on_a_bad_position(self):
        with run.nodes.Node() as node:
            done = self.queue("--url", node.url, "--push", "tcp://127.0.0.1:1", "--from", "x9.nonsense")
        self.assertEqual(done.returncode, 2)
        self.assertIn("position", done.stderr)
        self.assertEqual(len(done.stderr.splitlines()), 1, done.stderr)

    def test_ends_on_a_signal_with_its_figures(self):
        with run.nodes.Node() as node:
            process = subprocess.Popen([troupe(), "queue", "--url", node.url, "--push", "tcp://127.0.0.1:1"],
                                       stdout=subprocess.PIPE, text=True)
            with TroupeClient(node.host, node.port) as client:
                until(self, lambda: client.status()["feeds"]["waiting"] > 0)
            process.terminate()
            out, _ = process.communicate(timeout=30)
        self.assertEqual(process.returncode, 0)
        self.assertIn('"droppedEvents":0', out)


if __name__ == "__main__":
    unittest.main()
