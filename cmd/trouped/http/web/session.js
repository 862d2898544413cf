// Signing in: who is signed in, and their permissions. The token is kept in an HttpOnly cookie.

const PATH = "/.troupe/session";
const ANYBODY = {name: null, required: false, routes: ["application", "v1", "operations", "pages", "examples"]};

// Fetches the session. Returns null if the node is unreachable, overloaded or failing.
async function read() {
	const response = await fetch(PATH).catch(() => null);
	if (!response || response.status === 429 || response.status >= 500) {
		return null;
	}
	const answer = await response.json().catch(() => null);
	return answer?.routes ? answer : ANYBODY;
}

async function first() {
	for (;;) {
		const answer = await read();
		if (answer) {
			return answer;
		}
		document.getElementById("live").textContent = "not connected";
		await new Promise((done) => setTimeout(done, 1000));
	}
}

export const session = await first();
export const serves = (group) => session.routes.includes(group);

// Splits a permission such as "command TYPE/ID NAME" into its parts. A missing part means all.
const parts = (right) => right.split(" ").flatMap((part, i) => i === 1 ? part.split(/\/(.*)/s, 2) : part);
const covers = (given, wanted) =>
	wanted === "?" || given === wanted || (given.endsWith("*") && wanted.startsWith(given.slice(0, -1)));

// Returns true if the token has a permission, as in may("command account/bob Deposit"). In `right`, * requires all
// values of a part, and ? at least one.
export function may(right) {
	const wanted = parts(right);
	return (!session.required && !session.name) || session.may.map(parts).some((given) =>
		wanted.every((part, i) => covers(given[i] ?? "*", part)));
}

// Reloads the page if its token has expired or was revoked, or if another tab has signed in or out.
export async function recheck() {
	const now = await read();
	if (now && (now.name ?? null) !== (session.name ?? null)) {
		location.reload();
	}
}

export const forget = () => fetch(PATH, {method: "DELETE"});

// A pasted token may be surrounded by quotes, whitespace or characters that an HTTP header cannot hold.
export async function signIn(text) {
	const [token] = /\be[yw][\w-]+\.[\w-]+\.[\w-]+/.exec(text) ?? /troupe_[0-9a-z]*/i.exec(text) ?? [];
	if (!token) {
		throw new Error("That is not a token: tokens begin with troupe_.");
	}
	const response = await fetch(PATH, {method: "POST", headers: {Authorization: `Bearer ${token}`}})
		.catch(() => Promise.reject(new Error("The node does not respond.")));
	if (!response.ok) {
		throw new Error((await response.json()).error);
	}
	if (!(await read())?.name) {
		throw new Error("The token is valid, but this browser did not store the session cookie.");
	}
	location.reload();
}
