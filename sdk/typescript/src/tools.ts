// The functions that a process manager's handlers receive, and the requests that a call of each makes of its run.
import { type Args, type Name, type Target, type Types, nameOf } from "./aggregate.js";
import { payloadOf, rulesOf } from "./calls.js";
import { type Asked, EFFECT, type Effect, effectOf, printEffect } from "./effects.js";
import type { StoredEvent } from "./events.js";
import { about } from "./log.js";
import { type Metadata, type WithMetadata, printMetadata } from "./metadata.js";
import { whole } from "./options.js";
import { type CommandPart, checkAlone, encodeParts } from "./parts.js";
import { type Schema, show } from "./schema.js";
import { checkOptions, strictly } from "./slips.js";
import { type StepContext, StepFunction, type StepOptions, labelOf, lengthOf } from "./step.js";
import { type Duration, type PointInTime, asDate, dueMsOf, millisecondsOf } from "./timers.js";
import { transactionOf } from "./together.js";
import { type Call, Kind } from "./wire.js";

/** The type of a value after a round trip through JSON. For example, a Date becomes a string. */
export type Recorded<T> = T extends { toJSON(): infer J }
  ? J
  : T extends object
    ? { [K in keyof T]: Recorded<T[K]> }
    : T;

/** The functions that a process manager's handlers receive along with the event's envelope. */
export interface ProcessTools {
  /**
   * Sends a command and resolves with its reply, retrying until the command is accepted or refused. The command takes
   * effect only once, even if the event is delivered again. A refusal rejects with `Refused`, and later runs get the
   * same refusal. The command carries the event's metadata, unless the option `metadata` replaces it.
   */
  readonly send: <T extends Types, K extends Name<T["commands"]>>(
    aggregate: Target<T>,
    id: string,
    command: K,
    ...args: Args<T["commands"][K], { metadata?: Metadata | undefined }>
  ) => Promise<T["replies"][K]>;
  /**
   * Sends a command that requests an effect for the entity `id`, as if the entity's `decide` had requested it. Resolves
   * when the effect is stored. The entity receives the HTTP result through the effect's `outcome` command.
   */
  readonly effect: <T extends Types>(aggregate: Target<T>, id: string, effect: Effect<T["commands"]>) => Promise<void>;
  /**
   * Runs your own I/O as a recorded step. Retries `run` until it returns or calls `refuse`, and records that outcome;
   * later runs for the same event get the recorded outcome. `key` is an idempotency key, which is the same in every
   * attempt. Resolves with the result after a round trip through JSON. Use each `name` only once per event.
   *
   * @example const { id } = await step("charge", (key) => bank.charge(amount, { idempotencyKey: key }));
   */
  readonly step: <R>(name: string, run: (key: string) => R) => Promise<Recorded<Awaited<R>>>;
}

/** What a process manager's handlers receive beside `ProcessTools`. Their `together` is that of the event. */
export interface TogetherTool {
  readonly send: {
    /**
     * Sends up to eight commands to different entities, of which all take effect or none. Resolves with the reply of
     * each part. A refusal rejects with `Refused`, whose `part` names the part. A part cannot have `expected`.
     *
     * @example await send.together([part(stock, sku, "Reserve", { quantity }), part(order, id, "Confirm")]);
     */
    readonly together: <P extends readonly CommandPart[]>(
      parts: readonly [...P],
      options?: { metadata?: Metadata | undefined },
    ) => Promise<{ -readonly [I in keyof P]: P[I]["reply"] }>;
  };
}

/** The options of `waitFor`. */
export interface WaitOptions {
  /** How long to wait before resolving with `undefined`. Default: no limit. */
  timeoutMs?: number | undefined;
  /**
   * Only events after this sequence number count. Default: the last event that this run got for the same entity and
   * names; else the handled event for its own entity, and 0 for another.
   */
  after?: number | undefined;
}

/** An event of the aggregate `T` with one of the names `K`. */
export type AwaitedEvent<T extends Types, K> = WithMetadata<
  string extends Name<T["events"]> ? StoredEvent<T> : Extract<StoredEvent<T>, { name: K }>
>;

