// The program of the protocol rows; see ../README.md. Like shop.mjs, it runs without a compiler.
import { appendFileSync } from "node:fs";
import Database from "better-sqlite3";
import { Cancelled, Refused, aggregate, part, processManager, projection, refusal } from "troupe";
import { sqlite, subscription, t, work } from "troupe";

const types = {
  text: t.string,
  flag: t.boolean,
  integer: t.int,
  int64: t.bigint,
  real: t.number,
  instant: t.date,
  colour: t.enum("red", "green"),
  maybe: t.int.nullable(),
  sequence: t.array(t.int),
  named: t.record(t.int),
  line: t.object({ sku: t.string, price: t.int, count: t.int.default(1) }),
  method: t.union("kind", { card: { last4: t.string }, cash: {} }),
  anything: t.json,
};
const lists = Object.fromEntries(Object.entries(types).map(([name, type]) => [name, t.array(type).default([])]));

const sample = aggregate("sample", {
  state: { values: t.object(lists).optional() },
  commands: { Put: { values: t.object(lists) } },
  events: { Kept: { values: t.object(lists) } },
  queries: { Get: {} },
  replies: { Get: lists },
  decide: { Put: (_, { values }, { emit }) => emit("Kept", { values }) },
  evolve: { Kept: (_, { values }) => ({ values }) },
  answer: { Get: ({ values }) => values },
});

const copy = processManager("copy").on(sample, {
  async Kept({ values }, { id, send }) {
    if (!id.startsWith("copy-")) await send(sample, `copy-${id}`, "Put", { values });
  },
});

const funds = { balance: t.int };
const InsufficientFunds = refusal("InsufficientFunds", funds);

const wallet = aggregate("wallet", {
  state: { balance: t.int.default(0), notes: t.array(t.string).default([]) },
  commands: {
    Deposit: { amount: t.int },
    Withdraw: { amount: t.int },
    Note: { text: t.string, times: t.int },
    Fail: {},
    Guard: {},
    Close: {},
    Remind: { name: t.string, seconds: t.int },
    Forget: { name: t.string },
    Notify: { url: t.string, ref: t.string },
    Notified: { ref: t.string, ok: t.boolean, status: t.int, tries: t.int, body: t.string },
    Transfer: { to: t.string, amount: t.int },
    Apply: {},
  },
  alone: { Guard: false },
  events: {
    Changed: { amount: t.int },
    Noted: { text: t.string },
    Requested: { to: t.string, amount: t.int },
    Applied: {},
  },
  queries: { Get: {} },
  replies: { Deposit: funds, Withdraw: funds, Get: funds },
  decide: {
    Deposit({ balance }, { amount }, { emit }) {
      emit("Changed", { amount });
      return { balance: balance + amount };
    },
    Withdraw({ balance }, { amount }, { emit }) {
      if (amount > balance) throw new InsufficientFunds(`only ${balance} left`, { balance });
      emit("Changed", { amount: -amount });
      return { balance: balance - amount };
    },
    Note: (_, { text, times }, { emit }) => emit("Noted", { text: text.repeat(times) }),
    Fail() {
      throw new Error("a defect");
    },
    Guard() {},
    Close: (_, __, { deleteEntity }) => deleteEntity(),
    Remind: (_, { name, seconds }, { timer }) => timer(name, { seconds }, "Note", { text: name, times: 1 }),
    Forget: (_, { name }, { clearTimer }) => clearTimer(name),
    Notify(_, { url, ref }, { effect }) {
      const request = { url, method: "PUT", headers: { "X-Suite": "yes" }, json: { ref } };
      effect({ ...request, tries: 2, handled: [402], outcome: "Notified", data: { ref } });
    },
    Notified: (_, { ref, ok, status, tries, body }, { emit }) =>
      emit("Noted", { text: `${ref} ${ok ? "done" : "failed"} ${status} ${tries} ${body}` }),
    Transfer: (_, request, { emit }) => emit("Requested", request),
    Apply: (_, __, { emit }) => emit("Applied", {}),
  },
  evolve: {
    Changed: (state, { amount }) => ({ ...state, balance: state.balance + amount }),
    Noted: (state, { text }) => ({ ...state, notes: [...state.notes, text] }),
    Requested() {},
    Applied() {},
  },
  answer: { Get: ({ balance }) => ({ balance }) },
});

const append = (variable, ...line) => appendFileSync(process.env[variable], `${JSON.stringify(line)}\n`);

const transfer = processManager("transfer").on(wallet, {
  async Requested({ to, amount }, { id, send }) {
    const parts = [part(wallet, to, "Deposit", { amount }), part(wallet, id, "Withdraw", { amount })];
    let text;
    try {
      const [, source] = await send.together(parts);
      text = `moved, ${source.balance} left`;
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      text = `refused part ${error.part.index}`;
    }
    await send(wallet, id, "Note", { text, times: 1 });
  },
});

function check({ attempt, key }, id) {
  append("CALLS", id, attempt, key);
  if (attempt === 1) throw new Error("the first attempt fails");
  return process.env.WORKER;
}

const approval = processManager("approval").on(wallet, {
  async Applied(_, { id, send, step, waitFor }) {
    const checker = await step("check", check, { args: [id] });
    let text;
    try {
      text = (await waitFor(wallet, id, ["Noted"])).data.text;
    } catch (error) {
      if (error instanceof Cancelled) await send(wallet, id, "Note", { text: "cancelled", times: 1 });
      throw error;
    }
    if (text === "overdraw") await send(wallet, id, "Withdraw", { amount: 1 });
    if (text === "throw") throw new Error("a defect");
    return `${text} ${checker}`;
  },
});

const changes = projection("changes", {
  create: "CREATE TABLE changes (id TEXT, seq INT, amount INT)",
  drop: "DROP TABLE changes",
}).on(wallet, {
  async Changed({ amount }, { id, seq, sql }) {
    await sql`INSERT INTO changes VALUES (${id}, ${seq}, ${amount})`;
  },
});

const deliveries = subscription("deliveries", [wallet], (events) => {
  for (const { name, id, seq, data } of events) if (name === "Changed") append("DELIVERED", id, seq, data.amount);
});

const table = changes.into(sqlite(new Database(process.env.DATABASE)));
await work([sample, wallet, copy, transfer, approval, table, deliveries], { name: process.env.WORKER });
