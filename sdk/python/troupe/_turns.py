"""Executes the turns that nodes send to a worker (docs/worker-protocol.md), and caches states within a memory budget.

This is the worker's hot path, and it does no I/O.
"""
import copy
import logging
from collections import OrderedDict
from collections.abc import Iterable, Sequence
from sys import getsizeof
from time import monotonic
from types import GeneratorType
from typing import Any

from . import _refusals as refusals
from . import _pydantic as pydantic
from . import _slips as slips
from . import _snapshots as snapshots
from ._aggregate import Aggregate, Context, Reply, parse_ask
from ._delete import DELETED_EVENT, Delete
from ._effects import Effect
from ._errors import BadRequest, EntityExists, EntityNotFound, Internal, Invalid, Refused
from ._failures import Failures
from ._guard import Watch
from ._model import MODELS, Handler, Model
from ._scalars import scan
from ._timers import Timer
from ._wire import HEADS, MANY, STATE, blob, heads, number, parser

log = logging.getLogger("troupe")
parse_event = parser([b"", 1, b"", MANY, 0])
_parse_turn = parser([0, b"", b"", 0, b"", MANY, MANY, 0, 0, 0, 0], time_field=8)
_FIELD_1, _FIELD_2, _FIELD_3 = map(heads, (1, 2, 3))
_MISSING = number(3, 1)
_SNAPSHOT_MAX = 12 << 20
_ENTRY_BYTES = 700  # of a kept state besides its fields: context, id, key, and a table that is rebuilt now and then
_KEY_BITS = 53
_SLICES = 16  # into which the turn timeout is cut, so that all sessions get their time
_PLANS = frozenset([Timer, Effect, Delete])
_PLANS_MAX = 1000


def read_arguments(handler: Handler, payload: bytes) -> dict[str, Any]:
    """Decodes and checks the arguments of a command or query. Raises Invalid if they do not fit."""
    arguments: dict[str, Any] = handler.decode(payload)
    if handler.check:
        handler.check(arguments)
    if handler.copied_defaults:
        return {**copy.deepcopy(handler.copied_defaults), **arguments}
    return arguments


def decide(model: Model, state: Aggregate, handler: Handler, ask: bytes,
           arguments: dict[str, Any]) -> tuple[Sequence[object], bytes]:
    """Runs a command or query: its events, and its reply as JSON."""
    context = state.context
    if handler.exists is not None and handler.exists != bool(context.seq):
        entity = f"{model.name}/{context.id}"
        raise EntityExists(f"{entity} already exists") if context.seq else EntityNotFound(f"{entity} does not exist")
    context._ask = ask
    try:
        result = handler.function(state, **arguments)
        if handler.is_query:
            return (), reply_of(handler, result)
        if type(result) is GeneratorType:
            result = _drained(model, handler, result)
        if type(result) is Reply:
            return result.events, handler.write_reply(result.value).encode()
        if type(result) in model.by_class and not handler.needs_reply:
            return (result,), b""
        return _events_in(handler, result), b""
    finally:
        context._ask = context._random = None


def _drained(model: Model, handler: Handler, generator: Any) -> Any:
    """What a command yields, followed by the further events or the Reply that it returns."""
    events: list[object] = []
    try:
        while True:
            events.append(next(generator))
    except StopIteration as end:
        last = end.value
    yielded = set(map(id, events))
    if type(last) is Reply:
        return Reply(last.value, *events, *(one for one in last.events if id(one) not in yielded))
    more = list(last) if isinstance(last, (list, tuple, GeneratorType)) else [last]
    if all(type(one) in model.by_class or type(one) in _PLANS for one in more):
        return events + [one for one in more if id(one) not in yielded]
    if last:
        slips.report(f"{handler.function.__qualname__} has a yield, so what it returns is dropped unless it is an "
                     "event or a Reply")
    return events


