// Transactions and unique values on a real node, with both clients and in process managers.
import assert from "node:assert/strict";
import { test } from "node:test";
import Database from "better-sqlite3";
import { Client, Refused, part, processManager, projection, sqlite, unique } from "troupe";
import * as web from "troupe/browser";
import { all, counter, range, setting, working } from "./bed.js";
import { Overdrawn, transfer, wallet } from "./wallet.js";

const client = new Client();
const clients = { rpc: client as unknown as web.Client, web: new web.Client(setting("NODE_HTTP")) };
const tally = counter("tally");
const fill = (id: string, amount: number) => client.send(wallet, id, "Fill", { amount });
const balances = (...ids: string[]) =>
  Promise.all(ids.map(async (id) => (await client.state(wallet, id)).state.balance));
const at = (index: number, id: string, type = "wallet") => ({ index, type, id });

for (const [name, one] of Object.entries(clients)) {
  // The first part is the one that the node decides last.
  const [a, b] = [`${name}/é`, `${name}/z`];

  test(`${name}: all parts take effect once, or none does`, () =>
    working([wallet, tally], async () => {
      await Promise.all([fill(a, 10), fill(b, 1)]);
      const parts = [...transfer(a, b, 3), part(tally, name, "Add", { n: 1, times: 2 })] as const;
      const options = { commandId: "first", metadata: { user: "änn" } };
      const sent = await one.together(parts, options);
      assert.deepEqual(
        sent.map(({ reply, seq, events, commandId, repeated }) => [reply, seq, events, commandId, repeated]),
        [
          [{ left: 7n }, 2, 1, "first", false],
          [undefined, 2, 1, "first", false],
          [{ total: 2 }, 2, 2, "first", false],
        ],
      );
      const again = sent.map((result) => ({ ...result, repeated: true }));
      assert.deepEqual(await one.together(parts, options), again);

      const events = [...(await all(one.events(wallet, a))), ...(await all(one.feed([tally], { id: name })))];
      const [alone, ...joint] = events;
      assert.ok(!("together" in alone) && !("togetherEvents" in alone));
      assert.match(joint[0].together ?? "", /^[\da-f]{32}$/);
      const marks = joint.map(({ together, togetherEvents, metadata }) => [together, togetherEvents, metadata.user]);
      assert.deepEqual(marks, Array(3).fill([joint[0].together, 4, "änn"]));

      const refused = one.together(transfer(a, b, 9), { commandId: "second" });
      await assert.rejects(refused, Overdrawn);
      await assert.rejects(refused, {
        part: at(0, a),
        fields: { missing: 2 },
        reply: { left: 1n },
        commandId: "second",
      });
      const stale = one.together([parts[0], part(wallet, b, "Check", {}, { expected: 0 })]);
      await assert.rejects(stale, { code: "CONFLICT", part: at(1, b), seq: 2 });
      const unknown = one.together([parts[0], part("wallet", b, "Dance")]);
      await assert.rejects(unknown, { code: "NOT_FOUND", part: at(1, b) });
      const malformed = one.together([parts[0], part("wallet", b, "Deposit", { amount: "one" })]);
      await assert.rejects(malformed, { code: "BAD_REQUEST", part: at(1, b) });
      const nameless = one.together(transfer(a, "", 1));
      await assert.rejects(nameless, { code: "BAD_REQUEST", part: at(1, "") });
      assert.deepEqual(await balances(a, b), [7, 4]);

      const [, condition] = await one.together([parts[0], part(wallet, b, "Check", {}, { expected: 2 })]);
      assert.deepEqual([condition.seq, condition.events, ...(await balances(a))], [2, 0, 4]);
    }));

  test(`${name}: a command that is never alone is rejected alone, also as the only part`, () =>
    working([wallet], async () => {
      const message = /the command Deposit of wallet must not be sent alone/;
      await assert.rejects(one.send(wallet, b, "Deposit", { amount: 1 }), { code: "BAD_REQUEST", message });
      await assert.rejects(one.together([transfer(a, b, 1)[1]]), { code: "BAD_REQUEST", message, part: at(0, b) });
      const [{ seq }] = await one.together([part(wallet, `${name}/only`, "Fill", { amount: 1 }, { expected: 0 })]);
      assert.equal(seq, 1);
    }));

  test(`${name}: a slip names its place and its cause`, async () => {
    const [out, into] = transfer("x", "y", 1);
    const rejects = (parts: unknown, message: RegExp, options?: unknown) =>
      assert.rejects(one.together(parts as [], options as never), { code: "BAD_REQUEST", message });
    await rejects(out, /together: expected a list/, into);
    await rejects([], /expected 1 to 8 parts, found 0/);
    await rejects(Array(9).fill(out), /expected 1 to 8 parts, found 9/);
    await rejects([out, [into]], /part 1: .* spread a list/);
    await rejects([out, Promise.resolve()], /part 1: .* a promise/);
    await rejects([out, into, out], /parts 0 and 2 are both for wallet\/x/);
    await rejects([out, part(wallet, "y", "Deposit", { amount: 0.5 })], /part 1: .*amount/);
    await rejects([out, part(wallet, 5 as never, "Check")], /part 1: id: expected text/);
    await rejects([out, part(wallet, "y", "Check", {}, { commandId: "" } as never)], /part 1: .*no option "commandId"/);
    await rejects([out, into], /together: no option "expected"/, { expected: 1 });
  });
}

