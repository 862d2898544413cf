"""Applies events to one generation of a projection's tables in transactions, and manages parked (failed) events."""
from __future__ import annotations

import contextlib
import json
import logging
import os
import time
from collections.abc import Iterator, Sequence
from typing import Any

from ._consumer import Delivery, consumer_name
from ._database import Connection, is_contention, is_outage
from ._delete import CHANGED, DELETED
from ._errors import Refused
from ._feed import decode_notice, label
from ._generations import TORN, Definition, Generations, Json, Stale, parts_of
from ._results import Cursor, Position, Stored
from ._shadow import CannotShadow, Shadow

log = logging.getLogger("troupe")
_ONE = "name = ? AND shard = ? AND event_offset = ? AND event_index = ?"
_ALL = "name = ? AND shard >= 0"  # Rows with a negative shard are the markers of `_guarded`.
_COLUMNS = "(name, shard, event_offset, event_index, event)"


class Replaced(Exception):
    """The generation that was to be written is no longer the live one, or no longer being rebuilt."""


class EventFailed(RuntimeError):
    def __init__(self, index: int, text: str) -> None:
        super().__init__(text)
        self.index = index


def _moved(position: str, delivery: Delivery) -> str:
    """`position` with the delivery's shards at its end; raises Stale unless they are at its beginning."""
    at, begin = Cursor(position), Cursor(delivery.from_)
    if any(at[shard] != begin[shard] for shard in delivery.shards):
        raise Stale(position)
    parts, ends = dict(enumerate(parts_of(position))), dict(enumerate(parts_of(delivery.to)))
    parts.update({shard: ends.get(shard, "") for shard in delivery.shards})
    rest = ".".join(parts.get(shard, "") for shard in range(max(parts, default=0) + 1)).rstrip(".")
    return rest and "f2." + rest


def _parked_text(event: Stored[bytes], error: str, attempts: int) -> str:
    return json.dumps({
        "shard": event.position.shard, "offset": event.position.offset, "index": event.index, "type": event.type,
        "id": event.id, "seq": event.seq, "event": event.name, "version": event.version, "timeMs": event.time_ms,
        "attempts": attempts, "parkedMs": int(time.time() * 1000), "error": error,
        "payload": event.data.decode(errors="replace"),
        "envelope": {"commandId": event.command_id.hex(), "tags": event.tags, "dependsOn": event.depends_on,
                     "by": event.by, "traceparent": event.traceparent, "metadata": event.metadata,
                     "together": event.together, "togetherEvents": event.together_events}})


def _parked_event(one: Json) -> Stored[bytes]:
    more = one["envelope"]
    return Stored(one["payload"].encode(), one["type"], one["id"], one["seq"], one["event"], one["version"],
                  one["timeMs"], Position(one["shard"], one["offset"]), one["index"], bytes.fromhex(more["commandId"]),
                  tuple(more["tags"]), more["dependsOn"], "", more["by"], more["traceparent"], more.get("metadata", {}),
                  more.get("together", ""), more.get("togetherEvents", 0))


