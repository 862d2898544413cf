// Encodes and decodes the messages between a worker and the leader of a run's shard (proto/runs.proto).
import { repliesOf } from "./client.js";
import { Refused } from "./errors.js";
import { dataOf, readPage } from "./events.js";
import { Reader, type Writer } from "./protobuf.js";
import { EntityNotFound } from "./refusals.js";
import { Cancelled, StepFailed } from "./run-errors.js";
import type { StepFunction } from "./step.js";
import type { CommandRequest, Request, WaitRequest } from "./tools.js";
import { activeTraceparent } from "./tracing.js";
import { Answer, Code, EMPTY } from "./wire.js";

/** @internal */
export const ToWorker = { start: 0, outcome: 1, attempt: 2, forget: 3, evict: 4 };
/** @internal */
export const ToNode = { command: 0, step: 1, sleep: 2, wait: 3, patch: 4, attempted: 6, idle: 7, end: 8, halt: 9 };
/** @internal */
export const ENDINGS = { done: 0, failed: 1, cancelled: 2 };
/** @internal */
export const FOREIGN = 2;

const Outcome = { ok: 1, refused: 2, failed: 3, timeout: 4, deleted: 5, cancelled: 6, abandoned: 7 };
const Flag = { json: 1, shielded: 8, ownMetadata: 32, afterGiven: 64 };

const MESSAGE_FIELDS = [1, 2, 3, 4, 5, 6, 7, 8, 9, 12, 14];

function readMessage(from: Reader) {
  const message = { kind: 0, run: 0, op: 0, payload: EMPTY, outcome: 0, error: "", key: EMPTY, attempt: 0, code: 0 };
  return from.into(Object.assign(message, { seq: 0, timeMs: 0 }), MESSAGE_FIELDS);
}

/** @internal A ToWorker. */
export type Message = ReturnType<typeof readMessage>;

/** @internal Reads a Work. */
export function readWork(from: Reader) {
  const work = from.into({ number: 0, messages: [] as Reader[], shards: [] as number[], warning: "" });
  return { ...work, messages: work.messages.map(readMessage) };
}

/** @internal Reads an Opened. */
export const readOpened = (from: Reader) => from.into({ id: 0, shards: [] as number[] });

function writeStep(out: Writer, step: StepFunction, flags: number): void {
  const { limit } = step;
  out.bytes(7, step.name).bytes(8, step.digest);
  out.number(9, flags | (step.isShielded ? Flag.shielded : 0)).number(10, step.timeoutMs);
  if (!step.hasOptions) return;
  const options = out.begin(14);
  out.number(1, step.tries).number(2, step.backoffMs).number(3, step.maxBackoffMs);
  if (limit) {
    const start = out.begin(4);
    out.bytes(1, limit.name).bytes(2, limit.key).number(3, limit.concurrent).number(4, limit.intervalUs).end(start);
  }
  out.end(options);
}

/** @internal Writes the fields of a ToNode that say what an operation is. `traceparent` is that of the trigger. */
export function writeRequest(out: Writer, request: Request, flags: number, traceparent: string | undefined): void {
  if (request.kind === "step") writeStep(out, request.step, flags);
  else if (request.kind === "sleep")
    out.bytes(7, request.name).number(9, flags).number(10, request.durationMs).number(17, request.untilMs);
  else if (request.kind === "wait") {
    const { type, id, names, timeoutMs, after } = request;
    out.bytes(5, type).bytes(6, id).bytes(7, names.join());
    out.number(9, flags | (after === undefined ? 0 : Flag.afterGiven));
    out.number(10, timeoutMs).number(18, after);
  } else {
    const { call, hasOwnMetadata } = request;
    const active = activeTraceparent();
    out.bytes(5, call.type).bytes(6, call.id).bytes(7, call.name).bytes(8, call.payload);
    out.number(9, flags | (call.binary ? 0 : Flag.json) | (hasOwnMetadata ? Flag.ownMetadata : 0));
    out.bytes(15, hasOwnMetadata ? call.metadata : "").bytes(16, active === traceparent ? "" : active);
  }
}

/** @internal A process manager gets an id that no entity can have as a refusal, since no retry would help. */
export const asRefusal = (error: Error & { part?: unknown }): Refused =>
  Object.assign(new Refused(error.message, { cause: error }), error.part === undefined ? {} : { part: error.part });

function readReply({ call, reply }: CommandRequest, { outcome, code, error, payload, seq, key }: Message): unknown {
  const answer = Object.assign(new Answer(new Reader(EMPTY)), { code, error, payload, seq });
  if (outcome === Outcome.ok) return repliesOf(call, answer, reply);
  try {
    answer.code ||= Code.refused;
    return repliesOf(call, answer, reply);
  } catch (thrown) {
    const refusal = answer.code === Code.refused ? (thrown as Error) : asRefusal(thrown as Error);
    throw Object.assign(refusal, { commandId: key.toString("hex") });
  }
}

function readEvent({ target, type, id }: WaitRequest, { outcome, payload }: Message): unknown {
  if (outcome === Outcome.timeout) return undefined;
  if (outcome === Outcome.deleted) throw new EntityNotFound(`${type}/${id} was deleted`);
  const [event] = readPage(payload).events;
  return { ...event.envelope, data: dataOf(target, event) };
}

/** @internal Returns the function that gives an operation's value or throws its error; none if it stays pending. */
export function readerOf(request: Request, message: Message): (() => unknown) | undefined {
  const { outcome } = message;
  if (outcome === Outcome.abandoned) return undefined;
  return () => {
    if (outcome === Outcome.cancelled) throw new Cancelled();
    if (request.kind === "command") return readReply(request, message);
    if (request.kind === "wait") return readEvent(request, message);
    if (request.kind === "sleep") return undefined;
    if (outcome === Outcome.ok) return request.step.decode(message.payload.toString());
    throw new StepFailed(request.step.name, message.error, message.attempt, outcome === Outcome.timeout);
  };
}
