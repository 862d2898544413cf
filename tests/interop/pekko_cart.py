#!/usr/bin/env python3
"""The carts of docs/pekko.md give the same replies and events, and the page's steps move one to the other.

Needs `make java`, and what pekko_import.py needs. SEED=N chooses other commands, and COMMANDS=N fewer.
"""
import contextlib
import glob
import json
import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from pekko_import import ROOT, manual, node, pekko, postgres, recipe

COMMANDS, SEED = int(os.environ.get("COMMANDS", 100_000)), os.environ.get("SEED", "1")
BLOCKS = manual.Page("docs/pekko.md").blocks


def histories(lines):
    return {(one["id"], int(one["seq"])): (one["event"], one["data"]) for one in map(json.loads, lines.splitlines())}


class Carts(unittest.TestCase):
    def test_the_page_quotes_its_files(self):
        lines = {line.strip() for path in ROOT.glob("docs/pekko/*") for line in path.read_text().splitlines()}
        self.assertEqual([line for kind, text, _ in BLOCKS if kind == "java" for line in text.splitlines()
                          if line.strip() not in lines], [])

    def shell(self, line):
        return subprocess.run(["bash", "-o", "pipefail", "-c", line], cwd=self.folder, env=self.env, check=True,
                              stdout=subprocess.PIPE, text=True, timeout=600).stdout

    def start_troupe(self, schema):
        self.server.sql(f"CREATE SCHEMA {schema}")
        self.env.update(TROUPE_URL=self.enterContext(node.Node()).url, JDBC_URL=(
            f"jdbc:postgresql://127.0.0.1:{self.server.port}/postgres?user=bench&currentSchema={schema}"))
        worker = self.enterContext(subprocess.Popen(["java", "-cp", f"{self.folder}:build/java/lib/*", "Popularity"],
                                                    env=self.env))
        self.addCleanup(worker.kill)
        node.until(self, lambda: '"cart"' in self.shell("troupe types --json") and
                   "running" in self.shell("troupe consumer list"))

    def assert_events(self, theirs):
        ours = histories(self.shell("troupe feed"))
        self.assertEqual([(key, ours.get(key), theirs.get(key)) for key in {*ours, *theirs}
                          if ours.get(key) != theirs.get(key)][:3], [])

    def test_random_commands_and_the_move(self):
        pekko.install()
        self.folder = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        os.chmod(self.folder, 0o755)
        self.server = self.enterContext(contextlib.closing(postgres.Postgres(self.folder, entities=1)))
        self.server.sql(pekko.schema())
        self.env = {**os.environ, "PYTHONPATH": self.folder + "/packages",
                    "DATABASE_URL": f"postgresql://bench@127.0.0.1:{self.server.port}/postgres",
                    "PATH": os.pathsep.join([os.path.dirname(os.path.abspath(node.troupe())),
                                             self.folder, os.environ["PATH"]])}
        Path(self.folder, "python3").symlink_to(sys.executable)  # Its own directory may have an older java.
        Path(self.folder, "application.conf").write_text(
            Path(pekko.SOURCE, "application.conf").read_text().replace("Bank$Stored", "PekkoCart$Event"))
        path = f"{self.folder}:{pekko.INSTALLED}/lib/*:build/java/lib/*"
        subprocess.run(["javac", "-cp", path, "-processor", "io.troupe.processor.TroupeProcessor", "-d", self.folder,
                        *glob.glob("docs/pekko/*.java"), "tests/interop/pekko/Compare.java"], check=True)
        self.start_troupe("beside")
        accepted, *totals = subprocess.check_output(
            ["java", *pekko.JVM, "-cp", path, f"-Dbank.postgres={self.server.port}", "Compare", SEED, str(COMMANDS)],
            env=self.env, text=True, timeout=900).split()
        self.assertTrue(COMMANDS / 4 < int(accepted) < COMMANDS * 3 / 4, accepted)

        (events,), (move,) = ([text for kind, text, _ in BLOCKS if kind == one] for one in ("python", "text"))
        self.shell("python3 -m pip install --quiet --disable-pip-version-check --target packages cbor2==6.4.1")
        Path(self.folder, "export.sql").write_text(recipe("sql", "event_journal"))
        Path(self.folder, "convert.py").write_text(re.sub(r"(?s)EVENTS = .*?\n}\n", events, recipe("python", "cbor2")))
        theirs = histories(self.shell(move.rpartition("|")[0]))
        self.assertEqual(len({name for name, _ in theirs.values()}), 4)
        self.assert_events(theirs)
        print(f"seed {SEED}: {COMMANDS} commands, {accepted} accepted, {len(theirs)} equal events")

        self.start_troupe("moved")
        self.shell(move)
        self.assert_events(theirs)
        for schema in "beside", "moved":
            node.until(self, lambda: self.server.sql(f"SELECT total FROM {schema}.popularity ORDER BY 1").split()
                       == totals)


if __name__ == "__main__":
    os.chdir(ROOT)
    unittest.main()
