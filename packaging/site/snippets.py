#!/usr/bin/env python3
"""Copies the manual's examples from the files that tests run. Usage: snippets.py [PAGE]...

A fenced block names its source after its language, as in "python from=docs/shop/python/order.py#Order".
Without "#" it gets the whole file. Each name after "#", with commas between them, is either the lines
between the comments "docs: NAME" and "docs: end", or a definition at the top level of the file.
"""
import re
import sys
import textwrap
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BLOCK = re.compile(r"^(```\w+ from=(\S+)\n)(.*?)^```$", re.M | re.S)
MARKER = r"^[ \t]*(?:#|//|/\*) docs: {}(?: \*/)?\n"


def pages() -> list[Path]:
    return [ROOT / "README.md", *sorted(ROOT.glob("docs/*.md"))]


def part(text: str, name: str) -> str:
    word = re.escape(name)
    regions = re.findall(MARKER.format(word) + "(.*?)" + MARKER.format("end"), text, re.M | re.S)
    if regions:
        return "\n".join(map(textwrap.dedent, regions))
    defines = rf"^(?=\w).*?(\b(class|def|record|interface|enum|const|function|message) {word}\b|[ *]{word}(\(|\[| = ))"
    for paragraph in re.split(r"\n\n+(?=\S)", text):
        if re.search(defines, paragraph, re.M):
            return paragraph.rstrip("\n") + "\n"
    raise LookupError(f"there is no region or definition {name}")


def snippet(source: str) -> str:
    path, _, names = source.partition("#")
    text = (ROOT / path).read_text()
    chosen = "\n".join(part(text, name) for name in names.split(",")) if names else text
    return re.sub(MARKER.format(r"[\w-]+"), "", chosen, flags=re.M)


def refreshed(page: Path) -> str:
    def fill(block: re.Match[str]) -> str:
        try:
            return f"{block[1]}{snippet(block[2])}```"
        except (OSError, LookupError) as error:
            raise SystemExit(f"{page}: from={block[2]}: {error}") from None

    return BLOCK.sub(fill, page.read_text())


if __name__ == "__main__":
    for path in [Path(word) for word in sys.argv[1:]] or pages():
        if (text := refreshed(path)) != path.read_text():
            path.write_text(text)
