"""A projection's transactions in its database. docs/worker-projections.md has the layout, which TypeScript shares."""
from __future__ import annotations

import contextlib
import functools
import hashlib
import json
import logging
import os
import re
import socket
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

from ._consumer import Delivery
from ._database import Connection, is_contention, is_outage
from ._errors import BadRequest, Refused
from ._feed import Interest, label
from ._results import Cursor, Position, Stored
from ._shadow import PARKED, POSITIONS, CannotShadow, PostgresShadow, Schema, Shadow, SqliteShadow

log = logging.getLogger("troupe")
Json = dict[str, Any]
TORN = "torn: the function committed part of a page; rebuild"
_PROJECTIONS = "troupe_projections (name TEXT PRIMARY KEY, state TEXT NOT NULL)"
_CREATED = re.compile(r'\bCREATE\s+(?:\w+\s+)?TABLE\s+(?:IF\s+NOT\s+EXISTS\s+)?(?:\S+?\.)?["`[]?(\w+)', re.I)
_NO_MARK = "-000000"
_ONE = "name = ? AND shard = ? AND event_offset = ? AND event_index = ?"


@dataclass
class Definition:
    """What `@projection` was given."""

    name: str
    interest: Interest
    function: Callable[[Stored[Any], Any], object]
    schema: Schema
    source: str
    version: int = 1
    parallel: bool = False
    warned: set[str] = field(default_factory=set)

    @functools.cached_property
    def claim(self) -> Json:
        """What a generation of the tables is made of."""
        setup, _, tables = self.schema
        names = {name.lower() for name in (*_CREATED.findall("\n".join(setup)), *tables)}
        return {"version": self.version, "types": sorted(self.interest.models), "tag": self.interest.tag,
                "source": self.source, "tables": sorted(names),
                "shape": _hash(" ".join(" ".join([*setup, *tables]).split()))}

    def writes(self, generation: Json) -> bool:
        """A projection is known by its tables, or if it names none, by where it is defined."""
        mine = self.claim
        if any(generation.get(key) != mine[key] for key in ("version", "types", "tag")):
            return False
        if generation["tables"] and mine["tables"]:
            return not set(mine["tables"]).isdisjoint(generation["tables"])
        return generation["source"] in ("", mine["source"])

    def builds(self, generation: Json | None) -> bool:
        return generation is not None and self.writes(generation) and generation["shape"] == self.claim["shape"]


class Stale(Exception):
    """The tables are not where a delivery begins. The argument is their position."""


class Replaced(Exception):
    """The generation that was to be written is no longer the live one, or no longer being rebuilt."""


class EventFailed(RuntimeError):
    def __init__(self, index: int, text: str) -> None:
        super().__init__(text)
        self.index = index


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:12]


def _parts(position: str) -> list[str]:
    return position.split(".")[1:]


def _fenced(position: str) -> str:
    """Packages that know no versions can read this form for `wait`, but no node lets them go on from it."""
    parts = _parts(position) or [""]
    return ".".join(["f1", parts[0] if "-" in parts[0] else (parts[0] or "0") + _NO_MARK, *parts[1:]])


def _is_fenced(position: str) -> bool:
    return position.startswith("f1.") and "-" in position


def _unfenced(position: str) -> str:
    if not _is_fenced(position):
        return position
    rest = re.sub(f"^0?{_NO_MARK}|{_NO_MARK}", "", position[3:])
    return rest and "f2." + rest


def _moved(position: str, delivery: Delivery) -> str:
    """`position` with the delivery's shards at its end; raises Stale unless they are at its beginning."""
    at, begin = Cursor(position), Cursor(delivery.from_)
    if any(at[shard] != begin[shard] for shard in delivery.shards):
        raise Stale(position)
    parts, ends = dict(enumerate(_parts(position))), dict(enumerate(_parts(delivery.to)))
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
                     "by": event.by, "traceparent": event.traceparent}})


def _parked_event(one: Json) -> Stored[bytes]:
    more = one["envelope"]
    return Stored(one["payload"].encode(), one["type"], one["id"], one["seq"], one["event"], one["version"],
                  one["timeMs"], Position(one["shard"], one["offset"]), one["index"], bytes.fromhex(more["commandId"]),
                  tuple(more["tags"]), more["dependsOn"], "", more["by"], more["traceparent"])


