#!/usr/bin/env python3
"""The load test of the flight system (bench/thesis) in seconds: its runs count when all is right, and only then."""
import json
import os
import subprocess
import sys
import tempfile
import unittest
import urllib.request
from typing import Any
from xml.etree import ElementTree

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path[:1] = [os.path.join(ROOT, "bench", "thesis"), os.path.join(ROOT, "bench")]

import plots  # noqa: E402
import tables  # noqa: E402
from scenarios import BUILD, Nodes, Reading, Schedule, Writing  # noqa: E402

SMALL = Schedule(os.path.join(ROOT, "tests", "fixtures", "flight"), "us2015-ha")


def run(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, os.path.join(ROOT, "bench", "thesis", "run.py"), *arguments], check=False,
                          env={**os.environ, "BENCH_BUILD": BUILD}, capture_output=True, text=True, timeout=300)


def send(nodes: Nodes, method: str, path: str, body: object) -> Any:
    request = urllib.request.Request(f"http://127.0.0.1:{nodes.ports[0]}{path}", json.dumps(body).encode(),
                                     {"Content-Type": "application/json"}, method=method)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=30) as response:
        return json.load(response)


class Thesis(unittest.TestCase):
    def test_both_scenarios_become_tables_and_plots(self) -> None:
        out = self.enterContext(tempfile.TemporaryDirectory())
        for arguments in ("write --nodes 2 --load 60x9 --step 1 --pause 0",
                          "read --nodes 1 --rate 175 --ramp 0.5 --hold 0.8 --schedule us2015-ha"):
            done = run(*arguments.split(), "--repetitions", "1", "--out", out)
            self.assertEqual(done.returncode, 0, done.stderr)
        with open(os.path.join(out, "results.json"), encoding="utf-8") as file:
            read, write = (result["runs"][0] for result in json.load(file))
        self.assertEqual((write["requests"], write["wrong"]), (60 * 12, []))
        self.assertEqual((read["requests"], read["wrong"]), (70, []))
        self.assertIn("| 175, 2015 | **175, Troupe** | 200, 2015 |", done.stdout)
        self.assertIn(f"| p99 ms | 99 | 100 | 132 | {tables.number(read['p99_ms'])} | 194 |", done.stdout)
        self.assertIn("Shortened: 50 more users every 1 s, not 5; a pause of 0 s, not 300; 1 run, not 5.", done.stdout)
        self.assertIn("a ramp of 0.5 s, not 300; held for 0.8 s, not 600; counted for 0.4 s, not 300", done.stdout)
        for name in ("write-p99", "write-rate", "write-course", "read-p99"):
            self.assertIsNotNone(ElementTree.parse(os.path.join(out, name + ".svg")).find("{*}polyline"))

    def test_a_write_run_does_not_count_when_the_read_model_says_otherwise(self) -> None:
        with Nodes(1) as nodes:
            send(nodes, "PUT", "/airports/BBB/minimal-ground-time", {"minutes": 40})
            found = Writing(3, 4, 0, warm_up=False).run(nodes)
        self.assertEqual((found["failed"], found["wrong"]), (0, ["node 1: ground-time 6, expected 0"]))
        result = {"scenario": "write", "nodes": 1, "users": 3, "legs": 4, "at_once": True, "shortened": [],
                  "machine": "<a>|b", "runs": [found]}
        text = tables.markdown([result])
        self.assertIn("| p75 ms | does not count |", text)
        self.assertIn("run 1 does not count: node 1: ground-time 6, expected 0", text)
        self.assertIn(r"\<a\>\|b", text)
        self.assertEqual(plots.plots([result]), {})

    def test_a_read_run_does_not_count_when_answers_are_wrong(self) -> None:
        with Nodes(1) as nodes:
            SMALL.load(nodes)
            reading = Reading(SMALL, 300, 0, 0.1, 0.1)
            self.assertEqual(reading.run(nodes)["wrong"], [])
            send(nodes, "PUT", "/airports/HNL/minimal-ground-time", {"minutes": 600})
            nodes.differences({})
            changed = nodes.load("read", 300, 0, 0.1, 0.1, nodes.folder.name)  # Against the pages of before.
            self.assertEqual((changed["requests"], changed["failed"]), (30, 10))
            self.assertIn("digest of ground-time", " ".join(reading.run(nodes)["wrong"]))

    def test_a_user_without_an_answer_ends(self) -> None:
        with Nodes(1) as nodes:
            port = nodes.ports[0]
        said = subprocess.run([f"{BUILD}/bench/thesis/load", "write", "3", "4", "0", "50", "0", str(port)],
                              check=True, capture_output=True, text=True, timeout=30).stdout
        found = json.loads(said.splitlines()[-1])
        self.assertEqual((found["requests"], found["failed"], found["first_failure"]), (3, 3, "0 Connection refused"))

    def test_wrong_options_are_named(self) -> None:
        for arguments, said in (("write --load 1250", "expected USERSxLEGS"), ("write --load 5x10000", "1 to 9999"),
                                ("read --hold 2 --counted 3", "--counted"), ("read --schedule none", "none.ssim.gz")):
            done = run(*arguments.split())
            self.assertEqual(done.returncode, 2)
            self.assertIn(said, done.stderr)


if __name__ == "__main__":
    unittest.main()
