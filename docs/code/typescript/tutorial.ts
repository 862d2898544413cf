// The application of docs/tutorial.md. The parts `aggregate`, `saga` and `projection` are the reader's seats.ts.
import assert from "node:assert/strict";
import Database from "better-sqlite3";
import { Refused, sqlite } from "troupe";
import { startNode } from "troupe/testing";
// docs: aggregate
import { aggregate, processManager, projection, refuse, t } from "troupe";

export const seat = aggregate("seat", {
  state: { status: t.enum("free", "booked", "sold").default("free"), guest: t.string.default("") },
  commands: { Book: { guest: t.string }, Pay: {}, Release: {} },
  events: { Booked: { guest: t.string }, Paid: { guest: t.string }, Released: {} },
  decide: {
    Book({ status }, { guest }, { emit }) {
      if (status !== "free") refuse("the seat is taken");
      emit("Booked", { guest });
    },
    Pay({ status, guest }, _, { emit }) {
      if (status !== "booked") refuse(`the seat is ${status}`);
      emit("Paid", { guest });
    },
    Release({ status }, _, { emit }) {
      if (status === "booked") emit("Released");
    },
  },
  evolve: {
    Booked: (_, { guest }) => ({ status: "booked", guest }),
    Paid: (_, { guest }) => ({ status: "sold", guest }),
    Released: () => ({ status: "free", guest: "" }),
  },
});
// docs: end

// docs: saga
export const payment = processManager("payment").on(seat, {
  async Booked(_, { id, send, waitFor }) {
    if (await waitFor(seat, id, ["Paid"], { timeoutMs: 15 * 60_000 })) return "paid";
    await send(seat, id, "Release");
    return "timed out";
  },
});
// docs: end

// docs: projection
export const tickets = projection("tickets", {
  create: "CREATE TABLE tickets (seat TEXT PRIMARY KEY, guest TEXT)",
  drop: "DROP TABLE tickets",
}).on(seat, {
  Paid: ({ guest }, { id, sql }) => sql`INSERT INTO tickets VALUES (${id}, ${guest})`,
});
// docs: end

declare const console: { log(text: string): void }; // The tests compile without all types of Node.js.
const view = tickets.into(sqlite(new Database("seats.db")));
const node = await startNode([seat, payment, view]);
try {
  const { client } = node;
  const sold = await client.send(seat, "a7", "Book", { guest: "ann" });
  const unpaid = await client.send(seat, "a8", "Book", { guest: "bob" });
  // docs: client
  try {
    await client.send(seat, "a7", "Book", { guest: "bob" });
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    console.log(error.message);
  }
  // docs: end
  await client.send(seat, "a7", "Pay");
  await node.advance({ minutes: 15 });
  assert.equal(await client.runOf(payment, sold).result(), "paid");
  assert.equal(await client.runOf(payment, unpaid).result(), "timed out");
  assert.equal((await client.state(seat, "a8")).state.status, "free");
  assert.deepEqual(await view.sql`SELECT seat, guest FROM tickets`, [{ seat: "a7", guest: "ann" }]);
} finally {
  await node.stop();
}
