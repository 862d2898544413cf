// The API for defining an aggregate: `aggregate`, `refuse`, and the types of its handlers.
import type { Effect } from "./effects.js";
import type { PersonalFields, PersonalOfEvent } from "./personal.js";
import { BadRequest, Refused } from "./errors.js";
import type { Json } from "./json.js";
import type { Metadata, WithMetadata } from "./metadata.js";
import { Rules } from "./rules.js";
import { type Infer, type Input, type Message, type Schema, show } from "./schema.js";
import type { Duration, PointInTime } from "./timers.js";
import type { Versions } from "./versions.js";

/**
 * The static types of an aggregate, as in `typeof order.types.state`. The loose types declared here apply to an
 * aggregate that is known only by name.
 */
export interface Types {
  name: string;
  state: unknown;
  commands: Record<string, unknown>;
  queries: Record<string, unknown>;
  replies: Record<string, unknown>;
  /** The data of each event as handlers receive it, with defaults filled in. */
  events: Record<string, unknown>;
  /** The data of each event as `emit` takes it: fields with defaults may be omitted. */
  emitted: Record<string, unknown>;
}

/** An aggregate. Pass it to `work` to serve it, to a `Client` to call it, or to `given` to test it. */
export interface Aggregate<T extends Types = Types> {
  readonly name: string;
  /** Exists only for type inference, and has no value at run time. */
  readonly types: T;
  /** @internal */
  readonly rules: Rules;
}

/** An aggregate defined in this program, or an aggregate's name. With a name, messages are unchecked JSON. */
export type Target<T extends Types = Types> = Aggregate<T> | string;

/** The message names in a map of commands, queries or events. */
export type Name<T> = keyof T & string;

/** The trailing arguments of a call: the message's data, optional if no field is required, and then the options. */
export type Args<Data, Options = never> =
  Record<string, never> extends Data ? [data?: Data, options?: Options] : [data: Data, options?: Options];

/** A deeply read-only version of `T`. */
export type Frozen<T> = Json extends T
  ? T
  : T extends Date | string | number | bigint | boolean
    ? T
    : { readonly [K in keyof T]: Frozen<T[K]> };

/** The entity's id, sequence number and time, as passed to every handler. */
export interface Context {
  readonly id: string;
  /** The sequence number of the entity's newest event. In `evolve`, that of the event being applied, from 1. */
  readonly seq: number;
  /** The time of the command, query or event in Unix milliseconds. Use it instead of `Date.now()`. */
  readonly timeMs: number;
}

/** The context of a command: its id, its deterministic random values, and `emit`. */
export interface CommandContext<Events = Types["emitted"]> extends Context {
  /** The command's id as it was sent, or in hexadecimal if the id is not text. */
  readonly commandId: string;
  /**
   * A random number in [0, 1) that is the same on every run of this command. Use it instead of `Math.random`. Callers
   * cannot predict it, but its 53 bits are too few for a password.
   */
  readonly random: number;
  /** Returns a new UUID derived from `random`, so every run of this command gets the same UUIDs. */
  readonly uuid: () => string;
  /** Emits an event. All events are written atomically after `decide` returns. Feeds can filter by `tags`. */
  readonly emit: <K extends Name<Events>>(event: K, ...args: Args<Events[K], { tags?: readonly string[] }>) => void;
}

/** The third argument of a `decide` handler. Its timers and effects are stored atomically with the events. */
export interface DecideContext<Events = Types["emitted"], Commands = Types["commands"]> extends CommandContext<Events> {
  /** The metadata that the command was sent with. Its events keep it, and its timers and effects inherit it. */
  readonly metadata?: Metadata;
  /**
   * Schedules `command` to this entity, at a time or after a delay from the current command. The entity receives the
   * command once, and never early. Replaces any timer with the same name. Returns the context for chaining, as
   * `clearTimer` and `effect` do.
   *
   * @example timer("remind", { days: 3 }, "Remind").emit("Confirmed")
   */
  readonly timer: <K extends Name<Commands>>(
    name: string,
    when: PointInTime | Duration,
    command: K,
    ...args: Args<Commands[K]>
  ) => DecideContext<Events, Commands>;
  /** Cancels the timer called `name`. Does nothing if no such timer is set. */
  readonly clearTimer: (name: string) => DecideContext<Events, Commands>;
  /** Requests an HTTP call, which is made at least once after the events are committed. */
  readonly effect: (effect: Effect<Commands>) => DecideContext<Events, Commands>;
}

/** What the third argument of a `decide` handler has beside `DecideContext`. */
export interface Deleter {
  /**
   * Deletes the entity after this command's events. Its timers end, later calls throw `NotFound`, and the next sweep
   * removes its history.
   */
  readonly deleteEntity: () => void;
}

type Messages = Record<string, Message>;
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

/** The messages and handlers of an aggregate. All handlers must be synchronous and do no I/O. */
export interface Definition<S, C, E, Q, R> {
  /**
   * The fields of the state. Each needs `.optional()` or `.default(...)`, which gives a new entity its value. The state
   * may also be an object or a discriminated union that has a default as a whole.
   */
  state: S;
  /** The fields of each command. */
  commands: C;
  /** The fields of each event, or its `versions`. */
  events: E;
  /** The fields of each query. */
  queries?: Q;
  /** The reply fields of each command and query. If omitted, a command returns nothing and a query any JSON. */
  replies?: R;
  /** The commands that are refused with `EntityNotFound` if the entity has no events. */
  mustExist?: readonly Name<C>[];
  /** The commands that are refused with `EntityExists` if the entity has events. */
  mustBeNew?: readonly Name<C>[];
  /** `{ Withdraw: false }` declares that a command is never sent alone, but only as a part of `together`. */
  alone?: { [K in Name<C>]?: boolean };
  /** A handler for each command. It gets a copy of the state, calls `emit` or `refuse`, and returns the reply. */
  decide: {
    [K in Name<C>]: (
      state: Frozen<Infer<S>>,
      command: Infer<C[K]>,
      context: WithMetadata<DecideContext<Inputs<E>, Inputs<C>>> & Deleter,
    ) => Reply<R, K, Nothing | Chained>;
  };
  /** A handler for each event. It changes the state in place, or returns the whole new state. */
  evolve: { [K in Name<E>]: (state: Infer<S>, event: Infer<E[K]>, context: Context) => Infer<S> | Assigned };
  /** A handler for each query. It returns the reply, or calls `refuse`. */
  answer?: { [K in Name<Q>]: (state: Frozen<Infer<S>>, query: Infer<Q[K]>, context: Context) => Reply<R, K, unknown> };
  /**
   * Increase this to invalidate snapshots when a library or a file changes the result of `evolve`. Changes to your own
   * code are detected automatically.
   */
  snapshotVersion?: number;
  /** The fields of events that `troupe erase` replaces: `{ Placed: { address: { subject: "customer", by: "id" } } }`. */
  personal?: { [K in Name<E>]?: PersonalOfEvent } & { /** Keys of the events' metadata. */ $metadata?: PersonalFields };
}

/**
 * Defines an aggregate: the state, messages and business rules of one entity type. All static types are inferred from
 * the fields.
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
  S extends Message | Schema,
  C extends Messages,
  E extends Record<string, Message | Versions>,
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

/** Refuses the current command or query by throwing. Nothing is written, and the caller gets a `Refused`. */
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
