// The handle for one run of a process manager, which `Client.runOf` returns: its result, its status, and cancelling it.
import { CALL, type CallOptions, checkCallOptions } from "./calls.js";
import { BadRequest, NotFound, Timeout } from "./errors.js";
import { parseJson } from "./json.js";
import { timeoutOf } from "./options.js";
import { type Position, offsetsOf } from "./position.js";
import { Reader, Writer } from "./protobuf.js";
import { Cancelled, RunFailed } from "./run-errors.js";
import { t } from "./schema.js";
import { type Caller, Kind, RUNS } from "./wire.js";

/** "queued" is behind an earlier run of its entity, and "waiting" has only sleeps and waits. The last four are final. */
export type RunState = "queued" | "running" | "waiting" | "halted" | "done" | "failed" | "cancelled" | "skipped";

/** A command, step, sleep, wait or patch of a run. Times are Unix milliseconds, and 0 if there is none. */
export interface RunOperation {
  kind: "command" | "step" | "sleep" | "wait" | "patch";
  name: string;
  /** The entity of a command or wait. */
  type: string;
  id: string;
  state: "pending" | "ok" | "refused" | "failed" | "timeout" | "deleted" | "cancelled" | "abandoned";
  attempts: number;
  /** The error of the last attempt, or the reason of a refusal. */
  error: string;
  startedMs: number;
  endedMs: number;
  /** The time of its next attempt, of the end of a sleep, or of its timeout. */
  dueMs: number;
}

/** What `RunHandle.status` resolves with. */
export interface RunStatus {
  state: RunState;
  /** What the run waits for, or why it has halted or failed. */
  reason: string;
  /** True if the run has halted, has no worker, or has a command or step that keeps failing. */
  stuck: boolean;
  operations: RunOperation[];
}

interface Listed extends RunStatus {
  index: number;
  result: string;
}

const POLL_MS = 10_000;
const FINAL: RunState[] = ["done", "failed", "cancelled", "skipped"];

function readRun(from: Reader): Listed {
  const defaults = { index: 0, state: "", reason: "", stuck: false, result: "", operations: [] as Reader[] };
  const run = from.into(defaults, [4, 10, 11, 12, 14, 19]);
  const names = { kind: "", name: "", type: "", id: "", state: "", attempts: 0, error: "" };
  const operations = run.operations.map((one) => one.into({ ...names, startedMs: 0, endedMs: 0, dueMs: 0 }));
  return { ...run, operations } as Listed;
}

/**
 * A run of a process manager. If the handle was made from a command that produced several events, it stands for the
 * runs of all of them.
 */
export class RunHandle<Result = unknown> {
  /** The trigger's position as SHARD:OFFSET. Store it to pass it to `runOf` later. */
  readonly position: string;
  readonly #shard: number;
  readonly #offset: number;
  /** Set if the handle was made from an event. */
  readonly #index: number | undefined;
  readonly #call: Caller;
  readonly #timeoutMs: number;

  /** @internal */
  constructor(
    readonly process: string,
    trigger: Position,
    call: Caller,
    timeoutMs: number,
  ) {
    const { index, events } = Object(trigger) as { index?: number; events?: number };
    if (events === 0) throw new BadRequest("runOf: the command produced no event, so it has started no run");
    const places = [...offsetsOf(trigger)];
    if (places.length !== 1 || (Array.isArray(trigger) && trigger.length > 1))
      throw new BadRequest("runOf: expected one event, or the result of one command; of together, pass one part's");
    [[this.#shard, this.#offset]] = places;
    this.position = places[0].join(":");
    this.#index = index;
    this.#call = call;
    this.#timeoutMs = timeoutMs;
  }

  /**
   * Waits for the end of the run, and resolves with what its handler returned, after a round trip through JSON. Rejects
   * with `RunFailed` or `Cancelled`, with `Timeout` at the deadline, and with `NotFound` if the result has expired.
   */
  async result(options: CallOptions = {}): Promise<Result> {
    checkCallOptions("result", options, CALL);
    const deadline = performance.now() + timeoutOf(options.timeoutMs ?? this.#timeoutMs);
    let listing;
    while (!listing) {
      const waitMs = Math.ceil(Math.min(Math.max(deadline - performance.now(), 1), POLL_MS));
      listing = await this.#ask("Result", { ...options, timeoutMs: waitMs + 500 }, waitMs).catch((error: unknown) => {
        if (!(error instanceof Timeout)) throw error;
        if (performance.now() >= deadline) throw new Timeout(`${this.#show()} has not ended: ${error.message}`);
      });
    }
    const { runs, expired } = listing;
    if (expired && runs.length === 0) throw new NotFound(`the result of ${this.#show()} is no longer kept`);
    for (const { state, reason } of runs) {
      if (state === "cancelled") throw new Cancelled(`${this.#show()} was cancelled`);
      if (state === "failed") throw new RunFailed(`${this.#show()} has failed: ${reason}`, state);
      if (state === "skipped") throw new RunFailed(`${this.#show()} was skipped`, state);
    }
    const text = runs.find(({ result }) => result)?.result;
    return (text === undefined ? undefined : t.json.read(parseJson(text), "lenient")) as Result;
  }

  /** Resolves with the run's state and operations. A run that has ended without a result no longer has operations. */
  async status(options: CallOptions = {}): Promise<RunStatus> {
    checkCallOptions("status", options, CALL);
    const { runs } = await this.#ask("Runs", options);
    if (runs.length === 0) {
      const ended = await this.#ask("Result", { ...options, timeoutMs: 500 }, 1).catch((error: unknown) => {
        if (!(error instanceof Timeout)) throw error;
      });
      const reason = "it is too old for a failure to be known";
      if (ended?.expired) return { state: "done", reason, stuck: false, operations: [] };
    }
    const run =
      runs.find(({ state }) => !FINAL.includes(state)) ?? runs.find(({ state }) => state !== "done") ?? runs[0];
    const { state = "done", reason = "", stuck = false, operations = [] }: Partial<RunStatus> = { ...run };
    return { state, reason, stuck, operations };
  }

  /**
   * Asks the run to stop: its pending steps, sleeps and waits reject with `Cancelled`, which its handler may catch.
   * Resolves when the request is stored. It does nothing to a run that has ended.
   */
  async cancel(options: CallOptions = {}): Promise<void> {
    checkCallOptions("cancel", options, CALL);
    await this.#ask("Cancel", options);
  }

  #show(): string {
    return `the run of ${this.process} at ${this.position}`;
  }

  async #ask(name: string, options: CallOptions, waitMs = 0): Promise<{ runs: Listed[]; expired: boolean }> {
    const payload = new Writer().bytes(1, this.process).number(2, this.#offset).number(4, waitMs).done();
    const kind = name === "Cancel" ? Kind.command : Kind.query;
    const call = { kind, type: RUNS, id: String(this.#shard), name, payload, binary: true };
    const response = new Reader(await this.#call(call, options, waitMs));
    const { runs, expired } = response.into({ runs: [] as Reader[], next: "", expired: false });
    return { runs: runs.map(readRun).filter(({ index }) => index === (this.#index ?? index)), expired };
  }
}
