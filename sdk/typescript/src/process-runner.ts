// Runs a process manager: active while nobody else moves its progress, and standing by otherwise.
import type { CallOptions, Client } from "./client.js";
import { BadRequest, Conflict, Refused, TooLarge, TroupeError } from "./errors.js";
import { type Envelope, type RawEvent, showEvent } from "./events.js";
import { type Logger, textOf, traceOf } from "./log.js";
import { offsetsOf } from "./position.js";
import type { Order, ProcessManager } from "./process.js";
import { Progress } from "./progress.js";
import { backoffMs, onAbort, pause, persist } from "./wait.js";
import { Kind } from "./wire.js";

const SAVE_MS = 1000;
const TAKE_OVER_MS = 3000;
const IDLE_MS = 10_000;
/** How soon a shard that was full is looked at again. */
const FULL_MS = 20;
const RETRY_MAX_MS = 30_000;
/** A shard is not read while so many of its events lie beyond the oldest that is not done. */
const WINDOW = 256;
/** Offsets of other events after which the progress is saved. Saving for fewer would feed on itself. */
const PASSED_MAX = 10_000;

interface Job {
  readonly event: RawEvent;
  status: "open" | "failing" | "done";
}

/** One stretch of being active. */
class Shift {
  readonly #ending = new AbortController();
  readonly #signal = this.#ending.signal;
  /** For each shard, in order, from the oldest that is not done. */
  #jobs: Job[][] = [];
  /** The end of the newest job of each entity that has one. */
  readonly #tails = new Map<string, Promise<void>>();
  #position: string;
  #unsaved = false;

  constructor(
    private readonly manager: ProcessManager,
    private readonly progress: Progress,
    private readonly client: Client,
    private readonly log: Logger,
  ) {
    this.#position = progress.position;
  }

