"""The history check of together.py: compares what callers and readers were told with the stored events.

It does no I/O. `check` returns violations as (kind, text), and `plant` shows that each kind would be found.
"""
import bisect
import collections
import itertools
import math
import random
from collections.abc import Iterator
from typing import Any, NamedTuple

ACCOUNTS, FUNDS = 12, 300
SEATS, COURSES_EACH = 3, 2
EVENT_OF = {"Open": "AccountOpened", "Deposit": "MoneyDeposited", "WithdrawAtm": "AtmWithdrawn", "Admit": "Admitted",
            "Dismiss": "Dismissed", "Join": "Joined", "Leave": "Left", "Rename": "Renamed", "Claim": "Claimed",
            "Release": "Released"}
CONDITION = "Claim"  # The only command that can succeed without an event.
ACKNOWLEDGED, REFUSED, UNKNOWN = "acknowledged", "refused", "unknown"

Entity = tuple[str, str]  # type and id
Violation = tuple[str, str]


class Part(NamedTuple):
    entity: Entity
    command: str
    body: dict[str, Any]
    expected: int | None = None


class Call(NamedTuple):
    """A command id, from its first attempt to its response. A call of one part is a plain command."""
    id: str
    parts: list[Part]
    began_ns: int
    ended_ns: int
    outcome: str
    results: list[tuple[int, int]]  # if acknowledged: each part's sequence number, and its number of events


class State(NamedTuple):
    balance: int = 0
    members: tuple[str, ...] = ()  # the students of a course, the courses of a student, or the owners of a name
    name: str = ""


class Read(NamedTuple):
    entity: Entity
    began_ns: int
    ended_ns: int
    seq: int
    state: State | None  # Only a query has it.


class Event(NamedTuple):
    entity: Entity
    seq: int
    call: str
    name: str
    body: dict[str, Any]
    together: str
    together_events: int
    shard: int
    offset: int


class History(NamedTuple):
    calls: list[Call]
    reads: list[Read]
    events: list[Event]  # in the order of the feed, read when no lock was left


def evolve(state: State, event: Event) -> State:
    if event.entity[0] == "account":
        sign = -1 if event.name == "AtmWithdrawn" else 1
        return State(balance=state.balance + sign * event.body.get("amount", 0))
    if event.name == "Renamed":
        return state._replace(name=event.body["new"])
    member, = event.body.values()
    if event.name in ("Admitted", "Joined", "Claimed"):
        return state._replace(members=tuple(sorted((*state.members, member))))
    return state._replace(members=tuple(other for other in state.members if other != member))


def check_streams(events: list[Event], states: dict[Entity, list[State]]) -> Iterator[Violation]:
    """Fills `states` with each entity's state at each sequence number. The limits hold in every one of them."""
    limits = {"course": ("OVERBOOKED", SEATS), "student": ("OVERBOOKED", COURSES_EACH), "name": ("TWO-OWNERS", 1),
              "account": ("", 0)}
    for event in events:
        past = states[event.entity]
        if event.seq != len(past):
            yield "GAP", f"{event} follows event {len(past) - 1}"
        past.append(state := evolve(past[-1], event))
        kind, most = limits[event.entity[0]]
        if len(state.members) > most:
            yield kind, f"{state.members} after {event}"
        if state.balance < 0:
            yield "OVERDRAWN", f"{state.balance} after {event}"


def check_totals(states: dict[Entity, list[State]]) -> Iterator[Violation]:
    """Checks the rules that span entities."""
    def last(type_: str) -> dict[str, State]:
        return {entity[1]: past[-1] for entity, past in states.items() if entity[0] == type_}

    if (total := sum(state.balance for state in last("account").values())) != ACCOUNTS * FUNDS:
        yield "SUM", f"the accounts have {total}, not {ACCOUNTS * FUNDS}"
    students = last("student")
    seats = {(course, student) for course, state in last("course").items() for student in state.members}
    if odd := seats ^ {(course, student) for student, state in students.items() for course in state.members}:
        yield "DISAGREE", f"only the course or only the student knows of {sorted(odd)}"
    owned = {(name, owner) for name, state in last("name").items() for owner in state.members
             if not owner.startswith("guest")}
    if odd := owned ^ {(state.name, student) for student, state in students.items() if state.name}:
        yield "TWO-OWNERS", f"only the name or only the student knows of {sorted(odd)}"


def check_call(call: Call, events: list[Event]) -> Iterator[Violation]:
    stored = {event.entity: event for event in events}
    if len(stored) < len(events):
        yield "DOUBLED", f"{call} has {events}"
    if call.outcome == REFUSED and events:
        yield "REFUSED-BUT-STORED", f"{call} has {events}"
    for part, result in zip(call.parts, call.results):
        event = stored.get(part.entity)
        if result[1] and not event:
            yield "LOST", f"{part} of {call}"
        elif event and result != (event.seq, 1):
            yield "WRONG-RESPONSE", f"{call} has {event}"
    if not events:
        return
    marks = {(event.together, event.together_events) for event in events}
    mark = events[0].together
    if len(marks) > 1 or len(mark) != 32 * (len(call.parts) > 1):
        yield "MARK", f"{call} has {events}"
    if mark and events[0].together_events != len(events) or \
            any(part.entity not in stored and part.command != CONDITION for part in call.parts):
        yield "HALF", f"{call} has only {events}"
    parts = {part.entity: part for part in call.parts}
    for event in events:
        sent = parts.get(event.entity)
        if not sent or event.name != EVENT_OF[sent.command] or not sent.body.items() <= event.body.items() or \
                sent.expected not in (None, event.seq - 1):
            yield "ALTERED", f"{call} has {event}"


