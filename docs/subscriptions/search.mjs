// Classified ads, with a search index and a view counter in Redis.
//
//     node search.mjs            runs the worker
//     node search.mjs red bike   prints the ads that have all these words
import { createClient } from "redis";
import { Unavailable, aggregate, refuse, subscription, t, work } from "troupe";

const ad = aggregate("ad", {
  state: { title: t.string.optional() },
  commands: { Post: { title: t.string }, View: {}, Withdraw: {} },
  events: { Posted: { title: t.string }, Viewed: {} },
  decide: {
    Post: (state, { title }, { emit }) => (state.title === undefined ? emit("Posted", { title }) : refuse("it exists")),
    View: (state, _, { emit }) => (state.title === undefined ? refuse("there is no such ad") : emit("Viewed")),
    Withdraw: (_, __, { deleteEntity }) => deleteEntity(),
  },
  evolve: { Posted: (state, { title }) => (state.title = title), Viewed() {} },
});

// Without the offline queue, a command fails while the client reconnects, instead of running without its WATCH.
const store = createClient({ url: process.env.REDIS_URL ?? "redis://127.0.0.1:6379", disableOfflineQueue: true });
store.on("error", () => undefined); // The commands that fail report it.
await store.connect();

const wordKeys = (text) => (text.toLowerCase().match(/[\p{L}\p{N}_]+/gu) ?? []).map((word) => `word:${word}`);

/**
 * Starts a transaction, and returns it with the events that Redis has not seen.
 *
 * Redis has the id of the last event of each shard, which changes together with the data. If another worker changes
 * such an id meanwhile, `exec` writes nothing and throws WatchError, and the events are delivered again.
 */
async function begin(events) {
  if (!store.isReady) throw new Unavailable("Redis is not connected");
  const keys = [...new Set(events.map(({ shard }) => `last:${shard}`))];
  const [, ids] = await Promise.all([store.watch(keys), store.mGet(keys)]);
  const last = new Map(keys.map((key, i) => [key, ids[i] ?? ""]));
  const fresh = events.filter(({ shard, eventId }) => eventId > last.get(`last:${shard}`));
  const multi = store.multi();
  if (fresh.length > 0) multi.mSet(Object.fromEntries(fresh.map(({ shard, eventId }) => [`last:${shard}`, eventId])));
  return { multi, fresh };
}

/** Takes an ad out of the index, after it was deleted or its title was redacted. */
async function remove(notice) {
  const { multi, fresh } = await begin([notice]);
  for (const { id } of fresh) {
    for (const key of wordKeys((await store.hGet(`ad:${id}`, "title")) ?? "")) multi.sRem(key, id);
    multi.del(`ad:${id}`);
  }
  await multi.exec();
}

async function index(events) {
  const { multi, fresh } = await begin(events);
  for (const { name, id, data } of fresh) {
    if (name === "Posted") {
      multi.hSet(`ad:${id}`, { title: data.title, views: 0 });
      for (const key of wordKeys(data.title)) multi.sAdd(key, id);
    } else multi.hIncrBy(`ad:${id}`, "views", 1);
  }
  await multi.exec();
}

const search = subscription("search", [ad], index, { forget: remove, changed: (_, entity) => remove(entity) });

if (process.argv.length > 2) {
  const keys = wordKeys(process.argv.slice(2).join(" "));
  for (const id of keys.length > 0 ? (await store.sInter(keys)).sort() : [])
    console.log(id, JSON.stringify(await store.hGetAll(`ad:${id}`)));
} else await work([ad, search]);
store.destroy();
