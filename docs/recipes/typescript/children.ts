// Children in a sliding window: a batch starts a run for each of its records, three at a time, and adds their results.
import { aggregate, processManager, t } from "troupe";

export const batch = aggregate("batch", {
  state: {},
  commands: { Start: { records: t.array(t.string) } },
  events: { Started: { records: t.array(t.string) } },
  decide: { Start: (_, data, { emit }) => emit("Started", data) },
  evolve: { Started: () => undefined },
});

export const child = aggregate("child", {
  state: {},
  commands: { Start: { record: t.string }, Finish: { size: t.int } },
  events: { Started: { record: t.string }, Finished: { size: t.int } },
  decide: {
    Start: (_, data, { emit }) => emit("Started", data),
    Finish: (_, data, { emit }) => emit("Finished", data),
  },
  evolve: { Started: () => undefined, Finished: () => undefined },
});

export const importer = (load: (record: string) => Promise<number>) =>
  processManager("importer")
    .on(batch, {
      async Started({ records }, { id, send, waitFor }) {
        const queue = [...records.entries()];
        let total = 0;
        const lane = async () => {
          for (let next; (next = queue.shift());) {
            const [index, record] = next;
            await send(child, `${id}-${index}`, "Start", { record });
            const { data } = await waitFor(child, `${id}-${index}`, ["Finished"]);
            total += data.size;
          }
        };
        await Promise.all([lane(), lane(), lane()]);
        return total;
      },
    })
    .on(child, {
      async Started({ record }, { id, send, step }) {
        await send(child, id, "Finish", { size: await step("load", () => load(record)) });
      },
    });
