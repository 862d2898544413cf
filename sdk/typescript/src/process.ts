import { setImmediate } from "node:timers/promises";
import { type Args, type Name, type Target, type Types, nameOf } from "./aggregate.js";
import { payloadOf, rulesOf } from "./client.js";
import { type Asked, EFFECT, type Effect, effectOf, printEffect } from "./effects.js";
import { Refused } from "./errors.js";
import type { RawEvent } from "./events.js";
import { checkName } from "./options.js";
import { about } from "./rules.js";
import type { Schema } from "./schema.js";
import { Subscriber } from "./subscriber.js";

/** What the functions of a process manager get beside the event's envelope. */
export interface ProcessTools {
  /**
   * Sends a command, which takes effect once however often the event is seen, and resolves with its
   * reply. It is repeated until it is decided; a no rejects with `Refused`, and stays a no.
   */
  readonly send: <T extends Types, K extends Name<T["commands"]>>(
    aggregate: Target<T>,
    id: string,
    command: K,
    ...args: Args<T["commands"][K]>
  ) => Promise<T["replies"][K]>;
  /**
   * A command too: that entity has this effect, as if its `decide` had asked for it. Resolves when the effect
   * is stored; what becomes of the request comes to the entity as its `outcome`.
   */
  readonly effect: <T extends Types>(aggregate: Target<T>, id: string, effect: Effect<T["commands"]>) => Promise<void>;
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
  /** What the payload says, if it is one. */
  effect?: Asked;
}

/** @internal */
export const effectFor = (target: Target, effect: unknown): Asked =>
  about("effect", () => effectOf(rulesOf(target), effect));

type Wording = Pick<Order, "name" | "payload" | "reply" | "effect">;

const ORDERS_MAX = 1000;

/** Turns events into commands. `processManager` makes one. */
export class ProcessManager extends Subscriber<ProcessTools> {
  constructor(
    readonly name: string,
    readonly tag: string | undefined,
  ) {
    super();
  }

  /** @internal Runs the function for an event, until all that it sent is decided. */
  async react(event: RawEvent, carry: (order: Order) => Promise<unknown>): Promise<void> {
    if (event.envelope.by?.startsWith("copy:")) return; // of troupe restore --only: it has happened before
    const defects: unknown[] = [];
    let told: Promise<unknown> = Promise.resolve();
    let count = 0;
    let isOver = false;

    // After anything but a decision no more is sent, even if the function catches it: what it
    // does then would use up the command ids of what it does on the next run.
    const start = async (target: Target, id: string, word: () => Wording): Promise<unknown> => {
      try {
        if (defects.length > 0) throw defects[0];
        if (isOver) throw new Error(`${this.name}: send after the function has ended; is an await missing?`);
        if (count === ORDERS_MAX) throw new RangeError(`more than ${ORDERS_MAX} commands for one event`);
        return await carry({ ...word(), number: count++, type: nameOf(target), id });
      } catch (error) {
        if (!(error instanceof Refused)) defects.push(error);
        throw error;
      }
    };
    // Outcomes are told in the order of the commands, each in a turn of the event loop of its own:
    // so concurrent branches number their commands the same on every run.
    const order = (target: Target, id: string, word: () => Wording): Promise<unknown> => {
      const outcome = start(target, id, word);
      const telling = Promise.allSettled([told, outcome])
        .then(() => setImmediate())
        .then(() => outcome);
      told = telling.catch(() => undefined);
      return telling;
    };
    const send = (target: Target, id: string, name: string, data?: unknown): Promise<unknown> =>
      order(target, id, () => {
        const signature = rulesOf(target)?.commands.find(name);
        return { name, payload: payloadOf(signature?.schema, data), reply: signature?.reply };
      });
    const effect = (target: Target, id: string, request: unknown): Promise<unknown> =>
      order(target, id, () => {
        const asked = effectFor(target, request);
        return { name: EFFECT, payload: printEffect(asked), reply: undefined, effect: asked };
      });

    const handling = async (): Promise<unknown> => await this.handle(event, { send, effect } as ProcessTools);
    const [handled] = await Promise.allSettled([handling()]);
    for (let awaited; count > 0 && awaited !== told; await setImmediate()) await (awaited = told);
    isOver = true;
    if (defects.length > 0) throw defects[0];
    if (handled.status === "rejected") throw handled.reason;
  }
}

/**
 * Defines a process manager. It sees every event at least once, in order within an entity, so its
 * functions must send the same commands in the same order each time: no clock, no random numbers.
 * Its progress is kept under `name`. With a `tag` it sees only events that have it.
 *
 * @example
 * processManager("billing").on(order, {
 *   Paid: ({ amount }, { send }) => send(ledger, "sales", "Book", { amount }),
 * });
 */
export function processManager(name: string, options: { tag?: string } = {}): ProcessManager {
  return new ProcessManager(checkName("process manager", name), options.tag);
}
