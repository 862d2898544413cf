// `Client`, which sends commands and queries to a cluster and reads states, events and views.
import { randomBytes } from "node:crypto";
import { type Args, type Name, type Target, type Types, nameOf } from "./aggregate.js";
import { BACKWARD_PAGE, CALL, HOLD_MS, STALE_FEED } from "./calls.js";
import { atTimeMsOf, checkCallOptions, checkFilters, firstSeqOf } from "./calls.js";
import { payloadOf, rulesOf, withCommandId } from "./calls.js";
import type { CallOptions, Deletion, EventsOptions, FeedEvent, FeedOptions, ReadOptions } from "./calls.js";
import type { SendOptions, Sent, StateOptions, TogetherOptions, ViewOptions, WithDeletions } from "./calls.js";
import { Connection } from "./connection.js";
import { type CredentialOptions, Credentials } from "./credentials.js";
import type { EntitiesOptions, EntityPage, EntityPageOptions, ListedEntity } from "./entities.js";
import { allEntities, pageRequest } from "./entities.js";
import { BadRequest, Forbidden, Refused, Timeout, TooLarge, TroupeError } from "./errors.js";
import { DELETED, type Page, type StoredEvent, dataOf, readPage } from "./events.js";
import { type Json, parseJson } from "./json.js";
import { noteCluster } from "./history.js";
import { Lane } from "./lane.js";
import { startOf } from "./lifecycle.js";
import { standardError, textOf } from "./log.js";
import { type WithMetadata, printMetadata } from "./metadata.js";
import { type Address, INT32_MAX, addressesOf, timeoutOf, whole } from "./options.js";
import { type CommandPart, blame, blameNamed, checkingPart, encodeParts } from "./parts.js";
import { type Position, printPosition } from "./position.js";
import { Writer } from "./protobuf.js";
import { Routes } from "./routes.js";
import { RunHandle } from "./run-handle.js";
import { Schedules } from "./schedules.js";
import { type Schema, t } from "./schema.js";
import { answersOf, callOf, transactionOf } from "./together.js";
import { activeTraceparent } from "./tracing.js";
import { atMost, pause } from "./wait.js";
import { type Answer, type Call, type Caller, Code, Kind, RUNS } from "./wire.js";

/** The options of `new Client`. */
export interface ClientOptions extends CredentialOptions {
  /** Node URLs, as an array or separated by commas. Default: `TROUPE_URL`, else tcp://127.0.0.1:7470. */
  nodes?: string | readonly string[] | undefined;
  /** The default time limit of a call in milliseconds, including retries. Default: 30,000. */
  timeoutMs?: number | undefined;
}

type JsonObject = Record<string, Json>;

const POLL_MS = 10_000;
const READ = [...CALL, "stale", "after"];
const OPTIONS = {
  "new Client": ["nodes", "timeoutMs", "token", "ca"],
  send: [...CALL, "commandId", "expected", "dependsOn", "settled", "metadata"],
  together: [...CALL, "commandId", "dependsOn", "settled", "metadata"],
  query: READ,
  state: [...READ, "atSeq", "atTime"],
  events: [...READ, "from", "follow", "backwards"],
  feed: [...CALL, "from", "follow", "id", "tag", "shards", "part", "parts", "deletions"],
  entityPage: [...CALL, "prefix", "after", "limit"],
  view: [...CALL, "position"],
  waitFor: CALL,
  types: CALL,
  status: CALL,
  cluster: CALL,
};
const LIMITS = [
  ["type", 32],
  ["id", 128],
  ["name", 64],
  ["commandId", 64],
  ["dependsOn", 32 << 10],
  ["position", 100_000],
  ["payload", 256 << 10],
] as const;

