#!/usr/bin/env python3
"""Runs every test stage and ends with one line "N passed, N failed".

    tests/run.py [--list] [--only STAGE,STAGE] [--seconds-per-fuzzer N] [--jobs N] [--first-seed N]

A stage builds what it needs, runs its programs and reports test cases by name. A case counts once,
however many builds (debug, release, asan, tsan) run it, and passes when it passes in all of them. A
program that is missing, crashes, hangs or does not build is a failed case of its own. Logs are in
build/test-logs/; the tail of a failed one is printed, and `seconds` there says how long each program
took. Standard library only.

Stages that only compute run behind the others, in the time that those spend waiting for servers and disks.
"""

import argparse
import concurrent.futures
import contextlib
import glob
import os
import random
import re
import resource
import signal
import subprocess
import sys
import threading
import time
import traceback

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
LOGS = os.path.join(ROOT, "build", "test-logs")
TAIL_LINES = 40
REPORT_LINES = 30  # holds both stacks of a race
REPORT = re.compile(r"(WARNING|ERROR): \w+Sanitizer|: runtime error: ")
SANITIZERS = {"TSAN_OPTIONS": "suppressions=tests/tsan.supp", "ASAN_OPTIONS": "detect_leaks=1:quarantine_size_mb=32",
              "LSAN_OPTIONS": "suppressions=tests/lsan.supp:print_suppressions=0"}
# The kernel shares time out between sessions first.
GIVE_WAY = '(echo 19 > /proc/self/autogroup) 2>/dev/null; exec "$@"'
CHILDREN: set[int] = set()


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


class Run:
    """One finished program: its exit code (None: timed out) and where its output is."""

    def __init__(self, code, log):
        self.code = code
        self.log = log

    def text(self):
        with open(self.log, errors="replace") as f:
            return f.read()

    def tail(self):
        """The end of it, and before that the first thing a sanitizer reported."""
        lines = self.text().splitlines()
        end = max(len(lines) - TAIL_LINES, 0)
        first = next((at for at, line in enumerate(lines[:end]) if REPORT.search(line)), end)
        shown = lines[first:min(first + REPORT_LINES, end)] + lines[end:]
        cut = ["    ... all of it in " + os.path.relpath(self.log, ROOT)] if end > 0 else []
        return "\n".join(cut + ["    " + line for line in shown])


def execute(command, log, seconds, env=None):
    """Runs in a process group of its own, so that a time-out takes its children along."""
    path = os.path.join(LOGS, re.sub(r"[^A-Za-z0-9._-]+", "-", log) + ".log")
    began = time.monotonic()
    with open(path, "wb") as out:
        child = subprocess.Popen(command, cwd=ROOT, stdout=out, stderr=subprocess.STDOUT,
                                 stdin=subprocess.DEVNULL, start_new_session=True,
                                 env={**os.environ, **(env or {})})
        CHILDREN.add(child.pid)
        try:
            code = child.wait(seconds)
        except subprocess.TimeoutExpired:
            code = None
        finally:
            CHILDREN.discard(child.pid)
            try:
                os.killpg(child.pid, signal.SIGKILL)
            except ProcessLookupError:
                pass
            child.wait()
        if code is None:
            out.write(b"\ntimed out after %d s\n" % seconds)
    with open(os.path.join(LOGS, "seconds"), "a") as times:
        times.write("%6.1f %s\n" % (time.monotonic() - began, log))
    return Run(code, path)


def how_it_ended(run):
    if run.code is None:
        return "timed out"
    if run.code < 0:
        return "killed by " + signal.Signals(-run.code).name
    return "exit code %d" % run.code


def sources(pattern):
    """Test programs by their names."""
    return sorted(p[:-2] for p in glob.glob("tests/%s.c" % pattern, root_dir=ROOT, recursive=True))


def has_threads(program):
    """Tests without any say so; the thread sanitizer has nothing to see there."""
    with open(os.path.join(ROOT, program + ".c")) as f:
        return "/* Threads: one. */" not in f.read()


def units(variant):
    return [p for p in sources("unit/**/test_*") if variant != "tsan" or has_threads(p)]


