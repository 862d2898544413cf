"""Runs a projection in a worker, with one cluster session for each generation of tables that the worker writes."""
from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple, TypeVar

from . import _wire as wire
from ._client import _checked
from ._consumer import DONE, FAILED, STALE, Consumer, Delivery, Member, Order, consumer_name, start_fields
from ._database import is_contention, is_violation, open_connection
from ._delete import CHANGED, DELETED
from ._digest import digest
from ._errors import BadRequest, Error, NotFound, Refused, Unreadable
from ._generations import Json, Stale
from ._link import cancel
from ._projection import Projection
from ._results import Cursor
from ._shadow import CannotShadow
from ._tables import EventFailed, Replaced, Tables

T = TypeVar("T")
log = logging.getLogger("troupe")
_LOOK_SECONDS = .5  # between looks at the database's state, which other programs change
_SUSPEND_SECONDS = 5  # after a swap that has failed
_NOTE_SECONDS = 30  # between notes that the tables are of another history, which workers of that history remove
_CHALLENGE_SECONDS = 3  # how long a live worker of another cluster may take to remove that note
_CHALLENGE_LOOK_SECONDS = .1
_QUIET_POLLS = 3  # After so many polls without an objection, the cluster has accepted the position.
_PATIENT_SWAPS = 2  # So many attempts to swap are put off if the live tables are ahead of the new ones.


class _Thread:
    """A connection and the thread that uses it. A connection that has failed is reopened."""

    def __init__(self, projection: Projection) -> None:
        self._projection = projection
        self._executor = ThreadPoolExecutor(1, "troupe-" + projection.name)
        self._tables: Tables | None = None

    def _run(self, work: Callable[[Tables], T]) -> T:
        if not self._tables:
            self._tables = Tables(self._projection._definition, open_connection(self._projection._connect))
        try:
            return work(self._tables)
        except Exception as error:
            if isinstance(error, EventFailed) and not self._tables.blames_event(error):
                error.index = -1
            if not self._tables.is_alive():
                self._close()
            raise

    def _close(self) -> None:
        tables, self._tables = self._tables, None
        if tables:
            tables.close()

    async def call(self, work: Callable[[Tables], T]) -> T:
        return await asyncio.get_running_loop().run_in_executor(self._executor, self._run, work)

    async def close(self) -> None:
        closed = asyncio.get_running_loop().run_in_executor(self._executor, self._close)
        self._executor.shutdown(wait=False)
        await closed


class _Plan(NamedTuple):
    """What a session is for. When that changes, another session replaces it."""

    database: str
    generation: Json
    created_ms: int = 0
    problem: str = ""
    outdated: bool = False


def _text(error: BaseException) -> str:
    return (str(error) if type(error) in (RuntimeError, ValueError, EventFailed, Refused) else repr(error))[:900]


def _which(arguments: Json) -> list[int] | None:
    """The one parked event that an instruction names."""
    if not arguments.keys() & {"shard", "offset", "index"}:
        return None
    which = [arguments.get("shard"), arguments.get("offset"), arguments.get("index", 0)]
    if not all(type(one) is int and 0 <= one < 1 << 53 for one in which):
        raise Refused("expected the numbers `shard` and `offset` of a parked event, and maybe its `index`")
    return [int(one) for one in which if one is not None]


