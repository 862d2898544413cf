// Handlers that race, loop, nest, block or forget to await. All are written without the options of steps.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, Refused, refuse } from "troupe";
import { until, working } from "./bed.js";
import { delay, flow, gate } from "./jobs.js";

const client = new Client({ timeoutMs: 60_000 });

/** Throws at the first call, so that the handler runs again. */
function failingOnce(): () => void {
  let calls = 0;
  return () => {
    if (calls++ === 0) throw new Error("the first run fails");
  };
}

test("steps that race have the same winner in a replay", async () => {
  const [paid, fail] = [gate(), failingOnce()];
  const { parts, finish, notes } = flow(client, "race", async ({ step, note }) => {
    const payment = step("pay", () => paid.then(() => true));
    if (await Promise.race([payment, step("deadline", () => false)])) await note("ship");
    else await note("cancel");
    paid.open();
    await payment;
    fail();
  });
  await working(parts, async () => {
    await finish();
    assert.deepEqual(await notes(), ["cancel"]);
  });
});

test("a plain timer that has won a race against a step wins it again", async () => {
  const [paid, fail] = [gate(), failingOnce()];
  const { parts, finish, notes } = flow(client, "timer_race", async ({ step, note }) => {
    const payment = step("pay", () => paid.then(() => true));
    await note((await Promise.race([payment, delay(300)])) ? "ship" : "cancel");
    paid.open();
    await payment;
    fail();
  });
  await working(parts, async () => {
    await finish();
    assert.deepEqual(await notes(), ["cancel"]);
  });
});

test("steps that are numbered as others finish get the same items in a replay", async () => {
  const [gates, stored, fail] = [[gate(), gate(), gate()], [] as number[], failingOnce()];
  gates[2].open();
  const { parts, finish, notes } = flow(client, "completed", async ({ step, note }) => {
    let count = 0;
    const pairs = gates.map(async (ready, item) => {
      await step(`fetch-${item}`, () => ready);
      const place = count++;
      await step(`store-${place}`, () => stored.push(item) && gates[item - 1]?.open());
      return `${item} at ${place}`;
    });
    const text = (await Promise.all(pairs)).join();
    fail();
    await note(text);
  });
  await working(parts, async () => {
    await finish();
    assert.deepEqual([stored, await notes()], [[2, 1, 0], ["0 at 2,1 at 1,2 at 0"]]);
  });
});

test("steps that share a loop's variable are warned of", async () => {
  const paid: string[] = [];
  const pay = (who: string) => paid.push(who);
  const names = flow(client, "var_of", ({ step }) => {
    const steps = [];
    for (var who of ["ann", "bob"]) steps.push(step(`pay-${who}`, () => pay(who)));
    return Promise.all(steps);
  });
  const indexes = flow(client, "shared_object", ({ step }) => {
    const line = { who: "" };
    return Promise.all(["ann", "bob", "cy"].map((who) => step(`pay-${(line.who = who)}`, () => pay(line.who))));
  });
  await working([...names.parts, ...indexes.parts], async (logged) => {
    await Promise.all([names.finish(), indexes.finish()]);
    await logged(/var_of: .*"pay-ann" and "pay-bob".* last value of who/);
    await logged(/shared_object: .* last value of line\.who/);
  });
});

test("steps that mean the last value of a variable, or are awaited in their loop, never halt", async () => {
  const [calls, fail] = [[] as string[], failingOnce()];
  const counted = flow(client, "counted", ({ step }) => {
    const queue = ["ann", "bob"];
    let count = 0;
    return Promise.all(queue.map(() => step(`mail-${++count}`, () => calls.push(`${queue.shift()} of ${count}`))));
  });
  const awaited = flow(client, "var_awaited", async ({ step }) => {
    for (var who of ["ann", "bob"]) {
      await step(`ship-${who}`, () => calls.push(`ship ${who}`));
      fail();
    }
  });
  await working([...counted.parts, ...awaited.parts], async (logged) => {
    await counted.finish();
    await awaited.finish();
    assert.equal(/counted stops|value of who|uses who/.exec((await logged(/[^]*/))[0]), null);
  });
  assert.deepEqual(calls, ["ann of 2", "bob of 2", "ship ann", "ship bob"]);
});

test("a command or step inside a step takes effect once for all attempts, with a warning", async () => {
  let [attempts, inner] = [0, 0];
  const { parts, finish, notes } = flow(client, "nested", ({ step, note }) =>
    step("call", async () => {
      await delay(1);
      await note(`billed in attempt ${++attempts}`);
      if (attempts < 3) throw new Error("flaky");
      await step("inner", () => ++inner);
      if (attempts < 4) throw new Error("flaky");
    }),
  );
  await working(parts, async (logged) => {
    await finish();
    assert.deepEqual([await notes(), attempts, inner], [["billed in attempt 1"], 4, 1]);
    await logged(/Note to nested\/a is started inside step "call"/);
  });
});

