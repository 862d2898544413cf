// The console's cards for the consumers in a status, with the actions for those that run in
// workers.
import {count, el, showList} from "/common.js";
import {may} from "/session.js";
import {hasRuns, maySeeRuns} from "/console-runs.js";
import {button, cancelled, cardTitle, facts, lasting, link, pathOf, plural, post, redraw} from "/console-shared.js";

export const inWorkers = (one) => one.runsIn === "worker";
export const isRunning = (one) => ["running", "starting"].includes(one.state);
export const keyOf = (one) => [one.kind, one.name, one.runsIn, one.database, one.generation];
const isWell = (one) => isRunning(one) && !(one.parked > 0);

export function lagOf({lagEvents, lagMs}) {
	const events = typeof lagEvents === "number" && plural(lagEvents, "event");
	const age = typeof lagMs === "number" && (lagMs > 0 || !events) && lagEvents !== 0 && lasting(lagMs);
	return [events, age].filter(Boolean).join(", ") || "not known";
}

// Turns a text such as "order/17 event 3 (Placed)" into a link to that event, if the token may read it.
function eventOf({stoppedEvent, stoppedAt}) {
	const [, of, at] = /^(\S+\/\S+) event (\d+)/.exec(stoppedEvent ?? "") ?? [];
	return of && may(`events ${of}`) ? el("a", {href: link("entity", {of, at})}, stoppedEvent) : stoppedEvent || stoppedAt;
}

export const stoppedAt = (one) => one.stoppedAt && el("p", null, "At ", eventOf(one));

// Returns the elements that show a consumer's last error, and the workers that run it.
export const details = (one) => [
	one.error && el("p", {class: isRunning(one) ? "quiet" : "bad"}, isRunning(one) ? `Last error: ${one.error}` : one.error),
	one.owners?.length > 0 && el("ul", {class: "lines"}, ...one.owners.map(({worker, label, shards}) => el("li", null,
		worker, el("span", {class: "quiet"}, `${label ? ` · ${label}` : ""} · ${shards > 0 ? plural(shards, "shard") : "standby"}`))))];

const title = (one) => cardTitle(
	one.kind === "projection" ? el("a", {href: link("projection", {name: one.name, database: one.database})}, one.name)
		: hasRuns(one) && maySeeRuns(one.name) ? el("a", {href: link("runs", {process: one.name})}, one.name) : one.name,
	one.state, isRunning(one));

const standing = (one) => [
	el("div", {class: "when"}, [
		one.kind === "process" ? "process manager" : one.kind === "outlet" ? `outlet to ${one.url || "another system"}`
			: one.database === "subscription" ? "subscription" : one.rebuilding && inWorkers(one) ? "rebuild of a projection" : "projection",
		one.types.length > 0 && `of ${one.types.join(", ")}`, one.tag && `tagged ${one.tag}`,
		one.kind === "outlet" ? "" : inWorkers(one) ? `· version ${one.version}` : "· in the node"].filter(Boolean).join(" ")),
	facts([["Behind", one.lagEvents !== null && plural(one.lagEvents, "event")], ["Oldest", one.lagMs > 0 && lasting(one.lagMs)],
		["Done", count(one.done)], ["Parked", one.parked > 0 && count(one.parked), true],
		["Halted", one.halted > 0 && plural(one.halted, "run"), true], ["Retrying", one.retrying > 0 && plural(one.retrying, "run"), true],
		["Waiting", one.waiting > 0 && plural(one.waiting, "run")]])];

// The operator's actions on a consumer. `asks` returns the warning that the user must confirm first.
const ACTIONS = [
	{verb: "resume", label: "Resume", when: (one) => one.state === "paused", done: "continues"},
	{verb: "start-after", path: "start", label: "Take over…", when: (one) => one.state === "needs start", done: "has started",
		given: (one) => ({after: one.copyOf}), asks: (one) => `It goes on where ${one.copyOf} has stopped. Choose this after a rename.`},
	{verb: "start", label: "Start now…", when: (one) => one.state === "needs start", done: "has started",
		given: () => ({from: "now"}), asks: () => "It handles new events only, and none of those that are stored."},
	{verb: "continue", label: "Continue…", when: (one) => one.kind === "process" && one.differs, done: "continues", atEvent: true,
		asks: () => "The commands of the earlier run stay, and the new ones are sent as well. Make sure that no new command repeats an earlier one."},
	{verb: "skip", label: "Skip…", done: "is told to skip the event", atEvent: true,
		when: (one) => one.stoppedAt && (one.state === "stopped" || (one.kind === "process" && one.state === "stalled")),
		asks: (one) => one.kind === "process" ? "The commands not yet sent for this event are never sent."
			: one.database === "subscription" ? "The event is never delivered."
			: "The event is parked, and is missing in the tables until you apply it from the list of parked events."},
	{verb: "pause", label: "Pause", when: (one) => !["paused", "no worker"].includes(one.state), done: "is paused"},
	{verb: "remove", label: "Remove…", when: (one) => one.owners.length === 0, done: "is removed",
		asks: () => "The cluster forgets it until a worker registers it again. Its progress and its tables stay."},
];

async function act({verb, path = verb, label, asks, given, done, atEvent}, one) {
	const at = atEvent ? ` at ${one.stoppedEvent || one.stoppedAt}` : "";
	if (await cancelled(one.name, label, asks?.(one), at)) {
		return "";
	}
	const process = one.kind === "process";
	await post((process ? "/processes" : "/v1/projections") + pathOf(one.name, path),
		{event: process && atEvent ? one.stoppedAt : undefined, database: one.database, ...given?.(one)});
	return `${one.name} ${done}.`;
}

// Shows a card for each consumer, the unhealthy ones first. `said` is an outcome(), which shows the actions' results.
export function showConsumers(list, consumers, said) {
	const all = consumers.toSorted((a, b) => isWell(a) - isWell(b) || a.name.localeCompare(b.name));
	showList(list, all.map(keyOf), () => el("li", {class: "card"}, el("div"), el("div"), el("div"), el("div"), el("div", {class: "buttons"})));
	all.forEach((one, i) => {
		const card = list.children[i];
		// Outlets have no routes, and are operated with troupe outlet.
		const allowed = inWorkers(one) && !one.rebuilding && one.kind !== "outlet" && may(`${one.kind} ${one.name}`);
		card.consumer = one;
		// Each part is drawn by itself, so that a link keeps the focus while the numbers change.
		[[title(one)], standing(one), [stoppedAt(one)], details(one)].forEach((parts, k) => redraw(card.children[k], ...parts));
		showList(card.lastChild, ACTIONS.filter(({when}) => allowed && when(one)).map(({verb}) => verb), (verb) => {
			const action = ACTIONS.find((each) => each.verb === verb);
			return button(action.label, () => said.run(() => act(action, card.consumer)),
				{"data-verb": verb, "aria-label": `${action.label} ${one.name}`});
		});
	});
}
