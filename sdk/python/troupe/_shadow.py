"""Shadow tables, which a projection rebuild fills while the live tables serve reads, and then swaps in.

A shadow is a schema in PostgreSQL and a file in SQLite. Each shadow has its own troupe_positions and troupe_parked
tables. sdk/typescript/src/shadow.ts runs the same SQL.
"""
from __future__ import annotations

import contextlib
import glob
import os
import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ._database import Connection, is_contention

POSITIONS = "troupe_positions (name TEXT PRIMARY KEY, position TEXT NOT NULL)"
PARKED = ("troupe_parked (name TEXT NOT NULL, shard INTEGER NOT NULL, event_offset BIGINT NOT NULL, "
          "event_index INTEGER NOT NULL, event TEXT NOT NULL, PRIMARY KEY (name, shard, event_offset, event_index))")
_DROP = re.compile(r"\b(DROP\s+(?:TABLE|VIEW|INDEX|TRIGGER|TYPE|SEQUENCE|FUNCTION)\s+)(?!\s|IF\b|CONCURRENTLY\b)", re.I)


class CannotShadow(Exception):
    """The program's SQL would not stay within the shadow. The text says why."""


class Schema(NamedTuple):
    """What a program says of its tables."""

    setup: Sequence[str]
    reset: Sequence[str]
    tables: Sequence[str]


def quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


class Shadow:
    """Methods run on the live connection and within its transaction, unless they say otherwise."""

    prefix = ""  # of the shadow's own troupe_ tables, on the connection of `connect`

    def __init__(self, db: Connection, schema: Schema, name: str, place: str) -> None:
        self.db, self.schema, self.name, self.place = db, schema, name, place

    def create(self) -> None:
        raise NotImplementedError

    def exists(self) -> bool:
        raise NotImplementedError

    def remove(self) -> None:
        """Outside of a transaction, when the state no longer names it."""
        raise NotImplementedError

    def connect(self) -> Connection:
        """The connection that writes the shadow; outside of a transaction."""
        return self.db

    def enter(self) -> None:
        """Begins a transaction that writes the shadow."""

    def leave(self) -> None:
        """Runs before the commit, and raises CannotShadow if the transaction has touched the live tables."""

    def explain(self, error: BaseException) -> str:
        """Why the function has failed, if that is because it ran in the shadow."""
        return ""

    @contextlib.contextmanager
    def swapping(self) -> Iterator[None]:
        """Surrounds the transaction of `swap`."""
        yield

    def swap(self) -> None:
        """Replaces the live tables. Afterwards the shadow's troupe_ tables are in the schema `place`."""
        raise NotImplementedError

    def reset(self) -> None:
        """Undoes the live tables. A table that is new in this version is not there to be dropped."""
        for sql in self.schema.reset:
            self.db.execute(_DROP.sub(r"\1IF EXISTS ", sql))
        if not self.schema.reset:
            self._empty([quoted(name) for name in self.schema.tables])

    def referrers(self) -> list[str]:
        """Other tables with a foreign key to one of `tables`."""
        raise NotImplementedError

    def _empty(self, tables: list[str]) -> None:
        for table in reversed(tables):
            self.db.execute(f"DELETE FROM {table}")

    def _has_rows(self, table: str) -> bool:
        return bool(self.db.execute(f"SELECT 1 FROM {table} LIMIT 1"))

    def _check_emptied(self, table: str) -> None:
        if self._has_rows(table):
            raise CannotShadow(f"`reset` leaves rows in the table {table}")

    def _check_filled(self, live_had_rows: bool, tables: list[str]) -> None:
        """Rejects an empty shadow: the projection may have written to the live tables through another connection."""
        if live_had_rows and not any(self._has_rows(f"{self.place}.{table}") for table in tables):
            raise CannotShadow("the function has written no row into the new tables")

    def _add_bookkeeping(self, db: Connection) -> None:
        db.execute(f"CREATE TABLE {self.prefix}{POSITIONS}")
        db.execute(f"CREATE TABLE {self.prefix}{PARKED}")
        db.execute(f"INSERT INTO {self.prefix}troupe_positions (name, position) VALUES (?, '')", self.name)


