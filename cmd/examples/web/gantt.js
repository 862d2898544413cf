// Rotations as rows of bars over time, on a canvas that is as large as what is seen of it: however
// many there are, only the visible ones are drawn. Times are minutes since 1970 (UTC).

const ROW = 26;
const HEAD = 26;
const STEPS = [15, 30, 60, 120, 180, 360, 720, 1440, 2880, 10080, 40320];
const DAY = 1440;

export class Gantt {
	// `choose` is called when a row was clicked, or stepped to by keys; `look` with the rows that are
	// drawn, each time.
	constructor(box, choose, look) {
		this.box = box;
		this.choose = choose;
		this.look = look;
		this.canvas = document.createElement("canvas");
		this.tall = document.createElement("div");
		this.tall.append(this.canvas);
		box.append(this.tall);
		this.context = this.canvas.getContext("2d", {alpha: false});
		this.rows = [];
		this.chosen = null;
		this.from = 0;
		this.scale = 0; // pixels a minute; 0: nothing was shown yet
		this.pointers = new Map();
		this.widths = new Map();
		this.listen();
	}

	// rows: [{label, legs: [{begin, end, name, route, twice}], gaps: [{begin, end, kind}]}]
	show(rows) {
		this.rows = rows;
		this.tall.style.height = `${HEAD + rows.length * ROW}px`;
		this.draw();
	}

	// ---- where in time ----
	span() {
		let begin = Infinity;
		let end = -Infinity;
		for (const row of this.rows) {
			if (row.legs.length > 0) {
				begin = Math.min(begin, row.legs[0].begin);
				end = Math.max(end, row.legs[row.legs.length - 1].end);
			}
		}
		return begin < end ? [begin, end] : null;
	}

	fit() {
		const span = this.span();
		if (span !== null) {
			const room = Math.max(this.width - this.labels, 50);
			this.scale = room / ((span[1] - span[0]) * 1.04);
			this.from = span[0] - (span[1] - span[0]) * 0.01;
			this.draw();
		}
	}

	// Keeps the minute under x where it is.
	zoom(factor, x = (this.width + this.labels) / 2) {
		const minute = this.from + (x - this.labels) / this.scale;
		this.scale = Math.min(Math.max(this.scale * factor, 0.005), 20);
		this.from = minute - (x - this.labels) / this.scale;
		this.draw();
	}

	pan(pixels) {
		this.from += pixels / this.scale;
		this.draw();
	}

	reveal(row, minute) {
		const index = this.rows.indexOf(row);
		const top = index * ROW;
		const room = this.height - HEAD;
		this.chosen = row;
		if (top < this.box.scrollTop || top + ROW > this.box.scrollTop + room) {
			this.box.scrollTop = top - room / 2;
		}
		const shown = (this.width - this.labels) / this.scale;
		if (minute !== undefined && (minute < this.from || minute > this.from + shown)) {
			this.from = minute - shown / 2;
		}
		this.draw();
	}

	// ---- drawing ----
	draw() {
		this.frame ??= requestAnimationFrame(() => {
			this.frame = null;
			this.paint();
		});
	}

	measure() {
		const ratio = devicePixelRatio;
		this.width = this.box.clientWidth;
		this.height = this.box.clientHeight;
		this.labels = this.width < 500 ? 78 : 104;
		this.canvas.width = this.width * ratio;
		this.canvas.height = this.height * ratio;
		this.canvas.style.width = `${this.width}px`;
		this.canvas.style.height = `${this.height}px`;
		this.context.scale(ratio, ratio);
		const style = getComputedStyle(this.box);
		this.colours = {};
		for (const name of ["raised", "ink", "quiet", "line", "bar", "bar-edge", "chosen", "break",
			"short", "twice"]) {
			this.colours[name] = style.getPropertyValue(`--${name}`);
		}
		this.draw();
	}

