import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, projection } from "troupe";
import { counter, working } from "./bed.js";
import { connect } from "./database.js";

test("PostgreSQL ends the connection in the middle of a page", async () => {
  const type = counter("lost");
  let runs = 0;
  const lost = projection("lost", { create: "CREATE TABLE lost (n INT)" }).on(type, {
    async Added({ n }, { sql }) {
      await sql`INSERT INTO lost VALUES (${n})`;
      if (++runs === 2) await sql`SELECT pg_terminate_backend(pg_backend_pid())`;
    },
  });
  const view = lost.into(connect());
  await working([type, view], async () => view.reached(await new Client().send(type, "a", "Add", { n: 7, times: 2 })));
  assert.deepEqual([runs, await view.sql`SELECT n FROM lost`], [4, [{ n: 7 }, { n: 7 }]]);
});
