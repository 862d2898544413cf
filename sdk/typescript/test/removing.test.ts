// Deletion, erasure and retention: in the test kit, and in a real node.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import Database from "better-sqlite3";
import type { PersonalFields, StandardSchema } from "troupe";
import { NotFound, aggregate, part, projection, refuse, sqlite, t, unique, versions, work } from "troupe";
import { given, project, startNode } from "troupe/testing";

const meter = aggregate("meter", {
  state: { value: t.int.default(1000) },
  commands: { Tick: {}, Carry: {}, Scrap: {} },
  events: { Ticked: {}, Carried: { value: t.int } },
  decide: {
    Tick: (_, __, { timer }) => timer("later", { days: 1000 }, "Tick").emit("Ticked"),
    Carry: ({ value }, _, { emit }) => emit("Carried", { value }),
    Scrap({ value }, _, { deleteEntity }) {
      deleteEntity();
      if (value === 1000) refuse("it is new");
    },
  },
  evolve: { Ticked: (state) => state.value++, Carried: (state, { value }) => (state.value = value) },
});
const ticks = projection("ticks", {
  create: "CREATE TABLE ticks (id TEXT)",
  onError: "park",
  forget: ({ id, sql }) => sql`DELETE FROM ticks WHERE id = ${id}`,
}).on(meter, {
  Ticked(_, { id, seq, sql }) {
    if (seq === 2) throw new Error("the second tick cannot be shown");
    return sql`INSERT INTO ticks VALUES (${id})`;
  },
});

const commandLine =
  (url: string) =>
  (...words: string[]) =>
    new Promise<string>((resolve, reject) => {
      execFile(process.env.TROUPE ?? "", [...words, "--url", url], (error, out) =>
        error ? reject(error) : resolve(String(out)),
      );
    });

void test("the kit knows a deleted entity", async () => {
  const kept = given(meter).with({ id: "kept" }).when("Tick");
  const scrapped = given(meter).when("Tick").when("Scrap").emits().isDeleted().hasTimers({});
  assert.throws(() => scrapped.when("Tick"), NotFound);
  assert.throws(() => given(meter).when("Scrap").refuses().isDeleted(), /is not deleted/);
  const db = new Database(":memory:");
  await project(ticks, sqlite(db), kept, scrapped);
  assert.deepEqual(db.prepare("SELECT id FROM ticks").all(), [{ id: "kept" }]);
});

