// What a user writes an aggregate with.
import type { Effect } from "./effects.js";
import { BadRequest, Refused } from "./errors.js";
import type { Json } from "./json.js";
import { Rules } from "./rules.js";
import { type Fields, type Infer, type Input, show } from "./schema.js";
import type { Duration } from "./timers.js";
import type { Versions } from "./versions.js";

/** The static types of an aggregate, as in `typeof order.types.state`. As it stands: of one known by name only. */
export interface Types {
  name: string;
  state: unknown;
  commands: Record<string, unknown>;
  queries: Record<string, unknown>;
  replies: Record<string, unknown>;
  /** As they are read. */
  events: Record<string, unknown>;
  /** As they are given: fields with defaults may be left out. */
  emitted: Record<string, unknown>;
}

/** An aggregate: give it to `work` to serve it, to a `Client` to call it, to `given` to test it. */
export interface Aggregate<T extends Types = Types> {
  readonly name: string;
  /** For the compiler only. */
  readonly types: T;
  /** @internal */
  readonly rules: Rules;
}

/** An aggregate of this program, or the name of any other: its messages are unchecked JSON. */
export type Target<T extends Types = Types> = Aggregate<T> | string;

/** The names in a table of messages. */
export type Name<T> = keyof T & string;

/** The fields of a message, which may be left out if it needs none, and what follows them. */
export type Args<Data, Options = never> =
  Record<string, never> extends Data ? [data?: Data, options?: Options] : [data: Data, options?: Options];

/** Read-only at every depth. */
export type Frozen<T> = Json extends T ? T : T extends Date ? T : { readonly [K in keyof T]: Frozen<T[K]> };

/** Which entity it is, and when. */
export interface Context {
  readonly id: string;
  /** In `evolve` the sequence number of the event, from 1; else that of the entity's newest one. */
  readonly seq: number;
  /** Unix milliseconds of the command, query or event. Use it instead of the clock. */
  readonly timeMs: number;
}

/** What a command knows, and how it emits events. */
export interface CommandContext<Events = Types["emitted"]> extends Context {
  /** As it was sent, or in hexadecimal if it is no text. */
  readonly commandId: string;
  /**
   * From 0 to below 1, the same on every run of this command. Use it instead of `Math.random`. Callers cannot work it
   * out, but its 53 bits are too few for a password.
   */
  readonly random: number;
  /** A new UUID at each call, and the same ones on every run of this command. They follow from `random`. */
  readonly uuid: () => string;
  /** Adds an event. All are written together once `decide` has returned; feeds can filter by `tags`. */
  readonly emit: <K extends Name<Events>>(event: K, ...args: Args<Events[K], { tags?: readonly string[] }>) => void;
}

/** The third argument of `decide`, with timers and effects. They are stored with the events: all or nothing. */
export interface DecideContext<Events = Types["emitted"], Commands = Types["commands"]> extends CommandContext<Events> {
  /**
   * This entity gets the command once, never before that time or so long after this command. A timer of the
   * same name is replaced. Like the next two it returns the context, so that calls can be chained.
   *
   * @example timer("remind", { days: 3 }, "Remind").emit("Confirmed")
   */
  readonly timer: <K extends Name<Commands>>(
    name: string,
    when: Date | Duration,
    command: K,
    ...args: Args<Commands[K]>
  ) => DecideContext<Events, Commands>;
  /** Ends the timer of that name. There need not be one. */
  readonly clearTimer: (name: string) => DecideContext<Events, Commands>;
  /** Asks for an HTTP request. */
  readonly effect: (effect: Effect<Commands>) => DecideContext<Events, Commands>;
}

type Messages = Record<string, Fields>;
type None = Record<never, never>;
type Inputs<M> = { [K in keyof M]: Input<M[K]> };
type Reply<R, K, Else> = K extends keyof R ? Input<R[K]> : Else;
/** A bare `void` would let a function return anything, such as an event or a promise. */
type Nothing = undefined | void;
/** What `timer` and `effect` return in passing. */
type Chained = { readonly clearTimer: unknown };
/** What `(state) => (state.paid = true)` or `(state) => state.lines.pop()` returns in passing; never a promise. */
type Assigned =
  Nothing | null | string | number | bigint | boolean | (object & { then?: never }) | { [key: string]: unknown };

/** The messages and rules of an aggregate. All its functions are synchronous and do no I/O. */
export interface Definition<S, C, E, Q, R> {
  /** The fields of the state. Each is `.optional()` or has a `.default(...)`: so an entity begins. */
  state: S;
  /** The fields of each command. */
  commands: C;
  /** The fields of each event, or its `versions`. */
  events: E;
  /** The fields of each query. */
  queries?: Q;
  /** The fields of what commands and queries return. Without them a command returns nothing, a query any JSON. */
  replies?: R;
  /** For each command: `emit` events or `refuse`, and return the reply. It gets a copy of the state. */
  decide: {
    [K in Name<C>]: (
      state: Frozen<Infer<S>>,
      command: Infer<C[K]>,
      context: DecideContext<Inputs<E>, Inputs<C>>,
    ) => Reply<R, K, Nothing | Chained>;
  };
  /** For each event: change the state in place, or return the whole new state. */
  evolve: { [K in Name<E>]: (state: Infer<S>, event: Infer<E[K]>, context: Context) => Infer<S> | Assigned };
  /** For each query: return the reply, or `refuse`. */
  answer?: { [K in Name<Q>]: (state: Frozen<Infer<S>>, query: Infer<Q[K]>, context: Context) => Reply<R, K, unknown> };
  /** Raise it when a library or a file changes the result of `evolve`. Changes of your own code are noticed. */
  snapshotVersion?: number;
}

/**
 * Defines an aggregate. All types follow from its fields.
 *
 * @example
 * const counter = aggregate("counter", {
 *   state: { total: t.int.default(0) },
 *   commands: { Add: { n: t.int } },
 *   events: { Added: { n: t.int } },
 *   decide: { Add: (state, { n }, { emit }) => emit("Added", { n }) },
 *   evolve: { Added: (state, { n }) => (state.total += n) },
 * });
 */
export function aggregate<
  N extends string,
  S extends Fields,
  C extends Messages,
  E extends Record<string, Fields | Versions>,
  Q extends Messages = None,
  R extends Messages = None,
>(
  name: N,
  definition: Definition<S, C, E, Q, R>,
): Aggregate<{
  name: N;
  state: Infer<S>;
  commands: Inputs<C>;
  queries: Inputs<Q>;
  replies: { [K in keyof C | keyof Q]: K extends keyof R ? Infer<R[K]> : K extends keyof Q ? Json : undefined };
  events: { [K in keyof E]: Infer<E[K]> };
  emitted: Inputs<E>;
}> {
  return { name, rules: new Rules(name, definition as never), types: undefined as never };
}

/** Ends `decide` or `answer` with a no: nothing is written, and the caller gets a `Refused`. */
export function refuse(reason: string, reply?: unknown): never {
  // A refusal is an answer, and a stack trace would cost more than the whole command.
  const limit = Error.stackTraceLimit;
  Error.stackTraceLimit = 0;
  const refusal = new Refused(reason);
  Error.stackTraceLimit = limit;
  refusal.reply = reply;
  throw refusal;
}

/** @internal */
export function nameOf(target: Target): string {
  if (typeof target === "string") return target;
  if ((target as Aggregate | undefined)?.rules) return target.name;
  throw new BadRequest(`expected an aggregate or its name, found ${show(target)}`);
}
