// Deals with what the JSON of a state leaves out.
//
// If the state holds one object in several places, its snapshot has a second line with pairs of paths: a further place,
// and the first one. Older packages cannot parse that line, and replay the events instead.
import { changeIn } from "./state-copy.js";

type Struct = Record<string, unknown>;
type Path = string[];

const SEPARATOR = "\n\0";

const isObject = (value: unknown): value is Struct => typeof value === "object" && value !== null;

/** Goes by name, because Jest gives a program other built-in classes than those of Node.js. */
function classOf(value: Struct, exact: boolean): string {
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (!prototype) return exact ? "none" : "Object";
  return Object.hasOwn(prototype, "constructor") ? prototype.constructor.name : "";
}

/**
 * Returns the path of a difference between two values, or undefined. Classes count. Without `exact`, it allows what the
 * declared types leave open: the order of fields, a missing field for an undefined one, and 0 for -0.
 */
export function difference(a: unknown, b: unknown, exact: boolean): string | undefined {
  if (!isObject(a) || !isObject(b)) return Object.is(a, b) || (!exact && a === b) ? undefined : "";
  if (classOf(a, exact) !== classOf(b, exact)) return "";
  if (classOf(a, exact) === "Date") return Number(a) === Number(b) ? undefined : "";
  const [keys, others] = [Object.keys(a), Object.keys(b)];
  const hasSameKeys = keys.length === others.length && keys.every((key, i) => key === others[i]);
  if (exact && !hasSameKeys) return "";
  for (const key of hasSameKeys ? keys : new Set([...keys, ...others])) {
    const path = difference(a[key], b[key], exact);
    if (path !== undefined) return `.${key}${path}`;
  }
  return undefined;
}

export const describeChange = (path: string): string =>
  `state${path} would come back changed, so each load replays the events; ` +
  "look for an instance of a class, or a cleared field that has a default";

/** Returns what follows the state's JSON in its snapshot. */
export function describeShared(state: unknown): string {
  const firsts = new Map<Struct, Path>(isObject(state) ? [[state, []]] : []);
  const links: Path[][] = [];
  for (const [owner, path] of firsts) {
    if (ArrayBuffer.isView(owner) || (Array.isArray(owner) && !owner.some(isObject))) continue;
    for (const key of Object.keys(owner)) {
      const part = owner[key];
      if (!isObject(part)) continue;
      const first = firsts.get(part);
      if (first) links.push([[...path, key], first]);
      else firsts.set(part, [...path, key]);
    }
  }
  return links.length > 0 ? SEPARATOR + JSON.stringify(links) : "";
}

function follow(from: unknown, path: Path): Struct {
  return path.reduce((owner, key) => {
    const part = Object.hasOwn(owner, key) ? owner[key] : undefined;
    if (!isObject(part)) throw new TypeError(`the field ${path[0]} has lost an object that is in two places`);
    return part;
  }, from as Struct);
}

/** Returns the state of a snapshot. Throws if the places of one object do not read it alike. */
export function restore(snapshot: string, parse: (text: string) => unknown): unknown {
  const [text, links] = snapshot.split(SEPARATOR);
  const state = parse(text);
  for (const [path, first] of links ? (JSON.parse(links) as Path[][]) : []) {
    const value = follow(state, first);
    if (changeIn(follow(state, path), value) !== undefined)
      throw new TypeError(`the fields ${first[0]} and ${path[0]} share an object, but their types differ`);
    Object.defineProperty(follow(state, path.slice(0, -1)), path[path.length - 1], { value });
  }
  return state;
}