def _events_in(handler: Handler, result: Any) -> Sequence[object]:
    """Returns the events in a command's result, which is not a Reply."""
    if result is None:
        if handler.forgotten:
            slips.report(handler.forgotten, TypeError)
        if not handler.may_return_none:
            slips.report(f"{handler.function.__qualname__} returned None, which its hint does not allow: return the "
                         "event, or add `| None` to the hint")
        return ()
    events = list(result) if isinstance(result, Iterable) and not (
        isinstance(result, (str, bytes, dict)) or hasattr(result, pydantic.MARK)) else [result]
    if not events and handler.forgotten:
        slips.report(handler.forgotten, TypeError)
    if handler.needs_reply and not any(isinstance(one, Exception) for one in events):
        slips.report(f"{handler.function.__qualname__} has the return hint Reply but returned no Reply, so its "
                     "caller gets None: return Reply(value, *events)")
    return events


def check_evolved(state: Aggregate, returned: object) -> None:
    """Raises or warns, because `evolve` has returned a value, which would be ignored."""
    name = type(state).__name__
    if isinstance(returned, GeneratorType):
        raise TypeError(f"{name}.evolve has a yield, so it never runs")
    if isinstance(returned, type(state)):
        if returned != state:
            raise TypeError(f"{name}.evolve returned a new state, which is not used: change the fields of self")
    else:
        slips.report(f"{name}.evolve returned a value, which is not used: change the fields of self, and return None")


def check_shared(model: Model) -> None:
    """Undoes a change to a value that all entities share, and raises. A change that may be intended only warns."""
    review = model.review
    for why in [why for why, watch in review.shared.items() if watch.has_changed()]:
        if slips.is_strict or why not in review.maybe_meant:
            review.shared[why].undo()
            raise RuntimeError(why)
        del review.shared[why]
        slips.report(why)


def _undo(handler: Handler, watch: Watch, stores_nothing: bool) -> None:
    """Undoes what a command or query has changed in the state in place. Its events and reply are kept."""
    if watch.has_changed():
        said = f"{handler.function.__qualname__} changed the state in place, which only evolve may do"
        if stores_nothing and watch.would_lose():
            raise RuntimeError(said + ": return an event")
        watch.undo()
        slips.report(said + "; the change was undone")


def reply_of(handler: Handler, value: object) -> bytes:
    return handler.write_reply(value).encode()


def record(model: Model, event: object) -> tuple[bytes, object]:
    """An Event of work.proto, and the event as it will be read back from that."""
    return (model.by_class.get(type(event)) or model.event_type(event)).record(event)


def pack_plans(model: Model, plans: Sequence[Timer | Effect]) -> bytes:
    """The timers and effects of an Outcome of work.proto."""
    if len(plans) > _PLANS_MAX:
        raise ValueError(f"a command has {len(plans)} timers and effects, and the limit is {_PLANS_MAX}")
    return b"".join([plan._packed(model) for plan in plans])


def _text(field: int, text: str) -> bytes:
    return blob(field, text[:2000].encode(errors="backslashreplace"))


def _check_unchanged(before: dict[str, Any], state: Aggregate) -> None:
    """An assignment in a command would last until the next restart, or get into a snapshot. A cache may appear."""
    for name, value in before.items():
        if state.__dict__.get(name) != value:
            raise RuntimeError(f"field {name} was assigned to; only evolve may change the state")