def stresses():
    return sources("stress/**/stress_*")


def fuzzers():
    return sources("fuzz/**/fuzz_*")


def binaries(variant, programs):
    return ["build/%s/%s" % (variant, p) for p in programs]


class Driver:
    """Of one stage. behind: its programs give way to all others, so they may take much longer."""

    def __init__(self, args: argparse.Namespace, result: Result, stage: str, behind: bool = False) -> None:
        self.args, self.result, self.stage, self.behind = args, result, stage, behind

    def execute(self, command: list[str], log: str, seconds: int, env: dict[str, str] | None = None) -> Run:
        if self.behind:
            command = ["nice", "-n", "19", "sh", "-c", GIVE_WAY, "sh", *command]
            seconds += 1500
        return execute(command, log, seconds, env)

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

    def build(self, variant):
        """The programs, those that tests in other languages use, and the libraries that several of these install."""
        return self.make("V=" + variant, "tools", "libraries", "typescript", log="build-" + self.stage)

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
            if not os.path.exists(os.path.join(ROOT, binary)):
                return program, None
            return program, self.execute([binary], "%s-%s" % (variant, program), seconds, SANITIZERS)

        count = 0
        with concurrent.futures.ThreadPoolExecutor(self.args.jobs + 1) as pool:
            for program, run in pool.map(one, programs):
                if run is None:
                    self.result.add(program, False, self.stage)
                    self.say("  FAILED %s: not built" % program)
                else:
                    count += self.cmocka_cases(program, run)
        return count

    def unit_stage(self, variant, seconds=600):
        """Builds no more than it runs: linking everything takes a minute in each build."""
        programs = units(variant)
        self.make("V=" + variant, *binaries(variant, programs), log="build-" + variant)
        return self.run_units(variant, programs, seconds)

    # ---- scripts that print unittest's summary or "N passed, N failed"

    def script(self, path, seconds, *words):
        run = self.execute([sys.executable, path, *words], path, seconds, self.binaries())
        return self.script_cases(path, run)

    def scripts(self, paths, seconds, *words):
        """One more at a time than there are jobs: they wait for their servers half of the time."""
        def one(path):
            return self.execute([sys.executable, path, *words], path, seconds, self.binaries())

        with concurrent.futures.ThreadPoolExecutor(self.args.jobs + 1) as pool:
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

    def binaries(self):
        build = os.path.join(ROOT, "build", "release", "cmd")
        return {"TROUPED": os.path.join(build, "trouped", "trouped"),
                "TROUPE": os.path.join(build, "troupe", "troupe"),
                "PYTHONDONTWRITEBYTECODE": "1"}


# ---- the stages, in the order in which people want to hear bad news --------------------------

def stage_debug(driver):
    return driver.unit_stage("debug")


def stage_release(driver):
    return driver.unit_stage("release")


def stage_lint(driver):
    """One case per check; the guards themselves have to go red on planted faults."""
    count = 0
    for check in ("fmt-check", "layers", "names", "headers", "prefixes", "purity", "tidy", "cppcheck", "lint-python",
                  "lint-typescript", "versions"):
        run = driver.execute(["make", "--no-print-directory", "-j%d" % driver.args.jobs, check],
                             "lint-" + check, 1800)
        if run.code == 0:
            driver.result.add("lint: " + check, True)
            count += 1
        else:
            driver.fail("lint: " + check, run)
    run = driver.execute(["sh", "tests/lint/selftest.sh"], "lint-selftest", 120)
    return count + driver.script_cases("tests/lint/selftest.sh", run)


def sanitized(driver: Driver, variant: str) -> int:
    """Unit tests and, beside them, what only a whole daemon does: turns of workers, and calls with tokens."""
    driver.make("V=" + variant, "trouped", log="build-daemon-" + variant)
    cases = {"tests/integration/workers.py": ["Calls", "Turns"], "tests/integration/tokens.py": ["OneNode", "Guessing"],
             "tests/integration/consumers.py": ["Projections", "Tokens"],
             "tests/integration/releases.py": ["Admission", "Dropping"]}
    env = {**driver.binaries(), **SANITIZERS, "TROUPED": "build/%s/cmd/trouped/trouped" % variant}
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        runs = {path: pool.submit(driver.execute, [sys.executable, path, *words], variant + "-" + path, 600, env)
                for path, words in cases.items()}
        return driver.unit_stage(variant) + sum(driver.script_cases(path, run.result()) for path, run in runs.items())


