// `work`, which runs a worker that serves aggregates, process managers, projections and subscriptions to a cluster.
import { hostname } from "node:os";
import { type Aggregate, nameOf } from "./aggregate.js";
import { Client, type ClientOptions } from "./client.js";
import type { Member } from "./consumer.js";
import { checkHasCode } from "./contract.js";
import { Credentials } from "./credentials.js";
import { Unavailable } from "./errors.js";
import { Heartbeat } from "./heartbeat.js";
import { helloOf, patienceOf } from "./hello.js";
import { onSignals, register } from "./lifecycle.js";
import { type Logger, Repeats, standardError } from "./log.js";
import { INT32_MAX, addressOf, addressesOf, bare, whole } from "./options.js";
import { ProcessManager } from "./process.js";
import { RunConsumer } from "./run-consumer.js";
import { show } from "./schema.js";
import { Sessions } from "./sessions.js";
import { checkOptions, collecting } from "./slips.js";
import { Budget } from "./states.js";
import { Subscription } from "./subscription.js";
import { SubscriptionConsumer } from "./subscription-consumer.js";
import { Taker } from "./turns.js";
import { logDoubtfulOwners } from "./unique.js";
import { View } from "./view.js";
import { onAbort } from "./wait.js";

/** The options of `work`. */
export interface WorkOptions extends Pick<ClientOptions, "nodes" | "token" | "ca"> {
  /** The worker's name in `troupe status`. Default: AGGREGATE@HOST:PID. */
  name?: string | undefined;
  /**
   * The turn timeout: how many milliseconds a node waits for results before it gives the work to another worker.
   * TROUPE_PATIENCE overrides this option. Default: 3,000.
   */
  patienceMs?: number | undefined;
  /**
   * The memory budget for cached states, in estimated MiB. Beyond it, the states that were not used recently are
   * evicted. Default: 256.
   */
  memoryMb?: number | undefined;
  /**
   * How many milliseconds a worker that stops has to finish its events. It then aborts the signals of its steps, and
   * other workers take over. Default: 5,000, and 30,000 while a step is running.
   */
  drainMs?: number | undefined;
  /** Stops the worker when aborted. Without a signal, SIGINT and SIGTERM stop the worker and then the process. */
  signal?: AbortSignal | undefined;
  /** The worker's logger. Default: a logger that writes to standard error. */
  log?: Logger | undefined;
}

/** What `work` can run: an aggregate, a process manager, a projection bound to a database, or a subscription. */
export type Part = Aggregate | ProcessManager | View | Subscription;

/** A running worker. The promise resolves when the worker has stopped. */
export interface Working extends Promise<void> {
  /**
   * Resolves when a node has accepted the worker's aggregates, and the consumers with `start: "now"` have started.
   * Rejects if the worker stops before then.
   */
  readonly ready: Promise<void>;
}

/** How a worker's parts and its caller hear of each other. */
interface Life {
  log: Logger;
  signal: AbortSignal;
  /** Aborted before `signal`, when the worker is told to stop. */
  ending: AbortSignal;
  fail: (error: unknown) => void;
  ready: Promise<void>;
  welcomed: () => void;
  heartbeat: Heartbeat;
}

const OPTIONS = ["nodes", "token", "ca", "name", "patienceMs", "memoryMb", "drainMs", "signal", "log"];

const rehearsalUrl = (): string => bare(process.env.TROUPE_REHEARSAL ?? "");

const startsNow = (part: Part): boolean =>
  !("rules" in part) && (part instanceof View ? part.projection : part).options.start === "now";

function checkParts(parts: readonly Part[]): void {
  const seen = new Set<string>();
  const given: unknown = parts;
  if (!Array.isArray(given)) throw new TypeError(`work: expected a list, as in work([order]), found ${show(parts)}`);
  if (parts.length === 0) throw new TypeError("work: nothing to run; the list of parts is empty");
  for (const part of parts) {
    if (typeof part !== "object" || !(part as unknown))
      throw new TypeError(`work: expected aggregates, process managers and projections, found ${show(part)}`);
    const { name } = part;
    if (part instanceof View) {
      const twins = parts.filter((one) => one instanceof View && one.name === name && one.database === part.database);
      if (twins.length > 1) throw new TypeError(`work: projection ${name} is given twice, for one database`);
      continue;
    }
    if (part instanceof Subscription && parts.some((one) => one instanceof View && one.name === name))
      throw new TypeError(`work: a projection and a subscription have the name ${name}; rename one of them`);
    const other = part instanceof Subscription ? "subscription" : "rules" in part && "aggregate";
    const kind = part instanceof ProcessManager ? "process manager" : other;
    if (!kind) throw new TypeError(`work: ${name} is not an aggregate, a process manager or projection.into(database)`);
    if ("rules" in part) checkHasCode(part.rules);
    if (seen.has(kind + name)) throw new TypeError(`work: ${kind} ${name} is given twice`);
    seen.add(kind + name);
  }
}

