// The base class of process managers and projections, which holds their event handlers for each aggregate.
import { type Name, type Target, type Types, nameOf } from "./aggregate.js";
import { declarationOf } from "./contract.js";
import { declareEvents } from "./declare.js";
import { digest } from "./digest.js";
import { type Envelope, type RawEvent, dataOf } from "./events.js";
import { unlessThrows } from "./log.js";
import type { WithMetadata } from "./metadata.js";
import type { Writer } from "./protobuf.js";

/** The handlers for some of an aggregate's events, keyed by event name. Handlers may be async. */
export type Handlers<T extends Types, Tools> = {
  [K in Name<T["events"]>]?: (event: T["events"][K], context: WithMetadata<Envelope> & Tools) => unknown;
};

/** @internal As many as a feed filters by. */
export const TYPES_MAX = 16;

export class Subscriber<Tools> {
  readonly #sources = new Map<string, { target: Target; handlers: Handlers<Types, Tools> }>();

  /** Registers handlers for an aggregate's events. Call it once per aggregate. Events without a handler are skipped. */
  on<T extends Types>(aggregate: Target<T>, handlers: Handlers<T, Tools>): this {
    const type = nameOf(aggregate);
    if (this.#sources.has(type))
      throw new TypeError(`on: handlers for ${type} are already registered; call .on() once for each aggregate`);
    if (typeof aggregate !== "string") for (const name of Object.keys(handlers)) aggregate.rules.events.find(name);
    this.#sources.set(type, { target: aggregate, handlers: handlers as Handlers<Types, Tools> });
    return this;
  }

  /** @internal The types to ask the feed for; none: all. */
  get filter(): string[] {
    if (this.#sources.size === 0) throw new TypeError("a process manager or projection needs .on(aggregate, { ... })");
    return this.#sources.size > TYPES_MAX ? [] : [...this.#sources.keys()];
  }

  /** @internal */
  follows(type: string): boolean {
    return this.#sources.has(type);
  }

  /** @internal */
  handlerOf({ type, name }: Envelope): object | undefined {
    const handlers = this.#sources.get(type)?.handlers;
    return handlers && Object.hasOwn(handlers, name) ? handlers[name] : undefined;
  }

  /** @internal A digest of its functions. */
  get code(): string {
    return digest(...[...this.#sources.values()].map(({ handlers }) => handlers));
  }

  /** @internal Adds the field `reads` to a Join. `served` are the aggregates that the worker runs. */
  writeReads(join: Writer, served: ReadonlySet<string>): Writer {
    for (const [type, { target, handlers }] of this.#sources) {
      // The node converts protobuf events to JSON, so it has no JSON declaration to compare with.
      if (typeof target === "string" || declarationOf(target.rules)?.protobuf) continue;
      const start = join.begin(23);
      join.bytes(1, JSON.stringify(declareEvents(target.rules))).number(2, served.has(type));
      for (const name of target.rules.events.keys()) if (!Object.hasOwn(handlers, name)) join.bytes(3, name);
      join.end(start);
    }
    return join;
  }

  /** @internal False: the event is newer than this program, or does not fit its schema. */
  reads(event: RawEvent): boolean {
    const target = this.#sources.get(event.envelope.type)?.target ?? "";
    return unlessThrows(() => dataOf(target, event)) !== undefined;
  }

  /** @internal An event that this program does not know throws: a newer one may have a function for it. */
  handle(event: RawEvent, tools: Tools): unknown {
    const { envelope, payload } = event;
    const source = this.#sources.get(envelope.type);
    if (!source) return undefined;
    const data = dataOf(source.target, event);
    if (!Object.hasOwn(source.handlers, envelope.name)) return undefined;
    if (typeof source.target === "string" && payload.startsWith('{"unreadable":"'))
      throw new Error(`the node cannot read the event: ${payload}`);
    // Two spreads in one literal take several times as long.
    return source.handlers[envelope.name]?.(data, Object.assign({}, envelope, tools));
  }
}
