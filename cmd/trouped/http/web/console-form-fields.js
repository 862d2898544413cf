// Builds form controls from a schema of /openapi.json. A control is {element, read}. read() returns JSON text, so that
// large numbers keep their digits, or undefined for an omitted value. For invalid input it throws an error whose
// `control` is the offending element.
import {el} from "/common.js";
import {EXACT, button, field, isObject, options} from "/console-shared.js";

const DEPTH_OPEN = 4; // required messages are expanded only to this depth, since they may be recursive

export class Misfit extends Error {}

function wrong(control, path, expected) {
	const found = control.value.trim();
	return Object.assign(new Error(`${path}: expected ${expected}${found ? `, found “${found}”` : ""}.`), {control});
}

function fits(good, path) {
	if (!good) {
		throw new Misfit(`${path || "The JSON"} does not fit the fields.`);
	}
}

// ---- plain values ----
const READ = {
	integer(typed) {
		const [, sign, digits] = /^(?:\+|([-−]))?0*(\d+)$/.exec(typed) ?? [];
		return digits && (sign ? "-" : "") + digits;
	},
	number(typed) {
		const plain = typed.replace("−", "-");
		return /^[-+]?(\d+\.?\d*|\.\d+)(e[-+]?\d+)?$/i.test(plain) && Number.isFinite(Number(plain)) && String(Number(plain));
	},
	any(typed) {
		try {
			return JSON.parse(typed) !== undefined && typed;
		} catch {
			return false;
		}
	},
};
const EXPECTED = {integer: "a whole number, digits only", number: "a number such as 1.5", any: "JSON"};
const HINTS = {integer: "whole number", number: "number", any: "JSON"};
const FORMATS = {byte: "base64", date: "2030-01-31", "date-time": "2030-01-31T12:00:00Z", uuid: "UUID", decimal: "a decimal such as 9.95"};
const hintOf = (schema, kind) => "default" in schema ? `${kind}; ${JSON.stringify(schema.default)} if left empty` : kind;

function textControl(schema, {path, required, value}) {
	fits(value === undefined || typeof value === "string", path);
	const control = el("textarea", {name: path, rows: 1, placeholder: hintOf(schema, FORMATS[schema.format] ?? "text"), ...EXACT}, value);
	return {control, read: () => control.value || required || value === "" ? JSON.stringify(control.value) : undefined};
}

function typedControl(schema, {path, required, value}) {
	const kind = schema.type in READ ? schema.type : "any";
	const shown = value === undefined ? "" : typeof value === "string" && kind !== "any" ? value : JSON.stringify(value);
	const control = el(kind === "any" ? "textarea" : "input", {name: path, placeholder: hintOf(schema, HINTS[kind]), ...EXACT});
	control.value = shown;
	return {control, read() {
		const typed = control.value.trim();
		const text = typed && READ[kind](typed);
		if (!text && (typed || required)) {
			throw wrong(control, path, EXPECTED[kind]);
		}
		return text || undefined;
	}};
}

function choiceControl(schema, values, {path, required, value}) {
	fits(value === undefined || values.includes(value), path);
	const control = el("select", {name: path},
		...options([["", required ? "choose" : "default" in schema ? `not set: ${schema.default}` : "not set"], ...values.map((one) => [JSON.stringify(one), String(one)])], JSON.stringify(value)));
	return {control, read() {
		if (required && !control.value) {
			throw wrong(control, path, "a choice");
		}
		return control.value || undefined;
	}};
}

function plain(schema, spot) {
	const {control, read} = schema.enum ? choiceControl(schema, schema.enum.filter((one) => one !== null), spot)
		: schema.type === "boolean" ? choiceControl(schema, [true, false], spot)
			: schema.type === "string" ? textControl(schema, spot)
				: typedControl(schema, spot);
	return {element: field(spot.label, control, "line"), read};
}

// ---- values with parts ----
const group = (label, ...children) => el("fieldset", null, el("legend", null, label), ...children);
const focusIn = (element) => element.querySelector("input, select, textarea, button")?.focus();
const objectText = (entries) => `{${entries.map(([name, text]) => `${JSON.stringify(name)}:${text}`).join(",")}}`;

