#!/usr/bin/env python3
"""Opens the release's store, runs its programs there with its packages and with later ones, and restores its backup."""
import tarfile
from typing import Any

from first import HERE, kit, shops, stores


def run_programs(node: Any, packages: str, command_id: str) -> None:
    for language in shops.LANGUAGES:
        shop = shops.Shop(node, language)
        try:
            shop.start(packages)
            client = shops.Program(packages, language, "client", node.rpc, command_id)
            kit.check("%s with the %s package" % (language, packages), client.succeeds(), client.said())
        finally:
            shop.stop()


if __name__ == "__main__":
    with tarfile.open(HERE + "/stores/backups.tar.gz") as tar:
        tar.extractall(".")
    kit.same("the restore", kit.troupe("restore", "data/shop", "--data", "restored")[0], 0)
    with kit.Node("restored", *stores.WRITE_AND_VIEW) as node:
        kit.each([stores.check_events], "together", node)
    data = stores.unpack("together")
    stores.verify(data)
    with kit.Node(data, *stores.WRITE_AND_VIEW) as node:
        kit.each([stores.check_events, stores.check_answers], "together", node)
        for packages in ("old", "new"):
            shops.install(packages)
            kit.each([run_programs], node, packages, packages)
        kit.each([stores.check_goes_on], node)
    kit.end()
