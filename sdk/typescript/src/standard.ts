// Calls a schema of another library through the Standard Schema interface (https://standardschema.dev).
import { Mismatch, type StandardSchema, show } from "./schema.js";

interface Issue {
  message: string;
  path?: Iterable<PropertyKey | { key: PropertyKey }>;
}

/** @internal The run-time members of `~standard`. Only Standard JSON Schema has `jsonSchema`. */
export interface StandardProps {
  vendor: string;
  validate(value: unknown): { value?: unknown; issues?: readonly Issue[] } | Promise<unknown>;
  jsonSchema?: Record<"input" | "output", (options: { target: string; libraryOptions: unknown }) => unknown>;
}

/** @internal A schema's own function is at fault, and not the value. */
export class SchemaDefect extends TypeError {}

/** @internal ArkType's schemas are functions. */
export const isStandard = (value: unknown): value is StandardSchema =>
  Object(value) === value && "~standard" in (value as object);

/** @internal */
export const propsOf = (schema: unknown): StandardProps => (schema as { "~standard": StandardProps })["~standard"];

/** @internal Puts `step` before the path of a Mismatch that `read` throws. */
export function within<T>(step: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw Mismatch.at(step, error);
  }
}

function mismatchOf({ message, path = [] }: Issue): unknown {
  return [...path].reduceRight<unknown>((error, segment) => {
    const key = typeof segment === "object" ? segment.key : segment;
    return Mismatch.at(typeof key === "string" && /^[\w$]{1,60}$/.test(key) ? `.${key}` : `[${show(key)}]`, error);
  }, new Mismatch(message));
}

/** @internal Returns a function that gives the schema's output for a value, or throws its first issue as a Mismatch. */
export function validatorOf(schema: unknown): (value: unknown) => unknown {
  const props = propsOf(schema);
  return (value) => {
    let result;
    try {
      result = props.validate(value);
    } catch (error) {
      throw new SchemaDefect(`a function of the ${props.vendor} schema has thrown ${String(error)}`, { cause: error });
    }
    if ("then" in result) {
      result.catch(() => undefined); // An unhandled rejection would end the process.
      throw new SchemaDefect(
        `the ${props.vendor} schema returned a promise, because one of its functions is async or has thrown; ` +
          "validation must be synchronous",
      );
    }
    if (result.issues) throw mismatchOf(result.issues[0] ?? { message: "not valid" });
    return result.value;
  };
}
