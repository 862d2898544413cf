// Drives runs for a cluster whose feature "runs" is off, by the calls Step and Record of proto/consumers.proto. The
// worker then sends the commands and retries the steps itself, and the order of steps' outcomes is not recorded.
import { withCommandId } from "./calls.js";
import { repliesOf } from "./client.js";
import { type Consumer, type Delivery, type Session, Status } from "./consumer.js";
import { BadRequest, Busy, NotFound, Refused, TooLarge, TroupeError } from "./errors.js";
import type { Envelope, RawEvent } from "./events.js";
import { causesOf } from "./log.js";
import { Reader, Writer } from "./protobuf.js";
import { type Driver, type Ending, type Operation, Run, type StepOperation, needsRuns } from "./run.js";
import { type Host, isPassing } from "./run-session.js";
import { asRefusal } from "./run-wire.js";
import type { AttemptEnd } from "./step.js";
import { type CommandRequest, showRequest } from "./tools.js";
import { backoffMs, onAbort, pause } from "./wait.js";
import { EMPTY } from "./wire.js";

type Context = Pick<Host, "manager" | "client" | "log" | "attempts"> & { consumer: Consumer };

/** The node says after 5 s why no worker takes a command. */
const SEND_MS = 7000;
const STEP_RETRY_MAX_MS = 30_000;
/** The errors for an id that no entity can have. A process manager gets them as refusals. */
const IMPOSSIBLE_ID = /^(part \d: )?(field id: needs 1 to|id: \d+ bytes|id: contains a lone)/;

/** The run differs from an earlier one. */
class Differs extends Error {}

/** The node has taken the delivery back. */
class Ended extends Error {}

