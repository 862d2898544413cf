// Runs the SQL that a node sends for a projection's tables (docs/projection-protocol.md).
import { readdirSync, rmSync } from "node:fs";
import { basename, dirname } from "node:path";
import { type Database, Statements, type Transaction, inTurn, isContention } from "./database.js";
import { textOf } from "./log.js";

/** @internal */
export type Step = { sql: string; own?: keyof Own; check?: string; blame?: string; rows?: true; each?: true };
/** @internal */
export type Script = Partial<Record<"before" | "steps" | "after", Step[]>> &
  Partial<{ file: string; attaches: string; list: string; remove: string[]; writes: true; pauseMs: number }>;
/** @internal */
export type Own = { setup?: string; reset?: string };

/** @internal A check has found a row. The kind "unfit" means that the program's SQL would not stay within a rebuild. */
export class CheckFailed extends Error {
  constructor(
    readonly kind: string,
    message: string,
  ) {
    super(message);
  }
}

function shadowFile(path: string): string {
  if (!/-troupe_rebuild_[\da-f_]+(-[a-z]+)?$/.test(path)) throw new Error(`${path} is not the file of a rebuild`);
  return path;
}

/** @internal */
export function openShadow({ file }: Database, path: string) {
  if (!file) throw new CheckFailed("unfit", "its database was not created by sqlite()");
  return file.open(shadowFile(path));
}

/** @internal */
export async function runSteps(transaction: Transaction, steps: Step[] = [], own: Own = {}): Promise<string[][][]> {
  const db = new Statements(transaction);
  const found = [];
  for (const step of steps) {
    try {
      for (const sql of step.own ? [own[step.own] ?? ""] : step.each ? await db.column(step.sql) : [step.sql]) {
        const rows = (step.check ?? step.rows) ? await db.rows(sql) : await db.script(sql).then(() => []);
        if (step.check && rows.length > 0) throw new CheckFailed(step.check, rows[0][0]);
        if (step.rows) found.push(rows);
      }
    } catch (error) {
      throw step.blame && !isContention(error) ? new CheckFailed("unfit", `${step.blame}: ${textOf(error)}`) : error;
    }
  }
  return found;
}

/** @internal */
export async function runScript(database: Database, script: Script, own: Own): Promise<string[][][]> {
  for (const path of script.remove ?? []) rmSync(shadowFile(path), { force: true });
  if (script.list) {
    const start = `${basename(script.list)}-`;
    const names = readdirSync(dirname(script.list)).filter((name) => name.startsWith(`${start}troupe_rebuild_`));
    return [names.map((name) => [name.slice(start.length)])];
  }
  const body = (transaction: Transaction) => runSteps(transaction, script.steps, own);
  if (script.file) {
    const other = openShadow(database, script.file);
    return other.transaction("write", body).finally(() => other.file.close());
  }
  const { file } = database;
  if (!file || !script.attaches) return database.transaction(script.writes ? "write" : "read", body);
  const around = (outside: Transaction, run: () => Promise<string[][][]>) =>
    runSteps(outside, script.before)
      .then(run)
      .finally(() => runSteps(outside, script.after));
  return inTurn(script.attaches, () => file.surrounded(around, body));
}
