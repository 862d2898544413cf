// Follows the asynchronous code that a handler or a step starts, so that a run knows its branches: which code calls its
// tools, which of its promises are still pending, and which have rejected without anybody awaiting them.
import { AsyncLocalStorage } from "node:async_hooks";
import * as v8 from "node:v8";

/** @internal What a run learns about the code that runs for it. */
export interface Scope {
  /**
   * If present, collects the pending promises that the code has created, and says of each whether anything awaits it.
   * It stays empty on runtimes without promise hooks.
   */
  readonly promises?: Map<object, boolean> | undefined;
  /** Called when the last of `promises` has settled. */
  drained?(): void;
  /** Called in place of the process's event "unhandledRejection". */
  unhandled(promise: object, error: unknown): void;
  /** Called if such a promise is awaited after all. */
  handled?(promise: object): void;
  /** Called if a branch rejects after it has lost a race, which ignores that. */
  swallowed?(error: unknown): void;
  /** Called if a branch resolves with a value after it has lost a race. */
  ignored?(branch: object): void;
  /** Called if a branch wins a race, which need not be its first. */
  won?(branch: object): void;
}

const OWNER = Symbol("troupe.scope");
type Owned = { [OWNER]?: Scope | undefined };

const storage = new AsyncLocalStorage<Scope | undefined>();
/** The errors that runs have thrown into their handlers. Not every runtime knows the scope of an unhandled rejection. */
const thrown = new WeakMap<object, Scope>();
const claimed = new WeakMap<object, Scope>();
let interceptor: unknown;
let users = 0;
let unwatch: (() => void) | undefined;

/** @internal The promise of an operation. It notices whether the handler ever awaits it. */
export class Awaitable<T> extends Promise<T> {
  isAwaited = false;
  /** False if only races have awaited it, and it has won none of them. */
  isHeard = false;
}
// `await`, `then` and the combinators all read `constructor`. They then treat the object as a plain promise.
void Object.defineProperty(Awaitable.prototype, "constructor", {
  get(this: Awaitable<unknown>) {
    this.isAwaited = this.isHeard = true;
    return Promise;
  },
});

/** Returns the function that removes the hooks. */
function watchPromises(): unknown {
  return (v8 as Partial<typeof v8>).promiseHooks?.createHook({
    init(promise: Promise<unknown> & Owned, parent?: Promise<unknown> & Owned) {
      parent?.[OWNER]?.promises?.set(parent, true);
      const scope = parent ? undefined : storage.getStore();
      if (!scope?.promises || promise instanceof Awaitable) return;
      promise[OWNER] = scope;
      scope.promises.set(promise, false);
    },
    settled(promise: Promise<unknown> & Owned) {
      const scope = promise[OWNER];
      if (!scope?.promises) return;
      promise[OWNER] = undefined;
      if (scope.promises.delete(promise) && scope.promises.size === 0) scope.drained?.();
    },
  });
}

function claim(error: unknown, promise: object): boolean {
  const scope = storage.getStore() ?? thrown.get(error as object);
  if (!scope) return false;
  claimed.set(promise, scope);
  scope.unhandled(promise, error);
  return true;
}

function unclaim(promise: object): boolean {
  claimed.get(promise)?.handled?.(promise);
  return claimed.delete(promise);
}

/**
 * Takes the rejections of runs before the process's listeners get them. A listener of ours would not do: the program's
 * own listener may exit, and any listener turns off the default for all other rejections.
 */
function intercept(): void {
  const host = process as unknown as { emit: (event: unknown, ...args: never[]) => boolean };
  const { emit } = host;
  interceptor = host.emit = function (this: unknown, event, ...args) {
    if (event === "unhandledRejection" && claim(args[0], args[1])) return true;
    if (event === "rejectionHandled" && unclaim(args[0])) return true;
    return emit.call(this, event, ...args);
  };
}

/** Bun and Deno emit these events only if they have listeners, and Bun does not go through `process.emit`. */
function listen(): void {
  process.on("rejectionHandled", unclaim);
  process.on("unhandledRejection", (error: unknown, promise: object) => {
    if (!claim(error, promise) && process.listenerCount("unhandledRejection") === 1) throw error;
  });
}

/**
 * A promise cannot tell that it has lost a race, but a loser must take neither an event nor a cancellation from the
 * handler. So the combinator notes the winner. Outside of runs it is unchanged.
 */
