import Database from "better-sqlite3";
import { sqlite, work } from "troupe";
import { order } from "./order.js";
import { fulfilment, orders, stock } from "./shop.js";

await work([order, stock, fulfilment, orders.into(sqlite(new Database("shop.db")))]);
