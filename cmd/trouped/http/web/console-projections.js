// The console's list of the projections of workers and of this node, and the page of one projection
// with its actions and parked events.
import {count, el, showList} from "/common.js";
import {may} from "/session.js";
import {isOwn} from "/console-app.js";
import {details, inWorkers, isRunning, lagOf, stoppedAt} from "/console-consumers.js";
import {EXACT, badge, button, cancelled, cardTitle, code, every, facts, field, form, getPrintable, lasting, link, moment, options,
	outcome, pathOf, plural, post, redraw, roughly} from "/console-shared.js";

const PARKED_SHOWN = 50;
const isWell = (one) => isRunning(one) && (!one.error || inWorkers(one)); // A worker's error may be a past one.
const isRebuilt = (one) => typeof one.rebuild === "object" && one.rebuild !== null;
const hasTables = (one) => one.generation !== undefined;
const isView = (one) => hasTables(one) && !inWorkers(one);

// The operator's actions on a projection. `asks` is the warning that the user must confirm first.
const ORDERS = [
	{verb: "pause", label: "Pause", when: (one) => one.state !== "paused", done: "The projection is paused."},
	{verb: "resume", label: "Resume", when: (one) => one.state === "paused" || (one.state === "stopped" && !inWorkers(one)), done: "The projection continues."},
	{verb: "skip", label: "Skip…", when: (one) => one.state === "stopped" || one.heldShards > 0, done: "The projection continues.",
		asks: "The event at which the projection stopped is parked. Events that wait for their causes are applied without them."},
	{verb: "rebuild", label: "Rebuild…", when: (one) => !isRebuilt(one), done: "The rebuild has begun.",
		asks: "A new view is filled from all events. The old view serves queries until the new one has caught up."},
	{verb: "abort", label: "Abort the rebuild…", when: isRebuilt, done: "The rebuild is aborted.",
		asks: "What has been rebuilt so far is thrown away. The view stays as it is."},
	{verb: "swap-back", label: "Swap back…", when: (one) => isView(one) && !isRebuilt(one), done: "The old view is in place.",
		asks: "The view from before the last rebuild serves queries again, and catches up."},
	{verb: "remove", label: "Remove…", when: (one) => inWorkers(one) && one.owners.length === 0, done: "The projection is removed.",
		asks: "The cluster forgets the projection until a worker registers it again. Its tables stay."},
];

// Fetches the projections and passes them to `show`, now and every 2 s. Returns a function that refreshes at once.
function follow(place, show, signal) {
	const wrong = place.appendChild(el("p", {role: "alert"}));
	let asked = 0;
	async function refresh() {
		const turn = ++asked;
		try {
			const {projections} = await getPrintable("/v1/projections");
			if (turn === asked) {
				await show(projections);
				wrong.textContent = "";
			}
		} catch (error) {
			wrong.textContent = error.message;
		}
	}
	every(2000, refresh, signal);
	return refresh;
}

export function showProjections(place, parameters, signal) {
	const list = el("ul", {id: "projections", class: "cards"});
	const none = el("p", {hidden: true}, "This node runs no projections.");
	place.append(el("h1", null, "Projections"));
	follow(place, (all) => {
		const needs = (one) => Number(!isWell(one) || one.parked > 0);
		all.sort((a, b) => needs(b) - needs(a) || isOwn(b) - isOwn(a) || a.name.localeCompare(b.name));
		none.hidden = all.length > 0;
		showList(list, all.map(({name, database}) => ({name, database})), (which) =>
			el("li", null, el("a", {class: "card", href: link("projection", which)})));
		all.forEach((one, i) => redraw(list.children[i].firstChild,
			cardTitle(one.name, one.state, isWell(one)),
			inWorkers(one) && el("div", {class: "when"}, `in ${plural(one.owners.length, "worker")} · ${one.database}`),
			facts([["Behind", lagOf(one)], ["Parked", one.parked > 0 && count(one.parked), true],
				["Rebuild", isRebuilt(one) && "in progress"]])));
	}, signal);
	place.append(list, none);
}

// ---- one of them ----
function rebuildOf({rebuild}) {
	return !isRebuilt({rebuild}) ? rebuild || null
		: `${plural(rebuild.done ?? 0, "event")} done${rebuild.leftMs ? `, about ${lasting(rebuild.leftMs)} to go` : ""}`;
}

const standing = (one) => [one.error && !inWorkers(one) && el("p", {class: "trouble"}, one.error), facts([
	["State", badge(one.state, isWell(one))],
	["Behind", lagOf(one)],
	["Applied", one.applied !== undefined && count(one.applied)],
	["Rate", one.eventsPerSecond !== undefined && `${roughly(one.eventsPerSecond)}/s`],
	["Parked", hasTables(one) && count(one.parked), one.parked > 0],
	["Waits for causes", one.heldShards > 0 && plural(one.heldShards, "shard"), true],
	["Version", one.version],
	["Generation", one.generation],
	["Shards here", one.instances > 1 && !inWorkers(one) && `${one.shards} of ${one.shardCount}`],
	["Rebuild", rebuildOf(one)]]),
...inWorkers(one) ? [stoppedAt(one), ...details(one), el("p", {class: "quiet"}, one.database)] : []];

