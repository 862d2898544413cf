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
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

from browser import Browser
from cli import run_troupe
from manual import Page, Reader, commands
from node import ROOT, Node, troupe, until
from receiver import Receiver

PAGE, SHOP = Path(ROOT, "docs/shop.md"), Path(ROOT, "docs/shop")
BLOCK = re.compile(r"(^```\w+ from=docs/shop/([\w./]+)\n).*?^```$", re.M | re.S)
MARKUP = "<b>o'neil</b>"
QUOTED = 'o3",\\<é>'
MAIL = "https://mail.example/send"
# Without the reminder and shipping, as the orders in Axon and Restate are: the files of commit f380cc7e.
PLAIN_ORDER = {"python": "45 (63)", "typescript": "38 (40)", "c": "53 (58)"}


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
        order = "%d (%d)" % count(folder, "[Oo]rder.*")
        if folder not in PLAIN_ORDER:
            return f"| {found[1]} | {order} | | |"
        return f"| {found[1]} | {PLAIN_ORDER[folder]} | {order} | %d (%d) |" % count(folder)

    text = BLOCK.sub(lambda found: found[1] + (SHOP / found[2]).read_text() + "```", PAGE.read_text())
    return re.sub(r"^\| (Python|TypeScript|C|Axon|Restate) \|.*", row, text, flags=re.M)


class Text(unittest.TestCase):
    def test_the_page_shows_the_files_and_counts_their_lines(self) -> None:
        self.assertEqual(PAGE.read_text(), refreshed(), "run tests/integration/shop.py --write")
        shown = [SHOP / name for _, name in BLOCK.findall(PAGE.read_text())]
        self.assertEqual(len(shown), sum(language != "console" for language, _, _ in Page(PAGE).blocks))
        self.assertLessEqual({*sources("python"), *sources("typescript"), *sources("c")}, set(shown))

    def test_the_shops_are_short(self) -> None:
        """Without its tests, each has ten lines at most more than it would have without the reminder and shipping."""
        for folder, tests, without in (("python", "test_*", 94), ("typescript", "*.test.ts", 90)):
            self.assertLessEqual(count(folder)[0] - count(folder, tests)[0], without + 10)
            self.assertLessEqual(count(folder, "order.*")[0], 45 + 10)


class Story(unittest.TestCase):
    """sdk_typescript.py and install.py run the own tests of the shops in TypeScript and C."""

    browser: Browser

    @classmethod
    def setUpClass(cls) -> None:
        cls.browser = cls.enterClassContext(Browser())

    def setUp(self) -> None:
        self.folder = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        self.env = dict(os.environ, PYTHONPATH=f"{ROOT}/sdk/python", MAKEFLAGS="")
        self.receiver = self.enterContext(Receiver())

    def copy(self, paths: Iterable[Path]) -> None:
        """The copies mail to the receiver."""
        for path in paths:
            Path(self.folder, path.name).write_text(path.read_text().replace(MAIL, self.receiver.url("/send")))

    def start(self, *words: Any, **options: Any) -> subprocess.Popen[str]:
        process = self.enterContext(subprocess.Popen(words, cwd=self.folder, env=self.env, text=True, **options))
        self.addCleanup(process.kill)
        return process

    def do(self, *words: Any) -> None:
        done = subprocess.run(words, cwd=self.folder, env=self.env, text=True, capture_output=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def start_node(self, *args: str) -> None:
        self.node = self.enterContext(Node(args=["--shards", "4", "--effects-allow", self.receiver.destination, *args]))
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
                      ("order/o1", "Cancel", '{"reason": "late"}'), ("order/o2", "Confirm"), ("order/o1", "Ship"),
                      ("order/o2", "Pay", '{"amount": 1200}'), ("stock/tea", "Reserve", '{"quantity": 4}')]:
            self.assertIn("refused", self.call("send", *words).answer, words)
        self.call("send", "order/" + QUOTED, "Place", cart(3))

        until(self, lambda: view() == [("o1", "ann", 600, "shipped"), ("o2", "bob", 1200, "cancelled"),
                                       (QUOTED, MARKUP, 3, "confirmed")])
        for row in ("o1\tann\t600\tshipped", "o2\tbob\t1200\tcancelled: only 0 left",
                    f"{QUOTED}\t{MARKUP}\t3\tconfirmed"):
            self.browser.until_text("tbody", row)
        self.assertEqual(self.browser.errors(), [])

        self.assertEqual(json.loads(self.receiver.wait(1)[-1].body), {"order": "o1", "kind": "shipped"})
        timer, = self.call("timers", "--due", "4d", "--json").lines  # That of o1 was cleared.
        confirmed = self.call("events", "order/" + QUOTED).lines[-1]
        self.assertEqual((timer["entity"], timer["command"]), ("order/" + QUOTED, "Remind"))
        self.assertEqual(round((int(timer["dueMs"]) - confirmed["timeMs"]) / 3_600_000), 72)
        self.call("send", "order/" + QUOTED, "Remind")
        self.assertEqual(json.loads(self.receiver.wait(2)[-1].body), {"order": QUOTED, "kind": "reminder"})

    def test_python(self) -> None:
        self.do(sys.executable, "-m", "unittest", "discover", "-s", SHOP / "python")
        self.start_node()
        self.copy(sources("python"))
        self.start(sys.executable, "shop.py")
        self.story(self.table)

    def test_typescript(self) -> None:
        self.do("make", "-C", ROOT, "typescript")
        self.start_node()
        self.copy([*sources("typescript"), SHOP / "typescript/package.json"])
        os.symlink(ROOT + "/build/typescript/node_modules", self.folder + "/node_modules")
        self.start("node", "main.ts")
        self.story(self.table)

    def test_c(self) -> None:
        self.copy(sources("c"))
        self.do("protoc-c", "--c_out=.", "shop.proto")
        self.do("cc", "-shared", "-fPIC", "-I.", f"-I{ROOT}/proto/include", "-o", "shop.so", "shop.pb-c.c",
                *(path.name for path in sources("c", "[!t]*.c")))
        self.start_node("--module", self.folder + "/shop.so", "--roles", "write,view,effects")
        self.story(lambda: [tuple(row.values()) for row in self.call("view", "orders", "all").lines])


if __name__ == "__main__":
    if sys.argv[1:] == ["--write"]:
        PAGE.write_text(refreshed())
    else:
        unittest.main()
