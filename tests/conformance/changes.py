"""The rows of the matrix: each kind of change, and the outcomes that it may have."""
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

Fields = dict[str, Any]
Shape = Callable[[Fields], tuple[str, Fields]]  # from ref, amount and bonus to the command that a client sends
STEPS = frozenset(("Reserve", "Charge", "Ship"))
TIMER_SECONDS = 2


def pay(name: str = "Pay", without: str = "", **fields: Callable[[Fields], Any]) -> Shape:
    def shape(plain: Fields) -> tuple[str, Fields]:
        kept = {key: value for key, value in plain.items() if key != without}
        return name, {**kept, **{key: make(plain) for key, make in fields.items()}}
    return shape


@dataclass(frozen=True)
class Change:
    name: str
    deploy: str  # the outcomes that are accepted, with "|" between
    rollback: str
    cause: str = ""  # a pattern that the message of every outcome but "right" must have
    protobuf: tuple[str, str] | None = None  # `deploy` and `rollback`, where they differ for such payloads
    rollback_cause: str = ""  # where it is not `cause`
    old_clients: Shape = pay()
    new_clients: Shape = pay()
    serve: str = "order"
    steps: tuple[frozenset[str], frozenset[str]] = (STEPS, STEPS)  # of the process manager, before and after
    refuses_fours: bool = False  # after the change
    counts_bonuses: bool = False  # likewise
    forgets_bonus_of: tuple[str, ...] = ()  # before the change, in events that these releases wrote
    charge_offsets: tuple[int, ...] = (0,)  # what Charge may add to the value
    records_step: bool = False
    row_factor: int = 1  # of values in the projection's table, after the change
    poison: bool = False  # one payment after the deploy is over 5,000
    # What lets a consumer go on. "next": the next deploy; "continue": that verb; "back": the former release
    # finishes the event; "depot": the depot's worker, which is otherwise never upgraded, gets the new release.
    halt_cure: str = "next"
    backlog: bool = False  # the consumer is paused during the rollback, so the old release meets new events
    finds: str = ""  # of a planted fault: "lost", "doubled" or "wrong"


WITH_FEE = pay(amount=lambda plain: plain["amount"] - 7, fee=lambda _: 7)
DEFER = pay("Defer", delay=lambda _: TIMER_SECONDS)
AUDITED = (STEPS, STEPS | {"Audit"})
NEW_VERSION = "version 2"


def timer(*args: Any, **kwargs: Any) -> Change:
    return Change(*args, old_clients=DEFER, new_clients=DEFER, **kwargs)


def process(*args: Any, **kwargs: Any) -> Change:
    return Change(*args, **{"serve": "order,process", "halt_cure": "continue", **kwargs})


def projection(*args: Any, **kwargs: Any) -> Change:
    return Change(*args, serve="order,projection", **kwargs)


def misread(name: str, cause: str, **kwargs: Any) -> Change:
    """Stored events would be misread. The rollback is that from the cure, which writes a new version."""
    return Change(name, "rejected", "waits", cause, rollback_cause=NEW_VERSION, **kwargs)


