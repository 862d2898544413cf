#!/usr/bin/env python3
"""Runs a tier of the tests, some of their jobs, or one test. A tier ends with the line "N passed, N failed".

`make test`, `make test-full` and `make t` call this program; CONTRIBUTING.md describes them. runner/jobs.py lists
the jobs, and runner/tiers.txt gives each its tier. A program that is missing, crashes, hangs or does not build is a
failed case of its own. Logs are in build/test-logs/, where `seconds` has the time and the CPU time of each job.
"""

import argparse
import compileall
import difflib
import json
import os
import random
import resource
import sys
import time

sys.dont_write_bytecode = True

from runner import processes  # noqa: E402
from runner.cases import Result  # noqa: E402
from runner.jobs import SANITIZERS, SCRIPT_ENV, all_jobs, built, scripts, stresses, units  # noqa: E402
from runner.scheduler import run_jobs  # noqa: E402
from runner.tiers import Tiers, is_within, read_table  # noqa: E402

SAMPLE_SECONDS = 100  # of CPU for the long tier, in each run of the full tier


def part(text: str) -> tuple[int, int]:
    number, count = map(int, text.split("/"))
    if not 1 <= number <= count:
        raise ValueError(text)
    return number, count


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description="Runs a tier of the tests, some of their jobs, or one test.")
    parser.add_argument("--tier", choices=("quick", "full", "long"), default="quick", help="(default: quick)")
    parser.add_argument("--part", type=part, default=(1, 1), metavar="N/COUNT", help="only this part of the long tier")
    parser.add_argument("--only", default="", metavar="JOB,GROUP", help="run these instead of a tier")
    parser.add_argument("--list", action="store_true", help="list the jobs with their tiers")
    parser.add_argument("--resume", action="store_true", help="count the cases of the previous run too")
    parser.add_argument("--test", metavar="NAME", help="run only the tests of this name, and show their output")
    parser.add_argument("--case", default="", metavar="WORD", help="with --test: only cases whose name contains WORD")
    parser.add_argument("--variant", default="release", help="the build of the unit tests (default: release)")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1 << 32, 1 << 48), metavar="N",
                        help="chooses the sample of the long tier, and the simulators' new seeds (default: random)")
    return parser.parse_args()


def choose(args: argparse.Namespace, tiers: Tiers) -> list[str]:
    """Returns the names of the jobs to run."""
    if args.only:
        names: list[str] = []
        for group in args.only.split(","):
            found = [name for name in tiers.jobs if is_within(name, group)]
            if not found:
                sys.exit(f"no job or group is named '{group}'; tests/run.py --list shows them")
            names += found
        return names
    if args.tier == "quick":
        return tiers.of_tier("quick")
    rows = tiers.part(*args.part) if args.tier == "long" else tiers.sample(args.seed, SAMPLE_SECONDS)
    print(f"--seed {args.seed}; from the long tier: {' '.join(rows)}", flush=True)
    return tiers.of_rows(rows) + (tiers.of_tier("full") if args.tier == "full" else [])


def compile_libraries() -> None:
    """Scripts write no bytecode, so each of them, and each of their workers, would compile what it imports."""
    compileall.compile_dir("sdk/python/troupe", quiet=1)
    for directory in ("tests/integration", "tests/client", "tests/chaos"):
        compileall.compile_dir(directory, maxlevels=0, quiet=1)


def test_name(path: str) -> str:
    return os.path.basename(path).removesuffix(".py").removesuffix(".c").removeprefix("test_")


def run_one(args: argparse.Namespace) -> int:
    """Builds and runs each test that has the name, or the path, in args.test."""
    known = units() + stresses() + scripts()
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
            command, env = built(args.variant, [path]), {**SANITIZERS, "CASES": "*%s*" % args.case}
            targets = ["V=" + args.variant, *command]
        make = ["make", "--no-print-directory", "-s", *targets]
        failed |= processes.supervise(make, None, None) != 0 or processes.supervise(command, None, None, env) != 0
    return int(failed)


def main() -> int:
    args = arguments()
    os.chdir(processes.ROOT)
    # No test needs the machine's own CAs, and Node.js would spend 0.1 s on reading them at each start.
    os.environ.pop("NODE_EXTRA_CA_CERTS", None)
    os.environ["TROUPE_CONTEXT"] = "none"  # No test may call the cluster of a developer's selected context.
    # Without make, the tests get the same runtimes.
    os.environ["PATH"] = "{0}/venv/bin:{0}/runtimes/bin:{1}".format(os.path.abspath("build"), os.environ["PATH"])
    os.makedirs(processes.LOGS, exist_ok=True)
    processes.exit_on_signals()
    if args.test is not None:
        return run_one(args)
    table = read_table()
    tiers = Tiers(all_jobs(args.variant, args.seed, {name: row.tier for name, row in table.items()}), table)
    if args.list:
        print("\n".join(f"{tiers.tier_of(name):6} {name}" for name, job in tiers.jobs.items() if not job.is_build))
        return 0
    result, saved = Result(), os.path.join(processes.LOGS, "cases.json")
    if args.resume:
        with open(saved) as file:
            result.cases = json.load(file)
    start = time.monotonic()
    compile_libraries()
    run_jobs(tiers.plan(choose(args, tiers)), result, os.process_cpu_count() or 1)
    with open(saved, "w") as file:
        json.dump(result.cases, file)
    if result.failures():
        print("\nfailed:", *result.failures(), sep="\n  ")
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    print(f"{time.monotonic() - start:.0f} s, {used.ru_utime + used.ru_stime:.0f} of CPU")
    passed, failed = result.count()
    print(f"{passed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