  /** Returns when another worker is active. */
  async run(signal: AbortSignal): Promise<void> {
    const unlisten = onAbort(signal, () => this.#ending.abort());
    try {
      const { shards } = await this.client.status({ signal });
      if (!Array.isArray(shards)) throw new Error("the node does not say how many shards there are");
      this.#jobs = shards.map(() => []);
      await this.#follow();
    } finally {
      unlisten();
      this.#ending.abort();
      if (signal.aborted) await this.#save({ timeoutMs: SAVE_MS });
    }
  }

  async #follow(): Promise<void> {
    const signal = this.#signal;
    const { filter, tag } = this.manager;
    for (let savedAt = -Infinity; ;) {
      this.#trim();
      const shards = [...this.#jobs.keys()].filter(
        (shard) => this.#jobs[shard].length < WINDOW && !this.#isStopped(shard),
      );
      const isFull = this.#jobs.some((jobs, shard) => jobs.length >= WINDOW && !this.#isStopped(shard));
      const waitMs = isFull ? FULL_MS : this.#unsaved || this.#tails.size > 0 ? SAVE_MS / 4 : IDLE_MS;
      const page =
        shards.length > 0
          ? await this.client.page(filter, { from: this.#position, tag, shards, signal }, waitMs)
          : undefined;
      if (!page) await pause(waitMs, signal);
      // After the page, so that the command ids of its events know of every recovery before them.
      if (await this.progress.load(signal)) return;
      for (const event of page?.events ?? []) if (this.manager.follows(event)) this.#begin(event);
      this.#position = page?.position ?? this.#position;
      if (this.#unsaved && performance.now() - savedAt < SAVE_MS) continue;
      if (this.#unsaved) savedAt = performance.now();
      await this.#save({ signal });
    }
  }

  #isStopped(shard: number): boolean {
    return this.#jobs[shard].some((job) => job.status === "failing");
  }

  #trim(): void {
    for (const jobs of this.#jobs) {
      const open = jobs.findIndex((job) => job.status !== "done");
      if (jobs.splice(0, open < 0 ? jobs.length : open).length > 0) this.#unsaved = true;
    }
  }

  async #save(options: CallOptions): Promise<void> {
    this.#trim();
    const read = offsetsOf(this.#position);
    const reached = this.#jobs.map((jobs, shard) =>
      jobs.length > 0 ? jobs[0].event.envelope.offset - 1 : (read.get(shard) ?? 0),
    );
    if (!this.#unsaved && reached.every((offset, shard) => offset - this.progress.offset(shard) < PASSED_MAX)) return;
    try {
      await this.progress.save(reached, options);
      this.#unsaved = false;
    } catch (error) {
      // The next load tells another worker from an operator's skip.
      if (!(error instanceof Conflict)) throw error;
    }
  }

  #begin(event: RawEvent): void {
    const { type, id, shard } = event.envelope;
    const entity = `${type}|${id}`;
    const job: Job = { event, status: "open" };
    const tail: Promise<void> = Promise.resolve(this.#tails.get(entity)).then(async () => {
      await this.#seeTo(job);
      if (this.#tails.get(entity) === tail) this.#tails.delete(entity);
    });
    this.#tails.set(entity, tail);
    this.#jobs[shard].push(job);
    this.#unsaved = true;
  }

  async #seeTo(job: Job): Promise<void> {
    const { envelope } = job.event;
    for (let failures = 0; !this.#signal.aborted && job.status !== "done"; failures++) {
      try {
        await this.manager.react(job.event, (order) => this.#carry(envelope, order));
        job.status = "done";
      } catch (error) {
        this.#fail(job, error);
      }
      for (let left = backoffMs(failures, RETRY_MAX_MS); job.status === "failing" && left > 0; left -= SAVE_MS) {
        if (!this.progress.isSkipped(envelope)) await pause(Math.min(left, SAVE_MS), this.#signal);
      }
    }
  }

  #fail(job: Job, error: unknown): void {
    if (this.#signal.aborted) return;
    const { name } = this.manager;
    const { envelope } = job.event;
    const what = `${showEvent(envelope)}: ${textOf(error)}`;
    if (error instanceof Refused || this.progress.isSkipped(envelope)) {
      this.log.warn(`${name} ${error instanceof Refused ? "did not catch a refusal at" : "skips"} ${what}`);
      job.status = "done";
    } else if (job.status === "open") {
      const cure = `troupe process skip ${name} ${envelope.shard}:${envelope.offset} leaves that event out`;
      this.log.error(`${name} stops at ${what}; ${cure}${traceOf(error)}`);
      job.status = "failing";
    }
  }

  /** Repeats a command until it is decided. One that can never be taken counts as refused. */
  async #carry(cause: Envelope, { number, reply, ...order }: Order): Promise<unknown> {
    const commandId = this.progress.commandId(cause, number);
    const dependsOn = `${cause.shard}:${cause.offset}`;
    // With `content` a repeat is known even if a newer program words it otherwise.
    const call = { ...order, kind: Kind.command, commandId, dependsOn, settled: true, content: 1 };
    const options = { signal: this.#signal, traceparent: cause.traceparent };
    for (let failures = 0; ; failures++) {
      try {
        return (await this.client.command(call, commandId.toString("hex"), options, reply)).reply;
      } catch (error) {
        if (error instanceof BadRequest || error instanceof TooLarge)
          throw new Refused(error.message, { cause: error });
        if (error instanceof Refused || !(error instanceof TroupeError)) throw error;
        if (failures === 0)
          this.log.warn(
            `${this.manager.name} tries again: ${order.name} to ${order.type}/${order.id}: ${error.message}`,
          );
        await pause(backoffMs(failures, 1000), this.#signal);
      }
    }
  }
}

/** Returns when an event has waited and the progress of its shard has not moved. */
async function standBy(
  manager: ProcessManager,
  progress: Progress,
  client: Client,
  signal: AbortSignal,
): Promise<void> {
  for (let from = progress.position; ;) {
    const page = await client.page(manager.filter, { from, tag: manager.tag, signal }, IDLE_MS);
    const waiting = page.events.filter((event) => manager.follows(event)).map(({ envelope }) => envelope.shard);
    from = page.position;
    if (waiting.length === 0) continue;
    const before = waiting.map((shard) => progress.offset(shard));
    await pause(TAKE_OVER_MS, signal);
    await progress.load(signal);
    if (waiting.some((shard, i) => progress.offset(shard) === before[i])) return;
    from = progress.position;
  }
}

export async function runProcess(
  manager: ProcessManager,
  client: Client,
  log: Logger,
  signal: AbortSignal,
): Promise<void> {
  await persist(`process manager ${manager.name}`, log, signal, async () => {
    const progress = new Progress(manager.name, client);
    await progress.load(signal);
    await new Shift(manager, progress, client, log).run(signal);
    log.info(`${manager.name} stands by: another worker runs it`);
    await standBy(manager, progress, client, signal);
    log.info(`${manager.name} takes over`);
  });
}
