// The API for defining subscriptions, which pass batches of events to a function at least once.
import { type Aggregate, type Target, type Types, nameOf } from "./aggregate.js";
import { type Start, writeStart } from "./consumer.js";
import { type Changed, DELETED, type Envelope, type RawEvent, type StoredEvent, dataOf, isNotice } from "./events.js";
import type { WithMetadata } from "./metadata.js";
import { INT32_MAX, checkName, whole } from "./options.js";
import { type ProjectionOptions, callingModule } from "./projection.js";
import { Writer } from "./protobuf.js";
import { show, tagOf } from "./schema.js";
import { checkOptions } from "./slips.js";
import { Subscriber, TYPES_MAX } from "./subscriber.js";

/** An event's envelope, as a subscription receives it. */
export type Identified = WithMetadata<Envelope> & {
  /**
   * A text that identifies the event in its cluster. Within a shard, and so an entity, later ids are greater. Unlike
   * `seq`, this also holds when the id of a deleted entity is used again.
   */
  readonly eventId: string;
};

/** An event as a subscription to the aggregates `A` receives it. Checking `name` narrows the type of `data`. */
export type SubscribedEvent<A extends Target = string> = StoredEvent<A extends Aggregate<infer T> ? T : Types> &
  Identified;

/** The options of `subscription`. */
export interface SubscriptionOptions extends Pick<ProjectionOptions, "tag" | "causeWaitMs"> {
  /** Increase this to receive all events again, from `start`. Default: 1. */
  version?: number;
  /** Where in the event history a new subscription starts. Default: "beginning". */
  start?: Start;
  /** The most events in one call, up to 2,000. Default: 500. */
  batch?: number;
  /** Removes the deleted entity `type`/`id` from the store. May be async. */
  forget?: (deleted: Identified) => unknown;
  /** Clears what was erased or redacted in the events of the entity `id`. May be async. */
  changed?: (notice: Changed, entity: Identified) => unknown;
}

const OPTIONS = ["tag", "version", "start", "batch", "causeWaitMs", "forget", "changed"];
const BATCH_MAX = 2000;

const padded = (value: number, digits: number): string => String(value).padStart(digits, "0");

const identified = ({ envelope }: RawEvent): Identified => ({
  ...envelope,
  eventId: `${padded(envelope.shard, 4)}-${padded(envelope.offset, 16)}-${padded(envelope.index, 4)}`,
});

/** Replaces a batch's `forEach`, which would drop the promises of an async callback and so lose their failures. */
function forEach(this: unknown[], callback: (...all: unknown[]) => unknown, self?: unknown): void {
  const wrong = (): TypeError => new TypeError("forEach does not wait for promises; write for (const event of events)");
  if (tagOf(callback) === "AsyncFunction") throw wrong();
  for (const [index, event] of this.entries()) {
    const result = callback.call(self, event, index, this);
    if (tagOf(result) !== "Promise") continue;
    (result as Promise<unknown>).catch(() => undefined);
    throw wrong();
  }
}

/** A subscription, which passes batches of events to a function. Create one with `subscription`. */
export class Subscription {
  /** @internal Tells the node how the program decodes each event. */
  readonly declarations = new Subscriber<unknown>();
  /** @internal */
  readonly batch: number;
  readonly #targets = new Map<string, Target>();

  constructor(
    readonly name: string,
    aggregates: readonly Target[],
    readonly handle: (events: never) => unknown,
    readonly options: Readonly<SubscriptionOptions>,
    readonly source = "",
  ) {
    this.batch = whole("batch", options.batch ?? 500, 1, BATCH_MAX);
    for (const target of new Set(aggregates)) {
      const names = typeof target === "string" ? [] : [...target.rules.events.keys()];
      this.declarations.on(target, Object.fromEntries(names.map((event) => [event, () => undefined])));
      this.#targets.set(nameOf(target), target);
    }
  }

