// In the place of sdk/typescript/test/database.ts: the real driver that DRIVER names.
import Database from "better-sqlite3";
import pg from "pg";
import { postgres, sqlite } from "troupe";

const builtIn = process.env.DRIVER === "node:sqlite" && (await import("node:sqlite"));

export function connect() {
  if (process.env.DRIVER === "pg") return postgres(new pg.Pool({ allowExitOnIdle: true }));
  return sqlite(builtIn ? new builtIn.DatabaseSync("test.db") : new Database("test.db"));
}
