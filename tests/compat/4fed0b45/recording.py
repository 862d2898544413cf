#!/usr/bin/env python3
"""Wrote stores/ and expected/, once, with the release installed in FOLDER:

    PREFIX=FOLDER recording.py
"""
import importlib
import os
import shlex
import signal
import tempfile
from typing import Any

import names
from first import HERE, kit, stores

record = importlib.import_module("record")
DEPOSIT = """send account/%s Deposit '{"amount": 7, "ref": "%s"}' --command-id deposit-%d"""


def start(data: str, *words: str) -> Any:
    return kit.Node(data, *stores.WRITE_AND_VIEW, *words)


def write_stores() -> None:
    def run(*lines: str) -> None:
        for line in lines:
            done = kit.troupe(*shlex.split(line), url=node.rpc)
            assert done[0] == 0, (line, done)

    os.mkdir("backups")
    settings = "--shards", "2", "--journal", "256K", "--snapshot-every", "4"
    with start("data", *settings) as node:
        run("send account/alice Open", "send account/bob Open", "send account/carol Open")
        run(*(DEPOSIT % (("alice", "bob")[n % 2], "before the stop", n) for n in range(20)))
        run("delete account/carol --why 'she asked'", "sweep --now")
        # It exits with 1, because the examples' views are not told.
        redacted = kit.troupe("redact", "account/bob", "2", "--set", "ref=removed", "--why", "a password", url=node.rpc)
        assert "1  events changed" in redacted[1][0], redacted
    with start("data", *settings) as node:
        run(*(DEPOSIT % ("alice", "before the kill", n) for n in range(20, 26)))
        record.settle(node)
        run("backup backups/shop")
        node.stop(signal.SIGKILL)
    record.pack("data", "swept")
    record.pack("backups", "backups")


def write_expected() -> None:
    with start(stores.unpack("swept")) as node:
        record.settle(node)
        record.write_events("swept", kit.troupe("feed", url=node.rpc)[1], stores.stored(node.rpc))
        new = names.of_programs() | names.of_node(node)
    for release in names.BEFORE:
        new = names.gone(new, names.read(release))
    record.write(HERE + "/expected/names.txt", ["%s: %s" % (where, " ".join(sorted(some)))
                                                for where, some in sorted(new.items())])
    record.write_answers("swept", lambda: start(stores.unpack("swept")), [
        "query account/alice Balance", "query account/bob Balance", "GET /v1/account/alice?at=6",
        "GET /v1/account/carol",
        "view bank_totals totals", DEPOSIT % ("alice", "before the stop", 0)])


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="record-") as folder:
        os.chdir(folder)
        write_stores()
        write_expected()