class SqliteShadow(Shadow):
    """A file beside the database. Other tables of the database appear in it as views, which cannot be written."""

    _FUNCTIONS = "SELECT name FROM pragma_function_list UNION SELECT name FROM pragma_collation_list"
    _OWN = "name NOT GLOB 'sqlite_*' AND name NOT IN ('troupe_positions', 'troupe_parked', 'troupe_projections')"

    def __init__(self, db: Connection, schema: Schema, name: str, place: str, file: str) -> None:
        super().__init__(db, schema, name, place)
        self._file, self._path = file, f"{file}-{place}"

    def _tables(self, db: Connection, schema: str = "main") -> list[str]:
        return db.column(f"SELECT name FROM {schema}.sqlite_master WHERE type = 'table' AND {self._OWN}")

    def create(self) -> None:
        if not self._file:
            raise CannotShadow("the database is in memory")
        if self.db.column("SELECT name FROM pragma_database_list WHERE name NOT IN ('main', 'temp')"):
            raise CannotShadow("the connection has attached databases")
        with contextlib.closing(self.db.open_file(self._path)) as other, other.transaction():
            own = set(self.db.column("SELECT name FROM pragma_function_list WHERE NOT builtin"))
            builtin = other.column("SELECT name FROM pragma_function_list GROUP BY name HAVING min(builtin)")
            if replaced := own.intersection(builtin).difference(["floor"]):  # SQLAlchemy's does the same.
                raise CannotShadow(f"the connection overrides the built-in SQL function {min(replaced)}")
            self._create(other, self.schema.setup)
            for table in set(map(str.lower, self.schema.tables)) - set(map(str.lower, self._tables(other))):
                statements = self.db.column("SELECT sql FROM sqlite_master WHERE lower(tbl_name) = ? "
                                            "AND sql NOT NULL ORDER BY type != 'table'", table)
                if not statements:
                    raise ValueError(f"`tables` names {table}, which does not exist; run the migrations first")
                self._create(other, statements)
            if not self._tables(other):
                raise CannotShadow("`setup` creates no table, and `tables` names none")
            if other.column("SELECT name FROM sqlite_master WHERE sql LIKE 'CREATE VIRTUAL%'"):
                raise CannotShadow("the rows of a virtual table cannot be copied")
            self._enforces_keys(other)
            self._add_bookkeeping(other)

    def _create(self, other: Connection, statements: Sequence[str]) -> None:
        try:
            for sql in statements:
                other.execute(sql)
        except Exception as error:
            raise CannotShadow(f"its tables cannot be made in an empty database: {error}") from error

    def _enforces_keys(self, other: Connection) -> bool:
        """A foreign key to a table that is not in the file cannot be enforced, and SQLite enforces all or none."""
        keys = other.execute('SELECT lower("table"), on_update || on_delete FROM sqlite_master, '
                             "pragma_foreign_key_list(name) WHERE type = 'table'")
        tables, enforced = set(map(str.lower, self._tables(other))), bool(self.db.column("PRAGMA foreign_keys")[0])
        if not enforced or all(parent in tables for parent, _ in keys):
            return enforced
        if any(parent in tables and re.search("CASCADE|SET", actions) for parent, actions in keys):
            raise CannotShadow("its tables have both cascading foreign keys, and foreign keys to other tables")
        return False

    def exists(self) -> bool:
        return os.path.exists(self._path)

    def remove(self) -> None:
        """Also removes what a crash has left of this projection's earlier rebuilds."""
        kind, generation, _ = self.place.rsplit("_", 2)
        for path in glob.glob(f"{glob.escape(self._file)}-{kind}_*") if self._file else []:
            if int(path.rsplit("_", 2)[1]) < int(generation) or path.startswith(self._path):
                with contextlib.suppress(OSError):
                    os.remove(path)

    def connect(self) -> Connection:
        if not self.exists():
            raise FileNotFoundError(f"the rebuild's database file {self._path} no longer exists")
        other = self.db.open_file(self._path)
        other.execute(f"PRAGMA foreign_keys = {self._enforces_keys(other):d}")
        other.execute(f"PRAGMA recursive_triggers = {self.db.column('PRAGMA recursive_triggers')[0]}")
        other.execute("ATTACH ? AS troupe_live", self._file)
        own = set(other.column("SELECT lower(name) FROM main.sqlite_master"))
        for table in self._tables(self.db):
            if table.lower() not in own:
                other.execute(f"CREATE TEMP VIEW {quoted(table)} AS SELECT * FROM troupe_live.{quoted(table)}")
        for view in self.db.column("SELECT name FROM sqlite_master WHERE type = 'view'"):
            if view.lower() not in own:  # It would show the live tables, so it must fail.
                other.execute(f"CREATE TEMP VIEW {quoted(view)} AS SELECT * FROM main.troupe_live_view")
        return other

    def explain(self, error: BaseException) -> str:
        found = re.search(r"no such (?:function|collation sequence): (\w+)", str(error))
        if found and found[1].lower() in map(str.lower, self.db.column(self._FUNCTIONS)):
            return f"the SQL function or collation {found[1]} exists only on the connection of `connect`"
        if "troupe_live_view" in str(error):
            return "the function reads a view that `setup` does not create"
        found = re.search(r"cannot modify (.+?) because it is a view|cannot UPSERT a view|no such table: main\.(\S+)",
                          str(error))
        if not found or found[2] and found[2] not in self._tables(self.db):
            return ""
        return f"the function writes {found[1] or found[2] or 'a table'}, which is not in `setup` or `tables`"

    @contextlib.contextmanager
    def swapping(self) -> Iterator[None]:
        enforced = self.db.column("PRAGMA foreign_keys")[0]
        self.db.execute("PRAGMA foreign_keys = 0")  # Deleting the old rows must not cascade to other tables.
        self._checks_keys = bool(enforced)
        try:
            yield
        finally:
            self.db.execute(f"PRAGMA foreign_keys = {enforced}")
            if self.place in self.db.column("SELECT name FROM pragma_database_list"):
                self.db.execute(f"DETACH {self.place}")

    def swap(self) -> None:
        with contextlib.closing(self.db.open_file(self._path)) as other:
            names = self._tables(other)
        live = set(map(str.lower, self._tables(self.db)))
        had_rows = any(self._has_rows(quoted(name)) for name in names if name.lower() in live)
        broken = self._broken_keys()
        self.reset()
        live = set(map(str.lower, self._tables(self.db)))
        for name in names:
            if name.lower() in live:
                self._check_emptied(quoted(name))
        for sql in self.schema.setup:
            self.db.execute(sql)
        # Only now, or a name in `reset` that the live database lacks would mean the shadow's table.
        self.db.execute(f"ATTACH ? AS {self.place}", self._path)
        self._check_filled(had_rows, list(map(quoted, names)))
        for name in names:
            self._copy(name)
        if tables := self._broken_keys() - broken:
            raise ValueError(f"the new rows break a foreign key of the table {min(tables)}")

    def _broken_keys(self) -> set[str]:
        if not self._checks_keys:
            return set()
        return {row[0] for row in self.db.execute("PRAGMA main.foreign_key_check")}

    def _copy(self, name: str) -> None:
        """The triggers have fired in the shadow, so they are away while the rows are copied."""
        table = quoted(name)
        triggers = self.db.execute("SELECT name, sql FROM main.sqlite_master WHERE type = 'trigger' "
                                   "AND lower(tbl_name) = lower(?)", name)
        for trigger, _ in triggers:
            self.db.execute(f"DROP TRIGGER main.{quoted(trigger)}")
        columns = list(map(quoted, self.db.column("SELECT name FROM pragma_table_info(?, ?)", name, self.place)))
        sql, = self.db.column(f"SELECT sql FROM {self.place}.sqlite_master WHERE name = ?", name)
        listed = ", ".join(columns if re.search(r"WITHOUT\s+ROWID", sql, re.I) else ["_rowid_", *columns])
        self.db.execute(f"DELETE FROM main.{table}")
        self.db.execute(f"INSERT INTO main.{table} ({listed}) SELECT {listed} FROM {self.place}.{table}")
        for _, sql in triggers:
            self.db.execute(sql)

    def referrers(self) -> list[str]:
        own = set(map(str.lower, self.schema.tables))
        keys = self.db.execute('SELECT name, "table" FROM sqlite_master, pragma_foreign_key_list(name) '
                               "WHERE type = 'table'")
        return [child for child, parent in keys if parent.lower() in own and child.lower() not in own]


