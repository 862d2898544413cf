// Tests aggregates and consumers without a node, in any test runner. Failures throw AssertionError.
import assert from "node:assert/strict";
import { inspect, isDeepStrictEqual } from "node:util";
import { type Args, type Name, type Target, type Types, nameOf } from "./aggregate.js";
import { encodeEvent, payloadOf, rulesOf } from "./calls.js";
import type { Database } from "./database.js";
import { inspectCode } from "./declare.js";
import { type Asked, type Effect, answered, effectOf } from "./effects.js";
import { BadRequest, NotFound, Refused } from "./errors.js";
import { DELETED, type RawEvent, blankEnvelope } from "./events.js";
import { textOf } from "./log.js";
import { plain, resolved, same } from "./matching.js";
import { type Metadata, NO_METADATA, parseMetadata, printMetadata } from "./metadata.js";
import { checkAlone } from "./parts.js";
import { Pending } from "./pending.js";
import type { Projection } from "./projection.js";
import { parseRefusal, printRefusal } from "./refusals.js";
import type { Entity, Plans, Rules } from "./rules.js";
import { t } from "./schema.js";
import { checkOptions, doubt, inTest, slip } from "./slips.js";
import { describeChange, difference } from "./snapshots.js";
import { type Requested, requested } from "./testing-effects.js";
import type { ScenarioPart, Stamp } from "./testing-together.js";
import { type Duration, type PointInTime, type Timer, asDate, millisecondsOf } from "./timers.js";
import { uuidOf } from "./uuid.js";
import type { View } from "./view.js";

export { type TestNode, type TestNodeOptions, startNode } from "./ephemeral.js";
export type { Requested } from "./testing-effects.js";
export { arrives, attempts, reacts, requests, sends, sendsTogether, takes } from "./testing-process.js";
export type { Expected, ReactsOptions } from "./testing-process.js";
export type { Arrival } from "./testing-run.js";
export { deliver } from "./testing-subscription.js";
export { type ScenarioPart, TogetherOutcome, together } from "./testing-together.js";

/** An event's data, keyed by the event's name: `{ Paid: { amount: 5 } }`. */
export type Event<T extends Types> = { [K in Name<T["emitted"]>]?: T["emitted"][K] };

/** A command's data, keyed by the command's name: `{ Remind: {} }`. */
export type Command<T extends Types> = { [K in Name<T["commands"]>]?: T["commands"][K] };

/** The arguments of `timer` after the name: `[{ days: 3 }, "Remind"]`. */
export type TimerArgs<T extends Types> = {
  [K in Name<T["commands"]>]: [when: PointInTime | Duration, command: K, ...data: Args<T["commands"][K]>];
}[Name<T["commands"]>];

/** A pending timer, as `Scenario.timers` lists it. */
export interface SetTimer {
  name: string;
  at: Date;
  command: string;
  data: unknown;
}

/** The simulated result of an effect, for `Scenario.answered`. */
export interface Ending<T extends Types> {
  /** The HTTP status, or 0 for no response. Default: 200. */
  status?: number;
  body?: string;
  error?: string;
  /** The number of attempts that were made. Default: 1. */
  tries?: number;
  /** The effect to end. Default: the oldest pending effect. */
  effect?: Effect<T["commands"]>;
}

/** The values that handlers find in their context during a scenario. Change them with `Scenario.with`. */
export interface Setting {
  /** The entity's id. Default: "test". */
  id: string;
  /** The time in Unix milliseconds. Default: the start of 2030, UTC. */
  timeMs: number;
  /** Default: "test-command". */
  commandId: string;
  /** Default: 0.5. */
  random: number;
  /** The metadata of later commands and events. Default: none. */
  metadata?: Metadata;
}

interface Stored extends Stamp {
  name: string;
  version: number;
  text: string;
  tags: readonly string[];
  timeMs: number;
  metadata: Metadata;
}

const SETTING: Setting = {
  id: "test",
  timeMs: Date.UTC(2030, 0),
  commandId: "test-command",
  random: 0.5,
  metadata: NO_METADATA,
};
const AT_ONCE_MAX = 1000;
const NOTHING: Result = { events: [], fired: [], effects: [], reply: undefined, refusal: undefined };

