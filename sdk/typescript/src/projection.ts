import type { Database, Sql } from "./database.js";
import { INT32_MAX, checkName, whole } from "./options.js";
import { Subscriber } from "./subscriber.js";
import { View } from "./view.js";

/** What the functions of a projection get beside the event's envelope. */
export interface ProjectionTools {
  /** Runs a statement in the transaction that saves the position: sql`DELETE FROM t WHERE id = ${id}`. */
  readonly sql: Sql;
}

export interface ProjectionOptions {
  /** Statements that make its tables; run once in each database, and after `drop`. */
  create?: string;
  /** Statements that remove all it has written. A rebuild needs them. */
  drop?: string;
  /** Raise it to rebuild at the next start; programs with a lower one stop writing. Default: 1. */
  version?: number;
  /** Only events with this tag. */
  tag?: string;
  /** How long an event waits for what it depends on, if that is not in the feed. Default: 5,000. */
  causeWaitMs?: number;
}

/** Turns events into rows. `projection` makes one. */
export class Projection extends Subscriber<ProjectionTools> {
  constructor(
    readonly name: string,
    readonly options: Readonly<ProjectionOptions>,
  ) {
    super();
  }

  /** Its tables in one database; give that to `work`. */
  into(database: Database): View {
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
  whole("version", options.version ?? 1, 1, INT32_MAX);
  whole("causeWaitMs", options.causeWaitMs);
  return new Projection(checkName("projection", name), options);
}
