// Polling: a step asks a service once a minute until a report is ready, for an hour at most.
import { aggregate, processManager } from "troupe";

export const report = aggregate("report", {
  state: {},
  commands: { Order: {} },
  events: { Ordered: {} },
  decide: { Order: (_, __, { emit }) => emit("Ordered", {}) },
  evolve: { Ordered: () => undefined },
});

/** `download` throws while the report is not ready. All attempts count as one step. */
export const poller = (download: (id: string) => Promise<string>) =>
  processManager("poller").on(report, {
    Ordered: (_, { id, step }) =>
      step("download", () => download(id), { backoffMs: 60_000, maxBackoffMs: 60_000, timeoutMs: 3_600_000 }),
  });
