import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import Database from "better-sqlite3";
import { sqlite } from "troupe";
import { given, startNode } from "troupe/testing";
import { createApp } from "./app.ts";
import { TooLow, auction } from "./auction.ts";
import { leading } from "./leaders.ts";

const lamp = { title: "A brass lamp", minutes: 60 };

test("a bid must beat the highest", () => {
  given(auction, { Opened: lamp }, { Raised: { euros: 5 } })
    .when("Bid", { euros: 5 })
    .refuses(TooLow);
});

test("an auction takes bids until its time is over", async (context) => {
  const database = new Database(":memory:");
  const node = await startNode([auction, leading.into(sqlite(database))]);
  const server = createApp(node.client, database, node.http).listen(0, "127.0.0.1");
  context.after(() => node.stop());
  context.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/auctions`;
  const headers = { "Content-Type": "application/json", "X-User": "ann" };
  const bid = (euros: number) =>
    fetch(`${url}/lamp/bids`, { method: "POST", headers, body: JSON.stringify({ euros }) });

  assert.equal((await bid(5)).status, 404);
  await fetch(`${url}/lamp`, { method: "PUT", headers, body: JSON.stringify(lamp) });
  assert.equal((await bid(-1)).status, 400);
  assert.equal((await bid(5)).status, 201);
  assert.deepEqual(await (await bid(4)).json(), { error: "that bid is too low", fields: { least: 6 } });

  await node.advance({ hours: 1 });
  assert.equal((await bid(9)).status, 422);
  assert.deepEqual(await (await fetch(url)).json(), [{ id: "lamp", title: lamp.title, euros: 5, bidder: "ann" }]);
});