CHANGES = [
    Change("parameter-added", "right", "waits", "fee", new_clients=WITH_FEE),
    Change("parameter-added-unused", "right", "right", new_clients=pay(fee=lambda _: 0)),
    Change("parameter-required", "waits", "waits", "fee", new_clients=WITH_FEE),
    Change("parameter-removed", "waits", "right", "bonus",
           new_clients=pay(without="bonus", amount=lambda plain: plain["amount"] + plain["bonus"])),
    Change("parameter-renamed", "waits", "waits", "bonus|tip", ("right|waits", "right|waits"),
           new_clients=pay(without="bonus", tip=lambda plain: plain["bonus"])),
    Change("parameter-retyped", "waits", "waits", "bonus",
           new_clients=pay(bonus=lambda plain: f"{plain['bonus']} cents")),
    Change("command-added", "right", "waits", "Donate", new_clients=pay("Donate")),
    Change("command-removed", "waits", "right", "Donate", old_clients=pay("Donate")),
    Change("rule-changed", "right", "right", refuses_fours=True),

    Change("field-added", "right", "waits", "fee"),
    Change("field-added-unused", "right", "right"),
    misread("field-renamed", "bonus", protobuf=("right", "right")),
    misread("field-renumbered", "bonus"),
    misread("field-removed", "bonus"),
    misread("field-retyped", "amount"),
    Change("field-required", "rejected", "waits", "fee"),
    misread("default-changed", "fee"),
    # The old release never meets the new value if all such events lie before a snapshot that it can use.
    Change("enum-value-added", "right", "right|waits", "voucher|field method"),
    misread("enum-value-removed", "cash|field method"),
    Change("nested-field-added", "right", "waits", "duty"),
    misread("nested-field-renamed", "cents", protobuf=("right", "right")),
    Change("event-added", "right", "waits", "Tipped"),
    Change("event-removed", "rejected", "right", "Tipped"),
    Change("event-renamed", "rejected", "right|waits", "Paid|Received"),
    Change("version-raised", "right", "waits", NEW_VERSION),
    Change("aggregate-renamed", "rejected", "right", 'name="order"'),

    Change("state-field-added", "right", "right", counts_bonuses=True),
    Change("evolve-corrected", "right", "right", forgets_bonus_of=("before", "after")),
    Change("helper-corrected", "right", "right", forgets_bonus_of=("before", "after")),
    Change("constant-corrected", "right", "right", forgets_bonus_of=("before", "after")),
    Change("upcaster-corrected", "right", "right", forgets_bonus_of=("first",)),

    timer("timer-parameter-added", "right", "right|waits", "fee"),
    timer("timer-parameter-required", "rejected", "right|waits", "fee"),
    timer("timer-parameter-removed", "rejected", "right", "extra"),
    timer("timer-command-removed", "rejected", "right", "Collect"),

    process("step-added-first", "right|halted", "right|halted", "Audit", steps=AUDITED),
    process("step-added-last", "right", "right", steps=AUDITED),
    process("step-removed", "right|halted", "right|halted", "Reserve", steps=(STEPS, STEPS - {"Reserve"})),
    process("step-replaced", "halted", "halted", "Reserve|Audit",
            steps=(STEPS, STEPS - {"Reserve"} | {"Audit"})),
    process("steps-reordered", "right|halted", "right|halted", "Reserve|Charge"),
    process("steps-concurrent", "right", "right|halted", "Reserve|Charge"),
    process("step-payload-changed", "right|halted", "right|halted", "Charge", charge_offsets=(0, 1), halt_cure="back"),
    process("step-parameter-added", "right|waits", "right", "currency", halt_cure="depot"),
    process("step-parameter-used", "waits", "right|waits", "fee|field 3", steps=AUDITED, halt_cure="depot"),
    process("recorded-step-added", "right|halted", "right|halted", "authorize|Audit", steps=AUDITED, records_step=True),
    process("recorded-step-renamed", "halted", "halted", "authorize|approve", steps=(AUDITED[1], AUDITED[1]),
            records_step=True, halt_cure="back"),
    process("process-field-added", "right", "halted", "fee", backlog=True, halt_cure="next"),
    process("process-fails", "halted", "right", "too much|signal 6", poison=True, halt_cure="next"),

    projection("projection-code-changed", "right", "right"),
    projection("projection-field-added", "right", "halted", "fee", backlog=True),
    projection("projection-nested-field-added", "right", "halted", "duty", backlog=True),
    projection("projection-field-added-unused", "right", "right", backlog=True),
    projection("projection-version-raised", "right", "halted", "version", row_factor=100),
    projection("projection-follows-more", "rejected", "halted", "version"),
    projection("projection-name-taken", "rejected", "right", "payments"),
    projection("projection-fails", "halted", "right", "too much", poison=True),
    projection("projection-parks", "parked", "right", "too much", poison=True),
]

PLANTED = [replace(make(name, "", ""), finds=name.split("-")[1]) for make, names in (
    (Change, ("planted-lost-event", "planted-doubled-event", "planted-wrong-state")),
    (timer, ("planted-lost-timer",)),
    (process, ("planted-lost-step", "planted-doubled-step")),
    (projection, ("planted-lost-row", "planted-doubled-row", "planted-wrong-row"))) for name in names]
