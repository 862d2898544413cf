#!/usr/bin/env python3
"""The load test of the flight system over HTTP, on nodes of this machine: docs/flight-benchmark.md.

Without options it is the published protocol, which takes hours. Results are added to those of earlier
runs in the same folder, and always say what was shortened. Ends with 1 if a run does not count.
BENCH_DIR=/var/tmp holds the stores; BENCH_BUILD names programs that are built already."""

import argparse
import json
import math
import os
import re
import subprocess
import sys
from typing import Callable, Iterator, Union

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.dirname(HERE)]

import published  # noqa: E402
from machine import CORES, filesystem, processor  # noqa: E402
from node import Absent, end_cleanly  # noqa: E402
from plots import plots  # noqa: E402
from scenarios import FOLDER, ROOT, Nodes, Reading, Schedule, Writing  # noqa: E402
from tables import Result, count_of, key, markdown, number, title  # noqa: E402

PAGE = os.path.join(ROOT, "docs", "flight-benchmark.md")
BEGIN, END = "<!-- bench/thesis/run.py writes from here -->\n", "<!-- to here -->\n"
SOURCE = ("2015: Dębski and Szczepanik, *Scalable Architecture of Cloud Application Based on CQRS and Event Sourcing* "
          "(AGH, 2015), on virtual machines of that year with 4 cores a node, over a network. Troupe: all nodes and "
          "the load on one machine, every command synced before its answer.\n\n")


def whole(least: int, most: int) -> Callable[[str], int]:
    def read(text: str) -> int:
        if not re.fullmatch(r"\s*[0-9]+\s*", text) or not least <= int(text) <= most:
            raise argparse.ArgumentTypeError(f"expected a whole number from {least} to {most}, found {text!r}")
        return int(text)
    return read


def seconds(text: str) -> float:
    if not math.isfinite(float(text)) or not 0 <= float(text) <= 3600:
        raise argparse.ArgumentTypeError(f"expected 0 to 3600 seconds, found {text!r}")
    return float(text)


def load(text: str) -> tuple[int, int]:
    users, times, legs = text.lower().replace("×", "x").partition("x")
    if not times:
        raise argparse.ArgumentTypeError(f"expected USERSxLEGS like 1250x750, found {text!r}")
    return whole(1, 8000)(users), whole(1, 9999)(legs)


def options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("scenario", type=str.lower, choices=["write", "read", "report"], help="report: only writes what there is anew")
    add("--nodes", type=whole(1, 12), nargs="+", default=[1, 2, 4], metavar="N", help="default: 1 2 4")
    add("--repetitions", type=whole(1, 100), default=published.REPETITIONS, metavar="N", help="default: %(default)s")
    add("--all-views", action="store_true", help="the read models of the other applications are not paused")
    where = parser.add_mutually_exclusive_group().add_argument
    where("--out", default=os.path.join(ROOT, "build", "thesis"), metavar="FOLDER", help="default: build/thesis")
    where("--publish", action="store_true", help="into docs/flight-benchmark.md and docs/thesis/")
    add = parser.add_argument_group("write").add_argument
    add("--load", type=load, nargs="+", default=published.LOADS, metavar="USERSxLEGS",
        help="default: 1250x750 1500x1000")
    add("--step", type=seconds, default=published.STEP_S, metavar="S",
        help="50 more users every so many seconds; default: %(default)s")
    add("--at-once", dest="step", action="store_const", const=0, help="all users from the start")
    add("--no-warm-up", action="store_true", help="the first run counts")
    add("--pause", type=seconds, default=published.PAUSE_S, metavar="S", help="after the warm-up; default: %(default)s")
    add = parser.add_argument_group("read").add_argument
    add("--rate", type=whole(1, 80000), nargs="+", metavar="N",
        help="requests/s for each node; default: 125 to 275 on one node, 175 on more")
    add("--ramp", type=seconds, default=published.RAMP_S, metavar="S", help="default: %(default)s")
    add("--hold", type=seconds, default=published.HOLD_S, metavar="S", help="default: %(default)s")
    add("--counted", type=seconds, metavar="S", help="the end of the hold that counts; default: its second half")
    add("--schedule", default=published.SCHEDULE, metavar="NAME", help="default: %(default)s")
    add("--data", default=os.path.join(ROOT, "tests", "fixtures", "flight"), metavar="FOLDER",
        help="with ssim/, assign/, config/ and expected/; default: tests/fixtures/flight")
    given = parser.parse_args()
    given.counted = given.hold / 2 if given.counted is None else given.counted
    if not 0.01 <= given.counted <= given.hold:
        parser.error(f"--counted: expected 0.01 to the {given.hold:g} s of --hold, found {given.counted:g}")
    for path in Schedule(given.data, given.schedule).files() if given.scenario == "read" else []:
        if not os.path.isfile(path):
            parser.error(f"--schedule {given.schedule}: there is no {path}")
    return given


