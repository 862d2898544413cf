// The flight schedule: all rotations, and what the three checks find in them. The names of all
// rotations are read at once, their legs when they come into sight.
import {ask, at, attempt, count, el, follow, onSubmit, showList, soon} from "/common.js";
import {clock, date, Gantt} from "/gantt.js";
import {may} from "/session.js";

const CHECKS = [
	{name: "continuity", kind: "break", title: "continuity"},
	{name: "ground-time", kind: "short", title: "ground time"},
	{name: "designators", kind: "twice", title: "duplicate flights"},
];
const BLOCK = 64;     // rotations whose legs are read together
const NAMES = 5000;   // rotations of one list
const LISTED = 100;   // violations of one list

let rows = []; // of all rotations, as the node orders them
let shown = [];
let check = CHECKS[0];

// ---- rotations ----
async function readNames() {
	const before = new Map(rows.map((row) => [row.id, row]));
	const found = [];
	let after = "";
	do {
		const page = await ask("GET", `/rotations?limit=${NAMES}&after=${after}`);
		found.push(...page.rotations);
		after = page.next;
	} while (after);
	rows = found.map(({rotationId: id, label}, index) =>
		Object.assign(before.get(id) ?? {id, legs: [], gaps: []}, {index, label: label || id.slice(0, 8)}));
	filter();
}

const minute = (time) => Date.parse(time) / 60000;

function fill(row, rotation) {
	row.legs = rotation.legs.map((leg) => ({
		id: leg.legId,
		designator: leg.designator,
		name: `${leg.carrier}${leg.flightNumber}${leg.suffix ?? ""}`,
		route: `${leg.departureAirport}–${leg.arrivalAirport}`,
		begin: minute(leg.departure),
		end: minute(leg.arrival),
		twice: leg.violations.includes("designators"),
	}));
	row.gaps = rotation.legs.flatMap((leg, i) => CHECKS.slice(0, 2)
		.filter(({name}) => leg.violations.includes(name))
		.map(({kind}) => ({begin: row.legs[i].end, end: row.legs[i + 1].begin, kind})));
	row.fresh = true;
}

async function readLegs(first) {
	const after = rows[first.index - 1]?.id ?? "";
	const page = await ask("GET", `/rotations?details=true&limit=${BLOCK}&after=${after}`);
	page.rotations.forEach((rotation, i) => {
		const row = rows[first.index + i];
		if (row?.id === rotation.rotationId) {
			fill(row, rotation);
		}
	});
	first.fresh = true; // or gone: the list will say so
}

// One block at a time: a user who scrolls past many rows waits for none of them.
let reading = false;
async function look(visible) {
	const missing = visible.find((row) => !row.fresh);
	if (missing !== undefined && !reading) {
		reading = true;
		await attempt(at("problem"), () => readLegs(missing));
		reading = false;
		showRotation();
		chart.draw();
	}
}

function filter() {
	const part = at("filter").value.trim().toLowerCase();
	shown = rows.filter((row) => row.label.toLowerCase().includes(part));
	chart.chosen = rows.includes(chart.chosen) ? chart.chosen : null;
	chart.show(shown);
	showRotation();
}

// ---- checks ----
async function readChecks() {
	for (const one of CHECKS) {
		const page = await ask("GET", `/checks/${one.name}?limit=${one === check ? LISTED : 1}`);
		Object.assign(one, page);
	}
	showChecks();
}

async function choose(one) {
	check = one;
	Object.assign(one, await ask("GET", `/checks/${one.name}?limit=${LISTED}`));
	showChecks();
}

async function readMore() {
	const after = encodeURIComponent(check.next);
	const page = await ask("GET", `/checks/${check.name}?limit=${LISTED}&after=${after}`);
	Object.assign(check, page, {violations: [...check.violations, ...page.violations]});
	showChecks();
}

// HA326/HNL/2015-01-03 in words, the day apart.
function flight(designator) {
	const [name, airport, day] = designator.split("/");
	return [`${name} ${airport}`, date(minute(day))];
}

function describe({rotation, designator, legs, previous, next, ground, required}) {
	if (designator) {
		return [flight(designator).join(", "), `in ${legs.map((leg) => leg.rotation).join(", ")}`];
	}
	const time = ground === undefined ? "" : `: ${ground} min, must be above ${required}`;
	const [to, day] = flight(next);
	return [rotation, `${flight(previous)[0]} → ${to}, ${day}${time}`];
}

function showChecks() {
	const checks = CHECKS.map(({kind, title, count: found}, i) =>
		({i, kind, title, found, chosen: CHECKS[i] === check}));
	showList(at("checks"), checks, checkButton);
	showList(at("violations"), check.violations, violationRow);
	at("more").hidden = !check.next;
}

function checkButton({i, kind, title, found, chosen}) {
	return el("button", {
		type: "button",
		class: kind,
		"aria-pressed": String(chosen),
		click: () => attempt(at("problem"), () => choose(CHECKS[i])),
	}, el("b", null, count(found)), title);
}

