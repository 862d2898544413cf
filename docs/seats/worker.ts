import Database from "better-sqlite3";
import { sqlite, work } from "troupe";
import { payment, seat, tickets } from "./seats.ts";

await work([seat, payment, tickets.into(sqlite(new Database("seats.db")))]);
