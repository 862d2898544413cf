"""The account in Apache Pekko (pekko/Bank.java): one node of a cluster, with its journal in a private PostgreSQL.

The warm-up ends when the rate is flat, and the JVM compiles for less than a twentieth of the time. A JVM that is not
warm after PEKKO_WARM=500 seconds is not measured. That limit is what the default group leaves of 15 minutes.
"""

import contextlib
import filecmp
import glob
import http.client
import json
import os
import select
import shutil
import subprocess
import sys
import time
import zipfile
from concurrent.futures import ThreadPoolExecutor

from machine import CORES
from node import Absent
from peers.postgres import Postgres
from peers.wrk import ENTITIES, Deposits, Figures

SOURCE = "bench/peers/pekko"
INSTALLED = "build/bench/pekko"
CLASSPATH = f"{INSTALLED}/classes:{SOURCE}:{INSTALLED}/lib/*"
WARM_SECONDS = float(os.environ.get("PEKKO_WARM", "500"))
FLAT = 1.03  # the rate of 30 s, over that of the 30 s before
# On two cores the JDK has no common pool unless told so, and starts a thread for each step of a future.
JVM = ["-Xms2g", "-Xmx2g", "-XX:+UseParallelGC", "-XX:+AlwaysPreTouch",
       f"-Djava.util.concurrent.ForkJoinPool.common.parallelism={max(2, CORES - 1)}"]


def _make(source: str, product: str, *command: str) -> None:
    """Runs the command unless it has succeeded with this source before."""
    wanted, had = f"{SOURCE}/{source}", f"{INSTALLED}/{source}.done"
    if os.path.isdir(f"{INSTALLED}/{product}") and os.path.exists(had) and filecmp.cmp(wanted, had):
        return
    for stale in {product, "classes"}:  # Classes fit only the libraries that they were compiled with.
        shutil.rmtree(f"{INSTALLED}/{stale}", ignore_errors=True)
    shutil.copy(wanted, INSTALLED)
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=900)
    if done.returncode != 0:
        raise Absent(f"Pekko: {command[0]} fails: {done.stdout.strip()[:600]}")
    shutil.copy(wanted, had)


def install() -> None:
    os.makedirs(INSTALLED, exist_ok=True)
    _make("pom.xml", "lib", "mvn", "-B", "-q", "-f", f"{INSTALLED}/pom.xml", "dependency:copy-dependencies",
          "-DoutputDirectory=lib")
    _make("Bank.java", "classes", "javac", "-cp", CLASSPATH, "-d", f"{INSTALLED}/classes", f"{SOURCE}/Bank.java",
          "bench/java/Callers.java")


def schema() -> str:
    """The tables as the journal's makers have them."""
    with zipfile.ZipFile(glob.glob(f"{INSTALLED}/lib/pekko-persistence-jdbc_*.jar")[0]) as jar:
        return jar.read("schema/postgres/postgres-create-schema.sql").decode()


class Pekko:
    """Started with all accounts open, and warm."""

    def __init__(self, folder: str) -> None:
        install()
        folder = os.path.join(folder, "pekko")
        os.mkdir(folder)
        with contextlib.ExitStack() as stack:
            self.postgres = stack.enter_context(contextlib.closing(Postgres(folder)))
            self.postgres.sql(schema())
            with open(f"{folder}/log", "w") as log:
                jvm = stack.enter_context(subprocess.Popen(
                    ["java", *JVM, "-cp", CLASSPATH, f"-Dbank.postgres={self.postgres.port}", "Bank"],
                    stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log))
            stack.callback(jvm.kill)
            said = jvm.stdout.readline() if jvm.stdout and select.select([jvm.stdout], [], [], 120)[0] else b""
            if not said.strip().isdigit():
                with open(log.name) as log:
                    raise RuntimeError(f"does not start: {said.decode()}{log.read()[-1000:]}")
            self.port = int(said)
            self.deposits = Deposits("pekko", f"http://127.0.0.1:{self.port}/account",
                                     lambda: int(self._ask(f"/total/{ENTITIES}")),
                                     server_us=jvm.pid, database_us=self.postgres.process.pid)
            with ThreadPoolExecutor(64) as pool:
                list(pool.map(self._open, range(64)))
            self._warm()
            self.close = stack.pop_all().close

    def _ask(self, *paths: str) -> bytes:
        """The answer to the last of them."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=90)) as connection:
            for path in paths:
                connection.request("POST", path)
                answer = connection.getresponse()
                body = answer.read()
                if answer.status != 200:
                    raise RuntimeError(f"pekko: {path}: {answer.status} {body.decode()}")
        return body

    def _open(self, first: int) -> None:
        self._ask(*(f"/account/a{i}/Open" for i in range(first, ENTITIES, 64)))

    def _warm(self) -> None:
        """The JVM compiles what has run often, not long: on a slow start its compilers rest and are not done."""
        began, compiled_ms, rates = time.monotonic(), 0, []
        while time.monotonic() - began < WARM_SECONDS:
            rate = self.deposits.send(256, 10, keys=False)["value"]
            before, compiled_ms = compiled_ms, int(self._ask("/compiled"))
            print(f"    pekko warms up: {rate:,.0f}/s, {compiled_ms - before} ms of compiling", file=sys.stderr)
            rates.append(rate)
            if len(rates) >= 6 and sum(rates[-3:]) <= FLAT * sum(rates[-6:-3]) and compiled_ms - before < 500:
                return
        raise RuntimeError(f"not warm after {WARM_SECONDS:.0f} s; raise PEKKO_WARM")

    def run(self, callers: int, seconds: float) -> Figures:
        result = self.deposits.run(callers, seconds, keys=False)
        events = int(self.postgres.sql("SELECT count(*) FROM event_journal"))
        self.deposits.check("the journal has", events - ENTITIES)
        return result

    def ask(self, callers: int, seconds: float) -> Figures:
        """Deposits through Pekko's own client: asks within the JVM. The first 2 s warm that path up."""
        for span in 2, max(seconds, 5):
            result: Figures = json.loads(self._ask(f"/ask/{callers}/{span}"))
            self.deposits.answered += int(result["count"])
        self.deposits.check("the balances add up to", int(self._ask(f"/total/{ENTITIES}")))
        return result
