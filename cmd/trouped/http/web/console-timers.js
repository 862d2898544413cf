// Timers, schedules and effects: those of the cluster, and those of one entity on its page.
// In the URL: show=due|schedules|waiting|parked, due=1h, to=HOST:PORT, after=PLACE.
import {count, el, showList} from "/common.js";
import {may, serves} from "/session.js";
import {EXACT, badge, button, cancelled, cardTitle, every, field, form, get, go, lasting, link, moment, options, outcome,
	plural, post, redraw} from "/console-shared.js";

const PAGE = 50;
const TIMES = 5;
const SHORT_DATA = 300; // characters
const SPANS = [["1m", "a minute"], ["1h", "an hour"], ["1d", "a day"], ["7d", "a week"], ["any", "any time"]];

// ---- what a card says ----
function when(label, ms, nowMs) {
	const apart = Math.abs(ms - nowMs);
	return el("div", {class: "when"}, `${label} `, moment(ms),
		apart < 1000 ? ", now" : ms > nowMs ? `, in ${lasting(apart)}` : `, ${lasting(apart)} ago`);
}

const entityLink = (entity) => serves("v1") && may(`events ${entity}`) ? el("a", {href: link("entity", {of: entity})}, entity) : entity;
const isWell = ({state}) => ["waiting", "sending"].includes(state);
const title = (name, one) => cardTitle(name, one.state, isWell(one));
const failure = ({error, tries}) =>
	error && el("p", {class: "bad"}, tries > 0 ? `${plural(tries, "failure")}: ${error}` : error);

function commandOf({command, payload, payloadText}) {
	const data = payloadText ?? JSON.stringify(payload);
	return el("code", null, command, data === "{}" || data === "" ? "" : ` ${data.slice(0, SHORT_DATA)}${data.length > SHORT_DATA ? "…" : ""}`);
}

// How each kind of item is drawn. `fixed` returns the fields that identify an item, so that its card and the focus
// survive a refresh. `orders` returns its actions; the user must confirm an action that has `asks`.
const RETRY = {path: "/v1/effects/retry", label: "Retry", done: "to be sent again",
	asks: "The request is made again, with the same idempotency key."};
const DROP = {path: "/v1/effects/drop", label: "Drop", done: "dropped",
	asks: "The request is not made again, and is forgotten."};
const SORTS = {
	timers: {
		fixed: ({entity, name}) => ({entity, name}),
		head: (one) => title(one.name, one),
		body: (one, nowMs) => [commandOf(one), when("Due", one.dueMs, nowMs), failure(one)],
		orders: ({entity, name}) => [{path: "/v1/timers/clear", label: "Clear", done: "cleared", about: `${name} of ${entity}`,
			given: {entity, name}, asks: "Its command is never sent, and the entity is not told."}],
	},
	schedules: {
		fixed: ({entity, name}) => ({entity, name}),
		head: (one) => title(one.name, one),
		body: (one, nowMs) => [commandOf(one), el("div", null, one.rule, one.missed === "skip" ? "; skips missed runs" : ""),
			one.dueMs > 0 && when("Next", one.dueMs, nowMs),
			one.lastMs > 0 ? when("Last", one.lastMs, nowMs) : el("div", {class: "when"}, "It has not fired yet."), failure(one)],
		times: (one) => one.nextMs.map((ms) => el("li", null, moment(ms))),
		orders: ({entity, name, state, command}) => [
			state === "paused" ? {path: "/v1/schedules/resume", label: "Resume", said: `${name} is resumed.`, given: {name}}
				: {path: "/v1/schedules/pause", label: "Pause", said: `${name} is paused.`, given: {name}},
			{path: "/v1/schedules/run", label: "Run now", said: `${name} sends its command.`, about: name, given: {name},
				asks: `${entity} gets the command ${command} now. The next scheduled run is unchanged.`}],
	},
	effects: {
		fixed: ({entity, key}) => ({entity, key}),
		head: (one) => title(one.destination, one),
		body: (one, nowMs) => [el("code", null, `${one.method} ${one.url}`), el("div", {class: "when"}, `Key ${one.key}`),
			one.state !== "sending" && when(one.state === "parked" ? "Parked" : "Next attempt", one.dueMs, nowMs), failure(one)],
		orders: ({key, state, url}) =>
			[...state === "parked" ? [RETRY] : [], DROP].map((order) => ({...order, about: url, given: {key}})),
	},
};

const leftOut = (missed) => missed.length === 0 ? ""
	: `${plural(missed.length, "shard")} did not respond (${missed[0].shard}: ${missed[0].why}).`;

// An action on many effects takes several calls. It leaves out effects that are parked meanwhile, since they may be the
// ones that it has just retried.
async function carryOut({path, label, about, asks, given, done, said}) {
	if (await cancelled(about, label, asks)) {
		return "";
	}
	let answer, until, changed = 0;
	const missed = new Map();
	do {
		answer = await post(path, {...given, until});
		until ??= answer.nowMs;
		changed += answer.changed;
		answer.missed.forEach((one) => missed.set(one.shard, one));
	} while (answer.more);
	const sentence = said ?? `${count(changed)} ${done}.`;
	if (missed.size > 0) {
		throw new Error(`${sentence} ${leftOut([...missed.values()])}`);
	}
	return sentence;
}

// The button keeps its element when Pause becomes Resume.
function showOrders(place, orders, give) {
	showList(place, orders.map((order, i) => orders.length - i), () => button("", (event) => give(event.currentTarget.order)));
	orders.forEach((order, i) => {
		const element = Object.assign(place.children[i], {order});
		element.dataset.verb = order.path.split("/").pop();
		redraw(element, order.label + (order.many ? " all" : "") + (order.asks ? "…" : ""));
	});
}

