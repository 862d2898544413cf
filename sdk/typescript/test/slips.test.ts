// Ordinary slips, in the test kit and without a node. Several would not compile, so they are cast as JavaScript is.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Refused, aggregate, refuse, t, versions } from "troupe";
import { given } from "troupe/testing";
import { alarm } from "./alarm.js";
import { counter, internal, range } from "./bed.js";

type State = { total: number; items: number[]; lines: { total: number }[]; note?: string };

function cart(evolve: (state: State, event: { n: number }) => unknown) {
  const type = aggregate("cart", {
    state: {
      total: t.int.default(0),
      items: t.array(t.int).default([9]),
      lines: t.array(t.object({ total: t.int })).default([{ total: 7 }]),
      note: t.string.optional(),
    },
    commands: { Add: { n: t.int } },
    events: { Added: { n: t.int } },
    decide: { Add: (_, { n }, { emit }) => emit("Added", { n }) },
    evolve: { Added: evolve as never },
  });
  return given(type).when("Add", { n: 2 }).when("Add", { n: 3 });
}

test("evolve changes the state in place or returns a new one, whatever else it returns in passing", () => {
  const add = (state: State, n: number) => (state.total += n);
  cart((state, { n }) => ({ ...state, total: state.total + n })).hasState({ total: 5 });
  cart(({ total }, { n }) => ({ total: total + n, items: [], lines: [] })).hasState({ total: 5, items: [] });
  cart((state, { n }) => Object.assign(state, { total: n })).hasState({ total: 3 });
  cart((state, { n }) => add(state, n)).hasState({ total: 5 });
  cart((state) => (state.items = [])).hasState({ items: [] });
  cart((state, { n }) => (state.lines[0] = { total: n })).hasState({ total: 0, lines: [{ total: 3 }] });
  cart((state) => state.lines.pop()).hasState({ total: 0, lines: [] });
  cart((state) => state.items.splice(0)).hasState({ items: [] });
  cart((state) => (state.note = "the same twice")).hasState({ note: "the same twice" });
  cart(({ items }, { n }) => items.push(n)).hasState({ items: [9, 2, 3] });
  cart(() => 0).hasState({ total: 0 });
  aggregate("compiles", {
    state: {
      items: t.array(t.int).default([]),
      at: t.object({ x: t.int }).optional(),
      is: t.enum("a", "b").default("a"),
    },
    commands: {},
    events: { A: {}, B: {}, C: {} },
    decide: {},
    evolve: {
      A: (state) => (state.items = []),
      B: (state) => (state.at = { x: 1 }),
      C: (state) => ({ ...state, is: "b" }),
    },
  });
});

test("an evolve whose result would be lost fails", () => {
  const sum = (state: State, n: number) => state.total + n;
  const next = (state: State, n: number) => ({ total: state.total + n });
  const slips: [RegExp, Parameters<typeof cart>[0]][] = [
    [/returned a number and changed nothing/, (state, { n }) => sum(state, n)],
    [/returned a state without its field items/, (state, { n }) => next(state, n)],
    [
      /returned a list, which is not a state/,
      (state, { n }) => {
        const items = [...state.items];
        items.push(n);
        return items;
      },
    ],
    [/returned a number and changed nothing/, (state, { n }) => state.total + n],
    [/returned a number and changed nothing/, (state, { n }) => Number(state.total) + n],
    [/returned a boolean and changed nothing/, (state) => !state.total],
    [/returned a list, which is not a state/, (state, { n }) => [...state.items, n]],
    [/returned a state without its field items/, (state, { n }) => ({ total: state.total + n })],
    [/with totla, which is not a field/, (state, { n }) => ({ ...state, totla: n })],
    [/assigns to its variable state/, (state) => void (state = { ...state, total: 1 })],
    [/assigns to its variable total/, ({ total }, { n }) => (total += n)],
    [
      /assigns to its variable state/,
      (state, { n }) => {
        state = { ...state };
        state.total = n;
      },
    ],
    [
      /computes a value and does not store it/,
      (state, { n }) => {
        state.items.concat(n);
      },
    ],
  ];
  for (const [problem, evolve] of slips) assert.throws(() => cart(evolve), problem);
});

test("a constant that evolve puts into a state is not shared", () => {
  const NONE: number[] = [];
  const INITIAL = { total: 0, items: [1], lines: [] };
  cart((state, { n }) => void (n === 2 ? (state.items = NONE) : state.items.push(n))).hasState({ items: [3] });
  cart((state, { n }) => (n === 2 ? { ...INITIAL } : state.items.push(n))).hasState({ items: [1, 3] });
  assert.deepEqual([NONE, INITIAL.items], [[], [1]]);
  const items = t.array(t.int).default(NONE);
  NONE.push(1);
  assert.deepEqual(t.object({ items }).parse("{}"), { items: [] });
});

