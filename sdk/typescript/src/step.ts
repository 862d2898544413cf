// Recorded steps: their options and limits, the call of their functions, and how their outcomes are stored.
import { createHash } from "node:crypto";
import { Refused } from "./errors.js";
import { about, textOf } from "./log.js";
import { checkName, whole } from "./options.js";
import { parseRefusal, printRefusal } from "./refusals.js";
import { show, t } from "./schema.js";
import { checkOptions, strictly } from "./slips.js";
import { millisecondsOf } from "./timers.js";

/** The first argument of the function of a step that has options. */
export interface StepContext {
  /** An idempotency key, which is the same in every attempt of this step for this event. */
  readonly key: string;
  /** The number of this attempt, from 1. */
  readonly attempt: number;
  /** Aborted when the step times out, when the run is cancelled or skipped, and when the worker gives up at its stop. */
  readonly signal: AbortSignal;
}

/** The options of `step`. Without `tries` and `timeoutMs`, a step is retried until it returns or refuses. */
export interface StepOptions<Args extends readonly unknown[] = []> {
  /** The time limit for all attempts together, from the start of the first. The step then rejects with `StepFailed`. */
  timeoutMs?: number | undefined;
  /** The most attempts, including one whose worker stops or dies. After the last the step rejects with `StepFailed`. */
  tries?: number | undefined;
  /** The pause after the first failed attempt, which then doubles. Default: 100. */
  backoffMs?: number | undefined;
  /** The longest pause between attempts. Default: 30,000, or `backoffMs` if that is more. */
  maxBackoffMs?: number | undefined;
  /** A limit that the step's attempts share with others, such as `bank` or `bank(tenant)`. */
  limit?: Limit | undefined;
  /** Further arguments for the function. They are copied at once, must be JSON, and must be the same in a replay. */
  args?: readonly [...Args] | undefined;
  /** If true, cancelling the run does not interrupt this step. */
  shielded?: boolean | undefined;
}

/** The options of `limit`. At least one is required. */
export interface LimitOptions {
  /** The most attempts that run at once. */
  concurrent?: number | undefined;
  /** The most attempts that start in a second. They are spaced evenly, and 0.5 means one in two seconds. */
  perSecond?: number | undefined;
}

/** A limit of concurrency and rate. Create one with `limit`. */
export interface Limit {
  /** Returns the same limit, counted separately for this key, such as a tenant. */
  (key: string): Limit;
  readonly rule: { name: string; key: string; concurrent: number; intervalUs: number };
}

const UINT32_MAX = 2 ** 32 - 1;
const OPTIONS = ["timeoutMs", "tries", "backoffMs", "maxBackoffMs", "limit", "args", "shielded"];

function limitOf(rule: Limit["rule"]): Limit {
  const withKey = (key: string): Limit => limitOf({ ...rule, key: labelOf(`limit ${rule.name}`, "a key", key) });
  return Object.assign(withKey, { rule });
}

/**
 * Defines a limit for the attempts of all steps that name it, in all workers and process managers of the cluster.
 *
 * @example
 * const bank = limit("bank", { concurrent: 10, perSecond: 50 });
 * await step("charge", ({ key }) => charge(total, key), { limit: bank(tenant) });
 */
export function limit(name: string, options: LimitOptions): Limit {
  checkName("limit", name);
  strictly(() => checkOptions(`limit ${name}`, options, ["concurrent", "perSecond"]));
  const { concurrent, perSecond }: LimitOptions = { ...options };
  if (concurrent === undefined && perSecond === undefined)
    throw new TypeError(`limit ${name}: expected "concurrent", "perSecond" or both`);
  if (perSecond !== undefined && !(typeof perSecond === "number" && perSecond >= 1e-6 && perSecond <= 1e6))
    throw new RangeError(`limit ${name}: perSecond: expected 0.000001 to 1000000, found ${show(perSecond)}`);
  return limitOf({
    name,
    key: "",
    concurrent: concurrent === undefined ? 0 : whole(`limit ${name}: concurrent`, concurrent, 1, UINT32_MAX),
    intervalUs: perSecond === undefined ? 0 : Math.ceil(1e6 / perSecond),
  });
}

/** @internal Checks the name of a step, a sleep or a patch, or the key of a limit. */
export function labelOf(place: string, what: string, text: unknown): string {
  if (typeof text === "string" && text && Buffer.byteLength(text) <= 128 && !/[\p{Cc}\p{Cs}]/u.test(text)) return text;
  throw new TypeError(`${place}: expected ${what} of 1 to 128 bytes, found ${textOf(text)}`);
}

/** @internal Returns a length of time for the wire, where 0 means none. A time that has run out becomes 1 ms. */
export function lengthOf(place: string, ms: unknown): number {
  if (ms === undefined || ms === Infinity) return 0;
  if (typeof ms !== "number" || Number.isNaN(ms))
    throw new TypeError(`${place}: expected a number of milliseconds, found ${show(ms)}`);
  return millisecondsOf({ ms: Math.max(1, ms) });
}

