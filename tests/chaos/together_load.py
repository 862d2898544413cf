"""The callers and readers of together.py, which record what they are told."""
import collections
import contextlib
import json
import random
import threading
import time
import traceback
from collections.abc import Callable
from typing import Any

import together_history as h
import wire as w
from together_history import Part

CALLERS, READERS = 8, 4
PATIENCE_S = 180  # until a call has its response, whatever the faults
ACCOUNTS = [("account", f"a{i}") for i in range(h.ACCOUNTS)]
COURSES = [("course", f"c{i}") for i in range(4)]
STUDENTS = [("student", f"s{i}") for i in range(8)]
NAMES = [("name", f"n{i}") for i in range(16)]
ENTITIES = ACCOUNTS + COURSES + STUDENTS + NAMES


class Client:
    """Sends to any node, and retries at another."""

    def __init__(self, addresses: list[Any], rnd: random.Random) -> None:
        self.addresses, self.rnd = addresses, rnd
        self.link: w.Link | None = None

    def close(self) -> None:
        if self.link:
            self.link.close()
        self.link = None

    def attempt(self, call: bytes, timeout: float = 4) -> w.Answer | None:
        try:
            self.link = self.link or w.Link(self.rnd.choice(self.addresses), 2, 1)
            self.link.sock.settimeout(timeout)
            return self.link.ask(call)[0]
        except OSError:
            self.close()
            return None

    def ask(self, call: bytes, first_timeout: float = 4) -> tuple[w.Answer, int]:
        """Returns the response, and the number of earlier attempts whose outcome is unknown."""
        end, unknown = time.monotonic() + PATIENCE_S, 0
        answer = self.attempt(call, first_timeout)
        while not answer or answer.code in (w.BUSY, w.UNAVAILABLE, w.UNKNOWN, w.TIMEOUT):
            if time.monotonic() > end:
                raise RuntimeError(f"no response in {PATIENCE_S} s to {call!r}: {answer}")
            unknown += not answer or answer.code in (w.UNKNOWN, w.TIMEOUT)
            self.close()
            time.sleep(.2 * self.rnd.random() ** 3)
            answer = self.attempt(call)
        return answer, unknown

    def read(self, entity: h.Entity, kind: int = w.QUERY, known_seq: int = 0) -> h.Read | None:
        """Reads by a query, the state, or the events after known_seq. Returns None if the node cannot tell now."""
        name = "" if kind != w.QUERY else "Balance" if entity[0] == "account" else "Show"
        payload = {w.QUERY: b"{}", w.STATE: b"", w.EVENTS: w.number(1, known_seq)}[kind]
        began = time.monotonic_ns()
        answer = self.attempt(w.call(1, kind, *entity, name, payload, json=int(kind == w.QUERY), timeout_ms=3000))
        ended = time.monotonic_ns()
        if not answer or answer.code in (w.BUSY, w.UNAVAILABLE, w.UNKNOWN, w.TIMEOUT):
            self.close()
            return None
        if answer.code == w.NOT_FOUND and "has no events" in answer.error:
            return h.Read(entity, began, ended, 0, None)
        if answer.code != w.OK:
            raise w.ReadError(answer)
        if kind == w.EVENTS:
            page = list(w.fields(answer.payload))
            seq = max((dict(w.fields(value))[3] for field, value in page if field == 1), default=0)
            return None if dict(page).get(4) else h.Read(entity, began, ended, seq, None)
        if kind == w.STATE:
            return h.Read(entity, began, ended, answer.seq, None)
        seen = json.loads(answer.payload)
        state = h.State(seen.get("balance", 0), tuple(seen.get("members", ())), seen.get("name", ""))
        return h.Read(entity, began, ended, answer.seq, state)

    def read_all(self) -> list[h.Read]:
        end, reads = time.monotonic() + PATIENCE_S, []
        for entity in ENTITIES:
            while not (read := self.read(entity)):
                if time.monotonic() > end:
                    raise RuntimeError(f"{entity} cannot be queried for {PATIENCE_S} s")
                time.sleep(.1)
            reads.append(read)
        return reads

    def read_feed(self) -> list[h.Event]:
        events, position = [], b""
        while True:
            answer, _ = self.ask(w.call(1, w.FEED, payload=w.chunk(1, position), json=1))
            if answer.code != w.OK:
                raise w.ReadError(answer)
            page = list(w.fields(answer.payload))
            stored = [dict(w.fields(value)) for field, value in page if field == 1]
            events += [h.Event((got[1].decode(), got[2].decode()), got[3], got[10].decode(), got[6].decode(),
                               json.loads(got.get(8, b"{}")), got.get(17, b"").decode(), got.get(18, 0),
                               got.get(4, 0), got[5]) for got in stored]
            if not stored and not dict(page).get(4):
                return events
            position = dict(page)[2]


