// The schema builder `t`. One schema gives a message its static type, its validation and its declaration to nodes.
import { DIGESTED, brand } from "./brand.js";
import { type Json, Numeral, parseJson, printJson } from "./json.js";

/** The error thrown when a value does not match its schema. */
export class Mismatch extends TypeError {
  override readonly name = "Mismatch";
  /** @internal */
  path = "";
  /** @internal */
  readonly problem = this.message;

  /** @internal Puts a step before the path, while the error travels outwards. */
  static at(step: string, error: unknown): unknown {
    if (error instanceof Mismatch) {
      error.path = step + error.path;
      error.message = `field ${error.path.replace(/^\./, "")}: ${error.problem}`;
    }
    return error;
  }
}

/** @internal */
export type Layout =
  | { kind: "string" | "int64" | "double" | "bool" | "any"; detail?: unknown }
  | { kind: "enum"; values: readonly string[] }
  | { kind: "array" | "record"; item: Form }
  | { kind: "object"; fields: Record<string, Form> };
/** @internal A symbol, because the JSON text of a state's form is part of its snapshot version. */
export const UNION_TAG = Symbol.for("troupe.unionTag");
/** @internal What a schema says, as data. */
export type Form = Layout & {
  optional?: boolean | undefined;
  nullable?: boolean;
  initial?: string | undefined;
  /** With the kind "any": the members of a union without a tag, or the items of a tuple. */
  choices?: Form[];
  tuple?: Form[];
  [UNION_TAG]?: { field: string; values: string[] };
};

/**
 * @internal "lenient" drops unknown fields. "exact" rejects what JSON text would bring back as something else, such as
 * a Date in `t.json`. "sent" rejects what no node takes. "call" rejects a number that `t.json` would round.
 */
export type Mode = "lenient" | "exact" | "sent" | "call" | undefined;
type Read<T> = (value: unknown, mode?: Mode) => T;
type Write = (value: unknown) => string;
const plainly: Write = JSON.stringify;

/** A schema for values of type `T`. `In` is the accepted input type, in which defaulted fields are optional. */
export class Schema<T = unknown, In = T> {
  /** Exists only for type inference, and has no value at run time. */
  declare readonly types: { value: T; input: In };
  /** @internal */
  readonly form: Form;
  /** @internal Checks a value or its JSON form and returns a copy. */
  readonly read: Read<T>;
  /** @internal The JSON text of what `read` returned. */
  readonly write: Write;
  /** @internal Like `read`, for a value that enters the system: it also runs another library's validation. */
  accept: (value: unknown) => T;
  /** @internal Of an object. */
  fields: Fields | undefined;
  /** @internal Of a union that `unionOf` has built. */
  choices: Schema[] | undefined;

  /** @internal */
  constructor(form: Form, read: Read<T>, write = plainly) {
    this.form = form;
    this.read = this.accept = read;
    this.write = write;
  }

  /** @internal */
  get [DIGESTED](): unknown {
    return this.form;
  }

  /** Parses and validates JSON text. Throws a `Mismatch` with the path of the field that does not match. */
  parse(text: string): T {
    return this.read(parseJson(text));
  }

  /** Validates a value and returns its JSON text. */
  stringify(value: In): string {
    return this.write(this.accept(value));
  }

  /** @internal Like `write`, for a node. */
  writeToSend(value: T): string {
    const text = this.write(value);
    if (text.includes("\\ud")) this.read(value, "sent"); // Only a lone surrogate is escaped so.
    return text;
  }

  /** Returns a schema for a field that may be omitted, in which case it is undefined. */
  optional(): Schema<T | undefined, In | undefined> {
    const read: Read<T | undefined> = (value, mode) => (value === undefined ? value : this.read(value, mode));
    return new Schema({ ...this.form, optional: true, initial: undefined }, read, this.write);
  }

  /** Returns a schema that also accepts null. */
  nullable(): Schema<T | null, In | null> {
    const read: Read<T | null> = (value, mode) => (value === null ? value : this.read(value, mode));
    const write: Write = (value) => (value === null ? "null" : this.write(value));
    return new Schema({ ...this.form, nullable: true }, read, write);
  }

