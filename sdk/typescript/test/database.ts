// The database of projection.test.ts. tests/interop/typescript.py puts other drivers here.
import Database from "better-sqlite3";
import { sqlite } from "troupe";

export const connect = () => sqlite(new Database("test.db"));
