"""The protocol rows about runs, projections and subscriptions."""
import contextlib
import json
import sqlite3
from typing import Any

import troupe_client as wire
from testbed import Row, Testbed, expect, expect_code


def runs(bed: Testbed) -> None:
    def ask(wallet: str, name: str) -> Any:
        call = bed.client.command if name == "Cancel" else bed.client.query
        answer = call("$runs", str(sent[wallet].shard), name, {"process": "approval", "offset": sent[wallet].offset})
        return answer.payload["runs"] if answer.code == wire.OK else []

    def states() -> list[str]:
        return [run["state"] for wallet in sent for run in ask(wallet, "Runs")]

    bed.start()
    sent = {state: bed.send(state, "Apply") for state in ("done", "failed", "halted", "cancelled")}
    bed.until_equal("the runs", states, ["waiting"] * 4)
    bed.replace_worker()
    for wallet, text in (("done", "yes"), ("failed", "overdraw"), ("halted", "throw")):
        bed.send(wallet, "Note", text=text, times=1)
    ask("cancelled", "Cancel")
    bed.until_equal("the runs", states, list(sent))
    expect("the result", [json.loads(run["result"]) for run in ask("done", "Result")], ["yes worker1"])
    expect("the compensation", bed.notes("cancelled"), ["cancelled"])
    calls = bed.lines("CALLS")
    expect("the attempts", sorted((wallet, attempt) for wallet, attempt, _ in calls),
           [(wallet, attempt) for wallet in sorted(sent) for attempt in (1, 2)])
    expect("the idempotency keys, in all and by run",
           (len({key for _, _, key in calls}), len({(wallet, key) for wallet, _, key in calls})), (4, 4))


def await_consumers(bed: Testbed, wallets: list[str]) -> None:
    """Waits until the projection has each change exactly once, and the subscription at least once and in order."""
    def rows() -> list[Any]:
        with contextlib.suppress(sqlite3.OperationalError):  # The table is locked, or does not exist yet.
            with contextlib.closing(sqlite3.connect(bed.scratch / "DATABASE")) as database:
                return sorted(database.execute("SELECT id, seq, amount FROM changes"))
        return []

    changes = [(wallet, event.seq, event.payload["amount"]) for wallet in sorted(wallets)
               for event in bed.client.events("wallet", wallet).events if event.manifest == "Changed"]
    bed.until_equal("the projection's rows", rows, changes)
    bed.until_equal("the subscription's events", lambda: sorted(
        dict.fromkeys(map(tuple, bed.lines("DELIVERED"))), key=lambda line: line[0]), changes)


def consumers(bed: Testbed) -> None:
    def deposit() -> None:
        for answer in bed.client.send_batch([wire.command("wallet", wallet, "Deposit", {"amount": amount})
                                             for amount in range(1, 21) for wallet in wallets]):
            expect_code("Deposit", answer)

    def has_failed() -> bool:
        listed = expect_code("List", bed.client.query("$consumers", "all", "List", {})).payload
        return any(one["name"] == "deliveries" and one["state"] == "stopped" for one in listed["consumers"])

    wallets = list("abcdef")
    (bed.scratch / "DELIVERED").mkdir()  # The subscription fails while it cannot open its file.
    bed.start()
    deposit()
    bed.until("the subscription has stopped", has_failed)
    (bed.scratch / "DELIVERED").rmdir()
    await_consumers(bed, wallets)
    deposit()
    bed.replace_worker()
    deposit()
    await_consumers(bed, wallets)


ROWS = [Row("runs", runs, "runs"), Row("consumers", consumers, "consumers")]
