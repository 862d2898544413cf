// The examples of the pages on aggregates, clients, transactions, unique values, metadata, upcasting and tests.
import assert from "node:assert/strict";
import { aggregate, type Client, part, refusal, refuse, Refused, t, unique, versions } from "troupe";
import { given, startNode, together } from "troupe/testing";

export const stock = aggregate("stock", {
  state: { available: t.int.default(0) },
  commands: { Add: { quantity: t.int }, Reserve: { quantity: t.int } },
  events: { Added: { quantity: t.int }, Reserved: { quantity: t.int } },
  queries: { Left: {} },
  decide: {
    Add(_, { quantity }, { emit }) {
      if (quantity <= 0) refuse("a quantity must be positive");
      emit("Added", { quantity });
    },
    Reserve({ available }, { quantity }, { emit }) {
      if (quantity <= 0) refuse("a quantity must be positive");
      if (quantity > available) refuse(`only ${available} left`);
      emit("Reserved", { quantity });
    },
  },
  evolve: {
    Added: (state, { quantity }) => (state.available += quantity),
    Reserved: (state, { quantity }) => (state.available -= quantity),
  },
  answer: { Left: ({ available }) => available },
});

const Paid = versions({ euros: t.int }).next(
  { cents: t.int, currency: t.string.default("EUR") },
  (old) => ({ cents: old.euros * 100 }),
);

export const TooMuch = refusal("TooMuch", { due: t.int });

const invoice = aggregate("invoice", {
  state: { due: t.int.default(500) },
  commands: { Pay: { cents: t.int } },
  events: { Paid },
  decide: {
    Pay({ due }, { cents }, { emit }) {
      // docs: refuse
      if (cents > due) throw new TooMuch(`only ${due} due`, { due }); // in the command
      // docs: end
      emit("Paid", { cents });
    },
  },
  evolve: { Paid: (state, { cents }) => (state.due -= cents) },
});

const user = aggregate("user", {
  state: { name: t.string.default("") },
  commands: { Register: { name: t.string }, Rename: { name: t.string } },
  events: { Named: { name: t.string } },
  decide: {
    Register: (_, { name }, { emit }) => emit("Named", { name }),
    Rename: (_, { name }, { emit }) => emit("Named", { name }),
  },
  evolve: { Named: (_, { name }) => ({ name }) },
});

const username = unique("username");

function withoutANode(): void {
  // docs: given
  const three = given(stock, { Added: { quantity: 3 } });
  three.when("Reserve", { quantity: 2 }).emits({ Reserved: { quantity: 2 } }).hasState({ available: 1 });
  three.when("Reserve", { quantity: 4 }).refuses("only 3 left");
  // docs: end
  // docs: given-together
  const tea = given(stock, { Added: { quantity: 3 } }).with({ id: "tea" });
  const cup = given(stock).with({ id: "cup" });
  together([tea.part("Reserve", { quantity: 1 }), cup.part("Reserve", { quantity: 1 })]).refuses(1, "only 0 left");
  // docs: end
  given(invoice).andStored("Paid", { euros: 2 }, { version: 1 }).hasState({ due: 300 });
}

async function withAClient(client: Client): Promise<void> {
  const seen: unknown[] = [];
  const console = { log: (...values: unknown[]) => seen.push(...values) };
  // docs: send
  await client.send(stock, "tea", "Add", { quantity: 3 }, { commandId: "delivery-17" });
  try {
    await client.send(stock, "tea", "Reserve", { quantity: 4 });
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    console.log(error.message); // only 3 left
  }
  console.log(await client.query(stock, "tea", "Left")); // 3
  // docs: end
  // docs: read
  for await (const event of client.events(stock, "tea")) console.log(event.seq, event.data);
  for await (const event of client.feed([stock], { follow: false })) console.log(event.id, event.position);
  // docs: end
  assert.deepEqual(seen.splice(0).slice(0, 5), ["only 3 left", 3, 1, { quantity: 3 }, "tea"]);
  // docs: together
  try {
    await client.together([
      part(stock, "tea", "Reserve", { quantity: 1 }),
      part(stock, "cup", "Reserve", { quantity: 1 }),
    ]);
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    console.log(error.part?.id, error.message); // cup only 0 left
  }
  // docs: end
  // docs: metadata
  await client.send(stock, "cup", "Add", { quantity: 1 }, { metadata: { user: "ann" } });
  for await (const event of client.events(stock, "cup")) console.log(event.metadata.user);
  // docs: end
  // docs: catch
  try { // in the caller
    await client.send(invoice, "i1", "Pay", { cents: 600 });
  } catch (error) {
    if (!(error instanceof TooMuch)) throw error;
    console.log(error.fields.due);
  }
  // docs: end
  // docs: claim
  await client.together([part(user, "u1", "Register", { name: "Ann" }), username.claim("Ann", "u1")]);
  await client.together([part(user, "u1", "Rename", { name: "Anna" }), ...username.rename("Ann", "Anna", "u1")]);
  console.log(await client.query(username, username.id("anna"), "Owner")); // u1
  // docs: end
  assert.deepEqual(seen, ["cup", "only 0 left", "ann", 500, "u1"]);
}

withoutANode();
void startNode([stock, invoice, user, username]).then((node) => withAClient(node.client).finally(() => node.stop()));
