// Drives one run for the test kit, as a node would, on a clock that jumps to whatever is due next.
import assert from "node:assert/strict";
import { withScopes } from "./branches.js";
import { Refused } from "./errors.js";
import { type RawEvent, dataOf } from "./events.js";
import { causesOf } from "./log.js";
import type { ProcessManager } from "./process.js";
import { type Driver, type Ending, type Operation, Run, type StepOperation } from "./run.js";
import { Cancelled, StepFailed } from "./run-errors.js";
import type { RunLog } from "./run-log.js";
import type { AttemptEnd } from "./step.js";
import { type CommandRequest, type WaitRequest, showRequest } from "./tools.js";

/** An event that an entity gets while a run is under test. Create one with `arrives`. */
export interface Arrival {
  readonly afterMs: number;
  /** @internal */
  readonly event: RawEvent;
}

/** @internal What a test puts in the place of a step's function. */
export class Stub {
  constructor(readonly attempts: readonly { ms: number; outcome: unknown }[]) {}

  static of(outcome: unknown): Stub {
    return outcome instanceof Stub ? outcome : new Stub([{ ms: 0, outcome }]);
  }
}

/** @internal What the runs of one test share. Times count from the handled event. */
export interface World {
  readonly manager: ProcessManager;
  readonly log: RunLog;
  readonly history: readonly RawEvent[];
  readonly meanwhile: readonly Arrival[];
  readonly unpatched: readonly string[];
  readonly cancelAfterMs: number;
  readonly untilMs: number;
  send(request: CommandRequest, afterMs: number): () => unknown;
  stub(name: string): Stub | undefined;
}

/** @internal The outcomes of a run's first execution, in their order. Commands are answered anew in a replay. */
export type Journal = Map<string, { rank: number; atMs: number; read: () => unknown }>;

/** An operation that has no outcome yet. */
interface Pending {
  readonly operation: Operation;
  readonly key: string;
  /** When `next` is due. */
  atMs: number;
  /** Of two that are due at once, the lower goes first. */
  rank: number;
  /** Gives the outcome, or goes on to the next attempt. It is absent while the step's real function runs. */
  next: (() => void) | undefined;
}

/** A step that fails so often, and has no limit, fails the test. */
const ATTEMPTS_MAX = 100;
/** Added to the rank of all that is not a step, so that a step which returns at once comes first. */
const LATER = 1e6;

const throwing = (error: unknown) => (): never => {
  throw error;
};

/** @internal */
export class Simulation implements Driver {
  /** Resolves with nothing if the run is unfinished when the clock stops. */
  readonly ended: Promise<Ending | undefined>;
  end!: (ending: Ending | undefined) => void;
  readonly #run: Run;
  readonly #pending = new Set<Pending>();
  readonly #counts = new Map<string, number>();
  readonly #isReplay: boolean;
  #nowMs = 0;
  #ranks = 0;
  #cancelAtMs: number;
  #isIdle = false;

  constructor(
    private readonly world: World,
    private readonly trigger: RawEvent,
    private readonly keyPrefix: string,
    private readonly journal: Journal,
  ) {
    this.#isReplay = journal.size > 0;
    this.#cancelAtMs = world.cancelAfterMs;
    this.ended = withScopes(() => new Promise((resolve) => (this.end = resolve)));
    this.#run = new Run(world.manager, trigger, this, world.log, Math.max(1, trigger.envelope.timeMs));
  }

