#!/usr/bin/env python3
"""Projections of Python and TypeScript programs in one SQLite file."""
import contextlib
import os
import re
import sqlite3
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from cli import run_troupe
from node import ROOT, Node, until
from safe import SafeNode

# Each takes: the projection's name, what it writes into its rows, its version, and "rebuild" or a position to wait for.
PROGRAMS = {"py": """
import sqlite3, sys, troupe
name, label, version, *verb = sys.argv[1:]

@troupe.projection("account", name=name, connect=lambda: sqlite3.connect("db"), reset=f"DROP TABLE {name}",
                   setup=f"CREATE TABLE {name} (id TEXT, label TEXT)", **{"version": 2} if version == "2" else {})
def rows(event, db):
    db.execute(f"INSERT INTO {name} VALUES (?, ?)", (event.id, label))

if verb:
    rows.rebuild() if verb == ["rebuild"] else rows.wait(verb[0], 60)
else:
    troupe.run(rows)
""", "js": """
import Database from "better-sqlite3";
import { Client, projection, sqlite, work } from "troupe";
const [name, label, version, verb] = process.argv.slice(2);
const options = { create: `CREATE TABLE ${name} (id TEXT, label TEXT)`, drop: `DROP TABLE ${name}`, version: +version };
const view = projection(name, options).on("account", {
  async AccountOpened(_, { id, sql }) {
    await sql([`INSERT INTO ${name} VALUES (`, ",", ")"], id, label);
  },
}).into(sqlite(new Database("db")));
new Client();
await (verb === "rebuild" ? view.rebuild() : verb ? view.reached(verb, { timeoutMs: 60_000 }) : work([view]));
"""}


def setUpModule() -> None:
    subprocess.run(["make", "-s", "-C", ROOT, "typescript"], check=True)


class Packages(unittest.TestCase):
    def setUp(self) -> None:
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-")))
        for name in ("node_modules", "package.json"):
            (self.home / name).symlink_to(f"{ROOT}/build/typescript/{name}")
        for language, text in PROGRAMS.items():
            (self.home / f"rows.{language}").write_text(text)
        self.node = self.enterContext(Node(args=["--shards", "4", "--workers", "1"]))
        self.ids: list[str] = []

    def start(self, language: str, *words: str) -> "subprocess.Popen[bytes]":
        log = self.enterContext(open(self.home / "log", "a"))
        process = self.enterContext(subprocess.Popen(
            ["python3" if language == "py" else "node", f"rows.{language}", *words], cwd=self.home,
            stderr=log, env={**os.environ, "TROUPE_URL": self.node.url, "PYTHONPATH": ROOT + "/sdk/python"}))
        self.addCleanup(process.kill)
        return process

    def logged(self, text: str) -> None:
        until(self, lambda: text in (self.home / "log").read_text())

    def open(self, *ids: str) -> str:
        self.ids += ids
        answers = [run_troupe("send", "account/" + id, "Open", url=self.node.url).answer for id in ids]
        return ",".join("%(shard)d:%(offset)d" % answer for answer in answers)

    def rows(self, name: str) -> list[tuple[str, str]]:
        with contextlib.closing(sqlite3.connect(self.home / "db", timeout=60)) as db:
            return sorted(db.execute(f"SELECT id, label FROM {name}"))

    def has(self, at: str, language: str, name: str, label: str = "", version: str = "1") -> None:
        """After that program's wait, each event has one row; with that label, if one is given."""
        self.assertEqual(self.start(language, name, "", version, at).wait(), 0,
                         (self.home / "log").read_text())
        self.assertEqual([(id, label and found) for id, found in self.rows(name)],
                         [(id, label) for id in sorted(self.ids)])

    def one_database(self, *languages: str) -> None:
        at = self.open("a", "b")
        for language in languages:
            self.start(language, "of_" + language, "one", "1")
            self.has(at, language, "of_" + language, "one")
        self.start(languages[1], "of_" + languages[0], "two", "2")
        self.logged("stops writing")
        self.has(self.open("c"), languages[0], "of_" + languages[0], "two")

    def test_python_and_then_typescript_project_into_one_database(self) -> None:
        self.one_database("py", "js")

    def test_typescript_and_then_python_do(self) -> None:
        self.one_database("js", "py")

    def test_a_token_that_is_too_narrow_is_not_blamed_on_old_nodes(self) -> None:
        self.node = self.enterContext(SafeNode(tls=False))
        with mock.patch.dict(os.environ, TROUPE_TOKEN=self.node.token("narrow", "status")):
            for worker in [self.start(language, "of_" + language, "one", "1") for language in PROGRAMS]:
                self.assertNotEqual(worker.wait(60), 0)
        self.logged("lacks the permission")
        self.assertNotIn("upgrade the nodes", (self.home / "log").read_text())

    def test_typescript_asks_for_a_rebuild_when_the_nodes_data_was_removed(self) -> None:
        worker = self.start("js", "rows", "one", "1")
        self.has(self.open("a", "b"), "js", "rows")
        worker.kill()
        self.node, self.ids = self.enterContext(Node(args=["--shards", "4", "--workers", "1"])), []
        at = self.open("a")
        self.assertEqual(self.start("js", "rows", "", "1", at).wait(), 1)
        self.logged("must be rebuilt: its tables were built from an event history")
        self.start("js", "rows", "two", "1")
        self.assertEqual(self.start("js", "rows", "", "1", "rebuild").wait(), 0)
        self.has(at, "js", "rows", "two")

    def test_a_worker_of_another_cluster_does_not_rebuild_on_request_while_the_owner_runs(self) -> None:
        self.start("py", "rows", "production", "1")
        self.has(self.open("a", "b"), "py", "rows")
        with contextlib.closing(sqlite3.connect(self.home / "db", timeout=60)) as db:
            until(self, lambda: db.execute("SELECT state ->> 'cluster' FROM troupe_projections").fetchone()[0])
        production, self.node = self.node, self.enterContext(Node(args=["--shards", "4", "--workers", "1"]))
        self.assertEqual(self.start("py", "rows", "", "2", "rebuild").wait(), 0)
        self.start("py", "rows", "trial", "2")
        until(self, lambda: re.search("another cluster writes|being built", (self.home / "log").read_text()))
        self.assertNotIn("being built", (self.home / "log").read_text())
        self.node = production
        self.open("c")
        until(self, lambda: self.rows("rows") == [(id, "production") for id in "abc"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
