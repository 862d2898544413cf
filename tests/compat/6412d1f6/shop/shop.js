// As shop.py. This package passes over no stored field, so release 2 drops the coupon with an upcaster.
import { aggregate, processManager, projection, refuse, Refused, t, versions } from "troupe";
const release = Number(process.env.SHOP_RELEASE ?? 2);
const lines = t.array(t.object({ sku: t.string, quantity: t.int.default(1) }));
const speed = t.enum("slow", "fast").default("slow");
const placed = { customer: t.string, lines, speed, at: t.date, tip: t.bigint.optional() };
const withCoupon = { ...placed, coupon: t.string.default("WELCOME") };
const withoutCoupon = versions(withCoupon).next(placed, ({ coupon: _, ...rest }) => rest);
export const order = aggregate("ts_order", {
    state: { status: t.string.default("new"), lines: lines.default([]), notes: t.array(t.string).default([]) },
    commands: {
        Place: { customer: t.string, lines, speed },
        Confirm: {},
        Cancel: { reason: t.string },
        Snooze: { seconds: t.number },
        Remind: { text: t.string, ...(release === 3 ? { paper: t.string.optional() } : {}) },
        Mail: { url: t.string },
        Mailed: { ok: t.boolean, status: t.int },
    },
    events: {
        Placed: (release === 1 ? withCoupon : withoutCoupon),
        Confirmed: {},
        Cancelled: { reason: t.string },
        Reminded: { text: t.string },
        Mailed: { ok: t.boolean, status: t.int },
    },
    queries: { Status: {} },
    replies: { Place: { lines: t.int }, Status: { status: t.string } },
    decide: {
        Place({ status }, data, { emit, timeMs }) {
            if (status !== "new")
                refuse(`the order is ${status}`);
            emit("Placed", { ...data, at: new Date(timeMs), tip: 150n }, { tags: ["sales"] });
            return { lines: data.lines.length };
        },
        Confirm: (_, __, { timer }) => timer("remind", { days: 36500 }, "Remind", { text: "late" }).emit("Confirmed"),
        Cancel: (_, data, { clearTimer }) => clearTimer("remind").emit("Cancelled", data),
        Snooze: (_, { seconds }, { timer }) => timer("snooze", { seconds }, "Remind", { text: "snoozed" }),
        Remind: (_, { text }, { emit }) => emit("Reminded", { text }),
        Mail: (_, { url }, { id, effect }) => effect({ url, json: { order: id }, outcome: "Mailed" }),
        Mailed: (_, data, { emit }) => emit("Mailed", data),
    },
    evolve: {
        Placed(state, data) {
            state.status = "placed";
            state.lines = data.lines.map((line) => ({ ...line }));
        },
        Confirmed: (state) => (state.status = "confirmed"),
        Cancelled: (state) => (state.status = "cancelled"),
        Reminded: (state, { text }) => state.notes.push(text),
        Mailed: (state, { status }) => state.notes.push(`mail ${status}`),
    },
    answer: { Status: ({ status }) => ({ status }) },
});
export const stock = aggregate("ts_stock", {
    state: { available: t.int.default(0) },
    commands: { Add: { quantity: t.int }, Reserve: { quantity: t.int } },
    events: {
        Added: versions({ n: t.int }).next({ quantity: t.int }, ({ n }) => ({ quantity: n })),
        Reserved: { quantity: t.int },
    },
    decide: {
        Add: (_, data, { emit }) => emit("Added", data),
        Reserve({ available }, { quantity }, { emit }) {
            if (quantity > available)
                refuse(`only ${available} left`);
            emit("Reserved", { quantity });
        },
    },
    evolve: {
        Added: (state, { quantity }) => (state.available += quantity),
        Reserved: (state, { quantity }) => (state.available -= quantity),
    },
});
export const fulfilment = processManager("ts_fulfilment").on(order, {
    async Placed(data, { id, send }) {
        const reserved = [];
        try {
            for (const line of data.lines) {
                await send(stock, line.sku, "Reserve", { quantity: line.quantity });
                reserved.push(line);
                if (reserved.length === 2 && id.startsWith("half") && process.env.SHOP_HANG)
                    await new Promise(() => 0);
            }
            await send(order, id, "Confirm");
        }
        catch (error) {
            if (!(error instanceof Refused))
                throw error;
            await Promise.all(reserved.map(({ sku, quantity }) => send(stock, sku, "Add", { quantity })));
            await send(order, id, "Cancel", { reason: error.message });
        }
    },
});
export const history = projection("ts_history", {
    create: "CREATE TABLE history (id TEXT, seq INTEGER, event TEXT)",
    drop: "DROP TABLE history",
}).on(order, {
    Placed: (_, { id, seq, sql }) => sql `INSERT INTO history VALUES (${id}, ${seq}, 'Placed')`,
    Confirmed: (_, { id, seq, sql }) => sql `INSERT INTO history VALUES (${id}, ${seq}, 'Confirmed')`,
    Cancelled: (_, { id, seq, sql }) => sql `INSERT INTO history VALUES (${id}, ${seq}, 'Cancelled')`,
    Reminded: (_, { id, seq, sql }) => sql `INSERT INTO history VALUES (${id}, ${seq}, 'Reminded')`,
    Mailed: (_, { id, seq, sql }) => sql `INSERT INTO history VALUES (${id}, ${seq}, 'Mailed')`,
});
