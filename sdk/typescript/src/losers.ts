// Keeps the losers of races from taking what is meant for a handler: the events of its waits, and its cancellation.
// All of this follows from the order of the outcomes, so a replay decides alike.
import type { Awaitable } from "./branches.js";
import type { Request, WaitRequest } from "./tools.js";

const subjectOf = ({ type, id, names }: WaitRequest): string => `${type}/${id} ${names.join()}`;

/** A wait that has got an event. */
interface Match {
  readonly subject: string;
  readonly seq: number;
  readonly promise: Awaitable<unknown>;
  /** The number of the outcome. */
  readonly turn: number;
  /** The branch that has turned the event into a value which its race has ignored. */
  loser?: object | undefined;
}

/** @internal */
export class Losers {
  readonly #matches: Match[] = [];
  /** The operations that have rejected with `Cancelled`, by their error. */
  readonly #cancelled = new Map<unknown, Awaitable<unknown>>();
  readonly #winners = new WeakSet();
  #cancelledTurn = -1;
  #hasHeard = false;

  matched(wait: WaitRequest, seq: number, promise: Awaitable<unknown>, turn: number): void {
    this.#matches.unshift({ subject: subjectOf(wait), seq, promise, turn });
  }

  /** Returns the last event that the handler has got from the same wait. A repeated wait starts after it. */
  lastHeard(wait: WaitRequest): Match | undefined {
    const subject = subjectOf(wait);
    return this.#matches.find((match) => match.subject === subject && match.promise.isHeard);
  }

  ignored(branch: object, turn: number): void {
    const match = this.#matches.at(0);
    if (match?.turn === turn && !this.#winners.has(branch)) match.loser = branch;
  }

  won(branch: object): void {
    this.#winners.add(branch);
    for (const match of this.#matches) if (match.loser === branch) match.loser = undefined;
  }

  /** `turn` is the number of the outcome, if the error is one. */
  cancelled(error: unknown, promise: Awaitable<unknown>, turn = this.#cancelledTurn): void {
    this.#cancelled.set(error, promise);
    this.#cancelledTurn = turn;
  }

  swallowed(error: unknown): void {
    this.#cancelled.delete(error);
  }

  /** Says whether a request gets a cancellation that has so far reached only losers. */
  cancels(request: Request, turn: number): boolean {
    if (this.#cancelledTurn < 0 || this.#hasHeard) return false;
    this.#hasHeard = turn === this.#cancelledTurn || [...this.#cancelled.values()].some(({ isHeard }) => isHeard);
    return !this.#hasHeard && request.kind !== "command" && (request.kind !== "step" || !request.step.isShielded);
  }
}
