import { type Start, writeStart } from "./consumer.js";
import type { Database, Sql } from "./database.js";
import { type Claim, hashOf } from "./layout.js";
import { INT32_MAX, checkName, whole } from "./options.js";
import { Writer } from "./protobuf.js";
import { checkOptions } from "./slips.js";
import { Subscriber } from "./subscriber.js";
import { View } from "./view.js";

/** What the functions of a projection get beside the event's envelope. */
export interface ProjectionTools {
  /** Runs a statement in the transaction that saves the position: sql`DELETE FROM t WHERE id = ${id}`. */
  readonly sql: Sql;
  /**
   * The driver's connection in that transaction, until the function ends. With pg: `drizzle({ client })`, or for
   * Kysely `new PostgresDialect({ pool: client })`. A transaction that is begun on it is a savepoint.
   */
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- Its type is that of a driver which is not imported.
  readonly client: any;
}

export interface ProjectionOptions {
  /** Statements that make its tables; run once in each database, and after `drop`. */
  create?: string;
  /** Statements that remove all it has written. A rebuild needs them, or `tables`. */
  drop?: string;
  /** The tables that it writes, if migrations make them. */
  tables?: readonly string[];
  /** A higher one fills new tables beside the live ones and swaps them; lower ones then stand back. Default: 1. */
  version?: number;
  /** What becomes of an event that keeps failing. Default: "stop". */
  onError?: "stop" | "park";
  /** Where new tables begin. Default: "beginning". */
  start?: Start;
  /**
   * Lets workers write PostgreSQL at the same time. The functions must then not read a row that events of other
   * entities change, and write back what they compute. Default: false.
   */
  parallel?: boolean;
  /** Only events with this tag. */
  tag?: string;
  /** How long an event waits for what it depends on, if that is not in the feed. Default: 5,000. */
  causeWaitMs?: number;
}

const OPTIONS = ["create", "drop", "tables", "version", "onError", "start", "parallel", "tag", "causeWaitMs"];
const CREATED = /\bCREATE\s+(?:\w+\s+)?TABLE\s+(?:IF\s+NOT\s+EXISTS\s+)?(?:\S+?\.)?["`[]?(\w+)/gi;

/** The module that has called `projection`, unless a bundler may have named it. */
function callingModule(): string {
  const [, name = ""] = /([^/\\(\s]+?)\.[cm]?[jt]sx?\b[^/\\]*$/.exec(new Error().stack?.split("\n")[3] ?? "") ?? [];
  return /^[a-z][a-z_.-]{0,63}$/.test(name) ? name : "";
}

/** Turns events into rows. `projection` makes one. */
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

  /** Its tables in one database; give that to `work`. */
  into(database: Database): View {
    if (typeof (database as Partial<Database> | undefined)?.transaction !== "function" || "prepare" in database)
      throw new TypeError("into: expected sqlite(connection) or postgres(pool)");
    return new View(this, database);
  }
}

/**
 * Defines a projection. Each event takes effect exactly once, also with several workers: the position
 * is saved with the rows, under `name` in the table troupe_positions.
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
    if (typeof (value ?? "") !== "string") throw new TypeError(`${place}: "${option}" is SQL, as one text`);
  if (!Array.isArray(tables) || tables.some((table) => typeof table !== "string"))
    throw new TypeError(`${place}: "tables" is a list of names`);
  if (create && !drop && tables.length > 0)
    throw new TypeError(`${place}: "tables" is for tables that migrations made; with "create", give "drop"`);
  if (!["stop", "park"].includes(onError))
    throw new TypeError(`${place}: onError: expected "stop" or "park", found ${JSON.stringify(onError)}`);
  writeStart(new Writer(), options.start);
  whole("version", options.version ?? 1, 1, INT32_MAX);
  whole("causeWaitMs", options.causeWaitMs);
  return new Projection(name, options, callingModule());
}
