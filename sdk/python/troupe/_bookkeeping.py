"""What a program does with a projection's bookkeeping tables without a node: for `wait`, `rebuild` and the test kit."""
import contextlib
import functools
import hashlib
import json
import os
import re
import socket
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from ._consumer import consumer_name
from ._database import Connection
from ._errors import BadRequest, Refused
from ._feed import Interest
from ._results import Stored
from ._scripts import Json

_CREATED = re.compile(r'\bCREATE\s+(?:\w+\s+)?TABLE\s+(?:IF\s+NOT\s+EXISTS\s+)?(?:\S+?\.)?["`[]?(\w+)', re.I)
_DROP = re.compile(r"\b(DROP\s+(?:TABLE|VIEW|INDEX|TRIGGER|TYPE|SEQUENCE|FUNCTION)\s+)(?!\s|IF\b|CONCURRENTLY\b)", re.I)
_SAVE = "INSERT INTO troupe_projections VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET state = excluded.state"


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:12]


@dataclass
class Definition:
    """What `@projection` was given."""

    name: str
    interest: Interest
    function: Callable[[Stored[Any], Any], object]
    setup: Sequence[str]
    reset: Sequence[str]
    tables: Sequence[str]
    source: str
    version: int
    parallel: bool
    notices: dict[str, Callable[[Stored[Any], Any], object]]  # `forget` and `changed`, by the name of their event
    has_warned: bool = False

    @functools.cached_property
    def claim(self) -> Json:
        """What a generation of the tables is made of."""
        names = {name.lower() for name in (*_CREATED.findall("\n".join(self.setup)), *self.tables)}
        return {"version": self.version, "types": sorted(self.interest.models), "tag": self.interest.tag,
                "source": self.source, "tables": sorted(names),
                "shape": _hash(" ".join(" ".join([*self.setup, *self.tables]).split()))}

    @functools.cached_property
    def own(self) -> dict[str, Sequence[str]]:
        """A table that is new in this version is not there to be dropped."""
        return {"setup": self.setup, "reset": [_DROP.sub(r"\1IF EXISTS ", sql) for sql in self.reset]}


class Progress(NamedTuple):
    position: str | None  # None if there are no tables yet
    version: int
    state: Json
    asked: Json  # the claim of a program that has asked for a rebuild


def _exists(db: Connection, table: str) -> bool:
    return bool(db.execute("SELECT 1 FROM sqlite_master WHERE name = ?" if db.sqlite else
                           "SELECT 1 FROM pg_tables WHERE schemaname = current_schema() AND tablename = ?", table))


def read(db: Connection, name: str) -> Progress:
    """The position comes last: PostgreSQL may show a later moment to each statement, and a rebuild lowers it."""
    with db.transaction():
        states = db.execute("SELECT name, state FROM troupe_projections WHERE name IN (?, ?)", name,
                            "rebuild:" + name) if _exists(db, "troupe_projections") else []
        rows = _exists(db, "troupe_positions") and db.execute("SELECT * FROM troupe_positions WHERE name = ?", name)
    by_name = {row[0]: row[1] for row in states}
    state, asked = (json.loads(by_name.get(key, "{}")) for key in (name, "rebuild:" + name))
    if not rows:
        return Progress(None, 0, state, asked)
    _, *version, position = rows[0]
    if position.startswith("f1.") and "-" in position:  # It is fenced.
        rest = re.sub("^0?-000000|-000000", "", position[3:])
        position, version = rest and "f2." + rest, [max(2, state.get("live", {}).get("version", 0))]
    return Progress(position, version[0] if version else 1, state, asked)


def identity(db: Connection, id: str) -> str:
    """The same text at all workers that write these tables, and another for a copy of them."""
    with db.transaction():
        if db.sqlite:
            file = db.column("SELECT file FROM pragma_database_list WHERE name = 'main'")[0] or ""
            shown, where = f"sqlite:{os.path.basename(file)}", f"{socket.gethostname()}/{file}"
        else:
            shown, where = db.execute("SELECT concat('postgresql:', current_database(), '/', current_schema()), "
                                      "concat_ws('/', host(inet_server_addr()), current_setting('port'))")[0]
            with contextlib.suppress(Exception), db.savepoint():  # Some hosts withhold it.
                where += "/" + db.column("SELECT system_identifier::text FROM pg_control_system()")[0]
    return re.sub(r"[^!-~]", "_", shown)[:100] + "#" + _hash(f"{id}/{shown}/{where}")


def create(db: Connection, definition: Definition) -> None:
    """Makes the first tables, unless they exist."""
    name, version = definition.name, definition.version
    known = read(db, name).state
    if db.sqlite:
        with db.transaction():
            db.execute("CREATE TABLE IF NOT EXISTS troupe_positions (name TEXT PRIMARY KEY, position TEXT NOT NULL)")
    with db.transaction():
        if db.sqlite:  # A transaction waits for another writer only if it has not read yet.
            db.execute("UPDATE troupe_positions SET name = name WHERE 0")
        for key in () if db.sqlite else ("", name):
            home, = db.column("SELECT current_schema()")
            db.execute(f"SELECT pg_advisory_xact_lock({int(_hash(f'{home}/{key}'), 16)})")
        for table, column in ("troupe_positions", "position"), ("troupe_projections", "state"):
            if not _exists(db, table):
                db.execute(f"CREATE TABLE {table} (name TEXT PRIMARY KEY, {column} TEXT NOT NULL)")
        row, = db.execute("SELECT p.* FROM (SELECT 1) one LEFT JOIN troupe_positions p ON name = ?", name)
        if row[0] is None:
            values = f"{version}, ''" if len(row) > 2 else "'f1.0-000000'" if version > 1 else "''"
            db.execute(f"INSERT INTO troupe_positions VALUES (?, {values})", name)
            last = known.get("last", 0) + 1
            db.execute(_SAVE, name, json.dumps({
                "id": os.urandom(8).hex(), "createdMs": int(time.time() * 1000), **known, "last": last,
                "live": {**definition.claim, "generation": last}, "next": None}))
            for sql in definition.setup:
                db.execute(sql)


def ask_for_rebuild(db: Connection, definition: Definition) -> None:
    """Leaves a row that a worker with this definition acts on."""
    name, mine, command = definition.name, definition.claim, f"troupe projection %s {consumer_name(definition.name)}"
    if not definition.reset and not definition.tables:
        raise ValueError(f"projection {name}: a rebuild needs `reset`, the SQL that undoes `setup`, or `tables`, the "
                         "names of tables that migrations made")
    create(db, definition)
    _, version, state, _ = read(db, name)
    newest = {**mine, **(state.get("next") or state.get("live") or {})}
    if state.get("next") and newest["version"] > definition.version:
        raise Refused(f"{name} is already being rebuilt, to version {newest['version']}; to cancel, run: "
                      + command % "abort")
    if version > definition.version:
        raise ValueError(f"projection {name}: its tables are at version {version}, and this program has "
                         f"{definition.version}; to go back, run: " + command % "rebuild")
    is_same = set(mine["tables"]) & set(newest["tables"]) if mine["tables"] and newest["tables"] else (
        newest["source"] in ("", mine["source"]))
    if newest["version"] == mine["version"] and not (is_same and all(newest[k] == mine[k] for k in ("types", "tag"))):
        raise BadRequest(f"projection {name}: in this database the name belongs to another one, of {newest['source']}")
    with db.transaction():
        db.execute(_SAVE, "rebuild:" + name, json.dumps(mine))
