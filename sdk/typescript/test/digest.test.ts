import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { test } from "node:test";
import { digest } from "../node_modules/troupe/dist/digest.js";

const DIST = resolve(`${dirname(process.argv[1])}/../node_modules/troupe/dist`);
let programs = 0;

/** Writes the files into a new directory, with `edit[0]` replaced by `edit[1]`, and returns the path of main.mjs. */
function write(files: Record<string, string>, edit?: string[]): string {
  const directory = resolve(`program-${programs++}`);
  assert.ok(!edit || Object.values(files).join().includes(edit[0]), `no ${String(edit)}`);
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(`${directory}/${name}`), { recursive: true });
    writeFileSync(`${directory}/${name}`, edit ? text.replace(edit[0], () => edit[1]) : text);
  }
  return `${directory}/main.mjs`;
}

const PROGRAM = {
  "main.mjs": `
    import { fee, Tax } from "./helpers.mjs";
    import * as helpers from "./helpers.mjs";
    import common from "./common.cjs";
    import { memoize, Decimal, logger, twice } from "library";
    const LIMITS = { low: 10, unused: 20 };
    const TIERS = new Map([["gold", [1, { off: 5 }]]]);
    const started = Date.now();
    const instance = \`\${Math.random()}\`;
    const cache = new Map([["warm", 1]]);
    let calls = 0;
    globalThis.SETTINGS = { steps: [44] };
    const event = "hidden by a parameter";
    const rate = new Decimal("0.19");
    const slow = memoize((n) => n + 100);
    const bound = ((a, b) => a * b).bind(null, 7);
    const tax = new Tax(21);
    const scale = ((factor) => (n) => n * factor)(12);
    const even = (n) => n === 0 || odd(n - 1), odd = (n) => n !== 0 && even(n - 1);
    export const other = () => event + "of another function";
    export function root(state, event) {
      calls++; // a comment
      cache.set(event.id, calls + SETTINGS.steps[0]);
      logger.info(started, instance, 'text  // with blanks', /[/'"] +x/);
      state.text = \`a \${helpers.label(\`\${LIMITS.low}\`)} b\`;
      state.total += fee(event.n) / twice(2) + TIERS.get("gold") + rate + slow(1) + bound(2) + tax.of(3) + scale(4);
      return even(common.round(state.total));
    }`,
  "helpers.mjs": `
    const PERCENT = 3;
    export function sample() { const low = Math.random(); return { PERCENT: Date.now(), low }; }
    export const fee = (n) => n * PERCENT;
    export const label = (n) => "EUR " + n;
    export const unused = () => "not called";
    class Base { static floor = 33; round(n) { return Math.floor(n); } }
    const DIVISOR = 1000;
    export class Tax extends Base {
      #rate;
      constructor(rate) { super(); this.#rate = rate; }
      of(n) { return this.round((n * this.#rate) / DIVISOR); }
    }`,
  "common.cjs": `exports.DIGITS = 2; exports.round = (n) => n.toFixed(exports.DIGITS); exports.spare = 55;`,
  "node_modules/library/package.json": `{"type": "module", "main": "index.js"}`,
  "node_modules/library/index.js": `
    export const memoize = (fn) => (n) => fn(n);
    export const twice = (n) => n + n;
    export class Decimal { constructor(text) { this.text = text; } toJSON() { return this.text; } }
    export const logger = new (class Logger { pid = process.pid; info() {} })();`,
};

const digestOf = async (edit?: string[]) => digest(((await import(write(PROGRAM, edit))) as { root: unknown }).root);

test("a digest changes with everything that the function reaches", async () => {
  const before = await digestOf();
  for (const edit of [
    ["state.total +=", "state.total ="],
    ["PERCENT = 3", "PERCENT = 4"],
    ["n * PERCENT", "n + PERCENT"],
    ['"EUR "', '"USD "'],
    ["low: 10", "low: 11"],
    ["[44]", "[45]"],
    ["off: 5", "off: 6"],
    ['"0.19"', '"0.20"'],
    ["n + 100", "n + 101"],
    ["null, 7", "null, 8"],
    ["a * b", "a - b"],
    ["new Tax(21)", "new Tax(22)"],
    ["Math.floor", "Math.ceil"],
    ["floor = 33", "floor = 34"],
    ["DIVISOR = 1000", "DIVISOR = 100"],
    ["(12)", "(13)"],
    ["n !== 0", "n > 0"],
    ["DIGITS = 2", "DIGITS = 3"],
    ["text  // with", "text // with"],
    ["] +x/", "]  +x/"],
    ["return even", "return\neven"],
  ])
    assert.ok((await digestOf(edit)) !== before, `not noticed: ${edit[1]}`);
});

