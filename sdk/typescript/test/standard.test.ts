// A minimal Standard Schema in place of `t`, and states that are unions. `make interop` tests the real libraries.
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Message, type StandardSchema, aggregate, shaped, t, versions } from "troupe";
import { given } from "troupe/testing";

/** A schema whose function returns the output, or an Error as its issue. `input` and `output` are JSON Schemas. */
function schema<In, Out>(run: (value: In) => Out | Error, input?: object, output = input): StandardSchema<In, Out> {
  const validate = (value: unknown) => {
    const result = run(value as In);
    if (result instanceof Promise) return result;
    return result instanceof Error ? { issues: [{ message: result.message, path: result.cause }] } : { value: result };
  };
  const jsonSchema = input && { input: () => input, output: () => output };
  const props = { version: 1 as const, vendor: "tiny", validate, jsonSchema };
  return { "~standard": props };
}

const INTEGER = { type: "integer" };
const object = (properties: object) => ({ type: "object", properties, required: Object.keys(properties) });
const cents = schema(
  (euros: number) => (euros > 0 ? euros * 100 : new Error("too little")),
  { type: "number" },
  INTEGER,
);

function recorder(message: Message) {
  return aggregate("recorder", {
    state: {},
    commands: { Put: { data: t.json } },
    events: { Stored: message },
    decide: { Put: (_, { data }, { emit }) => emit("Stored", data as never) },
    evolve: { Stored: () => undefined },
  });
}

const till = aggregate("till", {
  state: { total: t.int.default(0) },
  commands: {
    Pay: schema(
      ({ euros }: { euros: string[] }) =>
        euros[0] ? { euros: Number(euros[0]) } : new Error("is empty", { cause: [{ key: "euros" }, 0] }),
      object({ euros: { type: "array", items: { type: "string" } } }),
    ),
  },
  events: { Paid: versions({ euros: t.int }).next({ cents }, ({ euros }) => ({ cents: euros * 100 })) },
  replies: { Pay: { cents } },
  decide: {
    Pay(_, { euros }, { emit }) {
      emit("Paid", { cents: euros });
      return { cents: euros };
    },
  },
  evolve: { Paid: (state, event) => ({ total: state.total + event.cents }) },
});

test("callers pass a schema's input, and handlers get its output", () => {
  given(till)
    .when("Pay", { euros: ["2.5"] })
    .replies({ cents: 250 })
    .hasState({ total: 250 });
  // @ts-expect-error The output type is not the input type.
  assert.throws(() => given(till).when("Pay", { euros: 2 }), /BadRequest: field euros: expected a list/);
  assert.throws(() => given(till).when("Pay", { euros: [""] }), /BadRequest: field euros\[0\]: is empty/);
  assert.throws(() => given(till).when("Pay", { euros: ["-1"] }), /event Paid: field cents: too little/);
});

test("neither transforms nor constraints run on stored events", () => {
  const history = given(till)
    .andStored("Paid", { euros: -1 }, { version: 1 })
    .andStored("Paid", { cents: -5 }, { version: 2 });
  history.hasState({ total: -105 });
});

test("a key that a schema would strip is an error", () => {
  const stripping = recorder(schema(({ a }: { a: number }) => ({ a }), object({ a: INTEGER })));
  assert.throws(() => given(stripping).when("Put", { data: { a: 1, b: 2 } }), /field b: no such field/);
});

test("a shape that cannot be derived is an error, until it is stated", () => {
  const opaque = schema((text: string) => new Date(text));
  assert.throws(() => recorder({ at: opaque }), /event Stored: field at: .*tiny.*shaped/);
  assert.throws(() => recorder({ at: schema(Number, { type: "string" }, {}) }), /result of a transform/);
  assert.throws(() => recorder(cents), /plain object/);
  assert.throws(() => t.array(cents as never), /use that library for the whole field/);
  given(recorder({ at: shaped(opaque, t.string, t.date) })).when("Put", { data: { at: "2030-01-31" } });
});

test("async validation is refused", () => {
  const late = recorder({ n: schema(() => Promise.reject(new Error("late")), INTEGER) });
  assert.throws(() => given(late).when("Put", { data: { n: 1 } }), /must be synchronous/);
});

test("a state may be a discriminated union, of which evolve returns a variant", () => {
  const state = t.union("status", { new: {}, open: { guest: t.string }, closed: { at: t.date } });
  const definition = { commands: {}, decide: {}, events: { Opened: { guest: t.string }, Closed: {}, Lost: {} } };
  const tab = aggregate("tab", {
    ...definition,
    state: state.default({ status: "new" }),
    evolve: {
      Opened: (_, { guest }) => ({ status: "open", guest }),
      Closed: (old, _, { timeMs }) => (old.status === "open" ? { status: "closed", at: new Date(timeMs) } : {}),
      Lost: (old) => ({ ...old, status: "new" }),
    },
  });
  const Opened = { guest: "ann" };
  given(tab).hasState({ status: "new" });
  given(tab, { Opened }, { Closed: {} }).hasState({ status: "closed" });
  assert.throws(() => given(tab, { Closed: {} }).state, /a state without a valid field status/);
  assert.throws(() => given(tab, { Opened }, { Lost: {} }).state, /guest, which is not a field of the state/);
  assert.throws(() => aggregate("tab", { ...definition, state, evolve: {} as never }), /a union needs \.default/);
});