void test("a node deletes, tells the projection, and expires events", async () => {
  const db = new Database(":memory:");
  const node = await startNode([meter, ticks.into(sqlite(db))], { timeoutMs: 120_000 });
  const troupe = commandLine(node.url);
  try {
    for (const id of ["old", "old", "scrap", "scrap"]) await node.client.send(meter, id, "Tick");
    await node.idle();
    await node.client.send(meter, "scrap", "Scrap");
    await assert.rejects(node.client.state(meter, "scrap"), NotFound);
    await node.advance({ days: 100 });
    assert.deepEqual(db.prepare("SELECT id FROM ticks").all(), [{ id: "old" }]);
    assert.deepEqual(db.prepare("SELECT count(*) AS n FROM troupe_parked").all(), [{ n: 1 }]);
    await troupe("keep", "meter", "90d", "--carry", "Carry");
    for (let i = 0; i < 2; i++) await troupe("sweep", "--now");
    assert.match(await troupe("events", "meter/old"), /^\{[^\n]*"seq":3,[^\n]*\n$/);
    assert.deepEqual((await node.client.state(meter, "old", { atSeq: 3 })).state, { value: 1002 });
  } finally {
    await node.stop();
  }
});

const signed = { user: t.int, name: t.string, born: t.date, notes: t.record(t.string) };
const card = (personal: object) =>
  aggregate("card", {
    state: { name: t.string.default("") },
    commands: { Sign: signed },
    events: {
      Signed: versions({ user: t.int, who: t.string }).next(signed, ({ user, who }) => ({
        user,
        name: who,
        born: new Date(0),
        notes: {},
      })),
    },
    decide: { Sign: (_, command, { emit }) => emit("Signed", command) },
    evolve: { Signed: (state, { name }) => (state.name = name) },
    personal,
  });

void test("personal fields that would miss data are rejected", () => {
  const name = { subject: "user" };
  assert.throws(() => card({ Signd: { name } }), /has no event/);
  assert.throws(() => card({ Signed: { name } }), /personal fields of each version/);
  assert.throws(() => card({ Signed: { 1: {}, 2: { name: "user" } } }), /expected \{ subject/);
  assert.throws(() => card({ Signed: { 1: {}, 2: { name: { ...name, standin: "" } } } }), /no option "standin"/);
});

void test("a path names one member of a union or tuple, and by the object with the id", async () => {
  const named = t.object({ name: t.string });
  const item = { type: "object", properties: { name: { type: "string" } }, required: ["name"] };
  const json = () => ({ type: "array", items: { type: "array", prefixItems: [item, item] } });
  const validate = (value: unknown) => ({ value });
  const pairs: StandardSchema<unknown, unknown> = {
    "~standard": { version: 1, vendor: "tiny", validate, ...{ jsonSchema: { input: json, output: json } } },
  };
  const sent = {
    who: t.string,
    pays: t.array(
      t.union("kind", { voucher: { no: t.int, code: t.string }, "credit.card": { no: t.string, code: t.string } }),
    ),
    pairs,
    to: t.object({ who: t.string, address: named }),
    raw: t.json,
  };
  const gift = (name: string, Sent: PersonalFields) =>
    aggregate(name, {
      state: {},
      commands: { Send: sent },
      events: { Sent: sent },
      decide: { Send: (_, command, { emit }) => emit("Sent", command) },
      evolve: { Sent() {} },
      personal: { Sent },
    });
  const user = { subject: "user", by: "who" };
  const gifts = gift("gift", {
    "pays[kind=credit.card].no": user,
    "pays.code": { ...user, everyMember: true },
    "pairs.1.name": user,
    "to.address.name": { ...user, by: "../who" },
    "raw[n=1].name": user,
  });
  const node = await startNode([gifts], { timeoutMs: 120_000 });
  const erase = async (who: string) => {
    await commandLine(node.url)("erase", `user/${who}`, "--why", "test");
    return (await commandLine(node.url)("events", "gift/g")).match(/\b(777|[A-Z]{3,})\b(?=["},])/g)?.join();
  };
  try {
    await node.client.send(gifts, "g", "Send", {
      who: "ann",
      pays: [
        { kind: "voucher", no: 777, code: "ONE" },
        { kind: "credit.card", no: "CARD", code: "TWO" },
      ],
      pairs: [
        [{ name: "SHOP" }, { name: "ANN" }],
        [{ name: "BANK" }, { name: "ANNIE" }],
      ],
      to: { who: "bob", address: { name: "BOB" } },
      raw: [{ n: 1, name: "FIRST" }, { n: 2, name: "SECOND" }, { name: "THIRD" }],
    });
    assert.equal(await erase("ann"), "777,SHOP,BANK,BOB,SECOND,THIRD");
    assert.equal(await erase("bob"), "777,SHOP,BANK,SECOND,THIRD");
    for (const path of ["pays[kind=card].no", "pays[type=voucher].code", "pairs.2.name", "pays.0.code"])
      await assert.rejects(work([gift("wrong", { [path]: user })], { nodes: node.url }), /no such field/);
  } finally {
    await node.stop();
  }
});

void test("a node erases a person, and tells the projection", async () => {
  const user = { subject: "user", by: "user" };
  const born = { ...user, standIn: new Date(0) };
  const cards = card({ Signed: { 1: { who: user }, 2: { name: user, born, "notes.*": user } } });
  const names = projection("names", {
    create: "CREATE TABLE names (seq INT, name TEXT)",
    onError: "park",
    changed: ({ seqs, subjects }, { sql }) => sql`UPDATE names SET name = ${subjects[0]} WHERE seq = ${seqs[0]}`,
  }).on(cards, {
    Signed({ name }, { seq, sql }) {
      if (seq > 2) throw new Error("a third signature cannot be shown");
      return sql`INSERT INTO names VALUES (${seq}, ${name})`;
    },
  });
  const db = new Database(":memory:");
  const node = await startNode([cards, names.into(sqlite(db))], { timeoutMs: 120_000 });
  try {
    for (const user of [1, 2, 2, 1])
      await node.client.send(cards, "c", "Sign", {
        user,
        name: `Name ${user}`,
        born: new Date(1e11),
        notes: { a: `Note ${user}` },
      });
    await node.idle();
    await commandLine(node.url)("erase", "user/1", "--why", "she asked");
    assert.deepEqual(db.prepare("SELECT name FROM names").all(), [{ name: "user/1" }, { name: "Name 2" }]);
    assert.match(JSON.stringify(db.prepare("SELECT event FROM troupe_parked").all()), /^(?!.*Name 1).*Name 2/);
    const events = await commandLine(node.url)("events", "card/c");
    assert.deepEqual(
      events.match(/N[a-z]+ \d|19\d\d-/g)?.join(),
      "1970-,Name 2,1973-,Note 2,Name 2,1973-,Note 2,1970-",
    );
    assert.match((await node.client.state(cards, "c")).state.name, /^erased-/);
  } finally {
    await node.stop();
  }
});

void test("unique values go with their owner, and so does marked metadata", async () => {
  const user = aggregate("user", {
    state: { mail: t.string.default("") },
    commands: { Register: { mail: t.string } },
    events: { Registered: { mail: t.string } },
    personal: { Registered: { mail: { subject: "user" } }, $metadata: { ip: { subject: "user" } } },
    decide: { Register: (_, { mail }, { emit }) => emit("Registered", { mail }) },
    evolve: { Registered: (_, { mail }) => ({ mail }) },
  });
  const email = unique("email", { owner: user });
  assert.throws(() => unique("email", { owner: "User" }), /owner: expected an aggregate/);
  const node = await startNode([user, email], { timeoutMs: 120_000 });
  const register = (id: string, mail: string, claims = [email.claim(mail, id)]) =>
    node.client.together([part(user, id, "Register", { mail }), ...claims], {
      metadata: { ip: "192.0.2.7", tenant: "acme" },
    });
  try {
    for (const id of ["ann", "bob", "cy"]) await register(id, `${id}@example.com`);
    await commandLine(node.url)("delete", "user/ann", "--why", "she asked", "--now");
    await commandLine(node.url)("erase", "user/bob", "--why", "he asked");
    assert.match(await commandLine(node.url)("events", "user/bob"), /"ip":"erased-[-\d]+","tenant":"acme"/);
    const erased = (await node.client.state(user, "bob")).state.mail;
    await node.client.together([part(user, "bob", "Register", { mail: erased }), email.release(erased, "bob")]);
    await register("bob", "ann@example.com", email.rename(erased, "ann@example.com", "bob"));
    await register("dee", "bob@example.com");
    await assert.rejects(register("eve", "cy@example.com"), /the email is taken/);
  } finally {
    await node.stop();
  }
});
