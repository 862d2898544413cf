// The options and results of a client's calls, and the checks that the Node.js client and the browser client share.
import { type Aggregate, type Target, type Types, nameOf } from "./aggregate.js";
import { BadRequest, TroupeError } from "./errors.js";
import type { Envelope, StoredEvent } from "./events.js";
import { textOf } from "./log.js";
import type { Metadata } from "./metadata.js";
import { whole } from "./options.js";
import type { Position } from "./position.js";
import { type Schema, show, t } from "./schema.js";
import { checkOptions } from "./slips.js";
import { type PointInTime, asDate } from "./timers.js";

/** The options that every call accepts. */
export interface CallOptions {
  /** The time limit of this call in milliseconds, including retries on all nodes. */
  timeoutMs?: number | undefined;
  /** Aborts the call, which rejects with the signal's reason. An aborted command may still take effect. */
  signal?: AbortSignal | undefined;
  /** A W3C traceparent. For a command, it is stored with the events and passed to the commands they cause. */
  traceparent?: string | undefined;
}

/** The options of `Client.send`. */
export interface SendOptions extends CallOptions {
  /**
   * An idempotency key. A command takes effect only once per id and entity, and a retry gets the original response.
   * Default: a generated id.
   */
  commandId?: string | undefined;
  /**
   * For optimistic concurrency, the sequence number that the entity must have (0 for a new entity). The call rejects
   * with `Conflict` if the entity has another.
   */
  expected?: number | undefined;
  /** The position of events that projections must apply before this command's events. */
  dependsOn?: Position | undefined;
  /** If true, a refusal is remembered too, so a retry with the same `commandId` is refused again. */
  settled?: boolean | undefined;
  /** Strings of your own, such as the acting user. The handler gets them, and the command's events keep them. */
  metadata?: Metadata | undefined;
}

/** The options of `Client.together`, which apply to all parts. */
export type TogetherOptions = Omit<SendOptions, "expected">;

/** The consistency options of calls that read one entity. */
export interface ReadOptions extends CallOptions {
  /** If true, the node may answer from its own replica, which can lag. */
  stale?: boolean | undefined;
  /** With `stale`, the result of an earlier command to this entity that the response must reflect. */
  after?: { readonly offset: number } | undefined;
}

/** The options of `Client.state`. */
export interface StateOptions extends ReadOptions {
  /** Reads the state as it was after the event with this sequence number. */
  atSeq?: number | undefined;
  /** Reads the state as it was at this time. A number means Unix milliseconds. */
  atTime?: PointInTime | number | undefined;
}

/** The options of `Client.events`. */
export interface EventsOptions extends ReadOptions {
  /** The sequence number of the first event to read. Default: 1, or with `backwards` the newest event. */
  from?: number | undefined;
  /** If true, reads from newer events to older ones. Leave the loop when you have enough. */
  backwards?: boolean | undefined;
  /** If true, waits for new events instead of ending after the newest, and keeps retrying during an outage. */
  follow?: boolean | undefined;
}

/** The options of `Client.feed`. An event must match all filters that are given. */
export interface FeedOptions extends CallOptions, Pick<EventsOptions, "follow"> {
  /** Where to resume: the `position` of an earlier feed event, or "end" for new events only. Default: the start. */
  from?: string | undefined;
  /** Selects only the events of this entity. Requires exactly one aggregate. */
  id?: string | undefined;
  /** Selects only events with this tag. */
  tag?: string | undefined;
  /** Selects only the events of these shards. */
  shards?: readonly number[] | undefined;
  /** This reader's partition, from 0 to `parts - 1`, when several readers split a feed. */
  part?: number | undefined;
  /** The number of partitions that the feed is split into. */
  parts?: number | undefined;
}

/** The option of `Client.feed` with which it also yields a `Deletion` for each deleted entity, whatever `tag` is. */
export interface WithDeletions {
  deletions: boolean | undefined;
}

/** The options of `Client.view`. */
export interface ViewOptions extends CallOptions {
  /** Waits until the view has applied the events at this position. */
  position?: Position | undefined;
}

/** The result of a command that was accepted and whose events are durable. It can be passed as a `Position`. */
export interface Sent<Reply = unknown> {
  reply: Reply;
  /** The entity's sequence number after the command. */
  seq: number;
  /** The number of events that the command produced. */
  events: number;
  shard: number;
  offset: number;
  commandId: string;
  /** True if the command id had been used before, so that this is the original response again. */
  repeated: boolean;
}

