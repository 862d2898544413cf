// The runs of process managers: those of the cluster, and those of one entity on its page.
// In the URL: process=NAME, show=failed.
import {count, el, showList} from "/common.js";
import {may, serves} from "/session.js";
import {recordLink} from "/console-causes.js";
import {badge, button, cancelled, every, getPrintable, lasting, link, moment, node, outcome, pathOf, plural, post,
	redraw} from "/console-shared.js";

const PAGE = 50;
const REQUESTS = 8; // for one list; a page may be short although more follow
const ENDED = ["done", "failed", "cancelled", "skipped"];

export const maySeeRuns = (process) => serves("operations") && may(`process ${process}`);
export const hasRuns = (one) => one.hasRuns === true
	|| (one.kind === "process" && one.runsIn === "worker" && !node.status?.features?.off?.includes("runs"));
const hasEnded = ({state}) => ENDED.includes(state);
const keyOf = ({process, position, index}) => [process, position, index];

// ---- reading ----
const managers = () => (node.status?.consumers ?? []).filter(hasRuns);
const listed = () => managers().filter(({name}) => maySeeRuns(name));
// A token without the permission for all process managers asks for each of its own. An entity's runs are open to
// whoever may read its events.
const askable = (process, entity) => process || entity || may("process *") ? [process] : listed().map(({name}) => name);

// Returns {runs, more, missed}, with about `limit` runs at most, the oldest first.
async function readRuns({process, ...filters}, limit) {
	const found = {runs: [], more: false, missed: []};
	for (const name of askable(process, filters.entity)) {
		let after;
		for (let asked = 0; after !== "" && asked < REQUESTS && found.runs.length < limit; asked++) {
			const page = await getPrintable("/processes/runs", {...filters, process: name, after, limit: Math.min(1000, limit - found.runs.length)});
			found.runs.push(...page.runs);
			found.missed.push(...page.missed);
			after = page.next;
		}
		found.more ||= after !== "";
	}
	found.runs.sort((a, b) => a.timeMs - b.timeMs || a.offset - b.offset);
	return found;
}

// Joins lists in their order, with each run once.
function joined(lists) {
	const runs = new Map(lists.flatMap((list) => list.runs).map((run) => [String(keyOf(run)), run]));
	return {runs: [...runs.values()], more: lists.some(({more}) => more), missed: [...new Set(lists.flatMap(({missed}) => missed))]};
}

const leftOut = ({missed}) => missed.length === 0 ? "" : `${plural(missed.length, "shard")} did not respond (${missed[0]}).`;

// ---- what a card says ----
const since = (ms) => ms > Date.now() ? "" : `, ${lasting(Math.max(1000, Date.now() - ms))} ago`;
const toneOf = ({state, stuck}) => stuck || state === "halted" || state === "failed" ? "bad" : state === "done" ? "good" : "quiet";

function title(run, own) {
	const event = `#${run.seq} ${run.event}`;
	const text = own ? event : run.entity;
	const target = serves("v1") && may(`events ${run.entity}`) ? el("a", {href: link("entity", {of: run.entity, at: run.seq})}, text) : text;
	const state = run.cancelling && !hasEnded(run) ? "cancelling" : run.stuck && run.state === "running" ? "stuck" : run.state;
	return el("div", {class: "title"}, el("strong", null, ...own ? [run.process, el("span", {class: "quiet"}, " for "), target]
		: [target, el("span", {class: "quiet"}, ` ${run.process} for ${event}`)]),
	Object.assign(badge(state), {className: `badge ${toneOf(run)}`}));
}

const times = (run) => el("div", {class: "when"}, "Since ", moment(run.timeMs), since(run.timeMs),
	...run.endedMs > 0 ? [" · ended ", moment(run.endedMs)] : [], ` · position ${run.position}`, run.worker ? ` · in ${run.worker}` : "");

// The node's advice for a difference names commands, for which the card has buttons. Its times are in UTC.
function reason(run) {
	const text = run.differs ? run.reason.replace(/( If the run stays halted,).*$/s, "$1 continue or skip it.")
		.replace(/(\. Deploy the earlier code),.*$/s, "$1, or else continue or skip the run.") : run.reason;
	const parts = text.split(/(?<=until )(\d{4}-\d\d-\d\dT[\d:.]+Z)/).map((part, i) => i % 2 === 1 && Date.parse(part) ? moment(Date.parse(part)) : part);
	return text && el("p", {class: toneOf(run) === "bad" ? "reason bad" : "reason"}, ...parts);
}

