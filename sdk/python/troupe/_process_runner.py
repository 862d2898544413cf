"""Runs a process manager with the command ids and the progress entity of those in the node (actors/process)."""
from __future__ import annotations

import asyncio
import contextlib
import functools
import itertools
import json
import logging
import struct
from collections import deque
from typing import Any, NamedTuple

from . import _wire as wire
from ._aggregate import Command, Query
from ._client import AsyncClient
from ._errors import BadRequest, Conflict, Error, Forbidden, NotFound, Refused, TooLarge, Unauthenticated
from ._feed import label
from ._link import cancel, pause
from ._process import Process
from ._results import Cursor, Position, Sent, Stored

log = logging.getLogger("troupe")
KEEP_SECONDS = 1.0
TAKE_OVER_SECONDS = 3.0
_EVENTS_MAX = 4096  # that are read and not done
_BYTES_MAX = 32 << 20
_PASSED_MAX = 10000  # offsets of other events after which the place is kept


def key_of(name: str) -> int:
    """The low half of MurmurHash64A with seed 0 (runtime/base/hash.h)."""
    data, m, mask = name.encode(), 0xc6a4a7935bd1e995, (1 << 64) - 1
    h = len(data) * m & mask
    for at in range(0, len(data), 8):
        k = int.from_bytes(data[at:at + 8], "little")
        if at + 8 <= len(data):
            k = k * m & mask
            k = (k ^ k >> 47) * m & mask
        h = (h ^ k) * m & mask
    h = (h ^ h >> 47) * m & mask
    return (h ^ h >> 47) & 0xffffffff


def command_id(key: int, event: Stored[Any], number: int, partings: list[list[int]]) -> bytes:
    shard, offset = event.position
    history = sum(offset > (parting[shard] if shard < len(parting) else 0) for parting in partings)
    place = struct.pack(">IQH", key, shard << 48 | offset, event.index)
    return place + struct.pack("<H", number | (history & 63) << 10)


class _Progress(NamedTuple):
    seq: int
    offsets: dict[int, int]
    skipped: set[Position]
    partings: list[list[int]]


async def _progress(process: Process, client: AsyncClient) -> _Progress:
    try:
        answer = await client._query(process.name, Query.json("process", "Offsets"))
    except NotFound:
        return _Progress(0, {}, set(), [])
    found = json.loads(answer.payload)
    return _Progress(answer.seq, {shard: int(at) for shard, at in enumerate(found["offsets"]) if int(at)},
                     {Position(one["shard"], int(one["offset"])) for one in found["skipped"]},
                     [list(map(int, one["offsets"])) for one in found["parted"]])


class _Overtaken(Exception):
    """Another worker has saved progress, or the cluster was recovered."""


