// Runs the web server and the worker in one process.
import Database from "better-sqlite3";
import { Client, sqlite, work } from "troupe";
import { createApp } from "./app.ts";
import { auction } from "./auction.ts";
import { leading } from "./leaders.ts";

const { PORT = "3000", NODE_HTTP = "http://127.0.0.1:7480" } = process.env;

// The routes have a connection of their own, so that they never read the projection's uncommitted rows.
createApp(new Client(), new Database("auctions.db"), NODE_HTTP).listen(Number(PORT), "127.0.0.1");
await work([auction, leading.into(sqlite(new Database("auctions.db")))]);
