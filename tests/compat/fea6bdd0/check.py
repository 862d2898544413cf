#!/usr/bin/env python3
"""Version 0.24.0 had three drivers of sagas: the run engine, its relay for `troupe work`, and the examples' own.

record.py wrote a killed node and its backup. Each shop's saga asks to hurry, which is refused, reserves a parcel, and
packs the order together with a box. Those with steps then charge and ship. When the node was killed, it had these:

    finished            finished, before all others
    held                the command to the parcel is in flight; the order would now accept to hurry
    packing             the parcel is reserved, and the transaction is in flight
    behind-N            finished, behind the unfinished events of their shards
    burst-N             placed right before the kill, and not in the backup

    waiting, expiring   waits for an approval, without and with a timeout
    sleeping            sleeps
    charging            the step "charge" has started, and has no result
    charged, declined   its result, or its refusal, is recorded, and the step "ship" has started
    retrying            the step "ship" keeps failing
    failing             halted after the first step; the run of a second event is queued

A command is in flight because its entity is locked by a transaction whose last worker does not respond. The same holds
back the examples' sagas at account/held, calculator/held and note/held. stores/files.tar.xz has each call of a step
with its key and result, and the modules as that release compiled them.
"""
import hmac
import json
import os
import platform
import shutil
import sys
from collections import Counter, defaultdict
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
import kit  # noqa: E402

WITH_STEPS = "py", "ts", "java"
KINDS = *WITH_STEPS, "paced", "module", "relayed"
BEHIND = [f"behind-{number}" for number in range(3)]
BURST = [f"burst-{number}" for number in range(4)]
STOPPED = ["waiting", "expiring", "sleeping", "charging", "charged", "declined", "retrying", "failing", "failing"]
INTERRUPTED = [("charging", "charge"), ("charged", "ship"), ("declined", "ship")]
SECRET = "a-secret-of-this-test-alone"
RULE = {"entity": "household/paying", "command": "Note", "data": {"text": "{value.text}"}}
ADDRESS = "1 High Street"


class Shops(kit.Case):
    """What the recording and the check both do."""

    def build(self) -> None:
        self.copy("shop")
        self.link_typescript()
        self.java = self.compile_java("Shop.java")
        Path("secrets").touch(0o600)
        Path("secrets").write_text(f"payments = {SECRET}\n")

    def open(self, data: str, *options: str) -> kit.Node:
        return self.start(data, *kit.WRITE_AND_VIEW, "--module", "./module.so", "--inlet-secrets", "secrets", *options)

    def start_shops(self, **env: str) -> None:
        self.spawn(*self.java, "Shop", **env)
        self.spawn(sys.executable, "shop.py", **env)
        self.spawn("node", "shop.js", **env)
        self.spawn(os.environ["TROUPE"], "work", "--module", "./relayed.so", **env)
        self.becomes(lambda: len(self.http("GET", "/v1/status")[1]["sessions"]), 5)

    def post(self, delivery: str, **message: Any) -> Any:
        """Sends a webhook to the inlet, and returns its outcome."""
        signature = hmac.new(SECRET.encode(), json.dumps(message).encode(), "sha256").hexdigest()
        return self.http("POST", "/v1/inlets/payments", message,
                         {"X-GitHub-Delivery": delivery, "X-Hub-Signature-256": "sha256=" + signature})[1]["outcome"]

    def submit(self, value: str, command_id: str, **command: Any) -> None:
        self.send("calculator_commands/" + value, "Submit", command_id=command_id, **command)

    def notes(self, type_: str) -> dict[str, list[str]]:
        """Returns the texts that were noted in each entity, without those of the locking transactions."""
        found = defaultdict(list)
        for event in self.feed(type_):
            if event.manifest == "Noted" and event.payload["text"] != "locked":
                found[event.id].append(event.payload["text"])
        return dict(found)

    def ids_of_held_commands(self) -> dict[str, str]:
        """Returns the ids with which the commands that were in flight have taken effect."""
        found: dict[str, str] = {}
        for event in self.feed():
            if (event.id in ("held.parcel", "packing.box") and event.payload["text"] != "locked"
                    or event.id == "held" and event.manifest == "TransferCredited"
                    or (event.type, event.id, event.seq) == ("note", "held", 2)
                    or (event.type, event.id) == ("calculator", "held") and event.payload.get("operation") == "ADD"):
                found.setdefault(f"{event.type}/{event.id}", event.command_id.hex())
        return found


