// What the tests share. tests/integration/sdk_typescript.py starts the nodes that TROUPE_URL names.
import assert from "node:assert/strict";
import { type Part, type WorkOptions, aggregate, refuse, t, versions, work } from "troupe";

const first = versions({ n: t.int });
const second = first.next({ n: t.int, unit: t.string.default("new") }, ({ n }) => ({ n, unit: "old" }));

export const evolved = { count: 0 };

export function counter<N extends string>(name: N, version = 1, snapshotVersion = 1) {
  return aggregate(name, {
    snapshotVersion,
    state: { total: t.int.default(0), notes: t.array(t.string).default([]) },
    commands: { Add: { n: t.int, times: t.int.default(1) }, Note: { size: t.int }, Crash: {} },
    events: { Added: version === 1 ? first : second, Noted: { text: t.string } },
    queries: { Total: {} },
    replies: { Add: { total: t.int }, Note: { id: t.string, commandId: t.string, random: t.number, timeMs: t.int } },
    decide: {
      Add({ total }, { n, times }, { emit }) {
        for (let i = 0; i < times; i++) emit("Added", { n }, { tags: n >= 100 ? ["large"] : [] });
        return total + n < 0 ? refuse(`only ${total} left`, { total }) : { total: total + n * times };
      },
      Note(_, { size }, { emit, id, commandId, random, timeMs }) {
        emit("Noted", { text: "é".repeat(size) });
        return { id, commandId, random, timeMs };
      },
      Crash: (_, __, { emit }) => emit("Added", { n: NaN }),
    },
    evolve: {
      Added(state, { n }) {
        evolved.count++;
        state.total += n;
      },
      Noted: (state, { text }) => state.notes.push(text),
    },
    answer: { Total: ({ total }) => total },
  });
}

export async function until(condition: () => unknown): Promise<void> {
  const deadline = performance.now() + 60_000;
  while (!(await condition())) {
    assert.ok(performance.now() < deadline, `never true: ${condition.toString()}`);
    await new Promise<void>((resolve) => setTimeout(resolve, 10));
  }
}

/** Runs `body` beside a worker. `logged` waits for a line of its log. */
export async function working(
  parts: Part[],
  body: (logged: (line: RegExp) => Promise<string[]>) => Promise<unknown>,
  options: WorkOptions = {},
): Promise<void> {
  const lines: string[] = [];
  const add = (line: string) => lines.push(line);
  const ending = new AbortController();
  const running = work(parts, {
    patienceMs: 60_000,
    ...options,
    signal: ending.signal,
    log: { info: add, warn: add, error: add },
  });
  const logged = async (pattern: RegExp) => {
    await until(() => lines.some((line) => pattern.test(line)));
    return [...(pattern.exec(lines.join("\n")) ?? [])];
  };
  try {
    if (parts.some((part) => "types" in part)) await Promise.race([running, logged(/serving/)]);
    await body(logged);
  } catch (error) {
    process.stderr.write(`${lines.join("\n")}\n`);
    throw error;
  } finally {
    ending.abort();
    await running;
  }
}

export async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list = [];
  for await (const item of items) list.push(item);
  return list;
}

export const range = (count: number) => [...Array<undefined>(count).keys()];
export const setting = (name: string) => process.env[name] ?? assert.fail(`${name} is not set`);

/** The functions of a module whose declarations name internal types, which the package leaves out. */
export const internal = (name: string) =>
  import(`../node_modules/troupe/dist/${name}.js`) as Promise<Record<string, (...args: unknown[]) => unknown>>;
