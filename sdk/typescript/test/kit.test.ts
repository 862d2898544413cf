import assert from "node:assert/strict";
import { test } from "node:test";
import { aggregate, processManager, t } from "troupe";
import { given, reacts, sends } from "troupe/testing";
import { counter } from "./bed.js";

const type = counter("counter", 2);

test("each assertion holds when it should, and only then", () => {
  const added = given(type).andStored("Added", { n: 2 }, { version: 1 }).when("Add", { n: 3 });
  added
    .emits({ Added: { n: 3 } })
    .replies({ total: 5 })
    .hasState({ total: 5 })
    .query("Total")
    .replies(5);
  const refused = added
    .when("Add", { n: -9 })
    .refuses(/5 left/, { total: 5 })
    .hasState({ total: 5 });
  assert.throws(() => added.emits(), /other events/);
  assert.throws(() => added.replies({ total: 6 }), /the reply differs/);
  assert.throws(() => added.hasState({ total: 6 }), /the state differs/);
  assert.throws(() => added.refuses(), /the call was accepted/);
  assert.throws(() => refused.emits(), /the call was refused: only 5 left/);
  assert.throws(() => refused.refuses("no"), /reason of the refusal differs/);
});

test("the kit finds what is easy to get wrong", () => {
  type Act = (state: { a: number[]; b: number[] }) => unknown;
  const list = t.array(t.number).default([]);
  const finds = (problem: RegExp, decide: Act, evolve: Act = () => undefined) => {
    const faulty = aggregate("faulty", {
      state: { a: list, b: list },
      commands: { Do: {} },
      events: { Done: { n: t.json } },
      decide: { Do: (state, _, { emit }) => emit("Done", { n: decide(state as never) }) },
      evolve: { Done: evolve as never },
    });
    assert.throws(() => given(faulty).when("Do").when("Do"), problem);
  };
  const one = () => 1;
  finds(/Do changed the state/, (state) => state.a.push(1));
  finds(/decides differently/, () => Math.random());
  finds(/decides differently/, () => Date.now());
  finds(/event Done: field n: expected a number, found NaN/, () => NaN);
  finds(/does not fit its fields: field a\[0\]/, one, (state) => state.a.push(NaN));
  finds(/from a snapshot differs/, one, (state) => (state.a.length ? state.a : (state.a = state.b)).push(1));
  finds(/returned a state without its field b/, one, ({ a }) => ({ a }));
  finds(/returned a promise/, one, () => Promise.reject(new Error("late")));
});

test("a process manager with a memory, or one that hides a defect, is found", async () => {
  const added = given(type, { Added: { n: 1 } });
  let n = 0;
  const counting = processManager("p").on(type, { Added: (_, { send }) => send(type, "x", "Add", { n: ++n }) });
  await assert.rejects(reacts(counting, added, [sends(type, "x", "Add", { n: 1 })]), /the second time/);
  const hiding = processManager("p").on(type, {
    Added: (_, { send }) => send(type, "x", "Add", { n: 0.5 }).catch(() => 0),
  });
  await assert.rejects(reacts(hiding, added, []), /field n: expected an integer/);
});
