// The bookkeeping that a projection stores in the application's database. docs/worker-projections.md describes the
// layout, which the Python package shares.
import { createHash, randomBytes } from "node:crypto";
import { hostname } from "node:os";
import { basename } from "node:path";
import { type Database, Statements } from "./database.js";
import { textOf } from "./log.js";
import { PARKED } from "./shadow.js";

/** @internal What a generation of the tables is made of. */
export interface Claim {
  version: number;
  types: string[];
  tag: string;
  source: string;
  tables: string[];
  /** A digest of the SQL that makes the tables. */
  shape: string;
}

/** @internal The claim is missing until a program of that version has run. */
export interface Generation extends Partial<Claim> {
  generation: number;
  version: number;
  /** Of a rebuild: the name of its shadow. */
  place?: string;
  /** Of a rebuild: `reached` waits for it. */
  awaited?: boolean;
}

/** @internal The JSON in troupe_projections. */
export interface State {
  /** Random. */
  id: string;
  createdMs: number;
  /** The highest generation so far. */
  last: number;
  live: Generation;
  next: (Generation & { place: string }) | null;
  /** A version that does not start a rebuild by itself. */
  aborted?: number;
  /** The id of the cluster that fills the tables, once that is known. */
  cluster?: string | null;
  /** The position that is of another history, with the reason. */
  gone?: { position: string; why: string } | null;
}

const TABLES = [
  "troupe_positions (name TEXT PRIMARY KEY, version INTEGER NOT NULL, position TEXT NOT NULL)",
  PARKED,
  "troupe_projections (name TEXT PRIMARY KEY, state TEXT NOT NULL)",
];
const NAMES = "IN ('troupe_positions', 'troupe_parked', 'troupe_projections')";
const NO_MARK = "-000000";
/** @internal What earlier Python packages leave as the position when a function has committed. */
export const TORN = "torn: the function committed part of a page; rebuild";

/** @internal */
export const hashOf = (text: string) => createHash("sha256").update(Buffer.from(text)).digest("hex").slice(0, 12);

/** Python packages that know no versions can read this form for `wait`, but no node lets them resume from it. */
function fenced(position: string): string {
  const [, first = "", ...rest] = position.split(".");
  return ["f1", first.includes("-") ? first : (first || "0") + NO_MARK, ...rest].join(".");
}

const isFenced = (position: string) => position.startsWith("f1.") && position.includes("-");

function unfenced(position: string): string {
  if (!isFenced(position)) return position;
  const rest = position.slice(3).replace(/^0?-000000|-000000/g, "");
  return rest && `f2.${rest}`;
}

/** @internal The rows of one projection in troupe_positions and troupe_projections. */
export class Layout {
  isSqlite: boolean | undefined;
  /** The file or schema. */
  home = "";
  #existing = new Set<string>();
  /** troupe_positions has the column `version`. */
  #isVersioned = false;

  constructor(
    readonly database: Database,
    readonly name: string,
  ) {}

  run<T>(mode: "read" | "write", body: (db: Statements) => Promise<T>): Promise<T> {
    return this.database.transaction(mode, (transaction) => body(new Statements(transaction)));
  }