test("state in a variable outside the aggregate fails, and a counter that nothing reads does not", () => {
  const seen = new Set<number>();
  let [sum, calls] = [0, 0];
  assert.throws(() => cart((state, { n }) => (state.total = seen.add(n).size)), /change and read the variable seen/);
  assert.throws(() => cart((state, { n }) => (state.total = sum += n)), /change and read the variable sum/);
  cart((state, { n }) => {
    calls++;
    state.total += n;
  }).hasState({ total: 5 });
  assert.ok(calls > 0);
});

test("a command that forgets emit or throw, and a definition that lacks a part, fail", () => {
  const define = (more: object) =>
    aggregate("show", {
      state: {},
      commands: { Book: { seat: t.int } },
      events: { Booked: {} },
      decide: { Book: () => undefined },
      evolve: { Booked: () => undefined },
      ...more,
    });
  const books = (Book: unknown) => () => given(define({ decide: { Book } })).when("Book", { seat: 1 });
  type Book = { seat: number };
  assert.throws(
    books((_: unknown, { seat }: Book) => void (seat > 9 && refuse("no"))),
    /no command emits Booked/,
  );
  assert.throws(
    books((_: unknown, __: Book, { emit: _emit }: never) => undefined),
    /takes emit, but never calls it/,
  );
  assert.throws(
    books((_: unknown, { seat }: Book, { emit }: { emit: (name: string) => void }) => {
      if (seat > 9) new Refused("no");
      emit("Booked");
    }),
    /creates a Refused but does not throw it/,
  );
  assert.throws(() => define({ evolve: undefined }), /event Booked has no function in "evolve"/);
  assert.throws(() => define({ evolve: undefined, apply: {} }), /did you mean "evolve"/);
  assert.throws(() => define({ snapshot_version: 2 }), /did you mean "snapshotVersion"/);
  assert.throws(() => given(define({ description: "" })), /no option "description"/);
  assert.throws(
    books((_: never, __: never, { emit }: never) => (emit as Function)("Booked", {}, { tag: "a" })),
    /"tags"/,
  );
  assert.throws(() => versions({}, { oldes: 2 } as never), /did you mean "oldest"/);
});

test("a schema that is none is named where it is written", () => {
  assert.throws(() => t.array({ a: t.int } as never), /t.array: .* fields go into t.object/);
  assert.throws(() => t.object({ a: t.array } as never), /field a: .* take arguments/);
  assert.throws(() => t.object({ def: {}, safeParse() {} } as never), /another library/);
  assert.throws(() => t.enum(["a"] as never), /t.enum: expected strings/);
});

