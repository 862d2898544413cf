#!/usr/bin/env python3
"""Imports the journal that the Pekko application of bench/peers has written, by the recipe of docs/import-recipes.md.

Needs Maven, a JDK, PostgreSQL and, from PyPI, cbor2.
"""
import contextlib
import csv
import http.client
import json
import os
import random
import shutil
import subprocess
import sys
import tempfile
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
ACCOUNTS, DEPOSITS, SEED = 200, 5000, 41


def load_modules():
    """bench/ and tests/integration/ each have a module named node."""
    sys.path.insert(0, str(ROOT / "bench"))
    from peers import pekko, postgres
    del sys.modules["node"]
    sys.path[0] = str(ROOT / "tests/integration")
    import manual
    import node
    return pekko, postgres, manual, node


pekko, postgres, manual, node = load_modules()


def recipe(language, word):
    blocks = manual.Page("docs/import-recipes.md").blocks
    found, = [text for kind, text, _ in blocks if kind == language and word in text]
    return found


class PekkosJournal(unittest.TestCase):
    def start_pekko(self, folder):
        pekko.install()
        server = self.enterContext(contextlib.closing(postgres.Postgres(folder, entities=1)))
        server.sql(pekko.schema())
        jvm = self.enterContext(subprocess.Popen(
            ["java", "-cp", pekko.CLASSPATH, f"-Dbank.postgres={server.port}", "Bank"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
        self.addCleanup(jvm.kill)
        self.port = int(jvm.stdout.readline())
        return server

    def post(self, path, body=None):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=90)) as connection:
            connection.request("POST", path, json.dumps(body))
            response = connection.getresponse()
            self.assertEqual(response.status, 200)
            return json.load(response)

    def test_every_balance_agrees(self):
        print("seed", SEED)
        choose = random.Random(SEED).randrange
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        os.chmod(folder, 0o755)
        server = self.start_pekko(folder)
        target = self.enterContext(node.Node())
        subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--target",
                        folder + "/packages", "cbor2==6.4.1"], check=True)
        shutil.copy(ROOT / "docs/examples/import/pekko.sql", folder + "/export.sql")
        shutil.copy(ROOT / "docs/examples/import/convert.py", folder)
        environment = {**os.environ, "PYTHONPATH": folder + "/packages", "TROUPE_URL": target.url,
                       "DATABASE_URL": f"postgresql://bench@127.0.0.1:{server.port}/postgres",
                       "PATH": os.pathsep.join([os.path.dirname(os.path.abspath(node.troupe())),
                                                os.path.dirname(sys.executable), os.environ["PATH"]])}

        def shell(line):
            return subprocess.run(["bash", "-o", "pipefail", "-c", line], cwd=folder, env=environment, check=True,
                                  stdout=subprocess.PIPE, text=True, timeout=300).stdout

        def deposit_and_import(count):
            deposits = [(f"/account/a{choose(ACCOUNTS)}/Deposit", {"amount": 1 + choose(10**12), "ref": f'"é" {i}'})
                        for i in range(count)]
            with ThreadPoolExecutor(16) as pool:
                list(pool.map(lambda deposit: self.post(*deposit), deposits))
            return shell(recipe("text", "convert.py"))

        began_ms = time.time_ns() // 10**6
        for n in range(ACCOUNTS):
            self.post(f"/account/a{n}/Open")
        self.assertEqual(deposit_and_import(DEPOSITS), "200 entities: 5,200 events imported\n")
        self.assertEqual(deposit_and_import(500), "200 entities: 500 events imported, 5,200 already there\n")
        totals = [0] + [self.post(f"/total/{n + 1}") for n in range(ACCOUNTS)]  # of the accounts up to n
        self.assertEqual([json.loads(shell(f"troupe query account/a{n} Balance"))["reply"]["balance"]
                          for n in range(ACCOUNTS)], [after - before for before, after in zip(totals, totals[1:])])
        times = [json.loads(line)["timeMs"] for line in shell("troupe events account/a0").splitlines()]
        self.assertGreaterEqual(times[0], began_ms)
        self.assertEqual(times, [int(line) for line in server.sql(
            "SELECT write_timestamp FROM event_journal WHERE persistence_id = 'account|a0' ORDER BY sequence_number"
        ).split()])

    def test_tags_are_exported_with_either_key(self):
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="troupe-test-"))
        os.chmod(folder, 0o755)
        pekko.install()
        server = self.enterContext(contextlib.closing(postgres.Postgres(folder, entities=1)))
        server.sql(pekko.schema())
        server.sql("INSERT INTO event_journal (persistence_id, sequence_number, writer, event_ser_id,"
                   " event_ser_manifest, event_payload)"
                   " SELECT 'account|a', n, '', 31, '', '' FROM generate_series(1, 3) n;"
                   "INSERT INTO event_tag VALUES (1, 'old'), (2, 'new')")

        def tags():
            rows = csv.reader(server.sql(recipe("sql", "event_journal")).splitlines())
            return {row[1]: json.loads(row[-1] or "[]") for row in rows}

        self.assertEqual(tags(), {"1": ["old"], "2": ["new"], "3": []})
        # The table of the journal's version 2.0, where event_id is optional.
        server.sql("DROP TABLE event_tag; CREATE TABLE event_tag (event_id bigint, persistence_id text,"
                   " sequence_number bigint, tag text, PRIMARY KEY (persistence_id, sequence_number, tag));"
                   "INSERT INTO event_tag VALUES (1, 'account|a', 1, 'old'), (NULL, 'account|a', 2, 'new')")
        self.assertEqual(tags(), {"1": ["old"], "2": ["new"], "3": []})


if __name__ == "__main__":
    os.chdir(ROOT)
    unittest.main()
