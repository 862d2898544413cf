// Timers and effects without a node: mistakes are named, and the test kit keeps the node's rules.
import assert from "node:assert/strict";
import { test } from "node:test";
import { type DecideContext, aggregate, processManager } from "troupe";
import { given, reacts, requests } from "troupe/testing";
import { alarm } from "./alarm.js";
import { range } from "./bed.js";

const START = Date.UTC(2030, 0);
const HOUR = 3_600_000;
const url = "https://mail.example/send";
const rang = (word: string, hours: number) => ({ Rang: { word, timeMs: START + hours * HOUR } });
const fails = (message: RegExp, run: () => unknown) => assert.throws(run, { message });

function doing(what: (context: DecideContext) => unknown) {
  const decide = { Do: (_: unknown, __: unknown, context: unknown) => void what(context as DecideContext) };
  return given(aggregate("doer", { state: {}, commands: { Do: {} }, events: {}, decide, evolve: {} })).when("Do");
}

test("mistakes in timers are named", () => {
  const whens: [RegExp, unknown][] = [
    [/^timer "t": expected a duration such as { days: 3 }, found 5$/, 5],
    [/expected a duration/, {}],
    [/expected a duration/, { days: undefined }],
    [/"day" is not a unit; the units are days, hours/, { day: 3 }],
    [/days: expected a finite number of at least 0, found -1/, { days: -1, hours: 48 }],
    [/found NaN/, { ms: NaN }],
    [/found Infinity/, { hours: Infinity }],
    [/found "3"/, { days: "3" }],
    [/365000 days at most/, { days: 1e30 }],
    [/found Invalid Date/, new Date("soon")],
    [/before the year 9999/, new Date(8e15)],
  ];
  for (const [problem, when] of whens) fails(problem, () => doing(({ timer }) => timer("t", when as Date, "Do")));
  for (const name of ["", "a b", "a\n", "$a", "é".repeat(33), "\ud800", undefined])
    fails(/1 to 64 bytes.*encode other text/, () => doing(({ clearTimer }) => clearTimer(name as string)));
  fails(/doer has no command Od; there are Do/, () => doing(({ timer }) => timer("t", { ms: 0 }, "Od")));
  fails(/timer "t": field n: no such field/, () => doing(({ timer }) => timer("t", { ms: 0 }, "Do", { n: 1 })));
  fails(/the limit is 65536/, () => given(alarm).when("Set", { name: "t", word: "x".repeat(65_536) }));
  const clearing = (count: number) => doing(({ clearTimer }) => range(count).map(() => clearTimer("é".repeat(32))));
  clearing(1000);
  fails(/more than 1000 timers and effects/, () => clearing(1001));
});

test("a Temporal duration or instant means the same as a plain duration or a Date", () => {
  const dueMs = (when: Temporal.Duration | Temporal.Instant) =>
    doing(({ timer }) => timer("t", when, "Do")).timers[0].at.getTime() - START;
  const soon = Temporal.Instant.fromEpochMilliseconds(START + HOUR);
  assert.equal(dueMs(soon), HOUR);
  assert.equal(dueMs(Temporal.Duration.from("P1W1DT1H1M1.0011S")), 193 * HOUR + 61_002);
  assert.equal(dueMs(Temporal.Duration.from("PT0S")), 0);
  for (const text of ["P1M", "P1Y"]) fails(/have no fixed length, found P1/, () => dueMs(Temporal.Duration.from(text)));
  fails(/at least 0/, () => dueMs(Temporal.Duration.from("-PT1H")));
  const set = () => doing(({ timer }) => timer("t", { hours: 1 }, "Do"));
  assert.equal(set().after(soon).timers[0].at.getTime(), START + 2 * HOUR);
  assert.equal(set().after(Temporal.Duration.from("PT2H")).timers[0].at.getTime(), START + 3 * HOUR);
  given(alarm).andEffect({ url, within: Temporal.Duration.from("P1W"), timeout: Temporal.Duration.from("PT5S") });
});

test("mistakes in effects are named", () => {
  const urls = ["mail.example", "ftp://a/", "http://", "http://a:70000/"];
  const cases: [RegExp, object][] = [
    ...urls.map((url): [RegExp, object] => [/url: expected http/, { url }]),
    ...[..." é\n\\"].map((one): [RegExp, object] => [/url: character 10, .* needs enc/, { url: `http://a/${one}` }]),
    [/^effect: url: must not have a user or password, .* event log$/, { url: "http://a:b@c/" }],
    [/2049 characters/, { url: "http://a/".padEnd(2049, "a") }],
    [/field timeoutMs: no such field/, { timeoutMs: 5 }],
    [/method: expected capital letters/, { method: "post" }],
    [/not CONNECT/, { method: "CONNECT" }],
    [/header A: expected one line/, { headers: { A: "b\r\nC: d" } }],
    [/expected the name of a header/, { headers: { "A: b": "c" } }],
    [/header Webhook-Id: the node sets/, { headers: { "Webhook-Id": "1" } }],
    [/65 headers/, { headers: Object.fromEntries(range(64).map((n) => [`A${n}`, ""])), json: 1 }],
    [/json or body/, { json: {}, body: "" }],
    [/field json\["a"\]: expected a JSON value, found a Set/, { json: { a: new Set() } }],
    [/field body: expected bytes/, { body: {} }],
    [/the limit is 131072/, { body: new Uint8Array(128 << 10) }],
    [/field done\[0\]: expected a whole number from 200 to 599, found 20/, { done: [20] }],
    [/done: expected at least one/, { done: [] }],
    [/field tries: expected/, { tries: 0 }],
    [/field within: expected 1 to/, { within: { days: 31 } }],
    [/field timeout: expected 1 to/, { timeout: { ms: 0 } }],
    [/alarm has no command Haer/, { outcome: "Haer" }],
    [/the node fills in ok, so/, { outcome: "Settle", data: { ok: true } }],
    [/outcome Hear: field about: expected text/, { outcome: "Hear" }],
    [/outcome Hear: field about: .*toWellFormed/, { outcome: "Hear", data: { about: "\ud83d" } }],
    [/outcome Deaf: field body: expected an integer/, { outcome: "Deaf" }],
    [/"data" needs an "outcome"/, { data: {} }],
  ];
  for (const [problem, fields] of cases) fails(problem, () => given(alarm).andEffect({ url, ...fields }));
});

