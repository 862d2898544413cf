// The application's own database, behind the drivers that people use. None of them is imported.

/** A row, by the names of its columns. */
export type Row = Record<string, unknown>;

/** Runs one statement and resolves with its rows. What stands in `${}` is a parameter, never SQL. */
export type Sql = <R = Row>(text: TemplateStringsArray, ...values: unknown[]) => Promise<R[]>;

export interface Transaction {
  /** One statement, with a parameter between each two pieces of text. */
  query(text: readonly string[], values: unknown[]): Promise<unknown[]> | unknown[];
  /** Any number of statements without parameters. */
  script(text: string): unknown;
}

/** What a projection needs of a database. `sqlite` and `postgres` make one. */
export interface Database {
  /** Commits if `body` resolves, and rolls back if it rejects. */
  transaction<T>(mode: "read" | "write", body: (transaction: Transaction) => Promise<T>): Promise<T>;
}

interface SqliteStatement {
  /** Only better-sqlite3 has it, and refuses `all` if it is false. */
  readonly reader?: boolean;
  all(...values: unknown[]): unknown[];
  run(...values: unknown[]): unknown;
}

/** A `Database` of better-sqlite3, or a `DatabaseSync` of node:sqlite. */
export interface SqliteConnection {
  exec(text: string): unknown;
  prepare(text: string): SqliteStatement;
}

/** A `Pool` of pg. */
export interface PostgresPool {
  /** Tells it from a `Client`, which could not connect again. */
  readonly totalCount: number;
  on(event: "error", listener: () => void): unknown;
  connect(): Promise<{
    query(text: string, values?: unknown[]): Promise<{ rows: unknown[] }>;
    on(event: "error", listener: () => void): unknown;
    off(event: "error", listener: () => void): unknown;
    release(destroy?: boolean): void;
  }>;
}

const ignore = (): undefined => undefined;

/** The end of the newest SQLite transaction. A driver that waits for a lock blocks the thread that would free it. */
let sqliteTurn: Promise<unknown> = Promise.resolve();

function sqliteValue(value: unknown): unknown {
  if (Number.isNaN(value)) throw new TypeError("NaN as a parameter: SQLite would store NULL");
  // The drivers bind every number as a double, and a TEXT column would get "7.0".
  if (typeof value === "boolean" || Number.isSafeInteger(value)) return BigInt(value as number);
  if (value instanceof Date) return value.toISOString();
  if (typeof value === "object" && value !== null && !ArrayBuffer.isView(value)) {
    throw new TypeError("a list or an object as a parameter: SQLite takes its JSON.stringify");
  }
  return value ?? null;
}

/** SQLite, through better-sqlite3 or node:sqlite. Use the connection for projections only. */
export function sqlite(connection: SqliteConnection): Database {
  let statements = new WeakMap<readonly string[], SqliteStatement>();
  const transaction: Transaction = {
    script(text) {
      statements = new WeakMap();
      connection.exec(text);
    },
    query(text, values) {
      const statement = statements.get(text) ?? connection.prepare(text.join("?"));
      statements.set(text, statement);
      if (statement.reader !== false) return statement.all(...values.map(sqliteValue));
      statement.run(...values.map(sqliteValue));
      return [];
    },
  };
  const transact: Database["transaction"] = async (mode, body) => {
    connection.exec(mode === "write" ? "BEGIN IMMEDIATE" : "BEGIN");
    try {
      const result = await body(transaction);
      connection.exec("COMMIT");
      return result;
    } catch (error) {
      try {
        connection.exec("ROLLBACK");
      } catch {
        // After some errors SQLite has rolled back by itself.
      }
      throw error;
    }
  };
  return {
    transaction(mode, body) {
      const result = sqliteTurn.then(() => transact(mode, body));
      sqliteTurn = result.catch(ignore);
      return result;
    },
  };
}

/** PostgreSQL, through a `Pool` of pg, which the application may use as well. */
export function postgres(pool: PostgresPool): Database {
  if (typeof pool.totalCount !== "number") throw new TypeError("postgres: expected a Pool of pg");
  // A lost connection is an event too, which ends the process if nobody listens.
  pool.on("error", ignore);
  return {
    async transaction(_mode, body) {
      const client = await pool.connect();
      let committed = false;
      client.on("error", ignore);
      try {
        await client.query("BEGIN");
        const result = await body({
          script: (text) => client.query(text),
          query: async (text, values) =>
            (
              await client.query(
                text.reduce((sql, piece, i) => `${sql}$${i}${piece}`),
                values,
              )
            ).rows,
        });
        await client.query("COMMIT");
        committed = true;
        return result;
      } finally {
        client.off("error", ignore);
        client.release(!committed); // Closing the connection rolls back.
      }
    },
  };
}

/** @internal Gives `body` a `sql`. Its statements run in order, and one that fails fails it, awaited or not. */
export async function withSql<T>(transaction: Transaction, body: (sql: Sql) => T | Promise<T>): Promise<T> {
  let last: Promise<unknown> = Promise.resolve();
  let isOver = false;
  const sql: Sql = <R>(text: TemplateStringsArray, ...values: unknown[]) => {
    if (typeof text === "string") throw new TypeError("write sql`...`, without parentheses");
    if (isOver) throw new Error("sql after the function has ended; is an await missing?");
    last = last.then(() => transaction.query(text, values));
    last.catch(ignore);
    return last as Promise<R[]>;
  };
  try {
    return await body(sql);
  } finally {
    isOver = true;
    await last;
  }
}
