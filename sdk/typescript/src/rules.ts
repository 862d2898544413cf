// An aggregate's definition, checked and ready to run: the worker and the test kit both go through here.
import type { CommandContext, Context, DecideContext } from "./aggregate.js";
import { DIGESTED } from "./digest.js";
import { type Asked, effectOf } from "./effects.js";
import { BadRequest, NotFound, Refused } from "./errors.js";
import { textOf } from "./log.js";
import { type Fields, type Schema, objectOf, show, t } from "./schema.js";
import { type Duration, type Timer, cleared, timerOf } from "./timers.js";
import { Versions, versions } from "./versions.js";

type Handler = (state: unknown, data: unknown, context: Context) => unknown;

interface Definition {
  state: Fields;
  commands: Record<string, Fields>;
  events: Record<string, Fields | Versions>;
  queries?: Record<string, Fields>;
  replies?: Record<string, Fields | undefined>;
  decide: Record<string, Handler>;
  evolve: Record<string, Handler>;
  answer?: Record<string, Handler>;
  snapshotVersion?: number;
}

/** A command or a query. */
export interface Signature {
  name: string;
  fields: Fields;
  schema: Schema;
  reply: Schema | undefined;
  handler: Handler;
}

export interface EventType {
  name: string;
  versions: Versions;
  handler: Handler;
}

export interface Entity {
  readonly id: string;
  seq: number;
  state: unknown;
}

export interface Emitted {
  type: EventType;
  /** A copy, equal to what reading `text` gives. */
  data: unknown;
  text: string;
  tags: readonly string[];
}

/** What a command asks for beside its events. */
export interface Plans {
  timers: Timer[];
  effects: Asked[];
}

export interface Decision {
  events: Emitted[];
  plans: Plans | undefined;
  /** JSON text; empty: none. */
  reply: string;
  refusal: string | undefined;
}

export interface Ask {
  readonly isQuery: boolean;
  readonly name: string;
  readonly payload: string;
  readonly commandId: string;
  readonly random: number;
}

/** Messages of one kind, each with its function. */
export class Table<T> extends Map<string, T> {
  constructor(private readonly lack: string) {
    super();
  }

  find(name: string): T {
    const found = this.get(name);
    if (found === undefined)
      throw new NotFound(`${this.lack} ${name}; there are ${[...this.keys()].join(", ") || "none"}`);
    return found;
  }
}

const NO_TAGS: readonly string[] = [];
const PLANS_MAX = 1000;
const TAGS = t.array(t.string);

/** Puts `what` before the words of what is thrown. */
export function about<T>(what: string, run: () => T): T {
  try {
    return run();
  } catch (error) {
    throw new TypeError(`${what}: ${textOf(error)}`, { cause: error });
  }
}

/** The command id, the random number and the functions for timers and effects are made only for those who look. */
class Deciding implements DecideContext {
  plans: Plans | undefined;

  constructor(
    readonly id: string,
    readonly seq: number,
    readonly timeMs: number,
    readonly emit: CommandContext["emit"],
    private readonly ask: Ask,
    private readonly rules: Rules,
  ) {}

  get commandId(): string {
    return this.ask.commandId;
  }

  get random(): number {
    return this.ask.random;
  }

  get timer(): DecideContext["timer"] {
    return (name, when, command, data) => this.add("timers", this.rules.timer(name, when, command, data));
  }

  get clearTimer(): DecideContext["clearTimer"] {
    return (name) => {
      const timer = about(`timer ${show(name)}`, () => cleared(name));
      return this.add("timers", timer);
    };
  }

  get effect(): DecideContext["effect"] {
    return (effect) => this.add("effects", this.rules.effect(effect));
  }

  private add<K extends keyof Plans>(kind: K, plan: Plans[K][number]): this {
    const plans = (this.plans ??= { timers: [], effects: [] });
    if (plans.timers.length + plans.effects.length === PLANS_MAX)
      throw new RangeError(`more than ${PLANS_MAX} timers and effects in one command`);
    plans[kind].push(plan as never);
    return this;
  }
}

function checked(schema: Schema, value: unknown, what: string, name: string): unknown {
  try {
    return schema.read(value);
  } catch (error) {
    throw new TypeError(`${what} ${name}: ${textOf(error)}`, { cause: error });
  }
}

function synchronous(result: unknown, name: string): unknown {
  if (!(result instanceof Promise)) return result;
  result.catch(() => undefined); // Else it would end the process.
  throw new TypeError(`${name} returned a promise: the functions of an aggregate are synchronous`);
}

function printReply(schema: Schema | undefined, reply: unknown, name: string): string {
  if (schema) return schema.write(checked(schema, reply, "reply of", name));
  if (reply !== undefined) throw new TypeError(`${name} returned a value, but "replies" has no ${name}`);
  return "";
}

