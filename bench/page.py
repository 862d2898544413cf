"""Writes the results of one group into its block of docs/benchmarks.md, and those of the default group also into the
README. Aims are for developers, so they appear only in the terminal.
"""

import os
from typing import Any

import growth
from groups import DEFAULT, README_ROWS, Group

PAGE, README, PLOTS = "docs/benchmarks.md", "README.md", "docs/benchmarks"
README_BEGIN, END = "<!-- make bench writes from here -->\n", "<!-- to here -->\n"
type Line = dict[str, Any]  # as run.judge makes it
type Cells = list[str]


def command(group: Group) -> str:
    return "make bench" if group.name == DEFAULT else f"make bench BENCH={group.name}"


def begin(group: Group) -> str:
    return f"<!-- {command(group)} writes from here -->\n"


def number(value: float | None) -> str:
    if value is None:
        return ""
    if abs(value) >= 1000:
        return f"{value:,.0f}"
    return f"{value:.3g}" if abs(value) < 10 else f"{value:.1f}"


def _published(lines: list[Line]) -> dict[str, list[Line]]:
    """Returns the lines of each row that has an aim or a peer. The other rows are details for the terminal."""
    rows: dict[str, list[Line]] = {}
    for line in lines:
        if line["aim"] != "-" or line["peer_name"]:
            rows.setdefault(line["row"], []).append(line)
    return rows


def _markdown(head: Cells, *rows: Cells) -> str:
    return "".join("| " + " | ".join(row) + " |\n" for row in [head, ["---"] * len(head), *rows])


def _peer_title(peer_name: str) -> str:
    name, *details = peer_name.split(", ")
    return name.capitalize().replace("sql", "SQL") + "".join(f" ({detail})" for detail in details)


def _figures(lines: list[Line], in_readme: bool) -> Cells:
    """Returns Troupe's figure and the ratios of one row. The peers' own figures are left out, because a ratio is the
    median of the rounds' ratios."""
    ratios = [f"{line['ratio']:.2f} x {_peer_title(line['peer_name']) if in_readme else line['peer_name']}"
              for line in lines if "ratio" in line]
    return [f"{number(lines[0]['ours'])} {lines[0]['unit']}", "; ".join(ratios)]


def between(path: str, mark: str) -> tuple[str, str, str]:
    """Returns the file up to and with the mark, the block after it, and the rest from the closing mark on."""
    with open(path, encoding="utf-8") as file:
        before, _, rest = file.read().partition(mark)
    inside, closed, after = rest.partition(END)
    if not closed:
        raise ValueError(f"{path} has lost the marks of a table: {mark.strip()} and {END.strip()}")
    return before + mark, inside, END + after


def check(group: Group) -> None:
    """Raises ValueError if the group's marks are missing, which is better known before a run than after it."""
    between(PAGE, begin(group))
    between(README, README_BEGIN)


def _replace(path: str, mark: str, *paragraphs: str) -> None:
    before, _, after = between(path, mark)
    with open(path, "w", encoding="utf-8") as file:
        file.write(before + "\n".join(paragraphs) + after)


def publish(group: Group, lines: list[Line], runs: growth.Runs, method: str, floors: list[str]) -> None:
    """Takes a complete run of the group. `method` names the command, the versions and the machine, and `floors` has
    the speed of its disk and its loopback."""
    rows = _published(lines)
    table = _markdown(["row", "what", "Troupe", "ratio"],
                      *([f"`{name}`", parts[0]["text"], *_figures(parts, False)] for name, parts in rows.items()))
    model = [_markdown(*growth.MODELS[group.name](runs))] if group.name in growth.MODELS else []
    _replace(PAGE, begin(group), table, *model, "; ".join(filter(None, [method, group.method, *floors])) + ".\n")
    if group.name in growth.PLOTS:
        name, draw = growth.PLOTS[group.name]
        svg = draw(runs)
        with open(os.path.join(PLOTS, name), "w", encoding="utf-8") as file:
            file.write(svg)
    if group.name == DEFAULT:
        _replace(README, README_BEGIN,
                 _markdown(["durable commands", "Troupe", "ratio"],
                           *([text, *_figures(rows[name], True)] for name, text in README_ROWS.items())),
                 method + ".\n")
