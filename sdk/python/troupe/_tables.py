"""Applies events to one generation of a projection's tables in transactions, and manages parked (failed) events."""
import contextlib
import json
import logging
import os
import time
from collections.abc import Sequence
from typing import Any

from . import _bookkeeping as bookkeeping
from ._consumer import Delivery
from ._database import Connection, is_contention, is_outage
from ._delete import CHANGED, DELETED
from ._errors import Refused
from ._feed import decode_notice, label
from ._results import Cursor, Position, Stored
from ._scripts import CheckFailed, Json, run_steps, shadow_file

log = logging.getLogger("troupe")
REPLACED = "the projection's tables were replaced by a rebuild"


class Stale(Exception):
    """The tables are not where a delivery begins. The argument is their position."""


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
    parts, ends = (dict(enumerate(one.split(".")[1:])) for one in (position, delivery.to))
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
                     "together": event.together, "togetherEvents": event.together_events,
                     **({"dataVersion": event._data_version} if event._data_version else {})}})


def _parked_event(one: Json) -> Stored[bytes]:
    more = one["envelope"]
    event = Stored(one["payload"].encode(), one["type"], one["id"], one["seq"], one["event"], one["version"],
                   one["timeMs"], Position(one["shard"], one["offset"]), one["index"], bytes.fromhex(more["commandId"]),
                   tuple(more["tags"]), more["dependsOn"], "", more["by"], more["traceparent"],
                   more.get("metadata", {}), more.get("together", ""), more.get("togetherEvents", 0))
    event._data_version = more.get("dataVersion", 0)
    return event


def _key(parked: Json) -> list[int]:
    return [parked["shard"], parked["offset"], parked["index"]]