const inspected = new WeakMap<Rules, string[]>();

const failure = (message: string): Error => new assert.AssertionError({ message });

/** Reports the slips that a worker would warn of when it starts. */
function checkDefinition(rules: Rules | undefined): void {
  if (!rules) return;
  const slips = inspected.get(rules) ?? inspectCode(rules).slips;
  inspected.set(rules, slips);
  if (slips.length > 0) doubt(slips.join("\n"), failure);
}

const check = (place: string, options: unknown, known: string[]): void =>
  inTest(() => checkOptions(place, options, known));

/** The time and the metadata that an event gets in this setting. */
const stampOf = ({ timeMs, metadata }: Setting) => ({ timeMs, metadata: parseMetadata(printMetadata(metadata)) });

function store(target: Target, events: object[], setting: Setting): Stored[] {
  return events
    .flatMap((event) => Object.entries(event))
    .map(([name, data]) => ({ name, ...encodeEvent(target, name, data), tags: [], ...stampOf(setting) }));
}

/** Where `replay` begins. */
interface Snapshot {
  seq: number;
  text: string;
}

/** The entity after its events. A twin goes through a snapshot after each, and must not differ. */
function replay(rules: Rules, id: string, history: readonly Stored[], from: Snapshot = { seq: 0, text: "{}" }): Entity {
  const [entity, twin] = [0, 1].map(() => ({
    id,
    seq: from.seq,
    state: rules.state.parse(from.seq > 0 ? from.text : rules.initialState),
  }));
  for (const { name, version, text, timeMs } of history.slice(from.seq)) {
    for (const one of [entity, twin])
      inTest(() => rules.evolve(one, rules.events.find(name), rules.upcast(name, version, text), timeMs));
    try {
      twin.state = rules.state.parse(rules.printState(twin.state));
    } catch (error) {
      assert.fail(`after ${name} the state does not fit its fields: ${textOf(error)}`);
    }
    same(twin.state, entity.state, `after ${name} the state from a snapshot differs from the state from the events`);
  }
  const path = difference(entity.state, twin.state, false);
  if (path !== undefined) slip(`${rules.name} gets no snapshot: ${describeChange(path)}`);
  return entity;
}

/** Runs a function with `Date.now` a day ahead: two runs within a millisecond would not show its use. */
function tomorrow<T>(run: () => T): T {
  const { now } = Date;
  Date.now = () => now() + 86_400_001;
  try {
    return run();
  } finally {
    Date.now = now;
  }
}

/** An entity under test, with its event history. A scenario is immutable, so tests may share one. */
export class Scenario<T extends Types> {
  /** @internal */
  protected readonly target: Target;
  readonly #history: readonly Stored[];
  readonly #setting: Setting;
  readonly #pending: Pending;

  /** @internal */
  constructor(target: Target, history: readonly Stored[], setting: Setting, pending: Pending) {
    this.target = target;
    this.#history = history;
    this.#setting = setting;
    this.#pending = pending;
  }

  /** @internal */
  protected get rules(): Rules {
    return (
      rulesOf(this.target) ??
      assert.fail(`${nameOf(this.target)} was given by name only; pass the aggregate itself to run its handlers`)
    );
  }

