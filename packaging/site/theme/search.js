// Replaces the theme's search worker, which does not stem, and ranks a heading with one of the words above a section
// with all of them. This one ranks sections by BM25F (Robertson and Zaragoza, 2009), adds what the rest of the page
// says, knows the words of other systems (below, and ../keywords.txt), and prefers guides to references. It uses only
// the stemmer of lunr.
importScripts("lunr.js");

const [SETUP, READY, QUERY, RESULT] = [0, 1, 2, 3];
// A query's word on the left also finds those on the right. Two words also count joined, as in "dead letter".
const SYNONYMS = `
  workflow orchestration orchestrator: saga process; invocation execution: run saga; activity sideeffect: step;
  stream: entity feed history; actor virtualobject grain: entity aggregate; object: entity; behavior: aggregate;
  persistence journal: entity store event; persist append: store write; message: event command;
  handler: command function; atomic atomically: transaction; batch bulk: together import;
  awakeable promise: signal wait; human: approval; admin ui dashboard gui: console;
  password credential authentication auth login apikey: token; sso oauth: oidc;
  authorization role acl rbac: permission; anonymous: unauthenticated; ssl mtls https: tls; cert: certificate;
  remove purge: delete erase; wipe clean: reset empty; gdpr pii forget shredding: erase personal;
  truncate ttl maxage maxcount archive: retention expire; scavenge compaction reclaim: sweep;
  rollback undo: compensate; disable: off; timezone dst: zone; cron recurring periodic interval: schedule;
  delay: timer sleep; reminder: timer; down crash outage failover unreachable: failure;
  failed stuck hang blocked: halted stuck; resume unpause: continue; suspend: pause;
  terminate kill abort interrupt: cancel; stop: cancel shutdown pause; migrate migration: upgrade import;
  versioning: version change; version: patch; evolution adapter: upcaster schema; mock stub fake: kit test;
  testkit testcontainers: test; name identifier key: id; duplicate dedup twice: deduplicate idempotency;
  idempotency idempotent: retry duplicate; dlq poison deadletter nack: parked; ack acknowledge: position;
  config configuration configure env: setting option; docker: container; k8s helm: kubernetes;
  telemetry otel jaeger: trace opentelemetry; observability: monitoring metric;
  tenancy multitenant namespace: tenant; multiple many: several; replay reprocess: rebuild; reset: rebuild;
  checkpoint offset cursor: position; cqrs readmodel readside: projection; max maximum size quota: limit;
  large big huge: limit large; throttle: rate limit; parallel concurrent: parallel concurrency;
  serialization serializer serde codec converter: json; postgres: postgresql; db: database;
  subscriber subscribe catchup: subscription; consumergroup competing: subscription; listener: subscription;
  category: type; revision expectedversion: expected sequence; lock: concurrency; header correlation: metadata;
  find lookup: search list; count enumerate: list; get fetch retrieve: read; last latest: newest; reverse: backwards;
  exception: error; deadline: timeout; backoff: retry; nondeterminism nondeterministic deterministic: determinism;
  passivate evict unload: passivation; oom ram leak: memory; storage space: disk; cpu: core; ha: availability;
  performance throughput latency: benchmark; grow shrink resize: add scaling; partition: shard; replica: replication;
  election: leader; splitbrain: quorum; healthcheck liveness readiness: health probe; proxy ingress: balancer nginx;
  rest: http; sse websocket: live; connector sink: outlet; logging logger: log; cli: command; setup: install;
  mac osx: macos; arm: arm64 aarch64; golang: go; csharp dotnet: net; js javascript nodejs: typescript;
  edit modify: change; cancel: clear; recreate: reuse; deregister unregister: drop remove; deployment: release;
  backfill overlap: missed`;
const STOP_WORDS = new Set(`a an and are as at be by can do does for from how i if in into is it its my of on or s
  should that the their there this to via what when where which why will with you your`.split(/\s+/));
