// Deletions in feeds, and reading backwards, with the Node.js client and the browser client.
import assert from "node:assert/strict";
import { test } from "node:test";
import { BadRequest, Client, type Timeout, aggregate, t } from "troupe";
import * as browser from "troupe/browser";
import { all, counter, range, setting, until, working } from "./bed.js";

const client = new Client();
const page = new browser.Client(setting("NODE_HTTP"));

const article = aggregate("article", {
  state: {},
  commands: { Write: { title: t.string }, Remove: {} },
  events: { Written: { title: t.string } },
  decide: {
    Write: (_, command, { emit }) => emit("Written", command, { tags: ["news"] }),
    Remove: (_, __, { deleteEntity }) => deleteEntity(),
  },
  evolve: { Written: () => undefined },
});

void test("a live feed yields deletions if it is asked to, whatever its tag", async () => {
  await working([article], async () => {
    const options = { follow: true, tag: "news", deletions: true };
    const feeds = [client.feed([article], options), page.feed([article], options)];
    await client.send(article, "a", "Write", { title: "Hello" });
    const next = () =>
      Promise.all(
        feeds.map(async (feed) => {
          const event = (await feed.next()).value ?? assert.fail("the feed has ended");
          return event.name === "$Deleted" ? [event.id, event.data] : [event.id, event.data.title];
        }),
      );
    assert.deepEqual(await next(), Array(2).fill(["a", "Hello"]));
    const waiting = next();
    await client.send(article, "a", "Remove");
    assert.deepEqual(await waiting, Array(2).fill(["a", undefined]));
    for (const feed of [client.feed([article]), page.feed([article], { deletions: false })])
      assert.equal((await all<unknown>(feed)).length, 1);
    for (const feed of [client.feed([], { deletions: true }), page.feed([], { deletions: true })])
      assert.ok((await all<{ name: string }>(feed)).some(({ name }) => name === "$Deleted"));
  });
});

void test("events are read backwards, across pages", async () => {
  const long = counter("long");
  await working([long], () => client.send(long, "a", "Add", { n: 1, times: 450 }));
  for (const one of [client, page]) {
    const seqs = async (id: string, options: browser.EventsOptions = {}) =>
      (await all<{ seq: number }>(one.events(long, id, { backwards: true, ...options }))).map(({ seq }) => seq);
    assert.deepEqual(await seqs("a"), range(451).slice(1).reverse());
    assert.deepEqual(await seqs("a", { from: 3 }), [3, 2, 1]);
    assert.deepEqual(await seqs("a", { from: 0 }), []);
    assert.deepEqual(await seqs("nobody"), []);
    await assert.rejects(seqs("a", { follow: true }), BadRequest);
  }
});

void test("a timeout names the followers that hold a browser's six connections", async () => {
  let open = 0;
  const limited: browser.Fetch = (url, init) =>
    open++ < 6
      ? fetch(url, init)
      : new Promise((_, reject) => init.signal.addEventListener("abort", () => reject(new Error("aborted"))));
  const crowded = new browser.Client({ url: setting("NODE_HTTP"), fetch: limited });
  const ending = new AbortController();
  const followers = range(6).map((id) =>
    assert.rejects(crowded.events("account", `a${id}`, { follow: true, signal: ending.signal }).next(), Error),
  );
  await until(() => open === 6);
  const failure = () =>
    crowded.send("account", "a", "Open", {}, { timeoutMs: 20 }).then(String, (error: Timeout) => error.message);
  const whileFollowing = await failure();
  ending.abort();
  await Promise.all(followers);
  assert.match(whileFollowing, /6 calls with "follow" are open/);
  assert.match(await failure(), /took too long$/);
});
