#!/usr/bin/env python3
"""Writes the man pages of troupe and trouped, docs/commands.md and docs/settings.md: `make docs`.

Usage: reference.py TROUPE TROUPED

Commands and options come from the programs' --help, which prints their tables. docs/man/PROGRAM.md has
the rest. Its section "From the help" is replaced by the commands and options, and each "### NAME" in
that section is appended to the heading, command, "--option" or "command --option" of that name.

A page is built as Markdown, and roff is made from that. The conversion knows headings, paragraphs,
fenced blocks, tables of two columns, `code` and links.
"""
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
Helps = dict[str, str]  # the output of --help, by command: "trouped", "troupe", "troupe send"
Notes = dict[str, str]
Option = tuple[str, str]  # "--name VALUE" and its help


def command_names(listing: str) -> list[str]:
    """A second word in lower case is a verb, unless it is a choice of values."""
    return re.findall(r"^  ([a-z-]+(?: [a-z-]+)?)(?=\s)", listing, re.M)


def read_helps(troupe: str, trouped: str) -> Helps:
    def read(*command: str) -> str:
        return subprocess.run([*command, "--help"], check=True, stdout=subprocess.PIPE, text=True).stdout

    helps = {"troupe": read(troupe), "trouped": read(trouped)}
    return helps | {f"troupe {name}": read(troupe, *name.split()) for name in command_names(helps["troupe"])}


def sections(help_text: str) -> dict[str, str]:
    """The indented lines below each line that ends with a colon."""
    return dict(re.findall(r"^(\S.*):\n((?:  .*\n)+)", help_text, re.M))


def options(section: str) -> list[Option]:
    found = re.findall(r"^  (--\S+ \S*) +(.*(?:\n   +.*)*)", section, re.M)
    return [(name.strip(), " ".join(text.split())) for name, text in found]


def prose(text: str) -> str:
    """Turns plain text into Markdown: options, quotations and words with markup characters become code."""
    code = (r"(`[^`]*`|(?<!\S)'[^']*'|\{\{[^}]*}}|(?<![\w-])--[a-z][a-z-]*|"
            r"[^\s(`]*[*<{$\[\\][^\s`]*?(?=[.,;:)]*(?:\s|$)))")
    return re.sub(code, lambda word: f"`{word[0].strip('`')}`", " ".join(text.split()))


def option_table(rows: list[Option], notes: Notes, command: str = "") -> str:
    lines = ["| option | meaning |", "|---|---|"]
    for name, text in rows:
        note = notes.pop(f"{command} {name.split()[0]}".strip(), "")
        sentence = re.sub(r"^[a-z]+(?= )", lambda word: word[0].capitalize(), prose(text))
        lines.append("| `{}` | {} |".format(*(cell.replace("|", r"\|") for cell in
                                              (name, f"{sentence}. {note}".strip()))))
    return "\n".join(lines) if rows else ""


def settings(helps: Helps, notes: Notes) -> Iterator[str]:
    for title, section in sections(helps["trouped"]).items():
        yield f"## {title}"
        yield option_table(options(section), notes)


def command_entry(name: str, help_text: str, shared: list[Option], notes: Notes) -> Iterator[str]:
    usage, *lines = help_text.partition("\nExamples:\n")[0].splitlines()
    aliases = [f"`{line.removeprefix('Alias: troupe ')}`" for line in lines if line.startswith("Alias: ")]
    parts = sections(help_text)
    yield f"### {name}"
    yield "`{}`".format(usage.removeprefix("Usage: ").removesuffix(" [OPTION]...")) + (
        f" (also {', '.join(aliases)})" if aliases else "")
    yield prose("\n".join(lines[len(aliases):]))
    yield "```text\n" + re.sub(r"^  ", "", parts["Examples"], flags=re.M) + "```"
    yield notes.pop(name, "")
    yield option_table([row for row in options(parts["Options"]) if row not in shared], notes, name)


