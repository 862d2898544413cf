// Reads the structure of another library's schema, one level at a time. Standard Schema itself only validates.
//
// zod and valibot are read directly, because their JSON Schema needs a new version or a second package, and has no
// dates. Every other library is read through Standard JSON Schema.
import { type Schema, t } from "./schema.js";
import { propsOf } from "./standard.js";

/** @internal "input" is what a schema accepts, and "output" what it makes of that. */
export type Side = "input" | "output";

/** @internal One level of a schema. Its children are schemas of the same library, or `JsonPart`s. */
export type Level =
  | { kind: "leaf"; shape: Schema; coerces?: boolean | undefined }
  | { kind: "constants"; values: readonly unknown[] }
  | { kind: "object"; fields: Record<string, unknown> }
  | { kind: "union" | "tuple"; parts: readonly unknown[] }
  | { kind: "nonoptional"; part: unknown }
  /** With "default" the input is optional and the output is not. "converted" is one side of a transform. */
  | { kind: "array" | "record" | "optional" | "default" | "nullable" | "same" | "converted"; part: unknown }
  | { kind: "unknown"; what: string };

/** The members of the libraries' internal objects, which differ for each kind of schema. */
type Loose = Record<string, unknown>;

const leaf = (shape: Schema, coerces?: unknown): Level => ({ kind: "leaf", shape, coerces: coerces === true });
const unknown = (what: string): Level => ({ kind: "unknown", what });
const list = (value: unknown): Loose[] => (value ?? []) as Loose[];
const TRANSFORM_OUTPUT = unknown("the result of a transform; pipe it into a schema");
const TRANSFORM_INPUT = unknown("the input of a preprocessing function");
const OPEN_OBJECT = unknown("an object that keeps undeclared keys; declare them, or use a record");

/** The kinds of schema that have the same name in each library. */
function scalar(kind: string, isInteger: boolean, coerces?: unknown): Level {
  if (kind === "number" || kind === "integer") return leaf(isInteger ? t.int : t.number, coerces);
  if (kind === "string" || kind === "boolean" || kind === "bigint" || kind === "date") return leaf(t[kind], coerces);
  if (kind === "any" || kind === "unknown") return leaf(t.json);
  if (kind === "null" || kind === "undefined")
    return { kind: "constants", values: [kind === "null" ? null : undefined] };
  return unknown(`a schema of the kind "${kind}"`);
}

/** A numeric enum of TypeScript also maps each number back to its name. */
function enumValues(entries: object): unknown[] {
  const all = entries as Loose;
  return Object.values(all).filter((value) => typeof value === "number" || typeof all[value as string] !== "number");
}

/** zod 4 has its definition in `_zod.def`, and zod 3 in `_def`. */
function zodDefinition(schema: unknown): { kind: string; def: Loose } {
  const { _zod, _def } = schema as { _zod?: { def: Loose }; _def: Loose };
  if (_zod) return { kind: _zod.def.type as string, def: _zod.def };
  return { kind: String(_def.typeName).slice("Zod".length).toLowerCase(), def: _def };
}

function zodObject(def: Loose): Level {
  const isOpen = def.unknownKeys === "passthrough" || (def.catchall && zodDefinition(def.catchall).kind !== "never");
  const fields = (typeof def.shape === "function" ? (def.shape as () => unknown)() : def.shape) as Loose;
  return isOpen ? OPEN_OBJECT : { kind: "object", fields };
}

const isZodInteger = (check: Loose): boolean =>
  check.kind === "int" || /int/.test(String((check._zod as { def: Loose } | undefined)?.def.format));

