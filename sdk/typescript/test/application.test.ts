// Metadata, named refusals, preconditions, lists of entities and schedules, with both clients and the test kit.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { BadRequest, Client, NotFound, Refused, Timeout, TooLarge, Unknown, processManager } from "troupe";
import type { Envelope } from "troupe";
import * as web from "troupe/browser";
import { contract } from "troupe/contract";
import { given, reacts, sends } from "troupe/testing";
import { all, range, setting, until, working } from "./bed.js";

const { EntityExists, EntityNotFound, aggregate, refusal, refuse, t } = web;
const Short = refusal("Short", { left: t.int, at: t.date, note: t.string.default("") });
const at = new Date(Date.UTC(2030, 0));

const shelf = aggregate("shelf", {
  state: { left: t.bigint.default(0n) },
  commands: { Open: {}, Put: { n: t.bigint }, Take: { n: t.int, why: t.string.default("") }, Say: { why: t.string } },
  events: { Opened: { user: t.string }, Put: { n: t.bigint } },
  queries: { Echo: { text: t.string.nullable(), any: t.json, list: t.array(t.int), at: t.date } },
  replies: {
    Put: { left: t.bigint },
    Echo: { text: t.string.nullable(), any: t.json, list: t.array(t.int), at: t.date },
  },
  mustBeNew: ["Open"],
  mustExist: ["Put", "Take"],
  decide: {
    Open: (_, __, { timer, metadata }) =>
      timer("fill", { days: 1 }, "Put", { n: 1n }).emit("Opened", { user: metadata.user ?? "nobody" }),
    Put({ left }, { n }, { emit }) {
      emit("Put", { n });
      return { left: left + n };
    },
    Take({ left }, { why }) {
      throw new Short(why || "too few", { left: Number(left), at, note: "a [b" });
    },
    Say: (_, { why }) => refuse(why),
  },
  evolve: { Opened: () => undefined, Put: (state, { n }) => (state.left += n) },
  answer: { Echo: (_, query) => query },
});

const copier = processManager("copier").on(shelf, {
  async Opened(_, { id, send, metadata }) {
    if (id !== "original") return;
    await send(shelf, "copy", "Open");
    try {
      await send(shelf, "copy", "Take", { n: 1 });
    } catch (error) {
      if (!(error instanceof Short)) throw error;
      await send(
        shelf,
        "copy",
        "Put",
        { n: 2n },
        { metadata: { ...metadata, user: undefined, why: error.fields.note } },
      );
    }
  },
});

const url = setting("NODE_HTTP");
const client = new Client();
const page = new web.Client(url);
const respond = (status: number, body: string) => ({ status, headers: { get: () => null }, text: async () => body });

