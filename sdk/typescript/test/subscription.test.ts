// Subscriptions: their definition, the test kit, and a real node. tests/integration/subscriptions.py kills them.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { type SubscribedEvent, aggregate, subscription, t, work } from "troupe";
import { deliver, given, startNode } from "troupe/testing";
import { until, working } from "./bed.js";

const game = aggregate("game", {
  state: {},
  commands: { Score: { numbers: t.array(t.int) }, End: {} },
  events: { Scored: { n: t.int } },
  decide: {
    Score(_, { numbers }, { emit }) {
      for (const n of numbers) emit("Scored", { n }, { tags: n > 99 ? ["high"] : [] });
    },
    End: (_, __, { deleteEntity }) => deleteEntity(),
  },
  evolve: { Scored() {} },
});
type Events = SubscribedEvent<typeof game>[];
const range = (count: number): number[] => [...Array<number>(count).keys()];
const numbersOf = (events: Events): number[] => events.map(({ data }) => data.n);

const high: number[] = [];
const node = await startNode([
  game,
  subscription("high", [game], (events) => high.push(...numbersOf(events)), { tag: "high", changed: () => undefined }),
]);
const nodes = node.url;
const score = (id: string, numbers: number[]) => node.client.send(game, id, "Score", { numbers });
const cli = (...words: string[]) =>
  new Promise<string>((resolve, reject) => {
    execFile(process.env.TROUPE ?? "", [...words, "--url", nodes], (error, out) =>
      error ? reject(error) : resolve(out),
    );
  });
const joined = (name: string) =>
  until(async () => new RegExp(`${name} .*running`).test(await cli("projection", "list")));

void test("slips are rejected before any event", async () => {
  const loose = subscription as (...all: unknown[]) => never;
  const fine = () => undefined;
  assert.throws(() => loose("s", game, fine), /a list of 1 to 16 aggregates/);
  assert.throws(() => loose("s", [game], { Scored: fine }), /third argument must be a function/);
  assert.throws(() => loose("s", [game], function* () {}), /must not be a generator/);
  assert.throws(() => loose("s", [game], (event: unknown, tools: unknown) => [event, tools]), /gets only \(events\)/);
  assert.throws(
    () =>
      loose("s", [game], async () => {
        void Promise.resolve();
      }),
    /awaits nothing/,
  );
  assert.throws(() => loose("s", [game], fine, { batchSize: 5 }), /did you mean "batch"/);
  assert.throws(() => loose("s", [game], fine, { batch: 2001 }), /from 1 to 2000/);
  assert.throws(() => loose("s", [game], fine, { onError: "park" }), /no option "onError"/);
  await assert.rejects(work([loose("s", [game], fine), loose("s", [game], fine)]), /subscription s is given twice/);
});

void test("the kit fails a function that counts repeats, or drops its promises", async () => {
  const played = given(game, { Scored: { n: 1 } }, { Scored: { n: 2 } }).with({ id: "a" });
  const totals = new Map<string, number>();
  let last = "";
  const run = (handle: (events: Events) => unknown, scenario = played) =>
    deliver(subscription("sums", [game], handle, { forget: ({ id }) => totals.delete(id) }), () => totals, scenario);
  const add = ({ id, data }: Events[0]) => totals.set(id, (totals.get(id) ?? 0) + data.n);
  const careful = (events: Events) => events.forEach((one) => one.eventId > last && (last = one.eventId) && add(one));
  assert.equal((await run(careful)).get("a"), 3);
  assert.equal((await run(careful)).get("a"), 6);
  assert.equal((await run(careful, played.when("End"))).size, 0);
  await assert.rejects(
    run((events) => events.forEach(add)),
    /sums does not tolerate repeats.*game\/a event 1.*3.*6/,
  );
  await assert.rejects(
    run((events) => events.forEach(async (one) => add(one))),
    /forEach does not wait/,
  );
  await assert.rejects(
    run((events) => events.forEach(() => Promise.reject(new Error()))),
    /forEach does not wait/,
  );
  await assert.rejects(
    run((events) => events.map(() => Promise.reject(new Error("late")))),
    /late/,
  );
});

