#!/usr/bin/env python3
"""Version 0.12.0 was the first to remove data. The store has format 5, a deleted entity and a redacted event."""
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
import kit  # noqa: E402

BOTH = "send", "account/alice", "WithdrawAtm", '{"amount": 1}', "+", "account/bob", "Deposit", '{"amount": 1}'


class Stores(kit.Case):
    def test_a_backup(self) -> None:
        self.start(self.restore(self.unpack("backups") + "/shop", "restored"), *kit.WRITE_AND_VIEW)
        self.check_events("swept")

    def test_a_killed_node_takes_transactions_after_the_upgrade(self) -> None:
        self.check_store("swept")
        self.assertIn("troupe cluster upgrade", self.call(*BOTH)[2])
        self.check_goes_on()
        self.same(self.troupe(*BOTH), [{"ok": True}, {"ok": True}])


if __name__ == "__main__":
    kit.main()
