// A CommonJS project under Jest, which transforms nothing in node_modules.
import { BadRequest, Client, aggregate, work } from "troupe";
import { given } from "troupe/testing";
import { z } from "zod";

const Amount = z.object({ n: z.int().positive(), at: z.date().optional() });
const counter = aggregate("jest-counter", {
  state: z.object({ total: z.int().default(0) }),
  commands: { Add: Amount },
  events: { Added: Amount },
  decide: { Add: (_, amount, { emit }) => emit("Added", amount) },
  evolve: { Added: (state, { n }) => ({ total: state.total + n }) },
});

test("the test kit", () => {
  given(counter).when("Add", { n: 2, at: new Date() }).hasState({ total: 2 });
});

test("a worker and a client", async () => {
  const [ending, client] = [new AbortController(), new Client()];
  const worker = work([counter], { signal: ending.signal, patienceMs: 120_000 });
  try {
    await worker.ready;
    await client.send(counter, "a", "Add", { n: 2, at: new Date() });
    await expect(client.send(counter.name, "a", "Add", { n: 0 })).rejects.toBeInstanceOf(BadRequest);
    expect((await client.state(counter, "a")).state).toEqual({ total: 2 });
  } finally {
    ending.abort();
    await worker;
    client.close();
  }
});
