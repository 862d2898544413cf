#!/usr/bin/env python3
"""Wrote stores/ and expected/, once, with the release installed in FOLDER:

    PREFIX=FOLDER recording.py
"""
import importlib
import os
import signal
import tempfile
from datetime import timedelta
from fractions import Fraction

import names
from first import HERE, kit, stores
from kept import ID, METHODS, OPENER, SCHEDULER, working
from wallet import Wallet

record = importlib.import_module("record")
record.PROMISED += ["metadata"]


def write_store() -> None:
    with kit.Node("data", "--shards", "2", "--journal", "256K", "--snapshot-every", "2") as node, \
            working(node) as client:
        assert kit.until(lambda: kit.troupe("describe", "wallet", url=node.rpc)[0] == 0)
        client.add_schedule("yearly", "0 3 29 2 *", ID, Wallet.remind("schedule"), missed="skip", metadata=SCHEDULER)
        client.send(ID, Wallet.open(timedelta(seconds=20)), metadata=OPENER)
        for method in METHODS:
            client.send(ID, Wallet.pay(Fraction(1, 7), method), metadata={"via": method.kind})
        record.write_events("metadata", kit.troupe("feed", url=node.rpc)[1], stores.stored(node.rpc))
        node.stop(signal.SIGKILL)
    record.pack("data", "metadata")


def write_names() -> None:
    with kit.Node(stores.unpack("metadata")) as node, working(node) as client:
        client.send("other", Wallet.remind("for the metrics"))
        new = names.of_files() | names.of_node(node)
    for release in names.BEFORE:
        new = names.gone(new, names.read(release))
    record.write(HERE + "/expected/names.txt", ["%s: %s" % (where, " ".join(sorted(some)))
                                                for where, some in sorted(new.items())])


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="record-") as folder:
        os.chdir(folder)
        write_store()
        write_names()
