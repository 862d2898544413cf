import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { deliver, given, reacts, sends } from "troupe/testing";
import { delivered, fulfilment, order, stock } from "./shop.js";
const placed = (id) => given(order).with({ id }).when("Place", { skus: ["tea"] });
test("a step gets the given result", () => reacts(fulfilment, placed("o1"), [
    sends(stock, "tea", "Reserve", { order: "o1" }),
    sends(order, "o1", "Confirm", { receipt: "r1" }),
], { steps: { charge: "r1" } }));
test("a step without a given result runs", () => reacts(fulfilment, placed("declined"), [
    sends(stock, "tea", "Reserve", { order: "declined" }),
    sends(order, "declined", "Cancel", { reason: "no credit" }),
]));
test("a refusal cancels", () => reacts(fulfilment, placed("o1"), [
    sends(stock, "tea", "Reserve", { order: "o1" }, { refused: "sold out" }),
    sends(order, "o1", "Cancel", { reason: "sold out" }),
]));
test("the subscription", async () => {
    const firstLine = () => readFileSync("ts.delivered", "utf8").split("\n")[0];
    assert.equal(await deliver(delivered, firstLine, placed("o1")), "o1 1");
});
