#!/usr/bin/env python3
"""Tests tests/run.py itself. A program that fails, crashes, hangs, runs fewer cases than it announced or is
missing counts as failed, and no program outlives a run."""

import contextlib
import io
import os
import signal
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.insert(0, os.path.join(ROOT, "tests"))

import run  # noqa: E402
from runner import cases, processes  # noqa: E402
from runner.jobs import Job, all_jobs, units  # noqa: E402
from runner.scheduler import run_jobs  # noqa: E402
from runner.tiers import Tiers, read_table  # noqa: E402

PASSES = "[==========] Running 2 test(s).\n[ RUN      ] a\n[       OK ] a\n[ RUN      ] b\n[       OK ] b\n" \
         "[==========] 2 test(s) run.\n[  PASSED  ] 2 test(s).\n"
FAILS = "[==========] Running 2 test(s).\n[ RUN      ] a\n[       OK ] a\n[ RUN      ] b\n[  FAILED  ] b\n" \
        "[  PASSED  ] 1 test(s).\n[  FAILED  ] tests: 1 test(s), listed below:\n[  FAILED  ] b\n"
CRASHES = "[==========] Running 2 test(s).\n[ RUN      ] a\n[       OK ] a\n[ RUN      ] b\n"


class Counting(unittest.TestCase):
    def setUp(self):
        self.directory = self.enterContext(tempfile.TemporaryDirectory())
        self.enterContext(mock.patch.multiple(processes, ROOT=self.directory, LOGS=self.directory))
        self.said = self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        self.result = cases.Result()

    def program(self, name, text, ending="exit 0", read=cases.cmocka, needs=(), **more):
        return Job(name, ["sh", "-c", "cat << 'END'\n%sEND\n%s\n" % (text, ending)], read, needs, **more)

    def counts(self, *jobs, seconds=300):
        run_jobs(list(jobs), self.result, 2, seconds)
        return self.result.count()

    def test_counts_what_passes(self):
        self.assertEqual(self.counts(self.program("x", PASSES)), (2, 0))

    def test_a_job_in_the_background_is_waited_for_and_counted(self):
        self.assertEqual(self.counts(self.program("x", FAILS, "exit 1", only_computes=True)), (1, 1))

    def test_a_job_starts_after_the_build_that_it_needs(self):
        user = self.program("x", PASSES, "test -e made", needs=("build/x",))
        self.assertEqual(self.counts(user, self.program("build/x", "", "touch made", cases.build)), (2, 0))

    def test_a_failed_build_and_the_jobs_that_need_it_are_failed(self):
        user = self.program("x", PASSES, needs=("build/x",))
        self.assertEqual(self.counts(user, self.program("build/x", "", "exit 2", cases.build)), (0, 2))

    def test_cases_that_run_twice_have_to_run_twice(self):
        self.assertEqual(self.counts(self.program("x", PASSES + PASSES)), (2, 0))
        self.assertEqual(self.counts(self.program("y", PASSES + CRASHES, "exit 0"))[1], 1)
        self.assertEqual(self.counts(self.program("z", CRASHES + PASSES, "exit 0"))[1], 2)

    def test_a_failed_case_is_failed_and_named(self):
        self.assertEqual(self.counts(self.program("x", FAILS, "exit 1")), (1, 1))
        self.assertIn("x: b", self.result.failures())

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
        self.assertEqual(self.counts(Job("x", ["build/nowhere"], needs=())), (0, 1))

    def script(self, text, code):
        return self.counts(self.program("script", text, f"exit {code}", cases.summary))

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


class Choosing(unittest.TestCase):
    def setUp(self):
        table = read_table()
        self.tiers = Tiers(all_jobs("asan", 1, {name: row.tier for name, row in table.items()}), table)
        self.long = self.tiers.of_tier("long")

    def test_every_row_of_the_table_names_a_job(self):
        self.assertEqual(set(self.tiers.table) - set(map(self.tiers.row_of, self.tiers.jobs)), set())

    def test_every_job_is_in_exactly_one_tier(self):
        ran = [name for tier in ("quick", "full", "long") for name in self.tiers.of_tier(tier)]
        self.assertCountEqual(ran, [name for name, job in self.tiers.jobs.items() if not job.is_build])
        self.assertCountEqual([job.name for job in self.tiers.plan(ran)], self.tiers.jobs)

    def test_each_unit_test_runs_once_under_the_address_sanitizer(self):
        programs = [job.command[0] for job in self.tiers.jobs.values()]
        self.assertCountEqual([path for path in programs if path.startswith("build/asan/tests/unit/")],
                              ["build/asan/" + path for path in units()])

    def test_the_parts_make_up_the_long_tier(self):
        parts = [self.tiers.of_rows(self.tiers.part(number, 3)) for number in (1, 2, 3)]
        self.assertCountEqual(sum(parts, []), self.long)
        self.assertNotIn([], parts)

    def test_a_seed_repeats_its_sample_and_samples_reach_every_row_that_fits(self):
        samples = [self.tiers.sample(seed, run.SAMPLE_SECONDS) for seed in range(500)]
        self.assertEqual(self.tiers.sample(7, run.SAMPLE_SECONDS), samples[7])
        self.assertEqual(set(self.tiers.long_rows()) - set(sum(samples, [])), {"tsan", "lint/tidy-all"})
        self.assertLessEqual(max(sum(map(self.tiers.seconds_of, rows)) for rows in samples), run.SAMPLE_SECONDS)

    def test_a_misspelt_test_is_refused_with_similar_names(self):
        done = subprocess.run([sys.executable, ROOT + "/tests/run.py", "--test", "efects"], capture_output=True,
                              text=True, check=False)
        self.assertEqual(done.returncode, 2)
        self.assertIn("effects", done.stderr.split())


if __name__ == "__main__":
    unittest.main()
