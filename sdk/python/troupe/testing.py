"""Test aggregates and consumers without a node. Failures raise `AssertionError`.

    given(Order, Placed("ann", lines, 500)).when(Order.confirm()).then(Confirmed())
    given(Order, placed).when(Order.confirm()).when_passed(days=3).then_fired(Order.remind())

Every step also checks that a command or query changes nothing and decides the same twice, that events survive
their encoding, and that the state from a snapshot is the state from the events. Whatever a worker would warn of as a
probable mistake fails the test.
"""
import asyncio
import contextlib
import copy
import json
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone
from typing import Any, NamedTuple

from . import _metadata
from . import _refusals as refusals
from . import _slips as slips
from . import _snapshots as snapshots
from . import _wire as wire
from ._aggregate import EPOCH, Aggregate, Command, Context, Id, Query, checked_id, epoch_ms
from ._client import refusal_of, reply_to
from ._delete import CHANGED, DELETED, Changed, Delete
from ._effects import Answer, Effect, EffectCommand
from ._ephemeral import StartNode, TestNode
from ._errors import Invalid, NamedRefusal, Refused
from ._feed import Interest
from ._model import Model, model_of
from ._operations import Duration, WaitRequest, duration_ms
from ._process import Process
from ._process_kit import Reaction, Script, Simulation, Slow, Tries, check_alone
from ._projection import Projection
from ._results import Position, Stored
from ._scalars import dumps
from ._subscription import Subscription
from ._subscription_kit import deliver_with_repeats
from ._timers import Timer, meaning, milliseconds, unix_ms
from ._together import Transaction
from ._turns import check_evolved, check_shared, decide, pack_plans, parse_event, read_arguments, record, reply_of

__all__ = ["Raw", "Reaction", "Scenario", "Slow", "StartNode", "TestNode", "Together", "Tries", "deliver", "given",
           "project", "react", "together"]
__unittest = __tracebackhide__ = True  # unittest and pytest show the line of the test.
Later = tuple[Duration, Id, object]
_TIME = datetime(2030, 1, 1, tzinfo=timezone.utc)
_AT_ONCE_MAX = 1000


class Raw(NamedTuple):
    """An event in its stored form. Use it to test upcasters, or for a type that is written in another language."""

    name: str
    fields: Mapping[str, Any]
    version: int = 1
    type: str = ""
    """The aggregate's name. Required if the process manager or projection subscribes to several types."""


class _Outcome(NamedTuple):
    events: list[object]
    reply: Any
    refusal: str | None  # as a worker sends it
    plans: Sequence[Timer | Effect] = ()


def _same(found: object, expected: object, what: str) -> None:
    if found != expected:
        raise AssertionError(f"{what}\n  expected: {expected!r}\n     found: {found!r}")


def _split(returned: Iterable[object]) -> tuple[list[object], list[Timer | Effect]]:
    """Separates the events from the timers and effects."""
    items = list(returned)
    return ([one for one in items if not isinstance(one, (Timer, Effect))],
            [one for one in items if isinstance(one, (Timer, Effect))])


def _encoded(model: Model | None, event: object) -> list[Any]:
    """Name, version, payload and tags."""
    if isinstance(event, Raw):
        return [event.name.encode(), event.version, dumps(dict(event.fields)).encode(), ()]
    assert model
    try:
        name, version, payload, tags, _ = parse_event(record(model, event)[0])
    except Invalid as error:
        raise AssertionError(f"{event!r} does not survive its encoding: {error}") from None
    _same(model.read_event(name, version, payload), event, "an event does not survive its encoding")
    if flaw := _unstorable(json.loads(payload)):
        slips.report(f"event {name.decode()}: field {flaw}, which a node rejects", AssertionError)
    return [name, version, payload, tags]


