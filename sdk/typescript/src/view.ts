// `View`, a projection bound to one database. It reads the tables, waits for a position and requests rebuilds.
import { Bookkeeping } from "./bookkeeping.js";
import type { CallOptions } from "./calls.js";
import type { Client } from "./client.js";
import type { Member } from "./consumer.js";
import { type Database, type Row, withSql } from "./database.js";
import { Gone, Timeout } from "./errors.js";
import type { RawEvent } from "./events.js";
import { whyGone, whyStopped } from "./history.js";
import { textOf } from "./log.js";
import { timeoutOf } from "./options.js";
import { type Position, offsetsOf, printPosition } from "./position.js";
import type { Projection } from "./projection.js";
import { Runner } from "./projection-runner.js";
import { checkOptions } from "./slips.js";
import { fill } from "./tables.js";
import { pause } from "./wait.js";

/** A projection bound to one database. Create one with `projection.into(database)`. */
export class View {
  readonly name: string;
  readonly #bookkeeping: Bookkeeping;

  /** @internal */
  constructor(
    /** @internal */
    readonly projection: Projection,
    /** @internal */
    readonly database: Database,
  ) {
    this.name = projection.name;
    this.#bookkeeping = new Bookkeeping(projection, database);
  }

  /** Runs a read query: await view.sql`SELECT * FROM orders`. Do not call it from the projection's handlers. */
  sql<R = Row>(text: TemplateStringsArray, ...values: unknown[]): Promise<R[]> {
    return this.database.transaction("read", (transaction) => withSql(transaction, (sql) => sql<R>(text, ...values)));
  }

  /**
   * Resolves when the tables include the events at `position`, whichever process runs the projection. Rejects with
   * `Timeout` after `timeoutMs` (default: 30 s), whose message says why the projection has stopped, or with `Gone` if
   * the tables were built from an event history that the cluster no longer has.
   */
  async reached(position: Position, options: CallOptions = {}): Promise<void> {
    checkOptions("reached", options, ["timeoutMs", "signal"]);
    const { timeoutMs = 30_000, signal } = options;
    const wanted = [...offsetsOf(position)];
    const deadline = performance.now() + timeoutOf(timeoutMs);
    for (let tries = 0; ; tries++) {
      signal?.throwIfAborted();
      const isLate = performance.now() > deadline;
      const why = await this.#lacks(wanted, isLate || tries % 20 === 19).catch((error: unknown) => {
        if (error instanceof Gone) throw error;
        return textOf(error);
      });
      if (!why) return;
      if (isLate) {
        const stopped = await this.#whyStopped(position).catch(() => "");
        throw new Timeout(`projection ${this.name} is behind after ${timeoutMs} ms: ${why}${stopped}`);
      }
      await pause(Math.min(2 ** tries, 50), signal);
    }
  }

  async #whyStopped(position: Position): Promise<string> {
    const { state } = await this.#bookkeeping.read();
    return whyStopped(this.name, await this.#bookkeeping.identity(state.id), printPosition([position]));
  }

  /** What the tables lack. The cluster is asked about their history if they lack nothing, or are slow. */
  async #lacks(wanted: [number, number][], isSlow: boolean): Promise<string> {
    const { state, position, version: live, asked } = await this.#bookkeeping.read();
    const { next } = state;
    const { version } = this.projection.claim;
    if (position === undefined || position.startsWith("torn:"))
      return position ?? "no worker has created its tables yet";
    if (live < version) return `its tables are at version ${live}, and this program has ${version}`;
    if (live <= asked && asked <= version)
      return "it is being rebuilt once a worker with that definition, and a package of 0.23.0 or later, runs";
    if (next?.awaited && next.version <= version) return "it is being rebuilt";
    const saved = offsetsOf(position);
    const lacking = wanted.find(([shard, offset]) => (saved.get(shard) ?? 0) < offset);
    let gone = state.gone?.position === position ? state.gone.why : "";
    // A worker of another cluster may have left the note, so an answer of the cluster counts more.
    if (position && (gone || !lacking || isSlow)) gone = (await whyGone(this.projection.filter, position)) ?? gone;
    if (gone && next) return "it is being rebuilt";
    if (!gone) return lacking ? `it has not reached ${lacking.join(":")}` : "";
    throw new Gone(
      `projection ${this.name} must be rebuilt: its tables were built from an event history that the cluster no ` +
        `longer has (${gone}); run: troupe projection rebuild ${this.name}`,
    );
  }

  /** Asks the workers to fill new tables, which then replace the live tables. `reached` waits until they have. */
  async rebuild(): Promise<void> {
    await this.#bookkeeping.askForRebuild();
  }

  /** @internal For the test kit: makes the tables and applies events. False: a worker has written them. */
  fill(events: RawEvent[]): Promise<boolean> {
    return fill(this.#bookkeeping, events);
  }

  /** @internal */
  run(client: Client, member: Member, signal: AbortSignal): Promise<void> {
    return new Runner(this.#bookkeeping, client, member, signal).run();
  }
}
