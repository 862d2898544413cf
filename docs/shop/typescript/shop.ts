import { aggregate, part, processManager, projection, refuse, Refused, t } from "troupe";
import { order } from "./order.ts";

export const stock = aggregate("stock", {
  state: { available: t.int.default(0) },
  commands: { Add: { quantity: t.int }, Reserve: { quantity: t.int } },
  events: { Added: { quantity: t.int }, Reserved: { quantity: t.int } },
  decide: {
    Add(_, { quantity }, { emit }) {
      if (quantity <= 0) refuse("the quantity must be above 0");
      emit("Added", { quantity });
    },
    Reserve({ available }, { quantity }, { emit }) {
      if (quantity <= 0) refuse("the quantity must be above 0");
      if (quantity > available) refuse(`only ${available} left`);
      emit("Reserved", { quantity });
    },
  },
  evolve: {
    Added: (state, { quantity }) => (state.available += quantity),
    Reserved: (state, { quantity }) => (state.available -= quantity),
  },
});

export const fulfilment = processManager("fulfilment").on(order, {
  async Placed({ lines }, { id, send }) {
    const wanted = new Map<string, number>();
    for (const { sku, quantity } of lines) wanted.set(sku, (wanted.get(sku) ?? 0) + quantity);
    const parts = [...wanted].map(([sku, quantity]) => part(stock, sku, "Reserve", { quantity }));
    let at = 0; // Only an order of more than 7 articles takes several calls, and may have stock to give back.
    try {
      // A call has at most 8 parts, and the last call confirms the order too.
      for (; at + 7 < parts.length; at += 7) await send.together(parts.slice(at, at + 7));
      await send.together([...parts.slice(at), part(order, id, "Confirm")]);
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      for (const [sku, quantity] of [...wanted].slice(0, at)) await send(stock, sku, "Add", { quantity });
      await send(order, id, "Cancel", { reason: error.message });
    }
  },
});

export const orders = projection("orders", {
  create: "CREATE TABLE orders (id TEXT PRIMARY KEY, customer TEXT, total BIGINT, status TEXT)",
  drop: "DROP TABLE orders",
}).on(order, {
  Placed: ({ customer, total }, { id, sql }) => sql`INSERT INTO orders VALUES (${id}, ${customer}, ${total}, 'placed')`,
  Confirmed: (_, { id, sql }) => sql`UPDATE orders SET status = 'confirmed' WHERE id = ${id}`,
  Paid: (_, { id, sql }) => sql`UPDATE orders SET status = 'paid' WHERE id = ${id}`,
  Shipped: (_, { id, sql }) => sql`UPDATE orders SET status = 'shipped' WHERE id = ${id}`,
  Cancelled: (_, { id, sql }) => sql`UPDATE orders SET status = 'cancelled' WHERE id = ${id}`,
});
