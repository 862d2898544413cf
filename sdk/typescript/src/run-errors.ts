// The errors of runs: what a process manager's handler can catch, and what a run's handle rejects with.
import { brand } from "./brand.js";

/** A step has used up its `tries` or its `timeoutMs`. The failure is recorded, so every replay gets it too. */
export class StepFailed extends Error {
  override readonly name: string = "StepFailed";

  constructor(
    /** The name of the step. */
    readonly step: string,
    /** The error text of the last attempt that failed. It is empty if none has. */
    readonly reason: string,
    /** The number of attempts that were started. */
    readonly attempts: number,
    /** True if `timeoutMs` has ended the step. Its last attempt may then still take effect. */
    readonly timedOut: boolean,
  ) {
    const count = `${attempts} ${attempts === 1 ? "attempt" : "attempts"}`;
    super(`step "${step}" ${timedOut ? "timed out" : "failed"} after ${count}${reason && ": "}${reason}`);
  }
}

/** The run was cancelled. Its pending steps, sleeps and waits reject with this error, and so does its `result()`. */
export class Cancelled extends Error {
  override readonly name: string = "Cancelled";

  constructor(message = "the run was cancelled") {
    super(message);
  }
}

/** The run has no result: its handler did not catch a refusal or a step's failure, or an operator has skipped it. */
export class RunFailed extends Error {
  override readonly name: string = "RunFailed";

  constructor(
    message: string,
    readonly state: "failed" | "skipped",
  ) {
    super(message);
  }
}

for (const [name, type] of Object.entries({ StepFailed, Cancelled, RunFailed })) brand(type, name);