void test("the test node waits for a subscription", async () => {
  await score("high", [1, 100]);
  await node.idle();
  assert.deepEqual(high, [100]);
});

void test("notices come between the batches, which have their size", async () => {
  const calls: unknown[] = [];
  const ordered = subscription("ordered", [game], (events) => calls.push(numbersOf(events)), {
    start: "now",
    batch: 2,
    forget: ({ id }) => calls.push(`forget ${id}`),
    changed: ({ fields }, { id }) => calls.push(`${fields[0]} of ${id}`),
  });
  await working(
    [ordered],
    async () => {
      await joined("ordered");
      await score("o", [1, 2, 3]);
      await until(() => calls.length === 2);
      await cli("redact", "game/o", "1", "--set", "n=0", "--why", "a test");
      await cli("projection", "pause", "ordered");
      await score("o", [4]);
      await node.client.send(game, "o", "End");
      await cli("projection", "resume", "ordered");
      await until(() => calls.length >= 5);
      assert.deepEqual(calls, [[1, 2], [3], "Scored.n of o", [4], "forget o"]);
    },
    { nodes },
  );
});

void test("a failing event is found, and can be skipped", async () => {
  const done = new Set<number>();
  function picky(events: Events): void {
    for (const n of numbersOf(events)) {
      if (n === 77) throw new Error("not that one");
      done.add(n);
    }
  }
  await working(
    [subscription("picky", [game], picky, { start: "now" })],
    async (logged) => {
      await joined("picky");
      await score("picky", range(200));
      await logged(/fails at .*game\/picky event 78.*not that one/);
      await until(async () => (await cli("projection", "status", "picky")).includes("game/picky event 78"));
      assert.deepEqual([...done], range(77));
      await cli("projection", "skip", "picky");
      await logged(/skips .*game\/picky event 78/);
      assert.deepEqual(
        [...done],
        range(200).filter((n) => n !== 77),
      );
    },
    { nodes },
  );
});

void test("a store that is down costs few calls, and loses nothing", async () => {
  const [sizes, done]: number[][] = [[], []];
  let mode = "unreachable";
  function patient(events: Events): void {
    sizes.push(events.length);
    if (mode === "unreachable") throw new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } });
    if (mode === "rejecting" || events.length > 30) throw new Error("too many");
    done.push(...numbersOf(events));
  }
  await working(
    [subscription("patient", [game], patient, { start: "now" })],
    async (logged) => {
      await joined("patient");
      await score("patient", range(100));
      await logged(/cannot reach its store/);
      await until(() => sizes.length >= 2);
      assert.deepEqual([...new Set(sizes.splice(0))], [100]);
      mode = "rejecting";
      await until(() => sizes.length >= 4);
      assert.deepEqual(sizes.slice(0, 4), [100, 1, 100, 1]);
      mode = "up";
      await until(() => done.length >= 100);
      assert.deepEqual(done, range(100));
    },
    { nodes },
  );
});

void test("a stop finishes the batch, and only a new version starts again", async () => {
  const seen: number[] = [];
  async function slow(events: Events): Promise<void> {
    seen.push(...numbersOf(events));
    await new Promise<void>((resolve) => setTimeout(resolve, 100));
  }
  const run = (version: number, body: () => Promise<unknown>) =>
    working([subscription("slow", [game], slow, { start: "now", version })], body, { nodes });
  await run(1, () =>
    joined("slow")
      .then(() => score("slow", [1]))
      .then(() => until(() => seen.length > 0)),
  );
  await score("slow", [2]);
  await run(1, () => until(() => seen.includes(2)));
  assert.deepEqual(seen, [1, 2]);
  await run(2, () => until(() => seen.length >= 4));
  assert.deepEqual(seen, [1, 2, 1, 2]);
});

void test("the node stops", () => node.stop());
