// Abortable sleeps and waits, and the backoff between retries.

const listeners = new WeakMap<AbortSignal, Set<() => void>>();

/** Returns how to stop listening. Thousands of calls may share a signal, which is slow with as many listeners. */
export function onAbort(signal: AbortSignal, listener: () => void): () => void {
  const all = listeners.get(signal) ?? new Set();
  if (!listeners.has(signal)) {
    listeners.set(signal, all);
    signal.addEventListener("abort", () => all.forEach((one) => one()));
  }
  all.add(listener);
  if (signal.aborted) void Promise.resolve().then(listener);
  return () => all.delete(listener);
}

/** Sleeps for `ms`. If the signal is aborted, it resolves early and does not reject. */
export function pause(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(end, ms);
    const unlisten = signal && onAbort(signal, end);
    function end(): void {
      clearTimeout(timer);
      unlisten?.();
      resolve();
    }
  });
}

/** Waits for a promise that never rejects, but no longer than `ms` or the signal. */
export async function atMost(promise: Promise<unknown>, ms: number, signal?: AbortSignal): Promise<void> {
  const over = new AbortController();
  const unlisten = signal && onAbort(signal, () => over.abort());
  await Promise.race([promise, pause(ms, over.signal)]);
  over.abort();
  unlisten?.();
}

/** 10 ms, doubling, with some randomness. */
export function backoffMs(failures: number, mostMs = 500): number {
  return Math.ceil(Math.min(10 * 2 ** failures, mostMs) * (0.5 + Math.random() / 2));
}
