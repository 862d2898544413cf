// As shop.py.
import { aggregate, refuse, t, unique } from "troupe";

export const stock = aggregate("ts_stock", {
  state: { available: t.int.default(100) },
  commands: { Move: { quantity: t.int } },
  events: { Moved: { quantity: t.int } },
  alone: { Move: false },
  decide: {
    Move({ available }, { quantity }, { emit }) {
      if (available + quantity < 0) refuse("out of stock");
      emit("Moved", { quantity });
    },
  },
  evolve: { Moved: (state, { quantity }) => (state.available += quantity) },
});

export const label = unique("ts_label", { key: "a secret" });
