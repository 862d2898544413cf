// The application of ../README.md. changes.txt makes its releases. It has no type annotations, so that no
// release has to be compiled.
import Database from "better-sqlite3";
import { aggregate, processManager, projection, sqlite, t, work } from "troupe";

const BONUS_WEIGHT = 1;

const paidFields = {
  ref: t.string,
  release: t.string,
  method: t.enum("card", "cash"),
  tax: t.object({ cents: t.int.default(0) }),
  amount: t.int,
  bonus: t.int.default(0),
};
const seenFields = { release: t.string, count: t.int, total: t.int };

function payment(ref, amount, bonus) {
  const [method, tax] = [amount % 2 ? "cash" : "card", Math.floor(amount / 10)];
  return { ref, release: process.env.RELEASE, method, tax: { cents: tax }, amount: amount - tax, bonus };
}

function worth(event) {
  return event.amount + event.tax.cents + event.bonus * BONUS_WEIGHT;
}

const seen = (state) => ({ release: process.env.RELEASE, ...state });

const order = aggregate("order", {
  state: { count: t.int.default(0), total: t.int.default(0) },
  commands: {
    Pay: { ref: t.string, amount: t.int, bonus: t.int.default(0) },
    Defer: { ref: t.string, amount: t.int, bonus: t.int, delay: t.int },
    Collect: { ref: t.string, due: t.int, extra: t.int.default(0) },
  },
  events: { Paid: paidFields },
  replies: { Pay: seenFields, Defer: seenFields },
  decide: {
    Pay(state, pay, { emit }) {
      emit("Paid", payment(pay.ref, pay.amount, pay.bonus));
      return seen(state);
    },
    Defer(state, { ref, amount, bonus, delay }, { timer }) {
      timer(ref, { seconds: delay }, "Collect", { ref, due: amount, extra: bonus });
      return seen(state);
    },
    Collect: (_, { ref, due, extra }, { emit }) => emit("Paid", payment(ref, due, extra)),
  },
  evolve: {
    Paid(state, event) {
      state.count += 1;
      state.total += worth(event);
    },
  },
});

const entry = { ref: t.string, value: t.int };
const books = {
  state: {},
  commands: { Reserve: entry, Charge: entry, Ship: entry, Audit: entry },
  events: { Booked: { ref: t.string, step: t.string, value: t.int } },
  decide: {
    Reserve: (_, { ref, value }, { emit }) => emit("Booked", { ref, step: "Reserve", value }),
    Charge: (_, { ref, value }, { emit }) => emit("Booked", { ref, step: "Charge", value }),
    Ship: (_, { ref, value }, { emit }) => emit("Booked", { ref, step: "Ship", value }),
    Audit: (_, { ref, value }, { emit }) => emit("Booked", { ref, step: "Audit", value }),
  },
  evolve: { Booked() {} },
};
const ledger = aggregate("ledger", books);
const depot = aggregate("depot", books);

const fulfil = processManager("fulfil").on(order, {
  async Paid(event, { id, send }) {
    const [ref, value] = [event.ref, worth(event)];
    const carrier = id.startsWith("held") ? depot : ledger;
    await send(ledger, id, "Reserve", { ref, value });
    await send(ledger, id, "Charge", { ref, value });
    await send(carrier, id, "Ship", { ref, value });
  },
});

const payments = projection("payments", {
  create: "CREATE TABLE payments (ref TEXT, value INT)",
  drop: "DROP TABLE payments",
}).on(order, {
  async Paid(event, { sql }) {
    await sql`INSERT INTO payments VALUES (${event.ref}, ${worth(event)})`;
  },
});

const database = () => sqlite(new Database(process.env.DATABASE));
const parts = {
  order: () => [order],
  process: () => [ledger, fulfil],
  depot: () => [depot],
  projection: () => [payments.into(database())],
};
const served = process.env.SERVE.split(",").flatMap((name) => parts[name]());
await work(served, { name: process.env.WORKER });
