import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { Client, processManager } from "troupe";
import { Progress } from "../node_modules/troupe/dist/progress.js";
import { all, counter, range, setting, until, working } from "./bed.js";

const client = new Client();
const amounts = async (type: string, id: string) =>
  (await all(client.events(counter(type), id))).map(({ data }) => "n" in data && data.n);

test("command ids are those of the process managers in the node", async () => {
  for (const id of ["a", "b"]) await client.send("account", id, "Open");
  await client.send("account", "a", "Deposit", { amount: 1 });
  await client.send("account", "a", "Transfer", { to: "b", amount: 1 });
  const [debit] = await all(client.events("account", "a", { from: 3 }));
  const credit = await client.events("account", "b", { from: 2, follow: true }).next();
  assert.equal(
    new Progress("transfers", client).commandId(debit, 0).toString("hex"),
    !credit.done && credit.value.commandId,
  );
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
  const troupe = (line: string) => execFileSync(setting("TROUPE"), line.split(" "));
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
    const [, cure] = await logged(/behind stops at .* version 2.*; troupe (.*) leaves/);
    assert.equal(seen.length, 0);
    execFileSync(setting("TROUPE"), cure.split(" "));
    await until(() => seen.length > 0);
    assert.deepEqual(seen, ["Noted"]);
  });
});

test("of two one stands by, and takes over when the other ends", async () => {
  const type = counter("shared");
  const seen = new Set<number>();
  const active = processManager("shared").on(type, {});
  // It never gets past the first event, so it is the other that moves the progress.
  const spare = processManager("shared").on(type, { Added: ({ n }) => seen.add(n).has(2) || new Promise(() => 0) });
  await working([type, spare], async (logged) => {
    await client.send(type, "a", "Add", { n: 1 });
    await until(() => seen.has(1) && client.state("process", "shared").catch(() => false));
    await working([active], () => logged(/stands by/));
    await client.send(type, "a", "Add", { n: 2 });
    await logged(/takes over/);
    await until(() => seen.has(2));
  });
});
