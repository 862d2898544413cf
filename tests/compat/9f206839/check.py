#!/usr/bin/env python3
"""Version 0.10.0 was the first with metadata, tagged unions and named refusals."""
import sys
from datetime import timedelta
from fractions import Fraction
from pathlib import Path
from uuid import UUID

sys.path[:0] = [str(Path(__file__).resolve().parents[1]), str(Path(__file__).resolve().parent / "shop")]
import kit  # noqa: E402
from troupe import Client, EntityExists  # noqa: E402
from wallet import Overpaid, Sepa, Visa, Wallet  # noqa: E402

ID = UUID("0f8fad5b-d9cb-469f-a165-70867728950e")


class Stores(kit.Case):
    def test_a_killed_node_with_snapshots_and_the_metadata_of_a_timer_and_a_schedule(self) -> None:
        self.start(self.store("metadata"))
        self.work(sys.executable, str(self.here / "shop/wallet.py"))
        self.check_events("metadata")
        client = self.enterContext(Client(self.url, timeout=kit.PATIENCE))
        wallet = client.state(Wallet, ID)
        self.assertEqual((wallet.paid, wallet.methods), (Fraction(3, 7), [Sepa("DE12"), Visa("4242"), Sepa("FR76")]))
        with self.assertRaises(Overpaid) as refusal:
            client.send(ID, Wallet.pay(Fraction(1), Sepa("DE12")))
        self.assertEqual(refusal.exception.left, Fraction(4, 7))
        self.assertRaises(EntityExists, client.send, ID, Wallet.open(timedelta()))
        self.assertEqual([entity.id for entity in client.entities(Wallet)], [str(ID)])

        client.run_schedule("yearly")
        self.becomes(
            lambda: {one.data.why: one.metadata for one in client.events(Wallet, ID) if hasattr(one.data, "why")},
            {"timer": {"user": "Zoë 🙂", "tenant": "a=b"}, "schedule": {"user": "cron"}})
        self.check_sweep()


if __name__ == "__main__":
    kit.main()
