import { aggregate, refuse, strict, t } from "troupe";

strict(); // Probable mistakes fail tests and calls, instead of being logged.

/** A counter that clears itself after a day without an addition. */
export const counter = aggregate("counter", {
  state: { total: t.int.default(0) },
  commands: { Add: { n: t.int }, Clear: {} },
  events: { Added: { n: t.int }, Cleared: {} },
  queries: { Value: {} },
  replies: { Value: { total: t.int } },
  decide: {
    Add(_, { n }, { emit, timer }) {
      if (n <= 0) refuse("n must be positive");
      emit("Added", { n });
      timer("clear", { days: 1 }, "Clear");
    },
    Clear: (_, __, { emit }) => emit("Cleared"),
  },
  evolve: {
    Added: ({ total }, { n }) => ({ total: total + n }),
    Cleared: () => ({ total: 0 }),
  },
  answer: { Value: ({ total }) => ({ total }) },
});
