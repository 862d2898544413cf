#!/usr/bin/env python3
"""Version 0.4.0 was the first with tokens, an audit log, and `by` in events. The store has no keys."""
import hashlib
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
import kit  # noqa: E402

MODULES = "--module", "shop/shop.so", "--module", "shop/who.so"


def token(name: str) -> str:
    """This is no secret: it follows from the name, and only this store knows it."""
    return "troupe_" + hashlib.sha256(name.encode()).hexdigest()[:48]


class Stores(kit.Case):
    def test_a_killed_node_with_tokens(self) -> None:
        self.build_module("shop")
        node = self.check_store("safe", "--examples", "no", *MODULES)
        rows = self.ask("view deeds all")
        self.troupe("projection", "rebuild", "deeds", "--wait")
        self.becomes(lambda: self.ask("view deeds all"), rows)
        for name, response in {"shop": [200, True], "reader": [200, None], "revoked": [401, object],
                               "expired": [401, object]}.items():
            self.same(self.http("GET", "/is-shop", headers={"Authorization": "Bearer " + token(name)}), response)
        node.terminate()
        self.start(node.data, *kit.WRITE_AND_VIEW, *MODULES)  # The examples have an account to delete.
        self.check_sweep()


if __name__ == "__main__":
    kit.main()
