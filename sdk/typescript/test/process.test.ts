import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { Client, type ProcessTools, Refused, Timeout, processManager, refuse } from "troupe";
import { given, reacts, sends } from "troupe/testing";
import { all, counter, range, setting, until, working } from "./bed.js";

const client = new Client();
const amounts = async (type: string, id: string) =>
  (await all(client.events(counter(type), id))).map(({ data }) => "n" in data && data.n);

const troupe = (line: string) => execFileSync(setting("TROUPE"), line.split(" "));
const target = counter("target");

type Run = (tools: ProcessTools) => Promise<unknown>;

/** A process manager that fails after each of its runs but the last, as if its code changed in between. */
function changing(name: string, ...runs: Run[]) {
  const source = counter(name);
  const manager = processManager(name).on(source, {
    async Added(_, tools) {
      await runs[0](tools);
      if (runs.length > 1 && runs.shift()) throw new Error("the worker is lost");
    },
  });
  return { parts: [source, target, manager], manager, begin: () => client.send(source, "a", "Add", { n: 1 }) };
}

test("commands after lookups that end in another order take effect once", async () => {
  const inOrder =
    (...ids: string[]): Run =>
    ({ send }) =>
      Promise.all(ids.map((id) => client.status().then(() => send(target, id, "Add", { n: 1 }))));
  const { parts, manager, begin } = changing("lookups", inOrder("tea", "gin"), inOrder("rum", "gin", "tea"));
  await working(parts, async () => {
    await client.waitFor(manager, await begin());
    for (const id of ["tea", "gin", "rum"]) assert.deepEqual(await amounts("target", id), [1]);
  });
});

test("a changed command is held back, even if the function catches that, until an operator decides", async () => {
  const { parts, manager, begin } = changing(
    "changed",
    ({ send }) => send(target, "changed", "Add", { n: 1 }),
    ({ send }) => send(target, "changed", "Add", { n: 2 }).catch(() => send(target, "caught", "Note", { size: 1 })),
  );
  await working(parts, async (logged) => {
    const sent = await begin();
    const [, advice] = await logged(/another value of field n.*troupe (process continue [^,]*),/);
    await assert.rejects(client.waitFor(manager, sent, { timeoutMs: 100 }), Timeout);
    assert.deepEqual(await amounts("target", "changed"), [1]);
    troupe(advice);
    await client.waitFor("changed", sent);
    assert.deepEqual(await amounts("target", "changed"), [1, 2]);
    await assert.rejects(client.state(target, "caught"), /no events/);
  });
});

test("a step is retried under one key, and its outcome is replayed as it is read back", async () => {
  const [keys, results]: unknown[][] = [[], []];
  const run: Run = async ({ step }) => {
    const charge = await step("charge", (key) =>
      keys.push(key) < 3 ? Promise.reject(new Error("the bank is away")) : Promise.resolve({ at: new Date(0) }),
    );
    const at: string = charge.at;
    results.push(at, await step("nothing", () => void keys.push("nothing")));
    await step("decline", () => refuse("declined", { code: 51 })).catch((error: unknown) =>
      results.push(error instanceof Refused && error.reply),
    );
  };
  const { parts, manager, begin } = changing("stepping", run, run);
  await working(parts, async () => client.waitFor(manager, await begin()));
  const once = ["1970-01-01T00:00:00.000Z", undefined, { code: 51 }];
  assert.deepEqual(results, [...once, ...once]);
  assert.deepEqual(keys, [keys[0], keys[0], keys[0], "nothing"]);
});

test("a step whose result cannot be stored is not called again", async () => {
  let [runs, calls] = [0, 0];
  const { parts, begin } = changing("mailing", ({ step }) => (runs++, step("mail", () => "x".repeat(++calls << 20))));
  await working(parts, async () => {
    await begin();
    await until(() => runs >= 3);
  });
  assert.equal(calls, 1);
});

test("the test kit runs a step once, or takes its outcome", async () => {
  let next = 7;
  const manager = processManager("draws").on(target, {
    Added: async (_, { send, step }) => send(target, "b", "Add", { n: await step("draw", () => next++) }),
    Noted: (_, { step }) => Promise.all([step("same", () => 1), step("same", () => 2)]),
  });
  const added = given(target, { Added: { n: 1 } });
  await reacts(manager, added, [sends(target, "b", "Add", { n: 7 })]);
  await reacts(manager, added, [sends(target, "b", "Add", { n: 3 })], { steps: { draw: 3 } });
  await assert.rejects(reacts(manager, added, [], { steps: { draw: new Refused("no") } }), Refused);
  await assert.rejects(reacts(manager, added, [], { steps: { drew: 3 } }), /no step drew/);
  await assert.rejects(reacts(manager, given(target, { Noted: { text: "" } }), []), /used twice/);
  assert.throws(() => processManager("late", { from: "end" } as object), /did you mean "start"/);
  assert.throws(() => processManager("late", { start: "end" as "now" }), /expected "beginning"/);
});

