// Runs the evolve function of one event. The function changes the state in place or returns a whole new state; any
// other value that it returns is the result of an assignment or a call, or a slip.
import type { Context } from "./aggregate.js";
import { type EvolveHabits, evolveHabits } from "./habits.js";
import { type Fields, show } from "./schema.js";
import { changeIn, copyAny, unshare } from "./state-copy.js";

export type Handler = (state: unknown, data: unknown, context: Context) => unknown;
type Struct = Record<string, unknown>;

/** So many events are compared with the state before them, if the text of their function is suspect. */
const WATCHED_EVENTS = 64;
const UNSHARE_BUDGET = 256;
const ADVICE = "change a field, as in state.total += n, or return the whole new state, as in ({ ...state, total })";

export function synchronous(result: unknown, name: string): unknown {
  if (typeof (result as { then?: unknown } | undefined)?.then !== "function") return result;
  if (result instanceof Promise) result.catch(() => undefined); // Else it would end the process.
  throw new TypeError(`${name} returned a promise: the functions of an aggregate are synchronous`);
}

export class Evolver {
  /** The objects outside of the state that the function may put into it. */
  shared: ReadonlySet<unknown> | undefined;
  readonly #habits: EvolveHabits;
  /** The fields that every state has. */
  readonly #required: string[];
  /** The text has nothing that could be a slip. */
  readonly #plain: boolean;
  #watched: number;

  constructor(
    private readonly name: string,
    private readonly handler: Handler,
    private readonly fields: Fields,
    private readonly slip: (message: string) => void,
  ) {
    const { writes, rebinds, discards } = (this.#habits = evolveHabits(handler));
    this.#required = Object.keys(fields).filter((field) => fields[field].form.initial !== undefined);
    this.#plain = writes && rebinds === undefined && !discards;
    this.#watched = this.#plain || handler.length === 0 ? 0 : WATCHED_EVENTS;
  }

  /** Returns the state after the event. `watch` compares it with the state before, however often it has run. */
  run(state: unknown, data: unknown, context: Context, watch: boolean): unknown {
    const { handler } = this;
    const isWatched = !this.#plain && handler.length > 0 && (watch || this.#watched-- > 0);
    const before = isWatched ? copyAny(state, false) : undefined;
    const result = handler(state, data, context);
    if (typeof result === "object" && result !== null && result !== state && this.#isState(result as Struct, state))
      state = { ...result };
    else if (!this.#plain) this.#check(result, state, before);
    if (this.shared) unshare(state, this.shared, UNSHARE_BUDGET);
    return state;
  }

  /** Throws if the object is neither a state nor, as far as can be told, returned in passing. */
  #isState(result: Struct, state: unknown): boolean {
    synchronous(result, this.name);
    const { writes, assignsInPassing } = this.#habits;
    if (assignsInPassing || Object.values(state as Struct).includes(result)) return false;
    const isStruct = Object.prototype.toString.call(result) === "[object Object]";
    const keys = isStruct ? Object.keys(result) : [];
    const unknown = keys.find((key) => !Object.hasOwn(this.fields, key));
    const missing = this.#required.find((field) => result[field] === undefined);
    if (isStruct && unknown === undefined && missing === undefined) return true;
    const resembles = keys.some((key) => Object.hasOwn(this.fields, key));
    // `state.lines.pop()` gives a line. A function that writes something and builds an object means it as the state.
    if (writes && !(resembles && this.#habits.returnsLiteral)) return false;
    const problem = !isStruct
      ? `${show(result)}, which is no state`
      : unknown === undefined
        ? `a state without its field ${missing as string}`
        : `an object with ${unknown}, which is no field of the state`;
    throw new TypeError(`evolve.${this.name} returned ${problem}: ${ADVICE}`);
  }

  #check(result: unknown, state: unknown, before: unknown): void {
    const { writes, rebinds, discards, onlyComputes } = this.#habits;
    const isUnchanged = before !== undefined && changeIn(state, before) === undefined;
    const isValue = result !== undefined && result !== null && result !== state;
    let problem = discards ? "computes a value and does not store it" : undefined;
    if (rebinds !== undefined) problem = `assigns to its variable ${rebinds}, which changes no state`;
    else if (isValue && !writes)
      problem = `returned ${typeof result === "object" ? "a part of the state" : `a ${typeof result}`} and changed nothing`;
    if (problem === undefined) return;
    const isCertain =
      onlyComputes && (rebinds !== undefined || (isValue && /^(?:number|string|bigint)$/.test(typeof result)));
    if (isCertain) throw new TypeError(`evolve.${this.name} ${problem}: ${ADVICE}`);
    if (isUnchanged) this.slip(`evolve.${this.name} ${problem}: ${ADVICE}`);
  }
}
