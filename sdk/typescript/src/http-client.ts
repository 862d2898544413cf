// The `Client` of troupe/browser, which calls a node's HTTP API and needs nothing but `fetch`.
import { type Args, type Name, type Target, type Types, nameOf } from "./aggregate.js";
import { BACKWARD_PAGE, CALL, HOLD_MS, STALE_FEED } from "./calls.js";
import { atTimeMsOf, checkCallOptions, checkFilters, firstSeqOf } from "./calls.js";
import { payloadOf, rulesOf, withCommandId } from "./calls.js";
import type { CallOptions, WithDeletions } from "./calls.js";
import type * as rpc from "./calls.js";
import { declarationOf } from "./contract.js";
import type { EntitiesOptions, EntityPage, EntityPageOptions, ListedEntity } from "./entities.js";
import { allEntities, pageRequest } from "./entities.js";
import { BadRequest, Refused } from "./errors.js";
import type * as stored from "./events.js";
import { type Fetch, type Request, type Response, type Token, Transport } from "./http.js";
import type { Json } from "./json.js";
import { standardError } from "./log.js";
import { type WithMetadata, NO_METADATA, printMetadata } from "./metadata.js";
import { timeoutOf, whole } from "./options.js";
import { type CommandPart, type EncodedPart, blame, encodeParts } from "./parts.js";
import { type Schema, show, t } from "./schema.js";
import { atMost } from "./wait.js";

/** The options of `new Client`. */
export interface ClientOptions {
  /** The node's HTTP address, or a path on this page's origin that a proxy passes on. Default: this page's origin. */
  url?: string | undefined;
  token?: Token | undefined;
  /** The default time limit of a call in milliseconds, including retries. Default: 30,000. */
  timeoutMs?: number | undefined;
  /** Replaces the global `fetch`, for example to add headers. */
  fetch?: Fetch | undefined;
}

/** The options of `Client.send`. */
export type SendOptions = Pick<rpc.SendOptions, keyof CallOptions | "commandId" | "expected" | "metadata">;
/** The options of `Client.together`, which apply to all parts. */
export type TogetherOptions = Omit<SendOptions, "expected">;
/** The options of `Client.state`. */
export type StateOptions = Pick<rpc.StateOptions, keyof CallOptions | "atSeq" | "atTime">;
/** The options of `Client.events`. */
export type EventsOptions = Pick<rpc.EventsOptions, keyof CallOptions | "from" | "follow" | "backwards">;
/** The options of `Client.feed`. */
export type FeedOptions = Pick<rpc.FeedOptions, keyof CallOptions | "from" | "follow" | "id" | "tag">;
/** The result of a command that was accepted and whose events are durable. */
export type Sent<Reply = unknown> = Omit<rpc.Sent<Reply>, "shard" | "offset">;

type WithoutIndex<E> = E extends unknown ? Omit<E, "index"> : never;
/** Any stored event of an aggregate. Checking `name` narrows the type of `data`. */
export type StoredEvent<T extends Types = Types> = WithoutIndex<WithMetadata<stored.StoredEvent<T>>>;
/** An event as `Client.feed` yields it for the aggregates `A`. */
export type FeedEvent<A extends Target = string> = WithoutIndex<WithMetadata<rpc.FeedEvent<A>>>;
/** The last event of a deleted entity, which a feed yields with the option `deletions`. */
export type Deletion = WithoutIndex<WithMetadata<rpc.Deletion>>;

interface Page {
  events: (Omit<stored.Envelope, "name" | "index"> & { event: string; data: Json })[];
  next: number;
  position: string;
  more: boolean;
  stale?: boolean;
}

/** The response to a command, or to one part of a transaction. */
interface Result {
  sequenceNr: number;
  events: number;
  reply: Json;
}

/** Below the idle timeouts that proxies usually have. */
const POLL_MS = 20_000;

