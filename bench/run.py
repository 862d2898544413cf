#!/usr/bin/env python3
"""make bench: every figure of ours beside the same work of a peer, in rounds, with the load shown.

A round measures all of ours and all of the peers' once, next to each other; a row shows the median of
the rounds, its ratio is the median of the rounds' own ratios. BENCH_ROUNDS=3 BENCH_ONLY=row,row
BENCH_SECONDS=2 (of each run) BENCH_LIMIT=14400 (of everything, seconds) BENCH_DIR=/var/tmp
BENCH_WAIT=0 (seconds to wait before each run until others use less than a tenth of the machine).
BENCH_THREADS=1 shows what each thread spends on a command. PEKKO_WARM=600 (seconds of warming up, at most).
SAGA_ORDERS=30000 (in each round of the rows `saga`).
BENCH_BEFORE=a commit or a built tree: rows of nodes are measured on that build too, right after ours.
BENCH_RESUME=1 keeps the measurements of the last run, even a killed one, and makes only those that it lacks.
Only a run that has measured all rows at their usual size writes into docs/benchmarks.md and the README.
"""

import json
import os
import platform
import shlex
import statistics
import subprocess
import sys
import time

import before
import page
from machine import CORES, Watch, filesystem, processor
from node import Absent, end_cleanly
from probes import ROUNDS, Probes
from rows import chosen

LIMIT = float(os.environ.get("BENCH_LIMIT", "14400"))
WAIT = float(os.environ.get("BENCH_WAIT", "0"))
NOISY = 0.15  # of the cores used by others: nothing can be concluded from such a run


def note(text):
    print(text, file=sys.stderr, flush=True)


class Runs:
    """What the probes gave: results[probe][round] = {field: number, "others": .., "load": ..}."""

    def __init__(self, folder):
        self.folder, self.results, self.problems, self.skipped = folder, {}, {}, 0

    def resume(self) -> None:
        with open(page.RESULTS, encoding="utf-8") as file:
            last = json.load(file)
        if last["partial"]:
            sys.exit("BENCH_RESUME: the last run was not one of all rows at their usual size")
        if last.get("processor") != processor():
            sys.exit(f"BENCH_RESUME: the last run was not made on this kind of processor, {processor()}")
        self.results = {probe: {int(number): result for number, result in rounds.items()}
                        for probe, rounds in last["runs"].items()}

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


def await_quiet():
    """Until others use less than a tenth of the cores, at most WAIT seconds."""
    deadline = time.monotonic() + WAIT
    while time.monotonic() < deadline:
        with Watch() as watch:
            time.sleep(0.7)
        if watch.others < 0.1:
            return


def judge(row, runs):
    """One line of the table as a dictionary; per_sync: ours for one fdatasync append of the round."""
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
    syncs = runs.series(("floor.sync", "value"))
    if row.unit == "cmd/s" and any(syncs.get(n) for n in ours):
        line["per_sync"] = statistics.median(ours[n] / syncs[n] for n in ours if syncs.get(n))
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
        ratio = f"{line['ratio']:.2f}x" if "ratio" in line else ""
        span = f"{line['ratio_low']:.2f}-{line['ratio_high']:.2f}" if "ratio" in line else ""
        print(f"{name:20} {text:35} {page.number(line.get('ours')):>11}"
              f" {page.number(line.get('peer')):>11} {line['unit']:8} {line['peer_name']:20} {ratio:>7}"
              f" {span:>15}  {line['aim']:>13} {line['others']:6.0%}  {line['verdict']}")


def score(lines: list[page.Line]) -> str:
    asked = [line for line in lines if "reached" in line]
    return f"{sum(line['reached'] for line in asked)} of {len(asked)} aims reached," \
           f" {sum(line['aim'] != '-' and 'reached' not in line for line in lines)} not measured"


