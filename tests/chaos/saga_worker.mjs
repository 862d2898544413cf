// A worker of sagas.py: the process manager `trial_typescript`. saga_worker.py has the same one, and serves the aggregate.
import { once } from "node:events";
import { appendFileSync } from "node:fs";
import { createServer } from "node:net";
import { setTimeout } from "node:timers/promises";
import { Cancelled, aggregate, processManager, t, work } from "troupe";

const job = aggregate("job", {
  state: {},
  commands: { Mark: { what: t.string } },
  events: { Begun: { patience_ms: t.int }, Signalled: {}, Marked: { what: t.string } },
  decide: { Mark: (_, data, { emit }) => emit("Marked", data) },
  evolve: { Begun: () => undefined, Signalled: () => undefined, Marked: () => undefined },
});

// Holds a socket that is named after the step's key, and that the death of the process frees.
async function attempt({ key, signal }, who) {
  const held = createServer().listen(`\0${process.env.OVERLAPS.slice(-40)}${key}`);
  await once(held, "listening").catch(() => appendFileSync(process.env.OVERLAPS, `typescript ${who}\n`));
  try {
    await setTimeout(Math.random() * 400, undefined, { signal });
    if (Math.random() < 0.1) throw new Error("it fails at times");
    return who;
  } finally {
    held.close();
  }
}

const trial = processManager("trial_typescript").on(job, {
  async Begun({ patience_ms: timeoutMs }, { id, send, step, sleep, waitFor }) {
    const marks = [];
    const mark = (what) => {
      marks.push(what);
      return send(job, `${id}-typescript`, "Mark", { what });
    };
    try {
      const steps = ["a", "b"].map((who) => step(who, attempt, { args: [who] }));
      const winner = await Promise.race(steps);
      await mark(winner);
      await mark(await steps[winner === "a" ? 1 : 0]);
      await mark((await waitFor(job, `${id}-signal`, ["Signalled"], { timeoutMs })) ? "signalled" : "timeout");
      await sleep("nap", 200);
      await mark("done");
    } catch (error) {
      if (!(error instanceof Cancelled)) throw error;
      await mark("cancelled");
    }
    return marks;
  },
});

await work([trial], { name: "shop-sagas", patienceMs: 1000 });
