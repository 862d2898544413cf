// Deletion and retention: in the test kit, and in a real node.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import Database from "better-sqlite3";
import { NotFound, aggregate, projection, refuse, sqlite, t } from "troupe";
import { given, project, startNode } from "troupe/testing";

const meter = aggregate("meter", {
  state: { value: t.int.default(1000) },
  commands: { Tick: {}, Carry: {}, Scrap: {} },
  events: { Ticked: {}, Carried: { value: t.int } },
  decide: {
    Tick: (_, __, { timer }) => timer("later", { days: 1000 }, "Tick").emit("Ticked"),
    Carry: ({ value }, _, { emit }) => emit("Carried", { value }),
    Scrap({ value }, _, { deleteEntity }) {
      deleteEntity();
      if (value === 1000) refuse("it is new");
    },
  },
  evolve: { Ticked: (state) => state.value++, Carried: (state, { value }) => (state.value = value) },
});
const ticks = projection("ticks", {
  create: "CREATE TABLE ticks (id TEXT)",
  onError: "park",
  forget: ({ id, sql }) => sql`DELETE FROM ticks WHERE id = ${id}`,
}).on(meter, {
  Ticked(_, { id, seq, sql }) {
    if (seq === 2) throw new Error("the second tick cannot be shown");
    return sql`INSERT INTO ticks VALUES (${id})`;
  },
});

void test("the kit knows a deleted entity", async () => {
  const kept = given(meter).with({ id: "kept" }).when("Tick");
  const scrapped = given(meter).when("Tick").when("Scrap").emits().isDeleted().hasTimers({});
  assert.throws(() => scrapped.when("Tick"), NotFound);
  assert.throws(() => given(meter).when("Scrap").refuses().isDeleted(), /is not deleted/);
  const db = new Database(":memory:");
  await project(ticks, sqlite(db), kept, scrapped);
  assert.deepEqual(db.prepare("SELECT id FROM ticks").all(), [{ id: "kept" }]);
});

void test("a node deletes, tells the projection, and expires events", async () => {
  const db = new Database(":memory:");
  const node = await startNode([meter, ticks.into(sqlite(db))], { timeoutMs: 120_000 });
  const troupe = (...words: string[]) =>
    new Promise<string>((resolve, reject) => {
      execFile(process.env.TROUPE ?? "", [...words, "--url", node.url], (error, out) =>
        error ? reject(error) : resolve(String(out)),
      );
    });
  try {
    for (const id of ["old", "old", "scrap", "scrap"]) await node.client.send(meter, id, "Tick");
    await node.idle();
    await node.client.send(meter, "scrap", "Scrap");
    await assert.rejects(node.client.state(meter, "scrap"), NotFound);
    await node.advance({ days: 100 });
    assert.deepEqual(db.prepare("SELECT id FROM ticks").all(), [{ id: "old" }]);
    assert.deepEqual(db.prepare("SELECT count(*) AS n FROM troupe_parked").all(), [{ n: 1 }]);
    await troupe("keep", "meter", "90d", "--carry", "Carry");
    for (let i = 0; i < 2; i++) await troupe("sweep", "--now");
    assert.match(await troupe("events", "meter/old"), /^\{[^\n]*"seq":3,[^\n]*\n$/);
    assert.deepEqual((await node.client.state(meter, "old", { atSeq: 3 })).state, { value: 1002 });
  } finally {
    await node.stop();
  }
});
