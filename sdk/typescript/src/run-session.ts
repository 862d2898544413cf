// A worker's session with one thread of one node (proto/runs.proto): it polls for that thread's messages, drives the
// runs that they start, and sends the runs' messages back in batches.
import { setImmediate } from "node:timers/promises";
import type { Attempts } from "./attempts.js";
import { type Client, checkCall } from "./client.js";
import { BadRequest, NotFound, TooLarge, TroupeError } from "./errors.js";
import { type Envelope, type RawEvent, readPage } from "./events.js";
import { causesOf, textOf } from "./log.js";
import type { ProcessManager } from "./process.js";
import { Reader, Writer } from "./protobuf.js";
import { type Driver, type Ending, type Operation, Run, type StepOperation } from "./run.js";
import type { RunLog } from "./run-log.js";
import { ENDINGS, FOREIGN, type Message, ToNode, ToWorker } from "./run-wire.js";
import { asRefusal, readWork, readerOf, writeRequest } from "./run-wire.js";
import type { AttemptEnd } from "./step.js";
import { showRequest } from "./tools.js";
import { backoffMs, pause } from "./wait.js";
import { Kind, RUNS, isDenial, shortened } from "./wire.js";

/** @internal What the sessions of one process manager share. */
export interface Host {
  readonly manager: ProcessManager;
  readonly client: Client;
  readonly log: RunLog;
  readonly attempts: Attempts;
  /** Called after each Poll that a node has answered. */
  readonly polled: () => void;
  /** The open runs, by their session and their trigger's position. A deposed leader's START may arrive last. */
  readonly runs: Map<string, NodeRun>;
  /** Called when a session has ended, or has other shards. */
  changed(session: RunSession): void;
  /** Called with an error that no retry would cure. */
  fail(error: unknown): void;
}

const POLL_MS = 1000;
/** A Send may have 320 KiB. */
const SEND_MAX = 316 << 10;
/** The node may object to a run after its END, so this many ended runs keep their names for the log. */
const ENDED_MAX = 1024;

/** @internal Makes one of the calls of runs.proto; with `waitMs` it may be held at the node. */
export async function callShard(
  client: Client,
  shard: number,
  name: string,
  payload: Buffer,
  signal?: AbortSignal,
  waitMs = 0,
): Promise<Buffer> {
  const call = { kind: Kind.query, type: RUNS, id: String(shard), name, payload, binary: true };
  return (await client.call(call, { timeoutMs: 2000 + waitMs, signal }, waitMs)).payload;
}

/** @internal True if the same call may succeed later. */
export const isPassing = (error: unknown): boolean =>
  error instanceof TroupeError && !(error instanceof BadRequest || error instanceof TooLarge || isDenial(error));

/** @internal Drives one run for a session. */
export class NodeRun implements Driver {
  readonly id: number;
  readonly run: Run;
  readonly trigger: string;
  /** By their number. A patch has a number, and no operation. */
  readonly operations: (Operation | undefined)[] = [];

  constructor(
    private readonly session: RunSession,
    private readonly host: Host,
    private readonly started: Message,
    private readonly event: RawEvent,
  ) {
    const { shard, offset, index, timeMs } = event.envelope;
    this.id = started.run;
    this.trigger = `${session.id} ${shard}:${offset}:${index}`;
    this.run = new Run(host.manager, event, this, host.log, started.timeMs || timeMs);
  }

  start(operation: Operation, isForeign: boolean): void {
    const { request } = operation;
    try {
      if (request.kind === "command") checkCall(request.call);
    } catch (error) {
      if (!(error instanceof BadRequest && /^(part \d: )?id: (\d+ bytes|contains a lone)/.test(error.message)))
        throw new Error(`${showRequest(request)} is malformed: ${textOf(error)}`, { cause: error });
      throw asRefusal(error);
    }
    const number = this.operations.push(operation) - 1;
    this.session.send(ToNode[request.kind], this.id, (out) => {
      out.number(3, number).number(4, this.run.seen);
      writeRequest(out, request, isForeign ? FOREIGN : 0, this.event.envelope.traceparent);
    });
  }

