// Runs a process manager on the events that the node delivers. The node stores its progress and its journal.
import type { Client } from "./client.js";
import { Consumer, type Delivery, type Member, type Session, Status, writeStart } from "./consumer.js";
import { BadRequest, Busy, NotFound, Refused, TooLarge, TroupeError } from "./errors.js";
import { type Envelope, showEvent } from "./events.js";
import { textOf, traceOf } from "./log.js";
import type { Order, Port, ProcessManager, StepFunction } from "./process.js";
import { Reader, Writer } from "./protobuf.js";
import { backoffMs, pause } from "./wait.js";
import { EMPTY, Kind, isDenial } from "./wire.js";

/** The node says after 5 s why no worker takes a command. */
const SEND_MS = 7000;
const STEP_RETRY_MAX_MS = 30_000;
const LOGGED_MAX = 1000;

/** The run differs from an earlier one. */
class Differs extends Error {}

/** The node has taken the delivery back. */
class Ended extends Error {}

/** Carries out the run for one delivery. */
class NodePort implements Port {
  constructor(
    private readonly consumer: ProcessConsumer,
    private readonly client: Client,
    private readonly session: Session,
    private readonly ticket: number,
    private readonly cause: Envelope,
  ) {}

  async send({ number, reply, type, id, name, payload, metadata }: Order): Promise<unknown> {
    const step = this.#fields(number).bytes(4, type).bytes(5, id.replaceAll("\0", " ")).bytes(6, name);
    step.bytes(7, payload).number(8, true);
    const dependsOn = `${this.cause.shard}:${this.cause.offset}`;
    const options = { signal: this.session.signal, traceparent: this.cause.traceparent, timeoutMs: SEND_MS };
    const what = `${name} to ${type}/${id}`;
    for (let failures = 0; ; failures++) {
      const { commandId } = await this.#ask("Step", step); // Each time, so that a skip ends the retries.
      // With `content` a repeat is known even if a newer program words it otherwise.
      const call = { kind: Kind.command, type, id, name, payload, commandId, dependsOn, settled: true, content: 1 };
      try {
        return (await this.client.command({ ...call, metadata }, commandId.toString("hex"), options, reply)).reply;
      } catch (error) {
        if (
          error instanceof BadRequest &&
          /^(field id: needs 1 to|id: \d+ bytes|id: contains a lone)/.test(error.message)
        )
          throw new Refused(error.message, { cause: error }); // No entity can have that id.
        if (error instanceof BadRequest || error instanceof TooLarge)
          throw new Error(`${what} is malformed: ${error.message}`, { cause: error });
        if (error instanceof Refused || !(error instanceof TroupeError)) throw error;
        await this.#backOff(`${what}: ${error.message}`, backoffMs(failures, 1000));
      }
    }
  }

  async record(number: number, step: StepFunction): Promise<string> {
    for (let failures = 0; ; failures++) {
      const { key, result } = await this.#ask("Step", this.#fields(number).bytes(6, step.name));
      if (result) return result;
      if (this.consumer.unstorable.has(key)) throw this.consumer.unstorable.get(key);
      let value;
      try {
        value = await step.call(key);
      } catch (error) {
        const waitMs = backoffMs(failures + 3, STEP_RETRY_MAX_MS);
        await this.#backOff(`step "${step.name}": ${textOf(error)}`, waitMs, error);
        continue;
      }
      let stored;
      try {
        stored = step.encode(value);
      } catch (error) {
        this.consumer.unstorable.set(key, error);
        throw error;
      }
      return (await this.#ask("Record", this.#fields(number).bytes(4, stored))).result;
    }
  }

  #fields(number: number): Writer {
    return new Writer().number(1, this.session.id).number(2, this.ticket).number(3, number);
  }

  async #ask(name: string, fields: Writer): Promise<{ commandId: Buffer; key: string; result: string }> {
    for (let failures = 0; ; failures++) {
      try {
        const response = await this.consumer.call(name, fields, this.session.signal);
        return new Reader(response).into({ commandId: EMPTY, key: "", result: "" });
      } catch (error) {
        if (error instanceof Refused && !error.message.includes("the delivery is over"))
          throw new Differs(error.message);
        if (error instanceof Refused || error instanceof NotFound)
          throw new Ended("the node withdrew the event from this worker");
        const isFinal = error instanceof BadRequest || error instanceof TooLarge || isDenial(error);
        if (isFinal || !(error instanceof TroupeError)) throw error;
        if (error instanceof Busy) await pause(backoffMs(failures), this.session.signal);
        else await this.#backOff(error.message, backoffMs(failures, 1000));
      }
    }
  }

  async #backOff(why: string, waitMs: number, error?: unknown): Promise<void> {
    if (this.consumer.isNews(this.cause, why))
      this.consumer.warn(
        `retries a command or step for the event at ${showEvent(this.cause)}: ${why}${traceOf(error)}`,
      );
    this.session.report({ ticket: this.ticket, status: Status.retrying, error: why });
    await pause(waitMs, this.session.signal);
  }
}

/** @internal */
export class ProcessConsumer extends Consumer {
  /** Why the result of a step could not be stored, by its key. Calling it again would only repeat its effect. */
  readonly unstorable = new Map<string, unknown>();
  readonly #logged = new Set<string>();
  readonly #code: string;

  constructor(
    private readonly manager: ProcessManager,
    client: Client,
    member: Member,
  ) {
    super(manager.name, client, member);
    this.#code = manager.code;
  }

  /** True the first time that the event fails in this way. */
  isNews({ shard, offset, index }: Envelope, why: string): boolean {
    const key = `${shard}:${offset}:${index} ${why.split(":", 1)[0]}`;
    if (this.#logged.has(key)) return false;
    if (this.#logged.size === LOGGED_MAX) this.#logged.delete(this.#logged.values().next().value as string);
    this.#logged.add(key);
    return true;
  }

  protected describe(): Writer {
    const { filter, tag, options } = this.manager;
    const join = this.manager.writeReads(new Writer(), this.member.served);
    for (const type of filter) join.bytes(2, type);
    return writeStart(join.bytes(3, tag).number(4, options.version).bytes(6, this.#code), options.start);
  }

  protected async deliver({ ticket, events: [event] }: Delivery, session: Session): Promise<void> {
    const { envelope } = event;
    try {
      await this.manager.react(event, new NodePort(this, this.client, session, ticket, envelope));
    } catch (error) {
      if (error instanceof Ended || session.signal.aborted) throw error;
      const what = `${showEvent(envelope)}: ${textOf(error)}`;
      if (error instanceof Refused) this.member.log.warn(`${this.name} did not catch a refusal at ${what}`);
      else {
        const advice = `; troupe process skip ${this.name} ${envelope.shard}:${envelope.offset} skips that event`;
        if (this.isNews(envelope, error instanceof Differs ? "differs" : "fails"))
          this.member.log.error(
            `${this.name} stops at ${what}${error instanceof Differs ? "" : advice + traceOf(error)}`,
          );
        throw error;
      }
    }
    session.report({ ticket });
  }
}
