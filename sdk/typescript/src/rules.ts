// An aggregate's definition, checked and ready to run: the worker and the test kit both go through here.
import type { CommandContext, Context } from "./aggregate.js";
import { BadRequest, NotFound, Refused } from "./errors.js";
import { textOf } from "./log.js";
import { type Fields, type Schema, objectOf, t } from "./schema.js";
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

export interface Decision {
  events: Emitted[];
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
const TAGS = t.array(t.string);

/** The command id and the random number are worked out only for those who look. */
class Deciding implements CommandContext {
  constructor(
    readonly id: string,
    readonly seq: number,
    readonly timeMs: number,
    readonly emit: CommandContext["emit"],
    private readonly ask: Ask,
  ) {}

  get commandId(): string {
    return this.ask.commandId;
  }

  get random(): number {
    return this.ask.random;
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
      return { name, schema: objectOf(fields), reply: reply ? objectOf(reply) : otherwise, handler };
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
      const result = handler(state, data, ask.isQuery ? { id, seq, timeMs } : new Deciding(id, seq, timeMs, emit, ask));
      return { events, reply: printReply(reply, synchronous(result, name), name), refusal: undefined };
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      const text = error.reply === undefined ? "" : printReply(reply ?? t.json, error.reply, name);
      return { events: [], reply: text, refusal: error.message || "refused" };
    }
  }
}