test("one that starts now leaves earlier events alone", async () => {
  const type = counter("earlier");
  const seen: number[] = [];
  const manager = processManager("from_now", { start: "now" }).on(type, { Added: ({ n }) => seen.push(n) });
  await working([type], async () => {
    const before = await client.send(type, "a", "Add", { n: 1 });
    await working([manager], async () => {
      await client.waitFor(manager, before);
      await client.waitFor(manager, await client.send(type, "a", "Add", { n: 2 }));
    });
  });
  assert.deepEqual(seen, [2]);
});

test("events are seen in order, and a second run doubles nothing and is refused the same", async () => {
  const [from, to] = [counter("source"), counter("sink")];
  const failed = new Set<number>();
  const copy = processManager("copy").on(from, {
    async Added({ n }, { id, send }) {
      if (n === 5) await assert.rejects(send(to, id, "Add", { n: -11 }), /only 10 left/);
      await send(to, id, "Add", { n });
      if (n % 5 === 0 && !failed.has(n)) throw new Error(`failure ${failed.add(n).size}`);
    },
  });
  await working([from, to, copy], async () => {
    const [first] = await Promise.all(range(12).map((n) => client.send(from, "a", "Add", { n })));
    await until(async () => (await amounts("sink", "a")).includes(11));
    assert.deepEqual(await amounts("sink", "a"), range(12));
    assert.equal((await all(client.events(to, "a")))[0].dependsOn, `${first.shard}:${first.offset}`);
  });
});

test("copied events order nothing", async () => {
  const type = counter("original");
  const seen: string[] = [];
  const manager = processManager("mirror").on(type, { Added: ({ n }, { id }) => seen.push(`${id} ${n}`) });
  await working([type, manager], async () => {
    await client.send(type, "a", "Add", { n: 1 });
    await until(() => seen.length > 0);
    troupe("backup saved");
    troupe("restore saved --only original/a --as original/b");
    await client.send(type, "b", "Add", { n: 2 });
    await until(() => seen.includes("b 2"));
    assert.deepEqual([...new Set(seen)], ["a 1", "b 2"]);
  });
});

test("an entity that hangs holds up no other, and the progress stays before it", async () => {
  const type = counter("slow");
  const seen = new Set<string>();
  const manager = (hangs: string) =>
    processManager("slow").on(type, { Added: (_, { id }) => (id === hangs ? new Promise(() => 0) : seen.add(id)) });
  await working([type, manager("e0")], async () => {
    for (const i of range(20)) await client.send(type, `e${i}`, "Add", { n: 1 });
    await until(() => seen.size === 19);
  });
  seen.clear();
  await working([manager("")], () => until(() => seen.has("e0")));
  assert.ok(seen.size < 20);
});

test("it stops at a newer event until it is told to skip it", async () => {
  const seen: string[] = [];
  const manager = processManager("behind").on(counter("ahead"), {
    Added: () => seen.push("Added"),
    Noted: () => seen.push("Noted"),
  });
  await working([counter("ahead", 2), manager], async (logged) => {
    await client.send("ahead", "a", "Add", { n: 1 });
    await client.send("ahead", "a", "Note", { size: 1 });
    const [, place] = await logged(/behind: stops at (\S+), .* version 2/);
    assert.equal(seen.length, 0);
    troupe(`process skip behind ${place}`);
    await until(() => seen.length > 0);
    assert.deepEqual(seen, ["Noted"]);
  });
});

test("a worker that is told to end finishes its event, with its own aggregates", async () => {
  const type = counter("draining");
  let release: (() => void) | undefined;
  const manager = processManager("draining").on(type, {
    async Added({ n }, { id, send }) {
      if (id === "a")
        await new Promise<void>((resolve) => (release = resolve)).then(() => send(type, "b", "Add", { n }));
    },
  });
  await working([type, manager], async () => {
    await client.send(type, "a", "Add", { n: 1 });
    await until(() => release);
    setTimeout(() => release?.(), 0);
  });
  assert.deepEqual(await amounts("draining", "b"), [1]);
});