class _Session(Consumer):
    def __init__(self, runner: ProjectionRunner, plan: _Plan) -> None:
        super().__init__(consumer_name(runner.projection.name), runner.member)
        self._runner, self.plan, self._rebuilding = runner, plan, "place" in plan.generation
        self._thread = _Thread(runner.projection) if self._rebuilding else runner.live
        self._parked = 0
        self._problem, self._suspended_until = plan.problem, 0.
        self.caught_up, self.swaps = False, 0
        self.gone: str | None = None
        self.accepted = 0  # polls since the Join in which the cluster has not objected to the position
        self.noted_until = 0.
        self.failed: dict[int, int] = {}  # the offsets of failed deliveries' events by shard, until they are passed
        self.task = asyncio.create_task(self._run())

    async def _run(self) -> None:
        try:
            await self.run()
        finally:
            self._runner.wake.set()
            if self._rebuilding:
                await self._thread.close()

    async def _progress(self) -> tuple[str, str]:
        """The position, or the problem that keeps this worker from writing."""
        if self.plan.problem:
            return "", self.plan.problem
        if time.monotonic() < self._suspended_until:
            return "", self._problem
        try:
            position, self._parked = await self._thread.call(lambda tables: tables.progress(self.plan.generation))
            return position, ""
        except Replaced:
            self._runner.wake.set()
            raise Error("the projection's tables were replaced by a rebuild") from None
        except Exception as error:
            if not await self._has_lost_shadow():
                self._runner.complain(error)
            return "", _text(error)

    async def _has_lost_shadow(self) -> bool:
        """After a failure: another worker may have swapped or aborted the rebuild, and removed its tables."""
        with contextlib.suppress(Exception):
            if self._rebuilding and (await self._runner.live.call(Tables.read))[0]["next"] != self.plan.generation:
                self._runner.wake.set()
                return True
        return False

    async def describe(self) -> bytes:
        projection, plan = self._runner.projection, self.plan
        await self._runner.identify()
        self.accepted, foreign = 0, self._runner.foreign()
        position, self._problem = ("", foreign) if foreign else await self._progress()
        claim = projection._definition.claim
        source = plan.generation["source"] if projection._definition.writes(plan.generation) else claim["source"]
        start = start_fields(projection._start)
        if projection._start == "now" and plan.generation["generation"] > 1:  # A rebuild begins where the first did.
            start = wire.number(10, plan.created_ms)
        return (wire.number(1, 1) + b"".join(wire.text(2, one) for one in claim["types"]) + wire.text(3, claim["tag"])
                + wire.number(4, claim["version"]) + wire.text(5, source) + wire.text(6, self._runner.code) + start
                + wire.text(13, plan.database) + wire.number(14, plan.generation["generation"])
                + wire.number(15, self._rebuilding) + wire.text(16, position)
                + wire.number(17, max(1, round(projection._cause_wait * 1000))) + wire.number(18, projection._parks)
                + wire.number(19, self._parked) + wire.text(20, self._problem) + wire.number(21, plan.outdated)
                + wire.number(24, bool(foreign)) + wire.number(25, DELETED in projection._definition.notices)
                + wire.number(26, CHANGED in projection._definition.notices))

    async def polled(self, caught_up: bool, gone: str) -> None:
        if caught_up or gone != (self.gone or ""):
            self._runner.wake.set()
        self.caught_up, self.gone = caught_up, gone
        self.accepted = 0 if gone or self._problem else self.accepted + 1

    def suspend(self, problem: str) -> None:
        """Shows a problem in the cluster for a while."""
        self._problem, self._suspended_until = problem, time.monotonic() + _SUSPEND_SECONDS
        self.rejoin()

    async def check(self) -> None:
        """Joins again when the problem has gone."""
        if self._problem and not self.plan.problem:
            with contextlib.suppress(Error):
                if (await self._progress())[1] != self._problem:
                    self.rejoin()

    async def deliver(self, delivery: Delivery) -> None:
        runner, generation = self._runner, self.plan.generation
        try:
            self._parked = await self._thread.call(lambda tables: tables.apply(generation, delivery))
        except Stale as stale:
            return self.report(delivery.ticket, STALE, more=wire.text(5, stale.args[0]))
        except Replaced as error:
            runner.wake.set()
            return self.report(delivery.ticket, FAILED, str(error))
        except CannotShadow as error:
            why = error
            runner.wake.set()
            try:
                return await runner.live.call(lambda tables: tables.fall_back(generation["generation"], why))
            except Exception as refusal:
                return self._fail(delivery, refusal)
        except Exception as error:
            if await self._has_lost_shadow():
                return self.report(delivery.ticket, FAILED, "the projection's tables were replaced by a rebuild")
            return self._fail(delivery, error)
        for index, text, _ in delivery.park:
            log.warning("projection %s parks the event at %s: %s", self.name, delivery.events[index].position, text)
        if self.failed:
            at = Cursor(delivery.to)
            self.failed = {shard: offset for shard, offset in self.failed.items() if at[shard] < offset}
        runner.recover(self)
        await runner.claim()
        self.report(delivery.ticket, DONE, more=wire.number(7, self._parked))

    def _fail(self, delivery: Delivery, error: Exception) -> None:
        """An event that is newer than the program is not parked: the next release reads it."""
        index = error.index if isinstance(error, EventFailed) else -1
        if not isinstance(error, EventFailed) and is_violation(error):
            # A deferred constraint. The node retries the event that is named alone, and so finds the right one.
            index = min(set(range(len(delivery.events))) - {one for one, _, _ in delivery.park}, default=-1)
        if self._runner.projection._parks and isinstance(error.__cause__, Unreadable):
            index = -1
        self._runner.complain(error, self)
        self.failed.update(event.position for event in delivery.events)
        self.report(delivery.ticket, FAILED, _text(error), wire.number(4, index + 1))

    async def order(self, order: Order) -> None:
        runner, foreign = self._runner, self._runner.foreign()

        def obey(tables: Tables) -> tuple[Json, int]:
            arguments, reply = json.loads(order.arguments or "{}"), {}
            if order.verb in ("rebuild", "take-over"):
                if order.verb == "rebuild":
                    if foreign and tables.read()[0]["next"]:  # The other cluster's rebuild will never end.
                        tables.abort()
                    tables.rebuild(ordered=True)
                tables.belong_to(runner.cluster or "", take=True)
            elif foreign and order.verb != "parked":
                raise Refused(foreign)
            elif order.verb == "abort":
                tables.abort()
            elif order.verb == "parked":
                limit = arguments.get("limit", 100)
                if type(limit) is not int or limit < 0:
                    raise Refused(f"limit: expected a number of events, found {limit!r:.80}")
                reply = tables.parked(min(limit, 1000))
            elif order.verb == "redrive":
                reply = tables.redrive(_which(arguments))
            elif order.verb != "drop":
                raise Refused(f"this worker does not support the operation {order.verb}")
            elif _which(arguments) or arguments.get("all") is True:
                reply = tables.drop(_which(arguments))
            else:
                raise Refused("drop needs the `shard` and `offset` of one event, or `all`")
            return reply, self._parked if self._rebuilding else tables.parked(0)["count"]

        try:
            if order.verb in ("rebuild", "take-over") and (foreign or self.gone):
                await runner.challenge(foreign or self.gone or "", self.plan.generation)
            reply, self._parked = await self._runner.live.call(obey)
            self.report(order.ticket, DONE, more=wire.text(6, json.dumps(reply)) + wire.number(7, self._parked))
        except Exception as error:
            self.report(order.ticket, FAILED, _text(error))
        self._runner.wake.set()


