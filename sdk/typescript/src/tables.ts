// Applies events to one generation of a projection's tables in transactions, and manages parked (failed) events.
import { statSync } from "node:fs";
import type { Bookkeeping } from "./bookkeeping.js";
import type { Delivery } from "./consumer.js";
import { type Database, Statements, isContention, withSql } from "./database.js";
import { type Changed, DELETED, type RawEvent, isNotice, showEvent } from "./events.js";
import { causesOf } from "./log.js";
import { type Metadata, NO_METADATA } from "./metadata.js";
import { offsetsOf } from "./position.js";
import type { Projection } from "./projection.js";
import { type Step, openShadow, runSteps } from "./scripts.js";
import { pause } from "./wait.js";

/** @internal The node's statements for writing one generation. */
export type TableWriter = { file?: string; connect?: Step[] } & Record<"lock" | "share" | "enter" | "leave", Step[]> &
  Record<"position" | "lastPosition" | "store" | "count" | "keys" | "events" | "event", string> &
  Record<"park" | "repark" | "unpark" | "unparkAll", string>;

/** After a deadlock, so many deliveries take turns with those of other workers. */
const TURNS = 100;
/** For the parked events of one answer, which must fit a message. */
const ANSWER_BYTES = 200_000;

/** @internal The tables are not where a delivery begins. The message is their position. */
export class Stale extends Error {}

/** @internal The generation that was to be written is no longer the live one, or no longer being rebuilt. */
export class Replaced extends Error {}
/** @internal */
export const REPLACED = "the projection's tables were replaced by a rebuild";

/** @internal */
export class EventFailed extends Error {
  constructor(
    readonly index: number,
    event: RawEvent,
    cause: unknown,
  ) {
    super(`stops at ${showEvent(event.envelope)}: ${causesOf(cause)}`, { cause });
  }
}

/** The JSON in troupe_parked. */
interface Parked extends Omit<RawEvent["envelope"], "name" | "commandId" | "tags" | "dependsOn" | "metadata"> {
  event: string;
  attempts: number;
  parkedMs: number;
  error: string;
  payload: string;
  envelope: Pick<RawEvent["envelope"], "commandId" | "tags" | "dependsOn"> & { metadata?: Metadata };
}

function parkedText({ envelope: all, payload }: RawEvent, error: string, attempts: number): string {
  const { shard, offset, index, type, id, seq, name: event, version, timeMs, ...envelope } = all;
  const parkedMs = Date.now();
  const shown = { shard, offset, index, type, id, seq, event, version, timeMs, attempts, parkedMs, error, payload };
  return JSON.stringify({ ...shown, envelope });
}

function parkedEvent(one: Parked): RawEvent {
  const { shard, offset, index, type, id, seq, event: name, version, timeMs, envelope, payload } = one;
  const { metadata = NO_METADATA } = envelope; // Releases before 0.10.0 stored none.
  return { envelope: { shard, offset, index, type, id, seq, name, version, timeMs, ...envelope, metadata }, payload };
}

/** `position` with the delivery's shards at its end; throws Stale unless they are at its beginning. */
function moved(position: string, { shards, from, to }: Delivery): string {
  const [at, begin] = [offsetsOf(position), offsetsOf(from)];
  if (shards.some((shard) => at.get(shard) !== begin.get(shard))) throw new Stale(position);
  const [parts, ends] = [position, to].map((token) => token.split(".").slice(1));
  for (const shard of shards) parts[shard] = ends.at(shard) ?? "";
  const rest = parts.join(".").replace(/\.+$/, "");
  return rest && `f2.${rest}`;
}

async function handle(db: Statements, projection: Projection, events: Iterable<[number, RawEvent]>): Promise<void> {
  for (const [index, event] of events) {
    try {
      await withSql(db.transaction, (sql, client) => projection.handle(event, { sql, client }));
    } catch (error) {
      throw new EventFailed(index, event, error);
    }
  }
}

