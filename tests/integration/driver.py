#!/usr/bin/env python3
"""Tests tests/run.py itself. A program that fails, crashes, hangs, runs fewer cases than it announced or is
missing counts as failed, and no program outlives a run."""

import contextlib
import io
import os
import signal
import stat
import subprocess
import sys
import tempfile
import types
import unittest
from unittest import mock

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.insert(0, os.path.join(ROOT, "tests"))

import run  # noqa: E402
from runner import processes, stages  # noqa: E402

PASSES = "[==========] Running 2 test(s).\n[ RUN      ] a\n[       OK ] a\n[ RUN      ] b\n[       OK ] b\n" \
         "[==========] 2 test(s) run.\n[  PASSED  ] 2 test(s).\n"
FAILS = "[==========] Running 2 test(s).\n[ RUN      ] a\n[       OK ] a\n[ RUN      ] b\n[  FAILED  ] b\n" \
        "[  PASSED  ] 1 test(s).\n[  FAILED  ] tests: 1 test(s), listed below:\n[  FAILED  ] b\n"
CRASHES = "[==========] Running 2 test(s).\n[ RUN      ] a\n[       OK ] a\n[ RUN      ] b\n"


class DriverTest(unittest.TestCase):
    def setUp(self):
        self.directory = tempfile.TemporaryDirectory()
        self.addCleanup(self.directory.cleanup)
        self.enterContext(mock.patch.multiple(processes, ROOT=self.directory.name, LOGS=self.directory.name))
        self.driver = run.Driver(types.SimpleNamespace(jobs=2, seconds_per_fuzzer=1), run.Result(), "test")
        self.said = io.StringIO()
        redirect = contextlib.redirect_stdout(self.said)
        redirect.__enter__()
        self.addCleanup(redirect.__exit__, None, None, None)

    def program(self, name, text, ending="exit 0"):
        path = os.path.join(self.directory.name, "build", "debug", name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w") as f:
            f.write("#!/bin/sh\ncat << 'END'\n%sEND\n%s\n" % (text, ending))
        os.chmod(path, os.stat(path).st_mode | stat.S_IXUSR)
        return name

    def counts(self, *programs, seconds=300):
        self.driver.run_units("debug", programs, seconds)
        return self.driver.result.count()

    def test_counts_what_passes(self):
        self.assertEqual(self.counts(self.program("x", PASSES)), (2, 0))

    def test_a_stage_that_runs_in_the_background_is_waited_for_and_counted(self) -> None:
        run.run_stages(self.driver.args, self.driver.result, ["lint"])  # This directory has no Makefile.
        self.assertEqual(self.driver.result.failures[-1], ("tests/lint/selftest.sh", "lint"))
        self.assertEqual(self.driver.result.count()[0], 0)

    def test_cases_that_run_twice_have_to_run_twice(self):
        self.assertEqual(self.counts(self.program("x", PASSES + PASSES)), (2, 0))
        self.assertEqual(self.counts(self.program("y", PASSES + CRASHES, "exit 0"))[1], 1)
        self.assertEqual(self.counts(self.program("z", CRASHES + PASSES, "exit 0"))[1], 2)

    def test_a_failed_case_is_failed_and_named(self):
        self.assertEqual(self.counts(self.program("x", FAILS, "exit 1")), (1, 1))
        self.assertIn("x: b", [name for name, _ in self.driver.result.failures])

    def test_a_case_that_fails_in_one_build_is_failed(self):
        self.counts(self.program("x", PASSES))
        self.assertEqual(self.counts(self.program("x", FAILS, "exit 1")), (1, 1))
        self.assertEqual(self.counts(self.program("x", PASSES)), (1, 1))

    def test_a_crash_is_failed(self):
        self.assertEqual(self.counts(self.program("x", CRASHES, "kill -SEGV $$")), (1, 1))
        self.assertIn("SIGSEGV", self.said.getvalue())

    def test_an_early_end_with_code_0_is_failed(self):
        self.assertEqual(self.counts(self.program("x", CRASHES)), (1, 1))

    def test_a_good_end_with_a_bad_code_is_failed(self):
        self.assertEqual(self.counts(self.program("x", PASSES, "exit 66")), (2, 1))

    def test_a_hang_is_failed(self):
        self.assertEqual(self.counts(self.program("x", CRASHES, "sleep 600"), seconds=1)[1], 1)

    def test_a_missing_program_is_failed(self):
        self.assertEqual(self.counts("nowhere"), (0, 1))

    def script(self, text, code):
        log = os.path.join(self.directory.name, "script.log")
        with open(log, "w") as f:
            f.write(text)
        self.driver.script_cases("script.py", processes.Run(code, log))
        return self.driver.result.count()

    def test_unittest_summaries(self):
        self.assertEqual(self.script("Ran 5 tests in 1.0s\n\nOK (skipped=2)\n", 0), (3, 0))

    def test_unittest_failures(self):
        text = "FAIL: test_a (x)\nERROR: test_b (x)\nRan 5 tests in 1s\n\nFAILED (failures=1, errors=1)\n"
        self.assertEqual(self.script(text, 1), (3, 2))

    def test_own_summaries(self):
        self.assertEqual(self.script("  Ran 7 tests in 1s\n4 passed, 1 failed\n", 1), (4, 1))

    def test_a_script_that_says_nothing_is_failed(self):
        self.assertEqual(self.script("", 0), (0, 1))

    def test_a_script_that_dies_is_failed(self):
        self.assertEqual(self.script("Traceback\n", 1), (0, 1))


# Starts three servers that are hard to find: in a new session, without a parent, and without an environment.
# Each keeps the standard output open, so the reader sees its end only when all have died.
SERVERS = "setsid sleep 600 & (setsid sleep 600 &); env -i setsid sleep 600 & echo started; "
RUNNER = "from runner import processes as p; import sys; p.exit_on_signals(); p.supervise(sys.argv[1:], None, None)"


class Leftovers(unittest.TestCase):
    def start(self, script):
        runner = subprocess.Popen([sys.executable, "-Bc", RUNNER, "sh", "-c", script], cwd=ROOT + "/tests",
                                  stdout=subprocess.PIPE, text=True)
        self.addCleanup(runner.stdout.close)
        self.assertEqual(runner.stdout.readline(), "started\n")
        return runner

    def assert_all_have_ended(self, runner):
        os.set_blocking(runner.stdout.fileno(), False)
        self.assertEqual(os.read(runner.stdout.fileno(), 1), b"")  # raises BlockingIOError while one is alive

    def test_an_interrupted_run_leaves_no_process(self):
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            runner = self.start(SERVERS + "wait")
            runner.send_signal(number)
            self.assertEqual(runner.wait(300), 128 + number)
            self.assert_all_have_ended(runner)

    def test_a_program_that_ends_leaves_no_process(self):
        runner = self.start("(setsid sleep 600 &); echo started")
        self.assertEqual(runner.wait(300), 0)
        self.assert_all_have_ended(runner)


class Tiers(unittest.TestCase):
    def test_every_script_is_in_exactly_one_tier(self):
        ran = []
        driver = types.SimpleNamespace(build=lambda *_: True, scripts=lambda paths, *_: ran.extend(paths))
        for tier, stage in (("quick", "smoke"), ("full", "integration")):
            self.assertIn(stage, stages.TIERS[tier])
            stages.STAGES[stage][0](driver)
        self.assertEqual(sorted(ran), stages.scripts())

    def test_a_misspelt_test_is_refused_with_similar_names(self):
        done = subprocess.run([sys.executable, ROOT + "/tests/run.py", "--test", "efects"], capture_output=True,
                              text=True, check=False)
        self.assertEqual(done.returncode, 2)
        self.assertIn("effects", done.stderr.split())


if __name__ == "__main__":
    unittest.main()
