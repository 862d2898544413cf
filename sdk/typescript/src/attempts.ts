// The attempts of one process manager's steps in one worker, by their idempotency keys. The table lives outside runs
// and sessions, so a step goes on when its shard gets another leader, and its result waits for whoever asks next.
import { type Envelope, showEvent } from "./events.js";
import { causesOf } from "./log.js";
import type { Run, StepOperation } from "./run.js";
import type { RunLog } from "./run-log.js";
import type { AttemptEnd, Invocation } from "./step.js";

/** How long the end of an attempt is kept if no node asks for it. */
const KEEP_MS = 600_000;
const TICK_MS = 500;
/** The event loop counts as blocked if a tick is this late. */
const BLOCKED_MS = 2000;
const SWEEP_TICKS = 120;

class Attempt implements Invocation {
  end: AttemptEnd | undefined;
  /** When it has ended, or was last asked for. */
  touchedMs = 0;
  #aborting: AbortController | undefined;

  constructor(
    readonly key: string,
    public number: number,
    readonly name: string,
    readonly event: Envelope,
    /** Each request gets the end, because that of a deposed leader may arrive last. */
    readonly reports: ((end: AttemptEnd) => void)[],
  ) {}

  signal(): AbortSignal {
    return (this.#aborting ??= new AbortController()).signal;
  }

  abort(why: string): void {
    this.reports.length = 0;
    if (this.end) return;
    (this.#aborting ??= new AbortController()).abort(new Error(`step "${this.name}" is aborted: ${why}`));
  }

  show(): string {
    return `step "${this.name}" for the event at ${showEvent(this.event)}`;
  }
}

/** @internal */
export class Attempts {
  readonly #byKey = new Map<string, Attempt>();
  /** Those whose function has not returned, and that are not forgotten. */
  readonly #running = new Set<Attempt>();
  #timer: ReturnType<typeof setInterval> | undefined;
  #tickedMs = 0;
  #ticks = 0;

  constructor(private readonly log: RunLog) {}

  /** True while the function of a step has not returned, even after `giveUp`. */
  get isRunning(): boolean {
    return this.#running.size > 0;
  }

  /** True while the cluster has not confirmed a result that is younger than `ms`. */
  hasResultWithin(ms: number): boolean {
    const sinceMs = performance.now() - ms;
    return [...this.#byKey.values()].some(({ end, touchedMs }) => end && "result" in end && touchedMs > sinceMs);
  }

  /** Reports the end of the attempt with this number. The step is called only if the table has no answer. */
  call(run: Run, operation: StepOperation, key: string, number: number, report: (end: AttemptEnd) => void): void {
    const known = this.#byKey.get(key);
    if (known && !known.end) {
      known.number = Math.max(known.number, number);
      return void known.reports.push(report);
    }
    if (known?.end && (!("error" in known.end) || known.number === number)) {
      known.touchedMs = performance.now();
      return report(known.end);
    }
    if (!run.mayAttempt()) return;
    const attempt = new Attempt(key, number, operation.request.step.name, run.event.envelope, [report]);
    if (!this.#timer) this.#tickedMs = performance.now();
    this.#timer ??= setInterval(() => this.#tick(), TICK_MS).unref();
    this.#byKey.set(key, attempt);
    this.#running.add(attempt);
    const ending = run.attempt(operation, attempt);
    this.#noteBlocking([attempt]);
    void ending.then((end) => this.#ended(attempt, end));
  }

  /** Forgets a step that has its outcome, and aborts its attempt if that still runs. */
  forget(key: string): void {
    const attempt = this.#byKey.get(key);
    if (!attempt) return;
    this.#byKey.delete(key);
    this.#running.delete(attempt);
    attempt.abort("it has timed out, or its run is cancelled or over");
  }

  /** Aborts all attempts, and logs those that another worker will have to repeat. */
  giveUp(): void {
    for (const attempt of this.#byKey.values()) {
      if (!attempt.end) this.log.warn(`gives up ${attempt.show()}, which is still running; see the option "drainMs"`);
      else if ("result" in attempt.end) this.log.warn(`the result of ${attempt.show()} may not have been recorded`);
      attempt.abort("the worker stops");
    }
    this.#byKey.clear();
    this.#stopTicking();
  }

  #ended(attempt: Attempt, end: AttemptEnd): void {
    this.#noteBlocking([attempt]);
    this.#running.delete(attempt);
    const reports = attempt.reports.splice(0);
    Object.assign(attempt, { end, touchedMs: performance.now() });
    if (reports.length > 0 && "error" in end)
      this.log.retries(attempt.event, `step "${attempt.name}": ${causesOf(end.error)}`, end.error);
    for (const report of reports) report(end);
  }

  /** Warns if the timer is overdue. The suspects have just had the thread. */
  #noteBlocking(suspects: Iterable<Attempt>): void {
    const lateMs = performance.now() - this.#tickedMs;
    if (lateMs < TICK_MS + BLOCKED_MS || !this.#timer) return;
    this.#tickedMs += lateMs;
    const steps = [...suspects].slice(0, 3).map((attempt) => attempt.show());
    if (steps.length === 0) return;
    const advice = "nothing else in this worker runs meanwhile, so move such work to a worker thread";
    this.log.warn(
      `the event loop was blocked for ${Math.round(lateMs / 1000)} s during ${steps.join(", ")}; ${advice}`,
    );
  }

  #tick(): void {
    this.#noteBlocking(this.#running);
    this.#tickedMs = performance.now();
    if (++this.#ticks % SWEEP_TICKS === 0)
      for (const { key, end, touchedMs } of this.#byKey.values())
        if (end && this.#tickedMs - touchedMs > KEEP_MS) this.#byKey.delete(key);
    if (this.#byKey.size === 0) this.#stopTicking();
  }

  #stopTicking(): void {
    if (this.#timer) clearInterval(this.#timer);
    this.#timer = undefined;
  }
}