def _outcome(model: Model, state: Aggregate, ask: bytes, timers: bool) -> bytes:
    """Runs an Ask of work.proto. A command that is laid out as nodes do is read without the general parser."""
    at = ask[1] + 3
    handler = model.commands.get(ask[:at])
    if handler is not None and (size := ask[at]) < 128:
        payload = ask[at + 1:at + 1 + size]
    elif handler is not None and (high := ask[at + 1]) < 128:
        payload = ask[at + 2:at + 2 + size - 128 + high * 128]
    else:
        call, name, payload, _, _, _ = parse_ask(ask)
        if call == STATE:
            return blob(3, model.state.write(state).encode())
        handler = model.handlers[int(call)][name]
    before = state.__dict__.copy()
    watch = Watch(map(before.__getitem__, handler.watched)) if handler.watched else None
    try:
        try:
            is_plain = handler.check is None and not handler.copied_defaults
            arguments = handler.decode(payload) if is_plain else read_arguments(handler, payload)
        except Invalid as error:
            return number(1, BadRequest.code) + _text(4, str(error))
        events, reply = decide(model, state, handler, ask, arguments)
        if before != state.__dict__:
            _check_unchanged(before, state)
    except Refused as refusal:
        _check_unchanged(before, state)
        reply = b"" if refusal.reply is None else blob(3, reply_of(handler, refusal.reply))
        if watch:
            _undo(handler, watch, False)
        return number(1, Refused.code) + reply + _text(4, refusals.text_of(refusal))
    if reply:
        reply = _FIELD_3[size] + reply if (size := len(reply)) < HEADS else blob(3, reply)
    if watch is not None or len(events) != 1 or (kind := model.by_class.get(type(events[0]))) is None:
        return reply + _apply(model, state, handler, events, watch, timers)
    # The rest is `_apply` for the usual result, one event.
    packed, stored = kind.record(events[0])
    context, size = state.context, len(packed)
    if model.grows:
        context._grown += size
    context.seq += 1
    if (returned := state.evolve(stored)) is not None:  # type: ignore[func-returns-value]
        check_evolved(state, returned)
    return reply + _FIELD_2[size] + packed if size < HEADS else reply + blob(2, packed)


def _apply(model: Model, state: Aggregate, handler: Handler, events: Sequence[object], watch: Watch | None,
           timers: bool) -> bytes:
    """Applies a command's events to the state. Returns the events, timers and effects of its Outcome."""
    context, out, copies = state.context, [], []
    plans: list[Any] = []
    for event in events:  # All are written before the first is applied, since they may share parts with the state.
        if type(event) in _PLANS:
            plans.append(event)
            continue
        packed, stored = record(model, event)
        copies.append(stored)
        out.append(blob(2, packed))
        context._grown += len(packed)
    if plans and Delete() in plans:
        plans = [plan for plan in plans if type(plan) is not Delete]
        out.append(DELETED_EVENT)
    if plans:
        if not timers:
            raise RuntimeError("the node is too old to store timers and effects, and would lose them; upgrade the node")
        out.append(pack_plans(model, plans))
    if watch:
        _undo(handler, watch, not copies and not handler.is_query)
    for event in copies:
        context.seq += 1
        if (returned := state.evolve(event)) is not None:  # type: ignore[func-returns-value]
            check_evolved(state, returned)
    return b"".join(out)


def _replay(model: Model, state: Aggregate, events: list[bytes]) -> None:
    """An event of the current version, laid out as nodes do, is read without the general parsers."""
    context, readers = state.context, model.readers
    evolve: Any = state.evolve
    context._grown += sum(map(len, events))
    for packed in events:
        context.seq += 1
        try:
            at = packed[1] + 6
            read, size = readers[packed[:at - 1]], packed[at - 1]
            if size > 127:  # A length of three bytes comes out wrong, and fails below.
                size += packed[at] * 128 - 128
                at += 1
            fields, end = scan(text := packed[at:at + size].decode(), 0)
            context._time = packed[at + size:]
            event = read(fields) if end == len(text) else None
        except (LookupError, ValueError, StopIteration, RecursionError):
            event = None
        if event is None:
            name, version, payload, _, context._time = parse_event(packed)
            event = model.read_event(name, version, payload)
        if (returned := evolve(event)) is not None:
            check_evolved(state, returned)


