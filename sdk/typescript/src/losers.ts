// Keeps the losers of races from taking what is meant for a handler: the events of its waits, and its cancellation.
// All of this follows from the order of the outcomes, so a replay decides alike.
import type { Awaitable } from "./branches.js";
import type { Request, WaitRequest } from "./tools.js";

const subjectOf = ({ type, id, names }: WaitRequest): string => `${type}/${id} ${names.join()}`;

/** @internal */
export class Losers {
  readonly #matches: { subject: string; seq: number; promise: Awaitable<unknown> }[] = [];
  /** The operations that have rejected with `Cancelled`, by their error. */
  readonly #cancelled = new Map<unknown, Awaitable<unknown>>();
  #cancelledTurn = -1;
  #hasHeard = false;

  matched(wait: WaitRequest, seq: number, promise: Awaitable<unknown>): void {
    this.#matches.unshift({ subject: subjectOf(wait), seq, promise });
  }

  /** Returns the wait, starting after the last event that the handler has got from the same wait. */
  continued(wait: WaitRequest): WaitRequest {
    const subject = subjectOf(wait);
    const last = this.#matches.find((match) => match.subject === subject && match.promise.isHeard);
    return { ...wait, after: wait.after ?? last?.seq };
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
