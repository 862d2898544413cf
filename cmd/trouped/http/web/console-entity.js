// One entity: its state after any event, beside another state, and its history, the newest first.
// In the URL: of=TYPE/ID, at=EVENT or time=INSTANT, with=TYPE/ID, withAt=EVENT, upto=EVENT (of the history).
import {count, el} from "/common.js";
import {may} from "/session.js";
import {causesAndConsequences} from "/console-causes.js";
import {stateTable} from "/console-compare.js";
import {runsOf} from "/console-runs.js";
import {EXACT, code, entityOf, every, field, form, get, go, link, moment, pathOf, plural} from "/console-shared.js";
import {timersOf} from "/console-timers.js";

const PAGE = 20;
const SHORT_DATA = 300; // characters
const STATE_WAIT_MS = 700; // how long the history waits for the state before it is shown alone

const eventsOf = async ({type, id}, from, limit) => (await get(pathOf("v1", type, id, "events"), {from, limit})).events;
// Resolves with {seq, state}, or with {error}, as when the type's worker is offline or does not expose its state.
const stateOf = ({type, id}, when) => get(pathOf("v1", type, id), when)
	.catch((error) => ({error: error.status ? error.message : "Timed out loading the state. If this type runs in workers, check that one is connected."}));
const briefly = (promise) => Promise.race([promise, new Promise((done) => setTimeout(done, STATE_WAIT_MS))]);

// Finds the sequence number of the entity's last event by binary search.
async function countEvents(entity) {
	let [there, beyond] = [1, Infinity];
	while (there + 1 < beyond) {
		const seq = beyond === Infinity ? there * 8 : Math.floor((there + beyond) / 2);
		[there, beyond] = (await eventsOf(entity, seq, 1)).length > 0 ? [seq, beyond] : [there, seq];
	}
	return there;
}

// Returns the page of events that ends at `upto`, newest first. Large events need several requests.
async function pageOf(entity, upto) {
	const events = [];
	for (let from = Math.max(1, upto - PAGE + 1), got = [null]; from <= upto && got.length > 0; from += got.length) {
		got = await eventsOf(entity, from, upto - from + 1);
		events.push(...got);
	}
	return events.reverse();
}