def lesser(one: Read, other: Read) -> Read:
    return one if one.seq < other.seq else other


def check_reads(history: History, states: dict[Entity, list[State]],
                by_call: dict[str, list[Event]]) -> Iterator[Violation]:
    """Once a response or a read of any part has shown a call, every read that begins later shows it too."""
    first_shown: dict[Entity, list[float]] = collections.defaultdict(list)  # by sequence number
    for entity, past in states.items():
        first_shown[entity] = [math.inf] * len(past)
    reads = collections.defaultdict(list)
    for read in sorted(history.reads, key=lambda read: read.began_ns):
        past = states[read.entity]
        if read.seq >= len(past) or read.state not in (None, past[read.seq]):
            yield "WRONG-READ", f"{read}, but the events give {past[read.seq:read.seq + 1]}"
        elif read.entity in first_shown:
            first_shown[read.entity][read.seq] = min(first_shown[read.entity][read.seq], read.ended_ns)
            reads[read.entity].append(read)
    for times in first_shown.values():
        times[:] = reversed(list(itertools.accumulate(reversed(times), min)))
    # For each read: the one that shows least, of itself and those that begin later.
    least = {entity: list(itertools.accumulate(reversed(some), lesser))[::-1] for entity, some in reads.items()}

    def missed(events: list[Event], since_ns: float) -> Iterator[Read]:
        for event in events:
            some = reads[event.entity]
            at = bisect.bisect_right(some, since_ns, key=lambda read: read.began_ns)
            if at < len(some) and least[event.entity][at].seq < event.seq:
                yield least[event.entity][at]

    for call in history.calls:
        events = [event for event in by_call.get(call.id, []) if event.seq < len(first_shown[event.entity])]
        shown_ns = min((first_shown[event.entity][event.seq] for event in events), default=math.inf)
        for read in missed(events, shown_ns):
            yield "HALF-SEEN", f"a read had shown {events} at {shown_ns}, and then came {read}"
        for read in missed(events, call.ended_ns if call.outcome == ACKNOWLEDGED else math.inf):
            yield "STALE", f"{call} was followed by {read}"


def check(history: History) -> list[Violation]:
    states: dict[Entity, list[State]] = collections.defaultdict(lambda: [State()])
    found = [*check_streams(history.events, states), *check_totals(states)]
    by_call, by_mark = collections.defaultdict(list), collections.defaultdict(set)
    for event in history.events:
        by_call[event.call].append(event)
        by_mark[event.together].add(event.call)
    found += [("MARK", f"{ids} share {mark}") for mark, ids in by_mark.items() if mark and len(ids) > 1]
    found += [("INVENTED", str(by_call[id_])) for id_ in by_call.keys() - {call.id for call in history.calls}]
    for call in history.calls:
        found += check_call(call, by_call.get(call.id, []))
    return found + list(check_reads(history, states, by_call))


def faults(history: History, rnd: random.Random) -> Iterator[tuple[str, History]]:
    """Yields copies of a sound history with one fault each, and the kind of violation that it must cause."""
    calls, reads, events = history
    ends = {event.entity: event for event in events}
    call = rnd.choice([call for call in calls if call.outcome == ACKNOWLEDGED and len(call.parts) > 1
                       and all(part.entity[0] == "account" for part in call.parts)])
    one, other = rnd.sample([event for event in events if event.call == call.id], 2)

    def after(entity: Entity, name: str, *bodies: dict[str, Any]) -> History:
        seq = ends[entity].seq if entity in ends else 0
        return History(calls, reads, events + [one._replace(entity=entity, seq=seq + i, name=name, body=body)
                                               for i, body in enumerate(bodies, 1)])

    def replaced(event: Event) -> History:
        return History(calls, reads, [event if old is one else old for old in events])

    unanswered = [old._replace(outcome=UNKNOWN, results=[]) if old.id == call.id else old for old in calls]
    yield "HALF", History(unanswered, [], [event for event in events if event is not one])
    yield "LOST", History(calls, reads, [event for event in events if event.call != call.id])
    yield "DOUBLED", after(one.entity, one.name, one.body)
    yield "REFUSED-BUT-STORED", History([*unanswered, call._replace(outcome=REFUSED, results=[])], reads, events)
    yield "MARK", replaced(one._replace(together="0" * 32))
    yield "SUM", replaced(one._replace(body={"amount": one.body["amount"] + 1}))
    yield "OVERBOOKED", after(("course", "c0"), "Admitted", *({"student": f"x{i}"} for i in range(SEATS + 1)))
    yield "DISAGREE", after(("student", "s0"), "Joined", {"course": "x"})
    yield "TWO-OWNERS", after(("name", "n0"), "Claimed", {"owner": "guest-x"}, {"owner": "guest-y"})
    at = call.began_ns
    yield "HALF-SEEN", History(unanswered, [Read(one.entity, at, at + 1, one.seq, None),
                                            Read(other.entity, at + 2, at + 3, other.seq - 1, None)], events)
    yield "STALE", History(calls, [Read(one.entity, call.ended_ns + 1, call.ended_ns + 2, one.seq - 1, None)], events)
    yield "WRONG-READ", History(calls, [Read(one.entity, at, at + 1, one.seq, State(balance=-1))], events)


def plant(history: History, rnd: random.Random) -> dict[str, bool]:
    """Returns for each kind of planted fault whether the check has found it."""
    return {kind: any(found == kind for found, _ in check(copy)) for kind, copy in faults(history, rnd)}
