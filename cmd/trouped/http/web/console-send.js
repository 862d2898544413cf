// A command or a query, typed into its described fields. In the URL: type, id, name, and fields as JSON.
import {el} from "/common.js";
import {may} from "/session.js";
import {Misfit, fieldsOf} from "/console-form-fields.js";
import {EXACT, button, call, code, confirmed, describe, field, form, isObject, link, options, parse, pathOf,
	plural} from "/console-shared.js";

const rightOf = (type, id, {command, name}) => `${command ? "command" : "query"} ${type}/${id} ${name}`;
const keyOf = ({command, name}) => `${command ? "" : "?"}${name}`; // a command and a query may share a name
const parametersOf = (operation) => operation.parameters.filter((one) => one.in === "query");

function schemaOf({command, operation}) {
	const parameters = parametersOf(operation);
	return command ? operation.requestBody.content["application/json"].schema : {
		properties: Object.fromEntries(parameters.map((one) => [one.name, one.schema ?? one.content["application/json"].schema])),
		required: parameters.filter((one) => one.required).map((one) => one.name)};
}

function objectOf(text) {
	let value;
	try {
		value = parse(text.trim() || "{}");
	} catch (error) {
		throw new Error(`Invalid JSON: ${error.message}`);
	}
	if (!isObject(value) || Array.isArray(value)) {
		throw new Error("Expected a JSON object, in { and }.");
	}
	return value;
}

// Returns an editor, {element, read}, that shows the message as form fields or as JSON.
function editor(schema, schemas, text, say) {
	const element = el("div", {id: "fields", class: "line"});
	const json = el("textarea", {id: "json", rows: 6, ...EXACT});
	let fields = null;
	function asFields() {
		fields = fieldsOf(schema, schemas, objectOf(json.value));
		element.replaceChildren(fields.element, other);
		other.textContent = "Edit as JSON";
	}
	function asJson() {
		fields = null;
		element.replaceChildren(field("Fields as JSON", json, "line"), other);
		other.textContent = "Edit as fields";
	}
	const other = button("", () => {
		try {
			say();
			if (fields) {
				json.value = fields.read();
			}
			(fields ? asJson : asFields)();
			other.focus();
		} catch (error) {
			say(error);
		}
	}, {id: "other-way", class: "plain"});
	json.value = text ?? "{}";
	try {
		asFields();
	} catch (error) {
		asJson();
		say(error instanceof Misfit ? undefined : error);
	}
	return {element, read: () => fields ? fields.read() : objectOf(json.value) && (json.value.trim() || "{}")};
}

async function query(path, {operation}, text) {
	const isJson = (name) => parametersOf(operation).some((one) => one.name === name && one.content);
	const parameters = Object.entries(parse(text))
		.map(([name, value]) => [name, typeof value === "string" && !isJson(name) ? value : JSON.stringify(value)]);
	return [code(await call("GET", `${path}?${new URLSearchParams(parameters)}`))];
}

// The idempotency keys of commands whose outcome is unknown, by path and body. They are stored, because a phone may
// reload the page by itself.
const unsure = {
	get: (what) => sessionStorage.getItem(`key ${what}`),
	set: (what, key) => sessionStorage.setItem(`key ${what}`, key),
	forget: (what) => sessionStorage.removeItem(`key ${what}`),
};

// Returns nothing if the user cancels.
async function command(path, entity, name, body) {
	const what = `${path} ${body}`;
	const again = unsure.get(what);
	if (!await confirmed(`Send ${name} to ${entity}?`, again ? "Send again" : "Send", el("pre", {class: "data"}, body),
		el("p", null, again ? "It goes with the same Idempotency-Key as before, so it takes effect once."
			: "The command's events cannot be undone."))) {
		return null;
	}
	const key = again ?? [...crypto.getRandomValues(new Uint32Array(4))].map((part) => part.toString(16).padStart(8, "0")).join("");
	unsure.set(what, key);
	try {
		const {sequenceNr, events, reply} = await call("POST", path,
			{headers: {"Content-Type": "application/json", "Idempotency-Key": key}, body});
		unsure.forget(what);
		return [el("p", {class: "good"}, `Done: ${plural(events, "event")}. `, may(`events ${entity}`) && sequenceNr > 0
			? el("a", {href: link("entity", {of: entity, at: sequenceNr})}, `${entity} is at #${sequenceNr}.`)
			: `${entity} is at #${sequenceNr}.`), code(reply)];
	} catch (error) {
		if (!again && (error.status < 500 || error.status === 503)) {
			unsure.forget(what);
		} else if (error.status !== 422) {
			error.message += " The command may have taken effect. Retry it unchanged: it takes effect only once.";
		}
		throw error;
	}
}

