// Finds entities by their ids, or by what their events say.
import {count, el} from "/common.js";
import {may} from "/session.js";
import {EXACT, button, describe, entityOf, field, form, get, go, link, moment, options, plural} from "/console-shared.js";

const PAGE = 20;
const SEARCH_MS = 5000; // how long to search for a page of hits before asking the user

// The text, with the words marked in it.
function marked(text, words) {
	const parts = [...words.matchAll(/["“”„]([^"“”„]+)|([^\s"“”„]+)/g)].map(([, quoted, word]) => (quoted ?? word).trim())
		.filter(Boolean).map((word) => word.replace(/[\\^$.*+?()[\]{}|/]/g, "\\$&"));
	return parts.length === 0 ? [text]
		: text.split(new RegExp(`(${parts.join("|")})`, "i")).map((part, i) => i % 2 ? el("mark", null, part) : part);
}

const hitRow = ({type, id, seq, event, timeMs, excerpt}, text) => el("li", null,
	el("a", {href: link("entity", {of: `${type}/${id}`, at: seq})},
		el("span", {class: "name"}, el("span", {class: "quiet"}, `${type}/`), id),
		seq ? el("span", {class: "when"}, `#${seq} `, ...marked(event, text), " · ", moment(timeMs)) : null,
		seq ? el("code", null, ...marked(excerpt, text)) : null));

// Returns the sentence that says how many hits the search has found, and how much of the data it has covered.
function progress({hits, looked, missed}, {more, left, backToMs}, text) {
	const all = missed.size === 0 ? "all" : "the other";
	if (!text) {
		return [hits === 0 ? "No id has this prefix. The search is case-sensitive."
			: `${more ? "The first " : ""}${count(hits)} ${hits === 1 ? "entity" : "entities"}.`];
	}
	return !more ? [`${plural(hits, "event")} in ${all} ${plural(looked, "record")}.`]
		: [`${plural(hits, "event")} in the newest ${count(looked)} of ${plural(looked + left, "record")}`,
			...backToMs ? [", back to ", moment(backToMs)] : [], "."];
}

async function search(place, asked, signal) {
	const list = el("ul", {id: "found", class: "hits"});
	const said = el("p", {id: "progress", role: "status"}, "Searching…");
	const wrong = el("p", {role: "alert"});
	const further = button("", () => running ? (running = false) : goOn(), {id: "further", hidden: true});
	const so = {hits: 0, looked: 0, missed: new Map()};
	let step = {more: true};
	let running = false;
	async function goOn() {
		const [enough, until] = [so.hits + PAGE, Date.now() + SEARCH_MS];
		let failure = "";
		running = true;
		further.textContent = "Stop";
		try {
			while (running && step.more && so.hits < enough && Date.now() < until && !signal.aborted) {
				step = await get("/v1/find", {...asked, limit: enough - so.hits, after: step.next});
				so.hits += step.found.length;
				so.looked += step.looked ?? 0;
				step.missed.forEach(({shard, why}) => so.missed.set(shard, why));
				list.append(...step.found.map((hit) => hitRow(hit, asked.text)));
				said.replaceChildren(...progress(so, step, asked.text));
				further.hidden = !step.more;
			}
		} catch (error) {
			failure = error.message;
			further.hidden = error.status === 400;
			said.textContent = step.found ? said.textContent : "";
		}
		running = false;
		further.textContent = failure ? "Retry" : asked.text ? "Look further back" : "More";
		wrong.textContent = failure || (so.missed.size === 0 ? ""
			: `${plural(so.missed.size, "shard")} could not be searched: ${[...so.missed.values()][0]}`);
	}
	place.append(wrong, list, said, further);
	await goOn();
}

export async function showFind(place, {id, text, type = ""}, signal) {
	const what = el("input", {id: "what", type: "search", enterkeyhint: "search", value: text ?? id, ...EXACT});
	const by = el("select", {id: "by", change: () => hint()},
		...options([["id", "id"], ["text", "event text"]], text === undefined ? "id" : "text"));
	const types = el("select", {id: "type"}, ...options([["", "all"], ...type ? [type] : []], type));
	const hint = () => what.placeholder = by.value === "id" ? "an id, its beginning, or type/id" : "words, numbers, \"a phrase\"";
	const known = describe().then((described) => [...described.types.keys()], () => []);
	async function submit() {
		const typed = what.value.trim();
		const named = by.value === "id" && entityOf(typed);
		const asked = named && (await known).includes(named.type) && [named.type, ""].includes(types.value)
			? {type: named.type, id: named.id} : {type: types.value, [by.value]: typed};
		go(link("find", typed ? asked : {type: types.value, id: "*"}));
	}
	known.then((names) => types.append(...options(names.filter((name) => name !== type && may(`events ${name}/?`)))));
	hint();
	place.append(el("h1", null, "Find an entity"), form({id: "find", role: "search"}, submit,
		field("Search for", what, "line"), field("By", by, "half"), field("Type", types, "half"),
		el("button", {class: "first"}, "Find")));
	if (id !== undefined || text) {
		await search(place, {type, text, id: id?.replace(/\*$/, "")}, signal);
	}
}
