#!/usr/bin/env python3
"""What make bench writes into pages, and what make profile makes of samples."""
import contextlib
import os
import re
import shutil
import sys
import tempfile
import unittest
from collections import Counter
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path[:0] = [os.path.join(ROOT, "bench"), os.path.join(ROOT, "tests", "client")]
import flame  # noqa: E402
import groups  # noqa: E402
import growth  # noqa: E402
import page  # noqa: E402
import run  # noqa: E402
from rows import ROWS, SUSTAINED, Row, beside_before  # noqa: E402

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
THREADS = {"threads": [{"worker": 7, "ps-writer": 1, "ps-indexer": 2}]}
# What the plots and the models read.
RESULTS: dict[str, dict[str, Any]] = {
    "size.many": {"few": 9, "some": 8, "many": 7}, "size.cold": {"value": 3, "postgres": 1},
    "postgres.many64": {"value": 2}, "rpc.many256": THREADS, "threads.10000": {"value": .4},
    SUSTAINED: {"threads": [{"worker": 37, "ps-writer": 2, "ps-indexer": 1}]},
    "size.started": {"killed_before": 9, "killed_seconds": [1, 8], "stopped_seconds": [2, 9]},
    "scale.6": {"value": 40000, "base": 50000}, "scale.12": {"value": 20000, "base": 40000},
    "scale.24": {"value": 5000, "base": 20000}}
PLOTS = {"size": "entities.svg", "restart": "restart.svg", "scale": "nodes.svg"}


def line(row: Row) -> page.Line:
    return {"row": row.name, "text": "t", "unit": "u", "ours": 9000, "aim": row.aim(), "peer_name": row.peer_name,
            **({"ratio": 1.5} if row.peer else {})}


def publish(group: groups.Group) -> None:
    """The plots and the models get only the probes that the group measures."""
    probes = run.plan(group.rows(), group.probes)
    page.publish(group, [line(row) for row in group.rows()],
                 {probe: {1: result} for probe, result in RESULTS.items() if probe in probes}, "how", ["disk"])


def files() -> dict[str, bytes]:
    return {str(path): path.read_bytes() for path in Path().rglob("*") if path.is_file()}


def rows_in(text: str) -> list[str]:
    return re.findall(r"^\| `([\w.]+)` \|", text, re.M)


class Groups(unittest.TestCase):
    def test_every_row_is_in_exactly_one_group(self) -> None:
        counts = Counter(row for group in groups.GROUPS.values() for row in group.rows())
        self.assertEqual([row.name for row in ROWS if counts[row] != 1], [])

    def test_the_page_has_each_row_in_the_block_of_its_group(self) -> None:
        path, found = os.path.join(ROOT, page.PAGE), []
        for group in groups.GROUPS.values():
            names = rows_in(page.between(path, page.begin(group))[1])
            self.assertEqual(set(names) - {row.name for row in group.rows()}, set(), group.name)
            found += names
        self.assertCountEqual(found, rows_in(Path(path).read_text()))

    def test_an_unknown_name_lists_the_groups(self) -> None:
        with self.assertRaisesRegex(SystemExit, r'(?s)no group is called "saga".*\n  readme .*\n  sagas '):
            groups.named("saga")

    def test_another_build_takes_the_place_of_the_peers(self) -> None:
        self.assertEqual(run.plan(beside_before(groups.matching(["rpc.many"]))), ["rpc.many256", "before.rpc.many256"])

    def test_only_a_complete_run_of_this_build_at_the_usual_size_is_published(self) -> None:
        self.assertEqual(run.why_unpublished({"BENCH": "sagas", "BENCH_ONLY": ""}, 3, {}), "")
        for name in "BENCH_ONLY", "BENCH_BEFORE", "BENCH_ENTITIES", "SAGA_ORDERS", "JOIN_RATE":
            self.assertEqual(run.why_unpublished({name: "1"}, 3, {}), f"{name} is set")
        self.assertTrue(run.why_unpublished({}, 2, {}))
        self.assertTrue(run.why_unpublished({}, 3, {"pekko.256": "not warm"}))


class Pages(unittest.TestCase):
    def setUp(self) -> None:
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        shutil.copytree(os.path.join(ROOT, page.PLOTS), page.PLOTS)
        for path in (page.PAGE, page.README):
            shutil.copy(os.path.join(ROOT, path), path)

    def test_a_group_rewrites_its_own_rows_and_plots_and_no_other_byte(self) -> None:
        for name, group in groups.GROUPS.items():
            with self.subTest(name):
                marks = {page.PAGE: page.begin(group), **({page.README: page.README_BEGIN} if name == "readme" else {})}
                plots = [f"{page.PLOTS}/{PLOTS[name]}"] if name in PLOTS else []
                had, around = files(), [page.between(*place)[::2] for place in marks.items()]
                old_rows = rows_in(page.between(page.PAGE, page.begin(group))[1])
                publish(group)
                self.assertCountEqual([path for path, now in files().items() if now != had.get(path)], [*marks, *plots])
                self.assertEqual([page.between(*place)[::2] for place in marks.items()], around)
                block = page.between(page.PAGE, page.begin(group))[1]
                self.assertLessEqual(set(old_rows), set(rows_in(block)))
                self.assertEqual(block.count(" | t | 9,000 u | "), len(rows_in(block)))
                self.assertRegex(block, r"\|\n\nhow; (.*; )?disk\.\n\Z")
                for path in plots:
                    self.assertTrue(ElementTree.parse(path).findall("{*}polyline"))

    def test_the_default_group_has_just_the_rows_of_the_readme(self) -> None:
        group = groups.named(groups.DEFAULT)
        publish(group)
        self.assertEqual(rows_in(page.between(page.PAGE, page.begin(group))[1]), list(groups.README_ROWS))
        lines = page.between(page.README, page.README_BEGIN)[1].splitlines()
        self.assertEqual(lines[2], "| 256 callers, the C client | 9,000 u | "
                                   "1.50 x Redis (64 conn.); 1.50 x Redis (256 conn.); 1.50 x PostgreSQL (64 conn.) |")
        self.assertEqual(lines[2 + len(groups.README_ROWS):], ["", "how."])

    def test_the_model_is_limited_by_the_cores_and_then_by_one_thread(self) -> None:
        runs = {probe: {1: result} for probe, result in RESULTS.items()}
        cores, nodes = growth.cores_model(runs), growth.nodes_model(runs)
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