	paint() {
		const {context, colours, width, height} = this;
		if (this.scale === 0) {
			this.fit();
		}
		context.fillStyle = colours.raised;
		context.fillRect(0, 0, width, height);
		context.font = "11px system-ui, sans-serif";
		context.textBaseline = "middle";
		const first = Math.floor(this.box.scrollTop / ROW);
		const last = Math.min(this.rows.length, first + Math.ceil(height / ROW) + 1);
		this.paintTimes();
		for (let i = first; i < last; i++) {
			this.paintRow(this.rows[i], HEAD + i * ROW - this.box.scrollTop);
		}
		context.fillStyle = colours.raised;
		context.fillRect(0, 0, width, HEAD);
		this.paintHead();
		this.look(this.rows.slice(first, last));
	}

	times() {
		const step = STEPS.find((one) => one * this.scale >= 62) ?? 40320;
		const end = this.from + (this.width - this.labels) / this.scale;
		const times = [];
		for (let t = Math.ceil(this.from / step) * step; this.scale > 0 && t < end; t += step) {
			times.push([t, this.x(t)]);
		}
		return times;
	}

	x(minute) {
		return this.labels + (minute - this.from) * this.scale;
	}

	paintTimes() {
		const {context, colours} = this;
		context.fillStyle = colours.line;
		for (const [, x] of this.times()) {
			context.fillRect(Math.round(x), HEAD, 1, this.height);
		}
	}

	paintHead() {
		const {context, colours} = this;
		context.fillStyle = colours.line;
		context.fillRect(0, HEAD - 1, this.width, 1);
		for (const [t, x] of this.times()) {
			const midnight = t % DAY === 0;
			context.fillStyle = midnight ? colours.ink : colours.quiet;
			context.fillText(midnight ? date(t) : clock(t), x + 3, HEAD / 2);
		}
		context.fillStyle = colours.raised;
		context.fillRect(0, 0, this.labels, HEAD - 1);
		context.fillStyle = colours.quiet;
		context.fillText("UTC", 8, HEAD / 2);
	}

	paintRow(row, y) {
		const {context, colours, labels, width} = this;
		if (row === this.chosen) {
			context.fillStyle = colours.chosen;
			context.fillRect(0, y, width, ROW);
		}
		context.save();
		context.beginPath();
		context.rect(labels, y, width - labels, ROW);
		context.clip();
		for (const leg of row.legs) {
			this.paintLeg(leg, y);
		}
		for (const gap of row.gaps) {
			this.paintGap(gap, y);
		}
		context.restore();
		context.fillStyle = colours.ink;
		context.fillText(row.label, 8, y + ROW / 2, labels - 12);
	}

	paintLeg(leg, y) {
		const {context, colours} = this;
		const begin = this.x(leg.begin);
		const size = Math.max((leg.end - leg.begin) * this.scale - 1, 1);
		if (begin > this.width || begin + size < this.labels) {
			return;
		}
		context.fillStyle = size > 2 ? colours.bar : colours["bar-edge"];
		context.fillRect(begin, y + 4, size, ROW - 8);
		context.strokeStyle = leg.twice ? colours.twice : colours["bar-edge"];
		context.lineWidth = leg.twice ? 2 : 1;
		if (size > 2 || leg.twice) {
			context.strokeRect(begin + .5, y + 4.5, size - 1, ROW - 9);
		}
		const text = [`${leg.name} ${leg.route}`, leg.name].find((one) => this.wide(one) < size - 7);
		if (text !== undefined) {
			context.fillStyle = colours.ink;
			context.fillText(text, begin + 4, y + ROW / 2 + .5);
		}
	}

	// Measuring takes longer than drawing, and flights come again every day.
	wide(text) {
		let wide = this.widths.get(text);
		if (wide === undefined) {
			wide = this.context.measureText(text).width;
			this.widths.set(text, wide);
		}
		return wide;
	}

