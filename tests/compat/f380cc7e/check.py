#!/usr/bin/env python3
"""Version 0.5.0 was the first with traces and backups. Each backup has two runs, and the second has all events."""
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
import kit  # noqa: E402


class Stores(kit.Case):
    def check_alice_at_first(self, id_: str) -> None:
        self.same(self.ask(f"query account/{id_} Balance"), [{"seq": 2, "reply": {"balance": 500}}])

    def test_a_killed_node_adds_to_its_backups(self) -> None:
        backups = self.unpack("backups")
        self.check_store("traced")
        self.check_goes_on()
        for place in (backups + "/folder", backups + "/one.backup"):
            self.troupe("backup", place, "--no-throttle")
            self.assertEqual(len(self.troupe("backup", "list", place, "--json")), 3)
            self.troupe("backup", "verify", place)
        self.troupe("restore", backups + "/folder", "--only", "account/alice", "--as", "account/then", "--at", "2")
        self.check_alice_at_first("then")

    def test_a_backup_in_a_directory(self) -> None:
        self.start(self.restore(self.unpack("backups") + "/folder", "whole"), *kit.WRITE_AND_VIEW)
        self.check_events("traced")
        self.check_answers("traced")
        self.check_sweep()

    def test_the_first_run_of_a_backup_in_one_file(self) -> None:
        self.start(self.restore(self.unpack("backups") + "/one.backup", "first", "--backup", "1"))
        self.check_alice_at_first("alice")
        self.check_sweep()


if __name__ == "__main__":
    kit.main()
