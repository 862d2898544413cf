// Compares actual and expected values for the test kit.
import assert from "node:assert/strict";
import { inspect, isDeepStrictEqual } from "node:util";
import { isDate } from "./timers.js";

/** Such as `expect.any(Date)` of Jest and Vitest. */
interface Matcher {
  asymmetricMatch(value: unknown): boolean;
}

const isMatcher = (value: unknown): value is Matcher =>
  typeof (value as Partial<Matcher> | null | undefined)?.asymmetricMatch === "function";

/** A copy without what JSON does not keep either: prototypes, undefined fields, the sign of 0. */
export function plain(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value === 0 ? 0 : value;
  if (isDate(value)) return new Date(value.getTime());
  if (Array.isArray(value)) return value.map(plain);
  const entries = Object.entries(value).filter(([, item]) => item !== undefined);
  return Object.fromEntries(entries.map(([key, item]) => [key, plain(item)]));
}

export const print = (value: unknown): string => inspect(value, { depth: 8 });

/** `expected` with each matcher replaced by the value that was found in its place. Fails if one does not match. */
export function resolved<T>(expected: T, found: unknown, problem: string): T {
  if (isMatcher(expected)) {
    if (expected.asymmetricMatch(found)) return found as T;
    assert.fail(`${problem}\nexpected ${print(expected)}\nfound    ${print(found)}`);
  }
  if (typeof expected !== "object" || expected === null) return expected;
  const entries = Object.entries(expected);
  const items = entries.map(([key, item]): unknown => resolved(item, (found as never)?.[key], problem));
  if (items.every((item, i) => Object.is(item, entries[i][1]))) return expected;
  return (Array.isArray(expected) ? items : Object.fromEntries(entries.map(([key], i) => [key, items[i]]))) as T;
}

export function same(found: unknown, expected: unknown, problem: string): void {
  const [one, other] = [plain(found), plain(resolved(expected, found, problem))];
  if (!isDeepStrictEqual(one, other))
    assert.deepEqual(one, other, `${problem}\nexpected ${print(other)}\nfound    ${print(one)}`);
}
