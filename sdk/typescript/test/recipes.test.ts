// Runs the recipes of docs/recipes/typescript on one test node, whose clock ends their sleeps and timeouts.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { Cancelled } from "troupe";
import { startNode } from "troupe/testing";
import { type Turn, agent, chat } from "../recipes/agent.js";
import { approval, request } from "../recipes/approval.js";
import { renderer, video } from "../recipes/cancellation.js";
import { batch, child, importer } from "../recipes/children.js";
import { poller, report } from "../recipes/polling.js";
import { message, sender } from "../recipes/queue.js";
import { greeter, party } from "../recipes/signals.js";
import { invoice, reminders } from "../recipes/sleep.js";
import { alarm, waker } from "../recipes/updatable-timer.js";
import { range, until } from "./bed.js";
import { gate } from "./jobs.js";

const calls: string[] = [];
const count = (word: string) => calls.filter((call) => call === word).length;
const called = async (word: string) => void calls.push(word);

/** Counts the calls that run at once. None returns before `size` of them have been running. */
function crowd(size: number) {
  const full = gate();
  let running = 0;
  const counter = {
    most: 0,
    async enter() {
      counter.most = Math.max(counter.most, ++running);
      if (running === size) full.open();
      await full;
      running--;
    },
  };
  return counter;
}

const [loading, transmitting] = [crowd(3), crowd(2)];
const studio = {
  render: (_: string, signal: AbortSignal) =>
    new Promise<string>((resolve) => called("render").then(() => signal.addEventListener("abort", () => resolve("")))),
  removeScratchFiles: () => called("clean"),
};
const model = {
  async complete(turns: Turn[]): Promise<Turn> {
    const wanted = ["search", "broken"].map((tool) => ({ tool, input: "tea" }));
    if (turns.length === 1) return { role: "assistant", text: "", calls: wanted };
    return { role: "assistant", text: `${turns[2].text.length} letters; ${turns[3].text}` };
  },
  useTool: async (tool: string) => (tool === "search" ? "x".repeat(200_000) : assert.fail("no such tool")),
};

const node = await startNode(
  [
    ...[party, invoice, alarm, request, report, video, batch, child, message, chat],
    ...[greeter, waker, approval, renderer(studio), agent(model), reminders(called)],
    poller(async () => (calls.push("poll") && count("poll") > 3 ? "ready" : assert.fail("not yet"))),
    importer((record) => loading.enter().then(() => record.length)),
    sender(() => transmitting.enter()),
  ],
  { timeoutMs: 120_000, log: { info() {}, warn() {}, error: (line) => process.stderr.write(`${line}\n`) } },
);
const { client } = node;

test("signals", async () => {
  const run = client.runOf(greeter, await client.send(party, "p", "Begin"));
  for (const name of ["ann", "bob"]) await client.send(party, "p", "Arrive", { name });
  await client.send(party, "p", "End");
  assert.deepEqual(await run.result(), ["Hello, ann", "Hello, bob"]);
});

test("sleep for days", async () => {
  const run = client.runOf("reminders", await client.send(invoice, "i", "Issue", { email: "ann@example.com" }));
  await node.advance({ days: 65 });
  await client.send(invoice, "i", "Pay");
  await run.result();
  await node.advance({ days: 65 });
  assert.equal(count("ann@example.com"), 2);
});

test("updatable timer", async () => {
  const nowMs = (await node.idle()).getTime();
  const [first, second] = [1, 3].map((days) => new Date(nowMs + days * 86_400_000));
  const run = client.runOf(waker, await client.send(alarm, "a", "Set", { at: first }));
  await client.send(alarm, "a", "Move", { at: second });
  await node.advance({ days: 2 });
  assert.equal((await run.status()).state, "waiting");
  await node.advance({ days: 1, minutes: 1 });
  assert.equal(await run.result(), second.toISOString());
});

test("approval with a deadline, in 15 lines", async () => {
  const ask = async (id: string) => client.runOf(approval, await client.send(request, id, "Ask", { amount: 5 }));
  const [answered, ignored] = [await ask("answered"), await ask("ignored")];
  await node.advance({ days: 2 });
  await client.send(request, "answered", "Answer", { verdict: "approved" });
  assert.deepEqual([await answered.result(), (await ignored.status()).state], ["approved", "waiting"]);
  await node.advance({ days: 1, minutes: 1 });
  assert.equal(await ignored.result(), "expired");
  const source = readFileSync(fileURLToPath(import.meta.url).replace(/test.recipes.*/, "recipes/approval.ts"), "utf8");
  assert.ok(source.trimEnd().split("\n").length <= 15);
});

test("polling each minute", async () => {
  const run = client.runOf("poller", await client.send(report, "r", "Order"));
  await node.advance({ minutes: 10 });
  assert.deepEqual([await run.result(), count("poll")], ["ready", 4]);
});

test("cancellation", async () => {
  const run = client.runOf("renderer", await client.send(video, "v", "Upload"));
  await until(() => count("render"));
  await run.cancel();
  await assert.rejects(run.result(), Cancelled);
  assert.deepEqual([count("render"), count("clean")], [1, 1]);
});

test("children in a sliding window", async () => {
  const records = range(8).map((n) => "x".repeat(n));
  assert.equal(await client.runOf("importer", await client.send(batch, "b", "Start", { records })).result(), 28);
  assert.equal(loading.most, 3);
});

test("a queue with limits", async () => {
  const sent = await Promise.all(range(6).map((n) => client.send(message, `${n}`, "Queue", { tenant: "a", text: "" })));
  await Promise.all(sent.map((one) => client.runOf("sender", one).result({ timeoutMs: 60_000 })));
  assert.equal(transmitting.most, 2);
});

test("a model's loop with tools", async () => {
  const answer = await client.runOf("agent", await client.send(chat, "c", "Ask", { question: "tea?" })).result();
  assert.equal(answer, '200000 letters; step "tool-1-1" failed after 2 attempts: no such tool');
});

test("the node stops", () => node.stop());
