// The test kit for process managers: `reacts`, and the descriptions of what it expects and simulates.
import assert from "node:assert/strict";
import { type Args, type Name, type Target, type Types, nameOf } from "./aggregate.js";
import { encodeEvent, payloadOf, rulesOf } from "./calls.js";
import { EFFECT, type Effect, effectOf } from "./effects.js";
import { Refused } from "./errors.js";
import { blankEnvelope } from "./events.js";
import { standardError } from "./log.js";
import { same } from "./matching.js";
import { type Metadata, parseMetadata, printMetadata } from "./metadata.js";
import { type CommandPart, type EncodedPart, blame, encodeParts } from "./parts.js";
import type { ProcessManager } from "./process.js";
import { RunLog } from "./run-log.js";
import { t } from "./schema.js";
import { checkOptions, strictly } from "./slips.js";
import { requested } from "./testing-effects.js";
import { type Arrival, type Journal, Simulation, Stub, type World } from "./testing-run.js";
import type { Event, History } from "./testing.js";
import { type Duration, millisecondsOf } from "./timers.js";
import { TOGETHER } from "./together.js";
import type { CommandRequest } from "./tools.js";

/** A command that a process manager is expected to send. */
export interface Expected {
  readonly command: { type: string; id: string; name: string; data: unknown };
  readonly refused?: string | Refused | undefined;
  /** The metadata that the command must carry. If omitted, the metadata is not checked. */
  readonly metadata?: Metadata | undefined;
  readonly reply?: unknown;
  /** For `sendsTogether`, the index of the part that is refused. */
  readonly part?: number | undefined;
  /** How long after the handled event the command must be sent, on the test's clock. If omitted, it is not checked. */
  readonly after?: Duration | undefined;
}

/**
 * Describes a command that `reacts` should expect, and its response (default: accepted, without a reply).
 * `metadata` and `after` are further checks: `after` is the time from the handled event until the command is sent.
 */
export function sends<T extends Types, K extends Name<T["commands"]>>(
  aggregate: Target<T>,
  id: string,
  name: K,
  ...[data, answer]: Args<
    T["commands"][K],
    { refused?: string | Refused; reply?: T["replies"][K]; metadata?: Metadata; after?: Duration }
  >
): Expected {
  const payload = payloadOf(rulesOf(aggregate)?.commands.find(name).schema, data);
  return { command: { type: nameOf(aggregate), id, name, data: t.json.parse(payload) }, ...answer };
}

