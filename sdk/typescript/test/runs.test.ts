// The options of steps, sleeps, waits, handles and limits, against a node.
import assert from "node:assert/strict";
import { test } from "node:test";
import { BadRequest, Cancelled, Client, EntityNotFound, Refused, type RunHandle, RunFailed, StepFailed } from "troupe";
import { limit, part, processManager } from "troupe";
import { all, internal, range, until, working } from "./bed.js";
import { type Tools, delay, flow, gate, jobOf } from "./jobs.js";

const client = new Client({ timeoutMs: 60_000 });
const DAY = 86_400_000;

const reaches = (run: RunHandle, state: string) => until(async () => (await run.status()).state === state);
const aborted = (signal: AbortSignal) =>
  new Promise<void>((resolve) => signal.addEventListener("abort", () => resolve()));
const failure = (error: unknown) =>
  error instanceof StepFailed ? [error.step, error.reason, error.attempts, error.timedOut] : assert.fail(String(error));

test("a step gets its attempt and arguments, and fails after its tries", async () => {
  const calls: unknown[] = [];
  const { parts, run } = flow(client, "tries", ({ step }) => {
    const line = { who: "ann" };
    const paying = step(
      "pay",
      ({ attempt }, { who }, amount) => {
        calls.push([attempt, who, amount + 1]);
        throw new Error(`down ${attempt}`);
      },
      { tries: 3, backoffMs: 1, args: [line, 5] },
    );
    line.who = "bob";
    return paying.catch(failure);
  });
  await working(parts, async () => assert.deepEqual(await (await run()).result(), ["pay", "down 3", 3, false]));
  assert.deepEqual(
    calls,
    [1, 2, 3].map((attempt) => [attempt, "ann", 6]),
  );
});

test("a timeout aborts the step once, and is the outcome of a replay too", async () => {
  let [runs, calls, aborts] = [0, 0, 0];
  const { parts, run } = flow(client, "timeout", async ({ step }) => {
    const slow = step("slow", ({ signal }) => (calls++, aborted(signal).then(() => aborts++)), { timeoutMs: 500 });
    const outcome = await slow.catch(failure);
    return runs++ === 0 ? assert.fail("the first run fails") : outcome;
  });
  await working(parts, async () => {
    assert.deepEqual(await (await run()).result(), ["slow", "", 1, true]);
    await until(() => aborts === calls);
    assert.ok(calls <= 1);
  });
});

test("other arguments in a replay, a tool inside a step, and a branch that is left at a sleep all halt", async () => {
  let [runs, calls] = [0, 0];
  const { parts, start, notes } = flow(client, "halting", async ({ id, step, sleep, note }) => {
    if (id === "args") await step("pay", () => 1, { args: [++runs] }).then(() => assert.fail("again"));
    else if (id === "nested") await step("bill", () => (calls++, delay(1).then(() => note("billed"))), {});
    else ["tea"].forEach(async (text) => void (await sleep("pause", DAY), await note(text)));
  });
  await working(parts, async (logged) => {
    await Promise.all(["args", "nested", "branch"].map(start));
    await logged(/halting\/args event 1\): .*differs.*"pay"/);
    await logged(/halting\/nested event 1\): Note to halting\/nested is started inside step "bill"/);
    await logged(/halting\/branch event 1\): .* a branch that nobody awaits is at sleep "pause"/);
    assert.deepEqual([calls, await notes("nested")], [1, []]);
  });
});

test("steps with options that share a loop's variable halt in every replay, before one is called", async () => {
  const paid: string[] = [];
  let runs = 0;
  const { parts, start } = flow(client, "var_options", ({ step }) => {
    const steps = [];
    runs++;
    for (var who of ["ann", "bob"]) steps.push(step(`pay-${who}`, () => paid.push(who), {}));
    return Promise.all(steps);
  });
  await working(parts, async (logged) => {
    await start();
    await logged(/var_options stops at .*"pay-ann" and "pay-bob".* last value of who/);
    await until(() => runs > 4 || paid.length > 0);
    assert.deepEqual(paid, []);
  });
});

test("a step with options may return 240 KiB, and one without 128", async () => {
  const big = "x".repeat(239 << 10);
  const { parts, run, start } = flow(client, "big", async ({ id, step }) => {
    if (id === "old") return step("plain", () => big);
    return (await Promise.all(range(3).map((i) => step(`big-${i}`, () => big, {})))).join("").length;
  });
  await working(parts, async (logged) => {
    assert.equal(await (await run()).result(), 3 * big.length);
    await start("old");
    await logged(/step "plain": its result has \d+ bytes; the limit is 131072/);
  });
});

