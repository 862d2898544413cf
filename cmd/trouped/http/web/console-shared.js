// Shared by the console's views: requests to the node, URLs, number formatting, and confirmation of
// actions.
import {count, el, request} from "/common.js";
import {may, serves} from "/session.js";

// node.status is the last status that was fetched. The event "status" fires after each fetch.
export const node = new EventTarget();
export const mayLook = () => serves("operations") && may("status");

export function onStatus(show, signal) {
	node.addEventListener("status", () => show(node.status), {signal});
	if (node.status) {
		show(node.status);
	}
}

// Whole numbers beyond 2^53 keep their digits, where the browser can do that.
export const parse = (text) => JSON.parse(text, (key, value, {source} = {}) =>
	typeof value === "number" && !Number.isSafeInteger(value) && /^-?\d+$/.test(source) ? JSON.rawJSON(source) : value);
export const isObject = (value) => typeof value === "object" && value !== null && !JSON.isRawJSON?.(value);

export const call = (method, path, {headers, body, timeoutMs = 35000} = {}) =>
	request(path, {method, headers, body, signal: AbortSignal.timeout(timeoutMs)}, parse);

const query = (parameters = {}) => {
	const given = Object.entries(parameters).filter(([, value]) => value !== undefined && value !== "");
	return given.length > 0 ? `?${new URLSearchParams(given)}` : "";
};
export const get = (path, parameters) => call("GET", path + query(parameters), {timeoutMs: 8000});
// getPrintable is for responses with users' error texts. It shows control characters and bidirectional marks as \uXXXX,
// since they would garble the sentence around them.
const UNPRINTABLE = /[\0-\x08\x0b-\x1f\x7f-\x9f\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/g;
const escaped = (text) => text.replace(UNPRINTABLE, (sign) => `\\u${sign.charCodeAt(0).toString(16).padStart(4, "0")}`);
export const getPrintable = async (path, parameters) =>
	parse(JSON.stringify(await get(path, parameters), (key, value) => typeof value === "string" ? escaped(value) : value));
export const post = (path, parameters) => call("POST", path + query(parameters));

export function pathOf(...parts) {
	if (parts.some((part) => part === "." || part === "..")) {
		throw new Error("A browser cannot put the id “.” or “..” into a URL path; use the troupe command instead.");
	}
	return parts.map((part) => `/${encodeURIComponent(part)}`).join("");
}

// Runs `action` now, and again `pause` ms after each run, until the signal aborts. Skips runs while the tab is hidden.
export async function every(pause, action, signal) {
	for (let first = true; !signal?.aborted; first = false) {
		if (first || !document.hidden) {
			await action();
		}
		await new Promise((done) => setTimeout(done, pause));
	}
}

// The aggregates of applications and workers: {schemas, types: Map of name to [{name, command, operation}]}.
export async function describe() {
	const {paths, components: {schemas}} = await get("/openapi.json");
	const types = new Map();
	for (const operation of Object.values(paths).flatMap(Object.values)) {
		const [, verb, type, name] = /^(send|query)\.([^.]+)\.(.*)$/.exec(operation.operationId) ?? [];
		if (verb && type !== "cluster" && type !== "process" && !type.startsWith("$")) {
			types.set(type, [...types.get(type) ?? [], {name, command: verb === "send", operation}]);
		}
	}
	const isExample = ([{operation}]) => operation["x-troupe-source"] === "example";
	return {schemas, types: new Map([...types].sort(([a, one], [b, other]) => isExample(one) - isExample(other) || a.localeCompare(b)))};
}

// ---- URLs ----
export const link = (view, parameters) => `#${view}${query(parameters).replaceAll("%2F", "/")}`;

// Navigates to `href`. If that view is already shown, reloads it.
export function go(href) {
	if (location.hash === href) {
		dispatchEvent(new Event("hashchange"));
	} else {
		location.hash = href;
	}
}

// Parses "order/17" or "order|17" into {type, id, name}. Returns undefined for any other text.
export function entityOf(text) {
	const [, type, id] = /^([^/|\s]+)\s*[/|]\s*(\S+)$/.exec(text?.trim() ?? "") ?? [];
	return type && {type, id, name: `${type}/${id}`};
}

// ---- numbers ----
export const plural = (number, word) => `${count(number)} ${word}${number === 1 ? "" : "s"}`;

function scaled(value, steps, digits = 3) {
	const [size, unit] = steps.findLast(([least]) => Math.abs(value) >= least) ?? steps[0];
	return (value / size).toLocaleString("en", {maximumSignificantDigits: digits}) + unit;
}
export const bytes = (value) => scaled(value, [" B", " KiB", " MiB", " GiB", " TiB"].map((unit, i) => [1024 ** i, unit]));
export const lasting = (ms) => scaled(ms, [[1, " ms"], [1e3, " s"], [6e4, " min"], [36e5, " h"], [864e5, " days"]], 2);
export const roughly = (value) => scaled(value, [[1, ""], [1e3, "k"], [1e6, "M"], [1e9, "G"]]);

export function moment(ms) {
	const then = new Date(ms);
	return el("time", {datetime: then.toJSON(), title: then.toJSON()},
		then.toLocaleString("en-GB", {dateStyle: "medium", timeStyle: "medium"}));
}

// Attributes that turn off a phone's autocorrection, for inputs of names, ids and JSON.
export const EXACT = {autocapitalize: "off", autocomplete: "off", autocorrect: "off", spellcheck: "false"};
export const field = (label, control, kind = "grow") => el("label", {class: kind}, label, control);
export const button = (label, click, more) => el("button", {type: "button", click, ...more}, label);
export const options = (values, chosen) => values.map((value) => {
	const [key, label] = Array.isArray(value) ? value : [value, value];
	return el("option", {value: key, selected: key === chosen}, label);
});

export function form(attributes, submitted, ...children) {
	const submit = (event) => {
		event.preventDefault();
		submitted();
	};
	return el("form", {...attributes, submit}, ...children);
}

// Returns a definition list of [name, value, bad] items. `bad` highlights a value. Items without a value are left out.
export const facts = (pairs) => el("dl", {class: "facts"}, ...pairs
	.filter(([, value]) => value !== undefined && value !== null && value !== false)
	.map(([name, value, bad]) => el("div", null, el("dt", null, name), el("dd", {class: bad ? "bad" : null}, value))));

export const badge = (text, good) => el("span", {class: `badge ${good ? "good" : "bad"}`}, text);
export const cardTitle = (name, state, good) => el("div", {class: "title"}, el("strong", null, name), badge(state, good));
export const code = (value) => el("pre", {class: "data"}, JSON.stringify(value, null, 2));

// Replaces children only if they differ, so that text which somebody selects stays selected.
export function redraw(parent, ...children) {
	const next = parent.cloneNode(false);
	next.append(...children.filter(Boolean));
	if (!next.isEqualNode(parent)) {
		parent.replaceChildren(...next.childNodes);
	}
}

// Shows a confirmation dialog, with the focus on Cancel. Resolves with true if the user confirms.
export function confirmed(question, yes, ...details) {
	return new Promise((done) => {
		const left = () => dialog.close();
		const close = () => {
			removeEventListener("hashchange", left);
			dialog.remove();
			done(dialog.returnValue === "yes");
		};
		const dialog = el("dialog", {"aria-labelledby": "question", close},
			el("h2", {id: "question"}, question), ...details,
			el("div", {class: "buttons"},
				button("Cancel", left, {id: "no", autofocus: true}),
				button(yes, () => dialog.close("yes"), {id: "yes", class: "first"})));
		addEventListener("hashchange", left);
		document.body.append(dialog);
		dialog.showModal();
	});
}

// Returns true if the user cancels an action on `subject`. An action without a warning (`asks`) is not confirmed.
export async function cancelled(subject, label, asks, where = "") {
	const word = label.replace("…", "");
	return Boolean(asks) && !await confirmed(`${subject}: ${word.toLowerCase()}${where}?`, word, el("p", null, asks));
}

// An element that shows the result of an action. In run(action), the action returns a sentence or nothing.
export function outcome() {
	const element = el("p", {role: "status", class: "outcome"});
	let busy = false;
	element.run = async (action) => {
		if (busy) {
			return;
		}
		busy = true;
		element.textContent = "";
		try {
			element.textContent = await action() ?? "";
			element.className = "outcome good";
		} catch (error) {
			element.textContent = error.message;
			element.className = "outcome bad";
		}
		busy = false;
		if (element.textContent) {
			element.scrollIntoView({block: "nearest"});
		}
	};
	return element;
}
