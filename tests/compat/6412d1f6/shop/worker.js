import Database from "better-sqlite3";
import { sqlite, work } from "troupe";
import { fulfilment, history, order, stock } from "./shop.js";
await work([order, stock, fulfilment, history.into(sqlite(new Database("ts.db")))], { patienceMs: 5000, memoryMb: 64 });
