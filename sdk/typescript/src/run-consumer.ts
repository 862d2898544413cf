// Runs a process manager in a worker. After its Join it keeps a session with every thread that leads a shard, and at
// its stop it finishes what it can.
import { randomBytes } from "node:crypto";
import { Attempts } from "./attempts.js";
import { withScopes } from "./branches.js";
import type { Client } from "./client.js";
import { Consumer, DRAIN_MS, type Member, writeStart } from "./consumer.js";
import { NotFound, Unavailable } from "./errors.js";
import { showEvent } from "./events.js";
import { textOf } from "./log.js";
import type { ProcessManager } from "./process.js";
import { Reader, Writer } from "./protobuf.js";
import { RunLog } from "./run-log.js";
import { type Host, type NodeRun, RunSession, callShard, isPassing } from "./run-session.js";
import { readOpened } from "./run-wire.js";
import { atMost, backoffMs, onAbort, pause } from "./wait.js";

/** How long a worker that stops waits for running steps, by default. */
const STEP_DRAIN_MS = 30_000;
/** How long it then waits for a result to be committed, and for aborted steps to return. */
const LAST_MS = 1000;
const CHECK_MS = 10;
/** Tells this program from a killed one with the same worker name. */
const INSTANCE = randomBytes(4).readUInt32BE(0);
/** One Open usually covers many shards, so the next waits this long for it. */
const OPEN_WAIT_MS = 100;
const ENDED_SENT = 64;
const ENDED_MAX = 1024;

/** The sessions that follow from one Join. */
class Sessions {
  readonly #host: Host;
  readonly #open = new Map<number, RunSession>();
  readonly #opening = new Set<number>();
  readonly #closing = new AbortController();
  #failure: { error: unknown } | undefined;
  #isCovering = false;
  #isLeaving = false;

  constructor(
    private readonly shared: Shared,
    private readonly join: Buffer,
    private readonly joined: { shardCount: number; release: number },
  ) {
    this.#host = { ...shared, runs: new Map(), changed: this.#changed.bind(this), fail: this.#fail.bind(this) };
  }