def stage_asan(driver):
    return sanitized(driver, "asan")


def stage_tsan(driver):
    count = sanitized(driver, "tsan")
    driver.make("V=tsan", *binaries("tsan", stresses()), log="build-stress")
    for program in stresses():
        run = driver.execute(["build/tsan/" + program], "tsan-" + program, 300, SANITIZERS)
        if run.code == 0:
            driver.result.add(program, True)
            count += 1
        else:
            driver.fail(program, run)
    return count


# Those that take a minute begin first, so that none of them runs on alone at the end.
LONG = r"manuals|cluster|projections|bank|test_rig|load|notes|calc\.|sdk_|consumers|rehearsal|pages"


def stage_integration(driver):
    """Scripts with test cases, of the programs and of the chaos runs' own tools; the others beside them
    are what they use."""
    driver.build("release")

    def has_cases(path):
        with open(os.path.join(ROOT, path)) as f:
            return "unittest.main" in f.read()

    paths = [path for folder in ("integration/*", "client/*", "chaos/test_*")
             for path in glob.glob("tests/%s.py" % folder, root_dir=ROOT) if has_cases(path)]
    return driver.scripts(sorted(paths, key=lambda path: (not re.search(LONG, path), path)), 900, "-v")


def stage_compat(driver):
    """What users stored with a release, and programs written against it, with what would be installed now."""
    prefix = os.path.join(ROOT, "build", "compat")
    if not driver.make("install", "PREFIX=" + prefix, log="install-compat"):
        return 0
    kits = sorted(glob.glob("tests/compat/*/check.py", root_dir=ROOT))
    return sum(driver.script(kit, 900, prefix) for kit in kits)


# What: program, folder of its kept seeds, new seeds, seconds that they may take.
SIMULATORS = {"groups": ("tests/sim/sim", 1000, 600), "clusters": ("tests/clustersim/clustersim", 500, 1200)}
NIGHTS = 10  # rows of the table in tests/clustersim/nights.c


def simulate(driver, what, program, seeds, seconds):
    """Seeds that failed once, new ones, and some twice."""
    binary = "build/release/" + program
    if not os.path.exists(os.path.join(ROOT, binary)):
        driver.result.add("sim of " + what, False, driver.stage)
        return 0
    jobs = "-j%d" % driver.args.jobs
    log = "sim-%s-" % what
    kept = os.path.join(os.path.dirname(program), "seeds.txt")
    twice = [driver.execute([binary, "-s", "1", "-n", "20", "-d"], log + "digest-%d" % i, 120) for i in (1, 2)]
    same = twice[0].code == 0 and len(twice[0].text()) > 0 and twice[0].text() == twice[1].text()
    new = [binary, jobs, "-s", str(driver.args.first_seed), "-n", str(seeds)]
    driver.say("  sim of %s, new seeds: %s" % (what, " ".join(new)))
    runs = {"sim of %s: seeds that failed once" % what: driver.execute([binary, jobs, "-f", kept], log + "kept", 120),
            "sim of %s: %d seeds" % (what, seeds): driver.execute(new, log + "new", seconds)}
    if what == "clusters":
        nights = [binary, "nights", jobs, "-n", str(NIGHTS)]
        runs["sim of clusters: nights when clocks change"] = driver.execute(nights, log + "nights", 300)
    driver.result.add("sim of %s: two runs of a seed are one" % what, same, driver.stage)
    if not same:
        driver.say("  FAILED sim of %s: two runs of 20 seeds differ: %sdigest-1.log, -2.log" % (what, log))
    for name, run in runs.items():
        if run.code == 0:
            driver.result.add(name, True)
        else:
            driver.fail(name, run)
    return sum(run.code == 0 for run in runs.values()) + same


