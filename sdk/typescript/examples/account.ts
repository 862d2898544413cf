// A worker for load and fault tests: the account that is built into the node, without transfers.
//
//   node account.ts [--node URL] [--type NAME] [--patience-ms N] [--memory-mb N] [--event-version 2]
import { parseArgs } from "node:util";
import { aggregate, refuse, t, versions, work } from "troupe";

const text = { type: "string" } as const;
const { values } = parseArgs({
  options: { node: text, type: text, "patience-ms": text, "memory-mb": text, "event-version": text },
});

function number(option: keyof typeof values, pattern = /^\d+(\.\d+)?$/): number | undefined {
  const value = values[option]?.trim();
  if (value === undefined) return undefined;
  if (!pattern.test(value)) throw new RangeError(`--${option}: expected ${pattern.source}, found "${value}"`);
  return Number(value);
}

const standing = { balance: t.int };
const deposited = { amount: t.int, balance: t.int, ref: t.string };
const first = versions(deposited);
const second = first.next({ ...deposited, currency: t.string.default("EUR") }, (old) => ({ ...old, currency: "EUR" }));

function without({ open, balance }: { open: boolean; balance: number }, amount: number): number {
  if (!open) refuse("account is not open");
  if (amount <= 0) refuse("amount must be above 0");
  if (amount > balance) refuse("insufficient funds", { balance });
  return balance - amount;
}

const account = aggregate(values.type ?? "account", {
  state: { open: t.boolean.default(false), balance: t.int.default(0) },
  commands: {
    Open: {},
    Deposit: { amount: t.int.default(0), ref: t.string.default("") },
    WriteCheck: { number: t.int, amount: t.int },
    WithdrawAtm: { amount: t.int },
  },
  events: {
    AccountOpened: {},
    MoneyDeposited: number("event-version", /^[12]$/) === 2 ? second : first,
    CheckWritten: { number: t.int, amount: t.int, balance: t.int },
    AtmWithdrawn: { amount: t.int, balance: t.int },
  },
  queries: { Balance: {} },
  replies: { Open: standing, Deposit: standing, WriteCheck: standing, WithdrawAtm: standing, Balance: standing },
  decide: {
    Open({ open, balance }, _, { emit }) {
      if (open) refuse("account is open already", { balance });
      emit("AccountOpened");
      return { balance };
    },
    Deposit(state, { amount, ref }, { emit }) {
      const balance = state.balance + amount;
      if (!state.open) refuse("account is not open");
      if (amount <= 0) refuse("amount must be above 0");
      if (Buffer.byteLength(ref) > 1024) refuse("ref is longer than 1024 bytes");
      if (!Number.isSafeInteger(balance)) refuse("balance would be too large", { balance: state.balance });
      emit("MoneyDeposited", { amount, balance, ref });
      return { balance };
    },
    WriteCheck(state, check, { emit }) {
      const balance = without(state, check.amount);
      emit("CheckWritten", { ...check, balance });
      return { balance };
    },
    WithdrawAtm(state, { amount }, { emit }) {
      const balance = without(state, amount);
      emit("AtmWithdrawn", { amount, balance });
      return { balance };
    },
  },
  evolve: {
    AccountOpened: (state) => (state.open = true),
    MoneyDeposited: (state, { amount }) => (state.balance += amount),
    CheckWritten: (state, { amount }) => (state.balance -= amount),
    AtmWithdrawn: (state, { amount }) => (state.balance -= amount),
  },
  answer: { Balance: ({ balance }) => ({ balance }) },
});

await work([account], { nodes: values.node, patienceMs: number("patience-ms"), memoryMb: number("memory-mb") });