function zodLevel(schema: Loose, side: Side): Level {
  const { kind, def } = zodDefinition(schema);
  const effect = (def.effect as Loose | undefined)?.type;
  switch (kind) {
    case "object":
      return zodObject(def);
    case "array":
      return { kind, part: def.element ?? def.type };
    case "record":
      return { kind, part: def.valueType };
    case "tuple":
      return def.rest ? unknown("a tuple with a rest") : { kind, parts: list(def.items) };
    case "union":
    case "discriminatedunion":
      return { kind: "union", parts: list(def.options) };
    case "literal":
      return { kind: "constants", values: (def.values as unknown[] | undefined) ?? [def.value] };
    case "enum":
    case "nativeenum":
      return { kind: "constants", values: enumValues((def.entries ?? def.values) as object) };
    case "optional":
    case "nonoptional":
    case "nullable":
      return { kind, part: def.innerType };
    case "default":
    case "prefault":
    case "catch":
      return { kind: "default", part: def.innerType };
    case "readonly":
    case "branded":
      return { kind: "same", part: def.innerType ?? def.type };
    case "lazy":
      return { kind: "same", part: (def.getter as () => unknown)() };
    case "pipe":
    case "pipeline":
      return { kind: "converted", part: side === "input" ? def.in : def.out };
    case "transform":
      return side === "input" ? TRANSFORM_INPUT : TRANSFORM_OUTPUT;
    case "effects":
      if (effect === "refinement") return { kind: "same", part: def.schema };
      if (effect === "transform") return side === "input" ? { kind: "converted", part: def.schema } : TRANSFORM_OUTPUT;
      return side === "input" ? TRANSFORM_INPUT : { kind: "converted", part: def.schema };
    case "template_literal":
      return leaf(t.string);
    default:
      return scalar(kind, [schema, ...list(def.checks)].some(isZodInteger), def.coerce);
  }
}

/** The transformations of valibot whose output has the type of their input. */
const KEEPS_TYPE = /^(?:trim\w*|to_\w+_(?:case|value)|normalize|brand|flavor|readonly|(?:filter|sort)_items)$/;

function valibotPipe(items: Loose[], side: Side): Level {
  const changes = (item: Loose) =>
    item.kind === "schema" || (item.kind === "transformation" && !KEEPS_TYPE.test(item.type as string));
  const starts = items.flatMap((item, at) => (changes(item) ? [at] : []));
  const from = side === "input" ? 0 : starts[starts.length - 1];
  const [first, ...checks] = items.slice(from, side === "input" ? starts[1] : undefined);
  const type = (first.type as string).replace(/^to_/, "");
  if (first.kind !== "schema" && type === first.type) return TRANSFORM_OUTPUT;
  const isInteger = type === "number" && checks.some((check) => /^(?:safe_)?integer$/.test(check.type as string));
  // The stand-in has only what `valibotLevel` reads of a scalar.
  const part = isInteger || first.kind !== "schema" ? { "~run": true, type: isInteger ? "integer" : type } : first;
  return { kind: starts.length > 1 ? "converted" : "same", part };
}

function valibotLevel(schema: Loose, side: Side): Level {
  const kind = schema.type as string;
  if (schema.async) return unknown("an async schema; validation must be synchronous");
  if (schema.pipe) return valibotPipe(list(schema.pipe), side);
  switch (kind) {
    case "object":
    case "strict_object":
      return { kind: "object", fields: schema.entries as Loose };
    case "loose_object":
    case "object_with_rest":
      return OPEN_OBJECT;
    case "array":
      return { kind, part: schema.item };
    case "record":
      return { kind, part: schema.value };
    case "tuple":
    case "strict_tuple":
      return { kind: "tuple", parts: list(schema.items) };
    case "union":
    case "variant":
      return { kind: "union", parts: list(schema.options) };
    case "literal":
      return { kind: "constants", values: [schema.literal] };
    case "picklist":
    case "enum":
      return { kind: "constants", values: list(schema.options) };
    case "optional":
    case "exact_optional":
    case "undefinedable":
      return { kind: schema.default === undefined ? "optional" : "default", part: schema.wrapped };
    case "nullish":
      return valibotLevel({ ...schema, type: "optional", wrapped: { ...schema, type: "nullable" } }, side);
    case "nullable":
      return { kind, part: schema.wrapped };
    default:
      return scalar(kind, kind === "integer");
  }
}

/** What JSON Schema cannot say, ArkType asks these functions for. */
const ARKTYPE_OPTIONS = {
  fallback: {
    date: () => ({ type: "date" }),
    domain: ({ domain }: Loose) => ({ type: domain }),
    unit: ({ unit }: Loose) => ({ type: typeof unit }),
    morph: ({ base }: Loose) => ({ ...(base as Loose), converts: true }),
    defaultValue: ({ value }: Loose) => value,
    predicate: ({ base }: Loose) => base,
    patternIntersection: ({ base }: Loose) => base,
    default: ({ code }: Loose) => ({ type: code }),
  },
};

/** @internal A place in a JSON Schema. `inputs` gives that place in a new conversion of the schema's input. */
export class JsonPart {
  constructor(
    private readonly json: Loose,
    private readonly input: Loose | undefined,
    private readonly inputs: () => Loose | undefined,
    private readonly wrapper?: "optional" | "default" | undefined,
  ) {}

