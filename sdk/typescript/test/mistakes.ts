// Never run. The compiler fails if a line that is marked has no error.
import { type Client, aggregate, processManager, projection, t, versions, work } from "troupe";
import { given, sends } from "troupe/testing";
import { order } from "../shop/order.js";
import { orders, stock } from "../shop/shop.js";

const list = aggregate("list", {
  state: { items: t.array(t.string).default([]) },
  commands: { Add: { item: t.string, note: t.string.optional() }, Clear: {} },
  events: { Added: { item: t.string, note: t.string.optional() }, Cleared: {} },
  queries: { Size: {} },
  replies: { Add: { size: t.int }, Size: { size: t.int } },
  decide: {
    Add(state, command, { emit }) {
      // @ts-expect-error: a field of a command
      emit("Added", { item: command.itme });
      // @ts-expect-error: an optional field of an event
      emit("Added", { item: "", ntoe: "" });
      // @ts-expect-error: an event
      emit("Addde", { item: "" });
      // @ts-expect-error: no fields at all
      emit("Added");
      // @ts-expect-error: decide changes the state
      state.items.push("");
      return { size: 1 };
    },
    // @ts-expect-error: an event is returned, not emitted
    Clear: () => ({ Cleared: {} }),
  },
  evolve: {
    Added(state, event) {
      // @ts-expect-error: a field of the state
      state.itmes = [];
      // @ts-expect-error: a field of an event
      state.items.push(event.itme);
    },
    // @ts-expect-error: a promise is returned
    Cleared: () => Promise.resolve(),
  },
  // @ts-expect-error: a field of a reply
  answer: { Size: () => ({ szie: 1 }) },
});

// @ts-expect-error: an event without a function
aggregate("a", { state: {}, commands: {}, events: { Done: {} }, decide: {}, evolve: {} });
// @ts-expect-error: a field of an older version
versions({ euros: t.int }).next({ cents: t.int }, (old) => ({ cents: old.cents }));
// @ts-expect-error: an event in a process manager
processManager("p").on(order, { Palced: () => undefined });
// @ts-expect-error: a field in its command
processManager("p").on(order, { Paid: (_, { send }) => send(stock, "", "Add", { quantiyt: 1 }) });
// @ts-expect-error: a field in a projection
projection("p").on(order, { Paid: (event, { sql }) => sql`${event.amuont}` });
// @ts-expect-error: a field of a given event
given(order, { Paid: { amuont: 1 } });
// @ts-expect-error: a value of an enum
given(order).hasState({ status: "payed" });
// @ts-expect-error: a field of an expected command
sends(stock, "", "Add", { quantiyt: 1 });

aggregate("timed", {
  state: {},
  commands: { Begin: {}, Ring: { word: t.string }, Hear: { to: t.string, ok: t.boolean }, Done: { ok: t.boolean } },
  events: {},
  decide: {
    Begin(_, __, { timer, effect }) {
      // @ts-expect-error: the command of a timer
      timer("t", { days: 3 }, "Rign", { word: "" });
      // @ts-expect-error: its fields
      timer("t", { days: 3 }, "Ring");
      // @ts-expect-error: a number without a unit
      timer("t", 3, "Begin");
      // @ts-expect-error: an event after it
      timer("t", new Date(0), "Begin").emit("Begun");
      effect({ url: "", outcome: "Done" }).effect({ url: "", outcome: "Hear", data: { to: "" } });
      // @ts-expect-error: the command of an outcome
      effect({ url: "", outcome: "Dnoe" });
      // @ts-expect-error: a field that the node does not fill in
      effect({ url: "", outcome: "Hear" });
      // @ts-expect-error: one that it does
      effect({ url: "", outcome: "Done", data: { ok: true } });
    },
    Ring: () => undefined,
    Hear: () => undefined,
    Done: () => undefined,
  },
  evolve: {},
});
// @ts-expect-error: the outcome of a process manager's effect
processManager("p").on(order, { Paid: (_, { effect }) => effect(stock, "", { url: "", outcome: "Remind" }) });
// @ts-expect-error: the command of an expected timer
given(order).hasTimers({ remind: [{ days: 3 }, "Remnid"] });

export async function calls(client: Client, use: (value: number) => void): Promise<void> {
  // @ts-expect-error: a command
  await client.send(order, "", "Pya", { amount: 1 });
  // @ts-expect-error: a nested field
  await client.send(order, "", "Place", { customer: "", lines: [{ sku: "", quantity: 1, price: 1, prize: 1 }] });
  // @ts-expect-error: options in the place of fields
  await client.send(order, "", "Confirm", { commandId: "" });
  // @ts-expect-error: a field of a reply
  use((await client.send(list, "", "Add", { item: "" })).reply.szie);
  // @ts-expect-error: a field of an answer
  use((await client.query(list, "", "Size")).szie);
  // @ts-expect-error: a field of the state
  use((await client.state(order, "")).state.totla);
  for await (const event of client.feed([order, stock])) {
    if (event.type === "stock") use(event.data.quantity);
    if (event.name === "Paid") use(event.data.amount);
    // @ts-expect-error: a field of another event
    if (event.name === "Placed") use(event.data.amount);
  }
  // @ts-expect-error: a projection without a database
  await work([orders]);
}