async function positionOf(db: Statements, sql: string): Promise<string> {
  const position = (await db.column(sql)).at(0);
  if (position === undefined) throw new Replaced(REPLACED);
  return position;
}

/** @internal For the test kit: makes the tables of this version, and applies events without a position. */
export async function fill(bookkeeping: Bookkeeping, events: RawEvent[]): Promise<boolean> {
  const { name, claim, own, options } = bookkeeping.projection;
  const { position, version, state } = await bookkeeping.read();
  if (position || state.next) return false;
  const reset =
    own.reset ||
    options.tables
      ?.map((table) => `DELETE FROM "${table}"`)
      .reverse()
      .join(";");
  if (position === "" && version < claim.version && reset) {
    const forget = "DELETE FROM troupe_positions WHERE name = ?";
    await bookkeeping.run("write", (db) => db.script(reset).then(() => db.rows(forget, name)));
  }
  await bookkeeping.create();
  await bookkeeping.run("write", (db) => handle(db, bookkeeping.projection, events.entries()));
  return true;
}

/** @internal */
export class Tables {
  #file: Promise<Database> | undefined;
  #turns = 0;

  constructor(
    private readonly bookkeeping: Bookkeeping,
    private readonly sql: TableWriter,
  ) {}

  /** Closes the file of a rebuild, after the transaction that may be running. */
  async close(): Promise<void> {
    const other = await this.#file;
    await other?.transaction("read", () => Promise.resolve()).finally(() => other.file?.close());
  }

