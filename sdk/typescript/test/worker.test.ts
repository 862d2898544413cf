import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, aggregate, t, work } from "troupe";
import { all, counter, evolved, range, until, working } from "./bed.js";

const client = new Client();

test("commands are accepted, refused, malformed or fail, each by itself", async () => {
  const type = counter("mixed");
  await working([type], async (logged) => {
    const [, , , , last] = await Promise.all([
      client.send(type, "a", "Add", { n: 100 }),
      assert.rejects(client.send(type, "a", "Add", { n: -101 }), { message: "only 100 left", reply: { total: 100 } }),
      assert.rejects(client.send("mixed", "a", "Add", { n: true }), {
        code: "BAD_REQUEST",
        message: "field n: expected an integer, found true", // As the node says it for other languages.
      }),
      assert.rejects(client.send(type, "a", "Crash"), { code: "INTERNAL", message: /found NaN/ }),
      client.send(type, "a", "Add", { n: 1 }),
    ]);
    assert.deepEqual([last.seq, last.reply], [2, { total: 101 }]);
    await logged(/mixed\/a: Crash: [^]*bed\.js/);
    assert.deepEqual(await client.state(type, "a", { atSeq: 1 }), { seq: 1, state: { total: 100, notes: [] } });
    assert.deepEqual(
      (await all(client.feed([type], { tag: "large" }))).map(({ data }) => data),
      [{ n: 100 }],
    );
    const { random, ...context } = (await client.send(type, "ü", "Note", { size: 1 }, { commandId: "c1" })).reply;
    const [{ timeMs }] = await all(client.events(type, "ü"));
    assert.deepEqual(context, { id: "ü", commandId: "c1", timeMs });
    assert.ok(random > 0 && random < 1);
  });
});

test("the node leaves a value that a schema coerces to the worker", async () => {
  const validate = (value: unknown) => ({ value: Number(value) });
  // What Troupe reads of z.coerce.number().
  const n = { _zod: { def: { type: "number", coerce: true } }, "~standard": { version: 1, vendor: "zod", validate } };
  const type = aggregate("coercing", {
    state: {},
    commands: { Put: { n: n as never } },
    events: { Stored: { n: t.number } },
    decide: { Put: (_, data, { emit }) => emit("Stored", data as never) },
    evolve: { Stored: () => undefined },
  });
  await working([type], async () => {
    await client.send("coercing", "a", "Put", { n: "1.5" });
    await assert.rejects(client.send("coercing", "a", "Put", {}), { message: "field n: missing" });
    assert.deepEqual((await all(client.events(type, "a")))[0].data, { n: 1.5 });
  });
});

test("results of megabytes arrive, and states beyond the budget are made again", async () => {
  const type = counter("large");
  const body = async () => {
    await client.send(type, "old", "Add", { n: 7 });
    const before = evolved.count;
    await client.query(type, "old", "Total");
    assert.equal(evolved.count, before);
    await Promise.all(range(30).map((i) => client.send(type, `e${i % 15}`, "Note", { size: 100_000 })));
    assert.equal(await client.query(type, "old", "Total"), 7);
    assert.ok(evolved.count > before);
    assert.ok((await client.state(type, "e0")).state.notes.join("") === "é".repeat(200_000));
  };
  await working([type], body, { memoryMb: 1 });
});

test("a snapshot serves the next worker, unless its version was raised", async () => {
  await working([counter("long")], async () => {
    for (const n of [1, 1, 1]) await client.send("long", "a", "Add", { n, times: 1000 });
  });
  const evolvedBy = async (snapshotVersion: number) => {
    evolved.count = 0;
    await working([counter("long", 1, snapshotVersion)], async () =>
      assert.equal(await client.query("long", "a", "Total"), 3000),
    );
    return evolved.count;
  };
  // The node stores a snapshot some time after its answer.
  await until(async () => (await evolvedBy(1)) < 3000);
  assert.equal(await evolvedBy(2), 3000);
});