function watchRaces(name: "race" | "any"): void {
  type Combinator = (this: unknown, values: Iterable<unknown>) => Promise<unknown>;
  const host = Promise as unknown as Record<typeof name, Combinator>;
  const original = host[name];
  host[name] = function (values) {
    const scope = storage.getStore();
    const isIterable = typeof (values as Partial<Iterable<unknown>> | undefined)?.[Symbol.iterator] === "function";
    if (!scope?.swallowed || this !== Promise || !isIterable) return original.call(this, values);
    const given = [...values];
    const unheard = given.filter((one): one is Awaitable<unknown> => one instanceof Awaitable && !one.isHeard);
    const members = given.map((one) => Promise.resolve(one));
    let isDecided = false;
    for (const member of members) {
      const settle = (isRejected: boolean, value: unknown): void => {
        if (member instanceof Awaitable) member.isHeard ||= !isDecided;
        else if (!isDecided) scope.won?.(member);
        else if (isRejected) scope.swallowed?.(value);
        else if (value !== undefined) scope.ignored?.(member);
        isDecided ||= !isRejected || name === "race";
      };
      member.then(
        (value) => settle(false, value),
        (error: unknown) => settle(true, error),
      );
    }
    const result = original.call(this, members);
    for (const member of unheard) member.isHeard = false;
    return result;
  };
}

const isNode = !("Bun" in globalThis || "Deno" in globalThis);

/** @internal Scopes work while this call is pending. They cost time for every promise in the process, so not longer. */
export async function withScopes<T>(use: () => Promise<T>): Promise<T> {
  if (users++ === 0 && isNode) unwatch = watchPromises() as typeof unwatch;
  try {
    return await use();
  } finally {
    if (--users === 0) {
      unwatch?.();
      storage.disable();
    }
  }
}

/** @internal Runs a function, and all code that it starts, in a scope. */
export function inScope<T>(scope: Scope, run: () => T): T {
  if (!interceptor && !isNode) listen();
  if (!interceptor) for (const name of ["race", "any"] as const) watchRaces(name);
  // Some libraries wrap `process.emit` too, and later put back what they found.
  if ((process as { emit?: unknown }).emit !== interceptor) intercept();
  return storage.run(scope, run);
}

/** @internal Runs the package's own code, whose promises belong to no handler. */
export const outsideScope = <T>(run: () => T): T => storage.run(undefined, run);

/** @internal */
export const currentScope = (): Scope | undefined => storage.getStore();

/** @internal True if the program has chosen to live with unhandled rejections. */
export const toleratesRejections = (): boolean => process.listenerCount("unhandledRejection") > (isNode ? 0 : 1);

/** @internal Rejects an operation's promise. Its run, not the process, deals with it if nobody awaits it. */
export function rejectIn(scope: Scope, promise: Awaitable<unknown>, reject: (error: unknown) => void, error: unknown) {
  if (typeof error === "object" && error !== null) thrown.set(error, scope);
  const { isAwaited, isHeard } = promise;
  promise.catch(() => undefined);
  void Object.assign(promise, { isAwaited, isHeard });
  reject(error);
}

/** How long all runs of a handler together may wait in vain for promises that it leaves pending. */
const PATIENCE_MS = 2000;
/** The same for a handler that is known to go on after it has returned. */
const KNOWN_PATIENCE_MS = 30_000;
/** A shorter wait is not counted. */
const FREE_WAIT_MS = 100;
/** What is left of the patience with each handler. */
const patience = new WeakMap<object, number>();

/**
 * @internal A wait for the promises that a handler has left pending. Most are harmless, like the timer of a race, and
 * some never settle. So each handler has a budget for waits that end without a further operation.
 */
export class Linger {
  isOver: boolean;
  readonly #sinceMs = performance.now();
  readonly #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(
    private readonly handler: object,
    timedOut: () => void,
  ) {
    const leftMs = patience.get(handler) ?? PATIENCE_MS;
    this.isOver = leftMs <= 0;
    if (this.isOver) return;
    this.#timer = setTimeout(() => {
      this.isOver = true;
      timedOut();
    }, leftMs);
  }

  /** Notes that a branch of the handler has started an operation after the handler had returned. */
  static encourage(handler: object): void {
    patience.set(handler, KNOWN_PATIENCE_MS);
  }

  wasInVain(): void {
    const waitedMs = performance.now() - this.#sinceMs;
    if (this.isOver) patience.set(this.handler, 0);
    else if (waitedMs > FREE_WAIT_MS)
      patience.set(this.handler, (patience.get(this.handler) ?? PATIENCE_MS) - waitedMs);
  }

  stop(): void {
    if (this.#timer) clearTimeout(this.#timer);
  }
}
