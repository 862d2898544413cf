// The TypeScript client's caller for tests/integration/routing.py; accounts.c says what it does.
import { createInterface } from "node:readline";
import { Client } from "../../build/typescript/node_modules/troupe/dist/index.js";

const [url, prefix] = process.argv.slice(2);
const client = new Client({ nodes: url, timeoutMs: 60_000 });
for await (const name of createInterface({ input: process.stdin })) {
  const sent = Array.from({ length: name === "Open" ? 24 : 96 }, (_, i) =>
    client.send("account", `${prefix}${i % 24}`, name, name === "Open" ? {} : { amount: 1 }),
  );
  console.log((await Promise.all(sent)).map(({ seq }) => seq).join(" "));
}
