// TROUPE_URL, TROUPE_CA and TROUPE_TOKEN are of a node with TLS and of its admin; PLAIN_URL is another's.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { test } from "node:test";
import { inspect } from "node:util";
import { Client, Forbidden, Unauthenticated, Unavailable, Unknown, processManager, work } from "troupe";
import { Credentials } from "../node_modules/troupe/dist/credentials.js";
import { addressesOf } from "../node_modules/troupe/dist/options.js";
import { all, counter, setting, until, working } from "./bed.js";

const troupe = (...words: string[]) => execFileSync(setting("TROUPE"), words).toString().trim();
const tokenOf = (name: string, ...rights: string[]) =>
  troupe("token", "add", name, ...rights.flatMap((right) => ["--may", right]));
const pem = readFileSync(setting("TROUPE_CA")).toString();
const digits = createHash("sha256")
  .update(Buffer.from(pem.replace(/-----.*-----/g, ""), "base64"))
  .digest("hex");
const silent = { info() {}, warn() {}, error() {} };
const HOUR = { timeoutMs: 3_600_000 };

test("a token and an authority are taken as they are pasted and saved, and events say who it was", async () => {
  const token = tokenOf("shop", "write");
  writeFileSync("wide.pem", Buffer.from(`\ufeff${pem.replaceAll("\n", "\r\n")}`, "utf16le"));
  const cas = [undefined, `sha256:${digits}`, ` "${digits.toUpperCase().replace(/..(?!$)/g, "$&:")}"\r\n`, "wide.pem"];
  for (const [i, ca] of cas.entries()) {
    const client = new Client({ token: `Bearer ${token.toUpperCase()}\r\n`, ca });
    await client.send("account", `a${i}`, "Open");
    assert.equal((await all(client.events("account", `a${i}`)))[0].by, "shop");
    assert.ok(!inspect(client, { depth: 9 }).toLowerCase().includes(token.slice(7)));
    client.close();
  }
  const shown = (error: unknown) => error instanceof TypeError && !error.message.includes(token.slice(7, 30));
  for (const options of [{ token: token.slice(0, -1) }, { ca: token }, { nodes: token }, { ca: "sha256:12" }])
    assert.throws(() => new Client(options), shown);
  assert.throws(() => new Client("tcp://node.invalid:1"), /unencrypted/);
});

test("refusals have classes of their own", async () => {
  await assert.rejects(new Client({ token: "" }).status(HOUR), Unauthenticated);
  const reader = new Client({ token: tokenOf("reader", "read") });
  await assert.rejects(reader.send("account", "b", "Open", {}, HOUR), Forbidden);
  const following = all(reader.feed([], { follow: true }));
  const ended = assert.rejects(following, Unauthenticated);
  troupe("token", "revoke", "reader");
  await ended;
});

test("a node that cannot be verified is said at once", async () => {
  const elsewhere = setting("TROUPE_URL").replace("127.0.0.1", "127.0.0.2");
  const port = Number(elsewhere.split(":")[2]);
  const relay = createServer((near) => {
    const far = connect({ host: "127.0.0.1", port }).unref();
    for (const [from, to] of [
      [near.unref(), far],
      [far, near],
    ])
      from.on("data", (chunk: Buffer) => to.write(chunk)).on("error", () => to.destroy());
  });
  relay.listen(port, "127.0.0.2").unref();
  for (const [options, why] of [
    [{ ca: `sha256:${"0".repeat(64)}` }, /does not have the fingerprint/],
    [{ ca: "" }, /TROUPE_CA/],
    [{ nodes: elsewhere }, /127\.0\.0\.2 is not in/],
    [{ nodes: elsewhere, ca: digits }, /127\.0\.0\.2 is not in/],
    [{ nodes: `tls+${setting("PLAIN_URL")}` }, /does not use TLS/],
  ] as const)
    await assert.rejects(new Client(options).status(HOUR), why);
  await assert.rejects(work([counter("nowhere")], { ca: "", log: silent }), Unavailable);
});

test("a refusal after a lost answer leaves the outcome unknown", async () => {
  let loses = false;
  const relay = createServer((near) => {
    const far = connect({ path: `${setting("NODE_DATA")}/local.sock` }).unref();
    near.unref().on("data", (chunk: Buffer) => far.write(chunk));
    far.on("data", (chunk: Buffer) => {
      if (!loses) return near.write(chunk);
      loses = false;
      troupe("token", "revoke", "doomed");
      near.destroy();
    });
  });
  relay.listen("relay.sock").unref();
  tokenOf("doomed", "write");
  const client = new Client({ nodes: "ipc://relay.sock", token: "as:doomed" });
  await client.types();
  loses = true;
  await assert.rejects(client.send("account", "c", "Open"), Unknown);
});

test("a worker serves with its token, and ends when that is revoked", async () => {
  const [from, to] = [counter("source"), counter("sink")];
  const copy = processManager("copy").on(from, { Added: ({ n }, { send }) => send(to, "a", "Add", { n }) });
  const token = tokenOf("worker", "work *", "feed source", "command sink", "status");
  const client = new Client();
  const served = async () => {
    const traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    await client.send(from, "a", "Add", { n: 1 }, { traceparent });
    await until(async () => (await all(client.events(to, "a")).catch(() => [])).at(0)?.by === "worker");
    assert.equal((await all(client.events(to, "a")))[0].traceparent, traceparent);
  };
  await working([from, to, copy], served, { token, ca: digits });
  await assert.rejects(work([from], { token: tokenOf("other", "work sink"), log: silent }), Forbidden);
  const ended = [[from], [copy]].map((parts) => assert.rejects(work(parts, { token, log: silent }), Unauthenticated));
  await client.send(from, "a", "Add", { n: 1 });
  troupe("token", "revoke", "worker");
  await Promise.all(ended);
});

test("the files of the authority and the token are read again when they no longer serve", async () => {
  writeFileSync("ca.pem", `sha256:${"0".repeat(64)}`);
  writeFileSync("token", tokenOf("first", "write", "work *"));
  const { TROUPE_TOKEN } = process.env;
  const type = counter("renewed");
  const withFile = <T>(make: () => T): T => {
    Object.assign(process.env, { TROUPE_TOKEN: "", TROUPE_TOKEN_FILE: "token" });
    const made = make();
    Object.assign(process.env, { TROUPE_TOKEN, TROUPE_TOKEN_FILE: "" });
    return made;
  };
  const client = withFile(() => new Client({ ca: "ca.pem" }));
  await assert.rejects(client.types(), /not trusted/);
  writeFileSync("ca.pem", pem);
  const body = async () => {
    await client.send(type, "a", "Add", { n: 1 });
    writeFileSync("token", tokenOf("second", "write", "read", "work *"));
    troupe("token", "revoke", "first");
    await client.send(type, "a", "Add", { n: 1 });
    assert.equal((await all(client.events(type, "a")))[1].by, "second");
  };
  await withFile(() => working([type], body));
});

test("nodes that others name are not called without TLS", () => {
  const follow = (given: string) => new Credentials(addressesOf(given), {}).follow("tcp://b.invalid:1", "node 2").url;
  assert.equal(follow("tls+tcp://a.invalid:1"), "tls+tcp://b.invalid:1");
  assert.throws(() => follow("tcp://127.0.0.1:1"), /unencrypted/);
  // The authority is read when the first node with TLS is named.
  const plain = new Credentials(addressesOf("tcp://127.0.0.1:1"), { ca: "sha256:12" });
  assert.throws(() => plain.follow("tls+tcp://b.invalid:1", "node 2"), /64 hexadecimal digits/);
});
