"""Runs a projection in a worker. A node says which sessions it needs, and which SQL (docs/projection-protocol.md)."""
import asyncio
import contextlib
import itertools
import json
import logging
import os
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from . import _wire as wire
from ._bookkeeping import identity
from ._client import _checked
from ._consumer import DONE, FAILED, STALE, Consumer, Delivery, Member, Order, consumer_name, start_fields
from ._database import is_contention, is_violation, open_connection
from ._delete import CHANGED, DELETED
from ._digest import digest
from ._errors import BadRequest, Busy, Error, Forbidden, NotFound, Refused, TooLarge, Unauthenticated, Unreadable
from ._link import cancel
from ._projection import Projection
from ._results import Cursor
from ._scripts import CheckFailed, Json, run_script
from ._tables import REPLACED, EventFailed, Replaced, Stale, Tables

log = logging.getLogger("troupe")
_LOOK_SECONDS = .5  # between looks at the database's state, which other programs change
_QUIET_LOOKS = 60  # After so many looks without a change, the node is asked all the same.
_SUSPEND_SECONDS = _CHALLENGE_SECONDS = 0  # The node's defaults apply, except in tests.
_QUIET_POLLS = 3  # After so many polls without an objection, the cluster has accepted the position.
_NO_PLAN = {"database": "", "cluster": "", "generation": 1, "rebuilding": False, "outdated": False, "foreign": False}


class _Thread:
    """A connection and the thread that uses it. A connection that has failed is reopened."""

    def __init__(self, projection: Projection, strict: bool = False) -> None:
        self._projection, self._strict = projection, strict
        self._executor = ThreadPoolExecutor(1, "troupe-" + projection.name)
        self._tables: Tables | None = None

    def _run[T](self, work: Callable[[Tables], T]) -> T:
        if not self._tables:
            db = open_connection(self._projection._connect)
            self._tables = Tables(self._projection._definition, db, self._strict)
        try:
            return work(self._tables)
        except Exception as error:
            if isinstance(error, EventFailed) and not self._tables.blames_event(error):
                error.index = -1
            if not self._tables.db.is_alive():
                self._close()
            raise

    def _close(self) -> None:
        tables, self._tables = self._tables, None
        if tables:
            tables.close()

    async def call[T](self, work: Callable[[Tables], T]) -> T:
        return await asyncio.get_running_loop().run_in_executor(self._executor, self._run, work)

    async def close(self) -> None:
        closed = asyncio.get_running_loop().run_in_executor(self._executor, self._close)
        self._executor.shutdown(wait=False)
        await asyncio.shield(closed)  # A cancellation would drop the call while it waits behind other work.


def _text(error: BaseException) -> str:
    text = str(error) if type(error) in (RuntimeError, ValueError, EventFailed, CheckFailed, Refused) else repr(error)
    return text[:900].encode(errors="replace").decode().replace("\0", " ")


def _which(arguments: Json) -> list[int] | None:
    """The one parked event that an instruction names."""
    if not arguments.keys() & {"shard", "offset", "index"}:
        return None
    which = [arguments.get("shard"), arguments.get("offset"), arguments.get("index", 0)]
    if not all(type(one) is int and 0 <= one < 1 << 53 for one in which):
        raise Refused("expected the numbers `shard` and `offset` of a parked event, and maybe its `index`")
    return [int(one) for one in which if one is not None]