	// Told apart by shape too: a break goes through the middle, too short a time lies below.
	paintGap(gap, y) {
		const {context, colours} = this;
		const begin = this.x(gap.begin);
		const size = Math.max((gap.end - gap.begin) * this.scale, 3);
		if (begin > this.width || begin + size < this.labels) {
			return;
		}
		context.fillStyle = colours[gap.kind];
		if (gap.kind === "break") {
			context.fillRect(begin, y + ROW / 2 - 1, size, 2);
			context.fillRect(begin - 1, y + 3, 2, ROW - 6);
			context.fillRect(begin + size - 1, y + 3, 2, ROW - 6);
		} else {
			context.fillRect(begin, y + ROW - 6, size, 4);
		}
	}

	// ---- pointers and keys ----
	listen() {
		const {box} = this;
		new ResizeObserver(() => this.measure()).observe(box);
		matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => this.measure());
		box.addEventListener("scroll", () => this.draw(), {passive: true});
		box.addEventListener("wheel", (event) => this.onWheel(event), {passive: false});
		box.addEventListener("keydown", (event) => this.onKey(event));
		box.addEventListener("pointerdown", (event) => {
			this.pointers.set(event.pointerId, event.clientX);
			this.moved = 0;
		});
		box.addEventListener("pointermove", (event) => this.onMove(event));
		for (const name of ["pointerup", "pointercancel", "pointerleave"]) {
			box.addEventListener(name, (event) => this.pointers.delete(event.pointerId));
		}
		box.addEventListener("click", (event) => this.onClick(event));
	}

	onWheel(event) {
		const x = event.clientX - this.box.getBoundingClientRect().left;
		if (event.ctrlKey) {
			event.preventDefault();
			this.zoom(Math.exp(-event.deltaY / 200), x);
		} else if (event.shiftKey || Math.abs(event.deltaX) > Math.abs(event.deltaY)) {
			event.preventDefault();
			this.pan(event.deltaX || event.deltaY);
		}
	}

	// One pointer moves the time, two stretch it.
	onMove(event) {
		const before = this.pointers.get(event.pointerId);
		if (before === undefined) {
			return;
		}
		const left = this.box.getBoundingClientRect().left;
		const others = [...this.pointers].filter(([id]) => id !== event.pointerId);
		this.pointers.set(event.pointerId, event.clientX);
		this.moved += Math.abs(event.clientX - before);
		if (others.length === 0) {
			this.pan(before - event.clientX);
		} else {
			const fixed = others[0][1];
			const far = Math.max(Math.abs(event.clientX - fixed), 10);
			this.zoom(far / Math.max(Math.abs(before - fixed), 10), fixed - left);
		}
	}

	onClick(event) {
		const place = this.box.getBoundingClientRect();
		const y = event.clientY - place.top - this.box.clientTop - HEAD;
		const row = this.rows[Math.floor((y + this.box.scrollTop) / ROW)];
		if (y >= 0 && row !== undefined && this.moved < 5) {
			this.pick(row);
		}
	}

	pick(row) {
		this.reveal(row);
		this.choose();
	}

	step(by) {
		const index = this.rows.indexOf(this.chosen) + by;
		const row = this.rows[Math.min(Math.max(index, 0), this.rows.length - 1)];
		if (row !== undefined) {
			this.pick(row);
		}
	}

	onKey(event) {
		const keys = {
			ArrowDown: () => this.step(1),
			ArrowUp: () => this.step(-1),
			PageDown: () => this.step(Math.floor(this.height / ROW) - 2),
			PageUp: () => this.step(2 - Math.floor(this.height / ROW)),
			ArrowLeft: () => this.pan(-80),
			ArrowRight: () => this.pan(80),
			"+": () => this.zoom(1.5),
			"-": () => this.zoom(1 / 1.5),
			0: () => this.fit(),
		};
		if (keys[event.key] && !event.ctrlKey && !event.metaKey && !event.altKey) {
			event.preventDefault();
			keys[event.key]();
		}
	}
}

const iso = (minute) => new Date(minute * 60000).toISOString();
export const clock = (minute) => iso(minute).slice(11, 16);
export const date = (minute) =>
	new Date(minute * 60000).toLocaleDateString("en-GB",
		{weekday: "short", day: "numeric", month: "short", timeZone: "UTC"});
