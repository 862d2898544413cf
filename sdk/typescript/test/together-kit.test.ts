// Transactions, commands that are never alone, and unique values in the test kit.
import assert from "node:assert/strict";
import { test } from "node:test";
import Database from "better-sqlite3";
import { Refused, aggregate, part, processManager, projection, sqlite, unique } from "troupe";
import { given, project, reacts, sends, sendsTogether, together } from "troupe/testing";
import { counter } from "./bed.js";
import { Overdrawn, transfer, wallet } from "./wallet.js";

const holding = (id: string, amount: number) => given(wallet, { Changed: { amount } }).with({ id });
const [ann, bob] = [holding("ann", 1), holding("bob", 5)];
const move = (amount: number) => together([bob.part("Withdraw", { amount }), ann.part("Deposit", { amount })]);

test("all parts take effect, with their timers", () => {
  const [from, to] = move(3).parts;
  from.replies({ left: 2n }).hasState({ balance: 2 });
  to.emits({ Changed: { amount: 3 } }).hasTimers({ check: [{ days: 1 }, "Check"] });
  assert.throws(() => move(3).refuses(0), /all parts were accepted/);
});

test("after a refusal no part has taken effect, and the test must expect the refusal", () => {
  const [from, to] = move(6).refuses(0, Overdrawn, { left: 1n }).parts;
  from.hasState({ balance: 5 });
  to.emits().hasState({ balance: 1 }).hasTimers({});
  assert.throws(() => move(6).parts, /part 0 was refused: too little/);
  assert.throws(() => move(6).refuses(1), /but part 0 was refused/);
  assert.throws(() => move(6).refuses(0, "too much"), /the reason of the refusal differs/);
  together([bob.part("Withdraw", { amount: 9 }), ann.part("Withdraw", { amount: 9 })]).refuses(1);
});

test("the parts are for different entities, and come from one caller", () => {
  assert.throws(() => together([given(wallet).part("Check"), given(wallet).part("Check")]), /its own id/);
  const other = bob.with({ metadata: { user: "bob" } });
  assert.throws(() => together([ann.part("Check"), other.part("Check")]), /one command id and metadata/);
  assert.throws(() => together([ann.part("Check"), bob.when("Check") as never]), /part 1: expected the result of/);
});

test("a command that is never alone is not sent by a caller, a timer or an effect", () => {
  const message = /the command Deposit of wallet must not be sent alone/;
  assert.throws(() => ann.when("Deposit", { amount: 1 }), { code: "BAD_REQUEST", message });
  assert.throws(() => together([ann.part("Deposit", { amount: 1 })]), { code: "BAD_REQUEST", message });
  assert.throws(() => ann.when("Plan", { by: "timer" }), /so a timer cannot send it/);
  assert.throws(() => ann.when("Plan", { by: "effect" }), /so it cannot be an outcome/);

  const define = (more: object) => () =>
    aggregate("a", { state: {}, commands: { Do: {} }, events: {}, decide: { Do() {} }, evolve: {}, ...more });
  assert.throws(define({ alone: false }), /alone: expected commands, as in alone: \{ Withdraw: false \}/);
  assert.throws(define({ alone: ["Do"] }), /alone: expected commands/);
  assert.throws(define({ alone: { Od: false } }), /alone: a has no command Od/);
  assert.throws(define({ alone: { Do: "never" } }), /alone: Do: expected false or true/);
  assert.throws(define({ neverAlone: ["Do"] }), /did you mean "alone"/);
});

test("a projection sees which events belong together", async () => {
  const marks = projection("marks", { create: "CREATE TABLE marks (together TEXT, n INT)" }).on(wallet, {
    Changed: (_, { sql, together, togetherEvents }) =>
      together && sql`INSERT INTO marks VALUES (${together}, ${togetherEvents})`,
  });
  const view = await project(marks, sqlite(new Database(":memory:")), ...move(1).parts);
  assert.deepEqual(await view.sql`SELECT n, count(*) AS found FROM marks GROUP BY together`, [{ n: 2, found: 2 }]);
});

test("a process manager's transaction is expected as a whole, with its replies or its refusal", async () => {
  const source = counter("source");
  const added = given(source, { Added: { n: 2 } });
  const manager = processManager("pay").on(source, {
    async Added({ n }, { send }) {
      try {
        const [{ left }] = await send.together(transfer("bob", "ann", n));
        await send(source, "left", "Add", { n: Number(left) });
      } catch (error) {
        if (!(error instanceof Refused)) throw error;
        await send(wallet, error.part?.id ?? "", "Check");
      }
    },
  });
  const paid = (amount: number) =>
    sendsTogether(transfer("bob", "ann", amount), { replies: [{ left: 3n }, undefined] });
  await reacts(manager, added, [paid(2), sends(source, "left", "Add", { n: 3 })]);
  const refused = sendsTogether(transfer("bob", "ann", 2), { part: 1, refused: "closed" });
  await reacts(manager, added, [refused, sends(wallet, "ann", "Check")]);
  await assert.rejects(reacts(manager, added, [paid(1), sends(source, "left", "Add", { n: 3 })]), /different commands/);
  assert.throws(() => sendsTogether(transfer("a", "b", 1), { part: 2, refused: "no" }), /a "part" from 0 to 1/);

  const alone = processManager("p").on(source, { Added: (_, { send }) => send(wallet, "a", "Deposit", { amount: 1 }) });
  await assert.rejects(reacts(alone, added, [sends(wallet, "a", "Deposit", { amount: 1 })]), /must not be sent alone/);
  const parts = [part(wallet, "a", "Check"), part(wallet, "b", "Check", {}, { expected: 1 })];
  const expecting = processManager("p").on(source, { Added: (_, { send }) => send.together(parts) });
  await assert.rejects(reacts(expecting, added, [sendsTogether(parts)]), /part 1: .* cannot use "expected"/);
});

test("the ids of unique values are those of Python", () => {
  // hmac.new(key, unicodedata.normalize("NFKC", value).strip().lower().encode(), "sha256").hexdigest()[:32]
  assert.equal(unique("name").id(" Ann "), "78352bae17eb6789b087bccad1370630");
  assert.equal(unique("name", { key: "secret" }).id("\x85\uff21nn E\u0301\x1f"), "67599d7880dbf4e265bfa25ec421af13");
  const keyed = unique("name", { key: Buffer.from("secret") });
  assert.equal(keyed.id("\ufeff\u039f\u0394\u039f\u03a3 \u0130"), "3421e0ae75e5b2b0dfaa284660c28cbd");
  const exact = unique("name", { fold: (value) => value });
  assert.ok(exact.id("Ann") !== exact.id("ann"));
  assert.throws(() => keyed.id(" \t"), /the name is empty/);
  assert.throws(() => keyed.claim("ann", ""), /the owner of the name/);
  assert.throws(() => unique("name", { key: undefined }), /key: expected text or bytes, found undefined/);
});

test("a unique value is tested like any aggregate", () => {
  const name = unique("name");
  const claimed = given(name).when("Claim", { owner: "u1" });
  claimed.when("Claim", { owner: "u1" }).emits();
  claimed.when("Claim", { owner: "u2" }).refuses("the name is taken");
  claimed.when("Release", { owner: "u1" }).emits({ Released: {} }).query("Owner").replies(null);
});