class ProjectionRunner:
    def __init__(self, projection: Projection, member: Member) -> None:
        self.projection, self.member = projection, member
        self.code = digest(projection._function, *projection._definition.notices.values()).hex()[:32]
        self.live = _Thread(projection)
        self.wake = asyncio.Event()
        self._sessions: list[_Session] = []
        self._said: dict[object, str] = {}
        self._database = ("", "")  # the id in the state, and the identity that was made of it
        self._first = True
        self.cluster: str | None = None  # its id; "": the nodes are too old to tell
        self._owner = ""  # the cluster that fills the tables, as the database said last

    async def identify(self, timeout: float = 10) -> None:
        """Asks which cluster this is. It may be another one at each Join, at the same addresses."""
        try:
            answer = await self.member.client._calls.call(wire.CLUSTER, wire.text(4, "presence"), timeout, json=False)
            cluster = wire.parse(_checked(answer).payload, [b""])[0].decode()
        except (BadRequest, NotFound):
            cluster = ""
        else:
            if not cluster:
                raise Error("the node has not joined a cluster yet")
        if cluster != self.cluster:
            self.cluster = cluster
            self.wake.set()

    def foreign(self) -> str:
        """Why the tables are not this cluster's to write; "" if they are."""
        if not self._owner or self.cluster in (None, "", self._owner):
            return ""
        name = consumer_name(self.projection.name)
        return (f"its tables belong to the cluster {self._owner}, but the worker is connected to {self.cluster}. To "
                "test a restored backup, give the worker another database. If the first cluster is gone for good, run "
                f"`troupe projection rebuild {name}`, or if no event was lost, `troupe projection take-over {name}`")

    async def claim(self) -> None:
        """Records this cluster as the owner of tables without one. Call it once it has accepted their position."""
        cluster = self.cluster or ""
        if not self._owner and cluster:
            with contextlib.suppress(Exception):  # It is tried again.
                await self.live.call(lambda tables: tables.belong_to(cluster))
                self._owner = cluster

    async def challenge(self, why: str, generation: Json) -> None:
        """Raises if a worker of another cluster writes the tables. Such a worker removes this note at once."""
        await self.live.call(lambda tables: tables.note_gone(why))
        for session in self._sessions:
            session.noted_until = time.monotonic() + _NOTE_SECONDS
        # Other workers of this cluster put the note back, so one look at the end could miss its removal.
        for _ in range(round(_CHALLENGE_SECONDS / _CHALLENGE_LOOK_SECONDS)):
            await asyncio.sleep(_CHALLENGE_LOOK_SECONDS)
            state = (await self.live.call(Tables.read))[0]
            if not state.get("gone") and state["live"] != generation:  # The end of a rebuild removes the note too.
                raise Refused(f"a rebuild of {self.projection.name} is ending; try again if it is still needed")
            if not state.get("gone"):
                raise Refused(f"a worker of another cluster writes the tables of {self.projection.name}; stop it "
                              "first, or give the workers of this cluster another database")

    def complain(self, error: Exception, who: object = None) -> None:
        if self._said.get(who) != _text(error):
            self._said[who] = _text(error)
            log.error("projection %s stops and will retry: %s", self.projection.name, _text(error),
                      exc_info=error.__cause__ or error)

    def recover(self, who: object) -> None:
        if not any(session.failed for session in self._sessions) and self._said.pop(who, ""):
            log.info("projection %s has recovered and continues", self.projection.name)

    def _look(self, tables: Tables) -> Json:
        if not self._database[0]:
            tables.forget_layout()
        state = tables.prepare(self._first, self._owner if self.cluster == "" else self.cluster)
        self._first = False
        if self._database[0] != state["id"]:
            self._database = state["id"], tables.identity(state)
        return state

    def _plans(self, state: Json) -> list[_Plan]:
        definition, live, next = self.projection._definition, state["live"], state["next"]
        plan, name, plans = _Plan(self._database[1], live, state["createdMs"]), self.projection.name, []
        if self._owner and self.cluster is None:
            return [plan._replace(problem="the worker does not know the cluster's id yet")]
        if foreign := self.foreign():
            self._note(f"projection {name} stops: {foreign}")
            return [plan._replace(problem=foreign)]
        if definition.builds(next):
            plans.append(plan._replace(generation=next))
        rebuild = f"run: troupe projection rebuild {consumer_name(name)}"
        versions = f"its tables are at version {live['version']}, and this program has {definition.version}"
        if definition.writes(live):
            plans.append(plan)
        if plans:
            return plans
        if live["version"] > definition.version:
            plans.append(plan._replace(outdated=True, problem=f"{versions}; to go back, {rebuild}"))
            self._note(f"projection {name} stops writing: {versions}")
        elif live["version"] == definition.version:
            self._note(f"projection {name} stops writing: its tables belong to another projection now")
        else:
            advice = (f"the rebuild was aborted; {rebuild}"
                      if state.get("aborted") == definition.version else "another release is rebuilding them" if next
                      else "a rebuild needs `reset`, the SQL that undoes `setup`, or `tables`")
            plans.append(plan._replace(problem=f"{versions}; {advice}"))
            self._note(f"projection {name} waits: {plans[0].problem}")
        return plans

    def _note(self, text: str) -> None:
        if text and self._said.get("note") != text:
            log.warning("%s", text)
        self._said["note"] = text

    async def _follow(self, plans: list[_Plan]) -> None:
        """Starts and ends sessions until there is one for each plan."""
        for session in list(self._sessions):
            if session.task.done():
                session.task.result()
            if session.plan not in plans:
                await cancel(session.task)
                self._sessions.remove(session)
                self._said.pop(session, None)
                if "place" in session.plan.generation:
                    with contextlib.suppress(Exception):
                        await self.live.call(lambda tables: tables.sweep(tables.read()[0]))
        self._sessions += [_Session(self, plan) for plan in plans if all(one.plan != plan for one in self._sessions)]

    async def _act(self, session: _Session, state: Json) -> None:
        """Does what the cluster's last answer to a session asks for."""
        generation, gone = session.plan.generation, session.gone
        await session.check()
        if session.accepted >= _QUIET_POLLS:
            await self.claim()
        if "place" not in generation:
            note = self.foreign() or gone
            if note is not None and bool(note) != bool(state.get("gone")) and not session.plan.outdated and (
                    time.monotonic() >= session.noted_until if note else not session.plan.problem):
                await self.live.call(lambda tables: tables.note_gone(note or ""))
                session.noted_until = time.monotonic() + _NOTE_SECONDS * bool(note)
            if gone:
                self._note(f"projection {session.name} stops and needs a rebuild: {gone}; run: "
                           f"troupe projection rebuild {session.name}")
        elif gone:
            await self.live.call(lambda tables: tables.restart(generation))
            self.wake.set()
        elif session.caught_up:
            session.caught_up, session.swaps = False, session.swaps + 1
            try:
                await self.live.call(lambda tables: tables.swap(generation, session.swaps <= _PATIENT_SWAPS))
                self.wake.set()
            except Exception as error:
                self.complain(error, "swap")
                session.suspend(f"the new tables cannot replace the live ones: {_text(error)}")

    async def run(self) -> None:
        plans: list[_Plan] = []
        try:
            while True:
                self.wake.clear()
                if self.cluster is None:
                    with contextlib.suppress(Error):  # The session says why.
                        await self.identify(1)
                try:
                    state = await self.live.call(self._look)
                    self._owner = state.get("cluster") or ""
                    plans = self._plans(state)
                    for session in self._sessions:
                        if session.plan in plans:
                            await self._act(session, state)
                    self.recover(self)
                except BadRequest:
                    raise
                except Exception as error:
                    if not is_contention(error):
                        self.complain(error, self)
                        self._database = "", self._database[1]
                        known = plans[-1] if plans else _Plan("", {"generation": 1})
                        plans = [known._replace(problem=_text(error))]
                await self._follow(plans)
                timer = asyncio.get_running_loop().call_later(_LOOK_SECONDS, self.wake.set)
                await self.wake.wait()
                timer.cancel()
        finally:
            await cancel(*(session.task for session in self._sessions))
            await self.live.close()
