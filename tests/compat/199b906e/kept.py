#!/usr/bin/env python3
"""What the release wrote, and programs that were written against it. PACKAGES is "old" or "new".

    kept.py before PACKAGES     the programs finish the half-done events, and then run through `troupe cluster upgrade`
    kept.py upgraded PACKAGES   they start after `troupe cluster upgrade`
    kept.py restored PACKAGES   they start in a cluster that was restored from the backup
    kept.py outlet              the outlet goes on from its position, before and after `troupe cluster upgrade`
    kept.py test_kits           the programs compile, and their tests pass, with the later packages
"""
import contextlib
import http.server
import importlib
import json
import shutil
import sys
import threading
from collections import Counter
from collections.abc import Iterator
from typing import Any

from first import kit, shops, stores

runner = importlib.import_module("check")
WEBHOOK = "127.0.0.1", runner.CLUSTER_BLOCK + 40  # The store has this address.
BEHIND = ["behind-%d" % number for number in range(12)]
CONFIRMED, CANCELLED = ["Placed", "Confirmed"], ["Placed", "Cancelled"]
# The events that each order must have in the end. README.md says how far each had come.
STORIES = {
    **dict.fromkeys(["first", "sent", "together", "charging", "charged", "confirmed", "unseen", "reacted", *BEHIND],
                    CONFIRMED),
    **dict.fromkeys(["early", "skipped", "imported"], ["Placed"]),
    "refused": CANCELLED, "declined": CANCELLED, "failing": ["Placed", "Asked", "Confirmed", "Answered"]}
# These events are before the positions of the subscriptions and of the outlet.
CONSUMED = {("early", 1), ("first", 1), ("first", 2)}


def succeeds(node: Any, *words: str) -> None:
    kit.check("troupe " + " ".join(words), kit.until(lambda: kit.troupe(*words, url=node.rpc)[0] == 0))


def lines_of(path: str) -> list[list[str]]:
    with open(path, "a+") as lines:
        lines.seek(0)
        return [line.split() for line in lines]


def unconsumed(events: list[Any]) -> set[tuple[str, int]]:
    return {(event["id"], event["seq"]) for event in events} - CONSUMED


def check_exactly_once(shop: Any, stories: dict[str, list[str]], when: str) -> None:
    def wrong_stories() -> dict[str, Any]:
        found = shop.stories()
        return {id_: found.get(id_) for id_ in {*found, *stories} if found.get(id_) != stories.get(id_)}

    what = "%s, %s: " % (shop.language, when)
    kit.until(lambda: not wrong_stories())
    kit.check(what + "each order has its events once", not wrong_stories(), (wrong_stories(), shop.workers[-1].said()))

    handled = set(stories) - {"early", "imported", "refused"}
    reserved = Counter(event["data"]["order"] for event in shop.events("stock") if event["event"] == "Reserved")
    wanted = Counter([*handled, "together"])
    kit.check(what + "the stock is reserved once", reserved == wanted, (reserved - wanted, wanted - reserved))

    charges = lines_of(shop.language + ".charges")
    charged, wanted = Counter(id_ for id_, _, _ in charges), Counter([*handled - {"skipped"}, "charging"])
    kit.check(what + "only the interrupted step runs again", charged == wanted, (charged - wanted, wanted - charged))
    kit.same(what + "it has the same key", len({key for id_, key, _ in charges if id_ == "charging"}), 1)
    receipts = {id_: receipt for id_, _, receipt in charges}
    wrong = [event["id"] for event in shop.events("order")
             if event["event"] == "Confirmed" and event["data"]["receipt"] != receipts.get(event["id"])]
    kit.check(what + "each order has the result of its step", not wrong, wrong)


def check_subscription(shop: Any, when: str) -> None:
    def delivered() -> set[tuple[str, int]]:
        return {(id_, int(seq)) for id_, seq in lines_of(shop.language + ".delivered")}

    wanted = unconsumed(shop.events("order"))
    kit.until(lambda: delivered() >= wanted)
    kit.check("%s, %s: the subscription goes on from its position" % (shop.language, when), delivered() == wanted,
              (delivered() ^ wanted, shop.workers[-1].said()))