function operationRow(op) {
	const entity = op.type && `${op.type}/${op.id}`;
	const pending = op.state === "pending";
	const due = pending && op.dueMs > 0 && [["sleep", "wait"].includes(op.kind) ? "until " : op.error ? "next attempt " : "due ", moment(op.dueMs)];
	const notes = [(op.attempts > 1 || (op.attempts > 0 && op.error)) && [plural(op.attempts, "attempt")], op.limit && [`limit ${op.limit.replace(/\/$/, "")}`], due,
		!pending && op.endedMs > op.startedMs && op.startedMs > 0 && [`took ${lasting(op.endedMs - op.startedMs)}`]].filter(Boolean);
	const tone = op.state === "ok" ? "good" : op.error || ["failed", "timeout", "refused"].includes(op.state) ? "bad" : "quiet";
	return el("li", null, el("span", {class: tone}, op.state), el("div", null,
		el("span", {class: "quiet"}, `${op.kind} `), op.name, ...entity ? [op.kind === "wait" ? " of " : " to ", recordLink(entity, op.position)] : [],
		el("span", {class: "when"}, ...notes.flatMap((note) => [" · ", ...note])),
		op.error ? el("p", {class: op.state === "ok" ? "quiet" : "bad"}, op.error) : null));
}

// ---- actions ----
const ACTIONS = [
	{verb: "continue", label: "Continue…", when: (run) => run.differs && maySeeRuns(run.process), done: "continues",
		asks: "The commands of the earlier run stay, and the new ones are sent as well. Make sure that no new command repeats an earlier one."},
	{verb: "cancel", label: "Cancel run…", done: "is told to cancel",
		when: (run) => !run.cancelling && (maySeeRuns(run.process) || may(`command ${run.entity} *`)),
		asks: "The function is told, and may compensate. Commands that it has sent still take effect."},
	{verb: "skip", label: "Skip…", when: (run) => run.stuck && maySeeRuns(run.process), done: "is told to skip",
		asks: "The run ends without its function, so nothing is compensated. Its remaining commands are never sent."},
];

async function act({verb, label, asks, done}, run) {
	const event = `${run.entity} event ${run.seq} (${run.event})`;
	if (await cancelled(run.process, label, asks, ` at ${event}`)) {
		return "";
	}
	await post(pathOf("processes", run.process, verb), {event: run.position});
	return `${run.process} ${done} at ${event}.`;
}

// `own`: the list is on the page of the runs' entity. give(action, run) is called for a button.
function showCards(list, runs, own, give) {
	showList(list, runs.map(keyOf), () => el("li", {class: "card"}, el("div"), el("div"), el("div"), el("ol", {class: "operations"}),
		el("div", {class: "buttons"})));
	runs.forEach((run, i) => {
		const card = Object.assign(list.children[i], {run});
		// Each part is drawn by itself, so that a link keeps the focus while the times change.
		[[title(run, own)], [times(run)], [reason(run)]].forEach((parts, k) => redraw(card.children[k], ...parts));
		showList(card.children[3], run.operations, operationRow);
		showList(card.lastChild, ACTIONS.filter(({when}) => !hasEnded(run) && when(run)).map(({verb}) => verb), (verb) => {
			const action = ACTIONS.find((each) => each.verb === verb);
			return button(action.label, () => give(action, card.run),
				{"data-verb": verb, "aria-label": `${action.label} ${run.process} for ${run.entity} #${run.seq}`});
		});
	});
}

// Calls show(found, give) with the result of read() every 3 s, and after each action. Returns {parts, refresh, first}:
// `parts` show errors and the outcomes of actions, and `first` resolves after the first read.
function follow(read, show, signal) {
	const wrong = el("p", {role: "alert"});
	const said = outcome();
	let asked = 0;
	const give = (action, run) => said.run(() => act(action, run).finally(refresh));
	async function refresh() {
		const mine = ++asked;
		const found = await read().catch((error) => ({error}));
		if (mine === asked) {
			wrong.textContent = found.error?.message ?? leftOut(found);
			found.error || show(found, give);
		}
	}
	const first = new Promise((done) => every(3000, () => refresh().then(done), signal));
	return {parts: [wrong, said], refresh, first};
}

