// Encodes the calls and decodes the responses of troupe.proto.
import type { CallOptions } from "./calls.js";
import { Forbidden, TroupeError, Unauthenticated } from "./errors.js";
import type { EncodedPart } from "./parts.js";
import { Reader, Writer } from "./protobuf.js";
import { parseRefusal } from "./refusals.js";

export const EMPTY = Buffer.alloc(0);

/** The type of the calls of proto/runs.proto, whose id is the number of a shard. */
export const RUNS = "$runs";

export const Kind = {
  command: 0,
  query: 1,
  events: 2,
  state: 3,
  feed: 4,
  types: 5,
  status: 6,
  ping: 7,
  cluster: 8,
  view: 10,
  work: 11,
  entities: 12,
};
export const Code = {
  ok: 0,
  refused: 1,
  badRequest: 3,
  busy: 5,
  unavailable: 6,
  unknown: 7,
  timeout: 10,
  internal: 11,
  unauthenticated: 13,
  forbidden: 14,
};

/** Returns true if a retry with the same token will not help. */
export const isDenial = (error: unknown): boolean => error instanceof Unauthenticated || error instanceof Forbidden;

export interface Call {
  kind: number;
  type?: string;
  id?: string;
  name?: string;
  payload?: string | Uint8Array;
  /** Payloads are not JSON. */
  binary?: boolean;
  commandId?: string | Uint8Array;
  /** Plus 1, as on the wire. */
  expected?: number;
  stale?: boolean;
  after?: number;
  dependsOn?: string;
  position?: string;
  settled?: boolean;
  made?: boolean;
  traceparent?: string | undefined;
  /** JSON text; empty for none. */
  metadata?: string;
  /** @internal What the payload says, if the call was made by `together`. */
  parts?: readonly EncodedPart[];
}

/** @internal Makes a call, with a new command id if it is a command, and resolves with the response's payload. */
export type Caller = (call: Call, options: CallOptions, waitMs?: number) => Promise<Buffer>;

export function writeCall(batch: Writer, callId: number, call: Call, timeoutMs = 0): Writer {
  const start = batch.begin(1);
  batch.number(1, callId).bytes(2, call.type).bytes(3, call.id).bytes(4, call.name);
  batch.bytes(5, call.payload).bytes(6, call.commandId).number(7, call.expected);
  batch.number(8, call.kind).number(9, !call.binary).number(10, timeoutMs);
  batch.number(11, call.stale).number(12, call.after).bytes(13, call.dependsOn).bytes(14, call.position);
  batch.number(15, call.settled).number(17, call.made).bytes(19, call.traceparent);
  return batch.bytes(22, call.metadata).end(start);
}

export class Answer {
  callId = 0;
  code = 0;
  shard = 0;
  offset = 0;
  seq = 0;
  payload: Buffer = EMPTY;
  error = "";
  retryAfterMs = 0;
  events = 0;
  repeated = false;
  lasting = false;
  /** An encoded Route. */
  route: Buffer = EMPTY;

  constructor(from: Reader) {
    while (from.next()) {
      if (from.field === 1) this.callId = from.number;
      else if (from.field === 2) this.code = from.number;
      else if (from.field === 3) this.shard = from.number;
      else if (from.field === 4) this.offset = from.number;
      else if (from.field === 5) this.seq = from.number;
      else if (from.field === 6) this.payload = from.bytes();
      else if (from.field === 7) this.error = from.text();
      else if (from.field === 8) this.retryAfterMs = from.number;
      else if (from.field === 9) this.events = from.number;
      else if (from.field === 11) this.repeated = from.number !== 0;
      else if (from.field === 13) this.lasting = from.number !== 0;
      else if (from.field === 14) this.route = from.bytes();
    }
  }

  /** Returns the error for a response that is not OK. */
  toError(): TroupeError {
    const error = this.code === Code.refused ? parseRefusal(this.error) : TroupeError.ofCode(this.code, this.error);
    error.seq = this.seq;
    return error;
  }
}

/** Returns a response for each of `count` calls. An error of the whole batch is repeated for each call. */
export function readAnswers(from: Reader, count: number): Answer[] {
  const answers: Answer[] = [];
  while (from.next()) if (from.field === 1) answers.push(new Answer(from.message()));
  if (answers.length === 1 && answers[0].callId === 0 && answers[0].code !== Code.ok)
    return Array<Answer>(count).fill(answers[0]);
  if (answers.length === count && answers.every(({ callId }, i) => callId === i + 1)) return answers;
  throw new RangeError(`the node's ${answers.length} responses do not match the ${count} calls`);
}

/** Cuts an error text to what a node takes. The buffer replaces half a character. */
export const shortened = (error: string): string =>
  Buffer.from(error.replaceAll("\0", " ")).toString(undefined, 0, 996);

/** Text as it is, other bytes in hexadecimal. */
export function showCommandId(id: Buffer): string {
  const text = id.toString();
  return /[\p{Cc}\ufffd]/u.test(text) ? id.toString("hex") : text;
}