/** Returns 128 random bits. `crypto.randomUUID` is missing from pages that are not served over HTTPS. */
const randomHex = (): string =>
  Array.from(crypto.getRandomValues(new Uint32Array(4)), (word) => word.toString(16).padStart(8, "0")).join("");

function baseOf(url: unknown): string {
  if (typeof url !== "string" || !/^(?:https?:\/\/[^\s/?#@]+)?(?:\/[^\s?#]*)?$/i.test(url))
    throw new TypeError(
      `url: expected an address such as http://127.0.0.1:7480 or a path such as /troupe, found ${show(url)}`,
    );
  if (!/^http/i.test(url) && !("location" in globalThis))
    throw new TypeError("url: outside a browser it needs a host, as in http://127.0.0.1:7480");
  return url.replace(/\/+$/, "");
}

/** The names of a query's string fields. Undefined if the aggregate is known only by name. */
function textFieldsOf(target: Target, query: string): string[] | undefined {
  const rules = rulesOf(target);
  if (!rules) return undefined;
  const declaration = declarationOf(rules);
  if (!declaration) {
    const fields = Object.entries(rules.queries.find(query).fields);
    return fields.filter(([, { form }]) => form.kind === "string" || form.kind === "enum").map(([name]) => name);
  }
  const { queries = [], messages = [], enums = [] } = declaration;
  const message = queries.find(({ name }) => name === query)?.message;
  const types = ["string", "bytes", ...enums.map(({ name }) => name)];
  return messages
    .find(({ name }) => name === message)
    ?.fields?.filter(({ type, repeated, map }) => !repeated && !map && types.includes(type))
    .map(({ name = "" }) => name);
}

/** A node takes a parameter as it is if its field is a string, and parses any other parameter as JSON. */
function parametersOf(payload: string, textFields: string[] | undefined): Record<string, string> {
  const entries = Object.entries(t.json.parse(payload) ?? {}).map(([name, value]: [string, Json]) => {
    const isText = textFields ? textFields.includes(name) : typeof value === "string" || value === null;
    if (isText && value === null)
      throw new BadRequest(`field ${name}: a URL cannot tell null from the text "null"; leave the field out`);
    return [name, isText ? (value as string) : t.json.stringify(value)] as const;
  });
  return Object.fromEntries(entries);
}

/** A node writes `{}` where a handler gave no reply. */
const isEmpty = (reply: unknown): boolean => reply === undefined || t.json.stringify(reply) === "{}";

function resultOf({ sequenceNr: seq, events, reply }: Result, schema: Schema | undefined) {
  return { reply: schema ? schema.read(reply, "lenient") : isEmpty(reply) ? undefined : reply, seq, events };
}

/** The payload is inserted as text, so that large integers keep their digits. */
function printPart({ type, id, name, payload, expected }: EncodedPart): string {
  return `${JSON.stringify({ type, id, command: name, expected }).slice(0, -1)},"payload":${payload}}`;
}

function eventOf(target: Target, { event: name, data, ...envelope }: Page["events"][number]): unknown {
  const rules = rulesOf(target);
  const read = () => rules?.upcast(name, envelope.version, t.json.stringify(data), false, envelope.dataVersion);
  const upcast = name === "$Deleted" ? undefined : rules ? read() : data;
  return Object.assign({ tags: [], dependsOn: "", metadata: NO_METADATA }, envelope, { name, data: upcast });
}

/**
 * A client for a node's HTTP API. It retries a failed call with the same idempotency key, and holds no resources
 * between calls.
 */
export class Client {
  readonly #transport: Transport;
  readonly #timeoutMs: number;
  /** The feeds that are looking for the end at which they begin. Commands wait, or a feed might miss their events. */
  readonly #findingEnd = new Set<Promise<unknown>>();

  constructor(options: ClientOptions | string = {}) {
    const given: ClientOptions = typeof options === "string" ? { url: options } : options;
    checkCallOptions("new Client", given, ["url", "token", "timeoutMs", "fetch"]);
    if ("nodes" in given) throw new TypeError('new Client: troupe/browser takes "url", an HTTP address, not "nodes"');
    const globalFetch: Fetch = (url, init) => globalThis.fetch(url, init);
    const { url = "", token, timeoutMs = 30_000, fetch = globalFetch } = given;
    this.#transport = new Transport(baseOf(url), token, fetch);
    this.#timeoutMs = timeoutOf(timeoutMs);
  }

  /**
   * Sends a command, and resolves once its events are durable. Rejects with `Refused` if the aggregate refuses it.
   *
   * @example await client.send(order, "o1", "Pay", { amount: 500 })
   */
  send<T extends Types, K extends Name<T["commands"]>>(
    aggregate: Target<T>,
    id: string,
    command: K,
    ...args: Args<T["commands"][K], SendOptions>
  ): Promise<Sent<T["replies"][K]>>;
  async send(target: Target, id: string, name: string, data?: unknown, options: SendOptions = {}): Promise<Sent> {
    checkCallOptions("send", options, [...CALL, "commandId", "expected", "metadata"], ["settled", "dependsOn"]);
    const signature = rulesOf(target)?.commands.find(name);
    const payload = payloadOf(signature?.schema, data);
    const expected = options.expected === undefined ? undefined : whole("expected", options.expected);
    return this.#send({ type: nameOf(target), id, name, payload, expected, reply: signature?.reply }, options);
  }

  /**
   * Sends up to eight commands to different entities as a transaction: all take effect, or none. Resolves with a result
   * for each part. If a part fails, rejects with the error that `send` would give, whose `part` names that part.
   *
   * @example await client.together([part(account, "a", "Withdraw", { amount }), part(account, "b", "Deposit", { amount })])
   */
  together<P extends readonly CommandPart[]>(
    parts: readonly [...P],
    options?: TogetherOptions,
  ): Promise<{ -readonly [I in keyof P]: Sent<P[I]["reply"]> }>;
  async together(given: readonly CommandPart[], options: TogetherOptions = {}): Promise<Sent[]> {
    const parts = encodeParts(given);
    checkCallOptions("together", options, [...CALL, "commandId", "metadata"], ["expected", "settled", "dependsOn"]);
    // A node takes no transaction of one part.
    if (parts.length === 1) {
      try {
        return [await this.#send(parts[0], options)];
      } catch (error) {
        throw blame(error, 0, parts[0]);
      }
    }
    const request = { path: ["together"], body: `{"parts":[${parts.map(printPart).join()}]}`, parts };
    const { json, ...common } = await this.#post(request, options, "parts");
    return (json as unknown as { parts: Result[] }).parts.map((one, i) => ({
      ...resultOf(one, parts[i].reply),
      ...common,
    }));
  }

  async #send({ type, id, name, payload, expected, reply }: EncodedPart, options: TogetherOptions): Promise<Sent> {
    const headers: Record<string, string> = expected === undefined ? {} : { "If-Match": `"${expected}"` };
    const request = { path: [type, id, name], headers, body: payload };
    const { json, ...common } = await this.#post(request, options, "sequenceNr", reply);
    return { ...resultOf(json as unknown as Result, reply), ...common };
  }

  /** Sends a command or a transaction, with its idempotency key and metadata. */
  async #post(request: Request, options: TogetherOptions, member: string, reply?: Schema) {
    const { commandId = randomHex() } = options;
    if (typeof commandId !== "string" || !commandId || /\p{Cs}/u.test(commandId))
      throw new BadRequest(`commandId: expected text that is not empty, found ${show(commandId)}`);
    // A header is ASCII, so other characters are written as JSON escapes.
    const metadata = printMetadata(options.metadata).replace(
      /[^ -~]/g,
      (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`,
    );
    const headers = {
      "Content-Type": "application/json",
      "Idempotency-Key": encodeURIComponent(commandId),
      ...request.headers,
      ...(metadata && { "Troupe-Metadata": metadata }),
    };
    if (this.#findingEnd.size > 0) await atMost(Promise.all(this.#findingEnd), HOLD_MS, options.signal);
    const response = await withCommandId(commandId, this.#call({ ...request, headers }, options, member, reply));
    return { json: response.json, commandId, repeated: response.header("Idempotent-Replayed") === "true" };
  }

  /** Sends a query to an entity and resolves with the reply, which reflects every command acknowledged so far. */
  query<T extends Types, K extends Name<T["queries"]>>(
    aggregate: Target<T>,
    id: string,
    query: K,
    ...args: Args<T["queries"][K], CallOptions>
  ): Promise<T["replies"][K]>;
  async query(target: Target, id: string, name: string, data?: unknown, options: CallOptions = {}): Promise<unknown> {
    checkCallOptions("query", options, CALL);
    if (name === "events") throw new BadRequest('a query named "events" cannot be sent over HTTP');
    const signature = rulesOf(target)?.queries.find(name);
    const parameters = parametersOf(payloadOf(signature?.schema, data), textFieldsOf(target, name));
    const request = { path: [nameOf(target), id, name], parameters };
    const { json } = await this.#call(request, options, undefined, signature?.reply);
    return signature?.reply ? signature.reply.read(json, "lenient") : json;
  }

  /**
   * Reads an entity's current or past state and its sequence number. Rejects with `NotFound` if the entity had no
   * events at that point.
   */
  async state<T extends Types>(
    aggregate: Target<T>,
    id: string,
    options: StateOptions = {},
  ): Promise<{ state: T["state"]; seq: number }> {
    checkCallOptions("state", options, [...CALL, "atSeq", "atTime"]);
    const { atSeq, atTime } = options;
    const parameters = {
      at: atSeq === undefined ? undefined : whole("atSeq", atSeq, 1),
      time: atTime === undefined ? undefined : new Date(atTimeMsOf(atTime)).toISOString(),
    };
    const { json } = await this.#call({ path: [nameOf(aggregate), id], parameters }, options, "state");
    const { state, seq } = json as { state: Json; seq: number };
    return { state: (rulesOf(aggregate)?.state ?? t.json).read(state, "lenient"), seq };
  }

  /**
   * Iterates over one entity's events in order. With `follow` it waits for new events, and resumes after a lost
   * connection without skipping or repeating any.
   *
   * @example for await (const event of client.events(order, "o1", { follow: true, signal })) show(event);
   */
  async *events<T extends Types>(
    aggregate: Target<T>,
    id: string,
    options: EventsOptions = {},
  ): AsyncGenerator<StoredEvent<T>, void> {
    checkCallOptions("events", options, [...CALL, "from", "follow", "backwards"]);
    const path = [nameOf(aggregate), id, "events"];
    const direction = options.backwards && { backwards: "true", limit: BACKWARD_PAGE };
    for (let from = firstSeqOf(options); ;) {
      const page = await this.#page(path, { from, ...direction }, options, options.follow ? POLL_MS : 0);
      for (const event of page.events) {
        options.signal?.throwIfAborted();
        yield eventOf(aggregate, event) as StoredEvent<T>;
      }
      if (!page.more && !options.follow) return;
      from = page.next;
    }
  }

  /**
   * Iterates over the events of all entities of the given aggregates, or of all aggregates if none is given. Each
   * entity's events arrive in order, and the feed resumes where it was after a lost connection. Throws `Gone` if `from`
   * refers to event history that the store no longer has.
   */
  feed<A extends Target = string>(
    aggregates: readonly A[],
    options: FeedOptions & WithDeletions,
  ): AsyncGenerator<FeedEvent<[A] extends [never] ? string : A> | Deletion, void>;
  feed(aggregates?: readonly [], options?: FeedOptions): AsyncGenerator<FeedEvent, void>;
  feed<A extends Target>(aggregates: readonly A[], options?: FeedOptions): AsyncGenerator<FeedEvent<A>, void>;
  feed(
    aggregates: readonly Target[] = [],
    options: FeedOptions & Partial<WithDeletions> = {},
  ): AsyncGenerator<FeedEvent | Deletion, void> {
    const read = async (position: string | undefined, waitMs: number): Promise<Page> => {
      checkFilters(aggregates, options);
      const known = [...CALL, "from", "follow", "id", "tag", "deletions"];
      checkCallOptions("feed", options, known, ["shards", "part", "parts"]);
      // The route filters by one type at most.
      const type = aggregates.length === 1 ? nameOf(aggregates[0]) : undefined;
      const deletions = options.deletions ? "true" : undefined;
      return this.#page(["feed"], { position, type, id: options.id, tag: options.tag, deletions }, options, waitMs);
    };
    if (options.from !== "end") return this.#feed(aggregates, options, read);
    // "end" is the end at this call, not at the first `next()`.
    const first = read("end", 0);
    const finding: Promise<unknown> = Promise.allSettled([first]).then(() => this.#findingEnd.delete(finding));
    this.#findingEnd.add(finding);
    return this.#feed(aggregates, options, read, first);
  }

  async *#feed(
    aggregates: readonly Target[],
    { from = "", follow, signal }: FeedOptions,
    read: (position: string | undefined, waitMs: number) => Promise<Page>,
    first?: Promise<Page>,
  ): AsyncGenerator<FeedEvent, void> {
    for (let page = await (first ?? read(from, 0)); ; page = await read(from, follow ? POLL_MS : 0)) {
      for (const event of page.events) {
        signal?.throwIfAborted();
        const target = aggregates.length > 0 ? aggregates.find((one) => nameOf(one) === event.type) : event.type;
        const position = event === page.events.at(-1) ? page.position : from;
        if (target) yield { ...(eventOf(target, event) as StoredEvent), position };
      }
      if (page.stale) standardError.warn(STALE_FEED);
      if (!page.more && !follow) return;
      from = page.position;
    }
  }

  /** Iterates over the entities of an aggregate, sorted by id: `for await (const { id } of client.entities(order))`. */
  async *entities(aggregate: Target, options: EntitiesOptions = {}): AsyncGenerator<ListedEntity, void> {
    yield* allEntities((page) => this.entityPage(aggregate, page), options);
  }

  /** Resolves with one page of the entities of an aggregate, sorted by id. */
  async entityPage(aggregate: Target, options: EntityPageOptions = {}): Promise<EntityPage> {
    checkCallOptions("entityPage", options, [...CALL, "prefix", "after", "limit"]);
    const request = { path: [nameOf(aggregate)], parameters: pageRequest(options) };
    return (await this.#call(request, options, "entities")).json as unknown as EntityPage;
  }

  async #page(path: string[], parameters: object, options: EventsOptions | FeedOptions, waitMs: number): Promise<Page> {
    const timeoutMs = (options.timeoutMs ?? (options.follow ? Infinity : this.#timeoutMs)) + waitMs;
    const request = { path, parameters: { ...parameters, wait: waitMs || undefined }, waitMs };
    return (await this.#call(request, { ...options, timeoutMs }, "events")).json as unknown as Page;
  }

  /** Every response of the route has the member `expected`. `reply` is the schema of a refusal's reply. */
  async #call(request: Request, options: CallOptions, expected?: string, reply: Schema = t.json): Promise<Response> {
    try {
      const response = await this.#transport.request(request, timeoutOf(options.timeoutMs ?? this.#timeoutMs), options);
      if (expected && !Object.hasOwn(Object(response.json) as object, expected))
        throw new BadRequest(`the response to /v1/${request.path.join("/")} has no "${expected}": it is another route`);
      return response;
    } catch (error) {
      if (error instanceof Refused) {
        const schema = (error.part && request.parts?.[error.part.index].reply) ?? reply;
        error.reply = isEmpty(error.reply) ? undefined : schema.read(error.reply, "lenient");
      }
      throw error;
    }
  }
}
