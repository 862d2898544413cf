"""Writes the tables of docs/benchmarks.md and of the README, between two marker comments.

A run replaces the rows that it has measured and keeps the others. When a table has rows of several runs, a
letter after each row refers to the notes of its run. Aims, and comparisons with another build of Troupe, are
for developers, so they appear only in the terminal.
"""

import re
import string
import sys
from typing import Any, Optional

PAGE, README = "docs/benchmarks.md", "README.md"
BEGIN, END = "<!-- make bench writes from here -->\n", "<!-- to here -->\n"
WORKERS = "<!-- make bench writes the workers from here -->\n"
HEAD = ["row", "what", "Troupe", "ratio"]
# The rows of the README, in its words.
SHORT = {"rpc.many": "256 callers, the C client", "rpc.foreign": "64 callers, plain nng without batches",
         "http.many": "256 connections, HTTP and JSON", "http.one": "one connection, HTTP and JSON, p50",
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


def _read(text: str) -> tuple[dict[str, tuple[Cells, str]], dict[str, list[str]]]:
    """{row: (its cells, its run)} and {run: its notes} of what `merged` gave."""
    rows: dict[str, tuple[Cells, str]] = {}
    notes: dict[str, list[str]] = {}
    for line in text.splitlines():
        if line.startswith("| `"):
            cells = [cell.strip() for cell in line.split("|")[1:-1]]
            rows[cells[0].strip("`")] = cells[:len(HEAD)], "".join(cells[len(HEAD):])
        elif note := re.fullmatch(r"\* (?:Run (\w+): )?(.+)", line):
            notes.setdefault(note[1] or "", []).append(note[2])
    return rows, notes


def merged(text: str, lines: list[Line], texts: list[str], order: list[str]) -> str:
    """The table `text` with what these lines have measured. texts: what their figures are of; order: all rows."""
    rows, notes = _read(text)
    rows.update({name: (_cells(parts), "new") for name, parts in _measured(lines).items()})
    kept = [rows[name] for name in dict.fromkeys(order) if name in rows]
    notes = {"new": texts, **notes}
    runs = [run for run in notes if any(run == of for _, of in kept)]
    if len(runs) == 1:
        return _table(HEAD, [cells for cells, _ in kept]) + "\n" + "".join(f"* {n}\n" for n in notes[runs[0]])
    letters = dict(zip(runs, string.ascii_uppercase + string.ascii_lowercase))
    return _table([*HEAD, "run"], [[*cells, letters.get(run, "")] for cells, run in kept]) + "\n" + \
        "".join(f"* Run {letters[run]}: {'; '.join(notes[run])}\n" for run in runs)


def short(lines: list[Line], method: str) -> str:
    """The table of the README. Empty: the run has not measured its first row."""
    rows = _measured(lines)
    if next(iter(SHORT)) not in rows:
        return ""

    def cells(name: str) -> Cells:
        first = rows[name][0]
        beside = [f"{line['peer_name'].partition(', ')[0].capitalize().replace('sql', 'SQL')}"
                  f"{''.join(f' ({more})' for more in line['peer_name'].split(', ')[1:])}: {number(line['peer'])}"
                  for line in rows[name] if "ratio" in line]
        return [SHORT[name], f"{number(first['ours'])} {first['unit']}", "; ".join(beside)]

    return _table(["durable commands", "Troupe", "for comparison"], [cells(name) for name in SHORT if name in rows]) + \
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
        for path, begin in ((PAGE, BEGIN), (PAGE, WORKERS), (README, BEGIN)):
            between(path, begin)
    except ValueError as error:
        sys.exit(str(error))


def _replace(path: str, begin: str, text: str) -> None:
    before, _, after = between(path, begin)
    with open(path, "w", encoding="utf-8") as file:
        file.write(before + text + after)
    print(f"{path} has these figures now")


def write(lines: list[Line], texts: list[str], order: list[str], begin: str) -> None:
    if _measured(lines):
        _replace(PAGE, begin, merged(between(PAGE, begin)[1], lines, texts, order))


def write_short(lines: list[Line], method: str) -> None:
    if text := short(lines, method):
        _replace(README, BEGIN, text)
