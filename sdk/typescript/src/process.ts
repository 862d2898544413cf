// The API for defining process managers (sagas).
import { type Start, writeStart } from "./consumer.js";
import { textOf } from "./log.js";
import { checkName, whole } from "./options.js";
import { Writer } from "./protobuf.js";
import { checkOptions } from "./slips.js";
import { Subscriber } from "./subscriber.js";
import type { RunTools } from "./tools.js";

/** The options of `processManager`. */
export interface ProcessOptions {
  /** Selects only events with this tag. */
  tag?: string | undefined;
  /** Increase this to subscribe to other aggregates or another tag under the same name. Default: 1. */
  version?: number | undefined;
  /**
   * Where a process manager with a new name starts. Default: "beginning", but a new name for code that has already
   * handled events waits until this option is given.
   */
  start?: Start | undefined;
  /**
   * How long the cluster keeps the result or failure of a run, and its operations. With this option every returned value
   * is a result; 0 keeps none. Default: a day for a result, and seven for a failure.
   */
  keepMs?: number | undefined;
}

const KEEP_MAX_MS = 3650 * 86_400_000;

/** A process manager (saga), which reacts to events by sending commands. Create one with `processManager`. */
export class ProcessManager extends Subscriber<RunTools> {
  constructor(
    readonly name: string,
    readonly options: Readonly<ProcessOptions>,
  ) {
    super();
  }

  get tag(): string | undefined {
    return this.options.tag;
  }
}

/**
 * Defines a process manager (saga), whose progress is stored under `name`. It receives every event at least once, and
 * each entity's events in order. If a crash or a deploy interrupts a handler, the handler runs again and gets the same
 * outcomes as before. Put anything nondeterministic, such as reading the clock or calling another service, into a
 * `step`.
 *
 * @example
 * processManager("billing").on(order, {
 *   Paid: ({ amount }, { send }) => send(ledger, "sales", "Book", { amount }),
 * });
 */
export function processManager(name: string, options: ProcessOptions = {}): ProcessManager {
  checkOptions(`process manager ${name}`, options, ["tag", "version", "start", "keepMs"]);
  const { tag, version = 1, start, keepMs } = options;
  if (tag !== undefined && typeof tag !== "string") throw new TypeError(`tag: expected text, found ${textOf(tag)}`);
  writeStart(new Writer(), start);
  return new ProcessManager(checkName("process manager", name), {
    tag,
    version: whole("version", version, 1, 2 ** 32 - 1),
    start,
    ...(keepMs !== undefined && { keepMs: whole("keepMs", keepMs, 0, KEEP_MAX_MS) }),
  });
}
