// Decides whether what a handler has returned is the result of its run, and encodes it.
import { about } from "./log.js";
import { t } from "./schema.js";

const RESULT_MAX = 128 << 10;

/** True for a reply, and for what `Promise.all` and `Promise.allSettled` make of replies. */
function consistsOf(replies: readonly unknown[], value: unknown): boolean {
  const { status, value: inner } = Object(value) as { status?: string; value?: unknown };
  if (value === undefined || replies.includes(value) || status === "rejected") return true;
  if (status === "fulfilled") return consistsOf(replies, inner);
  return Array.isArray(value) && value.length > 0 && value.every((item) => consistsOf(replies, item));
}

/**
 * @internal Handlers that predate results return values by accident, as `=> send(...)` and `=> list.push(...)` do, and
 * the cluster should not keep those for a day. So a value counts as an accident unless an async function has returned
 * it, and it is more than the `replies` of the run's commands.
 */
export function isAccidental(handler: object | undefined, value: unknown, replies: readonly unknown[]): boolean {
  if (Object.prototype.toString.call(handler) !== "[object AsyncFunction]") return true;
  if (typeof value !== "object" || value === null) return replies.at(-1) === value;
  return Array.isArray(value) ? replies.length > 0 && consistsOf(replies, value) : replies.includes(value);
}

/** @internal Throws if the value cannot be stored. */
export function printResult(value: unknown): string {
  const text = about("its result cannot be stored", () => t.json.stringify(value));
  const size = Buffer.byteLength(text);
  if (size > RESULT_MAX) throw new RangeError(`its result has ${size} bytes; the limit is ${RESULT_MAX}`);
  return text;
}