class Tables(Generations):
    """An instance writes either the live tables or one shadow. `strict`: a slip is an error, as in the test kit."""

    def __init__(self, definition: Definition, db: Connection, strict: bool = False) -> None:
        super().__init__(definition, db)
        self._strict = strict
        self._shadow: Shadow | None = None
        self._writer, self._parked = db, "troupe_parked"  # `_open` replaces both with those of the shadow.
        self._cannot_shadow = ""  # why, even if the function has caught the error
        self._turns = 0  # After a deadlock, so many more deliveries take the exclusive lock.

    def close(self) -> None:
        if self._writer is not self.db:
            self._writer.close()
        self.db.close()

    def _open(self, generation: Json) -> None:
        """Connects to the shadow tables if the generation is a rebuild."""
        if len(self._existing) < 3:
            self.read()
        if "place" in generation and not self._shadow:
            shadow = self._shadow_at(generation["place"])
            self._writer, self._shadow, self._parked = shadow.connect(), shadow, shadow.prefix + "troupe_parked"

    def progress(self, generation: Json) -> tuple[str, int]:
        """The position, and the number of parked events."""
        self._open(generation)
        with self._writer.transaction():
            if not self._writer.sqlite:
                self._lock(self._writer, generation.get("place", self.name))
            return self._position(generation), self._count_parked()

    def _count_parked(self) -> int:
        return int(self._writer.column(f"SELECT count(*) FROM {self._parked} WHERE {_ALL}", self.name)[0])

    def _position(self, generation: Json, last: bool = False) -> str:
        row = self._row(self._writer, self._shadow.prefix if self._shadow else None, lock=last)
        if not row or not self._shadow and (
                row[1] not in (0, generation["version"])
                or self._stored_state().get("live", {}).get("generation") != generation["generation"]):
            raise Replaced("the projection's tables were replaced by a rebuild")
        if row[0] == TORN or not last and self._writer.column(
                f"SELECT 1 FROM {self._parked} WHERE name = ? AND shard < 0", self.name):
            raise RuntimeError("the function committed the transaction, which it must not do, so events may be half "
                               "applied; fix the function and run: "
                               f"troupe projection rebuild {consumer_name(self.name)}")
        return row[0]

    @contextlib.contextmanager
    def _guarded(self) -> Iterator[None]:
        """Detects a function that ends the transaction: a marker row survives its commit, and not its rollback."""
        db, marker = self._writer, (self.name, -1, int.from_bytes(os.urandom(6), "big"), 0)
        db.execute(f"INSERT INTO {self._parked} {_COLUMNS} VALUES (?, ?, ?, ?, '')", *marker)
        with db.watching(self._found_other_connection):
            yield
        db.execute(f"DELETE FROM {self._parked} WHERE {_ONE}", *marker)
        if db.changed != 1:
            raise RuntimeError("the function rolled the transaction back, which it must not do")

    def _found_other_connection(self, sql: str) -> None:
        text = (f"the function writes through another connection ({sql:.60}), outside of the projection's transaction, "
                "so a retry repeats that write. Give `connect` the ORM's Engine, sessionmaker or connection, and use "
                "the function's second argument")
        if self._shadow:
            self._cannot_shadow = text
        if self._shadow or self._strict:
            raise RuntimeError(text)
        if not self.definition.has_warned:
            self.definition.has_warned = True
            log.warning("projection %s: %s", self.name, text)

    def _run(self, handle: Any, events: Sequence[tuple[int, Stored[bytes]]]) -> None:
        interest, self._cannot_shadow = self.definition.interest, ""
        for index, event in events:
            try:
                if notify := self.definition.notices.get(event.name):
                    notify(decode_notice(event), handle)
                    self._writer.end_event()
                elif event.name not in (DELETED, CHANGED) and interest.wants(event):
                    self.definition.function(interest.decode(event), handle)
                    self._writer.end_event()
            except Exception as error:
                why = self._cannot_shadow or self._shadow and self._shadow.explain(error)
                if why:
                    raise CannotShadow(why) from error
                raise EventFailed(index, f"{label(event)}: {error!r}") from error
            if self._cannot_shadow:
                raise CannotShadow(self._cannot_shadow)

    def _drop_parked_of(self, notices: Sequence[Stored[bytes]]) -> None:
        """Drops the parked events that were deleted or changed, because they hold their old payloads."""
        ends = {(one.type, one.id): one.position.offset for one in notices if one.name == DELETED}
        changed = {(one.type, one.id, seq) for one in notices for seq in json.loads(one.data).get("seqs", ())}
        for one in map(json.loads, self._writer.column(f"SELECT event FROM {self._parked} WHERE {_ALL}", self.name)):
            if one["event"] not in (DELETED, CHANGED) and (one["offset"] <= ends.get((one["type"], one["id"]), 0) or
                                                           (one["type"], one["id"], one["seq"]) in changed):
                self._writer.execute(f"DELETE FROM {self._parked} WHERE {_ONE}", self.name, one["shard"],
                                     one["offset"], one["index"])

    def apply(self, generation: Json, delivery: Delivery) -> int:
        """Applies a delivery, and returns the number of parked events."""
        for tries in range(1, 6):
            try:
                return self._apply(generation, delivery)
            except Exception as error:
                if not is_contention(error) or tries == 5:
                    raise
                self._turns = 100
                time.sleep(tries / 100)
        raise AssertionError

    def _apply(self, generation: Json, delivery: Delivery) -> int:
        self._open(generation)
        db = self._writer
        parks, self._turns = {index for index, _, _ in delivery.park}, max(0, self._turns - 1)
        with db.transaction() as handle:
            self._lock(db, generation.get("place", self.name), self.definition.parallel and not self._turns)
            position = self._position(generation)
            _moved(position, delivery)
            if events := [one for one in enumerate(delivery.events) if one[0] not in parks]:
                if self._shadow:
                    self._shadow.enter()
                with self._guarded():
                    self._run(handle, events)
                if self._shadow:
                    self._shadow.leave()
            if not position:  # Another program may have emptied the tables.
                db.execute(f"DELETE FROM {self._parked} WHERE name = ?", self.name)
            for index, error, attempts in delivery.park:
                event = delivery.events[index]
                db.execute(f"INSERT INTO {self._parked} {_COLUMNS} VALUES (?, ?, ?, ?, ?) ON CONFLICT DO NOTHING",
                           self.name, *event.position, event.index, _parked_text(event, error, attempts))
            if notices := [event for event in delivery.events if event.name in (DELETED, CHANGED)]:
                self._drop_parked_of(notices)
            position = _moved(self._position(generation, last=True), delivery)
            if self._shadow:
                db.execute(f"UPDATE {self._shadow.prefix}troupe_positions SET position = ? WHERE name = ?",
                           position, self.name)
            else:
                self._store_position(position, generation["version"])
            return self._count_parked()

    def blames_event(self, error: EventFailed) -> bool:
        """Returns False if the database has failed, in which case the event must not be parked."""
        return not is_contention(error) and not is_outage(error) and self.is_alive()

    def is_alive(self) -> bool:
        return self._writer.is_alive()

    # ---- parked events

    def parked(self, limit: int) -> Json:
        with self.db.transaction():
            rows = self.db.column(f"SELECT event FROM troupe_parked WHERE {_ALL} ORDER BY shard, "
                                  "event_offset, event_index LIMIT ?", self.name, limit)
            count = self._count_parked()
        shown, budget = [], 200_000  # An answer must fit one message.
        for one in map(json.loads, rows):
            del one["envelope"]
            with contextlib.suppress(ValueError):
                one["payload"] = json.loads(one["payload"]) if len(one["payload"]) < 20_000 else None
            if (budget := budget - len(json.dumps(one))) < 0:
                break
            shown.append(one)
        return {"count": count, "parked": shown}

    def _chosen(self, which: Sequence[int] | None) -> list[tuple[Any, ...]]:
        keys = self.db.execute("SELECT name, shard, event_offset, event_index FROM troupe_parked WHERE "
                               + (_ONE if which else _ALL) + " ORDER BY 2, 3, 4", self.name, *which or ())
        if which and not keys:
            raise Refused(f"{self.name} has no parked event at {which[0]}:{which[1]} with the index {which[2]}")
        return keys

    def drop(self, which: Sequence[int] | None) -> Json:
        with self.db.transaction():
            self._lock(self.db, self.name)
            keys = self._chosen(which)
            for key in keys:
                self.db.execute("DELETE FROM troupe_parked WHERE " + _ONE, *key)
        return {"dropped": len(keys)}

    def redrive(self, which: Sequence[int] | None) -> Json:
        live, counts = self.read()[0]["live"], {"applied": 0, "failed": 0}
        if not self.definition.writes(live):
            raise Refused(f"the tables of {self.name} are at version {live['version']}, and this worker has "
                          f"{self.definition.version}")
        with self.db.transaction():
            keys = self._chosen(which)
        for key in keys:
            try:
                with self.db.transaction() as handle:
                    self._lock(self.db, self.name)
                    at = Cursor(self._position(live))
                    for text in self.db.column("SELECT event FROM troupe_parked WHERE " + _ONE, *key):
                        self.db.execute("DELETE FROM troupe_parked WHERE " + _ONE, *key)
                        one = json.loads(text)
                        if key[2] <= at[key[1]]:  # Otherwise the feed brings it again.
                            with self._guarded():
                                self._run(handle, [(0, _parked_event(one))])
                        counts["applied"] += 1
            except EventFailed as error:
                if not self.blames_event(error):
                    raise
                counts["failed"] += 1
                one.update(error=str(error), attempts=one["attempts"] + 1)
                with self.db.transaction():
                    self.db.execute("UPDATE troupe_parked SET event = ? WHERE " + _ONE, json.dumps(one), *key)
        return counts