def commands(helps: Helps, notes: Notes) -> Iterator[str]:
    # `cluster move` has no options of its own.
    shared = options(sections(helps["troupe cluster move"])["Options"])
    yield "## Connection options"
    yield notes.pop("Connection options")
    yield option_table([row for row in shared if row[0] != "--help"], notes)
    for title, section in sections(helps["troupe"]).items():
        names = command_names(section)
        if names:
            yield f"## {title}"
            yield notes.pop(title, "")
        for name in names:
            yield from command_entry(name, helps[f"troupe {name}"], shared, notes)


def roff_text(markdown: str) -> str:
    def link(found: re.Match[str]) -> str:
        return f"`{found[1]}`" if found[1].endswith("(1)") else f"{found[1]} (docs/{found[2].partition('#')[0]})"

    text = roff_escape(re.sub(r"\[([^][`]+)\]\(([^)]+)\)", link, markdown))
    text = text.replace(',"', r',\:"')  # A long JSON object may wrap between its members.
    return re.sub(r"`([^`]*)`", r"\\fB\1\\fR", text)


def roff_escape(text: str) -> str:
    """Keeps the characters ASCII, so that they can be copied into a shell."""
    for plain, escaped in ("\\", r"\e"), ("-", r"\-"), ("'", r"\(aq"), ("~", r"\(ti"), ("^", r"\(ha"):
        text = text.replace(plain, escaped)
    return re.sub(r"^\.", r"\\&.", text, flags=re.M)


def roff_block(block: str) -> str:
    if block.startswith("## "):
        return ".SH " + roff_escape(block[3:].upper())
    if block.startswith("### "):
        return ".SS " + roff_escape(block[4:])
    if block.startswith("```"):
        return ".IP\n.EX\n" + roff_escape("\n".join(block.splitlines()[1:-1])) + "\n.EE"
    if block.startswith("|"):
        rows = (row[2:-2].split(" | ") for row in block.splitlines()[2:])
        return "\n".join(".TP\n" + "\n".join(roff_text(cell.replace(r"\|", "|")) for cell in row) for row in rows)
    return ".PP\n" + roff_text(block)


def pages(helps: Helps, name: str, title: str, entries: Callable[[Helps, Notes], Iterator[str]]) -> dict[str, str]:
    source = f"docs/man/{name}.md"
    text = (ROOT / source).read_text().replace("](../", "](")
    parts = re.search(r"^# (.*?)\n(.*)^## From the help\n(.*?)^(## .*)", text, re.M | re.S)
    assert parts, f"{source} needs a title, and the section 'From the help' between two others"
    notes = {key: note.strip() for key, note in re.findall(r"^### (.*?)\n(.*?)(?=^### |\Z)", parts[3], re.M | re.S)}
    blocks = re.split(r"\n\n+", "\n\n".join([parts[2], *entries(helps, notes), parts[4]]).strip())
    if notes:
        sys.exit(f"{source}: {name} --help has no {', '.join(notes)}; rename or remove these notes")
    notice = f"Generated by `make docs` from the tables of {name} and from {source}. Do not edit."
    usage = helps[name].splitlines()[0].removeprefix("Usage: ")
    head = [f'.\\" {notice}', f'.TH {name.upper()} 1 "" "Troupe" "User Commands"', ".nr HY 0", ".ad l",
            ".SH NAME", roff_escape(parts[1]), ".SH SYNOPSIS", roff_escape(usage)]
    roff = re.sub(r"^(\.S[HS] .*\n)\.PP\n", r"\1", "\n".join([*head, *map(roff_block, blocks)]), flags=re.M)
    return {f"docs/man/{name}.1": roff + "\n",
            f"docs/{title.lower()}.md": "\n\n".join([f"# {title} of {name}", f"<!-- {notice} -->", *blocks]) + "\n"}


def generate(helps: Helps) -> dict[str, str]:
    """The content of each generated file, by its path in the repository."""
    return pages(helps, "troupe", "Commands", commands) | pages(helps, "trouped", "Settings", settings)


if __name__ == "__main__":
    for path, content in generate(read_helps(*sys.argv[1:])).items():
        (ROOT / path).write_text(content)
