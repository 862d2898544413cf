// The run-time part of the modules that `troupe generate typescript` writes. It builds the schemas of an aggregate that
// another program serves from that aggregate's declaration, a Type of work.proto. The static types, which
// cmd/troupe/generate/typescript.c writes, must follow the same rules.
import type { Aggregate, Types } from "./aggregate.js";
import { type Json, Numeral, parseJson } from "./json.js";
import { type Rules, Table } from "./rules.js";
import { Mismatch, type Mode, Schema, expected, integerOf, show, t, tagOf } from "./schema.js";
import { within } from "./standard.js";
import { tupleOf } from "./union.js";

export type { Json };

interface Field {
  name?: string;
  type: string;
  repeated?: boolean;
  optional?: boolean;
  map?: boolean;
  nullable?: boolean;
  default_json?: string;
  format?: string;
  item?: Field;
  key?: Field;
  choices?: Field[];
  tuple?: Field[];
  constants?: string[];
}

interface Call {
  name: string;
  message?: string;
  reply?: string;
}

/** The messages of an aggregate, as the cluster's catalog has them. */
export interface Declaration {
  name: string;
  protobuf?: boolean;
  commands?: Call[];
  queries?: Call[];
  events?: { name: string; version?: number; message?: string }[];
  messages?: { name: string; fields?: Field[] }[];
  enums?: { name: string; values?: string[] }[];
}

type Values = Record<string, unknown>;

const schemaOf = (read: (value: unknown, mode?: Mode) => unknown, write: (value: never) => string): Schema =>
  new Schema({ kind: "any" }, read, write as (value: unknown) => string);

/** A field's name may be "constructor" or "__proto__", which every object inherits. */
const fieldOf = (values: Values, name: string): unknown =>
  name in Object.prototype && !Object.hasOwn(values, name) ? undefined : values[name];

const UINT64 = schemaOf((value) => {
  const integer = integerOf(value) ?? -1n;
  return BigInt.asUintN(64, integer) === integer ? integer : expected("an unsigned whole number of 64 bits", value);
}, t.bigint.write);

const SAFE_INT64 = schemaOf((value) => {
  if (!Number.isSafeInteger(value) && !Number.isSafeInteger(Number(integerOf(value) ?? 0)))
    throw new Mismatch(`${show(value)} is too large for a number; use troupe generate --bigint`);
  return t.int.read(value);
}, String);

function constantsOf(values: unknown[]): Schema {
  const texts = values.map((value) => t.json.stringify(value));
  return schemaOf((given) => {
    const value = given === undefined ? undefined : t.json.read(given);
    return value !== undefined && texts.includes(t.json.write(value))
      ? value
      : expected(`one of ${texts.join(", ")}`, given);
  }, t.json.write);
}

/** The first choice that fits exactly wins. Only if there is none may a choice ignore unknown fields. */
function unionOf(choices: Schema[]): Schema {
  const choose = (value: unknown, mode?: Mode): [Schema, unknown] => {
    const problems = new Set<string>();
    for (const each of mode === "lenient" ? [undefined, mode] : [mode]) {
      for (const choice of choices) {
        try {
          return [choice, choice.read(value, each)];
        } catch (error) {
          if (!(error instanceof Mismatch)) throw error;
          problems.add(error.message.slice(0, 200));
        }
      }
    }
    throw new Mismatch(`fits no member of the union: ${[...problems].join("; ")}`);
  };
  return schemaOf(
    (value, mode) => choose(value, mode)[1],
    (value) => choose(value)[0].write(value),
  );
}

/** The schemas of what is sent, or of what is received. Defaults are filled in only by the receiver of a message. */
class Schemas {
  readonly #named = new Map<string, Schema>();

  constructor(
    declaration: Declaration,
    private readonly received: boolean,
    private readonly bigint: boolean,
  ) {
    for (const { name, values = [] } of declaration.enums ?? []) this.#named.set(name, t.enum(...values));
    for (const { name, fields = [] } of declaration.messages ?? []) this.#named.set(name, this.#object(fields));
  }

  named(name = ""): Schema | undefined {
    return this.#named.get(name);
  }

