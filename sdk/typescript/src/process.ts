// The API for defining process managers (sagas), and the code that runs a process manager for one event.
import { setImmediate } from "node:timers/promises";
import { type Args, type Name, type Target, type Types, nameOf } from "./aggregate.js";
import { payloadOf, rulesOf } from "./calls.js";
import { type Start, writeStart } from "./consumer.js";
import { type Asked, EFFECT, type Effect, effectOf, printEffect } from "./effects.js";
import { Refused } from "./errors.js";
import type { RawEvent } from "./events.js";
import { textOf } from "./log.js";
import { type Metadata, printMetadata } from "./metadata.js";
import { checkName, whole } from "./options.js";
import { type CommandPart, type EncodedPart, checkAlone, encodeParts } from "./parts.js";
import { Writer } from "./protobuf.js";
import { parseRefusal, printRefusal } from "./refusals.js";
import { about } from "./rules.js";
import { type Schema, t } from "./schema.js";
import { checkOptions } from "./slips.js";
import { Subscriber } from "./subscriber.js";

/** The type of a value after a round trip through JSON. For example, a Date becomes a string. */
export type Recorded<T> = T extends { toJSON(): infer J }
  ? J
  : T extends object
    ? { [K in keyof T]: Recorded<T[K]> }
    : T;

/** The options of `processManager`. */
export interface ProcessOptions {
  /** Selects only events with this tag. */
  tag?: string | undefined;
  /** Increase this to subscribe to other aggregates or another tag under the same name. Default: 1. */
  version?: number | undefined;
  /** Where a process manager with a new name starts. Default: "beginning". */
  start?: Start | undefined;
}

/** The functions that a process manager's handlers receive along with the event's envelope. */
export interface ProcessTools {
  /**
   * Sends a command and resolves with its reply, retrying until the command is accepted or refused. The command takes
   * effect only once, even if the event is delivered again. A refusal rejects with `Refused`, and later runs get the
   * same refusal. The command carries the event's metadata, unless the option `metadata` replaces it.
   */
  readonly send: <T extends Types, K extends Name<T["commands"]>>(
    aggregate: Target<T>,
    id: string,
    command: K,
    ...args: Args<T["commands"][K], { metadata?: Metadata | undefined }>
  ) => Promise<T["replies"][K]>;
  /**
   * Sends a command that requests an effect for the entity `id`, as if the entity's `decide` had requested it. Resolves
   * when the effect is stored. The entity receives the HTTP result through the effect's `outcome` command.
   */
  readonly effect: <T extends Types>(aggregate: Target<T>, id: string, effect: Effect<T["commands"]>) => Promise<void>;
  /**
   * Runs your own I/O as a recorded step. Retries `run` until it returns or calls `refuse`, and records that outcome;
   * later runs for the same event get the recorded outcome. `key` is an idempotency key, which is the same in every
   * attempt. Resolves with the result after a round trip through JSON. Use each `name` only once per event.
   *
   * @example const { id } = await step("charge", (key) => bank.charge(amount, { idempotencyKey: key }));
   */
  readonly step: <R>(name: string, run: (key: string) => R) => Promise<Recorded<Awaited<R>>>;
}

/** What a process manager's handlers receive beside `ProcessTools`. Their `together` is that of the event. */
export interface TogetherTool {
  readonly send: {
    /**
     * Sends up to eight commands to different entities, of which all take effect or none. Resolves with the reply of
     * each part. A refusal rejects with `Refused`, whose `part` names the part. A part cannot have `expected`.
     *
     * @example await send.together([part(stock, sku, "Reserve", { quantity }), part(order, id, "Confirm")]);
     */
    readonly together: <P extends readonly CommandPart[]>(
      parts: readonly [...P],
      options?: { metadata?: Metadata | undefined },
    ) => Promise<{ -readonly [I in keyof P]: P[I]["reply"] }>;
  };
}

/** @internal A command of a process manager. */
export interface Order {
  /** Among those for its event, from 0. */
  number: number;
  type: string;
  id: string;
  name: string;
  payload: string;
  reply: Schema | undefined;
  /** JSON text; empty for none. */
  metadata: string;
  /** What the payload says, if it is one. */
  effect?: Asked;
}

