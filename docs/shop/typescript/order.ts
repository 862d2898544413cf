import { aggregate, refuse, t } from "troupe";

const line = t.object({ sku: t.string, quantity: t.int, price: t.int });
const cart = { customer: t.string, lines: t.array(line) };
const stage = t.enum("new", "placed", "confirmed", "paid", "shipped", "cancelled");
const mail = (order: string, kind: string) => ({ url: "https://mail.example/send", json: { order, kind } });

export const order = aggregate("order", {
  state: { status: stage.default("new"), total: t.int.default(0) },
  commands: { Place: cart, Confirm: {}, Remind: {}, Pay: { amount: t.int }, Ship: {}, Cancel: { reason: t.string } },
  events: {
    Placed: { ...cart, total: t.int },
    Confirmed: {},
    Paid: { amount: t.int },
    Shipped: {},
    Cancelled: { reason: t.string },
  },
  decide: {
    Place({ status }, { customer, lines }, { emit }) {
      if (status !== "new") refuse("the order is placed already");
      if (lines.length < 1 || lines.length > 400) refuse("needs 1 to 400 lines");
      if (lines.some((line) => line.quantity <= 0)) refuse("the quantity must be above 0");
      emit("Placed", { customer, lines, total: lines.reduce((sum, line) => sum + line.quantity * line.price, 0) });
    },
    Confirm: ({ status }, _, { timer }) =>
      status === "placed" ? timer("remind", { days: 3 }, "Remind").emit("Confirmed") : refuse(`the order is ${status}`),
    Remind: (_, __, { id, effect }) => effect(mail(id, "reminder")),
    Pay({ status, total }, { amount }, { clearTimer }) {
      if (status !== "confirmed") refuse(`the order is ${status}`);
      if (amount !== total) refuse(`the total is ${total}`);
      clearTimer("remind").emit("Paid", { amount });
    },
    Ship: ({ status }, _, { id, effect }) =>
      status === "paid" ? effect(mail(id, "shipped")).emit("Shipped") : refuse(`the order is ${status}`),
    Cancel: ({ status }, why, { emit }) =>
      status === "placed" ? emit("Cancelled", why) : refuse(`the order is ${status}`),
  },
  evolve: {
    Placed(state, { total }) {
      state.status = "placed";
      state.total = total;
    },
    Confirmed: (state) => (state.status = "confirmed"),
    Paid: (state) => (state.status = "paid"),
    Shipped: (state) => (state.status = "shipped"),
    Cancelled: (state) => (state.status = "cancelled"),
  },
});
