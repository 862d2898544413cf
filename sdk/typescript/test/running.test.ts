// Slips, and the life of a worker, with a real node.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { dirname } from "node:path";
import { test } from "node:test";
import { BadRequest, Client, aggregate, processManager, refuse, t, versions, work } from "troupe";
import { all, counter, internal, range, setting, until, working } from "./bed.js";

const client = new Client();

function logger() {
  const lines: string[] = [];
  const add = (line: string) => lines.push(line);
  return { lines, log: { info: add, warn: add, error: add } };
}

test("what decide and answer change by mistake reaches no state, small or large", async () => {
  const type = aggregate("careless", {
    state: {
      until: t.date.default(new Date(0)),
      n: t.int.default(0),
      lines: t.array(t.object({ n: t.int })).default([]),
    },
    commands: { Fill: { count: t.int }, Renew: { rare: t.boolean } },
    events: { Filled: { n: t.int } },
    queries: { Show: {}, Clone: {}, Without: {} },
    decide: {
      Fill: (_, { count }, { emit }) => range(count).forEach((n) => emit("Filled", { n })),
      Renew(state, { rare }) {
        if (rare) state.until.setUTCFullYear(2030);
        if (rare) for (const object of [state, state.lines[0]]) (object as { n: number }).n++;
        refuse("not paid");
      },
    },
    evolve: { Filled: (state, line) => state.lines.push(line) },
    answer: {
      Show: ({ until, n, lines }) => [until.getTime(), n, lines[0].n, (lines as { n: number }[]).reverse()[1].n],
      Clone: (state) => structuredClone(state).lines.length,
      Without({ lines }) {
        const line = lines.find(({ n }) => n === 1);
        return [lines.findIndex((one) => one === line), lines.filter((one) => one !== line).length];
      },
    },
  });
  await working([type], async (logged) => {
    for (const count of [2, 900]) {
      const id = String(count);
      await client.send(type, id, "Fill", { count });
      await Promise.all(
        range(300).map((i) => assert.rejects(client.send(type, id, "Renew", { rare: i === 299 }), /not paid/)),
      );
      for (let i = 0; i < 2; i++) assert.deepEqual(await client.query(type, id, "Show"), [0, 0, 0, count - 2]);
      assert.equal(await client.query(type, id, "Clone"), count);
      assert.deepEqual(await client.query(type, id, "Without"), [1, count - 1]);
    }
    await logged(/Renew changed the state \(field until\)/);
    await logged(/Show changed the state \(field lines\)/);
  });
});

test("near misses of options and unusable filters are errors, and a harmless key is not", async () => {
  const open = (options: object) => client.send("account", "options", "Open", {}, options);
  for (const [key, meant] of [
    ["expectedVersion", "expected"],
    ["idempotencyKey", "commandId"],
    ["command_id", "commandId"],
    ["timeout", "timeoutMs"],
    ["singal", "signal"],
  ])
    await assert.rejects(open({ [key]: 1 }), { code: "BAD_REQUEST", message: new RegExp(`did you mean "${meant}"`) });
  assert.equal((await open({ user: "ann" })).seq, 1);
  assert.throws(() => new Client({ url: "tcp://127.0.0.1:1" } as never), /did you mean "nodes"/);
  await assert.rejects(work([counter("a")], { patience: 5 } as never), /did you mean "patienceMs"/);
  await assert.rejects(work(counter("a") as never), /expected a list/);
  await assert.rejects(client.state("account", "options", { at: 1 } as never), /did you mean "atSeq"/);
  await assert.rejects(all(client.events("account", "options", { tag: "a" } as never)), BadRequest);
  const filters = [
    { id: 7 },
    { id: "" },
    { id: null },
    { tag: 7 },
    { tag: [] },
    { tags: ["a"] },
    { shards: [] },
    { part: 0 },
    { type: "a" },
    { entityId: "a" },
  ];
  for (const filter of filters) await assert.rejects(all(client.feed(["account"], filter as never)), BadRequest);
  for (const types of [[""], [undefined], "account"])
    await assert.rejects(all(client.feed(types as never)), BadRequest);
});

