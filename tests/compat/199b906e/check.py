#!/usr/bin/env python3
"""Version 0.14.0 was the last whose coordinator drove the process managers of workers, with the entries of `$journal`.

The process manager of each shop reserves stock, charges in a recorded step, and confirms the order.
stores/charges.tar.gz lists each call of that step with its key and result. When the node was killed, it had these:

    early               the order is from before `start="now"`
    first               finished; the subscription and the outlet stand behind it
    sent, together      a command, or a transaction, is journaled and sent
    refused             the command was refused; the stock would now accept it
    charging            the step has started, and has no result
    charged, declined   the result of the step, or its refusal, is recorded
    confirmed           all commands are sent, and the function has not returned
    failing             the function throws after the step; a later event of the order waits
    behind-N            finished, behind the unfinished events of their shards
    skipped             skipped by an operator after the first command, behind an unfinished event
    unseen              placed while no worker ran the process manager
    imported, reacted   imported without and with `--react`, while no worker ran it
"""
import http.server
import json
import shutil
import sys
import threading
from collections import Counter
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
import kit  # noqa: E402

WORKERS = {"py": (sys.executable, "shop.py"), "ts": ("node", "worker.js")}
WEBHOOK = "127.0.0.1", 27940  # The store has this address.
CONFIRMED, CANCELLED = ["Placed", "Confirmed"], ["Placed", "Cancelled"]
# The events that each order must have in the end.
STORIES = {
    **dict.fromkeys(["first", "sent", "together", "charging", "charged", "confirmed", "unseen", "reacted"], CONFIRMED),
    **{f"behind-{number}": CONFIRMED for number in range(12)},
    **dict.fromkeys(["early", "skipped", "imported"], ["Placed"]),
    "refused": CANCELLED, "declined": CANCELLED, "failing": ["Placed", "Asked", "Confirmed", "Answered"]}
# These events are before the positions of the subscriptions and of the outlet.
CONSUMED = {("early", 1), ("first", 1), ("first", 2)}


class Stores(kit.Case):
    def open(self, data: str, *options: str) -> kit.Node:
        node = self.start(data, *options)
        self.check_events("sagas")
        return node

    def start_shops(self, **env: str) -> None:
        shutil.copytree(self.unpack("charges"), ".", dirs_exist_ok=True)
        self.copy("shop")
        self.link_typescript()
        self.wanted = dict(STORIES)
        for command in WORKERS.values():
            self.work(*command, **env)

    def unconsumed(self, language: str) -> set[tuple[str, int]]:
        return {(event.id, event.seq) for event in self.feed(language + "_order")} - CONSUMED

    def check_exactly_once(self, new_order: str) -> None:
        """Places one more order. Each command takes effect once, and only the interrupted step runs again."""
        self.wanted[new_order] = CONFIRMED
        handled = set(self.wanted) - {"early", "imported", "refused"}
        for language in WORKERS:
            order = language + "_order"
            self.send(f"{order}/{new_order}", "Place", skus=["tea"])
            self.becomes(lambda: sorted(self.stories(order).items()), sorted(self.wanted.items()))
            reserved = [one.payload["order"] for one in self.feed(language + "_stock") if one.manifest == "Reserved"]
            self.assertCountEqual(reserved, [*handled, "together"])
            charges = kit.lines_of(language + ".charges")
            self.assertEqual(Counter(id_ for id_, _, _ in charges), Counter([*handled - {"skipped"}, "charging"]))
            self.assertEqual(len({key for id_, key, _ in charges if id_ == "charging"}), 1)
            self.same({id_: receipt for id_, _, receipt in charges},
                      {one.id: one.payload["receipt"] for one in self.feed(order) if one.manifest == "Confirmed"})

    def check_subscriptions(self) -> None:
        for language in WORKERS:
            self.becomes(lambda: {(id_, int(seq)) for id_, seq in kit.lines_of(language + ".delivered")},
                         self.unconsumed(language))

    def journal_records(self, data: str) -> int:
        """The release kept the results of steps there, and no command removed them."""
        return int(next(one["count"] for one in self.troupe("verify", data, "--kinds") if one["name"] == "$journal|*"))

    def test_workers_finish_the_sagas_and_run_through_the_upgrade(self) -> None:
        self.open(self.unpack("sagas"))
        self.start_shops()
        self.check_exactly_once("next")
        self.check_subscriptions()
        self.retry("cluster", "upgrade")
        self.check_exactly_once("last")
        self.check_subscriptions()

    def test_upgraded_new_workers_finish_the_sagas_and_a_sweep_removes_the_old_journal(self) -> None:
        data = self.unpack("sagas")
        self.assertGreater(self.journal_records(data), 0)
        node = self.open(data, *kit.WRITE_AND_VIEW)
        self.retry("cluster", "upgrade")
        self.start_shops()
        self.check_exactly_once("next")
        self.check_subscriptions()
        self.check_answers("sagas")
        self.check_goes_on()
        self.retry("sweep", "--now")
        node.terminate()
        self.assertEqual(self.journal_records(data), 0)

    def test_restored_sagas_finish(self) -> None:
        self.open(self.restore(self.unpack("backups") + "/shop", "restored"))
        self.start_shops(SHOP_RUNS="fulfilment")
        self.check_exactly_once("next")

    def test_the_outlet_goes_on_from_its_position_before_and_after_the_upgrade(self) -> None:
        published: set[tuple[str, int]] = set()

        class Receiver(http.server.BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                events = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                published.update((event["id"], event["seq"]) for event in events)
                self.send_response(204)
                self.end_headers()

        self.take_fixed_ports()
        for when in ("before", "after"):
            published.clear()
            node = self.start(shutil.move(self.unpack("sagas"), when), "--effects-allow", "%s:%d" % WEBHOOK)
            if when == "after":
                self.retry("cluster", "upgrade")
            with http.server.HTTPServer(WEBHOOK, Receiver) as server:
                threading.Thread(target=server.serve_forever, args=(.05,), daemon=True).start()
                self.becomes(published.copy, self.unconsumed("py"))
                node.terminate()
                server.shutdown()


if __name__ == "__main__":
    kit.main()
