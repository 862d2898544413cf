"""Turns the pages, which are plain Markdown in the repository, into what mkdocs needs."""
import html
import json
import os
import re
import shutil
import sys
from collections import Counter
from pathlib import Path
from typing import Any

from mkdocs.contrib import search
from mkdocs.structure.files import File, Files

sys.path.insert(0, os.path.dirname(__file__))
import generated  # noqa: E402
import sizes  # noqa: E402
import tabs  # noqa: E402

ROOT = generated.ROOT
OUTSIDE = "ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"
# Long listings contain every word, so the search gets only their headings.
LISTINGS = "c-api", "messages", "typescript-api", "python-api", "CHANGELOG"
# How much a hit counts in these sections of the menu, where one in a guide counts 1 (theme/search.js).
WEIGHTS = {"Reference": .8, "C": .7, "Internals": .5}
# The entries of the search's index by location: each page's title, and each section's fields that are weighed
# separately. They replace the theme's, which have markup and no location for the section under a page's heading.
SECTIONS: dict[str, dict[str, str]] = {}


def on_files(files: Files, config: Any) -> Files:
    kept = [file for file in files if not file.src_uri.startswith("man/")]
    return Files(kept + [File(name, str(ROOT), config.site_dir, False) for name in OUTSIDE])


def on_page_markdown(markdown: str, page: Any, config: Any, files: Files) -> str:
    folder = Path(page.file.abs_src_path).parent

    def link(found: re.Match[str]) -> str:
        """A link to a file that the site lacks becomes the file's path in the source."""
        target = Path(os.path.normpath(folder / found[2]))
        if not target.exists():
            return found[0]  # mkdocs reports it
        name = os.path.relpath(target, ROOT / "docs") if target.parent != ROOT else target.name
        if files.get_file_from_path(name) is None:
            return f"{found[1]} (`{target.relative_to(ROOT)}` in the source)"
        return f"[{found[1]}]({os.path.relpath(name, os.path.dirname(page.file.src_uri) or '.')}{found[3]})"

    parts = re.split(r"(^```.*?^```$)", markdown, flags=re.M | re.S)
    parts[::2] = [re.sub(r"\[([^][]*)\]\(([\w./-]+)((?:#[^)]*)?)\)", link, prose) for prose in parts[::2]]
    markdown = re.sub(r"^(```\w+) from=\S+$", r"\1", "".join(parts), flags=re.M)
    return re.sub(r"<!-- generated: (\w+) -->", lambda found: "\n\n".join(generated.REFERENCES[found[1]]()),
                  tabs.for_material(markdown))


def on_page_content(content: str, page: Any, config: Any, files: Files) -> None:
    def plain(markup: str) -> str:
        return " ".join(html.unescape(re.sub(r"<[^>]*>", "", markup)).split())

    # The page's heading, its name in the menu, and the menu's group, such as "Sagas".
    names = [plain(title).rstrip("¶") for title in re.findall(r"<h1.*?</h1>", content)[:1]]
    names += [page.title, *(group.title for group in page.ancestors[:-1])]
    topic = " ".join(dict.fromkeys(" ".join(names).lower().split()))
    SECTIONS[page.url] = {"title": page.title, "text": "", "code": ""}
    parts = re.split(r'<h[1-3] id="([^"]+)"[^>]*>(.*?)</h[1-3]>', content, flags=re.S)
    for anchor, heading, body in zip(parts[1::3], parts[2::3], parts[3::3]):
        pieces = re.split(r"(<pre.*?</pre>)", re.sub(r"<label.*?</label>", "", body), flags=re.S)
        SECTIONS[f"{page.url}#{anchor}"] = {
            "title": plain(heading).rstrip("¶"), "page": topic, "text": plain(" ".join(pieces[::2])),
            "code": plain(" ".join(pieces[1::2]))}


def on_post_page(output: str, page: Any, config: Any) -> str:
    return re.sub(r"assets/javascripts/workers/search\.\w+\.min\.js", "search.js", output)


def read_keywords() -> dict[str, str]:
    lines = Path(__file__).with_name("keywords.txt").read_text().splitlines()
    pairs = [line.split(": ", 1) for line in lines if not line.startswith("#")]
    if repeated := [section for section, count in Counter(section for section, _ in pairs).items() if count > 1]:
        raise SystemExit("packaging/site/keywords.txt has several lines for: " + ", ".join(repeated))
    return {section.replace("#", ".html#"): words for section, words in pairs}


def on_post_build(config: Any) -> None:
    shutil.copy(Path(search.__file__).parent / "templates/search/lunr.js", config.site_dir)
    generated.write_javadoc(Path(config.site_dir, "javadoc"))
    path = Path(config.site_dir, "search/search_index.json")
    index = json.loads(path.read_text())
    weights = {page.stem: WEIGHTS.get(title, 1) for title, pages in sizes.sections().items() for page in pages}
    keywords = read_keywords()
    index["docs"] = [{"location": location, **fields} for location, fields in SECTIONS.items()]
    for entry in index["docs"]:
        name = entry["location"].partition(".html")[0]
        entry["weight"] = weights.get(name, min(WEIGHTS.values()))
        entry["keywords"] = keywords.pop(entry["location"], "")
        if name in LISTINGS:
            entry.update(text="", code="")
    if keywords:
        raise SystemExit("packaging/site/keywords.txt names sections that do not exist: " + ", ".join(keywords))
    path.write_text(json.dumps(index))