/** @internal Checks a call before it joins a batch, where it would harm the others. */
export function checkCall(call: Call): void {
  call.parts?.forEach((one, index) => checkingPart(index, one, () => checkCall(callOf(one))));
  for (const [field, limit] of LIMITS) {
    const value: unknown = call[field];
    if (value === undefined) continue;
    if (typeof value !== "string" && !ArrayBuffer.isView(value))
      throw new BadRequest(`${field}: expected text, found ${textOf(value)}`);
    // UTF-8 has one replacement for all of these, which would make two ids the same.
    if (typeof value === "string" && /\p{Cs}/u.test(value))
      throw new BadRequest(`${field}: contains a lone UTF-16 surrogate in ${JSON.stringify(value)}`);
    const size = typeof value === "string" ? Buffer.byteLength(value) : value.byteLength;
    if (size > limit)
      throw new (field === "payload" ? TooLarge : BadRequest)(`${field}: ${size} bytes; the limit is ${limit}`);
  }
}

const check = (method: keyof typeof OPTIONS, options: unknown): void =>
  checkCallOptions(method, options, OPTIONS[method]);

/** A newer worker may reply with fields that this program does not know. */
function replyOf({ payload }: Answer, schema: Schema = t.json): unknown {
  return payload.length > 0 ? schema.read(parseJson(payload.toString()), "lenient") : undefined;
}

/** @internal The reply of a command that a process manager has sent, or those of its parts. Throws its refusal. */
export function repliesOf(call: Call, answer: Answer, reply?: Schema): unknown {
  if (answer.code !== Code.ok) throw errorOf(call, answer, reply);
  const { parts } = call;
  return parts ? answersOf(call, answer).map((one, i) => replyOf(one, parts[i].reply)) : replyOf(answer, reply);
}

function sentOf(answer: Answer, commandId: string, reply?: Schema): Sent {
  const { seq, events, shard, offset, repeated } = answer;
  return { reply: replyOf(answer, reply), seq, events, shard, offset, commandId, repeated };
}

/** The error for a response that is not OK. `reply` is the schema of a refusal's reply. */
function errorOf(call: Call, answer: Answer, reply?: Schema): TroupeError {
  const error = answer.toError();
  const failed = call.parts ? answersOf(call, answer).at(0) : answer;
  if (!failed) return blameNamed(error, call.parts);
  const part = call.parts?.at(failed.callId);
  if (error instanceof Refused) error.reply = replyOf(failed, part?.reply ?? reply);
  return part ? blame(error, failed.callId, part) : error;
}

function readOf(kind: number, target: Target, id: string, { stale, after }: ReadOptions): Call {
  return { kind, type: nameOf(target), id, stale, after: whole("after.offset", after && (after.offset ?? NaN)) };
}

/**
 * A client for a Troupe cluster. One client is enough for a whole program. It connects on demand, batches calls, and
 * retries them with the same command id, failing over to other nodes. An idle client does not keep the process alive.
 */