function violationRow(violation) {
	const [name, rest] = describe(violation);
	return el("li", null, el("button",
		{type: "button", click: () => attempt(at("problem"), () => go(violation))},
		el("strong", null, name), " ", rest));
}

async function go({rotationId, legs, previous, designator}) {
	const row = rows.find(({id}) => id === (rotationId ?? legs[0].rotationId));
	if (row === undefined) {
		return;
	}
	if (!shown.includes(row)) {
		at("filter").value = "";
		filter();
	}
	if (!row.fresh) {
		await readLegs(row);
	}
	const index = row.legs.findIndex((leg) => leg.designator === (previous ?? designator));
	chart.reveal(row, row.legs[index]?.end);
	showRotation();
	at("legs").rows[index]?.scrollIntoView({block: "nearest"});
}

// ---- the chosen rotation ----
function showRotation() {
	const row = chart.chosen;
	at("rotation").hidden = !row;
	if (!row) {
		return;
	}
	at("label").textContent = `${row.label}: ${row.legs.length} legs`;
	at("leg").closest("details").hidden = !may(`command rotation/${row.id} AddLegToRotation`);
	showList(at("legs"), row.legs.map((leg) => ({...leg, rotation: row.id})), legRow);
}

function legRow(leg) {
	return el("tr", null, el("td", null, leg.name), el("td", null, leg.route),
		el("td", null, date(leg.begin)),
		el("td", null, `${clock(leg.begin)}–${clock(leg.end)}`),
		el("td", null, !may(`command rotation/${leg.rotation} RemoveLegFromRotation`) ? null : el("button", {
			type: "button",
			class: "small",
			"aria-label": `Remove ${leg.name} ${leg.route}`,
			click: () => attempt(at("wrong"), async () => {
				await ask("DELETE", `/rotations/${leg.rotation}/legs/${leg.id}`);
				refresh();
			}),
		}, "×")));
}

async function addLeg(form) {
	const [, carrier, number, suffix] =
		/^([A-Z0-9]{2}[A-Z]?)([0-9]{1,4})([A-Z]?)$/.exec(form.flight.value.toUpperCase());
	await ask("POST", `/rotations/${chart.chosen.id}/legs`, {
		carrier,
		flightNumber: Number(number),
		...(suffix && {suffix}),
		departureAirport: form.from.value.toUpperCase(),
		arrivalAirport: form.to.value.toUpperCase(),
		dayOfOrigin: form.departure.value.slice(0, 10),
		departure: `${form.departure.value}:00Z`,
		arrival: `${form.arrival.value}:00Z`,
	});
	refresh();
}

// ---- what happens meanwhile ----

// A leg that changes may make one of another rotation a double, and a ground time may concern all of
// them: what is in sight is read again.
let named = false; // the names are those of now
const refresh = soon(() => attempt(at("problem"), async () => {
	const {rotations, legs} = await ask("GET", "/stats");
	at("sums").textContent = `${count(rotations)} rotations, ${count(legs)} legs`;
	at("empty").hidden = rotations > 0;
	at("checked").hidden = rotations === 0;
	if (!named) {
		named = true;
		await readNames();
	}
	for (const row of rows) {
		row.fresh = false;
	}
	chart.draw();
	await readChecks();
}));

function onEvent({type, event}) {
	if (type === "rotation" || type === "airplane" || type === "airport") {
		named = named && event !== "RotationCreated" && event !== "RotationRemoved";
		refresh();
	}
}

// ---- loading a schedule ----
async function load(files) {
	const {loadId} = await ask("POST", "/loads", files);
	for (;;) {
		const {state, accepted, rejectedOverlap} = await ask("GET", `/loads/${loadId}`);
		at("loaded").textContent =
			`${count(accepted)} legs loaded, ${count(rejectedOverlap)} refused because they overlap others.`;
		if (state !== "running") {
			return;
		}
		await new Promise((done) => setTimeout(done, 300));
	}
}

async function loadExample() {
	const get = (name) => fetch(`/example${name}`).then((response) => response.blob());
	await ask("POST", "/config/airports", await get("-airports.csv"));
	await ask("POST", "/config/airplanes", await get("-airplanes.csv"));
	const files = new FormData();
	files.append("ssim", await get(".ssim.gz"));
	files.append("assignment", await get(".csv.gz"));
	await load(files);
}

const chart = new Gantt(at("gantt"), showRotation, look);

at("in").onclick = () => chart.zoom(1.6);
at("out").onclick = () => chart.zoom(1 / 1.6);
at("fit").onclick = () => chart.fit();
at("more").onclick = () => attempt(at("problem"), readMore);
at("filter").oninput = filter;
at("tools").onsubmit = (event) => event.preventDefault();
onSubmit(at("leg"), at("wrong"), (form) => addLeg(form.elements));
onSubmit(at("load"), at("wrong-load"), (form) => load(new FormData(form)));
at("example").onclick = () => attempt(at("wrong-load"), loadExample);
at("loading").hidden = !["rotation", "airplane", "registration", "airport"].every((type) => may(`command ${type}/* *`));
follow("/v1/feed?position=end", "feed rotation/*", onEvent, () => {
	named = false;
	refresh();
});
