import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { Client, type ProjectionOptions, type ProjectionTools, Timeout, type View, projection, work } from "troupe";
import { counter, range, setting, until, working } from "./bed.js";
import { connect } from "./database.js";

const client = new Client();
const [database, another] = [connect(), connect()];

/** A statement whose text is computed. */
const text = (sql: string) => Object.assign([sql], { raw: [sql] });

/** Writes a row for each event into the table of its name, in the order in which they are applied. */
function journal(
  name: string,
  options: ProjectionOptions = {},
  after: (n: number, tools: ProjectionTools) => unknown = () => 0,
) {
  const create = `CREATE TABLE ${name} (place INT, n INT PRIMARY KEY)`;
  return projection(name, { create, drop: `DROP TABLE ${name}`, ...options }).on(counter(name), {
    async Added({ n }, tools) {
      await tools.sql(text(`INSERT INTO ${name} SELECT count(*), ${n * (options.version ?? 1)} FROM ${name}`));
      await after(n, tools);
    },
    Noted: (_, { sql }) => void sql`INSERT INTO nowhere VALUES (1)`,
  });
}

async function rows(view: View): Promise<number[]> {
  return (await view.sql<{ n: number }>(text(`SELECT n FROM ${view.name} ORDER BY place`))).map(({ n }) => n);
}

const script = (sql: string) => database.transaction("write", async (transaction) => transaction.script(sql));
const add = (type: string, n: number) => client.send(type, "a", "Add", { n });

/** What `troupe projection` prints. */
function verb(...words: string[]): Promise<string> {
  return new Promise((resolve) =>
    execFile(setting("TROUPE"), ["projection", ...words, "--json"], (_, out, err) => resolve(out + err)),
  );
}

test("each event takes effect once, with two instances, failures and rebuilds", async () => {
  let calls = 0;
  const flaky = journal("once", {}, () => assert.ok(![3, 9].includes(++calls)));
  const view = flaky.into(database);
  await working([counter("once"), view, flaky.into(another)], async () => {
    const sent = [];
    for (const n of range(20)) sent.push(await client.send("once", "');--$1?", "Add", { n }));
    await view.reached(sent);
    assert.deepEqual(await rows(view), range(20));
    await script("UPDATE once SET n = n + 100");
    await view.rebuild();
    await view.reached(sent);
    assert.deepEqual(await rows(view), range(20));
  });
});

test("reached says why the projection has stopped, and nothing recovers meanwhile", async () => {
  const broken = new Set([100, 200]);
  const view = journal("picky", {}, (n) => {
    if (broken.has(n)) throw new Error("query failed", { cause: new Error(`${n} is not liked`) });
  }).into(database);
  const send = (id: number, n: number) => client.send("picky", `e${id}`, "Add", { n });
  await working([counter("picky"), view], async (logged) => {
    const byShard = new Map<number, number>();
    for (let id = 0; byShard.size < 3; id++) byShard.set((await send(id, id)).shard, id);
    const [first, second, healthy] = byShard.values();
    for (const [id, n] of [
      [first, 100],
      [second, 200],
    ]) {
      const sent = await send(id, n);
      const why = RegExp(`its state is "stopped" at ${sent.shard}:${sent.offset}, with the error: .*${n} is not liked`);
      await until(() => view.reached(sent, { timeoutMs: 1 }).catch((error: Timeout) => why.test(error.message)));
    }
    for (const n of [301, 302]) await view.reached(await send(healthy, n));
    assert.ok(!(await logged(/[^]*/))[0].includes("recovered"));
    broken.clear();
    await logged(/has recovered/);
  });
});

test("a higher version is built while the old one is written, which then stands back", async () => {
  let [isInside, isFree] = [false, false];
  const old = journal("grown").into(database);
  const newer = journal("grown", { version: 2 }, () => until(() => (isInside = true) && isFree)).into(another);
  await working([counter("grown"), old], async (logged) => {
    await old.reached(await add("grown", 1));
    await working([newer], async () => {
      await until(() => isInside);
      const sent = await add("grown", 3);
      await old.reached(sent);
      assert.deepEqual(await rows(old), [1, 3]);
      await assert.rejects(newer.reached(sent, { timeoutMs: 1 }), Timeout);
      isFree = true;
      await logged(/stops writing: its tables are at version 2/);
      await newer.reached(await add("grown", 5));
      assert.deepEqual(await rows(newer), [2, 6, 10]);
    });
  });
});

