// One execution of a process manager's handler for one event. A driver (a session with a node, or the test kit) carries
// out the operations that the handler starts, and gives the run their outcomes.
//
// The run passes on one outcome at a time, and lets the promises drain before the next. So the same outcomes in the
// same order make a handler do the same, and a replay needs no logic here.
import { setImmediate } from "node:timers/promises";
import { Awaitable, Linger, type Scope, currentScope, inScope, outsideScope } from "./branches.js";
import { rejectIn, toleratesRejections } from "./branches.js";
import { Captures } from "./captures.js";
import { Refused } from "./errors.js";
import { type RawEvent, showEvent } from "./events.js";
import { causesOf, textOf } from "./log.js";
import { Losers } from "./losers.js";
import type { ProcessManager } from "./process.js";
import { Cancelled, StepFailed } from "./run-errors.js";
import type { RunLog } from "./run-log.js";
import { isAccidental, printResult } from "./run-result.js";
import { type AttemptEnd, type Invocation, type StepFunction, labelOf } from "./step.js";
import { type Caller, type Request, type WaitRequest, showRequest, toolsOf } from "./tools.js";
import { inSpan, inTrace } from "./tracing.js";

/** @internal A request that has been started. */
export class Operation<R extends Request = Request> {
  resolve!: (value: unknown) => void;
  reject!: (error: unknown) => void;
  readonly promise: Awaitable<unknown> = new Awaitable((resolve, reject) => {
    this.resolve = resolve;
    this.reject = reject;
  });
  /** For a step without options: the operations that its attempts have started, which later attempts share. */
  nested: Map<string, Promise<unknown>> | undefined;

  constructor(readonly request: R) {}
}

/** @internal */
export type StepOperation = Operation<Extract<Request, { kind: "step" }>>;

/** @internal */
export interface Ending {
  readonly state: "done" | "failed" | "cancelled" | "halted";
  readonly error?: unknown;
  /** The error in words, with the operation that it came from. */
  readonly reason?: string;
  /** True if the error came from an operation that the handler never awaited. */
  readonly isUnawaited?: boolean;
  /** What the handler has returned. */
  readonly value?: unknown;
  /** The value as JSON, if it is to be kept. */
  readonly result?: string;
}

/** @internal After `end` or `Run.drop` the run makes no more calls. */
export interface Driver {
  /**
   * `isForeign` says that something else than an outcome has led to the operation. A `Refused` that it throws is the
   * operation's outcome, and any other error halts the run.
   */
  start(operation: Operation, isForeign: boolean): void;
  /** Says whether the run takes the patched path. It is asked once for each name. Throwing halts the run. */
  patched(name: string, isForeign: boolean): boolean;
  /** The handler has been given all outcomes so far, and has not ended. */
  idle(): void;
  end(ending: Ending): void;
}

/** An attempt that is running. */
interface StepScope extends Scope {
  readonly run: Run;
  operation: StepOperation | undefined;
  /** How often this attempt has started each operation. */
  readonly counts: Map<string, number>;
  /** Counts in place of what the function returns. */
  end?: AttemptEnd;
}

/** What the pending commands and steps of a dropped run reject with. */
class Dropped extends Error {}

const WORK_MAX = 1000;
const OPERATIONS_MAX = 4000;
/** A handler that catches every error in a loop gets no more of them after this many. */
const REJECTIONS_MAX = 100;
/** Sessions poll between turns, so a backlog of runs does not cost the worker its lease. */
const TURN_RUNS_MAX = 128;

const due = new Set<Run>();
let isTurning = false;

/** Gives each due run one outcome, many of them in the same turn of the event loop. */
async function turn(): Promise<void> {
  while (due.size > 0) {
    // Between two immediates Node.js drains the promises and reports unhandled rejections, and runs no timer or I/O.
    const [opened, closed] = [setImmediate(), setImmediate()];
    await opened;
    const runs = [...due].slice(0, TURN_RUNS_MAX);
    for (const run of runs) due.delete(run);
    for (const run of runs) run.react();
    await closed;
    for (const run of runs) run.settle();
  }
  isTurning = false;
}

/** True for an error that ends a run for good, where any other halts it. */
function isFinal(error: unknown): boolean {
  if (error instanceof AggregateError) return error.errors.length > 0 && error.errors.every(isFinal);
  return error instanceof Refused || error instanceof StepFailed || error instanceof Cancelled;
}

const isCancellation = (error: unknown): boolean =>
  error instanceof AggregateError ? error.errors.some(isCancellation) : error instanceof Cancelled;

