// Notices that a variable which a step's function uses has changed between the call of `step` and the step's first
// attempt. That happens in a loop over a `var`, where every step then gets the last item.
//
// Reading a closure is slow, so only the first few steps with each source text are checked, and the first few times
// that several of them are pending at once.
import { Closures } from "./closures.js";
import { tokensOf, usesOf } from "./source.js";
import type { StepFunction } from "./step.js";

interface Source {
  /** The paths that the function reads and does not itself assign, such as ["line", "sku"]. */
  readonly paths: string[][];
  readonly wantsContext: boolean;
  /** How many more checks are made of a step that is pending alone, and of one that has twins. */
  alone: number;
  together: number;
}

interface Watched {
  readonly step: StepFunction;
  readonly source: Source;
  readonly before: unknown[] | undefined;
}

interface Finding {
  message: string;
  /**
   * True if steps with options were started with different values, and would all run with the same ones. A step without
   * options has no `args`, and an older program may mean it to use the last value.
   */
  halts: boolean;
}

const CHECKS = 3;
const SOURCES_MAX = 10_000;
const sources = new Map<string, Source>();

function sourceOf({ run }: StepFunction): Source | undefined {
  const text = Function.prototype.toString.call(run);
  if (!sources.has(text) && sources.size < SOURCES_MAX) {
    const uses = usesOf(tokensOf(text)).filter(({ shadowed }) => !shadowed);
    const assigned = uses.filter(({ action }) => action === "assign").map(({ path }) => path[0]);
    const paths = uses.map(({ path }) => path).filter(([name]) => !assigned.includes(name));
    // These functions may differ in what their closures do not show.
    const isOpaque = /\bthis\b|\[native code\]/.test(text);
    const checks = isOpaque || paths.length === 0 ? 0 : CHECKS;
    const wantsContext = /^(?:async\s*)?\(\s*\{[^}]*\b(?:key|attempt|signal)\b/.test(text);
    sources.set(text, { paths, wantsContext, alone: checks, together: checks });
  }
  return sources.get(text);
}

/** Returns the current value at each path, without calling getters. */
function valuesOf({ run }: StepFunction, { paths }: Source): unknown[] | undefined {
  const scopes = Closures.scopesOf(run);
  if (!scopes) return undefined;
  return paths.map((path) => {
    let value: unknown = scopes.find((scope) => Object.hasOwn(scope, path[0]));
    for (const key of path) {
      const property = Object(value) === value ? Object.getOwnPropertyDescriptor(value, key) : undefined;
      if (!property || !("value" in property)) return key === path[0] ? undefined : value;
      value = property.value;
    }
    return value;
  });
}

const differenceOf = (one: unknown[], other: unknown[]): number =>
  one.findIndex((item, i) => !Object.is(item, other[i]));

/** @internal The steps of one run that have not had an attempt yet. */
export class Captures {
  #watched: Watched[] = [];

  /** Call it when a step is started. Returns a warning about its function, if there is one. */
  add(step: StepFunction): string | undefined {
    const source = sourceOf(step);
    if (!source) return undefined;
    const twins = this.#watched.filter((one) => one.source === source).length;
    const isChecked = twins === 0 ? source.alone > 0 : twins < CHECKS && source.together > 0;
    if (isChecked && twins === 0) source.alone--;
    if (isChecked || twins === 0)
      this.#watched.push({ step, source, before: isChecked ? valuesOf(step, source) : undefined });
    if (!source.wantsContext || step.hasOptions) return undefined;
    return `step "${step.name}" has no options, so its function gets only the key; add {} to get { key, attempt, signal }`;
  }

  /** Call it when a step has its outcome. In a replay it has had no attempt, and its variables may now change. */
  remove(step: StepFunction): void {
    this.#watched = this.#watched.filter((one) => one.step !== step);
  }

  /** Call it before an attempt. It checks all steps that were added since the last call. */
  check(): Finding | undefined {
    const watched = this.#watched;
    this.#watched = [];
    let finding: Finding | undefined;
    for (const source of new Set(watched.map((one) => one.source))) {
      const found = Captures.#check(watched.filter((one) => one.source === source));
      if (found?.halts) return found;
      finding ??= found;
    }
    return finding;
  }

  static #check(twins: Watched[]): Finding | undefined {
    if (twins.every(({ before }) => !before)) return undefined;
    const [{ source, step }] = twins;
    const now = twins.map((one) => valuesOf(one.step, source) ?? []);
    const changed = Math.max(...twins.map(({ before }, i) => (before ? differenceOf(before, now[i]) : -1)));
    const other = twins.at(1)?.step;
    const areAlike = other && other.run !== step.run && !step.digest && differenceOf(now[0], now[1]) < 0;
    const advice = 'declare it with "const" inside the loop, or pass its value in the option "args"';
    const name = source.paths[changed]?.join(".");
    if (other && areAlike && name) {
      const steps = `the steps "${step.name}" and "${other.name}"`;
      // A halt uses up no check, so that each replay halts too.
      if (!step.hasOptions) source.together--;
      else if (twins[0].before) source.alone++;
      return { message: `${steps} would both run with the last value of ${name}; ${advice}`, halts: step.hasOptions };
    }
    if (other) source.together--;
    const message = name
      ? `step "${step.name}" uses ${name}, which has changed since the step was started; ${advice}`
      : other && areAlike
        ? `the steps "${step.name}" and "${other.name}" run with the same values; if a loop has a variable, ${advice}`
        : undefined;
    return message ? { message, halts: false } : undefined;
  }
}
