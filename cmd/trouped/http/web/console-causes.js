// Links an event to its causes and its consequences. An event's `dependsOn` names the records that caused it, as SHARD:OFFSET.
// The view `event` leads to the event at such a position. In its URL: at=SHARD:OFFSET, of=TYPE/ID if that is known.
import {count, el} from "/common.js";
import {may, serves} from "/session.js";
import {button, entityOf, get, link, moment, plural, redraw} from "/console-shared.js";

const CAUSES = 5;
const SCANNED = 200; // events of each shard, in one search
const AT_ONCE = 4; // requests
const CLOCKS_MS = 2000; // by how much the clocks of two nodes may differ

const nameOf = ({type, id}) => `${type}/${id}`;
const causesOf = (event) => event.dependsOn?.split(",") ?? [];
const labelled = (label, rows) => rows.length > 0 ? [el("span", {class: "when"}, label), el("ul", null, ...rows)] : [];
const eventLink = (event) => el("a", {href: link("entity", {of: nameOf(event), at: event.seq})}, `${nameOf(event)} #${event.seq} ${event.event}`);

// Returns the first event of the log record at SHARD:OFFSET, or undefined if the record has no event or was removed.
async function eventAt(position, {type, id} = {}) {
	const [shard, offset] = position.split(":");
	const {events: [event]} = await get("/v1/feed", {shard, offset, type, id, limit: 1});
	return String(event?.offset) === offset ? event : undefined;
}

// Links to the entity's event at a position, or else to the entity.
export const recordLink = (entity, position, text = entity) => !serves("v1") || !may(`events ${entity}`) || entity.startsWith("$") ? text
	: el("a", {href: position && may(`feed ${entity}`) ? link("event", {at: position, of: entity}) : link("entity", {of: entity})}, text);

export async function showEvent(place, {at = "", of}, signal) {
	if (!/^\d+:[1-9]\d*$/.test(at)) {
		throw new Error(`Expected a position as SHARD:OFFSET, found “${at}”.`);
	}
	const event = await eventAt(at, entityOf(of));
	if (!event && !of) {
		throw new Error(`There is no event at ${at}.`);
	}
	if (!signal.aborted) {
		location.replace(link("entity", event ? {of: nameOf(event), at: event.seq} : {of}));
	}
}

async function causeRows(event) {
	const positions = causesOf(event);
	const rows = await Promise.all(positions.slice(0, CAUSES).map(async (position) => {
		const cause = may("feed */*") && await eventAt(position).catch(() => undefined);
		return el("li", null, cause ? eventLink(cause) : `the record at ${position}`);
	}));
	return positions.length > CAUSES ? [...rows, el("li", null, `${count(positions.length - CAUSES)} more; see the full event`)] : rows;
}

// Returns a function that searches the feed for events which depend on `event`, starting at its time. Each call reads
// on, and returns {found, read, untilMs}. All shards are read up to `untilMs`, which is undefined at the feed's end.
function searcher(event) {
	const position = `${event.shard}:${event.offset}`;
	const found = new Map();
	let shards, read = 0;
	async function scan(one) {
		const from = one.position ? {position: one.position} : {time: new Date(Math.max(1, event.timeMs - CLOCKS_MS)).toJSON()};
		const page = await get("/v1/feed", {shard: one.shard, ...from, limit: SCANNED});
		page.events.filter((each) => causesOf(each).includes(position)).forEach((each) => found.set(`${nameOf(each)} ${each.seq}`, each));
		read += page.events.length;
		Object.assign(one, {position: page.position, more: page.more, untilMs: page.events.at(-1)?.timeMs ?? one.untilMs});
	}
	return async () => {
		shards ??= (await get("/v1/feed", {position: "end", limit: 1})).position.split(".").slice(1)
			.map((part, shard) => ({shard, more: true, untilMs: event.timeMs}));
		const left = shards.filter(({more}) => more);
		await Promise.all(Array.from({length: AT_ONCE}, async () => {
			while (left.length > 0) {
				await scan(left.pop());
			}
		}));
		const open = shards.filter(({more}) => more);
		return {found: [...found.values()].sort((a, b) => a.timeMs - b.timeMs), read,
			untilMs: open.length > 0 ? Math.min(...open.map(({untilMs}) => untilMs)) : undefined};
	};
}

// Builds the button that searches the feed for an event's consequences. A saga's run that has ended without a result is
// not stored, so only the feed shows its commands.
function searchPart(event) {
	const search = searcher(event);
	const list = el("div", {id: "consequences"});
	const said = el("p", {id: "searched", role: "status", class: "quiet"});
	let busy = false;
	const start = button("Search for its consequences", async () => {
		if (busy) {
			return;
		}
		busy = true;
		said.textContent = "Searching…";
		try {
			const {found, read, untilMs} = await search();
			redraw(list, ...labelled("Consequences", found.map((each) => el("li", null, eventLink(each)))));
			redraw(said, `Found ${plural(found.length, "event")} among ${count(read)}. `,
				...untilMs === undefined ? ["The search has reached the end of the feed."]
					: ["The search has stopped at ", moment(untilMs), "; later events may depend on it too."]);
			start.textContent = "Search further";
			start.hidden = untilMs === undefined;
		} catch (error) {
			said.textContent = `The search has stopped: ${error.message}`;
		}
		busy = false;
	}, {id: "search-consequences", class: "plain"});
	return [list, said, start];
}

// `runs` resolves with the runs of the event's entity.
export function causesAndConsequences(event, runs) {
	const [causes, commands] = [el("div", {id: "causes"}), el("div", {id: "commands"})];
	const fill = (place, label, rows) => place.append(...labelled(label, rows));
	causeRows(event).then((rows) => fill(causes, "Caused by", rows));
	runs.then((all) => fill(commands, "Led to", all.filter(({seq}) => seq === event.seq).flatMap(({process, operations}) =>
		operations.filter(({kind, state}) => kind === "command" && state === "ok").map((op) =>
			el("li", null, recordLink(nameOf(op), op.position, `${op.name} to ${nameOf(op)}`), el("span", {class: "quiet"}, ` by ${process}`))))));
	return el("div", {class: "causes"}, causes, commands, ...may("feed */*") ? searchPart(event) : []);
}
