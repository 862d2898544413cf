// Applies events to one generation of a projection's tables in transactions, and manages parked (failed) events.
import type { Delivery } from "./consumer.js";
import { type Database, Statements, isContention, withSql } from "./database.js";
import { type Changed, DELETED, type RawEvent, isNotice, showEvent } from "./events.js";
import type { Generations } from "./generations.js";
import { type Generation, TORN } from "./layout.js";
import { causesOf, textOf } from "./log.js";
import { type Metadata, NO_METADATA } from "./metadata.js";
import { offsetsOf } from "./position.js";
import { CannotShadow, type Shadow } from "./shadow.js";
import { pause } from "./wait.js";

const ONE = "name = ? AND shard = ? AND event_offset = ? AND event_index = ?";
const ALL = "name = ? AND shard >= 0";
const PARK = "troupe_parked (name, shard, event_offset, event_index, event) VALUES (?, ?, ?, ?, ?)";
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

/** @internal */
export class Tables {
  readonly #name: string;
  readonly #shadow: Shadow | undefined;
  readonly #parked: string;
  #writer: Database | undefined;
  #turns = 0;

  constructor(
    private readonly generations: Generations,
    private readonly generation: Generation,
  ) {
    this.#name = generations.name;
    this.#shadow = generation.place ? generations.shadowAt(generation.place) : undefined;
    this.#parked = `${this.#shadow?.prefix ?? ""}troupe_parked`;
  }

  /** Closes the file of a rebuild, after the transaction that may be running. */
  async close(): Promise<void> {
    const writer = this.#writer;
    if (!writer || writer === this.generations.layout.database) return;
    await writer.transaction("read", () => Promise.resolve()).finally(() => writer.file?.close());
  }

