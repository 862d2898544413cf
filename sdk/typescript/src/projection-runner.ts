// Runs a projection in a worker. A node says which sessions it needs, and which SQL (docs/projection-protocol.md).
import { randomBytes } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import type { Bookkeeping } from "./bookkeeping.js";
import type { Client } from "./client.js";
import { Consumer, type Delivery, type Member, type Order, type Session, Status, writeStart } from "./consumer.js";
import { isContention, isOutage, isViolation } from "./database.js";
import { BadRequest, NotFound, TooLarge, TroupeError, Unavailable } from "./errors.js";
import { causesOf, textOf, traceOf } from "./log.js";
import { whole } from "./options.js";
import { offsetsOf } from "./position.js";
import type { Projection } from "./projection.js";
import { Writer } from "./protobuf.js";
import { CheckFailed, type Script, runScript } from "./scripts.js";
import { EventFailed, REPLACED, Replaced, Stale, type TableWriter, Tables } from "./tables.js";
import { onAbort, pause } from "./wait.js";
import { Kind, isDenial } from "./wire.js";

/** Between looks at the database's state, which other programs change. */
const LOOK_MS = 500;
/** After so many looks without a change, the node is asked all the same. */
const QUIET_LOOKS = 60;
/** After so many polls without an objection, the cluster has accepted the position. */
const QUIET_POLLS = 3;

/** What a session is for. When that changes, another session replaces it. */
type Plan = { generation: number; problem: string; writer?: TableWriter } & Partial<
  Record<"database" | "cluster" | "source", string> &
    Record<"rebuilding" | "outdated" | "foreign", boolean> &
    Record<"createdMs" | "unfinished", number>
>;
/** A response of the node. Each task gets only some of the members. */
type Done = {
  log: string[][];
  plans: Plan[];
  watch: Script;
  script?: Script;
  writer?: TableWriter;
  memory?: object;
} & Partial<Record<"cluster" | "replayer" | "error" | "id" | "note", string>> &
  Partial<Record<"fatal" | "busy" | "replaced" | "owned" | "again", boolean>>;

/** The node does not take the call. A session shows that in the cluster, or ends the worker if its token is bad. */
class Declined extends Unavailable {}

const shortText = (error: unknown) => Buffer.from(causesOf(error).slice(0, 4000)).toString().replaceAll("\0", " ");

/** The projections of each worker, by database and name. */
const claimed = new WeakMap<AbortSignal, Map<string, Projection>>();

/** The one parked event that an instruction names. */
function whichOf({ shard, offset, index }: Record<string, number | undefined>): number[] | undefined {
  if ((shard ?? offset ?? index) === undefined) return undefined;
  return [whole("shard", shard ?? NaN), whole("offset", offset ?? NaN), whole("index", index)];
}

class Writing extends Consumer {
  readonly #ending = new AbortController();
  readonly #running: Promise<void>;
  readonly #tables: Tables;
  #parked = 0;
  #problem = "";
  /** Polls since the Join in which the cluster has not objected to the position. */
  #accepted = 0;
  facts: { caughtUp?: boolean; gone?: string } = {};
  /** The offsets of the failed deliveries' events, by shard, until the tables have passed them all. */
  readonly failed = new Map<number, number>();

