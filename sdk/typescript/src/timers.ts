// Validates and encodes durations and the timers that `decide` sets (docs/timers.md).
import type { Writer } from "./protobuf.js";
import { show, tagOf } from "./schema.js";

/** A length of time, which is the sum of its fields: `{ days: 1, hours: 12 }`. A `Temporal.Duration` is one too. */
export interface Duration {
  days?: number;
  hours?: number;
  minutes?: number;
  seconds?: number;
  ms?: number;
}

/** A point in time: a Date, or a `Temporal.Instant` or `ZonedDateTime`, whose types a program need not have. */
export type PointInTime = Date | { readonly epochMilliseconds: number };

/** @internal A Timer of work.proto. */
export interface Timer {
  name: string;
  /** 0: `afterMs` counts. */
  atMs: number;
  afterMs: number;
  /** Empty: it is cleared. */
  command: string;
  payload: string;
}

const UNITS = new Map(Object.entries({ days: 86_400_000, hours: 3_600_000, minutes: 60_000, seconds: 1000, ms: 1 }));
const DAYS_MAX = 365_000;
const AT_MAX = Date.UTC(9999, 0);
const PAYLOAD_MAX = 64 << 10;
const NAME = /^(?!\$)[^\s\p{Cc}\p{Cs}]+$/u;
const NAME_NEEDS = "1 to 64 bytes, without whitespace, control characters or a leading $";

/** Converts a `Temporal.Duration` without the global `Temporal`, which a browser may lack. A day has 24 hours. */
function fromTemporal(duration: Record<string, number> & { toString(): string }): Duration {
  const { years, months, weeks, days, hours, minutes, seconds, milliseconds, microseconds, nanoseconds } = duration;
  if (years !== 0 || months !== 0)
    throw new RangeError(`months and years have no fixed length, found ${duration.toString()}; use days`);
  return { days: weeks * 7 + days, hours, minutes, seconds, ms: milliseconds + microseconds / 1e3 + nanoseconds / 1e6 };
}

/** @internal Validates a `Duration` and returns its milliseconds, rounded up. */
export function millisecondsOf(duration: unknown): number {
  if (tagOf(duration) === "Temporal.Duration") return millisecondsOf(fromTemporal(duration as never));
  const parts = Object.entries(typeof duration === "object" ? (duration ?? {}) : {});
  let total = 0;
  if (parts.every(([, count]) => count === undefined))
    throw new TypeError(`expected a duration such as { days: 3 }, found ${show(duration)}`);
  for (const [unit, count = 0] of parts as [string, unknown][]) {
    const size = UNITS.get(unit);
    if (!size) throw new TypeError(`${show(unit)} is not a unit; the units are ${[...UNITS.keys()].join(", ")}`);
    if (typeof count !== "number" || !Number.isFinite(count) || count < 0)
      throw new RangeError(`${unit}: expected a finite number of at least 0, found ${show(count)}`);
    total += count * size;
  }
  if (total > DAYS_MAX * 86_400_000)
    throw new RangeError(`expected ${DAYS_MAX} days at most, found ${total / 86_400_000}`);
  // Not 1101 for 1.1 seconds, which a double holds a little too high.
  return Math.ceil(Number(total.toFixed(3)));
}

/** @internal */
export const isDate = (when: unknown): when is Date => tagOf(when) === "Date";

/** @internal Returns a `PointInTime` as a Date, and undefined for any other value. */
export function asDate(when: unknown): Date | undefined {
  if (isDate(when)) return when;
  const { epochMilliseconds } = (when ?? {}) as { epochMilliseconds?: unknown };
  return typeof epochMilliseconds === "number" ? new Date(epochMilliseconds) : undefined;
}

/** @internal On the wire 0 is no time at all, and any time in the past is as good as another. */
export function dueMsOf(when: Date, prefix = ""): number {
  if (when.getTime() <= AT_MAX) return Math.max(1, when.getTime());
  throw new RangeError(`${prefix}expected a time before the year 9999, found ${when.toUTCString()}`);
}

/** @internal */
export function cleared(name: string): Timer {
  if (typeof name !== "string" || !NAME.test(name) || Buffer.byteLength(name) > 64)
    throw new TypeError(`the name must have ${NAME_NEEDS}; encode other text, for example with encodeURIComponent`);
  return { name, atMs: 0, afterMs: 0, command: "", payload: "" };
}

/** @internal */
export function timerOf(name: string, when: PointInTime | Duration, command: string, payload: string): Timer {
  const timer = { ...cleared(name), command, payload };
  const size = Buffer.byteLength(payload);
  if (size > PAYLOAD_MAX) throw new RangeError(`its command has ${size} bytes, and the limit is ${PAYLOAD_MAX}`);
  const at = asDate(when);
  return at ? { ...timer, atMs: dueMsOf(at) } : { ...timer, afterMs: millisecondsOf(when) };
}

/** @internal */
export function writeTimer(out: Writer, { name, atMs, afterMs, command, payload }: Timer): Writer {
  return out.bytes(1, name).number(2, atMs).number(3, afterMs).bytes(4, command).bytes(5, payload);
}
