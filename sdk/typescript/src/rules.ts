// Validates an aggregate's definition and runs its handlers. The worker and the test kit both use this module.
import type { CommandContext, DecideContext, Definition as Typed, Deleter } from "./aggregate.js";
import { DIGESTED } from "./brand.js";
import { type Asked, effectOf } from "./effects.js";
import { BadRequest, NotFound, Refused } from "./errors.js";
import { Evolver, type Handler, synchronous } from "./evolve.js";
import { dropsRefusal, omissionOf } from "./handler-analysis.js";
import { type Logger, about, textOf } from "./log.js";
import { requestOf, resultOf, stateOf } from "./message.js";
import { type Metadata, parseMetadata } from "./metadata.js";
import { EntityExists, EntityNotFound, printRefusal } from "./refusals.js";
import { type Fields, type Message, type Schema, show, t } from "./schema.js";
import { checkOptions, collecting, slip } from "./slips.js";
import { SchemaDefect } from "./standard.js";
import { marksOf } from "./personal.js";
import { type Copier, changeInFields, copierOf } from "./state-copy.js";
import { type Duration, type PointInTime, type Timer, cleared, timerOf } from "./timers.js";
import { Versions, versions } from "./versions.js";

type Messages = Record<string, Message>;
type Declared = Typed<Message | Schema, Messages, Record<string, Message | Versions>, Messages, Messages>;

interface Definition extends Omit<Declared, "decide" | "evolve" | "answer"> {
  decide: Record<string, Handler>;
  evolve: Record<string, Handler>;
  answer?: Record<string, Handler>;
}

/** A command or a query. */
export interface Signature {
  name: string;
  fields: Fields;
  schema: Schema;
  /** Makes the handler's argument from a payload. */
  parse: (text: string) => unknown;
  reply: Schema | undefined;
  handler: Handler;
  /** What it has probably forgotten, if it is accepted without any result. */
  omission?: string | undefined;
  /** It needs a copy of the state without proxies. */
  clones?: boolean;
  /** What a command requires of its entity. */
  precondition?: "mustExist" | "mustBeNew";
  /** False if the command may only be a part of a transaction. */
  alone?: boolean;
}

export interface EventType {
  name: string;
  versions: Versions;
  handler: Handler;
  evolver: Evolver;
}

export interface Entity {
  readonly id: string;
  seq: number;
  state: unknown;
  /** About how much memory the state takes. Undefined in the test kit, which checks all that it can. */
  readonly size?: number;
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
  deletes: boolean;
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
  /** JSON text; empty for none. */
  readonly metadata: string;
  readonly uuidOf: (seed: string) => string;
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
/** From this size on a state is copied only as far as it is read. */
const LARGE_BYTES = 2048;
const PRECONDITIONS = ["mustExist", "mustBeNew"] as const;
const PARTS = [
  "state",
  "commands",
  "events",
  "queries",
  "replies",
  "decide",
  "evolve",
  "answer",
  "snapshotVersion",
  "personal",
  ...PRECONDITIONS,
  "alone",
];
const EMIT_OPTIONS = ["tags"];
const TAGS = t.array(t.string);

/** The command id, the random number and the functions for timers and effects are made only for those who look. */
class Deciding implements DecideContext, Deleter {
  plans: Plans | undefined;
  deletes = false;
  private uuids = 0;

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

  get uuid(): DecideContext["uuid"] {
    return () => this.ask.uuidOf(JSON.stringify([this.rules.name, this.id, this.commandId, this.random, this.uuids++]));
  }

  get metadata(): Metadata {
    return parseMetadata(this.ask.metadata);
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
    return (effect) => this.add("effects", effectOf(this.rules, effect));
  }

  get deleteEntity(): Deleter["deleteEntity"] {
    return () => {
      this.deletes = true;
    };
  }

  private add<K extends keyof Plans>(kind: K, plan: Plans[K][number]): this {
    const plans = (this.plans ??= { timers: [], effects: [] });
    if (plans.timers.length + plans.effects.length === PLANS_MAX)
      throw new RangeError(`a command cannot have more than ${PLANS_MAX} timers and effects`);
    plans[kind].push(plan as never);
    return this;
  }
}

function checked(schema: Schema, value: unknown, what: string, name: string): { data: unknown; text: string } {
  try {
    const data = schema.accept(value);
    return { data, text: schema.writeToSend(data) };
  } catch (error) {
    throw new TypeError(`${what} ${name}: ${textOf(error)}`, { cause: error });
  }
}

function printReply(schema: Schema | undefined, reply: unknown, name: string): string {
  if (schema) return checked(schema, reply, "reply of", name).text;
  if (reply !== undefined)
    throw new TypeError(
      `${name} returned a value, but "replies" has no ${name}; use emit for events, and refuse to reject the command`,
    );
  return "";
}

export class Rules {
  readonly state: Schema;
  /** The JSON text of a new entity's state. */
  readonly initialState: string;
  readonly commands: Table<Signature>;
  readonly queries: Table<Signature>;
  readonly events: Table<EventType>;
  readonly snapshotVersion: number;
  /** The Personal messages of work.proto. */
  readonly personal: object[];
  /** Set by `unique`: the name of the owners' aggregate, or "" if it has none. */
  owner?: string;
  /** Set by `mapper`: the only code that is the program's own. */
  mapper?: (input: never) => unknown;
  /** In the definition. A worker warns of them, and a strict test fails. */
  readonly slips: string[] = [];
  /** Where the slips of running functions go. */
  log: Logger | undefined;
  readonly #copy: Copier;

