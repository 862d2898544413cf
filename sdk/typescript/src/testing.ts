// The test kit: no node, any test runner. What is not as expected throws an AssertionError.
import assert from "node:assert/strict";
import { inspect, isDeepStrictEqual } from "node:util";
import { type Args, type Name, type Target, type Types, nameOf } from "./aggregate.js";
import { payloadOf, rulesOf } from "./client.js";
import type { Database } from "./database.js";
import { BadRequest, NotFound, Refused } from "./errors.js";
import { type RawEvent, blankEnvelope } from "./events.js";
import { textOf } from "./log.js";
import type { Order, ProcessManager } from "./process.js";
import type { Projection } from "./projection.js";
import type { Entity, Rules } from "./rules.js";
import { t } from "./schema.js";
import type { View } from "./view.js";

/** An event under its name: `{ Paid: { amount: 5 } }`. */
export type Event<T extends Types> = { [K in Name<T["emitted"]>]?: T["emitted"][K] };

/** What a scenario's functions find in their context. */
export interface Setting {
  /** Default: "test". */
  id: string;
  /** Default: the beginning of 2030. */
  timeMs: number;
  /** Default: "test-command". */
  commandId: string;
  /** Default: 0.5. */
  random: number;
}

interface Stored {
  name: string;
  version: number;
  text: string;
  tags: readonly string[];
  timeMs: number;
}

const SETTING: Setting = { id: "test", timeMs: Date.UTC(2030, 0), commandId: "test-command", random: 0.5 };

/** A copy without what JSON does not keep either: prototypes, undefined fields, the sign of 0. */
function plain(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value === 0 ? 0 : value;
  if (value instanceof Date) return new Date(value.getTime());
  if (Array.isArray(value)) return value.map(plain);
  const entries = Object.entries(value).filter(([, item]) => item !== undefined);
  return Object.fromEntries(entries.map(([key, item]) => [key, plain(item)]));
}

function same(found: unknown, expected: unknown, problem: string): void {
  if (isDeepStrictEqual(plain(found), plain(expected))) return;
  const [one, other] = [found, expected].map((value) => inspect(plain(value), { depth: 8 }));
  assert.deepEqual(plain(found), plain(expected), `${problem}\nexpected ${other}\nfound    ${one}`);
}

function store(target: Target, events: object[], timeMs: number): Stored[] {
  return events
    .flatMap((event) => Object.entries(event))
    .map(([name, data]) => {
      const versions = rulesOf(target)?.events.find(name).versions;
      return { name, version: versions?.newest ?? 1, text: payloadOf(versions?.schema, data), tags: [], timeMs };
    });
}

