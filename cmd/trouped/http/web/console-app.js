// The user's own application: its types and their releases, its consumers, and its workers.
import {count, el, showList, time} from "/common.js";
import {may, serves} from "/session.js";
import {inWorkers, showConsumers} from "/console-consumers.js";
import {cardTitle, describe, facts, lasting, link, node, onStatus, outcome, plural, redraw} from "/console-shared.js";

// The aggregate types of the user's C modules. The types of workers come from the status instead.
let ownTypes = [];

export async function learnOwnTypes() {
	const {types} = await describe().catch(() => ({types: new Map()}));
	ownTypes = [...types].filter(([, [{operation}]]) => operation["x-troupe-source"] === "module").map(([name]) => name);
}

export const isOwn = (one) => inWorkers(one) || (one.types ?? []).some((type) => ownTypes.includes(type));
const consumersOf = ({consumers = []}) => consumers.filter(isOwn);

export const hasApplication = ({status = {}} = node) =>
	ownTypes.length > 0 || status.workerTypes?.length > 0 || consumersOf(status).length > 0;

const releaseName = ({release, label}) => `release ${release}${label ? ` (${label})` : ""}`;

function releaseLines(releases) {
	const used = releases.filter((one, i) => one.workers > 0 || i === 0);
	const unused = releases.length - used.length;
	return el("ul", {class: "lines"}, ...used.map((one) => el("li", null, releaseName(one),
		el("span", {class: "quiet"}, ` · ${plural(one.workers, "worker")}${one.firstSeenMs ? ` · first seen ${time(one.firstSeenMs)}` : ""}`))),
	unused > 0 ? el("li", {class: "quiet"}, `${count(unused)} more without a worker`) : null);
}

const typeLinks = (type) => serves("v1") ? el("div", {class: "links"},
	may(`events ${type}/?`) ? el("a", {href: link("find", {type})}, "Entities") : null,
	may(`command ${type}/? ?`) || may(`query ${type}/? ?`) ? el("a", {href: link("send", {type})}, "Send") : null) : null;

const typeFacts = (one) => [
	cardTitle(one.name, one.workers > 0 ? plural(one.workers, "worker") : "no worker", one.workers > 0),
	facts([["No worker for", one.workers === 0 && lasting(one.withoutWorkerMs), true],
		["Calls waiting", count(one.waitingCalls), one.waitingCalls > 0],
		["Not served", count(one.unservedCalls)], ["Errors", count(one.defects)]]),
	one.lastUnserved ? el("p", {class: one.lastUnservedAgoMs < 60000 ? "bad" : "quiet"},
		`Not served ${lasting(one.lastUnservedAgoMs)} ago: ${one.lastUnserved}`) : null,
	one.lastDefect ? el("p", {class: "quiet"}, `Last error in the worker's code: ${one.lastDefect}`) : null,
	releaseLines(one.releases)];

function workerCard(one, types) {
	const runs = one.types.map((type) => {
		const release = types.find(({name}) => name === type)?.releases.find((each) => each.release === one.releases?.[type]);
		return el("li", null, type, release ? el("span", {class: "quiet"}, ` · ${releaseName(release)}`) : null);
	});
	return el("li", {class: "card"}, el("div", {class: "title"}, el("strong", null, one.name)),
		facts([["Connected for", lasting(one.connectedMs)], ["Entities", count(one.entities)], ["Turns", count(one.turns)]]),
		one.forwardedBy ? el("p", {class: "quiet"}, `Connected through node ${one.forwardedBy}`) : null,
		el("ul", {class: "lines"}, ...runs), one.lastUnfit ? el("p", {class: "quiet"}, `Could not serve ${one.lastUnfit}`) : null);
}

export function showApplication(place, parameters, signal) {
	const said = outcome();
	const section = (id, heading, empty) => {
		const list = el("ul", {id, class: "cards"});
		place.append(el("h2", null, heading), list, el("p", {class: "quiet if-empty"}, empty));
		return list;
	};
	place.append(el("h1", {class: "unseen"}, "Your application"));
	const types = section("types", "Types", "No worker or module has declared a type.");
	const consumers = section("consumers", "Process managers and projections", "There are none.");
	place.append(said);
	const workers = section("workers", "Workers at this node", "No worker is connected.");
	onStatus((status) => {
		const all = (status.workerTypes ?? []).toSorted((a, b) => (a.workers > 0) - (b.workers > 0) || a.name.localeCompare(b.name));
		const names = [...all.map(({name}) => name), ...ownTypes];
		// Only the first part of a card is redrawn, so that its links keep the focus.
		showList(types, names, (name) => el("li", {class: "card"}, el("div"), typeLinks(name)));
		names.forEach((name, i) => redraw(types.children[i].firstChild, ...all[i] ? typeFacts(all[i]) : [cardTitle(name, "in the nodes", true)]));
		showConsumers(consumers, consumersOf(status), said);
		redraw(workers, ...(status.sessions ?? []).map((one) => workerCard(one, all)));
	}, signal);
}
