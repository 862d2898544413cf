// What a program does with a projection's bookkeeping tables without a node: for `reached`, `rebuild` and the test kit.
import { createHash, randomBytes } from "node:crypto";
import { hostname } from "node:os";
import { basename } from "node:path";
import { type Database, Statements } from "./database.js";
import { BadRequest } from "./errors.js";
import type { Projection } from "./projection.js";

/** @internal What a generation of the tables is made of. `shape` is a digest of the SQL that makes them. */
export type Claim = { version: number; types: string[]; tag: string; source: string; tables: string[]; shape: string };

/** The JSON in troupe_projections, as far as it is read here. */
interface State {
  id?: string;
  last?: number;
  live?: Partial<Claim>;
  next?: (Claim & { awaited?: boolean }) | null;
  gone?: { position: string; why: string } | null;
}

const SAVE = "INSERT INTO troupe_projections VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET state = excluded.state";
const COLUMNS = { positions: "version INTEGER NOT NULL, position", projections: "state" };

/** @internal */
export const hashOf = (text: string) => createHash("sha256").update(Buffer.from(text)).digest("hex").slice(0, 12);

/** @internal */
export class Bookkeeping {
  isSqlite: boolean | undefined;

  constructor(
    readonly projection: Projection,
    readonly database: Database,
  ) {}

  run<T>(mode: "read" | "write", body: (db: Statements) => T | Promise<T>): Promise<T> {
    return this.database.transaction(mode, async (transaction) => {
      const db = new Statements(transaction);
      // Only SQLite finds that these differ.
      this.isSqlite ??= !!this.database.file || (await db.column("SELECT '1' = 1"))[0] === "0";
      return body(db);
    });
  }

  #exists(db: Statements, table: string): Promise<boolean> {
    const list = this.isSqlite
      ? "sqlite_master WHERE name"
      : "pg_tables WHERE schemaname = current_schema() AND tablename";
    return db.has(`SELECT 1 FROM ${list} = 'troupe_${table}'`);
  }

  /** The position is undefined if there are no tables yet. `asked` is the version that has asked for a rebuild, or 0. */
  read(): Promise<{ position?: string; version: number; state: State; asked: number }> {
    const names = [this.projection.name, `rebuild:${this.projection.name}`];
    return this.run("read", async (db) => {
      const rowsOf = async (table: string) =>
        (await this.#exists(db, table)) ? db.rows(`SELECT * FROM troupe_${table} WHERE name IN (?, ?)`, ...names) : [];
      // The position comes last: PostgreSQL may show a later moment to each statement, and a rebuild lowers it.
      const [states, [row = []]] = [await rowsOf("projections"), await rowsOf("positions")];
      const [state, { version: asked = 0 }] = names.map(
        (name) => JSON.parse(states.find(([key]) => key === name)?.[1] ?? "{}") as State & Partial<Claim>,
      );
      const position = row.at(-1);
      if (!position?.match(/^f1\..*-/)) return { position, version: row.length > 2 ? Number(row[1]) : 1, state, asked };
      const rest = position.slice(3).replace(/^0?-000000|-000000/g, ""); // It is fenced.
      return { position: rest && `f2.${rest}`, version: Math.max(2, state.live?.version ?? 0), state, asked };
    });
  }

  /** The same text at all workers that write these tables, and another for a copy of them. */
  async identity(id = ""): Promise<string> {
    const [shown, ...where] = await this.run("read", async (db) => {
      if (this.isSqlite) {
        const [file] = await db.column("SELECT file FROM pragma_database_list WHERE name = 'main'");
        return [`sqlite:${basename(file)}`, hostname(), file];
      }
      const [row] = await db.rows(`SELECT concat('postgresql:', current_database(), '/', current_schema()),
        concat_ws('/', host(inet_server_addr()), current_setting('port'))`);
      const system = db.savepoint(() => db.column("SELECT system_identifier::text FROM pg_control_system()"));
      return [...row, ...(await system.catch(() => []))]; // Some hosts withhold it.
    });
    return `${shown.replace(/[^!-~]/g, "_").slice(0, 100)}#${hashOf([id, shown, ...where].join("/"))}`;
  }

  /** Makes the first tables, unless they exist. */
  async create(): Promise<void> {
    const { name, claim, own } = this.projection;
    const { state } = await this.read();
    const last = (state.last ?? 0) + 1;
    return this.run("write", async (db) => {
      for (const key of this.isSqlite ? [] : ["", name]) {
        const [home] = await db.column("SELECT current_schema()");
        await db.rows(`SELECT pg_advisory_xact_lock(${parseInt(hashOf(`${home}/${key}`), 16)})`);
      }
      for (const [table, columns] of Object.entries(COLUMNS)) {
        if (!(await this.#exists(db, table)))
          await db.script(`CREATE TABLE troupe_${table} (name TEXT PRIMARY KEY, ${columns} TEXT NOT NULL)`);
      }
      const [row] = await db.rows("SELECT p.* FROM (SELECT 1) one LEFT JOIN troupe_positions p ON name = ?", name);
      if (row[0]) return;
      const values = row.length > 2 ? `${claim.version}, ''` : claim.version > 1 ? "'f1.0-000000'" : "''";
      const [id, live] = [randomBytes(8).toString("hex"), { ...claim, generation: last }];
      await db.rows(`INSERT INTO troupe_positions VALUES (?, ${values})`, name);
      await db.rows(SAVE, name, JSON.stringify({ id, createdMs: Date.now(), ...state, last, live, next: null }));
      await db.script(own.setup);
    });
  }

  /** Leaves a row that a worker with this definition acts on. */
  async askForRebuild(): Promise<void> {
    const { name, claim: mine, options } = this.projection;
    if (!options.drop && !options.tables?.length)
      throw new TypeError(`to rebuild ${name}, give it the option "drop" or "tables"`);
    await this.create();
    const { version, state } = await this.read();
    const newest = { ...mine, ...(state.next ?? state.live) };
    if (state.next && newest.version > mine.version) {
      const advice = `to cancel, run: troupe projection abort ${name}`;
      throw new Error(`${name} is already being rebuilt, to version ${newest.version}; ${advice}`);
    }
    if (version > mine.version) {
      const advice = `to go back, run: troupe projection rebuild ${name}`;
      throw new Error(`its tables are at version ${version}, and this program has ${mine.version}; ${advice}`);
    }
    const isSame =
      newest.tables.length > 0 && mine.tables.length > 0
        ? newest.tables.some((table) => mine.tables.includes(table))
        : !newest.source || !mine.source || newest.source === mine.source;
    if (
      newest.version === mine.version &&
      !(isSame && [newest.tag, newest.types].join() === [mine.tag, mine.types].join())
    )
      throw new BadRequest(`projection ${name}: in this database the name belongs to another one, of ${newest.source}`);
    await this.run("write", (db) => db.rows(SAVE, `rebuild:${name}`, JSON.stringify(mine)));
  }
}