  /** @internal Divides the events that the functions want into calls: ordinary events, or a single notice. */
  batches(events: readonly RawEvent[]): RawEvent[][] {
    const batches: RawEvent[][] = [];
    for (const event of events) {
      const { envelope } = event;
      const isSingle = isNotice(envelope);
      if (!this.#targets.has(envelope.type)) continue;
      if (isSingle && !(envelope.name === DELETED ? this.options.forget : this.options.changed)) continue;
      const last = batches.at(-1);
      if (isSingle || !last || last.length === this.batch || isNotice(last[0].envelope)) batches.push([event]);
      else last.push(event);
    }
    return batches;
  }

  /** @internal Each call decodes the events anew, so a retry does not see what an earlier call has changed in them. */
  async call(batch: readonly RawEvent[]): Promise<void> {
    const [first] = batch;
    const result: unknown = await (!isNotice(first.envelope)
      ? this.handle(this.#decode(batch) as never)
      : first.envelope.name === DELETED
        ? this.options.forget?.(identified(first))
        : this.options.changed?.(JSON.parse(first.payload) as Changed, identified(first)));
    if (tagOf(result).endsWith("Generator"))
      throw new TypeError("the function returned a generator, which has not run");
    // As after `events.map(async ...)` without Promise.all.
    if (Array.isArray(result)) await Promise.all(result);
  }

  #decode(batch: readonly RawEvent[]): unknown[] {
    const events = batch.map((event) => {
      const target = this.#targets.get(event.envelope.type) ?? "";
      if (typeof target === "string" && event.payload.startsWith('{"unreadable":"'))
        throw new Error(`the node cannot read the event: ${event.payload}`);
      return { ...identified(event), data: dataOf(target, event) };
    });
    return Object.defineProperty(events, "forEach", { value: forEach });
  }
}

function checkFunction(place: string, value: unknown, parameters: string[]): void {
  if (typeof value !== "function") throw new TypeError(`${place} must be a function, found ${show(value)}`);
  if (tagOf(value).endsWith("GeneratorFunction")) throw new TypeError(`${place} must not be a generator`);
  if (value.length > parameters.length) throw new TypeError(`${place} gets only (${parameters.join(", ")})`);
  const text = Function.prototype.toString.call(value);
  // An arrow function without braces returns its promise, and a bound function hides its text.
  if (tagOf(value) === "AsyncFunction" && text.endsWith("}") && !/\b(?:await|return|native code)\b/.test(text))
    throw new TypeError(`${place} is async but awaits nothing; await its writes, or remove "async" if none is needed`);
}

/**
 * Defines a subscription, whose function receives the aggregates' events in batches. Each event arrives at least once,
 * and each entity's events arrive in order. The cluster keeps the position under `name`, so the function may write to
 * any store; use one name for each store. It must tolerate repeats, which it can recognize by `eventId`. A batch counts
 * as done when the function's promise resolves, and is retried if it rejects.
 *
 * @example
 * subscription("totals", [order], async (events) => {
 *   for (const event of events) if (event.name === "Placed") await cache.set(event.id, event.data.total);
 * });
 */
export function subscription<A extends Target>(
  name: string,
  aggregates: readonly A[],
  handle: (events: SubscribedEvent<A>[]) => unknown,
  options: SubscriptionOptions = {},
): Subscription {
  const place = `subscription ${checkName("subscription", name)}`;
  const given: unknown = aggregates;
  const isTarget = (one: unknown): boolean => typeof one === "string" || "rules" in Object(one);
  if (!Array.isArray(given) || given.length === 0 || given.length > TYPES_MAX || !given.every(isTarget))
    throw new TypeError(`${place}: the second argument must be a list of 1 to ${TYPES_MAX} aggregates, as in [order]`);
  checkFunction(`${place}: the third argument`, handle, ["events"]);
  checkOptions(place, options, OPTIONS, ["onError", "parallel", "patience", "create", "drop", "events"]);
  if (options.forget !== undefined) checkFunction(`${place}: "forget"`, options.forget, ["deleted"]);
  if (options.changed !== undefined) checkFunction(`${place}: "changed"`, options.changed, ["notice", "entity"]);
  if (typeof (options.tag ?? "") !== "string") throw new TypeError(`${place}: "tag" must be one string`);
  writeStart(new Writer(), options.start);
  whole("version", options.version ?? 1, 1, INT32_MAX);
  whole("causeWaitMs", options.causeWaitMs);
  return new Subscription(name, aggregates, handle, options, callingModule());
}