test("a feed from the end has the events of commands that are sent before its first read", async () => {
  const feed = client.feed(["account"], { from: "end", follow: true });
  await client.send("account", "early", "Open");
  await client.send("account", "early", "Deposit", { amount: 1 });
  const first = feed.next();
  let read = false;
  void first.then(() => (read = true));
  await until(async () => read || !(await client.send("account", "early", "Deposit", { amount: 1 })));
  assert.equal((await first).value?.seq, 1);
});

test("the first call after work() is served, ready says when, and a second worker for a type is warned of", async () => {
  const ending = new AbortController();
  const { lines, log } = logger();
  const options = { signal: ending.signal, log, patienceMs: 60_000 };
  const workers = [];
  for (const type of range(5).map((i) => counter(`fresh${i}`))) {
    workers.push(work([type], options));
    const sent = await Promise.all(range(200).map(() => client.send(type, "a", "Add", { n: 1 })));
    assert.ok(sent.every(({ seq }, i) => seq === i + 1));
  }
  const again = work([counter("fresh0"), counter("awaited")], options);
  await again.ready;
  assert.match(execFileSync(setting("TROUPE"), ["types"]).toString(), /awaited/);
  assert.match(lines.join("\n"), /has a worker for fresh0 already/);
  ending.abort();
  await Promise.all([...workers, again]);
  await assert.rejects(work([counter("account")], { log }).ready, BadRequest);
});

test("a worker that was told to stop is no second worker", async () => {
  const lines: string[] = [];
  const add = (line: string) => lines.push(line);
  const workers = [];
  let ending: AbortController | undefined;
  while (workers.length < 2) {
    ending?.abort();
    ending = new AbortController();
    const worker = work([counter("reloaded")], { signal: ending.signal, log: { info: add, warn: add, error: add } });
    workers.push(worker);
    await worker.ready;
  }
  ending?.abort();
  await Promise.all(workers);
  assert.deepEqual(
    lines.filter((line) => line.includes("already")),
    [],
  );
});

test("calls that wait for a worker hold up no others", async () => {
  const [absent, present] = [counter("absent"), counter("present")];
  await working([absent], () => client.send(absent, "a", "Add", { n: 1 }));
  await working([present], async () => {
    // If a call had to wait for a message with a waiting call, the node would give that one up first.
    const given = { timeoutMs: 1900 };
    await client.send(present, "a", "Add", { n: 1 });
    // A busy machine may spoil a round. A client that holds calls up spoils every round.
    await until(async () => {
      let ended = 0;
      const wait = (id: number) => client.send(absent, `e${id}`, "Add", { n: 1 }, given).catch(() => ended++);
      const waiting = [];
      for (const id of range(4)) {
        waiting.push(wait(id));
        await client.send(present, "a", "Add", { n: 1 });
        await client.query("absent", "a", "Nothing").catch(() => undefined);
      }
      const overtook = ended === 0;
      await Promise.all(waiting);
      return overtook;
    });
  });
});

test("a trace is logged once with a count, and a slow command is named with the cure", async () => {
  const ending = new AbortController();
  const { lines, log } = logger();
  const type = counter("crashing");
  const running = work([type], { signal: ending.signal, log, patienceMs: 60_000 });
  await Promise.all(range(50).map((i) => assert.rejects(client.send(type, `e${i}`, "Crash"), /NaN/)));
  ending.abort();
  await running;
  assert.equal(lines.filter((line) => line.includes("    at ")).length, 1);
  assert.match(lines.join("\n"), /49 more like this: crashing\/e\d+: Crash/);
  const stop = () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 150);
  const slow = aggregate("slow", { state: {}, commands: { Stop: {} }, events: {}, decide: { Stop: stop }, evolve: {} });
  await working(
    [slow],
    async (logged) => {
      const sending = new AbortController();
      void client.send(slow, "a", "Stop", {}, { timeoutMs: 60_000, signal: sending.signal }).catch(() => undefined);
      await logged(/slow\/a: Stop took \d+ ms, but the turn timeout is 100 ms.*TROUPE_PATIENCE/);
      sending.abort();
    },
    { patienceMs: 100 },
  );
});

