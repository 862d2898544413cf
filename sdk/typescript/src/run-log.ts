// What a worker logs about the runs of one process manager. A run that is retried logs each problem once.
import { type Envelope, showEvent } from "./events.js";
import { type Logger, causesOf, traceOf } from "./log.js";

const LOGGED_MAX = 1000;
const OUTAGE_QUIET_MS = 10_000;

/** @internal */
export class RunLog {
  readonly #logged = new Set<string>();
  #quietUntilMs = 0;

  constructor(
    readonly name: string,
    readonly logger: Logger,
  ) {}

  #isNews(key: string): boolean {
    if (this.#logged.has(key)) return false;
    if (this.#logged.size === LOGGED_MAX) this.#logged.delete(this.#logged.values().next().value as string);
    this.#logged.add(key);
    return true;
  }

  /** True the first time that the event fails in this way. */
  #isNewsAt({ shard, offset, index }: Envelope, why: string): boolean {
    return this.#isNews(`${shard}:${offset}:${index} ${why.split(":", 1)[0]}`);
  }

  warn(message: string): void {
    this.logger.warn(`${this.name}: ${message}`);
  }

  /** Warns that a node cannot be reached. All sessions may notice the same outage. */
  outage(message: string): void {
    if (performance.now() < this.#quietUntilMs) return;
    this.#quietUntilMs = performance.now() + OUTAGE_QUIET_MS;
    this.warn(message);
  }

  /** Warns of a probable mistake in a handler, once for each `kind` of mistake and handler. */
  slip({ type, name }: Envelope, kind: string, message: string): void {
    if (this.#isNews(`${type} ${name} ${kind}`)) this.warn(`the handler of ${name} of ${type}: ${message}`);
  }

  retries(event: Envelope, why: string, error?: unknown): void {
    if (this.#isNewsAt(event, why))
      this.warn(`retries a command or step for the event at ${showEvent(event)}: ${why}${traceOf(error)}`);
  }

  /** Logs an exception of the program. */
  halts(event: Envelope, error: unknown): void {
    if (!this.#isNewsAt(event, "fails")) return;
    const advice = `troupe process skip ${this.name} ${event.shard}:${event.offset} skips that event`;
    this.logger.error(`${this.name} stops at ${showEvent(event)}: ${causesOf(error)}; ${advice}${traceOf(error)}`);
  }

  /** Logs why the node has halted a run. Its text says what to do. */
  differs(event: Envelope, why: string): void {
    if (this.#isNewsAt(event, "differs")) this.logger.error(`${this.name} stops at ${showEvent(event)}: ${why}`);
  }

  /** Logs what has happened in code that no run can be halted for. */
  stray(event: Envelope, what: string, error?: unknown): void {
    if (this.#isNewsAt(event, what)) this.logger.error(`${this.name} at ${showEvent(event)}: ${what}${traceOf(error)}`);
  }
}
