// Hashes functions together with the helpers, constants and classes that they reach, to detect changes of that code.
//
// A digest is the same in every process and directory, and ignores comments and formatting. It leaves out library
// internals, variables that the code itself changes, and times, host names and random values, which would make each
// worker a release of its own. The program's source files stand for such a value in `digestOfState`, and for all outer
// variables if the runtime hides closures.
import { createHash } from "node:crypto";
import { existsSync, readFileSync, readdirSync, statSync } from "node:fs";
import { hostname } from "node:os";
import { dirname, join, resolve } from "node:path";
import { DIGESTED } from "./brand.js";
import { Closures, type Hidden } from "./closures.js";
import { unlessThrows } from "./log.js";
import { tagOf } from "./schema.js";
import { type Use, tokensOf, usesOf } from "./source.js";

const MUTATORS = new Set(["push", "pop", "shift", "unshift", "splice", "set", "add", "delete", "clear"]);
const COLLECTION = /^(?:Array|(?:Weak)?(?:Map|Set))$/;
const VOLATILE =
  /(?<![\w$])([\w$]{3,})\s*[=:](?![=>])(?:(?!=>)[^;,\n{]|(?<=\$)\{){0,80}?(?:Date\.now\(|new Date\(\)|\.pid\b|\b(?:hostname|hrtime|performance\.now|random(?:UUID|Bytes|Int)?|nanoid|uuid(?:v4)?)\)?\()/g;
/** Stands for every key of an object. */
const ALL = Symbol("all");
const FILES_MAX = 5000;
const OBJECTS_MAX = 100_000;

const isObject = (value: unknown): value is object => Object(value) === value;
const isData = (value: unknown): value is object =>
  /^(?:Array|Date|Map|Set)$/.test(tagOf(value)) ||
  (tagOf(value) === "Object" &&
    value !== globalThis &&
    !Object.getPrototypeOf(Object.getPrototypeOf(value) ?? Object.prototype));
const textOf = (value: object): string => Function.prototype.toString.call(value);
/** Debian installs libraries in /usr/share/nodejs. */
const packageOf = (url: string): string =>
  /^node:|^.*(?:node_modules|\/usr\/share\/nodejs)[\\/](?:@[^\\/]+[\\/])?[^\\/]+/.exec(url)?.[0] ?? "";

/** Where a use leads. `owner` has `key`; the owner of a variable is a text that stands for its scope. */
interface Reference {
  use: Use;
  owner: unknown;
  key: string;
  value: unknown;
  /** The members of the path that were not followed. */
  rest: string[];
}

let programDigest: string | undefined;

/** Hashes the source files in the package of the main module, and the label of the release. */
function digestProgram(): string {
  const hash = createHash("sha256").update(process.env.TROUPE_RELEASE ?? "");
  try {
    const main = resolve(process.argv[1]);
    let root = dirname(main);
    while (!existsSync(join(root, "package.json")) && root !== dirname(root)) root = dirname(root);
    const paths = [main, root === dirname(root) ? dirname(main) : root];
    for (let at = 0; at < paths.length && at < FILES_MAX; at++) {
      const path = paths[at];
      if (statSync(path, { throwIfNoEntry: at === 0 })?.isDirectory()) {
        const names = readdirSync(path).filter((name) => !/^(?:\.|node_modules$)/.test(name));
        paths.push(...names.sort().map((name) => join(path, name)));
      } else if (at === 0 || /\.(?:[cm]?[jt]sx?|json)$/.test(path)) hash.update(readFileSync(path));
    }
    if (paths.length <= FILES_MAX) return hash.digest("hex");
  } catch {
    // What cannot be read may have changed.
  }
  return String(Math.random());
}

/** The code that some values reach. */
export class Code {
  readonly #closures = Closures.open();
  readonly #hidden = new Map<object, Hidden>();
  readonly #functions = new Map<object, { text: string; references: Reference[] }>();
  /** The keys that the code writes, by their owner. */
  readonly #written = new Map<unknown, Set<string | symbol>>();
  /** The packages that are not libraries. */
  readonly #own = new Set([""]);
  #files: { url: string; text: string; volatile: Set<string> }[] | undefined;
  #hasGuessed = false;

  private constructor() {}

  /** `roots` are the values that `use` will digest; the functions among them are the program's own. */
  static of<T>(roots: readonly unknown[], use: (code: Code) => T): T {
    const code = new Code();
    try {
      const functions = roots.filter((root) => typeof root === "function") as object[];
      const packages = functions.map((root) => packageOf(code.#look(root).url ?? ""));
      // The program itself may be installed in node_modules.
      if (!packages.includes("")) for (const name of packages) if (name !== "node:") code.#own.add(name);
      code.digest(...roots); // Finds what is written.
      return use(code);
    } finally {
      code.#closures?.close();
    }
  }

  /** 32 hexadecimal digits. */
  digest(...values: unknown[]): string {
    const hash = createHash("sha256");
    const numbers = new Map<object, number>([[values, 0]]);
    const name = (value: unknown): string => {
      if (!isObject(value)) return typeof value === "string" ? JSON.stringify(value) : typeof value + String(value);
      if (!numbers.has(value)) numbers.set(value, numbers.size);
      return `#${numbers.get(value) as number}`;
    };
    for (const value of numbers.keys()) hash.update(`${this.#partsOf(value).map(name).join()}\n`);
    return hash.digest("hex").slice(0, 32);
  }

  /** For code that computes a state. A value that was taken for one of this process may be a constant after all. */
  digestOfState(...values: unknown[]): string {
    this.#hasGuessed = false;
    const reached = this.digest(...values);
    return this.#hasGuessed ? this.digest(reached, ...(this.#files ?? []).map(({ text }) => text).sort()) : reached;
  }

  /** The outer variables that the code both changes and reads. */
  get sharedVariables(): string[] {
    const reads = [...this.#functions.values()]
      .flatMap(({ references }) => references)
      .filter((reference) => !reference.use.shadowed && !(reference.use.statement && this.#writeOf(reference)));
    const shared = reads.filter(({ owner, key, value }) => this.#isWritten(owner, key) || this.#written.has(value));
    return [...new Set(shared.map(({ use }) => use.path[0]))];
  }

  /** The lists, dates and plain objects outside a function that it or its helpers may hand on. */
  objectsOf(root: object): Set<unknown> {
    const functions = new Set([root]);
    const objects = new Set<unknown>();
    const add = (value: unknown): void => {
      if (this.#isOwn(value)) functions.add(value as object);
      else if (isData(value) && !objects.has(value) && objects.size < OBJECTS_MAX) {
        objects.add(value);
        addItems(value);
      }
    };
    const addItems = (value: object): void => {
      const items =
        value instanceof Map ? [...value.values()] : Object.keys(value).map((key) => propertyOf(value, key)?.value);
      items.forEach(add);
    };
    for (const one of functions) {
      for (const { use, value, rest } of this.#read(one).references) {
        if (typeof value === "function" || (use.action === "read" && rest.length === 0)) add(value);
        else if (isData(value)) addItems(value);
      }
    }
    return objects;
  }

  #look(value: object): Hidden {
    let hidden = this.#hidden.get(value);
    if (!hidden)
      this.#hidden.set(value, (hidden = this.#closures?.hidden(value) ?? { url: "", scopes: [], values: [] }));
    return hidden;
  }

  #isOwn(value: unknown): boolean {
    if (typeof value !== "function" || /\{\s*\[native code\]\s*\}$/.test(textOf(value))) return false;
    return this.#own.has(packageOf(this.#look(value).url ?? "node:"));
  }

  #isWritten(owner: unknown, key: string | symbol): boolean {
    return this.#written.get(owner)?.has(key) ?? false;
  }

  /** Guesses whether a value comes from the clock, the host or a random source. `url` is the file that reads it. */
  #isVolatile(key: string | symbol, value: unknown, url?: string): boolean {
    const time = tagOf(value) === "Date" ? (value as Date).getTime() : value;
    if (typeof time === "number" && time >= performance.timeOrigin - 1000 && time <= Date.now()) return true;
    if (typeof time === "number" && time > 1e9 && time % 60_000 === 0) return false; // A clock is hardly ever so round.
    const text = typeof time === "string" || typeof time === "number" || typeof time === "bigint" ? String(time) : "";
    const isOdd = text.length >= 10 || text.includes(String(process.pid)) || text.includes(hostname());
    if (typeof key !== "string" || !(isOdd || ArrayBuffer.isView(value))) return false;
    this.#files ??= (this.#closures?.sources((one) => this.#own.has(packageOf(one))) ?? []).map(([url, text]) => {
      return { url, text, volatile: new Set(Array.from(text.matchAll(VOLATILE), (match) => match[1])) };
    });
    // Other files have no say about a constant of the reader's own file, unless it is a copy: `const id = config.id`.
    const home = this.#files.find((file) => file.url === url);
    const declaration = new RegExp(`const ${RegExp.escape(key)} += `); // Node.js puts spaces in the place of a type.
    const isOwn = home?.text.split(declaration, 2).at(1)?.split(/[;\n]/, 1)[0].includes(key) === false;
    if (!this.#files.some((file) => (!isOwn || file === home) && file.volatile.has(key))) return false;
    if (text.length >= 10 && text !== hostname() && this.#files.some((file) => file.text.includes(text))) return false;
    return (this.#hasGuessed = true);
  }

  #partsOf(value: object): unknown[] {
    if (value === globalThis || value === process || value === process.env) return ["global"];
    if (typeof value === "function") return this.#partsOfFunction(value);
    if (DIGESTED in value) return [(value as Record<symbol, unknown>)[DIGESTED]];
    const tag = tagOf(value);
    if (this.#isWritten(value, ALL)) return [tag];
    if (tag === "Date" || tag === "RegExp") return [tag, String((value as Date).valueOf())];
    if (ArrayBuffer.isView(value))
      return [tag, new Uint8Array(value.buffer, value.byteOffset, value.byteLength).join()];
    if (Array.isArray(value)) return [tag, ...(value as unknown[])];
    if (tag === "Map" || tag === "Set") return [tag, ...(value as Set<unknown>)];
    const prototype = Object.getPrototypeOf(value) as object | null;
    if (!prototype || !Object.getPrototypeOf(prototype)) return this.#propertiesOf(value);
    const { constructor } = prototype;
    if (this.#isOwn(constructor)) return [constructor, ...this.#propertiesOf(value), ...this.#look(value).values];
    if (!Object.hasOwn(prototype, "constructor") && constructor === Object)
      return [prototype, ...this.#propertiesOf(value)];
    // Of a library's objects only values count, such as a decimal number; not a logger or a connection.
    try {
      const { toJSON, resolvedOptions } = value as Record<string, (() => unknown) | undefined>;
      return [tag, JSON.stringify((toJSON ?? resolvedOptions)?.call(value))];
    } catch {
      return [tag];
    }
  }

  #propertiesOf(value: object, except: readonly (string | symbol)[] = []): unknown[] {
    return Reflect.ownKeys(value).flatMap((key) => {
      if (except.includes(key) || this.#isWritten(value, key)) return [];
      const { value: item, get } = propertyOf(value, key) ?? {};
      return this.#isVolatile(key, item) ? [] : [key, get ?? item];
    });
  }

  #partsOfFunction(value: object): unknown[] {
    const { text, references } = this.#read(value);
    if (!this.#isOwn(value)) {
      // A library's function may wrap one of the program's, as `memoize(helper)` does.
      const wrapped = references.map((reference) => reference.value).filter((item) => this.#isOwn(item));
      return [(value as { name?: unknown }).name, ...wrapped, ...this.#look(value).values];
    }
    const parts: unknown[] = [text, Object.getPrototypeOf(value), ...this.#look(value).values];
    for (const reference of references) {
      const { owner, key, value: item } = reference;
      const write = this.#writeOf(reference);
      if (write) this.#written.set(write.owner, (this.#written.get(write.owner) ?? new Set()).add(write.key));
      const url = typeof owner === "string" ? this.#look(value).url : undefined;
      if (!this.#isWritten(owner, key) && !this.#isVolatile(key, item, url)) parts.push(key, item);
    }
    const { prototype } = value as { prototype?: unknown };
    if (isObject(prototype)) parts.push(...this.#propertiesOf(prototype, ["constructor"]));
    return [...parts, ...this.#propertiesOf(value, ["name", "length", "prototype", "arguments", "caller"])];
  }

  #writeOf({ use, owner, key, value, rest }: Reference): { owner: unknown; key: string | symbol } | undefined {
    if (use.shadowed) return undefined;
    if (use.action === "assign" && rest.length === 0) return { owner, key };
    if (!isObject(value)) return undefined;
    if (use.action === "assign" && !Array.isArray(value)) return { owner: value, key: rest[0] };
    const mutates =
      use.action === "call" && rest.length === 1 && MUTATORS.has(rest[0]) && COLLECTION.test(tagOf(value));
    return mutates || use.action === "index" || use.action === "assign" ? { owner: value, key: ALL } : undefined;
  }

  #read(value: object): { text: string; references: Reference[] } {
    let read = this.#functions.get(value);
    if (read) return read;
    const tokens = tokensOf(textOf(value));
    const { url, scopes } = this.#look(value);
    // The inspector shows a scope as a new object each time, so it is known by its file and its variables.
    const owners = scopes.map((scope) => `${url ?? ""} ${Object.keys(scope).join()}`);
    const references = (url === undefined ? [] : usesOf(tokens)).flatMap((use): Reference[] => {
      const [key, ...rest] = use.path;
      const scope = scopes.find((variables) => Object.hasOwn(variables, key));
      if (scope)
        return [follow({ use, owner: owners[scopes.indexOf(scope)], key, value: propertyOf(scope, key)?.value, rest })];
      if (key in globalThis) {
        const global = key === "process" ? process : propertyOf(globalThis, key)?.value;
        const reference = follow({ use, owner: globalThis, key, value: global, rest });
        // What the runtime itself defines differs between its versions; its objects are not enumerable.
        const name = global === globalThis ? rest[0] : key;
        const isOurs = Object.prototype.propertyIsEnumerable.call(globalThis, name) && name !== "process";
        return reference.owner === process.env || isOurs ? [reference] : [];
      }
      if (this.#closures || use.shadowed) return [];
      return [{ use: { ...use, action: "read" }, owner: url, key, value: (programDigest ??= digestProgram()), rest }];
    });
    this.#functions.set(value, (read = { text: tokens.join(" "), references }));
    return read;
  }
}

/** Undefined too for an export that is not initialized yet. */
function propertyOf(owner: object, key: string | symbol): { value?: unknown; get?: unknown } | undefined {
  return unlessThrows(() => Object.getOwnPropertyDescriptor(owner, key));
}

/** Goes along a path as far as it can, so that `helpers.fee` does not depend on the other helpers. */
function follow(reference: Reference): Reference {
  const { value: owner, rest } = reference;
  if (rest.length === 0 || !isObject(owner) || Array.isArray(owner) || DIGESTED in owner) return reference;
  const property = propertyOf(owner, rest[0]) ?? (owner === process.env ? {} : undefined);
  const value = property?.get ?? property?.value;
  // A method needs its whole object, and a member of a class may be private or inherited.
  if (!property || (typeof value === "function" && /\b(?:this|super)\b|#/.test(textOf(value)) && !isModule(owner)))
    return reference;
  return follow({ use: reference.use, owner, key: rest[0], value, rest: rest.slice(1) });
}

const isModule = (value: object): boolean => tagOf(value) === "Module" || "__esModule" in value;

/** A digest of functions and other values, with all that they reach: 32 hexadecimal digits. */
export function digest(...values: unknown[]): string {
  return Code.of(values, (code) => code.digest(...values));
}