def encode(id_: str, parts: list[Part], settled: bool) -> bytes:
    def one(part: Part, call_id: int = 0, **more: Any) -> bytes:
        expected = 0 if part.expected is None else part.expected + 1
        return w.call(call_id, w.COMMAND, *part.entity, part.command, json.dumps(part.body), expected=expected, json=1,
                      **more)

    outer: dict[str, Any] = {"command_id": id_, "timeout_ms": 3000, "settled": int(settled)}
    if len(parts) == 1:
        return one(parts[0], 1, **outer)
    return w.call(1, w.COMMAND, *min(part.entity for part in parts), "$Together", b"".join(map(one, parts)), **outer)


class Load:
    """Threads only append to the lists, and replace items of the dictionaries."""

    def __init__(self, addresses: list[Any], seed: int, rate: float) -> None:
        self.addresses, self.seed, self.rate = addresses, seed, rate
        self.calls: list[h.Call] = []
        self.reads: list[h.Read] = []
        self.failures: list[str] = []
        self.figures: collections.Counter[str] = collections.Counter()
        self.seen: dict[h.Entity, h.Read] = {}  # by the last query, so that most calls make sense
        self.in_flight: dict[int, list[Part]] = {}  # each caller's last call
        self.over = threading.Event()
        self.threads = [threading.Thread(target=self.repeat, args=(self.call if i < CALLERS else self.watch, i),
                                         daemon=True) for i in range(CALLERS + READERS)]

    def count(self) -> int:
        return len(self.calls)

    def start(self) -> None:
        with contextlib.closing(Client(self.addresses, random.Random(self.seed))) as client:
            for account in ACCOUNTS:
                self.send(client, f"open-{account[1]}", [Part(account, "Open", {})])
                self.send(client, f"fund-{account[1]}", [Part(account, "Deposit", {"amount": h.FUNDS})])
            self.seen = {read.entity: read for read in client.read_all()}
        for thread in self.threads:
            thread.start()

    def finish(self) -> None:
        self.over.set()
        for thread in self.threads:
            thread.join()

    def repeat(self, step: Callable[[Client, int], None], index: int) -> None:
        """All threads wake at the same ticks, so that calls and reads overlap even at a low rate."""
        tick = CALLERS / self.rate
        with contextlib.closing(Client(self.addresses, random.Random(f"{self.seed} {index}"))) as client:
            try:
                while not self.over.wait(tick - time.monotonic() % tick):
                    step(client, index)
            except Exception:
                self.failures.append(traceback.format_exc())

    def send(self, client: Client, id_: str, parts: list[Part], settled: bool = False,
             first_timeout: float = 4) -> h.Call:
        began = time.monotonic_ns()
        answer, unknown = client.ask(encode(id_, parts, settled), first_timeout)
        ended, results = time.monotonic_ns(), []
        if answer.code == w.OK:
            answers = w.answers(answer.payload) if len(parts) > 1 else [answer._replace(call_id=0)]
            if [got.call_id for got in answers] != list(range(len(parts))):
                raise RuntimeError(f"{id_} has the parts {parts}, and the responses {answers}")
            outcome, results = h.ACKNOWLEDGED, [(got.seq, got.events) for got in answers]
        elif answer.code == w.REFUSED or answer.code == w.CONFLICT and any(p.expected is not None for p in parts):
            # Unless the refusal is stored, an earlier attempt that was delayed may still succeed.
            outcome = h.REFUSED if not unknown or settled and answer.code == w.REFUSED else h.UNKNOWN
        else:
            raise RuntimeError(f"{id_} with {parts}: {w.CODE_NAMES[answer.code]} {answer.error}")
        self.figures.update(retried=bool(unknown), recognized=bool(answer.repeated))
        self.calls.append(call := h.Call(id_, parts, began, ended, outcome, results))
        return call

    def call(self, client: Client, index: int) -> None:
        rnd = client.rnd
        make = rnd.choices((self.transfer, self.enrolment, self.rename, self.guest), (4, 3, 2, 1))[0]
        parts = make(rnd)
        rnd.shuffle(parts)
        if rnd.random() < .1:
            parts[0] = parts[0]._replace(expected=self.seen[parts[0].entity].seq)
        self.in_flight[index] = parts
        id_, settled = f"{rnd.getrandbits(64):016x}", rnd.random() < .5
        # An impatient caller's retry overlaps its first attempt.
        call = self.send(client, id_, parts, settled, .001 if rnd.random() < .1 else 4)
        self.figures[make.__name__] += call.outcome == h.ACKNOWLEDGED
        if rnd.random() < .05 and (old := rnd.choice(self.calls[-200:])).outcome == h.ACKNOWLEDGED:
            self.send(client, old.id, old.parts)

    def watch(self, client: Client, _: int) -> None:
        """Reads the entities of a call that is probably in flight, one after the other."""
        rnd = client.rnd
        time.sleep(rnd.random() * .005)
        parts = self.in_flight.get(rnd.randrange(CALLERS), [])
        for entity in [*(part.entity for part in rnd.sample(parts, min(3, len(parts)))), rnd.choice(ENTITIES)]:
            kind = rnd.choices((w.QUERY, w.STATE, w.EVENTS), (6, 1, 1))[0]
            if read := client.read(entity, kind, self.seen[entity].seq):
                self.reads.append(read)
                if kind == w.QUERY:
                    self.seen[entity] = read

    def state(self, entity: h.Entity) -> h.State:
        return self.seen[entity].state or h.State()

    def transfer(self, rnd: random.Random) -> list[Part]:
        payer, *payees = rnd.sample(ACCOUNTS, rnd.choice((2, 2, 2, 2, 3, 8)))
        amount = rnd.randrange(1, 100) // len(payees) + 1
        return [Part(payer, "WithdrawAtm", {"amount": amount * len(payees)}),
                *(Part(payee, "Deposit", {"amount": amount}) for payee in payees)]

    def enrolment(self, rnd: random.Random) -> list[Part]:
        """Some have a fee, so that one call has parts in the node and in workers."""
        student, course = rnd.choice(STUDENTS), rnd.choice(COURSES)
        commands = ("Admit", "Join")
        if (courses := self.state(student).members) and rnd.random() < .4:
            course, commands = ("course", rnd.choice(courses)), ("Dismiss", "Leave")
        fee = self.transfer(rnd) if rnd.random() < .3 else []
        return [Part(course, commands[0], {"student": student[1]}), Part(student, commands[1], {"course": course[1]}),
                *(fee if len(fee) <= 6 else [])]

    def rename(self, rnd: random.Random) -> list[Part]:
        student, new = rnd.choice(STUDENTS), rnd.choice(NAMES)
        old, owner = self.state(student).name, {"owner": student[1]}
        return [Part(student, "Rename", {"old": old, "new": new[1]}), Part(new, "Claim", owner),
                *([Part(("name", old), "Release", owner)] if old not in ("", new[1]) else [])]

    def guest(self, rnd: random.Random) -> list[Part]:
        """A plain command, to an entity that transactions lock."""
        return [Part(rnd.choice(NAMES[:4]), rnd.choice(("Claim", "Release", "Release")), {"owner": "guest"})]