# In these queries {place} is the shadow's schema, and {old} the oids of live relations.
_RELATIONS = """
SELECT quote_ident(relname), relkind::text, coalesce(to_regclass(quote_ident(relname))::oid::bigint, 0) AS live
FROM pg_class WHERE relnamespace = '{place}'::regnamespace AND relkind IN ('r', 'p', 'v', 'm', 'S')
AND relname NOT IN ('troupe_positions', 'troupe_parked', 'troupe_guard')"""
_STRAYS = """
SELECT coalesce(c.oid::regclass::text, 'a table that it drops') FROM pg_locks l LEFT JOIN pg_class c ON c.oid = relation
WHERE pid = pg_backend_pid() AND locktype = 'relation' AND (c.oid IS NULL OR c.relkind IN ('r', 'p', 'f')
  AND relpersistence <> 't' AND relnamespace NOT IN ('{place}'::regnamespace, 'pg_catalog'::regnamespace)
  AND relname NOT IN ('troupe_positions', 'troupe_parked', 'troupe_projections')
  AND (mode IN ('RowExclusiveLock', 'AccessExclusiveLock')
    OR {reads} AND to_regclass('{place}.' || quote_ident(relname)) IS NOT NULL))"""
_KEYS = """
SELECT conrelid::regclass::text AS child, quote_ident(conname) AS name, pg_get_constraintdef(oid) AS definition
FROM pg_constraint WHERE contype = 'f' AND conparentid = 0 AND """
_VIEWS = """
WITH RECURSIVE above (oid, depth) AS (
  SELECT unnest(ARRAY[{old}]::oid[]), 0 UNION
  SELECT ev_class, depth + 1 FROM above JOIN pg_depend d ON refobjid = above.oid AND classid = 'pg_rewrite'::regclass
  JOIN pg_rewrite r ON r.oid = objid AND ev_class <> above.oid WHERE depth < 20)
SELECT c.oid::bigint AS oid, c.oid::regclass::text AS name,
  format('CREATE VIEW %I.%I %s AS %s ALTER VIEW %1$I.%2$I OWNER TO %5$s', nspname, relname,
  'WITH (' || array_to_string(reloptions, ', ') || ')', pg_get_viewdef(c.oid), relowner::regrole) AS definition
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
JOIN (SELECT oid, max(depth) AS depth FROM above GROUP BY oid) a ON a.oid = c.oid
WHERE relkind = 'v' AND NOT relhastriggers AND c.oid NOT IN ({old}) ORDER BY depth"""
_GRANT = """format('GRANT %s ON %s TO %s%s', privilege_type, c.oid::regclass,
  CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
  CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END)"""
