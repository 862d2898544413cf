#!/usr/bin/env python3
"""Rewrites the manual's tables that repeat data of the source.

A page has each between "<!-- make docs writes the NAME from here -->" and "<!-- to here -->".
"""
import ast
import functools
import re
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PAGES = ROOT / "docs/storage.md", ROOT / "docs/upgrade.md"
STATE_NOTES = "docs/man/stored_state.md"
Rows = Iterator[Sequence[str]]  # the head of a table, and then its rows


def read(path: str) -> str:
    return (ROOT / path).read_text()


@functools.cache
def constants() -> dict[str, str]:
    headers = "".join(path.read_text() for name in ("actors", "persistence") for path in ROOT.glob(f"{name}/**/*.h"))
    return dict(re.findall(r"^#define ((?:AC|PS)_\w+) +(.*?)(?: */\*.*)?$", headers, re.M))


def expand(text: str) -> str:
    """Replaces the names of constants by their values, as the preprocessor does."""
    def value(word: re.Match[str]) -> str:
        return expand(constants()[word[0]]) if word[0] in constants() else word[0]

    return re.sub(r"\w+", value, text)


def stored_state() -> Rows:
    """Each line "* `NAME`, `NAME`: TEXT" of the notes gives a row, or several if the names differ in their fates."""
    source = "actors/system/stored_state.c"
    words = dict(re.findall(r'\[AC_(\w+)\] = "(.*?)"', read("cmd/troupe/stored_kinds.c")))
    left = {}
    for place, name, *fates in re.findall(r"KIND\(([A-Z_]+), (.*?), (\w+), (\w+), (\w+)\)", read(source)):
        literal = expand(re.sub(r"TABLE\((.*)\)", r'AC_CONSUMER_TABLE_TYPE "|" \1', name))
        left[words["PLACE_" + place], ast.literal_eval(literal) or '""'] = tuple(
            words[f"{column}_{fate}"] for column, fate in zip(("RECOVERY", "SWEEP", "ERASURE"), fates))
    yield "place", "names", "what it is", "restore, recovery", "sweep", "erasure"
    for place, notes in re.findall(r"^## (.*)\n\n((?:\* .*\n)+)", read(STATE_NOTES), re.M):
        for names, text in re.findall(r"^\* `(.*?)`: (.*)", re.sub(r"\]\(\.\./(storage\.md)?", "](", notes), re.M):
            rows: dict[tuple[str, ...], list[str]] = {}
            for name in names.split("`, `"):
                if (place, name) not in left:
                    raise SystemExit(f"{STATE_NOTES}: {source} has no {place} {name}, or it has two notes")
                rows.setdefault(left.pop((place, name)), []).append(f"`{name}`")
            yield from ((place, ", ".join(alike), text, *fates) for fates, alike in rows.items())
    if left:
        raise SystemExit(f"{STATE_NOTES} has no note for {', '.join(map(' '.join, left))}")


def features() -> Rows:
    """A feature links to the page that has its name, if there is one."""
    comments = {name: " ".join(text.replace("\t * ", "").split()) for text, name in
                re.findall(r"\t/\* (.*?) \*/\n\t(AC_FEATURE_\w+),", read("actors/catalog/features.h"), re.S)}
    yield "feature", "since", "once it is on", "why it waits"
    for key, name, since in re.findall(r'\[(\w+)\] = \{"(.*?)", \d+, "(.*?)"\}', read("actors/catalog/features.c")):
        text = expand(re.sub(r"\w+_MAX\b", r"the limit of \g<0>", comments[key]))
        text = re.sub(r"\b(\d+)u\b", lambda number: f"{int(number[1]):,}", text)
        what, _, why = text.partition(" This is gated because ")
        title = f"[`{name}`]({name}.md)" if (ROOT / f"docs/{name}.md").exists() else f"`{name}`"
        yield title, since, what, why[:1].upper() + why[1:]


def versions() -> Rows:
    formats = {since: number for number, since in re.findall(r"^\| (\d+) \| ([\d.]+) ", read("docs/storage.md"), re.M)}
    yield "version", "[store format](storage.md#formats)"
    current = ""
    for version in reversed(re.findall(r"^## ([\d.]+)$", read("CHANGELOG.md"), re.M)):
        current = formats.get(version, current)
        yield version, current


def old_names() -> Rows:
    yield "name", "old name"
    for old, usual in re.findall(r'\{PR_FIELD\((\w+)\), "(\w+)"\}', read("cmd/trouped/rpc/status.c")):
        yield f"`{usual}`", f"`{old}`"


TABLES: dict[str, Callable[[], Rows]] = {
    "stored state": stored_state, "features": features, "versions": versions, "old names": old_names}


def refreshed(page: Path) -> str:
    def fill(marked: re.Match[str]) -> str:
        head, *rows = ("| " + " | ".join(cell.replace("|", r"\|") for cell in row) + " |"
                       for row in TABLES[marked[2]]())
        return "\n".join([marked[1], "", head, re.sub(r"[^|]+", "---", head), *rows, "", marked[3]])

    return re.sub(r"(<!-- make docs writes the (.*?) from here -->).*?(<!-- to here -->)", fill, page.read_text(),
                  flags=re.S)


if __name__ == "__main__":
    for path in PAGES:
        path.write_text(refreshed(path))
