// Shows an entity's state as a table of values, or two states side by side.
import {count, el} from "/common.js";
import {button, isObject} from "/console-shared.js";

const FIRST_ROWS = 12;
const MORE_ROWS = 500;
const SHORT_LIST = 60; // characters; a list of plain values up to this length is shown as one row

const text = (value) => value === undefined ? undefined : JSON.stringify(value);
const isLeaf = (value) => !isObject(value) || Object.keys(value).length === 0 ||
	(Array.isArray(value) && !value.some(isObject) && text(value).length <= SHORT_LIST);
const member = (value, key) => value !== undefined && Object.hasOwn(value, key) ? value[key] : undefined;

// Adds {path, texts} for each value that one of the states has; a text is missing where its state lacks it.
function addRows(rows, path, values) {
	const there = values.filter((value) => value !== undefined);
	const alike = there.every((value) => isObject(value) && Array.isArray(value) === Array.isArray(there[0]));
	if (!alike || there.every(isLeaf)) {
		const texts = values.map(text);
		rows.push({path, texts, differs: texts[0] !== texts.at(-1)});
		return rows;
	}
	for (const key of new Set(there.flatMap(Object.keys))) {
		addRows(rows, Array.isArray(there[0]) ? `${path}[${key}]` : path ? `${path}.${key}` : key,
			values.map((value) => member(value, key)));
	}
	return rows;
}

// A row that differs gets a ≠ sign, so that colour is not the only cue.
const row = ({path, texts, differs}) => el("tr", {class: differs && "differs"},
	el("th", {scope: "row"}, differs ? el("b", {"aria-label": "differs:"}, "≠\u00a0") : null, path || "state"),
	...texts.map((one) => el("td", {class: one === undefined && "quiet"}, one ?? "—")));

// Returns a table of one or two states, each {title, state}. In a long table the differing rows come first, and the
// items of lists last.
export function stateTable(sides) {
	const rows = addRows([], "", sides.map(({state}) => state));
	const differing = rows.filter(({differs}) => differs);
	const body = el("tbody");
	const more = button("", () => add(MORE_ROWS), {id: "more-rows", class: "plain"});
	function add(many) {
		body.append(...rows.slice(body.children.length, body.children.length + many).map(row));
		more.hidden = body.children.length === rows.length;
		more.textContent = `More (${count(rows.length - body.children.length)} left)`;
	}
	if (rows.length > FIRST_ROWS) {
		rows.sort((a, b) => b.differs - a.differs || a.path.includes("[") - b.path.includes("["));
	}
	add(FIRST_ROWS);
	const two = sides.length > 1;
	return el("div", {id: "state"},
		two ? el("p", {id: "differences"}, differing.length === 0 ? "They are the same."
			: `${count(differing.length)} of ${count(rows.length)} values differ${differing.length === 1 ? "s" : ""}.`) : null,
		el("table", {class: "state"},
			two ? el("thead", null, el("tr", null, el("td"), ...sides.map(({title}) => el("th", {scope: "col"}, title)))) : null,
			body),
		more);
}
