#!/usr/bin/env python3
"""Wrote packages.tar.gz, stores/ and expected/, once, in a clone of the release, which was installed in FOLDER:

    PREFIX=FOLDER recording.py
"""
import importlib
import os
import shlex
import signal
import tarfile
import tempfile
from typing import Any

import names
from first import HERE, kit, shops, stores
from kept import run_programs

record = importlib.import_module("record")
record.PROMISED += ["together", "togetherEvents"]
MOVE = """send account/alice WithdrawAtm '{"amount": 7}' + account/bob Deposit '{"amount": 7}' --command-id move-%d"""


def start(data: str, *words: str) -> Any:
    return kit.Node(data, *stores.WRITE_AND_VIEW, *words)


def write_packages() -> None:
    shops.install("new")
    with tarfile.open(HERE + "/packages.tar.gz", "w:gz") as tar:
        for name in ("package.json", "python", "node_modules"):
            tar.add("new/" + name, name, filter=lambda one: None if "pycache" in one.name else record.of_nobody(one))
    shops.install("old")


def write_stores() -> None:
    def run(*lines: str) -> None:
        for line in lines:
            done = kit.troupe(*shlex.split(line), url=node.rpc)
            assert done[0] == 0, (line, done)

    os.mkdir("backups")
    settings = "--shards", "4", "--journal", "256K", "--snapshot-every", "4"
    with start("data", *settings) as node:
        run("send account/alice Open + account/bob Open", """send account/alice Deposit '{"amount": 1000}'""")
        run(*(MOVE % n for n in range(6)))
        run_programs(node, "old", "recorded")
    with start("data", *settings) as node:
        run(*(MOVE % n for n in range(6, 10)))
        record.settle(node)
        run("backup backups/shop")
        node.stop(signal.SIGKILL)
    record.pack("data", "together")
    record.pack("backups", "backups")


def write_expected() -> None:
    with start(stores.unpack("together")) as node:
        record.settle(node)
        record.write_events("together", kit.troupe("feed", url=node.rpc)[1], stores.stored(node.rpc))
        new = names.of_programs() | names.of_packages("old") | names.of_node(node)
    for release in names.BEFORE:
        new = names.gone(new, names.read(release))
    record.write(HERE + "/expected/names.txt", ["%s: %s" % (where, " ".join(sorted(some)))
                                                for where, some in sorted(new.items())])
    record.write_answers("together", lambda: start(stores.unpack("together")), [
        "query account/alice Balance", "query account/bob Balance", "view bank_totals totals", MOVE % 0, MOVE % 9])


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="record-") as folder:
        os.chdir(folder)
        write_packages()
        write_stores()
        write_expected()
