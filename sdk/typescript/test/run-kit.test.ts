// `reacts` with sleeps, waits, timeouts, tries and cancellation, and the checks of the tools' arguments.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Cancelled, type RunTools, StepFailed, limit, processManager } from "troupe";
import { type ReactsOptions, arrives, attempts, given, reacts, sends, takes } from "troupe/testing";
import { type Tools, delay, jobOf } from "./jobs.js";

const job = jobOf("job");
const started = given(job, { Started: {} });
const noted = (text: string, after?: object) => sends(job, "test", "Note", { text }, after && { after });

const check = (body: (tools: Tools) => unknown, expected: ReturnType<typeof noted>[], options?: ReactsOptions) => {
  const manager = processManager("p").on(job, {
    Started: (_, tools) => body({ ...tools, note: (text) => tools.send(job, tools.id, "Note", { text }) }),
  });
  return reacts(manager, started, expected, options);
};

test("sleeps and waits take the test's time", async () => {
  const body = async ({ id, sleep, waitFor, note, now, timeMs }: Tools) => {
    await sleep("first", { hours: 1 });
    const event = await waitFor(job, id, ["Noted"], { timeoutMs: 3_600_000 });
    await note(event?.data.text ?? "expired");
    await sleep("until", new Date(timeMs + 86_400_000));
    return now() - timeMs;
  };
  const at = (minutes: number) => ({ meanwhile: [arrives({ minutes }, job, "test", { Noted: { text: "yes" } })] });
  await check(body, [noted("expired", { hours: 2 })], { result: 86_400_000 });
  await check(body, [noted("yes", { hours: 1 })], at(5));
  await check(body, [noted("yes", { minutes: 90 })], at(90));
  await check(body, [noted("expired")], at(121));
  await assert.rejects(check(body, [noted("expired", { hours: 3 })]), /after another number of milliseconds/);
  await assert.rejects(check(body, [noted("expired")], { result: 5 }), /returns another result/);
});

test("a repeated wait goes on after its last event, and one without an end fails unless the clock stops", async () => {
  const body = async ({ id, waitFor, note }: Tools) => {
    for (;;) await note((await waitFor(job, id, ["Noted"])).data.text);
  };
  const meanwhile = ["a", "b"].map((text) => arrives({ days: 1 }, job, "test", { Noted: { text } }));
  await check(body, [noted("a"), noted("b")], { meanwhile, until: { days: 2 } });
  await check(body, [], { meanwhile, until: { hours: 2 } });
  await assert.rejects(check(body, [noted("a"), noted("b")], { meanwhile }), /never gets past the wait for Noted/);
});

test("steps are retried, fail and time out as in a node", async () => {
  const tried: number[] = [];
  const body = ({ step, note }: Tools) =>
    step("pay", ({ attempt }) => assert.fail(`down ${tried.push(attempt)}`), {
      tries: 3,
      backoffMs: 1000,
      timeoutMs: 60_000,
    }).then(note, (error: unknown) => note(String(error)));
  await check(body, [noted('StepFailed: step "pay" failed after 3 attempts: down 3', { seconds: 3 })]);
  assert.deepEqual(tried, [1, 2, 3]);
  await check(body, [noted("c1", { seconds: 6 })], {
    steps: { pay: attempts(new Error("a"), takes({ seconds: 5 }, "c1")) },
  });
  const timedOut = noted('StepFailed: step "pay" timed out after 1 attempt', { minutes: 1 });
  await check(body, [timedOut], { steps: { pay: takes({ hours: 1 }) } });
  const uncaught = ({ step }: Tools) => step("pay", () => 1, { tries: 1 });
  await assert.rejects(check(uncaught, [], { steps: { pay: new Error("down") } }), StepFailed);
  await assert.rejects(
    check(({ step }) => step("pay", () => assert.fail("for ever"), {}), []),
    /for ever/,
  );
});

test("a race has the same winner in the replay", async () => {
  const body = async ({ step, note }: Tools) =>
    note(await Promise.race([step("slow", () => delay(20).then(() => "slow")), step("fast", () => "fast")]));
  await check(body, [noted("fast")]);
  await check(body, [noted("slow")], { steps: { slow: takes({ days: 1 }, "slow"), fast: takes({ days: 2 }, "fast") } });
});

test("a cancelled run compensates, and patched can be false", async () => {
  const body = async ({ sleep, note, patched }: Tools) => {
    try {
      await sleep("day", { days: patched("longer") ? 2 : 1 });
    } catch (error) {
      if (error instanceof Cancelled) await sleep("grace", { hours: 1 }).then(() => note("undone"));
      throw error;
    }
  };
  await check(body, [noted("undone", { hours: 31 })], { cancelAfter: { hours: 30 } });
  await check(body, [], { cancelAfter: { hours: 30 }, unpatched: ["longer"] });
});

test("mistakes in the arguments of tools are named, even if the handler catches them", async () => {
  const mistakes: [RegExp, (tools: RunTools) => Promise<unknown>][] = [
    [/did you mean "tries"/, ({ step }) => step("a", () => 1, { retries: 3 } as object)],
    [/did you mean "timeoutMs"/, ({ step }) => step("a", () => 1, { timeout: 3 } as object)],
    [/tries: expected a whole number from 1/, ({ step }) => step("a", () => 1, { tries: 0 })],
    [/timeoutMs: expected a number/, ({ step }) => step("a", () => 1, { timeoutMs: NaN })],
    [/args must be JSON/, ({ step }) => step("a", () => 1, { args: [() => 1] })],
    [/expected the result of limit/, ({ step }) => step("a", () => 1, { limit: 5 as never })],
    [/expected a name first/, ({ sleep }) => sleep(5 as never, 5)],
    [/sleep "a": expected a duration/, ({ sleep }) => sleep("a", "5s" as never)],
    [/sleep "a": .*finite/, ({ sleep }) => sleep("a", NaN)],
    [/expected a list of event names/, ({ waitFor }) => waitFor(job, "a", "Noted" as never)],
    [/Ntoed/, ({ waitFor }) => waitFor(job, "a", ["Ntoed" as never])],
    [/sleep "b" is started inside step "a"/, ({ step, sleep }) => step("a", () => sleep("b", 1))],
  ];
  for (const [message, body] of mistakes)
    await assert.rejects(
      check((tools) => body(tools).catch(String), []),
      { message },
    );
  assert.throws(() => limit("bank", {}), /expected "concurrent", "perSecond" or both/);
  assert.throws(() => limit("bank", { concurrent: 1 })(undefined as never), /expected a key/);
});
