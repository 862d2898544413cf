// Parses and prints JSON without rounding any number.
import { brand } from "./brand.js";

/** A number that `JSON.parse` would round to a whole one or shorten, as it was written. Its schema decides. */
export class Numeral {
  constructor(readonly text: string) {}

  /** Undefined if it was written with a fraction or an exponent. */
  get integer(): bigint | undefined {
    return /^-?\d{1,400}$/.test(this.text) ? BigInt(this.text) : undefined;
  }

  /** Whether it has more significant digits than the 17 that the text of any double needs. */
  get isLong(): boolean {
    return /^-?0*[1-9]\d{16}0*[1-9]/.test(this.text.replace(".", ""));
  }
}

brand(Numeral, "Numeral");

/** Only a text with such a number can lose digits. The others are parsed without a reviver, which is much faster. */
const SUSPECT = /(?<![\w".-])-?\d(?:[\d.]{15}|[\d.]*[eE]-\d{3})/;
const NUMBER = /(\d+)(?:\.(\d+))?(?:[eE](.+))?/;

/** Replaces a number with a `Numeral` if it is a whole one too large to be exact, whole only by rounding, or long. */
function revive(_: string, value: unknown, context: { source?: string }): unknown {
  if (!Number.isFinite(value)) return value;
  const source = context.source as string;
  const numeral = new Numeral(source);
  if (!Number.isInteger(value)) return numeral.isLong ? numeral : value;
  if (!Number.isSafeInteger(value)) return numeral;
  if (source === String(value)) return value;
  const [, whole, fraction = "", exponent = "0"] = NUMBER.exec(source) as RegExpExecArray;
  const dropped = (whole + fraction).slice(Math.max(0, whole.length + Number(exponent)));
  return /[1-9]/.test(dropped) ? numeral : value;
}

export function parseJson(text: string): unknown {
  return SUSPECT.test(text) ? JSON.parse(text, revive) : JSON.parse(text);
}

/** Any JSON value. A whole number beyond 2^53 is a bigint. */
export type Json = null | boolean | number | bigint | string | Json[] | { [key: string]: Json };

/** Reads `this[key]`, because the second argument has been through `toJSON`, which many programs give to bigints. */
function replace(this: Record<string, Json>, key: string): unknown {
  const value = this[key];
  if (typeof value === "bigint") return JSON.rawJSON(String(value));
  const isLarge = typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER;
  return isLarge ? JSON.rawJSON(value.toExponential()) : value;
}

/** Large doubles get an exponent, which tells them from bigints when they are read back. */
export const printJson = (value: Json): string => JSON.stringify(value, replace);