  /** Returns a schema for a field that may be omitted, in which case it gets a copy of `initial`. */
  default(initial: In): Schema<T, In | undefined> {
    // A copy, so that a later change of the caller's object does not change the default.
    const copy = this.read(initial);
    const read: Read<T> = (value, mode) => this.read(value === undefined ? copy : value, mode);
    const text = copy === undefined ? undefined : this.write(copy);
    return new Schema({ ...this.form, optional: true, initial: text }, read, this.write);
  }
}

brand(Mismatch, "Mismatch");
brand(Schema, "Schema");

/** The fields of a message or a state, by name. */
export type Fields = Record<string, Schema>;

/** A schema of another library that implements Standard Schema, such as zod, valibot or ArkType. */
export interface StandardSchema<In = unknown, T = In> {
  readonly "~standard": {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => unknown;
    readonly types?: { readonly input: In; readonly output: T } | undefined;
  };
}

/** Describes a command, event, query or reply: by its fields, or by another library's schema of an object. */
export type Message = Record<string, Schema | StandardSchema> | StandardSchema;

type StandardSide<S extends StandardSchema, K> = NonNullable<S["~standard"]["types"]>[K extends "input"
  ? "input"
  : "output"];
/** Not `Infer` itself: the compiler would unfold that without end for a type parameter. */
type Side<S, K extends string> = S extends { types: Record<K, infer T> }
  ? T
  : S extends StandardSchema
    ? StandardSide<S, K>
    : never;
type Flat<T> = { [K in keyof T]: T[K] } & {};
type Omissible<T> = { [K in keyof T]: undefined extends T[K] ? K : never }[keyof T];
type Struct<T> = Flat<Omit<T, Omissible<T>> & Partial<Pick<T, Omissible<T>>>>;

/** The value type of a schema or of a map of fields: `type Line = Infer<typeof line>`. */
export type Infer<S> = S extends { types: { value: infer T } }
  ? T
  : S extends StandardSchema
    ? StandardSide<S, "value">
    : Struct<{ -readonly [K in keyof S]: Side<S[K], "value"> }>;

/** Like `Infer`, but for values that you pass in: fields with defaults may be omitted. */
export type Input<S> = S extends { types: { input: infer T } }
  ? T
  : S extends StandardSchema
    ? StandardSide<S, "input">
    : keyof S extends never
      ? Record<string, never>
      : Struct<{ [K in keyof S]: Side<S[K], "input"> }>;

/** What an upcaster returns. Another library's schema does not run on stored events, so this is its output. */
export type Upcast<S> = S extends StandardSchema
  ? Infer<S>
  : keyof S extends never
    ? Record<string, never>
    : Struct<{ [K in keyof S]: Side<S[K], S[K] extends StandardSchema ? "value" : "input"> }>;

const cut = (text: string): string => (text.length > 60 ? `${text.slice(0, 60)}...` : text);
/** @internal Returns the built-in class of a value, such as "Date". Unlike `instanceof`, it works across realms. */
export const tagOf = (value: unknown): string => Object.prototype.toString.call(value).slice(8, -1);

/** @internal */
export function show(value: unknown): string {
  if (value === undefined) return "nothing";
  if (value instanceof Numeral) return cut(value.text);
  if (typeof value === "string") return JSON.stringify(cut(value));
  if (value === null || typeof value === "number" || typeof value === "boolean" || typeof value === "bigint")
    return String(value);
  return Array.isArray(value) ? "a list" : isObject(value) ? "an object" : `a ${tagOf(value)}`;
}

/** @internal */
export function expected(what: string, value: unknown): never {
  throw new Mismatch(`expected ${what}, found ${show(value)}`);
}

/** Not a Map, Date or Promise, whose content JSON would lose. */
function isObject(value: unknown): value is Record<string, unknown> {
  if (typeof value !== "object" || value === null) return false;
  return value.constructor === Object || (tagOf(value) === "Object" && !(value instanceof Numeral));
}

