import assert from "node:assert/strict";
import { test } from "node:test";
import { given, startNode } from "troupe/testing";
import { counter } from "./counter.ts";

test("the rules, without a node", () => {
  given(counter).when("Add", { n: 2 }).emits({ Added: { n: 2 } });
  given(counter).when("Add", { n: 0 }).refuses("n must be positive");
});

test("it clears itself, in a real node", async () => {
  await using node = await startNode([counter]);
  await node.client.send(counter, "a", "Add", { n: 2 });
  assert.equal((await node.client.query(counter, "a", "Value")).total, 2);
  await node.advance({ days: 1 });
  assert.equal((await node.client.query(counter, "a", "Value")).total, 0);
});
