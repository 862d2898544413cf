// Uses the client, with a shop that has tea in stock: client.js ORDER MAIL_URL
import assert from "node:assert/strict";
import Database from "better-sqlite3";
import { BadRequest, Client, Conflict, NotFound, Refused, sqlite } from "troupe";
import { history, order, stock } from "./shop.js";

const [id, url] = (process as unknown as { argv: string[] }).argv.slice(2);
const client = new Client({ timeoutMs: 60_000 });
const place = { customer: "ann", lines: [{ sku: "tea" }] };

const sent = await client.send(order, id, "Place", place, { commandId: id, expected: 0 });
assert.deepEqual([sent.reply.lines, sent.seq, sent.repeated], [1, 1, false]);
assert.ok((await client.send(order, id, "Place", place, { commandId: id, expected: 0 })).repeated);
await assert.rejects(client.send(order, id, "Place", place), Refused);
await assert.rejects(client.send(order, id, "Remind", { text: "no" }, { expected: 77 }), Conflict);
await assert.rejects(client.send("ts_order", id, "Remind", { text: 7 }), BadRequest);
await assert.rejects(client.query(order, "nobody", "Status"), NotFound);
for await (const event of client.events(order, id, { follow: true })) {
  if (event.name === "Placed") assert.equal(event.data.tip, 150n);
  if (event.name === "Confirmed") await client.send(order, id, "Snooze", { seconds: 0.01 });
  if (event.name === "Reminded") await client.send(order, id, "Mail", { url });
  if (event.name === "Mailed") break;
}
assert.deepEqual((await client.state(order, id)).state.notes, ["snoozed", "mail 204"]);
assert.equal((await client.state(order, id, { atSeq: 1 })).state.status, "placed");
assert.ok((await client.state(stock, "tea")).state.available > 0);
assert.equal((await client.query(order, id, "Status", {}, { after: sent })).status, "confirmed");
const names = [];
for await (const { name } of client.feed([order], { tag: "sales", id, follow: false })) names.push(name);
assert.deepEqual(names, ["Placed"]);
assert.ok((await client.types()) && (await client.status()) && (await client.cluster()));
await history.into(sqlite(new Database("ts.db"))).reached(sent, { timeoutMs: 60_000 });
