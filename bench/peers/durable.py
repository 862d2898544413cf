"""The saga of the rows `saga` in DBOS and in Temporal. Their programs are in the directories of those names."""

import filecmp
import os
import shutil
import subprocess
import sys

from machine import CORES
from node import Absent
from peers import postgres
from peers.closed_loop import Figures, Peer


def program(name: str) -> list[str]:
    """Installs the peer's package from PyPI into a virtual environment, and returns the command of its program."""
    installed, wanted = f"build/bench/{name}", f"bench/peers/{name}/requirements.txt"
    had = f"{installed}/requirements.txt"
    if not (os.path.exists(had) and filecmp.cmp(wanted, had)):
        for command in ([sys.executable, "-m", "venv", installed], [f"{installed}/bin/pip", "install", "-r", wanted]):
            subprocess.run(command, check=True, capture_output=True, text=True, timeout=600)
        shutil.copy(wanted, had)
    return [f"{installed}/bin/python", f"bench/peers/{name}/checkout.py"]


class Dbos(Peer):
    """A private PostgreSQL, and one Python process for each core."""

    def __init__(self, folder: str) -> None:
        if postgres.missing():
            raise Absent(f"DBOS: needs PostgreSQL, apt-get install {postgres.missing()}")
        command = program("dbos")
        os.makedirs(folder)
        self.done, self.database = 0, postgres.Postgres(folder, entities=1)
        self.database.sql("CREATE TABLE wallets (id text PRIMARY KEY, spent bigint NOT NULL);"
                          "CREATE TABLE orders (id text PRIMARY KEY, receipt text NOT NULL);")
        url = f"postgresql://bench:none@127.0.0.1:{self.database.port}/postgres"
        super().__init__("DBOS", [[*command, url, str(number)] for number in range(CORES)], apart=False)

    def run(self, seconds: float) -> Figures:
        result = super().run(seconds)
        self.done += int(result["count"])
        found = self.database.sql("SELECT (SELECT sum(spent) FROM wallets), count(*) FROM orders")
        if found != f"{self.done}|{self.done}":
            raise RuntimeError(f"DBOS: {self.done} sagas have ended, and the charges and orders are {found}")
        return result

    def close(self) -> None:
        super().close()
        self.database.close()


class Temporal(Peer):
    def __init__(self, folder: str) -> None:
        if not shutil.which("temporal"):
            raise Absent("Temporal: needs the program `temporal` on PATH, from https://temporal.io/cli or"
                         " from the package temporalio-cli of conda-forge")
        os.makedirs(folder)
        super().__init__("Temporal", [[*program("temporal"), folder]], apart=True)
