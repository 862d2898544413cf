import assert from "node:assert/strict";
import { test } from "node:test";
import Database from "better-sqlite3";
import { sqlite } from "troupe";
import { given, project, reacts, sends } from "troupe/testing";
import { order } from "./order.js";
import { fulfilment, orders, stock } from "./shop.js";

const lines = ["tea", "cup"].map((sku) => ({ sku, quantity: 2, price: 300 }));
const placed = given(order).with({ id: "o1" }).when("Place", { customer: "ann", lines });

test("an order is paid in full, once it is confirmed", () => {
  placed.when("Pay", { amount: 1200 }).refuses("the order is placed");
  const confirmed = placed.and({ Confirmed: {} });
  confirmed.when("Pay", { amount: 5 }).refuses("the total is 1200");
  confirmed.when("Pay", { amount: 1200 }).emits({ Paid: { amount: 1200 } });
});

test("only an unpaid order is reminded, and shipping is mailed", () => {
  const mail = (kind: string) => ({ url: "https://mail.example/send", json: { order: "o1", kind } });
  const unpaid = placed.when("Confirm").after({ hours: 71 }).fires();
  unpaid.after({ hours: 1 }).fires({ Remind: {} }).requests(mail("reminder"));
  const paid = unpaid.when("Pay", { amount: 1200 }).after({ days: 3 }).fires();
  paid.when("Ship").emits({ Shipped: {} }).requests(mail("shipped"));
});

test("what was reserved goes back when a line is short", async () => {
  await reacts(fulfilment, placed, [
    sends(stock, "tea", "Reserve", { quantity: 2 }),
    sends(stock, "cup", "Reserve", { quantity: 2 }, { refused: "only 1 left" }),
    sends(stock, "tea", "Add", { quantity: 2 }),
    sends(order, "o1", "Cancel", { reason: "only 1 left" }),
  ]);
});

test("the view follows an order", async () => {
  const view = await project(orders, sqlite(new Database(":memory:")), placed.when("Confirm"));
  assert.deepEqual(await view.sql`SELECT total, status FROM orders`, [{ total: 1200, status: "confirmed" }]);
});
