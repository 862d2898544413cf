// zod 3, zod 4, valibot and ArkType in place of `t`, against the node at TROUPE_URL.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { type } from "arktype";
import { type Aggregate, BadRequest, Client, type Message, aggregate, shaped, t, versions, work } from "troupe";
import { given } from "troupe/testing";
import * as v from "valibot";
import { z } from "zod";
import * as mini from "zod/mini";
import { z as z3 } from "zod3";

/** An aggregate that stores each command as an event. */
function recorder(name: string, message: Message, event = message): Aggregate {
  return aggregate(name, {
    state: {},
    commands: { Put: message },
    events: { Stored: event },
    decide: { Put: (_, data, { emit }) => emit("Stored", data as never) },
    evolve: { Stored() {} },
  }) as never;
}

async function served(part: Aggregate, run: (client: Client) => Promise<unknown>): Promise<void> {
  const [ending, client] = [new AbortController(), new Client({ timeoutMs: 120_000 })];
  const worker = work([part], { signal: ending.signal, patienceMs: 120_000 });
  try {
    await Promise.all([worker, worker.ready.then(() => run(client)).finally(() => ending.abort())]);
  } finally {
    client.close();
  }
}

async function stored(client: Client, target: Aggregate, id: string): Promise<unknown[]> {
  const all = [];
  for await (const { data } of client.events(target, id)) all.push(data);
  return all;
}

/** The shape of a message, with its fields in the order of their names, because ArkType sorts them. */
function formOf(message: Message): unknown {
  const { rules } = recorder("form", message) as never as { rules: { events: Map<string, never> } };
  const event: { versions: { schema: { form: object } } } = rules.events.get("Stored")!;
  return JSON.parse(JSON.stringify(event.versions.schema.form));
}

const plain = {
  at: t.date,
  big: t.bigint,
  count: t.int.default(1),
  kind: t.enum("a", "b"),
  lines: t.array(t.object({ price: t.number, sku: t.string })),
  note: t.string.nullable().optional(),
  paid: t.union("by", { card: { last4: t.string }, cash: {} }),
  stock: t.record(t.boolean),
};
const zodFields = (z: typeof z3) => ({
  at: z.date(),
  big: z.bigint(),
  count: z.number().int().positive().default(1),
  kind: z.enum(["a", "b"]),
  lines: z.array(z.object({ price: z.number(), sku: z.string().min(2) })),
  note: z.string().nullish(),
  paid: z.discriminatedUnion("by", [
    z.object({ by: z.literal("card"), last4: z.string() }),
    z.object({ by: z.literal("cash") }),
  ]),
  stock: z.record(z.string(), z.boolean()),
});
const valibotFields = {
  at: v.date(),
  big: v.bigint(),
  count: v.optional(v.pipe(v.number(), v.integer(), v.minValue(1)), 1),
  kind: v.picklist(["a", "b"]),
  lines: v.array(v.object({ price: v.number(), sku: v.pipe(v.string(), v.minLength(2)) })),
  note: v.nullish(v.string()),
  paid: v.variant("by", [v.object({ by: v.literal("card"), last4: v.string() }), v.object({ by: v.literal("cash") })]),
  stock: v.record(v.string(), v.boolean()),
};
const ORDERS: Record<string, Message> = {
  zod3: z3.object(zodFields(z3)),
  zod4: z.object(zodFields(z as never) as never),
  zod4_fields: zodFields(z as never),
  valibot: v.object(valibotFields),
  valibot_fields: { ...valibotFields, at: t.date },
  arktype: type({
    at: "Date",
    big: "bigint",
    count: "number.integer > 0 = 1",
    kind: "'a' | 'b'",
    lines: type({ price: "number", sku: "string >= 2" }).array(),
    "note?": "string | null",
    paid: [{ by: "'card'", last4: "string" }, "|", { by: "'cash'" }],
    stock: "Record<string, boolean>",
  }),
};
const order = {
  at: new Date("2030-01-31T12:00:00Z"),
  big: 2n ** 60n,
  kind: "a",
  lines: [{ price: 1.5, sku: "ab" }],
  paid: { by: "cash" },
  stock: { x: true },
};

