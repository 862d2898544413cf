// The test kit for process managers: `reacts`, and the descriptions of the commands that it expects.
import assert from "node:assert/strict";
import { type Args, type Name, type Target, type Types, nameOf } from "./aggregate.js";
import { payloadOf, rulesOf } from "./calls.js";
import { EFFECT, type Effect } from "./effects.js";
import { Refused } from "./errors.js";
import { same } from "./matching.js";
import { type Metadata, parseMetadata, printMetadata } from "./metadata.js";
import { type CommandPart, blame, encodeParts } from "./parts.js";
import { type Order, type Orders, type ProcessManager, type StepFunction, effectFor } from "./process.js";
import { t } from "./schema.js";
import { checkOptions, strictly } from "./slips.js";
import { requested } from "./testing-effects.js";
import type { History } from "./testing.js";
import { TOGETHER } from "./together.js";

/** A command that a process manager is expected to send. */
export interface Expected {
  readonly command: { type: string; id: string; name: string; data: unknown };
  readonly refused?: string | Refused | undefined;
  /** The metadata that the command must carry. If omitted, the metadata is not checked. */
  readonly metadata?: Metadata | undefined;
  readonly reply?: unknown;
  /** For `sendsTogether`, the index of the part that is refused. */
  readonly part?: number | undefined;
}

/** Describes a command that `reacts` should expect, and its response (default: accepted, without a reply). */
export function sends<T extends Types, K extends Name<T["commands"]>>(
  aggregate: Target<T>,
  id: string,
  name: K,
  ...[data, answer]: Args<
    T["commands"][K],
    { refused?: string | Refused; reply?: T["replies"][K]; metadata?: Metadata }
  >
): Expected {
  const payload = payloadOf(rulesOf(aggregate)?.commands.find(name).schema, data);
  return { command: { type: nameOf(aggregate), id, name, data: t.json.parse(payload) }, ...answer };
}

const showTransaction = (parts: Orders["parts"]): Expected["command"] => ({
  type: "",
  id: "",
  name: TOGETHER,
  data: parts.map(({ type, id, name, payload }) => ({ type, id, name, data: t.json.parse(payload) })),
});

/**
 * Describes a `together` that `reacts` should expect, and its response: the `replies` of the parts (default: none), or
 * the index of the `part` that is `refused`, with an optional `reply`.
 *
 * @example sendsTogether([part(stock, "tea", "Reserve", data), part(order, "o1", "Confirm")], { part: 0, refused: "no" })
 */
export function sendsTogether<P extends readonly CommandPart[]>(
  parts: readonly [...P],
  answer?: { metadata?: Metadata } & (
    | { replies?: { [I in keyof P]: P[I]["reply"] }; part?: undefined; refused?: undefined }
    | { part: number; refused: string | Refused; reply?: unknown }
  ),
): Expected;
export function sendsTogether(
  parts: readonly CommandPart[],
  answer: Omit<Expected, "command"> & { replies?: unknown } = {},
): Expected {
  const command = showTransaction(encodeParts(parts));
  strictly(() => checkOptions("sendsTogether", answer, ["replies", "part", "refused", "reply", "metadata"]));
  const { replies = parts.map(() => undefined), ...rest } = answer;
  if (rest.refused === undefined ? rest.part !== undefined : !parts[rest.part ?? -1])
    throw new TypeError(`sendsTogether: a refusal needs both "refused" and a "part" from 0 to ${parts.length - 1}`);
  if (rest.refused === undefined && rest.reply !== undefined)
    throw new TypeError('sendsTogether: "reply" belongs to a refusal; give accepted parts a list of "replies"');
  return rest.refused === undefined ? { command, ...rest, reply: replies } : { command, ...rest };
}

/** Describes an effect that `reacts` should expect for the entity `id`, and whether it is refused. */
export function requests<T extends Types>(
  aggregate: Target<T>,
  id: string,
  effect: Effect<T["commands"]>,
  answer: { refused?: string } = {},
): Expected {
  const data = requested(effectFor(aggregate, effect));
  return { command: { type: nameOf(aggregate), id, name: EFFECT, data }, ...answer };
}

/**
 * Asserts that a process manager sends exactly the `expected` commands for a scenario's events, and sends the same
 * commands when the events are redelivered. Rejects if the process manager does not catch a refusal. `steps` maps the
 * names of recorded steps to a result or a `Refused`. The function of any other step is called, once.
 *
 * @example await reacts(billing, given(order, { Paid }), [sends(ledger, "sales", "Book", { amount: 5 })])
 */
export async function reacts(
  manager: ProcessManager,
  scenario: History,
  expected: readonly Expected[],
  options: { steps?: Record<string, unknown> } = {},
): Promise<void> {
  strictly(() => checkOptions("reacts", options, ["steps"]));
  const { steps = {} } = options;
  const unused = new Set(Object.keys(steps));
  const recorded = new Map<string, string>();
  for (const problem of ["different commands than expected", "different commands the second time"]) {
    const sent: Expected["command"][] = [];
    const respond = (command: Expected["command"], metadata: string, parts?: Orders["parts"]): Promise<unknown> => {
      const { refused, reply, part = 0, metadata: wanted }: Partial<Expected> = expected.at(sent.length) ?? {};
      if (wanted)
        same(parseMetadata(metadata), parseMetadata(printMetadata(wanted)), `the metadata of ${command.name} differs`);
      sent.push(command);
      if (refused === undefined) return Promise.resolve(reply);
      const refusal = Object.assign(typeof refused === "string" ? new Refused(refused) : refused, { reply });
      return Promise.reject(parts?.[part] ? blame(refusal, part, parts[part]) : refusal);
    };
    const send = ({ type, id, name, payload, effect, metadata }: Order): Promise<unknown> =>
      respond({ type, id, name, data: effect ? requested(effect) : t.json.parse(payload) }, metadata);
    const together = async ({ parts, metadata }: Orders): Promise<unknown[]> => {
      const replies = await respond(showTransaction(parts), metadata, parts);
      return parts.map((_, i) => (replies as unknown[] | undefined)?.[i]);
    };
    for (const [i, event] of scenario.feed(manager.tag).entries()) {
      const record = async (_: number, step: StepFunction): Promise<string> => {
        const key = `key-${i}-${step.name}`;
        unused.delete(step.name);
        if (!recorded.has(key))
          recorded.set(key, step.encode(Object.hasOwn(steps, step.name) ? steps[step.name] : await step.call(key)));
        return recorded.get(key) as string;
      };
      await manager.react(event, { send, together, record });
    }
    if (unused.size > 0) assert.fail(`${manager.name} has no step ${[...unused].join(", ")}`);
    same(
      sent,
      expected.map(({ command }) => command),
      `${manager.name} sends ${problem}`,
    );
  }
}
