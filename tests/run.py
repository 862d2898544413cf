#!/usr/bin/env python3
"""Runs a tier of the tests, some stages, or one test. A tier ends with the line "N passed, N failed".

`make test`, `make test-full` and `make t` call this program; CONTRIBUTING.md describes them.

A stage builds what it needs, runs its programs and reports test cases by name. A case counts once,
however many builds (debug, release, asan, tsan) run it, and passes when it passes in all of them. A
program that is missing, crashes, hangs or does not build is a failed case of its own. Logs are in
build/test-logs/; the tail of a failed one is printed, and `seconds` there says how much time and
CPU each program took. Standard library only.

Stages that only compute run in the background, while the others wait for servers and disks.
"""

import argparse
import difflib
import json
import os
import random
import resource
import sys
import threading
import time
import traceback

sys.dont_write_bytecode = True

from runner import processes  # noqa: E402
from runner.driver import SANITIZERS, SCRIPT_ENV, Driver, Result  # noqa: E402
from runner.stages import BACKGROUND, BESIDE, STAGES, TIERS, binaries, fuzzers, scripts, stresses, units  # noqa: E402


def arguments():
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--tier", choices=TIERS, default="quick", help="the tier to run (default: quick)")
    parser.add_argument("--only", default="", metavar="STAGE,STAGE", help="run these stages instead of a tier")
    parser.add_argument("--list", action="store_true", help="list the stages")
    parser.add_argument("--resume", action="store_true", help="count the cases of the previous run too")
    parser.add_argument("--test", metavar="NAME", help="run only the tests of this name, and show their output")
    parser.add_argument("--case", default="", metavar="WORD", help="with --test: only cases whose name contains WORD")
    parser.add_argument("--variant", default="debug", help="the build of the unit tests (default: debug)")
    parser.add_argument("--seconds-per-fuzzer", type=int, default=3, metavar="N")
    parser.add_argument("--jobs", type=int, default=max(2, os.cpu_count() or 2), metavar="N")
    parser.add_argument("--first-seed", type=int, default=random.SystemRandom().randrange(1 << 32, 1 << 48),
                        metavar="N", help="the first new seed of the simulators (default: random)")
    return parser.parse_args()


def cpu_seconds():
    """Returns the CPU time of all programs that have ended."""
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
    """No two makes build in one directory at once: the release comes first, and a stage waits for its own build."""
    ahead = {"asan": units("asan") + fuzzers(), "tsan": units("tsan") + stresses()}
    built = {name: threading.Event() for name in ahead if name in wanted}
    background = [name for name in wanted if name in BACKGROUND]

    def work_in_background() -> None:
        for name, event in built.items():
            Driver(args, result, name, True).execute(
                ["make", "-k", "-j%d" % args.jobs, "V=" + name, "trouped", *binaries(name, ahead[name])],
                "ahead-" + name, 900)
            event.set()
        for name in background:
            run_stage(Driver(args, result, name, True))

    if background and background != wanted:
        Driver(args, result, "first").build("typescript")
    thread = threading.Thread(target=work_in_background, daemon=True)
    thread.start()
    beside = {name: other for name, other in BESIDE.items() if name in wanted and other in wanted}
    for name in wanted:
        if event := built.get("asan" if name == "fuzz" else name):
            event.wait()
        if name in beside:
            other = threading.Thread(target=run_stage, args=(Driver(args, result, beside[name], True),), daemon=True)
            other.start()
            run_stage(Driver(args, result, name))
            other.join()
        elif name not in BACKGROUND and name not in beside.values():
            run_stage(Driver(args, result, name))
    thread.join()


def test_name(path: str) -> str:
    return os.path.basename(path).removesuffix(".py").removesuffix(".c").removeprefix("test_")


def run_one(args: argparse.Namespace) -> int:
    """Builds and runs each test that has the name, or the path, in args.test."""
    known = units("debug") + stresses() + scripts()
    if os.path.isfile(args.test):
        found = [path for path in known if path == os.path.relpath(args.test).removesuffix(".c")]
    else:
        found = [path for path in known if test_name(path) == test_name(args.test)]
    if not found:
        names = sorted(set(map(test_name, known)))
        near = [name for name in names if args.test in name] or difflib.get_close_matches(args.test, names, 9, 0.5)
        print("no test is named '%s'; similar names: %s" % (args.test, " ".join(near or names)), file=sys.stderr)
        return 2
    failed = False
    for path in found:
        if path.endswith(".py"):
            targets = ["V=release", "tools", "libraries"]
            command, env = [sys.executable, path, "-v", *(["-k", args.case] if args.case else [])], SCRIPT_ENV
        else:
            command, env = binaries(args.variant, [path]), {**SANITIZERS, "CASES": "*%s*" % args.case}
            targets = ["V=" + args.variant, *command]
        make = ["make", "--no-print-directory", "-s", "-j%d" % args.jobs, *targets]
        failed |= processes.supervise(make, None, None) != 0 or processes.supervise(command, None, None, env) != 0
    return int(failed)


def main():
    args = arguments()
    if args.list:
        for name, (_, text) in STAGES.items():
            print("%-12s %-6s %s" % (name, next((tier for tier in TIERS if name in TIERS[tier]), "-"), text))
        return 0
    wanted = [name for name in args.only.split(",") if name] or TIERS[args.tier]
    for name in wanted:
        if name not in STAGES:
            print("no stage is named '%s'; the stages are: %s" % (name, ", ".join(STAGES)), file=sys.stderr)
            return 2
    os.chdir(processes.ROOT)
    # No test needs the machine's own CAs, and Node.js would spend 0.1 s on reading them at each start.
    os.environ.pop("NODE_EXTRA_CA_CERTS", None)
    os.environ["TROUPE_CONTEXT"] = "none"  # No test may call the cluster of a developer's selected context.
    os.makedirs(processes.LOGS, exist_ok=True)
    processes.exit_on_signals()
    if args.test is not None:
        return run_one(args)
    result, saved = Result(), os.path.join(processes.LOGS, "cases.json")
    if args.resume:
        with open(saved) as f:
            result.cases = json.load(f)
    start = time.monotonic()
    run_stages(args, result, wanted)
    with open(saved, "w") as f:
        json.dump(result.cases, f)
    if result.failures:
        print("\nfailed:")
        for name, where in result.failures:
            print("  %s [%s]" % (name, where))
    print("%.0f s, %.0f of CPU" % (time.monotonic() - start, cpu_seconds()))
    passed, failed = result.count()
    print("%d passed, %d failed" % (passed, failed))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
