// Shadow tables (see shadow.ts) in PostgreSQL: a schema that comes first in search_path. The transaction's locks reveal
// whether a statement touched a table outside that schema.
import { type Statements, isContention } from "./database.js";
import { textOf } from "./log.js";
import { CannotShadow, Shadow, quoted } from "./shadow.js";

// In these queries {place} is the shadow's schema, and {old} the oids of live relations.
const RELATIONS = `
SELECT quote_ident(relname), relkind::text, coalesce(to_regclass(quote_ident(relname))::oid::bigint, 0) AS live
FROM pg_class WHERE relnamespace = '{place}'::regnamespace AND relkind IN ('r', 'p', 'v', 'm', 'S')
AND relname NOT IN ('troupe_positions', 'troupe_parked', 'troupe_guard')`;
const STRAYS = `
SELECT coalesce(c.oid::regclass::text, 'a table that it drops') FROM pg_locks l LEFT JOIN pg_class c ON c.oid = relation
WHERE pid = pg_backend_pid() AND locktype = 'relation' AND (c.oid IS NULL OR c.relkind IN ('r', 'p', 'f')
  AND relpersistence <> 't' AND relnamespace NOT IN ('{place}'::regnamespace, 'pg_catalog'::regnamespace)
  AND relname NOT IN ('troupe_positions', 'troupe_parked', 'troupe_projections')
  AND (mode IN ('RowExclusiveLock', 'AccessExclusiveLock')
    OR {reads} AND to_regclass('{place}.' || quote_ident(relname)) IS NOT NULL))`;
const KEYS = `
SELECT conrelid::regclass::text AS child, quote_ident(conname) AS name, pg_get_constraintdef(oid) AS definition
FROM pg_constraint WHERE contype = 'f' AND conparentid = 0 AND `;
const VIEWS = `
WITH RECURSIVE above (oid, depth) AS (
  SELECT unnest(ARRAY[{old}]::oid[]), 0 UNION
  SELECT ev_class, depth + 1 FROM above JOIN pg_depend d ON refobjid = above.oid AND classid = 'pg_rewrite'::regclass
  JOIN pg_rewrite r ON r.oid = objid AND ev_class <> above.oid WHERE depth < 20)
SELECT c.oid::bigint AS oid, c.oid::regclass::text AS name,
  format('CREATE VIEW %I.%I %s AS %s ALTER VIEW %1$I.%2$I OWNER TO %5$s', nspname, relname,
  'WITH (' || array_to_string(reloptions, ', ') || ')', pg_get_viewdef(c.oid), relowner::regrole) AS definition
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
JOIN (SELECT oid, max(depth) AS depth FROM above GROUP BY oid) a ON a.oid = c.oid
WHERE relkind = 'v' AND NOT relhastriggers AND c.oid NOT IN ({old}) ORDER BY depth`;
const GRANT = `format('GRANT %s ON %s TO %s%s', privilege_type, c.oid::regclass,
  CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
  CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END)`;
// Not those of a table with row security, whose policies go with it.
const GRANTS = `
SELECT c.oid::regclass::text AS name, ${GRANT} FROM pg_class c, aclexplode(relacl)
WHERE c.oid IN ({old}) AND grantee <> relowner AND NOT relrowsecurity`;
const DEFAULT_GRANTS = `
SELECT ${GRANT} FROM pg_class c JOIN pg_default_acl ON defaclrole = relowner AND defaclnamespace = relnamespace
AND defaclobjtype = CASE relkind WHEN 'S' THEN 'S' ELSE 'r' END, aclexplode(defaclacl) WHERE c.oid IN ({old})`;
const MOVES = `
SELECT format('ALTER %s %s SET SCHEMA %I', replace(replace(type, 'composite ', ''), ' object', ''), identity,
  current_schema()) FROM pg_depend, pg_identify_object(classid, objid, 0)
WHERE refclassid = 'pg_namespace'::regclass AND refobjid = '{place}'::regnamespace
AND identity NOT IN ('{place}.troupe_positions', '{place}.troupe_parked', '{place}.troupe_guard')
ORDER BY type <> 'extension', type <> 'table'`;
const COLUMNS = `
SELECT quote_ident(attname), format_type(atttypid, atttypmod), pg_get_serial_sequence(attrelid::regclass::text, attname)
FROM pg_attribute WHERE attrelid = ?::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = '' ORDER BY 1`;

const INBOUND = `${KEYS} confrelid IN ({old}) AND conrelid NOT IN ({old})`;

async function oidOf(db: Statements, name: string): Promise<number> {
  return Number((await db.column("SELECT coalesce(to_regclass(?)::oid::bigint, 0)", name))[0]);
}

