#!/usr/bin/env python3
"""Wrote programs/javascript/, stores/ and expected/, once, with the release installed in FOLDER:

    PREFIX=FOLDER recording.py
"""
import importlib
import os
import shutil
import signal
import tempfile

import names
from first import HERE, kit, stores
from kept import STOCK
from shops import LANGUAGES, Shop, compile_typescript, install

record = importlib.import_module("record")
record.PROMISED += ["by", "traceparent"]


def write_shop(shop: Shop) -> None:
    def finish() -> None:
        assert kit.until(lambda: not shop.unfinished() and not shop.wrong_rows()), shop.workers[-1].said()
        shop.stop()

    shop.start("old", SHOP_RELEASE="1")
    for sku in ("tea", "cup"):
        shop.send("stock", sku, "Add", quantity=STOCK)
    shop.place("first", "tea", "cup")
    shop.place("first-pot", "tea", "cup", "pot")
    finish()
    for release in "232":
        shop.start("old", SHOP_RELEASE=release)
        shop.place("of-%d" % len(shop.stories()), "tea", "cup")
        finish()
    shop.start("old", SHOP_HANG="1")
    shop.place("long", "tea", "cup")
    for number in range(250):
        shop.send("order", "long", "Remind", text=str(number))
    shop.place("half", "tea", "cup")
    shop.place("half-pot", "tea", "cup", "pot")
    assert kit.until(lambda: shop.state("stock", "cup")["available"] == STOCK - 7 and not shop.wrong_rows())


def write_stores() -> None:
    with kit.Node("data", "--shards", "4", "--journal", "256K") as node:
        shops = [Shop(node, language) for language in LANGUAGES]
        for shop in shops:
            write_shop(shop)
        os.mkdir("databases")
        for shop in shops:  # The tables are behind by the events that follow.
            shutil.copy(shop.language + ".db", "databases")
            shop.place("unseen", "tea", "cup")
        for shop in shops:
            shop.send("order", "first", "Snooze", seconds=3)
            shop.stop()
        record.write_events("workers", kit.troupe("feed", url=node.rpc)[1], stores.stored(node.rpc))
        node.stop(signal.SIGKILL)
    record.pack("data", "workers")
    record.pack("databases", "databases")


def write_names() -> None:
    os.mkdir("names")
    os.chdir("names")
    install("old")
    with kit.Node(stores.unpack("workers"), "--effects-allow", "127.0.0.1:%d" % kit.port(9)) as node:
        shop = Shop(node, "py")
        shop.start("old")
        new = names.earlier["of_programs"]() | names.of_packages("old") | names.of_node(node)
        shop.stop()
    for release in names.BEFORE:
        new = names.gone(new, names.read(release))
    record.write(HERE + "/expected/names.txt", ["%s: %s" % (where, " ".join(sorted(some)))
                                                for where, some in sorted(new.items())])


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="record-") as folder:
        os.chdir(folder)
        install("old")
        done = compile_typescript("old", "--outDir", HERE + "/programs/javascript")
        assert done.returncode == 0, done.stdout
        install("old")
        write_stores()
        write_names()