const ESCAPED = /[^ !#-[\]-\ud7ff]/;

function readText(value: unknown, mode?: Mode): string {
  if (typeof value !== "string") return expected("text", value);
  if (mode !== "sent" || !/\p{Surrogate}/u.test(value)) return value;
  throw new Mismatch(`${show(value)} has half of a character, as slice() leaves it; repair it with toWellFormed()`);
}

function writeText(value: unknown): string {
  return ESCAPED.test(value as string) ? plainly(value) : `"${value as string}"`;
}

// Adding 0 turns -0, which JSON text does not keep, into 0.
function readInt(value: unknown): number {
  const number = typeof value === "string" && /^-?\d+$/.test(value) ? Number(value) : value;
  if (typeof number === "number" && Number.isSafeInteger(number)) return number + 0;
  const large = Number.isInteger(number) || value instanceof Numeral;
  return expected(large ? "an integer below 2^53" : "an integer", value);
}

function readNumber(value: unknown): number {
  if (typeof value === "number" && Number.isFinite(value)) return value + 0;
  if (!(value instanceof Numeral)) return expected("a number", value);
  const number = Number(value.text);
  const { integer } = value;
  const held = integer === undefined ? number !== 0 : integer === BigInt(number) || value.text === String(number);
  return held ? number : expected("a number that a double can hold exactly", value);
}

/** @internal */
export function integerOf(value: unknown): bigint | undefined {
  const numeral = typeof value === "string" || Number.isSafeInteger(value) ? new Numeral(String(value)) : value;
  const integer = numeral instanceof Numeral ? numeral.integer : numeral;
  return typeof integer === "bigint" ? integer : undefined;
}

function readBigint(value: unknown): bigint {
  const integer = integerOf(value);
  if (integer !== undefined)
    return BigInt.asIntN(64, integer) === integer ? integer : expected("an integer of 64 bits", value);
  const isLarge = Number.isInteger(value) || (value instanceof Numeral && Math.abs(Number(value.text)) >= 2 ** 53);
  return expected(isLarge ? "a bigint or plain digits from 2^53 on" : "an integer", value);
}

const INSTANT = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(?:(:\d\d)(?:[.,](\d+))?)?(Z|[-+]\d\d(?::?\d\d)?)?$/i;

/** Digits beyond the millisecond are cut off: a Date does not hold them, and most languages write them. */
function readDate(value: unknown): Date {
  const text = tagOf(value) === "Date" ? (value as Date).toJSON() : value;
  const match = typeof text === "string" ? INSTANT.exec(text) : null;
  if (!match) return expected('a time such as "2030-01-31T12:00:00.000Z"', value);
  const [, day, minute, second = ":00", fraction = "", zone = ""] = match;
  if (!zone) return expected('a time with its zone, such as "Z" or "+01:00" at the end', value);
  const offset = zone.length === 1 ? "Z" : `${zone.slice(0, 3)}:${zone.length > 3 ? zone.slice(-2) : "00"}`;
  const date = new Date(`${day}T${minute}${second}.${fraction.padEnd(3, "0").slice(0, 3)}${offset}`);
  // Date takes 30 February for a day in March.
  if (!Number.isNaN(date.getTime()) && new Date(day).toJSON().startsWith(day)) return date;
  return expected("a valid date and time", value);
}

/** What `toJSON` gives, if the value has that method; as `JSON.stringify` does. */
function jsonOf(value: unknown, mode: Mode): unknown {
  const { toJSON } = (value ?? {}) as { toJSON?: unknown };
  if (typeof toJSON !== "function" || typeof value !== "object" || ArrayBuffer.isView(value)) return value;
  if (mode === "exact") throw new Mismatch(`expected plain JSON, found ${show(value)} that has toJSON`);
  const json: unknown = toJSON.call(value, "");
  return json === null && tagOf(value) === "Date" ? expected("a valid time", "Invalid Date") : json;
}

/** Java stores an untyped number with all its digits. A stored value must be read, so only a call is rejected. */
function readUntypedNumber(value: Numeral, mode: Mode): number {
  if (mode !== "call") return Number(value.text) + 0;
  return value.isLong ? expected("a number of 17 digits at most", value) : readNumber(value);
}

function readJson(given: unknown, mode?: Mode): Json {
  const value = jsonOf(given, mode);
  if (value === null || typeof value === "boolean") return value;
  if (typeof value === "string") return readText(value, mode);
  if (typeof value === "number") return readNumber(value);
  if (typeof value === "bigint") return Number.isSafeInteger(Number(value)) ? Number(value) : value;
  if (value instanceof Numeral) return value.integer ?? readUntypedNumber(value, mode);
  if (Array.isArray(value)) return readList(value, readJson, mode);
  return isObject(value) ? { ...readRecord(value, readJson, mode) } : expected("a JSON value", value);
}

function readList<T>(value: unknown, read: Read<T>, mode?: Mode): T[] {
  if (!Array.isArray(value)) return expected("a list", value);
  const list: T[] = [];
  try {
    for (const item of value) list.push(item === undefined ? expected("a value", item) : read(item, mode));
  } catch (error) {
    throw Mismatch.at(`[${list.length}]`, error);
  }
  return list;
}

function readRecord<T>(value: unknown, read: Read<T>, mode?: Mode): Record<string, T> {
  if (!isObject(value)) return expected("an object", value);
  const record = Object.create(null) as Record<string, T>;
  for (const key of Object.keys(value)) {
    try {
      if (value[key] !== undefined) record[readText(key, mode)] = read(value[key], mode);
    } catch (error) {
      throw Mismatch.at(`[${show(key)}]`, error);
    }
  }
  return record;
}

const isForeign = (value: object): boolean => "~standard" in value || "safeParse" in value;

function showSchema(value: unknown): string {
  if (Object(value) === value && "~standard" in (value as object))
    return "a schema of another library, which cannot stand inside one of t; use that library for the whole field";
  if (typeof value === "function") return "a function; t.array, t.record, t.object, t.enum and t.union take arguments";
  if (!isObject(value)) return show(value);
  return isForeign(value)
    ? "a schema of another library that lacks Standard Schema, such as zod before 3.24"
    : "an object; fields go into t.object({...})";
}

function checkSchema(place: string, value: unknown): void {
  if (!(value instanceof Schema))
    throw new TypeError(`${place}: expected a schema such as t.string, found ${showSchema(value)}`);
}

/** @internal */
export function objectOf(fields: Fields): Schema {
  if (fields instanceof Schema) throw new TypeError("expected fields such as { total: t.int }, found a schema");
  if (!isObject(fields) || isForeign(fields))
    throw new TypeError(`expected fields such as { total: t.int }, found ${showSchema(fields)}`);
  const names = Object.keys(fields);
  const schemas = Object.values(fields);
  const known = new Set(names);
  for (const name of names) {
    if (name in Object.prototype)
      throw new TypeError(`field ${name}: the name is reserved, because every JavaScript object has such a property`);
    checkSchema(`field ${name}`, fields[name]);
  }
  const read: Read<unknown> = (given, mode) => {
    let value = given as Record<string, unknown>;
    if ((given as object | undefined)?.constructor !== Object) {
      // An instance may keep all its data in private fields.
      if (isObject(given) && !names.some((name) => name in given)) value = jsonOf(given, mode) as never;
      if (!isObject(value)) return expected("an object", given);
    }
    const copy: Record<string, unknown> = {};
    let name = "";
    try {
      for (name in mode === "lenient" ? undefined : value) {
        if (!known.has(name)) throw new Mismatch(`no such field; there are ${names.join(", ") || "none"}`);
      }
      for (let i = 0; i < names.length; i++) {
        name = names[i];
        const item = schemas[i].read(value[name], mode);
        if (item !== undefined) copy[name] = item;
      }
    } catch (error) {
      throw Mismatch.at(`.${cut(name)}`, error);
    }
    return copy;
  };
  const forms = Object.fromEntries(names.map((name) => [name, fields[name].form]));
  const labels = names.map((name) => `${plainly(name)}:`);
  // For a small message this is twice as fast as JSON.stringify.
  const write: Write = (value) => {
    let text = "";
    for (let i = 0; i < names.length; i++) {
      const item = (value as Record<string, unknown>)[names[i]];
      if (item !== undefined) text += (text ? "," : "") + labels[i] + schemas[i].write(item);
    }
    return "{" + text + "}";
  };
  return Object.assign(new Schema({ kind: "object", fields: forms }, read, write), { fields });
}

/** The schema builder, which has a member for each type that a field can have. */
export const t = {
  /** A string. */
  string: new Schema<string>({ kind: "string" }, readText, writeText),
  /** True or false. */
  boolean: new Schema<boolean>({ kind: "bool" }, (value) =>
    typeof value === "boolean" ? value : expected("true or false", value),
  ),
  /** An integer whose magnitude is below 2^53. */
  int: new Schema<number>({ kind: "int64" }, readInt, String),
  /** A double; neither NaN nor infinite. */
  number: new Schema<number>({ kind: "double" }, readNumber, String),
  /** A signed 64-bit integer. In JSON it is written as a string if its magnitude is 2^53 or more. */
  bigint: new Schema<bigint>({ kind: "int64", detail: "bigint" }, readBigint, (value) =>
    plainly(Number.isSafeInteger(Number(value)) ? Number(value) : String(value)),
  ),
  /** A Date; in JSON it is ISO 8601 text with a time zone. */
  date: new Schema<Date>({ kind: "string", detail: "date" }, readDate),
  /** Any JSON value. */
  json: new Schema<Json, unknown>({ kind: "any", nullable: true }, readJson, (value) => printJson(value as Json)),

  /** One of the given strings. */
  enum<V extends string>(...values: V[]): Schema<V> {
    const odd = (values as unknown[]).findIndex((value) => typeof value !== "string");
    if (odd >= 0) throw new TypeError(`t.enum: expected strings, as in t.enum("a", "b"), found ${show(values[odd])}`);
    const what = `one of ${values.map(show).join(", ")}`;
    return new Schema({ kind: "enum", values }, (value) =>
      values.includes(value as V) ? (value as V) : expected(what, value),
    );
  },

  /** An object with these fields and no others. */
  object<F extends Fields>(fields: F): Schema<Infer<F>, Input<F>> {
    return objectOf(fields) as never;
  },

  /** An array of `item` values. */
  array<T, In>(item: Schema<T, In>): Schema<T[], readonly In[]> {
    checkSchema("t.array", item);
    const write: Write = (list) => `[${(list as T[]).map((value) => item.write(value)).join()}]`;
    return new Schema({ kind: "array", item: item.form }, (value, mode) => readList(value, item.read, mode), write);
  },

  /** An object with any keys and `item` values. It has no prototype, so "constructor" is an ordinary key. */
  record<T, In>(item: Schema<T, In>): Schema<Record<string, T>, Readonly<Record<string, In>>> {
    checkSchema("t.record", item);
    const write: Write = (value) => {
      const entries = Object.entries(value as Record<string, T>);
      return `{${entries.map(([key, one]) => `${writeText(key)}:${item.write(one)}`).join()}}`;
    };
    return new Schema(
      { kind: "record", item: item.form },
      (value, mode) => readRecord(jsonOf(value, mode), item.read, mode),
      write,
    );
  },

  /**
   * A union of objects, discriminated by the field `tag`: `t.union("by", { card: { number: t.string }, cash: {} })`.
   */
  union<Tag extends string, V extends Record<string, Fields>>(
    tag: Tag,
    variants: V,
  ): Schema<
    { [K in keyof V]: Infer<V[K] & Record<Tag, Schema<K>>> }[keyof V],
    { [K in keyof V]: Input<V[K] & Record<Tag, Schema<K>>> }[keyof V]
  > {
    if (typeof tag !== "string" || !isObject(variants))
      throw new TypeError('t.union: expected a field and variants, as in t.union("by", { card: {...}, cash: {} })');
    for (const fields of Object.values(variants)) objectOf(fields);
    const head: Fields = { [tag]: t.enum(...Object.keys(variants)) };
    const tagged = objectOf(head);
    const options = Object.fromEntries(
      Object.entries(variants).map(([name, fields]) => [name, objectOf({ ...head, ...fields })]),
    );
    const choose = (value: unknown): Schema => options[(tagged.read(value, "lenient") as Record<Tag, string>)[tag]];
    const detail = Object.values(options).map((option) => option.form);
    const form: Form = { kind: "any", detail, [UNION_TAG]: { field: tag, values: Object.keys(options) } };
    const write: Write = (value) => choose(value).write(value);
    return new Schema<never>(form, (value, mode) => choose(value).read(value, mode) as never, write);
  },
};
