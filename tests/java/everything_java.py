#!/usr/bin/env python3
"""One sequence of tests/chaos/everything.py --java."""
import subprocess
import sys
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tests/chaos"))
from everything import Steps, play  # noqa: E402


class InJava(unittest.TestCase):
    def test_payments_and_removals_outlast_a_deploy_and_its_rollback(self):
        subprocess.run(["make", "-s", "-C", ROOT, "java"], check=True)
        Steps.has_java = True
        steps = ("open; open; rename 0; mail 0 1; pay 0 1; pay_later 1 0; deploy; note 0; pay_later 0 1; deploy; "
                 "rebuild_view; erase 0; close 1; sweep")
        self.assertIsNone(play(steps.split("; "), 1)[0])


if __name__ == "__main__":
    unittest.main()
