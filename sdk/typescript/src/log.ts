import { inspect } from "node:util";

/** Where a worker writes its log. `console`, pino and winston fit. */
export type Logger = Record<"info" | "warn" | "error", (message: string) => void>;

const escape = (character: string): string => `\\x${character.charCodeAt(0).toString(16).padStart(2, "0")}`;

/** Further lines are indented, so that no text of a caller can pass for an entry. */
const printer =
  (level: string) =>
  (message: string): void => {
    const lines = message.split("\n").map((line) => line.replace(/\p{Cc}/gu, escape));
    process.stderr.write(`${new Date().toISOString()} ${level} ${lines.join("\n  ")}\n`);
  };

export const standardError: Logger = { info: printer("info"), warn: printer("warn"), error: printer("error") };

/** The words of whatever was thrown. */
export function textOf(error: unknown): string {
  if (error instanceof AggregateError && !error.message) return error.errors.map(textOf).join(", ");
  return error instanceof Error ? error.message || error.name : inspect(error);
}

/** Where it was thrown: lines to append to an entry. */
export function traceOf(error: unknown): string {
  return (error instanceof Error && error.stack?.match(/\n +at .*/g)?.join("")) || "";
}
