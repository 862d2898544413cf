"""Builds and runs test programs, and counts the cases in their output."""

import argparse
import compileall
import concurrent.futures
import os
import re
import sys

from . import processes
from .processes import Run, how_it_ended

SANITIZERS = {"TSAN_OPTIONS": "suppressions=tests/tsan.supp", "ASAN_OPTIONS": "detect_leaks=1:quarantine_size_mb=32",
              "LSAN_OPTIONS": "suppressions=tests/lsan.supp:print_suppressions=0"}
# Recording the whole stack of each allocation takes an eighth of the time of a test with a store. `make t` does it.
SHORT_STACKS = {**SANITIZERS, "ASAN_OPTIONS": SANITIZERS["ASAN_OPTIONS"] + ":malloc_context_size=3"}
SCRIPT_ENV = {"TROUPED": os.path.join(processes.ROOT, "build/release/cmd/trouped/trouped"),
              "TROUPE": os.path.join(processes.ROOT, "build/release/cmd/troupe/troupe"),
              "PYTHONDONTWRITEBYTECODE": "1"}
# The kernel divides CPU time among sessions first, so `nice` alone would do nothing.
YIELD_CPU = '(echo 19 > /proc/self/autogroup) 2>/dev/null; exec "$@"'


class Result:
    """The cases of all stages so far: name -> passed everywhere."""

    def __init__(self):
        self.cases = {}
        self.failures = []

    def add(self, name, passed, where=""):
        self.cases[name] = self.cases.get(name, True) and passed
        if not passed:
            self.failures.append((name, where))

    def count(self):
        passed = sum(self.cases.values())
        return passed, len(self.cases) - passed


class Driver:
    """Builds and runs the programs of one stage. In the background they yield the CPU, and get more time."""

    def __init__(self, args: argparse.Namespace, result: Result, stage: str, background: bool = False) -> None:
        self.args, self.result, self.stage, self.background = args, result, stage, background

    def execute(self, command: list[str], log: str, seconds: int, env: dict[str, str] | None = None) -> Run:
        if self.background:
            command = ["nice", "-n", "19", "sh", "-c", YIELD_CPU, "sh", *command]
            seconds += 1500
        return processes.execute(command, log, seconds, env)

    # ---- reporting

    def say(self, text):
        print(text, flush=True)

    def fail(self, name, run, why=None):
        self.result.add(name, False, self.stage)
        self.say("  FAILED %s (%s)\n%s" % (name, why or how_it_ended(run), run.tail()))

    # ---- building

    def make(self, *words, log, seconds=900):
        """True when it built. A failed build is one failed case."""
        run = self.execute(["make", "--no-print-directory", "-k", "-j%d" % self.args.jobs, *words], log, seconds)
        if run.code != 0:
            self.fail("build " + " ".join(words), run)
        return run.code == 0

    def build(self, *more):
        """Builds the release's programs, the tools that scripts use, and the libraries that some of them install."""
        # Scripts write no bytecode, so each of them, and each of their workers, would compile what it imports.
        compileall.compile_dir(os.path.join(processes.ROOT, "sdk/python/troupe"), quiet=1)
        for folder in ("tests/integration", "tests/client", "tests/chaos"):
            compileall.compile_dir(os.path.join(processes.ROOT, folder), maxlevels=0, quiet=1)
        return self.make("V=release", "tools", "libraries", *more, log="build-" + self.stage)

    # ---- cmocka

    def cmocka_cases(self, program, run):
        """Each case by its line; a program that says less than it should is a failed case. A program
        may run its cases several times (on each kind of store), each time with a promise."""
        _, *groups = re.split(r"Running (\d+) test\(s\)", run.text())
        count, whole, all_failed = 0, bool(groups), set()
        for promised, text in zip(groups[::2], groups[1::2]):
            passed = re.findall(r"^\[ +OK \] (\S+)", text, re.M)
            failed = set(re.findall(r"^\[  (?:FAILED|ERROR)  \] (\S+)$", text, re.M))
            skipped = set(re.findall(r"^\[  SKIPPED \] (\S+)$", text, re.M))
            for name in passed:
                self.result.add("%s: %s" % (program, name), True)
            for name in sorted(failed):
                self.result.add("%s: %s" % (program, name), False, self.stage)
            whole &= len(set(passed)) + len(failed) + len(skipped) >= int(promised)
            count += len(set(passed))
            all_failed |= failed
        if all_failed:
            self.say("  FAILED %s: %s\n%s" % (program, ", ".join(sorted(all_failed)), run.tail()))
        elif run.code != 0 or not whole:
            self.fail(program, run, None if run.code != 0 else "ran fewer cases than it promised")
        return count

    def run_units(self, variant, programs, seconds):
        """One more at a time than there are jobs: they wait for disks and for other threads."""
        def one(program):
            binary = os.path.join("build", variant, program)
            if not os.path.exists(os.path.join(processes.ROOT, binary)):
                return program, None
            return program, self.execute([binary], "%s-%s" % (variant, program), seconds, SHORT_STACKS)

        count = 0
        with concurrent.futures.ThreadPoolExecutor(self.args.jobs + 1) as pool:
            for program, run in pool.map(one, programs):
                if run is None:
                    self.result.add(program, False, self.stage)
                    self.say("  FAILED %s: not built" % program)
                else:
                    count += self.cmocka_cases(program, run)
        return count

    # ---- scripts that print unittest's summary or "N passed, N failed"

    def script(self, path, seconds, *words):
        run = self.execute([sys.executable, path, *words], path, seconds, SCRIPT_ENV)
        return self.script_cases(path, run)

    def scripts(self, paths, seconds, *words):
        """Two more at a time than there are jobs: they wait for their servers most of the time. That also leaves
        the background enough work for the idle time of the later stages."""
        def one(path):
            return self.execute([sys.executable, path, *words], path, seconds, SCRIPT_ENV)

        with concurrent.futures.ThreadPoolExecutor(self.args.jobs + 2) as pool:
            return sum(self.script_cases(path, run) for path, run in zip(paths, pool.map(one, paths)))

    def script_cases(self, path, run):
        text = run.text()
        own = re.findall(r"^(\d+) passed, (\d+) failed$", text, re.M)
        ran = sum(int(n) for n in re.findall(r"^Ran (\d+) tests?", text, re.M))
        skipped = sum(int(n) for n in re.findall(r"\bskipped=(\d+)", text))
        passed = bad = 0
        if ran:
            bad = sum(int(n) for n in re.findall(r"\b(?:failures|errors|unexpected successes)=(\d+)", text))
            passed = ran - bad - skipped
        elif own:
            passed, bad = int(own[-1][0]), int(own[-1][1])
        names = [n.strip() for n in re.findall(r"^(?:FAIL|ERROR): ([^(\n]+)", text, re.M)]
        for i in range(passed):
            self.result.add("%s: passed %d" % (path, i + 1), True)
        for i in range(bad):
            name = names[i] if i < len(names) else "failed %d" % (i + 1)
            self.result.add("%s: %s" % (path, name), False, self.stage)
        if bad:
            self.say("  FAILED %s: %d of %d\n%s" % (path, bad, passed + bad, run.tail()))
        elif run.code != 0 or passed + skipped == 0:
            self.fail(path, run, None if run.code != 0 else "no test case found in its output")
        if skipped:
            self.say("  %s: %d skipped" % (path, skipped))
        return passed
