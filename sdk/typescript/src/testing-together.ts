// The test kit's transactions: `together` runs commands of several scenarios, all or none.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import type { Types } from "./aggregate.js";
import type { Envelope } from "./events.js";
import { same } from "./matching.js";
import { checkDistinct, checkList, checkingPart } from "./parts.js";
import type { Outcome } from "./testing.js";
import { compareEntities } from "./together.js";

/** @internal What the events of a transaction have in common. */
export type Stamp = Pick<Envelope, "together" | "togetherEvents">;

/** @internal What one part would do. */
export interface Trial<O> {
  readonly refusal: string | undefined;
  readonly events: number;
  /** Returns the outcome of the command, whether accepted or refused. */
  outcome(stamp: Stamp): O;
}

/** A command to a scenario's entity, for the test kit's `together`. Create one with `Scenario.part`. */
export interface ScenarioPart<O = unknown> {
  readonly type: string;
  readonly id: string;
  /** Exists only for type inference, and has no value at run time. */
  readonly outcome: O;
  /** @internal */
  readonly seq: number;
  /** @internal What the caller gives for the whole call. */
  readonly caller: { commandId: string; metadata: object };
  /** @internal */
  decide(isAlone: boolean): Trial<O>;
  /** @internal Returns the outcome in which nothing has happened. */
  skip(): O;
}

type Refuses = Outcome<Types, unknown>["refuses"];

/** The result of the test kit's `together`. */
export class TogetherOutcome<Outcomes> {
  readonly #outcomes: Outcomes;
  readonly #refused: { index: number; refusal: string; outcome: unknown } | undefined;
  #refusalSeen = false;

  /** @internal */
  constructor(outcomes: Outcomes, refused?: { index: number; refusal: string; outcome: unknown }) {
    this.#outcomes = outcomes;
    this.#refused = refused;
  }

  /**
   * The outcome of each part, for assertions and further steps. After a refusal you must call `refuses` first, and
   * every entity is as it was.
   */
  get parts(): Outcomes {
    const refused = this.#refused;
    if (refused && !this.#refusalSeen)
      assert.fail(`part ${refused.index} was refused: ${refused.refusal}; if that is expected, call .refuses() first`);
    return this.#outcomes;
  }

  /** Asserts that the part with this index, from 0, was refused. `reason` and `reply` are as in `Outcome.refuses`. */
  refuses(index: number, reason?: Parameters<Refuses>[0], reply?: unknown): this {
    if (!Number.isInteger(index))
      throw new TypeError("refuses: expected the index of a part first, and then the reason");
    const refused = this.#refused ?? assert.fail(`expected a refusal of part ${index}, but all parts were accepted`);
    if (refused.index !== index)
      assert.fail(`expected a refusal of part ${index}, but part ${refused.index} was refused: ${refused.refusal}`);
    (refused.outcome as { refuses: Refuses }).refuses(reason, reply);
    this.#refusalSeen = true;
    return this;
  }
}

/**
 * Runs commands of several entities, all or none. As on a node, the parts are decided in the order of their types and
 * ids, and the first refusal counts.
 *
 * @example together([math.part("Admit", { student: "ann" }), ann.part("Join", { course: "math" })]).refuses(0, "full")
 */
export function together<P extends readonly ScenarioPart[]>(
  parts: readonly [...P],
): TogetherOutcome<{ -readonly [I in keyof P]: P[I]["outcome"] }>;
export function together(parts: readonly ScenarioPart[]): TogetherOutcome<unknown[]> {
  checkList(parts, "decide", "scenario.part(command, data)");
  checkDistinct(parts, "each entity may have only one part, so give each scenario its own id: .with({ id })");
  for (const { caller } of parts)
    same(caller, parts[0].caller, "all parts get one command id and metadata; set the same on each with .with()");
  const trials: Trial<unknown>[] = [];
  for (const [index, one] of [...parts.entries()].sort(([, a], [, b]) => compareEntities(a, b))) {
    const trial = (trials[index] = checkingPart(index, one, () => one.decide(parts.length === 1)));
    if (trial.refusal === undefined) continue;
    const unchanged = parts.map((each) => each.skip());
    return new TogetherOutcome(unchanged, { index, refusal: trial.refusal, outcome: trial.outcome({}) });
  }
  const before = JSON.stringify(parts.map(({ type, id, seq }) => [type, id, seq]));
  const stamp = {
    together: createHash("sha256").update(before).digest("hex").slice(0, 32),
    togetherEvents: trials.reduce((sum, { events }) => sum + events, 0),
  };
  return new TogetherOutcome(trials.map((trial) => trial.outcome(parts.length === 1 ? {} : stamp)));
}
