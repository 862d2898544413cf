// The API for defining projections, which write events into the application's own database.
import { type Start, writeStart } from "./consumer.js";
import type { Database, Sql } from "./database.js";
import { type Changed, DELETED, type Envelope, type RawEvent, isNotice } from "./events.js";
import { type Claim, hashOf } from "./bookkeeping.js";
import { INT32_MAX, checkName, whole } from "./options.js";
import { Writer } from "./protobuf.js";
import { checkOptions } from "./slips.js";
import { Subscriber } from "./subscriber.js";
import { View } from "./view.js";

/** The database access that a projection's handlers receive along with the event's envelope. */
export interface ProjectionTools {
  /** Runs a statement in the transaction that saves the position: sql`DELETE FROM t WHERE id = ${id}`. */
  readonly sql: Sql;
  /**
   * The driver's connection in that same transaction, valid until the handler ends. With pg, pass it to an ORM:
   * `drizzle({ client })`, or `new PostgresDialect({ pool: client })` for Kysely. A transaction started on this
   * connection becomes a savepoint.
   */
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- Its type is that of a driver which is not imported.
  readonly client: any;
}

/** The options of `projection`. */
export interface ProjectionOptions {
  /** SQL statements that create the projection's tables. They run once in each database, and again after `drop`. */
  create?: string;
  /** SQL statements that remove everything the projection has written. A rebuild requires `drop` or `tables`. */
  drop?: string;
  /** The names of the tables that the projection writes, if your migrations create them. */
  tables?: readonly string[];
  /**
   * Increase this to fill new tables beside the live tables, and then swap them in. Workers with a lower version then
   * stop writing. Default: 1.
   */
  version?: number;
  /** "stop" halts at an event that keeps failing; "park" sets it aside as a dead letter. Default: "stop". */
  onError?: "stop" | "park";
  /** Where in the event history new tables start. Default: "beginning". */
  start?: Start;
  /**
   * Lets several workers write to PostgreSQL at once. The handlers must then not do a read-modify-write on a row that
   * events of other entities also change. Default: false.
   */
  parallel?: boolean;
  /** Selects only events with this tag. */
  tag?: string;
  /** How long an event waits for an event that it depends on, if that is not in the feed. Default: 5,000 ms. */
  causeWaitMs?: number;
  /** Removes the rows of a deleted entity: ({ id, sql }) => sql`DELETE FROM t WHERE id = ${id}`. May be async. */
  forget?: (context: Envelope & ProjectionTools) => unknown;
  /** Clears what was erased or redacted in the events of the entity `id`. May be async. */
  changed?: (notice: Changed, context: Envelope & ProjectionTools) => unknown;
}

const OPTIONS = [
  "create",
  "drop",
  "tables",
  "version",
  "onError",
  "start",
  "parallel",
  "tag",
  "causeWaitMs",
  "forget",
  "changed",
];
const DROP = /\b(DROP\s+(?:TABLE|VIEW|INDEX|TRIGGER|TYPE|SEQUENCE|FUNCTION)\s+)(?!\s|IF\b|CONCURRENTLY\b)/gi;
const CREATED = /\bCREATE\s+(?:\w+\s+)?TABLE\s+(?:IF\s+NOT\s+EXISTS\s+)?(?:\S+?\.)?["`[]?(\w+)/gi;

/** @internal The module that has called this function's caller, unless a bundler may have named it. */
export function callingModule(): string {
  const [, name = ""] = /([^/\\(\s]+?)\.[cm]?[jt]sx?\b[^/\\]*$/.exec(new Error().stack?.split("\n")[3] ?? "") ?? [];
  return /^[a-z][a-z_.-]{0,63}$/.test(name) ? name : "";
}

/** A projection, which writes events into database tables. Create one with `projection`. */
export class Projection extends Subscriber<ProjectionTools> {
  constructor(
    readonly name: string,
    readonly options: Readonly<ProjectionOptions>,
    private readonly source = "",
  ) {
    super();
  }

  /** @internal */
  get claim(): Claim {
    const { version = 1, tag = "", create = "", tables = [] } = this.options;
    const names = [...[...create.matchAll(CREATED)].map(([, name]) => name), ...tables];
    const shape = hashOf([create, ...tables].join(" ").trim().replace(/\s+/g, " "));
    const lower = [...new Set(names.map((name) => name.toLowerCase()))].sort();
    return { version, types: this.filter.sort(), tag, source: this.source, tables: lower, shape };
  }

  /** @internal A table that is new in this version is not there to be dropped. */
  get own() {
    return { setup: this.options.create, reset: this.options.drop?.replace(DROP, "$1IF EXISTS ") };
  }

  /** @internal */
  override reads(event: RawEvent): boolean {
    return isNotice(event.envelope) || super.reads(event);
  }

  /** @internal */
  override handle(event: RawEvent, tools: ProjectionTools): unknown {
    const { envelope } = event;
    if (!isNotice(envelope)) return super.handle(event, tools);
    if (!this.follows(envelope.type)) return undefined;
    return envelope.name === DELETED
      ? this.options.forget?.({ ...envelope, ...tools })
      : this.options.changed?.(JSON.parse(event.payload) as Changed, { ...envelope, ...tools });
  }

  /** Binds the projection to a database. Pass the result to `work`. */
  into(database: Database): View {
    if (typeof (database as Partial<Database> | undefined)?.transaction !== "function" || "prepare" in database)
      throw new TypeError("into: expected sqlite(connection) or postgres(pool)");
    return new View(this, database);
  }
}

/**
 * Defines a projection. Each event takes effect exactly once, even with several workers, because the position is saved
 * in the same transaction as the rows, under `name` in the table troupe_positions.
 *
 * @example
 * projection("sales", { create: "CREATE TABLE sales (id TEXT, amount INT)" }).on(order, {
 *   Paid: ({ amount }, { id, sql }) => sql`INSERT INTO sales VALUES (${id}, ${amount})`,
 * });
 */
export function projection(name: string, options: ProjectionOptions = {}): Projection {
  const place = `projection ${checkName("projection", name)}`;
  checkOptions(place, options, OPTIONS, ["setup", "reset"]);
  const { create, drop, tables = [], onError = "stop" } = options;
  for (const [option, value] of Object.entries({ create, drop }))
    if (typeof (value ?? "") !== "string") throw new TypeError(`${place}: "${option}" must be one string of SQL`);
  if (!Array.isArray(tables) || tables.some((table) => typeof table !== "string"))
    throw new TypeError(`${place}: "tables" must be a list of names`);
  if (create && !drop && tables.length > 0)
    throw new TypeError(`${place}: "tables" is for tables that migrations create; with "create", also give "drop"`);
  if (!["stop", "park"].includes(onError))
    throw new TypeError(`${place}: onError: expected "stop" or "park", found ${JSON.stringify(onError)}`);
  for (const handler of ["forget", "changed"] as const)
    if (options[handler] !== undefined && typeof options[handler] !== "function")
      throw new TypeError(`${place}: "${handler}" must be a function`);
  writeStart(new Writer(), options.start);
  whole("version", options.version ?? 1, 1, INT32_MAX);
  whole("causeWaitMs", options.causeWaitMs);
  return new Projection(name, options, callingModule());
}
