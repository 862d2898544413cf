import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, type ProjectionOptions, Timeout, type View, projection } from "troupe";
import { counter, range, working } from "./bed.js";
import { connect } from "./database.js";

const client = new Client();
const [database, another] = [connect(), connect()];

/** Writes a row for each event, in the order in which they are applied. */
function journal(name: string, options: ProjectionOptions = {}, after = (): unknown => 0) {
  const create = "CREATE TABLE IF NOT EXISTS journal (type TEXT, place INT, id TEXT, n INT)";
  return projection(name, { create, drop: `DELETE FROM journal WHERE type = '${name}'`, ...options }).on(
    counter(name),
    {
      async Added({ n }, { id, sql }) {
        await sql`INSERT INTO journal VALUES (${name}, (SELECT count(*) FROM journal), ${id}, ${n})`;
        after();
      },
      Noted: (_, { sql }) => void sql`INSERT INTO nowhere VALUES (1)`,
    },
  );
}

async function rows(view: View): Promise<number[]> {
  return (await view.sql<{ n: number }>`SELECT n FROM journal WHERE type = ${view.name} ORDER BY place`).map(
    ({ n }) => n,
  );
}

test("each event takes effect once, with two instances, failures and rebuilds", async () => {
  let calls = 0;
  const flaky = journal("once", {}, () => assert.ok(![3, 9].includes(++calls)));
  const view = flaky.into(database);
  await working([counter("once"), view, flaky.into(another)], async (logged) => {
    const sent = [];
    for (const n of range(20)) sent.push(await client.send("once", "');--$1?", "Add", { n }));
    await view.reached(sent);
    assert.deepEqual(await rows(view), range(20));
    const before = calls;
    await view.rebuild();
    await view.reached(sent);
    assert.deepEqual([await rows(view), calls], [range(20), before + 20]);
    const newer = journal("once", { version: 2, tag: "large" }).into(database);
    await working([newer], async () => newer.reached(await client.send("once", "a", "Add", { n: 100 })));
    await logged(/tables are of version 2/);
    assert.deepEqual(await rows(newer), [100]);
  });
});

test("causes come first, and one that never comes is waited for a while only", async () => {
  const view = journal("caused", { causeWaitMs: 100 }).into(database);
  await working([counter("caused")], async () => {
    let last = await client.send("caused", "e0", "Add", { n: 0 }, { dependsOn: "0:999999" });
    for (let n = 1; n < 20; n++) last = await client.send("caused", `e${n}`, "Add", { n }, { dependsOn: last });
    await working([view], (logged) => Promise.all([view.reached(last), logged(/without 0:999999/)]));
    assert.deepEqual(await rows(view), range(20));
  });
});

test("it stops at a newer event, and at a statement that fails without being awaited", async () => {
  const [early, lax] = ["early", "lax"].map((name) => journal(name).into(database));
  await working([counter("early", 2), counter("lax"), early, lax], async (logged) => {
    const sent = await client.send("early", "a", "Add", { n: 1 });
    await client.send("lax", "a", "Note", { size: 1 });
    await logged(/projection early: stops at .*early\/a event 1.* version 2/);
    await logged(/projection lax: stops at .*nowhere/);
    await assert.rejects(early.reached(sent, { timeoutMs: 20 }), Timeout);
  });
});