class _Term:
    """The time in which this worker is the active one."""

    def __init__(self, process: Process, client: AsyncClient, progress: _Progress) -> None:
        self._process, self._client, self._progress = process, client, progress
        self._key = key_of(process.name)
        self._read = Cursor(Cursor().moved(progress.offsets))
        self._entities: dict[tuple[str, str], deque[Stored[bytes]]] = {}  # events that are not done
        self._tasks: set[asyncio.Task[None]] = set()
        self._count = self._bytes = 0
        self._halts: list[int] = []  # the shard of each event that fails
        self._left: dict[int, int] = {}  # in halted shards, the offset behind which events are to be read again
        self._seen: dict[int, int] = {}  # the newest offset of an event in each shard
        self._room = asyncio.Event()
        self._talking = asyncio.Lock()  # to the progress entity

    async def run(self) -> None:
        loops = [asyncio.create_task(self._follow()), asyncio.create_task(self._keep_up())]
        try:
            await asyncio.gather(*loops)
        except asyncio.CancelledError:
            with contextlib.suppress(Error):
                await self._keep(timeout=1)
            raise
        finally:
            await cancel(*loops, *self._tasks)

    async def _follow(self) -> None:
        while True:
            while self._count >= _EVENTS_MAX or self._bytes >= _BYTES_MAX:
                self._room.clear()
                await self._room.wait()
            position = self._read.moved({one: self._left.pop(one) for one in self._left.keys() - self._halts})
            self._read = Cursor(position)
            page = await self._client._page(self._process._interest.filter + wire.number(4, 512), position,
                                            KEEP_SECONDS if self._halts else 20)
            if page.events:
                await self._learn()  # After `cluster recover` these events may need other command ids.
            for event in page.events:
                self._take(event)
            self._read = Cursor(page.position)

    def _take(self, event: Stored[bytes]) -> None:
        shard, offset = event.position
        self._seen[shard] = offset
        if shard in self._halts or shard in self._left:
            self._left.setdefault(shard, offset - 1)
        elif self._process._interest.wants(event):
            entity = event.type, event.id
            if entity not in self._entities:
                self._entities[entity] = deque()
                task = asyncio.create_task(self._see_to(entity))
                self._tasks.add(task)
                task.add_done_callback(self._tasks.discard)
            self._entities[entity].append(event)
            self._count += 1
            self._bytes += len(event.data)

    async def _see_to(self, entity: tuple[str, str]) -> None:
        events = self._entities[entity]
        while events:
            try:
                await self._react(events[0])
            except Exception as error:
                await self._halt(events[0], error)
            self._count -= 1
            self._bytes -= len(events.popleft().data)
            self._room.set()
        del self._entities[entity]

    async def _react(self, event: Stored[bytes]) -> None:
        await self._process._react(event, functools.partial(self._deliver, event))

    async def _halt(self, event: Stored[bytes], error: Exception) -> None:
        """Holds the event's shard until the event succeeds after all, or is to be skipped."""
        name, at = self._process.name, event.position
        if at not in self._progress.skipped:
            log.error("%s stops at %s, %s: %r; troupe process skip %s %s leaves that event out",
                      name, at, label(event), error, name, at, exc_info=error)
        self._halts.append(at.shard)
        for beat in itertools.count(1):
            if at in self._progress.skipped:
                log.warning("%s skips %s, %s: %r", name, at, label(event), error)
                break
            await asyncio.sleep(KEEP_SECONDS)
            if beat in (1, 3, 7, 15) or beat % 30 == 0:
                with contextlib.suppress(Exception):
                    await self._react(event)
                    log.info("%s goes on at %s", name, at)
                    break
        self._halts.remove(at.shard)

    async def _deliver(self, event: Stored[bytes], number: int, id: str, command: Command[Any]) -> Sent[Any]:
        chosen = command_id(self._key, event, number, self._progress.partings)
        # Settled, and with a fixed content: an upgrade may fill the command in another way.
        options = wire.text(13, str(event.position)) + wire.number(15, 1) + wire.number(16, 1)
        options += wire.text(19, event.traceparent)
        tries = 0
        while True:
            try:
                return await self._client._send(id, command, chosen, options)
            except Refused:
                raise
            except (BadRequest, TooLarge) as error:
                raise Refused(str(error)) from None
            except Error as error:
                if tries % 100 == 1:
                    log.warning("%s tries again and again: %s to %s/%s: %r",
                                self._process.name, command.name, command.type, id, error)
            tries += 1
            await asyncio.sleep(pause(tries, 1))

    async def _learn(self) -> None:
        async with self._talking:
            now = await _progress(self._process, self._client)
            if (now.offsets, now.partings) != (self._progress.offsets, self._progress.partings):
                raise _Overtaken
            self._progress = now

    async def _keep_up(self) -> None:
        while True:
            await asyncio.sleep(KEEP_SECONDS)
            try:
                await self._keep()
            except Conflict:
                await self._learn()  # A skip moves the sequence number too.
            if self._halts:
                await self._learn()

    async def _keep(self, timeout: float | None = None) -> None:
        async with self._talking:
            kept, reached = self._progress.offsets, {**self._read.offsets, **self._left}
            for events in self._entities.values():
                shard, offset = events[0].position
                reached[shard] = min(reached[shard], offset - 1)
            moved = {shard: at for shard, at in sorted(reached.items()) if at > kept.get(shard, 0)}
            # Saving moves the log as well, which alone is no reason to save again.
            if any(max(self._seen.get(shard, 0), at - _PASSED_MAX) > kept.get(shard, 0) for shard, at in moved.items()):
                reach = Command.json("process", "Reach", {"shards": list(moved), "offsets": list(moved.values())})
                sent = await self._client.send(self._process.name, reach, expected=self._progress.seq, timeout=timeout)
                self._progress = self._progress._replace(seq=sent.seq, offsets={**kept, **moved})


async def _stand_by(process: Process, client: AsyncClient) -> None:
    """Returns when there are events, and nobody gets on with them."""
    before, now = None, await _progress(process, client)
    while before is None or before.offsets != now.offsets:
        position, filter = Cursor().moved(now.offsets), process._interest.filter + wire.number(4, 1)
        while not (page := await client._page(filter, position, 20)).events:
            position = page.position
        await asyncio.sleep(TAKE_OVER_SECONDS)
        before, now = now, await _progress(process, client)


async def run_process(process: Process, client: AsyncClient) -> None:
    while True:
        try:
            with contextlib.suppress(_Overtaken):
                await _Term(process, client, await _progress(process, client)).run()
            log.info("%s stands by: another worker runs it", process.name)
            await _stand_by(process, client)
            log.info("%s takes over", process.name)
        except (Unauthenticated, Forbidden):
            raise
        except Error as error:
            log.warning("%s: %s; it begins again at its saved progress", process.name, error)
            await asyncio.sleep(KEEP_SECONDS)
