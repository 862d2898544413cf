// Sleeping for days: a reminder goes out every 30 days until the invoice is paid.
import { aggregate, processManager, t } from "troupe";

export const invoice = aggregate("invoice", {
  state: {},
  commands: { Issue: { email: t.string }, Pay: {} },
  events: { Issued: { email: t.string }, Paid: {} },
  decide: { Issue: (_, data, { emit }) => emit("Issued", data), Pay: (_, __, { emit }) => emit("Paid", {}) },
  evolve: { Issued: () => undefined, Paid: () => undefined },
});

export const reminders = (mail: (to: string, key: string) => Promise<void>) =>
  processManager("reminders").on(invoice, {
    async Issued({ email }, { id, step, sleep, waitFor }) {
      const paid = waitFor(invoice, id, ["Paid"]);
      for (let month = 1; !(await Promise.race([paid, sleep("month", { days: 30 })])); month++)
        await step(`remind-${month}`, (key) => mail(email, key));
    },
  });
