#!/usr/bin/env python3
"""Wrote packages.tar.gz, programs/javascript/, stores/ and expected/, once, in a clone of the release, which was
installed in FOLDER:

    PREFIX=FOLDER recording.py
"""
import importlib
import json
import os
import shlex
import shutil
import signal
import tarfile
import tempfile
import time
from typing import Any

import names
from first import HERE, kit, shops, stores
from kept import BEHIND, WEBHOOK, lines_of, webhook

record = importlib.import_module("record")
record.PROMISED += ["by", "together", "togetherEvents"]
SAVE_SECONDS = 7  # The cluster saves the positions of consumers every 5 s.


def start(data: str) -> Any:
    return kit.Node(data, *stores.WRITE_AND_VIEW)


def run(node: Any, *lines: str) -> None:
    for line in lines:
        done = kit.troupe(*shlex.split(line), url=node.rpc)
        assert done[0] == 0, (line, done)


def place(shop: Any, id_: str, *skus: str) -> None:
    shop.send("order", id_, "Place", skus=skus or ["tea"])


def write_packages() -> None:
    shops.install("new")
    with tarfile.open(HERE + "/packages.tar.gz", "w:gz") as tar:
        for name in ("package.json", "python", "node_modules"):
            tar.add("new/" + name, name, filter=lambda one: None if "pycache" in one.name else record.of_nobody(one))
    done = shops.compile_typescript("new", "--outDir", HERE + "/programs/javascript")
    assert done.returncode == 0, done.stdout
    shops.install("old")


def write_finished(shop: Any) -> None:
    """An order from before the process manager's start, and one that all consumers have handled."""
    def is_running() -> bool:
        return shop.language + "_fulfilment" in str(kit.troupe("process", "list", "--json", url=shop.node.rpc)[1])

    shop.start("old", SHOP_RUNS="")
    for sku in ("tea", "cup"):
        shop.send("stock", sku, "Add")
    place(shop, "early")
    shop.stop()
    shop.start("old")
    assert kit.until(is_running)
    time.sleep(2)
    place(shop, "first")
    assert kit.until(lambda: ["first", "2"] in lines_of(shop.language + ".delivered")), shop.workers[-1].said()


def write_half_done(shop: Any) -> None:
    shop.stop()
    shop.start("old", SHOP_RUNS="fulfilment", SHOP_HANG="1")
    for id_ in ("failing", "sent", "charging", "charged", "confirmed", "declined"):
        place(shop, id_)
    shop.send("order", "failing", "Ask")
    place(shop, "together", "tea", "cup")
    place(shop, "refused", "pot")
    for id_ in ["skipped", *BEHIND]:
        place(shop, id_)
    assert kit.until(lambda: all("Confirmed" in shop.stories()[id_] for id_ in [*BEHIND, "confirmed"]))
    at = "%(shard)d:%(offset)d" % next(event for event in shop.events("order") if event["id"] == "skipped")
    name = shop.language + "_fulfilment"
    assert kit.until(lambda: kit.troupe("process", "skip", name, at, url=shop.node.rpc)[0] == 0)
    shards = {event["id"]: event["shard"] for event in shop.events("order")}
    assert shards["failing"] in [shards[id_] for id_ in BEHIND]


def write_unseen(shop: Any) -> None:
    shop.stop()
    shop.start("old", SHOP_RUNS="")
    shop.send("stock", "pot", "Add")  # The order "refused" must not get it.
    place(shop, "unseen")
    for id_, option in (("imported", ""), ("reacted", "--react")):
        record.write("./history.jsonl", [json.dumps({
            "type": shop.language + "_order", "id": id_, "event": "Placed", "data": {"skus": ["tea"]},
            "time": "2019-03-01T09:00:00Z", "metadata": {"user": "ann"}})])
        run(shop.node, "import history.jsonl " + option)
    shop.stop()


def write_stores() -> None:
    os.mkdir("backups")
    os.mkdir(HERE + "/stores")
    with kit.Node("data", "--roles", "write,view,effects", "--shards", "4", "--journal", "256K",
                  "--effects-allow", "%s:%d" % WEBHOOK) as node:
        both = [shops.Shop(node, language) for language in shops.LANGUAGES]
        run(node, "send account/alice Open", """send account/alice Deposit '{"amount": 1000}' --command-id first""",
            "send account/gone Open", "delete account/gone --why unused", "sweep --now")
        for shop in both:
            write_finished(shop)
        with webhook() as received:
            run(node, "outlet add orders --to http://%s:%d/ --type py_order" % WEBHOOK)
            assert kit.until(lambda: len(received) == 3)
        time.sleep(SAVE_SECONDS)
        for shop in both:
            write_half_done(shop)
        time.sleep(SAVE_SECONDS)
        for shop in both:
            write_unseen(shop)
        run(node, "backup backups/shop")
        record.write_events("sagas", kit.troupe("feed", url=node.rpc)[1], stores.stored(node.rpc))
        for language in shops.LANGUAGES:  # An unfinished event keeps the skipped one ahead of the checkpoint.
            assert kit.troupe("state", "process/%s_fulfilment" % language, url=node.rpc)[1][0]["state"]["skipped"]
        node.stop(signal.SIGKILL)
    os.mkdir("charges")
    for language in shops.LANGUAGES:
        shutil.copy(language + ".charges", "charges")
    for data, store in (("data", "sagas"), ("backups", "backups"), ("charges", "charges")):
        record.pack(data, store)


def write_expected() -> None:
    with start(stores.unpack("sagas")) as node:
        record.settle(node)
        new = names.of_programs() | names.of_packages("old") | names.of_node(node)
    for release in names.BEFORE:
        new = names.gone(new, names.read(release))
    record.write(HERE + "/expected/names.txt", ["%s: %s" % (where, " ".join(sorted(some)))
                                                for where, some in sorted(new.items())])
    record.write_answers("sagas", lambda: start(stores.unpack("sagas")), [
        "query account/alice Balance", """send account/alice Deposit '{"amount": 1000}' --command-id first"""])


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="record-") as folder:
        os.chdir(folder)
        write_packages()
        write_stores()
        write_expected()