/** @internal A transaction of a process manager. It is numbered like one command. */
export interface Orders extends Pick<Order, "number" | "metadata"> {
  parts: readonly EncodedPart[];
}

/** @internal */
export const effectFor = (target: Target, effect: unknown): Asked =>
  about("effect", () => effectOf(rulesOf(target), effect));

type Wording = Pick<Order, "name" | "payload" | "reply" | "metadata" | "effect">;

const ORDERS_MAX = 1000;
const RESULT_MAX = 128 << 10;

/** @internal The function of a recorded step, and how its outcome is stored. */
export class StepFunction {
  constructor(
    readonly name: string,
    private readonly run: (key: string) => unknown,
  ) {
    if (typeof name !== "string" || !name || Buffer.byteLength(name) > 128 || /[\p{Cc}\p{Cs}]/u.test(name))
      throw new TypeError(`step: expected a name of 1 to 128 bytes, found ${textOf(name)}`);
    if (typeof run !== "function")
      throw new TypeError(`step "${name}": expected a function; write step(name, (key) => ...), without calling it`);
  }

  /** One attempt. It resolves with a refusal. */
  async call(key: string): Promise<unknown> {
    try {
      return await this.run.call(undefined, key);
    } catch (error) {
      if (error instanceof Refused) return error;
      throw error;
    }
  }

  encode(value: unknown): string {
    let stored;
    try {
      stored = t.json.stringify(
        value instanceof Refused ? { refused: printRefusal(value), reply: value.reply } : { value },
      );
    } catch (error) {
      throw new TypeError(`step "${this.name}": its result cannot be stored: ${textOf(error)}`, { cause: error });
    }
    const size = Buffer.byteLength(stored);
    if (size <= RESULT_MAX) return stored;
    throw new RangeError(`step "${this.name}": its result has ${size} bytes; the limit is ${RESULT_MAX}`);
  }

  decode(stored: string): unknown {
    const { refused, reply, value } = t.json.parse(stored) as { refused?: string; reply?: unknown; value?: unknown };
    if (refused !== undefined) throw Object.assign(parseRefusal(refused), { reply });
    return value;
  }
}

/** @internal What carries a run out: the node, or the test kit. Commands and recorded steps are numbered apart. */
export interface Port {
  send(order: Order): Promise<unknown>;
  together(orders: Orders): Promise<unknown[]>;
  record(number: number, step: StepFunction): Promise<string>;
}

/** One run of a process manager's function. */
class Run {
  readonly #defects: unknown[] = [];
  readonly #steps = new Set<string>();
  #commands = 0;
  #told: Promise<unknown> = Promise.resolve();
  #recorded: Promise<unknown> = Promise.resolve();
  #isOver = false;

  constructor(
    private readonly name: string,
    private readonly port: Port,
    private readonly metadata: Metadata,
  ) {}