async function oidsOf(db: Statements, names: string[]): Promise<number[]> {
  const oids = [];
  for (const name of names) oids.push(await oidOf(db, name));
  return oids;
}

const search = (db: Statements, path: string) => db.rows("SELECT set_config('search_path', ?, true)", path);
const searchPath = async (db: Statements) => (await db.column("SELECT current_setting('search_path')"))[0];
const addKey = ([child, key, definition]: string[]) => `ALTER TABLE ${child} ADD CONSTRAINT ${key} ${definition}`;

const cannotShadow = (why: string) => (error: unknown) => {
  throw isContention(error) ? error : new CannotShadow(`${why}: ${textOf(error)}`);
};

/** Foreign keys are checked at the end of a statement, so the order of the tables does not matter. */
const atOnce = (statements: string[]) =>
  `WITH ${statements.map((sql, n) => `troupe_${n} AS (${sql})`).join()} SELECT 1`;

/** @internal */
export class PostgresShadow extends Shadow {
  readonly prefix = `${this.place}.`;

  #query(sql: string, old: number[] = [], reads = false): string {
    return sql
      .replaceAll("{place}", this.place)
      .replaceAll("{old}", [0, ...old].join())
      .replace("{reads}", `${reads}`);
  }

  async #checkStrays(db: Statements, who: string, reads: boolean): Promise<void> {
    const stray = (await db.column(this.#query(STRAYS, [], reads))).at(0);
    if (stray)
      throw new CannotShadow(`${who} uses ${stray}, which has a schema in its name or is not in "create" or "tables"`);
  }

  async #checkPlain(db: Statements, oids: number[]): Promise<void> {
    const sql = `SELECT oid::regclass::text FROM pg_class c WHERE oid IN ({old}) AND (relkind <> 'r' OR relhasrules
      OR relhassubclass OR EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND NOT tgisinternal))`;
    const name = (await db.column(this.#query(sql, oids))).at(0);
    if (name) throw new CannotShadow(`${name} has triggers, rules or partitions`);
  }

  async create(db: Statements): Promise<void> {
    const live = await searchPath(db);
    if (!(await db.has("SELECT 1 WHERE has_database_privilege(current_database(), 'CREATE')")))
      throw new CannotShadow("the role may not create a schema (GRANT CREATE ON DATABASE)");
    await db.script(`CREATE SCHEMA ${this.place}`);
    const setUp = (path: string) => db.savepoint(() => search(db, path).then(() => db.script(this.schema.create)));
    // First without the live schema, where a DROP TABLE IF EXISTS in "create" would find the live table.
    await setUp(this.place)
      .catch(() => setUp(`${this.place}, ${live}`))
      .catch(cannotShadow('"create" fails in an empty schema'));
    await search(db, live);
    await this.#checkStrays(db, '"create"', false);
    const made = await db.column(this.#query(RELATIONS));
    const names = [];
    for (const table of this.schema.tables ?? []) {
      const [name] = await db.column("SELECT quote_ident(?)", table);
      if (!made.includes(name)) names.push(name);
    }
    const oids = await oidsOf(db, names);
    if (oids.includes(0))
      throw new Error(`"tables" names ${names[oids.indexOf(0)]}, which does not exist; run the migrations first`);
    if (made.length + names.length === 0)
      throw new CannotShadow('"create" makes no table without a schema in its name, and "tables" names none');
    await this.#checkPlain(db, oids);
    const keys = await db.rows(this.#query(`${KEYS} conrelid IN ({old}) AND confrelid IN ({old})`, oids));
    await db.script(...names.map((name) => `CREATE TABLE ${this.place}.${name} (LIKE ${name} INCLUDING ALL)`));
    await search(db, `${this.place}, ${live}`);
    await db.script(...keys.map(addKey));
    await search(db, live);
    await this.addBookkeeping(db);
    await db.script(`CREATE TABLE ${this.place}.troupe_guard (id BIGINT UNIQUE DEFERRABLE INITIALLY DEFERRED)`);
  }

  async exists(db: Statements): Promise<boolean> {
    return (await oidOf(db, `${this.place}.troupe_positions`)) !== 0;
  }

  async remove(db: Statements): Promise<void> {
    await db.script("SET LOCAL lock_timeout = '200ms'");
    for (const place of await db.column("SELECT nspname FROM pg_namespace WHERE starts_with(nspname, 'troupe_')"))
      if (this.supersedes(place)) await db.script(`DROP SCHEMA IF EXISTS ${quoted(place)} CASCADE`);
  }

  /** After a commit, search_path would lead to the live tables again. Two equal rows make a commit fail. */
  override async enter(db: Statements): Promise<void> {
    await search(db, `${this.place}, ${await searchPath(db)}`);
    await db.script(`INSERT INTO ${this.place}.troupe_guard VALUES (pg_backend_pid()), (pg_backend_pid())`);
  }

  override async leave(db: Statements): Promise<void> {
    await db.script(`DELETE FROM ${this.place}.troupe_guard WHERE id = pg_backend_pid()`);
    await this.#checkStrays(db, "the function", true);
  }

  explain(text: string): string {
    return text.includes("troupe_guard") ? "the function commits, or runs SET CONSTRAINTS ALL IMMEDIATE" : "";
  }

  async swap(db: Statements): Promise<void> {
    await db.script("SET LOCAL lock_timeout = '3s'"); // Readers queue behind a swap that waits for a long query.
    const relations = await db.rows(this.#query(RELATIONS));
    const tables = relations.filter(([, kind]) => "rp".includes(kind));
    const names = tables.map(([name]) => name);
    const old = relations.map(([, , oid]) => Number(oid));
    const live = tables.filter(([, , oid]) => oid !== "0").map(([name]) => name);
    await this.checkFilled(db, await this.haveRows(db, live), names);
    const keys = await db.rows(this.#query(INBOUND, old));
    const views = this.schema.create ? await db.rows(this.#query(VIEWS, old)) : [];
    const grants = await db.rows(this.#query(GRANTS, [...old, ...views.map(([oid]) => Number(oid))]));
    await db.script(...keys.map(([child, key]) => `ALTER TABLE ${child} DROP CONSTRAINT ${key}`));
    await db.script(...views.map(([, view]) => `DROP VIEW ${view}`).reverse());
    await this.reset(db);
    const kept = await oidsOf(db, names);
    const hasOnlyTables = (await db.column(this.#query(MOVES))).every((move) => /^ALTER (table|sequence)/.test(move));
    if (!kept.some(Boolean)) await this.#move(db, relations);
    else if (kept.every(Boolean) && hasOnlyTables) await this.#checkPlain(db, kept).then(() => this.#copy(db, names));
    else throw new CannotShadow('"drop" drops only some of what "create" creates');
    await db.script(...keys.map(addKey), ...views.map(([, , definition]) => definition));
    for (const [name, grant] of grants) if (![0, ...old].includes(await oidOf(db, name))) await db.script(grant);
  }

  async #move(db: Statements, relations: string[][]): Promise<void> {
    // One at a time, since a table takes its sequences along.
    for (let move; (move = (await db.column(this.#query(MOVES))).at(0));) {
      await db.script(move).catch(cannotShadow('"drop" does not drop all that "create" creates'));
    }
    const names = relations.map(([name]) => name);
    await db.script(...(await db.column(this.#query(DEFAULT_GRANTS, await oidsOf(db, names)))));
  }

  protected override empty(db: Statements, tables: string[]): Promise<void> {
    return db.script(atOnce(tables.map((table) => `DELETE FROM ${table}`)));
  }

  async #copy(db: Statements, tables: string[]): Promise<void> {
    const inserts = [];
    const counters = [];
    const shape = (columns: string[][]) => columns.map(([name, type]) => `${name} ${type}`).join();
    for (const table of tables) {
      await this.checkEmptied(db, table);
      const columns = await db.rows(COLUMNS, table);
      if (shape(columns) !== shape(await db.rows(COLUMNS, this.prefix + table)))
        throw new CannotShadow(`the live table ${table} has different columns than the rebuilt table`);
      const listed = columns.map(([name]) => name).join();
      inserts.push(
        `INSERT INTO ${table} (${listed}) OVERRIDING SYSTEM VALUE SELECT ${listed} FROM ${this.place}.${table}`,
      );
      for (const [column, , sequence] of columns) if (sequence) counters.push([table, column, sequence]);
    }
    await db.script(atOnce(inserts));
    for (const [table, column, sequence] of counters) {
      const sql = `SELECT setval(?::regclass, max(${column})) FROM ${table}
        HAVING max(${column}) > coalesce(pg_sequence_last_value(?::regclass), 0)`;
      await db.rows(sql, sequence, sequence);
    }
    await db.script("SET CONSTRAINTS ALL IMMEDIATE"); // ALTER TABLE refuses a table with checks that are pending.
  }

  async referrers(db: Statements): Promise<string[]> {
    return db.column(this.#query(INBOUND, await oidsOf(db, this.schema.tables?.map(quoted) ?? [])));
  }
}
