// The `Logger` interface, the default logger, the suppression of repeated entries, and the formatting of errors.

/** The destination of a worker's log. `console`, pino and winston all satisfy this type. */
export type Logger = Record<"info" | "warn" | "error", (message: string) => void>;

const escape = (character: string): string => `\\x${character.charCodeAt(0).toString(16).padStart(2, "0")}`;

/** Further lines are indented, so that no text of a caller can pass for an entry. */
const printer =
  (level: keyof Logger) =>
  (message: string): void => {
    const lines = message.split("\n").map((line) => line.replace(/\p{Cc}/gu, escape));
    const entry = `${new Date().toISOString()} ${level} ${lines.join("\n  ")}`;
    // A browser has no `process`, or only a bundler's stand-in without streams.
    const host = globalThis as unknown as { process?: Partial<typeof process>; console: Logger };
    if (host.process?.stderr) host.process.stderr.write(`${entry}\n`);
    else host.console[level](entry);
  };

export const standardError: Logger = { info: printer("info"), warn: printer("warn"), error: printer("error") };

const REPEATS_MS = 60_000;
const KINDS_MAX = 256;

/** Logs the first entry of a kind in full, and then once a minute how often it has recurred. */
export class Repeats {
  readonly #kinds = new Map<string, { level: keyof Logger; count: number; last: string }>();
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(private readonly log: Logger) {}

  add(level: keyof Logger, kind: string, line: string, trace = ""): void {
    const key = this.#kinds.size < KINDS_MAX || this.#kinds.has(kind + trace) ? kind + trace : "";
    const known = this.#kinds.get(key);
    if (known) Object.assign(known, { count: known.count + 1, last: line });
    else {
      this.#kinds.set(key, { level, count: 0, last: line });
      this.log[level](line + trace);
    }
    this.#timer ??= setTimeout(() => this.flush(), REPEATS_MS).unref();
  }

  /** Logs the counts, and forgets the kinds that have not recurred. */
  flush(): void {
    if (this.#timer) clearTimeout(this.#timer);
    for (const [key, known] of this.#kinds) {
      if (known.count === 0) this.#kinds.delete(key);
      else this.log[known.level](`${known.count} more like this: ${known.last}`);
      known.count = 0;
    }
    this.#timer = this.#kinds.size > 0 ? setTimeout(() => this.flush(), REPEATS_MS).unref() : undefined;
  }
}

/** The words of whatever was thrown. */
export function textOf(error: unknown): string {
  if (error instanceof AggregateError && !error.message) return error.errors.map(textOf).join(", ");
  if (error instanceof Error) return error.message || error.name;
  if (typeof error === "string") return `'${error}'`;
  if (typeof error !== "object" || error === null) return String(error);
  const tag = Object.prototype.toString.call(error);
  // An error from another realm, as in jest, is no instance of this realm's Error.
  if (tag === "[object Error]") return (error as Error).message || (error as Error).name;
  if (tag !== "[object Object]" && tag !== "[object Array]") return tag;
  return unlessThrows(() => JSON.stringify(error)) ?? tag; // It may contain itself, or a bigint.
}

/** Puts `what` before the words of what is thrown. */
export function about<T>(what: string, run: () => T): T {
  try {
    return run();
  } catch (error) {
    throw new TypeError(`${what}: ${textOf(error)}`, { cause: error });
  }
}

/** Returns the result of `run`, or undefined if it throws. */
export function unlessThrows<T>(run: () => T): T | undefined {
  try {
    return run();
  } catch {
    return undefined;
  }
}

/** The words of an error and of its causes, as in "fetch failed: connect ECONNREFUSED 127.0.0.1:80". */
export function causesOf(error: unknown): string {
  let text = textOf(error);
  for (let depth = 0; depth < 5 && (error = (error as { cause?: unknown } | undefined)?.cause); depth++)
    if (!text.includes(textOf(error))) text += `: ${textOf(error)}`;
  return text;
}

/** Where it was thrown: lines to append to an entry. */
export function traceOf(error: unknown): string {
  return (error instanceof Error && error.stack?.match(/\n +at .*/g)?.join("")) || "";
}