class _Session(Consumer):
    """Writes one generation. When its plan changes, another session replaces it."""

    def __init__(self, runner: ProjectionRunner, plan: Json) -> None:
        super().__init__(consumer_name(runner.projection.name), runner.member)
        self._runner, self.plan, self._parked, self._problem = runner, plan, 0, plan["problem"]
        self._thread = _Thread(runner.projection, strict=True) if plan["rebuilding"] else runner.live
        self.facts = {"cluster": plan["cluster"], "generation": plan["generation"], "gone": None}
        self.key = "next" if plan["rebuilding"] else "live"
        self._accepted = 0  # polls since the Join in which the cluster has not objected to the position
        self.failed: dict[int, int] = {}  # the offsets of failed deliveries' events by shard, until they are passed
        self.task = asyncio.create_task(self._run())

    async def _run(self) -> None:
        try:
            await self.run()
        finally:
            self._runner.wake.set()
            if self.plan["rebuilding"]:
                await self._thread.close()

    async def _is_replaced(self, error: Exception) -> bool:
        """A rebuild also ends if another worker has removed its tables, or the error makes the node give it up."""
        unfit = isinstance(error, CheckFailed) and error.kind == "unfit"
        done = await self._runner.do("explain", self, error=_text(error), unfit=unfit) if self.key == "next" else {}
        if replaced := isinstance(error, Replaced) or "replaced" in done:
            self._runner.wake.set()
        return replaced

    async def _progress(self) -> tuple[str, str]:
        """The position, or the problem that keeps this worker from writing."""
        if self.plan["problem"]:
            return "", self.plan["problem"]
        try:
            position, self._parked = await self._thread.call(lambda tables: tables.progress(self.plan["writer"]))
            return position, ""
        except Exception as error:
            with contextlib.suppress(Exception):
                if await self._is_replaced(error):
                    return "", REPLACED
            self._runner.complain(error)
            return "", _text(error)

    async def describe(self) -> bytes:
        projection, plan = self._runner.projection, self.plan
        if not plan["problem"] and (await self._runner.ask({"task": "identify"}))["cluster"] != plan["cluster"]:
            self._runner.wake.set()
            raise Error("the nodes now belong to another cluster")
        self._accepted, (position, self._problem) = 0, await self._progress()
        claim, start = projection._definition.claim, start_fields(projection._start)
        if projection._start == "now" and plan["generation"] > 1:  # A rebuild begins where the first did.
            start = wire.number(10, plan["createdMs"])
        source: str = plan["source"] if "source" in plan else claim["source"]
        return (wire.number(1, 1) + b"".join(wire.text(2, one) for one in claim["types"]) + wire.text(3, claim["tag"])
                + wire.number(4, claim["version"]) + wire.text(5, source) + start
                + wire.text(6, self._runner.code) + wire.text(13, plan["database"])
                + wire.number(14, plan["generation"]) + wire.number(15, plan["rebuilding"]) + wire.text(16, position)
                + wire.number(17, max(1, round(projection._cause_wait * 1000))) + wire.number(18, projection._parks)
                + wire.number(19, self._parked) + wire.text(20, self._problem) + wire.number(21, plan["outdated"])
                + wire.number(24, plan["foreign"]) + wire.number(25, DELETED in projection._definition.notices)
                + wire.number(26, CHANGED in projection._definition.notices)
                + wire.number(34, plan.get("unfinished", 0)))

    async def polled(self, caught_up: bool, gone: str) -> None:
        if caught_up or gone != self.facts["gone"]:
            self._runner.wake.set()
        self.facts.update(caughtUp=caught_up, gone=gone)
        self._accepted = 0 if gone or self._problem else self._accepted + 1

    async def _claim(self) -> None:
        if not self._runner.owned:
            with contextlib.suppress(Exception):  # It is tried again.
                await self._runner.do("claim", self)
                self._runner.owned = True

    async def check(self) -> None:
        if self._problem and (await self._progress())[1] != self._problem:
            self.rejoin()
        if self._accepted >= _QUIET_POLLS:
            await self._claim()

    async def deliver(self, delivery: Delivery) -> None:
        try:
            self._parked = await self._thread.call(lambda tables: tables.apply(self.plan["writer"], delivery))
        except Stale as stale:
            return self.report(delivery.ticket, STALE, more=wire.text(5, stale.args[0]))
        except Exception as error:
            try:
                if await self._is_replaced(error):
                    return self.report(delivery.ticket, FAILED, REPLACED)
            except Exception as refusal:
                return self._fail(delivery, refusal)
            return self._fail(delivery, error)
        for index, text, _ in delivery.park:
            log.warning("projection %s parks the event at %s: %s", self.name, delivery.events[index].position, text)
        if self.failed:
            at = Cursor(delivery.to)
            self.failed = {shard: offset for shard, offset in self.failed.items() if at[shard] < offset}
        self._runner.recover(self)
        await self._claim()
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
        def obey(tables: Tables) -> Json:
            if order.verb == "parked":
                if type(limit := arguments.get("limit", 100)) is not int or limit < 0:
                    raise Refused(f"limit: expected a number of events, found {limit!r:.80}")
                return tables.parked(writer, min(limit, 1000))
            if order.verb == "drop" and not _which(arguments) and arguments.get("all") is not True:
                raise Refused("drop needs the `shard` and `offset` of one event, or `all`")
            reply = (tables.drop if order.verb == "drop" else tables.redrive)(writer, _which(arguments))
            if not self.plan["rebuilding"]:
                self._parked = tables.parked(writer, 0)["count"]
            return reply

        try:
            arguments = json.loads(order.arguments or "{}")
            writer: Json = (await self._runner.do(order.verb, self)).get("writer", {})
            reply = await self._runner.live.call(obey) if writer else {}
            self.report(order.ticket, DONE, more=wire.text(6, json.dumps(reply)) + wire.number(7, self._parked))
        except Exception as error:
            self.report(order.ticket, FAILED, _text(error))
        self._runner.wake.set()


class _Declined(Error):
    """The node does not take the call. A session shows that in the cluster, or ends the worker if its token is bad."""


