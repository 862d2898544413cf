#!/usr/bin/env python3
"""What the release wrote, and programs that were written against it.

    kept.py old         its packages go on from its store, at a later node
    kept.py new         the same programs do so with the later packages
    kept.py both        workers with either packages share the work, and some are killed
    kept.py test_kits   the programs compile, and their tests pass, with the later packages
"""
import contextlib
import http.server
import shutil
import sys
import threading
from collections import Counter
from collections.abc import Iterator
from typing import Any

from first import kit, stores
from shops import LANGUAGES, Program, Shop, compile_typescript, install

MAIL = "127.0.0.1", kit.port(9)
STOCK = 1000  # of tea and of cups, before the first order; there are no pots
mailed: list[bytes] = []


class Mailbox(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:  # noqa: N802
        mailed.append(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(204)
        self.end_headers()


@contextlib.contextmanager
def opened() -> Iterator[Any]:
    data = stores.unpack("workers")
    shutil.copytree(stores.unpack("databases"), ".", dirs_exist_ok=True)
    stores.verify(data)
    threading.Thread(target=http.server.HTTPServer(MAIL, Mailbox).serve_forever, daemon=True).start()
    with kit.Node(data, "--effects-allow", "%s:%d" % MAIL) as node:
        kit.each([stores.check_events], "workers", node)
        yield node
        kit.each([stores.check_sweep], node)


def check_exactly_once(shop: Shop, when: str) -> None:
    """Each order is for a tea and a cup. Those that also want a pot, and only those, are cancelled."""
    what = "%s, %s: " % (shop.language, when)
    kit.until(lambda: not shop.unfinished())
    kit.check(what + "every order is finished", not shop.unfinished(), (shop.unfinished(), shop.workers[-1].said()))
    stories = shop.stories()
    wrong = {id_: names for id_, names in stories.items() if [name for name in names if name[0] == "C"] !=
             ["Cancelled" if id_.endswith("pot") else "Confirmed"]}
    kit.check(what + "each is confirmed or cancelled once", not wrong, wrong)
    cancelled = sum(id_.endswith("pot") for id_ in stories)
    counts = Counter((event["id"], event["event"]) for event in shop.events("stock"))
    kit.same(what + "cups are reserved and returned once", [counts["cup", "Reserved"], counts["cup", "Added"]],
             [len(stories), cancelled + 1])
    kit.same(what + "the stock is right", shop.state("stock", "cup"), {"available": STOCK - len(stories) + cancelled})
    # A timer may add an event at any moment, so a second look could find the projection behind again.
    kit.check(what + "the projection has each event once", kit.until(lambda: not shop.wrong_rows()),
              (shop.wrong_rows()[:5], shop.workers[-1].said()))


def goes_on(shop: Shop, packages: str) -> None:
    name = shop.language + ": "
    kit.check(name + "the store has orders that are half done", {"half", "half-pot"} <= set(shop.unfinished()))
    shop.start(packages)
    check_exactly_once(shop, "after the upgrade")
    kit.until(lambda: "Reminded" in shop.stories()["first"])
    kit.same(name + "an order of the first release is read, and its timer fires once", shop.state("order", "first"),
             {"status": "confirmed", "lines": [{"sku": "tea"}, {"sku": "cup"}], "notes": ["snoozed"]})
    kit.same(name + "an entity with a snapshot is read", shop.state("order", "long"),
             {"notes": [str(number) for number in range(250)]})
    timers = kit.troupe("timers", shop.language + "_order/first", "--json", url=shop.node.rpc)[1]
    kit.same(name + "a later timer still waits", timers, [{"name": "remind"}])
    client = Program(packages, shop.language, "client", shop.node.rpc, "tour", "http://%s:%d/" % MAIL)
    kit.check(name + "the client program runs", client.succeeds(), client.said())
    kit.same(name + "its effect is sent", mailed, [b'{"order":"tour"}'])
    mailed.clear()
    shop.stop()
    shop.start(packages, SHOP_RELEASE="3")
    shop.send("order", "first", "Remind", text="again")
    kit.same(name + "a release that was rolled back runs again", shop.state("order", "first")["notes"][1:], ["again"])


def side_by_side(shop: Shop) -> None:
    """Every step ends with kill -9 of the worker that has run longest, right after the last order."""
    shop.start("old")
    for step, packages in enumerate(("new", "old", "new")):
        shop.start(packages)
        for number in range(12):
            shop.place("o%d-%d" % (step, number), "tea", "cup")
            shop.place("o%d-%d-pot" % (step, number), "tea", "cup", "pot")
        if step == 0:
            check_exactly_once(shop, "old beside new")
            shop.place("last", "tea", "cup")
        shop.workers.pop(0).kill()
    check_exactly_once(shop, "after a rollback and an upgrade")


def in_each_language(section: Any, *arguments: str) -> None:
    with opened() as node:
        for language in LANGUAGES:
            shop = Shop(node, language)
            kit.each([section], shop, *arguments)
            shop.stop()


def test_kits() -> None:
    done = compile_typescript("new", "--noEmit")
    kit.check("ts: the programs compile", done.returncode == 0, done.stdout)
    for language in LANGUAGES:
        tests = Program("new", language, "tests")
        kit.check(language + ": their tests pass", tests.succeeds(), tests.said())


if __name__ == "__main__":
    install("old")
    install("new")
    if sys.argv[1] == "test_kits":
        test_kits()
    elif sys.argv[1] == "both":
        in_each_language(side_by_side)
    else:
        in_each_language(goes_on, sys.argv[1])
    kit.end()
