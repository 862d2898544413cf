// Named refusals: subclasses of `Refused` with typed fields, which callers catch by class.
//
// A refusal travels as its error text. The name and fields follow the reason, in the form that all SDKs share:
// `only 5 left [OutOfStock {"left":5}]`.
import { Refused } from "./errors.js";
import { about, unlessThrows } from "./log.js";
import { resultOf } from "./message.js";
import { type Infer, type Input, type Message, type Schema, show, t } from "./schema.js";
import { slip } from "./slips.js";

/** A class that `refusal` has made. Its constructor takes the reason, and the fields if there are any. */
export type RefusalClass<F extends Message = Record<never, never>> = new (
  reason: string,
  ...fields: Record<string, never> extends Input<F> ? [fields?: Input<F>] : [fields: Input<F>]
) => Refused & { readonly kind: string; readonly fields: Infer<F> };

interface Declared {
  schema: Schema;
  make: new (reason: string, fields: never) => Refused;
}

/** The kind in the text of a plain refusal whose reason could be mistaken for a named one. */
const NO_KIND = "Refused";
/** A node truncates a longer error text. */
const TEXT_MAX = 396;
/** The part of the text that is always left for the reason. */
const REASON_MIN = 40;
const SUFFIX = /^([A-Za-z_]\w*) (\{.*\})\]$/s;

/** The named refusals of this program. All loaded copies of the package share the map. */
const declared = ((globalThis as Record<symbol, unknown>)[Symbol.for("troupe.refusals")] ??= new Map()) as Map<
  string,
  Declared
>;

const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text);

/**
 * Defines a named refusal. A handler throws it, and the client or process manager that sent the command catches an
 * instance of the same class, with the same `fields`. Names are shared by the whole program.
 *
 * @example
 * const SeatTaken = refusal("SeatTaken", { seat: t.int });
 * throw new SeatTaken("that seat is taken", { seat });                // in decide
 * if (error instanceof SeatTaken) console.log(error.fields.seat);     // in the caller
 */
export function refusal<F extends Message = Record<never, never>>(name: string, fields?: F): RefusalClass<F> {
  if (typeof name !== "string" || !/^[A-Za-z_]\w{0,63}$/.test(name))
    throw new TypeError(`refusal: expected a name such as "OutOfStock", found ${show(name)}`);
  const schema = resultOf(fields ?? {});
  const earlier = declared.get(name);
  if (earlier && JSON.stringify(earlier.schema.form) !== JSON.stringify(schema.form))
    slip(`refusal ${name} is defined twice with different fields; callers get the fields of the last definition`);

  class Named extends Refused {
    constructor(reason: string, given: unknown = {}) {
      if (typeof reason !== "string")
        throw new TypeError(`${name}: expected the reason first and then the fields, found ${show(reason)}`);
      super(reason);
      Object.assign(this, { kind: name, fields: about(name, () => schema.accept(given)) });
    }
  }
  // A module that is loaded again makes a second class, whose instances belong to the first class too.
  const mark = Symbol.for(`troupe.refusal.${name}`);
  Object.defineProperty(Named, "name", { value: name });
  Object.defineProperty(Named.prototype, mark, { value: true });
  Object.defineProperty(Named, Symbol.hasInstance, { value: (value: unknown) => mark in Object(value) });
  declared.set(name, { schema, make: Named });
  return Named as never;
}

/** A command that is listed in `mustExist` was sent to an entity without events. */
export const EntityNotFound = refusal("EntityNotFound");

/** A command that is listed in `mustBeNew` was sent to an entity that has events. */
export const EntityExists = refusal("EntityExists");

function split(text: string): { reason: string; kind: string; json: unknown } | undefined {
  const at = text.lastIndexOf(" [");
  const match = at < 0 ? null : SUFFIX.exec(text.slice(at + 2));
  if (!match) return undefined;
  // If it is not JSON, it is a plain reason with brackets in it.
  return unlessThrows(() => ({ reason: text.slice(0, at), kind: match[1], json: t.json.parse(match[2]) }));
}

/** @internal The error text of a refusal. Throws a RangeError if its fields do not fit. */
export function printRefusal(error: Refused): string {
  const { kind = NO_KIND, fields = {} } = error;
  const reason = error.message || "refused";
  // A reason may quote the caller's input, which must not pass for a kind, even once it is cut.
  if (error.kind === undefined && !(reason.includes(" [") && (split(reason) || bytesOf(reason).length > TEXT_MAX)))
    return reason;
  const known = declared.get(kind);
  const json = known && error instanceof known.make ? known.schema.write(fields) : t.json.stringify(fields);
  const suffix = ` [${kind} ${json.replaceAll(" [", " \\u005b")}]`;
  const left = TEXT_MAX - bytesOf(suffix).length;
  if (left < REASON_MIN)
    throw new RangeError(
      `refusal ${kind}: its name and fields take ${TEXT_MAX - left} bytes; the limit is ${TEXT_MAX - REASON_MIN}`,
    );
  // With `stream` the decoder drops a character that was cut in two.
  return new TextDecoder().decode(bytesOf(reason).subarray(0, left), { stream: true }) + suffix;
}

/** @internal The refusal with this error text. It has the class of its name if this program can read its fields. */
export function parseRefusal(text: string): Refused {
  const parts = split(text);
  if (!parts) return new Refused(text);
  const { reason, kind, json } = parts;
  if (text.endsWith(` [${NO_KIND} {}]`)) return new Refused(reason);
  const known = declared.get(kind);
  try {
    // The class's own constructor would run the transforms of a library's schema a second time.
    if (known) {
      const fields = known.schema.read(json, "lenient");
      const refusal: unknown = Reflect.construct(Refused, [reason], known.make);
      return Object.assign(refusal as Refused, { kind, fields });
    }
  } catch {
    // Another release of the worker has other fields. The command is refused all the same.
  }
  return Object.assign(new Refused(reason), { kind, fields: json });
}
