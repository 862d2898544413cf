// The account as a virtual object of Restate. It prints its port.
// It keeps only the balance, where Troupe keeps every event: less work, never more.
import { createServer } from "node:http2";
import { createEndpointHandler, object, TerminalError } from "@restatedev/restate-sdk";

// Their SDK uses this, which Node.js has from 22 on.
Promise.withResolvers ??= () => {
  const made = {};
  made.promise = new Promise((resolve, reject) => Object.assign(made, { resolve, reject }));
  return made;
};

const account = object({
  name: "account",
  handlers: {
    async Open(ctx) {
      if ((await ctx.get("balance")) !== null) throw new TerminalError("account is open already");
      ctx.set("balance", 0);
      return { balance: 0 };
    },
    async Deposit(ctx, { amount, ref }) {
      const before = await ctx.get("balance");
      if (before === null) throw new TerminalError("account is not open");
      if (!(amount > 0)) throw new TerminalError("amount must be above 0");
      if (Buffer.byteLength(ref) > 1024) throw new TerminalError("ref is longer than 1024 bytes");
      const balance = before + amount;
      if (!Number.isSafeInteger(balance)) throw new TerminalError("balance would be too large");
      ctx.set("balance", balance);
      return { balance };
    },
  },
});

// One request and one response a call cost a little less than a stream, and these handlers never wait.
const server = createServer(createEndpointHandler({ services: [account], bidirectional: false }));
server.listen(0, "127.0.0.1", () => console.log(server.address().port));
