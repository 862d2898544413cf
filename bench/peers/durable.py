"""The saga of the rows `saga` in DBOS and in Temporal. Their programs are in the directories of those names."""

import os

from machine import CORES
from peers import postgres
from peers.closed_loop import Figures, Peer
from peers.packages import conda, pypi


class Dbos(Peer):
    """A private PostgreSQL, and one Python process for each core."""

    def __init__(self, folder: str) -> None:
        command = [pypi("dbos"), "bench/peers/dbos/checkout.py"]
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
        os.makedirs(folder)
        command = [pypi("temporalio"), "bench/peers/temporal/checkout.py", conda("temporalio-cli") + "/temporal"]
        super().__init__("Temporal", [[*command, folder]], apart=True)
