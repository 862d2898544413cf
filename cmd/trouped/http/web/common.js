// Shared by all pages: requests to the node, building DOM elements, and following event streams. A
// page's own script runs only if a user with the permission to see it is signed in, or if the node
// requires no token.
import {forget, may, recheck, serves, session, signIn} from "/session.js";

// Events that this page knows of. Every answer has to include them, so what was just written or
// announced is never missing from what is read next.
const known = {written: "", followed: ""};

class Refusal extends Error {
	constructor(status, answer) {
		super(words(answer) || `The node responded with the HTTP status ${status}.`);
		this.status = status;
		this.answer = answer;
	}
}

function words(answer) {
	if (answer?.error === "validation") {
		const fields = answer.fields ?? [answer];
		return fields.map((one) => `${one.field}: ${one.message}`).join("; ");
	}
	return answer?.error;
}

// Returns the JSON of the response, or throws a Refusal for an error status.
export async function request(path, options, parse = JSON.parse) {
	let response, text;
	try {
		response = await fetch(path, options);
		text = await response.text();
	} catch {
		throw new Error("The node does not respond.");
	}
	known.written = response.headers.get("X-Position") ?? known.written;
	if (response.status === 401) {
		recheck();
	}
	const answer = response.headers.get("Content-Type")?.includes("json") && text ? parse(text) : null;
	if (!response.ok) {
		throw new Refusal(response.status, answer);
	}
	return answer;
}

// A request of the examples' pages. A read includes all events that the page knows of.
export function ask(method, path, body) {
	const headers = {};
	const position = [known.followed, known.written].filter(Boolean).join(",");
	if (method === "GET" && position) {
		headers["X-Position"] = position;
	}
	if (body !== undefined && !(body instanceof FormData || body instanceof Blob)) {
		headers["Content-Type"] = "application/json";
		body = JSON.stringify(body);
	}
	return request(path, {method, headers, body});
}

// Strings among the children become text: nothing in them is taken for markup.
export function el(name, attributes, ...children) {
	const element = document.createElement(name);
	for (const [key, value] of Object.entries(attributes ?? {})) {
		if (typeof value === "function") {
			element.addEventListener(key, value);
		} else if (value !== false && value != null) {
			element.setAttribute(key, value === true ? "" : value);
		}
	}
	element.append(...children.filter((child) => child != null));
	return element;
}

// Shows a list: `draw` makes the element of each item. An item that was shown as it is keeps its element,
// so who points at one or has the focus there is not disturbed by what changes around it.
export function showList(parent, items, draw) {
	const old = new Map([...parent.children].map((child) => [child.shows, child]));
	const elements = items.map((item) => {
		const shows = JSON.stringify(item);
		const element = old.get(shows) ?? draw(item);
		element.shows = shows;
		old.delete(shows);
		return element;
	});
	old.forEach((child) => child.remove());
	elements.forEach((element, i) => {
		if (parent.children[i] !== element) {
			parent.insertBefore(element, parent.children[i] ?? null);
		}
	});
}

// A list item with a name and a value, which the user can select.
export const choice = (name, value, chosen, click) => el("li", null,
	el("button", {type: "button", class: "pair", "aria-pressed": String(chosen), click}, name, el("b", null, value)));

export const at = (id) => document.getElementById(id);
export const count = (number) => number.toLocaleString("en");

// The time of day, and the date too when that is not today's.
export function time(ms) {
	const then = new Date(ms);
	const today = then.toDateString() === new Date().toDateString();
	return then.toLocaleString("en-GB", today
		? {timeStyle: "medium"}
		: {dateStyle: "medium", timeStyle: "short"});
}

// All pages, and of some the application that they are for, one of its routes, and what they read.
const PAGES = [
	{page: "/", title: "Troupe"},
	{page: "/console.html", title: "Console", some: [["operations", "status"], ["operations", "projection ?"],
		["operations", "timers"], ["v1", "events ?/?"], ["v1", "command ?/? ?"], ["v1", "query ?/? ?"]]},
	{page: "/schedule.html", title: "Schedule", name: "flight", route: "/rotations", groups: ["examples"],
		rights: ["view schedule/*"]},
	{page: "/notes.html", title: "Notes", name: "notes", route: "/notes", groups: ["examples"],
		rights: ["view notes/*"]},
	{page: "/bank.html", title: "Bank", name: "account", route: "/bank", groups: ["examples", "v1"],
		rights: ["view bank_totals/*", "view account_list/*", "view account_ledger/*", "view transfers/*"]},
	{page: "/calculator.html", title: "Calculator", name: "calculator", route: "/values", groups: ["examples"],
		rights: ["query calculator/* Value", "view calculator/*"]},
	{page: "/routes.html", title: "API"},
];

// Why a page cannot be used; nothing: it can. Of `some` groups with a right, one is enough.
function hindrance({groups = [], rights = [], some}) {
	if (some && !some.some(([group, right]) => serves(group) && may(right))) {
		return hindrance({groups: [some[0][0]], rights: [some[0][1]]});
	}
	const group = groups.find((one) => !serves(one));
	const right = rights.find((one) => !may(one));
	return group ? `This node does not serve the routes of the group “${group}”.`
		: right && `The token ${session.name} lacks the permission “${right}”.`;
}

const unlink = (page) =>
	document.querySelectorAll(`a[href="${page}"]`).forEach((link) => (link.closest("li") ?? link).remove());

