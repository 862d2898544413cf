// The base class that runs a consumer (a process manager, projection or subscription) in a worker. It holds a session
// with the cluster's "$consumers" service (proto/consumers.proto): it joins, polls for events and reports results.
import { setMaxListeners } from "node:events";
import type { Client } from "./client.js";
import { BadRequest, NotFound, TroupeError } from "./errors.js";
import { type RawEvent, readPage } from "./events.js";
import { type Logger, textOf } from "./log.js";
import { Reader, Writer } from "./protobuf.js";
import { type PointInTime, asDate } from "./timers.js";
import { atMost, backoffMs, pause } from "./wait.js";
import { EMPTY, Kind, isDenial, shortened } from "./wire.js";

/** Where a new process manager, projection or subscription begins. */
export type Start = "beginning" | "now" | PointInTime;

/** @internal */
export const Status = { done: 0, failed: 1, stale: 3 };

/** @internal */
export interface Delivery {
  ticket: number;
  events: RawEvent[];
  shards: number[];
  from: string;
  to: string;
  park: { event: number; error: string; attempts: number }[];
}

/** @internal */
export interface Order {
  ticket: number;
  verb: string;
  arguments: string;
}

/** @internal */
export interface Result {
  ticket: number;
  status?: number;
  error?: string;
  event?: number;
  position?: string;
  reply?: string;
  parked?: number;
}

/** @internal What a worker gives to one of its consumers. */
export interface Member {
  log: Logger;
  /** The worker's name. */
  worker: string;
  leaseMs: number;
  /** The option of `work`. */
  drainMs: number | undefined;
  /** The aggregates that the worker runs. */
  served: ReadonlySet<string>;
  /** Called after each Join. */
  joined: () => void;
  /** Called after each Poll that a node has answered. */
  polled: () => void;
}

const POLL_MS = 1000;
/** @internal How long a worker that stops finishes its work, by default. */
export const DRAIN_MS = 5000;
/** In one Report, which stays below the limit of a payload. */
const RESULTS_MAX = 128;

/** @internal Adds the fields of Join that say where a new consumer begins. */
export function writeStart(join: Writer, start: Start = "beginning"): Writer {
  const startMs = asDate(start)?.getTime() ?? NaN;
  if (!Number.isNaN(startMs)) return join.number(10, Math.max(1, startMs));
  if (start === "beginning" || start === "now") return join.number(9, start === "now");
  throw new TypeError(`start: expected "beginning", "now" or a Date, found ${textOf(start)}`);
}

function readDelivery(from: Reader): Delivery {
  const read = from.into({ ticket: 0, events: EMPTY, shards: [] as number[], from: "", to: "", park: [] as Reader[] });
  const park = read.park.map((one) => one.into({ event: 0, error: "", attempts: 0 }));
  return { ...read, events: readPage(read.events).events, park };
}

const readOrder = (from: Reader): Order => from.into({ ticket: 0, verb: "", arguments: "" });

function readWork(from: Reader) {
  const [deliveries, orders]: Reader[][] = [[], []];
  const work = from.into({ number: 0, deliveries, orders, caughtUp: false, gone: "", warning: "" });
  return { ...work, deliveries: deliveries.map(readDelivery), orders: orders.map(readOrder) };
}

/** @internal One session, from Join until the node or the worker ends it. */
export class Session {
  readonly #ending = new AbortController();
  /** Aborted when the session has ended: nothing more may be done for its deliveries. */
  readonly signal = this.#ending.signal;
  readonly #tasks = new Set<Promise<void>>();
  readonly #results: Result[] = [];
  #reporting: Promise<void> | undefined;

  constructor(
    private readonly consumer: Consumer,
    readonly id: number,
  ) {
    setMaxListeners(0, this.signal);
  }

  /** Queues a result. */
  report(result: Result): void {
    if (this.signal.aborted) return;
    this.#results.push(result);
    this.#reporting ??= this.#sendResults();
  }

