// The notes example. Subjects are unique: a duplicate is refused, and the form keeps its input.
import {ask, at, attempt, el, follow, onSubmit, showList, soon} from "/common.js";
import {may} from "/session.js";

const PAGE = 200;
const mayNote = (what) => may(`command notebook/notes ${what}Note`);
const form = at("note");
const fields = form.elements;
let pages = 1;
let edited = null; // the note in the form; null: a new one
let notes = [];
let taken = null; // the subject that was asked for and that another note has

async function readPages() {
	const all = [];
	for (let i = 0; i < pages && all.length === i * PAGE; i++) {
		const after = all.at(-1)?.noteId ?? "";
		all.push(...(await ask("GET", `/notes?limit=${PAGE}&after=${after}`)).notes);
	}
	return all;
}

// The node compares subjects character by character, and a letter with an accent may be one or two.
const typed = (field) => field.value.trim().normalize();

// The node finds a note by its whole subject, this page those that it has by a part of it.
async function read() {
	const filter = typed(at("filter"));
	const exact = filter && ask("GET", `/notes?subject=${encodeURIComponent(filter)}`);
	const all = await readPages();
	const found = [...(await exact)?.notes ?? [], ...all.filter(({subject}) =>
		subject !== filter && subject.normalize().toLowerCase().includes(filter.toLowerCase()))];
	notes = found.sort((a, b) => a.subject.localeCompare(b.subject));
	at("more").hidden = all.length < pages * PAGE;
	at("none").hidden = notes.length > 0;
	showList(at("notes"), notes, card);
	const now = edited && notes.find((note) => note.noteId === edited.noteId);
	if (now && now.sequenceNr !== edited.sequenceNr) {
		edited = now;
		at("wrong").textContent = "Somebody has changed this note meanwhile. Saving overwrites their change.";
	}
}
const refresh = soon(() => attempt(at("problem"), read));

function card(note) {
	const looks = `card note ${note.colour ?? ""} ${note.subject === taken ? "taken" : ""}`;
	return el("li", null,
		el("article", {class: looks, "data-subject": note.subject},
			el("strong", null, note.subject),
			el("p", null, note.body),
			el("div", null,
				mayNote("Update") ? el("button", {type: "button", class: "small", click: () => edit(note),
					"aria-label": `Edit ${note.subject}`}, "Edit") : null, " ",
				mayNote("Delete") ? el("button", {type: "button", class: "small", click: () => remove(note),
					"aria-label": `Delete ${note.subject}`}, "Delete") : null)));
}

function edit(note) {
	edited = note;
	form.hidden = !note && !mayNote("Create");
	at("save").textContent = note ? "Save" : "Create";
	at("cancel").hidden = !note;
	at("wrong").textContent = "";
	fields.subject.value = note?.subject ?? "";
	fields.body.value = note?.body ?? "";
	fields.colour.value = note?.colour ?? "white";
	fields.subject.focus();
}

function showTaken(subject) {
	taken = subject;
	for (const one of at("notes").querySelectorAll(".note")) {
		one.classList.toggle("taken", one.dataset.subject === subject);
	}
}

async function save() {
	const subject = typed(fields.subject);
	const note = {subject, body: fields.body.value, colour: fields.colour.value};
	showTaken(null);
	try {
		await (edited ? ask("PUT", `/notes/${edited.noteId}`, note) : ask("POST", "/notes", note));
	} catch (error) {
		if (error.status === 409) {
			showTaken(subject);
			throw new Error(`There is another note called “${subject}”. Choose a different subject.`);
		}
		throw error;
	}
	edit(null);
	refresh();
}

async function remove(note) {
	await attempt(at("wrong"), () => ask("DELETE", `/notes/${note.noteId}`));
	if (edited?.noteId === note.noteId) {
		edit(null);
	}
	refresh();
}

onSubmit(form, at("wrong"), save);
at("cancel").onclick = () => edit(null);
at("search").onsubmit = (event) => event.preventDefault();
at("filter").oninput = refresh;
at("more").onclick = () => {
	pages++;
	refresh();
};
form.hidden = !mayNote("Create");
follow("/v1/feed?position=end&type=notebook", "feed notebook/notes", refresh);