/** Keeps the compiler from inferring `A` from the function, which would hide a missing argument. */
type Given<A> = A extends infer B extends unknown[] ? B : never;

/** The tools for time, failures and changed code. */
export interface DurableTools {
  /**
   * Runs a recorded step with options. Its function gets `{ key, attempt, signal }`, followed by `args`. When its
   * `tries` or `timeoutMs` are used up, the step rejects with `StepFailed`.
   *
   * @example await step("charge", ({ key, signal }) => charge(total, key, signal), { timeoutMs: 60_000, tries: 5 });
   */
  readonly step: <R, A extends unknown[] = []>(
    name: string,
    run: (context: StepContext, ...args: Given<A>) => R,
    options: StepOptions<A>,
  ) => Promise<Recorded<Awaited<R>>>;
  /**
   * Resolves after a number of milliseconds or a duration, or at a time. Meanwhile the run needs no worker, and later
   * events of its entity are handled.
   *
   * @example await sleep("trial", { days: 14 });
   */
  readonly sleep: (name: string, length: number | Duration | PointInTime) => Promise<void>;
  /**
   * Resolves with the entity's first event that has one of these names, even if it came before the call, or with
   * `undefined` at the timeout. Rejects with `EntityNotFound` if the entity is deleted. Meanwhile the run needs no
   * worker, and later events of its entity are handled.
   *
   * @example const answer = await waitFor(order, id, ["Approved", "Rejected"], { timeoutMs: 86_400_000 });
   */
  readonly waitFor: {
    <T extends Types, K extends Name<T["events"]>>(
      aggregate: Target<T>,
      id: string,
      names: readonly K[],
      options?: WaitOptions & { timeoutMs?: undefined },
    ): Promise<AwaitedEvent<T, K>>;
    <T extends Types, K extends Name<T["events"]>>(
      aggregate: Target<T>,
      id: string,
      names: readonly K[],
      options: WaitOptions,
    ): Promise<AwaitedEvent<T, K> | undefined>;
  };
  /**
   * Tells new runs from old ones after a change of the code. Returns false in a run that had already gone past this
   * point with the earlier code, and true in all others.
   *
   * @example if (patched("fraud-check")) await step("check", () => check(id));
   */
  readonly patched: (name: string) => boolean;
  /** Returns the cluster's time at the run's start or latest outcome, in Unix milliseconds. A replay gets the same. */
  readonly now: () => number;
}

/** All functions that a process manager's handlers receive. Use it for a helper that handlers call. */
export type RunTools = DurableTools & ProcessTools & TogetherTool;

/** @internal A command, a transaction or a request for an effect. */
export interface CommandRequest {
  readonly kind: "command";
  /** Its `metadata` is always set. */
  readonly call: Call;
  readonly hasOwnMetadata: boolean;
  readonly reply?: Schema | undefined;
  /** What the payload says, if it is an effect. */
  readonly effect?: Asked;
}

/** @internal */
export interface WaitRequest {
  readonly kind: "wait";
  readonly target: Target;
  readonly type: string;
  readonly id: string;
  readonly names: readonly string[];
  /** 0 means none. */
  readonly timeoutMs: number;
  readonly after: number | undefined;
}

/** @internal What a handler asks for. A sleep has either `durationMs` or `untilMs`. */
export type Request =
  | CommandRequest
  | WaitRequest
  | { readonly kind: "step"; readonly step: StepFunction }
  | { readonly kind: "sleep"; readonly name: string; readonly durationMs: number; readonly untilMs: number };

/** @internal The part of a run that the tools use. */
export interface Caller {
  /** Starts an operation. If `make` throws, the run halts. */
  request(make: () => Request): Promise<unknown>;
  patched(name: string): boolean;
  now(): number;
}

type Options = { metadata?: Metadata } | undefined;

/** @internal Names a request in a message. */
export function showRequest(request: Request): string {
  if (request.kind === "step") return `step "${request.step.name}"`;
  if (request.kind === "sleep") return `sleep "${request.name}"`;
  if (request.kind === "wait") return `the wait for ${request.names.join(" or ")} of ${request.type}/${request.id}`;
  const calls: readonly Pick<Call, "type" | "id" | "name">[] = request.call.parts ?? [request.call];
  return calls.map(({ type = "", id = "", name = "" }) => `${name} to ${type}/${id}`).join(" with ");
}

