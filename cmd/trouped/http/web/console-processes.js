// The console's view of the process managers of workers and of this node; it can skip the event at
// which one has stopped.
import {count, el, showList} from "/common.js";
import {may, serves} from "/session.js";
import {inWorkers, showConsumers} from "/console-consumers.js";
import {EXACT, button, call, cardTitle, confirmed, facts, field, form, get, lasting, onStatus, outcome, pathOf,
	post, redraw} from "/console-shared.js";

const ofWorkers = ({consumers = []}) => consumers.filter((one) => one.kind === "process" && inWorkers(one));
const maySkip = (name) => serves("v1") && may(`process ${name}`);

// Sums up the counters of each process manager, which the status lists for each shard thread.
function processesOf(status) {
	const all = new Map();
	for (const part of (status.workers ?? []).flatMap((worker) => worker.processes ?? [])) {
		const sum = all.get(part.name);
		all.set(part.name, !sum ? part : {...sum,
			...Object.fromEntries(["shards", "events", "orders", "refused", "underWay"].map((key) => [key, sum[key] + part[key]])),
			behindMs: Math.max(sum.behindMs, part.behindMs), haltedAt: [...sum.haltedAt, ...part.haltedAt],
			halted: sum.halted || part.halted, triesAgain: sum.triesAgain || part.triesAgain});
	}
	return [...all.values()].sort((a, b) => b.haltedAt.length - a.haltedAt.length || a.name.localeCompare(b.name));
}

const standing = (one) => [
	cardTitle(one.name, one.haltedAt.length > 0 ? "stopped" : "running", one.haltedAt.length === 0),
	one.halted && el("p", {class: "bad"}, one.halted),
	one.triesAgain && el("p", {class: "bad"}, `Keeps retrying: ${one.triesAgain}`),
	facts([["Events", count(one.events)], ["Commands", count(one.orders)], ["Refused", count(one.refused)],
		["In flight", count(one.underWay)], ["Behind", lasting(one.behindMs)], ["Shards", count(one.shards)]])];

// Throws if no process manager has this name, because the node would accept the Skip and do nothing. The check is left
// out while workers are connected, since those with older packages do not register their names.
async function checkName(name, status) {
	if (!processesOf(status).some((one) => one.name === name) && !(status.sessions?.length > 0)) {
		await get(pathOf("v1", "process", name, "Offsets")).catch((error) => {
			throw error.status === 404 ? new Error(`There is no process manager “${name}”.`) : error;
		});
	}
}

export function showProcesses(place, parameters, signal) {
	const list = el("ul", {id: "processes", class: "cards"});
	const theirs = el("ul", {id: "consumers", class: "cards"});
	const workers = el("section", {hidden: true}, el("h2", null, "In workers"), theirs, el("h2", null, "In this node"));
	const none = el("p", {hidden: true}, "This node runs no process managers.");
	const said = outcome();
	let status = {};
	const skip = (name, event) => said.run(async () => {
		const [, shard, offset] = /^(\d{1,4})\s*:\s*(\d{1,18})(?::\d+)?$/.exec(event) ?? [];
		if (!shard) {
			throw new Error(`Event: expected SHARD:OFFSET, found “${event}”.`);
		}
		const inWorker = ofWorkers(status).some((one) => one.name === name);
		if (!inWorker) {
			await checkName(name, status);
		}
		if (!await confirmed(`${name}: skip the event ${event}?`, "Skip", el("p", null,
			"The remaining commands for this event are never sent. A run that has begun ends, even if it is healthy."))) {
			return "";
		}
		await (inWorker ? post(pathOf("processes", name, "skip"), {event: `${shard}:${offset}`})
			: call("POST", pathOf("v1", "process", name, "Skip"),
				{headers: {"Content-Type": "application/json"}, body: JSON.stringify({shard: Number(shard), offset})}));
		return `${name} is told to skip ${event}.`;
	});
	const name = el("input", {id: "process", required: true, value: parameters.name, ...EXACT});
	const event = el("input", {id: "event", required: true, value: parameters.event, placeholder: "12:345", ...EXACT});
	const other = el("details", {id: "skip", hidden: !maySkip("?"), open: Boolean(parameters.event)},
		el("summary", null, "Skip an event by its position"),
		el("p", {class: "quiet"}, "For a process manager that has stopped on another node."),
		form(null, () => skip(name.value.trim(), event.value.trim()), field("Process manager", name, "half"),
			field("Event", event, "half"), el("button", null, "Skip…")));
	const lists = [workers, el("p", {class: "quiet"}, "These numbers cover the shards that this node leads, since it started."), list, none];
	place.append(el("h1", null, "Process managers"), ...parameters.event ? [other, said, ...lists] : [said, ...lists, other]);
	onStatus((heard) => {
		status = heard;
		const all = processesOf(status);
		none.hidden = all.length > 0;
		workers.hidden = ofWorkers(status).length === 0;
		showConsumers(theirs, ofWorkers(status), said);
		showList(list, all.map((one) => one.name), () => el("li", {class: "card"}, el("div"), el("div", {class: "buttons"})));
		all.forEach((one, i) => {
			redraw(list.children[i].firstChild, ...standing(one));
			showList(list.children[i].lastChild, maySkip(one.name) ? one.haltedAt : [],
				(at) => button(`Skip ${at}…`, () => skip(one.name, at)));
		});
	}, signal);
}