class Tables:
    """A connection that writes the live tables or those of a rebuild. `writer` has the node's statements for that."""

    def __init__(self, definition: bookkeeping.Definition, db: Connection, strict: bool = False) -> None:
        self.definition, self.db = definition, db
        self._given = db
        self._strict = strict  # A write through another connection is an error, as in a rebuild or the test kit.
        self._stray = ""  # the text of that error, even if the function has caught it
        self._turns = 0  # After a deadlock, so many more deliveries take the exclusive lock.

    def close(self) -> None:
        for db in {self.db, self._given}:
            db.close()

    def _open(self, writer: Json) -> Connection:
        if "file" in writer and self.db is self._given:
            os.stat(shadow_file(writer["file"]))  # Opening would create it.
            with contextlib.ExitStack() as stack:
                other = stack.enter_context(contextlib.closing(self.db.open_file(writer["file"])))
                run_steps(other, writer["connect"])
                self.db, _ = other, stack.pop_all()
        return self.db

    def _position(self, sql: str) -> str:
        if not (found := self.db.column(sql)):
            raise Replaced(REPLACED)
        return str(found[0])

    def _count(self, writer: Json) -> int:
        return int(self.db.column(writer["count"])[0])

    def _parked(self, writer: Json, limit: int = 2**31 - 1) -> list[Json]:
        return list(map(json.loads, self.db.column(writer["events"], limit)))

    def progress(self, writer: Json) -> tuple[str, int]:
        """The position, and the number of parked events."""
        with self._open(writer).transaction():
            run_steps(self.db, writer["read"])
            return self._position(writer["position"]), self._count(writer)

    def _found_other_connection(self, sql: str) -> None:
        text = (f"the function writes through another connection ({sql:.60}), outside of the projection's transaction, "
                "so a retry repeats that write. Give `connect` the ORM's Engine, sessionmaker or connection, and use "
                "the function's second argument")
        if self._strict:
            self._stray = text
            raise RuntimeError(text)
        if not self.definition.has_warned:
            self.definition.has_warned = True
            log.warning("projection %s: %s", self.definition.name, text)

    def _run(self, writer: Json, handle: Any, events: Sequence[tuple[int, Stored[bytes]]]) -> None:
        interest, self._stray = self.definition.interest, ""
        run_steps(self.db, writer["enter"])
        with self.db.watching(self._found_other_connection):
            for index, event in events:
                try:
                    if notify := self.definition.notices.get(event.name):
                        notify(decode_notice(event), handle)
                        self.db.end_event()
                    elif event.name not in (DELETED, CHANGED) and interest.wants(event):
                        self.definition.function(interest.decode(event), handle)
                        self.db.end_event()
                except Exception as error:
                    if not self._stray:
                        raise EventFailed(index, f"{label(event)}: {error!r}") from error
                    raise CheckFailed("unfit", self._stray) from error
        if self._stray and "store" in writer:  # The test kit lets a function catch that error.
            raise CheckFailed("unfit", self._stray)
        run_steps(self.db, writer["leave"])

    def fill(self, events: Sequence[Stored[bytes]]) -> None:
        """For the test kit: makes the tables of this version, and applies events without a position."""
        definition = self.definition
        position, version, _, _ = bookkeeping.read(self.db, definition.name)
        reset = definition.own["reset"] or [f'DELETE FROM "{table}"' for table in reversed(definition.tables)]
        if position == "" and version < definition.version and reset:
            with self.db.transaction():
                for sql in reset:
                    self.db.execute(sql)
                self.db.execute("DELETE FROM troupe_positions WHERE name = ?", definition.name)
        bookkeeping.create(self.db, definition)
        with self.db.transaction() as handle:
            self._run({"enter": [{"sql": "INSERT INTO troupe_projections VALUES ('', '')"}], "leave": []},
                      handle, list(enumerate(events)))
            self.db.execute("DELETE FROM troupe_projections WHERE name = ''")
            if self.db.changed != 1:
                raise RuntimeError("the function rolled the transaction back, which it must not do")

    def _drop_parked_of(self, writer: Json, notices: Sequence[Stored[bytes]]) -> None:
        """Drops the parked events that were deleted or changed, because they hold their old payloads."""
        ends = {(one.type, one.id): one.position.offset for one in notices if one.name == DELETED}
        changed = {(one.type, one.id, seq) for one in notices for seq in json.loads(one.data).get("seqs", ())}
        for one in self._parked(writer):
            if one["event"] not in (DELETED, CHANGED) and (one["offset"] <= ends.get((one["type"], one["id"]), 0) or
                                                           (one["type"], one["id"], one["seq"]) in changed):
                self.db.execute(writer["unpark"], *_key(one))

    def apply(self, writer: Json, delivery: Delivery) -> int:
        """Applies a delivery, and returns the number of parked events."""
        for tries in range(1, 6):
            try:
                return self._apply(writer, delivery)
            except Exception as error:
                if not is_contention(error) or tries == 5:
                    raise
                self._turns = 100
                time.sleep(tries / 100)
        raise AssertionError

    def _apply(self, writer: Json, delivery: Delivery) -> int:
        db, parks, self._turns = self._open(writer), {one[0] for one in delivery.park}, max(0, self._turns - 1)
        with db.transaction() as handle:
            run_steps(db, writer["share" if self.definition.parallel and not self._turns else "lock"])
            _moved(self._position(writer["position"]), delivery)
            if events := [one for one in enumerate(delivery.events) if one[0] not in parks]:
                self._run(writer, handle, events)
            if not (position := self._position(writer["lastPosition"])):  # Another program may have emptied the tables.
                db.execute(writer["unparkAll"])
            for index, error, attempts in delivery.park:
                event = delivery.events[index]
                db.execute(writer["park"], *event.position, event.index, _parked_text(event, error, attempts))
            if notices := [event for event in delivery.events if event.name in (DELETED, CHANGED)]:
                self._drop_parked_of(writer, notices)
            db.execute(writer["store"], _moved(position, delivery))
            return self._count(writer)

    def blames_event(self, error: EventFailed) -> bool:
        """Returns False if the database has failed, in which case the event must not be parked."""
        return not is_contention(error) and not is_outage(error) and self.db.is_alive()

    # ---- parked events

    def parked(self, writer: Json, limit: int) -> Json:
        with self.db.transaction():
            events, count = self._parked(writer, limit), self._count(writer)
        shown, budget = [], 200_000  # An answer must fit one message.
        for one in events:
            del one["envelope"]
            with contextlib.suppress(ValueError):
                one["payload"] = json.loads(one["payload"]) if len(one["payload"]) < 20_000 else None
            if (budget := budget - len(json.dumps(one))) < 0:
                break
            shown.append(one)
        return {"count": count, "parked": shown}

    def _chosen(self, writer: Json, which: list[int] | None) -> list[list[int]]:
        if which and not self.db.execute(writer["event"], *which):
            raise Refused("{} has no parked event at {}:{} with the index {}".format(self.definition.name, *which))
        return [which] if which else list(map(list, self.db.execute(writer["keys"])))

    def drop(self, writer: Json, which: list[int] | None) -> Json:
        with self.db.transaction():
            run_steps(self.db, writer["lock"])
            for key in (keys := self._chosen(writer, which)):
                self.db.execute(writer["unpark"], *key)
        return {"dropped": len(keys)}

    def redrive(self, writer: Json, which: list[int] | None) -> Json:
        counts = {"applied": 0, "failed": 0}
        with self.db.transaction():
            keys = self._chosen(writer, which)
        for key in keys:
            try:
                with self.db.transaction() as handle:
                    run_steps(self.db, writer["lock"])
                    at = Cursor(self._position(writer["position"]))
                    for one in map(json.loads, self.db.column(writer["event"], *key)):
                        self.db.execute(writer["unpark"], *key)
                        if key[1] <= at[key[0]]:  # Otherwise the feed brings it again.
                            self._run(writer, handle, [(0, _parked_event(one))])
                        counts["applied"] += 1
            except EventFailed as error:
                if not self.blames_event(error):
                    raise
                counts["failed"] += 1
                one.update(error=str(error), attempts=one["attempts"] + 1)
                with self.db.transaction():
                    self.db.execute(writer["repark"], json.dumps(one), *key)
        return counts