test("a run that waits lets later events pass, and gets early and late events in order", async () => {
  const { parts, job, manager, start } = flow(client, "waits", async ({ id, seq, waitFor, sleep, now }) => {
    if (seq > 1) return "second";
    const begunMs = now();
    await sleep("moment", 20);
    const first = await waitFor("waits", id, ["Noted"]);
    const second = await Promise.race([waitFor(jobOf("waits"), id, ["Noted"]), sleep("month", { days: 30 })]);
    const none = await waitFor("waits", "other", ["Noted"], { timeoutMs: 1 });
    return [first.data, second?.data.text, none === undefined, now() - begunMs >= 20];
  });
  await working(parts, async () => {
    const sent = await start();
    const run = client.runOf(manager, sent);
    await client.send(job, "a", "Note", { text: "early" });
    await client.waitFor(manager, sent);
    assert.equal(await client.runOf(manager, await start()).result(), "second");
    await until(async () => (await run.status()).operations.some(({ name }) => name === "month"));
    await reaches(run, "waiting");
    await assert.rejects(run.result({ timeoutMs: 50 }), { name: "Timeout", message: /has not ended/ });
    await client.send(job, "a", "Note", { text: "late" });
    assert.deepEqual(await client.runOf("waits", run.position).result(), [{ text: "early" }, "late", true, true]);
  });
});

test("a wait for a deleted entity is refused, and an await beside waits is warned of", async () => {
  const { parts, job, run } = flow(client, "deleted", async ({ waitFor }) => {
    await delay(1);
    return waitFor("deleted", "b", ["Noted"], { after: 1 }).catch((error: unknown) => error instanceof EntityNotFound);
  });
  await working(parts, async (logged) => {
    await client.send(job, "b", "Note", { text: "there" });
    const handle = await run();
    await reaches(handle, "waiting");
    await client.send(job, "b", "Delete");
    assert.equal(await handle.result(), true);
    await logged(/awaits something else than its tools/);
  });
});

test("a cancelled run can compensate, and a shielded step goes on", async () => {
  const [begun, saved] = [gate(), gate()];
  let isAborted = false;
  const { parts, run, notes } = flow(client, "cancel", async ({ step, sleep, note }) => {
    const saving = step("save", () => saved.then(() => "saved"), { shielded: true });
    const working = step("work", ({ signal }) => (begun.open(), aborted(signal).then(() => (isAborted = true))), {});
    try {
      await Promise.all([working, sleep("day", DAY)]);
    } finally {
      saved.open();
      await note(await saving);
    }
  });
  await working(parts, async () => {
    const handle = await run();
    await begun;
    await handle.cancel();
    await assert.rejects(handle.result(), Cancelled);
    assert.deepEqual([await notes(), (await handle.status()).state], [["saved"], "cancelled"]);
    await until(() => isAborted);
  });
});

test("an uncaught refusal is the run's failure", async () => {
  const { parts, job, manager, run } = flow(client, "failing", ({ note }) => note("no luck"));
  await working(parts, async () => {
    const handle = await run();
    await assert.rejects(handle.result(), RunFailed);
    const { state, reason, operations } = await handle.status();
    assert.deepEqual([state, reason], ["failed", "no luck is refused (Note to failing/a)"]);
    assert.deepEqual([operations[0].kind, operations[0].name, operations[0].state], ["command", "Note", "refused"]);
    const sent = await client.send(job, "a", "Start");
    assert.throws(() => client.runOf(manager, { ...sent, events: 0 } as typeof sent), BadRequest);
  });
});

test("what a handler returns by accident is not kept, and never fails it", async () => {
  const bodies: Record<string, (tools: Tools) => unknown> = {
    reply: ({ note }) => note("ann@example.com"),
    replies: ({ note }) => Promise.allSettled([note("a"), note("no")]),
    function: () => ({ run: () => 1 }),
    huge: () => "x".repeat(200 << 10),
  };
  const { parts, job, run } = flow(client, "accidents", (tools) => (bodies[tools.id] ?? (() => new Date(0)))(tools));
  const plain = processManager("plain").on(job, { Noted: ({ text }) => text });
  const keeping = processManager("keeping", { keepMs: DAY }).on(job, { Noted: ({ text }) => `${text}!` });
  const brief = processManager("brief", { keepMs: 1 }).on(job, { Noted: () => undefined });
  await working([...parts, plain, keeping, brief], async (logged) => {
    for (const id of Object.keys(bodies)) assert.equal(await (await run(id)).result(), undefined, id);
    await logged(/its result cannot be stored/);
    assert.equal(await (await run("meant")).result(), "1970-01-01T00:00:00.000Z");
    const sent = await client.send(job, "meant", "Note", { text: "hi" });
    assert.equal(await client.runOf(plain, sent).result(), undefined);
    assert.equal(await client.runOf(keeping, sent).result(), "hi!");
    await until(async () => (await client.runOf(brief, sent).status()).reason.includes("too old"));
  });
});