test("a state that is too large to read is no defect", async () => {
  const type = aggregate("huge", {
    state: { text: t.string.default("") },
    commands: { Grow: {} },
    events: { Grown: {} },
    decide: { Grow: (_, __, { emit }) => emit("Grown") },
    evolve: { Grown: (state) => (state.text = "x".repeat(13 << 20)) },
  });
  await working([type], async () => {
    await client.send(type, "a", "Grow");
    await assert.rejects(client.state(type, "a"), { name: "TooLarge", message: /has \d+ bytes.*use a query/ });
  });
});

test("a reader passes over fields of stored events that it does not know, and a consumer says so", async () => {
  const newer = aggregate("noted", {
    state: {},
    commands: { Do: {} },
    events: { Added: { n: t.int, note: t.string.optional() } },
    decide: { Do: (_, __, { emit }) => emit("Added", { n: 1, note: "new" }) },
    evolve: { Added: () => undefined },
  });
  await working([newer], () => client.send(newer, "a", "Do"));
  assert.deepEqual((await all(client.events(counter("noted"), "a")))[0].data, { n: 1 });
  const seen: unknown[] = [];
  await working(
    [processManager("apart").on(counter("noted"), { Added: (data) => seen.push(data) })],
    async (logged) => {
      await logged(/apart: this program lacks field note of event Added/);
      await until(() => seen.length > 0);
    },
  );
  assert.deepEqual(seen[0], { n: 1 });
});

test("a node that rejects the fields of releases gets the declaration without them", async () => {
  const field = Buffer.from('"language"');
  let hidden = 0;
  const relay = createServer((near) => {
    const far = connect({ path: setting("NODE_SOCKET") }).unref();
    for (const socket of [near, far]) socket.on("error", () => undefined);
    far.on("data", (chunk: Buffer) => near.write(chunk));
    near.unref().on("data", (chunk: Buffer) => {
      const at = chunk.findIndex((_, i) => field.equals(chunk.subarray(i, i + field.length)));
      if (at >= 0) hidden += chunk.write("x", at + 1);
      far.write(chunk);
    });
  });
  relay.listen("older.sock").unref();
  const type = counter("older");
  await working([type], () => client.send(type, "a", "Add", { n: 1 }), { nodes: "ipc://older.sock" });
  assert.equal(hidden, 1);
});

/** Runs a program with a worker, and returns its output and the signal that ended it. */
function program(body: string, env: Record<string, string> = {}): [string, string | null] {
  const here = dirname(process.argv[1]);
  const head = `import { work } from "${here}/../node_modules/troupe/dist/index.js"; import { counter } from "${here}/bed.js";`;
  writeFileSync("program.mjs", `${head}\n${body}`);
  const options = { env: { ...process.env, ...env }, stdio: "pipe", timeout: 60_000, killSignal: "SIGKILL" } as const;
  try {
    return [execFileSync(process.execPath, ["program.mjs"], options).toString().trim(), null];
  } catch (error) {
    const { stdout, stderr, signal } = error as { stdout: Buffer; stderr: Buffer; signal: string | null };
    return [(signal ? stdout : stderr).toString().trim(), signal];
  }
}

test("SIGTERM ends a process that also has a server, unless the program handles it", () => {
  const serving = `const server = (await import("node:http")).createServer().listen(0, "127.0.0.1");
    const worker = work([counter("signalled")]);`;
  const ending = `await worker.ready; process.kill(process.pid, "SIGTERM"); await worker; console.log("bye");`;
  assert.deepEqual(program(serving + ending), ["bye", "SIGTERM"]);
  const handling = `process.once("SIGTERM", () => setTimeout(() => server.close(), 1500));`;
  assert.deepEqual(program(handling + serving + ending), ["bye", null]);
});

