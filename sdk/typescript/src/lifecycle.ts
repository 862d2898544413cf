// The state that all workers in one process share: the signal handlers, and the list of the types being served.
import type { Logger } from "./log.js";

interface Running {
  readonly types: readonly string[];
  /** The URLs of its nodes, as one text. */
  readonly nodes: string;
  /** Aborted once the worker was told to stop. It may serve its types a little longer. */
  readonly ending?: AbortSignal;
  /** Until a node has welcomed the worker. Never rejects. */
  starting: Promise<void> | undefined;
}

const SIGNALS = ["SIGINT", "SIGTERM"] as const;
type Signal = (typeof SIGNALS)[number];
const CHECK_MS = 1000;
const CLEAN_UP_MS = 10_000;

/** Global, because a hot reload may load this package again. */
const shared = ((globalThis as Record<symbol, unknown>)[Symbol.for("troupe.workers")] ??= {
  running: new Set(),
  listeners: new Set(),
}) as { running: Set<Running>; listeners: Set<unknown> };

/** Notes that this process serves these types. Returns how to take that back. */
export function register(
  types: readonly string[],
  nodes: string,
  { ready, ending, log }: { ready: Promise<void>; ending: AbortSignal; log: Logger },
): () => void {
  const others = [...shared.running].filter((other) => other.nodes === nodes && !other.ending?.aborted);
  const twice = types.filter((type) => others.some((other) => other.types.includes(type)));
  if (twice.length > 0) {
    log.warn(
      `this process has a worker for ${twice.join(", ")} already, which keeps serving calls with its code; ` +
        'after a hot reload, stop the earlier worker through its "signal"',
    );
  }
  const running: Running = { types, nodes, ending, starting: ready.catch(() => undefined) };
  // Calls that have waited go out first.
  void running.starting?.then(() => setImmediate(() => (running.starting = undefined)));
  shared.running.add(running);
  return () => shared.running.delete(running);
}

/** If a worker of this process is about to serve the type: resolves when it does, or has failed. */
export function startOf(type: string): Promise<void> | undefined {
  for (const { types, starting } of shared.running) if (starting && types.includes(type)) return starting;
  return undefined;
}

/**
 * Raises the signal again if the process outlives its worker: soon if it still listens for connections, else after
 * time to clean up.
 */
function endProcess(signal: Signal): void {
  let waitedMs = 0;
  const timer = setInterval(() => {
    if ((waitedMs += CHECK_MS) < CLEAN_UP_MS && !process.getActiveResourcesInfo().includes("TCPServerWrap")) return;
    clearInterval(timer);
    if (process.listenerCount(signal) === 0) process.kill(process.pid, signal);
  }, CHECK_MS).unref();
}

/**
 * Calls `end` at SIGINT or SIGTERM. The result is to be called when the worker has ended; unless the program handles
 * that signal itself, the process then ends as it would have without a worker.
 */
export function onSignals(end: () => void): () => void {
  let unhandled: Signal | undefined;
  const unlisten = (): void => {
    for (const signal of SIGNALS) process.off(signal, listener);
    shared.listeners.delete(listener);
  };
  function listener(signal: string): void {
    if (process.listeners(signal as Signal).every((other) => shared.listeners.has(other))) unhandled = signal as Signal;
    setImmediate(unlisten);
    end();
  }
  shared.listeners.add(listener);
  // First, so that it still sees the listeners that the program added with `once`.
  for (const signal of SIGNALS) process.prependListener(signal, listener);
  return () => {
    unlisten();
    if (unhandled) endProcess(unhandled);
  };
}