test("troupe/browser imports no module of Node.js", () => {
  const files = new Set(["./browser.js", "./contract.js"]);
  for (const file of files) {
    assert.match(file, /^\.\//);
    const text = readFileSync(`${process.argv[1].replace(/[^/]*$/, "")}../node_modules/troupe/dist/${file}`, "utf8");
    for (const [, name] of text.matchAll(/^(?:import|export) (?:[^;]* from )?"(.*)";/gm)) files.add(name);
    assert.ok(!/^(?:export )?const \w+ = (?:Buffer|process)\./m.test(text), `${file} needs Node.js to load`);
  }
  assert.ok(files.has("./rules.js"));
});

// Programs of earlier releases build these by hand, without metadata.
type Earlier<T> = Omit<T, "metadata">;
export const asEnvelope = (built: Earlier<Envelope>): Envelope => built;
export const asContext = (built: Earlier<web.DecideContext>): web.DecideContext => built;

test("the test kit knows metadata, named refusals and preconditions", async () => {
  const opened = given(shelf)
    .with({ id: "original", metadata: { user: "ann" } })
    .when("Open");
  opened
    .emits({ Opened: { user: "ann" } })
    .when("Open")
    .refuses(EntityExists);
  given(shelf).when("Put", { n: 1n }).refuses(EntityNotFound).refuses("shelf/test does not exist");
  const taken = opened.when("Take", { n: 1 }).refuses(new Short("too few", { left: 0, at, note: "a [b" }));
  assert.throws(() => taken.refuses(EntityExists), { message: /expected EntityExists, found: too few \[Short/ });
  const expected = (user: string) => [
    sends(shelf, "copy", "Open", {}, { metadata: { user } }),
    sends(shelf, "copy", "Take", { n: 1 }, { refused: new Short("no", { left: 0, at, note: "x" }) }),
    sends(shelf, "copy", "Put", { n: 2n }, { metadata: { why: "x" } }),
  ];
  await reacts(copier, opened, expected("ann"));
  await assert.rejects(reacts(copier, opened, expected("bob")), { message: /the metadata of Open differs/ });
  const users: unknown[] = [];
  const watcher = processManager("watcher").on(shelf, { Put: (_, { metadata }) => users.push(metadata.user) });
  await reacts(watcher, opened.with({ metadata: { user: "bob" } }).after({ days: 1 }), []);
  assert.equal(users[0], "ann");

  const define = (more: object) => () =>
    aggregate("x", { state: {}, commands: { A: {} }, events: {}, decide: { A: () => undefined }, evolve: {}, ...more });
  assert.throws(define({ mustExist: ["B"] }), { message: /mustExist: x has no command B/ });
  assert.throws(define({ mustExist: "A" }), { message: /expected a list of commands/ });
  assert.throws(define({ mustExist: ["A"], mustBeNew: ["A"] }), { message: /A is in both/ });
  assert.throws(() => new Short("no", { left: 0.5, at }), { message: /Short: field left/ });
});

test("both clients give the same results and errors", () =>
  working([shelf], async () => {
    for (const [id, one] of Object.entries({ "rpc.1": client as unknown as web.Client, "web/é?#%": page })) {
      await assert.rejects(one.send(shelf, id, "Put", { n: 1n }), EntityNotFound);
      await assert.rejects(one.state(shelf, id), NotFound);
      const metadata = { user: "Zoë 🙂\n\x7f" };
      assert.equal((await one.send(shelf, id, "Open", {}, { expected: 0, metadata })).reply, undefined);
      await assert.rejects(one.send(shelf, id, "Open"), EntityExists);
      await assert.rejects(one.send(shelf, id, "Take", { n: 1 }), {
        name: "Short",
        message: "too few",
        fields: { left: 0, at, note: "a [b" },
        reply: undefined,
      });
      await assert.rejects(one.send(shelf, id, "Take", { n: 1, why: "é".repeat(300) }), {
        kind: "Short",
        message: /^é+$/,
      });
      await assert.rejects(one.send(shelf, id, "Say", { why: "no [Short {}]" }), {
        name: "Refused",
        message: "no [Short {}]",
      });
      const put = (options: web.SendOptions) => one.send(shelf, id, "Put", { n: 2n ** 60n + 1n }, options);
      const sent = await put({ commandId: "é 1" });
      assert.deepEqual([sent.reply, sent.seq, sent.repeated], [{ left: 2n ** 60n + 1n }, 2, false]);
      assert.deepEqual(await put({ commandId: "é 1" }), { ...sent, repeated: true });
      await assert.rejects(one.send(shelf, id, "Put", { n: 1n }, { commandId: "é 1" }), BadRequest);
      await assert.rejects(put({ expected: 1 }), { name: "Conflict", seq: 2 });
      await assert.rejects(put({ metadata: { user: 7 as never } }), { message: /metadata: user: expected a string/ });
      await assert.rejects(put({ metadata: new Map() as never }), BadRequest);
      await assert.rejects(put({ metadata: { user: "é".repeat(1024) } }), TooLarge);
      await assert.rejects(one.send("shelf", id, "Put", { m: 1 }), { name: "BadRequest", message: /^field [mn]: / });
      const query = { text: "12&+ é", any: "12", list: [1, 2], at };
      assert.deepEqual(await one.query(shelf, id, "Echo", query), query);
      assert.deepEqual(await one.state(shelf, id), { state: { left: 2n ** 60n + 1n }, seq: 2 });
      assert.equal((await one.state(shelf, id, { atSeq: 1 })).state.left, 0n);
      await assert.rejects(one.state(shelf, id, { atTime: new Date(1) }), NotFound);
      const events = await all(one.events(shelf, id));
      assert.deepEqual(
        events.map((event) => [event.name, event.data, event.metadata]),
        [
          ["Opened", metadata, metadata],
          ["Put", { n: 2n ** 60n + 1n }, {}],
        ],
      );
      assert.equal((await all(one.feed([shelf], { id }))).length, 2);
    }
    const fields = [
      { name: "text", type: "string" },
      { name: "any", type: "any" },
      { name: "list", type: "int64", repeated: true },
      { name: "at", type: "string" },
    ];
    const generated = contract({
      name: "shelf",
      queries: [{ name: "Echo", message: "E" }],
      messages: [{ name: "E", fields }],
    });
    const echo = { text: "1", any: "1", list: [1], at: at.toISOString() };
    assert.deepEqual(await page.query(generated, "rpc.1", "Echo", echo), echo);
    await assert.rejects(page.send(shelf, "..", "Open"), { name: "BadRequest", message: /part of a URL/ });
    await assert.rejects(page.query(shelf, "rpc.1", "Echo", { text: null, any: 1, list: [], at }), BadRequest);
  }));

test("a process manager passes metadata on, and catches a named refusal", () =>
  working([shelf, copier], async () => {
    const sent = await client.send(shelf, "original", "Open", {}, { metadata: { user: "ann", tenant: "t" } });
    await client.waitFor(copier, sent, { timeoutMs: 120_000 });
    assert.deepEqual(
      (await all(client.events(shelf, "copy"))).map(({ metadata }) => metadata),
      [
        { user: "ann", tenant: "t" },
        { tenant: "t", why: "a [b" },
      ],
    );
  }));

test("entities are listed in pages", async () => {
  const ids = range(1005).map((i) => `list-${String(i).padStart(4, "0")}`);
  await Promise.all(ids.map((id) => client.send("account", id, "Open")));
  for (const one of [client, page]) {
    assert.deepEqual(
      await all(one.entities("account", { prefix: "list-" })),
      ids.map((id) => ({ id, seq: 1 })),
    );
    const second = await one.entityPage("account", { after: ids[0], limit: 1 });
    assert.deepEqual(second, { entities: [{ id: ids[1], seq: 1 }], next: ids[1] });
    await assert.rejects(one.entityPage("account", { prefix: 7 as never }), BadRequest);
    await assert.rejects(all(one.entities("account", { limit: 1 } as never)), BadRequest);
  }
});

test("schedules are added, operated and removed", () =>
  working([shelf], async () => {
    const { schedules } = client;
    await client.send(shelf, "a/b", "Open");
    const added = await schedules.add(
      "fill",
      "0 0 29 feb *",
      shelf,
      "a/b",
      "Put",
      { n: 5n },
      { missed: "skip", metadata: { user: "cron" } },
    );
    const { type, id, data, missed, state, next, last } = added;
    assert.deepEqual([type, id, data, missed, state, last], ["shelf", "a/b", { n: 5 }, "skip", "waiting", undefined]);
    assert.match(next?.toISOString() ?? "", /-02-29T00:00/);
    assert.deepEqual(await schedules.list(), [added]);
    assert.equal((await schedules.pause("fill")).state, "paused");
    await schedules.run("fill");
    await until(async () => (await client.state(shelf, "a/b")).state.left === 5n);
    assert.deepEqual((await all(client.events(shelf, "a/b")))[1].metadata, { user: "cron" });
    assert.equal((await schedules.resume("fill")).state, "waiting");
    await assert.rejects(schedules.add("x", "now and then", shelf, "a", "Open"), BadRequest);
    await schedules.remove("fill");
    await assert.rejects(schedules.pause("fill"), NotFound);
    assert.deepEqual(await schedules.list(), []);
  }));

test("over lost responses a command takes effect once, and a follower gets each event once", () =>
  working([shelf], async () => {
    const seen = new Set<string>();
    // Each request loses its first response, after the node has handled it.
    const lossy: web.Fetch = async (target, init) => {
      const response = await fetch(target, init);
      const key = `${target} ${init.headers["Idempotency-Key"]}`;
      if (seen.has(key)) return response;
      await response.text();
      if (seen.add(key).size % 2) throw new TypeError("Failed to fetch");
      return respond(502, "<html>");
    };
    const flaky = new web.Client({ url, fetch: lossy, timeoutMs: 120_000 });
    const stop = new AbortController();
    const { signal } = stop;
    const events = flaky.events(shelf, "lossy", { follow: true, signal });
    const feed = flaky.feed([shelf, "account"], { from: "end", follow: true, signal });
    for (const seq of [1, 2, 3]) {
      const next = events.next();
      const sent = await (seq === 1
        ? flaky.send(shelf, "lossy", "Open")
        : flaky.send(shelf, "lossy", "Put", { n: 1n }));
      assert.deepEqual([sent.seq, sent.repeated], [seq, true]);
      assert.deepEqual([(await next).value?.seq, (await feed.next()).value?.seq], [seq, seq]);
    }
    const unsure = await flaky.send(shelf, "lossy", "Open").catch((error: unknown) => error);
    assert.ok(unsure instanceof Unknown && unsure.cause instanceof Refused && unsure.commandId);
    const waiting = events.next();
    stop.abort(new RangeError("enough"));
    await assert.rejects(waiting, RangeError);
  }));

test("the browser client explains what is not a node, and sends the current token", async () => {
  const tokens: string[] = [];
  const answering = (status: number, body: string, timeoutMs = 60_000) =>
    new web.Client({
      url,
      timeoutMs,
      token: async () => `t${tokens.length}`,
      fetch: async (_, { headers }) => (tokens.push(headers.Authorization), respond(status, body)),
    }).send(shelf, "a", "Open");
  await assert.rejects(answering(200, "<!doctype html>"), { name: "BadRequest", message: /not with a node's JSON/ });
  await assert.rejects(answering(401, '{"error":"no token"}'), { name: "Unauthenticated", message: "no token" });
  assert.deepEqual(tokens, ["Bearer t0", "Bearer t1"]);
  await assert.rejects(answering(503, '{"error":"no worker"}', 50), { name: "Unavailable", message: "no worker" });
  await assert.rejects(answering(503, "<html>", 50), Timeout);
  assert.throws(() => new web.Client(setting("TROUPE_URL")), { message: /url: expected an address/ });
});
