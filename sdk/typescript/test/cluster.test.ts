import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, processManager } from "troupe";
import { counter, range, setting, until, working } from "./bed.js";

test("the only node that the worker was told of dies, and nothing is lost or doubled", async () => {
  const urls = setting("TROUPE_URL").split(",");
  const type = counter("counter");
  const sum = counter("sum");
  const adding = processManager("adding").on(type, {
    async Added({ n }, { send }) {
      await send(sum, "all", "Add", { n });
    },
  });
  const follow = async (client: Client) => {
    const seqs = new Map<string, number>();
    let count = 0;
    for await (const { id, seq } of client.feed([type], { follow: true })) {
      assert.equal(seq, (seqs.get(id) ?? 0) + 1);
      seqs.set(id, seq);
      if (++count === 12 * 10) break;
    }
  };
  const call = async (client: Client, i: number) => {
    for (const round of range(10)) {
      if (i === 0 && round === 4) process.kill(Number(setting("FIRST_PID")), "SIGKILL");
      assert.equal((await client.send(type, `e${i}`, "Add", { n: 1 })).reply.total, round + 1);
    }
  };
  const body = async (logged: (line: RegExp) => Promise<unknown>) => {
    for (const url of urls) await logged(new RegExp(`serving counter, sum at ${url}`));
    const clients = range(12).map(() => new Client());
    await Promise.all([...clients.map(follow), ...clients.map(call)]);
    await until(async () => (await clients[0].send(sum, "all", "Add", { n: 0 })).reply.total === 12 * 10);
  };
  await working([type, sum, adding], body, { nodes: urls[0] });
});