test("a step that blocks the event loop past the lease is called once, and named", async () => {
  let calls = 0;
  const { job, manager, start, notes } = flow(client, "blocking", async ({ step, note }) => {
    await step("ask", async () => {
      assert.equal(++calls, 1);
      await delay(1);
      // The poll that is in flight lasts a second, and the lease follows it.
      for (const endMs = performance.now() + 2600; performance.now() < endMs;);
    });
    await note("answered");
  });
  const body = async (logged: (line: RegExp) => Promise<unknown>) => {
    await start();
    await until(async () => calls > 1 || (await notes()).length > 0);
    assert.equal(calls, 1);
    await logged(/the event loop was blocked for \d+ s during step "ask"/);
  };
  await working([job], () => working([manager], body, { patienceMs: 500 }));
});

test("a refusal that nobody awaits is logged with its names, and the worker lives", async () => {
  const { parts, finish, notes } = flow(client, "unawaited", ({ id, note, step }) => {
    if (id === "each") ["tea", "no gin"].forEach(async (text) => void (await note(text)));
    else if (id === "void") void note("no rum");
    else if (id === "then") void note("no ale").then(() => note("never"));
    else if (id === "step") void step("decline", () => refuse("declined"));
    else void note("well");
  });
  await working(parts, async (logged) => {
    for (const id of ["each", "void", "then", "step", "next"]) await finish(id);
    await logged(/unawaited did not catch a refusal at \S+ \(unawaited\/each event 1\): .*\(Note to unawaited\/each\)/);
    await logged(/unawaited\/void event 1\): no rum is refused \(Note to/);
    await logged(/unawaited\/then event 1\): no ale is refused/);
    await logged(/unawaited\/step event 1\): declined \(step "decline"\)/);
    assert.deepEqual([await notes("each"), await notes("next")], [["tea"], ["well"]]);
  });
});

test("a refusal that is awaited late is no failure", async () => {
  const { parts, run } = flow(client, "late_await", async ({ note }) => {
    const [direct, branch] = [note("no gin"), (async () => void (await note("no rum")))()];
    await note("tea");
    await note("milk");
    return (await Promise.allSettled([direct, branch])).map(({ status }) => status);
  });
  await working(parts, async () => assert.deepEqual(await (await run()).result(), ["rejected", "rejected"]));
});

test("an exception in a branch that nobody awaits halts the event", async () => {
  const fail = failingOnce();
  const { parts, finish, notes } = flow(client, "branch_bug", ({ note }) => {
    ["tea"].forEach(async (text) => {
      await note(text);
      fail();
      await note("milk");
    });
  });
  // A program that listens, as the test runner does, has chosen to go on after such errors.
  const listeners = process.listeners("unhandledRejection") as (() => void)[];
  for (const listener of listeners) process.off("unhandledRejection", listener);
  await working(parts, async (logged) => {
    await finish();
    await logged(/branch_bug stops at .*: the first run fails/);
    assert.deepEqual(await notes(), ["tea", "milk"]);
  }).finally(() => listeners.forEach((listener) => process.on("unhandledRejection", listener)));
});

test("a branch that is at a plain timer when the handler returns is waited for", async () => {
  const { parts, finish, notes } = flow(client, "branches", async ({ id, step, note }) => {
    const book = async (what: string) => {
      await step(`hold-${what}`, () => what === "hotel" && refuse("full"));
      await delay(300);
      await note(`held ${what}`);
    };
    if (id === "each") return ["tea"].forEach((text) => void delay(300).then(() => note(text)));
    await Promise.all([book("flight"), book("hotel")]).catch((error: unknown) => {
      assert.ok(error instanceof Refused);
      return note("failed");
    });
  });
  await working(parts, async (logged) => {
    await Promise.all([finish("all"), finish("each")]);
    assert.deepEqual([(await notes("all")).sort(), await notes("each")], [["failed", "held flight"], ["tea"]]);
    await logged(/was started after the handler had returned/);
  });
});

test("a command that comes after the end of its run is logged, and the worker lives", async () => {
  let late = () => undefined as unknown;
  const { parts, finish, notes } = flow(client, "too_late", ({ note }) => void (late = async () => note("late")));
  await working(parts, async (logged) => {
    await finish();
    late();
    await logged(/too_late at \S+ \(too_late\/a event 1\): Note to too_late\/a is left out/);
    assert.deepEqual(await notes(), []);
  });
});

test("a wait for one event names its step, and not the error of another", async () => {
  const charged = gate();
  let isCharging = false;
  const { parts, manager, start } = flow(client, "tenants", ({ id, step }) => {
    if (id === "ann") throw new Error("card of ann declined");
    return step("charge", () => (isCharging = true) && charged);
  });
  await working(parts, async (logged) => {
    await start("ann");
    await logged(/card of ann/);
    const sent = await start("bob");
    await until(() => isCharging);
    let why = "";
    const wait = () => client.waitFor(manager, sent, { timeoutMs: 200 }).then(String, String);
    await until(async () => /card of ann|charge/.test((why = await wait()))).finally(charged.open);
    assert.match(why, /^(?!.*card of ann).*step "charge"/);
  });
});

test("the error of a step names its cause", async () => {
  let calls = 0;
  const { parts, finish } = flow(client, "cause", ({ step }) =>
    step("charge", () => {
      if (calls++ === 0) throw new TypeError("fetch failed", { cause: new Error("connect ECONNREFUSED") });
    }),
  );
  await working(parts, async (logged) => {
    await finish();
    assert.equal((await logged(/step "charge": (.*)/))[1], "fetch failed: connect ECONNREFUSED");
  });
});