const showTransaction = (parts: readonly EncodedPart[]): Expected["command"] => ({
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
  answer?: { metadata?: Metadata; after?: Duration } & (
    | { replies?: { [I in keyof P]: P[I]["reply"] }; part?: undefined; refused?: undefined }
    | { part: number; refused: string | Refused; reply?: unknown }
  ),
): Expected;
export function sendsTogether(
  parts: readonly CommandPart[],
  answer: Omit<Expected, "command"> & { replies?: unknown } = {},
): Expected {
  const command = showTransaction(encodeParts(parts));
  strictly(() => checkOptions("sendsTogether", answer, ["replies", "part", "refused", "reply", "metadata", "after"]));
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
  answer: { refused?: string; after?: Duration } = {},
): Expected {
  const data = requested(effectOf(rulesOf(aggregate), effect));
  return { command: { type: nameOf(aggregate), id, name: EFFECT, data }, ...answer };
}

/** Stands for a step in `steps` of `reacts`: the outcome of each attempt in turn. The last one repeats. */
export function attempts(...outcomes: [unknown, ...unknown[]]): object {
  return new Stub(outcomes.flatMap((outcome) => Stub.of(outcome).attempts));
}

/** Stands for a step in `steps` of `reacts`, or for an attempt: it has this outcome after that time on the test's clock. */
export function takes(length: Duration, outcome?: unknown): object {
  return new Stub([{ ms: millisecondsOf(length), outcome }]);
}

/**
 * Describes an event for `meanwhile` of `reacts`: the entity gets it this long after the handled event.
 *
 * @example arrives({ days: 2 }, order, "test", { Approved: { by: "ann" } })
 */
export function arrives<T extends Types>(after: Duration, aggregate: Target<T>, id: string, event: Event<T>): Arrival {
  const entries = Object.entries(event as object);
  if (entries.length !== 1) throw new TypeError("arrives: expected one event, as in { Approved: {} }");
  const [[name, data]] = entries;
  const { version, text } = encodeEvent(aggregate, name, data);
  const envelope = { ...blankEnvelope(), type: nameOf(aggregate), id, name, version };
  return { afterMs: millisecondsOf(after), event: { envelope, payload: text } };
}

/** The options of `reacts`. */
export interface ReactsOptions {
  /**
   * Maps the names of steps to a result, a `Refused`, an `Error` that every attempt throws, or the result of `attempts`
   * or `takes`. The function of any other step is called.
   */
  steps?: Record<string, unknown> | undefined;
  /** Events for `waitFor`, beside those of the scenario. Create them with `arrives`. */
  meanwhile?: readonly Arrival[] | undefined;
  /** Cancels each run this long after its event. The handler then need not catch `Cancelled`. */
  cancelAfter?: Duration | undefined;
  /** Stops the clock this long after each event. A run may be unfinished then. */
  until?: Duration | undefined;
  /** What the last handler that returns a value must return. */
  result?: unknown;
  /** The names for which `patched` returns false, as in a run that earlier code has begun. */
  unpatched?: readonly string[] | undefined;
}

const OPTIONS = ["steps", "meanwhile", "cancelAfter", "until", "result", "unpatched"];

function showCommand({ call, effect }: CommandRequest): Expected["command"] {
  if (call.parts) return showTransaction(call.parts);
  const { type = "", id = "", name = "", payload } = call;
  return { type, id, name, data: effect ? requested(effect) : t.json.parse(payload as string) };
}

/** Checks a command against what is expected in its place, and returns the function that gives its outcome. */
function respond(request: CommandRequest, afterMs: number, expected: Partial<Expected>): () => unknown {
  const { refused, reply, part = 0, metadata, after } = expected;
  const { name = "", parts } = request.call;
  if (metadata) {
    const found = parseMetadata(request.call.metadata ?? "");
    same(found, parseMetadata(printMetadata(metadata)), `the metadata of ${name} differs`);
  }
  if (after) same(afterMs, millisecondsOf(after), `${name} is sent after another number of milliseconds`);
  return () => {
    if (refused === undefined) return parts ? parts.map((_, i) => (reply as unknown[] | undefined)?.[i]) : reply;
    const refusal = Object.assign(typeof refused === "string" ? new Refused(refused) : refused, { reply });
    throw parts?.[part] ? blame(refusal, part, parts[part]) : refusal;
  };
}

/**
 * Asserts that a process manager sends exactly the `expected` commands for a scenario's events, and sends the same
 * commands in a replay. Rejects if the process manager does not catch a refusal or a step's failure. Sleeps, timeouts
 * and backoff take no real time: the test's clock jumps to whatever is due next.
 *
 * @example await reacts(billing, given(order, { Paid }), [sends(ledger, "sales", "Book", { amount: 5 })])
 */
export async function reacts(
  manager: ProcessManager,
  scenario: History,
  expected: readonly Expected[],
  options: ReactsOptions = {},
): Promise<void> {
  strictly(() => checkOptions("reacts", options, OPTIONS));
  const { steps = {}, meanwhile = [], cancelAfter, until, unpatched = [] } = options;
  const unused = new Set(Object.keys(steps));
  const journals: Journal[] = [];
  const log = new RunLog(manager.name, standardError);
  for (const problem of ["different commands than expected", "different commands the second time"]) {
    const sent: Expected["command"][] = [];
    const world: World = {
      manager,
      log,
      history: scenario.feed(undefined),
      meanwhile,
      unpatched,
      cancelAfterMs: cancelAfter ? millisecondsOf(cancelAfter) : Infinity,
      untilMs: until ? millisecondsOf(until) : Infinity,
      send: (request, afterMs) => respond(request, afterMs, expected.at(sent.push(showCommand(request)) - 1) ?? {}),
      stub(name) {
        unused.delete(name);
        return Object.hasOwn(steps, name) ? Stub.of(steps[name]) : undefined;
      },
    };
    let result: unknown;
    for (const [i, event] of scenario.feed(manager.tag).entries()) {
      const ending = await new Simulation(world, event, `key-${i}`, (journals[i] ??= new Map() as Journal)).ended;
      const isExpected = ending?.isUnawaited || (ending?.state === "cancelled" && cancelAfter);
      if (ending && ending.state !== "done" && !isExpected) throw ending.error;
      if (ending?.value !== undefined) result = ending.value;
    }
    if (unused.size > 0) assert.fail(`${manager.name} has no step ${[...unused].join(", ")}`);
    same(
      sent,
      expected.map(({ command }) => command),
      `${manager.name} sends ${problem}`,
    );
    if ("result" in options) same(result, options.result, `${manager.name} returns another result`);
  }
}
