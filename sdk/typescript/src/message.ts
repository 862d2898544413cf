// Builds the schemas of commands, events, replies and states from `t` fields or from another library's schemas.
//
// Another library validates and transforms a value once, where it enters. Stored data is read by its shape alone, so
// a replay never runs a transform again, and a constraint that is tightened later cannot make history unreadable.
import { parseJson } from "./json.js";
import { type Fields, type Message, Schema, UNION_TAG, objectOf } from "./schema.js";
import { isStandard, validatorOf, within } from "./standard.js";
import type { Side } from "./standard-libraries.js";
import { mapFields, shapeOf } from "./standard-shape.js";

type Validator = (value: unknown) => unknown;

const foreignFields = (message: Message): [string, unknown][] =>
  Object.entries(message ?? {}).filter(([, field]) => isStandard(field));

function objectShapeOf(message: Message, side: Side): Schema {
  if (isStandard(message)) {
    const { fields } = shapeOf(message, side);
    if (fields) return objectOf(fields);
    throw new TypeError("expected the schema of a plain object; put a union or any other value into a field");
  }
  if (foreignFields(message).length === 0) return objectOf(message as Fields);
  return objectOf(mapFields(message, (field) => (isStandard(field) ? shapeOf(field, side) : (field as Schema))));
}

/** Undefined if the message has only `t` fields. */
function messageValidatorOf(message: Message): Validator | undefined {
  if (isStandard(message)) return validatorOf(message);
  const validators = foreignFields(message).map(([name, field]) => ({ name, validate: validatorOf(field) }));
  if (validators.length === 0) return undefined;
  return (input) => {
    const output = { ...(input as Record<string, unknown>) };
    for (const { name, validate } of validators) {
      const value = within(`.${name}`, () => validate(output[name]));
      if (value !== undefined || name in output) output[name] = value;
    }
    return output;
  };
}

/** A command or query. Its payload is the schema's input, and `parse` makes the handler's argument from it. */
export function requestOf(message: Message): { fields: Fields; schema: Schema; parse: (text: string) => unknown } {
  const schema = objectShapeOf(message, "input");
  const fields = schema.fields as Fields;
  const validate = messageValidatorOf(message);
  const parse = (text: string): unknown => schema.read(parseJson(text), "call");
  if (!validate) return { fields, schema, parse };
  schema.accept = (value) => {
    validate(schema.read(value)); // A transform may change its argument, so it gets a copy of its own.
    return schema.read(value);
  };
  return { fields, schema, parse: (text) => validate(parse(text)) };
}

/** An event or reply. Its payload is the schema's output, which `accept` makes from the input. */
export function resultOf(message: Message): Schema {
  const schema = objectShapeOf(message, "output");
  const validate = messageValidatorOf(message);
  if (validate) {
    // The shape of the input rejects the undeclared keys that a library would drop silently.
    const input = objectShapeOf(message, "input");
    schema.accept = (value) => schema.read(validate(input.read(value)));
  }
  return schema;
}

/** A state, which only has a shape. If the schema has a default as a whole, that is the state of a new entity. */
export function stateOf(state: Message | Schema): Schema {
  const whole = isStandard(state) ? shapeOf(state, "output") : state instanceof Schema ? state : undefined;
  if (whole?.form[UNION_TAG] && whole.form.initial === undefined)
    throw new TypeError("a union needs .default(...) with a constant value, which is the state of a new entity");
  const isWhole = whole?.form.initial !== undefined && !whole.form.nullable;
  return isWhole && (whole.form.kind === "object" || whole.form[UNION_TAG])
    ? whole
    : objectShapeOf(state as Message, "output");
}