test("a corrected helper of evolve ends the use of a snapshot, and a changed command does not", async () => {
  const replayed = async ({ rate = 1, times = 1000, adds = false }) => {
    const fee = (n: number) => n * rate;
    const type = aggregate("fees", {
      state: { total: t.int.default(0) },
      commands: { Add: {} },
      events: { Added: { n: t.int } },
      queries: { Total: {} },
      decide: { Add: (_, __, { emit }) => range(times).forEach(() => emit("Added", { n: 1 })) },
      evolve: {
        Added(state, { n }) {
          evolved.count++;
          state.total += fee(n);
        },
      },
      answer: { Total: ({ total }) => total },
    });
    evolved.count = 0;
    await working([type], async () => {
      for (let i = 0; adds && i < 3; i++) await client.send(type, "a", "Add");
      assert.equal(await client.query(type, "a", "Total"), 3000 * rate);
    });
    return evolved.count;
  };
  await replayed({ adds: true });
  await until(async () => (await replayed({})) < 3000);
  assert.ok((await replayed({ times: 1 })) < 3000);
  assert.equal(await replayed({ rate: 2 }), 3000);
});

test("after a rollback an added field with its default is passed over", async () => {
  const release = (fields: object) =>
    aggregate("noted", {
      state: { total: t.int.default(0) },
      commands: { Add: {} },
      events: { Added: { n: t.int, ...fields } },
      decide: { Add: (_, __, { emit }) => emit("Added", { n: 1 }) },
      evolve: { Added: (state, { n }) => (state.total += n) },
    });
  for (const type of [release({}), release({ note: t.string.default("") }), release({})])
    await working([type], () => client.send(type, "a", "Add"));
  await working([release({})], async () => assert.deepEqual((await client.state("noted", "a")).state, { total: 3 }));
});

test("old events are upcast; those that a program cannot read are never guessed at", async () => {
  const [older, newer] = [counter("aging"), counter("aging", 2)];
  await working([older], () => Promise.all(["a", "b"].map((id) => client.send(older, id, "Add", { n: 1 }))));
  await working([newer], async () => assert.equal((await client.send(newer, "a", "Add", { n: 2 })).reply.total, 3));
  assert.deepEqual(
    (await all(client.events(newer, "a"))).map(({ data }) => data),
    [
      { n: 1, unit: "old" },
      { n: 2, unit: "new" },
    ],
  );
  await assert.rejects(all(client.events(older, "a")), /Added is stored in version 2/);
  const changed = aggregate("aging", {
    state: {},
    commands: {},
    events: { Added: { m: t.int } },
    decide: {},
    evolve: { Added: () => 0 },
  });
  await assert.rejects(work([changed]), { code: "BAD_REQUEST", message: /lacks field n of event Added/ });
});

test("the node takes the declaration of every type of field, and its refusal ends the worker", async () => {
  const fields = {
    kind: t.enum("a b", "é"),
    grid: t.array(t.array(t.int)),
    by: t.record(t.object({ at: t.date })),
    any: t.json,
    "big-one": t.bigint.nullable(),
  };
  const echo = (name: string) =>
    aggregate("echo", {
      state: {},
      commands: { [name]: fields },
      replies: { [name]: fields },
      events: {},
      decide: { [name]: (_, command) => command },
      evolve: {},
    });
  const data = {
    kind: "é",
    grid: [[1]],
    by: { x: { at: "2030-01-01T00:00:00.000Z" } },
    any: [2n ** 60n],
    "big-one": null,
  };
  await working([echo("Echo")], async () => {
    assert.deepEqual((await client.send("echo", "a", "Echo", data)).reply, data);
    assert.match(JSON.stringify(await client.types("echo")), /big-one/);
  });
  await assert.rejects(work([echo("no name")]), { code: "BAD_REQUEST" });
});