const isWork = ({ request }: Operation): boolean => request.kind === "command" || request.kind === "step";

/** @internal */
export class Run implements Caller, Scope {
  /** The number of outcomes that the handler has been given. */
  seen = 0;
  promises: Map<object, boolean> | undefined = new Map();
  readonly #inbox: (() => void)[] = [];
  readonly #pending = new Set<Operation>();
  /** The operations that have rejected, by their error. */
  readonly #rejected = new Map<unknown, Operation>();
  readonly #replies: unknown[] = [];
  #unhandled: Map<object, unknown> | undefined;
  #steps: Set<string> | undefined;
  #patches: Map<string, boolean> | undefined;
  #captures: Captures | undefined;
  #commands = 0;
  #operations = 0;
  #rejections = 0;
  #state: "open" | "ended" | "dropped" = "open";
  #isReacting = false;
  #hasForeign = false;
  #hasWaits = false;
  /** The handler has used a tool or option that programs without results did not have. */
  #isDurable = false;
  #returned: { value: unknown } | { error: unknown } | undefined;
  #defect: { error: unknown } | undefined;
  #linger: Linger | undefined;
  #losers: Losers | undefined;

  /** Starts the handler in the next turn. */
  constructor(
    private readonly manager: ProcessManager,
    readonly event: RawEvent,
    private readonly driver: Driver,
    private readonly log: RunLog,
    private timeMs: number,
  ) {
    this.#inbox.push(() => this.#begin());
    this.#wake();
  }

  /** True unless the handler waits only for sleeps and events. */
  get isBusy(): boolean {
    return this.#pending.size === 0 || this.#inbox.length > 0 || [...this.#pending].some(isWork);
  }

