// Runs a projection in a worker, with one cluster session for each generation of tables that the worker writes.
import { isDeepStrictEqual } from "node:util";
import type { Client } from "./client.js";
import { Consumer, type Delivery, type Member, type Order, type Session, Status, writeStart } from "./consumer.js";
import { isContention, isOutage, isViolation } from "./database.js";
import { BadRequest, NotFound, Unavailable } from "./errors.js";
import type { Generations } from "./generations.js";
import type { Generation, State } from "./layout.js";
import { textOf, traceOf } from "./log.js";
import { whole } from "./options.js";
import { offsetsOf } from "./position.js";
import type { Projection } from "./projection.js";
import { Reader, Writer } from "./protobuf.js";
import { CannotShadow } from "./shadow.js";
import { EventFailed, REPLACED, Replaced, Stale, Tables } from "./tables.js";
import { onAbort, pause } from "./wait.js";
import { Kind } from "./wire.js";

/** Between looks at the database's state, which other programs change. */
const LOOK_MS = 500;
/** After a swap that has failed. */
const SUSPEND_MS = 5000;
/** Between notes that the tables are of another history, which workers of that history remove. */
const NOTE_MS = 30_000;
/** How long a live worker of another cluster may take to remove that note. */
const CHALLENGE_MS = 3000;
const CHALLENGE_LOOK_MS = 100;
/** After so many polls without an objection, the cluster has accepted the position. */
const QUIET_POLLS = 3;
/** So many attempts to swap are put off if the live tables are ahead of the new ones. */
const PATIENT_SWAPS = 2;