  #object(fields: Field[]): Schema {
    const names = fields.map(({ name = "" }) => name);
    // Made at the first use, because a field may refer to this message or to a later one.
    let made: Schema[] | undefined;
    const schemas = (): Schema[] => (made ??= fields.map((field) => this.#field(field)));
    const read = (given: unknown, mode?: Mode): Values => {
      if (tagOf(given) !== "Object" || given instanceof Numeral) return expected("an object", given);
      const entries: [string, unknown][] = [];
      for (const name of mode === "lenient" ? [] : Object.keys(given as Values)) {
        if (names.includes(name)) continue;
        const unknown = new Mismatch(`no such field; there are ${names.join(", ") || "none"}`);
        throw Mismatch.at(`.${name.slice(0, 60)}`, unknown);
      }
      fields.forEach(({ optional, default_json }, i) => {
        let value = fieldOf(given as Values, names[i]);
        if (value === undefined && this.received && default_json) value = parseJson(default_json);
        if (value !== undefined || !optional)
          entries.push([names[i], within(`.${names[i]}`, () => schemas()[i].read(value, mode))]);
      });
      return Object.fromEntries(entries);
    };
    return schemaOf(read, (values: Values) => {
      const members = names.flatMap((name, i) =>
        Object.hasOwn(values, name) ? [`${JSON.stringify(name)}:${schemas()[i].write(values[name])}`] : [],
      );
      return `{${members.join()}}`;
    });
  }

  #field(field: Field): Schema {
    const items = field.tuple?.map((item) => this.#field(item));
    let schema = items ? tupleOf(items, `a list of ${items.length}`) : this.#item(field);
    if (field.map) schema = t.record(schema);
    if (field.repeated && !field.tuple) schema = t.array(schema);
    return field.nullable ? schema.nullable() : schema;
  }

  #item({ type, format, item, choices, constants }: Field): Schema {
    if (item) return this.#field(item);
    if (choices) return unionOf(choices.map((choice) => this.#field(choice)));
    if (constants) return constantsOf(constants.map((text) => parseJson(text)));
    const named = this.#named.get(type);
    if (named) return named;
    if (type === "int64" || type === "uint64")
      return !this.bigint && format !== "bigint" ? SAFE_INT64 : type === "int64" ? t.bigint : UINT64;
    if (type === "string" || type === "bytes") return format === "date-time" ? t.date : t.string;
    return type === "any" ? t.json : type === "bool" ? t.boolean : type === "double" ? t.number : t.int;
  }
}

/** The part of `Rules` that clients, process managers and projections use. */
class ContractRules {
  readonly name: string;
  readonly state = t.json;
  readonly commands: Table<{ name: string; schema: Schema; reply: Schema | undefined }>;
  readonly queries: ContractRules["commands"];
  readonly events: Table<{ name: string; version: number; schema: Schema }>;

  constructor(
    readonly declaration: Declaration,
    bigint: boolean,
  ) {
    const [sent, received] = [false, true].map((receives) => new Schemas(declaration, receives, bigint));
    const anyObject = t.record(t.json);
    this.name = declaration.name;
    this.commands = new Table(`${this.name} has no command`);
    this.queries = new Table(`${this.name} has no query`);
    this.events = new Table(`${this.name} has no event`);
    for (const kind of ["commands", "queries"] as const) {
      for (const { name, message, reply } of declaration[kind] ?? [])
        this[kind].set(name, { name, schema: sent.named(message) ?? anyObject, reply: received.named(reply) });
    }
    for (const { name, version = 1, message } of declaration.events ?? [])
      this.events.set(name, { name, version, schema: received.named(message) ?? anyObject });
  }

  upcast(name: string, stored: number, text: string, strict = false, dataVersion = stored): unknown {
    const event = this.events.find(name);
    const version = dataVersion <= event.version ? dataVersion : stored;
    if (version !== event.version) {
      const advice = version > event.version ? "run troupe generate again" : "only its own program has the upcasters";
      throw new RangeError(
        `${name} is stored in version ${version}; this generated module reads version ${event.version}: ${advice}`,
      );
    }
    return event.schema.read(parseJson(text), strict ? undefined : "lenient");
  }
}

/** @internal Returns undefined for an aggregate that has code. */
export const declarationOf = (rules: Rules): Declaration | undefined =>
  (rules as { declaration?: Declaration }).declaration;

/** @internal Throws for a contract, which no worker or test kit can run. */
export function checkHasCode(rules: Rules): void {
  if (declarationOf(rules))
    throw new TypeError(
      `${rules.name} was written by troupe generate and has no code to run: its own program serves it, ` +
        "and this one can only call it or follow its events",
    );
}

/** Makes the aggregate of a generated module. It can be called and followed like any other, but not served. */
export function contract<T extends Omit<Types, "state" | "emitted">>(
  declaration: Declaration,
  options: { bigint?: boolean } = {},
): Aggregate<T & { state: Json; emitted: T["events"] }> {
  const rules = new ContractRules(declaration, options.bigint ?? false);
  return { name: declaration.name, rules: rules as never, types: undefined as never };
}