  start(operation: Operation): void {
    const { request } = operation;
    const what = request.kind === "command" ? "command" : showRequest(request);
    this.#counts.set(what, (this.#counts.get(what) ?? 0) + 1);
    const key = `${what} ${this.#counts.get(what) ?? 0}`;
    const reply = request.kind === "command" ? this.world.send(request, this.#nowMs) : undefined;
    const pending: Pending = { operation, key, atMs: this.#nowMs, rank: LATER + this.#ranks++, next: undefined };
    const recorded = this.journal.get(key);
    this.#pending.add(pending);
    this.#isIdle = false;
    if (recorded) {
      pending.rank = recorded.rank;
      this.#plan(pending, recorded.atMs, reply ?? recorded.read);
    } else if (reply) this.#plan(pending, this.#nowMs, reply);
    else if (this.#isReplay && (request.kind !== "step" || this.world.untilMs < Infinity))
      this.#plan(pending, Infinity, () => undefined); // It had no outcome in the first execution either.
    else if (request.kind === "wait") this.#watch(pending, request);
    else if (request.kind === "sleep") {
      const { durationMs, untilMs } = request;
      this.#plan(pending, untilMs ? untilMs - this.trigger.envelope.timeMs : this.#nowMs + durationMs, () => undefined);
    } else {
      pending.rank -= LATER;
      pending.next = () => this.#attempt(pending, 1, this.#nowMs, "");
    }
  }

  patched(name: string): boolean {
    return !this.world.unpatched.includes(name);
  }

  idle(): void {
    this.#isIdle = true;
    while ((this.#isIdle as boolean) && this.#pending.size > 0) {
      const all = [...this.#pending];
      const first = all
        .filter(({ next }) => next)
        .sort((a, b) => a.atMs - b.atMs || a.rank - b.rank)
        .at(0);
      if (first && first.atMs <= this.#nowMs) first.next?.();
      else if (all.some(({ next }) => !next))
        return; // Real functions take no time on this clock.
      else this.#advance(first?.atMs ?? Infinity, all);
    }
  }

  #advance(dueMs: number, all: Pending[]): void {
    const cancellable = all.filter(({ operation: { request } }) => request.kind !== "step" || !request.step.isShielded);
    const cancelAtMs = cancellable.length > 0 && !this.#isReplay ? Math.max(this.#cancelAtMs, this.#nowMs) : Infinity;
    const nextMs = Math.min(dueMs, cancelAtMs);
    if (nextMs > this.world.untilMs || nextMs === Infinity) {
      this.#isIdle = false;
      this.#run.drop();
      if (this.world.untilMs < Infinity) return this.end(undefined);
      const advice = this.#isReplay
        ? "this replay differs from the first execution"
        : 'pass the event in "meanwhile", or stop the clock with "until"';
      const message = `${this.world.manager.name} never gets past ${showRequest(all[0].operation.request)}; ${advice}`;
      return this.end({ state: "halted", error: new assert.AssertionError({ message }) });
    }
    this.#nowMs = nextMs;
    if (cancelAtMs >= dueMs) return;
    this.#cancelAtMs = Infinity;
    for (const pending of cancellable) this.#plan(pending, nextMs, throwing(new Cancelled()));
  }

  /** Makes `read` the operation's outcome at that time. */
  #plan(pending: Pending, atMs: number, read: () => unknown): void {
    pending.atMs = Math.max(atMs, this.#nowMs);
    pending.next = () => {
      if (!this.journal.has(pending.key))
        this.journal.set(pending.key, { rank: this.journal.size - LATER, atMs: this.#nowMs, read });
      this.#pending.delete(pending);
      this.#isIdle = false;
      this.#run.give(pending.operation, read, this.trigger.envelope.timeMs + this.#nowMs);
    };
  }

  #watch(pending: Pending, { target, type, id, names, timeoutMs, after }: WaitRequest): void {
    const { envelope: trigger } = this.trigger;
    const isOurs = ({ envelope }: RawEvent): boolean => envelope.type === type && envelope.id === id;
    const stored = this.world.history.filter(isOurs);
    const later = this.world.meanwhile.filter(({ event }) => isOurs(event)).sort((a, b) => a.afterMs - b.afterMs);
    const events = later.map(({ afterMs, event: { envelope, payload } }, i) => ({
      envelope: { ...envelope, seq: stored.length + i + 1, timeMs: trigger.timeMs + afterMs },
      payload,
    }));
    const from = after ?? (isOurs(this.trigger) ? trigger.seq : 0);
    const event = [...stored, ...events].find(({ envelope }) => envelope.seq > from && names.includes(envelope.name));
    const deadlineMs = timeoutMs ? this.#nowMs + timeoutMs : Infinity;
    if (!event || event.envelope.timeMs - trigger.timeMs > deadlineMs)
      return this.#plan(pending, deadlineMs, () => undefined);
    this.#plan(pending, event.envelope.timeMs - trigger.timeMs, () => ({
      ...event.envelope,
      data: dataOf(target, event),
    }));
  }

  /** `firstMs` is when the first attempt began, and `reason` is the error of the last one. */
  #attempt(pending: Pending, number: number, firstMs: number, reason: string): void {
    const operation = pending.operation as StepOperation;
    const { step } = operation.request;
    const deadlineMs = step.timeoutMs ? firstMs + step.timeoutMs : Infinity;
    const fail = (atMs: number, why: string, timedOut: boolean): void =>
      this.#plan(pending, atMs, throwing(new StepFailed(step.name, why, number, timedOut)));
    const ended = (end: AttemptEnd, atMs: number): void => {
      if (atMs > deadlineMs) return fail(deadlineMs, reason, true);
      if ("result" in end) return this.#plan(pending, atMs, () => step.decode(end.result));
      if ("defect" in end) return this.#plan(pending, atMs, throwing(end.defect));
      const isEndless = !step.tries && !step.timeoutMs && number >= (step.hasOptions || stub ? ATTEMPTS_MAX : 1);
      if (isEndless) return this.#plan(pending, atMs, throwing(end.error));
      if (number === step.tries) return fail(atMs, causesOf(end.error), false);
      const backoffMs = step.backoffMs || 100;
      const retryMs = atMs + Math.min(backoffMs * 2 ** (number - 1), step.maxBackoffMs || Math.max(30_000, backoffMs));
      if (retryMs >= deadlineMs) return fail(deadlineMs, causesOf(end.error), true);
      pending.atMs = retryMs;
      pending.next = () => this.#attempt(pending, number + 1, firstMs, causesOf(end.error));
    };
    const stub = this.world.stub(step.name);
    if (!this.#run.mayAttempt()) this.#isIdle = false;
    else if (stub) {
      const { ms, outcome } = stub.attempts[Math.min(number, stub.attempts.length) - 1];
      const isError = outcome instanceof Error && !(outcome instanceof Refused);
      ended(isError ? { error: outcome } : step.store(outcome), this.#nowMs + ms);
    } else {
      pending.next = undefined;
      const { signal } = new AbortController();
      const invocation = { key: `${this.keyPrefix}-${step.name}`, number, signal: () => signal };
      void this.#run.attempt(operation, invocation).then((end) => {
        pending.rank = this.#ranks++;
        ended(end, this.#nowMs);
        if (this.#isIdle) this.idle();
      });
    }
  }
}