export async function showSend(place, parameters) {
	place.append(el("h1", null, "Send a command or query"));
	const {types, schemas} = await describe();
	const offered = (type, id) => (types.get(type) ?? []).filter((one) => may(rightOf(type, id, one)));
	const names = [...types.keys()].filter((type) => offered(type, "?").length > 0);
	if (names.length === 0 || (parameters.type && !names.includes(parameters.type))) {
		throw new Error(parameters.type ? `There is no aggregate “${parameters.type}” to which this token may send anything.`
			: "There is no aggregate yet to which this token may send anything.");
	}
	const type = el("select", {id: "type", change: () => showNames()}, ...options(names, parameters.type));
	const id = el("input", {id: "id", required: true, value: parameters.id, input: () => showNames(name.value), ...EXACT});
	const name = el("select", {id: "name", required: true, change: () => showFields()});
	const submit = el("button", {id: "submit", class: "first"});
	const wrong = el("p", {id: "wrong", role: "alert"});
	const answer = el("div", {id: "answer", role: "status"});
	let fields = {element: el("div")};
	let chosen;
	let busy = false;
	const remember = (text) => history.replaceState(null, "",
		link("send", {type: type.value, id: id.value.trim(), name: name.value, fields: text === "{}" ? undefined : text}));
	function say(error) {
		wrong.textContent = error?.message ?? "";
		answer.replaceChildren(...Object.keys(error?.answer?.reply ?? {}).length > 0 ? [code(error.answer.reply)] : []);
		error?.control?.focus();
	}
	function showFields(text) {
		const before = fields.element;
		chosen = types.get(type.value).find((one) => keyOf(one) === name.value);
		say(!chosen && new Error("This token may send nothing to that entity.") || undefined);
		fields = chosen ? editor(schemaOf(chosen), schemas, text, say) : {element: el("div")};
		before.replaceWith(fields.element);
		submit.textContent = chosen?.command ? "Send…" : "Ask";
		submit.hidden = !chosen;
		remember(text);
	}
	// Queries come first, so that the preselected entry changes nothing.
	function showNames(wanted, text) {
		const all = offered(type.value, id.value.trim() || "?");
		name.replaceChildren(...[["Queries", false], ["Commands", true]]
			.map(([label, kind]) => [label, all.filter((one) => one.command === kind)]).filter(([, some]) => some.length > 0)
			.map(([label, some]) => el("optgroup", {label}, ...options(some.map((one) => [keyOf(one), one.name]), wanted))));
		if (!chosen || name.value !== wanted) {
			showFields(name.value === wanted ? text : undefined);
		}
	}
	async function send() {
		if (busy || !chosen) {
			return;
		}
		busy = true;
		say();
		try {
			const text = fields.read();
			const path = pathOf("v1", type.value, id.value.trim(), chosen.name);
			remember(text);
			answer.append(...await (chosen.command ? command(path, `${type.value}/${id.value.trim()}`, chosen.name, text)
				: query(path, chosen, text)) ?? []);
		} catch (error) {
			say(error);
		}
		busy = false;
		(wrong.textContent ? wrong : answer).scrollIntoView({block: "nearest"});
	}
	place.append(form({id: "send", class: "narrow"}, send, field("Type", type, "half"), field("Id", id, "half"),
		field("Command or query", name, "line"), fields.element, submit), wrong, answer);
	showNames(parameters.name, parameters.fields);
}
