import * as restate from "@restatedev/restate-sdk";

type Line = { sku: string; quantity: number; price: number };
type Status = "placed" | "confirmed" | "paid" | "cancelled";
type State = { status: Status; customer: string; lines: Line[]; total: number; reason: string };
type Context = restate.ObjectContext<State>;

function refuse(reason: string): never {
  throw new restate.TerminalError(reason, { errorCode: 409 });
}

async function expect(ctx: Context, wanted: Status | "new") {
  const status = (await ctx.get("status")) ?? "new";
  if (status !== wanted) refuse(`the order is ${status}`);
}

export const order = restate.object({
  name: "order",
  handlers: {
    async place(ctx: Context, { customer, lines }: { customer: string; lines: Line[] }) {
      await expect(ctx, "new");
      if (lines.length < 1 || lines.length > 400) refuse("needs 1 to 400 lines");
      if (lines.some((line) => line.quantity <= 0)) refuse("the quantity must be above 0");
      const total = lines.reduce((sum, line) => sum + line.quantity * line.price, 0);
      ctx.set("customer", customer);
      ctx.set("lines", lines);
      ctx.set("total", total);
      ctx.set("status", "placed");
    },
    async confirm(ctx: Context) {
      await expect(ctx, "placed");
      ctx.set("status", "confirmed");
    },
    async pay(ctx: Context, { amount }: { amount: number }) {
      await expect(ctx, "confirmed");
      const total = await ctx.get("total");
      if (amount !== total) refuse(`the total is ${total}`);
      ctx.set("status", "paid");
    },
    async cancel(ctx: Context, { reason }: { reason: string }) {
      await expect(ctx, "placed");
      ctx.set("reason", reason);
      ctx.set("status", "cancelled");
    },
  },
});
