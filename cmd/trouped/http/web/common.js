// Shared by all pages: requests to the node, building DOM elements, and following event streams. A
// page's own script runs only if a user with the permission to see it is signed in, or if the node
// requires no token.
import {beginLogin, finishLogin} from "/login.js";
import {forget, may, recheck, serves, session, signIn} from "/session.js";

// The positions of this page's last write, and of the last event that it was streamed. Reads send them as X-Position,
// so that their results include those events.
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

// Creates an element. A function among the attributes becomes an event listener. Strings among the children become
// text, and are never parsed as HTML.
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

// Shows a list in `parent`; `draw` creates the element of an item. An unchanged item keeps its element, so that the
// hover and the keyboard focus survive an update.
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

// All pages. An example's page also has the name of its application, a route that shows whether the application is
// loaded, and the route groups and permissions (`rights`) that the page needs.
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

// Returns why the user cannot use a page, or a falsy value if they can. Of the [route group, permission] pairs in
// `some`, one is enough.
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

// Removes the links to pages whose application is not in the OpenAPI `paths`. Returns the names of the loaded
// applications that have a page.
export function showWhatIsThere(paths) {
	const applications = PAGES.filter(({route}) => route);
	applications.filter(({route}) => !(route in paths)).forEach(({page}) => unlink(page));
	return applications.filter(({route}) => route in paths).map(({name}) => name);
}

// Guesses whether the token may call an application's routes. Routes do not declare the permissions that they need.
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

// Calls `seen` with each new event of the stream at `path`. Calls `again` when the page must reload all its data: at
// the start, and after it may have missed events. The header shows whether the stream is connected. Browsers allow six
// connections to a host, so a hidden tab closes its stream. Without the permission `right`, the page polls instead.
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
			// The reads in again() fail too, and show the error.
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
		// EventSource reconnects by itself from its last event id, unless the node responded with an error.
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

// Returns a function that runs `action`. Calls during a run or the pause after it are merged into one more run.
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
	const fail = (error) => wrong.replaceChildren(error.message);
	const logins = (session.logins ?? []).map((login) => el("p", null, el("button",
		{type: "button", id: `login-${login.name}`, class: "first", click: () => beginLogin(login).catch(fail)},
		`Sign in as ${login.name}`)));
	finishLogin().then((jwt) => jwt && signIn(jwt)).catch(fail);
	showInstead(el("h1", null, "Sign in"), ...logins,
		el("p", null, `${logins.length ? "Or use" : "This node needs"} a token. An administrator creates one with:`),
		el("pre", {tabindex: 0}, "troupe token add NAME --preset read"),
		form, wrong);
	return token;
}

function showWho() {
	const click = () => forget().finally(() => location.reload());
	document.querySelector("header").append(el("span", {id: "who"},
		el("span", {title: `Signed in as ${session.name}`}, session.subject ?? session.name),
		el("button", {type: "button", id: "sign-out", class: "small", click}, "Sign out")));
	setInterval(() => document.hidden || recheck(), 5000);
}

// Builds the navigation. Returns false if a sign-in form or an error has replaced the page's content.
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
