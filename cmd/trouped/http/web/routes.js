// Lists all HTTP routes, grouped by application, from /openapi.json.
import {ask, at, el, mayRead, showWhatIsThere} from "/common.js";
import {may} from "/session.js";

const {paths, components} = await ask("GET", "/openapi.json");

function fieldsOf(body) {
	const schema = Object.values(body?.content ?? {})[0]?.schema;
	const found = schema?.$ref ? components.schemas[schema.$ref.split("/").at(-1)] : schema;
	return Object.keys(found?.properties ?? {});
}

function answers(path, application) {
	return application !== "troupe" ? mayRead(application)
		: path === "/v1/feed" ? may("feed ?/?")
		: path === "/v1/find" ? may("events ?/?")
		: !/^\/(v1|metrics)\b/.test(path) || may("status");
}

function row(path, method, route) {
	const opens = method === "get" && !path.includes("{") && answers(path, route.tags[0]);
	const parameters = (route.parameters ?? []).filter((one) => one.in === "query");
	const fields = fieldsOf(route.requestBody).concat(parameters.map((one) => `?${one.name}`));
	return el("li", null, el("code", null, `${method.toUpperCase()} `,
		opens ? el("a", {href: path}, path) : path),
		el("div", null, route.summary, " ", el("span", {class: "quiet"}, fields.join(", "))));
}

showWhatIsThere(paths);
const lists = new Map();
const ranks = new Map(); // The user's applications come first, then the examples, then what every node has.
for (const [path, methods] of Object.entries(paths)) {
	for (const [method, route] of Object.entries(methods).filter(([, one]) => !one.deprecated)) {
		const [name] = route.tags;
		lists.set(name, [...lists.get(name) ?? [], row(path, method, route)]);
		ranks.set(name, name === "troupe" ? 2 : Number(route["x-troupe-source"] === "example"));
	}
}
const names = [...lists.keys()].sort((a, b) => ranks.get(a) - ranks.get(b) || (a < b ? -1 : 1));
at("routes").append(...names.flatMap((name) => [
	el("h2", {id: name}, name === "troupe" ? "built-in routes" : name),
	el("ul", {class: "list routes"}, ...lists.get(name)),
]));