  async #write<T>(body: (db: Statements) => Promise<T>, isShared = false): Promise<T> {
    const { layout } = this.generations;
    this.#writer ??= (await this.#shadow?.connect()) ?? layout.database;
    return this.#writer.transaction("write", async (transaction) => {
      const db = new Statements(transaction);
      await layout.lock(db, this.generation.place, isShared);
      return body(db);
    });
  }

  async #count(db: Statements): Promise<number> {
    return Number((await db.column(`SELECT count(*) FROM ${this.#parked} WHERE ${ALL}`, this.#name))[0]);
  }

  async #position(db: Statements, isLast = false): Promise<string> {
    const { layout } = this.generations;
    const { generation, version } = this.generation;
    const row = await layout.row(db, this.#shadow?.prefix, isLast);
    const isLive = async (stored: number) =>
      [0, version].includes(stored) && (await layout.storedState(db))?.live.generation === generation;
    if (!row || !(this.#shadow ?? (await isLive(row.version)))) throw new Replaced(REPLACED);
    const markers = `SELECT 1 FROM ${this.#parked} WHERE name = ? AND shard < 0`;
    if (row.position === TORN || (!isLast && (await db.has(markers, this.#name)))) {
      const advice = `fix the function and run: troupe projection rebuild ${this.#name}`;
      throw new Error(
        `the function committed the transaction, which it must not do, so events may be half applied; ${advice}`,
      );
    }
    return row.position;
  }

  progress(): Promise<{ position: string; parked: number }> {
    return this.#write(async (db) => ({ position: await this.#position(db), parked: await this.#count(db) }));
  }

  /** Runs the handlers. A marker row detects one that ends the transaction: it survives a commit, not a rollback. */
  async #run(db: Statements, events: [number, RawEvent][]): Promise<void> {
    if (events.length === 0) return;
    const marker = [this.#name, -1, Math.floor(Math.random() * 2 ** 48), 0];
    await this.#shadow?.enter?.(db);
    await db.rows(`INSERT INTO ${this.#shadow?.prefix ?? ""}${PARK}`, ...marker, "");
    for (const [index, event] of events) {
      try {
        await withSql(db.transaction, (sql, client) => this.generations.projection.handle(event, { sql, client }));
      } catch (error) {
        const why = this.#shadow?.explain(`${textOf(error)} ${textOf((error as Error | undefined)?.cause)}`);
        throw why ? new CannotShadow(why) : new EventFailed(index, event, error);
      }
    }
    if (!(await db.has(`DELETE FROM ${this.#parked} WHERE ${ONE} RETURNING name`, ...marker)))
      throw new Error("the function rolled the transaction back, which it must not do");
    await this.#shadow?.leave?.(db);
  }

  /** Applies a delivery, and returns the number of parked events. */
  async apply(delivery: Delivery): Promise<number> {
    for (let tries = 1; ; tries++) {
      try {
        const isShared = this.generations.projection.options.parallel && --this.#turns < 0;
        return await this.#write((db) => this.#apply(db, delivery), isShared);
      } catch (error) {
        if (!isContention(error) || tries === 5) throw error;
        this.#turns = TURNS;
        await pause(10 * tries);
      }
    }
  }

  async #apply(db: Statements, delivery: Delivery): Promise<number> {
    const prefix = this.#shadow?.prefix ?? "";
    const before = await this.#position(db);
    moved(before, delivery);
    const parks = new Set(delivery.park.map(({ event }) => event));
    const events = [...delivery.events.entries()].filter(([index]) => !parks.has(index));
    await this.#run(db, events);
    // Another program may have emptied the tables.
    if (!before) await db.rows(`DELETE FROM ${this.#parked} WHERE name = ?`, this.#name);
    for (const { event, error, attempts } of delivery.park) {
      const { shard, offset, index } = delivery.events[event].envelope;
      const text = parkedText(delivery.events[event], error, attempts);
      await db.rows(`INSERT INTO ${prefix}${PARK} ON CONFLICT DO NOTHING`, this.#name, shard, offset, index, text);
    }
    await this.#dropParkedOf(db, delivery.events.filter(({ envelope }) => isNotice(envelope)));
    const position = moved(await this.#position(db, true), delivery);
    if (this.#shadow)
      await db.rows(`UPDATE ${prefix}troupe_positions SET position = ? WHERE name = ?`, position, this.#name);
    else await this.generations.layout.storePosition(db, position, this.generation.version);
    return this.#count(db);
  }

  /** Drops the parked events that were deleted or changed, because they hold their old payloads. */
  async #dropParkedOf(db: Statements, notices: RawEvent[]): Promise<void> {
    if (notices.length === 0) return;
    const [ends, changed] = [new Map<string, number>(), new Set<string>()];
    for (const { envelope: { type, id, name, offset }, payload } of notices) {
      if (name === DELETED) ends.set(`${type}/${id}`, offset);
      else for (const seq of (JSON.parse(payload) as Changed).seqs) changed.add(`${seq} ${type}/${id}`);
    }
    for (const text of await db.column(`SELECT event FROM ${this.#parked} WHERE ${ALL}`, this.#name)) {
      const { envelope } = parkedEvent(JSON.parse(text) as Parked);
      const { type, id, seq, shard, offset, index } = envelope;
      if (!isNotice(envelope) && (offset <= (ends.get(`${type}/${id}`) ?? 0) || changed.has(`${seq} ${type}/${id}`)))
        await db.rows(`DELETE FROM ${this.#parked} WHERE ${ONE}`, this.#name, shard, offset, index);
    }
  }

  parked(limit: number): Promise<{ count: number; parked: object[] }> {
    return this.generations.layout.run("read", async (db) => {
      const sql = `SELECT event FROM troupe_parked WHERE ${ALL} ORDER BY shard, event_offset, event_index LIMIT ?`;
      const parked = [];
      let budget = ANSWER_BYTES;
      for (const text of await db.column(sql, this.#name, limit)) {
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
    const sql = `SELECT shard, event_offset, event_index FROM troupe_parked WHERE ${which ? ONE : ALL}`;
    const keys = await db.rows(`${sql} ORDER BY 1, 2, 3`, this.#name, ...(which ?? []));
    if (which && keys.length === 0)
      throw new Error(`${this.#name} has no parked event at ${which[0]}:${which[1]} with the index ${which[2]}`);
    return keys.map((key) => [this.#name, ...key.map(Number)]);
  }

  drop(which?: number[]): Promise<{ dropped: number }> {
    return this.#write(async (db) => {
      const keys = await this.#chosen(db, which);
      for (const key of keys) await db.rows(`DELETE FROM troupe_parked WHERE ${ONE}`, ...key);
      return { dropped: keys.length };
    });
  }

  async redrive(which?: number[]): Promise<{ applied: number; failed: number }> {
    const counts = { applied: 0, failed: 0 };
    for (const key of await this.#write((db) => this.#chosen(db, which))) {
      let one: Parked | undefined;
      try {
        await this.#write(async (db) => {
          const at = offsetsOf(await this.#position(db));
          const text = (await db.column(`DELETE FROM troupe_parked WHERE ${ONE} RETURNING event`, ...key)).at(0);
          one = text === undefined ? undefined : (JSON.parse(text) as Parked);
          // Beyond the position, the feed brings it again.
          if (one && one.offset <= (at.get(one.shard) ?? 0)) await this.#run(db, [[0, parkedEvent(one)]]);
        });
        if (one) counts.applied++;
      } catch (error) {
        if (!one || !(error instanceof EventFailed)) throw error;
        const text = JSON.stringify({ ...one, error: error.message, attempts: one.attempts + 1 });
        await this.#write((db) => db.rows(`UPDATE troupe_parked SET event = ? WHERE ${ONE}`, text, ...key));
        counts.failed++;
      }
    }
    return counts;
  }
}
