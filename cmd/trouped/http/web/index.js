// The start page: what this node is and its status, refreshed every two seconds.
import {ask, at, count, el, mayRead, showWhatIsThere, time} from "/common.js";
import {may, serves, session} from "/session.js";

// The example commands, each as curl's options, the path, and the permission that the request needs.
const COMMANDS = [
	[`--json '{"subject": "milk", "body": "2 l"}' `, "/notes", "command notebook/notes CreateNote"],
	["", "/notes", "view notes/*"],
	["-X POST ", "/accounts", "command account/* Open"],
	["-N -H 'Accept: text/event-stream' ", "/v1/feed", "feed ?/?"],
	["", "/v1/cluster", session.name && "status"],
];

function nodeRow(node) {
	const good = node.state === "up" && node.reachable;
	return el("tr", null, el("td", null, node.name || `node ${node.node}`),
		el("td", {class: good ? "good" : "bad"}, good ? "up" : node.reachable ? node.state : "silent"),
		el("td", {class: "number"}, count(node.leaders)),
		el("td", {class: "number"}, count(node.replicas)),
		el("td", null, node.rpc));
}

function viewRow(view) {
	return el("tr", null, el("td", null, view.name),
		el("td", {class: view.state === "running" ? "good" : "bad"}, view.state),
		el("td", {class: "number"}, view.lagEvents === null ? "?" : count(view.lagEvents)));
}

async function showState() {
	try {
		const status = await ask("GET", "/v1/status");
		const [gravest, ...others] = status.attention ?? [];
		at("alert").hidden = !gravest;
		at("alert").textContent = others.length > 0 ? `The gravest of ${count(others.length + 1)} alerts: ${gravest}` : gravest ?? "";
		const cluster = await ask("GET", "/v1/cluster");
		const silent = cluster.nodes.filter((node) => !node.reachable).length;
		at("state").textContent = silent === 0
			? `${count(cluster.shards)} shards, ${count(status.store.records)} records written here since it started.`
			: `${silent} of ${cluster.nodes.length} nodes cannot be reached.`;
		at("nodes").replaceChildren(...cluster.nodes.map(nodeRow));
		at("views").replaceChildren(...(status.consumers ?? []).filter(({kind}) => kind === "projection")
			.sort((a, b) => (b.runsIn === "worker") - (a.runsIn === "worker")).map(viewRow));
	} catch (error) {
		at("state").textContent = error.message;
	}
	setTimeout(showState, 2000);
}

function showCommands(paths) {
	const curl = session.name ? 'curl --oauth2-bearer "$TROUPE_TOKEN" ' : "curl ";
	const lines = COMMANDS.filter(([, path, right]) => right && path in paths && may(right))
		.map(([options, path]) => curl + options + location.origin + path);
	const trust = location.protocol === "https:" ? ["export CURL_CA_BUNDLE=ca.pem  # this node's CA certificate"] : [];
	at("curl").textContent = [...trust, ...lines].join("\n");
	at("terminal").hidden = lines.length === 0;
}

// The user's own types come first. Applications without a page have at least routes.
async function showApplications() {
	const {paths} = await ask("GET", "/openapi.json");
	const withPages = new Set(["troupe", ...showWhatIsThere(paths)]);
	showCommands(paths);
	const routes = Object.values(paths).flatMap(Object.values);
	const card = (href, name, text) => el("li", null, el("a", {class: "card", href}, el("strong", null, name), ` ${text}`));
	const isOffered = (name) => mayRead(name) || may(`command ${name}/? ?`) || may(`query ${name}/? ?`);
	const calls = routes.filter((route) => ["worker", "module"].includes(route["x-troupe-source"]))
		.map((route) => route.operationId.split("."));
	for (const type of new Set(calls.map((call) => call[1]).filter(isOffered))) {
		const names = calls.filter((call) => call[1] === type).map((call) => call[2]);
		at("own").append(card(`/console.html#send?type=${type}`, type, names.slice(0, 8).join(", ") + (names.length > 8 ? ", …" : "")));
	}
	const examples = new Set(routes.filter((route) => route["x-troupe-source"] === "example").map((route) => route.tags[0]));
	// An example that has lost a type to a worker has no routes of its own, but its other types keep theirs under /v1.
	const isShown = (route) => route["x-troupe-source"] !== "worker"
		&& !(serves("examples") && route["x-troupe-source"] === "example" && /^(send|query)\./.test(route.operationId));
	for (const name of new Set(routes.filter(isShown).map((route) => route.tags[0]))) {
		if (!withPages.has(name) && isOffered(name)) {
			at(examples.has(name) ? "applications" : "own").append(card(`/routes.html#${name}`, name, "Has HTTP routes, but no page."));
		}
	}
	at("yours").hidden = at("examples").hidden = at("own").children.length === 0;
	at("built-in").hidden = at("applications").children.length === 0;
}

function showRights() {
	const rights = session.rights.flatMap((right, i) => [i > 0 ? ", " : "", el("code", null, right)]);
	at("rights").querySelector("p").append(el("strong", null, session.name), " may: ", ...rights,
		session.expiresMs > 0 ? `. It expires at ${time(session.expiresMs)}.` : ".");
	at("rights").hidden = false;
}

showApplications();
if (session.name) {
	showRights();
}
if (serves("operations") && may("status")) {
	at("operations").hidden = false;
	showState();
}