// For each field (hooks.py), what an occurrence of a word counts, and how much a long field dilutes it (BM25's b).
const FIELDS = { title: [5, 0.4], keywords: [4, 0.1], page: [1.5, 0.3], text: [1, 0.6], code: [0.15, 0.6] };
const SATURATION = 1.5; // BM25's k1
// What these count, where a query's word in the section counts 1.
const [SYNONYM, PREFIX, OTHER_FORM, IN_PAGE, PHRASE] = [0.8, 0.5, 0.85, 0.4, 0.25];

const stemCache = new Map();
function stem(word) {
  // The stemmer knows neither British spelling nor "gracefully".
  const usual = () =>
    word.replace(/(?<=...)is(e[drs]?|ing|ation)$/, "iz$1").replace("licenc", "licens").replace(/fully$/, "ful");
  if (!stemCache.has(word)) stemCache.set(word, String(lunr.stemmer(new lunr.Token(usual()))));
  return stemCache.get(word);
}
const allWords = (text) => text.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? [];
const words = (text) => allWords(text).filter((word) => !STOP_WORDS.has(word));
const stems = (text) => words(text).map(stem);
const splitCamelCase = (text) => text.replace(/(\p{Ll})(\p{Lu})/gu, "$1 $2");
const escaped = (text) => text.replace(/[&<>]/g, (character) => `&#${character.charCodeAt(0)};`);
const pageOf = (location) => location.split("#")[0];
const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);
const add = (map, key, amount) => map.set(key, (map.get(key) ?? 0) + amount);
const raise = (map, key, value) => map.set(key, Math.max(map.get(key) ?? 0, value));
const saturated = (count) => count / (count + SATURATION);

const synonyms = new Map();
for (const [left, right] of SYNONYMS.split(";").map((line) => line.split(":"))) {
  for (const word of stems(left)) synonyms.set(word, [...(synonyms.get(word) ?? []), ...stems(right)]);
}
// The index maps a term to its weighted count in each section. A term is a stem, "=word" as written, or "stem stem".
const index = new Map();
const pageSizes = new Map();
let sections;

function termsOf(text) {
  const written = words(text);
  const stemmed = written.map(stem);
  const parts = (text.match(/\b\p{L}*\p{Ll}\p{Lu}\p{L}*/gu) ?? []).flatMap((name) => stems(splitCamelCase(name)));
  const pairs = stemmed.slice(1).map((second, i) => `${stemmed[i]} ${second}`);
  return [...stemmed, ...parts, ...written.map((word) => "=" + word), ...pairs];
}

function setUp(docs) {
  sections = new Map(docs.map((doc) => [doc.location, doc]));
  // A page's own entry has only its title.
  const indexed = docs.filter((doc) => doc.location.includes("#"));
  for (const { location } of indexed) add(pageSizes, pageOf(location), 1);
  for (const [field, [weight, dilution]] of Object.entries(FIELDS)) {
    const terms = indexed.map((doc) => termsOf(doc[field] ?? ""));
    const average = sum(terms.map((some) => some.length)) / terms.filter((some) => some.length).length;
    indexed.forEach(({ location }, i) => {
      const amount = weight / (1 - dilution + (dilution * terms[i].length) / average);
      for (const term of terms[i]) add(index.get(term) ?? index.set(term, new Map()).get(term), location, amount);
    });
  }
}

/** Returns the inverse document frequency of a term that so many sections have. */
const rarity = (count) => Math.log(1 + (sections.size - count + 0.5) / (count + 0.5));

/** Returns the terms that stand for the query's word at i, each with what it counts. */
function variants(written, i) {
  const term = stem(written[i]);
  const found = new Map([["=" + written[i], 1], [term, OTHER_FORM]]);
  const pairs = [i - 1, i].filter((at) => written[at] && written[at + 1]);
  const joined = pairs.map((at) => stem(written[at] + written[at + 1]));
  for (const one of joined) raise(found, one, OTHER_FORM);
  for (const one of [term, ...joined].flatMap((one) => synonyms.get(one) ?? [])) raise(found, one, SYNONYM);
  if (i === written.length - 1 && !synonyms.has(term) && (index.get(term)?.size ?? 0) < 3) {
    // The user may still be typing this word.
    for (const one of index.keys()) if (one.startsWith("=" + written[i])) raise(found, stem(one.slice(1)), PREFIX);
  }
  return new Map([...found].filter(([one]) => index.has(one)));
}