test("a rehearsal overrides the nodes and the token, and bad settings and a rejection end the worker", () => {
  const body = `const worker = work([counter("rehearsed")], { nodes: "ipc://nobody.sock", token: "none such" });
    await worker.ready; console.log("ready"); process.exit();`;
  const TROUPE_REHEARSAL = setting("TROUPE_URL");
  assert.deepEqual(program(body, { TROUPE_REHEARSAL, TROUPE_PATIENCE: "600", TROUPE_RELEASE: "v2" }), ["ready", null]);
  assert.deepEqual(program(body, { TROUPE_REHEARSAL, TROUPE_PATIENCE: "9 min 30S" }), ["ready", null]);
  assert.match(program(body, { TROUPE_REHEARSAL, TROUPE_PATIENCE: "5M" })[0], /TROUPE_PATIENCE: expected seconds/);
  assert.match(program(body, { TROUPE_REHEARSAL, TROUPE_PATIENCE: "long" })[0], /TROUPE_PATIENCE: expected seconds/);
  assert.match(program(`await work([counter("account")]);`)[0], /BadRequest: .*account/);
});

test("a worker that is rejected does not say that it retries", async () => {
  const { lines, log } = logger();
  const saga = processManager("unadmitted").on(counter("account"), { Added: () => undefined });
  await assert.rejects(work([counter("account"), saga], { log }), BadRequest);
  assert.equal(
    lines.find((line) => line.includes("retrying")),
    undefined,
  );
});

test("a declaration has the details of every field, and digests that follow their own code", async () => {
  const declaring = await internal("declare");
  const fields = {
    at: t.array(t.date).default([]),
    big: t.bigint,
    grid: t.record(t.array(t.int.nullable())),
    pay: t.union("by", { card: { last: t.string }, cash: {} }),
  };
  const declared = ({ least = 0, factor = 1, cents = 100 }) => {
    const scaled = (n: number) => n * factor;
    const Paid = versions({ euros: t.int }).next({ n: t.int }, ({ euros }) => ({ n: euros * cents }));
    const type = aggregate("declared", {
      state: { total: t.int.default(0) },
      commands: { Pay: fields },
      events: { Paid, Reset: {} },
      decide: { Pay: ({ total }, _, { emit }) => (total < least ? refuse("no") : emit("Reset")) },
      evolve: { Paid: (state, { n }) => (state.total += scaled(n)), Reset: (state) => (state.total = 0) },
    });
    const rules = (type as never)["rules"];
    const declaration = declaring.declare(rules, { label: "", code: declaring.inspectCode(rules) });
    return JSON.parse(JSON.stringify(declaration, (_, value: unknown) => (value === false ? undefined : value))) as {
      code: string;
      events: { older: string[]; evolve_code: number; upcast_code: number }[];
      messages: { name: string; fields: object[] }[];
    };
  };
  const first = declared({});
  const shape = (name: string) => first.messages.find((message) => message.name === name)?.fields;
  assert.deepEqual(shape("Pay"), [
    { name: "at", type: "string", repeated: true, optional: true, default_json: "[]", format: "date-time" },
    { name: "big", type: "int64", format: "bigint" },
    {
      name: "grid",
      type: "any",
      map: true,
      item: { type: "any", repeated: true, item: { type: "int64", nullable: true } },
    },
    { name: "pay", type: "any", choices: [{ type: "PayPayCard" }, { type: "PayPayCash" }] },
  ]);
  assert.deepEqual(shape("PayPayCash"), [{ name: "by", type: "string", constants: ['"cash"'] }]);
  assert.deepEqual(shape(first.events[0].older[0]), [{ name: "euros", type: "int64" }]);
  const digests = ({ code, events }: typeof first) => [
    code,
    events[0].evolve_code,
    events[0].upcast_code,
    events[1].evolve_code,
  ];
  const changed = (settings: object) => digests(declared(settings)).map((digest, i) => digest !== digests(first)[i]);
  assert.deepEqual(changed({}), [false, false, false, false]);
  assert.deepEqual(changed({ least: 1 }), [true, false, false, false]);
  assert.deepEqual(changed({ factor: 2 }), [true, true, false, false]);
  assert.deepEqual(changed({ cents: 10 }), [true, true, true, false]);
});
