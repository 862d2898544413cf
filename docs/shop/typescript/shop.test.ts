import assert from "node:assert/strict";
import { test } from "node:test";
import Database from "better-sqlite3";
import { part, sqlite } from "troupe";
import { given, project, reacts, sends, sendsTogether } from "troupe/testing";
import { order } from "./order.ts";
import { fulfilment, orders, stock } from "./shop.ts";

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

const reserve = (sku: string, quantity: number) => part(stock, sku, "Reserve", { quantity });
const [confirm, cancel] = [part(order, "o1", "Confirm"), sends(order, "o1", "Cancel", { reason: "sold out" })];

test("an order gets all its stock or none", async () => {
  const parts = [reserve("tea", 2), reserve("cup", 2), confirm];
  await reacts(fulfilment, placed, [sendsTogether(parts)]);
  await reacts(fulfilment, placed, [sendsTogether(parts, { part: 1, refused: "sold out" }), cancel]);
});

test("a large order gives back what earlier calls reserved", async () => {
  const first = [..."abcdefg"];
  const lines = [...first, "h", "h"].map((sku) => ({ sku, quantity: 1, price: 1 }));
  await reacts(fulfilment, given(order).with({ id: "o1" }).when("Place", { customer: "ann", lines }), [
    sendsTogether(first.map((sku) => reserve(sku, 1))),
    sendsTogether([reserve("h", 2), confirm], { part: 0, refused: "sold out" }),
    ...first.map((sku) => sends(stock, sku, "Add", { quantity: 1 })),
    cancel,
  ]);
});

test("the view follows an order", async () => {
  const view = await project(orders, sqlite(new Database(":memory:")), placed.when("Confirm"));
  assert.deepEqual(await view.sql`SELECT total, status FROM orders`, [{ total: 1200, status: "confirmed" }]);
});
