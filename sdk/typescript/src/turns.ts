// The worker's hot path: executes the Turns that a node sends, and encodes their Results (work.proto).
import { writeEffect } from "./effects.js";
import { DELETED } from "./events.js";
import { type Repeats, textOf, traceOf } from "./log.js";
import { Reader, Writer } from "./protobuf.js";
import type { Ask, Plans, Rules } from "./rules.js";
import { describeChange, describeShared, difference, restore } from "./snapshots.js";
import { type Budget, Kept } from "./states.js";
import { writeTimer } from "./timers.js";
import { uuidOf } from "./uuid.js";
import { Code, Kind, showCommandId } from "./wire.js";

const SNAPSHOT_MAX = 12 << 20;
const REUSED_MAX = 1 << 20;
const ERROR_MAX = 2000;
/** The turn timeout is cut into so many slices, so that all sessions get their time. */
const SLICES = 16;
/** What even an empty event may add to a state. */
const EVENT_BYTES = 32;

/** The names that were read last; most often the next are the same. */
let lastAsk = "";
let lastEvent = "";

class WireAsk implements Ask {
  kind = Kind.command;
  name = "";
  payload = "";
  metadata = "";
  readonly uuidOf = uuidOf;
  private readonly buffer: Buffer;
  private idStart = 0;
  private idEnd = 0;
  private randomAt = 0;

  constructor(from: Reader) {
    this.buffer = from.buffer;
    while (from.next()) {
      if (from.field === 1) this.kind = from.number;
      else if (from.field === 2) this.name = lastAsk = from.textLike(lastAsk);
      else if (from.field === 3) this.payload = from.text();
      else if (from.field === 5) this.randomAt = from.start;
      else if (from.field === 6) this.metadata = from.text();
      else if (from.field === 4) {
        this.idStart = from.start;
        this.idEnd = from.at;
      }
    }
  }

  get isQuery(): boolean {
    return this.kind === Kind.query;
  }

  get commandId(): string {
    return showCommandId(this.buffer.subarray(this.idStart, this.idEnd));
  }

  get random(): number {
    return this.randomAt && Number(BigInt.asUintN(53, this.buffer.readBigUInt64LE(this.randomAt))) / 2 ** 53;
  }
}

class Turn {
  key = 0;
  type = "";
  id = "";
  seq = 0;
  snapshot = "";
  readonly events: Reader[] = [];
  readonly asks: WireAsk[] = [];
  timeMs = 0;
  saveAt = 0;
  fresh = false;
  cacheAt = 0;

  constructor(from: Reader) {
    while (from.next()) {
      if (from.field === 1) this.key = from.number;
      else if (from.field === 2) this.type = from.text();
      else if (from.field === 3) this.id = from.text();
      else if (from.field === 4) this.seq = from.number;
      else if (from.field === 5) this.snapshot = from.text();
      else if (from.field === 6) this.events.push(from.message());
      else if (from.field === 7) this.asks.push(new WireAsk(from.message()));
      else if (from.field === 8) this.timeMs = from.number;
      else if (from.field === 9) this.saveAt = from.number;
      else if (from.field === 10) this.fresh = from.number !== 0;
      else if (from.field === 11) this.cacheAt = from.number;
    }
  }
}

export interface Member {
  node: number;
  url: string;
}

function replay(kept: Kept, from: Reader, strict: boolean): void {
  let name = "";
  let version = 1;
  let payload = "{}";
  let timeMs = 0;
  while (from.next()) {
    if (from.field === 1) name = lastEvent = from.textLike(lastEvent);
    else if (from.field === 2) version = from.number;
    else if (from.field === 3) payload = from.text();
    else if (from.field === 5) timeMs = from.number;
  }
  const { rules } = kept;
  rules.evolve(kept, rules.events.find(name), rules.upcast(name, version, payload, strict), timeMs);
  kept.grown += EVENT_BYTES + payload.length;
}

function writePlans(out: Writer, { timers, effects }: Plans): void {
  for (const timer of timers) {
    const start = out.begin(5);
    writeTimer(out, timer).end(start);
  }
  for (const effect of effects) {
    const start = out.begin(6);
    writeEffect(out, effect).end(start);
  }
}