  patched(name: string, isForeign: boolean): boolean {
    const { key, op: journaled } = this.started;
    if (this.operations.length < journaled && !key.toString().split("\n").includes(name)) return false;
    const number = this.operations.push(undefined) - 1;
    this.session.send(ToNode.patch, this.id, (out) => {
      out.number(3, number).number(4, this.run.seen);
      out.bytes(7, name).number(9, isForeign ? FOREIGN : 0);
    });
    return true;
  }

  idle(): void {
    this.session.send(ToNode.idle, this.id, (out) => out.number(4, this.run.seen));
  }

  end({ state, error, reason = "", result }: Ending): void {
    const text = reason && shortened(reason);
    if (state === "halted") {
      this.host.log.halts(this.event.envelope, error);
      this.session.send(ToNode.halt, this.id, (out) => out.bytes(11, text || "an error without a message"));
    } else {
      const { keepMs } = this.host.manager.options;
      this.session.send(ToNode.end, this.id, (out) => {
        out.number(4, this.run.seen).bytes(8, result);
        out.number(10, keepMs === 0 ? 1 : keepMs).bytes(11, text);
        out.number(13, ENDINGS[state]);
      });
    }
    this.session.remove(this, state !== "halted");
  }

  attempt({ op, key, attempt }: Message): void {
    const operation = this.operations[op];
    if (operation?.request.kind !== "step") return;
    this.host.attempts.call(this.run, operation as StepOperation, key.toString(), attempt, (end: AttemptEnd) => {
      if (this.host.runs.get(this.trigger) !== this) return;
      if ("defect" in end) return this.run.halt(end.defect);
      this.session.send(ToNode.attempted, this.id, (out) => {
        out.number(3, op).number(12, attempt);
        if ("result" in end) out.bytes(8, end.result);
        else out.bytes(11, shortened(causesOf(end.error)) || "an error without a message");
      });
    });
  }

  drop(): void {
    this.run.drop();
    this.session.remove(this, false);
  }
}

/** @internal */
export class RunSession {
  /** Counts the changes of `shards` that polls have brought. */
  changes = 0;
  readonly #ending = new AbortController();
  readonly #runs = new Map<number, NodeRun>();
  readonly #ended: ({ id: number; event: Envelope } | undefined)[] = [];
  /** The messages that wait, in portions that each fit a Send. */
  readonly #outbox: Writer[] = [];
  #sending: Promise<void> | undefined;
  #sent = 0;
  /** Moves on after a failed call, whose shard may have no leader while the others have one. */
  #via = 0;

  constructor(
    private readonly host: Host,
    readonly id: number,
    public shards: readonly number[],
  ) {
    this.#poll().catch((error: unknown) => host.fail(error));
  }

  get isOver(): boolean {
    return this.#ending.signal.aborted;
  }

  /** True while messages are unsent. */
  get isSending(): boolean {
    return this.#sending !== undefined;
  }

  /** Queues a ToNode, whose other fields `write` adds. */
  send(kind: number, run: number, write: (out: Writer) => unknown): void {
    const out = this.#portion();
    const before = out.size;
    const start = out.begin(3);
    write(out.number(1, kind).number(2, run));
    out.end(start);
    if (out.size <= SEND_MAX || before === 0) return;
    this.#outbox.push(new Writer().raw(out.done().subarray(before)));
    out.size = before;
  }

  /** Tells the node that the worker will stop soon. */
  announceLeaving(): void {
    this.#portion().number(4, true);
  }

