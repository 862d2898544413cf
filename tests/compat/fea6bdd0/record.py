#!/usr/bin/env python3
"""Wrote stores/ and expected/, once, in a checkout of the release, which was installed in PREFIX: record.py PREFIX"""
import json
import os
import shutil
import signal
import sys
import tarfile
import time
from pathlib import Path

from check import ADDRESS, BEHIND, BURST, INTERRUPTED, KINDS, RULE, STOPPED, WITH_STEPS, Shops, kit
from troupe_client import OK, command

PROMISED = "type id seq event version data timeMs commandId tags dependsOn shard offset by together metadata".split()
LOCKED = "Note", '{"text": "locked"}', "+"


class Recording(Shops):
    def test(self) -> None:
        self.build()
        self.run_program("make")
        os.mkdir("backups")
        node = self.open("data", "--shards", "2", "--journal", "256K", "--snapshot-every", "2")
        homes = self.work(sys.executable, "homes.py", TROUPE_PATIENCE="10m")
        self.write_removals()
        self.write_inlet()
        self.start_shops(SHOP_HANG="1")
        self.write_finished()
        self.write_timers()
        homes.send_signal(signal.SIGSTOP)
        self.write_locks()
        self.write_half_done()
        self.troupe("backup", "backups/shop", "--no-throttle")
        self.write_events()
        self.assertEqual(self.ids_of_held_commands(), {})
        self.assertFalse([notes for kind in WITH_STEPS for id_, notes in self.notes(kind + "_order").items()
                          if id_ in STOPPED and notes != ["packed"]], "the recording was too slow")
        for run in self.troupe("process", "runs"):
            print(run["entity"], run["event"], run["state"], run["reason"])
        with self.client() as client:
            placed = client.send_batch([command(kind + "_order", id_, "Place", {}) for id_ in BURST for kind in KINDS])
            time.sleep(.05)
            node.kill9()
        self.assertEqual({answer.code for answer in placed}, {OK})
        self.pack("killed", "data", *os.listdir("data"))
        self.pack("backups", "backups", "shop")
        self.pack("files", ".", "module.so", "relayed.so", *(kind + ".steps" for kind in WITH_STEPS))

    def test_then_the_release_finishes_its_own_store(self) -> None:
        self.build()
        shutil.copytree(self.unpack("files"), ".", dirs_exist_ok=True)
        self.open(self.unpack("killed"))
        self.spawn(sys.executable, "homes.py")
        self.start_shops()
        self.becomes(lambda: len(self.ids_of_held_commands()), 2 * len(KINDS) + 3)
        self.write("held.json", json.dumps(self.ids_of_held_commands(), indent=0, sort_keys=True) + "\n")

    def write_removals(self) -> None:
        """The backup's first run has all that is removed here."""
        for id_ in ("gone", "going"):
            self.send("account/" + id_, "Open")
        self.send("household/erased", "MoveIn", customer="42", address="2 Low Road")
        self.send("household/kept", "MoveIn", customer="43", address=ADDRESS)
        for units in (3, 4):
            self.send("meter/m", "Read", units=units)
        self.troupe("backup", "backups/shop", "--no-throttle")
        self.troupe("keep", "meter", "1s", "--carry", "CarryOver")
        self.troupe("delete", "account/gone", "--why", "unused")
        self.becomes(lambda: [self.call("sweep", "--now"), self.stories("meter")], [tuple, {"m": ["CarriedOver"]}])
        self.assertIn("rebuild event_browser", self.call("erase", "customer/42", "--why", "ticket 4711")[2])
        self.troupe("delete", "account/going", "--why", "not swept yet")

    def write_inlet(self) -> None:
        rule = json.dumps(RULE | {"when": {"value.kind": "paid"}})
        self.troupe("inlet", "add", "payments", "--from", "webhook:github", "--map", rule)
        self.assertEqual(self.post("1", kind="paid", text="accepted"), "accepted")
        self.assertEqual(self.post("2", kind="other", text="parked"), "parked")

    def write_finished(self) -> None:
        self.place(KINDS, "finished")
        for id_ in ["alice", "bob", "held", "last", *BEHIND]:
            self.send("account/" + id_, "Open")
        for id_ in ["alice", *BEHIND]:
            self.send("account/" + id_, "Deposit", amount=1000)
        self.submit("held", "create", create={"value": 10})
        self.becomes(lambda: self.state("calculator/held"), {"value": 10})
        self.send("subject/milk", "Reserve", draft={"note_id": "held", "subject": "milk", "token": "1"})
        self.becomes(lambda: self.stories("note"), {"held": ["NoteWritten"]})
        self.wait_for_notes(KINDS, 2, "finished")

    def write_timers(self) -> None:
        self.send("household/timed", "Remind", name="fired", seconds=0)
        self.send("household/timed", "Remind", name="soon", seconds=120)
        self.send("household/timed", "Remind", name="late", seconds=99 * 365 * 86400)
        soon = time.strftime("cron %-M %-H %-d %-m *", time.gmtime(time.time() + 180))
        self.troupe("schedule", "add", "missed", soon, "household/scheduled", "Note", '{"text": "missed"}')
        self.troupe("schedule", "add", "paused", soon, "household/scheduled", "Note", '{"text": "by hand"}')
        self.troupe("schedule", "run", "paused")
        self.becomes(lambda: self.notes("household"), {"timed": ["fired"], "scheduled": ["by hand"]})
        self.troupe("schedule", "pause", "paused")

    def write_locks(self) -> None:
        parts = {kind: [f"{kind}_order/held.parcel", *LOCKED, f"{kind}_order/packing.box", *LOCKED] for kind in KINDS}
        parts["examples"] = ["account/held", "Deposit", '{"amount": 1}', "+", "note/held", "Begin", "+",
                             "calculator/held", "Update", '{"operation": "MULTIPLY", "value": 1}', "+"]
        for name, words in parts.items():
            self.spawn(os.environ["TROUPE"], "send", *words, "turnstile/" + name, *LOCKED[:2], "--timeout", "10m")
        for entity in [f"{kind}_order/packing.box" for kind in KINDS] + ["note/held"]:
            self.becomes(lambda: self.call("state", entity, "--timeout", "1s")[0], 3)

    def write_half_done(self) -> None:
        self.place(KINDS, "held", "packing", *BEHIND)
        self.place(WITH_STEPS, *STOPPED)
        self.send("account/alice", "Transfer", to="held", amount=100, transfer_id="held")
        self.send("account/alice", "Transfer", to="bob", amount=20, transfer_id="queued")
        self.send("account/alice", "Transfer", to="nobody", amount=7, transfer_id="queued-and-reverted")
        self.send("subject/tea", "Reserve", draft={"note_id": "held", "subject": "tea", "token": "2", "based_on": 1})
        for id_ in ["held", *BEHIND]:
            if id_ != "held":
                self.send("account/" + id_, "Transfer", to="bob", amount=30, transfer_id=id_)
                self.send("account/" + id_, "Transfer", to="nobody", amount=7, transfer_id=id_ + "-reverted")
                self.submit(id_, "create", create={"value": 10})
            self.submit(id_, "add", update={"operation": "ADD", "value": 5})
        self.becomes(lambda: [self.state("calculator/" + id_) for id_ in BEHIND], [{"value": 15}] * len(BEHIND))
        self.wait_for_notes(KINDS, 2, *BEHIND)
        self.wait_for_notes(WITH_STEPS, 1, *STOPPED)
        self.wait_for_notes(KINDS, 1, "packing.parcel")
        for kind in WITH_STEPS:
            self.becomes(lambda: set(INTERRUPTED) - {(*call[:2],) for call in kit.lines_of(kind + ".steps")}, set())
        for kind in KINDS:
            self.send(f"{kind}_order/held", "Approve")
        time.sleep(12)  # Waiting runs leave the node's memory after 10 s, and checkpoints are saved.
        shards = {(event.type, event.id): event.shard for event in self.feed()}
        for type_ in ["account", "calculator_commands", *(kind + "_order" for kind in KINDS)]:
            stuck = shards[type_, "alice" if type_ == "account" else "held"]
            self.assertIn(stuck, [shards[type_, id_] for id_ in BEHIND], type_)

    def place(self, kinds: tuple[str, ...], *orders: str) -> None:
        for order in orders:
            for kind in kinds:
                self.send(f"{kind}_order/{order}", "Place")

    def wait_for_notes(self, kinds: tuple[str, ...], count: int, *ids: str) -> None:
        for kind in kinds:
            self.becomes(lambda: self.notes(kind + "_order"), dict.fromkeys(ids, [str] * count))

    def write_events(self) -> None:
        events, checksums = sorted(self.troupe("feed"), key=lambda event: event["shard"]), self.checksums()
        self.write("events.jsonl", "".join(json.dumps(
            {name: event[name] for name in PROMISED if name in event} | {"crc32": checksums[kit.name_of(event)]},
            separators=(",", ":")) + "\n" for event in events))

    def write(self, name: str, text: str) -> None:
        (self.here / "expected/killed").mkdir(parents=True, exist_ok=True)
        (self.here / "expected/killed" / name).write_text(text)

    def pack(self, store: str, directory: str, *names: str) -> None:
        (self.here / "stores").mkdir(exist_ok=True)
        with tarfile.open(self.here / f"stores/{store}.tar.xz", "w:xz") as tar:
            for name in names:
                tar.add(Path(directory, name), "data/" + name)


if __name__ == "__main__":
    kit.main()
