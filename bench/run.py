#!/usr/bin/env python3
"""make bench: measures a group of rows beside their peers, in rounds, and rewrites that group in docs/benchmarks.md.

A round measures Troupe and the peers once, next to each other. A row shows the median of the rounds, and its ratio is
the median of the rounds' own ratios. build/bench.json gets every single measurement.

  BENCH=readme         the group; an unknown name lists them
  BENCH_ROUNDS=3       with fewer, no page is written
  BENCH_SECONDS=2      of each run
  BENCH_DIR=/var/tmp   where the stores go; it must be on the disk that is meant
  BENCH_THREADS=1      shows what each thread spends on a command
  PEKKO_WARM=500       the most seconds that Pekko gets to warm up

With any of these, no page is written:

  BENCH_ONLY=a,b       in place of a group, the rows whose names contain one of the words
  BENCH_BEFORE=TREE    a built tree or a commit, which takes the place of the peers. Many short rounds tell two builds
                       apart best: BENCH_ONLY=rpc.many BENCH_ROUNDS=40 BENCH_SECONDS=0.5
  BENCH_ENTITIES, BENCH_EVENTS, JOIN_..., SAGA_ORDERS   other sizes; see cold.py, join.py and saga.py
"""

import json
import os
import shlex
import statistics
import subprocess
import sys
import time
from collections.abc import Mapping

import before
import groups
import page
from machine import CORES, Watch, filesystem, processor
from node import BUILD, Absent, end_cleanly
from peers.packages import versions
from probes import ROUNDS, Probes
from rows import Row, beside_before

RESULTS = "build/bench.json"
NOISY = 0.15  # of the cores used by others: nothing can be concluded from such a run
UNPUBLISHED = ("BENCH_ONLY", "BENCH_BEFORE", "BENCH_ENTITIES", "BENCH_EVENTS", "JOIN_", "SAGA_")  # prefixes


def note(text):
    print(text, file=sys.stderr, flush=True)


class Runs:
    """What the probes gave: results[probe][round] = {field: number, "others": .., "load": ..}."""

    def __init__(self, folder):
        self.folder, self.results, self.problems = folder, {}, {}

    def measure(self, probes, probe, number):
        with Watch() as watch:
            try:
                result = probes.run(probe)
            except Absent as reason:
                self.problems[probe] = str(reason)
                return
            except (OSError, RuntimeError, ValueError, IndexError, KeyError,
                    subprocess.SubprocessError) as error:
                self.problems[probe] = f"{probe.split('.')[0]}: {error}"
                return
        watched = {"others": watch.others, "load": watch.load, "took": watch.seconds}
        for later, one in zip(range(number + 1, ROUNDS + 1), result.pop("later", [])):
            self.results.setdefault(probe, {})[later] = {**watched, **one}
        result = {**watched, **result}
        self.results.setdefault(probe, {})[number] = result
        note(f"  {probe:24} {result.get('value', 0):>14,.2f} {result.get('unit', ''):12}"
             f" others {result['others']:4.0%}  load {result['load']:.1f}  {watch.seconds:.0f} s")

    def series(self, figure):
        """{round: value} of one figure, or of the sum of several."""
        if isinstance(figure, list):
            parts = [self.series(part) for part in figure]
            return {n: sum(part[n] for part in parts)
                    for n in parts[0] if all(n in part for part in parts)}
        probe, field = figure
        return {number: result[field] for number, result in self.results.get(probe, {}).items()
                if field in result}

    def others(self, row):
        """The most that strangers used of the machine, of the medians of the row's probes."""
        return max((statistics.median(result["others"] for result in self.results[probe].values())
                    for probe in row.probes() if probe in self.results), default=0.0)


def await_rest() -> None:
    """What a server does after its run, such as merging files, must not slow the next one down."""
    deadline = time.monotonic() + 10
    while time.monotonic() < deadline:
        with Watch() as watch:
            time.sleep(0.25)
        if watch.ours * CORES < 0.3:
            return


def judge(row, runs):
    """One line of the table as a dictionary."""
    ours, peer = runs.series(row.ours), runs.series(row.peer) if row.peer else {}
    line = {"row": row.name, "text": row.text, "peer_name": row.peer_name, "aim": row.aim(),
            "unit": row.unit, "others": runs.others(row)}
    if ours:
        line["ours"] = figure = statistics.median(ours.values())
    if peer:
        line["peer"] = statistics.median(peer.values())
    both = [ours[n] / peer[n] for n in ours if peer.get(n)]
    if not ours or (row.peer and not both):
        missing = [runs.problems[name] for name in row.probes() if name in runs.problems]
        return dict(line, verdict=(missing or ["not measured"])[0])
    if row.peer:
        line["ratio"] = figure = statistics.median(both)
        line["ratio_low"], line["ratio_high"] = min(both), max(both)
    reached = row.reached(figure)
    if reached is None:
        return dict(line, verdict="")
    verdict = "reached" if reached else f"gap {row.gap(figure):.2f}x"
    noisy = line["others"] > NOISY
    return dict(line, reached=reached, noisy=noisy, verdict=verdict + (", noisy" if noisy else ""))


def table(lines):
    head = f"{'row':20} {'what':35} {'ours':>11} {'peer':>11} {'':8} {'of':20} {'ratio':>7}" \
           f" {'(range)':>15}  {'aim':>13} {'others':>6}  verdict"
    print(head)
    print("-" * len(head))
    last = None
    for line in lines:
        name = "" if line["row"] == last else line["row"]
        text = "" if line["row"] == last else line["text"]
        last = line["row"]
        ratio = f"{line['ratio']:.3f}x" if "ratio" in line else ""
        span = f"{line['ratio_low']:.2f}-{line['ratio_high']:.2f}" if "ratio" in line else ""
        print(f"{name:20} {text:35} {page.number(line.get('ours')):>11}"
              f" {page.number(line.get('peer')):>11} {line['unit']:8} {line['peer_name']:20} {ratio:>7}"
              f" {span:>15}  {line['aim']:>13} {line['others']:6.0%}  {line['verdict']}")