def _unstorable(value: Any, field: str = "", depth: int = 1) -> str:
    if not isinstance(value, (dict, list)):
        return ""
    if depth > 32 or isinstance(value, dict) and "\0" in "".join(value):
        return f"{field}: " + ("JSON is nested deeper than 32 levels" if depth > 32 else "a key has a NUL")
    items = value.items() if isinstance(value, dict) else enumerate(value)
    return next(filter(None, (_unstorable(item, field or str(key), depth + 1) for key, item in items)), "")


class Scenario[A: Aggregate]:
    """One entity under test, created by `given`. Steps can be chained, and each `when` continues from the last."""

    def __init__(self, aggregate: type[A], events: Iterable[object], id: Id, time: datetime) -> None:
        self._model = model_of(aggregate)
        self._model.check_has_code()
        if self._model.review.slips:
            slips.report("\n".join(self._model.review.slips), AssertionError)
        self._outcome: _Outcome | None = None
        self._unseen = False
        self._steps = 0
        self._refused: Refused | None = None  # the first refusal of the last step
        self._fired: list[Command[Any]] = []
        self._timers: dict[str, Timer] = {}  # in the order in which they were set
        self._effects: list[tuple[str, Effect]] = []  # with their keys
        self._keys = 0
        self._deleted = False
        self._metadata = b""  # of the current command
        self._inherited: dict[tuple[type, str], bytes] = {}  # metadata, by the name of a timer or the key of an effect
        self.state: A = aggregate()
        """The state after all events so far."""
        self.state.context = Context(checked_id(id))
        self.state.context.time_ms = epoch_ms(time)
        events, plans = _split(events)
        self._apply(events)
        for plan in plans:
            plan._packed(self._model)
        self._plan(plans)

    def when(self, message: Command[Any] | Query[Any], *, time: datetime | None = None,
             metadata: Mapping[str, str] | None = None) -> Scenario[A]:
        """Runs a command or query and applies its events. `time` sets the clock first, without firing timers.

        The command is sent with `metadata`, which its timers and effects inherit.
        """
        self._receive(message, time, metadata)
        if isinstance(message, Command):
            self._check_alone(message)
        self._outcome = self._run(message)
        return self

    def when_passed(self, span: timedelta | None = None, *, days: float = 0, hours: float = 0, minutes: float = 0,
                    seconds: float = 0, until: datetime | None = None) -> Scenario[A]:
        """Advances the clock by a duration, or `until` a time, and fires each due timer in order at its due time.

        The assertions that follow see all fired commands together: their events, their effects, the first refusal and
        the last reply.
        """
        context = self.state.context
        end = context.time_ms + milliseconds("when_passed", span, days=days, hours=hours, minutes=minutes,
                                             seconds=seconds)
        if until is not None:
            if end > context.time_ms or unix_ms("until", until) < end:
                raise ValueError(f"until: must be {context.time} or later, without a duration; found {until}")
            end = epoch_ms(until)
        self._begin()
        outcomes: list[_Outcome] = []
        before = dict(self._timers)
        at_once: Counter[int] = Counter()  # of those that are set meanwhile
        while due := [timer for timer in self.timers if timer.at and epoch_ms(timer.at) <= end]:
            timer = self._timers.pop(due[0].name)
            assert timer.at and timer.command
            context.time_ms = max(context.time_ms, epoch_ms(timer.at))
            at_once[context.time_ms] += before.get(timer.name) is not timer
            if at_once[context.time_ms] > _AT_ONCE_MAX:
                raise AssertionError(f"timer {timer.name} keeps firing while no time passes; give it a delay")
            self._fired.append(timer.command)
            self._metadata = self._inherited[Timer, timer.name]
            outcomes.append(self._run(timer.command))
        context.time_ms = end
        self._outcome = _Outcome([event for one in outcomes for event in one.events],
                                 outcomes[-1].reply if outcomes else None,
                                 next((one.refusal for one in outcomes if one.refusal is not None), None),
                                 [plan for one in outcomes for plan in one.plans])
        return self

    def when_answered(self, status: int = 200, body: str = "", *, error: str = "", tries: int = 1,
                      effect: Effect | None = None) -> Scenario[A]:
        """Ends a pending effect with the HTTP `status` (0 for no response), and runs its `outcome` command.

        `effect` selects the effect (default: the oldest pending effect).
        """
        self._begin()
        index = next((at for at, one in enumerate(self.effects) if effect in (None, one)), None)
        if index is None:
            raise AssertionError(f"{effect!r} is not among {self.effects!r}" if effect else "no effect is pending")
        key, effect = self._effects.pop(index)
        self._metadata = self._inherited[Effect, key]
        ok = status in (effect.done or range(200, 300))
        error = error or ("" if ok else f"the answer has the status {status}" if status else "no answer")
        outcome = effect._answered(self._model, Answer(ok, status, body, error, tries, key))
        self._outcome = self._run(outcome) if outcome else _Outcome([], None, None)
        return self

    def then(self, *events: object) -> Scenario[A]:
        """Asserts that the command was accepted and produced exactly these events, which may include `Delete()`."""
        _same(self._accepted().events, list(events), "the command emitted other events than expected")
        return self

    def then_refused(self, reason: str | type[Refused] = "", **fields: object) -> Scenario[A]:
        """Asserts that the command or query was refused, and that the refusal has these values in its `fields`.

        `reason` is a text that the refusal's reason must contain, or the `NamedRefusal` that the caller gets.
        """
        if not isinstance(reason, (str, type)):
            raise TypeError(f"expected a text or a class, as in then_refused(SoldOut, left=0), found {reason!r:.80}")
        if isinstance(reason, type) and reason is not Refused and not issubclass(reason, NamedRefusal):
            raise TypeError(f"callers get {reason.__name__} as a plain Refused; derive it from NamedRefusal")
        outcome, refusal, self._unseen = self._last(), self._refused, False
        if refusal is None or not (reason in refusal.reason if isinstance(reason, str)
                                   else isinstance(refusal, reason)):
            raise AssertionError(f"expected the refusal {reason!r}, found {outcome.refusal or outcome.events!r}")
        _same({name: getattr(refusal, name) for name in fields}, fields, "the refusal differs")
        return self

    def then_reply(self, reply: object) -> Scenario[A]:
        """Asserts that the caller gets this reply. To check the reply of a refusal, call `then_refused` first."""
        _same((self._accepted() if self._unseen else self._last()).reply, reply, "the reply differs")
        return self

    def then_state(self, **fields: object) -> Scenario[A]:
        """Asserts that these fields of the state have these values. For type-checked assertions, read `state`."""
        self._reject_unseen_refusal()
        _same({name: getattr(self.state, name) for name in fields}, fields, "the state differs")
        return self

    def then_fired(self, *commands: Command[Any]) -> Scenario[A]:
        """Asserts that timers sent exactly these commands in the last step, in this order."""
        self._last()
        if list(map(meaning, self._fired)) != list(map(meaning, commands)):
            _same(self._fired, list(commands), "the fired timers differ")
        return self

    def then_timers(self, *timers: Timer) -> Scenario[A]:
        """Asserts that exactly these timers are set. Delays count from the scenario's current time."""
        self._reject_unseen_refusal()
        found, expected = (sorted(map(self._dated, some), key=lambda one: one.name) for some in (self.timers, timers))
        _same(found, expected, "the timers differ")
        return self

    def then_effects(self, *effects: Effect) -> Scenario[A]:
        """Asserts that the last step requested exactly these effects."""
        plans = (self._accepted() if self._unseen else self._last()).plans
        _same([one for one in plans if isinstance(one, Effect)], list(effects), "the effects differ")
        return self

    @property
    def timers(self) -> list[Timer]:
        """The timers that are set, soonest first. Each has its due time in `at`."""
        return sorted(self._timers.values(), key=lambda timer: timer.at or EPOCH)

    @property
    def effects(self) -> list[Effect]:
        """The effects that are still waiting for a response, oldest first."""
        return [effect for _, effect in self._effects]

    @property
    def events(self) -> list[object]:
        """The events of the last command. Raises `AssertionError` if the command was refused."""
        return self._accepted().events

    def _reject_unseen_refusal(self) -> None:
        """Fails if the last step was refused and the test has not called `then_refused`."""
        if self._unseen:
            self._accepted()

    def _receive(self, message: Command[Any] | Query[Any], time: datetime | None,
                 metadata: Mapping[str, str] | None) -> None:
        self._metadata = _metadata.encode(metadata)
        self._reject_unseen_refusal()
        _same(message.type, self._model.name, "the message is for another aggregate")
        if self._deleted:
            raise AssertionError("the entity is deleted: a node responds with NotFound")
        if isinstance(message, Query) and not self.state.context.seq:
            raise AssertionError("cannot query an entity without events: a node responds with NotFound")
        if time:
            self.state.context.time_ms = epoch_ms(time)
        self._begin()

    def _check_alone(self, command: Command[Any]) -> None:
        check_alone(command, self._model.handlers[wire.COMMAND].get(command.name.encode()), "together")

    def _begin(self) -> None:
        self._reject_unseen_refusal()
        self._outcome, self._unseen, self._fired = _Outcome([], None, None), True, []
        self._refused = None

    def _run(self, message: Command[Any] | Query[Any]) -> _Outcome:
        return self._commit(self._prepare(message))

    def _prepare(self, message: Command[Any] | Query[Any]) -> _Outcome:
        """Decides, and leaves the entity as it is."""
        if isinstance(message, EffectCommand):
            outcome = _Outcome([], None, None, [message.effect])
        else:
            self._steps += 1
            outcome = self._decide(self.state, message)
            _same(self._decide(self.state, message), outcome, f"{message.name} decides differently the second time; "
                  "take time and random numbers from self.context")
            _same(self._decide(self._restored(), message), outcome,
                  f"{message.name} decides differently after a snapshot")
        pack_plans(self._model, outcome.plans)
        return outcome

    def _commit(self, outcome: _Outcome) -> _Outcome:
        self._apply(outcome.events)
        self._plan(outcome.plans)
        if self._deleted:
            self._timers.clear()
        return outcome

    def _dated(self, timer: Timer) -> Timer:
        if timer.command is None or timer.after is None:
            return timer
        return Timer(timer.name, timer.command, at=self.state.context.time + timer.after)

    def _plan(self, plans: Iterable[Timer | Effect]) -> None:
        for plan in plans:
            if isinstance(plan, Effect):
                self._keys += 1
                self._effects.append((f"effect-{self._keys}", plan))
                self._inherited[Effect, self._effects[-1][0]] = self._metadata
                continue
            self._timers.pop(plan.name, None)
            if plan.command:
                self._timers[plan.name] = self._dated(plan)
                self._inherited[Timer, plan.name] = self._metadata

    def _last(self) -> _Outcome:
        if self._outcome is None:
            raise AssertionError("there is no result to check: call `when` first")
        return self._outcome

    def _accepted(self) -> _Outcome:
        if self._last().refusal is not None:
            raise AssertionError(f"expected success, but the call was refused: {self._last().refusal}")
        return self._last()

    @contextlib.contextmanager
    def _checked(self) -> Iterator[None]:
        """In strict mode, what a worker would warn of fails the test."""
        try:
            with slips.in_test():
                yield
        finally:
            try:
                check_shared(self._model)
            except RuntimeError as error:
                raise AssertionError(str(error)) from None

    def _decide(self, state: A, message: Command[Any] | Query[Any]) -> _Outcome:
        kind, id = wire.QUERY if isinstance(message, Query) else wire.COMMAND, b"command-%d" % self._steps
        handler, before = self._model.handlers[kind][message.name.encode()], copy.deepcopy(vars(state))
        try:
            arguments = read_arguments(handler, message.payload)
            with self._checked():
                ask = wire.number(1, kind) + wire.blob(4, id) + wire.blob(5, id) + wire.blob(6, self._metadata)
                returned, reply = decide(self._model, state, handler, ask, arguments)
            events, plans = _split(returned)
            outcome = _Outcome(copy.deepcopy(events), reply_to(message, reply), None, plans)
        except Refused as refusal:
            reply = b"" if refusal.reply is None else reply_of(handler, refusal.reply)
            with slips.in_test():
                outcome = _Outcome([], reply_to(message, reply), text := refusals.text_of(refusal))
                if self._refused is None:
                    self._refused = refusal_of(message, text, reply)
        _same(vars(state), before, f"{message.name} changes the state, which only evolve may do")
        return outcome

    def _restored(self) -> A:
        if not self._model.snapshot_version:
            return copy.deepcopy(self.state)
        try:
            twin: A = self._model.state.decode(self._model.save(self.state))
        except Invalid as error:
            raise AssertionError(f"the state does not survive a snapshot: {error}") from None
        twin.context = copy.copy(self.state.context)
        _same(vars(twin), vars(self.state), "the state from a snapshot differs from the state from the events")
        if field := snapshots.changed_field(self.state, twin, exact=False):
            slips.warn_once(f"{self._model.name} gets no snapshot: {snapshots.describe_change(field)}")
        return twin

    def _apply(self, events: Iterable[object]) -> None:
        twin = self._restored()
        for event in events:
            if isinstance(event, Delete):
                self._deleted = True
                continue
            name, version, payload, _ = _encoded(self._model, event)
            for state in (self.state, twin):
                state.context.seq += 1
                with self._checked():
                    evolve: Any = state.evolve
                    if (returned := evolve(self._model.read_event(name, version, payload))) is not None:
                        check_evolved(state, returned)
            _same(vars(twin), vars(self.state), f"evolve gives a different state for {event!r} after a snapshot")
            twin = self._restored()