for (const [name, message] of Object.entries(ORDERS)) {
  test(`${name} has the shape of the same fields in t, and validates in the client and the worker`, async () => {
    assert.deepEqual(formOf(message), formOf(plain));
    const orders = recorder(name, message);
    given(orders)
      .when("Put", order)
      .emits({ Stored: { ...order, count: 1 } });
    await served(orders, async (client) => {
      await client.send(orders, "a", "Put", order);
      assert.deepEqual(structuredClone(await stored(client, orders, "a")), [{ ...order, count: 1 }]);
      for (const target of [orders, name]) {
        const put = (change: object) => client.send(target, "a", "Put", { ...order, ...change });
        await assert.rejects(put({ lines: [{ price: 1, sku: "x" }] }), BadRequest);
        await assert.rejects(put({ lines: [{ price: 1, sku: "x" }] }), /field lines\[0\]\.sku: /);
        await assert.rejects(put({ cuont: 2 }), /cuont/);
      }
    });
  });
}

test("zod/mini, plain unions and tuples keep their values and their deploy checks", async () => {
  const fields = {
    id: z.union([z.string(), z.int()]),
    ids: z.array(z.union([z.date(), z.number(), z.null()])),
    place: z.tuple([z.number(), z.date()]),
    size: mini._default(mini.int(), 3),
  };
  const [mixed, data] = [recorder("mixed", fields), { id: "7", ids: [order.at, 1, null], place: [1.5, order.at] }];
  await served(mixed, async (client) => {
    await client.send(mixed, "a", "Put", data);
    assert.deepEqual(await stored(client, mixed, "a"), [{ ...data, size: 3 }]);
  });
  for (const [field, changed] of Object.entries({ id: z.int(), place: z.tuple([z.date(), z.number()]) }))
    await assert.rejects(
      served(recorder("mixed", { ...fields, [field]: changed }), async () => {}),
      RegExp(field),
    );
});

test("a deploy that renames, retypes or requires an event's field is rejected", async () => {
  const Paid = z.object({ cents: z.int(), fee: z.int().default(0) });
  const payments = recorder("payments", Paid);
  await served(payments, (client) => client.send(payments, "a", "Put", { cents: 5 }));
  const deploy = (event: Message) => served(recorder("payments", event), async () => {});
  await assert.rejects(deploy(Paid.omit({ cents: true }).extend({ euros: z.int().default(0) })), /cents/);
  await assert.rejects(deploy(Paid.extend({ cents: z.string() })), /cents/);
  await assert.rejects(deploy(Paid.extend({ tip: z.int() })), /tip/);
  await assert.rejects(deploy(Paid.extend({ id: z.string().default(() => randomUUID()) })), /\bid\b/);
  const tightened = recorder("payments", Paid.extend({ cents: z.int().min(100), tip: z.int().default(2) }));
  await served(tightened, async (client) => {
    await client.send(tightened, "a", "Put", { cents: 100 });
    assert.deepEqual((await stored(client, tightened, "a"))[0], { cents: 5, fee: 0, tip: 2 });
  });
});

test("a transform runs once, and not on replay", () => {
  const toCents = (euros: number) => euros * 100;
  for (const cents of [
    z.number().transform(toCents).pipe(z.int()),
    z3.number().transform(toCents).pipe(z3.number().int()),
    v.pipe(v.number(), v.transform(toCents), v.number(), v.integer()),
    type("number").pipe(toCents, type("number.integer")),
  ]) {
    const till = aggregate("till", {
      state: { total: z.int().max(1).default(0) },
      commands: { Pay: z.object({ euros: z.string().transform(Number), on: z.coerce.date().optional() }) },
      events: { Paid: { cents } },
      replies: { Pay: { cents } },
      decide: { Pay: (_, { euros }, { emit }) => (emit("Paid", { cents: euros }), { cents: euros }) },
      evolve: { Paid: (state, { cents }) => ({ total: state.total + cents }) },
    });
    given(till, { Paid: { cents: 1 } })
      .when("Pay", { euros: "2.5", on: "2030-01-31" })
      .replies({ cents: 250 })
      .hasState({ total: 350 });
    // @ts-expect-error The caller passes the input type.
    assert.throws(() => given(till).when("Pay", { euros: 2.5 }), /field euros: expected text/);
  }
});