  /** Ends the session here and at the node. */
  async leave(): Promise<void> {
    this.end();
    // A Send that was cut off may still arrive, so its number is not used again.
    const send = new Writer().number(1, this.id).number(2, ++this.#sent).number(5, true);
    await callShard(this.host.client, this.#shard(), "Send", send.done()).catch(() => undefined);
  }

  /** Drops the session's runs. Their attempts go on. */
  end(): void {
    if (this.isOver) return;
    this.#ending.abort(new Error("the session has ended"));
    for (const run of this.#runs.values()) run.drop();
    this.host.changed(this);
  }

  remove(run: NodeRun, hasEnded: boolean): void {
    this.#runs.delete(run.id);
    if (this.host.runs.get(run.trigger) === run) this.host.runs.delete(run.trigger);
    if (hasEnded) this.#ended[run.id % ENDED_MAX] = { id: run.id, event: run.run.event.envelope };
  }

  #shard(): number {
    return this.shards[this.#via % this.shards.length];
  }

  #portion(): Writer {
    this.#sending ??= this.#flush().catch((error: unknown) => this.host.fail(error));
    if (this.#outbox.length === 0) this.#outbox.push(new Writer(2048));
    return this.#outbox[this.#outbox.length - 1];
  }

  async #flush(): Promise<void> {
    await setImmediate();
    for (let out; !this.isOver && (out = this.#outbox.shift());)
      await this.#call("Send", out.number(1, this.id).number(2, ++this.#sent).done());
    this.#sending = undefined;
  }

  /** Retries until the node responds. Resolves with nothing if the session has ended. */
  async #call(name: string, payload: Buffer, waitMs = 0): Promise<Buffer | undefined> {
    const { signal } = this.#ending;
    for (let failures = 0; !this.isOver; this.#via++) {
      try {
        return await callShard(this.host.client, this.#shard(), name, payload, signal, waitMs);
      } catch (error) {
        if (error instanceof NotFound && this.#runs.size > 0)
          this.host.log.outage(
            "the node has ended a session of this worker; its runs are replayed, and its steps go on",
          );
        if (error instanceof NotFound) this.end();
        if (signal.aborted) break;
        if (!isPassing(error)) throw error;
        if (++failures === 2) this.host.log.outage(`${textOf(error)}; retrying`);
        await pause(backoffMs(failures), signal);
      }
    }
    return undefined;
  }

  async #poll(): Promise<void> {
    for (let received = 0; ;) {
      const poll = new Writer(32).number(1, this.id).number(2, received).number(3, POLL_MS);
      const response = await this.#call("Poll", poll.done(), POLL_MS);
      if (!response || this.isOver) return;
      this.host.polled();
      const work = readWork(new Reader(response));
      if (work.number !== 0 && work.number <= received) continue;
      received = Math.max(received, work.number);
      if (work.warning) this.host.log.warn(work.warning);
      for (const message of work.messages) this.#receive(message);
      if (work.shards.length === 0) continue;
      this.shards = work.shards;
      this.changes++;
      this.host.changed(this);
    }
  }

  #receive(message: Message): void {
    const { kind, error } = message;
    const driven = this.#runs.get(message.run);
    if (kind === ToWorker.start) {
      const started = new NodeRun(this, this.host, message, readPage(message.payload).events[0]);
      this.host.runs.get(started.trigger)?.drop();
      this.host.runs.set(started.trigger, started);
      this.#runs.set(started.id, started);
    } else if (kind === ToWorker.outcome) {
      const operation = driven?.operations[message.op];
      if (operation) driven.run.give(operation, readerOf(operation.request, message), message.timeMs);
    } else if (kind === ToWorker.attempt) driven?.attempt(message);
    else if (kind === ToWorker.forget) this.host.attempts.forget(message.key.toString());
    else if (kind === ToWorker.evict) {
      const ended = this.#ended[message.run % ENDED_MAX];
      const event = driven?.run.event.envelope ?? (ended?.id === message.run ? ended.event : undefined);
      if (error && event) this.host.log.differs(event, error);
      driven?.drop();
    }
  }
}
