// The console's router: maps a URL to a view, and shows the active alerts above it.
import {at, el, showList, time} from "/common.js";
import {may, serves} from "/session.js";
import {every, getPrintable, link, mayLook, node, plural, redraw} from "/console-shared.js";
import {hasApplication, learnOwnTypes, showApplication} from "/console-app.js";
import {showEvent} from "/console-causes.js";
import {showEntity} from "/console-entity.js";
import {showFind} from "/console-find.js";
import {showNow} from "/console-overview.js";
import {showProcesses} from "/console-processes.js";
import {showProjection, showProjections} from "/console-projections.js";
import {hasRuns, maySeeRuns, runsSummary, showRuns} from "/console-runs.js";
import {showSend} from "/console-send.js";
import {showTimers} from "/console-timers.js";
import {showUsage} from "/console-usage.js";

// The console's views. show(place, parameters, signal) draws a view, and the signal aborts when the user leaves it. A
// view with `alerts` shows all active alerts above its content.
const VIEWS = [
	{name: "app", title: "App", show: showApplication, group: "operations", rights: ["status"], alerts: true, when: hasApplication},
	{name: "now", title: "Now", show: showNow, group: "operations", rights: ["status"], alerts: true},
	{name: "find", title: "Find", show: showFind, group: "v1", rights: ["events ?/?"]},
	{name: "entity", tab: "find", show: showEntity, group: "v1", rights: ["events ?/?"]},
	{name: "event", tab: "find", show: showEvent, group: "v1", rights: ["feed ?/?"]},
	{name: "send", title: "Send", show: showSend, group: "v1", rights: ["command ?/? ?", "query ?/? ?"]},
	{name: "projections", title: "Projections", show: showProjections, group: "operations",
		rights: ["status", "projection ?"]},
	{name: "projection", tab: "projections", show: showProjection, group: "operations",
		rights: ["status", "projection ?"]},
	{name: "processes", title: "Processes", show: showProcesses, group: "operations", rights: ["status"]},
	{name: "runs", tab: "processes", show: showRuns, group: "operations", rights: ["process ?"]},
	{name: "timers", title: "Timers", show: showTimers, group: "operations", rights: ["timers"]},
	{name: "usage", tab: "now", show: showUsage, group: "operations", rights: ["status"]},
];
const isOffered = ({group, rights}) => serves(group) && rights.some(may);
const hasTab = (view) => view.title && isOffered(view) && (view.when?.() ?? true);

// ---- attention ----
const ALIKE = 3; // alerts of one kind that are shown unfolded

// Returns a link to the view whose buttons do what an alert's command does, or null. A projection that is healthy on
// this node gets no link, since its alert is about another node.
function helpFor(command) {
	const [, process, event] = /^troupe process skip (\S+) (\d+:\d+)/.exec(command) ?? [];
	const [, name] = /^troupe projection \S+ (\S+)/.exec(command) ?? [];
	const [, kind, consumer] = /^troupe (process|projection) \S+ (\S+)/.exec(command) ?? [];
	if (node.status.consumers?.some((one) => one.runsIn === "worker" && one.kind === kind && one.name === consumer)) {
		const [, database] = / --database '?([^']*)/.exec(command) ?? [];
		return kind === "projection" ? el("a", {href: link("projection", {name, database})}, `Open ${name}`)
			: here.name === "app" ? null : el("a", {href: link("processes")}, `Open ${consumer}`);
	}
	if (command.startsWith("troupe release ")) {
		return here.name === "app" ? null : el("a", {href: link("app")}, "See the types and their workers");
	}
	const [, list] = /^troupe (timers|effects) /.exec(command) ?? [];
	if (list) {
		return may("timers") ? el("a", {href: link("timers", {show: list === "timers" ? "due" : command.includes("retry") ? "parked" : "waiting"})},
			`Show the ${list}`) : null;
	}
	const view = node.status.projections?.find((one) => one.name === name);
	return process ? el("a", {href: link("processes", {name: process, event})}, `Open ${process}`)
		: view && (view.state !== "running" || view.parked > 0 || view.error)
			? el("a", {href: link("projection", {name})}, `Open ${name}`) : null;
}

