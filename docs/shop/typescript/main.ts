import Database from "better-sqlite3";
import { sqlite, work } from "troupe";
import { order } from "./order.ts";
import { fulfilment, orders, stock } from "./shop.ts";

await work([order, stock, fulfilment, orders.into(sqlite(new Database("shop.db")))]);