export class Rules {
  readonly state: Schema;
  readonly commands: Table<Signature>;
  readonly queries: Table<Signature>;
  readonly events: Table<EventType>;
  readonly snapshotVersion: number;

  constructor(
    readonly name: string,
    definition: Definition,
  ) {
    const { state, commands, decide, events, evolve, queries = {}, answer = {}, replies = {} } = definition;
    if (!/^[a-z][a-z0-9_-]{0,31}$/.test(name)) this.#wrong("its name must match [a-z][a-z0-9_-]{0,31}");
    const signature = (otherwise?: Schema) => (name: string, fields: Fields, handler: Handler) => {
      const reply = replies[name];
      return { name, fields, schema: objectOf(fields), reply: reply ? objectOf(reply) : otherwise, handler };
    };
    this.state = objectOf(state);
    this.commands = this.#table("command", commands, decide, signature());
    this.queries = this.#table("query", queries, answer, signature(t.json));
    this.events = this.#table("event", events, evolve, (name, fields, handler) => {
      return { name, versions: fields instanceof Versions ? fields : versions(fields), handler };
    });
    this.snapshotVersion = definition.snapshotVersion ?? 1;
    for (const [field, { form }] of Object.entries(state)) {
      if (!form.optional) this.#wrong(`field ${field} of the state needs .default(...) or .optional()`);
    }
    for (const reply of Object.keys(replies)) {
      if (!this.commands.has(reply) && !this.queries.has(reply))
        this.#wrong(`reply ${reply} is of no command or query`);
    }
  }

  /** Code that names an aggregate does not depend on its functions. */
  get [DIGESTED](): unknown {
    return this.name;
  }

  #wrong(problem: string): never {
    throw new TypeError(`aggregate "${this.name}": ${problem}`);
  }

  #table<M, T>(
    kind: string,
    messages: Record<string, M>,
    handlers: Record<string, Handler>,
    make: (name: string, message: M, handler: Handler) => T,
  ): Table<T> {
    const table = new Table<T>(`${this.name} has no ${kind}`);
    for (const name of Object.keys({ ...messages, ...handlers })) {
      if (!Object.hasOwn(messages, name)) this.#wrong(`${kind} ${name} has a function, but is not declared`);
      if (!Object.hasOwn(handlers, name)) this.#wrong(`${kind} ${name} has no function`);
      table.set(name, make(name, messages[name], handlers[name]));
    }
    return table;
  }

  /** A stored event, at the newest version. */
  upcast(name: string, version: number, text: string): unknown {
    const { versions } = this.events.find(name);
    if (version < versions.oldest || version > versions.newest) {
      throw new RangeError(
        `${name} is of version ${version}, and this program reads ${versions.oldest} to ${versions.newest}`,
      );
    }
    return versions.parse(version, text);
  }

  encode(name: string, given: unknown = {}, tags?: readonly string[]): Emitted {
    const type = this.events.find(name);
    const { schema } = type.versions;
    const data = checked(schema, given, "event", name);
    return { type, data, text: schema.write(data), tags: tags ? TAGS.read(tags) : NO_TAGS };
  }

  timer(name: string, when: Date | Duration, command: string, data: unknown = {}): Timer {
    return about(`timer ${show(name)}`, () =>
      timerOf(name, when, command, this.commands.find(command).schema.stringify(data)),
    );
  }

  effect(effect: unknown): Asked {
    return about("effect", () => effectOf(this, effect));
  }

  evolve(entity: Entity, { name, handler }: EventType, data: unknown, timeMs: number): void {
    const result = handler(entity.state, data, { id: entity.id, seq: entity.seq + 1, timeMs });
    if (typeof result === "object" && synchronous(result, name) !== null) {
      throw new TypeError(`evolve.${name} returned an object: it must change the state in place`);
    }
    entity.seq++;
  }

  /** Runs a command or query; its events are not applied yet. What is thrown is a defect of the aggregate. */
  decide(entity: Entity, ask: Ask, timeMs: number): Decision | BadRequest {
    const { name, schema, reply, handler } = (ask.isQuery ? this.queries : this.commands).find(ask.name);
    let data;
    try {
      data = schema.parse(ask.payload || "{}");
    } catch (error) {
      return new BadRequest(textOf(error));
    }
    const { id, seq, state } = entity;
    const events: Emitted[] = [];
    const emit: CommandContext["emit"] = (event, fields, options) => {
      events.push(this.encode(event, fields, options?.tags));
    };
    try {
      const context = ask.isQuery ? undefined : new Deciding(id, seq, timeMs, emit, ask, this);
      const result = synchronous(handler(state, data, context ?? { id, seq, timeMs }), name);
      const text = printReply(reply, result === context ? undefined : result, name);
      return { events, plans: context?.plans, reply: text, refusal: undefined };
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      const text = error.reply === undefined ? "" : printReply(reply ?? t.json, error.reply, name);
      return { events: [], plans: undefined, reply: text, refusal: error.message || "refused" };
    }
  }
}