export class Client {
  readonly #caller: Caller = async (call, options, waitMs) => {
    const commandId = call.kind === Kind.command ? this.#newId() : "";
    return (await this.call({ ...call, commandId }, options, waitMs)).payload;
  };
  /** Adds, lists and operates the cluster's recurring commands. */
  readonly schedules = new Schedules(this.#caller);
  /** The lanes share this list, and `discover` changes it in place. */
  readonly #addresses: Address[];
  readonly #credentials: Credentials;
  readonly #batched: Lane;
  /** For calls that may take long: an answer message waits for all its calls. */
  readonly #apart: Lane[];
  readonly #timeoutMs: number;
  readonly #idPrefix = randomBytes(12).toString("base64url");
  #idCount = 0;
  /** While a feed looks for the end at which it begins. Commands wait for that, or it might miss their events. */
  #findingEnd: Promise<unknown> | undefined;

  constructor(options: ClientOptions | string | string[] = {}) {
    const given: ClientOptions = typeof options === "string" || Array.isArray(options) ? { nodes: options } : options;
    check("new Client", given);
    const { nodes, timeoutMs = 30_000, token, ca } = given;
    const addresses = (this.#addresses = addressesOf(nodes));
    const credentials = (this.#credentials = new Credentials(addresses, { token, ca }));
    const urls = addresses.map(({ url }) => url);
    noteCluster(urls.join(), () => new Client({ nodes: urls, token, ca }));
    const first = Math.floor(Math.random() * addresses.length);
    const routes = new Routes(credentials);
    this.#batched = new Lane(addresses, credentials, first, { flights: 2, calls: 128 }, routes);
    // A node takes 256 messages of a connection, and 1,536 that wait.
    const most = { flights: 250, calls: 1 };
    this.#apart = Array.from({ length: 6 }, () => new Lane(addresses, credentials, first, most, routes));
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
    check("send", options);
    const { commandId = this.#newId(), expected } = options;
    if (!commandId) throw new BadRequest("commandId: must not be empty");
    const signature = rulesOf(target)?.commands.find(name);
    const call = {
      kind: Kind.command,
      type: nameOf(target),
      id,
      name,
      payload: payloadOf(signature?.schema, data),
      commandId,
      made: options.commandId === undefined,
      expected: expected === undefined ? 0 : whole("expected", expected) + 1,
      dependsOn: printPosition(options.dependsOn),
      settled: options.settled,
      metadata: printMetadata(options.metadata),
    };
    const reply = signature?.reply;
    return sentOf(await withCommandId(commandId, this.call(call, options, 0, reply)), commandId, reply);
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
  async together(parts: readonly CommandPart[], options: TogetherOptions = {}): Promise<Sent[]> {
    const call = transactionOf(encodeParts(parts));
    checkCallOptions("together", options, OPTIONS.together, ["expected"]);
    const { commandId = this.#newId(), settled } = options;
    if (!commandId) throw new BadRequest("commandId: must not be empty");
    const made = options.commandId === undefined;
    const [dependsOn, metadata] = [printPosition(options.dependsOn), printMetadata(options.metadata)];
    const sending = this.call({ ...call, commandId, made, dependsOn, settled, metadata }, options);
    const answers = answersOf(call, await withCommandId(commandId, sending));
    return answers.map((answer, index) => sentOf(answer, commandId, call.parts?.[index].reply));
  }

  #newId(): string {
    return this.#idPrefix + (this.#idCount++).toString(36);
  }

  /** Sends a query to an entity and resolves with the reply, which reflects every command acknowledged so far. */
  query<T extends Types, K extends Name<T["queries"]>>(
    aggregate: Target<T>,
    id: string,
    query: K,
    ...args: Args<T["queries"][K], ReadOptions>
  ): Promise<T["replies"][K]>;
  async query(target: Target, id: string, name: string, data?: unknown, options: ReadOptions = {}): Promise<unknown> {
    check("query", options);
    const signature = rulesOf(target)?.queries.find(name);
    const call = { ...readOf(Kind.query, target, id, options), name, payload: payloadOf(signature?.schema, data) };
    return replyOf(await this.call(call, options, 0, signature?.reply), signature?.reply);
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
    check("state", options);
    const read = new Writer();
    if (options.atSeq !== undefined) read.number(1, whole("atSeq", options.atSeq, 1));
    if (options.atTime !== undefined) read.number(2, atTimeMsOf(options.atTime));
    const answer = await this.call({ ...readOf(Kind.state, aggregate, id, options), payload: read.done() }, options);
    const { state } = parseJson(answer.payload.toString()) as { state: unknown };
    return { state: (rulesOf(aggregate)?.state ?? t.json).read(state, "lenient"), seq: answer.seq };
  }

  /** Iterates over one entity's events in order: `for await (const event of client.events(order, "o1"))`. */
  async *events<T extends Types>(
    aggregate: Target<T>,
    id: string,
    options: EventsOptions = {},
  ): AsyncGenerator<WithMetadata<StoredEvent<T>>, void> {
    check("events", options);
    if (options.follow && options.stale)
      throw new BadRequest("stale cannot be combined with follow: a stale read does not wait for events");
    const waitMs = options.follow ? POLL_MS : 0;
    const { backwards } = options;
    for (let from = firstSeqOf(options); ;) {
      const read = new Writer().number(1, from).number(3, waitMs);
      const payload = (backwards ? read.number(2, BACKWARD_PAGE).number(4, true) : read).done();
      const page = await this.#page({ ...readOf(Kind.events, aggregate, id, options), payload }, options, waitMs);
      if (backwards && page.nextSeq >= Math.max(from, 1))
        throw new BadRequest("reading backwards needs nodes of version 0.17.0 or later; upgrade them first");
      for (const event of page.events) {
        options.signal?.throwIfAborted();
        yield { ...event.envelope, data: dataOf(aggregate, event) } as WithMetadata<StoredEvent<T>>;
      }
      if (!page.more && !options.follow) return;
      from = backwards ? page.nextSeq : Math.max(from, page.nextSeq);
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
  ): AsyncGenerator<WithMetadata<FeedEvent<[A] extends [never] ? string : A> | Deletion>, void>;
  feed(aggregates?: readonly [], options?: FeedOptions): AsyncGenerator<WithMetadata<FeedEvent>, void>;
  feed<A extends Target>(
    aggregates: readonly A[],
    options?: FeedOptions,
  ): AsyncGenerator<WithMetadata<FeedEvent<A>>, void>;
  feed(aggregates: readonly Target[] = [], options: FeedOptions = {}): AsyncGenerator<unknown, void> {
    if (String(options.from).trim() !== "end") return this.#feed(aggregates, options);
    // "end" is the end at this call, not at the first `next()`.
    const first = this.#firstPage(aggregates, options);
    const finding = Promise.allSettled([this.#findingEnd, first]).then(() => {
      setImmediate(() => {
        if (this.#findingEnd === finding) this.#findingEnd = undefined;
      });
    });
    this.#findingEnd = finding;
    return this.#feed(aggregates, options, first);
  }

  /** Reads the first page without waiting, so that "end" becomes a fixed position before a retry could move it. */
  async #firstPage(aggregates: readonly Target[], options: FeedOptions): Promise<Page> {
    checkFilters(aggregates, options);
    check("feed", options);
    return this.page([...new Set(aggregates.map(nameOf))], { ...options, from: options.from?.trim() }, 0);
  }

  async *#feed(
    aggregates: readonly Target[],
    options: FeedOptions,
    first?: Promise<Page>,
  ): AsyncGenerator<WithMetadata<FeedEvent>, void> {
    let page = await (first ?? this.#firstPage(aggregates, options));
    const targets = new Map(aggregates.map((target) => [nameOf(target), target]));
    for (let from = options.from?.trim() ?? ""; ;) {
      for (const event of page.events) {
        options.signal?.throwIfAborted();
        const position = event === page.events.at(-1) ? page.position : from;
        const { type, name } = event.envelope;
        const data = name === DELETED ? undefined : dataOf(targets.get(type) ?? "", event);
        yield { ...event.envelope, data, position };
      }
      if (page.stale) standardError.warn(STALE_FEED);
      if (!page.more && !options.follow) return;
      from = page.position;
      page = await this.page([...targets.keys()], { ...options, from }, options.follow ? POLL_MS : 0);
    }
  }

  /** Iterates over the entities of an aggregate, sorted by id: `for await (const { id } of client.entities(order))`. */
  async *entities(aggregate: Target, options: EntitiesOptions = {}): AsyncGenerator<ListedEntity, void> {
    yield* allEntities((page) => this.entityPage(aggregate, page), options);
  }

  /** Resolves with one page of the entities of an aggregate, sorted by id. */
  async entityPage(aggregate: Target, options: EntityPageOptions = {}): Promise<EntityPage> {
    check("entityPage", options);
    const call = { kind: Kind.entities, type: nameOf(aggregate), payload: JSON.stringify(pageRequest(options)) };
    return replyOf(await this.call(call, options)) as EntityPage;
  }

  /** Runs a named query of a view that the nodes host. The rows are not validated against `Row`. */
  async view<Row = JsonObject>(
    projection: string,
    query: string,
    parameters: object = {},
    options: ViewOptions = {},
  ): Promise<{ rows: Row[]; position: string }> {
    check("view", options);
    const position = printPosition(options.position);
    const call = { kind: Kind.view, type: projection, name: query, payload: payloadOf(t.json, parameters), position };
    return replyOf(await this.call(call, options, position ? Infinity : 0)) as { rows: Row[]; position: string };
  }

  /**
   * Resolves when a process manager has finished handling a command's events, or only sleeps or waits for events. At the
   * deadline it rejects with `Timeout`, whose message says what is still pending.
   *
   * @example await client.waitFor(fulfilment, await client.send(order, "o1", "Place", data))
   */
  async waitFor(manager: string | { readonly name: string }, sent: Position, options: CallOptions = {}): Promise<void> {
    check("waitFor", options);
    const id = typeof manager === "string" ? manager : manager.name;
    const deadline = performance.now() + timeoutOf(options.timeoutMs ?? this.#timeoutMs);
    // One by one: a later event of a shard may be finished before an earlier one.
    const places = (one: Position): string[] =>
      Array.isArray(one) ? one.flatMap(places) : typeof one === "string" ? one.split(",") : [printPosition(one)];
    const left = places(sent).map(printPosition).filter(Boolean);
    while (left.length > 0) {
      const waitMs = Math.ceil(Math.min(Math.max(deadline - performance.now(), 1), POLL_MS));
      const payload = new Writer().bytes(1, left[0]).number(2, waitMs).done();
      const call = { kind: Kind.query, type: "$consumers", id, name: "Wait", payload, binary: true };
      try {
        await this.call(call, { timeoutMs: waitMs + 500, signal: options.signal }, waitMs);
        left.shift();
      } catch (error) {
        if (!(error instanceof Timeout) || performance.now() >= deadline) throw error;
      }
    }
  }

  /**
   * Returns a handle for the run in which a process manager handles an event. `trigger` is the event, or the result of
   * the command that produced it. Nothing is sent until you call a method of the handle.
   *
   * @example const result = await client.runOf(checkout, await client.send(order, "o1", "Place", data)).result()
   */
  runOf<Result = unknown>(manager: string | { readonly name: string }, trigger: Position): RunHandle<Result> {
    return new RunHandle(typeof manager === "string" ? manager : manager.name, trigger, this.#caller, this.#timeoutMs);
  }

  /** Lists the aggregates that the cluster knows. Given an `aggregate`, describes it with its message fields. */
  async types(aggregate: Target = "", options: CallOptions = {}): Promise<JsonObject[]> {
    check("types", options);
    return (replyOf(await this.call({ kind: Kind.types, type: nameOf(aggregate) }, options)) as { types: JsonObject[] })
      .types;
  }

  /** Resolves with the status and counters of one node, as `troupe status` prints them. */
  async status(options: CallOptions = {}): Promise<JsonObject> {
    check("status", options);
    return replyOf(await this.call({ kind: Kind.status }, options)) as JsonObject;
  }

  /** Resolves with the cluster's nodes and shards, as `troupe cluster status --json` prints them. */
  async cluster(options: CallOptions = {}): Promise<JsonObject> {
    check("cluster", options);
    return replyOf(await this.call({ kind: Kind.cluster, name: "status" }, options)) as JsonObject;
  }

  /** Closes the connections. Calls in flight reject with `Unknown`, and unsent calls with `Unavailable`. */
  close(): void {
    for (const lane of [this.#batched, ...this.#apart]) lane.close();
  }

  /** @internal Keeps the nodes of the cluster beside those that were given, until the signal or a refusal. */
  async discover(signal: AbortSignal): Promise<void> {
    const seeds = this.#addresses.map(({ url }) => url);
    for (; !signal.aborted; await pause(5000, signal)) {
      try {
        const nodes = (await this.cluster({ signal })).nodes as { state: string; rpc: string }[];
        const members = nodes.filter(({ state }) => state !== "left" && nodes.length > 1);
        const urls = members.map(({ rpc }) => this.#credentials.follow(rpc, "a node").url);
        const all = addressesOf([...new Set([...seeds, ...urls])]);
        const known = new Set(this.#addresses.map(({ url }) => url));
        this.#addresses.splice(0, Infinity, ...all.filter(({ url }) => known.has(url)));
        await Promise.all(all.filter(({ url }) => !known.has(url)).map((to) => this.#addIfReachable(to, signal)));
      } catch (error) {
        // The nodes that are known stay, and the calls of the owner say what is wrong.
        if (error instanceof Forbidden) return;
      }
    }
  }

  /** Behind a load balancer, the nodes' own addresses may be silent, and each would delay a failover. */
  async #addIfReachable(address: Address, signal: AbortSignal): Promise<void> {
    const connection = new Connection(address, this.#credentials, 2000, false);
    await atMost(connection.opened, 5000, signal);
    if (connection.isOpen) this.#addresses.push(address);
    connection.close();
  }

  /** @internal The answer, if it is OK. */
  async call(
    call: Call,
    { timeoutMs = this.#timeoutMs, signal, traceparent }: CallOptions,
    waitMs = 0,
    reply?: Schema,
  ): Promise<Answer> {
    // A message of a session may hold a command of the largest size, and the node takes more for that.
    if (call.type !== RUNS) checkCall(call);
    if (!call.type?.startsWith("$")) traceparent ??= activeTraceparent();
    // A traceparent that is too long or not ASCII could fail the whole batch, so it is left out.
    if (traceparent && /^[\t -~]{1,512}$/.test(traceparent)) call = { ...call, traceparent };
    const starts = call.parts?.flatMap(({ type }) => startOf(type) ?? []);
    const start = starts?.length ? Promise.all(starts) : call.type ? startOf(call.type) : undefined;
    const end = call.kind === Kind.command ? this.#findingEnd : undefined;
    if (start ?? end) {
      const holds = [Promise.resolve<unknown>(start), Promise.resolve(end)];
      const begun = performance.now();
      await atMost(Promise.all(holds), Math.min(HOLD_MS, timeoutOf(timeoutMs) / 2), signal);
      timeoutMs = Math.max(1, Math.ceil(timeoutMs - (performance.now() - begun)));
    }
    const isSlow =
      waitMs > 0 || call.after || call.kind === Kind.events || call.kind === Kind.feed || call.kind === Kind.entities;
    const lane = isSlow ? (this.#apart.find(({ isFull }) => !isFull) ?? this.#apart[0]) : this.#batched;
    const answer = await lane.call(call, timeoutOf(timeoutMs), waitMs, signal);
    if (answer.code === Code.ok) return answer;
    throw errorOf(call, answer, reply);
  }

  /** @internal One page of a feed, with a marked position. */
  async page(types: readonly string[], options: FeedOptions & Partial<WithDeletions>, waitMs: number): Promise<Page> {
    const { from, tag, shards = [], id, part, parts, deletions } = options;
    const starts = types.flatMap((type) => startOf(type) ?? []);
    if (starts.length > 0) await atMost(Promise.all(starts), HOLD_MS, options.signal);
    const read = new Writer().bytes(1, from).bytes(3, tag).number(5, waitMs).bytes(7, id).number(12, true);
    read.number(13, !!deletions).packed(
      6,
      shards.map((shard) => whole("shards", shard, 0, INT32_MAX)),
    );
    read.number(8, whole("part", part, 0, INT32_MAX)).number(9, whole("parts", parts, 0, INT32_MAX));
    for (const type of types) read.bytes(types.length === 1 ? 2 : 11, type);
    return this.#page({ kind: Kind.feed, payload: read.done() }, options, waitMs);
  }

  async #page(call: Call, { follow, timeoutMs, signal }: FeedOptions | EventsOptions, waitMs: number): Promise<Page> {
    timeoutMs ??= follow ? Infinity : this.#timeoutMs;
    return readPage((await this.call(call, { timeoutMs: timeoutMs + waitMs, signal }, waitMs)).payload);
  }
}
