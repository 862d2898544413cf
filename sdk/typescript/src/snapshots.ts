// Keeps an object that a state holds in several places one object across a snapshot, which JSON would not.
//
// Such a snapshot has a second line, with pairs of paths: a further place of an object, and its first one. Older
// packages cannot parse that, and replay the events instead.

type Struct = Record<string, unknown>;
type Path = string[];

const SEPARATOR = "\n\0";

const isObject = (value: unknown): value is Struct => typeof value === "object" && value !== null;

/** Returns what follows the state's JSON in its snapshot. */
export function describeAliases(state: unknown): string {
  const firsts = new Map<Struct, Path>(isObject(state) ? [[state, []]] : []);
  const links: Path[][] = [];
  for (const [owner, path] of firsts) {
    if (ArrayBuffer.isView(owner) || (Array.isArray(owner) && !owner.some(isObject))) continue;
    for (const key of Object.keys(owner)) {
      const part = (owner as Struct)[key];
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
    if (Object.keys(follow(state, path)).length !== Object.keys(value).length)
      throw new TypeError(`the fields ${first[0]} and ${path[0]} share an object, but their types differ`);
    Object.defineProperty(follow(state, path.slice(0, -1)), path[path.length - 1], { value });
  }
  return state;
}