def _checked_snapshot(model: Model, state: Aggregate, exact: bool) -> bytes:
    """Raises unless the snapshot restores the same state."""
    saved = model.save(state) + snapshots.describe_shared(state)
    if len(saved) > _SNAPSHOT_MAX:
        raise Invalid(f"the state has {len(saved)} bytes, and the limit is {_SNAPSHOT_MAX}")
    restored = snapshots.restore(saved, model.restore)
    if (name := snapshots.changed_field(state, restored, exact)) is not None:
        raise Invalid(snapshots.describe_change(name))
    return blob(2, saved)


def _exact_snapshot(model: Model, state: Aggregate) -> bytes:
    """A snapshot for the node's cache, or none unless it restores the very same state."""
    try:
        return _checked_snapshot(model, state, exact=True)
    except Exception:
        return b""


def _weigh(state: Aggregate) -> int:
    size, seen = _ENTRY_BYTES + getsizeof(state.__dict__), set()
    parts = list(state.__dict__.values())
    for part in parts:
        size += getsizeof(part)
        if type(part) not in (int, str, bool) and id(part) not in seen:
            seen.add(id(part))
            if isinstance(part, dict):
                parts += part
                parts += part.values()
            elif isinstance(part, (list, tuple, set, frozenset)):
                parts += part
            elif hasattr(type(part), pydantic.MARK):  # First, because a model is slow to say that it lacks a name.
                size += getsizeof(getattr(part, pydantic.MARK)) + getsizeof(vars(part))
                parts += vars(part).values()
            elif hasattr(part, "__dataclass_fields__"):
                size += 100
                parts += [getattr(part, name, None) for name in part.__dataclass_fields__]
    return size