  constructor(
    readonly name: string,
    definition: Definition,
  ) {
    if (typeof name !== "string") throw new TypeError(`aggregate: expected its name first, found ${show(name)}`);
    if (!/^[a-z][a-z0-9_-]{0,31}$/.test(name)) this.#wrong("its name must match [a-z][a-z0-9_-]{0,31}");
    collecting(this.slips, () => checkOptions(`aggregate "${name}"`, definition, PARTS));
    for (const part of ["state", "commands", "events"] as const)
      if (Object(definition[part]) !== definition[part]) this.#wrong(`it has no "${part}"; write ${part}: {} for none`);
    const { state, commands, decide = {}, events, evolve = {}, queries = {}, answer = {}, replies = {} } = definition;
    const signature = (otherwise?: Schema) => (name: string, message: Message, handler: Handler) => {
      const reply = replies[name];
      return { name, ...requestOf(message), reply: reply ? resultOf(reply) : otherwise, handler };
    };
    this.state = about(`aggregate "${name}": state`, () => stateOf(state));
    this.initialState = this.state.form.initial ?? "{}";
    this.#copy = copierOf(this.state.form) as Copier;
    this.commands = this.#table("command", commands, decide, signature());
    this.queries = this.#table("query", queries, answer, signature(t.json));
    this.events = this.#table("event", events, evolve, (name, fields, handler) => {
      const evolver = new Evolver(name, handler, this.state.form, (message) => this.#slip(message));
      return { name, versions: fields instanceof Versions ? fields : versions(fields), handler, evolver };
    });
    this.snapshotVersion = definition.snapshotVersion ?? 1;
    this.personal = about(`aggregate "${name}": personal`, () =>
      marksOf(definition.personal ?? {}, (event) => this.events.find(event)),
    );
    for (const [field, { form }] of Object.entries(this.state.fields ?? {})) {
      if (!form.optional)
        this.#wrong(`field ${field} of the state needs .default(...) or .optional(); a default must be a constant`);
    }
    for (const reply of Object.keys(replies)) {
      if (!this.commands.has(reply) && !this.queries.has(reply))
        this.#wrong(`reply ${reply} belongs to no command or query`);
    }
    this.#readCommands();
    this.#readPreconditions(definition);
    this.#readAlone(definition);
  }

