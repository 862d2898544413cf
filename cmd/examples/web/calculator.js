// Values and the commands that change them. The node has no list of all values: the browser keeps
// the ids of those that were created in it.
import {ask, at, attempt, choice, el, follow, onSubmit, showList} from "/common.js";
import {may} from "/session.js";

const KEPT = 50;
const STATES = {accepted: "good", rejected: "bad"};

let values = JSON.parse(localStorage.getItem("values") ?? "[]"); // [{id, value}], the newest first
let chosen = values[0]?.id;
const commands = new Map(); // by id, as the node says them, with what was asked

const short = (id) => id.slice(0, 8);

// ---- what is shown ----
function show() {
	localStorage.setItem("values", JSON.stringify(values));
	at("none").hidden = values.length > 0;
	showList(at("values"), values.map((one) => ({...one, chosen: one.id === chosen})),
		(one) => choice(el("code", null, short(one.id)), String(one.value ?? "…"), one.chosen, () => choose(one.id)));
	const one = values.find(({id}) => id === chosen);
	at("chosen").hidden = !one;
	at("result").textContent = `= ${one?.value ?? "…"}`;
	showList(at("commands"), [...commands.values()].reverse().slice(0, KEPT), commandRow);
}

function choose(id) {
	chosen = id;
	show();
}

function commandRow(command) {
	return el("tr", null, el("td", null, el("code", null, short(command.command_id))),
		el("td", null, el("code", null, short(command.value_id ?? ""))),
		el("td", null, command.what ?? ""),
		el("td", {class: STATES[command.status] ?? "quiet"},
			command.status, command.reason ? `: ${command.reason}` : ""));
}

function note(command) {
	const before = commands.get(command.command_id);
	// The stream may be quicker than the answer to what was sent.
	const status = before && command.status === "pending" ? before.status : command.status;
	commands.set(command.command_id, {...before, ...command, status});
}

async function readValue(id) {
	const one = values.find((value) => value.id === id);
	if (one) {
		try {
			one.value = (await ask("GET", `/values/${id}`)).value;
		} catch (error) {
			if (error.status !== 404) {
				throw error;
			}
		}
		show();
	}
}

// ---- what is done ----
async function create(form) {
	const value = Number(form.elements.value.value);
	const sent = await ask("POST", "/values", {value});
	values = [{id: sent.value_id}, ...values].slice(0, KEPT);
	chosen = sent.value_id;
	note({...sent, status: "pending", what: `create ${value}`});
	await readValue(chosen);
}

async function change(form) {
	const operation = form.elements.operation.value;
	const value = Number(form.elements.value.value);
	const id = chosen;
	const sent = await ask("PUT", `/values/${id}`, {operation, value});
	note({...sent, value_id: id, status: "pending", what: `${operation.toLowerCase()} ${value}`});
	await readValue(id);
}

onSubmit(at("create"), at("problem"), create);
onSubmit(at("change"), at("wrong"), change);

function onCommand(command) {
	note(command);
	show();
	attempt(at("problem"), () => readValue(command.value_id));
}

async function readAll() {
	const pending = [...commands.values()].filter(({status}) => status === "pending");
	await Promise.all([...values.map(({id}) => readValue(id)),
		...pending.map((one) => ask("GET", `/commands/${one.command_id}`).then(note))]);
	show();
}

if (!may("command calculator_commands/* Submit")) {
	at("create").hidden = at("change").hidden = true;
	at("none").textContent = "This token may not create values. Other users' commands appear below.";
}
show();
follow("/commands/stream", "feed calculator_commands/*", onCommand, () => attempt(at("problem"), readAll));
