#!/usr/bin/env python3
"""`make release-check` resumes, and takes neither a failure nor a skipped part for a pass."""
import contextlib
import io
import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from node import ROOT

sys.path.insert(0, os.path.join(ROOT, "tests"))
import release_check  # noqa: E402


class LongRuns(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))
        ran = self.folder / "ran"
        self.checks = {"good": f"echo good >> {ran}", "bad": f"echo bad >> {ran}; test -e {self.folder}/fixed",
                       "partial": f"echo partial >> {ran}; echo 'mangos: skipped, no Go compiler'"}

    def check(self, commit, *names):
        """Returns whether all have passed, which have run, and the outcomes in the table."""
        (self.folder / "ran").write_text("")
        with contextlib.redirect_stdout(io.StringIO()) as out:
            passed = release_check.check(self.checks, list(names or self.checks), self.folder, lambda: commit)
        return passed, (self.folder / "ran").read_text().split(), re.findall(r"(?m)^\| \w+ \| (.*?) \|", out.getvalue())

    def test_a_second_run_repeats_only_what_has_not_passed(self):
        self.assertEqual(self.check("a"), (False, ["good", "bad", "partial"], ["passed", "FAILED", "incomplete"]))
        (self.folder / "fixed").touch()
        self.assertEqual(self.check("a"), (False, ["bad", "partial"], ["passed", "passed", "incomplete"]))

    def test_a_result_counts_only_for_its_commit(self):
        self.check("a")
        for commit in "b", "", "":
            self.assertEqual(self.check(commit, "good"), (True, ["good"], ["passed", "not run", "not run"]))

    def test_a_result_does_not_count_if_the_sources_changed_meanwhile(self):
        with contextlib.redirect_stdout(io.StringIO()):
            self.assertFalse(release_check.check(self.checks, ["good"], self.folder, iter("ab").__next__))
        self.assertEqual(self.check("a", "good")[1], ["good"])

    def test_each_runners_way_of_skipping_is_noticed(self):
        for line in "OK (skipped=2)", "models not verified, skipped=1", "power cut: SKIPPED, 3 s":
            self.assertRegex(line, release_check.SKIPPED)

    def test_the_parts_of_chaos_leave_out_no_run(self):
        table = Path(ROOT, "tests/chaos/all.py").read_text().partition("FULL = (")[2].partition("\n)")[0]
        programs = {name.replace("CLUSTERSIM", "clustersim") for name in re.findall(r'\["?([\w.]+)', table)}
        self.assertCountEqual(" ".join(release_check.CHAOS.values()).split(), programs)

    def test_every_check_names_targets_and_scripts_that_exist(self):
        commands = "\n".join(release_check.CHECKS.values())
        rules = subprocess.run(["make", "-C", ROOT, "-pn", "help"], text=True, capture_output=True).stdout
        for target in re.findall(r"\bmake (?:-j\S+ )?([a-z][\w-]*)", commands):
            self.assertIn(f"\n{target}:", rules)
        for script in re.findall(r"tests/\S+\.py", commands):
            self.assertTrue(Path(ROOT, script).exists(), script)


if __name__ == "__main__":
    unittest.main()
