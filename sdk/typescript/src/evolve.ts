// Runs the evolve function for one event. The function changes the state in place or returns a whole new state. Any
// other return value is either the incidental result of an assignment or a call, or a mistake.
import type { Context } from "./aggregate.js";
import { type EvolveAnalysis, analyzeEvolve } from "./handler-analysis.js";
import { type Form, UNION_TAG, show } from "./schema.js";
import { changeIn, copyAny, unshare } from "./state-copy.js";

export type Handler = (state: unknown, data: unknown, context: Context) => unknown;
type Struct = Record<string, unknown>;

/** So many events are compared with the state before them, if the text of their function is suspect. */
const WATCHED_EVENTS = 64;
/** A state of this size is not copied for that, and its records are not searched for shared objects. */
const LARGE_BYTES = 16 << 10;
const ADVICE = "change a field, as in state.total += n, or return the whole new state, as in ({ ...state, total })";

export function synchronous(result: unknown, name: string): unknown {
  if (typeof (result as { then?: unknown } | undefined)?.then !== "function") return result;
  if (result instanceof Promise) result.catch(() => undefined); // Else it would end the process.
  throw new TypeError(`${name} returned a promise: the functions of an aggregate must be synchronous`);
}

interface StateLayout {
  /** Undefined if the state is a union, and the value has none of its tags. */
  fields: Record<string, Form> | undefined;
  /** The fields that every such state has. */
  required: string[];
}

/** Returns a function that finds the layout of a state. A union has one for each variant. */
function layoutsOf(form: Form): (state: Struct) => StateLayout {
  const layoutOf = (object: Form): StateLayout => {
    const fields = object.kind === "object" ? object.fields : {};
    const required = Object.keys(fields).filter((name) => !fields[name].optional || fields[name].initial !== undefined);
    return { fields, required };
  };
  const union = form[UNION_TAG];
  const layouts = (union && "detail" in form ? (form.detail as Form[]) : [form]).map(layoutOf);
  if (!union) return () => layouts[0];
  return (state) =>
    layouts[union.values.indexOf(state[union.field] as string)] ?? { fields: undefined, required: [union.field] };
}

export class Evolver {
  /** The objects outside of the state that the function may put into it. */
  shared: ReadonlySet<unknown> | undefined;
  readonly #analysis: EvolveAnalysis;
  readonly #layoutOf: (state: Struct) => StateLayout;
  /** The text has nothing that could be a slip. */
  readonly #plain: boolean;
  /** It may change the state, and return another one. */
  readonly #mayDoBoth: boolean;
  #watched = WATCHED_EVENTS;

  constructor(
    private readonly name: string,
    private readonly handler: Handler,
    form: Form,
    private readonly slip: (message: string) => void,
  ) {
    const { writes, rebinds, discards, passesOn, returnsLiteral } = (this.#analysis = analyzeEvolve(handler));
    this.#mayDoBoth = passesOn || (writes && returnsLiteral);
    this.#layoutOf = layoutsOf(form);
    this.#plain = writes && rebinds === undefined && !discards;
  }

  /** Returns the state after the event. Without a `size` the state is compared, however often the function has run. */
  run(state: unknown, data: unknown, context: Context, size: number | undefined): unknown {
    const { handler } = this;
    const mayWatch = !this.#plain && handler.length > 0;
    const isWatched = mayWatch && (size === undefined || (size < LARGE_BYTES && this.#watched-- > 0));
    const before = isWatched ? copyAny(state, false) : undefined;
    const fields = this.#mayDoBoth ? (before ?? { ...(state as Struct) }) : undefined;
    const result = handler(state, data, context);
    if (typeof result === "object" && result !== null && result !== state && this.#isState(result as Struct, state)) {
      if (fields) this.#checkKept(fields as Struct, state as Struct, result as Struct);
      state = { ...result };
    } else if (!this.#plain) this.#check(result, state, before);
    if (this.shared) {
      const isLarge = (size ?? 0) >= LARGE_BYTES;
      unshare(
        state,
        this.shared,
        isLarge
          ? Object.values(data as Struct)
              .filter(isKey)
              .map(String)
          : undefined,
      );
    }
    return state;
  }

  /** Reports if the function has changed a field in place, and has returned a state with another value of it. */
  #checkKept(before: Struct, state: Struct, result: Struct): void {
    const differ = (one: unknown, other: unknown): boolean => changeIn(one, other) !== undefined;
    const lost = Object.keys(state).find((key) => differ(state[key], before[key]) && differ(state[key], result[key]));
    if (lost !== undefined)
      this.slip(`evolve.${this.name} changed ${lost}, and returned a state without that change: ${ADVICE}`);
  }

  /** Throws if the object is neither a state nor, as far as can be told, returned in passing. */
  #isState(result: Struct, state: unknown): boolean {
    synchronous(result, this.name);
    const { writesState, assignsInPassing, returnsLiteral } = this.#analysis;
    if (assignsInPassing || has(state, result)) return false;
    // `state.lines.pop()` gives a line, which could pass for a state whose fields are all optional.
    const isPassing = writesState && !returnsLiteral;
    const isStruct = Object.prototype.toString.call(result) === "[object Object]";
    const { fields, required } = this.#layoutOf(result);
    const unknown = isStruct && fields ? Object.keys(result).find((key) => !Object.hasOwn(fields, key)) : undefined;
    const missing = required.find((field) => !fields || result[field] === undefined);
    if (isStruct && unknown === undefined && missing === undefined) return !isPassing || required.length > 0;
    if (isPassing || Object.values(state as Struct).some((field) => has(field, result))) return false;
    const problem = !isStruct
      ? `${show(result)}, which is not a state`
      : unknown === undefined
        ? `a state without ${fields ? "its" : "a valid"} field ${missing as string}`
        : `an object with ${unknown}, which is not a field of the state`;
    throw new TypeError(`evolve.${this.name} returned ${problem}: ${ADVICE}`);
  }

  #check(result: unknown, state: unknown, before: unknown): void {
    const { writes, passesOn, rebinds, discards, onlyComputes } = this.#analysis;
    if (before === undefined && !onlyComputes) return;
    // A helper that sets a field to the value it has already returns that value, or whether it did anything.
    const isEcho = passesOn && (typeof result === "boolean" || typeof result === "object" || has(state, result));
    const isValue = result !== undefined && result !== null && result !== state && !isEcho;
    let problem = discards ? "computes a value and does not store it" : undefined;
    if (rebinds !== undefined) problem = `assigns to its variable ${rebinds}, which changes no state`;
    else if (isValue && !writes)
      problem = `returned ${typeof result === "object" ? "a part of the state" : `a ${typeof result}`} and changed nothing`;
    if (problem === undefined) return;
    const message = `evolve.${this.name} ${problem}: ${ADVICE}`;
    const isComputed = isValue && /^(?:number|string|bigint)$/.test(typeof result) && !has(state, result);
    if (onlyComputes && (rebinds !== undefined || isComputed)) throw new TypeError(message);
    if (before !== undefined && changeIn(state, before) === undefined) this.slip(message);
  }
}

const isKey = (value: unknown): boolean => typeof value === "string" || typeof value === "number";

/** Whether an object or a list has that value. */
const has = (owner: unknown, value: unknown): boolean =>
  typeof owner === "object" && owner !== null && (Array.isArray(owner) ? owner : Object.values(owner)).includes(value);