def given[A: Aggregate](aggregate: type[A], *events: object, id: Id = "test", time: datetime = _TIME) -> Scenario[A]:
    """Starts a test of an entity whose history is `events`. Include a `Timer` or `Effect` to make it pending."""
    return Scenario(aggregate, events, id, time)


class Together:
    """The result of `together`. Each of its scenarios has the assertions for its own part too."""

    def __init__(self, scenarios: Sequence[Scenario[Any]]) -> None:
        self._scenarios = scenarios

    def then(self, *events: object) -> Together:
        """Asserts that all parts were accepted, and produced exactly these events, in the order of the parts."""
        _same([event for one in self._scenarios for event in one.events], list(events),
              "the commands emitted other events than expected")
        return self

    def then_refused(self, reason: str | type[Refused] = "", **fields: object) -> Together:
        """Asserts that a part was refused, as `Scenario.then_refused` does. `fields` may include `failed_part`."""
        for scenario in self._scenarios:
            scenario.then_refused(reason, **fields)
        return self


def together(*parts: tuple[Scenario[Any], Command[Any]], time: datetime | None = None,
             metadata: Mapping[str, str] | None = None) -> Together:
    """Runs up to 8 commands, each in its own scenario, as one transaction: if one is refused, no scenario changes.

        course, student = given(Course, id="math"), given(Student, id="ann")
        together((course, Course.admit("ann")), (student, Student.join("math"))).then(Admitted("ann"), Joined("math"))

    If several parts would be refused, the refusal is the one that a node reports: the first by type and id.
    """
    for index, part in enumerate(parts):
        if not isinstance(part, tuple) or len(part) != 2 or not isinstance(part[0], Scenario):
            raise TypeError(f"together: part {index}: expected (given(...), command), found {part!r:.80}")
    scenarios = [scenario for scenario, _ in parts]
    transaction = Transaction([(scenario.state.context.id, command) for scenario, command in parts])
    if len(parts) == 1:
        scenarios[0]._check_alone(parts[0][1])
    steps = max(scenario._steps for scenario in scenarios)
    for scenario, command in parts:
        scenario._receive(command, time, metadata)
        scenario._steps = steps  # All parts see the same command id.
    outcomes = {}
    for index in sorted(range(len(parts)), key=lambda at: transaction.parts[at].order):
        outcomes[index] = scenarios[index]._prepare(parts[index][1])
        if (refusal := scenarios[index]._refused) is not None:
            transaction.blame(refusal, index)
            for scenario in scenarios:
                scenario._outcome, scenario._refused = outcomes[index], refusal
            return Together(scenarios)
    for index, scenario in enumerate(scenarios):
        scenario._outcome = scenario._commit(outcomes[index])
    return Together(scenarios)


