// A queue with limits: of each tenant's messages, at most 2 are being sent and at most 50 start in a second.
import { aggregate, limit, processManager, t } from "troupe";

export const message = aggregate("message", {
  state: {},
  commands: { Queue: { tenant: t.string, text: t.string } },
  events: { Queued: { tenant: t.string, text: t.string } },
  decide: { Queue: (_, data, { emit }) => emit("Queued", data) },
  evolve: { Queued: () => undefined },
});

const gateway = limit("gateway", { concurrent: 2, perSecond: 50 });

export const sender = (transmit: (tenant: string, text: string, key: string) => Promise<void>) =>
  processManager("sender").on(message, {
    Queued: ({ tenant, text }, { step }) =>
      step("transmit", ({ key }) => transmit(tenant, text, key), { limit: gateway(tenant) }),
  });
