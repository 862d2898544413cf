// As shop.py.
import { randomUUID } from "node:crypto";
import { appendFileSync } from "node:fs";
import { aggregate, part, processManager, refuse, Refused, t, work } from "troupe";

const HANGS = "SHOP_HANG" in process.env;
const SOON_MS = 120_000;

const order = aggregate("ts_order", {
  state: { approved: t.boolean.default(false) },
  commands: { Place: {}, Approve: {}, Hurry: {}, Note: { text: t.string } },
  events: { Placed: {}, Approved: {}, Noted: { text: t.string } },
  decide: {
    Place: (_, __, { emit }) => emit("Placed"),
    Approve: (_, __, { emit }) => emit("Approved"),
    Hurry: ({ approved }, _, { emit }) => (approved ? emit("Noted", { text: "hurried" }) : refuse("not approved")),
    Note: (_, data, { emit }) => emit("Noted", data),
  },
  evolve: { Placed() {}, Approved: (state) => (state.approved = true), Noted() {} },
});

async function call(id, step, key) {
  const point = `${id} ${step}`;
  if (HANGS && point === "retrying ship") throw new Error("no response");
  const receipt = randomUUID();
  appendFileSync("ts.steps", `${point} ${key} ${receipt}\n`);
  if (HANGS && ["charging charge", "charged ship", "declined ship"].includes(point)) await new Promise(() => 0);
  if (point === "declined charge") refuse("declined");
  return receipt;
}

function reasonOf(error) {
  if (error instanceof Refused) return error.message;
  throw error;
}

const fulfilment = processManager("ts_fulfilment").on(order, {
  async Placed(_, { id, send, step, sleep, waitFor }) {
    await send(order, id, "Hurry").catch(reasonOf);
    await send(order, `${id}.parcel`, "Note", { text: "reserved" });
    await send.together([id, `${id}.box`].map((to) => part(order, to, "Note", { text: "packed" })));
    if (id === "waiting") await waitFor(order, id, ["Approved"]);
    if (id === "expiring") await waitFor(order, id, ["Approved"], { timeoutMs: SOON_MS });
    if (id === "sleeping") await sleep("cool-off", { seconds: SOON_MS / 1000 });
    const receipt = await step("charge", (key) => call(id, "charge", key)).catch(reasonOf);
    if (HANGS && id === "failing") throw new Error("a defect");
    await step("ship", (key) => call(id, "ship", key));
    await send(order, id, "Note", { text: receipt });
    return receipt;
  },
});

await work([order, fulfilment]);
