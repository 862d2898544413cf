// What the tests of runs share: process managers that run one function for an entity of their own.
import { type Client, type Envelope, type RunTools, aggregate, processManager, refuse, t } from "troupe";
import { all } from "./bed.js";

/** Stores each note, and refuses those that begin with "no". */
export const jobOf = <N extends string>(name: N) =>
  aggregate(name, {
    state: {},
    commands: { Start: {}, Note: { text: t.string }, Delete: {} },
    events: { Started: {}, Noted: { text: t.string } },
    replies: { Note: { text: t.string } },
    decide: {
      Start: (_, __, { emit }) => emit("Started", {}),
      Note(_, { text }, { emit }) {
        if (text.startsWith("no")) refuse(`${text} is refused`);
        emit("Noted", { text });
        return { text };
      },
      Delete: (_, __, { deleteEntity }) => deleteEntity(),
    },
    evolve: { Started: () => undefined, Noted: () => undefined },
  });

export type Tools = RunTools & Envelope & { note: (text: string) => Promise<{ text: string }> };

/** A process manager that runs `body` for each started job of a type with the same name. */
export function flow(client: Client, name: string, body: (tools: Tools) => unknown, options: object = {}) {
  const job = jobOf(name);
  const manager = processManager(name, { start: "beginning", ...options }).on(job, {
    Started: async (_, tools) => await body({ ...tools, note: (text) => tools.send(job, tools.id, "Note", { text }) }),
  });
  const start = (id = "a") => client.send(job, id, "Start");
  return {
    job,
    manager,
    parts: [job, manager],
    start,
    finish: async (id = "a") => client.waitFor(manager, await start(id), { timeoutMs: 60_000 }),
    run: async (id = "a") => client.runOf(manager, await start(id)),
    notes: async (id = "a") =>
      (await all(client.events(job, id))).flatMap(({ data }) => ("text" in data ? [data.text] : [])),
  };
}

/** A promise that the test resolves. */
export function gate(): Promise<void> & { open: () => void } {
  let open!: () => void;
  return Object.assign(new Promise<void>((resolve) => (open = resolve)), { open });
}

/** A plain timer, for handlers that are to make the mistake of awaiting one. */
export const delay = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms));