def plans(given: argparse.Namespace) -> Iterator[tuple[Result, Union[Writing, Reading]]]:
    for nodes in given.nodes:
        for users, legs in given.load if given.scenario == "write" else []:
            yield ({"scenario": "write", "nodes": nodes, "users": users, "legs": legs, "at_once": given.step == 0},
                   Writing(users, legs, given.step, not given.no_warm_up, given.pause))
        rates = given.rate or (list(published.READ_ONE) if nodes == 1 else [published.RATE_A_NODE])
        for rate in rates if given.scenario == "read" else []:
            yield ({"scenario": "read", "nodes": nodes, "rate": rate * nodes, "schedule": given.schedule},
                   Reading(Schedule(given.data, given.schedule), rate * nodes, given.ramp, given.hold, given.counted))


def measure(what: Result, plan: Union[Writing, Reading], repetitions: int, all_views: bool) -> Result:
    """Each repetition has new nodes."""
    runs = []
    for _ in range(repetitions):
        with Nodes(what["nodes"], all_views) as nodes:
            if isinstance(plan, Reading):
                plan.schedule.load(nodes)
            run = plan.run(nodes)
        runs.append(run)
        print(f"{title(what)}: {number(run['per_s'])} requests/s, p99 {number(run['p99_ms'])} ms, {run['failed']} "
              f"failed, {number(run['cpu_us'])} us of the nodes' CPU each" +
              "".join(f"\n  does not count: {wrong!r}" for wrong in run["wrong"]), file=sys.stderr)
    fewer = [f"{count_of(repetitions, 'run')}, not {published.REPETITIONS}"] * (repetitions < published.REPETITIONS)
    return {**what, "shortened": plan.shortened() + fewer,
            "machine": f"{count_of(CORES, 'core')} of {processor()}, {filesystem(FOLDER)}" +
            "; with the views of all applications" * all_views, "runs": runs}


def replace(path: str, text: str) -> None:
    with open(path + ".new", "w", encoding="utf-8") as file:
        file.write(text)
    os.replace(path + ".new", path)


def report(results: list[Result], folder: str, publish: bool) -> str:
    """Writes JSON, plots and tables; the last are returned too."""
    replace(os.path.join(folder, "results.json"), "[\n" + ",\n".join(map(json.dumps, results)) + "\n]\n")
    tables, pictures = SOURCE + markdown(results), ""
    for name, (heading, svg) in plots(results).items():
        replace(os.path.join(folder, name), svg)
        pictures += f"![{heading}]({'thesis/' * publish}{name})\n\n"
    if not publish:
        replace(os.path.join(folder, "tables.md"), tables + pictures)
        return tables
    with open(PAGE, encoding="utf-8") as file:
        before, _, rest = file.read().partition(BEGIN)
    _, mark, after = rest.partition(END)
    if not mark:
        raise RuntimeError(f"{PAGE} has lost the marks of its tables")
    replace(PAGE, before + BEGIN + tables + pictures + END + after)
    return tables


def earlier(folder: str) -> list[Result]:
    path = os.path.join(folder, "results.json")
    try:
        with open(path, encoding="utf-8-sig") as file:
            results = list(json.load(file))
        markdown(results)
        return results
    except FileNotFoundError:
        return []
    except (ValueError, LookupError, TypeError, AttributeError) as error:
        raise RuntimeError(f"{path} has no results of this program: {error!r}") from error


def main() -> int:
    end_cleanly()
    given = options()
    folder = os.path.join(ROOT, "docs", "thesis") if given.publish else given.out
    os.makedirs(folder, exist_ok=True)
    results, counts = earlier(folder), True
    if given.scenario != "report" and "BENCH_BUILD" not in os.environ:
        subprocess.run(["make", "-s", f"-j{CORES}", "V=release", "all", "build/release/bench/thesis/load"],
                       cwd=ROOT, check=True, stdout=sys.stderr)
    for what, plan in plans(given):
        result = measure(what, plan, given.repetitions, given.all_views)
        counts = counts and not any(run["wrong"] for run in result["runs"])
        results = sorted([old for old in results if key(old) != key(result)] + [result], key=key)
        report(results, folder, given.publish)
    print(report(results, folder, given.publish), end="")
    return 0 if counts else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (Absent, RuntimeError, OSError, subprocess.SubprocessError) as failure:
        sys.exit(f"thesis: {failure}")
