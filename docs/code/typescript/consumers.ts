// The examples of worker-projections.md, subscriptions.md, outlets.md and inlets.md.
import assert from "node:assert/strict";
import Database from "better-sqlite3";
import { type InletMessage, type OutletEvent, aggregate, mapper, part, projection } from "troupe";
import { sqlite, subscription, t } from "troupe";
import { deliver, given, project, startNode } from "troupe/testing";

const order = aggregate("order", {
  state: {},
  commands: { Place: { total: t.int }, Pay: { amount: t.int } },
  events: { Placed: { total: t.int }, Paid: { amount: t.int } },
  decide: {
    Place: (_, data, { emit }) => emit("Placed", data),
    Pay: (_, data, { emit }) => emit("Paid", data),
  },
  evolve: { Placed() {}, Paid() {} },
});

// docs: projection
const orders = projection("orders", {
  create: "CREATE TABLE orders (id TEXT PRIMARY KEY, total INT)",
  drop: "DROP TABLE orders",
}).on(order, {
  Placed: ({ total }, { id, sql }) => sql`INSERT INTO orders VALUES (${id}, ${total})`,
});

const view = orders.into(sqlite(new Database("shop.db")));
// docs: end

const cache = new Map<string, number>();

const totals = subscription("totals", [order], (events) => {
  for (const event of events) if (event.name === "Placed") cache.set(event.id, event.data.total);
});

type Payment = { status: string; order: string; cents: number };

const payments = mapper("payments", ({ value }: InletMessage<Payment>) =>
  value.status === "paid" ? part(order, value.order, "Pay", { amount: value.cents }) : null);

const publicOrders = mapper("public_orders", ({ event, data }: OutletEvent<{ total: number }>) => {
  if (event === "Placed") return { event: "OrderReceived", data: { total: data.total } };
  return event === "$Deleted" ? {} : null;
});

{
  // docs: project
  const placed = given(order, { Placed: { total: 250 } }).with({ id: "o1" });
  const view = await project(orders, sqlite(new Database(":memory:")), placed);
  assert.deepEqual(await view.sql`SELECT * FROM orders`, [{ id: "o1", total: 250 }]);
  // docs: end
}

// docs: deliver
const placed = given(order, { Placed: { total: 250 } }).with({ id: "o1" });
assert.equal(await deliver(totals, () => cache.get("o1"), placed), 250);
// docs: end

const json = (value: object) => ({ json: JSON.stringify(value) });
given(payments)
  .when("Map", json({ value: { status: "paid", order: "o1", cents: 5 } }))
  .replies(json({ entity: "order/o1", command: "Pay", data: { amount: 5 } }));
given(publicOrders)
  .when("Map", json({ event: "Placed", data: { total: 5 } }))
  .replies(json({ event: "OrderReceived", data: { total: 5 } }));

const node = await startNode([order, view]);
try {
  const { client } = node;
  // docs: wait
  const sent = await client.send(order, "o1", "Place", { total: 250 });
  await view.reached(sent);
  // docs: end
  assert.deepEqual(await view.sql`SELECT * FROM orders`, [{ id: "o1", total: 250 }]);
} finally {
  await node.stop();
}