/** The entity after its events. A twin goes through a snapshot after each, and must not differ. */
function replay(rules: Rules, id: string, history: readonly Stored[]): Entity {
  const [entity, twin] = [0, 1].map(() => ({ id, seq: 0, state: rules.state.read({}) }));
  for (const { name, version, text, timeMs } of history) {
    for (const one of [entity, twin])
      rules.evolve(one, rules.events.find(name), rules.upcast(name, version, text), timeMs);
    try {
      twin.state = rules.state.parse(rules.state.stringify(twin.state));
    } catch (error) {
      assert.fail(`after ${name} the state does not fit its fields: ${textOf(error)}`);
    }
    same(twin.state, entity.state, `after ${name} the state from a snapshot is not the state from the events`);
  }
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

/** An entity with a history. It never changes, so tests may share one. */
export class Scenario<T extends Types> {
  /** @internal */
  protected readonly target: Target;
  readonly #history: readonly Stored[];
  readonly #setting: Setting;

  /** @internal */
  constructor(target: Target, history: readonly Stored[], setting: Setting) {
    this.target = target;
    this.#history = history;
    this.#setting = setting;
  }

  /** @internal */
  protected get rules(): Rules {
    return rulesOf(this.target) ?? assert.fail(`${nameOf(this.target)} is only a name here: its rules cannot run`);
  }

  /** The state after all events so far. */
  get state(): T["state"] {
    return replay(this.rules, this.#setting.id, this.#history).state;
  }

  /** Sets the entity's id, or the time, command id or random number of what follows. */
  with(setting: Partial<Setting>): Scenario<T> {
    return new Scenario(this.target, this.#history, { ...this.#setting, ...setting });
  }

  /** Adds events. */
  and(...events: Event<T>[]): Scenario<T> {
    return new Scenario(
      this.target,
      [...this.#history, ...store(this.target, events, this.#setting.timeMs)],
      this.#setting,
    );
  }

  /** Adds an event as it is stored: of an older version, or with tags. */
  andStored(name: Name<T["events"]>, data: object, { version = 1, tags = [] as readonly string[] } = {}): Scenario<T> {
    const event = { name, version, text: t.json.stringify(data), tags, timeMs: this.#setting.timeMs };
    return new Scenario(this.target, [...this.#history, event], this.#setting);
  }

  /** Runs a command. It must leave the state alone and decide the same twice. */
  when<K extends Name<T["commands"]>>(command: K, ...[data]: Args<T["commands"][K]>): Outcome<T, T["replies"][K]> {
    return this.#run(false, command, data);
  }

  /** Runs a query, with the same checks. */
  query<K extends Name<T["queries"]>>(query: K, ...[data]: Args<T["queries"][K]>): Outcome<T, T["replies"][K]> {
    if (this.#history.length === 0) throw new NotFound("an entity without events answers no queries");
    return this.#run(true, query, data);
  }

  /** Asserts these fields of the state. */
  hasState(expected: Partial<T["state"]>): this {
    const state = this.state as object;
    same(state, { ...state, ...expected }, "another state");
    return this;
  }

  #run<Reply>(isQuery: boolean, name: string, data: unknown): Outcome<T, Reply> {
    const { rules } = this;
    const { id, timeMs } = this.#setting;
    const signature = (isQuery ? rules.queries : rules.commands).find(name);
    const ask = { ...this.#setting, isQuery, name, payload: payloadOf(signature.schema, data) };
    const decide = (): Result => {
      const entity = replay(rules, id, this.#history);
      const before = plain(entity.state);
      const decision = rules.decide(entity, ask, timeMs);
      if (decision instanceof BadRequest) throw decision;
      same(entity.state, before, `${name} changed the state; only evolve may`);
      const events = decision.events.map(({ type: { name, versions }, data, text, tags }) => {
        same(versions.schema.parse(text), data, `${name} does not survive its encoding`);
        return { name, version: versions.newest, text, tags, timeMs };
      });
      return {
        events,
        refusal: decision.refusal,
        reply: decision.reply ? (signature.reply ?? t.json).parse(decision.reply) : undefined,
      };
    };
    const result = decide();
    same(
      tomorrow(decide),
      result,
      `${name} decides otherwise the second time; take timeMs and random from the context`,
    );
    const outcome = new Outcome<T, Reply>(this.target, [...this.#history, ...result.events], this.#setting, result);
    same(
      tomorrow(() => outcome.state),
      outcome.state,
      "evolve gives another state the second time",
    );
    return outcome;
  }

  /** @internal Its events as a feed brings them. */
  feed(tag: string | undefined): RawEvent[] {
    const { id, commandId } = this.#setting;
    const common = { ...blankEnvelope(), type: nameOf(this.target), id, commandId };
    return this.#history
      .map(({ text, ...event }, i) => ({ envelope: { ...common, ...event, seq: i + 1, offset: i + 1 }, payload: text }))
      .filter(({ envelope }) => !tag || envelope.tags.includes(tag));
  }
}

interface Result {
  events: Stored[];
  reply: unknown;
  refusal: string | undefined;
}

/** What a command or query came to. The scenario goes on from there. */
export class Outcome<T extends Types, Reply> extends Scenario<T> {
  readonly #result: Result;

  /** @internal */
  constructor(target: Target, history: readonly Stored[], setting: Setting, result: Result) {
    super(target, history, setting);
    this.#result = result;
  }

  #show(events: Stored[]): object[] {
    return events.map(({ name, version, text }) => ({ [name]: this.rules.upcast(name, version, text) }));
  }

  #accepted(): Result {
    const { refusal } = this.#result;
    return refusal === undefined ? this.#result : assert.fail(`it was refused: ${refusal}`);
  }

  /** Asserts that it was accepted, with exactly these events. */
  emits(...events: Event<T>[]): this {
    same(this.#show(this.#accepted().events), this.#show(store(this.target, events, 0)), "other events");
    return this;
  }

  /** Asserts that it was accepted, with this reply. */
  replies(reply: Reply): this {
    same(this.#accepted().reply, reply, "another reply");
    return this;
  }

  /** Asserts that it was refused; for this reason and with this reply, if they are given. */
  refuses(reason: string | RegExp = /^/, reply?: Reply): this {
    const { refusal, events } = this.#result;
    if (refusal === undefined) assert.fail(`it was accepted, with ${inspect(this.#show(events), { depth: 8 })}`);
    if (typeof reason === "string") same(refusal, reason, "another reason");
    else assert.match(refusal, reason);
    if (reply !== undefined) same(this.#result.reply, reply, "another reply");
    return this;
  }
}

/**
 * Begins a test with an entity that has these events.
 *
 * @example given(stock, { Added: { quantity: 1 } }).when("Reserve", { quantity: 2 }).refuses("only 1 left")
 */
export function given<T extends Types>(aggregate: Target<T>, ...events: Event<T>[]): Scenario<T> {
  return new Scenario<T>(aggregate, [], SETTING).and(...events);
}

/** The events of a scenario, whatever its aggregate. */
export interface History {
  readonly state: unknown;
  /** @internal */
  feed(tag: string | undefined): RawEvent[];
}

/** A command that a process manager is expected to send. */
export interface Expected {
  readonly command: { type: string; id: string; name: string; data: unknown };
  readonly refused?: string | undefined;
  readonly reply?: unknown;
}

/** For `reacts`: a command, and what it is answered. Default: accepted, without a reply. */
export function sends<T extends Types, K extends Name<T["commands"]>>(
  aggregate: Target<T>,
  id: string,
  name: K,
  ...[data, answer]: Args<T["commands"][K], { refused?: string; reply?: T["replies"][K] }>
): Expected {
  const payload = payloadOf(rulesOf(aggregate)?.commands.find(name).schema, data);
  return { command: { type: nameOf(aggregate), id, name, data: t.json.parse(payload) }, ...answer };
}

/**
 * Asserts that a process manager sends exactly these commands for a scenario's events, and again
 * when it sees them a second time. A refusal that it does not catch rejects.
 *
 * @example await reacts(billing, given(order, { Paid }), [sends(ledger, "sales", "Book", { amount: 5 })])
 */
export async function reacts(manager: ProcessManager, scenario: History, expected: readonly Expected[]): Promise<void> {
  for (const problem of ["other commands", "other commands the second time"]) {
    const sent: Expected["command"][] = [];
    const carry = ({ type, id, name, payload }: Order): Promise<unknown> => {
      const { refused, reply }: Partial<Expected> = expected.at(sent.length) ?? {};
      sent.push({ type, id, name, data: t.json.parse(payload) });
      return refused === undefined
        ? Promise.resolve(reply)
        : Promise.reject(Object.assign(new Refused(refused), { reply }));
    };
    for (const event of scenario.feed(manager.tag)) await manager.react(event, carry);
    same(
      sent,
      expected.map(({ command }) => command),
      `${manager.name} sends ${problem}`,
    );
  }
}

/**
 * Makes a projection's tables in a database for tests, and applies the events of scenarios.
 *
 * @example const view = await project(orders, sqlite(new Database(":memory:")), given(order, { Placed }))
 */
export async function project(projection: Projection, database: Database, ...scenarios: History[]): Promise<View> {
  const view = projection.into(database);
  if ((await view.open()) !== "")
    assert.fail(`a worker has run ${view.name} in this database; tests need one of their own`);
  await view.apply(
    scenarios.flatMap((scenario) => scenario.feed(projection.options.tag)),
    "",
    "",
  );
  return view;
}