test("an id that no entity can have is a refusal", async () => {
  const { parts, run } = flow(client, "ids", ({ send }) => {
    const sends = ["", "x".repeat(200), "\ud83d"].map((id) => send("ids", id, "Note", { text: "a" }));
    return Promise.all(sends.map((sent) => sent.catch((error: unknown) => error instanceof Refused)));
  });
  await working(parts, async () => assert.deepEqual(await (await run()).result(), [true, true, true]));
});

test("half a character in a command names its field", async () => {
  const { parts, start } = flow(client, "halves", ({ note }) => note("hi 😀".slice(0, 4)));
  await working(parts, async (logged) => {
    await start();
    await logged(/halves stops at .*field text: .*toWellFormed/);
  });
});

test("patched is false for a run that has gone past it", async () => {
  const body = (isPatched: boolean) => async (tools: Tools) => {
    const isNew = isPatched && tools.patched("greeting");
    await tools.step(isNew ? "greet" : "wave", () => 1);
    await tools.waitFor("patch", tools.id, ["Noted"]);
    return isNew;
  };
  const [before, after] = [flow(client, "patch", body(false)), flow(client, "patch", body(true))];
  const runs: RunHandle[] = [];
  for (const [id, { parts, run }] of [before, after].entries())
    await working(parts, async () => reaches((runs[id] = await run(`${id}`)), "waiting"));
  await working(after.parts, async () => {
    for (const id of ["0", "1"]) await client.send(after.job, id, "Note", { text: "go" });
    assert.deepEqual(await Promise.all(runs.map((run) => run.result())), [false, true]);
  });
});

test("a limit holds for each key across workers", async () => {
  const bank = limit("bank", { concurrent: 2 });
  const [running, most, full] = [[0, 0], [0, 0], gate()];
  const { parts, manager, run } = flow(client, "limited", ({ id, step }) => {
    const tenant = Number(id) % 2;
    const charge = async () => {
      most[tenant] = Math.max(most[tenant], ++running[tenant]);
      if (running.join() === "2,2") full.open();
      await full;
      running[tenant]--;
    };
    return step("charge", charge, { limit: bank(`tenant-${tenant}`) });
  });
  const body = () => Promise.all(range(12).map(async (i) => (await run(`${i}`)).result()));
  await working(parts, () => working([manager], body));
  assert.deepEqual(most, [2, 2]);
});

test("a worker that stops finishes its step, and past its time aborts it and says so", async () => {
  const [slow, calls] = [gate(), [] as string[]];
  const { job, manager, run } = flow(client, "stopping", ({ id, step }) =>
    step(
      "export",
      async ({ signal }) => {
        if (calls.push(id) === 1) await slow;
        if (calls.length === 2) await aborted(signal).then(() => signal.throwIfAborted());
        return id;
      },
      { tries: 2 },
    ),
  );
  await working([job], async () => {
    const runs: RunHandle[] = [];
    await working([manager], async () => {
      runs.push(await run("finished"));
      await until(() => calls.length === 1);
      setTimeout(slow.open, 100);
    });
    assert.equal(await runs[0].result(), "finished");
    let said: Promise<unknown> | undefined;
    const giveUp = async (logged: (line: RegExp) => Promise<unknown>) => {
      runs.push(await run("aborted"));
      await until(() => calls.length === 2);
      said = logged(/gives up step "export" for the event at \S+ \(stopping\/aborted event 1\)/);
    };
    await working([manager], giveUp, { drainMs: 0 });
    await said;
    await working([manager], () => runs[1].result().catch((error: unknown) => assert.fail(String(error))));
  });
  assert.deepEqual(calls, ["finished", "aborted", "aborted"]);
});

