// What only PostgreSQL shows: query builders, lists as parameters, roles and what a swap keeps.
import assert from "node:assert/strict";
import { test } from "node:test";
import { drizzle } from "drizzle-orm/node-postgres";
import { integer, pgTable } from "drizzle-orm/pg-core";
import { Kysely, PostgresDialect } from "kysely";
import pg from "pg";
import { Client, type ProjectionOptions, type ProjectionTools, postgres, projection } from "troupe";
import { counter, working } from "./bed.js";
import { connect } from "./database.js";

const [client, database, pool] = [new Client(), connect(), new pg.Pool({ allowExitOnIdle: true })];
const numbers = async (sql: string) => (await pool.query<{ n: number }>(sql)).rows.map(({ n }) => n);
type Write = (n: number, tools: ProjectionTools) => Promise<unknown>;

/** Writes 7 in version 1 and 14 in version 2, each after two failures. */
async function deploy(name: string, write: Write, options: ProjectionOptions, between = "", into = database) {
  for (const version of [1, 2]) {
    let runs = 0;
    const view = projection(name, { ...options, version })
      .on(counter(name), { Added: ({ n }, tools) => write(n * version, tools).then(() => assert.ok(++runs > 2)) })
      .into(into);
    await working([counter(name), view], async (logged) => {
      if (version === 1) await view.reached(await client.send(name, "a", "Add", { n: 7 }));
      else
        await logged(/is live|in place/).then(async () =>
          view.reached(await client.send(name, "a", "Note", { size: 1 })),
        );
    });
    assert.deepEqual(await numbers(`SELECT n FROM ${name}`), [7 * version]);
    if (version === 1) await pool.query(between);
  }
}

test("Drizzle writes within the transaction, also in one of its own", async () => {
  await pool.query("CREATE TABLE drizzled (n INT)");
  const table = pgTable("drizzled", { n: integer("n") });
  const write: Write = async (n, { client }) => {
    const db = drizzle({ client });
    await db.transaction((inner) => inner.insert(table).values({ n }));
    const undone = db.transaction(async (inner) =>
      inner
        .insert(table)
        .values({ n: 0 })
        .then(() => inner.rollback()),
    );
    await assert.rejects(undone, /Rollback/);
  };
  await deploy("drizzled", write, { tables: ["drizzled"] });
});

test("Kysely does too", async () => {
  await pool.query("CREATE TABLE built (id SERIAL, n INT)");
  const write: Write = (n, { client }) =>
    new Kysely<{ built: { n: number } }>({ dialect: new PostgresDialect({ pool: client }) })
      .transaction()
      .execute((inner) => inner.insertInto("built").values({ n }).execute());
  await deploy("built", write, { tables: ["built"] });
});

test("a swap keeps views and grants, and a role that may only write rows runs a projection", async () => {
  const options = { create: "CREATE TABLE kept (id SERIAL, n INT)", drop: "DROP TABLE kept" };
  const between = `CREATE VIEW above AS SELECT n FROM kept; CREATE TABLE humble (n INT); CREATE ROLE app LOGIN;
    GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO app`;
  await deploy("kept", (n, { sql }) => sql`INSERT INTO kept (n) VALUES (${n})`, options, between);
  const app = new pg.Pool({ user: "app", allowExitOnIdle: true });
  assert.deepEqual((await app.query("SELECT above.n FROM above, kept")).rows, [{ n: 14 }]);
  const write: Write = (n, { sql }) => sql`INSERT INTO humble VALUES (${n})`;
  await deploy("humble", write, { tables: ["humble"] }, "", postgres(app));
});

test("a name with a schema is not written twice", async () => {
  const options = { create: "CREATE TABLE named (n INT)", drop: "DROP TABLE named" };
  await deploy("named", (n, { sql }) => sql`INSERT INTO public.named VALUES (${n})`, options);
});

test("a list is an array, and never an object of JSON", async () => {
  const view = projection("lists").on(counter("lists"), {}).into(database);
  const found = await view.sql`SELECT ${[]}::text[] AS none, 'a' = ANY(${["a", "b"]}) AS has`;
  assert.deepEqual(found, [{ none: [], has: true }]);
  await assert.rejects(view.sql`SELECT ${[]}::jsonb`, /JSON.stringify/);
  await assert.rejects(view.sql`SELECT ${new Set([1])}::jsonb`, /a Set/);
});