class States:
    """The cached entity states of all sessions. Over the memory budget, the least recently used are evicted."""

    def __init__(self, models: Iterable[Model], budget: int, patience: float = 3) -> None:
        self._models = {model.name.encode(): model for model in models}
        self._by_class = {model.cls: (model, model.review.shared) for model in self._models.values()}
        self._patience, self._deadline = patience, 0.0
        self._failures = Failures()
        for model in self._models.values():
            for slip in model.review.slips:
                slips.report(slip)
        self._kept: OrderedDict[int, Aggregate] = OrderedDict()
        self._free_bytes, self._half_budget = budget, budget // 2
        self._fixed_sizes: dict[Model, int] = {}  # the bytes of a state, for the types whose states do not grow
        self._unsaved: set[Model] = set()

    def take(self, session: int, turns: Iterable[bytes], forget: Iterable[int] = (), timers: bool = False) -> bytes:
        """The packed Results. `session` is a number that no other session of this worker has had.

        `timers`: its node keeps timers and effects. A slow batch ends early, and the node sends the rest again.
        """
        base = session << _KEY_BITS
        for key in forget:
            self._drop(base | key)
        out: list[bytes] = []
        began = monotonic()
        self._deadline = deadline = began + self._patience / _SLICES
        for turn in turns:
            result = self._turn(base, turn, timers)
            out.append(_FIELD_1[size] + result if (size := len(result)) < HEADS else blob(1, result))
            if (ended := monotonic()) > deadline:
                if ended - began > self._patience:
                    self._report_slow(base, turn, ended - began)
                break
            began = ended
        return b"".join(out)

    def _report_slow(self, base: int, turn: bytes, seconds: float) -> None:
        key, _, _, _, _, events, asks, *_ = _parse_turn(turn)
        state = self._kept.get(base | key)
        names = dict.fromkeys(parse_ask(ask)[1].decode() for ask in asks)
        log.warning("%s: %s took %.1f s, but the turn timeout is %g s, so the node has given the work to another "
                    "worker; for slow code or a debugger raise `patience`, or set TROUPE_PATIENCE=600",
                    f"{MODELS[type(state)].name}/{state.context.id}" if state is not None else "a turn",
                    ", ".join(filter(None, names)) or f"applying {len(events)} events", seconds, self._patience)

    def end(self, session: int) -> None:
        for key in [key for key in self._kept if key >> _KEY_BITS == session]:
            self._drop(key)

    def _drop(self, key: int) -> None:
        if key in self._kept:
            self._free_bytes += self._kept.pop(key).context._size

    def _turn(self, base: int, turn: bytes, timers: bool) -> bytes:
        key, type_name, id, seq, snapshot, events, asks, time_ms, save_at, fresh, cache_at = _parse_turn(turn)
        key |= base
        if type_name:
            self._begin(key, self._models[type_name], Context(id.decode(), seq),
                        snapshot if seq and not fresh else None)
        state = self._kept.get(key)
        if state is None or (context := state.context).seq != seq:
            self._drop(key)
            return _MISSING
        if self._free_bytes < self._half_budget:  # Until then no eviction is near, so the order is not worth its cost.
            self._kept.move_to_end(key)
        model, shared = self._by_class[type(state)]
        try:
            if events:
                _replay(model, state, events)
                if shared:
                    check_shared(model)
        except Exception as error:
            self._fail(key, model, error, f"{context.id}: event {context.seq} cannot be applied")
            return _text(4, f"event {context.seq}: {type(error).__name__}: {error}")
        context._time = time_ms
        out: list[bytes] = []
        for ask in asks:
            # A command between two reads of the state is run whole, because the node compares them.
            if out and monotonic() > self._deadline and (len(asks) != 3 or parse_ask(asks[2])[0] != STATE):
                break
            try:
                outcome = _outcome(model, state, ask, timers)
                if shared:
                    check_shared(model)
            except Exception as error:
                name = parse_ask(ask)[1].decode() or "showing the state"
                self._fail(key, model, error, f"{context.id}: {name} failed", name)
                return b"".join(out) + blob(1, number(1, Internal.code) + _text(4, f"{type(error).__name__}: {error}"))
            out.append(_FIELD_1[size] + outcome if (size := len(outcome)) < HEADS else blob(1, outcome))
        if save_at and save_at <= context.seq:
            out.append(self._snapshot(model, state))
        elif cache_at and cache_at <= context.seq:
            out.append(_exact_snapshot(model, state))
        if asks and (not context._size or model.grows and context._grown * 4 >= context._size):
            self._kept.move_to_end(key)
            self._account(model, state)
        return out[0] if len(out) == 1 else b"".join(out)

    def _fail(self, key: int, model: Model, error: Exception, what: str, name: str = "") -> None:
        self._failures.log(f"{model.name}/{what}", error, model.name, name)
        self._drop(key)
        for why, watch in model.review.shared.items():
            if slips.is_strict or why not in model.review.maybe_meant:
                watch.undo()

    def _begin(self, key: int, model: Model, context: Context, snapshot: bytes | None) -> None:
        self._drop(key)
        try:
            state = model.cls() if snapshot is None else snapshots.restore(snapshot, model.restore)
        except Exception as error:
            log.warning("%s/%s: the snapshot cannot be read: %s", model.name, context.id, error)
        else:
            state.context = context
            self._kept[key] = state

    def _snapshot(self, model: Model, state: Aggregate) -> bytes:
        try:
            return _checked_snapshot(model, state, exact=False)
        except Exception as error:
            if model not in self._unsaved:
                self._unsaved.add(model)
                log.error("%s/%s: cannot take a snapshot: %s", model.name, state.context.id, error)
            return b""

    def _account(self, model: Model, state: Aggregate) -> None:
        """A state is weighed again after events of a quarter of its size, so that weighing costs a constant a byte.

        A state that is still being replayed is not counted, or two large states would keep evicting each other.
        """
        context = state.context
        if model.grows or len(state.__dict__) != len(model.fields):
            size = _weigh(state)
        else:
            size = self._fixed_sizes.get(model) or self._fixed_sizes.setdefault(model, _weigh(state))
        self._free_bytes -= size - context._size
        context._size, context._grown = size, 0
        while self._free_bytes < 0 and len(self._kept) > 1:
            self._free_bytes += self._kept.popitem(last=False)[1].context._size