test("an operator aborts a rebuild, and starts it again", async () => {
  let isMended = false;
  const old = journal("aborted").into(database);
  const newer = journal("aborted", { version: 2 }, () => assert.ok(isMended)).into(database);
  await working([counter("aborted"), old], async () => old.reached(await add("aborted", 1)));
  await working([newer], async (logged) => {
    await logged(/stops at/);
    await verb("abort", "aborted");
    await logged(/the rebuild was aborted/);
    assert.deepEqual(await rows(old), [1]);
    isMended = true;
    await until(async () => (await verb("rebuild", "aborted")).startsWith("{"));
    await logged(/of version 2, is live/);
    assert.deepEqual(await rows(old), [2]);
  });
});

test("a worker reports an abandoned rebuild that the cluster has forgotten", async () => {
  const old = journal("forgotten").into(database);
  await working([counter("forgotten"), old], async () => old.reached(await add("forgotten", 1)));
  const stuck = journal("forgotten", { version: 2 }, () => assert.ok(false)).into(database);
  await working([stuck], (logged) => logged(/stops at/));
  await until(async () => /no (worker has the )?projection "forgotten"/.test(await verb("remove", "forgotten")));
  await working([old], () => until(async () => /"rebuild":\{"generation":2,/.test(await verb("status", "forgotten"))));
  await verb("remove", "forgotten");
});

test("tables of migrations are rebuilt beside the live ones, and one that is not named is not written", async () => {
  await script(`CREATE TABLE made (place INT, n INT PRIMARY KEY); CREATE TABLE unnamed (n INT);
    CREATE TABLE stars (n INT REFERENCES made ON DELETE CASCADE)`);
  const made = (version: number, tables: string[]) =>
    journal("made", { create: "", drop: "", tables, version }, (_, { sql }) => sql`INSERT INTO unnamed VALUES (1)`);
  const [old, partial, whole] = [made(1, ["made"]), made(2, ["made"]), made(2, ["made", "unnamed"])].map((one) =>
    one.into(database),
  );
  await working([counter("made"), old], async () => old.reached([await add("made", 0), await add("made", 1)]));
  await script("INSERT INTO stars VALUES (0)");
  await working([partial], (logged) => logged(/unnamed.*add it to "tables"/));
  await working([whole], (logged) => logged(/of version 2, is live/));
  const others = await whole.sql`SELECT n FROM stars UNION ALL SELECT n FROM unnamed`;
  assert.deepEqual([await rows(whole), others.map(({ n }) => n)], [range(2).map((n) => 2 * n), [0, 1, 1]]);
});

test("a table that is shared is rebuilt in place, and keeps the rows of others", async () => {
  await script("CREATE TABLE shared (place INT, n INT); INSERT INTO shared VALUES (-1, -1)");
  const create = "CREATE TABLE IF NOT EXISTS shared (place INT, n INT)";
  const view = journal("shared", { create, drop: "DELETE FROM shared WHERE n > 0" }).into(database);
  await working([counter("shared"), view], async (logged) => {
    const sent = await add("shared", 1);
    await view.rebuild();
    await Promise.all([view.reached(sent), logged(/rebuilt in place.*leaves rows/)]);
    assert.deepEqual(await rows(view), [-1, 1]);
  });
});

test("events are parked, redriven and dropped", async () => {
  const bad = new Set([2, 3]);
  const view = journal("parks", { onError: "park" }, (n) => assert.ok(!bad.has(n), "bad")).into(database);
  await working([counter("parks"), view], async () => {
    for (const n of [1, 2, 3, 4]) await view.reached(await add("parks", n));
    assert.match(await verb("parked", "parks"), /"count":2.*"event":"Added".*bad","payload":\{"n":2\}/);
    bad.delete(2);
    assert.match(await verb("redrive", "parks"), /"applied":1,"failed":1/);
    assert.match(await verb("drop", "parks", "--all"), /"dropped":1/);
    assert.deepEqual(await rows(view), [1, 4, 2]);
  });
});

test("causes come first, and one that never comes is waited for a while only", async () => {
  const view = journal("caused", { causeWaitMs: 100 }).into(database);
  await working([counter("caused")], async () => {
    let last = await client.send("caused", "e0", "Add", { n: 0 }, { dependsOn: "0:999999" });
    for (let n = 1; n < 20; n++) last = await client.send("caused", `e${n}`, "Add", { n }, { dependsOn: last });
    await working([view], () => view.reached(last));
    assert.deepEqual(await rows(view), range(20));
  });
});

test("it stops at a newer event, and at a statement that fails without being awaited", async () => {
  const [early, lax] = ["early", "lax"].map((name) => journal(name).into(database));
  await working([counter("early", 2), counter("lax"), early, lax], async (logged) => {
    const sent = await client.send("early", "a", "Add", { n: 1 });
    await client.send("lax", "a", "Note", { size: 1 });
    await logged(/early: stops at .*early\/a event 1.* version 2/);
    await logged(/projection lax: stops at .*nowhere/);
    await assert.rejects(early.reached(sent, { timeoutMs: 20 }), Timeout);
  });
});

test("a transaction that a function begins is a savepoint", async () => {
  const view = journal("nested", {}, async (n, { sql }) => {
    await sql`BEGIN`;
    await sql`UPDATE nested SET n = ${10 * n} WHERE n = ${n}`;
    await (n === 1 ? sql`ROLLBACK` : sql`COMMIT`);
  }).into(database);
  await working([counter("nested"), view], async () => view.reached([await add("nested", 1), await add("nested", 2)]));
  assert.deepEqual(await rows(view), [1, 20]);
});

test("a name is refused to a second projection", async () => {
  const twin = () => journal("twin", { create: "CREATE TABLE twin_b (n INT)" });
  const view = journal("twin").into(database);
  await assert.rejects(work([view, twin().into(database)]), { message: /twin is given twice/ });
  await assert.rejects(work([view, journal("twin").into(another)]), { message: /twin is given twice/ });
  await assert.rejects(work([twin().into(another)]), { message: /the name belongs to .* writes twin; .*twin_b/ });
});

test("options and parameters that would be misread are refused", async () => {
  for (const options of [{ table: ["a"] }, { setup: "" }, { onError: "skip" }, { tables: "a" }, { start: "end" }])
    assert.throws(() => projection("wrong", options as ProjectionOptions), TypeError);
  const view = journal("values").into(database);
  await assert.rejects(view.sql`SELECT ${Promise.resolve(1)}`, { message: /a promise/ });
  await assert.rejects(view.sql`SELECT ${{ getSQL: () => "1" }}`, { message: /a fragment/ });
  await assert.rejects(view.sql`SELECT 1 WHERE 'a' IN (${["a", "b"]})`, { message: /a list/ });
});

test("a rebuild ends the one that another cluster has left", async () => {
  const view = journal("orphan").into(database);
  await working([counter("orphan"), view], async () => {
    await view.reached(await add("orphan", 1));
    await view.reached(await add("orphan", 2));
  });
  const [{ state }] = (await view.sql`SELECT state FROM troupe_projections WHERE name = 'orphan'`) as [
    { state: string },
  ];
  const known = JSON.parse(state) as { live: object; last: number };
  const next = { ...known.live, generation: known.last + 1, place: null, awaited: false };
  const changed = JSON.stringify({ ...known, cluster: "ff", last: next.generation, next });
  await script(`UPDATE troupe_projections SET state = '${changed}' WHERE name = 'orphan'`);
  await working([counter("orphan"), view], async (logged) => {
    await logged(/its tables belong to the cluster ff/);
    await until(async () => (await verb("status", "orphan")).includes('"another history"'));
    await verb("rebuild", "orphan");
    await view.reached(await add("orphan", 3));
    assert.deepEqual(await rows(view), [1, 2, 3]);
  });
});

test("tables of another cluster are neither written nor rebuilt until they are taken over", async () => {
  const view = journal("owned").into(database);
  await working([counter("owned"), view], async () => {
    await view.reached(await add("owned", 1));
    await view.reached(await add("owned", 2));
  });
  await script(
    `UPDATE troupe_projections SET state = replace(state, '"cluster":"', '"cluster":"ff') WHERE name = 'owned'`,
  );
  const newer = journal("owned", { version: 2 }).into(another);
  await working([counter("owned"), newer], async (logged) => {
    await logged(/its tables belong to the cluster ff/);
    const sent = await add("owned", 3);
    await until(async () => (await verb("status", "owned")).includes('"another history"'));
    assert.deepEqual(await rows(view), [1, 2]);
    await verb("take-over", "owned");
    await newer.reached(sent);
    assert.deepEqual(await rows(newer), [2, 4, 6]);
  });
});
