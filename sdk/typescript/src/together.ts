// Encodes the parts of a transaction as the command "$Together", and decodes its response (proto/together.h).
import type { Address, EncodedPart } from "./parts.js";
import { Reader, Writer } from "./protobuf.js";
import { Answer, type Call, Kind, writeCall } from "./wire.js";

/** @internal */
export const TOGETHER = "$Together";

/** @internal The part as a command without an id. */
export function callOf({ type, id, name, payload, expected }: EncodedPart): Call {
  return { kind: Kind.command, type, id, name, payload, expected: expected === undefined ? 0 : expected + 1 };
}

const compare = (one: string, other: string): number => Buffer.compare(Buffer.from(one), Buffer.from(other));

/** @internal The order in which a node locks entities and decides their parts. */
export const compareEntities = (a: Address, b: Address): number => compare(a.type, b.type) || compare(a.id, b.id);

/**
 * @internal The command that carries the parts. It is addressed to the entity that the node locks first, whose shard
 * serves the call. A node takes no transaction of one part, so such a part becomes an ordinary command.
 */
export function transactionOf(parts: readonly EncodedPart[]): Call {
  if (parts.length === 1) return { ...callOf(parts[0]), parts };
  const batch = new Writer();
  for (const one of parts) writeCall(batch, 0, callOf(one));
  const [{ type, id }] = [...parts].sort(compareEntities);
  return { kind: Kind.command, type, id, name: TOGETHER, payload: batch.done(), binary: true, parts };
}

/** @internal The response of each part, or only that of the part that failed. `callId` is the part's index. */
export function answersOf({ name }: Call, answer: Answer): Answer[] {
  if (name !== TOGETHER) return [Object.assign(answer, { callId: 0 })];
  return new Reader(answer.payload).into({ answers: [] as Reader[] }).answers.map((one) => new Answer(one));
}
