// Signals: a run greets each guest who arrives, and returns the greetings when the party ends.
import { aggregate, processManager, t } from "troupe";

export const party = aggregate("party", {
  state: {},
  commands: { Begin: {}, Arrive: { name: t.string }, End: {} },
  events: { Begun: {}, Arrived: { name: t.string }, Ended: {} },
  decide: {
    Begin: (_, __, { emit }) => emit("Begun", {}),
    Arrive: (_, guest, { emit }) => emit("Arrived", guest),
    End: (_, __, { emit }) => emit("Ended", {}),
  },
  evolve: { Begun: () => undefined, Arrived: () => undefined, Ended: () => undefined },
});

export const greeter = processManager("greeter").on(party, {
  async Begun(_, { id, waitFor }) {
    const greetings = [];
    for (;;) {
      // Each wait continues after the event that the last one got, so no guest is missed.
      const event = await waitFor(party, id, ["Arrived", "Ended"]);
      if (event.name === "Ended") return greetings;
      greetings.push(`Hello, ${event.data.name}`);
    }
  },
});
