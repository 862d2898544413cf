// `startNode`: a throw-away node with a connected worker, for users' tests in any test runner.
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { Client } from "./client.js";
import { DRAIN_MS } from "./consumer.js";
import { Unavailable } from "./errors.js";
import { type Logger, standardError } from "./log.js";
import { checkOptions, strictly } from "./slips.js";
import { type Duration, millisecondsOf } from "./timers.js";
import { type Part, work } from "./worker.js";

/** The options of `startNode`. */
export interface TestNodeOptions {
  /** More options for trouped, such as `["--effects-allow", "127.0.0.1:8000"]`. */
  options?: readonly string[] | undefined;
  /** How long `idle`, and each step of `advance`, may take. Default: 30,000. */
  timeoutMs?: number | undefined;
  /** The worker's logger. Default: warnings and errors go to standard error. */
  log?: Logger | undefined;
}

/** A real node on temporary data, with a worker in this process. */
export interface TestNode extends AsyncDisposable {
  /** The node's RPC address, for clients that the application creates itself. */
  readonly url: string;
  /** The node's HTTP address. */
  readonly http: string;
  readonly client: Client;
  /**
   * Resolves with the node's time when no timer is due, and all process managers, projections and subscriptions have
   * handled all events. After the timeout it rejects, naming what is stuck.
   */
  idle(): Promise<Date>;
  /**
   * Moves the node's clock forward, and resolves with its new time. Each timer and schedule on the way fires at its
   * own time, and the node becomes idle before the clock moves on.
   */
  advance(by: Duration): Promise<Date>;
  /** Stops the worker and the node, and removes the data, as `await using` does. Until then the process stays alive. */
  stop(): Promise<void>;
}

const START_MS = 60_000;
/** For breakpoints. */
const PATIENCE_MS = 3_600_000;
const LOG_CHARS = 2000;

function findTrouped(): string {
  const bundled = join(dirname(fileURLToPath(import.meta.url)), "..", "native", "bin", "trouped");
  return process.env.TROUPED || (existsSync(bundled) ? bundled : "trouped");
}

type Line = { url: string; http: string | null; timeMs: number; error?: string };

/** The process of `trouped --ephemeral`, which responds to each request with one line. */
class Daemon {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #waiting: { resolve: (line: Line) => void; reject: (error: unknown) => void }[] = [];
  readonly #ended: Promise<void>;
  #failure: { error: unknown } | undefined;

  constructor(options: readonly string[]) {
    let [text, log] = ["", ""];
    // In a session of its own, the node outlives a signal to the test's process group, and removes its data.
    const child = (this.#child = spawn(findTrouped(), ["--ephemeral", ...options], { detached: true }));
    child.stdin.on("error", () => undefined); // "close" says why.
    child.stderr.setEncoding("utf8").on("data", (more: string) => (log = (log + more).slice(-LOG_CHARS)));
    child.stdout.setEncoding("utf8").on("data", (more: string) => {
      const lines = (text + more).split("\n");
      text = lines.pop() ?? "";
      for (const line of lines) this.#waiting.shift()?.resolve(JSON.parse(line) as Line);
    });
    child.on("error", ({ message }) => {
      const advice = "install the package for your platform, or set TROUPED to the path of trouped";
      this.fail(new Unavailable(`cannot start a test node (${message}): ${advice}`));
    });
    this.#ended = new Promise((resolve) => child.on("close", () => resolve()));
    void this.#ended.then(() => this.fail(new Unavailable(`the test node has stopped: ${log.trim()}`)));
  }

  /** Rejects all requests from now on. The first error counts. */
  fail(error: unknown): void {
    this.#failure ??= { error };
    for (const { reject } of this.#waiting.splice(0)) reject(this.#failure.error);
  }

  /** Sends the request, if there is one, and resolves with the next line. */
  async ask(request?: object): Promise<Line> {
    if (this.#failure) throw this.#failure.error;
    if (request) this.#child.stdin.write(`${JSON.stringify(request)}\n`);
    const line = await new Promise<Line>((resolve, reject) => this.#waiting.push({ resolve, reject }));
    if (line.error !== undefined) throw new Error(line.error);
    return line;
  }

  stop(): Promise<void> {
    this.#child.kill("SIGTERM");
    return this.#ended;
  }
}

/**
 * Starts a throw-away node, and a worker that serves `parts`. Resolves when the worker is connected.
 *
 * @example await using node = await startNode([order, fulfilment]); await node.advance({ days: 3 });
 */
export async function startNode(parts: readonly Part[], given: TestNodeOptions = {}): Promise<TestNode> {
  strictly(() => checkOptions("startNode", given, ["options", "timeoutMs", "log"]));
  const { options = [], timeoutMs = 30_000, log = { ...standardError, info: () => undefined } } = given;
  const daemon = new Daemon(options);
  const { url, http } = await daemon.ask();
  const connection = { nodes: url, token: "", ca: "none" };
  const client = new Client(connection);
  const ending = new AbortController();
  let working: Promise<void> | undefined;
  let consumers = 0;
  const request = async (advanceMs: number, withinMs: number): Promise<Date> =>
    new Date((await daemon.ask({ advanceMs, timeoutMs: Math.ceil(withinMs), consumers })).timeMs);
  const stop = async (): Promise<void> => {
    ending.abort();
    await working;
    client.close();
    await daemon.stop();
  };
  try {
    if (parts.length !== 0) {
      const times = { patienceMs: PATIENCE_MS, drainMs: DRAIN_MS };
      const worker = work(parts, { ...connection, ...times, log, signal: ending.signal });
      working = worker.catch((error: unknown) => daemon.fail(error));
      await worker.ready;
      consumers = parts.filter((part) => !("rules" in part)).length;
    }
    await request(0, START_MS);
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    url,
    http: http ?? "",
    client,
    idle: () => request(0, timeoutMs),
    advance: async (by) => request(millisecondsOf(by), timeoutMs),
    stop,
    [Symbol.asyncDispose]: stop,
  };
}
