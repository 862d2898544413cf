// A TypeScript aggregate with a union and names that Python cannot use, which caller.py calls through generated code.
import { aggregate, t, work } from "troupe";

const fields = {
  from: t.string,
  pay: t.union("by", { card: { lastDigits: t.int }, cash: {} }),
  at: t.date,
  weight: t.bigint.default(2n ** 60n),
  note: t.string.optional(),
  tags: t.array(t.enum("a", "b")).default(["b"]),
};

await work([
  aggregate("parcel", {
    state: {},
    commands: { Ship: fields },
    replies: { Ship: fields },
    events: { Shipped: fields },
    decide: { Ship: (_, command, { emit }) => (emit("Shipped", command), command) },
    evolve: { Shipped: () => undefined },
  }),
]);
