// The console's view of what takes this node's disk, by part of the store, by type and by view,
// and of how far the node has come with sweeps.
import {count, el} from "/common.js";
import {button, bytes, facts, getPrintable, go, link, onStatus, redraw} from "/console-shared.js";

const share = (part, all) => `${(all ? 100 * part / all : 0).toFixed(1)} %`;

// The first column is a name, and the others are numbers. A phone shows only the first three.
const row = (tag, cells) => el("tr", null, ...cells.map((cell, i) => el(tag, {class: i > 0 ? "number" : null}, cell)));
const table = (id, titles, rows) => el("table", {id, class: "usage"},
	el("thead", null, row("th", titles)), el("tbody", null, ...rows.map((cells) => row("td", cells))));

const storeSection = (usage) => [
	facts([["Store", bytes(usage.storeBytes)], ["Free", bytes(usage.freeBytes), usage.freeBytes < usage.reserveBytes],
		["Reserve", bytes(usage.reserveBytes)], ["Shards", `${count(usage.shards)} of ${count(usage.shardCount)}`]]),
	el("h2", null, "By part of the store"),
	table("parts", ["Part", "On disk", "Share"],
		Object.entries(usage.parts).map(([name, size]) => [name, bytes(size), share(size, usage.storeBytes)]))];

function typeSection({types, complete, counted, records}) {
	const all = types.reduce((sum, type) => sum + type.bytes, 0);
	return [el("h2", null, "By type"),
		el("p", {id: "counted", class: "quiet"}, complete ? `All ${count(records)} records are counted.`
			: `Counting: ${count(counted)} of ${count(records)} records so far.`),
		table("types", ["Type", "Uncompressed", "Share", "Entities", "Events", "Records"], types.map((type) =>
			[type.type, bytes(type.bytes), share(type.bytes, all), count(type.entities), count(type.events), count(type.records)]))];
}

const viewSection = (views) => [
	el("h2", null, "By view"),
	el("p", {class: "quiet"}, views[0].local ? "The views are SQLite files on this node." : "The views are in PostgreSQL."),
	table("views", ["View", "Live", "Old", "Rebuild", "Other clusters"], views.map((view) =>
		[el("a", {href: link("projection", {name: view.name})}, view.name),
			...[view.bytes, view.oldBytes, view.rebuildBytes, view.otherBytes].map(bytes)]))];

function sweepSection({store, threads}) {
	const missed = threads.reduce((sum, thread) => sum + thread.sweepsMissed, 0);
	return [el("h2", null, "Sweeps"),
		facts([["Replicas sweeping", count(store.sweeping)], ["Stalled", store.sweepStall || null, true],
			["Entities left alone", count(missed), missed > 0]])];
}

export async function showUsage(place, parameters, signal) {
	const body = el("div"), sweeps = el("div", {id: "sweeps"});
	place.append(el("div", {class: "title"}, el("h1", null, "Disk usage"), button("Refresh", () => go(link("usage")), {id: "refresh"})), body, sweeps);
	onStatus((status) => redraw(sweeps, ...status?.store ? sweepSection(status) : []), signal);
	// Each call counts one more slice of the records, so leaving the view stops the count.
	for (let usage; !usage?.complete && !signal.aborted;) {
		usage = await getPrintable("/v1/cluster/usage");
		redraw(body, ...usage.types ? [...storeSection(usage), ...typeSection(usage)] : [],
			...usage.views?.length > 0 ? viewSection(usage.views) : []);
	}
}