def _stored(interest: Interest, events: Iterable[tuple[Id, object]],
            metadata: Mapping[str, str] | None) -> list[Stored[bytes]]:
    """Returns the stored form of the events that the consumer's feed would deliver."""
    interest.check()
    found = []
    seqs: Counter[tuple[str, str]] = Counter()
    for offset, (given_id, event) in enumerate(events, 1):
        if isinstance(event, (Delete, Changed)):
            deletes = isinstance(event, Delete)
            found += [Stored(json.dumps(vars(event)).encode(), name, id, seq + deletes, DELETED if deletes else CHANGED,
                             1, epoch_ms(_TIME), Position(0, offset))
                      for (name, id), seq in seqs.items() if id == checked_id(given_id)]
            if deletes:  # A later event with this id belongs to a new entity.
                seqs = Counter({key: seq for key, seq in seqs.items() if key[1] != checked_id(given_id)})
            continue
        sources = [name for name, model in interest.models.items()
                   if (event.type in ("", name) if isinstance(event, Raw) else model and type(event) in model.by_class)]
        if not sources:
            raise AssertionError(f"{event!r} is not an event of {', '.join(interest.models)}")
        id = checked_id(given_id)
        name, version, payload, tags = _encoded(interest.models[sources[0]], event)
        seqs[sources[0], id] += 1
        stored = Stored(payload, sources[0], id, seqs[sources[0], id], name.decode(), version, epoch_ms(_TIME),
                        Position(0, offset), tags=tuple(map(bytes.decode, tags)),
                        metadata=_metadata.decode(_metadata.encode(metadata)))
        if interest.wants(stored) and (isinstance(event, Raw) or interest.tag in ("", *stored.tags)):
            found.append(stored)
    return found


