// Event versioning: declares each version of an event's fields, and upcasts stored events to the newest version.
import { brand } from "./brand.js";
import { parseJson } from "./json.js";
import { resultOf } from "./message.js";
import { type Infer, type Input, type Message, type Schema, type Upcast, show } from "./schema.js";
import { checkOptions } from "./slips.js";

interface Step {
  schema: Schema;
  upcast: (older: never) => unknown;
}

/** The versions of an event's schema. New events use the newest version, and older ones are upcast when read. */
export class Versions<T = unknown, In = unknown> {
  /** Exists only for type inference, and has no value at run time. */
  declare readonly types: { value: T; input: In };
  readonly oldest: number;
  readonly newest: number;
  /** @internal Of the newest. */
  readonly schema: Schema;
  readonly #steps: Step[];

  /** @internal */
  constructor(oldest: number, steps: Step[]) {
    this.oldest = oldest;
    this.newest = oldest + steps.length - 1;
    this.schema = steps[steps.length - 1].schema;
    this.#steps = steps;
  }

  /** @internal Of each version, the oldest first. */
  get schemas(): Schema[] {
    return this.#steps.map(({ schema }) => schema);
  }

  /** @internal */
  get upcasters(): unknown[] {
    return this.#steps.slice(1).map(({ upcast }) => upcast);
  }

  /** Adds the next version, given its fields and a function that converts data from the previous version. */
  next<F extends Message>(fields: F, upcast: (older: T) => Upcast<F>): Versions<Infer<F>, Input<F>> {
    if (typeof upcast !== "function")
      throw new TypeError(
        `next: expected a function that converts the previous version to this version, found ${show(upcast)}`,
      );
    return new Versions(this.oldest, [...this.#steps, { schema: resultOf(fields), upcast }]);
  }

  /** @internal A stored payload as the newest version. Unless `strict`, undeclared fields are ignored. */
  parse(version: number, text: string, strict: boolean): unknown {
    let at = version - this.oldest;
    let data = this.#steps[at].schema.read(parseJson(text), strict ? undefined : "lenient");
    while (++at < this.#steps.length) data = this.#steps[at].schema.read(this.#steps[at].upcast(data as never));
    return data;
  }
}

brand(Versions, "Versions");

/**
 * Declares an event whose fields have changed over time. `fields` describes the oldest version that is still stored,
 * whose number is `oldest` (default: 1). Add each later version with `next`.
 *
 * @example
 * versions({ euros: t.int }).next({ cents: t.int }, (old) => ({ cents: old.euros * 100 }))
 */
export function versions<F extends Message>(
  fields: F,
  options: { oldest?: number | undefined } = {},
): Versions<Infer<F>, Input<F>> {
  checkOptions("versions", options, ["oldest"], ["version", "from", "first"]);
  const { oldest = 1 } = options;
  if (!Number.isInteger(oldest) || oldest < 1)
    throw new RangeError(`oldest: expected a version of at least 1, found ${oldest}`);
  return new Versions(oldest, [{ schema: resultOf(fields), upcast: (data) => data }]);
}
