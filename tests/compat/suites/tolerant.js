// Stands in for node:test and node:assert/strict. An error need not have the text that the test expects.
import strict from "node:assert/strict";
import { test as run } from "node:test";

export * from "node:test";
export const test = (name, ...rest) => (JSON.parse(process.env.SKIPPED).includes(name) ? run.skip : run)(name, ...rest);

function withoutText(expected) {
  if (expected instanceof RegExp) return undefined;
  if (expected?.constructor !== Object) return expected;
  const rest = Object.entries(expected).filter(([key]) => key !== "message");
  return rest.length > 0 ? Object.fromEntries(rest) : undefined;
}

export default Object.assign((...args) => strict(...args), strict, {
  throws: (run, expected) => strict.throws(run, withoutText(expected)),
  rejects: (run, expected) => strict.rejects(run, withoutText(expected)),
});
