"""Manages the generations of a projection's tables, where each rebuild produces a new generation.

This module creates the first tables, rebuilds them beside the live tables or in place, and swaps them in.
docs/worker-projections.md describes the database layout, which the TypeScript package shares.
"""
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
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from ._consumer import consumer_name
from ._database import Connection
from ._errors import BadRequest, Refused
from ._feed import Interest
from ._results import Cursor, Stored
from ._shadow import PARKED, POSITIONS, CannotShadow, PostgresShadow, Schema, Shadow, SqliteShadow

log = logging.getLogger("troupe")
Json = dict[str, Any]
TORN = "torn: the function committed part of a page; rebuild"
_PROJECTIONS = "troupe_projections (name TEXT PRIMARY KEY, state TEXT NOT NULL)"
_CREATED = re.compile(r'\bCREATE\s+(?:\w+\s+)?TABLE\s+(?:IF\s+NOT\s+EXISTS\s+)?(?:\S+?\.)?["`[]?(\w+)', re.I)
_NO_MARK = "-000000"


@dataclass
class Definition:
    """What `@projection` was given."""

    name: str
    interest: Interest
    function: Callable[[Stored[Any], Any], object]
    schema: Schema
    source: str
    version: int
    parallel: bool
    notices: dict[str, Callable[[Stored[Any], Any], object]]  # `forget` and `changed`, by the name of their event
    has_warned: bool = False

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


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:12]


def parts_of(position: str) -> list[str]:
    return position.split(".")[1:]


def _fenced(position: str) -> str:
    """Packages that know no versions can read this form for `wait`, but no node lets them resume from it."""
    parts = parts_of(position) or [""]
    return ".".join(["f1", parts[0] if "-" in parts[0] else (parts[0] or "0") + _NO_MARK, *parts[1:]])


def _is_fenced(position: str) -> bool:
    return position.startswith("f1.") and "-" in position


def _unfenced(position: str) -> str:
    if not _is_fenced(position):
        return position
    rest = re.sub(f"^0?{_NO_MARK}|{_NO_MARK}", "", position[3:])
    return rest and "f2." + rest


class Generations:
    """A projection on one connection, used by one thread.

    Its state, in troupe_projections: `id`, random; `live` and `next`, each a `generation` and its claim; `last`, the
    highest generation so far; `createdMs`; `aborted`, a version that does not start a rebuild by itself; and `gone`,
    the position that is of another history, with the reason. `next` also has `place`, the name of its shadow, and
    `awaited`, which makes `wait` wait for it. `cluster` is the id of the cluster that fills the tables, once that is
    known.
    """

    def __init__(self, definition: Definition, db: Connection) -> None:
        self.definition, self.name, self.db = definition, definition.name, db
        self._existing: set[str] = set()
        self._home = ""  # the file or schema
        self._versioned = False  # troupe_positions has the column `version`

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
        """Takes the write lock `key` until the transaction ends. Call it before any other statement."""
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
        state = self._stored_state() or {"id": os.urandom(8).hex(), "last": 0, "live": {}, "next": None,
                                         "createdMs": int(time.time() * 1000)}
        # After the state: PostgreSQL may show a later moment to each statement, and a rebuild lowers the position.
        row = self._row(self.db, lock=lock) if "troupe_positions" in self._existing else None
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

    def prepare(self, first: bool = False, cluster: str | None = None) -> Json:
        """Makes the tables, and starts the rebuild that this version needs. Returns the state.

        `first`: the program is starting. Raises BadRequest if the name belongs to another projection.
        Tables that belong to another cluster than `cluster` are not rebuilt.
        """
        def wanted(state: Json) -> bool:
            return state.get("cluster") in (None, cluster) and self._must_rebuild(state, first)

        self._create_layout()
        with self.db.transaction():
            state, position = self._load()
            settled = position is not None and state == self._stored_state() and not wanted(state)
        if not settled:
            state = self._rebuild(wanted)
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
            raise ValueError(f"troupe_projections names {place!r:.80}, which is not a valid name of shadow tables")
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
            newest, next = state["live"]["version"], state["next"]
            if next and (ordered or next["version"] > self.definition.version):
                raise Refused(f"{self.name} is already being rebuilt, to version {next['version']}; to cancel, run: "
                              f"troupe projection abort {consumer_name(self.name)}")
            if not ordered and newest > self.definition.version:
                raise ValueError(f"projection {self.name}: its tables are at version {newest}, and this program has "
                                 f"{self.definition.version}; to go back, run: "
                                 f"troupe projection rebuild {consumer_name(self.name)}")
            self._check_claim(state)
            if not ordered:  # The program does not know its cluster here. The one that fills the new tables says so.
                state["cluster"] = None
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
            raise ValueError(f"the projection cannot be rebuilt beside the live tables, because {why}; nor in "
                             f"place, because {others[0]} has a foreign key to them. Give it `reset`")
        shadow.reset()
        self._start_over(self.definition.version)
        state["last"] += 1
        state.update(live={**self._claim(state), "generation": state["last"]}, next=None, gone=None)
        log.warning("projection %s is rebuilt in place, so readers see incomplete tables meanwhile, because %s",
                    self.name, why)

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
        """Starts a rebuild over, because the cluster no longer has the event history that filled its shadow."""
        self._rebuild(lambda state: bool(state["next"] == next), next["awaited"])

    def belong_to(self, cluster: str, take: bool = False) -> None:
        """Notes the cluster that fills the tables; without `take`, only if none is noted."""
        with self._changing() as state:
            if take or not state.get("cluster"):
                state["cluster"] = cluster or None

    def note_gone(self, why: str) -> None:
        """Records why the cluster no longer has the tables' history, so that `wait` in any process raises Gone."""
        with self._changing() as state:
            state["gone"] = {"position": (self._row(self.db) or ("", 0))[0], "why": why} if why else None