function runsFor(text) {
	const [, process] = /\(troupe process runs (\S+)/.exec(text) ?? [];
	return node.status.consumers?.some((one) => one.name === process && hasRuns(one)) && maySeeRuns(process)
		? el("a", {href: link("runs", {process})}, `Show the runs of ${process}`) : null;
}

// Draws one alert. The command at the end of its text is set as code, followed by a link to the matching view.
function trouble(text) {
	const [, said, command] = /^(.*: )((?:troupe|systemctl) .*)$/s.exec(text) ?? [null, text];
	return el("p", {class: "trouble"}, said, ...command ? [el("code", null, command), runsFor(text) ?? helpFor(command)] : []);
}

let here;
let heardMs = 0;
let silence = "";

// The node lists the most severe alerts first. Many of one kind, as for types that are no longer used, are folded away.
function alertItems({attention = [], troubles = []}) {
	const kindOf = (i) => troubles[i]?.kind;
	return attention.flatMap((text, i) => {
		const alike = attention.filter((other, k) => kindOf(k) === kindOf(i));
		const rank = alike.indexOf(text);
		return alike.length <= ALIKE + 1 || rank < ALIKE ? [{text, helped: trouble(text).children.length}]
			: rank === ALIKE ? [{folded: kindOf(i) ?? "", texts: alike.slice(ALIKE)}] : [];
	});
}

// An alert's text may change with each status, so a fold remembers whether it is open.
const unfolded = new Set();
const fold = ({folded, texts}) => el("details", {class: "alike", open: unfolded.has(folded),
	toggle: ({target}) => target.open ? unfolded.add(folded) : unfolded.delete(folded)},
el("summary", null, `${plural(texts.length, "more alert")} of this kind`), ...texts.map(trouble));

function showAttention() {
	const sentences = node.status?.attention ?? [];
	const items = silence ? [{silence}] : [];
	if (here?.alerts) {
		items.push(...alertItems(node.status ?? {}));
	} else if (sentences.length > 0) {
		items.push({brief: sentences.length});
	}
	if (here?.alerts && node.status && items.length === 0) {
		items.push({});
	}
	showList(at("attention"), items, (item) =>
		item.silence ? el("p", {class: "trouble"}, item.silence)
			: item.text ? trouble(item.text) : item.texts ? fold(item)
				: item.brief ? el("a", {class: "trouble", href: link("now")},
					`${plural(item.brief, "thing")} ${item.brief === 1 ? "needs" : "need"} attention`)
					: el("p", {class: "calm"}, "Nothing needs attention."));
	const runs = here?.alerts || here?.name === "processes" ? runsSummary() : "";
	at("to-runs").hidden = !runs;
	redraw(at("to-runs"), runs);
}

function showTabs() {
	showList(at("tabs"), VIEWS.filter(hasTab).map(({name, title}) => ({name, title})), ({name, title}) => el("a", {href: link(name)}, title));
	for (const tab of at("tabs").children) {
		tab.ariaCurrent = tab.hash === link(here?.tab ?? here?.name) ? "page" : null;
	}
}

async function listen() {
	try {
		node.status = await getPrintable("/v1/status");
		heardMs = Date.now();
		silence = "";
		showTabs();
		node.dispatchEvent(new Event("status"));
	} catch (error) {
		silence = error.message + (heardMs ? ` The data shown is from ${time(heardMs)}.` : "");
	}
	at("live").className = silence ? "off" : "on";
	at("live").textContent = silence ? "not connected" : "live";
	showAttention();
}

// ---- views ----
let leave;

async function show(event) {
	const [hash, name, query] = /^#?([^?]*)\??(.*)$/s.exec(location.hash);
	const before = here;
	const place = el("div");
	here = name === "" ? VIEWS.find(hasTab) ?? VIEWS[0] : VIEWS.find((view) => view.name === name);
	leave?.abort();
	const {signal} = leave = new AbortController();
	showTabs();
	at("view").replaceChildren(place);
	showAttention();
	try {
		if (!here || !isOffered(here)) {
			throw new Error(!here ? `The console has no view “${name}”.`
				: serves(here.group) ? `This token lacks the permission “${here.rights[0].split(" ")[0]}”.`
					: `This node does not serve the routes of the group “${here.group}”.`);
		}
		await here.show(place, Object.fromEntries(new URLSearchParams(query)), signal);
	} catch (error) {
		place.append(el("p", {role: "alert"}, error.message));
	}
	if (signal.aborted) {
		return;
	}
	const heading = place.querySelector("h1");
	document.title = `${heading?.textContent ?? "Console"} · Troupe`;
	place.dataset.shown = hash;
	if (event && heading && !place.contains(document.activeElement)) {
		// The focused element was replaced. Focus the same paging link in the new content, or else the heading.
		const same = before === here && event.used && place.querySelector(`.step#${event.used}`);
		heading.tabIndex = -1;
		scrollTo(0, 0);
		(same || heading).focus({preventScroll: !same});
	}
}

if (mayLook()) {
	// The default view depends on whether the user has an application, so wait for the status, but for at most 3 s.
	const heard = new Promise((done) => every(2000, () => listen().then(done)));
	await Promise.race([Promise.all([heard, learnOwnTypes()]), new Promise((done) => setTimeout(done, 3000))]);
}
addEventListener("hashchange", () => show({used: document.activeElement.id}));
show();
