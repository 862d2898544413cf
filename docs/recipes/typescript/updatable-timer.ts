// An updatable timer: a run wakes at a time that can be moved while it waits.
import { aggregate, processManager, t } from "troupe";

export const alarm = aggregate("alarm", {
  state: {},
  commands: { Set: { at: t.date }, Move: { at: t.date } },
  events: { Set: { at: t.date }, Moved: { at: t.date } },
  decide: { Set: (_, data, { emit }) => emit("Set", data), Move: (_, data, { emit }) => emit("Moved", data) },
  evolve: { Set: () => undefined, Moved: () => undefined },
});

export const waker = processManager("waker").on(alarm, {
  async Set({ at }, { id, waitFor, now }) {
    for (;;) {
      const moved = await waitFor(alarm, id, ["Moved"], { timeoutMs: at.getTime() - now() });
      if (!moved) return at;
      at = moved.data.at;
    }
  },
});
