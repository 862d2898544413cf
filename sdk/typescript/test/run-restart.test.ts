// tests/integration/sdk_typescript.py restarts the node when the file RESTART appears, and then removes the file.
import assert from "node:assert/strict";
import { existsSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { Client } from "troupe";
import { setting, until, working } from "./bed.js";
import { flow, gate } from "./jobs.js";

test("a running step survives a restart of the node, and is called once", async () => {
  const client = new Client({ timeoutMs: 60_000 });
  const exported = gate();
  let [runs, calls] = [0, 0];
  const { parts, manager, start, notes } = flow(client, "exporting", async ({ step, note }) => {
    runs++;
    await note(await step("export", () => (calls++, exported.then(() => "exported"))));
  });
  await working(parts, async () => {
    const sent = await start();
    await until(() => calls > 0);
    writeFileSync(setting("RESTART"), "");
    await until(() => !existsSync(setting("RESTART")) && runs > 1);
    await client.waitFor(manager, sent, { timeoutMs: 300 }).catch(exported.open);
    await client.waitFor(manager, sent);
    assert.deepEqual([calls, await notes()], [1, ["exported"]]);
  });
});