class ProjectionRunner:
    def __init__(self, projection: Projection, member: Member) -> None:
        self.projection, self.member = projection, member
        self.code = digest(projection._function, *projection._definition.notices.values()).hex()[:32]
        self.live = _Thread(projection)
        self.wake = asyncio.Event()
        self._sessions: list[_Session] = []
        self._said: dict[object, str] = {}
        self._seen: Json = {}  # the node's last response to "look"
        self._watched: object = None  # the rows of its script `watch`; None makes the next look ask the node
        self.owned = True  # The tables belong to a cluster.

    async def ask(self, request: Json) -> Json:
        body = wire.text(4, "tables") + wire.blob(5, json.dumps(request).encode())
        try:
            return dict(json.loads(_checked(await self.member.client._calls.call(wire.CLUSTER, body, 10)).payload))
        except (BadRequest, NotFound, TooLarge, Forbidden, Unauthenticated) as error:
            advice = "; the node is older than this package, so upgrade the nodes first"
            raise _Declined(f"{error}{advice}" if '"tables" is not known' in str(error) else str(error)) from None

    async def _run_script(self, script: Json) -> Json:
        await asyncio.sleep(script.get("pauseMs", 0) / 1000)
        try:
            return {"rows": await self.live.call(lambda tables: run_script(tables.db, script, tables.definition.own))}
        except Exception as error:
            return {"error": _text(error), "check": error.kind if isinstance(error, CheckFailed) else "",
                    "busy": is_contention(error)}

    async def do(self, task: str, *sessions: _Session, **more: object) -> Json:
        """Runs the node's scripts for a task, and returns its last response."""
        own = self.projection._definition
        request: Json = {
            "task": task, "seed": os.urandom(8).hex(), "timeMs": int(time.time() * 1000), "results": [], **more,
            "dialect": await self.live.call(lambda tables: "sqlite" if tables.db.sqlite else "postgresql"),
            "suspendMs": round(_SUSPEND_SECONDS * 1000), "challengeMs": round(_CHALLENGE_SECONDS * 1000),
            "projection": {"name": own.name, "consumer": consumer_name(own.name), "claim": own.claim,
                           "tables": own.tables, "hasSetup": bool(own.setup), "hasReset": bool(own.reset),
                           "words": ["`setup`", "`reset`", "`tables`"]}}
        for session in sessions:
            request[session.key] = dict(session.facts)
            if task == "look":
                session.facts["caughtUp"] = False
        while "script" in (done := await self.ask(request)):
            request["replayer"] = done["replayer"]
            request["results"].append(await self._run_script(done["script"]))
        for level, text in done["log"]:
            log.log(logging.getLevelName(level.upper()), "%s", text)
        if "error" in done:
            raise (BadRequest if done["fatal"] else Busy if done["busy"] else RuntimeError)(done["error"])
        return done

    def complain(self, error: Exception, who: object = None) -> None:
        if self._said.get(who) != _text(error):
            self._said[who] = _text(error)
            log.error("projection %s stops and will retry: %s", self.projection.name, _text(error),
                      exc_info=error.__cause__ or error)

    def recover(self, who: object) -> None:
        if not any(session.failed for session in self._sessions) and self._said.pop(who, ""):
            log.info("projection %s has recovered and continues", self.projection.name)

    async def _look(self, is_due: bool) -> list[Json]:
        before, self._watched, last = self._watched, None, self._seen
        watched = await self._run_script(last["watch"]) if last else None
        if is_due or before is None or watched != before or last["again"]:
            seen = await self.do("look", *self._sessions, memory=last.get("memory"))
            seen["database"] = last["database"] if before and seen["id"] == last["id"] else (
                await self.live.call(lambda tables: identity(tables.db, seen["id"])))
            if "note" in seen and seen["note"] != last.get("note"):
                log.warning("%s", seen["note"])
            self._seen, self.owned = seen, seen["owned"]
        self._watched = watched
        return [{**plan, "database": self._seen["database"]} for plan in self._seen["plans"]]

    async def _follow(self, plans: list[Json]) -> None:
        """Starts and ends sessions until there is one for each plan."""
        for session in list(self._sessions):
            if session.task.done():
                session.task.result()
            if session.plan in plans:
                await session.check()
                continue
            await cancel(session.task)
            self._sessions.remove(session)
            self._said.pop(session, None)
            if session.plan["rebuilding"]:
                with contextlib.suppress(Exception):
                    await self.do("sweep")
        self._sessions += [_Session(self, plan) for plan in plans if all(one.plan != plan for one in self._sessions)]

    async def run(self) -> None:
        plans: list[Json] = []
        try:
            for looks in itertools.count():
                is_due = self.wake.is_set() or looks % _QUIET_LOOKS == 0
                self.wake.clear()
                try:
                    plans = await self._look(is_due)
                    self.recover(self)
                except BadRequest:
                    raise
                except Exception as error:
                    # The sessions go on, and speak for themselves, while no node responds or a lock is not free.
                    passes = is_contention(error) or isinstance(error, Error) and not isinstance(error, _Declined)
                    if not passes or not plans:
                        self.complain(error, self)
                    if not passes:
                        plans = [{**(plans[-1] if plans else _NO_PLAN), "problem": _text(error)}]
                await self._follow(plans)
                waiting = asyncio.ensure_future(self.wake.wait())
                try:
                    await asyncio.wait([waiting], timeout=_LOOK_SECONDS)
                finally:
                    waiting.cancel()
        finally:
            await cancel(*(session.task for session in self._sessions))
            await self.live.close()
