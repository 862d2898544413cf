// Tells `troupe work` that the worker's event loop runs, and whether the worker is ready (docs/worker-protocol.md).
import { createSocket } from "node:dgram";

const INTERVAL_MS = 250;
/** A node answers a poll within one second. */
const SILENT_MS = 5000;

/** Does nothing unless `troupe work` has started this program. */
export class Heartbeat {
  /** Whether the worker's aggregates, if it has any, have a session. */
  isServing = (): boolean => true;
  /** Sends a heartbeat ahead of its time. */
  send: (() => void) | undefined;
  close: (() => void) | undefined;
  readonly #polledMs: Map<unknown, number>;

  constructor(consumers: readonly unknown[], ending: AbortSignal) {
    this.#polledMs = new Map(consumers.map((one) => [one, -Infinity]));
    const [port, key] = (process.env.TROUPE_HEARTBEAT ?? "").split(":");
    if (!key) return;
    const socket = createSocket("udp4");
    const timer = setInterval(() => this.send?.(), INTERVAL_MS);
    const failed = (error: (Error & { code?: string }) | null): void => {
      // A refusal means that the supervisor is gone, and the kernel has ended only our launcher.
      if (error?.code !== "ECONNREFUSED" || !this.close || ending.aborted) return;
      this.close();
      process.kill(process.pid, "SIGTERM");
    };
    this.close = () => {
      this.send = this.close = undefined;
      clearInterval(timer);
      socket.close();
    };
    socket.on("error", failed).connect(Number(port), "127.0.0.1", () => {
      this.send = () => socket.send(`${key} ${!ending.aborted && this.#isReady() ? "ready" : "live"}`, failed);
    });
  }

  /** Notes that a node has answered this consumer's poll. */
  polled(consumer: unknown): void {
    this.#polledMs.set(consumer, performance.now());
  }

  #isReady(): boolean {
    return this.isServing() && [...this.#polledMs.values()].every((ms) => performance.now() - ms < SILENT_MS);
  }
}
