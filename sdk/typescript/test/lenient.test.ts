// Outside strict mode, a guess about a program fails no call and no test. What is certainly wrong fails either way.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, aggregate, refuse, strict, t } from "troupe";
import { given } from "troupe/testing";

const definition = {
  state: { total: t.int.default(0) },
  commands: { Go: { n: t.int }, No: { why: t.string }, Note: { text: t.string }, Cheat: {} },
  events: { Went: { n: t.int }, Noted: { text: t.string, more: t.json.optional() } },
};
type State = { total: number };

const make = (went: (state: State, event: { n: number }) => unknown, more = {}) =>
  aggregate("walk", {
    ...definition,
    ...more,
    decide: {
      Go: (_, { n }, { emit }) => emit("Went", { n }),
      No: (_, { why }) => refuse(why),
      Note: (_, { text }, { emit }) => emit("Noted", { text: text.slice(0, 4), more: { all: text.slice(0, 6) } }),
      Cheat: (state) => void ((state as State).total = 9),
    },
    evolve: { Went: went as never, Noted: () => undefined },
  });
const walk = make((state, { n }) => (state.total += n), { description: "an extra key" });
const settings = { port: 3000, timeout: 5, timeoutMs: 5 };

test("doubtful programs pass, unless they are strict", () => {
  const refused = given(walk).when("No", { why: "no" });
  const doubtful = [
    () => given(walk),
    () => refused.when("Go", { n: 1 }).hasState({ total: 1 }),
    () => void new Client(settings).close(),
  ];
  strict();
  for (const run of doubtful) assert.throws(run, Error);
  strict(false);
  for (const run of doubtful) run();
});

test("an event that no node stores is reported", () => {
  const notes = aggregate("notes", {
    state: {},
    commands: { Note: { note: t.json } },
    events: { Noted: { note: t.json } },
    decide: { Note: (_, data, { emit }) => emit("Noted", data) },
    evolve: { Noted: () => undefined },
  });
  const run = (note: unknown) => given(notes).when("Note", { note });
  const deepest: unknown = JSON.parse("[".repeat(31) + "]".repeat(31));
  strict();
  run(deepest);
  assert.throws(() => run([deepest]), /Noted: field note: JSON is nested deeper/);
  assert.throws(() => run([{ "a\0": 1 }]), /Noted: field note: a key has a NUL/);
  strict(false);
  run([deepest]);
});

test("a command that changes the state fails its test", () => {
  assert.throws(() => given(walk).when("Cheat"), /changed the state/);
});

test("an evolve that changes the state and returns another one is reported", () => {
  const book = (state: State, n: number) => ((state.total += n), { total: n });
  const went = { Went: { n: 5 } };
  const wrong = make((state, { n }) => book(state, n));
  strict();
  assert.throws(() => given(wrong, went).when("Go", { n: 7 }), /changed total, and returned a state without/);
  strict(false);
  const meant = make((state, { n }) => {
    state.total += n;
    return { total: Math.min(state.total, 10) };
  });
  given(meant, went).when("Go", { n: 7 }).hasState({ total: 10 });
  const both = make((state, { n }) => {
    state.total += n;
    return { ...state };
  });
  given(both, went).when("Go", { n: 7 }).hasState({ total: 12 });
});

test("a reason that looks like a kind arrives as it is", () => {
  for (const why of ['bad [Line {"n":1}]', 'bad [Line {"n":1}] here', "x [Refused {}]", "[a]"])
    given(walk).when("No", { why }).refuses(why);
});

test("half a character names its field", () => {
  assert.throws(() => given(walk).when("Note", { text: "hi 😀" }), /Noted: field text: .*toWellFormed/);
  assert.throws(() => given(walk).when("Note", { text: "hello😀" }), /field more\["all"\]: .*toWellFormed/);
  given(walk).when("Note", { text: "hi😀" });
});
