// Stands in for better-sqlite3 in `make test-full`: Debian's drivers work only with Debian's nodejs.
// The database is real SQLite, in a Python process that is asked through two named pipes.
import { execFileSync, spawn } from "node:child_process";
import { closeSync, mkdtempSync, openSync, readSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";

const SERVER = `
import json, sqlite3, sys
asks, answers = open(sys.argv[2], encoding="utf-8"), open(sys.argv[3], "w")
db = sqlite3.connect(sys.argv[1], isolation_level=None)
db.row_factory = sqlite3.Row
for line in asks:
    text, values = json.loads(line)
    statements = [text if values is not None else ""]
    for piece in text.split(";") if values is None else []:
        statements[-1] += piece + ";"
        statements += [""] * sqlite3.complete_statement(statements[-1])
    try:
        answer = [dict(row) for statement in statements for row in db.execute(statement, values or ())]
    except sqlite3.Error as error:
        answer = str(error)
    print(json.dumps(answer), file=answers, flush=True)
`;

export default class Database {
  constructor(path) {
    const folder = mkdtempSync(`${tmpdir()}/troupe-sqlite-`);
    const pipes = [`${folder}/asks`, `${folder}/answers`];
    execFileSync("mkfifo", pipes);
    // It ends with its pipe, not at a Ctrl-C that is meant for us.
    spawn("python3", ["-Sc", SERVER, path, ...pipes], { stdio: "ignore", detached: true }).unref();
    this.asks = openSync(pipes[0], "w");
    this.answers = openSync(pipes[1], "r");
    rmSync(folder, { recursive: true });
  }

  close() {
    closeSync(this.asks);
    closeSync(this.answers);
  }

  exec(text) {
    this.#ask(text, "null");
    return this;
  }

  prepare(text) {
    const all = (...values) =>
      this.#ask(text, `[${values.map((value) => (typeof value === "bigint" ? value : JSON.stringify(value)))}]`);
    return { all, run: all };
  }

  #ask(text, values) {
    writeFileSync(this.asks, `[${JSON.stringify(text)},${values}]\n`);
    let line = "";
    for (const chunk = Buffer.allocUnsafe(4096); !line.endsWith("\n");) {
      const size = readSync(this.answers, chunk);
      if (size === 0) throw new Error("the database has ended");
      line += chunk.toString("ascii", 0, size);
    }
    const answer = JSON.parse(line);
    if (typeof answer === "string") throw new Error(answer);
    return answer;
  }
}
