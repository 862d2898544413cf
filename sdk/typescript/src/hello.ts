// The Hello of a worker (work.proto), from its options and the environment.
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

export function patienceOf(patienceMs: number | undefined): number {
  const text = bare(process.env.TROUPE_PATIENCE ?? "");
  if (!text) return whole("patienceMs", patienceMs ?? 3000, 100, 3_600_000);
  const match = /^(\d*\.?\d+) ?(ms|s|m|h)?$/.exec(text);
  const ms = match ? Math.round(Number(match[1]) * ({ ms: 1, m: 60_000, h: 3_600_000 }[match[2]] ?? 1000)) : NaN;
  if (ms >= 100 && ms <= 3_600_000) return ms;
  throw new RangeError(`TROUPE_PATIENCE: expected seconds from 0.1 to 3600, found ${JSON.stringify(text)}`);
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
