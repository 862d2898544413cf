"""Results as the tables of the thesis, with our column beside each of theirs."""

import re
from statistics import fmean
from typing import Any, Optional

import published
from published import Figures

Result = dict[str, Any]  # What was run, and its "runs".
Column = tuple[str, Optional[Figures]]

ROWS = {"p75_ms": "p75 ms", "p95_ms": "p95 ms", "p99_ms": "p99 ms", "max_ms": "max ms", "cpu_percent": "CPU % a node",
        "per_s": "requests/s", "requests": "requests", "failed": "failed"}
KEY = ("scenario", "schedule", "users", "legs", "at_once", "nodes", "rate")


def key(result: Result) -> tuple[Any, ...]:
    """A result takes the place of one with the same."""
    return tuple(result.get(name, 0) for name in KEY)


def find(results: list[Result], **wanted: object) -> list[Result]:
    return [result for result in results if all(result.get(name) == value for name, value in wanted.items())]


def mean(result: Result) -> Optional[Figures]:
    """Of the runs that count, as the thesis has it."""
    runs = [run for run in result["runs"] if not run["wrong"]]
    names = [*ROWS, "generator_percent", "others_percent"]
    return {name: fmean(run[name] for run in runs) for name in names} if runs else None


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def plain(text: str) -> str:
    """Text that is no Markdown."""
    return re.sub(r"([\\`*_|<>\[\]&])", r"\\\1", " ".join(text.split()))


def count_of(count: int, noun: str) -> str:
    return f"{count} {noun}" + "s" * (count != 1)


def title(result: Result) -> str:
    nodes = count_of(result["nodes"], "node")
    if result["scenario"] == "read":
        return f"{result['rate']:,} requests/s of {result['schedule']}, {nodes}"
    return f"{result['users']:,} x {result['legs']:,}{' at once' * result['at_once']}, {nodes}"


def _table(corner: str, columns: list[Column]) -> str:
    def cell(name: str, heading: str, figures: Optional[Figures]) -> str:
        if figures is None:
            return "does not count" if name == "p75_ms" else ""
        if name == "requests" and "2015" in heading:
            return f"{figures[name] / 1000:,.4g}k"
        return number(figures[name]) if name in figures else ""
    lines = [[corner, *(heading for heading, _ in columns)], ["---", *["---:"] * len(columns)]]
    lines += [[label, *(cell(name, *column) for column in columns)] for name, label in ROWS.items()]
    return "".join("| " + " | ".join(line) + " |\n" for line in lines)


def _notes(results: list[Result]) -> str:
    """How each figure was made; those that were made alike share a line."""
    alike: dict[str, list[Result]] = {}
    for result in results:
        how = "; ".join(result["shortened"]) or "nothing"
        alike.setdefault(f"Shortened: {how}. {result['machine']}.", []).append(result)
    lines = []
    for how, some in alike.items():
        runs = [run for result in some for run in result["runs"]]
        which = "; ".join(map(title, some)) + ". " if len(alike) > 1 else ""
        lines.append(f"{which}{how} The load generator took up to {max(r['generator_percent'] for r in runs):.0f} % of "
                     f"a core, other programs up to {max(r['others_percent'] for r in runs):.0f} % of the machine.")
    lines += [f"{title(result)}: run {number} does not count: {'; '.join(run['wrong'][:3])}."
              for result in results for number, run in enumerate(result["runs"], 1) if run["wrong"]]
    return "".join(f"* {plain(line)}\n" for line in lines)


def _section(heading: str, corner: str, theirs: dict[int, Figures], results: list[Result], by: str) -> str:
    if not results:
        return ""
    columns: list[Column] = []
    for place in sorted({*theirs, *(result[by] for result in results)}):
        columns += [(f"{place:,}, 2015", theirs[place])] if place in theirs else []
        columns += [(f"**{place:,}, Troupe{' at once' * result.get('at_once', False)}**", mean(result))
                    for result in find(results, **{by: place})]
    return f"### {plain(heading)}\n\n{_table(corner, columns)}\n{_notes(results)}\n"


def markdown(results: list[Result]) -> str:
    results = sorted(results, key=key)
    text = ""
    for users, legs in sorted({(result["users"], result["legs"]) for result in find(results, scenario="write")}):
        theirs = published.WRITE.get((users, legs), {})
        text += _section(f"Writing: {users:,} users with {legs:,} legs each" + " (table 6.3)" * bool(theirs), "nodes",
                         theirs, find(results, users=users, legs=legs), "nodes")
    for schedule in sorted({result["schedule"] for result in find(results, scenario="read")}):
        reads = find(results, schedule=schedule)
        text += _section(f"Reading {schedule}: one node (table 6.1)", "requests/s", published.READ_ONE,
                         find(reads, nodes=1), "rate")
        for each in sorted({result["rate"] / result["nodes"] for result in reads if result["nodes"] > 1}):
            theirs = published.READ_MANY if each == published.RATE_A_NODE else {}
            text += _section(f"Reading {schedule}: {number(each)} requests/s a node" + " (table 6.2)" * bool(theirs),
                             "nodes", theirs, [one for one in reads if one["rate"] / one["nodes"] == each], "nodes")
    return text