test("a default that varies is not declared as a constant", () => {
  const required = formOf({ at: t.date });
  assert.deepEqual(formOf({ at: z.date().default(() => new Date()) }), required);
  assert.deepEqual(formOf({ at: z3.date().default(() => new Date()) }), required);
  assert.deepEqual(formOf({ at: v.optional(v.date(), () => new Date()) }), required);
  assert.deepEqual(formOf(type({ at: type("Date").default(() => new Date()) })), required);
  assert.deepEqual(
    formOf({ all: z.array(z.string()).default(() => []) }),
    formOf({ all: t.array(t.string).default([]) }),
  );
});

test("a default that a schema converts is never stored unconverted", () => {
  const double = (n: number) => n * 2;
  const converted = z.number().transform(double).pipe(z.number()).prefault(1);
  assert.deepEqual(formOf({ n: converted }), formOf({ n: t.number.default(2) }));
  assert.deepEqual(
    formOf(type({ n: type("number").pipe(double, type("number")).default(1) })),
    formOf({ n: t.number }),
  );
  assert.deepEqual(formOf(z.object({ n: z.int().optional() }).required()), formOf({ n: t.int }));
});

test("an upcaster returns the stored form, and the state may be a union", () => {
  const Open = z.object({ status: z.literal("open"), cents: z.int() });
  const tab = aggregate("tab", {
    state: z.discriminatedUnion("status", [z.object({ status: z.literal("new") }), Open]).default({ status: "new" }),
    commands: {},
    events: {
      Opened: versions(z.object({ euros: z.int() })).next(
        z.object({ cents: z.string().transform(Number).pipe(z.int().min(1000)) }),
        ({ euros }) => ({ cents: euros * 100 }),
      ),
    },
    decide: {},
    evolve: { Opened: (_, { cents }) => ({ status: "open", cents }) },
  });
  given(tab).hasState({ status: "new" });
  given(tab).andStored("Opened", { euros: 2 }, { version: 1 }).hasState({ status: "open", cents: 200 });
});

test("a shape that cannot be derived is an error, until it is stated", () => {
  const Tree: z.ZodType = z.lazy(() => z.object({ children: z.array(Tree) }));
  const rejects = (field: unknown, problem: RegExp) => assert.throws(() => formOf({ field } as never), problem);
  rejects(z.string().transform(Number), /event Stored: field field: .* result of a transform/);
  rejects(z3.string().transform(Number), /result of a transform/);
  rejects(v.pipe(v.string(), v.transform(Number)), /result of a transform/);
  rejects(type("string").pipe(Number), /result of a transform/);
  rejects(z.preprocess(String, z.string()), /preprocessing/);
  rejects(z.map(z.string(), z.int()), /"map"/);
  rejects(z.looseObject({ a: z.int() }), /undeclared keys/);
  rejects(z.union([z.date(), z.string()]), /cannot tell apart/);
  rejects(z.union([z.object({ a: z.int() }), z.object({ b: z.int() })]), /common field/);
  rejects(v.pipeAsync(v.string()), /synchronous/);
  rejects(Tree, /field field\.children: .* recursive/);
  const trees = recorder("trees", z.object({ tree: shaped(Tree, t.json) }));
  given(trees).when("Put", { tree: { children: [] } });
  assert.throws(() => given(trees).when("Put", { tree: { children: [1] } }), /field tree\.children\[0\]/);
  const late = recorder("late", { name: z.string().refine(async () => true) });
  assert.throws(() => given(late).when("Put", { name: "a" }), /must be synchronous/);
});
