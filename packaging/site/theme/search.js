// Replaces the theme's search worker, which does not stem, and ranks a heading with one of the words above a section
// with all of them. This one also knows the words of other systems, and prefers guides to references.
importScripts("lunr.js");

const [SETUP, READY, QUERY, RESULT] = [0, 1, 2, 3];
// A query's word on the left also finds those on the right.
const SYNONYMS = `workflow orchestration: saga; invocation execution: run saga; activity: step; stream: entity feed history;
  actor: entity aggregate; persistence journal: entity store; atomic atomically: transaction; batch: together;
  admin ui dashboard gui: console; password credential authentication auth login: token; authorization role acl: permission;
  ssl mtls https: tls; remove purge: delete erase; gdpr pii: erase personal; truncate ttl: retention expire;
  scavenge compaction reclaim: sweep; rollback undo: compensate; disable: off; timezone: zone; cron recurring: schedule;
  delay: timer sleep; down crash outage failover: failure; failed stuck: halted; resume: continue; terminate kill: cancel;
  migrate migration: upgrade import; versioning: version change; version: patch; mock: kit; name: id; duplicate: deduplicate;
  idempotency idempotent: retry; dlq poison: parked; config configuration configure: setting; docker: container;
  k8s helm: kubernetes; telemetry otel: trace; tenancy tenant multitenant: tenant; multiple: several; payload: size;
  replay: rebuild; checkpoint offset: position; cqrs: projection; max maximum: limit`;

const stems = (text) =>
  lunr.tokenizer(text).flatMap((token) => (lunr.stopWordFilter(token) ? [String(lunr.stemmer(token))] : []));
const escaped = (text) => text.replace(/[&<>]/g, (character) => `&#${character.charCodeAt(0)};`);
const pageOf = (location) => location.split("#")[0];

lunr.tokenizer.separator = /[^\p{L}\p{N}]+/u;
const synonyms = new Map();
for (const [words, others] of SYNONYMS.split(";").map((line) => line.split(":"))) {
  for (const word of stems(words)) synonyms.set(word, [...(synonyms.get(word) ?? []), ...stems(others)]);
}
let sections, index;

function setUp(docs) {
  sections = new Map(docs.map((doc) => [doc.location, doc]));
  index = lunr(function () {
    this.ref("location");
    this.field("page", { boost: 1.5 });
    this.field("title", { boost: 2 });
    this.field("text");
    for (const doc of docs) {
      // A page's own entry repeats the text of all its sections.
      if (doc.location.includes("#")) this.add({ ...doc, page: sections.get(pageOf(doc.location)).title });
    }
  });
}

/** Returns the score of each section for one word of the query: that of the word, a synonym or a longer word. */
function scores(word, isLast) {
  const best = new Map();
  const variants = [[word, 1], ...(synonyms.get(word) ?? []).map((other) => [other, 0.9])];
  for (const [term, weight] of isLast ? [...variants, [word + "*", 0.3]] : variants) {
    for (const { ref, score } of index.query((query) => query.term(term, { usePipeline: false }))) {
      best.set(ref, Math.max(best.get(ref) ?? 0, Math.sqrt(score) * weight));
    }
  }
  return best;
}

function shown(location, score, terms) {
  const { title, text } = sections.get(location);
  const marked = (plain) =>
    plain.replace(/[\p{L}\p{N}]+|[&<>]/gu, (word) =>
      terms.has(stems(word)[0]) ? `<mark>${word}</mark>` : escaped(word),
    );
  const teaser = location.includes("#") ? text.slice(0, 400) : "";
  return { location, score, title: marked(title), text: marked(teaser), terms: {} };
}

/** Returns the best pages, each as a list of the page and its best sections. */
function search(query) {
  const words = [...new Set(stems(query))];
  const found = words.map((word, i) => scores(word, i === words.length - 1));
  const ranked = [...new Set(found.flatMap((one) => [...one.keys()]))].map((location) => {
    const parts = found.map((one) => one.get(location) ?? 0);
    const share = parts.filter(Boolean).length / parts.length;
    return [location, parts.reduce((a, b) => a + b) * share * sections.get(location).weight];
  });
  const pages = new Map();
  for (const hit of ranked.sort((a, b) => b[1] - a[1])) {
    pages.set(pageOf(hit[0]), [...(pages.get(pageOf(hit[0])) ?? []), hit]);
  }
  const terms = new Set(words.flatMap((word) => [word, ...(synonyms.get(word) ?? [])]));
  return [...pages]
    .slice(0, 20)
    .map(([page, hits]) => [shown(page, hits[0][1] * 0.9, terms), ...hits.slice(0, 5).map((hit) => shown(...hit, terms))]);
}

onmessage = ({ data: { type, data } }) => {
  if (type === SETUP) setUp(data.docs);
  postMessage(type === QUERY ? { type: RESULT, data: { items: index ? search(data) : [] } } : { type: READY });
};
