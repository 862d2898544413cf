import assert from "node:assert/strict";
import { test } from "node:test";
import { type Schema, t } from "troupe";
import { addressesOf } from "../node_modules/troupe/dist/options.js";
import { offsetsOf, printPosition } from "../node_modules/troupe/dist/position.js";
import { Reader, Writer } from "../node_modules/troupe/dist/protobuf.js";
import { readAnswers } from "../node_modules/troupe/dist/wire.js";
import { range } from "./bed.js";

let seed = Number(process.env.SEED ?? 1);
const below = (limit: number) => (seed = (seed * 48271) % 2147483647) % limit;
const pick = <T>(...items: T[]) => items[below(items.length)];
const someText = () =>
  range(below(6))
    .map(() => pick('"', "\\", "é", "😀", "\n", "12345678901234567890", "1e-999"))
    .join("");

function someJson(depth: number): unknown {
  if (depth === 0)
    return pick<unknown>(
      null,
      true,
      someText(),
      (below(1e9) / 7) * 10 ** (below(60) - 30),
      -(3n ** BigInt(40 + below(9))),
    );
  const items = range(below(4)).map(() => someJson(below(depth)));
  return below(2) ? items : Object.fromEntries(items.map((item) => [pick(someText(), "__proto__"), item]));
}

test("a mismatch names place, cause and what was found", () => {
  const cart = t.object({ lines: t.array(t.object({ sku: t.string })) });
  for (const [text, message] of [
    ['{"lines":[{"sku":""},{"sku":7}]}', "field lines[1].sku: expected text, found 7"],
    ['{"lines":[{"ksu":""}]}', "field lines[0].ksu: no such field; there are sku"],
    ["{}", "field lines: expected a list, found nothing"],
  ]) {
    assert.throws(() => cart.parse(text), { message });
  }
});

test("nothing is rounded, nulled or lost in silence", () => {
  const texts: [Schema, string[]][] = [
    [t.int, ["9007199254740993", "1.00000000000000000001", "9007199254740990.6", "1e-400", "1.5", '""']],
    [t.number, ["9007199254740993", "1e400", "1e-400"]],
    [t.bigint, ["9223372036854775808", '"0x10"']],
    [t.string, ["9007199254740993"]],
    [t.date, ['"2030-02-30T00:00:00Z"', '"2030-01-01T00:00:00"', "0"]],
  ];
  for (const [schema, wrong] of texts)
    for (const text of wrong) assert.throws(() => schema.parse(text), { name: "Mismatch" });
  for (const value of [NaN, Infinity, [undefined], new Map(), () => 1])
    assert.throws(() => t.json.stringify({ value }), { name: "Mismatch" });
  assert.equal(t.bigint.parse("9007199254740993"), 9007199254740993n);
  assert.equal(t.int.parse("7.00000000000000000000"), 7);
});

test("a stored number that only Java can hold is read as the nearest double", () => {
  assert.deepEqual(t.json.parse("[0.1234567890123456789012345,1e-400,-1e-400]"), [0.12345678901234568, 0, 0]);
  assert.throws(() => t.json.parse("1.2345678901234567890123e400"), { name: "Mismatch" });
});

test("a program's BigInt.prototype.toJSON does not change what is stored", (context) => {
  Object.assign(BigInt.prototype, { toJSON: () => "text" });
  context.after(() => Reflect.deleteProperty(BigInt.prototype, "toJSON"));
  assert.equal(t.json.stringify([2n ** 62n, 2 ** 62]), "[4611686018427387904,4.611686018427388e+18]");
});

test("every type survives its encoding", () => {
  const pay = t.union("by", { card: { number: t.bigint }, cash: {} });
  const schema = t.object({ at: t.date, pay: t.array(pay.nullable()), large: t.number, left: t.int.optional() });
  const value = {
    at: new Date(5),
    pay: [{ by: "card", number: 2n ** 62n }, { by: "cash" }, null] as const,
    large: 2 ** 60,
  };
  assert.deepEqual(schema.parse(schema.stringify(value)), value);
  for (const text of ["\ud800", ...range(200).map(someText)])
    assert.equal(t.string.stringify(text), JSON.stringify(text));
  const record = t.record(t.int).parse('{"__proto__":1}');
  assert.deepEqual([Object.keys(record), "constructor" in record], [["__proto__"], false]);
  for (const value of range(1000).map(() => someJson(3)))
    assert.deepEqual(t.json.parse(t.json.stringify(value)), value);
});

test("protobuf is read as it was written, and refused when it is cut", () => {
  for (let round = 0; round < 500; round++) {
    const [seq, error] = [2 ** below(54) - 1, someText() + "x".repeat(pick(0, 110, 16360) + below(30))];
    const writer = new Writer(below(20));
    const start = writer.begin(1);
    const bytes = writer.number(1, 1).number(5, seq).bytes(99, someText()).bytes(7, error).end(start).done();
    const [answer] = readAnswers(new Reader(bytes), 1);
    assert.deepEqual([answer.seq, answer.error], [seq, error]);
    assert.throws(() => readAnswers(new Reader(bytes.subarray(0, below(bytes.length))), 1), RangeError);
  }
});

test("positions are read in both forms", () => {
  for (let round = 0; round < 200; round++) {
    const offsets = new Map(range(below(5)).map(() => [below(64), 1 + below(1e9)]));
    const token = `f2.${range(64)
      .map((shard) => offsets.get(shard)?.toString(16) ?? "")
      .join(".")}`;
    assert.deepEqual(offsetsOf(printPosition([token])), offsets);
  }
  assert.equal(printPosition(["f2..1f-00abcd", " 0:4, 1:2\n", { shard: 0, offset: 9 }]), "0:9,1:31");
  for (const wrong of ["f1.1z", "1:2;3:4", "end"]) assert.throws(() => offsetsOf(wrong), { code: "BAD_REQUEST" });
});

test("URLs are read as people write them", () => {
  const urls = addressesOf('\ufeff "TCP://LocalHost:1/ , [::1]:2,"\r\n').map(({ url }) => url);
  assert.deepEqual(urls, ["tcp://localhost:1", "tcp://[::1]:2"]);
  for (const wrong of ["http://localhost:1", "localhost", "localhost:70000", "localhost:1 localhost:2", "::1:2", " "]) {
    assert.throws(() => addressesOf(wrong), /nodes: /);
  }
});
