"""Tabs for languages, written so that a page stays readable as plain Markdown.

Between the lines "<!-- tabs -->" and "<!-- /tabs -->", a line such as "**Python**" begins a tab.
"""
import re
import textwrap
from collections.abc import Callable

LANGUAGES = "Python", "TypeScript", "Java", "C"
GROUP = re.compile(r"^<!-- tabs -->\n(.*?)^<!-- /tabs -->$", re.M | re.S)


def replace(markdown: str, render: Callable[[str, str], str]) -> str:
    """Replaces each tab with render(title, content)."""
    def group(found: re.Match[str]) -> str:
        before, *rest = re.split(r"^\*\*([^*\n]+)\*\*\n", found[1], flags=re.M)
        if before.strip() or not rest:
            raise ValueError(f"tabs must begin with a title such as **Python**: {found[1][:60]!r}")
        return "\n".join(render(title, content.strip("\n")) for title, content in zip(rest[::2], rest[1::2]))

    result = GROUP.sub(group, markdown)
    if re.search(r"^<!-- /?tabs -->", result, re.M):
        raise ValueError("tabs are not closed, or are nested")
    return result


def for_material(markdown: str) -> str:
    return replace(markdown, lambda title, content: f'=== "{title}"\n\n{textwrap.indent(content, "    ")}\n')


def for_language(markdown: str, language: str) -> str:
    """The page as a user of one language sees it."""
    return replace(markdown, lambda title, content: content if title == language or title not in LANGUAGES else "")
