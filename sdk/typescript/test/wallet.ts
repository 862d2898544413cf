// The aggregate of the tests of `together`.
import { aggregate, part, refusal, t } from "troupe";

export const Overdrawn = refusal("Overdrawn", { missing: t.int });
const amount = { amount: t.int };

export const wallet = aggregate("wallet", {
  state: { balance: t.int.default(0) },
  commands: { Fill: amount, Withdraw: amount, Deposit: amount, Check: {}, Plan: { by: t.enum("timer", "effect") } },
  events: { Changed: amount },
  replies: { Withdraw: { left: t.bigint } },
  alone: { Withdraw: false, Deposit: false },
  decide: {
    Fill: (_, { amount }, { emit }) => emit("Changed", { amount }),
    Withdraw({ balance }, { amount }, { emit }) {
      if (amount > balance)
        throw Object.assign(new Overdrawn("too little", { missing: amount - balance }), { reply: { left: 1n } });
      emit("Changed", { amount: -amount });
      return { left: BigInt(balance - amount) };
    },
    Deposit: (_, { amount }, { emit, timer }) => timer("check", { days: 1 }, "Check").emit("Changed", { amount }),
    Check: () => undefined,
    Plan: (_, { by }, { timer, effect }) =>
      by === "timer"
        ? timer("later", { days: 1 }, "Deposit", { amount: 1 })
        : effect({ url: "https://bank.example/", outcome: "Deposit", data: { amount: 1 } }),
  },
  evolve: { Changed: (state, { amount }) => (state.balance += amount) },
});

export const transfer = (from: string, to: string, amount: number) =>
  [part(wallet, from, "Withdraw", { amount }), part(wallet, to, "Deposit", { amount })] as const;
