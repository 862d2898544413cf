// The console's overview: the status of this node and of all nodes, the last hour, and the shards.
import {count, el} from "/common.js";
import {chart} from "/console-chart.js";
import {inWorkers, isRunning} from "/console-consumers.js";
import {badge, bytes, every, facts, get, lasting, link, onStatus, plural, redraw} from "/console-shared.js";

const SHARDS_LISTED = 8;
const sum = (list, name) => list?.reduce((all, one) => all + (one[name] ?? 0), 0);

function nodeFacts({store, memory, workers, consumers = [], workerTypes = [], uptimeMs}) {
	const ofKind = (kind) => consumers.filter((one) => one.kind === kind && !(inWorkers(one) && one.rebuilding));
	const [projections, processes] = [ofKind("projection"), ofKind("process")];
	const lagOf = (list) => lasting(Math.max(0, ...list.map((one) => one.lagMs ?? 0)));
	const halted = consumers.filter((one) => !isRunning(one)).length;
	const missing = workerTypes.filter((one) => one.workers === 0).length;
	return facts([
		["Up for", uptimeMs !== undefined && lasting(uptimeMs)],
		["Disk free", store && bytes(store.freeBytes), store?.spaceLow],
		["Store", store && bytes(store.diskBytes), store?.failed],
		[`Memory, of ${bytes(memory?.limitBytes || memory?.budgetBytes || 0)}`, memory && bytes(memory.residentBytes)],
		["Entities in memory", workers && count(sum(workers, "entities"))],
		["Views behind", projections.length > 0 && `${plural(sum(projections, "lagEvents"), "event")}, ${lagOf(projections)}`],
		["Process managers behind", processes.length > 0 && lagOf(processes)],
		["Consumers not running", halted > 0 && `${count(halted)} of ${count(consumers.length)}`, true],
		["Types without a worker", missing > 0 && `${count(missing)} of ${count(workerTypes.length)}`, true],
	]);
}

const isHeard = (nodes, number) => nodes.some((one) => one.node === number && one.reachable);
const nameOf = (nodes, number) => nodes.find((one) => one.node === number)?.name || `node ${number}`;

// Draws one node. Without a quorum there are no `groups` and counts, and `linked` (connected to this node) replaces
// `reachable`.
function nodeCard(one, groups, self) {
	const heard = one.node === self || (one.reachable ?? one.linked);
	const lag = groups && Math.max(0, ...groups.flatMap((group) => group.replicas)
		.filter((replica) => replica.node === one.node).map((replica) => replica.lag ?? 0));
	return el("li", {class: "card"},
		el("div", {class: "title"}, el("strong", null, one.name || `node ${one.node}`,
			one.node === self ? el("span", {class: "quiet"}, " this one") : null),
		badge(!heard ? "silent" : one.spaceLow ? "disk full" : one.sick ? "sick" : one.state,
			heard && one.state === "up" && !one.spaceLow && !one.sick)),
		groups ? facts([["Leads", count(one.leaders)], ["Holds", count(one.replicas)],
			["Behind", plural(lag, "record")], ["Silent for", !heard && one.heardMs > 0 && lasting(one.heardMs), true]]) : null);
}

// Returns a description of the shard's problem, or a falsy value if it is healthy.
function ailment(group, {nodes, replication}) {
	const copies = group.replicas.filter((replica) => replica.voter && isHeard(nodes, replica.node)).length;
	const wanted = Math.min(replication, nodes.filter((one) => one.state === "up").length);
	return !isHeard(nodes, group.leader) ? {kind: "lost", text: "without a leader"}
		: group.moving ? {kind: "weak", text: "moving"}
			: copies < wanted && {kind: "weak", text: `with ${copies} of ${wanted} replicas`};
}

function shardRow(group, {nodes}) {
	const name = (number, more = "") => el("span", {class: isHeard(nodes, number) ? "node" : "node bad"},
		number ? nameOf(nodes, number) + (isHeard(nodes, number) ? more : " silent") : "none");
	return el("tr", null, el("td", null, group.name), el("td", null, name(group.leader)),
		el("td", null, ...group.replicas.flatMap(({node, lag}) => [name(node, lag ? ` −${count(lag)}` : ""), " "])),
		el("td", {class: "number"}, count(group.commit ?? 0)));
}

const shardTable = (groups, cluster) => el("table", null,
	el("thead", null, el("tr", null, ...["Shard", "Leader", "Replicas and their lag"].map((title) => el("th", null, title)),
		el("th", {class: "number"}, "Records"))),
	el("tbody", null, ...groups.map((group) => shardRow(group, cluster))));

function shardMap(cluster) {
	const ills = cluster.groups.map((group) => ailment(group, cluster));
	const texts = ills.filter(Boolean).map(({text}) => text);
	const lost = cluster.groups.filter((group, i) => ills[i].kind === "lost");
	return [el("p", null, texts.length === 0 ? `All ${count(cluster.shards)} have a leader and all their replicas.`
		: `${[...new Set(texts)].map((text) => `${count(texts.filter((one) => one === text).length)} ${text}`).join(", ")}` +
			`, of ${count(cluster.shards)} shards and the meta group.`),
	el("div", {class: "shards", "aria-hidden": "true"}, ...ills.map((ill, i) => el("i", {class: ill.kind, title: cluster.groups[i].name}))),
	lost.length > 0 && shardTable(lost.slice(0, SHARDS_LISTED), cluster)];
}

function followCharts(place, signal) {
	const charts = new Map();
	const wrong = el("p", {class: "bad", hidden: true});
	place.before(wrong);
	every(5000, async () => {
		try {
			const history = await get("/v1/history");
			for (const series of history.series.filter(({values}) => values.some((value) => value !== null))) {
				if (!charts.has(series.name)) {
					charts.set(series.name, place.appendChild(chart()));
				}
				charts.get(series.name).draw(series, history);
			}
			wrong.textContent = "";
		} catch (error) {
			wrong.textContent = error.message;
		}
		wrong.hidden = !wrong.textContent;
	}, signal);
}

export function showNow(place, parameters, signal) {
	const own = el("div", {id: "figures", class: "card"});
	const nodes = el("ul", {id: "nodes", class: "cards"});
	const shards = el("div", {id: "shards"});
	const table = el("div");
	const all = el("details", {hidden: true, toggle: () => draw()}, el("summary", null, "Every shard"), table);
	const charts = el("div", {id: "charts", class: "charts"});
	let status, cluster, why;
	function draw() {
		redraw(own, status && nodeFacts(status));
		redraw(nodes, ...((cluster ?? status)?.nodes ?? []).map((one) => nodeCard(one, cluster?.groups, status?.node)));
		redraw(shards, ...cluster ? shardMap(cluster) : [why && el("p", {class: "bad"}, `Cannot load the cluster's status: ${why}`)]);
		redraw(table, cluster && all.open && shardTable(cluster.groups, cluster));
		all.hidden = !cluster;
	}
	place.append(el("h1", {class: "unseen"}, "Now"), own,
		el("p", null, el("a", {id: "usage", href: link("usage")}, "What takes this node's disk")), el("h2", null, "Nodes"), nodes,
		el("h2", null, "Shards"), shards, all, el("h2", null, "The last hour of this node"), charts);
	onStatus((heard) => {
		status = heard;
		draw();
	}, signal);
	every(2000, async () => {
		cluster = await get("/v1/cluster").catch((error) => void (why = error.message));
		draw();
	}, signal);
	followCharts(charts, signal);
}
