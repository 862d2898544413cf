// The node has a store of an earlier release, so its feature "runs" is off until this test turns it on.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { Client, Refused } from "troupe";
import { setting, until, working } from "./bed.js";
import { flow, gate } from "./jobs.js";

test("commands and plain steps work without the feature, and the other tools wait for it", async () => {
  const client = new Client({ timeoutMs: 60_000 });
  const exported = gate();
  const calls = { flaky: 0, export: 0, runs: 0 };
  const { parts, manager, start, finish, notes } = flow(client, "upgrading", async ({ id, step, sleep, note }) => {
    if (id === "plain") {
      await note(await step("flaky", () => (calls.flaky++ === 0 ? assert.fail("down") : "tried")));
      await note("no").catch((error: unknown) => note(`caught ${String(error instanceof Refused)}`));
      return;
    }
    await note("before");
    if (id === "sleeping") await sleep("moment", 1);
    else await (calls.runs++, step("export", () => (calls.export++, exported)));
    await note("after");
  });
  await working(parts, async (logged) => {
    await finish("plain");
    assert.deepEqual(await notes("plain"), ["tried", "caught true"]);
    const sent = [await start("sleeping"), await start("exporting")];
    await logged(/upgrading stops at .*sleep "moment" needs .* troupe cluster upgrade/);
    await until(() => calls.export > 0);
    const error = await new Promise((done) => execFile(setting("TROUPE"), ["cluster", "upgrade"], done));
    assert.equal(error, null);
    await client.runOf(manager, sent[0]).result();
    await until(() => calls.runs > 1);
    exported.open();
    await client.waitFor(manager, sent);
    for (const id of ["sleeping", "exporting"]) assert.deepEqual(await notes(id), ["before", "after"]);
    assert.deepEqual([calls.flaky, calls.export], [2, 1]);
  });
});
