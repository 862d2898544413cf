#!/usr/bin/env python3
"""Opens the release's store, restores its backup, and adds a generation to that backup."""
import os
import tarfile
from typing import Any

from first import HERE, kit, stores

ZONE = "--zone", "eu-west-1a"


def run(*words: str, url: str | None = None) -> list[Any]:
    code, lines, error = kit.troupe(*words, url=url)
    kit.check("troupe " + " ".join(words), code == 0, error)
    return list(lines)


def check_restore(data: str, *flags: str) -> None:
    run("restore", "data/shop", "--data", data, *flags)
    with kit.Node(data, *stores.WRITE_AND_VIEW) as node:
        kit.each([stores.check_events], "zoned", node)


if __name__ == "__main__":
    with tarfile.open(HERE + "/stores/backups.tar.gz") as tar:
        tar.extractall(".")
    check_restore("plain")
    with kit.Node("plain", *stores.WRITE_AND_VIEW) as node:
        kit.each([stores.check_sweep], node)
    data = stores.unpack("zoned")
    stores.verify(data)
    with kit.Node(data, *stores.WRITE_AND_VIEW, *ZONE) as node:
        kit.each([stores.check_events, stores.check_answers], "zoned", node)
        kit.each([stores.check_goes_on], node)
        os.remove("data/shop/000001.backup")
        added = [run("backup", "data/shop", "--moved", "--json", *flags, url=node.rpc)[0]
                 for flags in ((), ("--keep", "latest", "--keys", "keys"))]
        kit.same("the backup goes on", added, [{"backup": 3, "generation": 1}, {"generation": 4, "removedFiles": 2}])
    check_restore("encrypted", "--keys", "keys")
    kit.end()