function commandOf(call: Call, inherited: Metadata, options?: Options, reply?: Schema): CommandRequest {
  const own = options?.metadata ?? undefined;
  call.metadata = printMetadata(own ?? inherited);
  return { kind: "command", call, hasOwnMetadata: own !== undefined, reply };
}

function togetherOf(given: readonly CommandPart[], options: Options): Call {
  const parts = encodeParts(given);
  checkOptions("together", options, ["metadata"], ["expected"]);
  if (parts.length === 1) checkAlone(given[0].aggregate, given[0].command);
  // The node does not remember a conflict, so a later run could get another outcome.
  const index = parts.findIndex(({ expected }) => expected !== undefined);
  if (index >= 0)
    throw new TypeError(`part ${index}: a process manager cannot use "expected"; let the command check the state`);
  return transactionOf(parts);
}

function sleepOf(name: string, length: number | Duration | PointInTime): Request {
  if (typeof name !== "string") throw new TypeError('sleep: expected a name first, as in sleep("pause", 1000)');
  const place = `sleep "${labelOf("sleep", "a name", name)}"`;
  const until = asDate(length);
  if (until) return { kind: "sleep", name, durationMs: 0, untilMs: dueMsOf(until, `${place}: `) };
  const ms = typeof length === "number" ? Math.max(0, length) : about(place, () => millisecondsOf(length));
  return { kind: "sleep", name, durationMs: about(place, () => Math.max(1, millisecondsOf({ ms }))), untilMs: 0 };
}

function waitOf(target: Target, id: string, names: readonly string[], options: WaitOptions = {}): WaitRequest {
  const given: unknown = names;
  if (
    !Array.isArray(given) ||
    given.length === 0 ||
    given.some((name) => typeof name !== "string" || /^$|,/.test(name))
  )
    throw new TypeError(`waitFor: expected a list of event names, as in ["Approved"], found ${show(names)}`);
  for (const name of names) rulesOf(target)?.events.find(name);
  strictly(() => checkOptions("waitFor", options, ["timeoutMs", "after"]));
  return {
    kind: "wait",
    target,
    type: nameOf(target),
    id: labelOf("waitFor", "an id", id),
    names: [...new Set(names)].sort(),
    timeoutMs: lengthOf("waitFor: timeoutMs", options.timeoutMs),
    after: options.after === undefined ? undefined : whole("waitFor: after", options.after),
  };
}

/** @internal `metadata` is that of the handled event. */
export function toolsOf(run: Caller, metadata: Metadata): RunTools {
  const send = (target: Target, id: string, name: string, data?: unknown, options?: Options): Promise<unknown> =>
    run.request(() => {
      checkOptions("send", options, ["metadata"]);
      checkAlone(target, name);
      const signature = rulesOf(target)?.commands.find(name);
      const call = { kind: Kind.command, type: nameOf(target), id, name, payload: payloadOf(signature?.schema, data) };
      return commandOf(call, metadata, options, signature?.reply);
    });
  send.together = (parts: readonly CommandPart[], options?: Options): Promise<unknown> =>
    run.request(() => commandOf(togetherOf(parts, options), metadata, options));
  return {
    send,
    effect: (target: Target, id: string, request: unknown) =>
      run.request(() => {
        const effect = effectOf(rulesOf(target), request);
        const call = { kind: Kind.command, type: nameOf(target), id, name: EFFECT, payload: printEffect(effect) };
        return { ...commandOf(call, metadata), effect };
      }),
    step: (name: string, call: () => unknown, options?: StepOptions) =>
      run.request(() => ({ kind: "step", step: new StepFunction(name, call, options) })),
    sleep: (name: string, length: number) => run.request(() => sleepOf(name, length)),
    waitFor: (target: Target, id: string, names: string[], options?: WaitOptions) =>
      run.request(() => waitOf(target, id, names, options)),
    patched: (name: string) => run.patched(name),
    now: () => run.now(),
  } as RunTools;
}