test("concurrent transfers in both directions keep the sum, and overdraw no wallet", () =>
  working([wallet], async () => {
    const ids = range(4).map((i) => `ring${i}`);
    await Promise.all(ids.map((id) => fill(id, 10)));
    const expected = ids.map(() => 10);
    const move = async (i: number) => {
      const [from, to, amount] = [i % 4, (i + 1 + (i % 3)) % 4, 1 + (i % 11)];
      await client.together(transfer(ids[from], ids[to], amount));
      expected[from] -= amount;
      expected[to] += amount;
    };
    await Promise.all(range(60).map((i) => move(i).catch((error) => assert.ok(error instanceof Overdrawn))));
    assert.deepEqual(await balances(...ids), expected);
    assert.ok(Math.min(...expected) >= 0);
  }));

test("the results are positions, and projections and process managers see which events belong together", async () => {
  const seen: unknown[] = [];
  const watcher = processManager("watcher").on(wallet, {
    Changed: (_, { id, together, togetherEvents }) =>
      id.startsWith("seen") && together && seen.push({ n: togetherEvents, together }),
  });
  const marks = projection("marks", { create: "CREATE TABLE marks (id TEXT, together TEXT, n INT)" })
    .on(wallet, {
      Changed: (_, { id, sql, together, togetherEvents }) =>
        together && sql`INSERT INTO marks VALUES (${id}, ${together}, ${togetherEvents})`,
    })
    .into(sqlite(new Database(":memory:")));
  await working([wallet, watcher, marks], async () => {
    await fill("seen1", 1);
    const sent = await client.together(transfer("seen1", "seen2", 1));
    assert.equal((await client.state(wallet, "seen2", { stale: true, after: sent[1] })).state.balance, 1);
    await Promise.all([client.waitFor(watcher, sent), marks.reached(sent)]);
    const [{ together, shard, offset }] = await all(client.events(wallet, "seen2"));
    assert.deepEqual([sent[1].shard, sent[1].offset], [shard, offset]);
    const expected = Array(2).fill({ n: 2, together });
    assert.deepEqual(seen, expected);
    assert.deepEqual(await marks.sql`SELECT n, together FROM marks WHERE id LIKE 'seen%'`, expected);
  });
});

test("a process manager's transactions take effect once, and every run gets the same outcomes", async () => {
  const source = counter("payday");
  const runs: unknown[][] = [];
  const blamed = (error: unknown) => (error instanceof Refused ? [error.name, error.part] : error);
  const manager = processManager("payday").on(source, {
    async Added(_, { send }) {
      const outcomes = [
        await send.together(transfer("pm2", "pm1", 2)),
        await send.together(transfer("pm2", "pm1", 50)).catch(blamed),
        await send.together(transfer("pm2", "z\n", 1)).catch(blamed),
        await send.together(transfer("pm2", "x".repeat(129), 1)).catch(blamed),
        await send.together([part(wallet, "pm1", "Fill", { amount: 10 })]),
      ];
      await send(wallet, "pm2", "Fill", { amount: 100 }); // The refused transfer would now be accepted.
      if (runs.push(outcomes) === 1) throw new Error("the worker is lost");
    },
  });
  await working([source, wallet, manager], async () => {
    await fill("pm2", 5);
    await client.waitFor(manager, await client.send(source, "a", "Add", { n: 1 }, { metadata: { user: "ann" } }));
    const outcomes = [
      [{ left: 3n }, undefined],
      ["Overdrawn", at(0, "pm2")],
      ["Refused", at(1, "z\n")],
      ["Refused", at(1, "x".repeat(129))],
      [undefined],
    ];
    assert.deepEqual(runs, [outcomes, outcomes]);
    assert.deepEqual(await balances("pm1", "pm2"), [12, 103]);
    assert.equal((await all(client.events(wallet, "pm1")))[0].metadata.user, "ann");
  });
});

test("a unique value has one owner, and is renamed in one step", async () => {
  const username = unique("username", { key: "secret" });
  const owner = (value: string) => client.query(username, username.id(value), "Owner");
  await working([username, tally], async () => {
    const register = (id: string) => client.together([username.claim("Ann", id), part(tally, id, "Add", { n: 1 })]);
    const tries = await Promise.allSettled(range(8).map((i) => register(`user${i}`)));
    const winner = `user${tries.findIndex(({ status }) => status === "fulfilled")}`;
    assert.deepEqual(await all(client.entities(tally, { prefix: "user" })), [{ id: winner, seq: 1 }]);
    assert.equal(await owner(" ANN"), winner);

    await client.together([username.claim("bob", "other")]);
    const taken = { message: "the username is taken", part: at(1, username.id("bob"), "username") };
    await assert.rejects(client.together(username.rename("ann", "Bob", winner)), taken);
    await assert.rejects(client.together([username.release("ann", "other")]), /does not belong to this owner/);
    const [same] = await client.together(username.rename("ann", "ANN", winner));
    assert.equal(same.events, 0);
    await client.together(username.rename("ann", "cy", winner));
    assert.deepEqual(await Promise.all(["ann", "bob", "cy"].map(owner)), [null, "other", winner]);
    const events = await all(client.events("username", username.id("ann")));
    assert.deepEqual(
      events.map(({ name, data }) => JSON.stringify({ [name]: data })),
      [`{"Claimed":{"owner":"${winner}"}}`, '{"Released":{}}'],
    );
  });
});
