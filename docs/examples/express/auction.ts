// The aggregate. The server and the page both import this module, so it imports from troupe/browser.
import { aggregate, refusal, refuse } from "troupe/browser";
import { z } from "zod";

const Lot = z.object({ title: z.string().trim().min(1).max(80), minutes: z.int().min(1).max(10_080) });
const Bid = z.object({ euros: z.int().positive() });

export const TooLow = refusal("TooLow", { least: z.int() });

export const auction = aggregate("auction", {
  state: z.object({ highest: z.int().default(0), isOpen: z.boolean().default(false) }),
  commands: { Open: Lot, Bid, Close: {} },
  events: { Opened: Lot, Raised: Bid, Closed: {} },
  mustBeNew: ["Open"],
  mustExist: ["Bid", "Close"],
  decide: {
    Open: (_, lot, { timer }) => timer("close", { minutes: lot.minutes }, "Close").emit("Opened", lot),
    Bid({ highest, isOpen }, bid, { emit }) {
      if (!isOpen) refuse("the auction is over");
      if (bid.euros <= highest) throw new TooLow("that bid is too low", { least: highest + 1 });
      emit("Raised", bid);
    },
    Close: (_, __, { emit }) => emit("Closed"),
  },
  evolve: {
    Opened: (state) => ({ ...state, isOpen: true }),
    Raised: (state, { euros }) => ({ ...state, highest: euros }),
    Closed: (state) => ({ ...state, isOpen: false }),
  },
});