async function serve(aggregates: Aggregate[], options: WorkOptions, life: Life): Promise<void> {
  if (aggregates.length === 0) return life.welcomed();
  const { log } = life;
  const { memoryMb = 256 } = options;
  const types = new Map(aggregates.map(({ name, rules }) => [name, rules]));
  if (!Number.isFinite(memoryMb) || memoryMb <= 0)
    throw new RangeError(`memoryMb: expected a number above 0, found ${typeof memoryMb} ${memoryMb}`);
  const budget = new Budget(memoryMb * 2 ** 20);
  const hello = helloOf([...types.values()], options);
  for (const slip of hello.slips) log.warn(slip);
  for (const rules of types.values()) rules.log = log;
  logDoubtfulOwners(types, log);
  const repeats = new Repeats(log);
  const newTaker = (): Taker => new Taker(types, budget, repeats, hello.patienceMs);
  const served = [...types.keys()].join(", ");
  const rehearsal = rehearsalUrl();
  const seeds = rehearsal ? [addressOf(rehearsal, "TROUPE_REHEARSAL")] : addressesOf(options.nodes);
  const credentials = new Credentials(seeds, rehearsal ? { token: "", ca: "none" } : options);
  const unregister = register([...types.keys()], seeds.map(({ url }) => url).join(), life);
  try {
    const setup = { seeds, credentials, hello, discovers: !rehearsal, served, newTaker, drainMs: options.drainMs };
    const sessions = new Sessions({ ...life, ...setup });
    life.heartbeat.isServing = () => sessions.isServing;
    await sessions.run();
  } finally {
    unregister();
    repeats.flush();
  }
}

/** Runs a consumer. Each has a client of its own, so that commands which wait hold up no other. */
async function consume(
  part: ProcessManager | View | Subscription,
  member: Member,
  { nodes, token, ca }: WorkOptions,
  ending: AbortSignal,
): Promise<void> {
  const client = new Client({ nodes, token, ca, timeoutMs: 10_000 });
  const running =
    part instanceof View
      ? part.run(client, member, ending)
      : part instanceof Subscription
        ? new SubscriptionConsumer(part, client, member).run(ending)
        : new RunConsumer(part, client, member).run(ending);
  await Promise.all([running, client.discover(ending)]).finally(() => client.close());
}

/**
 * Runs a worker that serves aggregates, process managers, projections and subscriptions. Resolves after the worker has
 * been told to stop and has shut down cleanly. The worker survives outages of nodes and databases. Rejects if a node
 * rejects the worker's types, or if all the given nodes reject its token.
 *
 * @example await work([order, stock, fulfilment, orders.into(sqlite(db))])
 */
export function work(parts: readonly Part[], options: WorkOptions = {}): Working {
  let started!: () => void;
  let ended!: (error: unknown) => void;
  const ready = new Promise<void>((resolve, reject) => ([started, ended] = [resolve, reject]));
  ready.catch(() => undefined);
  const running = run(parts, options, ready, started).then(
    () => ended(new Unavailable("the worker was stopped before a node had accepted it")),
    (error: unknown) => {
      ended(error);
      throw error;
    },
  );
  return Object.defineProperty(running, "ready", {
    get() {
      // Whoever waits for `ready` hears of a failure at the start there, and may never look at the worker itself.
      ready.catch(() => running.catch(() => undefined));
      return ready;
    },
  }) as Working;
}

async function run(
  parts: readonly Part[],
  options: WorkOptions,
  ready: Promise<void>,
  started: () => void,
): Promise<void> {
  checkParts(parts);
  const { log = standardError } = options;
  const slips: string[] = [];
  collecting(slips, () => checkOptions("work", options, OPTIONS));
  for (const slip of slips) log.warn(slip);
  const ending = new AbortController();
  const failures: unknown[] = [];
  const end = (): void => ending.abort();
  const fail = (error: unknown): void => {
    failures.push(error);
    end();
  };
  const worker = options.name ?? `${parts[0].name}@${hostname()}:${process.pid}`;
  const aggregates = parts.filter((part): part is Aggregate => "rules" in part);
  const drainMs = options.drainMs === undefined ? undefined : whole("drainMs", options.drainMs, 0, INT32_MAX);
  const served = new Set(aggregates.map(nameOf));
  const common = { log, worker, leaseMs: patienceOf(options.patienceMs), drainMs, served };
  const unjoined = new Set(rehearsalUrl() ? [] : parts.filter(startsNow));
  let admit!: () => void;
  const admitted = new Promise<void>((resolve) => (admit = resolve));
  onAbort(ending.signal, admit);
  const consumers = parts.filter((part) => !("rules" in part));
  const heartbeat = new Heartbeat(consumers, ending.signal);
  const welcomed = (): void => {
    admit();
    heartbeat.send?.(); // At once, so that an early crash does not pass for a failure to start.
    if (unjoined.size === 0) started();
  };
  const follow = async (part: Part): Promise<void> => {
    if ("rules" in part || rehearsalUrl()) return;
    await admitted; // A release that is rejected must not handle any event.
    if (ending.signal.aborted) return;
    const joined = (): void => void (unjoined.delete(part) && welcomed());
    const member = { ...common, joined, polled: () => heartbeat.polled(part) };
    await consume(part, member, options, ending.signal);
  };
  const unlisten = options.signal ? onAbort(options.signal, end) : onSignals(end);
  const keepAlive = setInterval(() => undefined, INT32_MAX);
  // The aggregates end last: what process managers have in flight may need them.
  const drained = new AbortController();
  const life = { log, signal: drained.signal, ending: ending.signal, fail, ready, welcomed, heartbeat };
  const serving = serve(aggregates, options, life).catch(fail);
  const following = Promise.all(parts.map((part) => follow(part).catch(fail)));
  onAbort(ending.signal, () => void following.then(() => drained.abort()));
  await Promise.all([serving, following]);
  clearInterval(keepAlive);
  heartbeat.close?.();
  unlisten();
  if (failures.length > 0) throw failures[0];
}
