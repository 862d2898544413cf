// The Express application. It checks who is calling; the aggregate's schemas check what they send.
import { fileURLToPath } from "node:url";
import type { Database } from "better-sqlite3";
import { drizzle } from "drizzle-orm/better-sqlite3";
import express, { type ErrorRequestHandler, type Request } from "express";
import { BadRequest, type Client, EntityNotFound, Refused } from "troupe";
import { auction } from "./auction.ts";
import { leaders } from "./leaders.ts";

/** Stands in for your own authentication. */
const optionsOf = (request: Request) => ({
  metadata: { user: request.get("X-User") ?? "guest" },
  commandId: request.get("Idempotency-Key"),
});

const explain: ErrorRequestHandler = (error, _, response, next) => {
  if (error instanceof BadRequest) response.status(400).json({ error: error.message });
  else if (error instanceof EntityNotFound) response.status(404).json({ error: error.message });
  else if (error instanceof Refused) response.status(422).json({ error: error.message, fields: error.fields });
  else next(error);
};

/** `nodeHttp` is the node's HTTP address. */
export function createApp(client: Client, database: Database, nodeHttp: string) {
  const app = express().use(express.json(), express.static(fileURLToPath(new URL("public", import.meta.url))));

  app.get("/auctions", (_, response) => response.json(drizzle({ client: database }).select().from(leaders).all()));

  app.put("/auctions/:id", async (request, response) => {
    await client.send(auction, request.params.id, "Open", request.body, optionsOf(request));
    response.sendStatus(201);
  });

  app.post("/auctions/:id/bids", async (request, response) => {
    await client.send(auction, request.params.id, "Bid", request.body, optionsOf(request));
    response.sendStatus(201);
  });

  // The page follows an auction through this route, the only one of the node that is passed on.
  app.get("/v1/auction/:id/events", async (request, response) => {
    const { search } = new URL(request.url, nodeHttp);
    const upstream = await fetch(`${nodeHttp}/v1/auction/${encodeURIComponent(request.params.id)}/events${search}`);
    response
      .status(upstream.status)
      .type("json")
      .send(await upstream.text());
  });

  return app.use(explain);
}