/** Returns how rare one word of the query is, and how well each section and each page matches it, from 0 to 1. */
function matches(terms) {
  const counts = [...terms.keys()].filter((term) => term[0] !== "=").map((term) => index.get(term).size);
  // A word that the manual avoids, such as "workflow", is little rarer than what it stands for.
  const weight = 0.3 * rarity(counts[0]) + 0.7 * rarity(Math.max(...counts));
  const [inSection, inPage] = [new Map(), new Map()];
  for (const [term, share] of terms) {
    const worth = share * Math.min(1, rarity(index.get(term).size) / weight);
    const totals = new Map();
    for (const [location, count] of index.get(term)) {
      raise(inSection, location, worth * saturated(count));
      add(totals, pageOf(location), count);
    }
    for (const [page, total] of totals) raise(inPage, page, worth * saturated(total / Math.sqrt(pageSizes.get(page))));
  }
  return { weight, inSection, inPage };
}

function shown(location, score, terms, written) {
  const { title, text } = sections.get(location);
  const marked = (plain) =>
    plain.replace(/[\p{L}\p{N}]+|[&<>]/gu, (word) =>
      terms.has(stems(word)[0]) ? `<mark>${word}</mark>` : escaped(word),
    );
  const teaser = location.includes("#") ? text.slice(0, 400) : "";
  // The theme highlights these words in the page that the user opens.
  const highlighted = Object.fromEntries(written.map((word) => [word, true]));
  return { location, score, title: marked(title), text: marked(teaser), terms: highlighted };
}

/** Returns the best pages, each as a list of the page and its best sections. */
function search(query) {
  const splitUnknown = (word) => (index.has(stem(word.toLowerCase())) ? word : splitCamelCase(word));
  const written = words(query.replace(/\p{L}+/gu, splitUnknown));
  const known = written.map((_, i) => variants(written, i)).filter((terms) => terms.size);
  const found = known.map(matches);
  const phrases = written.slice(1).map((second, i) => index.get(`${stem(written[i])} ${stem(second)}`)).filter(Boolean);
  const total = sum(found.map(({ weight }) => weight));
  const ranked = [...new Set(found.flatMap(({ inSection }) => [...inSection.keys()]))].map((location) => {
    const parts = found.map(({ weight, inSection, inPage }) => {
      const [here, around] = [inSection.get(location) ?? 0, inPage.get(pageOf(location)) ?? 0];
      return { score: weight * (here + IN_PAGE * around), covered: weight * (here ? 1 : around) };
    });
    const inOrder = sum(phrases.map((phrase) => rarity(phrase.size) * saturated(phrase.get(location) ?? 0)));
    const score = sum(parts.map((part) => part.score)) + PHRASE * inOrder;
    const coverage = sum(parts.map((part) => part.covered)) / total;
    return [location, score * Math.sqrt(coverage) * sections.get(location).weight];
  });
  const pages = new Map();
  for (const hit of ranked.sort((a, b) => b[1] - a[1])) {
    pages.set(pageOf(hit[0]), [...(pages.get(pageOf(hit[0])) ?? []), hit]);
  }
  const terms = new Set(known.flatMap((some) => [...some.keys()]));
  return [...pages]
    .slice(0, 20)
    .map(([page, hits]) => [[page, hits[0][1] * 0.9], ...hits.slice(0, 5)].map((hit) => shown(...hit, terms, written)));
}

onmessage = ({ data: { type, data } }) => {
  if (type === SETUP) setUp(data.docs);
  postMessage(type === QUERY ? { type: RESULT, data: { items: sections ? search(data) : [] } } : { type: READY });
};
