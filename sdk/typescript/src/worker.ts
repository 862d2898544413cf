import type { Aggregate } from "./aggregate.js";
import { Client, type ClientOptions } from "./client.js";
import { Credentials } from "./credentials.js";
import { helloOf } from "./hello.js";
import { type Logger, standardError } from "./log.js";
import { INT32_MAX, addressOf, addressesOf, bare } from "./options.js";
import { ProcessManager } from "./process.js";
import { runProcess } from "./process-runner.js";
import { Sessions } from "./sessions.js";
import { Budget } from "./states.js";
import { Taker } from "./turns.js";
import { View } from "./view.js";
import { onAbort } from "./wait.js";

export interface WorkOptions extends Pick<ClientOptions, "nodes" | "token" | "ca"> {
  /** What `troupe status` calls it. Default: AGGREGATE@HOST:PID. */
  name?: string | undefined;
  /** How long a node waits for results before it gives the turns to another worker. Default: 3,000; TROUPE_PATIENCE overrides it. */
  patienceMs?: number | undefined;
  /** For states, in MiB by estimate; beyond it those not used lately are dropped. Default: 256. */
  memoryMb?: number | undefined;
  /** Ends the worker. Without one, SIGINT and SIGTERM do. */
  signal?: AbortSignal | undefined;
  /** Default: lines on standard error. */
  log?: Logger | undefined;
}

/** What a worker can run. */
export type Part = Aggregate | ProcessManager | View;

const rehearsalUrl = (): string => bare(process.env.TROUPE_REHEARSAL ?? "");

function checkParts(parts: readonly Part[]): void {
  const seen = new Set<string>();
  if (parts.length === 0) throw new TypeError("work: nothing to run");
  for (const part of parts) {
    const { name } = part;
    if (part instanceof View) continue;
    const kind = part instanceof ProcessManager ? "process manager" : "rules" in part && "aggregate";
    if (!kind) throw new TypeError(`work: ${name} is no aggregate, process manager or projection.into(database)`);
    if (seen.has(kind + name)) throw new TypeError(`work: ${kind} ${name} is there twice`);
    seen.add(kind + name);
  }
}

async function serve(
  aggregates: Aggregate[],
  options: WorkOptions,
  log: Logger,
  signal: AbortSignal,
  fail: (error: unknown) => void,
): Promise<void> {
  if (aggregates.length === 0) return;
  const { memoryMb = 256 } = options;
  const types = new Map(aggregates.map(({ name, rules }) => [name, rules]));
  if (!Number.isFinite(memoryMb) || memoryMb <= 0)
    throw new RangeError(`memoryMb: expected a number above 0, found ${typeof memoryMb} ${memoryMb}`);
  const budget = new Budget(memoryMb * 2 ** 20);
  const hello = helloOf([...types.values()], options);
  const newTaker = (): Taker => new Taker(types, budget, log);
  const served = [...types.keys()].join(", ");
  const rehearsal = rehearsalUrl();
  const seeds = rehearsal ? [addressOf(rehearsal, "TROUPE_REHEARSAL")] : addressesOf(options.nodes);
  const credentials = new Credentials(seeds, rehearsal ? { token: "", ca: "none" } : options);
  await new Sessions({ seeds, credentials, hello, discovers: !rehearsal, served, newTaker, log, signal, fail }).run();
}

/**
 * Runs aggregates, process managers and projections, and resolves when it was told to end and has
 * said goodbye. It outlasts nodes and databases that are away, and rejects if a node refuses its types,
 * or all that were given its token.
 *
 * @example await work([order, stock, fulfilment, orders.into(sqlite(db))])
 */
export async function work(parts: readonly Part[], options: WorkOptions = {}): Promise<void> {
  checkParts(parts);
  const { nodes, token, ca, log = standardError } = options;
  const ending = new AbortController();
  const failures: unknown[] = [];
  const end = (): void => ending.abort();
  const fail = (error: unknown): void => {
    failures.push(error);
    end();
  };
  // Each has a client of its own, so that commands which wait hold up no other.
  const follow = async (part: Part): Promise<void> => {
    if ("rules" in part || rehearsalUrl()) return;
    const client = new Client({ nodes, token, ca, timeoutMs: 10_000 });
    const running =
      part instanceof View ? part.run(client, log, ending.signal) : runProcess(part, client, log, ending.signal);
    await Promise.all([running, client.discover(ending.signal)]).finally(() => client.close());
  };
  const unlisten = options.signal && onAbort(options.signal, end);
  if (!options.signal) process.once("SIGINT", end).once("SIGTERM", end);
  const keepAlive = setInterval(() => undefined, INT32_MAX);
  const aggregates = parts.filter((part): part is Aggregate => "rules" in part);
  const all = [serve(aggregates, options, log, ending.signal, fail), ...parts.map(follow)];
  await Promise.all(all.map((running) => running.catch(fail)));
  clearInterval(keepAlive);
  process.off("SIGINT", end).off("SIGTERM", end);
  unlisten?.();
  if (failures.length > 0) throw failures[0];
}
