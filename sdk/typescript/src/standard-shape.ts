// Derives the shape of another library's schema: a `t` schema with the same fields, types and defaults, but without
// its constraints and transforms. The shape encodes values, reads stored data, and is declared to the nodes.
import { type Fields, Mismatch, Schema, type StandardSchema, objectOf, show, t } from "./schema.js";
import { isStandard, validatorOf, within } from "./standard.js";
import { JsonPart, type Level, type Side, levelOf } from "./standard-libraries.js";
import { tupleOf, unionOf } from "./union.js";

const DEPTH_MAX = 64;
const stated = new WeakMap<object, Record<Side, Schema>>();

/**
 * States the shape of a schema whose structure Troupe cannot derive, such as a recursive or custom schema. Returns
 * the schema itself. `output` is needed only if the schema transforms its input into another shape.
 *
 * @example shaped(z.preprocess(blankToUndefined, z.string().optional()), t.string.optional())
 */
export function shaped<S extends StandardSchema>(schema: S, input: Schema, output = input): S {
  if (!isStandard(schema)) throw new TypeError(`shaped: expected a Standard Schema first, found ${show(schema)}`);
  if (!(input instanceof Schema && output instanceof Schema))
    throw new TypeError("shaped: expected a shape such as t.string or t.object({...}) after the schema");
  stated.set(schema, { input, output });
  return schema;
}

/** A value that may be missing or null is handled apart from the shape of the value itself. */
interface Part {
  /** Undefined if the schema allows only null or undefined. */
  shape: Schema | undefined;
  optional?: boolean | undefined;
  nullable?: boolean | undefined;
  hasDefault?: boolean;
}

function complete({ shape = t.json, nullable }: Part): Schema {
  return nullable ? shape.nullable() : shape;
}

function constantOf(value: unknown): Part {
  if (value === null || value === undefined)
    return { shape: undefined, [value === null ? "nullable" : "optional"]: true };
  if (typeof value === "string") return { shape: t.enum(value) };
  if (typeof value === "number") return { shape: Number.isInteger(value) ? t.int : t.number };
  return { shape: typeof value === "bigint" ? t.bigint : t.boolean };
}

function eitherOf(parts: Part[]): Part {
  const shapes = parts.flatMap(({ shape }) => shape ?? []);
  const [optional, nullable] = [parts.some((part) => part.optional), parts.some((part) => part.nullable)];
  return { shape: shapes.length > 0 ? unionOf(shapes) : undefined, optional, nullable };
}

/** A value of another type goes through the schema's coercion, so that the wire has only the declared type. */
function coercing(shape: Schema, schema: unknown): Schema {
  const coerce = validatorOf(schema);
  const read: Schema["read"] = (value, mode) => {
    try {
      return shape.read(value, mode);
    } catch (error) {
      if (value === undefined || (typeof value === "object" && value !== null)) throw error;
      return shape.read(coerce(value), mode);
    }
  };
  return new Schema(shape.form, read, shape.write);
}

/** The count ends the loop under a test's fake clock. */
function awaitNextMillisecond(): void {
  const start = Date.now();
  for (let count = 0; count < 1e6; count++) if (Date.now() !== start) return;
}

/** What the schema makes of a missing value, if that is the same every time: not so for a new id or the time. */
function constantDefault(schema: unknown, shape: Schema): { value: unknown; text: string } | undefined {
  const sample = () => shape.read(schema instanceof JsonPart ? schema.initial() : validatorOf(schema)(undefined));
  try {
    const value = sample();
    const text = shape.write(value);
    // Only a value with four digits can hold the time.
    if (/\d{4}/.test(text)) awaitNextMillisecond();
    const isUnixTime = typeof value === "number" && Math.abs(value - Date.now() / 1000) < 2;
    return !isUnixTime && shape.write(sample()) === text ? { value, text } : undefined;
  } catch (error) {
    if (error instanceof Mismatch) return undefined;
    throw error;
  }
}

class Deriver {
  /** The number of transforms met so far. */
  #conversions = 0;

  constructor(private readonly side: Side) {}

  /** The shape of a field, which may be optional or have a default. */
  field(schema: unknown, ancestors: unknown[]): Schema {
    const before = this.#conversions;
    const part = this.#part(schema, ancestors);
    const shape = complete(part);
    const isConverted = this.#conversions > before;
    if (this.side === "input") {
      if (!part.optional && !part.hasDefault) return shape;
      // The validator fills in the default: zod would transform and check a default that the caller had filled in.
      const { form, read, write } = shape.optional();
      const initial = part.hasDefault && !isConverted ? constantDefault(schema, shape)?.text : undefined;
      return new Schema({ ...form, initial }, read, write);
    }
    const input = isConverted ? new Deriver("input").#part(schema, ancestors) : part;
    const initial = input.hasDefault || (isConverted && input.optional) ? constantDefault(schema, shape) : undefined;
    // A default that varies is stored with each value, so the stored field is required.
    return initial ? shape.default(initial.value) : part.optional ? shape.optional() : shape;
  }

  #part(schema: unknown, ancestors: unknown[]): Part {
    const shape = stated.get(schema as object)?.[this.side];
    if (shape) return { shape, optional: shape.form.optional, hasDefault: shape.form.initial !== undefined };
    const level: Level =
      ancestors.includes(schema) || ancestors.length > DEPTH_MAX
        ? { kind: "unknown", what: "a recursive schema" }
        : levelOf(schema, this.side);
    const inner = (part: unknown): Part => this.#part(part, [...ancestors, schema]);
    switch (level.kind) {
      case "leaf":
        if (level.coerces && this.side === "input") return { shape: coercing(level.shape, schema) };
        return { shape: level.shape, optional: level.shape === t.json };
      case "constants":
        return eitherOf(level.values.map(constantOf));
      case "union":
        return eitherOf(level.parts.map(inner));
      case "tuple":
        return { shape: tupleOf(level.parts.map((part) => complete(inner(part)))) };
      case "object":
        return { shape: objectOf(mapFields(level.fields, (field) => this.field(field, [...ancestors, schema]))) };
      case "array":
        return { shape: t.array(complete(inner(level.part))) };
      case "record":
        return { shape: t.record(complete(inner(level.part))) };
      case "optional":
      case "nullable":
        return { ...inner(level.part), [level.kind]: true };
      case "nonoptional":
        return { ...inner(level.part), optional: false };
      case "default":
        return { ...inner(level.part), optional: false, hasDefault: true };
      case "converted":
        this.#conversions++;
        return inner(level.part);
      case "same":
        return inner(level.part);
      case "unknown":
        throw new Mismatch(`cannot derive a shape from ${level.what}. To state the shape, use shaped(schema, t...)`);
    }
  }
}

/** @internal Adds the name of the field to a Mismatch that `map` throws. */
export function mapFields(fields: object, map: (field: unknown) => Schema): Fields {
  const entries = Object.entries(fields).map(([name, field]) => [name, within(`.${name}`, () => map(field))] as const);
  return Object.fromEntries(entries);
}

/** @internal Throws a Mismatch with the path of a field whose shape cannot be known. */
export function shapeOf(schema: StandardSchema, side: Side): Schema {
  return new Deriver(side).field(schema, []);
}