function eventNumber(text, name) {
	const digits = text?.replace(/^\s*#|[\s,]/g, "");
	if (digits && !/^0*[1-9]\d{0,14}$/.test(digits)) {
		throw new Error(`${name}: expected the number of an event, from 1 on, found “${text}”.`);
	}
	return digits ? Number(digits) : undefined;
}

// A link that looks like a button. Without `href` it is inert, but keeps its place in the row.
const step = (id, label, href) => href ? el("a", {id, class: "step", href}, label) : el("span", {id, class: "step", tabindex: -1}, label);

function eventRow(event, chosen, href, runs) {
	const data = JSON.stringify(event.data);
	const metadata = Object.entries(event.metadata ?? {}).map(([key, value]) => `${key}=${JSON.stringify(value.slice(0, 64))}${value.length > 64 ? "…" : ""}`);
	const about = [event.by && `by ${event.by}`, event.version > 1 && `version ${event.version}`, ...metadata].filter(Boolean);
	return el("li", {"aria-current": chosen && "true"},
		el("a", {href}, el("span", {class: "name"}, el("span", {class: "quiet"}, `#${event.seq} `), event.event),
			el("span", {class: "when"}, moment(event.timeMs), ...about.map((one) => ` · ${one}`))),
		data === "{}" ? null : el("code", null, data.length > SHORT_DATA ? `${data.slice(0, SHORT_DATA)}…` : data),
		chosen ? causesAndConsequences(event, runs) : null,
		chosen ? el("details", null, el("summary", null, "Full event"), code(event)) : null);
}

function timeline(events, {at, last}, to, runs) {
	const upto = events[0].seq;
	return el("section", null, el("h2", null, "History"),
		last <= PAGE ? null : el("div", {class: "steps"},
			step("newest", "Newest", upto < last && to({upto: last})),
			step("newer", "Newer", upto < last && to({upto: Math.min(last, upto + PAGE)})),
			step("older", "Older", upto > PAGE && to({upto: upto - PAGE})),
			step("oldest", "Oldest", upto > PAGE && to({upto: PAGE}))),
		el("ol", {id: "timeline", class: "hits timeline"}, ...events.map((event) =>
			eventRow(event, event.seq === at, to({at: event.seq, time: undefined, upto}), runs))));
}

function choices(parameters, {at}, to) {
	const input = (id, value, more) => el("input", {id, value, ...EXACT, ...more});
	const seq = input("at", "", {inputmode: "numeric", placeholder: at});
	const time = input("time", "", {type: "datetime-local", step: 1});
	const other = input("with", parameters.with ?? parameters.of, {required: true, pattern: String.raw`.+[\/\|].+`, title: "type/id"});
	const otherSeq = input("with-at", parameters.withAt, {inputmode: "numeric", placeholder: "last"});
	// The input has whole seconds, so add 999 ms to include all events of that second.
	const instant = () => time.value ? new Date(new Date(time.value).getTime() + 999).toJSON() : undefined;
	return [el("details", {id: "go-to"}, el("summary", null, "Go to an event or a time"),
		form(null, () => go(to({at: seq.value, time: seq.value ? undefined : instant(), upto: undefined})),
			field("Event", seq, "half"), field("or your local time", time), el("button", null, "Go"))),
	el("details", {id: "compare"}, el("summary", null, "Compare with another point or entity"),
		form(null, () => go(to({with: other.value.trim(), withAt: otherSeq.value})),
			field("Entity", other), field("after event", otherSeq, "half"), el("button", null, "Compare")))];
}

function states(entity, own, other) {
	const title = ({name}, {seq}) => `${other.entity.name === entity.name ? "after" : name} #${seq}`;
	const errors = new Set([own.error, other?.error].filter(Boolean));
	const sides = !other || errors.size > 0 ? [own]
		: [{...other, title: title(other.entity, other)}, {...own, title: title(entity, own)}];
	return [...[...errors].map((error) => el("p", {role: "alert"}, error)), ...own.error ? [] : [stateTable(sides)]];
}

function stateSection(table, parameters, point, to) {
	const {at, last} = point;
	const move = (seq) => seq >= 1 && seq <= last && seq !== at && to({at: seq, time: undefined, upto: undefined});
	return el("section", null, el("h2", {id: "point"}, `State after #${at}`, at === last ? ", the last event" : ""),
		el("div", {class: "steps"}, step("first", "First", move(1)), step("before", "Before", move(at - 1)),
			step("next", "Next", move(at + 1)), step("last", "Last", move(last))),
		table,
		el("div", {class: "steps"},
			parameters.with ? step("alone", "Do not compare", to({with: undefined, withAt: undefined})) : null,
			parameters.withAt === "before" ? null
				: step("changes", "What this event changed", to({with: parameters.of, withAt: "before"}))),
		...choices(parameters, point, to));
}

async function otherSide(parameters, at) {
	const before = parameters.withAt === "before";
	const entity = entityOf(parameters.with);
	if (!entity) {
		return {error: `Compare with: expected TYPE/ID, found “${parameters.with}”.`};
	}
	const seq = before ? at - 1 : eventNumber(parameters.withAt, "after event");
	return {entity, ...seq === 0 ? {seq, state: undefined} : await stateOf(entity, {at: seq})};
}

function watchForMore(entity, last, signal) {
	const news = el("a", {id: "news", href: link("entity", {of: entity.name}), hidden: true,
		click: (event) => {
			event.preventDefault();
			go(news.getAttribute("href"));
		}}, "There are newer events.");
	every(3000, async () => {
		news.hidden &&= (await eventsOf(entity, last + 1, 1).catch(() => [])).length === 0;
	}, signal);
	return news;
}

export async function showEntity(place, parameters, signal) {
	const entity = entityOf(parameters.of);
	if (!entity) {
		throw new Error(`Expected an entity as TYPE/ID, found “${parameters.of ?? ""}”.`);
	}
	const to = (changes) => link("entity", {...parameters, ...changes});
	const sends = may(`command ${entity.name} ?`) || may(`query ${entity.name} ?`);
	place.append(el("div", {class: "title"}, el("h1", null, entity.name),
		sends ? step("send", "Send", link("send", {type: entity.type, id: entity.id})) : null));
	if ((await eventsOf(entity, 1, 1)).length === 0) {
		place.append(timersOf(entity, signal));
		throw new Error("This entity has no events.");
	}
	const asked = eventNumber(parameters.at, "Event");
	const runs = runsOf(entity, signal);
	const now = stateOf(entity);
	const own = asked ? stateOf(entity, {at: asked}) : parameters.time ? stateOf(entity, {time: parameters.time}) : now;
	const seq = asked ?? (parameters.time ? (await own).seq : undefined);
	const last = (await briefly(now))?.seq ?? await countEvents(entity);
	const point = {last, at: Math.min(seq ?? last, last)};
	const upto = Math.min(last, eventNumber(parameters.upto, "upto") ?? Math.max(PAGE, point.at + PAGE / 4));
	const table = el("div", null, el("p", {class: "quiet"}, "Reading the state…"));
	const filled = Promise.all([own, parameters.with ? otherSide(parameters, point.at) : null])
		.then((both) => table.replaceChildren(...states(entity, ...both)),
			(error) => table.replaceChildren(el("p", {role: "alert"}, error.message)));
	const [events] = await Promise.all([pageOf(entity, upto), briefly(filled), briefly(runs.first)]);
	place.append(el("p", {class: "quiet"}, `${plural(last, "event")}, in shard ${count(events[0].shard)}. `,
		watchForMore(entity, last, signal)),
	runs.section, timersOf(entity, signal),
	el("div", {class: "two"}, stateSection(table, parameters, point, to), timeline(events, point, to, runs.first)));
}