/** Copies lists, dates and plain objects. Instances of classes stay what they are. */
function copyOf(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(copyOf);
  if (value instanceof Date) return new Date(value);
  if (typeof value !== "object" || !value || Object.getPrototypeOf(Object.getPrototypeOf(value) ?? Object.prototype))
    return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, copyOf(item)]));
}

function digestOf(place: string, args: unknown): Buffer {
  if (!Array.isArray(args)) throw new TypeError(`${place}: args: expected a list, found ${show(args)}`);
  const what = `${place}: its args must be JSON, so that a replay can compare them`;
  const text = about(what, () => t.json.stringify(args.map((item: unknown) => item ?? null)));
  return Buffer.from(createHash("sha256").update(text).digest("hex").slice(0, 32), "hex");
}

/** @internal How an attempt has ended. After a `defect` the step must not be called again: that would not help. */
export type AttemptEnd = { result: string } | { error: unknown } | { defect: unknown };

/** @internal Which attempt of a step a function is called for. */
export interface Invocation {
  readonly key: string;
  readonly number: number;
  /** Creates the signal at its first use, which most steps never make. */
  signal(): AbortSignal;
}

/** @internal The function of a recorded step, with its checked options. Numbers are 0 where the wire has a default. */
export class StepFunction {
  /** False for `step(name, (key) => ...)`. */
  readonly hasOptions: boolean;
  readonly timeoutMs: number = 0;
  readonly tries: number = 0;
  readonly backoffMs: number = 0;
  readonly maxBackoffMs: number = 0;
  readonly limit: Limit["rule"] | undefined;
  readonly isShielded: boolean = false;
  /** A digest of the arguments, if there are any. */
  readonly digest: Buffer | undefined;
  readonly #args: readonly unknown[] = [];

  constructor(
    readonly name: string,
    readonly run: (...args: never[]) => unknown,
    options?: StepOptions<unknown[]>,
  ) {
    const place = `step "${labelOf("step", "a name", name)}"`;
    if (typeof run !== "function")
      throw new TypeError(`${place}: expected a function; write step(name, (key) => ...), without calling it`);
    this.hasOptions = typeof options === "object" && (options as unknown) !== null;
    if (!options || !this.hasOptions) return;
    strictly(() => checkOptions(place, options, OPTIONS));
    const { timeoutMs, tries = Infinity, backoffMs, maxBackoffMs, limit: given, args = [], shielded } = options;
    this.timeoutMs = lengthOf(`${place}: timeoutMs`, timeoutMs);
    this.tries = tries === Infinity ? 0 : whole(`${place}: tries`, tries, 1, UINT32_MAX);
    this.backoffMs = lengthOf(`${place}: backoffMs`, backoffMs);
    this.maxBackoffMs = lengthOf(`${place}: maxBackoffMs`, maxBackoffMs);
    this.limit = (given as Partial<Limit> | undefined)?.rule;
    if (given !== undefined && !this.limit)
      throw new TypeError(`${place}: limit: expected the result of limit(name, options), found ${show(given)}`);
    this.isShielded = Boolean(shielded);
    if (Array.isArray(args) && args.length === 0) return;
    this.digest = digestOf(place, args);
    this.#args = args.map(copyOf);
  }

  /** Makes one attempt. It resolves with a refusal. */
  async call(invocation: Invocation): Promise<unknown> {
    const { key, number } = invocation;
    const run = this.run as (...args: unknown[]) => unknown;
    try {
      if (!this.hasOptions) return await run(key);
      const context = {
        key,
        attempt: number,
        get signal() {
          return invocation.signal();
        },
        // A function that was written for the key alone still gets the key into its texts.
        toString: () => key,
      };
      return await run(context, ...this.#args.map(copyOf));
    } catch (error) {
      if (error instanceof Refused) return error;
      throw error;
    }
  }

  /** Returns the end of an attempt whose function has returned `value`. */
  store(value: unknown): AttemptEnd {
    let stored;
    try {
      stored = t.json.stringify(
        value instanceof Refused ? { refused: printRefusal(value), reply: value.reply } : { value },
      );
    } catch (error) {
      const message = `step "${this.name}": its result cannot be stored: ${textOf(error)}`;
      return { defect: new TypeError(message, { cause: error }) };
    }
    const [size, most] = [Buffer.byteLength(stored), (this.hasOptions ? 240 : 128) << 10];
    if (size <= most) return { result: stored };
    return { defect: new RangeError(`step "${this.name}": its result has ${size} bytes; the limit is ${most}`) };
  }

  decode(stored: string): unknown {
    const { refused, reply, value } = t.json.parse(stored) as { refused?: string; reply?: unknown; value?: unknown };
    if (refused !== undefined) throw Object.assign(parseRefusal(refused), { reply });
    return value;
  }
}