def _history(trigger: Stored[bytes], later: Sequence[Later], used: set[int], wait: WaitRequest) -> list[Stored[bytes]]:
    """Returns the events of a wait's entity, in order. Adds the indexes of those from `later` to `used`."""
    model = None if isinstance(wait.source, str) else model_of(wait.source)
    found = [trigger] if (wait.type, wait.id) == (trigger.type, trigger.id) else []
    times = [milliseconds("later", after) if isinstance(after, timedelta) else milliseconds("later", seconds=after)
             for after, _, _ in later]
    for index in sorted(range(len(later)), key=times.__getitem__):
        _, id, event = later[index]
        if checked_id(id) == wait.id and (event.type in ("", wait.type) if isinstance(event, Raw) else
                                          isinstance(event, Delete) or model and type(event) in model.by_class):
            parts: list[Any] = [DELETED.encode(), 1, b"", ()] if isinstance(event, Delete) else _encoded(model, event)
            name, version, payload, tags = parts
            found.append(Stored(payload, wait.type, wait.id, len(found) + 1, name.decode(), version,
                                trigger.time_ms + times[index], Position(0, index + 2),
                                tags=tuple(map(bytes.decode, tags))))
            used.add(index)
    return found


def react(process: Process, id: Id, event: object, *outcomes: object, steps: Mapping[str, object] | None = None,
          metadata: Mapping[str, str] | None = None, later: Sequence[Later] = (),
          cancel_after: Duration | None = None, unpatched: Sequence[str] = ()) -> Reaction:
    """Runs a process manager on one event of the entity `id`, and returns the (id, command) pairs that it sends.

    The returned list also has the run's `state`, `result`, `error`, `elapsed` time and `attempts`. Its ids are text.
    Sleeps, waits, timeouts and backoff use the test's own clock, so they take no real time. The process manager runs
    twice, and the test fails unless both runs send the same commands and have the same result.

    - `outcomes`: the results of its first commands, each a reply, None or a `Refused`. Later commands are accepted.
    - `steps`: maps the names of steps to a result, a `Refused`, another exception with which each attempt fails,
      `Slow(seconds, outcome)`, or `Tries(outcome, ...)`. The function of any other step is called, in the first run.
    - `later`: the events that `run.wait_for` can see, each as (time after the event, id, event or `Delete()`).
    - `cancel_after`: cancels the run after this time.
    - `unpatched`: the names for which `run.patched` is false, as in a run that older code has begun.
    - `metadata`: that of the event.

    A `send.together` counts as one command, and appears in the result as a list of pairs. Its outcome is None, a list
    with an outcome for each part, or a `Refused`, which is then that of its first part.
    """
    for one in later:
        if not isinstance(one, tuple) or len(one) != 3:
            raise TypeError(f'later: expected events such as (timedelta(days=2), "o1", Approved()), found {one!r:.80}')
    stored, used = _stored(process._interest, [(id, event)], metadata), set[int]()
    script = Script(outcomes, steps or {}, lambda wait: _history(stored[0], later, used, wait),
                    None if cancel_after is None else duration_ms("cancel_after", cancel_after), unpatched, {})

    async def run() -> Reaction:
        return await Simulation(process, stored[0], script).run() if stored else Reaction()

    with ThreadPoolExecutor(1) as thread:  # The test may have a loop running.
        first, second = (thread.submit(lambda: asyncio.run(run())).result() for _ in range(2))
    _same(second, first, f"{process.name} sends different commands the second time")
    _same(second.result, first.result, f"{process.name} has a different result the second time")
    _same(second._steps, first._steps, f"{process.name} has different steps or arguments the second time")
    if len(outcomes) > len(first):
        raise AssertionError(f"{len(outcomes)} outcomes were given, but {process.name} sends only {first}")
    if unused := sorted((steps or {}).keys() - first.attempts.keys()):
        raise AssertionError(f"{process.name} has no steps {unused}; it has {list(first.attempts)}")
    if unseen := [one for index, one in enumerate(later) if index not in used]:
        raise AssertionError(f"{process.name} does not wait for the entity of {unseen[0]}")
    return first


