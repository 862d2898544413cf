// In the place of sdk/typescript/test/database.ts: pg if DRIVER says so, else node:sqlite.
import { DatabaseSync } from "node:sqlite";
import pg from "pg";
import { postgres, sqlite } from "troupe";

export function connect() {
  if (process.env.DRIVER === "pg") return postgres(new pg.Pool({ allowExitOnIdle: true }));
  return sqlite(new DatabaseSync("test.db"));
}