/** Carries out the run for one delivery. Commands and steps are numbered apart. */
class DeliveryDriver implements Driver {
  readonly run: Run;
  readonly #cause: Envelope;
  #commands = 0;
  #steps = 0;
  #isOver = false;
  /** Commands get their outcomes in the order of their numbers, so that branches number theirs alike in every run. */
  #told: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly context: Context,
    private readonly session: Session,
    private readonly ticket: number,
    event: RawEvent,
    private readonly ended: (ending: Ending) => void,
  ) {
    this.#cause = event.envelope;
    this.run = new Run(context.manager, event, this, context.log, 0);
  }

  start(operation: Operation): void {
    const { request } = operation;
    if (request.kind === "command") {
      const outcome = this.#outcome(this.#send(this.#commands++, request));
      this.#told = Promise.all([outcome, this.#told]).then(([read]) => this.run.give(operation, read));
    } else if (request.kind === "step" && !request.step.hasOptions) {
      const value = this.#record(this.#steps++, operation as StepOperation).then((json) => request.step.decode(json));
      void this.#outcome(value).then((read) => this.run.give(operation, read));
    } else throw needsRuns(request.kind === "step" ? `${showRequest(request)} with options` : showRequest(request));
  }

  patched(name: string): boolean {
    throw needsRuns(`patched("${name}")`);
  }

  idle(): void {
    // This protocol has no message for it.
  }

  end(ending: Ending): void {
    this.#isOver = true;
    this.ended(ending);
  }

  #outcome(value: Promise<unknown>): Promise<() => unknown> {
    return value.then(
      (result) => () => result,
      (error: unknown) => {
        if (!(error instanceof Refused)) this.run.halt(error);
        return () => {
          throw error;
        };
      },
    );
  }

  /** Enters a command into the journal, and sends it until it is accepted or refused. */
  async #send(number: number, request: CommandRequest): Promise<unknown> {
    const { call: command } = request;
    const step = this.#fields(number).bytes(4, command.type).bytes(5, command.id?.replaceAll("\0", " "));
    step.bytes(6, command.name).bytes(7, command.payload).number(8, !command.binary);
    const dependsOn = `${this.#cause.shard}:${this.#cause.offset}`;
    const options = { signal: this.session.signal, traceparent: this.#cause.traceparent, timeoutMs: SEND_MS };
    for (let failures = 0; ; failures++) {
      const { commandId } = await this.#ask("Step", step); // Each time, so that a skip ends the retries.
      // With `content` a repeat is known even if a newer program words it otherwise.
      const call = { ...command, commandId, dependsOn, settled: true, content: 1 };
      try {
        const sending = this.context.client.call(call, options, 0, request.reply);
        return repliesOf(call, await withCommandId(commandId.toString("hex"), sending), request.reply);
      } catch (error) {
        if (error instanceof BadRequest && IMPOSSIBLE_ID.test(error.message)) throw asRefusal(error);
        if (error instanceof BadRequest || error instanceof TooLarge)
          throw new Error(`${showRequest(request)} is malformed: ${error.message}`, { cause: error });
        if (error instanceof Refused || !(error instanceof TroupeError)) throw error;
        await this.#backOff(`${showRequest(request)}: ${error.message}`, backoffMs(failures, 1000));
      }
    }
  }

  async #record(number: number, operation: StepOperation): Promise<string> {
    const { attempts } = this.context;
    const { name } = operation.request.step;
    for (let failures = 0; ; failures++) {
      const { key, result } = await this.#ask("Step", this.#fields(number).bytes(6, name));
      if (result) {
        attempts.forget(key);
        return result;
      }
      const attempt = failures + 1;
      const end = await new Promise<AttemptEnd>((report) => attempts.call(this.run, operation, key, attempt, report));
      if ("defect" in end) throw end.defect;
      if ("result" in end) {
        const recorded = await this.#ask("Record", this.#fields(number).bytes(4, end.result));
        attempts.forget(key);
        return recorded.result;
      }
      attempts.forget(key);
      await this.#backOff(`step "${name}": ${causesOf(end.error)}`, backoffMs(failures + 3, STEP_RETRY_MAX_MS));
    }
  }

  #fields(number: number): Writer {
    return new Writer().number(1, this.session.id).number(2, this.ticket).number(3, number);
  }

  async #ask(name: string, fields: Writer): Promise<{ commandId: Buffer; key: string; result: string }> {
    for (let failures = 0; !this.#isOver; failures++) {
      try {
        const response = await this.context.consumer.call(name, fields, this.session.signal);
        return new Reader(response).into({ commandId: EMPTY, key: "", result: "" });
      } catch (error) {
        if (error instanceof Refused && !error.message.includes("the delivery is over"))
          throw new Differs(error.message);
        if (error instanceof Refused || error instanceof NotFound) break;
        if (!isPassing(error)) throw error;
        if (error instanceof Busy) await pause(backoffMs(failures), this.session.signal);
        else await this.#backOff((error as TroupeError).message, backoffMs(failures, 1000));
      }
    }
    throw new Ended("the node withdrew the event from this worker");
  }

  async #backOff(why: string, waitMs: number): Promise<void> {
    this.context.log.retries(this.#cause, why);
    this.session.report({ ticket: this.ticket, status: Status.retrying, error: why });
    await pause(waitMs, this.session.signal);
  }
}

/** @internal Runs the handler for a delivery, and reports it as done. Rejects if the run halts. */
export async function runDelivery(context: Context, session: Session, { ticket, events }: Delivery): Promise<void> {
  const [event] = events;
  let unlisten!: () => void;
  const { state, error } = await new Promise<Ending>((resolve) => {
    const { run } = new DeliveryDriver(context, session, ticket, event, resolve);
    unlisten = onAbort(session.signal, () => run.halt(new Ended("the session has ended")));
  });
  unlisten();
  if (state !== "halted") return session.report({ ticket });
  if (error instanceof Differs) context.log.differs(event.envelope, error.message);
  else if (!(error instanceof Ended) && !session.signal.aborted) context.log.halts(event.envelope, error);
  throw error;
}
