// One series of /v1/history as a line. A finger, the mouse or the arrow keys read a value off it.
import {el} from "/common.js";
import {bytes, lasting, roughly} from "/console-shared.js";

const LEAST_STEPS = 7; // the x axis has at least this many steps, so that a short series is not stretched

function svg(name, attributes, ...children) {
	const element = document.createElementNS("http://www.w3.org/2000/svg", name);
	Object.entries(attributes).forEach(([key, value]) => element.setAttribute(key, value));
	element.append(...children);
	return element;
}

const valueText = (value, unit) => value === null ? "no value"
	: unit === "bytes" ? bytes(value) : unit === "ms" ? lasting(value)
		: `${roughly(Math.round(value * 100) / 100)}${unit.startsWith("/") ? "" : " "}${unit}`.trim();
const clock = (ms, timeStyle) => new Date(ms).toLocaleTimeString("en-GB", {timeStyle});

// Returns the SVG path of a series. A null value leaves a gap, and a value between two gaps becomes a dot.
const lineOf = (values, x, y) => values.map((value, i) => value === null ? ""
	: (values[i - 1] ?? null) === null ? `M${x(i)} ${y(value)}h0` : `L${x(i)} ${y(value)}`).join("");

// Returns the element of a chart. Its method draw(series, history) updates the chart.
export function chart() {
	const [title, reading, from, most] = ["span", "b", "span", "span"].map((name) => el(name));
	const [line, cursor] = ["line", "cursor"].map((name) => svg("path", {class: name}));
	const picture = svg("svg", {viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": "true"}, cursor, line);
	let series, history, steps;
	let back = null; // how many steps before the end the cursor is; null shows the newest value
	const x = (i) => (100 - (series.values.length - 1 - i) * 100 / (steps - 1)).toFixed(2);
	function read(wanted) {
		const last = series.values.length - 1;
		back = wanted === null ? null : Math.max(0, Math.min(last, wanted));
		const i = back === null ? series.values.findLastIndex((value, k) => value !== null && k >= last - 1) : last - back;
		reading.textContent = valueText(series.values[i] ?? null, series.unit) +
			(back === null ? "" : ` at ${clock(history.endMs - back * history.stepMs, "medium")}`);
		cursor.setAttribute("d", back === null ? "" : `M${x(i)} 0V100`);
		Object.assign(element, {ariaValueMin: 0, ariaValueMax: last, ariaValueNow: last - (back ?? 0),
			ariaValueText: reading.textContent});
	}
	function point({clientX}) {
		const {right, width} = picture.getBoundingClientRect();
		read(Math.round((right - clientX) / width * (steps - 1)));
	}
	function keydown(event) {
		const by = {ArrowLeft: 1, ArrowRight: -1, Home: Infinity, End: -Infinity}[event.key];
		if (by) {
			event.preventDefault();
			read((back ?? 0) + by);
		}
	}
	const element = el("div", {class: "card chart", role: "slider", tabindex: 0, keydown, pointerdown: point,
		pointermove: point, blur: () => read(null), mouseleave: () => read(null)},
	title, reading, picture, el("div", {class: "axis"}, from, most));
	element.draw = (newSeries, newHistory) => {
		[series, history] = [newSeries, newHistory];
		steps = Math.max(LEAST_STEPS, series.values.length);
		const known = series.values.filter((value) => value !== null);
		const [low, top] = [Math.min(0, ...known), Math.max(...known)];
		line.setAttribute("d", lineOf(series.values, x, (value) => (96 - 92 * (value - low) / (top - low || 1)).toFixed(1)));
		element.ariaLabel = title.textContent = series.title;
		from.textContent = `since ${clock(history.endMs - (steps - 1) * history.stepMs, "short")}`;
		most.textContent = `max ${valueText(top, series.unit)}`;
		read(back);
	};
	return element;
}