  constructor(
    private readonly runner: Runner,
    readonly plan: Plan,
  ) {
    super(runner.projection.name, runner.client, runner.member);
    this.#tables = new Tables(runner.bookkeeping, plan.writer as TableWriter); // Only a plan with a problem has none.
    this.#running = Promise.resolve()
      .then(() => this.run(this.#ending.signal))
      .catch((error: unknown) => runner.fail(error));
  }

  async end(): Promise<void> {
    this.#ending.abort();
    await this.#running;
    if (this.plan.rebuilding)
      await this.#tables
        .close()
        .then(() => this.runner.do("sweep", []))
        .catch(() => undefined);
  }

  /** The position, or the problem that keeps this worker from writing. */
  async #progress(): Promise<{ position?: string; problem: string }> {
    if (this.plan.problem) return { problem: this.plan.problem };
    try {
      const [position, parked] = await this.#tables.progress();
      this.#parked = parked;
      return { position, problem: "" };
    } catch (error) {
      if (!(await this.#isReplaced(error).catch(() => false))) this.runner.complain(error, this);
      return { problem: textOf(error).slice(0, 300) };
    }
  }

  /** A rebuild also ends if another worker has removed its tables, or the error makes the node give it up. */
  async #isReplaced(error: unknown): Promise<boolean> {
    const failure = { error: shortText(error), unfit: error instanceof CheckFailed && error.kind === "unfit" };
    const done = this.plan.rebuilding ? await this.runner.do("explain", [this], failure) : undefined;
    const is = error instanceof Replaced || !!done?.replaced;
    if (is) this.runner.wake();
    return is;
  }

  protected async describe(): Promise<Writer> {
    const { projection, code } = this.runner;
    const {
      version,
      tag,
      source,
      database,
      generation,
      createdMs = 0,
      ...plan
    } = { ...projection.claim, ...this.plan };
    const { start, causeWaitMs = 5000, onError, forget, changed } = projection.options;
    if (!plan.problem && (await this.runner.ask({ task: "identify" }, this.#ending.signal)).cluster !== plan.cluster) {
      this.runner.wake();
      throw new Unavailable("the nodes now belong to another cluster");
    }
    const { position, problem } = await this.#progress();
    [this.#problem, this.#accepted] = [problem, 0];
    const join = new Writer().number(1, 1).bytes(3, tag).number(4, version).bytes(5, source).bytes(6, code);
    for (const type of projection.filter) join.bytes(2, type);
    projection.writeReads(join, this.member.served);
    // A rebuild begins where the first tables did.
    writeStart(join, start === "now" && generation > 1 ? new Date(createdMs) : start);
    join.bytes(13, database).number(14, generation).number(15, plan.rebuilding).bytes(16, position);
    join.number(17, Math.max(1, Math.min(causeWaitMs, 86_400_000))).number(18, onError === "park");
    join.number(19, this.#parked).bytes(20, problem).number(21, plan.outdated).number(24, plan.foreign);
    return join.number(25, !!forget).number(26, !!changed).number(34, plan.unfinished);
  }

  protected override polled(caughtUp: boolean, gone: string): void {
    if (caughtUp || gone !== this.facts.gone) this.runner.wake();
    this.facts = { caughtUp, gone };
    this.#accepted = gone || this.#problem ? 0 : this.#accepted + 1;
  }

  async #claim(): Promise<void> {
    this.runner.isOwned ||= !!(await this.runner.do("claim", [this]).catch(() => false));
  }

  async check(): Promise<void> {
    if (this.#problem && (await this.#progress()).problem !== this.#problem) this.rejoin();
    if (this.#accepted >= QUIET_POLLS) await this.#claim();
  }

  protected override async deliver(delivery: Delivery, session: Session): Promise<void> {
    const { runner } = this;
    const { ticket, events, park } = delivery;
    try {
      this.#parked = await this.#tables.apply(delivery);
    } catch (error) {
      if (error instanceof Stale) return session.report({ ticket, status: Status.stale, position: error.message });
      const isReplaced = await this.#isReplaced(error).catch((why: unknown) => {
        runner.complain(why, this);
        throw why;
      });
      if (isReplaced) return session.report({ ticket, status: Status.failed, error: REPLACED });
      runner.complain(error, this);
      for (const { envelope } of events) this.failed.set(envelope.shard, envelope.offset);
      const event = this.#blamed(error, delivery) + 1;
      return session.report({ ticket, status: Status.failed, error: textOf(error), event });
    }
    for (const { event, error } of park) {
      const { shard, offset } = events[event].envelope;
      runner.member.log.warn(`projection ${this.name} parks the event at ${shard}:${offset}: ${error}`);
    }
    for (const [shard, offset] of this.failed.size > 0 ? offsetsOf(delivery.to) : [])
      if (offset >= (this.failed.get(shard) ?? 0)) this.failed.delete(shard);
    runner.recover(this);
    await this.#claim();
    session.report({ ticket, parked: this.#parked });
  }

  /** An event is not parked for a failure of the database, nor because it is newer than the program. -1: none. */
  #blamed(error: unknown, { events, park }: Delivery): number {
    const { projection } = this.runner;
    if (isContention(error) || isOutage(error)) return -1;
    if (error instanceof EventFailed)
      return projection.options.onError !== "park" || projection.reads(events[error.index]) ? error.index : -1;
    // A deferred constraint. The node retries the event that is named alone, and so finds the right one.
    return isViolation(error) ? events.findIndex((_, index) => park.every(({ event }) => event !== index)) : -1;
  }

  protected override async order({ ticket, verb, arguments: text }: Order, session: Session): Promise<void> {
    const fields = JSON.parse(text || "{}") as Record<string, number | undefined>;
    const { writer } = await this.runner.do(verb, [this]);
    let reply = {};
    if (writer) {
      const tables = new Tables(this.runner.bookkeeping, writer);
      if (verb === "parked") reply = await tables.parked(Math.min(whole("limit", fields.limit ?? 100), 1000));
      else if (verb === "redrive") reply = await tables.redrive(whichOf(fields));
      else if (whichOf(fields) ?? (fields.all as unknown) === true) reply = await tables.drop(whichOf(fields));
      else throw new Error("drop needs the `shard` and `offset` of one event, or `all`");
      if (!this.plan.rebuilding) this.#parked = (await tables.parked(0)).count;
    }
    session.report({ ticket, reply: JSON.stringify(reply), parked: this.#parked });
    this.runner.wake();
  }
}

/** @internal */
export class Runner {
  readonly projection: Projection;
  readonly code: string;
  /** The tables belong to a cluster. */
  isOwned = true;
  #sessions: Writing[] = [];
  readonly #said = new Map<unknown, string>();
  readonly #failures: unknown[] = [];
  #waking = new AbortController();
  /** The node's last response to "look", and the rows of its script `watch`. Without those, the next look asks it. */
  #seen: Done | undefined;
  #watched: object | undefined;
  #database = "";

  constructor(
    readonly bookkeeping: Bookkeeping,
    readonly client: Client,
    readonly member: Member,
    private readonly signal: AbortSignal,
  ) {
    [this.projection, this.code] = [bookkeeping.projection, bookkeeping.projection.code];
  }

  wake(): void {
    this.#waking.abort();
  }

  async ask(request: object, signal: AbortSignal | undefined): Promise<Done> {
    try {
      const call = { kind: Kind.cluster, name: "tables", payload: JSON.stringify(request) };
      const { payload } = await this.client.call(call, { timeoutMs: signal ? 10_000 : 1000, signal });
      return JSON.parse(payload.toString()) as Done;
    } catch (error) {
      if (!isDenial(error) && ![BadRequest, NotFound, TooLarge].some((kind) => error instanceof kind)) throw error;
      const [text, advice] = [textOf(error), "; the node is older than this package, so upgrade the nodes first"];
      throw new Declined(text.includes('"tables" is not known') ? text + advice : text);
    }
  }

  async #runScript(script: Script): Promise<object> {
    if (script.pauseMs) await pause(script.pauseMs);
    try {
      return { rows: await runScript(this.bookkeeping.database, script, this.projection.own) };
    } catch (error) {
      return { error: shortText(error), check: error instanceof CheckFailed && error.kind, busy: isContention(error) };
    }
  }

  /** Runs the node's scripts for a task, and returns its last response. A claim is finished even if the worker ends. */
  async do(task: string, sessions: Writing[], more: Record<string, unknown> = {}): Promise<Done> {
    const {
      name,
      claim,
      own,
      options: { tables = [] },
    } = this.projection;
    const isSqlite = this.bookkeeping.isSqlite ?? (await this.bookkeeping.run("read", () => this.bookkeeping.isSqlite));
    const [words, hasSetup, hasReset] = [['"create"', '"drop"', '"tables"'], !!own.setup, !!own.reset];
    const projection = { name, consumer: name, claim, tables, words, hasSetup, hasReset, versionColumn: true };
    for (const {
      plan: { rebuilding, cluster, generation },
      facts,
    } of sessions) {
      more[rebuilding ? "next" : "live"] = { cluster, generation, ...facts };
      if (task === "look") facts.caughtUp = false;
    }
    const [dialect, results] = [isSqlite ? "sqlite" : "postgresql", [] as object[]];
    const seed = randomBytes(8).toString("hex");
    const request = { task, seed, timeMs: Date.now(), dialect, projection, results, ...more };
    const signal = task === "claim" ? undefined : this.signal;
    let done = await this.ask(request, signal);
    while (done.script) {
      results.push(await this.#runScript(done.script));
      done = await this.ask({ ...request, replayer: done.replayer }, signal);
    }
    for (const [level, text] of done.log) this.member.log[level === "warning" ? "warn" : (level as "info")](text);
    if (done.error === undefined) return done;
    throw done.fatal ? new BadRequest(done.error) : done.busy ? new Unavailable(done.error) : new Error(done.error);
  }

  fail(error: unknown): void {
    this.#failures.push(error);
    this.wake();
  }

  complain(error: unknown, who: unknown): void {
    const text = textOf(error);
    const trace = traceOf(error instanceof Error && error.cause);
    if (this.#said.get(who) !== text)
      this.member.log.error(`projection ${this.projection.name}: ${text}; retrying${trace}`);
    this.#said.set(who, text);
  }

  recover(who: unknown): void {
    if (this.#sessions.some(({ failed }) => failed.size > 0)) return;
    if (this.#said.delete(who)) this.member.log.info(`projection ${this.projection.name} has recovered and continues`);
  }

  async #look(isDue: boolean): Promise<Plan[]> {
    const [before, last] = [this.#watched, this.#seen];
    this.#watched = undefined;
    const watched = last && (await this.#runScript(last.watch));
    const isSame = last && !last.again && !isDue && isDeepStrictEqual(before, watched);
    const seen = isSame ? last : await this.do("look", this.#sessions, { memory: last?.memory });
    if (!before || seen.id !== last?.id) this.#database = await this.bookkeeping.identity(seen.id);
    if (seen.note && seen.note !== last?.note) this.member.log.warn(seen.note);
    [this.#seen, this.#watched, this.isOwned] = [seen, watched, !!seen.owned];
    const key = `${this.#database} ${this.projection.name}`;
    const others = claimed.get(this.signal) ?? new Map<string, Projection>();
    if ((others.get(key) ?? this.projection) !== this.projection)
      throw new BadRequest(`work: projection ${this.projection.name} is given twice, for one database`);
    claimed.set(this.signal, others.set(key, this.projection));
    return seen.plans.map((plan) => ({ ...plan, database: this.#database }));
  }

  /** Starts and ends sessions until there is one for each plan. */
  async #follow(plans: Plan[]): Promise<void> {
    const kept = this.#sessions.filter(({ plan }) => plans.some((one) => isDeepStrictEqual(one, plan)));
    const ended = this.#sessions.filter((session) => !kept.includes(session));
    await Promise.all(ended.map((session) => session.end().then(() => this.#said.delete(session))));
    for (const session of kept) await session.check();
    const added = plans.filter((plan) => !kept.some((session) => isDeepStrictEqual(plan, session.plan)));
    this.#sessions = [...kept, ...added.map((plan) => new Writing(this, plan))];
  }

  async run(): Promise<void> {
    const unlisten = onAbort(this.signal, () => this.wake());
    const isOver = () => this.signal.aborted || this.#failures.length > 0;
    for (let plans: Plan[] = [], looks = 0; !isOver(); looks++) {
      const isDue = this.#waking.signal.aborted || looks % QUIET_LOOKS === 0;
      this.#waking = new AbortController();
      try {
        plans = await this.#look(isDue);
        this.recover(this);
      } catch (error) {
        if (error instanceof BadRequest) this.fail(error);
        if (isOver()) break;
        // The sessions go on, and speak for themselves, while no node responds or a lock is not free.
        const passes = isContention(error) || (error instanceof TroupeError && !(error instanceof Declined));
        if (!passes || plans.length === 0) this.complain(error, this);
        if (!passes) plans = [{ generation: 1, ...plans.at(-1), problem: textOf(error).slice(0, 300) }];
      }
      await this.#follow(plans);
      await pause(LOOK_MS, this.#waking.signal);
    }
    unlisten();
    await this.#follow([]);
    if (this.#failures.length > 0) throw this.#failures[0];
  }
}