// Takes away what leads to pages without their application. Names of the applications that have a page.
export function showWhatIsThere(paths) {
	const applications = PAGES.filter(({route}) => route);
	applications.filter(({route}) => !(route in paths)).forEach(({page}) => unlink(page));
	return applications.filter(({route}) => route in paths).map(({name}) => name);
}

// Whether the routes of an application are likely to answer: a route does not say what it reads.
export function mayRead(application) {
	const rights = PAGES.find(({name}) => name === application)?.rights;
	return (rights ?? ["query */* *", "view */*", "feed */*"]).every(may);
}

// Runs a user's action, and shows its error in `place`.
export async function attempt(place, action) {
	place.textContent = "";
	try {
		await action();
	} catch (error) {
		place.textContent = error.message;
	}
}

// Runs action(form) when the form is submitted, and shows its error in `place`.
export function onSubmit(form, place, action) {
	form.onsubmit = (event) => {
		event.preventDefault();
		attempt(place, () => action(form));
	};
}

// Calls `seen` with every event of the feed from now on, and `again` when the page has to be read as a
// whole: at first, and whenever something may have happened that it was not told of. The top line
// shows whether the node can be heard. Browsers allow a node six connections, and a stream is one, so
// a page that nobody looks at has none. Without the right to follow, the page is read from time to time.
export function follow(path, right, seen, again = seen) {
	if (!may(right) || (path.startsWith("/v1/") && !serves("v1"))) {
		setInterval(() => document.hidden || again(), 3000);
		again();
		return;
	}
	const live = at("live");
	let source;
	let behind = true;
	let read = false;
	const show = (state, text) => {
		live.className = state;
		live.textContent = text;
	};
	async function catchUp() {
		behind = false;
		read = true;
		known.written = known.followed = "";
		try {
			known.followed = serves("v1") ? (await ask("GET", "/v1/feed?position=end&limit=1")).position : "";
		} catch {
			// What is read next says why.
		}
		again();
	}
	function open() {
		source?.close();
		source = new EventSource(path);
		source.onopen = () => {
			show("on", "live");
			if (behind) {
				catchUp();
			}
		};
		// The browser itself connects again, from where it was, unless it was refused.
		source.onerror = () => {
			show("off", "not connected");
			if (!read) {
				read = true;
				again();
			}
			if (source.readyState === EventSource.CLOSED && !document.hidden) {
				behind = true;
				setTimeout(open, 2000);
			}
		};
		source.addEventListener("refused", (message) => {
			if (JSON.parse(message.data).status === 401) {
				source.close();
				recheck();
			}
		});
		source.onmessage = (message) => {
			known.followed = message.lastEventId;
			seen(JSON.parse(message.data));
		};
	}
	document.addEventListener("visibilitychange", () => {
		if (document.hidden) {
			source?.close();
			behind = true;
		} else {
			open();
		}
	});
	if (document.hidden) {
		again();
	} else {
		open();
	}
}

// However often it is called: `action` runs soon, never twice at once, and again if it was called
// meanwhile.
export function soon(action, pause = 200) {
	let wanted = false;
	let runs = false;
	return async function run() {
		wanted = true;
		if (runs) {
			return;
		}
		runs = true;
		while (wanted) {
			wanted = false;
			await action();
			await new Promise((done) => setTimeout(done, pause));
		}
		runs = false;
	};
}

// ---- before a page begins ----
function showInstead(...children) {
	document.querySelector("main").replaceWith(el("main", {class: "narrow"}, ...children));
}

function askForToken() {
	const wrong = el("p", {id: "wrong-token", role: "alert"}, session.refusal ? `Signed out: ${session.refusal}` : "");
	const token = el("input", {id: "token", type: "password", required: true, autocomplete: "current-password"});
	const form = el("form", {id: "sign-in"}, el("label", {class: "grow"}, "Token", token), el("button", {class: "first"}, "Sign in"));
	onSubmit(form, wrong, () => signIn(token.value));
	showInstead(el("h1", null, "Sign in"),
		el("p", null, "This node needs a token. An administrator creates one with:"),
		el("pre", {tabindex: 0}, "troupe token add NAME --preset read"),
		form, wrong);
	return token;
}

function showWho() {
	const click = () => forget().finally(() => location.reload());
	document.querySelector("header").append(el("span", {id: "who"},
		el("span", {title: `Signed in as ${session.name}`}, session.name),
		el("button", {type: "button", id: "sign-out", class: "small", click}, "Sign out")));
	setInterval(() => document.hidden || recheck(), 5000);
}

// False: something else stands in the page's place.
async function begin() {
	const here = PAGES.find(({page}) => page === location.pathname || page === `${location.pathname}.html`);
	const signedOut = !session.name && (session.required || session.refusal);
	const why = !signedOut && here && hindrance(here);
	document.querySelector("nav").append(...PAGES.slice(0, signedOut ? 1 : undefined).map(({page, title}) =>
		el("a", {href: page, "aria-current": page === here?.page && "page"}, title)));
	if (session.refusal) {
		await forget();
	}
	const field = signedOut && askForToken();
	if (!signedOut) {
		PAGES.filter(hindrance).forEach(({page}) => unlink(page));
	}
	if (why) {
		showInstead(el("h1", null, here.title), el("p", {id: "hindrance"}, why));
	}
	if (session.name) {
		showWho();
	}
	document.body.classList.add("begun");
	field && field.focus();
	return !signedOut && !why;
}

if (!await begin()) {
	await new Promise(() => {});
}