  #readAlone({ alone = {} }: Definition): void {
    if (Object(alone) !== alone || Array.isArray(alone))
      this.#wrong(`alone: expected commands, as in alone: { Withdraw: false }, found ${show(alone)}`);
    for (const [name, value] of Object.entries(alone as Record<string, unknown>)) {
      const command = about(`aggregate "${this.name}": alone`, () => this.commands.find(name));
      if (typeof value !== "boolean") this.#wrong(`alone: ${name}: expected false or true, found ${show(value)}`);
      command.alone = value;
    }
  }

  #readPreconditions(definition: Definition): void {
    for (const precondition of PRECONDITIONS) {
      const names: unknown = definition[precondition] ?? [];
      if (!Array.isArray(names)) this.#wrong(`${precondition}: expected a list of commands, found ${show(names)}`);
      for (const name of new Set(names as string[])) {
        const command = about(`aggregate "${this.name}": ${precondition}`, () => this.commands.find(name));
        if (command.precondition) this.#wrong(`${name} is in both mustExist and mustBeNew, so it could never run`);
        command.precondition = precondition;
      }
    }
  }

  #readCommands(): void {
    const commands = [...this.commands.values()];
    const text = commands.map(({ handler }) => String(handler)).join();
    const unemitted = [...this.events.keys()].filter((event) => !text.includes(event));
    for (const command of commands) if (!command.reply) command.omission = omissionOf(command.handler, unemitted);
    for (const { name, handler } of [...commands, ...this.queries.values()]) {
      if (dropsRefusal(handler))
        this.slips.push(
          `aggregate "${this.name}": ${name} creates a Refused but does not throw it; call refuse(reason)`,
        );
    }
  }

  #slip(problem: string, isCertain = false): void {
    slip(`aggregate "${this.name}": ${problem}`, this.log, isCertain);
  }

  /** Code that names an aggregate does not depend on its functions. */
  get [DIGESTED](): unknown {
    return this.name;
  }

  #wrong(problem: string): never {
    throw new TypeError(`aggregate "${this.name}": ${problem}`);
  }

  #table<M, T>(
    kind: "command" | "query" | "event",
    messages: Record<string, M>,
    handlers: Record<string, Handler>,
    make: (name: string, message: M, handler: Handler) => T,
  ): Table<T> {
    const table = new Table<T>(`${this.name} has no ${kind}`);
    for (const name of Object.keys({ ...messages, ...handlers })) {
      if (!Object.hasOwn(messages, name)) this.#wrong(`${kind} ${name} has a function, but is not declared`);
      if (!Object.hasOwn(handlers, name) || typeof handlers[name] !== "function")
        this.#wrong(
          `${kind} ${name} has no function in "${{ command: "decide", query: "answer", event: "evolve" }[kind]}"`,
        );
      table.set(
        name,
        about(`aggregate "${this.name}": ${kind} ${name}`, () => make(name, messages[name], handlers[name])),
      );
    }
    return table;
  }

  /** A stored event, at the newest version. Unless `strict`, fields that are not declared are passed over. */
  upcast(name: string, stored: number, text: string, strict = false, dataVersion = stored): unknown {
    const { versions } = this.events.find(name);
    const version = dataVersion <= versions.newest ? dataVersion : stored;
    if (version < versions.oldest || version > versions.newest) {
      throw new RangeError(
        `${name} is stored in version ${version}; this program reads ${versions.oldest} to ${versions.newest}`,
      );
    }
    return versions.parse(version, text, strict);
  }

  encode(name: string, given: unknown = {}, tags?: readonly string[]): Emitted {
    const type = this.events.find(name);
    const { data, text } = checked(type.versions.schema, given, "event", name);
    return { type, data, text, tags: tags ? TAGS.read(tags) : NO_TAGS };
  }

  timer(name: string, when: PointInTime | Duration, command: string, data: unknown = {}): Timer {
    return about(`timer ${show(name)}`, () => {
      const { schema, alone } = this.commands.find(command);
      if (alone === false) throw new TypeError(`${command} must not be sent alone, so a timer cannot send it`);
      return timerOf(name, when, command, schema.writeToSend(schema.accept(data)));
    });
  }

  /** Throws if the state does not fit its fields, or would not come back the same. */
  printState(state: unknown): string {
    return this.state.write(this.state.read(state, "exact"));
  }

  evolve(entity: Entity, { evolver }: EventType, data: unknown, timeMs: number): void {
    const context = { id: entity.id, seq: entity.seq + 1, timeMs };
    entity.state = evolver.run(entity.state, data, context, entity.size);
    entity.seq++;
  }

  /** Runs a command or query; its events are not applied yet. What is thrown is a defect of the aggregate. */
  decide(entity: Entity, ask: Ask, timeMs: number): Decision | BadRequest {
    const signature = (ask.isQuery ? this.queries : this.commands).find(ask.name);
    let data;
    try {
      data = signature.parse(ask.payload || "{}");
    } catch (error) {
      if (error instanceof SchemaDefect) throw error;
      return new BadRequest(textOf(error));
    }
    const lazy = (entity.size ?? 0) >= LARGE_BYTES && !signature.clones;
    const state = this.#copy(entity.state, lazy);
    let decision;
    try {
      decision = this.#run(signature, entity, state, data, ask, timeMs);
    } catch (error) {
      // structuredClone does not take a proxy.
      if (!lazy || (error as Error | undefined)?.name !== "DataCloneError") throw error;
      signature.clones = true;
      return this.decide(entity, ask, timeMs);
    }
    const change = changeInFields(state as never, entity.state as never);
    if (change !== undefined) {
      const field = change.replace(/^\.([^.[]*).*/s, "$1");
      this.#slip(`${ask.name} changed the state (field ${field}); only evolve may, so the change was dropped`, true);
    }
    return decision;
  }

  #run(signature: Signature, { id, seq }: Entity, state: unknown, data: unknown, ask: Ask, timeMs: number): Decision {
    const { name, reply, handler, omission, precondition } = signature;
    const events: Emitted[] = [];
    let isOver = false;
    const emit: CommandContext["emit"] = (event, fields, options) => {
      if (isOver) return this.#slip(`${name} called emit after it had returned, so ${event} was not stored`);
      if (options) checkOptions(`emit ${event}`, options, EMIT_OPTIONS);
      events.push(this.encode(event, fields, options?.tags));
    };
    try {
      if (precondition === "mustExist" && seq === 0) throw new EntityNotFound(`${this.name}/${id} does not exist`);
      if (precondition === "mustBeNew" && seq > 0) throw new EntityExists(`${this.name}/${id} already exists`);
      const context = ask.isQuery ? undefined : new Deciding(id, seq, timeMs, emit, ask, this);
      const result = synchronous(handler(state, data, context ?? { id, seq, timeMs }), name);
      const text = printReply(reply, result === context ? undefined : result, name);
      const deletes = context?.deletes === true;
      if (omission && events.length === 0 && !context?.plans && !deletes)
        this.#slip(`${name} did nothing: ${omission}`);
      return { events, plans: context?.plans, deletes, reply: text, refusal: undefined };
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      const text = error.reply === undefined ? "" : printReply(reply ?? t.json, error.reply, name);
      return { events: [], plans: undefined, deletes: false, reply: text, refusal: printRefusal(error) };
    } finally {
      isOver = true;
    }
  }
}