  /** Queues an outcome. `read` returns the operation's value or throws its error; without it, it stays pending. */
  give(operation: Operation, read: (() => unknown) | undefined, timeMs = this.timeMs): void {
    this.#inbox.push(() => {
      this.seen++;
      this.timeMs = Math.max(this.timeMs, timeMs);
      if (operation.request.kind === "step") this.#captures?.remove(operation.request.step);
      if (!this.#pending.delete(operation) || !read) return;
      try {
        const value = read();
        if (operation.request.kind === "command") this.#replies.push(value);
        if (operation.request.kind === "wait" && value) {
          const { seq } = value as { seq: number };
          (this.#losers ??= new Losers()).matched(operation.request, seq, operation.promise, this.seen);
        }
        operation.resolve(value);
      } catch (error) {
        if (error instanceof Cancelled) (this.#losers ??= new Losers()).cancelled(error, operation.promise, this.seen);
        if (isFinal(error)) this.#reject(operation, error);
        else this.halt(error, operation);
      }
    });
    this.#wake();
  }

  /** Gives up this execution. Pending commands and steps reject, so that the handler releases what it holds. */
  drop(): void {
    if (this.#state === "open") this.#close("dropped");
  }

  /** Call it before `attempt`. Returns false if the run halts instead. */
  mayAttempt(): boolean {
    const finding = this.#captures?.check();
    if (finding?.halts) this.halt(new Error(finding.message));
    else if (finding) this.log.slip(this.event.envelope, "captures", finding.message);
    return !this.#defect;
  }

  /** Calls the function of a step. The attempt may outlive the run. */
  async attempt(operation: StepOperation, invocation: Invocation): Promise<AttemptEnd> {
    const { step } = operation.request;
    const { envelope } = this.event;
    const unhandled = (_: object, error: unknown): void =>
      this.log.stray(envelope, `step "${step.name}" did not await a promise that rejected: ${causesOf(error)}`, error);
    const scope: StepScope = { run: this, operation, counts: new Map(), unhandled };
    const attributes = () => ({
      "troupe.process": this.manager.name,
      "troupe.entity": `${envelope.type}/${envelope.id}`,
      "troupe.step.attempt": invocation.number,
    });
    try {
      const value = await inScope(scope, () =>
        inSpan(`step ${step.name}`, envelope.traceparent, attributes, () => step.call(invocation)),
      );
      return scope.end ?? step.store(value);
    } catch (error) {
      return scope.end ?? { error };
    } finally {
      scope.operation = undefined;
    }
  }

  request(make: () => Request): Promise<unknown> {
    try {
      const request = make();
      const scope = currentScope() as Partial<StepScope> | undefined;
      if (scope?.run === this && scope.operation) return this.#nest(scope as StepScope, scope.operation, request);
      return this.#start(request);
    } catch (error) {
      this.halt(error);
      return this.#refuse(error);
    }
  }

  patched(name: string): boolean {
    try {
      const scope = currentScope() as Partial<StepScope> | undefined;
      if (scope?.run === this && scope.operation) throw new Error(`patched("${name}") cannot be called inside a step`);
      this.#isDurable = true;
      const patches = (this.#patches ??= new Map<string, boolean>());
      if (!patches.has(labelOf("patched", "a name", name)) && this.#state === "open" && !this.#defect)
        patches.set(
          name,
          outsideScope(() => this.driver.patched(name, !this.#isReacting)),
        );
      return patches.get(name) ?? false;
    } catch (error) {
      this.halt(error);
      throw error;
    }
  }

  now(): number {
    this.#isDurable = true;
    return this.timeMs;
  }

  drained(): void {
    if (this.#linger) this.#wake();
  }

  unhandled(promise: object, error: unknown): void {
    if (this.#state === "open") {
      (this.#unhandled ??= new Map<object, unknown>()).set(promise, error);
      this.#wake();
    } else if (!(error instanceof Dropped) && error !== this.#defect?.error) this.#logStray(error);
  }

  handled(promise: object): void {
    this.#unhandled?.delete(promise);
  }

  swallowed(error: unknown): void {
    this.#losers?.swallowed(error);
  }

  ignored(branch: object): void {
    if (this.#isReacting) this.#losers?.ignored(branch, this.seen);
  }

  won(branch: object): void {
    this.#losers?.won(branch);
  }

  /** The first half of a turn. */
  react(): void {
    if (this.#state !== "open" || this.#defect || this.#inbox.length === 0) return;
    this.#isReacting = true;
    this.#inbox.shift()?.();
  }

  /** The second half of a turn. */
  settle(): void {
    this.#isReacting = false;
    if (this.#state !== "open") return;
    const ending = this.#defect ? this.#failure(this.#defect.error, "halted") : this.#ending();
    if (ending) {
      this.#close(ending.state === "halted" ? "dropped" : "ended");
      this.driver.end(ending);
    } else if (this.#inbox.length > 0) this.#wake();
    else this.driver.idle();
  }

  #wake(): void {
    due.add(this);
    if (isTurning) return;
    isTurning = true;
    void outsideScope(turn);
  }

  #begin(): void {
    const { envelope } = this.event;
    const returned = (value: unknown): void => this.#return({ value });
    const threw = (error: unknown): void => this.#return({ error });
    // Such an event comes from troupe restore --only, and has happened before.
    if (envelope.by?.startsWith("copy:")) return returned(undefined);
    try {
      const handle = (): unknown => this.manager.handle(this.event, toolsOf(this, envelope.metadata));
      const value = inScope(this, () => inTrace(envelope.traceparent, handle));
      if (typeof (value as Partial<PromiseLike<unknown>> | undefined)?.then !== "function") return returned(value);
      Promise.resolve(value).then(returned, threw);
    } catch (error) {
      threw(error);
    }
  }

  #return(outcome: { value: unknown } | { error: unknown }): void {
    this.#returned = outcome;
    if (!this.#isReacting) this.#wake();
  }

  #start(request: Request): Promise<unknown> {
    const { envelope } = this.event;
    this.#hasForeign ||= !this.#isReacting && this.#state !== "ended";
    this.#hasWaits ||= request.kind === "sleep" || request.kind === "wait";
    if (this.#hasForeign && this.#hasWaits) {
      const problem = "it uses sleep or waitFor, and also awaits something else than its tools, such as a timer or I/O";
      this.log.slip(envelope, "foreign", `${problem}. Each replay repeats that, and may differ; put it into a step`);
    }
    if (this.#linger || this.#state === "ended") this.#goesOn(request);
    if (this.#state !== "open" || this.#defect) return this.#refuse(this.#defect?.error ?? this.#dropped());
    if ((request.kind === "command" ? this.#commands++ : request.kind === "step" && this.#steps?.size) === WORK_MAX)
      throw new RangeError(`cannot run more than ${WORK_MAX} commands or steps for one event`);
    if (this.#operations++ === OPERATIONS_MAX)
      throw new RangeError(`cannot run more than ${OPERATIONS_MAX} operations for one event`);
    if (request.kind === "step") this.#addStep(request.step);
    this.#isDurable ||= request.kind === "step" ? request.step.hasOptions : request.kind !== "command";
    const operation = new Operation(request.kind === "wait" ? this.#continued(request) : request);
    if (this.#losers?.cancels(request, this.seen)) {
      const error = new Cancelled();
      this.#losers.cancelled(error, operation.promise);
      this.#reject(operation, error);
      return operation.promise;
    }
    try {
      outsideScope(() => this.driver.start(operation, !this.#isReacting));
      this.#pending.add(operation);
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      this.#reject(operation, error);
    }
    if (!this.#isReacting) this.#wake();
    return operation.promise;
  }

  #continued(wait: WaitRequest): WaitRequest {
    const last = wait.after === undefined ? this.#losers?.lastHeard(wait) : undefined;
    if (last?.loser) {
      const problem = `${showRequest(wait)} passes over event ${last.seq}, which went to a branch that has lost a race`;
      const advice = "race the waits themselves, race that branch again, or name all events in one wait";
      this.log.slip(this.event.envelope, "loser", `${problem}; ${advice}`);
    }
    return last ? { ...wait, after: last.seq } : wait;
  }

  #addStep(step: StepFunction): void {
    const steps = (this.#steps ??= new Set());
    if (steps.has(step.name))
      throw new Error(
        `step "${step.name}": that name is used twice for one event; in a loop, put the item into the name`,
      );
    steps.add(step.name);
    const warning = (this.#captures ??= new Captures()).add(step);
    if (warning) this.log.slip(this.event.envelope, "context", warning);
  }

  /**
   * Starts an operation for the function of a step. A replay does not call that function, so this halts the run. Only
   * a step without options may do it, as it always could; all its attempts then share one operation.
   */
  #nest(scope: StepScope, parent: StepOperation, request: Request): Promise<unknown> {
    const { step } = parent.request;
    const what = showRequest(request);
    const problem = `${what} is started inside step "${step.name}"; return from the step first`;
    if (step.hasOptions || request.kind === "sleep" || request.kind === "wait") {
      scope.end = { defect: new Error(problem) };
      throw scope.end.defect;
    }
    this.log.slip(this.event.envelope, "nested", problem);
    const count = (scope.counts.get(what) ?? 0) + 1;
    scope.counts.set(what, count);
    const nested = (parent.nested ??= new Map<string, Promise<unknown>>());
    const shared = nested.get(`${count} ${what}`) ?? this.#start(request);
    nested.set(`${count} ${what}`, shared);
    return shared.catch((error: unknown) => {
      if (error instanceof Dropped) scope.end = { error };
      throw error;
    });
  }

  /** Notes that a branch has started an operation after the handler has returned. */
  #goesOn(request: Request): void {
    const { envelope } = this.event;
    Linger.encourage(this.manager.handlerOf(envelope) ?? this);
    this.#linger?.stop();
    this.#linger = undefined;
    const what = showRequest(request);
    if (this.#state === "open")
      this.log.slip(envelope, "branch", `${what} was started after the handler had returned; is an await missing?`);
    else this.log.stray(envelope, `${what} is left out, because the run had ended before it; is an await missing?`);
  }

  #dropped(): Error {
    const why = this.#state === "ended" ? "has ended" : "is no longer in this worker";
    return new Dropped(`${this.manager.name}: the run for the event at ${showEvent(this.event.envelope)} ${why}`);
  }

  /** Returns a promise that rejects in a later turn, so that a handler which tries again cannot block the worker. */
  #refuse(error: unknown): Promise<unknown> {
    const { promise, reject } = new Operation(undefined as never);
    if (this.#rejections++ < REJECTIONS_MAX)
      void outsideScope(() => setImmediate().then(() => rejectIn(this, promise, reject, error)));
    return promise;
  }

  #reject(operation: Operation, error: unknown): void {
    this.#rejected.set(error, operation);
    rejectIn(this, operation.promise, operation.reject, error);
  }

  /** Halts the run, even if the handler catches the error. */
  halt(error: unknown, operation?: Operation): void {
    if (this.#state === "ended") this.#logStray(error);
    if (this.#state !== "open") return;
    this.#defect ??= { error };
    if (operation) this.#reject(operation, error);
    this.#wake();
  }

  #logStray(error: unknown): void {
    this.log.stray(this.event.envelope, `a branch that nobody awaits has failed: ${this.#explain(error)}`, error);
  }

  #close(state: "ended" | "dropped"): void {
    this.#state = state;
    this.promises = undefined;
    this.#linger?.stop();
    this.#linger = undefined;
    for (const operation of this.#pending) if (isWork(operation)) this.#reject(operation, this.#dropped());
    this.#pending.clear();
  }

  /** Returns how the run ends, or nothing while it must go on. */
  #ending(): Ending | undefined {
    const returned = this.#returned;
    if (!returned) {
      // The handler may be waiting for the branch, which will never report back.
      if (this.#pending.size === 0) this.#unhandled?.forEach((error) => this.#warnOfBranch(error));
      return undefined;
    }
    for (const operation of this.#pending) if (isWork(operation)) return undefined;
    if ("error" in returned && !isFinal(returned.error)) return this.#failure(returned.error, "halted");
    const strays = [...(this.#unhandled?.values() ?? [])];
    const bug = strays.findIndex((error) => !isFinal(error));
    if (bug >= 0 && !toleratesRejections()) return this.#failure(strays[bug], "halted");
    if (this.#pending.size > 0 && "value" in returned) {
      const abandoned = this.#checkWaits();
      if (abandoned) return this.#failure(abandoned, "halted");
    } else if (this.#pending.size === 0 && this.#lingers()) return undefined;
    for (const error of strays) if (!isFinal(error)) this.#logStray(error);
    const unawaited = [...this.#rejected].filter(([, one]) => isWork(one) && !one.promise.isAwaited);
    const errors = [...strays.filter(isFinal), ...unawaited.map(([error]) => error)];
    if ("error" in returned) errors.unshift(returned.error);
    if (errors.length === 0) return this.#success("value" in returned ? returned.value : undefined);
    for (const error of new Set(errors)) this.#logUncaught(error);
    const ending = this.#failure(errors[0], isCancellation(errors[0]) ? "cancelled" : "failed");
    return { ...ending, isUnawaited: errors.length === unawaited.length };
  }

  #warnOfBranch(error: unknown): void {
    const { envelope } = this.event;
    this.log.slip(envelope, "stray", `a branch has failed at ${showEvent(envelope)}: ${this.#explain(error)}`);
  }

  /** Sleeps and waits end with the run, as the losers of a race do. Returns an error if that would cut a branch short. */
  #checkWaits(): Error | undefined {
    const waits = [...this.#pending];
    const awaited = waits.find(({ promise }) => promise.isAwaited);
    if (awaited && [...(this.promises?.values() ?? [])].includes(false))
      return new Error(
        `the handler has returned while a branch that nobody awaits is at ${showRequest(awaited.request)}; ` +
          "await the branch, or pass it to Promise.race so that it ends with the run",
      );
    const ignored = waits.find(({ promise }) => !promise.isAwaited);
    if (ignored) this.log.slip(this.event.envelope, "wait", `nothing awaits ${showRequest(ignored.request)}`);
    return undefined;
  }

  /** Says whether to wait for promises that the handler has left pending, since a branch may yet start an operation. */
  #lingers(): boolean {
    const isPending = Boolean(this.promises?.size);
    if (isPending) this.#linger ??= new Linger(this.manager.handlerOf(this.event.envelope) ?? this, () => this.#wake());
    if (isPending && !this.#linger?.isOver) return true;
    this.#linger?.wasInVain();
    return false;
  }

  #explain(error: unknown): string {
    const request = error instanceof Refused ? this.#rejected.get(error)?.request : undefined;
    return request ? `${textOf(error)} (${showRequest(request)})` : causesOf(error);
  }

  #logUncaught(error: unknown): void {
    if (isCancellation(error)) return;
    const what = error instanceof StepFailed ? "the failure of a step" : "a refusal";
    const event = showEvent(this.event.envelope);
    this.log.logger.warn(`${this.manager.name} did not catch ${what} at ${event}: ${this.#explain(error)}`);
  }

  #failure(error: unknown, state: Ending["state"]): Ending {
    return { state, error, reason: this.#explain(error) };
  }

  #success(value: unknown): Ending {
    const { keepMs } = this.manager.options;
    const isMeant = this.#isDurable || keepMs !== undefined;
    if (value === undefined || keepMs === 0) return { state: "done", value };
    const { envelope } = this.event;
    if (!isMeant && isAccidental(this.manager.handlerOf(envelope), value, this.#replies))
      return { state: "done", value };
    try {
      return { state: "done", value, result: printResult(value) };
    } catch (error) {
      this.log.slip(envelope, "result", textOf(error));
      return isMeant ? this.#failure(error, "failed") : { state: "done", value };
    }
  }
}