// ---- the cluster's runs ----
export async function showRuns(place, {process, show}, signal) {
	const failed = show === "failed";
	const part = (id, heading) => {
		const list = el("ul", {id, class: "cards runs"});
		return {heading, list, section: el("section", {hidden: true}, el("h2"), list)};
	};
	const [stuck, others] = [part("stuck", failed ? "Failed" : "Stuck"), part("unfinished", "Waiting or running")];
	const none = el("p", {class: "quiet", hidden: true}, failed ? "No failed run is kept." : "No run is unfinished.");
	let limit = PAGE;
	const more = button("Show more", () => {
		limit *= 2;
		refresh();
	}, {id: "more", hidden: true});
	const read = async () => joined(await Promise.all((failed ? ["failed"] : ["stuck", "unfinished"]).map((state) => readRuns({process, state}, limit))));
	const {parts, refresh, first} = follow(read, (found, give) => {
		for (const [{heading, list, section}, bad] of [[stuck, true], [others, false]]) {
			const runs = found.runs.filter((run) => (toneOf(run) === "bad") === bad);
			section.hidden = runs.length === 0;
			redraw(section.firstChild, `${heading} (${count(runs.length)}${found.more && runs.length >= limit ? " shown" : ""})`);
			showCards(list, runs, false, give);
		}
		none.hidden = found.runs.length > 0 || found.more || found.missed.length > 0;
		more.hidden = !found.more;
	}, signal);
	const step = (id, label, parameters, current) => el("a", {id, class: "step", href: link("runs", parameters), "aria-current": current && "page"}, label);
	place.append(el("h1", null, process ? `Runs of ${process}` : "Runs of process managers"),
		el("div", {class: "steps"}, step("show-unfinished", "Unfinished", {process}, !failed), step("show-failed", "Failed", {process, show: "failed"}, failed),
			process ? step("show-all", "All process managers", {show}) : null),
		...parts, stuck.section, others.section, none, more);
	await first;
}

// Returns the text of the link to that list, with what the status knows, or "" if there is nothing to list.
export function runsSummary() {
	const all = listed();
	const sum = (name) => all.reduce((total, one) => total + (one[name] ?? 0), 0);
	const known = ["halted", "retrying", "waiting"].filter((name) => sum(name) > 0).map((name) => `${count(sum(name))} ${name}`);
	return all.length > 0 ? `Unfinished runs of process managers${known.length > 0 ? `: ${known.join(", ")}` : ""}` : "";
}

// ---- an entity's runs ----
// Returns {section, first}. The section stays hidden while the entity has no runs, or the node lists none. `first` resolves with
// the runs that were read first.
export function runsOf(entity, signal) {
	const [open, ended] = ["runs", "ended-runs"].map((id) => el("ul", {id, class: "cards runs"}));
	const summary = el("summary");
	const folded = el("details", {hidden: true}, summary, ended);
	const cut = el("p", {class: "quiet", hidden: true}, "There are more runs: ", el("code", null, "troupe process runs --entity"), " lists all.");
	const section = el("section", {hidden: true}, el("h2", null, "Runs of process managers"));
	if (!serves("operations") || (node.status && managers().length === 0)) {
		return {section, first: Promise.resolve([])};
	}
	let runs = [];
	const read = async () => joined(await Promise.all(["unfinished", undefined].map((state) => readRuns({entity: entity.name, state}, PAGE))));
	const {parts, first} = follow(read, (found, give) => {
		({runs} = found);
		// A failure may be why the entity is stuck, so it is not folded away.
		const shown = (run) => !hasEnded(run) || run.state === "failed";
		const rest = runs.filter((run) => !shown(run));
		section.hidden &&= runs.length === 0;
		folded.hidden = rest.length === 0;
		cut.hidden = !found.more;
		redraw(summary, `${plural(rest.length, "run")} that ${rest.length === 1 ? "has" : "have"} ended`);
		showCards(open, runs.filter(shown), true, give);
		showCards(ended, rest, true, give);
	}, signal);
	section.append(...parts, open, folded, cut);
	return {section, first: first.then(() => runs)};
}
