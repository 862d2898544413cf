// Builds the shapes that other libraries have and `t` has no builder for: tuples, and unions of any types.
import { Numeral } from "./json.js";
import { type Fields, Mismatch, Schema, UNION_TAG, objectOf, show, t } from "./schema.js";
import { within } from "./standard.js";

const valuesOf = ({ form }: Schema): readonly string[] => (form.kind === "enum" ? form.values : []);

/** @internal A list with exactly these items. */
export function tupleOf(items: Schema[], what = `a list of ${items.length} items`): Schema {
  const read: Schema["read"] = (list, mode) => {
    if (!Array.isArray(list) || list.length !== items.length)
      throw new Mismatch(`expected ${what}, found ${show(list)}${Array.isArray(list) ? ` of ${list.length}` : ""}`);
    return items.map((item, at) => within(`[${at}]`, () => item.read(list[at], mode)));
  };
  const write = (list: unknown) => `[${items.map((item, at) => item.write((list as unknown[])[at])).join()}]`;
  return new Schema({ kind: "any", tuple: items.map(({ form }) => form) }, read, write);
}

/** Objects are told apart by a required field whose strings differ between all of them. */
function discriminated(objects: Fields[]): Schema {
  for (const tag of Object.keys(objects[0])) {
    const values = objects.map(({ [tag]: field }) => (field && !field.form.optional ? valuesOf(field) : []));
    if (values.some((some) => some.length === 0) || new Set(values.flat()).size < values.flat().length) continue;
    const variants = objects.flatMap((fields, at) => {
      const others = Object.fromEntries(Object.entries(fields).filter(([name]) => name !== tag));
      return values[at].map((value): [string, Fields] => [value, others]);
    });
    return Object.assign(t.union(tag, Object.fromEntries(variants)), { choices: objects.map(objectOf) });
  }
  throw new Mismatch("the objects of a union need a common field that has a different string in each of them");
}

/** The types that values of a shape have in JSON. */
function jsonTypesOf({ form }: Schema): string[] {
  if (form.kind === "int64" && form.detail === "bigint") return ["number", "string"];
  if (form.kind === "any" && !form[UNION_TAG] && !form.tuple) return ["string", "number", "boolean", "list", "object"];
  if (form.kind === "array" || form.tuple) return ["list"];
  const types: Record<string, string | undefined> = {
    string: "string",
    enum: "string",
    int64: "number",
    double: "number",
    bool: "boolean",
  };
  return [types[form.kind] ?? "object"];
}

function jsonTypeOf(value: unknown): string {
  if (typeof value === "bigint" || value instanceof Numeral) return "number";
  if (Object.prototype.toString.call(value) === "[object Date]") return "string";
  return Array.isArray(value) ? "list" : typeof value;
}

/** @internal One of several shapes. Throws if stored JSON would not show which of them a value had. */
export function unionOf(all: Schema[]): Schema {
  if (all.length === 1) return all[0];
  const shapes = [...new Set(all.flatMap((shape) => shape.choices ?? shape))];
  const objects = shapes.flatMap(({ fields }) => (fields ? [fields] : []));
  const values = [...new Set(shapes.flatMap(valuesOf))];
  const choices = shapes.filter(
    (shape) => !shape.fields && shape.form.kind !== "enum" && !(shape === t.int && shapes.includes(t.number)),
  );
  if (values.length > 0 && !shapes.includes(t.string)) choices.push(t.enum(...values));
  if (objects.length > 0) choices.push(objects.length > 1 ? discriminated(objects) : objectOf(objects[0]));
  if (choices.length === 1) return choices[0];
  const byType = new Map<string, Schema>();
  for (const choice of choices) {
    for (const type of jsonTypesOf(choice)) {
      if (byType.has(type)) throw new Mismatch(`JSON cannot tell apart two members of a union: both are ${type}s`);
      byType.set(type, choice);
    }
  }
  const choose = (value: unknown): Schema => {
    const choice = byType.get(jsonTypeOf(value));
    if (!choice) throw new Mismatch(`expected ${[...byType.keys()].join(" or ")}, found ${show(value)}`);
    return choice;
  };
  const union = new Schema(
    { kind: "any", choices: choices.map(({ form }) => form) },
    (value, mode) => choose(value).read(value, mode),
    (value) => choose(value).write(value),
  );
  union.choices = shapes;
  return union;
}
