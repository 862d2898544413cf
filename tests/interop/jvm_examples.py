#!/usr/bin/env python3
"""Builds the Spring and Kotlin examples outside the checkout, and takes them through kill -9 and a deploy.

Needs `make install-java` and PostgreSQL. The files in jvm/ are added to the copies.
"""
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import unittest
import urllib.error
import urllib.request
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tests/integration"))
from node import Node, troupe, trouped, until  # noqa: E402
from postgres import Postgres  # noqa: E402

QUICK = "-XX:TieredStopAtLevel=1"
PATIENCE = 300


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return probe.getsockname()[1]


def post(url, body=None):
    request = urllib.request.Request(url, json.dumps(body).encode(), {"Content-Type": "application/json"})
    with urllib.request.urlopen(request, timeout=PATIENCE) as response:
        return json.load(response)


class Examples(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        port = os.environ["PGPORT"] = str(free_port())
        self.server = self.enterContext(Postgres(durable=False, settings=["listen_addresses=127.0.0.1"]))
        self.node = self.enterContext(Node())
        jdbc = f"jdbc:postgresql://127.0.0.1:{port}/postgres?user=postgres"
        self.env = {**os.environ, "TROUPE_URL": self.node.url, "TROUPED": os.path.abspath(trouped()),
                    "MAVEN_OPTS": QUICK, "JDBC_URL": jdbc, "SPRING_DATASOURCE_URL": jdbc, "TROUPE_PATIENCE": "60s"}
        self.http = "http://%s:%d" % self.node.http
        self.booked = 0

    def build(self, example, extra, ledger, *goals):
        """Builds two releases. The second has version 2 of the projection, which multiplies by ten."""
        for release in "12":
            project = shutil.copytree(ROOT / "sdk/java/examples" / example, self.folder / release)
            shutil.copy(ROOT / "tests/interop/jvm" / Path(extra).name, project / extra)
            if release == "2":
                text = (project / ledger).read_text().replace("version = 1", "version = 2")
                (project / ledger).write_text(text.replace("cents = event.data()", "cents = 10 * event.data()"))
                goals += ("-Dmaven.test.skip",)
            subprocess.run(["mvn", "-B", "-q", "package", *goals], cwd=project, env=self.env, check=True)

    def start(self, release):
        self.port = free_port()
        program = self.enterContext(subprocess.Popen(
            ["java", QUICK, *self.words], cwd=self.folder / release / "target",
            env={**self.env, "SERVER_PORT": str(self.port), "SERVER_ADDRESS": "127.0.0.1"}))
        self.addCleanup(program.kill)
        self.until(lambda: self.assertIsNone(program.poll()) or f':{program.pid}"' in self.cli("status", "--json"))
        return program

    def until(self, condition):
        until(self, condition, PATIENCE)

    def cli(self, *words):
        return subprocess.run([troupe(), *words], env=self.env, capture_output=True, text=True).stdout

    def sql(self, text):
        return self.server.sql(text).strip()

    def book(self):
        parts = [{"type": "wallet", "id": f"w{n}", "command": "Book", "payload": {"cents": 1}} for n in range(100)]
        for _ in range(5):
            self.assertEqual(post(self.http + "/v1/batch", {"parts": parts})["failed"], 0)
            self.booked += len(parts)

    def expect(self, factor):
        self.until(lambda: int(self.sql(
            f"SELECT count(DISTINCT (wallet, seq)) FROM booking WHERE cents = {factor}")) == self.booked)
        self.assertEqual(int(self.sql("SELECT count(*) FROM booking")), self.booked)

    def kill_and_deploy(self):
        """Kills the program after it has written rows, while a trigger holds up the write of the position."""
        first = self.start("1")
        self.book()
        self.until(lambda: self.sql("SELECT to_regclass('booking')"))
        self.expect(1)
        self.sql("""CREATE TABLE gate AS SELECT 1;
            CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
              WHILE EXISTS (SELECT FROM public.gate) AND (SELECT count(*) FROM public.booking) > 500
                LOOP PERFORM pg_sleep(0.1); END LOOP; RETURN NEW; END $$;
            CREATE TRIGGER hold BEFORE UPDATE ON troupe_positions FOR EACH ROW WHEN (NEW.name = 'ledger')
              EXECUTE FUNCTION hold()""")
        self.book()
        self.until(lambda: self.sql("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"))
        first.kill()
        first.wait()
        self.sql("DELETE FROM gate")
        old = self.start("1")
        self.expect(1)
        self.start("2")
        self.book()
        self.expect(10)
        old.terminate()
        self.book()
        self.assertEqual(old.wait(PATIENCE), 143)
        self.expect(10)

    def test_spring(self):
        self.build("spring", "src/main/java/bank/Audit.java", "src/main/java/bank/Ledger.java")
        self.words = ["-jar", "bank-1.jar", "--logging.level.root=warn", "--spring.main.banner-mode=off",
                      "--management.endpoint.health.show-details=always", f"--logging.file.name={self.folder}/log"]
        self.kill_and_deploy()
        self.assertEqual(int(self.sql("SELECT sum(cents) FROM balance")), 10 * self.booked)
        url = f"http://127.0.0.1:{self.port}/wallets/audited?cents="
        self.assertEqual([post(url + cents) for cents in "124"], [10, 30, 70])
        self.assertRaisesRegex(urllib.error.HTTPError, "409", post, url + "-8")
        self.until(lambda: self.sql("SELECT 1 FROM audit WHERE cents = 4"))
        self.assertEqual(self.sql("SELECT sum(cents) FROM audit"), "4")
        self.assertIn("has rolled back", self.cli("projection", "parked", "audit"))
        with urllib.request.urlopen(f"http://127.0.0.1:{self.port}/actuator/health/troupe") as response:
            self.assertEqual(json.load(response), {"status": "UP", "details": {"worker": "serving"}})
        self.assertIn("the ids of bank.Audit$Cached will collide", (self.folder / "log").read_text())

    def test_kotlin(self):
        self.build("kotlin", "src/test/kotlin/TypesTest.kt", "src/main/kotlin/Bank.kt", "dependency:copy-dependencies")
        self.assertEqual(len(list(self.folder.glob("1/target/surefire-reports/*.xml"))), 2)
        self.words = ["-cp", "bank-1.jar:dependency/*", "bank.BankKt"]
        self.kill_and_deploy()
        post(self.http + "/v1/wallet/ann/Book", {"cents": 1, "note": "secret"})
        self.assertIn("secret", self.cli("events", "wallet/ann"))

        def erase():
            """It exits with 1 in any case, because the projection does not handle erasures."""
            result = subprocess.run([troupe(), "erase", "wallet/ann", "--why", "asked"],
                                    env=self.env, capture_output=True, text=True)
            return "process manager farewell has not handled" not in result.stderr and result

        erasure = until(self, erase, PATIENCE)
        self.assertRegex(self.cli("events", "wallet/ann"), r"Booked(?!.*secret).*note", (erasure, self.node.log()))


if __name__ == "__main__":
    unittest.main(verbosity=2)
