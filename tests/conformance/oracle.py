"""Compares what clients were told with the feed, the states in replies, the outside calls and the table.

It knows only what the clients sent and ../README.md. It reads stored payloads itself, so it trusts no package and
none of the node's conversions.
"""
import collections
import contextlib
import json
import sqlite3
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import troupe_client as wire
from changes import Change
from clients import Payment


class Finding(NamedTuple):
    kind: str  # "lost", "doubled", "wrong", or the name of a code that no client should get
    ref: str
    text: str
    pending: bool = False  # it may still come right: a timer, a process manager or a projection is behind


def decode(payload: bytes, *names: str) -> dict[str, Any]:
    """The first fields of an event; in protobuf they have the numbers 1, 2..."""
    if payload.startswith(b"{"):
        return json.loads(payload)
    return {names[number - 1]: value.decode() if isinstance(value, bytes) else value
            for number, value in wire.fields(payload) if number <= len(names)}


def once(ref: str, what: str, count: int, required: bool, pending: bool) -> Iterator[Finding]:
    if count > 1:
        yield Finding("doubled", ref, f"{what} is there {count} times")
    elif count == 0 and required:
        yield Finding("lost", ref, f"{what} is missing", pending)


class Oracle:
    def __init__(self, client: wire.TroupeClient, change: Change, payments: list[Payment], scratch: Path) -> None:
        self._client, self._change, self._payments = client, change, payments
        self.database, self.calls = scratch / "shop.db", scratch / "calls"
        self.calls.touch()
        with contextlib.closing(sqlite3.connect(self.database)) as connection:
            connection.execute("PRAGMA journal_mode = WAL")
        self.row_factor = 1
        self._position = ""
        self._histories: dict[str, list[tuple[str, str]]] = collections.defaultdict(list)  # ref and release
        self._booked: dict[str, dict[str, list[int]]] = collections.defaultdict(dict)  # by ref and step
        self._owed: dict[str, frozenset[str]] = {}
        self._steps = change.steps[0]
        self._row_count = 0
        self._seen_by_reader: dict[str, Finding] = {}

    def _read_feed(self) -> None:
        more = True
        while more:
            page = self._client.feed(self._position, json=False)
            self._position, more = page.position, page.more
            for event in page.events:
                if event.manifest == "Booked":
                    fields = decode(event.payload, "ref", "step", "value")
                    self._booked[fields["ref"]].setdefault(fields["step"], []).append(fields["value"])
                elif event.manifest in ("Paid", "Received"):
                    fields = decode(event.payload, "ref", "release")
                    self._histories[event.id].append((fields["ref"], fields["release"]))

    def half_done(self, steps: frozenset[str]) -> list[str]:
        """Payments that have begun, and lack a step because the depot is closed."""
        self._read_feed()
        return [payment.ref for payment in self._payments if payment.entity.startswith("held")
                and self._booked[payment.ref] and steps - self._booked[payment.ref].keys()]

    def expect_steps(self, steps: frozenset[str]) -> None:
        """Every release that runs from now on sends these steps, so each event that is not finished gets them."""
        payments = list(self._payments)
        self._read_feed()
        for payment in payments:
            finished = "Ship" in self._booked[payment.ref]
            self._owed[payment.ref] = self._owed.get(payment.ref, self._steps) if finished else steps
        self._steps = steps

    def process_is_idle(self) -> bool:
        """It has finished with every payment, so no command can be doubled after the judgement."""
        ends: dict[int, int] = {}
        for answer in (payment.answer for payment in self._payments if payment.final):
            ends[answer.shard] = max(ends.get(answer.shard, 0), answer.offset)
        position = ",".join(f"{shard}:{offset}" for shard, offset in ends.items())
        return self._client.query("$consumers", "fulfil", "Wait", {"position": position}).code == wire.OK

    def read_table(self) -> list[tuple[str, int]]:
        """Also notes what a reader must never see: fewer rows than before, or rows of two versions."""
        with contextlib.closing(sqlite3.connect(self.database, timeout=60)) as connection:
            try:
                rows = connection.execute("SELECT ref, value FROM payments").fetchall()
            except sqlite3.OperationalError as error:
                if "no such table" not in str(error):
                    raise
                rows = []
        if len(rows) < self._row_count:
            self._seen_by_reader["fewer"] = Finding("wrong", "table", f"{len(rows)} rows after {self._row_count}")
        if self._change.row_factor > 1 and len({value > 10_000 for _, value in rows}) > 1:
            self._seen_by_reader["mixed"] = Finding("wrong", "table", "rows of two versions")
        self._row_count = len(rows)
        return rows

    def judge(self) -> list[Finding]:
        """Call it while the load is paused."""
        self._read_feed()
        sent = {payment.ref: payment for payment in self._payments}
        stored = collections.Counter(ref for history in self._histories.values() for ref, _ in history)
        findings = [Finding("wrong", ref, "nobody sent it, or it is early") for ref in stored.keys() - sent.keys()]
        for payment in self._payments:
            findings += self._judge_payment(payment, stored[payment.ref], sent)
        paid = [payment for payment in self._payments if stored[payment.ref]]
        if "process" in self._change.serve:
            findings += self._judge_steps(paid)
        if "projection" in self._change.serve:
            findings += self._judge_rows(paid)
        return findings

    def _judge_payment(self, payment: Payment, count: int, sent: dict[str, Payment]) -> Iterator[Finding]:
        ref, answer, deferred = payment.ref, payment.answer, payment.call.name == "Defer"
        accepted = answer is not None and answer.code == wire.OK
        yield from once(ref, "its event", count, accepted, deferred)
        if answer is None or not payment.final:
            return
        against_rule = self._change.refuses_fours and payment.amount % 4 == 0
        if not accepted:
            if count:
                yield Finding("wrong", ref, f"it is stored, and its client was told: {answer.error}")
            if answer.code != wire.REFUSED or not against_rule:
                yield Finding(wire.CODE_NAMES[answer.code], ref, answer.error)
            return
        seen, history = answer.payload, self._histories[payment.entity]
        is_old, place = seen["release"] in ("first", "before"), int(seen.get("count", 0))
        if against_rule and not is_old:
            yield Finding("wrong", ref, "it is accepted against the new rule")
        if place > len(history) or count and not deferred and history[place:place + 1] != [(ref, seen["release"])]:
            yield Finding("wrong", ref, f"it was decided on {place} events, and is not the next of {payment.entity}")
        earlier = [(sent[ref], writer) for ref, writer in history[:place] if ref in sent]
        forgotten = self._change.forgets_bonus_of if seen["release"] == "before" else ()
        state = {"total": sum(one.amount + one.bonus * (writer not in forgotten) for one, writer in earlier)}
        if self._change.counts_bonuses and not is_old:
            state["bonuses"] = sum(one.bonus for one, _ in earlier)
        if any(int(seen.get(name, 0)) != value for name, value in state.items()):
            yield Finding("wrong", ref, f"{payment.entity} was {seen}, and its events give {state}")

    def _judge_steps(self, paid: list[Payment]) -> Iterator[Finding]:
        keys, codes = collections.defaultdict(set), collections.defaultdict(list)
        for line in self.calls.read_text().split("\n")[:-1]:
            ref, key, code = line.split()
            keys[ref].add(key)
            codes[ref].append(int(code))
        for payment in paid:
            ref, worth = payment.ref, payment.amount + payment.bonus
            right = {"Charge": [worth + offset for offset in self._change.charge_offsets],
                     "Audit": codes[ref] if self._change.records_step else [worth]}
            yield from once(ref, "the outside call, by its idempotency key,", len(keys[ref]), False, False)
            for step in ("Reserve", "Charge", "Ship", "Audit"):
                values = self._booked[ref].get(step, [])
                yield from once(ref, step, len(values), step in self._owed.get(ref, self._steps), True)
                if any(value not in right.get(step, [worth]) for value in values):
                    yield Finding("wrong", ref, f"{step} has {values}, not {right.get(step, [worth])}")

    def _judge_rows(self, paid: list[Payment]) -> Iterator[Finding]:
        rows = collections.defaultdict(list)
        for ref, value in self.read_table():
            rows[ref].append(value)
        yield from self._seen_by_reader.values()
        for payment in paid:
            values, right = rows[payment.ref], (payment.amount + payment.bonus) * self.row_factor
            yield from once(payment.ref, "its row", len(values), True, True)
            if any(value != right for value in values):
                yield Finding("wrong", payment.ref, f"its row has {values}, not {right}", self.row_factor > 1)