def score(lines: list[page.Line]) -> str:
    asked = [line for line in lines if "reached" in line]
    return f"{sum(line['reached'] for line in asked)} of {len(asked)} aims reached," \
           f" {sum(line['aim'] != '-' and 'reached' not in line for line in lines)} not measured"


def method(group: groups.Group, lines: list[page.Line], runs: Runs) -> str:
    """Returns the command that repeats this run, the versions, and a description of the machine."""
    given = ("BENCH_ONLY", "BENCH_BEFORE", "BENCH_ROUNDS", "BENCH_SECONDS", "PEKKO_WARM")
    command = page.command(group) + "".join(f" {name}={shlex.quote(os.environ[name])}"
                                            for name in given if os.environ.get(name))
    ours = subprocess.check_output([f"{BUILD}/cmd/trouped/trouped", "--version"], text=True).split()[1]
    peers = {line["peer_name"].split(",")[0] for line in lines}
    if peers & {"pekko", "dbos"}:  # Both keep their data there.
        peers.add("postgresql")
    programs = ", ".join([f"Troupe {ours}", *(text for peer, text in versions().items() if peer in peers)])
    rounds = max(map(len, runs.results.values()), default=0)
    return f"`{command}`: {programs}; {CORES} cores ({processor()}) for servers and clients, of which other programs" \
           f" used at most {max(line['others'] for line in lines):.0%}; medians of {rounds}" \
           f" round{'s' * (rounds != 1)}, stores on {filesystem(runs.folder)}"


def floors(runs):
    """Returns the speed of the disk and of loopback, for the foot of the table."""
    texts = []
    for probe, text in (("floor.sync", "fdatasync of a 256-byte append"), ("floor.echo", "nng round trip")):
        series = runs.series((probe, "value"))
        if series:
            texts.append(f"{text}: {statistics.median(series.values()):,.0f}/s,"
                         f" p50 {statistics.median(runs.series((probe, 'p50_us')).values()):.0f} us")
    return texts


def warn(lines, runs):
    """What keeps figures from being believed, or from being there."""
    noisy = sum(line.get("noisy", False) for line in lines)
    if noisy:
        print(f"{noisy} rows are noisy: others used more than {NOISY:.0%} of the cores meanwhile,"
              " measure again on an idle machine")
    for reason in sorted(set(runs.problems.values())):
        print(f"missing: {reason}")


def plan(rows: list[Row], more: tuple[str, ...] = ()) -> list[str]:
    """Returns the probes in the order of the rows, each once."""
    return list(dict.fromkeys([*(probe for row in rows for probe in row.probes()), *more]))


def measure(order: list[str], other: before.Before | None) -> Runs:
    probes = Probes(before=other and other.build)
    runs = Runs(probes.folder)
    try:
        for number in range(1, ROUNDS + 1):
            note(f"round {number} of {ROUNDS}")
            probes.new_round()
            # Two builds take turns in going first, so that neither always runs in the other's wake.
            for probe in reversed(order) if other and number % 2 == 0 else order:
                if probe not in runs.problems and number not in runs.results.get(probe, {}):
                    await_rest()
                    runs.measure(probes, probe, number)
                    if probe in runs.problems:
                        note(f"  {probe:24} failed: {runs.problems[probe]}")
    except KeyboardInterrupt:
        runs.problems["run"] = "interrupted"
        note("interrupted: the table has what was measured so far")
    finally:
        probes.close()
    return runs


def why_unpublished(environment: Mapping[str, str], rounds: int, problems: Mapping[str, str]) -> str:
    """Returns the reason why a run must not be written into the pages, or an empty string."""
    if given := sorted(name for name, value in environment.items() if value and name.startswith(UNPUBLISHED)):
        return f"{given[0]} is set"
    if problems:
        return "the run is incomplete"
    return "it takes at least 3 rounds" if rounds < 3 else ""


def main() -> None:
    if sys.argv[1:] not in ([], ["--check"]):  # With --check, make has the variables checked before it builds.
        sys.exit("bench/run.py takes variables, not arguments.\n\n" + __doc__)
    end_cleanly()
    group = groups.named(os.environ.get("BENCH") or groups.DEFAULT)
    words = os.environ.get("BENCH_ONLY", "").replace(",", " ").split()
    rows = groups.matching(words) if words else group.rows()
    page.check(group)
    other = before.find(os.environ["BENCH_BEFORE"]) if os.environ.get("BENCH_BEFORE") else None
    if sys.argv[1:]:
        return
    if other:
        rows = beside_before(rows)
    start = time.monotonic()
    runs = measure(plan(rows) if words or other else ["floor.sync", *plan(rows, group.probes)], other)
    lines = [judge(row, runs) for row in rows]
    with open(RESULTS, "w", encoding="utf-8") as file:
        json.dump({"rows": lines, "runs": runs.results, "problems": runs.problems}, file, indent=1)
    table(lines)
    how = method(group, lines, runs)
    print("", f"before: {other.name}" if other else score(lines), how, *floors(runs),
          f"took {(time.monotonic() - start) / 60:.1f} minutes", sep="\n")
    warn(lines, runs)
    if why := why_unpublished(os.environ, ROUNDS, runs.problems):
        print(f"{page.PAGE} is unchanged: {why}")
    else:
        page.publish(group, lines, runs.results, how, floors(runs))
        print(f"{page.PAGE} has these figures now")
    sys.exit(1 if runs.problems else 0)


if __name__ == "__main__":
    main()
