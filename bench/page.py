#!/usr/bin/env python3
"""Writes one complete run into docs/benchmarks.md and the README, between marker comments.

`make bench` does that at its end. As a program, this file does it again from build/bench.json. Aims, and comparisons
with another build of Troupe, are for developers, so they appear only in the terminal.
"""

import json
import os
import sys
from typing import Any, Optional

import growth

PAGE, README, PLOTS, RESULTS = "docs/benchmarks.md", "README.md", "docs/benchmarks", "build/bench.json"
BEGIN, END = "<!-- make bench writes from here -->\n", "<!-- to here -->\n"
WORKERS = "<!-- make bench writes the workers from here -->\n"
MODEL = "<!-- make bench writes the model from here -->\n"
HEAD = ["row", "what", "Troupe", "ratio"]
# The rows of the README, in its words.
SHORT = {"rpc.many": "256 callers, the C client", "rpc.foreign": "64 callers, plain nng without batches",
         "http.many": "256 connections, HTTP and JSON", "http.one": "one connection, HTTP and JSON, p50",
         "size.many": "256 callers, a million entities", "size.cold": "ten million entities, memory for a tenth",
         "cluster.many": "three nodes on the same cores, 256 callers"}
Line = dict[str, Any]  # as run.judge makes it
Cells = list[str]


def number(value: Optional[float]) -> str:
    if value is None:
        return ""
    if abs(value) >= 1000:
        return f"{value:,.0f}"
    return f"{value:.3g}" if abs(value) < 10 else f"{value:.1f}"


def _cells(lines: list[Line]) -> Cells:
    """One row of the page, of all lines of the table that have its name."""
    first = lines[0]
    beside = [f"{line['ratio']:.2f} x {line['peer_name']}" for line in lines if "ratio" in line]
    return [f"`{first['row']}`", first["text"], f"{number(first['ours'])} {first['unit']}",
            "; ".join(beside)]


def _measured(lines: list[Line]) -> dict[str, list[Line]]:
    """Returns the rows that have an aim or a peer. The others are details for the terminal."""
    rows: dict[str, list[Line]] = {}
    for line in lines:
        if "ours" in line and line["peer_name"] != "before" and (line["aim"] != "-" or line["peer_name"]):
            rows.setdefault(line["row"], []).append(line)
    return rows


def _table(head: Cells, rows: list[Cells]) -> str:
    return "".join("| " + " | ".join(row) + " |\n" for row in [head, ["---"] * len(head), *rows])


def table(lines: list[Line]) -> str:
    return _table(HEAD, [_cells(parts) for parts in _measured(lines).values()])


def _peer_title(peer_name: str) -> str:
    name, *details = peer_name.split(", ")
    return name.capitalize().replace("sql", "SQL") + "".join(f" ({detail})" for detail in details)


def short(lines: list[Line], method: str) -> str:
    """Returns the table of the README. It has ratios, because each row measures its peer anew, and several rows
    have one node as their peer."""
    rows = _measured(lines)

    def cells(name: str) -> Cells:
        first = rows[name][0]
        beside = [f"{line['ratio']:.2f} x {_peer_title(line['peer_name'])}" for line in rows[name] if "ratio" in line]
        return [SHORT[name], f"{number(first['ours'])} {first['unit']}", "; ".join(beside)]

    return _table(["durable commands", "Troupe", "ratio"], [cells(name) for name in SHORT if name in rows]) + \
        f"\n{method}\n"


def between(path: str, begin: str) -> tuple[str, str, str]:
    """The file up to and with the mark, the text after it, and the rest from the closing mark on."""
    with open(path, encoding="utf-8") as file:
        before, _, rest = file.read().partition(begin)
    inside, mark, after = rest.partition(END)
    if not mark:
        raise ValueError(f"{path} has lost the marks of its table: {begin.strip()} and {END.strip()}")
    return before + begin, inside, END + after


def check() -> None:
    """Ends the program when marks are missing: better before a run than after it."""
    try:
        for path, begin in ((PAGE, BEGIN), (PAGE, WORKERS), (PAGE, MODEL), (README, BEGIN)):
            between(path, begin)
    except ValueError as error:
        sys.exit(str(error))


def _replace(path: str, begin: str, text: str) -> None:
    before, _, after = between(path, begin)
    with open(path, "w", encoding="utf-8") as file:
        file.write(before + text + after)


def publish(run: dict[str, Any]) -> str:
    """Writes the pages and plots if the run is complete. Returns a sentence about what it has done."""
    if run["partial"] or run["problems"] or run["rounds"] < 3:
        return f"{PAGE} is unchanged: it takes only a run of all rows, with all peers and at least 3 rounds"
    lines, notes = run["rows"], run["notes"]
    workers = [line for line in lines if line["row"].startswith("workers.")]
    texts = [(PAGE, BEGIN, table([line for line in lines if line not in workers]) + "\n" +
              "".join(f"* {note}\n" for note in notes)),
             (PAGE, WORKERS, table(workers)),
             (PAGE, MODEL, "\n".join(_table(head, rows) for head, *rows in growth.model(run["runs"]))),
             (README, BEGIN, short(lines, notes[0] + "."))]
    plots = growth.plots(run["runs"])
    for text in texts:
        _replace(*text)
    os.makedirs(PLOTS, exist_ok=True)
    for name, svg in plots.items():
        with open(os.path.join(PLOTS, name), "w", encoding="utf-8") as file:
            file.write(svg)
    return f"{PAGE} and {README} have these figures now"


if __name__ == "__main__":
    with open(RESULTS, encoding="utf-8") as results:
        print(publish(json.load(results)))