  /** Resolves after the worker has stopped, or when it must join again. */
  async serve(signal: AbortSignal, drainMs: number | undefined): Promise<void> {
    const closed = new Promise<void>((resolve) => onAbort(this.#closing.signal, resolve));
    const unlisten = onAbort(signal, () => void this.#drain(drainMs).finally(() => this.#closing.abort()));
    void this.#cover();
    await closed;
    unlisten();
    for (const session of this.#open.values()) session.end();
    if (this.#failure) throw this.#failure.error;
  }

  #changed(session: RunSession): void {
    if (session.isOver && this.#open.delete(session.id)) this.#noteEnded(session.id);
    void this.#cover();
  }

  #fail(error: unknown): void {
    this.#failure ??= { error };
    this.#closing.abort();
  }

  #noteEnded(id: number): void {
    if (this.shared.ended.push(id) > ENDED_MAX) this.shared.ended.shift();
  }

  #isCovered(shard: number): boolean {
    for (const { shards } of this.#open.values()) if (shards.includes(shard)) return true;
    return false;
  }

  /** Opens sessions until every shard has one, or has an Open that is being retried. */
  async #cover(): Promise<void> {
    if (this.#isCovering) return;
    this.#isCovering = true;
    while (!this.#closing.signal.aborted) {
      const served = new Set([...this.#opening, ...[...this.#open.values()].flatMap(({ shards }) => shards)]);
      let shard = 0;
      while (served.has(shard)) shard++;
      if (shard >= this.joined.shardCount) break;
      this.#opening.add(shard);
      const opening = this.#openFor(shard).then(() => {
        this.#opening.delete(shard);
        void this.#cover();
      });
      await atMost(opening, OPEN_WAIT_MS / this.#opening.size);
    }
    this.#isCovering = false;
  }

  async #openFor(shard: number): Promise<void> {
    const { signal } = this.#closing;
    for (let tries = 0; !signal.aborted && !this.#isCovered(shard); tries++) {
      try {
        await this.#tryOpen(shard);
      } catch (error) {
        if (this.#closing.signal.aborted) return;
        // The cluster has lost the registration. The pause keeps a slow registry from causing a storm of Joins.
        if (error instanceof NotFound) return pause(OPEN_WAIT_MS, signal).then(() => this.#closing.abort());
        if (!isPassing(error)) return this.#fail(error);
        if (tries === 1) this.#host.log.outage(`${textOf(error)}; retrying`);
      }
      if (!this.#isCovered(shard)) await pause(backoffMs(tries), signal);
    }
  }

  async #tryOpen(shard: number): Promise<void> {
    const { client, worker, ended } = this.shared;
    const wasLeaving = this.#isLeaving;
    const open = new Writer().bytes(1, this.#host.manager.name).number(2, worker).bytes(3, this.join);
    open.number(4, this.joined.release).number(6, wasLeaving);
    for (const id of ended.slice(-ENDED_SENT)) open.number(5, id);
    const changes = new Map([...this.#open.values()].map((session) => [session, session.changes]));
    const { signal } = this.#closing;
    const { id, shards } = readOpened(new Reader(await callShard(client, shard, "Open", open.done(), signal)));
    const known = this.#open.get(id);
    if (signal.aborted || shards.length === 0) return;
    if (known) {
      // A list that a poll has brought meanwhile may be the newer one.
      if (known.changes === (changes.get(known) ?? 0)) known.shards = shards;
    } else if (ended.includes(id)) this.#noteEnded(id);
    else {
      const session = new RunSession(this.#host, id, shards);
      this.#open.set(id, session);
      if (this.#isLeaving && !wasLeaving) session.announceLeaving();
    }
  }

  async #drain(drainMs: number | undefined): Promise<void> {
    const { attempts } = this.#host;
    const { signal } = this.#closing;
    const begunMs = performance.now();
    const waitWhile = async (isBusy: (waitedMs: number) => boolean): Promise<void> => {
      while (!signal.aborted && isBusy(performance.now() - begunMs)) await pause(CHECK_MS, signal);
    };
    const busyRuns = (): NodeRun[] => [...this.#host.runs.values()].filter(({ run }) => run.isBusy);
    const isSending = (): boolean => [...this.#open.values()].some((session) => session.isSending);
    this.#isLeaving = true;
    for (const session of this.#open.values()) session.announceLeaving();
    let untilMs = drainMs ?? DRAIN_MS;
    await waitWhile((waitedMs) => {
      if (attempts.isRunning) untilMs = Math.max(untilMs, Math.min(waitedMs, drainMs ?? STEP_DRAIN_MS) + LAST_MS);
      if (attempts.isRunning) return waitedMs < (drainMs ?? STEP_DRAIN_MS);
      return waitedMs < untilMs && (attempts.hasResultWithin(DRAIN_MS) || busyRuns().length > 0);
    });
    const left = busyRuns().map(({ run }) => showEvent(run.event.envelope));
    const others = left.length > 1 ? ` and ${left.length - 1} more` : "";
    if (left.length > 0) this.#host.log.warn(`stops without finishing the event at ${left[0]}${others}`);
    attempts.giveUp();
    const abortedMs = performance.now() - begunMs;
    for (const run of this.#host.runs.values()) run.drop();
    await waitWhile((waitedMs) => (attempts.isRunning || isSending()) && waitedMs < abortedMs + LAST_MS);
    this.#isCovering = true; // No session takes the place of those that end now.
    await atMost(Promise.all([...this.#open.values()].map((session) => session.leave())), LAST_MS);
  }
}

/** What outlives a Join. */
interface Shared extends Pick<Host, "manager" | "client" | "log" | "attempts" | "polled"> {
  /** Identifies this table of attempts. */
  readonly worker: number;
  /** The sessions that the worker has given up, the latest last. */
  readonly ended: number[];
}

/** @internal */
export class RunConsumer extends Consumer {
  readonly #shared: Shared;
  readonly #code: string;

  constructor(manager: ProcessManager, client: Client, member: Member) {
    super(manager.name, client, member);
    const log = new RunLog(manager.name, member.log);
    const worker = 1 + parseInt(randomBytes(7).toString("hex").slice(1), 16);
    this.#shared = { manager, client, log, attempts: new Attempts(log), polled: member.polled, worker, ended: [] };
    this.#code = manager.code;
  }

  override async run(signal: AbortSignal): Promise<void> {
    await withScopes(() => super.run(signal)).finally(() => this.#shared.attempts.giveUp());
  }

  protected describe(): Writer {
    const { manager } = this.#shared;
    const { filter, tag, options } = manager;
    const join = manager.writeReads(new Writer(), this.member.served);
    for (const type of filter) join.bytes(2, type);
    join.bytes(3, tag).number(4, options.version).bytes(6, this.#code);
    return writeStart(join, options.start)
      .number(29, true)
      .number(30, options.start === "beginning")
      .number(32, INSTANCE);
  }

  protected override sessionless(join: Buffer, response: Buffer): ((signal: AbortSignal) => Promise<void>) | undefined {
    const joined = new Reader(response).into({ runs: false, shardCount: 0, release: 0, warning: "" }, [6, 7, 8, 9]);
    if (joined.warning) this.warn(joined.warning);
    if (!joined.runs) return undefined;
    return (signal) => new Sessions(this.#shared, join, joined).serve(signal, this.member.drainMs);
  }

  /** The node has opened a session, so its feature "runs" is off. */
  protected override objection(): Error {
    return new Unavailable(
      `the process manager waits for the cluster's feature "runs"; finish the upgrade of the nodes`,
    );
  }
}
