// The saga as a service of Restate, whose two commands are calls to virtual objects. It prints its port.
// The objects keep only a number, where Troupe keeps every event: less work, never more.
import { createServer } from "node:http2";
import { createEndpointHandler, object, service } from "@restatedev/restate-sdk";

// Their SDK uses this, which Node.js has from 22 on.
Promise.withResolvers ??= () => {
  const made = {};
  made.promise = new Promise((resolve, reject) => Object.assign(made, { resolve, reject }));
  return made;
};

const wallets = object({
  name: "wallet",
  handlers: { Charge: async (ctx, amount) => ctx.set("spent", ((await ctx.get("spent")) ?? 0) + amount) },
});

const orders = object({ name: "order", handlers: { Confirm: async (ctx, _receipt) => ctx.set("confirmed", 1) } });

const checkout = service({
  name: "checkout",
  handlers: {
    async Run(ctx, { order, wallet }) {
      await ctx.objectClient(wallets, wallet).Charge(1);
      const receipt = await ctx.run("receipt", () => `receipt-${order}`);
      await ctx.objectClient(orders, order).Confirm(receipt);
    },
  },
});

// With a stream in both directions, the saga is not suspended and replayed at each await.
const server = createServer(createEndpointHandler({ services: [wallets, orders, checkout], bidirectional: true }));
server.listen(0, "127.0.0.1", () => console.log(server.address().port));
