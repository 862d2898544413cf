// Calls a Python and a C aggregate through generated code, and follows their events.
import { Client, processManager, work } from "troupe";
import { basket as big } from "./big.js";
import { type BasketItem, account, basket, notebook, odd } from "./types.js";

function same(found: unknown, wanted: unknown): void {
  if (JSON.stringify(found) !== JSON.stringify(wanted)) throw new Error(`found ${JSON.stringify(found)}`);
}

async function fails(run: () => unknown, words: string): Promise<void> {
  try {
    await run();
  } catch (error) {
    if (String(error).includes(words)) return;
    throw error;
  }
  throw new Error(`no error with "${words}"`);
}

const client = new Client();
const sku = "6f1c3d0e-8a52-4b7e-9d35-0c2f4a6b8e11";
const at = new Date(5000);
const part = { sku, price: "1.50", place: [1, "top"], stock: { 7: ["2030-01-31"] } } as const;
const sent = await client.send(basket, "b", "Add", { item: { sku, price: "2", parts: [part] }, at });
const item: BasketItem = sent.reply;
same(item.parts, [{ sku, price: "1.50", size: "m", parts: [], place: [1, "top"], stock: part.stock }]);
for await (const event of client.events(basket, "b")) same([event.data.at.getTime(), event.data.n], [5000, 1]);

await client.send(big, "big", "Add", { item: part, at, n: 2n ** 60n });
same(String((await client.query(big, "big", "Total")).n), String(2n ** 60n));
await fails(() => client.query(basket, "big", "Total"), "--bigint");

// @ts-expect-error A field is misspelt.
await fails(() => client.send(basket, "b", "Add", { item: part, at, m: 2 }), "field m: no such field");
// @ts-expect-error The enum has no such value.
await fails(() => client.send(basket, "b", "Add", { item: { ...part, size: "xl" }, at }), "field item.size");
await fails(() => work([basket]), "has no code to run");

await client.send(odd, "o", "delete.it", { "a\"'\\`${": "é😀\"", class: 1 });
for await (const event of client.events(odd, "o")) same(event.data["1st"], '"""\\😀');

const notes = [];
for await (const event of client.events(notebook, "old"))
  if (event.name === "NoteCreated") notes.push([event.version, event.data.subject]);
same(notes, [[1, "s"]]);

await client.send(account, "till", "Open");
const stop = new AbortController();
const seen = new Promise<number>((resolve, reject) => {
  const deposits = processManager("deposits")
    .on(big, {
      async Added(_, { id, send }) {
        if (id === "b") await send(account, "till", "Deposit", { amount: 7 });
      },
    })
    .on(account, { MoneyDeposited: ({ amount }, { id }) => void (id === "till" && resolve(amount)) });
  work([deposits], { signal: stop.signal }).catch(reject);
});
same(await seen, 7);
stop.abort();
await client.close();
