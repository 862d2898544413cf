#!/usr/bin/env python3
"""docs/shop.md shows the files of docs/shop, and all three shops do what it says, with the live page open.

    python3 tests/integration/shop.py --write      brings the page's code and line counts up to date
"""
import contextlib
import json
import os
import re
import sqlite3
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Callable
from pathlib import Path
from typing import Any

from browser import Browser
from cli import run_troupe
from manual import Page, Reader, commands
from node import ROOT, Node, troupe, until

PAGE, SHOP = Path(ROOT, "docs/shop.md"), Path(ROOT, "docs/shop")
BLOCK = re.compile(r"(\]\(shop/([\w./]+)\):\n\n```\w+\n).*?^```$", re.M | re.S)
MARKUP = "<b>o'neil</b>"


def sources(folder: str, pattern: str = "*") -> list[Path]:
    return [path for path in (SHOP / folder).glob(pattern)
            if re.fullmatch(r"\w+(\.test)?\.(py|ts|c|h|proto|java)", path.name)]


def count(folder: str, pattern: str = "*") -> tuple[int, int]:
    """Lines without the blank ones, and with them."""
    lines = [line.strip() for path in sources(folder, pattern) for line in path.read_text().splitlines()]
    return sum(map(bool, lines)), len(lines)


def refreshed() -> str:
    def row(found: re.Match[str]) -> str:
        folder = found[1].lower()
        whole = "" if folder in ("axon", "restate") else "%d (%d) " % count(folder)
        return "| %s | %d (%d) | %s|" % (found[1], *count(folder, "[Oo]rder.*"), whole)

    text = BLOCK.sub(lambda found: found[1] + (SHOP / found[2]).read_text() + "```", PAGE.read_text())
    return re.sub(r"^\| (Python|TypeScript|C|Axon|Restate) \|.*", row, text, flags=re.M)


class Text(unittest.TestCase):
    def test_the_page_shows_the_files_and_counts_their_lines(self) -> None:
        self.assertEqual(PAGE.read_text(), refreshed(), "run tests/integration/shop.py --write")
        shown = [SHOP / name for _, name in BLOCK.findall(PAGE.read_text())]
        self.assertEqual(len(shown), sum(language != "console" for language, _, _ in Page(PAGE).blocks))
        self.assertLessEqual({*sources("python"), *sources("typescript"), *sources("c")}, set(shown))

    def test_the_shops_are_short(self) -> None:
        for folder, most in (("python", 120), ("typescript", 130)):
            self.assertLessEqual(count(folder)[0], most)
            self.assertLessEqual(count(folder, "order.*")[0], 45)


class Story(unittest.TestCase):
    """sdk_typescript.py and install.py run the own tests of the shops in TypeScript and C."""

    browser: Browser

    @classmethod
    def setUpClass(cls) -> None:
        cls.browser = cls.enterClassContext(Browser())

    def setUp(self) -> None:
        self.folder = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        self.env = dict(os.environ, PYTHONPATH=f"{ROOT}/sdk/python", MAKEFLAGS="")

    def start(self, *words: Any, **options: Any) -> subprocess.Popen[str]:
        process = self.enterContext(subprocess.Popen(words, cwd=self.folder, env=self.env, text=True, **options))
        self.addCleanup(process.kill)
        return process

    def do(self, *words: Any) -> None:
        done = subprocess.run(words, cwd=self.folder, env=self.env, text=True, capture_output=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def start_node(self, *args: str) -> None:
        self.node = self.enterContext(Node(args=["--shards", "4", *args]))
        self.env["TROUPE_URL"] = self.node.url

    def call(self, *words: str) -> Any:
        return run_troupe(*words, url=self.node.url)

    def table(self) -> object:
        with contextlib.closing(sqlite3.connect(self.folder + "/shop.db")) as db:
            with contextlib.suppress(sqlite3.OperationalError):
                return db.execute("SELECT id, customer, total, status FROM orders ORDER BY id").fetchall()
        return None

    def story(self, view: Callable[[], object]) -> None:
        until(self, lambda: {"order", "stock"} <= {line["type"] for line in self.call("types").lines})
        server = self.start(sys.executable, SHOP / "serve.py", "--port=0", f"--node-port={self.node.http[1]}",
                            stdout=subprocess.PIPE)
        self.browser.open(server.stdout.readline().strip())
        self.addCleanup(self.browser.open, "about:blank")
        self.browser.until_text("small", "live")

        with contextlib.closing(Reader(self, self.folder, self.folder, [os.path.dirname(troupe())])) as reader:
            reader.type("export TROUPE_URL=" + self.node.url)
            for language, content, _ in Page(PAGE).blocks:
                for command in commands(content) if language == "console" else []:
                    reader.do(command)

        def cart(*quantities: int) -> str:
            return json.dumps({"customer": MARKUP,
                               "lines": [{"sku": "tea", "quantity": n, "price": 1} for n in quantities]})

        for words in [("order/o1", "Place", cart(1)), ("order/o3", "Place", cart()), ("order/o3", "Place", cart(1, 0)),
                      ("order/o1", "Cancel", '{"reason": "late"}'), ("order/o2", "Confirm"),
                      ("order/o2", "Pay", '{"amount": 1200}'), ("stock/tea", "Reserve", '{"quantity": 4}')]:
            self.assertIn("refused", self.call("send", *words).answer, words)
        self.call("send", "order/o3", "Place", cart(3))

        until(self, lambda: view() == [("o1", "ann", 600, "paid"), ("o2", "bob", 1200, "cancelled"),
                                       ("o3", MARKUP, 3, "confirmed")])
        for row in ("o1\tann\t600\tpaid", "o2\tbob\t1200\tcancelled: only 0 left", f"o3\t{MARKUP}\t3\tconfirmed"):
            self.browser.until_text("tbody", row)
        self.assertEqual(self.browser.errors(), [])

    def test_python(self) -> None:
        self.do(sys.executable, "-m", "unittest", "discover", "-s", SHOP / "python")
        self.start_node()
        self.start(sys.executable, SHOP / "python/shop.py")
        self.story(self.table)

    def test_typescript(self) -> None:
        self.do("make", "-C", ROOT, "typescript")
        self.start_node()
        self.start("node", f"{ROOT}/build/typescript/shop/main.js")
        self.story(self.table)

    def test_c(self) -> None:
        self.do("protoc-c", f"-I{SHOP}/c", "--c_out=.", "shop.proto")
        self.do("cc", "-shared", "-fPIC", "-I.", f"-I{ROOT}/proto/include", "-o", "shop.so", "shop.pb-c.c",
                *sources("c", "[!t]*.c"))
        self.start_node("--module", self.folder + "/shop.so", "--roles", "write,view")
        self.story(lambda: [tuple(row.values()) for row in self.call("view", "orders", "all").lines])


if __name__ == "__main__":
    if sys.argv[1:] == ["--write"]:
        PAGE.write_text(refreshed())
    else:
        unittest.main()
