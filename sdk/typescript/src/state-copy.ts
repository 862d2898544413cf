// Copies a state for `decide` and `answer`, so that an accidental mutation cannot reach the real state.
//
// A small state is copied whole. In a large state, long lists and records become proxies that copy items as they are
// read, so the cost of a command depends on what it reads and not on the size of the state.
import { onlyReads } from "./handler-analysis.js";
import { type Form, UNION_TAG } from "./schema.js";

type Struct = Record<string | symbol, unknown>;
/** With `lazy` the copy may have proxies. */
export type Copier = (value: unknown, lazy: boolean) => unknown;

const SHORT_LIST = 16;
const UNSHARE_MAX = 256;
const HANDLER = Symbol("handler");
const INSPECT = Symbol.for("nodejs.util.inspect.custom");
/** Methods that neither change a list nor hand it to a function. */
const SEARCHES = new Set<string | symbol>(["includes", "indexOf", "lastIndexOf", "join", "slice", "at"]);
/** Methods that hand the items to a function, and change nothing themselves. */
const SCANS = new Set<string | symbol>(["some", "every", "find", "findIndex", "filter", "map", "reduce"]);

const isObject = (value: unknown): value is Struct => typeof value === "object" && value !== null;
const isReference = (value: unknown): boolean => Object(value) === value;
const isDate = (value: object): value is Date =>
  value instanceof Date || Object.prototype.toString.call(value) === "[object Date]";

/** The target of the proxy is empty until something other than a read of one item makes it a real copy. */
class LazyCopy implements ProxyHandler<Struct> {
  /** The copies of the items that were read. Undefined once the target is filled. */
  items: Map<string | symbol, unknown> | undefined = new Map();

  constructor(
    readonly source: Struct,
    readonly target: Struct,
    private readonly copyItem: Copier | undefined,
  ) {
    target[INSPECT] = () => this.fill();
  }

  get(target: Struct, key: string | symbol): unknown {
    const { source, items, copyItem } = this;
    if (key === HANDLER) return this;
    if (!items) return target[key];
    const value = source[key];
    if (typeof value === "function" && Array.isArray(source) && key !== "constructor" && key !== "at")
      return (...args: unknown[]) => this.#call(key, args);
    if (!copyItem || !isObject(value)) return value;
    if (!items.has(key)) items.set(key, copyItem(value, true));
    return items.get(key);
  }

  has(target: Struct, key: string | symbol): boolean {
    return key in (this.items ? this.source : target);
  }

  set(_: Struct, key: string | symbol, value: unknown): boolean {
    return Reflect.set(this.fill(), key, value);
  }

  deleteProperty(_: Struct, key: string | symbol): boolean {
    return Reflect.deleteProperty(this.fill(), key);
  }

  defineProperty(_: Struct, key: string | symbol, property: PropertyDescriptor): boolean {
    return Reflect.defineProperty(this.fill(), key, property);
  }

  getOwnPropertyDescriptor(_: Struct, key: string | symbol): PropertyDescriptor | undefined {
    if (!this.items || Array.isArray(this.source)) return Reflect.getOwnPropertyDescriptor(this.fill(), key);
    if (!Object.hasOwn(this.source, key)) return undefined;
    return { value: this.get(this.target, key), writable: true, enumerable: true, configurable: true };
  }

  ownKeys(): (string | symbol)[] {
    return Reflect.ownKeys(this.items && !Array.isArray(this.source) ? this.source : this.fill());
  }

  preventExtensions(): boolean {
    return Reflect.preventExtensions(this.fill());
  }

  fill(): Struct {
    const { source, target, items, copyItem } = this;
    if (!items) return target;
    this.items = undefined;
    Reflect.deleteProperty(target, INSPECT);
    if (Array.isArray(source)) {
      const list = target as unknown as unknown[];
      for (const item of source as unknown[]) list.push(copyItem ? copyItem(item, true) : item);
    } else for (const key in source) put(target, key, copyItem ? copyItem(source[key], true) : source[key]);
    for (const [key, item] of items) put(target, key, item);
    return target;
  }

  /** A method of a list. It runs on the source if that is safe, else on the copy; both are faster than the proxy. */
  #call(key: string | symbol, args: unknown[]): unknown {
    const run = (list: Struct, name = key) => (list[name] as (...args: unknown[]) => unknown)(...args);
    const { source, target, items, copyItem } = this;
    if (items && !copyItem && SEARCHES.has(key)) return run(source);
    if (items && SCANS.has(key) && onlyReads(args[0]) && this.change() === undefined) {
      const item = (i: number) => (i < 0 ? undefined : this.get(target, String(i)));
      // The function may compare items with those that were read before, which are copies.
      const list = items.size === 0 ? source : ([...(source as unknown as unknown[])] as unknown as Struct);
      for (const [at, copy] of items) list[at] = copy;
      if (key === "find") return item(run(list, "findIndex") as number);
      if (key === "filter") return (run(list, "map") as unknown[]).flatMap((isKept, i) => (isKept ? [item(i)] : []));
      const result = run(list);
      if (key === "map" ? !(result as unknown[]).some(isReference) : !isReference(result)) return result;
    }
    return run(this.fill());
  }

  /** The path of an item that was read and then changed. */
  change(): string | undefined {
    for (const [key, item] of this.items ?? [])
      if (changeIn(item, this.source[key]) !== undefined) return `[${String(key)}]`;
    return undefined;
  }
}

