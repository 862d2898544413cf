// Parses and prints JSON without rounding any number.
import { brand } from "./brand.js";
import { randomHex } from "./random.js";

/** A number that `JSON.parse` would round to a whole one, as it was written. Its schema decides. */
export class Numeral {
  constructor(readonly text: string) {}

  /** Undefined if it was written with a fraction or an exponent. */
  get integer(): bigint | undefined {
    return /^-?\d{1,400}$/.test(this.text) ? BigInt(this.text) : undefined;
  }
}

brand(Numeral, "Numeral");

const SUSPECT = /\d(?:[\d.]{15}|[eE]-\d{3})/;
const TOKEN = /\\.|"|-?(\d+)(?:\.(\d+))?(?:[eE]([-+]?\d+))?/g;
const MARK = randomHex();

function isRounded(text: string, whole: string, fraction = "", exponent = "0"): boolean {
  const value = Number(text);
  if (!Number.isSafeInteger(value)) return Number.isInteger(value);
  return /[1-9]/.test((whole + fraction).slice(Math.max(0, whole.length + Number(exponent))));
}

export function parseJson(text: string): unknown {
  if (!SUSPECT.test(text)) return JSON.parse(text);
  let quoted = false;
  const marked = text.replace(TOKEN, (token, whole?: string, fraction?: string, exponent?: string) => {
    if (token === '"') quoted = !quoted;
    return !quoted && whole && isRounded(token, whole, fraction, exponent) ? `"${MARK}${token}"` : token;
  });
  if (marked.length === text.length) return JSON.parse(text);
  return JSON.parse(marked, (_, value: unknown) =>
    typeof value === "string" && value.startsWith(MARK) ? new Numeral(value.slice(MARK.length)) : value,
  );
}

/** Any JSON value. A whole number beyond 2^53 is a bigint. */
export type Json = null | boolean | number | bigint | string | Json[] | { [key: string]: Json };

/** Large doubles get an exponent, which tells them from bigints when they are read back. */
export function printJson(value: Json): string {
  if (typeof value === "bigint") return String(value);
  if (typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER) return value.toExponential();
  if (typeof value !== "object" || value === null) return JSON.stringify(value);
  if (Array.isArray(value)) return `[${value.map(printJson).join()}]`;
  return `{${Object.entries(value)
    .map(([key, item]) => `${JSON.stringify(key)}:${printJson(item)}`)
    .join()}}`;
}
