import assert from "node:assert/strict";
import { connect, createServer } from "node:net";
import { test } from "node:test";
import { BadRequest, Client, Gone, NotFound, Timeout, Unavailable } from "troupe";
import { all, range, setting } from "./bed.js";

const client = new Client();

test("an aggregate in C is called by name, and errors have their class", async () => {
  const deposit = (amount: unknown, options = {}) => client.send("account", "a", "Deposit", { amount }, options);
  await assert.rejects(client.query("account", "a", "Balance"), NotFound);
  await client.send("account", "a", "Open", {}, { expected: 0 });
  const sent = await deposit(5);
  assert.deepEqual(await deposit(5, { commandId: sent.commandId }), { ...sent, repeated: true });
  await assert.rejects(client.send("account", "a", "Open"), { name: "Refused", reply: { balance: 5 } });
  await assert.rejects(deposit(1, { expected: 0 }), { name: "Conflict", seq: 2 });
  await assert.rejects(deposit("x".repeat(2 << 20)), {
    name: "TooLarge",
    message: /2097165 bytes; the limit is 262144/,
  });
  await assert.rejects(client.send("account", "\ud800", "Open"), BadRequest);
  assert.deepEqual(await client.query("account", "a", "Balance", {}, { stale: true, after: sent }), { balance: 5 });
  assert.equal((await client.view("bank_totals", "totals", {}, { position: sent })).rows[0].total, 5);
  await assert.rejects(client.view("bank_totals", "totals", {}, { position: "0:999999", timeoutMs: 200 }), Timeout);
  assert.deepEqual((await deposit(2n ** 60n)).reply, { balance: String(2n ** 60n + 5n) });
  assert.equal((await client.state("account", "a", { atSeq: 2 })).seq, 2);
  await assert.rejects(client.state("account", "a", { atTime: new Date(1) }), NotFound);
  assert.deepEqual(
    (await client.types("account")).map(({ name }) => name),
    ["account"],
  );
  assert.equal((await client.cluster()).shards, 4);
});

test("calls keep their order, and a feed that is taken up anywhere skips nothing", async () => {
  await client.send("account", "b", "Open");
  const sent = await Promise.all(range(2500).map(() => client.send("account", "b", "Deposit", { amount: 1 })));
  assert.ok(sent.every(({ seq }, i) => seq === i + 2));
  assert.equal((await all(client.events("account", "b", { from: 2 }))).length, 2500);
  const feed = (from = "") => all(client.feed(["account"], { id: "b", from }));
  const events = await feed();
  for (const { position, seq } of [events[5], events[2400]])
    assert.ok((await feed(position)).some((event) => event.seq === seq + 1));
  assert.deepEqual(await feed(events[2500].position), []);
  await assert.rejects(all(client.feed([], { from: "f2.ffffff-123456" })), Gone);
});

test("a long poll holds up no command, and ends at its signal", async () => {
  const ending = new AbortController();
  const events = client.events("account", "c", { follow: true, signal: ending.signal });
  const [first] = await Promise.all([events.next(), client.send("account", "c", "Open")]);
  assert.ok(!first.done && first.value.name === "AccountOpened");
  const second = events.next();
  setImmediate(() => ending.abort(new Error("enough")));
  await assert.rejects(second, /enough/);
});

test("a command whose answer is lost takes effect once, and its refusal is kept", async () => {
  let loses = false;
  const relay = createServer((near) => {
    const far = connect({ path: setting("NODE_SOCKET") }).unref();
    near.unref().on("data", (chunk: Buffer) => far.write(chunk));
    far.on("data", (chunk: Buffer) => {
      if (loses) near.destroy();
      else near.write(chunk);
      loses = false;
    });
  });
  relay.listen("relay.sock").unref();
  const relayed = new Client("ipc://nobody.sock, ipc://relay.sock");
  const deposit = () => relayed.send("account", "d", "Deposit", { amount: 1 }, { commandId: "early" });
  await relayed.status();
  loses = true;
  await assert.rejects(deposit(), /not open/);
  loses = true;
  assert.equal((await relayed.send("account", "d", "Open")).repeated, true);
  await assert.rejects(deposit(), /not open/);
  relayed.close();
  await assert.rejects(relayed.status(), Unavailable);
  await assert.rejects(new Client("ipc://nobody.sock").status({ timeoutMs: 50 }), Unavailable);
});