/** What a session is for. When that changes, another session replaces it. */
interface Plan {
  database: string;
  generation: Generation;
  createdMs: number;
  problem?: string;
  outdated?: boolean;
}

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
  #suspendedUntil = 0;
  #swaps = 0;
  #isCaughtUp = false;
  #gone: string | undefined;
  /** Polls since the Join in which the cluster has not objected to the position. */
  #accepted = 0;
  #notedUntil = 0;
  /** The offsets of the failed deliveries' events, by shard, until the tables have passed them all. */
  readonly failed = new Map<number, number>();

  constructor(
    private readonly runner: Runner,
    readonly plan: Plan,
  ) {
    super(runner.generations.name, runner.client, runner.member);
    this.#tables = new Tables(runner.generations, plan.generation);
    this.#running = Promise.resolve()
      .then(() => this.run(this.#ending.signal))
      .catch((error: unknown) => runner.fail(error));
  }

  async end(): Promise<void> {
    this.#ending.abort();
    await this.#running;
    if (!this.plan.generation.place) return;
    const { generations } = this.runner;
    await this.#tables
      .close()
      .then(async () => generations.sweep((await generations.read()).state))
      .catch(() => undefined);
  }

  /** The position, or the problem that keeps this worker from writing. */
  async #progress(): Promise<{ position?: string; problem: string }> {
    if (this.plan.problem) return { problem: this.plan.problem };
    if (performance.now() < this.#suspendedUntil) return { problem: this.#problem };
    try {
      const { position, parked } = await this.#tables.progress();
      this.#parked = parked;
      return { position, problem: "" };
    } catch (error) {
      if (await this.#wasReplaced(error)) this.runner.wake();
      else this.runner.complain(error, this);
      return { problem: textOf(error).slice(0, 300) };
    }
  }

  /** Another worker may also have swapped or aborted the rebuild, and removed its tables. */
  async #wasReplaced(error: unknown): Promise<boolean> {
    const { place } = this.plan.generation;
    const now = place ? await this.runner.generations.read().catch(() => undefined) : undefined;
    return error instanceof Replaced || (!!now && now.state.next?.place !== place);
  }

  protected async describe(): Promise<Writer> {
    const { generations, code } = this.runner;
    const { database, generation, createdMs, outdated } = this.plan;
    const { start, causeWaitMs = 5000, onError, forget, changed } = generations.projection.options;
    const { version, tag, source } = generations.claim;
    await this.runner.identify(this.#ending.signal);
    const { foreign } = this.runner;
    const { position, problem } = foreign ? { position: "", problem: foreign } : await this.#progress();
    [this.#problem, this.#accepted] = [problem, 0];
    const join = new Writer().number(1, 1).bytes(3, tag).number(4, version).bytes(6, code);
    for (const type of generations.projection.filter) join.bytes(2, type);
    generations.projection.writeReads(join, this.member.served);
    join.bytes(5, generations.writes(generation) ? generation.source : source);
    // A rebuild begins where the first tables did.
    writeStart(join, start === "now" && generation.generation > 1 ? new Date(createdMs) : start);
    join.bytes(13, database).number(14, generation.generation).number(15, !!generation.place).bytes(16, position);
    join.number(17, Math.max(1, Math.min(causeWaitMs, 86_400_000))).number(18, onError === "park").number(25, !!forget).number(26, !!changed);
    return join.number(19, this.#parked).bytes(20, problem).number(21, outdated).number(24, !!foreign);
  }

  protected override polled(caughtUp: boolean, gone: string): void {
    if (caughtUp || gone !== (this.#gone ?? "")) this.runner.wake();
    [this.#isCaughtUp, this.#gone] = [caughtUp, gone];
    this.#accepted = gone || this.#problem ? 0 : this.#accepted + 1;
  }

  /** Does what the cluster's last answer asks for, and joins again when a problem has gone. */
  async act(state: State): Promise<void> {
    const { generations } = this.runner;
    const { generation, outdated } = this.plan;
    const gone = this.#gone;
    if (this.#problem && (await this.#progress()).problem !== this.#problem) this.rejoin();
    if (this.#accepted >= QUIET_POLLS) await this.runner.claim();
    if (!generation.place) {
      const note = this.runner.foreign || gone;
      const mayNote = note ? performance.now() >= this.#notedUntil : !this.plan.problem;
      if (note !== undefined && !note !== !state.gone && !outdated && mayNote) await this.#note(note);
      if (gone) this.runner.note(`: it must be rebuilt: ${gone}; run: troupe projection rebuild ${this.name}`);
    } else if (gone) {
      await generations.restart(generation);
      this.runner.wake();
    } else if (this.#isCaughtUp) {
      this.#isCaughtUp = false;
      try {
        await generations.swap(generation, ++this.#swaps <= PATIENT_SWAPS);
        this.runner.wake();
      } catch (error) {
        this.runner.complain(error, "swap");
        this.#problem = `the new tables cannot replace the live ones: ${textOf(error).slice(0, 300)}`;
        this.#suspendedUntil = performance.now() + SUSPEND_MS;
        this.rejoin();
      }
    }
  }

  async #note(why: string): Promise<void> {
    await this.runner.generations.noteGone(why);
    this.#notedUntil = why ? performance.now() + NOTE_MS : 0;
  }

  /** Throws if a worker of another cluster writes the tables. Such a worker removes this note at once. */
  async #challenge(why: string): Promise<void> {
    await this.#note(why);
    // Other workers of this cluster put the note back, so one look at the end could miss its removal.
    for (let waited = 0; waited < CHALLENGE_MS; waited += CHALLENGE_LOOK_MS) {
      await pause(CHALLENGE_LOOK_MS, this.#ending.signal);
      this.#ending.signal.throwIfAborted();
      const { gone, live } = (await this.runner.generations.read()).state;
      if (gone) continue;
      // The end of a rebuild removes the note too.
      if (this.plan.generation.place || live.generation !== this.plan.generation.generation)
        throw new Error(`a rebuild of ${this.name} is ending; try again if it is still needed`);
      throw new Error(
        `a worker of another cluster writes the tables of ${this.name}; stop it first, or give the workers of this ` +
          "cluster another database",
      );
    }
  }

  protected override async deliver(delivery: Delivery, session: Session): Promise<void> {
    const { runner } = this;
    const { ticket, events, park } = delivery;
    try {
      this.#parked = await this.#tables.apply(delivery);
    } catch (error) {
      if (error instanceof Stale) return session.report({ ticket, status: Status.stale, position: error.message });
      if (error instanceof CannotShadow) {
        await runner.generations.fallBack(this.plan.generation, error).catch((why: unknown) => {
          runner.complain(why, this);
          throw why;
        });
        return runner.wake();
      }
      if (await this.#wasReplaced(error)) {
        runner.wake();
        return session.report({ ticket, status: Status.failed, error: REPLACED });
      }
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
    await runner.claim();
    session.report({ ticket, parked: this.#parked });
  }

  /** An event is not parked for a failure of the database, nor because it is newer than the program. -1: none. */
  #blamed(error: unknown, { events, park }: Delivery): number {
    const { projection } = this.runner.generations;
    if (isContention(error) || isOutage(error)) return -1;
    if (error instanceof EventFailed)
      return projection.options.onError !== "park" || projection.reads(events[error.index]) ? error.index : -1;
    // A deferred constraint. The node retries the event that is named alone, and so finds the right one.
    return isViolation(error) ? events.findIndex((_, index) => park.every(({ event }) => event !== index)) : -1;
  }

  protected override async order({ ticket, verb, arguments: text }: Order, session: Session): Promise<void> {
    const { generations } = this.runner;
    const fields = JSON.parse(text || "{}") as Record<string, number | undefined>;
    const { live, next } = (await generations.read()).state;
    const tables = new Tables(generations, live);
    let reply = {};
    const { foreign, cluster = "" } = this.runner;
    if (verb === "rebuild" || verb === "take-over") {
      const why = foreign || this.#gone;
      if (why) await this.#challenge(why);
      // The other cluster's rebuild will never end.
      if (verb === "rebuild" && foreign && next) await generations.abort();
      if (verb === "rebuild") await generations.rebuild(true);
      await generations.belongTo(cluster, true);
    } else if (foreign && verb !== "parked") throw new Error(foreign);
    else if (verb === "abort") await generations.abort();
    else if (verb === "parked") reply = await tables.parked(Math.min(whole("limit", fields.limit ?? 100), 1000));
    else if (verb === "redrive" && generations.writes(live)) reply = await tables.redrive(whichOf(fields));
    else if (verb === "redrive") throw new Error(this.runner.versions(live));
    else if (verb !== "drop") throw new Error(`this worker does not support the operation ${verb}`);
    else if (whichOf(fields) ?? (fields.all as unknown) === true) reply = await tables.drop(whichOf(fields));
    else throw new Error("drop needs the `shard` and `offset` of one event, or `all`");
    if (!this.plan.generation.place) this.#parked = (await tables.parked(0)).count;
    session.report({ ticket, reply: JSON.stringify(reply), parked: this.#parked });
    this.runner.wake();
  }
}

/** @internal */
export class Runner {
  readonly code: string;
  #sessions: Writing[] = [];
  readonly #said = new Map<unknown, string>();
  readonly #failures: unknown[] = [];
  #waking = new AbortController();
  #identity = { id: "", text: "" };
  #isFirst = true;
  /** The id of this cluster; "" if its nodes are too old to tell. */
  cluster: string | undefined;
  /** The cluster that fills the tables, as the database said last. */
  #owner = "";

  constructor(
    readonly generations: Generations,
    readonly client: Client,
    readonly member: Member,
  ) {
    this.code = generations.projection.code;
  }

  wake(): void {
    this.#waking.abort();
  }

  /** Asks which cluster this is. It may be another one at each Join, at the same addresses. */
  async identify(signal: AbortSignal, timeoutMs = 10_000): Promise<void> {
    let cluster = "";
    try {
      const call = { kind: Kind.cluster, name: "presence", binary: true };
      const { payload } = await this.client.call(call, { timeoutMs, signal });
      cluster = new Reader(payload).into({ cluster }).cluster;
      if (!cluster) throw new Unavailable("the node has not joined a cluster yet");
    } catch (error) {
      if (!(error instanceof BadRequest || error instanceof NotFound)) throw error;
    }
    if (cluster !== this.cluster) this.wake();
    this.cluster = cluster;
  }

  /** Why the tables are not this cluster's to write; "" if they are. */
  get foreign(): string {
    if (!this.#owner || !this.cluster || this.cluster === this.#owner) return "";
    const { name } = this.generations;
    return (
      `its tables belong to the cluster ${this.#owner}, but the worker is connected to ${this.cluster}. To test a ` +
      "restored backup, give the worker another database. If the first cluster is gone for good, run " +
      `\`troupe projection rebuild ${name}\`, or if no event was lost, \`troupe projection take-over ${name}\``
    );
  }

  /**
   * Records this cluster as the owner of tables without one. Call it once it has accepted their position.
   * A failure is ignored, and the next call retries.
   */
  async claim(): Promise<void> {
    const { cluster } = this;
    if (this.#owner || !cluster) return;
    await this.generations.belongTo(cluster).then(
      () => (this.#owner = cluster),
      () => undefined,
    );
  }

  fail(error: unknown): void {
    this.#failures.push(error);
    this.wake();
  }

  complain(error: unknown, who: unknown): void {
    const text = textOf(error);
    const trace = traceOf(error instanceof Error && error.cause);
    if (this.#said.get(who) !== text)
      this.member.log.error(`projection ${this.generations.name}: ${text}; retrying${trace}`);
    this.#said.set(who, text);
  }

  recover(who: unknown): void {
    if (this.#sessions.some(({ failed }) => failed.size > 0)) return;
    if (this.#said.delete(who)) this.member.log.info(`projection ${this.generations.name} has recovered and continues`);
  }

  note(text: string): void {
    if (text && this.#said.get("note") !== text) this.member.log.warn(`projection ${this.generations.name}${text}`);
    this.#said.set("note", text);
  }

  versions({ version }: Generation): string {
    return `its tables are at version ${version}, and this program has ${this.generations.claim.version}`;
  }

  #plans({ live, next, createdMs, aborted }: State): Plan[] {
    const { generations } = this;
    const { version } = generations.claim;
    const plan = { database: this.#identity.text, generation: live, createdMs };
    if (this.#owner && this.cluster === undefined)
      return [{ ...plan, problem: "the worker does not know the cluster's id yet" }];
    if (this.foreign) {
      this.note(` stops: ${this.foreign}`);
      return [{ ...plan, problem: this.foreign }];
    }
    const rebuild = next && generations.builds(next) ? [{ ...plan, generation: next }] : [];
    if (generations.writes(live)) return [...rebuild, plan];
    if (rebuild.length > 0) return rebuild;
    if (live.version >= version) {
      const why = live.version > version ? this.versions(live) : "its tables belong to another projection now";
      this.note(` stops writing: ${why}`);
      const problem = `${why}; to go back, run: troupe projection rebuild ${generations.name}`;
      return live.version > version ? [{ ...plan, outdated: true, problem }] : [];
    }
    let advice = next ? "another release is rebuilding them" : 'to rebuild them, give it the option "drop" or "tables"';
    if (aborted === version) advice = `the rebuild was aborted; run: troupe projection rebuild ${generations.name}`;
    const problem = `${this.versions(live)}; ${advice}`;
    this.note(` waits: ${problem}`);
    return [{ ...plan, problem }];
  }

  async #look(signal: AbortSignal): Promise<Plan[]> {
    const { generations } = this;
    // If that fails, the session says why.
    if (this.cluster === undefined) await this.identify(signal, 1000).catch(() => undefined);
    const state = await generations.prepare(this.#isFirst, this.cluster === "" ? this.#owner : this.cluster);
    this.#owner = state.cluster ?? "";
    this.#isFirst = false;
    if (this.#identity.id !== state.id)
      this.#identity = { id: state.id, text: await generations.layout.identity(state) };
    const key = `${this.#identity.text} ${generations.name}`;
    const others = claimed.get(signal) ?? new Map<string, Projection>();
    if ((others.get(key) ?? generations.projection) !== generations.projection)
      throw new BadRequest(`work: projection ${generations.name} is given twice, for one database`);
    claimed.set(signal, others.set(key, generations.projection));
    const plans = this.#plans(state);
    for (const session of this.#sessions)
      if (plans.some((plan) => isDeepStrictEqual(plan, session.plan))) await session.act(state);
    this.recover(this);
    return plans;
  }

  /** Starts and ends sessions until there is one for each plan. */
  async #follow(plans: Plan[]): Promise<void> {
    const kept = this.#sessions.filter(({ plan }) => plans.some((one) => isDeepStrictEqual(one, plan)));
    const ended = this.#sessions.filter((session) => !kept.includes(session));
    await Promise.all(ended.map((session) => session.end().then(() => this.#said.delete(session))));
    const added = plans.filter((plan) => !kept.some((session) => isDeepStrictEqual(plan, session.plan)));
    this.#sessions = [...kept, ...added.map((plan) => new Writing(this, plan))];
  }

  async run(signal: AbortSignal): Promise<void> {
    const unlisten = onAbort(signal, () => this.wake());
    for (let plans: Plan[] = []; !signal.aborted && this.#failures.length === 0;) {
      this.#waking = new AbortController();
      try {
        plans = await this.#look(signal);
      } catch (error) {
        if (error instanceof BadRequest) this.fail(error);
        else if (!isContention(error)) {
          this.complain(error, this);
          this.generations.layout.forget();
          this.#identity.id = "";
          const known = plans.at(-1) ?? { database: "", generation: { generation: 1, version: 0 }, createdMs: 0 };
          plans = [{ ...known, problem: textOf(error).slice(0, 300) }];
        }
      }
      await this.#follow(plans);
      await pause(LOOK_MS, this.#waking.signal);
    }
    unlisten();
    await this.#follow([]);
    if (this.#failures.length > 0) throw this.#failures[0];
  }
}