function writeState({ rules, state }: Kept, out: Writer): Writer {
  const text = rules.state.stringify(state);
  const size = Buffer.byteLength(text);
  if (size <= SNAPSHOT_MAX) return out.bytes(3, text);
  const problem = `the state has ${size} bytes, and the limit for reading it whole is ${SNAPSHOT_MAX}; use a query`;
  return out.number(1, Code.badRequest).bytes(4, problem);
}

/** Writes the fields of an Outcome. */
function answer(kept: Kept, ask: WireAsk, timeMs: number, hasTimers: boolean, out: Writer): Writer {
  const { rules } = kept;
  if (ask.kind === Kind.state) return writeState(kept, out);
  const decision = rules.decide(kept, ask, timeMs);
  if (decision instanceof Error) return out.number(1, Code.badRequest).bytes(4, decision.message);
  if (decision.refusal !== undefined) out.number(1, Code.refused).bytes(4, decision.refusal.slice(0, ERROR_MAX));
  if (decision.plans) {
    if (!hasTimers)
      throw new Error("the node is too old to store timers and effects, and would lose them; upgrade the node");
    writePlans(out, decision.plans);
  }
  for (const { type, data, text, tags } of decision.events) {
    rules.evolve(kept, type, data, timeMs);
    kept.grown += EVENT_BYTES + text.length;
    const event = out.begin(2);
    out.bytes(1, type.name).number(2, type.versions.newest).bytes(3, text);
    for (const tag of tags) out.bytes(4, tag);
    out.end(event);
  }
  if (decision.deletes) {
    const event = out.begin(2);
    out.bytes(1, DELETED).end(event);
  }
  return out.bytes(3, decision.reply);
}

/** Throws unless the snapshot restores the same state. */
function checkedSnapshot({ rules, state }: Kept, exact: boolean): string {
  const saved = rules.printState(state) + describeShared(state);
  const size = Buffer.byteLength(saved);
  if (size > SNAPSHOT_MAX) throw new RangeError(`the state has ${size} bytes; the limit is ${SNAPSHOT_MAX}`);
  const restored = restore(saved, (text) => rules.state.parse(text));
  const path = difference(state, restored, exact);
  if (path === undefined) return saved;
  throw new TypeError(describeChange(path));
}

/** A snapshot for the node's cache, or none unless it restores the very same state. */
function exactSnapshot(kept: Kept): string | undefined {
  try {
    return checkedSnapshot(kept, true);
  } catch {
    return undefined;
  }
}

/** Takes the turns of one session, and has its states. */
export class Taker {
  /** The node has said that it keeps timers and effects. */
  hasTimers = false;
  /** The node gives this worker only events that it reads without loss, so unknown fields may be passed over. */
  hasReleases = false;
  readonly #states = new Map<number, Kept>();
  #out = new Writer();
  #deadlineMs = 0;

  constructor(
    private readonly types: ReadonlyMap<string, Rules>,
    private readonly budget: Budget,
    private readonly log: Repeats,
    private readonly patienceMs: number,
  ) {}

