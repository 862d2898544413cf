// Shadow tables (see shadow.ts) in SQLite: a separate file beside the database. The database's other tables appear in
// that file as read-only views.
import { existsSync, readdirSync, rmSync } from "node:fs";
import { basename, dirname } from "node:path";
import { type Database, Statements, inTurn } from "./database.js";
import { textOf } from "./log.js";
import { CannotShadow, Shadow, type TableOptions, quoted } from "./shadow.js";

const OWN = "name NOT GLOB 'sqlite_*' AND name NOT IN ('troupe_positions', 'troupe_parked', 'troupe_projections')";
const FUNCTIONS = "SELECT name FROM pragma_function_list";
const KEYS = `SELECT lower(name), lower("table"), on_update || on_delete
  FROM sqlite_master, pragma_foreign_key_list(name) WHERE type = 'table'`;

const namesOf = (db: Statements, type = "table") =>
  db.column(`SELECT lower(name) FROM main.sqlite_master WHERE type = '${type}' AND ${OWN}`);
const isOn = async (db: Statements, pragma: string) => (await db.column(`PRAGMA ${pragma}`))[0] === "1";

/** A foreign key to a table that is not in the file cannot be enforced, and SQLite enforces all or none. */
async function enforcesKeys(live: Statements, other: Statements): Promise<boolean> {
  const [keys, tables] = [await other.rows(KEYS), await namesOf(other)];
  if (!(await isOn(live, "foreign_keys"))) return false;
  if (keys.every(([, parent]) => tables.includes(parent))) return true;
  if (keys.some(([, parent, actions]) => tables.includes(parent) && /CASCADE|SET/.test(actions)))
    throw new CannotShadow("its tables have both cascading foreign keys, and foreign keys to other tables");
  return false;
}

/** @internal */
export class SqliteShadow extends Shadow {
  readonly prefix = "";
  readonly #path: string;
  #liveTables: string[] = [];
  #liveFunctions: string[] = [];
  #checksKeys = false;

  constructor(
    database: Database,
    schema: TableOptions,
    name: string,
    place: string,
    private readonly liveFile: string,
  ) {
    super(database, schema, name, place);
    this.#path = `${liveFile}-${place}`;
  }

  #open() {
    if (!this.database.file) throw new CannotShadow("its database was not created by sqlite()");
    return this.database.file.open(this.#path);
  }

  async create(db: Statements): Promise<void> {
    if (!this.liveFile) throw new CannotShadow("the database is in memory");
    if (await db.has("SELECT name FROM pragma_database_list WHERE name NOT IN ('main', 'temp')"))
      throw new CannotShadow("the connection has attached databases");
    const other = this.#open();
    await other
      .transaction("write", (transaction) => this.#fill(db, new Statements(transaction)))
      .finally(() => other.file.close());
  }

  async #fill(db: Statements, other: Statements): Promise<void> {
    const builtin = await other.column(`${FUNCTIONS} GROUP BY name HAVING min(builtin)`);
    const replaced = (await db.column(`${FUNCTIONS} WHERE NOT builtin`)).find((name) => builtin.includes(name));
    if (replaced) throw new CannotShadow(`the connection overrides the built-in SQL function ${replaced}`);
    const fail = (error: unknown): never => {
      throw new CannotShadow(`its tables cannot be made in an empty database: ${textOf(error)}`);
    };
    await other.script(this.schema.create).catch(fail);
    for (const table of this.schema.tables ?? []) {
      if ((await namesOf(other)).includes(table.toLowerCase())) continue;
      const sql = "SELECT sql FROM sqlite_master WHERE tbl_name = ? COLLATE NOCASE AND sql NOT NULL";
      const statements = await db.column(`${sql} ORDER BY type != 'table'`, table);
      if (statements.length === 0)
        throw new Error(`"tables" names ${table}, which does not exist; run the migrations first`);
      await other.script(...statements).catch(fail);
    }
    if ((await namesOf(other)).length === 0) throw new CannotShadow('"create" makes no table, and "tables" names none');
    if (await other.has("SELECT name FROM sqlite_master WHERE sql LIKE 'CREATE VIRTUAL%'"))
      throw new CannotShadow("the rows of a virtual table cannot be copied");
    await enforcesKeys(db, other);
    await this.addBookkeeping(other);
  }

