// The program of the row `evicted`; see ../README.md.
import { readSync, writeSync } from "node:fs";
import { Refused, StepFailed, aggregate, processManager, refuse, t, work } from "troupe";

const job = aggregate("job", {
  state: {},
  commands: { Start: {}, Note: { text: t.string } },
  events: { Started: {}, Noted: { text: t.string } },
  decide: {
    Start: (_, __, { emit }) => emit("Started", {}),
    Note: (_, { text }, { emit }) => (text === "no" ? refuse("no") : emit("Noted", { text })),
  },
  evolve: { Started() {}, Noted() {} },
});

/** Blocks the whole worker until the runner responds. */
function report(line) {
  writeSync(1, `${line}\n`);
  readSync(0, Buffer.alloc(1));
}

/** These steps end once the other has been called. */
const AFTER = { slow: "long", long: "release" };
const releases = {};

async function call(_, name) {
  report(`call ${name}`);
  releases[name]?.();
  if (name in AFTER) await new Promise((resolve) => (releases[AFTER[name]] = resolve));
  else if (name === "broken") throw new Error(name);
  return name;
}

/** Resolves with the error of a promise that must reject with `kind`. */
const caught = (promise, kind) => promise.catch((error) => (error instanceof kind ? error : Promise.reject(error)));

const flow = processManager("flow").on(job, {
  async Started(_, { id, send, step, sleep, waitFor }) {
    const named = (name, options) => step(name, call, { args: [name], ...options });
    let places = 0;

    async function listen() {
      const signal = await waitFor(job, `${id}-signal`, ["Noted"]);
      report(`saw wait ${signal.data.text}`);
      return ++places;
    }

    async function ask() {
      report(`saw ${await named("quote")}`);
      const place = ++places;
      await send(job, `${id}-signal`, "Note", { text: "signal" });
      return place;
    }

    report("start");
    await send(job, id, "Note", { text: "begin" });
    report("saw note 1");

    const slow = named("slow");
    const winner = await Promise.race([slow, named("fast")]);
    report(`saw race ${winner}`);
    const long = named("long");
    report(`saw ${await slow}`);

    const [first, second] = await Promise.all([listen(), ask()]);
    report(`saw gather ${first} ${second}`);

    await sleep("pause", 10);
    report("saw sleep");
    report(`saw wait ${(await waitFor(job, "silent", ["Noted"], { timeoutMs: 10 })) ?? "timeout"}`);
    const hang = step("hang", () => new Promise(() => {}), { timeoutMs: 10 });
    report(`saw step ${(await caught(hang, StepFailed)).timedOut && "timeout"}`);
    report(`saw refused ${(await caught(send(job, id, "Note", { text: "no" }), Refused)).message}`);
    report(`saw failed ${(await caught(named("broken", { tries: 1 }), StepFailed)).step}`);

    report(`saw ${await named("release")}`);
    report(`saw ${await long}`);
    await send(job, id, "Note", { text: `${winner} ${first} ${second}` });
    report("saw note 2");
    report("end");
  },
});

await work([job, flow], { patienceMs: 60_000 });
