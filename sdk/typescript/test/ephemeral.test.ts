// `startNode`, the real node in users' tests.
import assert from "node:assert/strict";
import { test } from "node:test";
import { aggregate, processManager, t } from "troupe";
import { Client } from "troupe/browser";
import { startNode } from "troupe/testing";

const bell = aggregate("bell", {
  state: {},
  commands: { Ring: { day: t.int } },
  events: { Rung: { day: t.int } },
  decide: {
    Ring: (_, { day }, { timer }) => timer("again", { days: 1 }, "Ring", { day: day + 1 }).emit("Rung", { day }),
  },
  evolve: { Rung: () => undefined },
});
const account = aggregate("account", {
  state: { days: t.array(t.int).default([]) },
  commands: { Note: { day: t.int } },
  events: { Noted: { day: t.int } },
  decide: { Note: (_, { day }, { emit }) => emit("Noted", { day }) },
  evolve: { Noted: (state, { day }) => state.days.push(day) },
});
const listen = processManager("listen").on(bell, {
  Rung: ({ day }, { send }) => send(account, "log", "Note", { day }),
});

void test("timers fire at their own times, and all that follows is done", async () => {
  const node = await startNode([bell, account, listen], { timeoutMs: 120_000 });
  try {
    await node.client.send(bell, "b", "Ring", { day: 0 });
    const begun = await node.idle();
    assert.deepEqual((await node.client.state(account, "log")).state.days, [0]);
    const now = await node.advance({ days: 3 });
    assert.deepEqual((await node.client.state(account, "log")).state.days, [0, 1, 2, 3]);
    assert.equal(Math.floor((now.getTime() - begun.getTime()) / 86_400_000), 3);
    await assert.rejects(node.advance({ days: -1 }), { message: /at least 0/ });
  } finally {
    await node.stop();
  }
  await assert.rejects(node.idle(), { message: /has stopped/ });
});

void test("sleeps, the clock, a start and a read of the past take Temporal's values", async () => {
  const day = Temporal.Duration.from({ hours: 24 });
  const start = Temporal.Now.instant().subtract(day);
  const late = processManager("late", { start }).on(account, {
    Noted: async (event, { sleep, send }) => {
      if (event.day !== 0) return;
      await sleep("for", day);
      await sleep("until", start.add({ hours: 96 }));
      await send(account, "log", "Note", { day: 3 });
    },
  });
  await using node = await startNode([account, late], { timeoutMs: 120_000 });
  await node.client.send(account, "log", "Note", { day: 0 });
  const atTime = (await node.advance(day.add(day))).toTemporalInstant();
  await node.advance(day.add(day));
  for (const client of [node.client, new Client({ url: node.http })]) {
    assert.deepEqual((await client.state(account, "log")).state.days, [0, 3]);
    assert.deepEqual((await client.state(account, "log", { atTime })).state.days, [0]);
  }
});

void test("a number that t.json would round is rejected in a command", async () => {
  const box = aggregate("box", {
    state: {},
    commands: { Put: { any: t.json, real: t.number } },
    events: {},
    decide: { Put: () => undefined },
    evolve: {},
  });
  await using node = await startNode([box]);
  const put = (any: string) =>
    fetch(`${node.http}/v1/box/b/Put`, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: `{"any":[${any}],"real":0.1234567890123456789012345}`,
    });
  for (const text of ["0.1234567890123456789012345", "1.00000000000000000001", "12345678901234567890.5", "1e-400"])
    assert.equal((await put(text)).status, 400, text);
  for (const text of ["0.00030000000000000004", "1.5000000000000000000000", "123456789012345678901", "5e-324"])
    assert.equal((await put(text)).status, 200, text);
});

void test("a node that cannot start, or a wrong part, is an error that says why", async () => {
  await assert.rejects(startNode([bell], { options: ["--join", "tcp://127.0.0.1:9"] }), { message: /--join cannot/ });
  await assert.rejects(startNode([bell, bell]), { message: /given twice/ });
});