test("timers fire in order and at their own times", () => {
  const set = given(alarm)
    .andTimer("late", { minutes: 90 }, "Ring", { word: "late" })
    .andTimer("far", { days: 3 }, "Ring", { word: "far" })
    .when("Set", { name: "t", word: "tick", seconds: 3600, again: 2 });
  set
    .after({ seconds: 3599.999 })
    .fires()
    .after(new Date(START + 2 * HOUR))
    .fires({ Ring: { word: "tick", again: 2 } }, { Ring: { word: "late" } }, { Ring: { word: "tick", again: 1 } })
    .emits(rang("tick", 1), rang("late", 1.5), rang("tick", 2))
    .hasTimers({
      far: [new Date(START + 72 * HOUR), "Ring", { word: "far" }],
      again: [{ hours: 1 }, "Ring", { word: "tick" }],
    })
    .after({ days: 9 })
    .hasTimers({})
    .when("Note", { word: "n" })
    .emits(rang("n", 218));
  assert.equal(set.timers.length, 3);
});

test("nothing is rounded to an earlier time, and a time in the past is due at once", () => {
  const due = (seconds: number) => given(alarm).when("Set", { name: "t", word: "", seconds }).timers[0].at.getTime();
  assert.deepEqual([due(0.0001), due(1.1)], [START + 1, START + 1100]);
  const past = given(alarm).when("SetAt", { name: "a", at: new Date(0) });
  past.replies({ name: "a" }).after({ ms: 0 }).emits(rang("a", 0));
});

test("what is replaced, cleared or refused does not fire", () => {
  given(alarm)
    .when("Set", { name: "a", word: "old", seconds: 1 })
    .when("Set", { name: "a", word: "new", seconds: 2 })
    .when("Set", { name: "b", word: "b", seconds: 1 })
    .when("Clear", { name: "b" })
    .when("Ring", { word: "no", again: 1 })
    .refuses()
    .when("Set", { name: "c", word: "no", seconds: 3 })
    .after({ days: 1 })
    .fires({ Ring: { word: "new" } }, { Ring: { word: "no" } })
    .refuses("not that word")
    .hasTimers({});
});

test("an effect gets its outcome", () => {
  const other = { url, outcome: "Settle" } as const;
  const asked = given(alarm).when("Call", { url, text: '"é' }).andEffect(other);
  const [{ body, headers }] = asked.effects;
  assert.deepEqual([body, headers], [{ text: '"é' }, { "x-text": "a b", "content-type": "application/json" }]);
  asked
    .answered({ status: 0, effect: other })
    .emits(rang("false no answer", 0))
    .answered({ body: "fine" })
    .emits({ Heard: { about: '"é', ok: false, status: 200, body: "fine", key: "effect-1" } })
    .when("Call", { url, text: "" })
    .answered({ status: 202 })
    .emits({ Heard: { about: "", ok: true, status: 202, body: "", key: "effect-3" } });
});

test("a process manager asks for an effect", async () => {
  const telling = processManager("telling").on(alarm, {
    Rang: ({ word }, { id, effect }) => effect(alarm, id, { url, json: { id, word } }),
  });
  const expect = (word: string) =>
    reacts(telling, given(alarm, rang("a", 0)), [requests(alarm, "test", { url, json: { word, id: "test" } })]);
  await expect("a");
  await assert.rejects(expect("b"), /different commands/);
});

test("what is not so fails", () => {
  const set = given(alarm).andTimer("t", { hours: 1 }, "Ring", { word: "a" });
  fails(/fired timers differ/, () => set.after({ days: 1 }).fires());
  fails(/the timers differ/, () => set.hasTimers({ t: [{ hours: 2 }, "Ring", { word: "a" }] }));
  fails(/the timers differ/, () => set.hasTimers({ t: [{ hours: 1 }, "Ring", { word: "b" }] }));
  fails(/the effects differ/, () => doing(({ effect }) => effect({ url, json: 1 })).requests({ url, json: 2 }));
  fails(/no effect is pending/, () => set.answered());
  fails(/or later/, () => set.after(new Date(0)));
  fails(/keeps firing/, () => doing(({ timer }) => timer("t", { ms: 0 }, "Do")).after({ ms: 0 }));
  fails(/decides differently/, () => doing(({ timer }) => timer("t", new Date(Date.now()), "Do")));
});