test("toJSON counts wherever JSON is taken, but a snapshot never changes a value", () => {
  class Money {
    readonly #cents = 500;
    toJSON() {
      return { cents: this.#cents };
    }
  }
  const value = { price: new Money(), at: [new Date(0)] };
  assert.equal(t.json.stringify(value), JSON.stringify(value));
  for (const schema of [t.record(t.int), t.object({ cents: t.int.optional() })])
    assert.equal(schema.stringify(new Money() as never), '{"cents":500}');
  assert.throws(() => t.json.stringify(new Date(NaN)), /a valid time/);
  const type = aggregate("any", {
    state: { at: t.json.default(null) },
    commands: {},
    events: { Set: {} },
    decide: {},
    evolve: { Set: (state) => (state.at = new Date(0) as never) },
  });
  assert.throws(() => given(type, { Set: {} }).state, /field at: expected plain JSON/);
});

test("times are read as other languages write them", () => {
  for (const text of [
    "2030-01-31T12:00:06.430967+00:00",
    "2030-01-31 13:00:06.430+01",
    "2030-01-31t10:30:06,430999999-0130",
  ])
    assert.equal(t.date.parse(`"${text}"`).toJSON(), "2030-01-31T12:00:06.430Z");
  assert.throws(() => t.date.parse('"2030-01-31T12:00:06.430267"'), /a time with its zone/);
});

test("a lazy copy behaves like a whole one, and no change of it reaches its source", async () => {
  const { copierOf } = await internal("state-copy");
  const line = t.object({ n: t.int, at: t.date, tags: t.array(t.string) });
  const schema = t.object({ numbers: t.array(t.int), lines: t.array(line), by: t.record(line), any: t.json });
  const lines = range(40).map((n) => ({ n, at: new Date(n), tags: ["a"] }));
  const text = schema.stringify({ numbers: range(40), lines, by: { a: lines[1], b: lines[2] }, any: { list: lines } });
  type Value = (typeof schema)["types"]["value"];
  const steps: ((value: Value) => unknown)[] = [
    ({ numbers }) => [numbers.includes(7), numbers.length, numbers.at(-1), numbers.slice(2, 4), Array.isArray(numbers)],
    ({ numbers }) => numbers.sort((a, b) => b - a)[0],
    ({ numbers }) => [numbers.push(7), numbers.indexOf(7, 9)],
    ({ numbers }) => (numbers.length = 30),
    ({ lines }) => lines[3].at.setUTCFullYear(2030),
    ({ lines }) => lines.at(-1)?.tags.push("b"),
    ({ lines }) => [lines.some((one) => one.n === 41), lines.reduce((sum, one) => sum + one.n, 0)],
    ({ lines }) => (lines.find((one) => one.n > 2) as { n: number }).n++,
    ({ lines }) => lines.filter((one) => one.n > 38)[0].n++,
    ({ lines }) => lines.map((one) => one.tags)[2].push("c"),
    ({ lines }) => lines.reduce((most, one) => (one.n > most.n ? one : most)).n++,
    ({ lines }) => lines.indexOf(lines[5]),
    ({ lines }) => lines.filter((one) => one.n++ > 30).length,
    ({ lines }) => [[...lines].length, lines.concat(lines).length, Object.keys(lines).length],
    ({ by }) => [Object.keys(by), "a" in by, Object.hasOwn(by, "c"), by.constructor, { ...by }.b.n],
    ({ by }) => Object.values(by).map((one) => one.n++),
    ({ by }) => delete by.a,
    ({ by }) => (by.c = { n: 0, at: new Date(0), tags: [] }).n,
    ({ any }) => (any as { list: { n: number }[] }).list[20].n++,
  ];
  const copy = copierOf((schema as never)["form"]) as (value: Value, lazy: boolean) => Value;
  for (const first of steps) {
    for (const second of steps) {
      const source = schema.parse(text);
      const [real, whole, lazy] = [schema.parse(text), copy(source, false), copy(source, true)].map((value) =>
        JSON.stringify([first(value), second(value), value]),
      );
      assert.deepEqual([whole, lazy, schema.stringify(source)], [real, real, text]);
    }
  }
});

test("uuid gives new ids, the same on every run", () => {
  const type = aggregate("ids", {
    state: {},
    commands: { Make: {} },
    events: { Made: { ids: t.array(t.string) } },
    decide: { Make: (_, __, { emit, uuid }) => emit("Made", { ids: [uuid(), uuid()] }) },
    evolve: { Made: () => undefined },
  });
  const ids = new Set<string>();
  const anId = {
    asymmetricMatch: (id: string) =>
      ids.add(id) && /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/.test(id),
  } as never;
  for (const setting of [{}, {}, { id: "other" }, { commandId: "other" }])
    given(type)
      .with(setting)
      .when("Make")
      .emits({ Made: { ids: [anId, anId] } });
  assert.equal(ids.size, 6);
});

test("the kit takes matchers, shows plain records, and stops at a refusal that was overlooked", () => {
  const type = counter("counter");
  const above = (least: number) => ({ asymmetricMatch: (n: number) => n > least }) as never;
  const added = given(type).when("Add", { n: 3 });
  added
    .emits({ Added: { n: above(2) } })
    .replies({ total: above(2) })
    .hasState({ total: above(2) });
  assert.throws(() => added.emits({ Added: { n: above(3) } }), /other events/);
  assert.throws(() => added.when("Add", { n: -9 }).when("Add", { n: 1 }), /Add was refused: only 3 left/);
  assert.throws(() => added.with({ time: 1 } as never), /did you mean "timeMs"/);
  const keyed = aggregate("keyed", {
    state: { by: t.record(t.int).default({ a: 1 }) },
    commands: {},
    events: {},
    decide: {},
    evolve: {},
  });
  assert.deepEqual(given(keyed).state, { by: { a: 1 } });
});

test("a handled status needs an outcome, whose ok is false", () => {
  const effect = { url: "http://hotel.invalid", outcome: "Settle", handled: [409] } as const;
  const waiting = given(alarm).andEffect(effect);
  assert.deepEqual(waiting.effects[0].handled, [409]);
  waiting.answered({ status: 409 }).hasState({ words: ["false the answer has the status 409"] });
  assert.throws(() => waiting.andEffect({ url: effect.url, handled: [409] }), /"handled" needs an "outcome"/);
  assert.throws(() => waiting.andEffect({ ...effect, done: [200, 409] }), /409 counts as done/);
});

test("errors and schemas of another copy of the package are recognised", async () => {
  const copy = (name: string) => import(`../node_modules/troupe/dist/${name}.js?copy`);
  const [errors, schema] = (await Promise.all([copy("errors"), copy("schema")])) as (typeof import("troupe"))[];
  class Mine extends Refused {}
  assert.ok(errors.Refused !== Refused && new errors.Refused("") instanceof Refused);
  assert.ok(new Mine("") instanceof Refused && !(new Refused("") instanceof Mine));
  assert.ok(!(new errors.Conflict("") instanceof Refused));
  assert.throws(() => t.object({ n: schema.t.int }).parse('{"n":true}'), /field n: expected an integer/);
});
