// Never run. The compiler fails if a line that is marked has no error.
import { type Client, aggregate, part, processManager, projection, t, unique, versions, work } from "troupe";
import { subscription } from "troupe";
import type * as web from "troupe/browser";
import { given, sends, sendsTogether, together } from "troupe/testing";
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
// @ts-expect-error: a field in a subscription
subscription("s", [order, stock], ([event]) => event.name === "Paid" && event.data.amuont);
// @ts-expect-error: an event in a subscription
subscription("s", [order], ([event]) => event.name === "Palced");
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

// @ts-expect-error: a command that is never alone
aggregate("b", { state: {}, commands: { Do: {} }, events: {}, alone: { Od: false }, decide: { Do() {} }, evolve: {} });
// @ts-expect-error: the command of a part
part(stock, "", "Resreve", { quantity: 1 });
// @ts-expect-error: a field of a part
part(stock, "", "Reserve", { quantiyt: 1 });
// @ts-expect-error: an option of the whole call on a part
part(stock, "", "Reserve", { quantity: 1 }, { commandId: "" });
// @ts-expect-error: a field of a part in the test kit
given(stock).part("Reserve", { quantiyt: 1 });
// @ts-expect-error: an event of the other part
together([given(stock).part("Add", { quantity: 1 }), given(list).part("Clear")]).parts[0].emits({ Cleared: {} });
// @ts-expect-error: the replies of expected parts in the wrong order
sendsTogether([part(list, "", "Add", { item: "" }), part(order, "", "Ship")], { replies: [undefined, { size: 1 }] });
// @ts-expect-error: a refusal without its part
sendsTogether([part(list, "", "Clear"), part(order, "", "Ship")], { refused: "no" });

export async function transactions(client: Client, page: web.Client, use: (value: number) => void): Promise<void> {
  const [add, ship, name] = [part(list, "", "Add", { item: "" }), part(order, "", "Ship"), unique("name")];
  for (const sent of [await client.together([add, ship]), await page.together([add, ship])]) {
    use(sent[0].reply.size);
    // @ts-expect-error: the reply of another part
    use(sent[1].reply.size);
    // @ts-expect-error: a result beyond the parts
    use(sent[2].seq);
  }
  use((await client.together([add, ...name.rename("a", "b", "u")]))[0].reply.size);
  // @ts-expect-error: an option of a part on the whole call
  await client.together([add, ship], { expected: 1 });
  // @ts-expect-error: a command that has been sent
  await client.together([add, client.send(order, "", "Ship")]);
  // @ts-expect-error: a value may be free
  use((await client.query(name, name.id("a"), "Owner")).length);
  processManager("p").on(order, {
    async Paid(_, { send }) {
      const [added, shipped] = await send.together([add, ship]);
      use(added.size);
      // @ts-expect-error: the reply of another part in a process manager
      use(shipped.size);
    },
    async Placed(_, { id, step, waitFor }) {
      use(await step("a", ({ attempt }, n) => attempt + n, { args: [1] }));
      // @ts-expect-error: a step without options gets only the key
      await step("b", ({ key }) => key);
      // @ts-expect-error: an argument of another type
      await step("c", (_, n: number) => n, { args: ["1"] });
      // @ts-expect-error: a missing argument
      await step("d", (_, n: number) => n, { tries: 1 });
      use((await waitFor(order, id, ["Paid"])).data.amount);
      // @ts-expect-error: a wait with a timeout may get no event
      use((await waitFor(order, id, ["Paid"], { timeoutMs: 1 })).data.amount);
      // @ts-expect-error: the event of a wait
      await waitFor(order, id, ["Payed"]);
    },
  });
}