function resetForm(name, order) {
	const time = el("input", {id: "reset-time", type: "datetime-local", step: 1});
	const position = el("input", {id: "reset-position", ...EXACT});
	const clear = el("input", {id: "reset-clear", type: "checkbox"});
	const to = el("select", {id: "reset-to", change: () => choose()},
		...options([["beginning", "the beginning"], ["end", "the end"], ["time", "a time"], ["position", "a position"]]));
	const fields = {time: field("Your local time", time), position: field("Position", position)};
	function choose() {
		for (const [kind, label] of Object.entries(fields)) {
			label.hidden = !(label.lastChild.required = to.value === kind);
		}
		clear.checked = to.value === "beginning";
	}
	function submit() {
		const where = to.value === "time" ? {time: new Date(time.value).toJSON()}
			: {to: to.value === "position" ? position.value.trim() : to.value};
		order({verb: "reset", label: "Reset", done: "The projection continues from there.", asks: `${name} continues from ${
			where.time ?? (to.value === "position" ? where.to : `the ${where.to}`)}. ${clear.checked ? "Its tables are emptied first."
			: "Its rows stay: skipped events are never applied, and replayed events are applied twice."}`},
		{...where, clear: clear.checked});
	}
	choose();
	return el("details", {id: "reset", hidden: true}, el("summary", null, "Reset to another position"),
		form(null, submit, field("From", to), fields.time, fields.position,
			el("label", {class: "check"}, clear, "Empty its tables first"), el("button", null, "Reset…")));
}

function parkedButtons(event, order) {
	const which = event === "all" ? "All parked events" : `The event ${event}`;
	const all = event === "all" ? " all" : "";
	return el("div", {class: "buttons"},
		button(`Apply${all}…`, () => order({verb: "redrive", label: "Apply", asks: `${which} will be applied now, after events that came later.`,
			done: ({applied, failed}) => `${count(applied)} applied, ${count(failed)} failed again.`}, {event}), {"data-verb": "redrive"}),
		button(`Drop${all}…`, () => order({verb: "drop", label: "Drop", asks: `${which} will be missing in the view until it is rebuilt.`,
			done: ({dropped}) => `${count(dropped)} dropped.`}, {event}), {"data-verb": "drop"}));
}

function parkedCard({shard, offset, index, type, id, seq, event, timeMs, error, payload}, order) {
	const name = `${type}/${id} #${seq}`;
	return el("li", {class: "card"},
		may(`events ${type}/${id}`) ? el("a", {href: link("entity", {of: `${type}/${id}`, at: seq})}, name) : name,
		el("div", {class: "when"}, `${event} · `, moment(timeMs)), el("p", {class: "bad"}, error),
		el("details", null, el("summary", null, "Its data"), code(payload)),
		parkedButtons(`${shard}:${offset}:${index}`, order));
}

export function showProjection(place, {name = "", database}, signal) {
	const allowed = may(`projection ${name}`);
	const about = el("div", {id: "standing", class: "card"});
	const buttons = el("div", {id: "orders", class: "buttons"});
	const said = outcome();
	let shown;
	const order = ({verb, label, asks, done}, parameters) => said.run(async () => {
		if (await cancelled(name, label, asks)) {
			return "";
		}
		const answer = await post(pathOf("v1", "projections", name, verb), {...parameters, database: shown?.database});
		await refresh();
		return typeof done === "function" ? done(answer) : done;
	});
	const reset = resetForm(name, order);
	const heading = el("h2");
	const events = el("ul", {id: "parked", class: "cards"});
	const parked = el("section", {hidden: true}, heading, parkedButtons("all", order), events);
	place.append(el("h1", null, name));
	const refresh = follow(place, async (all) => {
		const named = all.filter((each) => each.name === name);
		const one = shown = named.find((each) => database && each.database === database) ?? named[0];
		if (!one) {
			redraw(about);
			showList(buttons, []);
			throw new Error(`This node runs no projection “${name}”.`);
		}
		const page = allowed && one.parked > 0 && one.owners?.length !== 0
			? await getPrintable(pathOf("v1", "projections", name, "parked"), {limit: PARKED_SHOWN, database: one.database}) : {parked: []};
		redraw(about, ...standing(one));
		showList(buttons, ORDERS.filter(({when}) => allowed && when(one)).map(({verb}) => verb), (verb) => {
			const given = ORDERS.find((each) => each.verb === verb);
			return button(given.label, () => order(given), {"data-verb": verb});
		});
		reset.hidden = !allowed || !isView(one);
		parked.hidden = page.parked.length === 0;
		heading.textContent = page.count > page.parked.length ? `Parked: the first ${page.parked.length} of ${count(page.count)}` : "Parked";
		showList(events, page.parked, (event) => parkedCard(event, order));
	}, signal);
	place.append(about, buttons, said, reset, parked);
}
