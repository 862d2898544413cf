// The parts of a transaction (docs/together.md): `part`, and the checks that all senders of parts share.
import { type Args, type Name, type Target, type Types, nameOf } from "./aggregate.js";
import { checkCallOptions, payloadOf, rulesOf } from "./calls.js";
import { BadRequest, TroupeError } from "./errors.js";
import { whole } from "./options.js";
import { type Schema, show } from "./schema.js";

/** The options of `part`. */
export interface PartOptions {
  /** The sequence number that the entity must have (0 for a new entity). Otherwise the call rejects with `Conflict`. */
  expected?: number | undefined;
}

/** A command to one entity, for `together`. Create one with `part`. */
export interface CommandPart<Reply = unknown> {
  readonly aggregate: Target;
  readonly id: string;
  readonly command: string;
  readonly data: unknown;
  readonly options: PartOptions | undefined;
  /** Exists only for type inference, and has no value at run time. */
  readonly reply: Reply;
}

/**
 * Describes a command for `together`. It takes the arguments of `send`, and sends nothing.
 *
 * @example await client.together([part(course, "math", "Admit", { student }), part(student, "ann", "Join", { course })])
 */
export function part<T extends Types, K extends Name<T["commands"]>>(
  aggregate: Target<T>,
  id: string,
  command: K,
  ...[data, options]: Args<T["commands"][K], PartOptions>
): CommandPart<T["replies"][K]> {
  return { aggregate, id, command, data, options, reply: undefined as never };
}

/** @internal A part whose data has been validated and encoded. */
export interface EncodedPart {
  type: string;
  id: string;
  name: string;
  /** JSON text. */
  payload: string;
  expected: number | undefined;
  reply: Schema | undefined;
}

/** @internal */
export type Address = Pick<EncodedPart, "type" | "id">;

const PARTS_MAX = 8;

/** @internal Records in an error that the part at `index` has caused it, and returns the error. */
export function blame<E>(error: E, index: number, { type, id }: Address): E {
  if (error instanceof TroupeError) error.part = { index, type, id };
  return error;
}

/** @internal A node rejects a malformed part before it runs any, and names that part only in the message. */
export function blameNamed(error: TroupeError, parts: readonly Address[] = []): TroupeError {
  const named = error instanceof BadRequest ? /^(?:part |field parts\[)(\d)\b/.exec(error.message) : null;
  const index = Number(named?.[1]);
  return index < parts.length ? blame(error, index, parts[index]) : error;
}

/** @internal Runs a check of one part. Its error names the part, also in the message. */
export function checkingPart<T>(index: number, address: Address, check: () => T): T {
  try {
    return check();
  } catch (error) {
    if (error instanceof TroupeError) error.message = `part ${index}: ${error.message}`;
    throw blame(error, index, address);
  }
}

/** @internal Throws `BadRequest` unless `parts` is a list of 1 to 8 objects that have the member `mark`. */
export function checkList(parts: unknown, mark: string, example: string): void {
  if (!Array.isArray(parts))
    throw new BadRequest(`together: expected a list, as in together([${example}, ...]), found ${show(parts)}`);
  if (parts.length === 0 || parts.length > PARTS_MAX)
    throw new BadRequest(`together: expected 1 to ${PARTS_MAX} parts, found ${parts.length}`);
  for (const [index, one] of (parts as unknown[]).entries()) {
    if (mark in Object(one)) continue;
    const found = Array.isArray(one) ? "a list; spread a list of parts with ..." : show(one);
    const advice = one instanceof Promise ? "a promise; send has sent that command alone" : found;
    throw new BadRequest(`part ${index}: expected the result of ${example}, found ${advice}`);
  }
}

/** @internal Throws `BadRequest` if two parts are for one entity. */
export function checkDistinct(parts: readonly Address[], advice = "each entity may have only one part"): void {
  parts.forEach(({ type, id }, index) => {
    const first = parts.findIndex((other) => other.type === type && other.id === id);
    const problem = `parts ${first} and ${index} are both for ${type}/${id}; ${advice}`;
    if (first < index) throw blame(new BadRequest(problem), index, parts[index]);
  });
}

/** @internal Throws the node's `BadRequest` for a command that is declared as never to be sent alone. */
export function checkAlone(target: Target, command: string): void {
  if (rulesOf(target)?.commands.find(command).alone === false)
    throw new BadRequest(
      `the command ${command} of ${nameOf(target)} must not be sent alone; ` +
        "send it together with the commands that belong to it",
    );
}

/** @internal */
export function encodeParts(parts: readonly CommandPart[]): EncodedPart[] {
  checkList(parts, "aggregate", "part(aggregate, id, command, data)");
  const encoded = parts.map(({ aggregate, id, command: name, data, options }, index) => {
    const type = nameOf(aggregate);
    return checkingPart(index, { type, id }, () => {
      checkCallOptions("part", options, ["expected"], ["commandId", "metadata", "dependsOn", "settled"]);
      for (const [field, value] of Object.entries({ id, command: name }))
        if (typeof value !== "string") throw new BadRequest(`${field}: expected text, found ${show(value)}`);
      const signature = rulesOf(aggregate)?.commands.find(name);
      const expected = options?.expected === undefined ? undefined : whole("expected", options.expected);
      return { type, id, name, payload: payloadOf(signature?.schema, data), expected, reply: signature?.reply };
    });
  });
  checkDistinct(encoded);
  return encoded;
}
