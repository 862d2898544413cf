#!/usr/bin/env python3
"""The verdict of soak.py finds what grows and what gets slower, and nothing in what only warms up."""
import unittest
from typing import Any, Callable

from soak import Minute, Use, judge

EVEN = Minute("any", 50, 2, 10, 900, 0, [Use(300, 350, 52)])


def found(minute_at: Callable[[int], Minute]) -> list[str]:
    return [text.split(" by thirds")[0] for holds, text in judge([minute_at(i) for i in range(60)]) if not holds]


def using(**figures: Any) -> Minute:
    return EVEN._replace(uses=[EVEN.uses[0]._replace(**figures)])


class Verdict(unittest.TestCase):
    def test_caches_that_fill_and_one_bad_minute_are_nothing(self) -> None:
        self.assertEqual(found(lambda i: using(memory_mb=100 + 10 * min(i, 20), threads=45 if i % 7 else 52)), [])
        self.assertEqual(found(lambda i: EVEN._replace(p99_ms=500 if i == 55 else 10)), [])

    def test_leaks(self) -> None:
        self.assertEqual(found(lambda i: using(memory_mb=300 + 2 * i)), ["node 1 memory_mb"])
        self.assertEqual(found(lambda i: using(descriptors=350 + 2 * i)), ["node 1 descriptors"])
        self.assertEqual(found(lambda i: using(threads=52 + i // 10)), ["node 1 threads"])

    def test_calls_get_slower_or_never_calm(self) -> None:
        self.assertEqual(found(lambda i: EVEN._replace(p99_ms=10 + i / 15)), ["p99 ms"])
        self.assertEqual(found(lambda i: EVEN._replace(calm_s=0) if i == 30 else EVEN),
                         ["1 faults were not over within their minute"])


if __name__ == "__main__":
    unittest.main()