def stage_sim(driver):
    """Whole groups of replicas, and whole clusters, in one thread from one seed."""
    driver.make("V=release", *["build/release/" + program for program, _, _ in SIMULATORS.values()], log="build-sim")
    return sum(simulate(driver, what, *how) for what, how in SIMULATORS.items())


def stage_fuzz(driver):
    """From a fixed seed; `make fuzz` takes new ones."""
    programs = fuzzers()
    driver.make("V=asan", *binaries("asan", programs), log="build-fuzz")
    seconds = driver.args.seconds_per_fuzzer

    def one(program):
        corpus = os.path.join("build", "corpus", program)
        os.makedirs(os.path.join(ROOT, corpus), exist_ok=True)
        binary = "build/asan/" + program
        if not os.path.exists(os.path.join(ROOT, binary)):
            return None
        return driver.execute([binary, "-seed=1", "-max_total_time=%d" % seconds, "-rss_limit_mb=2048",
                               "-artifact_prefix=" + os.path.join("build", "test-logs", ""), corpus],
                              program, seconds + 60)

    count = 0
    with concurrent.futures.ThreadPoolExecutor(driver.args.jobs) as pool:
        for program, run in zip(programs, pool.map(one, programs)):
            if run is None:
                driver.result.add(program, False, driver.stage)
                driver.say("  FAILED %s: not built" % program)
            elif run.code == 0:
                driver.result.add(program, True)
                count += 1
            else:
                driver.fail(program, run)
    return count


def stage_chaos(driver):
    """The short forms: a few kills, cuts and damages; `make chaos` is the long one."""
    path = "tests/chaos/short.py"
    if not os.path.exists(os.path.join(ROOT, path)):
        driver.result.add(path, False, driver.stage)
        driver.say("  FAILED %s: missing" % path)
        return 0
    driver.build("release")
    return driver.script(path, 2400)


def stage_conformance(driver):
    """The deploy matrix; a case is a row in one language."""
    driver.build("release")
    return driver.script("tests/conformance/run.py", 1500)


def stage_spin(driver):
    """Models of the protocol, whole; each planted fault has to be found."""
    return driver.script("tests/spin/run.py", 600)


def stage_explore(driver):
    """Every order of events in small groups of the real core, to the depths meant for here."""
    driver.build("release")
    jobs = min(driver.args.jobs, 4)

    def one(part):
        return driver.execute(["build/release/tests/explore/explore", "--quick", "--part", "%d/%d" % (part, jobs)],
                              "explore-%d" % part, 600)

    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        runs = enumerate(pool.map(one, range(jobs)))
        return sum(driver.script_cases("tests/explore %d" % part, run) for part, run in runs)


def stage_mutants(driver):
    """Rules of consensus broken one at a time; the tests have to notice each."""
    run = driver.execute([sys.executable, "tests/mutants/mutants.py", "--few"], "mutants", 300)
    total = re.findall(r"^(\d+) mutants, (\d+) killed$", run.text(), re.M)
    killed = int(total[-1][1]) if total else 0
    for i in range(killed):
        driver.result.add("mutants: killed %d" % (i + 1), True)
    if run.code != 0 or killed == 0:
        driver.fail("mutants", run)
    return killed


STAGES = {
    "debug": (stage_debug, "unit tests, debug build"),
    "release": (stage_release, "unit tests, release build"),
    "lint": (stage_lint, "format, layers, names, headers, prefixes, purity, clang-tidy, cppcheck"),
    "integration": (stage_integration, "daemon and command line, release build"),
    "compat": (stage_compat, "stores, programs and answers of earlier releases"),
    "conformance": (stage_conformance, "each kind of change to an application, as deploy and as rollback"),
    "chaos": (stage_chaos, "kill -9, power cut, damaged files: short forms"),
    "asan": (stage_asan, "unit tests, address and undefined behaviour sanitizers"),
    "tsan": (stage_tsan, "threaded parts, thread sanitizer"),
    "spin": (stage_spin, "models of membership change and hand-off, every state"),
    "mutants": (stage_mutants, "some broken rules of consensus, each seen by its test"),
    "explore": (stage_explore, "every order of events in small groups of the real Raft core"),
    "sim": (stage_sim, "groups of replicas on a simulated network and disk, from seeds"),
    "fuzz": (stage_fuzz, "each fuzzer for some seconds, with sanitizers"),
}
# The same tests as those of asan: only when named.
EXTRA = {"debug", "release"}
# They only compute, and nothing in them goes by the clock on the wall.
BEHIND = {"lint", "sim", "explore"}