def project[C, K: Id](projection: Projection, connection: C, events: Mapping[K, Sequence[object]], *,
                      metadata: Mapping[str, str] | None = None) -> C:
    """Creates the projection's tables in `connection`, applies `events` (by entity id), and returns `connection`.

    Each event has the given `metadata`. `Delete()` after an entity's events runs the projection's `forget`, and
    `Changed(...)` its `changed`.
    """
    pairs = [(id, one) for id in events for one in events[id]]
    projection._fill(connection, _stored(projection._interest, pairs, metadata))
    return connection


def deliver[K: Id, C](subscription: Subscription, events: Mapping[K, Sequence[object]], *,
                      read: Callable[[], Awaitable[C] | C], metadata: Mapping[str, str] | None = None) -> C:
    """Passes `events` (by entity id) to a subscription, and returns `read()`, which returns what the store then holds.

    The events are then delivered again, from several starting points, as after a crash. The test fails if that raises
    an exception or changes the result of `read`. `Delete()`, `Changed(...)` and `metadata` work as in `project`.
    """
    if not callable(read):
        raise TypeError(f"read: expected a function that returns what the store holds, found {read!r:.80}")
    pairs = [(id, one) for id in events for one in events[id]]
    found: C = deliver_with_repeats(subscription, _stored(subscription._interest, pairs, metadata), read)
    return found
