#!/usr/bin/env python3
"""Version 0.2.0 wrote format 2, and had no journal."""
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
import kit  # noqa: E402


class Stores(kit.Case):
    def test_a_node_that_was_killed_under_load(self) -> None:
        self.check_store("killed")
        self.check_goes_on()

    def test_a_cluster(self) -> None:
        self.check_cluster()


if __name__ == "__main__":
    kit.main()
