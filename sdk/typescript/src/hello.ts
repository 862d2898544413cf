// Builds the Hello message (work.proto) that opens a worker's session, from the worker's options and the environment.
import { hostname } from "node:os";
import { declare, inspectCode } from "./declare.js";
import { TooLarge } from "./errors.js";
import { bare, whole } from "./options.js";
import type { Rules } from "./rules.js";

const HELLO_MAX = 1000 << 10;
const LABEL_MAX = 64;

export interface Hello {
  text: string;
  /** For a node that knows no releases: its parser rejects the fields that came with them. */
  legacy: string;
  patienceMs: number;
  slips: string[];
}

const UNITS: [RegExp, number][] = [
  [/^(ms|msecs?|millis|milliseconds?)$/i, 1],
  [/^(s|secs?|seconds?)$/i, 1000],
  [/^(m|mins?|minutes?)$/i, 60_000],
  [/^(h|hrs?|hours?)$/i, 3_600_000],
  [/^(d|days?)$/i, 86_400_000],
];

/** 500ms, 1.5s, 1m30s, or a bare number of seconds. NaN for all else, also for 5M: minutes or months. */
function parseDurationMs(text: string): number {
  if (/^\d*\.?\d+$/.test(text)) return Number(text) * 1000;
  const part = /(\d*\.?\d+)\s*([a-z]+)\s*/gi;
  if (text.replace(part, "") !== "") return NaN;
  let ms = 0;
  for (const [, number, unit] of text.matchAll(part))
    ms += Number(number) * (UNITS.find(([names]) => unit !== "M" && names.test(unit))?.[1] ?? NaN);
  return ms;
}

export function patienceOf(patienceMs: number | undefined): number {
  const text = bare(process.env.TROUPE_PATIENCE ?? "");
  if (!text) return whole("patienceMs", patienceMs ?? 3000, 100, 3_600_000);
  const ms = Math.round(parseDurationMs(text));
  if (ms >= 100 && ms <= 3_600_000) return ms;
  throw new RangeError(
    `TROUPE_PATIENCE: expected seconds from 0.1 to 3600 or a duration such as 500ms, found ${JSON.stringify(text)}`,
  );
}

/** The value of TROUPE_RELEASE. */
export function releaseLabel(): string {
  const label = bare(process.env.TROUPE_RELEASE ?? "");
  if (Buffer.byteLength(label) <= LABEL_MAX && !/\p{Cc}/u.test(label)) return label;
  throw new RangeError(
    `TROUPE_RELEASE: expected one line of ${LABEL_MAX} bytes at most, found ${JSON.stringify(label)}`,
  );
}

export function helloOf(
  types: Rules[],
  options: { name?: string | undefined; patienceMs?: number | undefined },
): Hello {
  const { name = `${types[0].name}@${hostname()}:${process.pid}` } = options;
  const [label, patienceMs] = [releaseLabel(), patienceOf(options.patienceMs)];
  const codes = types.map(inspectCode);
  const text = JSON.stringify({
    name,
    patience_ms: patienceMs,
    language: "typescript",
    types: types.map((rules, i) => declare(rules, { label, code: codes[i] })),
  });
  const size = Buffer.byteLength(text);
  if (size > HELLO_MAX) throw new TooLarge(`the declarations take ${size} bytes; the limit is ${HELLO_MAX}`);
  const legacy = JSON.stringify({ name, patience_ms: patienceMs, types: types.map((rules) => declare(rules)) });
  return { text, legacy, patienceMs, slips: codes.flatMap(({ slips }) => slips) };
}
