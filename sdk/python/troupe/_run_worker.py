"""Serves one process manager in a worker: joins, keeps a session for every shard, and stops gracefully."""
import asyncio
import contextlib
import logging
import math
import random
import secrets
from collections import deque
from collections.abc import Iterable

from . import _consumer
from . import _wire as wire
from ._attempts import Attempt
from ._consumer import Consumer, Member
from ._errors import BadRequest, Error, Forbidden, NotFound, Unauthenticated
from ._feed import label
from ._link import cancel, pause
from ._process import Process
from ._run_host import Host
from ._run_session import Session, call

log = logging.getLogger("troupe")
STEP_GRACE_SECONDS = 30.0
_AFTER_STEP_SECONDS = 3.0  # for a stopping worker to record a step's result, and to send what follows
_OPENS_AT_ONCE = 8
_ENDED_MAX = 1024  # More than a cluster has threads that lead shards.
_LASTING = NotFound, BadRequest, Unauthenticated, Forbidden
_JOINED = [0, 0, b"", 0, b"", 0, 0, 0, b""]


def _listed(attempts: Iterable[Attempt]) -> str:
    names = [f"{attempt.step} for {label(attempt.event)}" for attempt in attempts]
    return ", ".join(names[:5]) + (f" and {len(names) - 5} more" if len(names) > 5 else "")


class RunWorker(Consumer):
    def __init__(self, process: Process, member: Member) -> None:
        super().__init__(process.name, member)
        self._host = Host(process, member)
        self._id = secrets.randbelow((1 << 53) - 1) + 1
        self._sessions: dict[Session, asyncio.Task[None]] = {}
        self._ended: deque[int] = deque(maxlen=_ENDED_MAX)
        self._changed = asyncio.Event()

    async def describe(self) -> bytes:
        return self._host.join_fields

    async def _join(self) -> tuple[bytes, bytes]:
        join, joined = await super()._join()
        if not wire.parse(joined, _JOINED)[5]:
            await self._leave()
            raise Error("the process manager waits for the cluster's feature `runs`; finish the upgrade of the nodes")
        return join, joined

    async def run(self) -> None:
        """Raises if the node rejects the process manager or the token. When cancelled, it stops gracefully."""
        serving, ticking = asyncio.create_task(self._serve()), asyncio.create_task(self._tick())
        try:
            await asyncio.shield(serving)
        except asyncio.CancelledError:
            await self._drain(serving)
            raise
        finally:
            sessions = dict(self._sessions)
            try:
                await cancel(serving, ticking, *sessions.values())
            finally:
                self._host.attempts.close()
            await asyncio.gather(*[session.leave() for session in sessions])

    async def _tick(self) -> None:
        while True:
            await asyncio.sleep(1)
            self._host.attempts.tick()

    async def _serve(self) -> None:
        while True:
            join, joined = await self.join()
            *_, shard_count, release, warning = wire.parse(joined, _JOINED)
            if warning:
                log.warning("%s: %s", self.name, warning.decode(errors="replace"))
            with contextlib.suppress(NotFound):
                await self._keep_sessions(shard_count, wire.text(1, self.name) + wire.number(2, self._id)
                                          + wire.blob(3, join) + wire.number(4, release))
            await asyncio.sleep(pause(5))

    async def _keep_sessions(self, shard_count: int, identity: bytes) -> None:
        """Raises `NotFound` if the worker has to join again."""
        failures, said = 0, ""
        while True:
            self._changed.clear()
            for session, task in list(self._sessions.items()):
                if task.done():
                    del self._sessions[session]
                    self._ended.append(session.id)
                    task.result()
            missing = list(set(range(shard_count)).difference(*(session.shards for session in self._sessions)))
            if not missing:
                await self._changed.wait()
                continue
            # One response covers many shards, and a shard without a leader must not hold up the others.
            shards = random.sample(missing, min(len(missing), _OPENS_AT_ONCE))
            errors = await asyncio.gather(*[self._open(shard, identity) for shard in shards], return_exceptions=True)
            for error in errors:
                if error and (not isinstance(error, Error) or isinstance(error, _LASTING)):
                    raise error
            failures = failures + 1 if all(errors) else 0
            if failures > 1 and str(errors[0]) != said:
                log.warning("%s: %s; retrying", self.name, said := str(errors[0]))
            await asyncio.sleep(pause(failures, 1) if failures else 0)

    async def _open(self, shard: int, identity: bytes) -> None:
        ask = identity + b"".join(wire.number(5, id) for id in self._ended) + wire.number(6, self._draining)
        id, shards = wire.parse(await call(self._host, shard, "Open", ask), [0, wire.MANY])
        shards = shards or [shard]
        for session in self._sessions:
            if session.id == id:
                session.shards = shards
                return
        session = Session(self._host, id, shards, self._changed)
        if self._draining:
            session.announce_leaving()
        self._sessions[session] = asyncio.create_task(session.run())
        self._sessions[session].add_done_callback(lambda _: self._changed.set())

    async def _drain(self, serving: asyncio.Task[None]) -> None:
        """Lets runs and steps finish. A thread cannot be stopped, so the worker keeps its leases until it has ended."""
        self._draining = True
        for session in self._sessions:
            session.announce_leaving()
        attempts, grace, now = self._host.attempts, self._host.member.grace, asyncio.get_running_loop().time
        runs_end = now() + (_consumer.DRAIN_SECONDS if grace is None else grace)
        steps_end = now() + (STEP_GRACE_SECONDS if grace is None else grace)
        last_running, is_overdue = -math.inf, False
        while not serving.done():
            threads = [attempt for attempt in attempts.running if not attempt.task]
            if threads or attempts.running and now() < steps_end:
                last_running = now()
            else:
                is_busy = attempts.unconfirmed() or any(session.is_busy for session in self._sessions)
                is_given_up = attempts.running or now() >= max(runs_end, last_running + _AFTER_STEP_SECONDS)
                if not is_busy or is_given_up:
                    break
            if threads and now() >= steps_end:
                if not is_overdue:
                    log.warning("%s is stopping, and waits for the threads of %s, so that no other worker starts a "
                                "second copy", self.name, _listed(threads))
                is_overdue = True
                for attempt in threads:
                    attempt.abort()
            await asyncio.sleep(.02)
        if abandoned := [*attempts.running, *attempts.unconfirmed()]:
            log.warning("%s stops, and gives up %s; another worker will call that again", self.name, _listed(abandoned))
        if count := sum(port.execution.is_busy for session in self._sessions for port in session.runs.values()):
            log.info("%s stops, and leaves %d unfinished runs to other workers", self.name, count)
