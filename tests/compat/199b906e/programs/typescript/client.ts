// As ../python/client.py.
import assert from "node:assert/strict";
import { Client } from "troupe";
import { fulfilment, order } from "./shop.js";

const id = (process as unknown as { argv: string[] }).argv[2];
const client = new Client({ timeoutMs: 60_000 });
const sent = await client.send(order, id, "Place", { skus: ["tea"] });
await client.waitFor(fulfilment, sent, { timeoutMs: 60_000 });
assert.equal((await client.send(order, id, "Ask")).seq, 3, "the order is not confirmed yet");
client.close();