class Tables:
    """A projection on one connection, used by one thread.

    Its state, in troupe_projections: `id`, random; `live` and `next`, each a `generation` and its claim; `last`, the
    highest generation so far; `createdMs`; `aborted`, a version that does not start a rebuild by itself; and `gone`,
    the position that is of another history, with the reason. `next` also has `place`, the name of its shadow, and
    `awaited`, which makes `wait` wait for it.
    """

    def __init__(self, definition: Definition, db: Connection, strict: bool = False) -> None:
        self.definition, self.name, self.db, self._strict = definition, definition.name, db, strict
        self._shadow: Shadow | None = None
        self._writer = db
        self._cannot_shadow = ""  # why, even if the function has caught the error
        self._turns = 0  # deliveries that are still to take turns, after a deadlock
        self._existing: set[str] = set()
        self._home = ""  # the file or schema
        self._versioned = False  # troupe_positions has the column `version`

    def close(self) -> None:
        if self._writer is not self.db:
            self._writer.close()
        self.db.close()

    # ---- the layout

    def forget_layout(self) -> None:
        """After a failure: somebody may have dropped the tables."""
        self._existing = set()

    def _inspect(self) -> None:
        if len(self._existing) == 3:
            return
        names = "IN ('troupe_positions', 'troupe_parked', 'troupe_projections')"
        if self.db.sqlite:
            self._home = self.db.column("SELECT file FROM pragma_database_list WHERE name = 'main'")[0] or ""
            rows = self.db.execute("SELECT m.name, c.name FROM sqlite_master m, pragma_table_info(m.name) c "
                                   "WHERE m.name " + names)
        else:
            self._home = self.db.column("SELECT current_schema()")[0] or ""
            rows = self.db.execute(
                "SELECT relname, attname FROM pg_class c JOIN pg_attribute ON attrelid = c.oid JOIN pg_namespace n "
                "ON n.oid = relnamespace WHERE nspname = current_schema() AND relname " + names)
        self._existing, self._versioned = {table for table, _ in rows}, ("troupe_positions", "version") in rows

    def _create_layout(self) -> None:
        """Only what is missing: PostgreSQL asks for the privilege before it looks at IF NOT EXISTS."""
        with self.db.transaction():
            self._inspect()
        if missing := [sql for sql in (POSITIONS, PARKED, _PROJECTIONS) if sql.split()[0] not in self._existing]:
            with self.db.transaction():
                if not self.db.sqlite:
                    self._lock(self.db, "")
                for sql in missing:
                    try:
                        self.db.execute("CREATE TABLE IF NOT EXISTS " + sql)
                    except Exception as error:
                        raise RuntimeError(f"cannot create the table {sql.split()[0]}: {error}; run the projection "
                                           "once as the owner of the schema") from error
            with self.db.transaction():
                self._inspect()

    def _lock(self, db: Connection, key: str, shared: bool = False) -> None:
        """Comes first in a transaction that writes."""
        if db.sqlite:
            db.execute("UPDATE main.troupe_positions SET name = name WHERE 0")
        else:
            db.execute(f"SELECT pg_advisory_xact_lock{'_shared' * shared}(?::bigint)",
                       int(_hash(f"{self._home}/{key}"), 16))

    def _row(self, db: Connection, prefix: str | None = None, lock: bool = False) -> tuple[str, int] | None:
        """The position and version of the live tables, or with a `prefix` of a shadow. Version 0: above 1."""
        version = "version" if self._versioned and prefix is None else "1"
        rows = db.execute(f"SELECT position, {version} AS version FROM {prefix or ''}troupe_positions WHERE name = ?"
                          + " FOR UPDATE" * (lock and not db.sqlite), self.name)
        return (_unfenced(rows[0][0]), 0 if _is_fenced(rows[0][0]) else rows[0][1]) if rows else None

    def _store_position(self, position: str, version: int) -> None:
        if self._versioned:
            self.db.execute("UPDATE troupe_positions SET position = ?, version = ? WHERE name = ?",
                            position, version, self.name)
        else:
            self.db.execute("UPDATE troupe_positions SET position = ? WHERE name = ?",
                            _fenced(position) if version > 1 else position, self.name)

    def _stored_state(self) -> Json:
        rows = self.db.column("SELECT state FROM troupe_projections WHERE name = ?", self.name) if (
            "troupe_projections" in self._existing) else []
        return dict(json.loads(rows[0])) if rows else {}

    def _load(self, lock: bool = False) -> tuple[Json, str | None]:
        """The state and the live position. The row of troupe_positions decides: other programs may have written it."""
        row = self._row(self.db, lock=lock) if "troupe_positions" in self._existing else None
        state = self._stored_state() or {"id": os.urandom(8).hex(), "last": 0, "live": {}, "next": None,
                                         "createdMs": int(time.time() * 1000)}
        version = (row[1] or max(state["live"].get("version", 0), 2)) if row else self.definition.version
        if not row or version != state["live"].get("version"):
            state["last"] += 1
            state.update(live={"generation": state["last"], "version": version}, next=None, aborted=0)
        if version == self.definition.version and "types" not in state["live"]:
            state["live"].update(self.definition.claim)
        return state, row[0] if row else None

    def _save(self, state: Json) -> None:
        self.db.execute("INSERT INTO troupe_projections (name, state) VALUES (?, ?) ON CONFLICT (name) "
                        "DO UPDATE SET state = excluded.state", self.name, json.dumps(state))

    @contextlib.contextmanager
    def _changing(self) -> Iterator[Json]:
        """A transaction that changes the state, while no worker writes the live tables."""
        with self.db.transaction():
            self._lock(self.db, self.name)
            state, position = self._load(lock=True)
            if position is None:
                self.db.execute(f"INSERT INTO troupe_positions (name, position{', version' * self._versioned}) "
                                f"VALUES (?, ''{', 0' * self._versioned})", self.name)
                self._start_over(state["live"]["version"])
            yield state
            self._save(state)

    def _start_over(self, version: int) -> None:
        self._store_position("", version)
        self.db.execute("DELETE FROM troupe_parked WHERE name = ?", self.name)
        for sql in self.definition.schema.setup:
            self.db.execute(sql)

    def identity(self, state: Json) -> str:
        """The same text at all workers that write these tables, and another for a copy of them."""
        if self.db.sqlite:
            shown, where = f"sqlite:{os.path.basename(self._home)}", f"{socket.gethostname()}/{self._home}"
        else:
            with self.db.transaction():
                name, where = self.db.execute(
                    "SELECT current_database(), concat_ws('/', host(inet_server_addr()), current_setting('port'))")[0]
                with contextlib.suppress(Exception), self.db.savepoint():  # Some hosts withhold it.
                    where += "/" + self.db.column("SELECT system_identifier::text FROM pg_control_system()")[0]
            shown = f"postgresql:{name}/{self._home}"
        return re.sub(r"[^!-~]", "_", shown)[:100] + "#" + _hash(f"{state['id']}/{shown}/{where}")

    def read(self) -> tuple[Json, str | None]:
        """The state and the live position; None if there are no tables yet. It writes nothing."""
        with self.db.transaction():
            self._inspect()
            return self._load()

    def prepare(self, first: bool = False) -> Json:
        """Makes the tables, and starts the rebuild that this version needs. Returns the state.

        `first`: the program is starting. Raises BadRequest if the name belongs to another projection.
        """
        self._create_layout()
        with self.db.transaction():
            state, position = self._load()
            settled = position is not None and state == self._stored_state() and not self._must_rebuild(state, first)
        if not settled:
            state = self._rebuild(lambda state: self._must_rebuild(state, first))
        if first:
            self._check_claim(state)
            if state["last"] > 1:
                self.sweep(state)
        return state

    def _check_claim(self, state: Json) -> None:
        rivals = [one for one in (state["live"], state["next"]) if one and one["version"] == self.definition.version]
        if rivals and not any(map(self.definition.writes, rivals)):
            def show(one: Json) -> str:
                return (f"{one['source'] or 'a projection'}, which follows {', '.join(one['types'])}"
                        + f" with the tag {one['tag']}" * bool(one["tag"])
                        + f" and writes {', '.join(one['tables'])}" * bool(one["tables"]))
            raise BadRequest(f"projection {self.name}: in this database the name belongs to {show(rivals[-1])}; this "
                             f"is {show(self.definition.claim)}. Give it another name=, or if it is to replace that "
                             f"projection, version={self.definition.version + 1}")

    # ---- rebuilds

    def _claim(self, state: Json) -> Json:
        """Within a version the source stays, by which the cluster knows the projection even if it has moved."""
        mine = self.definition.claim
        return {**mine, "source": state["live"]["source"]} if self.definition.writes(state["live"]) else mine

    def _can_rebuild(self) -> bool:
        return bool(self.definition.schema.reset or self.definition.schema.tables)

    def _must_rebuild(self, state: Json, first: bool) -> bool:
        version, next = self.definition.version, state["next"]
        if not self._can_rebuild():
            return False
        if next and next["version"] == version and self.definition.writes(next):
            return not self._shadow_at(next["place"]).exists() if self.definition.builds(next) else first
        return version != state.get("aborted") and all(one["version"] < version for one in (state["live"], next) if one)

    def _shadow_at(self, place: str) -> Shadow:
        if not re.fullmatch(r"troupe_rebuild_[0-9a-f]+_[0-9]+_[0-9a-f]+", place):
            raise ValueError(f"troupe_projections names {place!r:.80}, which is no place of a rebuild")
        if self.db.sqlite:
            return SqliteShadow(self.db, self.definition.schema, self.name, place, self._home)
        return PostgresShadow(self.db, self.definition.schema, self.name, place)

    def _place(self, generation: int) -> str:
        owner = _hash(self.name if self.db.sqlite else f"{self._home}/{self.name}")
        return f"troupe_rebuild_{owner}_{generation}_{os.urandom(4).hex()}"

    def sweep(self, state: Json) -> None:
        """Removes the shadows that the state does not name. One that is in use is left to the worker that uses it."""
        with contextlib.suppress(Exception):
            self._shadow_at(self._place(state["next"]["generation"] if state["next"] else state["last"] + 1)).remove()

    def rebuild(self, ordered: bool) -> None:
        """`ordered`: by an operator, who may go back to a lower version. Otherwise by the program."""
        if not self._can_rebuild():
            raise ValueError(f"projection {self.name}: a rebuild needs `reset`, the SQL that undoes `setup`, or "
                             "`tables`, the names of tables that migrations made")

        def allowed(state: Json) -> bool:
            newest = max(one["version"] for one in (state["live"], state["next"]) if one)
            if ordered and state["next"]:
                raise Refused(f"{self.name} is being rebuilt already")
            if not ordered and newest > self.definition.version:
                raise ValueError(f"projection {self.name}: its tables are of version {newest}, and this program has "
                                 f"{self.definition.version}; to go back, run: troupe projection rebuild {self.name}")
            self._check_claim(state)
            return True

        self._create_layout()
        self._rebuild(allowed, awaited=not ordered)

    def _rebuild(self, wanted: Callable[[Json], bool], awaited: bool = False) -> Json:
        shadow = None
        try:
            with self._changing() as state:
                if not wanted(state):
                    return state
                state["last"] += 1
                shadow = self._shadow_at(self._place(state["last"]))
                state.update(aborted=0, next={**self._claim(state), "generation": state["last"],
                                              "place": shadow.place, "awaited": awaited})
                try:
                    with self.db.savepoint():
                        shadow.create()
                except CannotShadow as why:
                    self._rebuild_in_place(state, shadow, why)
        except Exception:
            if shadow and self.db.sqlite:
                shadow.remove()
            raise
        if state["next"]:
            log.info("projection %s: generation %d is being built beside the live tables", self.name, state["last"])
        self.sweep(state)
        return state

    def _rebuild_in_place(self, state: Json, shadow: Shadow, why: object) -> None:
        if not self.definition.schema.reset and (others := shadow.referrers()):
            raise ValueError(f"it cannot be rebuilt beside the live tables, because {why}; nor in place, because "
                             f"{others[0]} has a foreign key to them. Give it `reset`")
        shadow.reset()
        self._start_over(self.definition.version)
        state["last"] += 1
        state.update(live={**self._claim(state), "generation": state["last"]}, next=None, gone=None)
        log.warning("projection %s is rebuilt in place, so readers see its tables fill: %s", self.name, why)

    def fall_back(self, generation: int, why: CannotShadow) -> None:
        """Gives up a shadow and rebuilds in place. Without `reset` that could write an unnamed table twice."""
        if not self.definition.schema.reset and "`tables`" in str(why):
            raise ValueError(f"{why}; add it to `tables`")
        with self._changing() as state:
            if state["next"] and state["next"]["generation"] == generation:
                self._rebuild_in_place(state, self._shadow_at(state["next"]["place"]), why)
        self.sweep(state)

    def abort(self) -> None:
        with self._changing() as state:
            if not state["next"]:
                raise Refused(f"{self.name} is not being rebuilt")
            state.update(aborted=state["next"]["version"], next=None)
        self.sweep(state)

    def swap(self, next: Json, patient: bool) -> None:
        """Puts a shadow in the place of the live tables; if `patient`, only when it is as far as they are."""
        shadow = self._shadow_at(next["place"])
        try:
            with shadow.swapping(), self._changing() as state:
                if state["next"] != next:
                    return
                self._lock(self.db, shadow.place)
                before = (self._row(self.db) or ("", 0))[0]
                shadow.swap()
                position, _ = self._row(self.db, shadow.place + ".") or ("", 0)
                at = Cursor(position)
                if patient and before != TORN and any(at[one] < to for one, to in Cursor(before).offsets.items()):
                    raise Stale(position)
                self._store_position(position, next["version"])
                self.db.execute("DELETE FROM troupe_parked WHERE name = ?", self.name)
                self.db.execute(f"INSERT INTO troupe_parked SELECT * FROM {shadow.place}.troupe_parked")
                state.update(live={key: next[key] for key in (*self.definition.claim, "generation")}, next=None,
                             gone=None)
        except Stale:
            return
        except CannotShadow as why:
            return self.fall_back(next["generation"], why)
        log.info("projection %s: generation %d, of version %d, is live", self.name, next["generation"], next["version"])
        self.sweep(state)

    def restart(self, next: Json) -> None:
        """Begins a rebuild again whose shadow is of another history."""
        self._rebuild(lambda state: state["next"] == next, next["awaited"])

    def note_gone(self, why: str) -> None:
        """Tells `wait`, in any process."""
        with self._changing() as state:
            state["gone"] = {"position": (self._row(self.db) or ("", 0))[0], "why": why} if why else None

    # ---- events

    def _target(self, generation: Json) -> tuple[Connection, str | None]:
        """The connection that writes a generation, and its prefix as for `_row`."""
        if len(self._existing) < 3:
            self.read()
        if "place" not in generation:
            return self.db, None
        if not self._shadow:
            shadow = self._shadow_at(generation["place"])
            self._writer, self._shadow = shadow.connect(), shadow
        return self._writer, self._shadow.prefix

    def progress(self, generation: Json) -> tuple[str, int]:
        """The position, and the number of parked events."""
        db, prefix = self._target(generation)
        with db.transaction():
            if not db.sqlite:
                self._lock(db, generation.get("place", self.name))
            return self._position(db, prefix, generation), self._count_parked(db, prefix)

    def _count_parked(self, db: Connection, prefix: str | None) -> int:
        return int(db.column(f"SELECT count(*) FROM {prefix or ''}troupe_parked WHERE name = ? AND shard >= 0",
                             self.name)[0])

    def _position(self, db: Connection, prefix: str | None, generation: Json, last: bool = False) -> str:
        row = self._row(db, prefix, lock=last)
        if not row or prefix is None and (
                row[1] not in (0, generation["version"])
                or self._stored_state().get("live", {}).get("generation") != generation["generation"]):
            raise Replaced("its tables were replaced")
        if row[0] == TORN or not last and db.column(
                f"SELECT 1 FROM {prefix or ''}troupe_parked WHERE name = ? AND shard < 0", self.name):
            raise RuntimeError("the function committed part of a page, which it must not do; correct it and run: "
                               f"troupe projection rebuild {self.name}")
        return row[0]

    @contextlib.contextmanager
    def _guarded(self, db: Connection, prefix: str | None) -> Iterator[None]:
        """Surrounds the function. A marker row lasts if it commits and then fails, and is gone if it rolls back."""
        marker = (self.name, -1, int.from_bytes(os.urandom(6), "big"), 0)
        db.execute(f"INSERT INTO {prefix or ''}troupe_parked (name, shard, event_offset, event_index, event) "
                   "VALUES (?, ?, ?, ?, '')", *marker)
        with db.watching(self._found_other_connection):
            yield
        db.execute(f"DELETE FROM {prefix or ''}troupe_parked WHERE {_ONE}", *marker)
        if db.changed != 1:
            raise RuntimeError("the function rolled the transaction back")

    def _found_other_connection(self, sql: str) -> None:
        text = (f"the function writes through another connection ({sql:.60}), outside of the projection's transaction, "
                "so a retry repeats that write. Give `connect` the ORM's Engine, sessionmaker or connection, and use "
                "the function's second argument")
        if self._shadow:
            self._cannot_shadow = text
        if self._shadow or self._strict:
            raise RuntimeError(text)
        if "connection" not in self.definition.warned:
            self.definition.warned.add("connection")
            log.warning("projection %s: %s", self.name, text)

    def _run(self, db: Connection, handle: Any, events: Sequence[tuple[int, Stored[bytes]]]) -> None:
        interest, self._cannot_shadow = self.definition.interest, ""
        for index, event in events:
            try:
                if interest.wants(event):
                    self.definition.function(interest.decode(event), handle)
                    db.end_event()
            except Exception as error:
                why = self._cannot_shadow or self._shadow and self._shadow.explain(error)
                if why:
                    raise CannotShadow(why) from error
                raise EventFailed(index, f"{label(event)}: {error!r}") from error
            if self._cannot_shadow:
                raise CannotShadow(self._cannot_shadow)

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
        db, prefix = self._target(generation)
        parks, self._turns = {index for index, _, _ in delivery.park}, max(0, self._turns - 1)
        with db.transaction() as handle:
            self._lock(db, generation.get("place", self.name), self.definition.parallel and not self._turns)
            position = self._position(db, prefix, generation)
            _moved(position, delivery)
            if events := [one for one in enumerate(delivery.events) if one[0] not in parks]:
                if self._shadow:
                    self._shadow.enter()
                with self._guarded(db, prefix):
                    self._run(db, handle, events)
                if self._shadow:
                    self._shadow.leave()
            if not position:  # Another program may have emptied the tables.
                db.execute(f"DELETE FROM {prefix or ''}troupe_parked WHERE name = ?", self.name)
            for index, error, attempts in delivery.park:
                event = delivery.events[index]
                db.execute(f"INSERT INTO {prefix or ''}troupe_parked (name, shard, event_offset, event_index, event) "
                           "VALUES (?, ?, ?, ?, ?) ON CONFLICT DO NOTHING", self.name, *event.position, event.index,
                           _parked_text(event, error, attempts))
            position = _moved(self._position(db, prefix, generation, last=True), delivery)
            if prefix is None:
                self._store_position(position, generation["version"])
            else:
                db.execute(f"UPDATE {prefix}troupe_positions SET position = ? WHERE name = ?", position, self.name)
            return self._count_parked(db, prefix)

    def blames_event(self, error: EventFailed) -> bool:
        """False: the database has failed, so the event must not be parked."""
        return not is_contention(error) and not is_outage(error) and self.is_alive()

    def is_alive(self) -> bool:
        return self._writer.is_alive()

    # ---- parked events

    def parked(self, limit: int) -> Json:
        with self.db.transaction():
            rows = self.db.column("SELECT event FROM troupe_parked WHERE name = ? AND shard >= 0 ORDER BY shard, "
                                  "event_offset, event_index LIMIT ?", self.name, limit)
            count = self._count_parked(self.db, None)
        shown, room = [], 200_000  # An answer must fit one message.
        for one in map(json.loads, rows):
            del one["envelope"]
            with contextlib.suppress(ValueError):
                one["payload"] = json.loads(one["payload"]) if len(one["payload"]) < 20_000 else None
            if (room := room - len(json.dumps(one))) < 0:
                break
            shown.append(one)
        return {"count": count, "parked": shown}

    def _chosen(self, which: Sequence[int] | None) -> list[tuple[Any, ...]]:
        keys = self.db.execute("SELECT name, shard, event_offset, event_index FROM troupe_parked WHERE "
                               + (_ONE if which else "name = ? AND shard >= 0") + " ORDER BY 2, 3, 4",
                               self.name, *which or ())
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
            raise Refused(f"the tables of {self.name} are of version {live['version']}, and this worker has "
                          f"{self.definition.version}")
        with self.db.transaction():
            keys = self._chosen(which)
        for key in keys:
            try:
                with self.db.transaction() as handle:
                    self._lock(self.db, self.name)
                    at = Cursor(self._position(self.db, None, live))
                    for text in self.db.column("SELECT event FROM troupe_parked WHERE " + _ONE, *key):
                        self.db.execute("DELETE FROM troupe_parked WHERE " + _ONE, *key)
                        one = json.loads(text)
                        if key[2] <= at[key[1]]:  # Otherwise the feed brings it again.
                            with self._guarded(self.db, None):
                                self._run(self.db, handle, [(0, _parked_event(one))])
                        counts["applied"] += 1
            except EventFailed as error:
                if not self.blames_event(error):
                    raise
                counts["failed"] += 1
                one.update(error=str(error), attempts=one["attempts"] + 1)
                with self.db.transaction():
                    self.db.execute("UPDATE troupe_parked SET event = ? WHERE " + _ONE, json.dumps(one), *key)
        return counts