  /** The next call overwrites `results`. A slow batch ends early, and the node sends the rest again. */
  take(message: Buffer): { batch: number; results: Buffer; members: Member[]; stay: boolean } {
    const turns: Turn[] = [];
    const members: Member[] = [];
    let batch = 0;
    let stay = false;
    for (const from = new Reader(message); from.next();) {
      if (from.field === 1) batch = from.number;
      else if (from.field === 2) turns.push(new Turn(from.message()));
      else if (from.field === 3) this.budget.drop(this.#states.get(from.number));
      else if (from.field === 4) members.push(from.message().into({ node: 0, url: "" }));
      else if (from.field === 5) stay = from.number !== 0;
    }
    if (this.#out.size > REUSED_MAX) this.#out = new Writer();
    const out = this.#out;
    out.size = 0;
    const begun = performance.now();
    this.#deadlineMs = begun + this.patienceMs / SLICES;
    for (const turn of turns) {
      const result = out.begin(1);
      this.#turn(turn, out).end(result);
      const nowMs = performance.now();
      if (nowMs - begun > this.patienceMs) this.#late(turn, nowMs - begun);
      if (nowMs > this.#deadlineMs) break;
    }
    return { batch, results: out.done(), members, stay };
  }

  dropAll(): void {
    for (const kept of this.#states.values()) this.budget.drop(kept);
  }

  #late({ key, asks }: Turn, tookMs: number): void {
    const kept = this.#states.get(key);
    const calls = [...new Set(asks.map(({ name }) => name || "state"))].join(", ") || "its history";
    const line =
      `${kept ? `${kept.rules.name}/${kept.id}: ` : ""}${calls} took ${Math.round(tookMs)} ms, ` +
      `but the turn timeout is ${this.patienceMs} ms, after which the node runs the work again; ` +
      "for slow code or a breakpoint, raise patienceMs or set TROUPE_PATIENCE=600";
    this.log.add("warn", "late", line);
  }

  /** Writes the fields of a Result. */
  #turn(turn: Turn, out: Writer): Writer {
    const kept = turn.type ? this.#wake(turn) : this.#states.get(turn.key);
    if (kept?.seq !== turn.seq) {
      this.budget.drop(kept);
      return out.number(3, true);
    }
    try {
      for (const event of turn.events) replay(kept, event, !this.hasReleases);
    } catch (error) {
      return out.bytes(4, this.#fail(kept, `event ${kept.seq + 1}`, error));
    }
    // A command between two reads of the state is run whole, because the node compares them.
    const compares = turn.asks.length === 3 && turn.asks[2].kind === Kind.state;
    for (const ask of turn.asks) {
      if (ask !== turn.asks[0] && !compares && performance.now() > this.#deadlineMs) break;
      const outcome = out.begin(1);
      try {
        answer(kept, ask, turn.timeMs, this.hasTimers, out).end(outcome);
      } catch (error) {
        out.size = outcome;
        return out
          .number(1, Code.internal)
          .bytes(4, this.#fail(kept, ask.name || "state", error))
          .end(outcome);
      }
    }
    if (turn.saveAt > 0 && kept.seq >= turn.saveAt) out.bytes(2, this.#snapshot(kept));
    else if (turn.cacheAt > 0 && kept.seq >= turn.cacheAt) out.bytes(2, exactSnapshot(kept));
    try {
      if (turn.asks.length > 0) this.budget.use(kept);
      else this.budget.spare(kept);
    } catch (error) {
      this.#fail(kept, "a state that contains itself", error);
    }
    return out;
  }

  #wake({ key, type, id, seq, snapshot, fresh }: Turn): Kept | undefined {
    const rules = this.types.get(type);
    if (!rules) throw new Error(`the node sent work for the type ${type}, which this worker does not serve`);
    this.budget.drop(this.#states.get(key));
    try {
      const kept = new Kept(
        this.#states,
        key,
        rules,
        id,
        seq,
        restore(seq > 0 && !fresh ? snapshot : rules.initialState, (text) => rules.state.parse(text)),
      );
      kept.grown = snapshot.length;
      this.#states.set(key, kept);
    } catch (error) {
      this.log.add("warn", `${type} snapshot`, `${type}/${id}: its snapshot cannot be read: ${textOf(error)}`);
    }
    return this.#states.get(key);
  }

  #snapshot(kept: Kept): string | undefined {
    const { rules, id } = kept;
    try {
      return checkedSnapshot(kept, false);
    } catch (error) {
      this.log.add(
        "warn",
        `${rules.name} no snapshot`,
        `${rules.name}/${id}: cannot take a snapshot: ${textOf(error)}`,
      );
      return undefined;
    }
  }

  /** The state may be half changed. Returns the words for the caller. */
  #fail(kept: Kept, doing: string, error: unknown): string {
    const text = `${doing}: ${textOf(error).slice(0, ERROR_MAX)}`;
    this.budget.drop(kept);
    const kind = `${kept.rules.name} ${doing.replace(/ \d+$/, "")}`;
    this.log.add("error", kind, `${kept.rules.name}/${kept.id}: ${text}`, traceOf(error));
    return text;
  }
}
