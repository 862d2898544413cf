// The types of stored events, and the decoding of the pages of events that nodes send.
import type { Context, Name, Target, Types } from "./aggregate.js";
import { type Metadata, type WithMetadata, NO_METADATA, parseMetadata } from "./metadata.js";
import { Reader } from "./protobuf.js";
import { t } from "./schema.js";
import { showCommandId } from "./wire.js";

/** What is stored with every event, beside its data. */
export interface Envelope extends Context {
  /** The name of the aggregate. */
  readonly type: string;
  /** The name of the event. */
  readonly name: string;
  /** The version in which the event is stored. Its data is upcast to the newest version when it is read. */
  readonly version: number;
  /** If the aggregate runs in the node, and the node has upcast the data: the version to which it has. */
  readonly dataVersion?: number;
  readonly shard: number;
  readonly offset: number;
  /** The event's index among the events of its command, from 0. */
  readonly index: number;
  readonly commandId: string;
  readonly tags: readonly string[];
  /** The positions that the event's command depended on, as SHARD:OFFSET pairs separated by commas. */
  readonly dependsOn: string;
  /** The name of the token that caused the event, if there was a token. */
  readonly by?: string;
  /** The W3C traceparent of the event's command, if the command was traced. */
  readonly traceparent?: string;
  /** The metadata of the event's command. It is empty if the command had none. */
  readonly metadata?: Metadata;
  /** If the command was sent with `together`: an id that all events of that call share. */
  readonly together?: string;
  /** If the command was sent with `together`: the number of events that all parts of that call wrote. */
  readonly togetherEvents?: number;
}

/** Any stored event of an aggregate. Checking `name` narrows the type of `data`. */
export type StoredEvent<T extends Types = Types> = T extends Types
  ? { [K in Name<T["events"]>]: Envelope & { type: T["name"]; name: K; data: T["events"][K] } }[Name<T["events"]>]
  : never;

/** @internal */
export interface RawEvent {
  envelope: WithMetadata<Envelope>;
  payload: string;
}

/** @internal */
export interface Page {
  events: RawEvent[];
  position: string;
  nextSeq: number;
  more: boolean;
  stale: boolean;
}

/** @internal The name of the last event of a deleted entity, which readers get only if they ask for it. */
export const DELETED = "$Deleted";
/** The name of the notice that events of an entity were erased or redacted. */
const CHANGED = "$Changed";
/** @internal */
export const isNotice = ({ name }: Envelope): boolean => name === DELETED || name === CHANGED;

/** What a projection's `changed` is told when events of an entity were erased or redacted. */
export interface Changed {
  /** The sequence numbers of these events. */
  seqs: number[];
  /** The fields whose values were replaced, such as "Placed.address". */
  fields: string[];
  /** The people who were erased, such as "customer/42". Empty for a redaction, or if the id was erased too. */
  subjects: string[];
}

/** @internal */
export function blankEnvelope() {
  const tags: string[] = [];
  return {
    type: "",
    id: "",
    seq: 0,
    name: "",
    version: 1,
    timeMs: 0,
    shard: 0,
    offset: 0,
    index: 0,
    commandId: "",
    tags,
    dependsOn: "",
    metadata: NO_METADATA,
  };
}

function readEvent(from: Reader): RawEvent {
  const envelope: ReturnType<typeof blankEnvelope> & { -readonly [K in keyof Envelope]: Envelope[K] } = blankEnvelope();
  let payload = "{}";
  while (from.next()) {
    if (from.field === 1) envelope.type = from.text();
    else if (from.field === 2) envelope.id = from.text();
    else if (from.field === 3) envelope.seq = from.number;
    else if (from.field === 4) envelope.shard = from.number;
    else if (from.field === 5) envelope.offset = from.number;
    else if (from.field === 6) envelope.name = from.text();
    else if (from.field === 7) envelope.version = from.number;
    else if (from.field === 8) payload = from.text();
    else if (from.field === 9) envelope.timeMs = from.number;
    else if (from.field === 10) envelope.commandId = showCommandId(from.bytes());
    else if (from.field === 11) envelope.tags.push(from.text());
    else if (from.field === 12) envelope.dependsOn = from.text();
    else if (from.field === 13) envelope.index = from.number;
    else if (from.field === 14) envelope.by = from.text();
    else if (from.field === 15) envelope.traceparent = from.text();
    else if (from.field === 16) envelope.metadata = parseMetadata(from.text());
    else if (from.field === 17) envelope.together = from.text();
    else if (from.field === 18) envelope.togetherEvents = from.number;
    else if (from.field === 20) envelope.dataVersion = from.number;
  }
  return { envelope, payload };
}

/** @internal */
export function readPage(bytes: Buffer): Page {
  const page = new Reader(bytes).into({ events: [] as Reader[], position: "", nextSeq: 0, more: false, stale: false });
  return { ...page, events: page.events.map(readEvent) };
}

/** @internal Throws if the aggregate does not know the event, or its version. */
export function dataOf(target: Target, { envelope, payload }: RawEvent): unknown {
  return typeof target === "string"
    ? t.json.parse(payload)
    : target.rules.upcast(envelope.name, envelope.version, payload, false, envelope.dataVersion);
}

/** @internal */
export function showEvent({ shard, offset, type, id, seq }: Envelope): string {
  return `${shard}:${offset} (${type}/${id} event ${seq})`;
}