def arguments():
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--list", action="store_true", help="name the stages")
    parser.add_argument("--only", default="", metavar="STAGE,STAGE", help="run just these")
    parser.add_argument("--seconds-per-fuzzer", type=int, default=3, metavar="N")
    parser.add_argument("--jobs", type=int, default=max(2, os.cpu_count() or 2), metavar="N")
    parser.add_argument("--first-seed", type=int, default=random.SystemRandom().randrange(1 << 32, 1 << 48),
                        metavar="N", help="of the simulators' new seeds (default: drawn for each run)")
    return parser.parse_args()


def cpu_seconds():
    """Of everything that was run and has ended."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def run_stage(driver: Driver) -> None:
    function, text = STAGES[driver.stage]
    driver.say("%s: %s" % (driver.stage, text))
    began = time.monotonic()
    try:
        count = function(driver)
    except Exception:  # a defect of this file must not look like a shorter test
        count = 0
        driver.result.add("stage " + driver.stage, False, driver.stage)
        driver.say(traceback.format_exc())
    bad = sum(where == driver.stage for _, where in driver.result.failures)
    driver.say("  %s: %d ok, %d failed, %.0f s" % (driver.stage, count, bad, time.monotonic() - began))


def run_stages(args: argparse.Namespace, result: Result, wanted: list[str]) -> None:
    """No two makes build in one folder at a time: the release comes first, and a stage waits for its own."""
    ahead = {"asan": units("asan") + fuzzers(), "tsan": units("tsan") + stresses()}
    built = {name: threading.Event() for name in ahead if name in wanted}
    behind = [name for name in wanted if name in BEHIND]

    def work_behind() -> None:
        for name, event in built.items():
            Driver(args, result, name, True).execute(
                ["make", "-k", "-j%d" % args.jobs, "V=" + name, "trouped", *binaries(name, ahead[name])],
                "ahead-" + name, 900)
            event.set()
        for name in behind:
            run_stage(Driver(args, result, name, True))

    if behind and behind != wanted:
        Driver(args, result, "first").build("release")
    thread = threading.Thread(target=work_behind, daemon=True)
    thread.start()
    for name in wanted:
        if event := built.get("asan" if name == "fuzz" else name):
            event.wait()
        if name not in BEHIND:
            run_stage(Driver(args, result, name))
    thread.join()


def main():
    args = arguments()
    if args.list:
        for name, (_, text) in STAGES.items():
            print("%-12s %s%s" % (name, text, " (only when named)" if name in EXTRA else ""))
        return 0
    wanted = [name for name in args.only.split(",") if name] or [name for name in STAGES if name not in EXTRA]
    for name in wanted:
        if name not in STAGES:
            print("no stage %s; there are: %s" % (name, ", ".join(STAGES)), file=sys.stderr)
            return 2
    os.chdir(ROOT)
    os.makedirs(LOGS, exist_ok=True)
    driver = Driver(args, Result(), "")
    start = time.monotonic()
    try:
        run_stages(args, driver.result, wanted)
    except KeyboardInterrupt:
        for pid in list(CHILDREN):
            with contextlib.suppress(ProcessLookupError):
                os.killpg(pid, signal.SIGTERM)
        os._exit(130)  # before a thread starts the next program
    if driver.result.failures:
        driver.say("\nfailed:")
        for name, where in driver.result.failures:
            driver.say("  %s [%s]" % (name, where))
    driver.say("%.0f s, %.0f of CPU" % (time.monotonic() - start, cpu_seconds()))
    passed, failed = driver.result.count()
    driver.say("%d passed, %d failed" % (passed, failed))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
