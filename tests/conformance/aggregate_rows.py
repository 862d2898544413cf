"""The protocol rows about the outcomes of commands."""
import http.server
import json
import threading
from typing import Any

import troupe_client as wire
from testbed import Row, Testbed, expect, expect_code


def outcomes(bed: Testbed) -> None:
    bed.start()
    first, refused, defect, last = bed.client.send_batch([wire.command("wallet", "a", *call) for call in [
        ("Deposit", {"amount": 5}), ("Withdraw", {"amount": 6}), ("Fail", {}), ("Deposit", {"amount": 2})]])
    expect("the first reply", expect_code("Deposit", first).payload, {"balance": 5})
    expect_code("Withdraw", refused, wire.REFUSED, 'only 5 left [InsufficientFunds {"balance":5}]')
    expect_code("Fail", defect, wire.INTERNAL)
    expect("the last reply", (expect_code("Deposit", last).payload, last.seq), ({"balance": 7}, 2))
    expect("an earlier state", bed.client.state("wallet", "a", at_seq=1).payload["state"]["balance"], 5)
    bed.send("a", "Close")
    expect_code("a query of a deleted entity", bed.client.query("wallet", "a", "Get"), wire.NOT_FOUND)


def _listed(bed: Testbed, query: str, field: str) -> list[str]:
    return [item[field] for item in expect_code(query, bed.client.query("$timers", "all", query, {})).payload["items"]]


def timers(bed: Testbed) -> None:
    bed.start()
    for name in ("kept", "cleared", "replaced"):
        bed.send("a", "Remind", name=name, seconds=86400)
    bed.send("a", "Forget", name="cleared")
    bed.send("a", "Remind", name="replaced", seconds=0)
    bed.until_equal("the pending timers", lambda: _listed(bed, "Timers", "name"), ["kept"])
    expect("the timers that fired", bed.notes("a"), ["replaced"])


def effects(bed: Testbed) -> None:
    requests: list[tuple[str, str, str, Any]] = []

    class Receiver(http.server.BaseHTTPRequestHandler):
        def do_PUT(self) -> None:
            body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            requests.append((self.path, self.headers["X-Suite"], self.headers.get_content_type(), body))
            self.send_response(int(self.path[1:]))
            self.end_headers()
            self.wfile.write("süß".encode())

        def log_message(self, format: str, *args: Any) -> None:
            pass

    server = bed.cleanup.enter_context(http.server.HTTPServer(("127.0.0.1", 0), Receiver))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    bed.cleanup.callback(server.shutdown)
    bed.start("--effects-allow", host := f"127.0.0.1:{server.server_port}")
    cases = {200: ("done", 1), 402: ("failed", 1), 503: ("failed", 2)}
    for status, (word, tries) in cases.items():
        bed.send(str(status), "Notify", url=f"http://{host}/{status}", ref="né")
        bed.until_equal("the outcome", lambda: bed.notes(str(status)), [f"né {word} {status} {tries} süß"])
    expect("the requests", requests, [(f"/{status}", "yes", "application/json", {"ref": "né"})
                                      for status in (200, 402, 503, 503)])
    bed.until_equal("the parked effects", lambda: _listed(bed, "Effects", "entity"), ["wallet/503"])


def large_results(bed: Testbed) -> None:
    def check_states() -> None:
        for wallet in "ab":
            state = expect_code("a large state", bed.client.state("wallet", wallet)).payload["state"]
            expect("the state has the notes", state["notes"] == [letter * 100_000 for letter in letters], True)

    bed.start()
    letters = "àáâãäåæç"  # Each has two bytes, so a state has 1.6 MB.
    for answer in bed.client.send_batch([wire.command("wallet", wallet, "Note", {"text": letter, "times": 100_000})
                                         for letter in letters for wallet in "ab"]):
        expect_code("a large event", answer)
    check_states()
    oversized = bed.client.command("wallet", "a", "Note", {"text": "x", "times": 300_000})
    expect_code("an event over the limit", oversized, wire.INTERNAL)
    check_states()
    bed.replace_worker()
    check_states()


def transactions(bed: Testbed) -> None:
    def move(amount: int) -> wire.Answer:
        parts = [wire.command("wallet", wallet, name, {"amount": amount})._replace(command_id=b"")
                 for wallet, name in (("a", "Deposit"), ("b", "Withdraw"))]
        batch = b"".join(wire.encode_call(part, 0) for part in parts)
        return bed.client.command("wallet", "a", "$Together", batch, json=False)

    bed.start()
    bed.send("b", "Deposit", amount=10)
    expect_code("a transaction", move(3))
    # The worker has applied the first part to its state before the second is refused.
    expect_code("a transaction", move(8), wire.REFUSED, "only 7 left")
    expect("the balances", bed.balances("a", "b"), [3, 7])
    expect_code("Guard on its own", bed.client.command("wallet", "a", "Guard"), wire.BAD_REQUEST, "together")
    bed.send("b", "Transfer", to="a", amount=4)
    bed.send("b", "Transfer", to="a", amount=4)
    bed.until_equal("the outcomes of the transfers", lambda: bed.notes("b"), ["moved, 3 left", "refused part 1"])
    expect("the balances", bed.balances("a", "b"), [7, 3])


ROWS = [Row("outcomes", outcomes), Row("timers", timers), Row("effects", effects),
        Row("large-results", large_results), Row("transactions", transactions)]