test("dropping the sessions after every outcome gives the same commands as an uninterrupted run", async () => {
  const calls: string[] = [];
  const { parts, job, run, notes } = flow(client, "dropped", async ({ id, step, sleep, waitFor, send, note, now }) => {
    const begunMs = now();
    const quote = (who: string) => step(who, () => (calls.push(`${id} ${who}`), who));
    const last = sleep("head start", 1).then(() => waitFor("dropped", id, ["Noted"]));
    await note(await Promise.race([last.then(() => "late"), quote("ups")]));
    await last;
    await Promise.all(
      ["a", "b"].map(async (who) => send("dropped", `${id}-${who}`, "Note", { text: await quote(who) })),
    );
    await note("no more").catch((error: unknown) => note(`caught ${String(error)}`));
    const refused = send.together([
      part("dropped", id, "Note", { text: "c" }),
      part("dropped", "x", "Note", { text: "no" }),
    ]);
    await refused.catch((error: unknown) => note(`part ${String((error as Refused).part?.index)}`));
    await step("flaky", () => assert.fail("down"), { tries: 2, backoffMs: 1 }).catch((error) => note(String(error)));
    return begunMs <= now();
  });
  type Driver = { run: { seen: number }; session: { end(): void } };
  const { prototype } = (await internal("run-session")).NodeRun as { prototype: { idle: (this: Driver) => void } };
  const { idle } = prototype;
  let [most, drops] = [0, 0];
  await working(parts, async () => {
    await (await run("whole")).result();
    prototype.idle = function () {
      idle.call(this);
      if (this.run.seen <= most) return;
      most = this.run.seen;
      // Every other time, the operations that followed the outcome reach the node first.
      if (drops++ % 2) setTimeout(() => this.session.end(), 2);
      else this.session.end();
    };
    assert.equal(await (await run("cut")).result().finally(() => (prototype.idle = idle)), true);
    assert.ok(drops >= 10, `${drops} drops`);
    for (const entity of ["", "-a", "-b"]) assert.deepEqual(await notes(`cut${entity}`), await notes(`whole${entity}`));
    assert.equal((await all(client.events(job, "cut"))).length, 5);
    assert.deepEqual(calls.sort(), ["cut a", "cut b", "cut ups", "whole a", "whole b", "whole ups"]);
  });
});

test("the loser of a race takes no event", async () => {
  const { parts, job, run } = flow(client, "loser", async ({ id, waitFor, note }) => {
    if (id === "signals") return undefined;
    const got: number[] = [];
    while (got.length < 4) {
      const waits = [waitFor("loser", "signals", ["Noted"]), waitFor("loser", "signals", ["Started"])];
      got.push((await Promise.race(waits)).seq);
      await note("meanwhile the loser gets its outcome");
    }
    return got.sort();
  });
  await working(parts, async () => {
    await client.send(job, "signals", "Note", { text: "first" });
    for (let i = 0; i < 2; i++) await client.send(job, "signals", "Start");
    await client.send(job, "signals", "Note", { text: "last" });
    assert.deepEqual(await (await run()).result(), [1, 2, 3, 4]);
  });
});

test("a branch that has lost a race and then takes an event is warned of", async () => {
  const { parts, job, run } = flow(client, "lost_branch", async ({ id, seq, waitFor, step }) => {
    if (seq > 1) return undefined;
    const signal = async () => waitFor("lost_branch", id, ["Noted"]);
    const first = signal();
    await Promise.race(id === "won" ? [first] : [first, step("quick", () => 1, {})]);
    await waitFor("lost_branch", id, ["Started"]);
    return (await signal())?.seq;
  });
  await working(parts, async (logged) => {
    for (const id of ["won", "lost"]) {
      const handle = await run(id);
      const reachesOperation = (count: number) =>
        until(async () => (await handle.status()).operations.filter(({ state }) => state === "ok").length >= count);
      if (id === "lost") await reachesOperation(1);
      await client.send(job, id, "Note", { text: "first" });
      await reachesOperation(id === "lost" ? 2 : 1);
      await client.send(job, id, "Start");
      await client.send(job, id, "Note", { text: "second" });
      assert.equal(await handle.result(), 4);
    }
    await logged(/the handler of Started of lost_branch: .*lost_branch\/lost passes over event 2, .* has lost a race/);
  });
});

test("the loser of a race takes no cancellation", async () => {
  const paid = gate();
  const { parts, run } = flow(client, "deaf", async ({ id, step, sleep }) => {
    const deadline = sleep("deadline", { hours: 1 });
    await Promise.race([step("quote", () => 1, {}), id === "plain" ? deadline : deadline.then(() => "late")]);
    await step("pay", () => paid, { shielded: true });
    return step("ship", () => "shipped", {}).catch(() => step("refund", () => "refunded", {}));
  });
  await working(parts, async () => {
    const handles = [await run("plain"), await run("derived")];
    for (const handle of handles) {
      await until(async () => (await handle.status()).operations.length === 3);
      await handle.cancel();
    }
    paid.open();
    assert.deepEqual(await Promise.all(handles.map((handle) => handle.result())), ["refunded", "refunded"]);
  });
});
