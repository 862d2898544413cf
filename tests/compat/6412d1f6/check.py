#!/usr/bin/env python3
"""Version 0.6.0 was the last whose packages ran process managers and projections by themselves.

The killed node has three declarations of each order type: the second dropped a field of a stored event, and the third
was rolled back. It has snapshots, pending timers and half-done orders. stores/databases.tar.gz has the SQLite files of
the projections, a few events behind the store.
"""
import shutil
import sqlite3
import sys
from collections import Counter
from contextlib import closing
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
import kit  # noqa: E402

WORKERS = {"py": (sys.executable, "shop.py"), "ts": ("node", "worker.js")}
STOCK = 1000  # of tea and of cups, before the first order; there are no pots


class Stores(kit.Case):
    def test_a_killed_node_and_the_databases_of_its_workers(self) -> None:
        self.start(self.store("workers"))
        self.check_events("workers")
        shutil.copytree(self.unpack("databases"), ".", dirs_exist_ok=True)
        self.copy("shop")
        self.link_typescript()
        for language in WORKERS:
            with self.subTest(language):
                self.check_shop(language)
        self.check_sweep()

    def wrong_rows(self, language: str) -> list[Any]:
        """Returns the events that the projection's table lacks, or has too often."""
        wanted = Counter((event.id, event.seq, event.manifest) for event in self.feed(language + "_order"))
        with closing(sqlite3.connect(language + ".db", timeout=kit.PATIENCE)) as db:
            rows = Counter(db.execute("SELECT * FROM history"))
        return list((wanted - rows) + (rows - wanted))

    def check_shop(self, language: str) -> None:
        """Each order is for a tea and a cup. Those that also want a pot, and only those, are cancelled."""
        def ends() -> dict[str, list[str]]:
            return {id_: [name for name in names if name in ("Confirmed", "Cancelled")]
                    for id_, names in self.stories(order).items()}

        order, stock = language + "_order", language + "_stock"
        self.same(ends(), {"half": [], "half-pot": []})
        wanted = {id_: ["Cancelled" if id_.endswith("pot") else "Confirmed"] for id_ in ends()}
        cancelled = list(wanted.values()).count(["Cancelled"])
        worker = self.work(*WORKERS[language])
        self.becomes(ends, wanted)
        self.assertEqual(Counter(self.stories(stock)["cup"]), {"Reserved": len(wanted), "Added": cancelled + 1})
        self.same(self.state(stock + "/cup"), {"available": STOCK - len(wanted) + cancelled})

        self.becomes(lambda: self.state(order + "/first"),
                     {"status": "confirmed", "lines": [{"sku": "tea"}, {"sku": "cup"}], "notes": ["snoozed"]})
        self.same(self.troupe("timers", order + "/first", "--json"), [{"name": "remind"}])
        self.same(self.state(order + "/long"), {"notes": [str(number) for number in range(250)]})
        self.becomes(lambda: self.wrong_rows(language), [])

        worker.terminate()
        worker.wait(kit.PATIENCE)
        self.work(*WORKERS[language], SHOP_RELEASE="3")
        self.send(order + "/first", "Remind", text="again")
        self.same(self.state(order + "/first"), {"notes": ["snoozed", "again"]})


if __name__ == "__main__":
    kit.main()