  start(ticket: number, work: Promise<void>): void {
    const task: Promise<void> = work
      .catch((error: unknown) => this.report({ ticket, status: Status.failed, error: textOf(error) }))
      .finally(() => this.#tasks.delete(task));
    this.#tasks.add(task);
  }

  /** Waits up to `ms` for the work in flight, and briefly for its results to be sent. */
  async drain(ms: number): Promise<void> {
    await atMost(Promise.all(this.#tasks), ms);
    if (this.#reporting) await atMost(this.#reporting, 1000);
  }

  end(): void {
    this.#ending.abort(new Error("the session has ended"));
  }

  async #sendResults(): Promise<void> {
    await new Promise(setImmediate);
    for (let failures = 0; this.#results.length > 0 && !this.signal.aborted;) {
      const batch = this.#results.slice(0, RESULTS_MAX);
      const report = new Writer().number(1, this.id);
      for (const { ticket, status, error = "", event, position, reply, parked } of batch) {
        const start = report.begin(2);
        report
          .number(1, ticket)
          .number(2, status)
          .bytes(3, error && shortened(error))
          .number(4, event);
        report.bytes(5, position).bytes(6, reply).number(7, parked).end(start);
      }
      try {
        await this.consumer.call("Report", report, this.signal);
        this.#results.splice(0, batch.length);
      } catch (error) {
        if (++failures === 4) this.consumer.warn(`cannot report its results: ${textOf(error)}; retrying`);
        await pause(backoffMs(failures), this.signal);
      }
    }
    this.#reporting = undefined;
  }
}

/** @internal Joins, polls and reports. A subclass says what it is, and does the work. */
export abstract class Consumer {
  #session: Session | undefined;
  #isRejoining = false;

  constructor(
    readonly name: string,
    protected readonly client: Client,
    protected readonly member: Member,
  ) {}

  /** Fields of Join, but for worker, lease_ms, label, replaces and json. Called before each Join. */
  protected abstract describe(): Writer | Promise<Writer>;

  /** Called with those fields of each Joined. Returns why the worker cannot use this node, if it cannot. */
  protected objection?(joined: { subscription: boolean }): Error | undefined;

  /** Called with each Join and its Joined. If the node has opened no session, returns what to run in its place. */
  protected sessionless?(join: Buffer, joined: Buffer): ((signal: AbortSignal) => Promise<void>) | undefined;

  /** Calls `session.report`; a rejection is reported as failed. */
  protected deliver?(delivery: Delivery, session: Session): Promise<void>;

  /** Carries out an operator's command, such as a rebuild. It reports as `deliver` does. */
  protected order?(order: Order, session: Session): Promise<void>;

  /** Called with those fields of each Work, so about once a second. The lease is not renewed meanwhile. */
  protected polled?(caughtUp: boolean, gone: string): void | Promise<void>;

  /** Ends the session after the current Poll, and joins with a new `describe`. */
  rejoin(): void {
    this.#isRejoining = true;
  }

  warn(message: string): void {
    this.member.log.warn(`${this.name}: ${message}`);
  }

  /** A query to the consumer; with `waitMs` it may be held at the node. */
  async call(name: string, payload: Writer, signal?: AbortSignal, timeoutMs = 10_000, waitMs = 0): Promise<Buffer> {
    const call = { kind: Kind.query, type: "$consumers", id: this.name, name, payload: payload.done(), binary: true };
    return (await this.client.call(call, { timeoutMs: timeoutMs + waitMs, signal }, waitMs)).payload;
  }

  /** Rejects if the node refuses the consumer or the token. At the signal it finishes what is in flight. */
  async run(signal: AbortSignal): Promise<void> {
    let said = "";
    for (let failures = 0; !signal.aborted;) {
      try {
        const serve = await this.#join(signal);
        [failures, said] = [0, ""];
        this.member.joined();
        await serve(signal);
      } catch (error) {
        if (signal.aborted) break;
        if (!(error instanceof TroupeError) || isDenial(error)) throw error;
        const isOld = /aggregate type|field type/.test(error.message);
        if (error instanceof BadRequest && !isOld) throw error;
        const text = isOld
          ? "the node is too old for the process managers and projections of this package; upgrade the nodes first"
          : error.message;
        if (text !== said) this.warn(`${(said = text)}; retrying`);
        await pause(backoffMs(++failures, 1000), signal);
      }
    }
    if (this.#session) await this.#leave(this.#session.id);
  }

  async #leave(id: number): Promise<void> {
    await this.call("Report", new Writer().number(1, id).number(3, true), undefined, 1000).catch(() => undefined);
  }

  /** Resolves with the function that serves until the worker must join again. */
  async #join(signal: AbortSignal): Promise<(signal: AbortSignal) => Promise<void>> {
    this.#isRejoining = false;
    const join = (await this.describe()).bytes(7, this.member.worker).number(8, this.member.leaseMs);
    join.bytes(11, process.env.TROUPE_RELEASE).number(12, this.#session?.id).number(22, true);
    const response = await this.call("Join", join, signal);
    this.#session = undefined;
    const other = this.sessionless?.(join.done(), response);
    if (other) return other;
    const joined = new Reader(response).into({ id: 0, subscription: false });
    const objection = this.objection?.(joined);
    if (objection) {
      await this.#leave(joined.id);
      throw objection;
    }
    const session = (this.#session = new Session(this, joined.id));
    return () => this.#serve(session, signal);
  }

  async #serve(session: Session, signal: AbortSignal): Promise<void> {
    // Polling continues while the session drains, to keep the lease. Other workers get its shards meanwhile.
    const drain = (): void => {
      const leaving = new Writer().number(1, session.id).number(4, true);
      this.call("Report", leaving, session.signal, 1000).catch(() => undefined);
      void session.drain(this.member.drainMs ?? DRAIN_MS).then(() => session.end());
    };
    if (signal.aborted) return;
    signal.addEventListener("abort", drain);
    try {
      await this.#poll(session, signal);
      if (this.#isRejoining) await session.drain(0);
    } finally {
      signal.removeEventListener("abort", drain);
      session.end();
    }
  }

  async #poll(session: Session, signal: AbortSignal): Promise<void> {
    for (let received = 0, failures = 0; !this.#isRejoining && !session.signal.aborted;) {
      const poll = new Writer().number(1, session.id).number(2, received).number(3, POLL_MS);
      let work;
      try {
        work = readWork(new Reader(await this.call("Poll", poll, session.signal, 2000, POLL_MS)));
      } catch (error) {
        if (error instanceof NotFound) return this.warn("the node has ended this worker's session; joining again");
        if (!(error instanceof TroupeError) || error instanceof BadRequest || isDenial(error)) throw error;
        if (++failures === 2) this.warn(`${error.message}; retrying`);
        await pause(backoffMs(failures), session.signal);
        continue;
      }
      this.member.polled();
      if (work.warning) this.warn(work.warning);
      if (work.number > received && !signal.aborted) {
        for (const one of work.deliveries) if (this.deliver) session.start(one.ticket, this.deliver(one, session));
        for (const order of work.orders) if (this.order) session.start(order.ticket, this.order(order, session));
      }
      [received, failures] = [Math.max(received, work.number), 0];
      await this.polled?.(work.caughtUp, work.gone);
    }
  }
}