# Not those of a table with row security, whose policies go with it.
_GRANTS = f"""
SELECT c.oid::regclass::text AS name, {_GRANT} FROM pg_class c, aclexplode(relacl)
WHERE c.oid IN ({{old}}) AND grantee <> relowner AND NOT relrowsecurity"""
_DEFAULT_GRANTS = f"""
SELECT {_GRANT} FROM pg_class c JOIN pg_default_acl ON defaclrole = relowner AND defaclnamespace = relnamespace
AND defaclobjtype = CASE relkind WHEN 'S' THEN 'S' ELSE 'r' END, aclexplode(defaclacl) WHERE c.oid IN ({{old}})"""
_MOVES = """
SELECT format('ALTER %s %s SET SCHEMA %I', replace(replace(type, 'composite ', ''), ' object', ''), identity,
  current_schema()) FROM pg_depend, pg_identify_object(classid, objid, 0)
WHERE refclassid = 'pg_namespace'::regclass AND refobjid = '{place}'::regnamespace
AND identity NOT IN ('{place}.troupe_positions', '{place}.troupe_parked', '{place}.troupe_guard')
ORDER BY type <> 'extension', type <> 'table'"""
_COLUMNS = """
SELECT quote_ident(attname), format_type(atttypid, atttypmod), pg_get_serial_sequence(attrelid::regclass::text, attname)
FROM pg_attribute WHERE attrelid = ?::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = '' ORDER BY 1"""


