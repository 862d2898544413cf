// The examples of the pages on process managers, and of schedules.md.
import assert from "node:assert/strict";
import { Refused, StepFailed, aggregate, limit, processManager, t } from "troupe";
import { arrives, attempts, given, reacts, sends, startNode } from "troupe/testing";

const order = aggregate("order", {
  state: {},
  commands: { Place: { total: t.int }, Approve: {}, Confirm: { receipt: t.string }, Cancel: {} },
  events: { Placed: { total: t.int }, Approved: {}, Confirmed: { receipt: t.string }, Cancelled: {} },
  decide: {
    Place: (_, data, { emit }) => emit("Placed", data),
    Approve: (_, __, { emit }) => emit("Approved", {}),
    Confirm: (_, data, { emit }) => emit("Confirmed", data),
    Cancel: (_, __, { emit }) => emit("Cancelled", {}),
  },
  evolve: {
    Placed: () => undefined,
    Approved: () => undefined,
    Confirmed: () => undefined,
    Cancelled: () => undefined,
  },
});

const DAY = 86_400_000;
const bank = { charge: async (_total: number, _key: string) => "r1" };
const book = async (id: string, _key: string, _signal: AbortSignal) => `label-${id}`;

const checkout = processManager("checkout").on(order, {
  async Placed({ total }, { id, send, step, waitFor }) {
    let receipt: string | undefined;
    try {
      const approved = await waitFor(order, id, ["Approved"], { timeoutMs: 30 * DAY });
      if (approved) receipt = await step("charge", (key) => bank.charge(total, key));
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
    }
    if (receipt === undefined) {
      await send(order, id, "Cancel");
      return "cancelled";
    }
    await send(order, id, "Confirm", { receipt });
    return "confirmed";
  },
});

// docs: shipping
const carrier = limit("carrier", { concurrent: 10, perSecond: 50 });

const shipping = processManager("shipping").on(order, {
  async Confirmed(_, { id, sleep, step }) {
    await sleep("cool-off", { hours: 1 });
    const options = { tries: 5, timeoutMs: 60_000, limit: carrier };
    try {
      return await step("book", ({ key, signal }) => book(id, key, signal), options);
    } catch (error) {
      if (error instanceof StepFailed) return "book by hand";
      throw error;
    }
  },
});
// docs: end

// docs: test
const placed = given(order, { Placed: { total: 500 } }).with({ id: "o1" });
await reacts(checkout, placed, [sends(order, "o1", "Confirm", { receipt: "r1" })], {
  meanwhile: [arrives({ days: 2 }, order, "o1", { Approved: {} })],
  steps: { charge: attempts(new Error("no response"), "r1") },
  result: "confirmed",
});

await reacts(checkout, placed, [sends(order, "o1", "Cancel")]); // Nobody approves.
// docs: end

const confirmed = placed.and({ Confirmed: { receipt: "r1" } });
await reacts(shipping, confirmed, [], { result: "label-o1" });
await reacts(shipping, confirmed, [], { steps: { book: new Error("down") }, result: "book by hand" });

const check = async (id: string) => `checked-${id}`;
const checking = processManager("checking").on(order, {
  async Placed(_, { id, patched, step }) {
    // docs: patched
    if (patched("fraud-check")) await step("check", () => check(id));
    // docs: end
    return "passed";
  },
});
const steps = { check: attempts(new Refused("stolen")) };
await assert.rejects(reacts(checking, placed, [], { steps }), /stolen/);
await reacts(checking, placed, [], { unpatched: ["fraud-check"], result: "passed" });

const node = await startNode([order, checkout]);
try {
  const { client } = node;
  // docs: result
  const handle = client.runOf<string>(checkout, await client.send(order, "o1", "Place", { total: 500 }));
  await client.send(order, "o1", "Approve");
  assert.equal(await handle.result({ timeoutMs: 30_000 }), "confirmed");
  // docs: end
  // docs: schedule
  await client.schedules.add("standing-order", "weekly mon 08:00", order, "o2", "Place", { total: 500 });
  // docs: end
  assert.equal((await client.schedules.list())[0].rule, "weekly mon 08:00 UTC");
} finally {
  await node.stop();
}