function put(target: Struct, key: string | symbol, value: unknown): void {
  if (key !== "__proto__") target[key] = value;
  else Object.defineProperty(target, key, { value, writable: true, enumerable: true, configurable: true });
}

function lazyCopy(source: Struct, target: object, copyItem: Copier | undefined): unknown {
  return new Proxy(target as Struct, new LazyCopy(source, target as Struct, copyItem));
}

function copyItems(value: unknown, lazy: boolean, copyItem: Copier | undefined): unknown {
  if (!isObject(value)) return value;
  if (Array.isArray(value)) {
    if (lazy && value.length > SHORT_LIST) return lazyCopy(value, [], copyItem);
    return copyItem ? value.map((item) => copyItem(item, lazy)) : value.slice();
  }
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (prototype && prototype !== Object.prototype) return copyInstance(value);
  const copy = (prototype ? {} : Object.create(null)) as Struct;
  if (lazy) return lazyCopy(value, copy, copyItem);
  for (const key in value) put(copy, key, copyItem ? copyItem(value[key], false) : value[key]);
  return copy;
}

/** What evolve may have put into the state beside plain data. */
function copyInstance(value: Struct): unknown {
  if (isDate(value)) return new Date(value.getTime());
  if (value instanceof Map) return new Map(copyAny([...value], false) as [unknown, unknown][]);
  if (value instanceof Set) return new Set(copyAny([...value], false) as unknown[]);
  const prototype = Object.getPrototypeOf(value) as object;
  // Private fields and the insides of native objects cannot be copied.
  const source = Function.prototype.toString.call(prototype.constructor);
  if (Object.getPrototypeOf(prototype) && /#\w|\[native code\]/.test(source)) return value;
  const copy = Object.create(prototype) as Struct;
  for (const key of Object.keys(value)) put(copy, key, copyAny(value[key], false));
  return copy;
}

export const copyAny: Copier = (value, lazy) => copyItems(value, lazy, copyAny);

/** Undefined if values of that form cannot be changed. */
export function copierOf(form: Form): Copier | undefined {
  if ("item" in form) {
    const copyItem = copierOf(form.item);
    return (value, lazy) => copyItems(value, lazy, copyItem);
  }
  if (form.kind === "object") {
    const nested = Object.entries(form.fields).flatMap(([name, field]) => {
      const copy = copierOf(field);
      return copy ? [{ name, copy }] : [];
    });
    return (value, lazy) => {
      if (!isObject(value) || value.constructor !== Object) return copyAny(value, false);
      const struct = { ...value };
      for (const { name, copy } of nested) if (struct[name]) struct[name] = copy(struct[name], lazy);
      return struct;
    };
  }
  const union = form[UNION_TAG];
  if (union && "detail" in form) {
    const variants = new Map<unknown, Copier | undefined>(
      union.values.map((value, i) => [value, copierOf((form.detail as Form[])[i])]),
    );
    return (value, lazy) => ((isObject(value) && variants.get(value[union.field])) || copyAny)(value, lazy);
  }
  return form.kind === "any" || ("detail" in form && form.detail === "date") ? copyAny : undefined;
}

/** The path of the first place at which a copy is no longer like its source, such as ".lines[0]"; else undefined. */
export function changeIn(copy: unknown, source: unknown): string | undefined {
  if (copy === source) return undefined;
  if (!isObject(copy) || !isObject(source)) return Object.is(copy, source) ? undefined : "";
  const lazy = copy[HANDLER] as LazyCopy | undefined;
  if (lazy?.items) return lazy.source === source ? lazy.change() : "";
  const filled = lazy?.target ?? copy;
  if (Array.isArray(filled) && Array.isArray(source)) {
    if (filled.length !== source.length) return "";
    for (let i = 0; i < filled.length; i++) {
      const path = changeIn(filled[i], source[i]);
      if (path !== undefined) return `[${i}]${path}`;
    }
    return undefined;
  }
  if (source.constructor !== Object && isDate(source))
    return isDate(filled) && Object.is(filled.getTime(), source.getTime()) ? undefined : "";
  return changeInFields(filled, source);
}

/** `changeIn` for two objects that are no proxies. */
export function changeInFields(copy: Struct, source: Struct): string | undefined {
  let surplus = 0;
  for (const key in copy) {
    const path = copy[key] === source[key] ? undefined : changeIn(copy[key], source[key]);
    if (path !== undefined) return `.${key}${path}`;
    surplus++;
  }
  for (const key in source) if (--surplus < 0) return `.${Object.keys(source).find((one) => !(one in copy)) ?? key}`;
  return undefined;
}

/**
 * Replaces by copies the objects of `shared` that evolve has put into a state, as in `state.lines = EMPTY`: else all
 * entities would have the same one. It looks at the nearest objects. For a large state `recordKeys` are given: it
 * then looks only at those keys of records and long lists, and at the ends of the lists.
 */
export function unshare(state: unknown, shared: ReadonlySet<unknown>, recordKeys: string[] | undefined): void {
  const queue = [state as Struct];
  for (const owner of queue) {
    let keys: (string | number)[];
    if (Array.isArray(owner)) {
      const { length } = owner;
      keys = recordKeys && length > SHORT_LIST ? [0, length - 2, length - 1, ...recordKeys] : [...owner.keys()];
    } else keys = recordKeys && !Object.getPrototypeOf(owner) ? recordKeys : Object.keys(owner);
    for (const key of keys) {
      const value = owner[key];
      if (shared.has(value)) put(owner, String(key), copyAny(value, false));
      else if (isObject(value) && queue.length < UNSHARE_MAX) queue.push(value);
    }
  }
}
