#!/usr/bin/env python3
"""What make bench writes into pages, and what make profile makes of samples."""
import os
import sys
import unittest
from typing import Any

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path[:0] = [os.path.join(ROOT, "bench"), os.path.join(ROOT, "tests", "client")]
import flame  # noqa: E402
import page  # noqa: E402
from rows import ROWS  # noqa: E402

ORDER = ["a", "b", "c"]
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


class Pages(unittest.TestCase):
    def test_a_partial_run_keeps_the_other_rows_with_their_method(self) -> None:
        first = page.merged("", [line("a", 1), line("c", 8)], ["old", "disk"], ORDER)
        unmeasured = {"row": "c", "aim": ">= 2x", "peer_name": ""}
        second = page.merged(first, [line("b", 6), line("a", 4), line("a", 4, peer_name="before"), unmeasured],
                             ["new"], ORDER)
        self.assertEqual(second.splitlines()[2:], [
            "| `a` | t | 4 u | 2.00 x redis, 64 conn. | A |",
            "| `b` | t | 6 u | 3.00 x redis, 64 conn. | A |",
            "| `c` | t | 8 u | 4.00 x redis, 64 conn. | B |", "",
            "* Run A: new", "* Run B: old; disk"])
        third = page.merged(second, [line("c", 1)], ["newest"], ORDER)
        self.assertEqual(third.splitlines()[-2:], ["* Run A: newest", "* Run B: new"])
        self.assertEqual(page.merged(third, [line("a", 1), line("c", 8)], ["old", "disk"], ["a", "c"]), first)

    def test_the_tables_of_the_page_lose_no_row(self) -> None:
        for begin in (page.BEGIN, page.WORKERS):
            text = page.between(os.path.join(ROOT, page.PAGE), begin)[1]
            again = page.merged(text, [], [], [row.name for row in ROWS])
            self.assertEqual(again.partition("\n\n")[0], text.partition("\n\n")[0])

    def test_the_readme_has_only_what_its_run_measured(self) -> None:
        self.assertEqual(page.short([line("http.many", 4)], "how"), "")
        lines = [line("rpc.many", 9000, peer_name="before"), line("rpc.many", 9000, noisy=True), line("rpc.hot", 1)]
        self.assertEqual(page.short(lines, "how").splitlines()[2:], [
            "| 256 callers, the C client | 9,000 u | Redis (64 conn.): 2 |", "", "how"])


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
