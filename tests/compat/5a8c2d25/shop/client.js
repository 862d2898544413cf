// As client.py.
import assert from "node:assert/strict";
import { Client, part, Refused } from "troupe";
import { label, stock } from "./shop.js";

const client = new Client({ timeoutMs: 60_000 });
const move = [part(stock, "north", "Move", { quantity: -1 }), part(stock, "south", "Move", { quantity: 1 })];

const first = await client.together([...move, label.claim("Tea", "north")], { commandId: "first" });
assert.deepEqual(first.map((sent) => sent.seq), [1, 1, 1]);
const [before] = await client.together(move);
await assert.rejects(client.together([...move, label.claim(" TEA", "south")]),
  (error) => error instanceof Refused && error.part.index === 2);
const [after] = await client.together(move, { commandId: process.argv[2] });
assert.equal(after.seq, before.seq + 1);
client.close();
