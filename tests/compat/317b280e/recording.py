#!/usr/bin/env python3
"""Wrote stores/, expected/ and programs/binary/, once, with the release installed in FOLDER:

    PREFIX=FOLDER PKG_CONFIG_PATH=FOLDER/lib/pkgconfig recording.py
"""
import base64
import hashlib
import importlib
import json
import os
import shlex
import signal
import subprocess
import tempfile
from typing import Any

from first import HERE, kit, stores
from names import names
from safe import OPTIONS, build, token

record = importlib.import_module("record")
record.PROMISED.append("by")
TOKENS: dict[str, dict[str, Any]] = {
    "shop": {"rights": ["command order/*", "command stock/* Add"], "limits": {"rate": 1000, "calls": 9, "readers": 2}},
    "reader": {"rights": ["read"]}, "oncall": {"rights": ["operate"]}, "revoked": {"rights": ["admin"]},
    "expired": {"rights": ["admin"], "lasts_ms": 1000}}
PLACE = """send order/%s Place '{"customer": "ann", "lines": [{"sku": "tea", "quantity": %d, "price": 4}]}' """


def write_store() -> None:
    """Killed, so that the records are still in the journal. Without TLS, so that there are no keys."""
    def as_(name: str, *words: str, code: int = 0) -> None:
        os.environ["TROUPE_TOKEN"] = token(name)
        done = kit.troupe(*words, url=node.rpc)
        del os.environ["TROUPE_TOKEN"]
        assert done[0] == code, (words, done)

    with kit.Node("data", *OPTIONS, "--shards", "4", "--journal", "256K", "--tokens", "required") as node:
        for name, fields in TOKENS.items():
            digest = base64.b64encode(hashlib.sha256(token(name).encode()).digest()).decode()
            add = json.dumps({"name": name, "hash": digest, **fields})
            assert kit.troupe("send", "troupe.access/tokens", "Add", add, "--data", "data")[0] == 0
        as_("revoked", "send", "stock/tea", "Add", '{"quantity": 3}')
        for name, quantity in (("o-1", 2), ("o-2", 9)):
            as_("shop", *shlex.split(PLACE % (name, quantity)), "--command-id", name)
            kit.until(lambda: len(kit.troupe("events", "order/" + name, "--data", "data")[1]) == 2)
        assert kit.troupe("send", "order/o-1", "Pay", '{"amount": 8}', "--data", "data")[0] == 0
        assert kit.troupe("token", "revoke", "revoked", "--data", "data")[0] == 0
        as_("oncall", "projection", "rebuild", "orders", "--wait")
        as_("reader", "send", "stock/tea", "Add", '{"quantity": 1}', code=4)
        assert kit.until(lambda: "forbidden" in str(kit.troupe("audit", "--data", "data")[1]))
        node.stop(signal.SIGKILL)
    os.unlink("data/local.sock")
    record.pack("data", "safe")
    with kit.Node("data", *OPTIONS) as node:
        record.write_events("safe", kit.troupe("feed", url=node.rpc)[1], stores.stored(node.rpc))
        entries = len(kit.troupe("audit", "--json", url=node.rpc)[1])
    options = [os.path.abspath(word) if word.endswith(".so") else word for word in OPTIONS]
    record.write_answers("safe", lambda: kit.Node(stores.unpack("safe"), *options), [
        "audit --json --limit %d" % entries, "token list --json", "view deeds all", "view orders all",
        "state order/o-1", "state order/o-2", "state stock/tea", PLACE % ("o-1", 2) + "--command-id o-1"])


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="record-") as folder:
        os.chdir(folder)
        build()
        for name in ("shop.so", "who.so", "client"):
            subprocess.run(["strip", "-o", "%s/programs/binary/%s" % (HERE, name), "shop/" + name], check=True)
        write_store()
        record.write(HERE + "/expected/names.txt", ["%s: %s" % (where, " ".join(sorted(some)))
                                                    for where, some in sorted(names().items())])