  exists(): Promise<boolean> {
    return Promise.resolve(existsSync(this.#path));
  }

  remove(): Promise<void> {
    const [directory, start] = [dirname(this.liveFile), `${basename(this.liveFile)}-`];
    for (const name of this.liveFile ? readdirSync(directory) : []) {
      if (name.startsWith(start) && this.supersedes(name.slice(start.length)))
        rmSync(`${directory}/${name}`, { force: true });
    }
    return Promise.resolve();
  }

  override connect(): Promise<Database> {
    return this.database.transaction("read", async (transaction) => {
      if (!existsSync(this.#path)) throw new Error(`the rebuild's database file ${this.#path} no longer exists`);
      const [live, database] = [new Statements(transaction), this.#open()];
      const other = new Statements(database.file.direct);
      await other.script(`PRAGMA foreign_keys = ${await enforcesKeys(live, other)}`);
      await other.script(`PRAGMA recursive_triggers = ${await isOn(live, "recursive_triggers")}`);
      await other.rows("ATTACH ? AS troupe_live", this.liveFile);
      const own = await other.column("SELECT lower(name) FROM main.sqlite_master");
      const show = (name: string, source: string) =>
        own.includes(name) || other.script(`CREATE TEMP VIEW ${quoted(name)} AS SELECT * FROM ${source}`);
      this.#liveFunctions = await live.column(FUNCTIONS);
      this.#liveTables = await namesOf(live);
      for (const table of this.#liveTables) await show(table, `troupe_live.${quoted(table)}`);
      // A view would show the live tables, so it must fail.
      for (const view of await namesOf(live, "view")) await show(view, "main.troupe_live_view");
      return database;
    });
  }

  explain(text: string): string {
    const [, name = ""] = /no such function: (\w+)/.exec(text) ?? [];
    if (this.#liveFunctions.includes(name.toLowerCase()))
      return `the SQL function ${name} exists only on the given connection`;
    if (text.includes("troupe_live_view")) return 'the function reads a view that "create" does not make';
    const found = /cannot modify (.+?) because it is a view|cannot UPSERT a view|no such table: main\.(\S+)/.exec(text);
    if (!found || (found[2] && !this.#liveTables.includes(found[2].toLowerCase()))) return "";
    return `the function writes ${found[1] || found[2] || "a table"}, which is not in "create" or "tables"`;
  }

  override swapping<T>(body: (db: Statements) => Promise<T>): Promise<T> {
    const { file } = this.database;
    if (!file) return super.swapping(body);
    const swap = () =>
      file.surrounded<T>(
        async (transaction, run) => {
          const outside = new Statements(transaction);
          this.#checksKeys = await isOn(outside, "foreign_keys");
          await outside.script("PRAGMA foreign_keys = 0"); // Deleting the old rows must not cascade to other tables.
          try {
            return await run();
          } finally {
            await outside.script(`PRAGMA foreign_keys = ${this.#checksKeys}`);
            if (await outside.has("SELECT 1 FROM pragma_database_list WHERE name = ?", this.place))
              await outside.script(`DETACH ${this.place}`);
          }
        },
        (transaction) => body(new Statements(transaction)),
      );
    return inTurn(this.#path, swap);
  }

  async swap(db: Statements): Promise<void> {
    const { file } = this.#open();
    const names = await namesOf(new Statements(file.direct)).finally(() => file.close());
    const live = async () => (await namesOf(db)).filter((name) => names.includes(name)).map(quoted);
    const brokenKeys = async () => (this.#checksKeys ? await db.column("PRAGMA main.foreign_key_check") : []);
    const [hadRows, broken] = [await this.haveRows(db, await live()), new Set(await brokenKeys())];
    await this.reset(db);
    for (const table of await live()) await this.checkEmptied(db, table);
    await db.script(this.schema.create);
    // Only now, or a name in "drop" that the live database lacks would mean the shadow's table.
    await db.rows(`ATTACH ? AS ${this.place}`, this.#path);
    await this.checkFilled(db, hadRows, names.map(quoted));
    for (const name of names) await this.#copy(db, name);
    const table = (await brokenKeys()).find((name) => !broken.has(name));
    if (table) throw new Error(`the new rows break a foreign key of the table ${table}`);
  }

  /** The triggers have fired in the shadow, so they are away while the rows are copied. */
  async #copy(db: Statements, name: string): Promise<void> {
    const table = quoted(name);
    const ofTable = "SELECT name, sql FROM main.sqlite_master WHERE type = 'trigger' AND lower(tbl_name) = ?";
    const triggers = await db.rows(ofTable, name);
    const columns = (await db.column("SELECT name FROM pragma_table_info(?, ?)", name, this.place)).map(quoted);
    const [sql] = await db.column(`SELECT sql FROM ${this.place}.sqlite_master WHERE lower(name) = ?`, name);
    const listed = (/WITHOUT\s+ROWID/i.test(sql) ? columns : ["_rowid_", ...columns]).join();
    await db.script(
      ...triggers.map(([trigger]) => `DROP TRIGGER main.${quoted(trigger)}`),
      `DELETE FROM main.${table}`,
      `INSERT INTO main.${table} (${listed}) SELECT ${listed} FROM ${this.place}.${table}`,
      ...triggers.map(([, definition]) => definition),
    );
  }

  async referrers(db: Statements): Promise<string[]> {
    const own = this.schema.tables?.map((name) => name.toLowerCase()) ?? [];
    const keys = await db.rows(KEYS);
    return keys.filter(([child, parent]) => own.includes(parent) && !own.includes(child)).map(([child]) => child);
  }
}
