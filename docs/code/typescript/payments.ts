// The examples of payments.md: a card payment and a transfer, each with its compensation.
import assert from "node:assert/strict";
import { Refused, aggregate, processManager, refuse, t } from "troupe";
import { given, reacts, sends } from "troupe/testing";

const order = aggregate("order", {
  state: { cancelled: t.boolean.default(false) },
  commands: { Place: { total: t.int }, Confirm: { receipt: t.string }, Cancel: { reason: t.string } },
  events: { Placed: { total: t.int }, Confirmed: { receipt: t.string }, Cancelled: { reason: t.string } },
  decide: {
    Place: (_, data, { emit }) => emit("Placed", data),
    Confirm: ({ cancelled }, data, { emit }) =>
      cancelled ? refuse("the order is cancelled") : emit("Confirmed", data),
    Cancel({ cancelled }, data, { emit }) {
      if (!cancelled) emit("Cancelled", data);
    },
  },
  evolve: { Placed: () => undefined, Confirmed: () => undefined, Cancelled: (state) => (state.cancelled = true) },
});

const refunds = new Map<string, string>();
const bank = {
  charge: async (total: number, _key: string) => (total <= 1000 ? "r1" : refuse("declined")),
  refund: async (receipt: string, key: string) => void refunds.set(key, receipt),
};

const payment = processManager("payment").on(order, {
  async Placed({ total }, { id, send, step }) {
    let receipt: string;
    try {
      receipt = await step("charge", ({ key }) => bank.charge(total, key), { shielded: true });
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      await send(order, id, "Cancel", { reason: error.message });
      return;
    }
    try {
      await send(order, id, "Confirm", { receipt });
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      // The customer has cancelled meanwhile.
      await step("refund", ({ key }) => bank.refund(receipt, key), { shielded: true });
    }
  },
});

const wallet = aggregate("wallet", {
  state: { balance: t.int.default(0), isOpen: t.boolean.default(false) },
  commands: { Open: { amount: t.int }, Transfer: { to: t.string, amount: t.int }, Credit: { amount: t.int } },
  events: { Debited: { to: t.string, amount: t.int }, Credited: { amount: t.int } },
  decide: {
    Open: ({ isOpen }, data, { emit }) => (isOpen ? refuse("the wallet is open") : emit("Credited", data)),
    Transfer: ({ balance }, data, { emit }) =>
      0 < data.amount && data.amount <= balance ? emit("Debited", data) : refuse(`the balance is ${balance}`),
    Credit: ({ isOpen }, data, { emit }) => (isOpen ? emit("Credited", data) : refuse("no such wallet")),
  },
  evolve: {
    Debited: (state, { amount }) => (state.balance -= amount),
    Credited(state, { amount }) {
      state.isOpen = true;
      state.balance += amount;
    },
  },
});

const transferring = processManager("transferring").on(wallet, {
  async Debited({ to, amount }, { id, send }) {
    try {
      await send(wallet, to, "Credit", { amount });
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      await send(wallet, id, "Credit", { amount });
    }
  },
});

const placed = (total: number) => given(order, { Placed: { total } }).with({ id: "o1" });
await reacts(payment, placed(5000), [sends(order, "o1", "Cancel", { reason: "declined" })]);
await reacts(payment, placed(500), [sends(order, "o1", "Confirm", { receipt: "r1" })]);
assert.equal(refunds.size, 0);
await reacts(payment, placed(500), [sends(order, "o1", "Confirm", { receipt: "r1" }, { refused: "cancelled" })]);
assert.deepEqual([...refunds.values()], ["r1"]);

const debited = given(wallet, { Credited: { amount: 9 } })
  .with({ id: "ann" })
  .when("Transfer", { to: "bob", amount: 5 });
await reacts(transferring, debited, [sends(wallet, "bob", "Credit", { amount: 5 })]);
await reacts(transferring, debited, [
  sends(wallet, "bob", "Credit", { amount: 5 }, { refused: "no such wallet" }),
  sends(wallet, "ann", "Credit", { amount: 5 }),
]);
