#!/usr/bin/env python3
"""Wrote stores/ and expected/, once, with the release installed in FOLDER:

    PREFIX=FOLDER recording.py
"""
import importlib
import os
import shlex
import signal
import tempfile

import names
from first import HERE, kit, stores

record = importlib.import_module("record")
record.PROMISED += ["by", "traceparent"]
record.NOT_PROMISED |= {"next", "looked", "left", "backToMs"}
TRANSFER = """send account/alice Transfer '{"to": "bob", "amount": 70, "transfer_id": "t-1"}' --command-id t-1"""


def write_stores() -> None:
    def run(*lines: str) -> None:
        for line in lines:
            done = kit.troupe(*shlex.split(line), url=node.rpc)
            assert done[0] == 0, (line, done)

    os.mkdir("backups")
    backups = "backup backups/folder", "backup backups/one.backup"
    with kit.Node("data", *stores.WRITE_AND_VIEW, "--shards", "4", "--journal", "256K") as node:
        run("send account/alice Open", """send account/alice Deposit '{"amount": 500, "ref": "rent"}'""",
            "send account/bob Open", *backups)
        os.environ["TRACEPARENT"] = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
        run(TRANSFER)
        del os.environ["TRACEPARENT"]
        record.settle(node)
        run("restore backups/folder --only account/alice --as account/copy")
        record.settle(node)
        run(*backups)
        node.stop(signal.SIGKILL)
    record.pack("data", "traced")
    record.pack("backups", "backups")


def write_expected() -> None:
    with kit.Node(stores.unpack("traced"), *stores.WRITE_AND_VIEW) as node:
        record.settle(node)
        record.write_events("traced", kit.troupe("feed", url=node.rpc)[1], stores.stored(node.rpc))
        new = names.gone(names.of_programs() | names.of_node(node), names.read(names.BEFORE))
    record.write(HERE + "/expected/names.txt", ["%s: %s" % (where, " ".join(sorted(some)))
                                                for where, some in sorted(new.items())])
    record.write_answers("traced", lambda: kit.Node(stores.unpack("traced"), *stores.WRITE_AND_VIEW), [
        "GET /v1/account/alice", "GET /v1/account/alice?at=2", "GET /v1/account/copy", "GET /v1/find?id=&type=account",
        "GET /v1/find?text=rent&id=alice", "view bank_totals totals", TRANSFER])


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="record-") as folder:
        os.chdir(folder)
        write_stores()
        write_expected()