class Stores(Shops):
    def setUp(self) -> None:
        super().setUp()
        self.build()
        shutil.copytree(self.unpack("files"), ".", dirs_exist_ok=True)

    def test_a_killed_node(self) -> None:
        if platform.machine() != "x86_64":
            self.run_program("make", "-B")
        self.check(self.store("killed"), BURST)

    def test_a_backup_with_modules_that_are_compiled_again(self) -> None:
        self.run_program("make", "-B")
        self.check(self.restore(self.unpack("backups") + "/shop", "restored"), [])

    def check(self, data: str, burst: list[str]) -> None:
        node = self.open(data)
        self.check_events("killed")
        self.spawn(sys.executable, "homes.py")
        self.start_shops()
        for kind in WITH_STEPS:
            self.send(f"{kind}_order/waiting", "Approve")
        for kind in KINDS:
            self.send(f"{kind}_order/next", "Place")
        self.check_timers()
        self.check_inlet()
        self.check_removals()
        self.check_taken_name()

        for kind in KINDS:
            self.becomes(lambda: self.notes(kind + "_order"), {"next": ["packed", str]})
        # Until all runs have ended, a command could still be doubled.
        self.becomes(lambda: self.troupe("process", "runs"), [])
        for kind in KINDS:
            with self.subTest(kind):
                self.check_shop(kind, ["finished", "held", "packing", *BEHIND, *burst, "next"])
        self.check_examples()
        self.check_locks()
        # Under another id, a command whose outcome was unknown would take effect twice.
        self.assertEqual(self.ids_of_held_commands(), json.loads("".join(self.expected("killed", "held.json"))))
        self.check_result()
        self.check_goes_on(("account", "going", 1))
        self.assertEqual(node.terminate(), 0)
        self.troupe("verify", data)

    def check_shop(self, kind: str, orders: list[str]) -> None:
        orders = orders + STOPPED if kind in WITH_STEPS else orders
        receipts = self.check_steps(kind, orders) if kind in WITH_STEPS else {order: ["done"] for order in orders}
        wanted = defaultdict(list)
        for order in orders:
            wanted[order] += ["packed", receipts[order].pop(0)]
            wanted[order + ".parcel"].append("reserved")
            wanted[order + ".box"].append("packed")
        self.assertEqual(self.notes(kind + "_order"), dict(wanted))

    def check_steps(self, kind: str, orders: list[str]) -> dict[str, list[str]]:
        """Only an interrupted step runs again, with the same key. Returns the result of "charge" in each run."""
        calls = [call for call in kit.lines_of(kind + ".steps") if call[0] in orders]
        last = {key: (order, step, receipt) for order, step, key, receipt in calls}
        steps = [(order, step) for order in orders for step in ("charge", "ship")]
        self.assertCountEqual([call[:2] for call in last.values()], steps)
        again = Counter((order, step) for order, step, _, _ in calls) - Counter(steps)
        self.assertCountEqual([call for call in again.elements() if call[0] not in BURST], INTERRUPTED)
        self.assertEqual(set(again.values()), {1})
        receipts = defaultdict(list)
        for order, step, receipt in last.values():
            if step == "charge":
                receipts[order].append("declined" if order == "declined" else receipt)
        return receipts

    def check_result(self) -> None:
        """A finished run has kept its result. The shop keeps it until 2037."""
        placed = next(event for event in self.feed("py_order") if event.id == "finished")
        self.same(self.troupe("process", "result", "py_fulfilment", f"{placed.shard}:{placed.offset}", "--json"),
                  [{"state": "done", "result": self.notes("py_order")["finished"][1]}])

    def check_examples(self) -> None:
        """A new event of each entity is handled after its old ones, so all of those are finished then."""
        payers = ["alice", *BEHIND]
        for id_ in payers:
            self.send("account/" + id_, "Transfer", to="last", amount=1, transfer_id="last-" + id_)
        for id_ in ["held", *BEHIND]:
            self.submit(id_, "last", update={"operation": "ADD", "value": 1})
        self.becomes(lambda: self.state("account/last")["balance"], len(payers))
        self.assertEqual({id_: self.state("account/" + id_)["balance"] for id_ in [*payers, "held", "bob"]},
                         {"alice": 1000 - 100 - 20 - 1, **dict.fromkeys(BEHIND, 1000 - 30 - 1), "bob": 20 + 3 * 30,
                          "held": 100 + ("examples" in self.stories("turnstile"))})
        self.becomes(lambda: [Counter(names) for names in self.stories("calculator_commands").values()],
                     [{"CommandSubmitted": 3, "CommandAccepted": 3}] * 4)
        self.assertEqual([self.state("calculator/" + id_)["value"] for id_ in ["held", *BEHIND]], [10 + 5 + 1] * 4)
        self.becomes(lambda: self.stories("note"), {"held": ["NoteWritten"] * 2})

    def check_locks(self) -> None:
        """A locking transaction takes effect once in all its entities, or in none if its worker came too late."""
        locked = [f"{event.type}/{event.id}" for event in self.feed() if event.payload == {"text": "locked"}]
        committed = self.stories("turnstile")
        self.assertCountEqual(locked, ["turnstile/" + name for name in committed] + [
            f"{kind}_order/{id_}" for kind in KINDS if kind in committed for id_ in ("held.parcel", "packing.box")])

    def check_timers(self) -> None:
        self.becomes(lambda: self.notes("household"), {"timed": ["fired", "soon"], "scheduled": ["by hand", "missed"]})
        self.same(self.troupe("timers", "household/timed", "--json"), [{"name": "late"}])
        self.same(self.troupe("schedule", "list", "--json"),
                  [{"name": "missed", "state": "waiting"}, {"name": "paused", "state": "paused"}])

    def check_inlet(self) -> None:
        self.assertEqual(self.post("1", kind="paid", text="accepted"), "accepted")
        self.troupe("inlet", "add", "payments", "--from", "webhook:github", "--map", json.dumps(RULE))
        self.retry("inlet", "redrive", "payments", "--all")
        self.assertEqual(self.post("3", kind="paid", text="new"), "accepted")
        self.assertEqual(self.notes("household")["paying"], ["accepted", "parked", "new"])

    def check_removals(self) -> None:
        for entity in ("account/gone", "account/going"):
            self.assertEqual(self.http("POST", f"/v1/{entity}/Open")[0], 404)
        self.assertEqual(self.stories("meter"), {"m": ["CarriedOver"]})
        self.same(self.http("GET", "/v1/meter/m")[1], {"seq": 3, "state": {"total": 7}})
        self.same(self.troupe("keep", "--json"), [{"type": "meter", "carry": "CarryOver"}])
        self.assertRegex(self.state("household/erased")["address"], "^erased-")
        self.same(self.troupe("erase", "customer/42", "--find", "--json"), [{"receipts": [{"why": "ticket 4711"}]}])

    def check_taken_name(self) -> None:
        self.assertEqual(self.http("POST", "/households/smith/pickups", {"items": ["milk"], "shop": "X"})[0], 404)
        self.same(self.state("household/kept"), {"address": ADDRESS})


if __name__ == "__main__":
    kit.main()
