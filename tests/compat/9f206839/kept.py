#!/usr/bin/env python3
"""Opens the release's store, and runs its worker with the later package."""
import contextlib
import os
import subprocess
import sys
from collections.abc import Iterator
from datetime import timedelta
from fractions import Fraction
from typing import Any
from uuid import UUID

from first import HERE, kit, stores

PACKAGE = os.path.normpath(HERE + "/../../../sdk/python")
sys.path.insert(0, PACKAGE)
from troupe import Client, EntityExists, Refused  # noqa: E402
from wallet import Overpaid, Sepa, Visa, Wallet  # noqa: E402

ID = UUID("0f8fad5b-d9cb-469f-a165-70867728950e")
METHODS: list[Sepa | Visa] = [Sepa("DE12"), Visa("4242"), Sepa("FR76")]
OPENER, SCHEDULER = {"user": "Zoë 🙂", "tenant": "a=b"}, {"user": "cron"}


@contextlib.contextmanager
def working(node: Any) -> Iterator[Client]:
    with subprocess.Popen([sys.executable, HERE + "/wallet.py"], stdout=sys.stderr,
                          env=dict(os.environ, PYTHONPATH=PACKAGE, TROUPE_URL=node.rpc)) as worker:
        try:
            with Client(node.rpc, timeout=kit.PATIENCE) as client:
                yield client
        finally:
            worker.kill()


def refusal(client: Client, command: Any) -> Refused | None:
    try:
        client.send(ID, command)
    except Refused as refused:
        return refused
    return None


def state(client: Client) -> None:
    wallet = client.state(Wallet, ID)
    kit.same("the state", (wallet.paid, wallet.methods), (Fraction(3, 7), METHODS))
    overpaid = refusal(client, Wallet.pay(Fraction(1), METHODS[0]))
    kit.check("a named refusal", isinstance(overpaid, Overpaid) and overpaid.left == Fraction(4, 7), overpaid)
    kit.check("must be new", isinstance(refusal(client, Wallet.open(timedelta())), EntityExists))
    kit.same("the list of entities", [entity.id for entity in client.entities(Wallet)], [str(ID)])


def inherited(client: Client) -> None:
    def reminders() -> dict[str, dict[str, str]]:
        return {event.data.why: event.metadata for event in client.events(Wallet, ID) if hasattr(event.data, "why")}

    client.run_schedule("yearly")
    kit.until(lambda: len(reminders()) == 2)
    kit.same("the metadata of the timer and the schedule", reminders(), {"timer": OPENER, "schedule": SCHEDULER})


if __name__ == "__main__":
    data = stores.unpack("metadata")
    stores.verify(data)
    with kit.Node(data) as node, working(node) as client:
        kit.each([stores.check_events], "metadata", node)
        kit.each([state, inherited], client)
        kit.each([stores.check_sweep], node)
    kit.end()
