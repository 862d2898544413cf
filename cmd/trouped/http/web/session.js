// Signing in: who is signed in, and their permissions. The token is kept in an HttpOnly cookie.

const PATH = "/.troupe/session";
const ANYBODY = {name: null, required: false, routes: ["application", "v1", "operations", "pages", "examples"]};

// Nothing: the node does not answer, or cannot say it now.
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

// A right's parts: command, TYPE, ID, NAME. What it leaves out stands for all.
const parts = (right) => right.split(" ").flatMap((part, i) => i === 1 ? part.split(/\/(.*)/s, 2) : part);
const covers = (given, wanted) =>
	wanted === "?" || given === wanted || (given.endsWith("*") && wanted.startsWith(given.slice(0, -1)));

// may("command account/bob Deposit"). * asks for all of them, ? for any one.
export function may(right) {
	const wanted = parts(right);
	return (!session.required && !session.name) || session.may.map(parts).some((given) =>
		wanted.every((part, i) => covers(given[i] ?? "*", part)));
}

// Begins the page anew when its token has stopped counting, or another tab has signed in or out.
export async function recheck() {
	const now = await read();
	if (now && (now.name ?? null) !== (session.name ?? null)) {
		location.reload();
	}
}

export const forget = () => fetch(PATH, {method: "DELETE"});

// What is pasted may have quotes, whitespace and more around it, which no header can hold.
export async function signIn(text) {
	const [token] = /troupe_[0-9a-z]*/i.exec(text) ?? [];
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
