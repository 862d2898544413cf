import { aggregate, refuse, t } from "troupe";

const line = t.object({ sku: t.string, quantity: t.int, price: t.int });
const cart = { customer: t.string, lines: t.array(line) };

export const order = aggregate("order", {
  state: { status: t.enum("new", "placed", "confirmed", "paid", "cancelled").default("new"), total: t.int.default(0) },
  commands: { Place: cart, Confirm: {}, Pay: { amount: t.int }, Cancel: { reason: t.string } },
  events: {
    Placed: { ...cart, total: t.int },
    Confirmed: {},
    Paid: { amount: t.int },
    Cancelled: { reason: t.string },
  },
  decide: {
    Place({ status }, { customer, lines }, { emit }) {
      if (status !== "new") refuse("the order is placed already");
      if (lines.length < 1 || lines.length > 400) refuse("needs 1 to 400 lines");
      if (lines.some((line) => line.quantity <= 0)) refuse("the quantity must be above 0");
      emit("Placed", { customer, lines, total: lines.reduce((sum, line) => sum + line.quantity * line.price, 0) });
    },
    Confirm: ({ status }, _, { emit }) => (status === "placed" ? emit("Confirmed") : refuse(`the order is ${status}`)),
    Pay({ status, total }, { amount }, { emit }) {
      if (status !== "confirmed") refuse(`the order is ${status}`);
      if (amount !== total) refuse(`the total is ${total}`);
      emit("Paid", { amount });
    },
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
    Cancelled: (state) => (state.status = "cancelled"),
  },
});
