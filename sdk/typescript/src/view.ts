import { Backlog } from "./backlog.js";
import type { CallOptions, Client } from "./client.js";
import { type Database, type Row, type Sql, type Transaction, withSql } from "./database.js";
import { Gone, Timeout } from "./errors.js";
import { type RawEvent, showEvent } from "./events.js";
import { type Logger, textOf } from "./log.js";
import { timeoutOf } from "./options.js";
import { type Position, offsetsOf } from "./position.js";
import type { Projection } from "./projection.js";
import { pause, persist } from "./wait.js";

/** Events that the feed filters out do not end a long poll, and somebody may wait for their position. */
const POLL_MS = 1000;
const HELD_POLL_MS = 50;
/** While the feed has more, a cause may be in it: events wait so many times as long. */
const BEHIND_FACTOR = 12;

/** A projection in one database. `projection.into(database)` makes one. */
export class View {
  readonly name: string;
  readonly #projection: Projection;
  readonly #database: Database;
  readonly #version: number;

  /** @internal */
  constructor(projection: Projection, database: Database) {
    this.name = projection.name;
    this.#projection = projection;
    this.#database = database;
    this.#version = projection.options.version ?? 1;
  }

  /** Reads the database: await view.sql`SELECT * FROM orders`. Not for the projection's own functions. */
  sql<R = Row>(text: TemplateStringsArray, ...values: unknown[]): Promise<R[]> {
    return this.#database.transaction("read", (transaction) => withSql(transaction, (sql) => sql<R>(text, ...values)));
  }

  /** Resolves when the tables include a command, whichever process runs the projection. `Timeout` after 30 s by default. */
  async reached(position: Position, { timeoutMs = 30_000, signal }: CallOptions = {}): Promise<void> {
    const wanted = [...offsetsOf(position)];
    const deadline = performance.now() + timeoutOf(timeoutMs);
    for (let pauseMs = 1; ; pauseMs = Math.min(2 * pauseMs, 50)) {
      signal?.throwIfAborted();
      let why;
      try {
        const saved = offsetsOf((await this.#saved()) ?? "");
        const lacking = wanted.find(([shard, offset]) => (saved.get(shard) ?? 0) < offset);
        if (!lacking) return;
        why = `it lacks ${lacking.join(":")}`;
      } catch (error) {
        why = textOf(error); // Its worker may be about to make the table.
      }
      if (performance.now() > deadline) throw new Timeout(`projection ${this.name} after ${timeoutMs} ms: ${why}`);
      await pause(pauseMs, signal);
    }
  }

  /** Runs `drop` and `create` and goes back to the first event, in one transaction. Running workers fill it again. */
  async rebuild(): Promise<void> {
    await this.open(true);
  }

  async #saved(): Promise<string | undefined> {
    const rows = await this.sql<{ position: string }>`
      SELECT position FROM troupe_positions WHERE name = ${this.name} AND version >= ${this.#version}`;
    return rows.at(0)?.position;
  }

  #write<T>(body: (sql: Sql, transaction: Transaction) => Promise<T>): Promise<T> {
    return this.#database.transaction("write", (transaction) => withSql(transaction, (sql) => body(sql, transaction)));
  }

  /** @internal Brings the tables to this version, and returns their position. */
  open(anew = false): Promise<string> {
    const { create, drop } = this.#projection.options;
    return this.#write(async (sql, transaction) => {
      await sql`CREATE TABLE IF NOT EXISTS troupe_positions
        (name TEXT PRIMARY KEY, version INTEGER NOT NULL, position TEXT NOT NULL)`;
      // The update changes nothing; it locks the row.
      const [row] = await sql<{ version: number | bigint; position: string }>`
        INSERT INTO troupe_positions VALUES (${this.name}, 0, '')
        ON CONFLICT (name) DO UPDATE SET name = excluded.name RETURNING version, position`;
      const version = Number(row.version);
      if (version > this.#version)
        throw new Error(`its tables are of version ${version}, and this program has ${this.#version}`);
      if (version === this.#version && !anew) return row.position;
      if (version > 0) {
        if (!drop) throw new TypeError(`to rebuild ${this.name}, give it the option "drop"`);
        await transaction.script(drop);
      }
      if (create) await transaction.script(create);
      await sql`UPDATE troupe_positions SET version = ${this.#version}, position = '' WHERE name = ${this.name}`;
      return "";
    });
  }

  /** @internal Applies events and moves the position. False: it is not at `from`, and nothing was done. */
  apply(events: RawEvent[], from: string, to: string): Promise<boolean> {
    return this.#write(async (sql, transaction) => {
      const moved = await sql`UPDATE troupe_positions SET position = ${to}
        WHERE name = ${this.name} AND version = ${this.#version} AND position = ${from} RETURNING name`;
      if (moved.length === 0) return false;
      for (const event of events) {
        try {
          await withSql(transaction, (sql) => this.#projection.handle(event, { sql }));
        } catch (error) {
          throw new Error(`stops at ${showEvent(event.envelope)}: ${textOf(error)}`, { cause: error });
        }
      }
      return true;
    });
  }

  /** @internal */
  run(client: Client, log: Logger, signal: AbortSignal): Promise<void> {
    return persist(`projection ${this.name}`, log, signal, async () => {
      try {
        await this.#follow(client, log, signal);
      } catch (error) {
        throw error instanceof Gone ? new Gone(`it must be rebuilt: ${error.message}`) : error;
      }
    });
  }

  /** Returns when somebody else has moved the position. */
  async #follow(client: Client, log: Logger, signal: AbortSignal): Promise<void> {
    const { tag, causeWaitMs = 5000 } = this.#projection.options;
    const report = ({ envelope }: RawEvent): void =>
      log.warn(
        `projection ${this.name} applies ${showEvent(envelope)} without ${envelope.dependsOn}, which it depends on`,
      );
    let saved = await this.open();
    const backlog = new Backlog(saved);
    while (!signal.aborted) {
      const shards = backlog.wanted;
      const options = { from: backlog.read, tag, shards, signal };
      const waitMs = backlog.isEmpty ? POLL_MS : HELD_POLL_MS;
      const page = shards?.length === 0 ? undefined : await client.page(this.#projection.filter, options, waitMs);
      if (page) backlog.add(page, performance.now());
      else await pause(waitMs, signal);
      const events = backlog.take(performance.now() - causeWaitMs * (page?.more ? BEHIND_FACTOR : 1), report);
      const { position } = backlog;
      const isOurs = position === saved ? (await this.#saved()) === saved : await this.apply(events, saved, position);
      if (!isOurs) return;
      saved = position;
    }
  }
}