  tools(): ProcessTools & TogetherTool {
    const send = (
      target: Target,
      id: string,
      name: string,
      data?: unknown,
      options?: { metadata?: Metadata },
    ): Promise<unknown> =>
      this.#order(target, id, () => {
        checkOptions("send", options, ["metadata"]);
        const metadata = printMetadata(options?.metadata ?? this.metadata);
        checkAlone(target, name);
        const signature = rulesOf(target)?.commands.find(name);
        return { name, payload: payloadOf(signature?.schema, data), reply: signature?.reply, metadata };
      });
    const together = (given: readonly CommandPart[], options?: { metadata?: Metadata }): Promise<unknown> =>
      this.#tell(() => {
        const parts = encodeParts(given);
        checkOptions("together", options, ["metadata"], ["expected"]);
        if (parts.length === 1) checkAlone(given[0].aggregate, given[0].command);
        // The node does not remember a conflict, so a later run could get another outcome.
        const index = parts.findIndex(({ expected }) => expected !== undefined);
        if (index >= 0)
          throw new TypeError(
            `part ${index}: a process manager cannot use "expected"; let the command check the state`,
          );
        const metadata = printMetadata(options?.metadata ?? this.metadata);
        return this.port.together({ parts, metadata, number: this.#commands++ });
      });
    const effect = (target: Target, id: string, request: unknown): Promise<unknown> =>
      this.#order(target, id, () => {
        const asked = effectFor(target, request);
        const metadata = printMetadata(this.metadata);
        return { name: EFFECT, payload: printEffect(asked), reply: undefined, metadata, effect: asked };
      });
    const step = (name: string, run: (key: string) => unknown): Promise<unknown> => this.#step(name, run);
    return { send: Object.assign(send, { together }), effect, step } as ProcessTools & TogetherTool;
  }

  /** Waits for what the function did not wait for. Rejects after a defect, even one that the function caught. */
  async finish(): Promise<void> {
    let last: unknown[] = [];
    while (this.#commands + this.#steps.size > 0 && (last[0] !== this.#told || last[1] !== this.#recorded)) {
      await Promise.all((last = [this.#told, this.#recorded]));
      await setImmediate();
    }
    this.#isOver = true;
    if (this.#defects.length > 0) throw this.#defects[0];
  }

  /** After anything but a decision nothing more is begun: it would rest on an outcome that is not known. */
  async #begin(number: number, work: () => Promise<unknown>): Promise<unknown> {
    try {
      if (this.#defects.length > 0) throw this.#defects[0];
      if (this.#isOver)
        throw new Error(`${this.name}: send or step was called after the function has ended; is an await missing?`);
      if (number === ORDERS_MAX)
        throw new RangeError(`cannot run more than ${ORDERS_MAX} commands or steps for one event`);
      return await work();
    } catch (error) {
      if (!(error instanceof Refused)) this.#defects.push(error);
      throw error;
    }
  }

  #order(target: Target, id: string, word: () => Wording): Promise<unknown> {
    return this.#tell(() => this.port.send({ ...word(), number: this.#commands++, type: nameOf(target), id }));
  }

  /**
   * Outcomes are told in the order of the commands, each in a turn of the event loop of its own:
   * so concurrent branches number their commands the same on every run.
   */
  #tell(send: () => Promise<unknown>): Promise<unknown> {
    const outcome = this.#begin(this.#commands, send);
    const telling = Promise.allSettled([this.#told, outcome])
      .then(() => setImmediate())
      .then(() => outcome);
    this.#told = telling.catch(() => undefined);
    return telling;
  }

  #step(name: string, run: (key: string) => unknown): Promise<unknown> {
    const outcome = this.#begin(this.#steps.size, async () => {
      const step = new StepFunction(name, run);
      if (this.#steps.has(name))
        throw new Error(`step "${name}": that name is used twice for one event; in a loop, put the item into the name`);
      return step.decode(await this.port.record(this.#steps.add(name).size - 1, step));
    });
    this.#recorded = Promise.allSettled([this.#recorded, outcome]);
    return outcome;
  }
}

/** A process manager (saga), which reacts to events by sending commands. Create one with `processManager`. */
export class ProcessManager extends Subscriber<ProcessTools & TogetherTool> {
  constructor(
    readonly name: string,
    readonly options: Readonly<ProcessOptions>,
  ) {
    super();
  }

  get tag(): string | undefined {
    return this.options.tag;
  }

  /** @internal Runs the function for an event, until all its commands and steps are decided. */
  async react(event: RawEvent, port: Port): Promise<void> {
    if (event.envelope.by?.startsWith("copy:")) return; // of troupe restore --only: it has happened before
    const run = new Run(this.name, port, event.envelope.metadata);
    const handling = async (): Promise<unknown> => await this.handle(event, run.tools());
    const [handled] = await Promise.allSettled([handling()]);
    await run.finish();
    if (handled.status === "rejected") throw handled.reason;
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
  checkOptions(`process manager ${name}`, options, ["tag", "version", "start"]);
  const { tag, version = 1, start } = options;
  if (tag !== undefined && typeof tag !== "string") throw new TypeError(`tag: expected text, found ${textOf(tag)}`);
  writeStart(new Writer(), start);
  return new ProcessManager(checkName("process manager", name), {
    tag,
    version: whole("version", version, 1, 2 ** 32 - 1),
    start,
  });
}
