#!/usr/bin/env python3
"""Builds the site of the manual as `make docs` does, and checks its links, its sizes and how it looks."""
import functools
import html.parser
import http.server
import os
import re
import subprocess
import sys
import tempfile
import threading
import unittest
import urllib.parse
from pathlib import Path

from browser import Browser
from node import ROOT

SOURCES = Path(ROOT, "packaging/site")
sys.path.insert(0, str(SOURCES))
import metrics  # noqa: E402
import sizes  # noqa: E402
import snippets  # noqa: E402
import source_tables  # noqa: E402
import tabs  # noqa: E402


class Links(html.parser.HTMLParser):
    def __init__(self, path):
        super().__init__()
        self.ids, self.targets = {""}, set()
        self.feed(path.read_text())

    def handle_starttag(self, tag, attributes):
        for name, value in attributes:
            if name == "id":
                self.ids.add(value)
            elif name in ("href", "src"):
                self.targets.add(value)


class Quiet(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


class Pages(unittest.TestCase):
    def test_examples_and_generated_tables_are_up_to_date(self):
        stale = [page.name for page in snippets.pages() if snippets.refreshed(page) != page.read_text()]
        stale += ["metrics.md"] * (Path(ROOT, "docs/metrics.md").read_text() != metrics.generate())
        stale += [page.name for page in source_tables.PAGES if source_tables.refreshed(page) != page.read_text()]
        self.assertEqual(stale, [], "run `make docs`")

    def test_the_menu_has_every_page_once(self):
        listed = [page.name for pages in sizes.sections().values() for page in pages if page.exists()]
        self.assertCountEqual(listed, [page.name for page in Path(ROOT, "docs").glob("*.md")])

    def test_the_readme_and_the_guides_are_short(self):
        self.assertLessEqual(Path(ROOT, "README.md").stat().st_size, sizes.README_MAX)
        self.assertEqual([page.name for page in sizes.guides() if sizes.size(page) >= sizes.PAGE_MAX], [])

    def test_the_manual_is_short(self):
        self.assertLessEqual(sum(map(sizes.size, sizes.all_pages())), sizes.TOTAL_MAX)
        self.assertLessEqual(max(map(sizes.language_size, sizes.tabs.LANGUAGES)), sizes.LANGUAGE_MAX)


class Site(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))
        subprocess.run([sys.executable, "-B", "-m", "mkdocs", "build", "--strict", "-f", SOURCES / "mkdocs.yml",
                        "-d", cls.folder], check=True)
        server = cls.enterClassContext(
            http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Quiet, directory=cls.folder)))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        cls.addClassCleanup(server.shutdown)
        cls.url = "http://127.0.0.1:%d/" % server.server_port
        cls.browser = cls.enterClassContext(Browser())

    def test_no_link_is_broken(self):
        read, broken = functools.cache(Links), []
        for page in set(self.folder.glob("*.html")) - {self.folder / "404.html"}:
            for link in map(urllib.parse.urlsplit, read(page).targets):
                target = Path(os.path.normpath(self.folder / link.path)) if link.path else page
                if not link.scheme and not (target.exists() and (
                        not link.fragment or urllib.parse.unquote(link.fragment) in read(target).ids)):
                    broken.append(f"{page.name}: {link.geturl()}")
        broken += [page.name for page in self.folder.glob("javadoc/**/*.html")
                   if "invalid reference" in page.read_text()]
        self.assertEqual(sorted(broken), [])

    def test_no_markdown_is_left_unrendered(self):
        for page in self.folder.glob("*.html"):
            prose = re.sub(r"<code.*?</code>", "", page.read_text(), flags=re.S)
            self.assertEqual(re.findall(r'(?m)```.*|\|---.*|^=== ".*|\]\(\S+\.md.*', prose), [], page.name)

    def test_the_chosen_language_holds_on_other_pages(self):
        self.browser.emulate(1280, 800)
        self.browser.open(self.url + "aggregates.html")
        self.browser.click(".tabbed-labels label:nth-child(%d)" % (tabs.LANGUAGES.index("Java") + 1))
        self.browser.open(self.url + "processes.html")
        shown = self.browser.run("return document.querySelector('.tabbed-set > :checked').labels[0].innerText")
        self.assertEqual(shown, "Java")

    def search(self, words):
        """Types the words into the search field, and returns the names of the pages found, the best first."""
        self.browser.run("document.querySelector('.md-search__input').value = arguments[0]", words[:-1])
        self.browser.keys(words[-1])  # Each key starts a search.
        # A link's parameter h has the query's words, which tells these results from those of earlier keystrokes.
        return self.browser.until("""
            const links = [...document.querySelectorAll('.md-search-result__item > a')].map(a => new URL(a.href));
            const typed = arguments[0], searched = links[0]?.searchParams.get('h').split(' ');
            return searched?.every(word => typed.includes(word)) && searched.at(-1) === typed.at(-1)
                && links.map(url => url.pathname.slice(1, -'.html'.length));
            """, re.findall(r"\w+", words.lower()))

    def test_the_search_answers_the_questions_of_users(self):
        lines = Path(__file__).with_name("manual_questions.tsv").read_text().splitlines()
        questions = [line.split("\t") for line in lines if not line.startswith("#")]
        self.browser.emulate(1280, 800)
        self.browser.open(self.url + "index.html")
        self.browser.click(".md-search__input")
        missed = {}
        for _, words, pages in questions:
            self.assertEqual([page for page in pages.split() if not (self.folder / f"{page}.html").exists()], [])
            found = self.search(words)[:3]
            if not set(found) & set(pages.split()):
                missed[words] = found
        self.assertGreaterEqual(len(questions) - len(missed), 0.95 * len(questions), missed)

    def test_pages_fit_a_phone(self):
        self.browser.emulate(360, 740)
        for name in "index", "tutorial", "concepts", "limits":
            self.browser.open(f"{self.url}{name}.html")
            self.assertLessEqual(self.browser.run("return document.documentElement.scrollWidth"), 360, name)


if __name__ == "__main__":
    unittest.main()
