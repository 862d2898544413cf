// The workers of waiting.py: `waiting.mjs aggregates`, or the names of process managers. WAKE_AT_MS ends the sleeps.
import { aggregate, processManager, work } from "troupe";

const MONTH_MS = 30 * 86_400_000;
const EVENTS = { Place: "Placed", Approve: "Approved", Confirm: "Confirmed", Remind: "Reminded" };
const each = (entry) => Object.fromEntries(Object.entries(EVENTS).map(entry));

const order = aggregate("order", {
  state: {},
  commands: each(([command]) => [command, {}]),
  events: each(([, event]) => [event, {}]),
  queries: { Ping: {} },
  replies: { Ping: {} },
  decide: each(([command, event]) => [command, (_, __, { emit }) => emit(event)]),
  evolve: each(([, event]) => [event, () => {}]),
  answer: { Ping: () => ({}) },
});

const parts = {
  aggregates: order,
  approval: processManager("approval").on(order, {
    async Placed(_, { id, send, waitFor }) {
      if (await waitFor(order, id, ["Approved"], { timeoutMs: MONTH_MS })) await send(order, id, "Confirm");
    },
  }),
  reminder: processManager("reminder").on(order, {
    async Placed(_, { id, send, sleep }) {
      await sleep("until due", new Date(Number(process.env.WAKE_AT_MS)));
      await send(order, id, "Remind");
    },
  }),
  checkout: processManager("checkout").on(order, {
    async Placed(_, { id, send }) {
      if (id === "poison") throw new Error("this order always fails");
      await send(order, id, "Confirm");
    },
  }),
};

await work(process.argv.slice(2).map((name) => parts[name]));
