// Shows effects in the form in which the test kit lists and compares them.
import type { Asked } from "./effects.js";
import { unlessThrows } from "./log.js";
import { t } from "./schema.js";

/** A pending effect in its stored form. A limit of 0 means that the default applies. */
export interface Requested {
  method: string;
  url: string;
  /** The request headers, keyed by lower-case name. */
  headers: Record<string, string>;
  /** The request body: the parsed value if it is JSON, a string if it is other UTF-8, and otherwise bytes. */
  body: unknown;
  done: number[];
  /** The effect's `handled` statuses. Absent if there are none. */
  handled?: number[];
  tries: number;
  withinMs: number;
  timeoutMs: number;
  outcome: string | undefined;
  data: unknown;
}

function bodyOf(body: Buffer, type: string | undefined): unknown {
  const text = body.toString();
  if (!Buffer.from(text).equals(body)) return Uint8Array.from(body);
  const json = type === "application/json" ? unlessThrows(() => t.json.parse(text)) : undefined;
  return json === undefined ? text : json;
}

/** @internal */
export function requested({ headers: lines, body, done, handled, command, payload, ...rest }: Asked): Requested {
  const headers = Object.fromEntries(
    lines.map((line) => [line.slice(0, line.indexOf(":")).toLowerCase(), line.slice(line.indexOf(":") + 2)]),
  );
  return {
    ...rest,
    headers,
    body: bodyOf(body, headers["content-type"]),
    done: [...done].sort(),
    ...(handled.length > 0 && { handled: [...handled].sort() }),
    outcome: command || undefined,
    data: command ? t.json.parse(payload) : undefined,
  };
}
