// Timers and effects with a real node, and a receiver on loopback.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import * as http from "node:http";
import { connect, createServer } from "node:net";
import { test } from "node:test";
import { Client, aggregate, processManager, t } from "troupe";
import { alarm } from "./alarm.js";
import { all, counter, setting, until, working } from "./bed.js";

const client = new Client();
const text = '"}, <é>\n\\';

async function listing(id: string, by = client) {
  const found = await by.query("$timers", "all", "Timers", { entity: `alarm/${id}` });
  const { items = [], now_ms } = found as { items?: { name: string; due_ms: unknown }[]; now_ms: unknown };
  return { timers: Object.fromEntries(items.map((item) => [item.name, Number(item.due_ms)])), nowMs: Number(now_ms) };
}

async function events(id: string, count: number) {
  await until(async () => (await all(client.events(alarm, id)).catch(() => [])).length >= count);
  return all(client.events(alarm, id));
}

const said = async (id: string) => (await client.state(alarm, id)).state.words;

test("a timer fires unless it is replaced or cleared", async () => {
  await working([alarm], async () => {
    const [far, soon] = [Date.UTC(2200, 0), Date.now() + 100];
    await client.send(alarm, "a", "Set", { name: "replaced", word: "old", seconds: 3600 });
    await client.send(alarm, "a", "Set", { name: "cleared", word: "cleared", seconds: 3600 });
    await client.send(alarm, "a", "SetAt", { name: "far", at: new Date(far) });
    await client.send(alarm, "a", "Clear", { name: "cleared" });
    await client.send(alarm, "a", "SetAt", { name: "replaced", at: new Date(soon) });
    assert.ok((await events("a", 1))[0].timeMs >= soon);
    await client.send(alarm, "a", "Set", { name: "t", word: text, again: 1 });
    const [, last] = await events("a", 2);
    assert.deepEqual(await said("a"), ["replaced", text]);
    const { again, ...others } = (await listing("a")).timers;
    assert.deepEqual(others, { far });
    assert.ok(again >= last.timeMs + 3_600_000);
  });
});

test("timers that come due while no worker is there", async () => {
  const set = (id: string) => client.send(alarm, id, "Set", { name: "t", word: "fired", seconds: 0.3 });
  await working([alarm], () => Promise.all([set("b"), set("c")]));
  const clearing = client.send(alarm, "c", "Note", { word: "t" });
  const apart = new Client();
  await until(async () => {
    const listings = [await listing("b", apart), await listing("c", apart)];
    return listings.every(({ timers, nowMs }) => Object.values(timers).every((due) => due + 50 < nowMs));
  });
  await working([alarm], async () => {
    await events("b", 1);
    assert.deepEqual(await said("b"), ["fired"]);
    // Both wait for the next turn, the clear first. On a slow machine the timer was first, and may fire.
    const { seq } = await clearing;
    await client.send(alarm, "c", "Set", { name: "end", word: "end" });
    await events("c", seq + 1);
    assert.deepEqual(await said("c"), [...(seq > 1 ? ["fired"] : []), "t", "end"]);
  });
});

test("effects of a command and of a process manager have their outcomes", async () => {
  const requests = new Map<string, { headers: Record<string, unknown>; body: Buffer }>();
  const receiver = http.createServer((request, response) => {
    void all<Buffer>(request).then((parts) => {
      requests.set([request.method, request.url].join(" "), { headers: request.headers, body: Buffer.concat(parts) });
      response.writeHead(202).end("queued");
    });
  });
  await new Promise<void>((resolve) => receiver.listen(0, "127.0.0.1", resolve));
  const url = `http://127.0.0.1:${(receiver.address() as { port: number }).port}`;
  const source = counter("source");
  const body = Buffer.from([0, 255, 254]);
  const limits = { done: [200], within: { days: 30 }, timeout: { minutes: 1 } };
  const telling = processManager("telling").on(source, {
    Added: (_, { effect }) =>
      effect(alarm, "e", { url: `${url}/told`, body, ...limits, outcome: "Hear", data: { about: text } }),
  });
  await working([alarm, source, telling], async () => {
    await client.send(alarm, "d", "Call", { url: `${url}/called`, text });
    await client.send(source, "s", "Add", { n: 1 });
    const outcomes = [...(await events("d", 1)), ...(await events("e", 1))].map(({ data }) => data);
    const [called, told] = ["PUT /called", "POST /told"].map((line) => requests.get(line) ?? assert.fail(line));
    assert.deepEqual(
      [JSON.parse(called.body.toString()), called.headers["x-text"], called.headers["content-type"], told.body],
      [{ text }, "a b", "application/json", body],
    );
    const heard = (ok: boolean, { headers }: typeof told) => {
      return {
        about: text,
        ok,
        status: 202,
        body: "queued",
        key: headers["idempotency-key"],
      };
    };
    assert.deepEqual(outcomes, [heard(true, called), heard(false, told)]);
  }).finally(() => receiver.close().closeAllConnections());
});

test("an effect with a handled status is not parked", async () => {
  const receiver = http.createServer((_, response) => void response.writeHead(409).end("full"));
  await new Promise<void>((resolve) => receiver.listen(0, "127.0.0.1", resolve));
  const url = `http://127.0.0.1:${(receiver.address() as { port: number }).port}`;
  const trip = aggregate("trip", {
    state: {},
    commands: { Book: { handled: t.array(t.int) }, Hear: { ok: t.boolean } },
    events: { Heard: { ok: t.boolean } },
    decide: {
      Book: (_, { handled }, { effect }) => effect({ url, handled, outcome: "Hear" }),
      Hear: (_, outcome, { emit }) => emit("Heard", outcome),
    },
    evolve: { Heard: () => undefined },
  });
  const parked = () => execFileSync(setting("TROUPE"), ["effects", "list", "--parked"]).toString();
  await working([trip], async () => {
    for (const [id, handled] of Object.entries({ handled: [409], other: [404] })) {
      await client.send(trip, id, "Book", { handled });
      assert.deepEqual((await client.events(trip, id, { follow: true }).next()).value?.data, { ok: false });
    }
    await until(() => parked().includes("trip/other"));
    assert.ok(!parked().includes("trip/handled"));
  }).finally(() => receiver.close().closeAllConnections());
});

test("a node that does not say that it keeps timers is given none", async () => {
  const saying = Buffer.from(',"timers":true');
  const relay = createServer((near) => {
    const far = connect({ path: setting("NODE_SOCKET") }).unref();
    for (const socket of [near, far]) socket.on("error", () => undefined);
    near.unref().on("data", (chunk: Buffer) => far.write(chunk));
    far.on("data", (chunk: Buffer) => {
      const at = chunk.findIndex((_, i) => saying.equals(chunk.subarray(i, i + saying.length)));
      near.write(at < 0 ? chunk : chunk.fill(32, at, at + saying.length));
    });
  });
  relay.listen("older.sock").unref();
  const ring = (word: string, again = 0) => client.send(alarm, "f", "Ring", { word, again });
  const body = async () => {
    const failure = { code: "INTERNAL", message: /too old to store timers and effects/ };
    await Promise.all([ring("before"), assert.rejects(ring("lost", 1), failure), ring("after")]);
    assert.deepEqual([await said("f"), (await listing("f")).timers], [["before", "after"], {}]);
  };
  await working([alarm], body, { nodes: "ipc://older.sock" });
});