  /** The state after all events so far. Its records are plain objects, for strict comparisons. */
  get state(): T["state"] {
    return plain(replay(this.rules, this.#setting.id, this.#history).state);
  }

  /** The timers that are set, the soonest first. */
  get timers(): SetTimer[] {
    return this.#show(this.#pending);
  }

  /** The effects that are still waiting for a response, oldest first. */
  get effects(): Requested[] {
    return this.#pending.effects.map(({ effect }) => requested(effect));
  }

  /** Sets the entity's id, or the time, command id, random number or metadata for later steps, without firing timers. */
  with(setting: Partial<Setting>): Scenario<T> {
    check("with", setting, Object.keys(SETTING));
    this.goOn();
    return new Scenario(this.target, this.#history, { ...this.#setting, ...setting }, this.#pending);
  }

  /** Returns a scenario with these events appended to the history. */
  and(...events: Event<T>[]): Scenario<T> {
    this.goOn();
    return this.#adding(store(this.target, events, this.#setting));
  }

  /** Appends an event in its stored form. Use it for an event of an older version, or an event with tags. */
  andStored(
    name: Name<T["events"]>,
    data: object,
    options: { version?: number; tags?: readonly string[] } = {},
  ): Scenario<T> {
    check("andStored", options, ["version", "tags"]);
    this.goOn();
    const { version = 1, tags = [] } = options;
    return this.#adding([{ name, version, text: t.json.stringify(data), tags, ...stampOf(this.#setting) }]);
  }

  /** Adds a timer, as if a command had set it now. */
  andTimer(name: string, ...args: TimerArgs<T>): Scenario<T> {
    return this.#planning({ timers: [this.#timer(name, args)] });
  }

  /** Adds an effect, as if a command or a process manager had asked for it. */
  andEffect(effect: Effect<T["commands"]>): Scenario<T> {
    return this.#planning({ effects: [effectOf(this.rules, effect)] });
  }

  /** Runs a command. The test fails if the command changes the state, or decides differently on a second run. */
  when<K extends Name<T["commands"]>>(command: K, ...[data]: Args<T["commands"][K]>): Outcome<T, T["replies"][K]> {
    checkAlone(this.target, command);
    return this.#run(false, command, data);
  }

  /** Describes a command for the test kit's `together`, which runs it with the same checks as `when`. */
  part<K extends Name<T["commands"]>>(
    command: K,
    ...[data]: Args<T["commands"][K]>
  ): ScenarioPart<Outcome<T, T["replies"][K]>> {
    this.goOn();
    const { id, commandId, metadata = NO_METADATA } = this.#setting;
    const decide = (isAlone: boolean) => {
      if (isAlone) checkAlone(this.target, command);
      const { result, pending } = this.#decide(
        false,
        command,
        payloadOf(this.rules.commands.find(command).schema, data),
      );
      const outcome = (stamp: Stamp): Outcome<T, T["replies"][K]> => {
        const history = [...this.#history, ...result.events.map((event) => ({ ...event, ...stamp }))];
        return this.#outcome({ result, history, pending });
      };
      return { refusal: result.refusal, events: result.events.length, outcome };
    };
    return {
      type: nameOf(this.target),
      id,
      outcome: undefined as never,
      seq: this.#history.length,
      caller: { commandId, metadata },
      decide,
      skip: () => this.#outcome({ result: NOTHING, history: this.#history, pending: this.#pending }),
    };
  }

  /** Runs a query, with the same checks as `when`. */
  query<K extends Name<T["queries"]>>(query: K, ...[data]: Args<T["queries"][K]>): Outcome<T, T["replies"][K]> {
    if (this.#history.length === 0) throw new NotFound("cannot query an entity without events");
    return this.#run(true, query, data);
  }

  /**
   * Advances the clock by a duration or to a time, and fires each due timer in order at its due time. The outcome
   * covers all fired commands together: their events, their effects, the first refusal and the last reply.
   */
  after(when: PointInTime | Duration): Outcome<T, unknown> {
    const { id, timeMs } = this.#setting;
    const endMs = asDate(when)?.getTime() ?? timeMs + millisecondsOf(when);
    if (!(endMs >= timeMs))
      throw new RangeError(`expected ${inspect(new Date(timeMs))} or later, found ${inspect(when)}`);
    const all: Result = { ...NOTHING, events: [], fired: [], effects: [] };
    const before = new Set(this.#pending.timers);
    let atOnce = 0; // Of those that are set meanwhile.
    let now = this.with({});
    let from: Snapshot | undefined; // Else a timer that repeats would cost the square of its events.
    for (let timer; (timer = now.#pending.timers.at(0)) && timer.atMs <= endMs;) {
      const setting = {
        ...this.#setting,
        timeMs: Math.max(timer.atMs, now.#setting.timeMs),
        commandId: `timer:${all.fired.length + 1}:${timer.atMs}`,
        metadata: timer.metadata,
      };
      atOnce = setting.timeMs > now.#setting.timeMs ? 0 : atOnce + Number(!before.has(timer));
      if (atOnce > AT_ONCE_MAX) assert.fail(`timer ${timer.name} keeps firing while no time passes; give it a delay`);
      const due = new Scenario<T>(this.target, now.#history, setting, now.#pending.without(timer));
      const { result, history, pending } = due.#decide(false, timer.command, timer.payload, from);
      now = new Scenario(this.target, history, setting, pending);
      from = { seq: history.length, text: this.rules.state.stringify(replay(this.rules, id, history, from).state) };
      all.fired.push(timer);
      all.events.push(...result.events);
      all.effects.push(...result.effects);
      all.reply = result.reply;
      all.refusal ??= result.refusal;
    }
    return this.#outcome({ result: all, history: now.#history, pending: now.#pending }, endMs);
  }

  /** Ends a pending effect with the given response, and runs its `outcome` command. The status determines `ok`. */
  answered(ending: Ending<T> = {}): Outcome<T, unknown> {
    check("answered", ending, ["status", "body", "error", "tries", "effect"]);
    this.goOn();
    const { status = 200, body = "", tries = 1, effect } = ending;
    const wanted = effect && plain(requested(effectOf(this.rules, effect)));
    const waiting =
      this.#pending.effects.find((one) => !wanted || isDeepStrictEqual(plain(requested(one.effect)), wanted)) ??
      assert.fail(effect ? `that effect is not among ${inspect(this.effects, { depth: 8 })}` : "no effect is pending");
    const { done, command } = waiting.effect;
    const pending = this.#pending.without(waiting);
    if (!command) return this.#outcome({ result: NOTHING, history: this.#history, pending });
    const ok = done.length > 0 ? done.includes(status) : status >= 200 && status < 300;
    const error = ending.error ?? (ok ? "" : status ? `the answer has the status ${status}` : "no answer");
    const payload = answered(this.rules, waiting.effect, { ok, status, body, error, tries, key: waiting.key });
    const setting = { ...this.#setting, metadata: waiting.metadata };
    const ended = new Scenario<T>(this.target, this.#history, setting, pending);
    return this.#outcome(ended.#decide(false, command, payload));
  }

  /** Asserts that exactly these timers are set: `{ remind: [{ days: 3 }, "Remind"] }`. Delays count from now. */
  hasTimers(expected: Record<string, TimerArgs<T>>): this {
    const timers = Object.entries(expected).map(([name, args]) => this.#timer(name, args));
    const [found, wanted] = [this.#pending, new Pending().with({ timers }, this.#setting.timeMs)].map((pending) =>
      Object.fromEntries(this.#show(pending).map(({ name, ...timer }) => [name, timer])),
    );
    same(found, wanted, "the timers differ");
    return this;
  }

  /** Asserts that a command has deleted the entity. */
  isDeleted(): this {
    assert.ok(this.#pending.isDeleted, "the entity is not deleted");
    return this;
  }

  /** Asserts that these fields of the state have these values. */
  hasState(expected: Partial<T["state"]>): this {
    const state = this.state as object;
    same(state, { ...state, ...expected }, "the state differs");
    return this;
  }

  /** @internal Called before a further step. */
  protected goOn(): void {
    // Only an Outcome may have a refusal that the test has overlooked.
  }

  #timer(name: string, args: unknown): Timer {
    const [when, command, data] = args as [PointInTime | Duration, string, unknown];
    return this.rules.timer(name, when, command, data);
  }

  #adding(events: Stored[]): Scenario<T> {
    return new Scenario(this.target, [...this.#history, ...events], this.#setting, this.#pending);
  }

  #planning(plans: Partial<Plans>): Scenario<T> {
    const { timeMs, metadata } = this.#setting;
    return new Scenario(this.target, this.#history, this.#setting, this.#pending.with(plans, timeMs, metadata));
  }

  #show({ timers }: Pending): SetTimer[] {
    return timers.map(({ name, atMs, command, payload }) => {
      return { name, at: new Date(atMs), command, data: this.rules.commands.find(command).schema.parse(payload) };
    });
  }

  #run<Reply>(isQuery: boolean, name: string, data: unknown): Outcome<T, Reply> {
    this.goOn();
    const { schema } = (isQuery ? this.rules.queries : this.rules.commands).find(name);
    const step = this.#decide(isQuery, name, payloadOf(schema, data));
    return this.#outcome({ ...step, result: { ...step.result, command: isQuery ? undefined : name } });
  }

  #decide(isQuery: boolean, name: string, payload: string, from?: Snapshot): Step {
    const { rules } = this;
    const { id, timeMs, metadata } = this.#setting;
    const signature = (isQuery ? rules.queries : rules.commands).find(name);
    const ask = { ...this.#setting, isQuery, name, payload, metadata: printMetadata(metadata), uuidOf };
    if (this.#pending.isDeleted) throw new NotFound("the entity was deleted");
    const decide = (): Result & Plans & { deletes: boolean } => {
      const entity = replay(rules, id, this.#history, from);
      const decision = inTest(() => rules.decide(entity, ask, timeMs));
      if (decision instanceof BadRequest) throw decision;
      const events = decision.events.map(({ type: { name, versions }, data, text, tags }) => {
        same(versions.schema.parse(text), data, `${name} does not survive its encoding`);
        checkStorable(JSON.parse(text), `event ${name}`);
        return { name, version: versions.newest, text, tags, ...stampOf(this.#setting) };
      });
      return {
        events,
        fired: [],
        ...(decision.plans ?? { timers: [], effects: [] }),
        deletes: decision.deletes,
        refusal: decision.refusal,
        reply: decision.reply ? (signature.reply ?? t.json).parse(decision.reply) : undefined,
      };
    };
    const result = decide();
    same(
      tomorrow(decide),
      result,
      `${name} decides differently the second time; take timeMs and random from the context`,
    );
    const pending = this.#pending.with(result, timeMs, metadata);
    return {
      result,
      history: [...this.#history, ...result.events],
      pending: result.deletes ? pending.deleted() : pending,
    };
  }

  #outcome<Reply>({ result, history, pending }: Step, timeMs = this.#setting.timeMs): Outcome<T, Reply> {
    const outcome = new Outcome<T, Reply>(this.target, history, { ...this.#setting, timeMs }, pending, result);
    same(
      tomorrow(() => outcome.state),
      outcome.state,
      "evolve gives a different state the second time",
    );
    return outcome;
  }

  #envelope(seq: number) {
    return { ...blankEnvelope(), type: nameOf(this.target), id: this.#setting.id, seq, offset: seq };
  }

  /** @internal Its events as a feed brings them, and with `deletions` the notice of its deletion. */
  feed(tag: string | undefined, deletions = false): RawEvent[] {
    const { commandId } = this.#setting;
    const events = this.#history
      .map(({ text, ...event }, i) => ({ envelope: { ...this.#envelope(i + 1), commandId, ...event }, payload: text }))
      .filter(({ envelope }) => !tag || envelope.tags.includes(tag));
    if (!deletions || !this.#pending.isDeleted) return events;
    return [...events, { envelope: { ...this.#envelope(this.#history.length + 1), name: DELETED }, payload: "{}" }];
  }
}

interface Result {
  /** If `when` ran it. */
  command?: string | undefined;
  events: Stored[];
  fired: Timer[];
  effects: Asked[];
  reply: unknown;
  refusal: string | undefined;
}

interface Step {
  result: Result;
  history: readonly Stored[];
  pending: Pending;
}

/** The result of a command or query, with assertions on it. It is also a scenario for further steps. */
export class Outcome<T extends Types, Reply> extends Scenario<T> {
  readonly #result: Result;
  #refusalSeen = false;

  /** @internal */
  constructor(target: Target, history: readonly Stored[], setting: Setting, pending: Pending, result: Result) {
    super(target, history, setting, pending);
    this.#result = result;
  }

  #show(events: Stored[]): object[] {
    return events.map(({ name, version, text }) => ({ [name]: this.rules.upcast(name, version, text) }));
  }

  /** @internal */
  protected override goOn(): void {
    const { command, refusal } = this.#result;
    if (command && refusal !== undefined && !this.#refusalSeen)
      doubt(`${command} was refused: ${refusal}; if that is expected, call .refuses() before the next step`, failure);
  }

  #accepted(): Result {
    const { refusal } = this.#result;
    return refusal === undefined ? this.#result : assert.fail(`expected success, but the call was refused: ${refusal}`);
  }

  /** Asserts that the command was accepted and emitted exactly these events. */
  emits(...events: Event<T>[]): this {
    const found = this.#show(this.#accepted().events);
    const each = events.flatMap((event) => Object.entries(event).map(([name, data]) => ({ [name]: data })));
    const problem = "the command emitted other events than expected";
    same(found, this.#show(store(this.target, resolved(each, found, problem), SETTING)), problem);
    return this;
  }

  /** Asserts that the command was accepted and requested exactly these effects. */
  requests(...effects: Effect<T["commands"]>[]): this {
    const expected = effects.map((effect) => requested(effectOf(this.rules, effect)));
    same(this.#accepted().effects.map(requested), expected, "the effects differ");
    return this;
  }

  /** Asserts that timers sent exactly these commands, in this order, whether or not they were refused. */
  fires(...commands: Command<T>[]): this {
    const schemaOf = (name: string) => this.rules.commands.find(name).schema;
    const found = this.#result.fired.map(({ command, payload }) => ({ [command]: schemaOf(command).parse(payload) }));
    const each = commands.flatMap(Object.entries).map(([name, data]) => ({ [name]: data as unknown }));
    same(
      found,
      resolved(each, found, "the fired timers differ")
        .flatMap(Object.entries)
        .map(([name, data]) => ({ [name]: schemaOf(name).read(data) })),
      "the fired timers differ",
    );
    return this;
  }

  /** Asserts that the command or query was accepted and returned this reply. */
  replies(reply: Reply): this {
    same(this.#accepted().reply, reply, "the reply differs");
    return this;
  }

  /**
   * Asserts that the command or query was refused. Also checks `reason` and `reply` if they are given. In place of the
   * reason you can pass a named refusal's class, or an instance, whose reason and fields must then be equal too.
   */
  refuses(reason: string | RegExp | Refused | (new (...args: never[]) => Refused) = /^/, reply?: Reply): this {
    const { refusal, events } = this.#result;
    if (refusal === undefined)
      assert.fail(`expected a refusal, but the call was accepted, with ${inspect(this.#show(events), { depth: 8 })}`);
    this.#refusalSeen = true;
    const found = parseRefusal(refusal);
    if (typeof reason === "string") same(found.message, reason, "the reason of the refusal differs");
    else if (typeof reason === "function")
      assert.ok(found instanceof reason, `expected ${reason.name}, found: ${refusal}`);
    else if (reason instanceof Refused) same(refusal, printRefusal(reason), "the refusal differs");
    else assert.match(found.message, reason);
    if (reply !== undefined) same(this.#result.reply, reply, "the reply differs");
    return this;
  }
}

/**
 * Starts a test of an entity whose history is `events`.
 *
 * @example given(stock, { Added: { quantity: 1 } }).when("Reserve", { quantity: 2 }).refuses("only 1 left")
 */
export function given<T extends Types>(aggregate: Target<T>, ...events: Event<T>[]): Scenario<T> {
  checkDefinition(rulesOf(aggregate));
  return new Scenario<T>(aggregate, [], SETTING, new Pending()).and(...events);
}

/** A scenario of any aggregate, used as a source of events by `reacts`, `project` and `deliver`. */
export interface History {
  readonly state: unknown;
  /** @internal */
  feed(tag: string | undefined, deletions?: boolean): RawEvent[];
}

/**
 * Creates a projection's tables in a test database, and applies the events of the scenarios.
 *
 * @example const view = await project(orders, sqlite(new Database(":memory:")), given(order, { Placed }))
 */
export async function project(projection: Projection, database: Database, ...scenarios: History[]): Promise<View> {
  const view = projection.into(database);
  if (!(await view.fill(scenarios.flatMap((scenario) => scenario.feed(projection.options.tag, true)))))
    assert.fail(`a worker has run ${view.name} in this database; give the test a database of its own`);
  return view;
}

function checkStorable(value: unknown, place: string, depth = 1): void {
  if (typeof value !== "object" || value === null) return;
  if (depth > 32) return doubt(`${place}: JSON is nested deeper than 32 levels, which a node rejects`);
  for (const [key, item] of Object.entries(value)) {
    if (key.includes("\0")) doubt(`${place}: a key has a NUL, which a node rejects`);
    checkStorable(item, depth === 1 ? `${place}: field ${key}` : place, depth + 1);
  }
}
