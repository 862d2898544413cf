#!/usr/bin/env python3
"""Version 0.11.0 was the first with zones and one snapshot row for each entity. Its backups have no generations."""
import os
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
import kit  # noqa: E402


class Stores(kit.Case):
    def test_a_backup(self) -> None:
        self.start(self.restore(self.unpack("backups") + "/shop", "restored"), *kit.WRITE_AND_VIEW)
        self.check_events("zoned")
        self.check_sweep()

    def test_a_killed_node_adds_an_encrypted_generation_to_the_newest_file_of_its_backup(self) -> None:
        backup = self.unpack("backups") + "/shop"
        self.check_store("zoned", "--zone", "eu-west-1a")
        self.check_goes_on()
        os.remove(backup + "/000001.backup")
        self.same(self.troupe("backup", backup, "--moved", "--json")[0], {"backup": 3, "generation": 1})
        self.same(self.troupe("backup", backup, "--moved", "--json", "--keep", "latest", "--keys", "keys")[0],
                  {"generation": 4, "removedFiles": 2})
        self.start(self.restore(backup, "encrypted", "--keys", "keys"), *kit.WRITE_AND_VIEW)
        self.check_events("zoned")


if __name__ == "__main__":
    kit.main()