  /** Finds out what kind of database it is and which tables it has, until it has all, or after `forget`. */
  async inspect(): Promise<void> {
    if (this.#existing.size === TABLES.length) return;
    await this.run("read", async (db) => {
      // Only SQLite finds that these differ.
      this.isSqlite ??= !!this.database.file || (await db.column("SELECT '1' = 1"))[0] === "0";
      const [home, columns] = this.isSqlite
        ? [
            "SELECT file FROM pragma_database_list WHERE name = 'main'",
            `SELECT m.name AS a, c.name FROM sqlite_master m, pragma_table_info(m.name) c WHERE m.name ${NAMES}`,
          ]
        : [
            "SELECT current_schema()",
            `SELECT relname, attname FROM pg_class c JOIN pg_attribute ON attrelid = c.oid
              JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = current_schema() AND relname ${NAMES}`,
          ];
      [this.home] = await db.column(home);
      const rows = await db.rows(columns);
      this.#isVersioned = rows.some(([table, column]) => table === "troupe_positions" && column === "version");
      this.#existing = new Set(rows.map(([table]) => table));
    });
  }

  /** After a failure: somebody may have dropped the tables. */
  forget(): void {
    this.#existing.delete("troupe_parked");
  }

  /** Only what is missing: PostgreSQL asks for the privilege before it looks at IF NOT EXISTS. */
  async create(): Promise<void> {
    await this.inspect();
    const missing = TABLES.filter((sql) => !this.#existing.has(sql.split(" ")[0]));
    if (missing.length === 0) return;
    await this.run("write", async (db) => {
      if (!this.isSqlite) await this.lock(db, "");
      for (const sql of missing) {
        await db.script(`CREATE TABLE IF NOT EXISTS ${sql}`).catch((cause: unknown) => {
          const advice = "run the projection once as the owner of the schema";
          throw new Error(`cannot create the table ${sql.split(" ")[0]}: ${textOf(cause)}; ${advice}`, { cause });
        });
      }
    });
    await this.inspect();
  }

  /** Takes the write lock `key` until the transaction ends. Call it before any other statement. */
  async lock(db: Statements, key = this.name, isShared = false): Promise<void> {
    const number = parseInt(hashOf(`${this.home}/${key}`), 16);
    if (this.isSqlite) await db.script("UPDATE main.troupe_positions SET name = name WHERE 0");
    else await db.rows(`SELECT pg_advisory_xact_lock${isShared ? "_shared" : ""}(${number})`);
  }

  /** The position and version of the live tables, or with a `prefix` of a shadow. Version 0: above 1. */
  async row(db: Statements, prefix?: string, locks = false) {
    const version = this.#isVersioned && prefix === undefined ? "version" : "1";
    const sql = `SELECT position, ${version} AS version FROM ${prefix ?? ""}troupe_positions WHERE name = ?`;
    const row = (await db.rows(locks && !this.isSqlite ? `${sql} FOR UPDATE` : sql, this.name)).at(0);
    return row && { position: unfenced(row[0]), version: isFenced(row[0]) ? 0 : Number(row[1]) };
  }

  async addRow(db: Statements): Promise<void> {
    const [column, value] = this.#isVersioned ? [", version", ", 0"] : ["", ""];
    await db.rows(`INSERT INTO troupe_positions (name, position${column}) VALUES (?, ''${value})`, this.name);
  }

  async storePosition(db: Statements, position: string, version: number): Promise<void> {
    const more = this.#isVersioned ? `, version = ${version}` : "";
    const stored = version > 1 && !this.#isVersioned ? fenced(position) : position;
    await db.rows(`UPDATE troupe_positions SET position = ?${more} WHERE name = ?`, stored, this.name);
  }

  async storedState(db: Statements): Promise<State | undefined> {
    if (!this.#existing.has("troupe_projections")) return undefined;
    const text = (await db.column("SELECT state FROM troupe_projections WHERE name = ?", this.name)).at(0);
    return text === undefined ? undefined : (JSON.parse(text) as State);
  }

  /** The state and the live position. The row of troupe_positions decides: other programs may have written it. */
  async load(db: Statements, claim: Claim, locks = false) {
    const stored = await this.storedState(db);
    // After the state: PostgreSQL may show a later moment to each statement, and a rebuild lowers the position.
    const row = this.#existing.has("troupe_positions") ? await this.row(db, undefined, locks) : undefined;
    const [id, live] = [randomBytes(8).toString("hex"), { generation: 0, version: 0 }];
    const state: State = { id, createdMs: Date.now(), last: 0, live, next: null, ...stored };
    const version = row ? row.version || Math.max(state.live.version, 2) : claim.version;
    if (!row || version !== state.live.version)
      Object.assign(state, { live: { generation: ++state.last, version }, next: null, aborted: 0 });
    if (version === claim.version && !state.live.types) state.live = { ...state.live, ...claim };
    return { state, position: row?.position, isStored: state.live === stored?.live };
  }

  async save(db: Statements, state: State): Promise<void> {
    const sql = "INSERT INTO troupe_projections (name, state) VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET";
    await db.rows(`${sql} state = excluded.state`, this.name, JSON.stringify(state));
  }

  /** The same text at all workers that write these tables, and another for a copy of them. */
  async identity({ id }: State): Promise<string> {
    let [shown, where] = [`sqlite:${basename(this.home)}`, `${hostname()}/${this.home}`];
    if (!this.isSqlite) {
      await this.run("read", async (db) => {
        const sql = "SELECT current_database(), concat_ws('/', host(inet_server_addr()), current_setting('port'))";
        const [[name, server]] = await db.rows(sql);
        const system = await db
          .savepoint(() => db.column("SELECT system_identifier::text FROM pg_control_system()"))
          .catch(() => []); // Some hosts withhold it.
        [shown, where] = [`postgresql:${name}/${this.home}`, [server, ...system].join("/")];
      });
    }
    return `${shown.replace(/[^!-~]/g, "_").slice(0, 100)}#${hashOf(`${id}/${shown}/${where}`)}`;
  }
}