// Returns a group of controls that the user can add and remove. make(number, given) creates one of them.
function several(spot, givens, make, most = Infinity) {
	const parts = new Set();
	let made = 0;
	const more = button("Add", () => focusIn(add()), {"aria-label": `Add to ${spot.path}`});
	function add(given) {
		const part = make(made++, given);
		const remove = () => {
			parts.delete(part);
			row.remove();
			more.hidden = false;
			more.focus();
		};
		const row = el("div", {class: "part"}, part.element, button("Remove", remove, {"aria-label": `Remove from ${spot.path}`}));
		parts.add(part);
		more.before(row);
		more.hidden = parts.size >= most;
		return row;
	}
	const element = group(spot.label, more);
	givens.forEach((given) => add(given));
	return {element, readAll: () => [...parts].map((part) => part.read())};
}

const within = (spot, step, label, value, required = true) =>
	({...spot, path: (spot.path + step).replace(/^\./, ""), label, value, required, depth: spot.depth + 1});

function list(schema, spot) {
	fits(spot.value === undefined || Array.isArray(spot.value), spot.path);
	const {element, readAll} = several(spot, spot.value ?? [],
		(i, value) => control(schema.items, within(spot, `[${i}]`, `${spot.name} ${i + 1}`, value)));
	return {element, read() {
		const texts = readAll();
		return texts.length > 0 || spot.required || spot.value ? `[${texts.join(",")}]` : undefined;
	}};
}

function map(schema, spot) {
	const {element, readAll} = several(spot, Object.entries(spot.value ?? {}), (i, [name, value] = []) => {
		const key = el("input", {name: `${spot.path}[${i}].key`, value: name, ...EXACT});
		const part = control(schema.additionalProperties, within(spot, `[${i}]`, "value", value));
		return {element: el("div", null, field("key", key, "line"), part.element), read: () => [key.value, part.read(), key]};
	});
	return {element, read() {
		const entries = readAll();
		const twice = entries.find(([name], i) => entries.findIndex(([other]) => other === name) < i);
		if (twice) {
			throw wrong(twice[2], spot.path, "each key once");
		}
		return entries.length > 0 || spot.required || spot.value ? objectText(entries) : undefined;
	}};
}

function members(schema, spot) {
	const given = new Map(Object.entries(spot.value ?? {}));
	fits([...given.keys()].every((name) => Object.hasOwn(schema.properties, name)), spot.path);
	const parts = Object.entries(schema.properties).map(([name, inner]) => {
		const required = schema.required?.includes(name) ?? false;
		return [name, control(inner, {...within(spot, `.${name}`, required ? `${name} (required)` : name, given.get(name), required), name})];
	});
	return {element: el("div", {class: "members"}, ...parts.map(([, part]) => part.element)),
		read: () => objectText(parts.map(([name, part]) => [name, part.read()]).filter(([, text]) => text !== undefined))};
}

function message(schema, spot) {
	if (spot.required && spot.depth < DEPTH_OPEN) {
		const {element, read} = members(schema, spot);
		return {element: group(spot.label, element), read};
	}
	const {element, readAll} = several(spot, spot.value === undefined ? [] : [spot.value],
		(i, value) => members(schema, {...spot, value}), 1);
	return {element, read: () => readAll()[0] ?? (spot.required ? "{}" : undefined)};
}

// ---- any value ----
const resolve = (schema, schemas) => schema.$ref ? schemas[schema.$ref.split("/").pop()] : schema;

function orNull(schema, spot) {
	const part = control({...schema, nullable: false}, {...spot, value: spot.value ?? undefined});
	const box = el("input", {type: "checkbox", name: `${spot.path} is null`, checked: spot.value === null});
	return {element: el("div", null, part.element, el("label", {class: "check"}, box, `${spot.name} is null`)),
		read: () => box.checked ? "null" : part.read()};
}

function control(given, spot) {
	const schema = resolve(given, spot.schemas);
	const parts = schema.additionalProperties ? map : schema.properties && message;
	if (schema.nullable) {
		return orNull(schema, spot);
	}
	fits(!parts || spot.value === undefined || (isObject(spot.value) && !Array.isArray(spot.value)), spot.path);
	return (schema.type === "array" ? list : parts || plain)(schema, spot);
}

// Returns the controls of a whole message, filled from `value`. Throws a Misfit if the schema describes no fields, or
// the value does not fit them.
export function fieldsOf(given, schemas, value) {
	const schema = resolve(given, schemas);
	fits(schema.properties && isObject(value) && !Array.isArray(value), "");
	return members(schema, {schemas, path: "", depth: 0, value});
}
