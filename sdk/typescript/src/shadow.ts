// Shadow tables, which a projection rebuild fills while the live tables serve reads, and then swaps in. Each shadow has
// its own troupe_positions and troupe_parked tables. sdk/python/troupe/_shadow.py runs the same SQL.
import { type Database, Statements } from "./database.js";

/** @internal */
export const PARKED = `troupe_parked (name TEXT NOT NULL, shard INTEGER NOT NULL, event_offset BIGINT NOT NULL,
  event_index INTEGER NOT NULL, event TEXT NOT NULL, PRIMARY KEY (name, shard, event_offset, event_index))`;
const DROP = /\b(DROP\s+(?:TABLE|VIEW|INDEX|TRIGGER|TYPE|SEQUENCE|FUNCTION)\s+)(?!\s|IF\b|CONCURRENTLY\b)/gi;
/** Its owner, generation and a random part. */
const PLACE = /^troupe_rebuild_([\da-f]+)_(\d+)_[\da-f]+/;

/** @internal The program's SQL would not stay within the shadow. The message says why. */
export class CannotShadow extends Error {}

/** @internal What a program says of its tables. */
export interface TableOptions {
  create?: string;
  drop?: string;
  tables?: readonly string[];
}

/** @internal */
export const quoted = (name: string): string => `"${name.replaceAll('"', '""')}"`;

/** @internal `db` is a transaction of the live database, except for `enter` and `leave`. */
export abstract class Shadow {
  /** Of the shadow's own troupe_ tables, in the database of `connect`. */
  abstract readonly prefix: string;

  constructor(
    protected readonly database: Database,
    protected readonly schema: TableOptions,
    protected readonly name: string,
    readonly place: string,
  ) {
    if (PLACE.exec(place)?.[0] !== place)
      throw new Error(`troupe_projections names ${JSON.stringify(place)}, which is not a valid name of shadow tables`);
  }

  abstract create(db: Statements): Promise<void>;

  abstract exists(db: Statements): Promise<boolean>;

  /** Also removes what a crash has left of this projection's earlier rebuilds. */
  abstract remove(db: Statements): Promise<void>;

  /** Why the function has failed with that text, if that is because it ran in the shadow. */
  abstract explain(text: string): string;

  /** Replaces the live tables. Afterwards the shadow's troupe_ tables are in the schema `place`. */
  abstract swap(db: Statements): Promise<void>;

  /** Other tables with a foreign key to one of `tables`. */
  abstract referrers(db: Statements): Promise<string[]>;

  /** Begins a transaction that writes the shadow. */
  enter?(db: Statements): Promise<void>;

  /** Runs before the commit, and throws CannotShadow if the transaction has touched the live tables. */
  leave?(db: Statements): Promise<void>;

  /** The database that writes the shadow. */
  connect(): Promise<Database> {
    return Promise.resolve(this.database);
  }

  /** Runs the transaction that calls `swap`. */
  swapping<T>(body: (db: Statements) => Promise<T>): Promise<T> {
    return this.database.transaction("write", (transaction) => body(new Statements(transaction)));
  }

  /** Undoes the live tables. A table that is new in this version is not there to be dropped. */
  reset(db: Statements): Promise<void> {
    const { drop, tables = [] } = this.schema;
    return drop ? db.script(drop.replace(DROP, "$1IF EXISTS ")) : this.empty(db, tables.map(quoted));
  }

  protected empty(db: Statements, tables: string[]): Promise<void> {
    return db.script(...tables.map((table) => `DELETE FROM ${table}`).reverse());
  }

  protected supersedes(place: string): boolean {
    const [, owner, generation] = PLACE.exec(this.place) ?? [];
    const other = PLACE.exec(place);
    return other?.[1] === owner && (Number(other[2]) < Number(generation) || other[0] === this.place);
  }

  protected async haveRows(db: Statements, tables: string[]): Promise<boolean> {
    for (const table of tables) if (await db.has(`SELECT 1 FROM ${table} LIMIT 1`)) return true;
    return false;
  }

  protected async checkEmptied(db: Statements, table: string): Promise<void> {
    if (await this.haveRows(db, [table])) throw new CannotShadow(`"drop" leaves rows in the table ${table}`);
  }

  /** Rejects an empty shadow: the projection may have written to the live tables through another connection. */
  protected async checkFilled(db: Statements, liveHadRows: boolean, tables: string[]): Promise<void> {
    const names = tables.map((table) => `${this.place}.${table}`);
    if (liveHadRows && !(await this.haveRows(db, names)))
      throw new CannotShadow("the function has written no row into the new tables");
  }

  protected async addBookkeeping(db: Statements): Promise<void> {
    await db.script(
      `CREATE TABLE ${this.prefix}troupe_positions (name TEXT PRIMARY KEY, position TEXT NOT NULL)`,
      `CREATE TABLE ${this.prefix}${PARKED}`,
    );
    await db.rows(`INSERT INTO ${this.prefix}troupe_positions (name, position) VALUES (?, '')`, this.name);
  }
}