// Returns a list that is refreshed every 3 s until the signal aborts. Each refresh calls seen(answer), or seen() if it
// failed.
function listing(name, parameters, {own, seen}, signal) {
	const sort = SORTS[name];
	const wrong = el("p", {role: "alert"});
	const said = outcome();
	const list = el("ul", {id: name, class: "cards timed"});
	let asked = 0;
	async function give(order) {
		await said.run(() => carryOut(order).finally(refresh));
		if (document.activeElement === document.body) { // The focused button was removed.
			said.tabIndex = -1;
			said.focus();
		}
	}
	const card = ({entity}) => el("li", {class: "card"}, el("div"), el("div", null, own ? null : entityLink(entity)), el("div"),
		el("div", null, sort.times ? el("details", null, el("summary", null, "Next runs"), el("ol")) : null),
		el("div", {class: "buttons"}));
	function draw(one, element, nowMs) {
		const [head, , body, times, buttons] = element.children;
		redraw(head, sort.head(one));
		redraw(body, ...sort.body(one, nowMs));
		if (sort.times) {
			redraw(times.querySelector("ol"), ...sort.times(one));
		}
		showOrders(buttons, may("timers") ? sort.orders(one) : [], give);
	}
	async function refresh() {
		const turn = ++asked;
		const answer = await get(`/v1/${name}`, {...parameters, limit: PAGE}).catch((error) => ({error}));
		if (turn !== asked) {
			return;
		}
		if (!answer.error) {
			showList(list, answer[name].map(sort.fixed), card);
			answer[name].forEach((one, i) => draw(one, list.children[i], answer.nowMs));
		}
		redraw(wrong, answer.error?.message ?? leftOut(answer.missed));
		seen(answer.error ? undefined : answer);
	}
	every(3000, refresh, signal);
	return {give, parts: [wrong, said, list]};
}

// Returns the lists of an entity's timers and effects. Each appears once it has content, and is collapsed so that the
// entity's state stays in view.
export function timersOf({name: entity, type}, signal) {
	const ofApplication = !/^(cluster|process)$|^\$|\./.test(type);
	const sections = [["timers", "timer", ofApplication], ["effects", "effect", ofApplication && may("timers")]];
	return el("div", {id: "pending"}, ...sections.filter(([, , offered]) => offered && serves("operations")).map(([name, word]) => {
		const summary = el("summary");
		const section = el("details", {hidden: true}, summary);
		const seen = (answer) => {
			section.hidden &&= answer?.[name].length === 0 && answer.missed.length === 0;
			const bad = answer?.[name].find((one) => !isWell(one));
			redraw(summary, answer ? `${answer.more ? "The first " : ""}${plural(answer[name].length, word)} ` : `Cannot load the entity's ${name}`,
				bad && badge(bad.state, false));
		};
		section.append(...listing(name, {entity}, {own: true, seen}, signal).parts);
		return section;
	}));
}

// ---- of the cluster ----
const LISTS = {
	due: {title: "Due", name: "timers", none: "No timer is due in that time."},
	schedules: {title: "Schedules", name: "schedules", none: "There is no schedule. troupe schedule add makes one."},
	waiting: {title: "Waiting", name: "effects", none: "No effect waits."},
	parked: {title: "Parked", name: "effects", none: "No effect is parked."},
};

function narrowing(show, {due, to}) {
	if (show === "schedules") {
		return [];
	}
	const control = show === "due"
		? el("select", {id: "due"}, ...options(SPANS.some(([key]) => key === due) ? SPANS : [due, ...SPANS], due))
		: el("input", {id: "to", value: to, placeholder: "host:port", ...EXACT});
	return [form({class: "narrow"}, () => go(link("timers", {show, [control.id]: control.value.trim()})),
		field(show === "due" ? "Timers due within" : "Effects for the destination", control), el("button", null, "Show"))];
}

export function showTimers(place, parameters, signal) {
	const {show = "due", due = "1h", to, after} = parameters;
	if (!Object.hasOwn(LISTS, show)) {
		throw new Error(`Expected due, schedules, waiting or parked, found “${show}”.`);
	}
	const {name, none} = LISTS[show];
	const given = {timers: {due: due === "any" ? undefined : due}, schedules: {times: TIMES},
		effects: {state: show, destination: to}}[name];
	const empty = el("p", {id: "none", hidden: true}, none);
	const all = el("div", {id: "all", class: "buttons"});
	const pages = el("div", {class: "steps"});
	const seen = (answer) => {
		const some = answer?.[name].length > 0;
		empty.hidden = !answer || some || answer.more || answer.missed.length > 0;
		showOrders(all, show !== "parked" || !some ? [] : [RETRY, DROP].map((order) => ({...order, many: true,
			about: to ? `All parked effects for ${to}` : "All parked effects", given: to ? {destination: to} : {all: true}})), give);
		showList(pages, [after && ["first", "First page"], answer?.more && ["further", "Next page"]].filter(Boolean),
			([id, label]) => el("a", {id, class: "step"}, label));
		for (const step of pages.children) {
			step.href = link("timers", {...parameters, after: step.id === "further" ? answer.next : undefined});
		}
	};
	const {give, parts} = listing(name, {...given, after}, {seen}, signal);
	place.append(el("h1", null, "Timers and effects"),
		el("div", {id: "lists", class: "steps"}, ...Object.entries(LISTS).map(([key, list]) =>
			el("a", {id: `show-${key}`, class: "step", href: link("timers", {show: key}), "aria-current": key === show && "true"}, list.title))),
		...narrowing(show, {due, to}), all, ...parts, empty, pages);
}
