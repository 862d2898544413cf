// Gives projections one interface to the application's database (better-sqlite3, node:sqlite or pg), without importing
// any of those drivers.
import { unlessThrows } from "./log.js";

/** A result row, keyed by column name. */
export type Row = Record<string, unknown>;

/** A template tag that runs one statement and resolves with its rows. Each `${}` is a bound parameter, never SQL. */
export type Sql = <R = Row>(text: TemplateStringsArray, ...values: unknown[]) => Promise<R[]>;

/** An open database transaction, as `Database.transaction` passes it to its callback. */
export interface Transaction {
  /** Runs one statement. `text` holds the pieces of SQL, and one of `values` is bound between each two pieces. */
  query(text: readonly string[], values: unknown[]): Promise<unknown[]> | unknown[];
  /** Runs any number of statements that have no parameters. */
  script(text: string): unknown;
  /** The driver's connection. */
  readonly client?: unknown;
}

/** The database interface that a projection uses. Create one with `sqlite` or `postgres`. */
export interface Database {
  /** Runs `body` in a transaction. Commits if `body` resolves, and rolls back if it rejects. */
  transaction<T>(mode: "read" | "write", body: (transaction: Transaction) => Promise<T>): Promise<T>;
  /** @internal */
  readonly file?: SqliteFile;
}

/** @internal What a rebuild needs of an SQLite connection. */
export interface SqliteFile {
  /** Like a transaction that writes, with steps before and after it that SQLite allows only outside of one. */
  surrounded<T>(around: (outside: Transaction, run: () => Promise<T>) => Promise<T>, body: Body<T>): Promise<T>;
  /** A connection like this one to another file. */
  open(path: string): Database & { file: SqliteFile };
  /** Runs statements at once, in the transaction that may be open. */
  readonly direct: Transaction;
  close(): void;
}

type Body<T> = (transaction: Transaction) => Promise<T>;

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

/** The end of the newest SQLite transaction, by file; "" stands for all of the application's. */
const turns = new Map<string, Promise<unknown>>();

/** @internal One transaction at a time: a driver that waits for a lock blocks the thread that would free it. */
export function inTurn<T>(file: string, run: () => Promise<T>): Promise<T> {
  const result = (turns.get(file) ?? Promise.resolve()).then(run);
  const end: Promise<unknown> = result.catch(ignore).then(() => turns.get(file) === end && turns.delete(file));
  turns.set(file, end);
  return result;
}

function sqliteValue(value: unknown): unknown {
  if (Number.isNaN(value)) throw new TypeError("cannot bind NaN as a parameter: SQLite would store NULL");
  // The drivers bind every number as a double, and a TEXT column would get "7.0".
  if (typeof value === "boolean" || Number.isSafeInteger(value)) return BigInt(value as number);
  if (value instanceof Date) return value.toISOString();
  if (typeof value === "object" && value !== null && !ArrayBuffer.isView(value)) {
    throw new TypeError("cannot bind a list or an object as a parameter in SQLite; use JSON.stringify");
  }
  return value ?? null;
}

/** The driver's class, and what better-sqlite3 has beyond `SqliteConnection`. */
type SqliteDriver = new (path: string, options?: object) => SqliteConnection & { defaultSafeIntegers?(): unknown };

function openLike(connection: SqliteConnection, path: string): SqliteConnection {
  const [{ one }] = connection.prepare("SELECT 1 AS one").all() as Row[];
  const isBig = typeof one === "bigint";
  const other = new (connection.constructor as SqliteDriver)(path, isBig ? { readBigInts: true } : {});
  if (isBig) other.defaultSafeIntegers?.();
  other.exec("PRAGMA busy_timeout = 5000");
  return other;
}

