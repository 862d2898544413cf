// As shop.py.
import { appendFileSync } from "node:fs";
import { aggregate, part, processManager, refuse, Refused, subscription, t } from "troupe";
const skus = t.array(t.string);
export const order = aggregate("ts_order", {
    state: {},
    commands: { Place: { skus }, Confirm: { receipt: t.string }, Cancel: { reason: t.string }, Ask: {}, Answer: {} },
    events: {
        Placed: { skus },
        Confirmed: { receipt: t.string },
        Cancelled: { reason: t.string },
        Asked: {},
        Answered: {},
    },
    decide: {
        Place: (_, data, { emit }) => emit("Placed", { skus: [...data.skus] }),
        Confirm: (_, data, { emit }) => emit("Confirmed", data),
        Cancel: (_, data, { emit }) => emit("Cancelled", data),
        Ask: (_, __, { emit }) => emit("Asked"),
        Answer: (_, __, { emit }) => emit("Answered"),
    },
    evolve: { Placed() { }, Confirmed() { }, Cancelled() { }, Asked() { }, Answered() { } },
});
export const stock = aggregate("ts_stock", {
    state: { available: t.boolean.default(false) },
    commands: { Add: {}, Reserve: { order: t.string } },
    events: { Added: {}, Reserved: { order: t.string } },
    decide: {
        Add: (_, __, { emit }) => emit("Added"),
        Reserve({ available }, data, { emit }) {
            if (!available)
                refuse("sold out");
            emit("Reserved", data);
        },
    },
    evolve: { Added: (state) => (state.available = true), Reserved() { } },
});
async function passPoint(id, ...points) {
    if (!process.env.SHOP_HANG || !points.includes(id))
        return;
    if (id === "failing" || id === "skipped")
        throw new Error("a defect");
    await new Promise(() => 0);
}
export const fulfilment = processManager("ts_fulfilment", { start: "now" }).on(order, {
    async Placed({ skus }, { id, send, step }) {
        let receipt;
        try {
            if (skus.length > 1)
                await send.together(skus.map((sku) => part(stock, sku, "Reserve", { order: id })));
            else
                await send(stock, skus[0], "Reserve", { order: id });
            await passPoint(id, "sent", "together", "skipped");
            receipt = await step("charge", async (key) => {
                const drawn = Math.random().toString(16).slice(2);
                appendFileSync("ts.charges", `${id} ${key} ${drawn}\n`);
                await passPoint(id, "charging");
                if (id === "declined")
                    refuse("no credit");
                return drawn;
            });
        }
        catch (error) {
            if (!(error instanceof Refused))
                throw error;
            await passPoint(id, "refused", "declined");
            await send(order, id, "Cancel", { reason: error.message });
            return;
        }
        await passPoint(id, "charged", "failing");
        await send(order, id, "Confirm", { receipt });
        await passPoint(id, "confirmed");
    },
    async Asked(_, { id, send }) {
        await send(order, id, "Answer");
    },
});
export const delivered = subscription("ts_delivered", [order], (events) => {
    appendFileSync("ts.delivered", events.map((event) => `${event.id} ${event.seq}\n`).join(""));
});