  /** Throws if the library cannot convert the schema. */
  static of(schema: unknown, side: Side): JsonPart | undefined {
    const { vendor, jsonSchema } = propsOf(schema);
    if (!jsonSchema) return undefined;
    const libraryOptions = vendor === "arktype" ? ARKTYPE_OPTIONS : undefined;
    // Only ArkType's own method shows which inputs are converted and, in its version 2, their defaults.
    const convert = (one: Side) =>
      libraryOptions && one === "input"
        ? (schema as { toJsonSchema(options: object): Loose }).toJsonSchema(libraryOptions)
        : (jsonSchema[one]({ target: "draft-2020-12", libraryOptions }) as Loose);
    return new JsonPart(convert(side), convert("input"), () => convert("input"));
  }

  /** The default of a field. It is undefined if the schema converts the default, because the result is not known. */
  initial(): unknown {
    return outline(this.json) === outline(this.input) ? this.inputs()?.default : undefined;
  }

  level(): Level {
    const { json, input, inputs, wrapper } = this;
    if (wrapper) return { kind: wrapper, part: new JsonPart(json, input, inputs) };
    const parts = (key: string) => list(json[key]).map((_, at) => this.#at([key, String(at)]));
    const unread = ["$ref", "allOf", "not", "patternProperties"].find((key) => key in json);
    if (unread) return unknown(`a JSON Schema with "${unread}"`);
    if (json.anyOf ?? json.oneOf) return { kind: "union", parts: parts(json.anyOf ? "anyOf" : "oneOf") };
    if ("const" in json || json.enum) return { kind: "constants", values: json.enum ? list(json.enum) : [json.const] };
    if (Array.isArray(json.type))
      return { kind: "union", parts: list(json.type).map((type) => new JsonPart({ ...json, type }, input, inputs)) };
    if (json.type === "object") return this.#object();
    if (json.type === "array" && !json.prefixItems) return { kind: "array", part: this.#at(["items"]) };
    if (json.type === "array")
      return json.items ? unknown("a tuple with a rest") : { kind: "tuple", parts: parts("prefixItems") };
    if (json.type !== undefined) return scalar(json.type as string, json.type === "integer");
    return (input?.type ?? input?.anyOf ?? input?.oneOf) ? TRANSFORM_OUTPUT : leaf(t.json);
  }

  #object(): Level {
    const { properties, required, additionalProperties: rest } = this.json;
    const names = Object.keys(properties ?? {});
    if (rest) return names.length > 0 ? OPEN_OBJECT : { kind: "record", part: this.#at(["additionalProperties"]) };
    const fields = names.map((name): [string, JsonPart] => {
      const hasDefault = "default" in (follow(this.input, ["properties", name]) ?? {});
      const isRequired = (required as string[] | undefined)?.includes(name);
      return [name, this.#at(["properties", name], hasDefault ? "default" : isRequired ? undefined : "optional")];
    });
    return { kind: "object", fields: Object.fromEntries(fields) };
  }

  #at(path: string[], wrapper?: "optional" | "default"): JsonPart {
    const inputs = () => follow(this.inputs(), path);
    return new JsonPart(follow(this.json, path) ?? {}, follow(this.input, path), inputs, wrapper);
  }
}

/** The text of a JSON Schema without its defaults and their consequences, and with its keys in order. */
function outline(json: unknown): string {
  if (typeof json !== "object" || json === null) return String(json);
  const entries = Object.entries(json).filter(([key]) => key !== "default" && key !== "required");
  return `{${entries
    .map(([key, value]) => `${key}:${outline(value)}`)
    .sort()
    .join()}}`;
}

function follow(json: Loose | undefined, path: string[]): Loose | undefined {
  const found = path.reduce<unknown>((owner, key) => (owner as Loose | undefined)?.[key], json);
  return typeof found === "object" && found !== null ? (found as Loose) : undefined;
}

/** @internal */
export function levelOf(schema: unknown, side: Side): Level {
  if (schema instanceof JsonPart) return schema.level();
  if ("~run" in (schema as Loose)) return valibotLevel(schema as Loose, side);
  const { vendor } = propsOf(schema);
  if (vendor === "zod") return zodLevel(schema as Loose, side);
  const part = JsonPart.of(schema, side);
  return part ? { kind: "same", part } : unknown(`a schema of ${vendor}, which has no Standard JSON Schema`);
}