test("a digest does not change with layout, other code, libraries or values of the run", async () => {
  const before = await digestOf();
  for (const edit of [
    ["// a comment", "/* another\n one */\n\n"],
    ["fee(event.n) /", "fee(\n event.n,\n )/"],
    ['get("gold")', "get('gold')"],
    ["of another function", "changed"],
    ["hidden by a parameter", "changed"],
    ["not called", "changed"],
    ["unused: 20", "unused: 21"],
    ["spare = 55", "spare = 56"],
    ["n + n", "2 * n"],
    ["calls = 0", "calls = 9"],
    ['"warm", 1', '"warm", 2'],
  ])
    assert.equal(await digestOf(edit), before, `changed by ${edit[1]}`);
});

const printing = (prelude: string) => ({
  ...PROGRAM,
  "package.json": "{}",
  "main.mjs": `${PROGRAM["main.mjs"]}\n${prelude}\nconsole.log((await import("${DIST}/digest.js")).digest(root));`,
});
const run = (path: string) => execFileSync(process.execPath, [path]).toString().trim();

test("another process has the same digest", async () => assert.equal(run(write(printing(""))), await digestOf()));

test("without an inspector a corrected helper still changes the digest", () => {
  const files = printing(`(await import("node:inspector")).default.Session = undefined;`);
  const before = run(write(files));
  assert.ok(before !== run(write(printing(""))));
  assert.equal(run(write(files)), before);
  assert.ok(run(write(files, ["PERCENT = 3", "PERCENT = 4"])) !== before);
});

const JOBS = `export const old = () => { const cutoff = Date.now() - 86400e3; return cutoff; };`;
const digestAlone = (main: string, other: string, edit?: string[]) => {
  const print = `console.log((await import("${DIST}/digest.js")).digest(root));`;
  const files = { "main.mjs": `import "./jobs.mjs"; ${main}\n${print}`, "jobs.mjs": JOBS, "other.mjs": other };
  return run(write(files, edit));
};

test("a name that other code sets from the clock hides no constant", () => {
  for (const [main, other] of [
    [`const cutoff = 2026 / 7; const root = () => cutoff;`, ""],
    [`${JOBS} const cutoff = new Date("2026-06-01"), root = () => cutoff;`, ""],
    [`import { tax } from "./other.mjs"; const root = () => tax;`, `export const tax = { cutoff: "2026-06-01" };`],
  ])
    assert.ok(digestAlone(main, other) !== digestAlone(main, other, ["2026", "2025"]), main);
});

test("nor does it hide a constant whose type Node.js has stripped", () => {
  const main = `import "./jobs.mjs"; import { root } from "./tax.mts";
    console.log((await import("${DIST}/digest.js")).digest(root));`;
  const tax = `const cutoff: number = 2026 / 7; export const root = (): number => cutoff;`;
  const files = { "main.mjs": main, "jobs.mjs": JOBS, "tax.mts": tax };
  const before = run(write(files));
  assert.equal(run(write(files, [": number =>", " =>"])), before);
  assert.notEqual(run(write(files, ["2026", "2025"])), before);
});

test("values of the process stay out of a digest, in whichever file they are made", () => {
  const other = `
    import { randomBytes, randomUUID } from "node:crypto";
    export const instance = randomUUID(), secret = randomBytes(8);
    export const config = { owner: "worker-" + process.pid, cutoff: new Date(Date.now() - 86400e3) };`;
  const main = `
    import { instance, secret, config } from "./other.mjs";
    const cutoff = config.cutoff;
    const schema = { instance: "text" }, seed = Math.random(), root = () => [instance, secret, config, seed, cutoff];`;
  assert.equal(digestAlone(main, other), digestAlone(main, other));
});

test("a constant that is taken for a value of the process still counts for snapshots", () => {
  const main = `
    import { aggregate, t } from "${DIST}/index.js";
    import { inspectCode } from "${DIST}/declare.js";
    import "./jobs.mjs";
    import "./setup.cjs";
    const tax = { cutoff: 2026 / 7 }, instance = Math.random();
    for (let count = 0; globalThis.gc && count < 12; count++) await new Promise(setImmediate).then(() => gc());
    const evolve = { Paid: (state) => void (state.n = tax.cutoff + instance) };
    const state = { n: t.number.default(0) };
    const till = aggregate("till", { state, commands: {}, events: { Paid: {} }, decide: {}, evolve });
    console.log(inspectCode(till.rules).events.get("Paid").evolve_code);`;
  const files = { "main.mjs": main, "jobs.mjs": JOBS, "setup.cjs": "exports.port = 80;" };
  const before = run(write(files));
  // Another start, in which the garbage collector takes the script of setup.cjs.
  assert.equal(
    execFileSync(process.execPath, ["--expose-gc", write(files)])
      .toString()
      .trim(),
    before,
  );
  assert.ok(run(write(files, ["2026", "2025"])) !== before);
});