  /** It runs in the turn of the live database, which it attaches. */
  #open(path: string): Promise<Database> {
    return (this.#file ??= this.bookkeeping
      .run("read", async () => {
        statSync(path); // Opening would create it.
        const other = openShadow(this.bookkeeping.database, path);
        await runSteps(other.file.direct, this.sql.connect).catch((error: unknown) => {
          other.file.close();
          throw error;
        });
        return other;
      })
      .catch((error: unknown) => {
        this.#file = undefined;
        throw error;
      }));
  }

  async #write<T>(body: (db: Statements) => Promise<T>, isShared = false): Promise<T> {
    const { file, share, lock } = this.sql;
    return (file ? await this.#open(file) : this.bookkeeping.database).transaction("write", async (transaction) => {
      await runSteps(transaction, isShared ? share : lock);
      return body(new Statements(transaction));
    });
  }

  async #count(db: Statements): Promise<number> {
    return Number((await db.column(this.sql.count))[0]);
  }

  /** The position, and the number of parked events. */
  progress(): Promise<[string, number]> {
    return this.#write(async (db) => [await positionOf(db, this.sql.position), await this.#count(db)]);
  }

  async #run(db: Statements, events: [number, RawEvent][]): Promise<void> {
    if (events.length === 0) return;
    await runSteps(db.transaction, this.sql.enter);
    await handle(db, this.bookkeeping.projection, events);
    await runSteps(db.transaction, this.sql.leave);
  }

  /** Applies a delivery, and returns the number of parked events. */
  async apply(delivery: Delivery): Promise<number> {
    for (let tries = 1; ; tries++) {
      try {
        const isShared = this.bookkeeping.projection.options.parallel && --this.#turns < 0;
        return await this.#write((db) => this.#apply(db, delivery), isShared);
      } catch (error) {
        if (!isContention(error) || tries === 5) throw error;
        this.#turns = TURNS;
        await pause(10 * tries);
      }
    }
  }

  async #apply(db: Statements, delivery: Delivery): Promise<number> {
    moved(await positionOf(db, this.sql.position), delivery);
    const parks = new Set(delivery.park.map(({ event }) => event));
    const events = [...delivery.events.entries()].filter(([index]) => !parks.has(index));
    await this.#run(db, events);
    const position = await positionOf(db, this.sql.lastPosition);
    if (!position) await db.rows(this.sql.unparkAll); // Another program may have emptied the tables.
    for (const { event, error, attempts } of delivery.park) {
      const { shard, offset, index } = delivery.events[event].envelope;
      const text = parkedText(delivery.events[event], error, attempts);
      await db.rows(this.sql.park, shard, offset, index, text);
    }
    await this.#dropParkedOf(
      db,
      delivery.events.filter(({ envelope }) => isNotice(envelope)),
    );
    await db.rows(this.sql.store, moved(position, delivery));
    return this.#count(db);
  }

  /** Drops the parked events that were deleted or changed, because they hold their old payloads. */
  async #dropParkedOf(db: Statements, notices: RawEvent[]): Promise<void> {
    if (notices.length === 0) return;
    const [ends, changed] = [new Map<string, number>(), new Set<string>()];
    for (const {
      envelope: { type, id, name, offset },
      payload,
    } of notices) {
      if (name === DELETED) ends.set(`${type}/${id}`, offset);
      else for (const seq of (JSON.parse(payload) as Changed).seqs) changed.add(`${seq} ${type}/${id}`);
    }
    for (const text of await db.column(this.sql.events, 2 ** 31 - 1)) {
      const { envelope } = parkedEvent(JSON.parse(text) as Parked);
      const { type, id, seq, shard, offset, index } = envelope;
      if (!isNotice(envelope) && (offset <= (ends.get(`${type}/${id}`) ?? 0) || changed.has(`${seq} ${type}/${id}`)))
        await db.rows(this.sql.unpark, shard, offset, index);
    }
  }

  parked(limit: number): Promise<{ count: number; parked: object[] }> {
    return this.bookkeeping.run("read", async (db) => {
      const parked = [];
      let budget = ANSWER_BYTES;
      for (const text of await db.column(this.sql.events, limit)) {
        const one = JSON.parse(text) as Parked;
        const payload: unknown = one.payload.length < ANSWER_BYTES / 10 ? JSON.parse(one.payload) : null;
        const shown = { ...one, payload, envelope: undefined };
        if ((budget -= Buffer.byteLength(JSON.stringify(shown))) < 0) break;
        parked.push(shown);
      }
      return { count: await this.#count(db), parked };
    });
  }

  /** The keys of all parked events, or of the one at that shard, offset and index. */
  async #chosen(db: Statements, which?: number[]): Promise<unknown[][]> {
    if (!which) return (await db.rows(this.sql.keys)).map((key) => key.map(Number));
    if (await db.has(this.sql.event, ...which)) return [which];
    const { name } = this.bookkeeping.projection;
    throw new Error(`${name} has no parked event at ${which[0]}:${which[1]} with the index ${which[2]}`);
  }

  drop(which?: number[]): Promise<{ dropped: number }> {
    return this.#write(async (db) => {
      const keys = await this.#chosen(db, which);
      for (const key of keys) await db.rows(this.sql.unpark, ...key);
      return { dropped: keys.length };
    });
  }

  async redrive(which?: number[]): Promise<{ applied: number; failed: number }> {
    const counts = { applied: 0, failed: 0 };
    for (const key of await this.#write((db) => this.#chosen(db, which))) {
      let one: Parked | undefined;
      try {
        await this.#write(async (db) => {
          const at = offsetsOf(await positionOf(db, this.sql.position));
          const text = (await db.column(this.sql.event, ...key)).at(0);
          await db.rows(this.sql.unpark, ...key);
          one = text === undefined ? undefined : (JSON.parse(text) as Parked);
          // Beyond the position, the feed brings it again.
          if (one && one.offset <= (at.get(one.shard) ?? 0)) await this.#run(db, [[0, parkedEvent(one)]]);
        });
        if (one) counts.applied++;
      } catch (error) {
        if (!one || !(error instanceof EventFailed)) throw error;
        const text = JSON.stringify({ ...one, error: error.message, attempts: one.attempts + 1 });
        await this.#write((db) => db.rows(this.sql.repark, text, ...key));
        counts.failed++;
      }
    }
    return counts;
  }
}
