import assert from "node:assert/strict";
import { test } from "node:test";
import Database from "better-sqlite3";
import { sqlite } from "troupe";
import { given, project, reacts, sends } from "troupe/testing";
import { fulfilment, history, order, stock } from "./shop.js";

const url = "https://mail.example/send";
const lines = ["tea", "pot"].map((sku) => ({ sku, quantity: 2 }));
const placed = given(order).with({ id: "o1" }).when("Place", { customer: "ann", lines });

test("commands and queries", () => {
  placed.replies({ lines: 2 }).hasState({ status: "placed" }).query("Status").replies({ status: "placed" });
  const three = given(stock, { Added: { quantity: 1 } }).andStored("Added", { n: 2 }, { version: 1 });
  three.when("Reserve", { quantity: 4 }).refuses("only 3 left");
  assert.throws(() => three.when("Add", { quantity: 1 }).emits({ Added: { quantity: 2 } }), /other events/);
});

test("timers and effects", () => {
  const snoozed = placed.when("Snooze", { seconds: 60 });
  snoozed.hasTimers({ snooze: [{ minutes: 1 }, "Remind", { text: "snoozed" }] });
  snoozed.after({ minutes: 1 }).fires({ Remind: { text: "snoozed" } });
  const mailed = placed.when("Mail", { url }).requests({ url, json: { order: "o1" }, outcome: "Mailed" });
  mailed.answered({ status: 202 }).emits({ Mailed: { ok: true, status: 202 } });
});

test("the process manager", async () => {
  await reacts(fulfilment, placed, [
    sends(stock, "tea", "Reserve", { quantity: 2 }),
    sends(stock, "pot", "Reserve", { quantity: 2 }, { refused: "only 1 left" }),
    sends(stock, "tea", "Add", { quantity: 2 }),
    sends(order, "o1", "Cancel", { reason: "only 1 left" }),
  ]);
});

test("the projection", async () => {
  const view = await project(history, sqlite(new Database(":memory:")), placed.when("Confirm"));
  assert.deepEqual(await view.sql`SELECT event FROM history`, [{ event: "Placed" }, { event: "Confirmed" }]);
});
