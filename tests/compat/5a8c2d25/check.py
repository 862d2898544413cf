#!/usr/bin/env python3
"""Version 0.13.0 was the first with transactions and unique values."""
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
import kit  # noqa: E402


class Stores(kit.Case):
    def test_a_backup(self) -> None:
        self.start(self.restore(self.unpack("backups") + "/shop", "restored"), *kit.WRITE_AND_VIEW)
        self.check_events("together")

    def test_a_killed_node_knows_its_transactions_and_its_claimed_values(self) -> None:
        self.check_store("together")
        self.copy("shop")
        self.link_typescript()
        for runtime, worker, client in (sys.executable, "shop.py", "client.py"), ("node", "worker.js", "client.js"):
            self.work(runtime, worker)
            self.run_program(runtime, client, "new", TROUPE_URL=self.url)
        self.check_goes_on()


if __name__ == "__main__":
    kit.main()