def place_order(shop: Any, packages: str, id_: str) -> dict[str, list[str]]:
    """Runs the client program. Returns the order's story."""
    client = shops.Program(packages, shop.language, "client", shop.node.rpc, id_)
    kit.check("%s: the client program places the order %s" % (shop.language, id_), client.succeeds(), client.said())
    return {id_: ["Placed", "Confirmed", "Asked", "Answered"]}


def goes_on(node: Any, packages: str, when: str) -> None:
    shutil.copytree(stores.unpack("charges"), ".", dirs_exist_ok=True)
    shops.install(packages)
    both = [shops.Shop(node, language) for language in shops.LANGUAGES]
    try:
        for shop in both:
            shop.start(packages, **({"SHOP_RUNS": "fulfilment"} if when == "restored" else {}))
        for shop in both:
            stories = STORIES | place_order(shop, packages, "next")
            check_exactly_once(shop, stories, when)
            if when != "restored":
                check_subscription(shop, when)
        if when == "before":
            succeeds(node, "cluster", "upgrade")
            for shop in both:
                check_exactly_once(shop, stories | place_order(shop, packages, "last"), "through the upgrade")
                check_subscription(shop, "through the upgrade")
    finally:
        for shop in both:
            shop.stop()


def journal_records(data: str) -> int:
    """The release kept the results of steps there, and no command removed them."""
    return int(next(kind["count"] for kind in kit.troupe("verify", data, "--kinds")[1] if kind["name"] == "$journal|*"))


def workers(when: str, packages: str) -> None:
    if when == "restored":
        data = "restored"
        kit.same("the restore", kit.troupe("restore", stores.unpack("backups") + "/shop", "--data", data)[0], 0)
    else:
        data = stores.unpack("sagas")
        stores.verify(data)
        kit.check("the store has the old journal", journal_records(data) > 0)
    with kit.Node(data, *stores.WRITE_AND_VIEW) as node:
        kit.each([stores.check_events], "sagas", node)
        if when == "upgraded":
            succeeds(node, "cluster", "upgrade")
        kit.each([goes_on], node, packages, when)
        if when == "upgraded":
            kit.each([stores.check_answers], "sagas", node)
            kit.each([stores.check_goes_on], node)
            succeeds(node, "sweep", "--now")
    if when == "upgraded":
        kit.same("the records of the old journal after a sweep", journal_records(data), 0)


@contextlib.contextmanager
def webhook() -> Iterator[list[Any]]:
    """Yields the list of the events that it receives."""
    received: list[Any] = []

    class Receiver(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:  # noqa: N802
            received.extend(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(204)
            self.end_headers()

    with http.server.HTTPServer(WEBHOOK, Receiver) as server:
        threading.Thread(target=server.serve_forever, args=(.05,), daemon=True).start()
        yield received
        server.shutdown()


def outlet() -> None:
    _, lock = runner.reserve([runner.CLUSTER_BLOCK])
    with lock:
        for when in ("before", "upgraded"):
            data = shutil.move(stores.unpack("sagas"), when)
            with kit.Node(data, "--effects-allow", "%s:%d" % WEBHOOK) as node:
                if when == "upgraded":
                    succeeds(node, "cluster", "upgrade")
                wanted = unconsumed(shops.Shop(node, "py").events("order"))
                with webhook() as received:
                    kit.until(lambda: unconsumed(received) >= wanted)  # noqa: B023
                published = {(event["id"], event["seq"]) for event in received}
                kit.check(when + ": the outlet goes on from its position", published == wanted, published ^ wanted)


def test_kits() -> None:
    shops.install("new")
    done = shops.compile_typescript("new", "--noEmit")
    kit.check("ts: the programs compile", done.returncode == 0, done.stdout)
    for language in shops.LANGUAGES:
        tests = shops.Program("new", language, "tests")
        kit.check(language + ": their tests pass", tests.succeeds(), tests.said())


if __name__ == "__main__":
    if sys.argv[1] == "outlet":
        outlet()
    elif sys.argv[1] == "test_kits":
        test_kits()
    else:
        workers(*sys.argv[1:])
    kit.end()