/** An event as `Client.feed` yields it for the aggregates `A`. */
export type FeedEvent<A extends Target = string> = StoredEvent<A extends Aggregate<infer T> ? T : Types> & {
  /**
   * The position to save after handling this event. Resuming there repeats the event's whole page, unless it was the
   * last of the page: skip an event whose `seq` you have handled for its entity.
   */
  position: string;
};

/** The last event of a deleted entity, which a feed yields with the option `deletions`. */
export type Deletion = Omit<Envelope, "name"> & { name: "$Deleted"; data: undefined; position: string };

/** @internal The events in a page of a backward read, whose caller usually wants only a few. */
export const BACKWARD_PAGE = 200;
/** @internal The longest that a call waits for a worker of this process to start, or for a feed to find its end. */
export const HOLD_MS = 5000;
/** @internal The warning for a feed whose last page is marked as stale. */
export const STALE_FEED =
  "the end of the feed may be out of date, because the node cannot reach the leader of every" +
  " shard; see troupe cluster status";
/** @internal The names of `CallOptions`. */
export const CALL = ["timeoutMs", "signal", "traceparent"];
/** A read that passed over one of these would give other events or another state than its caller means. */
const NARROWING = (
  "id tag tags type types name names event events aggregate aggregates filter where limit count to toSeq until " +
  "before reverse backwards direction atSeq atTime"
).split(" ");

/** @internal Validates the option `atTime`, and returns its Unix milliseconds. */
export function atTimeMsOf(atTime: PointInTime | number): number {
  return whole("atTime", asDate(atTime)?.getTime() ?? (atTime.valueOf() as number), 1);
}

/** @internal Throws `BadRequest` for a misspelt option, a filter that the method does not have, or one of `lacking`. */
export function checkCallOptions(
  method: string,
  options: unknown,
  known: readonly string[],
  lacking: string[] = [],
): void {
  try {
    const narrows = /^(?:query|state|events|feed|entities|entityPage)$/.test(method);
    checkOptions(method, options, known, narrows ? [...NARROWING, ...lacking] : lacking);
  } catch (error) {
    throw new BadRequest(textOf(error));
  }
}

/** @internal The sequence number at which `events` begins. */
export function firstSeqOf({ from, backwards, follow }: EventsOptions): number {
  if (backwards && follow) throw new BadRequest("backwards cannot be combined with follow");
  return whole("from", from ?? (backwards ? Number.MAX_SAFE_INTEGER : 1));
}

/** @internal On the wire an empty filter is none, and the feed would have the events of all. */
export function checkFilters(aggregates: unknown, { id, tag, shards, part, parts, from }: FeedOptions): void {
  const wrong = (name: string, what: string, value: unknown): never => {
    throw new BadRequest(`feed: ${name}: expected ${what}, found ${show(value)}`);
  };
  const isText = (value: unknown): boolean => typeof value === "string" && value !== "" && !/\p{Cs}/u.test(value);
  if (!Array.isArray(aggregates)) wrong("aggregates", "a list, as in feed([order], options)", aggregates);
  if ((aggregates as Target[]).some((target) => !nameOf(target))) wrong("aggregates", "names", "");
  if (id !== undefined && !isText(id)) wrong("id", "text that is not empty", id);
  if (tag !== undefined && !isText(tag)) wrong("tag", "text that is not empty", tag);
  if (shards !== undefined && !(Array.isArray(shards) && shards.length > 0 && shards.every(Number.isInteger)))
    wrong("shards", "a list of at least one number", shards);
  if (part !== undefined && !parts) wrong("parts", "a number of at least 1 when part is given", parts);
  if (typeof (from ?? "") !== "string") wrong("from", 'the position of an event, or "end"', from);
}

/** @internal */
export function payloadOf(schema: Schema = t.json, data: unknown = {}): string {
  try {
    return schema.writeToSend(schema.accept(data));
  } catch (error) {
    throw new BadRequest(textOf(error));
  }
}

/** @internal Encodes an event of a test in its newest version. */
export function encodeEvent(target: Target, name: string, data: unknown): { version: number; text: string } {
  const versions = rulesOf(target)?.events.find(name).versions;
  return { version: versions?.newest ?? 1, text: payloadOf(versions?.schema, data) };
}

/** @internal Notes the id of a command in the error with which its call rejects. */
export function withCommandId<T>(commandId: string, call: Promise<T>): Promise<T> {
  return call.catch((error: unknown) => {
    if (error instanceof TroupeError) error.commandId = commandId;
    throw error;
  });
}

/** @internal */
export const rulesOf = (target: Target) => (nameOf(target) === target ? undefined : (target as Aggregate).rules);