def method(lines: list[page.Line], runs: Runs) -> str:
    """Returns the command that repeats this run, and a description of the machine."""
    given = {name: os.environ.get(name)
             for name in ("BENCH_ONLY", "BENCH_ROUNDS", "BENCH_SECONDS", "PEKKO_WARM", "SAGA_ORDERS")}
    command = "make bench" + "".join(f" {name}={shlex.quote(value)}" for name, value in given.items() if value)
    rounds = max(map(len, runs.results.values()), default=0)
    cold = any(result.get("cold") for results in runs.results.values() for result in results.values())
    return f"`{command}`: {CORES} cores ({processor()}) for servers and clients, of which other programs" \
           f" used at most {max(line['others'] for line in lines):.0%}; medians of {rounds}" \
           f" round{'s' * (rounds != 1)}, stores on {filesystem(runs.folder)}" + \
           "; Pekko had not finished warming up" * cold


def machine_text(runs):
    """What the figures are of: sentences for the foot of the table, here and on the page."""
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
              " measure these again (BENCH_WAIT=30, BENCH_ONLY=row)")
    if runs.skipped:
        print(f"no time was left for {runs.skipped} runs (BENCH_LIMIT={LIMIT:.0f} seconds in all)")
    for reason in sorted(set(runs.problems.values())):
        print(f"missing: {reason}")


def plan(rows):
    """Probes in the order of the rows, each once; the disk's own speed before the commands."""
    order = []
    for row in rows:
        durable = row.name.startswith(("rpc.", "together.", "http.", "cluster.", "workers.", "safe."))
        floor = ["floor.sync"] if durable else []
        for probe in floor + row.probes():
            if probe not in order:
                order.append(probe)
    return order


def save(run: dict[str, object]) -> None:
    os.makedirs(os.path.dirname(page.RESULTS), exist_ok=True)
    with open(page.RESULTS + ".new", "w", encoding="utf-8") as file:
        json.dump({"processor": processor(), **run}, file, indent=1)
    os.replace(file.name, page.RESULTS)


def main():
    if sys.argv[1:]:
        sys.exit("bench/run.py takes variables, not arguments.\n\n" + __doc__)
    end_cleanly()
    words = os.environ.get("BENCH_ONLY", "").replace(",", " ").split()
    if unknown := [word for word in words if not chosen([word])]:
        sys.exit(f"no row is called {', '.join(unknown)}")
    if not words:
        page.check()
    other = before.find(os.environ["BENCH_BEFORE"]) if os.environ.get("BENCH_BEFORE") else None
    rows = chosen(words, before=other is not None)
    changed = [name for name in os.environ
               if name in ("BENCH_ENTITIES", "BENCH_EVENTS") or name.startswith(("JOIN_", "SAGA_"))]
    probes = Probes(before=other and other.build)
    order, runs, start = plan(rows), Runs(probes.folder), time.monotonic()
    try:
        if os.environ.get("BENCH_RESUME"):
            runs.resume()
        for number_of_round in range(1, ROUNDS + 1):
            note(f"round {number_of_round} of {ROUNDS}")
            probes.new_round()
            for probe in order:
                spent = time.monotonic() - start
                if spent > LIMIT:
                    runs.skipped += 1
                    if probe not in runs.results:
                        runs.problems.setdefault(probe, "no time left")
                elif probe not in runs.problems and number_of_round not in runs.results.get(probe, {}):
                    await_rest()
                    await_quiet()
                    runs.measure(probes, probe, number_of_round)
                    save({"partial": bool(words or changed), "runs": runs.results, "problems": {"run": "unfinished"}})
                    if probe in runs.problems:
                        note(f"  {probe:24} failed: {runs.problems[probe]}")
    except KeyboardInterrupt:
        runs.problems["run"] = "interrupted"
        note("interrupted: the table has what was measured so far")
    finally:
        probes.close()
    lines = [judge(row, runs) for row in rows]
    table(lines)
    print("", score(lines), method(lines, runs), *machine_text(runs), sep="\n")
    if other:
        print(f"before: {other.name}")
    warn(lines, runs)
    run = {"machine": {"cores": CORES, "kernel": platform.release()}, "rounds": ROUNDS,
           "seconds": time.monotonic() - start, "rows": lines, "runs": runs.results, "problems": runs.problems,
           "partial": bool(words or runs.skipped or changed), "notes": [method(lines, runs), *machine_text(runs)]}
    save(run)
    print(page.publish(run))


if __name__ == "__main__":
    main()