class PostgresShadow(Shadow):
    """A schema that comes first in search_path. The transaction's locks show whether a statement went past it."""

    def __init__(self, db: Connection, schema: Schema, name: str, place: str) -> None:
        super().__init__(db, schema, name, place)
        self.prefix = place + "."

    def _query(self, sql: str, old: Sequence[int] = (), reads: bool = False) -> str:
        return sql.format(place=self.place, old=", ".join(map(str, [0, *old])), reads=reads)

    def _search(self, path: str) -> None:
        self.db.execute("SELECT set_config('search_path', ?, true)", path)

    def _oids(self, names: Sequence[str]) -> list[int]:
        return [self.db.column("SELECT coalesce(to_regclass(?)::oid::bigint, 0)", name)[0] for name in names]

    def _check_strays(self, who: str, reads: bool) -> None:
        if strays := self.db.column(self._query(_STRAYS, reads=reads)):
            raise CannotShadow(f"{who} uses {strays[0]}, which has a schema in its name or is not in `setup` or "
                               "`tables`")

    def _check_plain(self, oids: Sequence[int]) -> None:
        for name in self.db.column(self._query(
                "SELECT oid::regclass::text FROM pg_class c WHERE oid IN ({old}) AND (relkind <> 'r' OR relhasrules "
                "OR relhassubclass OR EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND NOT tgisinternal))",
                oids)):
            raise CannotShadow(f"{name} has triggers, rules or partitions")

    def create(self) -> None:
        live, = self.db.column("SELECT current_setting('search_path')")
        if not self.db.column("SELECT has_database_privilege(current_database(), 'CREATE')")[0]:
            raise CannotShadow("the role may not create a schema (GRANT CREATE ON DATABASE)")
        self.db.execute(f"CREATE SCHEMA {self.place}")
        # First without the live schema, where a DROP TABLE IF EXISTS in `setup` would find the live table.
        for path in (self.place, f"{self.place}, {live}"):
            try:
                with self.db.savepoint():
                    self._search(path)
                    for sql in self.schema.setup:
                        self.db.execute(sql)
                break
            except Exception as error:
                if is_contention(error):
                    raise
                if path != self.place:
                    raise CannotShadow(f"`setup` fails in an empty schema: {error}") from error
        self._search(live)
        self._check_strays("`setup`", False)
        made = self.db.column(self._query(_RELATIONS))
        names = [name for name in (self.db.column("SELECT quote_ident(?)", one)[0] for one in self.schema.tables)
                 if name not in made]
        oids = self._oids(names)
        if 0 in oids:
            raise ValueError(f"`tables` names {names[oids.index(0)]}, which does not exist; run the migrations first")
        if not made and not names:
            raise CannotShadow("`setup` creates no table without a schema in its name, and `tables` names none")
        self._check_plain(oids)
        keys = self.db.execute(self._query(_KEYS + "conrelid IN ({old}) AND confrelid IN ({old})", oids))
        for name in names:
            self.db.execute(f"CREATE TABLE {self.place}.{name} (LIKE {name} INCLUDING ALL)")
        self._search(f"{self.place}, {live}")
        for child, key, definition in keys:
            self.db.execute(f"ALTER TABLE {child} ADD CONSTRAINT {key} {definition}")
        self._search(live)
        self._add_bookkeeping(self.db)
        self.db.execute(f"CREATE TABLE {self.place}.troupe_guard (id BIGINT UNIQUE DEFERRABLE INITIALLY DEFERRED)")

    def exists(self) -> bool:
        return self._oids([self.place + ".troupe_positions"]) != [0]

    def remove(self) -> None:
        with self.db.transaction():
            self.db.execute("SET LOCAL lock_timeout = '200ms'")
            kind, generation, _ = self.place.rsplit("_", 2)
            for place in self.db.column("SELECT nspname FROM pg_namespace WHERE starts_with(nspname, ?)", kind + "_"):
                if int(place.rsplit("_", 2)[1]) < int(generation) or place == self.place:
                    self.db.execute(f"DROP SCHEMA IF EXISTS {quoted(place)} CASCADE")

    def enter(self) -> None:
        """After a commit, search_path would lead to the live tables again. Two equal rows make a commit fail."""
        self._search(self.place + ", " + self.db.column("SELECT current_setting('search_path')")[0])
        self.db.execute(f"INSERT INTO {self.place}.troupe_guard VALUES (pg_backend_pid()), (pg_backend_pid())")

    def leave(self) -> None:
        self.db.execute(f"DELETE FROM {self.place}.troupe_guard WHERE id = pg_backend_pid()")
        self._check_strays("the function", True)

    def explain(self, error: BaseException) -> str:
        return "the function commits, or runs SET CONSTRAINTS ALL IMMEDIATE" if "troupe_guard" in str(error) else ""

    def swap(self) -> None:
        self.db.execute("SET LOCAL lock_timeout = '3s'")  # Readers queue behind a swap that waits for a long query.
        relations = self.db.execute(self._query(_RELATIONS))
        tables = [name for name, kind, _ in relations if kind in "rp"]
        old = [oid for _, _, oid in relations if oid]
        self._check_filled(any(self._has_rows(name) for name, kind, oid in relations if oid and kind in "rp"), tables)
        keys = self.db.execute(self._query(_KEYS + "confrelid IN ({old}) AND conrelid NOT IN ({old})", old))
        views = self.db.execute(self._query(_VIEWS, old)) if self.schema.setup else []
        grants = self.db.execute(self._query(_GRANTS, old + [oid for oid, _, _ in views]))
        for child, key, _ in keys:
            self.db.execute(f"ALTER TABLE {child} DROP CONSTRAINT {key}")
        for _, view, _ in reversed(views):
            self.db.execute(f"DROP VIEW {view}")
        self.reset()
        kept = self._oids(tables)
        if not any(kept):
            self._move([name for name, _, _ in relations])
        elif all(kept) and all(move.startswith(("ALTER table", "ALTER sequence"))
                               for move in self.db.column(self._query(_MOVES))):
            self._check_plain(kept)
            self._copy(tables)
        else:
            raise CannotShadow("`reset` drops only some of what `setup` creates")
        for child, key, definition in keys:
            self.db.execute(f"ALTER TABLE {child} ADD CONSTRAINT {key} {definition}")
        for _, _, definition in views:
            self.db.execute(definition)
        for name, grant in grants:
            if self._oids([name])[0] not in (0, *old):
                self.db.execute(grant)

    def _move(self, relations: list[str]) -> None:
        while moves := self.db.column(self._query(_MOVES)):  # A table takes its sequences along.
            try:
                self.db.execute(moves[0])
            except Exception as error:
                if is_contention(error):
                    raise
                raise CannotShadow(f"`reset` does not drop all that `setup` creates: {error}") from error
        for grant in self.db.column(self._query(_DEFAULT_GRANTS, self._oids(relations))):
            self.db.execute(grant)

    def _at_once(self, statements: list[str]) -> None:
        """Foreign keys are checked at the end of a statement, so the order of the tables does not matter."""
        self.db.execute("WITH " + ", ".join(f"troupe_{n} AS ({sql})" for n, sql in enumerate(statements)) + " SELECT 1")

    def _empty(self, tables: list[str]) -> None:
        self._at_once([f"DELETE FROM {table}" for table in tables])

    def _copy(self, tables: list[str]) -> None:
        inserts, counters = [], []
        for table in tables:
            self._check_emptied(table)
            columns = self.db.execute(_COLUMNS, table)
            if [one[:2] for one in columns] != [one[:2] for one in self.db.execute(_COLUMNS, self.prefix + table)]:
                raise CannotShadow(f"the live table {table} has different columns than the rebuilt table")
            listed = ", ".join(column for column, _, _ in columns)
            inserts.append(f"INSERT INTO {table} ({listed}) OVERRIDING SYSTEM VALUE "
                           f"SELECT {listed} FROM {self.place}.{table}")
            counters += [(table, column, sequence) for column, _, sequence in columns if sequence]
        self._at_once(inserts)
        for table, column, sequence in counters:
            self.db.execute(f"SELECT setval(?::regclass, max({column})) FROM {table} HAVING max({column}) > "
                            "coalesce(pg_sequence_last_value(?::regclass), 0)", sequence, sequence)
        self.db.execute("SET CONSTRAINTS ALL IMMEDIATE")  # ALTER TABLE refuses a table with checks that are pending.

    def referrers(self) -> list[str]:
        oids = self._oids(list(map(quoted, self.schema.tables)))
        return self.db.column(self._query(_KEYS + "confrelid IN ({old}) AND conrelid NOT IN ({old})", oids))
