#!/usr/bin/env python3
"""The store with tokens, and the programs of programs/shop on it.

    safe.py source      compiled against what is installed now
    safe.py binary      as they were compiled with this release
"""
import hashlib
import os
import shutil
import subprocess
import sys
from typing import Any

from first import HERE, kit, stores

OPTIONS = "--examples", "no", "--module", "shop/shop.so", "--module", "shop/who.so", *stores.WRITE_AND_VIEW


def token(name: str) -> str:
    """No secret: it follows from the name, and no store but this one knows it."""
    return "troupe_" + hashlib.sha256(name.encode()).hexdigest()[:48]


def build() -> None:
    shutil.copytree(HERE + "/programs/shop", "shop")
    made = subprocess.run(["make", "-s", "-C", "shop"], capture_output=True, text=True)
    kit.check("the programs compile", made.returncode == 0, made.stderr)
    for name in ("test_shop", "test_who"):
        done = subprocess.run(["shop/" + name], capture_output=True, text=True)
        kit.check(name + " passes", done.returncode == 0, done.stdout + done.stderr)


def check_by(node: Any) -> None:
    """A view that is built now has it from the stored events."""
    rows = stores.ask(node, "view deeds all")
    code, _, error = kit.troupe("projection", "rebuild", "deeds", "--wait", url=node.rpc)
    kit.check("a view is built anew", code == 0, error)
    kit.until(lambda: stores.ask(node, "view deeds all") == rows)
    kit.same("and knows who did what", stores.ask(node, "view deeds all"), rows)


def check_callers(node: Any) -> None:
    for name, status, answer in (("shop", 200, True), ("reader", 200, None), ("revoked", 401, object),
                                 ("expired", 401, object)):
        got = kit.http(node.http, "GET", "/is-shop", headers={"Authorization": "Bearer " + token(name)})
        kit.same("a route is called by " + name, got[::2], (status, answer))


def check_client(data: str) -> None:
    """With keys that the node makes now: none are kept here."""
    url, receiver = "tls+tcp://127.0.0.1:%d" % kit.port(4), "tcp://127.0.0.1:%d" % kit.port(10)
    node = kit.Node.__new__(kit.Node)
    node.log = data + ".log"
    node.run([kit.PREFIX + "/bin/trouped", "--data", data, *OPTIONS, "--tls", "auto", "--rpc", url, "--http", "none"])
    with node:
        position = kit.troupe("feed", "--data", data)[2].split()[-1]
        sender = subprocess.Popen([kit.PREFIX + "/bin/troupe", "queue", "--data", data, "--push", receiver, "--from",
                                   position], stdout=subprocess.DEVNULL)
        try:
            tokens = map(token, ("shop", "reader", "revoked"))
            done = subprocess.run(["shop/client", url, data + "/tls/ca.pem", *tokens, receiver],
                                  timeout=2 * kit.PATIENCE)
        finally:
            sender.terminate()
            sender.wait(kit.PATIENCE)
    kit.check("the client runs to its end", done.returncode == 0, done.returncode)


if __name__ == "__main__":
    if sys.argv[1] == "binary":
        shutil.copytree(HERE + "/programs/binary", "shop")
    else:
        build()
    data = os.path.abspath(stores.unpack("safe"))
    stores.verify(data)
    with kit.Node(data, *OPTIONS) as node:
        kit.each([stores.check_events, stores.check_answers], "safe", node)
        kit.each([check_by, check_callers], node)
    kit.each([check_client], data)
    with kit.Node(data, *OPTIONS[2:]) as node:  # with the examples, for an account to delete
        kit.each([stores.check_sweep], node)
    kit.end()