function sqliteFile(connection: SqliteConnection, turn: string): Database & { file: SqliteFile } {
  let statements = new WeakMap<readonly string[], SqliteStatement>();
  const direct: Transaction = {
    client: connection,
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
  async function transact<T>(mode: string, body: Body<T>): Promise<T> {
    // IMMEDIATE would also lock the live database, which a rebuild's file has attached.
    connection.exec(mode === "write" && !turn ? "BEGIN IMMEDIATE" : "BEGIN");
    try {
      const result = await body(direct);
      connection.exec("COMMIT");
      return result;
    } catch (error) {
      unlessThrows(() => connection.exec("ROLLBACK")); // After some errors SQLite has rolled back by itself.
      throw error;
    }
  }
  return {
    transaction: (mode, body) => inTurn(turn, () => transact(mode, body)),
    file: {
      direct,
      surrounded: (around, body) => inTurn(turn, () => around(direct, () => transact("write", body))),
      open: (path) => sqliteFile(openLike(connection, path), path),
      close: () => void (connection as { close?(): unknown }).close?.(),
    },
  };
}

/** Wraps a better-sqlite3 or node:sqlite connection for projections. Do not use the connection for anything else. */
export function sqlite(connection: SqliteConnection): Database {
  if (typeof (connection as Partial<SqliteConnection> | undefined)?.prepare !== "function")
    throw new TypeError("sqlite: expected a Database of better-sqlite3 or a DatabaseSync of node:sqlite");
  return sqliteFile(connection, "");
}

/** `before` is the statement up to the value. */
function postgresValue(value: unknown, before: string): unknown {
  if (value instanceof Map || value instanceof Set)
    throw new TypeError(
      "cannot bind a Map or a Set as a parameter: pg would send {}; convert it to a list or an object",
    );
  if (!Array.isArray(value)) return value;
  if (/\bIN\s*\(?\s*$/i.test(before))
    throw new TypeError("a list after IN is one value, which matches nothing; write: column = ANY(${list})");
  // pg sends a list as an array, which a JSON column refuses, except for the empty one: that it takes for an object.
  // A form feed is white space in an array, and not in JSON.
  return value.length === 0 ? "{\f}" : value;
}

/** Wraps a pg `Pool` for projections. The application may use the same pool. */
export function postgres(pool: PostgresPool): Database {
  if (typeof pool.totalCount !== "number") throw new TypeError("postgres: expected a Pool of pg");
  // A lost connection is an event too, which ends the process if nobody listens.
  pool.on("error", ignore);
  return {
    async transaction(_mode, body) {
      const client = await pool.connect();
      const query = async (text: readonly string[], values: unknown[]): Promise<unknown[]> => {
        const statement = text.reduce((sql, piece, i) => `${sql}$${i}${piece}`);
        const bound = values.map((value, i) => postgresValue(value, text[i]));
        try {
          return (await client.query(statement, bound)).rows;
        } catch (error) {
          if (error instanceof Error && /type json/.test(error.message) && values.some(Array.isArray))
            error.message += "; a list is sent as an array, so write ${JSON.stringify(list)} for JSON";
          throw error;
        }
      };
      let committed = false;
      client.on("error", ignore);
      try {
        await client.query("BEGIN");
        const result = await body({ client, script: (text) => client.query(text), query });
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

/** Other libraries splice their fragments into the statement; here one would be bound as text. */
function checkValue(value: unknown): void {
  if (Array.isArray(value)) return value.forEach(checkValue);
  if (typeof value === "function") throw new TypeError("cannot bind a function as a parameter");
  if (typeof value !== "object" || value === null) return;
  const has = (method: string): boolean => typeof (value as Row)[method] === "function";
  if (has("then")) throw new TypeError("cannot bind a promise as a parameter: await it, and do not nest sql`...`");
  if (["getSQL", "toOperationNode", "toSQL"].some(has))
    throw new TypeError(
      "cannot bind a fragment of a query builder as a parameter: run the builder on the handler's `client`",
    );
}

const BEGIN = /^\s*(BEGIN|START\s+TRANSACTION)\b[^;]*;?\s*$/i;
const END = /^\s*(COMMIT|END|ROLLBACK|ABORT)(\s+(WORK|TRANSACTION))?\s*;?\s*$/i;

/** Returns what to run for a statement: a transaction that a function begins is a savepoint within the real one. */
function nesting(): (statement: string) => string {
  let depth = 0;
  return (statement) => {
    if (BEGIN.test(statement)) return `SAVEPOINT troupe_${++depth}`;
    const [, word] = END.exec(statement) ?? [];
    if (!word) return statement;
    const commits = /COMMIT|END/i.test(word);
    if (depth > 0) return `${commits ? "RELEASE" : "ROLLBACK TO"} troupe_${depth--}`;
    if (commits) return "SELECT 1";
    throw new Error("the function rolled the transaction back; throw an error, or BEGIN one of its own first");
  };
}

type Query = (config: unknown, ...rest: unknown[]) => Promise<unknown>;

/** The client with another `query`. It also passes for a pool, as Kysely wants, and cannot be given back. */
function lent(client: object, query: Query): unknown {
  const own: Row = { query, connect: () => Promise.resolve(proxy), release: ignore, end: () => Promise.resolve() };
  const proxy: unknown = new Proxy(client, {
    get: (target, key): unknown => (Object.hasOwn(own, key) ? own[key as string] : Reflect.get(target, key)),
  });
  return proxy;
}

/**
 * @internal Gives `body` a `sql` and a `client`. Their statements run in order. One of `sql` that fails fails the
 * body, awaited or not; one of `client` does if it leaves the transaction aborted.
 */
export async function withSql<T>(
  transaction: Transaction,
  body: (sql: Sql, client: unknown) => T | Promise<T>,
): Promise<T> {
  let last: Promise<unknown> = Promise.resolve();
  let isOver = false;
  let failure: Error | undefined;
  const nested = nesting();
  function queue(run: () => unknown): Promise<unknown> {
    if (isOver) throw new Error("a statement was run after the function has ended; is an await missing?");
    return last.then(run);
  }
  const sql: Sql = <R>(text: TemplateStringsArray, ...values: unknown[]) => {
    if (typeof text === "string") throw new TypeError("sql is a template tag: write sql`...`, without parentheses");
    last = queue(() => {
      values.forEach(checkValue);
      const statement = values.length > 0 ? text[0] : nested(text[0]);
      return transaction.query(statement === text[0] ? text : [statement], values);
    });
    last.catch(ignore);
    return last as Promise<R[]>;
  };
  const client = transaction.client as { query?: Query } | undefined;
  const query: Query = (config, ...rest) => {
    const { text = config, submit } = config as { text?: unknown; submit?: unknown };
    if (submit || typeof rest.at(-1) === "function")
      throw new TypeError("client.query: callbacks and cursors are not supported here; await its promise");
    const result = queue(() => {
      const statement = typeof text === "string" ? nested(text) : text;
      return statement === text ? client?.query?.(config, ...rest) : client?.query?.(statement);
    });
    last = Promise.all([last, result.catch((error: unknown) => (failure = error as Error))]);
    last.catch(ignore);
    return result;
  };
  let result: T;
  try {
    result = await body(sql, client?.query ? lent(client, query) : client);
  } finally {
    isOver = true;
    await last;
  }
  try {
    if (failure) await transaction.script("SELECT 1");
  } catch (error) {
    throw failure ?? error;
  }
  return result;
}

const CONTENTION = /^(40001|40P01|55P03|database (table |schema )?is locked)/;
/** SQLSTATEs of connections, resources, operators and privileges, and what SQLite says in those cases. */
const OUTAGE = /^((08|53|57P|58)\w+$|25006|42501|database or disk is full|disk I\/O error|attempt to write a read)/;
const LOST = /^(ECONN|EPIPE|ETIMEDOUT|Connection terminated|Client has encountered a conn|Query read timeout)/;

/** ORMs and users wrap the driver's error, so this looks at its causes too. */
function said(error: unknown, pattern: RegExp, depth = 10): boolean {
  if (!(error instanceof Error) || depth === 0) return false;
  const { code, message, cause } = error as Error & { code?: unknown };
  return pattern.test(String(code)) || pattern.test(message) || said(cause, pattern, depth - 1);
}

/** @internal A deadlock, a serialization failure or a lock that was not free in time. */
export const isContention = (error: unknown): boolean => said(error, CONTENTION);

/** @internal True if the database is unreachable, full or read-only, so that the event is not to blame. */
export const isOutage = (error: unknown): boolean => said(error, OUTAGE) || said(error, LOST);

/** @internal True if the error is the violation of an SQL constraint. */
export const isViolation = (error: unknown): boolean => said(error, /^(23\w{3}$|FOREIGN KEY constraint failed)/);

/** @internal The package's own statements, with ? for each value. */
export class Statements {
  constructor(readonly transaction: Transaction) {}

  async rows(sql: string, ...values: unknown[]): Promise<string[][]> {
    const rows = await this.transaction.query(values.length > 0 ? sql.split("?") : [sql], values);
    return rows.map((row) => Object.values(row as Record<string, string | null>).map((value) => String(value ?? "")));
  }

  async column(sql: string, ...values: unknown[]): Promise<string[]> {
    return (await this.rows(sql, ...values)).map(([first]) => first);
  }

  async has(sql: string, ...values: unknown[]): Promise<boolean> {
    return (await this.rows(sql, ...values)).length > 0;
  }

  async script(text: string | undefined): Promise<void> {
    if (text) await this.transaction.script(text);
  }

  async savepoint<T>(body: () => Promise<T>): Promise<T> {
    await this.script("SAVEPOINT troupe");
    try {
      const result = await body();
      await this.script("RELEASE troupe");
      return result;
    } catch (error) {
      await this.script("ROLLBACK TO troupe");
      throw error;
    }
  }
}
