#!/usr/bin/env python3
"""What make bench writes into pages, and what make profile makes of samples."""
import contextlib
import filecmp
import os
import shutil
import sys
import tempfile
import unittest
from typing import Any
from xml.etree import ElementTree

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path[:0] = [os.path.join(ROOT, "bench"), os.path.join(ROOT, "tests", "client")]
import flame  # noqa: E402
import growth  # noqa: E402
import page  # noqa: E402
from rows import SUSTAINED  # noqa: E402

SAMPLES = """\
trouped 10/10 1.0:
\t 1 main (/x/trouped)

ps writer 10/12 2.0:
\t 5 [unknown] (/lib/libz.so)
\t 4 [unknown] (/lib/libz.so)
\t 3 a::b<c; d>(int) (/lib/libz.so)
\t 2 [unknown] ([unknown])

trouped 10/11 2.5:
\t 1 work (/x/trouped)

rpc 20/20 2.6:
\t 1 main (/x/rpc)

"""


def line(row: str, ours: float, **more: Any) -> page.Line:
    return {"row": row, "text": "t", "unit": "u", "ours": ours, "aim": ">= 2x", "peer_name": "redis, 64 conn.",
            "peer": 2, "ratio": ours / 2, "reached": ours >= 4, **more}


def complete_run(**changes: Any) -> dict[str, Any]:
    threads = {"threads": [{"worker": 7, "ps-writer": 1, "ps-indexer": 2}]}
    results = {"size.many": {"few": 9, "some": 8, "many": 7}, "size.cold": {"value": 3, "postgres": 1},
               "postgres.many64": {"value": 2}, "rpc.many256": threads, SUSTAINED: threads,
               "size.started": {"killed_before": 9, "killed_seconds": [1, 8], "stopped_seconds": [2, 9]},
               "scale.6": {"value": 40000, "base": 50000}, "scale.12": {"value": 20000, "base": 40000},
               "scale.24": {"value": 5000, "base": 20000}, "threads.10000": {"value": .4}}
    rows = [line("rpc.many", 9000, peer_name="before"), line("rpc.many", 9000), line("workers.c", 6)]
    return {"partial": False, "problems": {}, "rounds": 3, "notes": ["how", "disk"], "rows": rows,
            "runs": {probe: {1: result} for probe, result in results.items()}, **changes}


class Pages(unittest.TestCase):
    def setUp(self) -> None:
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        os.mkdir("docs")
        for path in (page.PAGE, page.README):
            shutil.copy(os.path.join(ROOT, path), path)

    def test_a_partial_run_changes_nothing(self) -> None:
        for changes in ({"partial": True}, {"problems": {"pekko.256": "missing"}}, {"rounds": 1}):
            self.assertIn("is unchanged", page.publish(complete_run(**changes)))
        for path in (page.PAGE, page.README):
            self.assertTrue(filecmp.cmp(path, os.path.join(ROOT, path), shallow=False))
        self.assertFalse(os.path.exists(page.PLOTS))

    def test_a_complete_run_replaces_all_tables_and_plots(self) -> None:
        page.publish(complete_run())
        self.assertEqual(page.between(page.PAGE, page.BEGIN)[1].splitlines()[2:], [
            "| `rpc.many` | t | 9,000 u | 4500.00 x redis, 64 conn. |", "", "* how", "* disk"])
        self.assertEqual(page.between(page.PAGE, page.WORKERS)[1].splitlines()[2:], [
            "| `workers.c` | t | 6 u | 3.00 x redis, 64 conn. |"])
        self.assertEqual(page.between(page.README, page.BEGIN)[1].splitlines()[2:], [
            "| 256 callers, the C client | 9,000 u | 4500.00 x Redis (64 conn.) |", "", "how."])
        self.assertEqual(sorted(os.listdir(page.PLOTS)), ["entities.svg", "nodes.svg", "restart.svg"])
        for name in os.listdir(page.PLOTS):
            self.assertTrue(ElementTree.parse(f"{page.PLOTS}/{name}").findall("{*}polyline"))

    def test_the_model_is_limited_by_the_cores_and_then_by_one_thread(self) -> None:
        run = complete_run()
        run["runs"][SUSTAINED] = {1: {"threads": [{"worker": 37, "ps-writer": 2, "ps-indexer": 1}]}}
        cores, nodes = growth.model(run["runs"])
        self.assertEqual(cores[1][2:], ["0.4 us", "800,000", "1,600,000", "2,500,000", "2,500,000"])
        self.assertEqual(cores[2][1:], ["40.0 us", "2.0 us", "200,000", "400,000", "500,000", "500,000"])
        self.assertEqual(nodes[1][1:], ["20 us", "25 us", "40 us", "80 us", "160 us", "213 us"])
        self.assertEqual(nodes[2][1:4], ["150,000", "240,000", "300,000"])


class Flames(unittest.TestCase):
    def test_threads_of_nodes_stand_apart_within_the_measured_time(self) -> None:
        nodes, beside = flame.fold(list(flame.samples(SAMPLES.split("\n"))), 1.5, 3)
        self.assertEqual(nodes, {("node 1", "ps writer", "a::b<c: d>(int)", "[libz.so]"): 1,
                                 ("node 1", "worker", "work"): 1})
        self.assertEqual(beside, {("rpc", "rpc", "main"): 1})

    def test_a_name_is_a_row_or_a_probe_or_is_refused(self) -> None:
        self.assertEqual([flame.probe_of(name) for name in ("cluster.many", "redis.many64")],
                         ["cluster.3.256", "redis.many64"])
        with self.assertRaisesRegex(SystemExit, "try rpc.many"):
            flame.probe_of("rpc.mny")


if __name__ == "__main__":
    unittest.main(verbosity=2)
