// Runs a process manager on the events that the node delivers. The node stores its progress and its journal.
import type { CallOptions } from "./calls.js";
import type { Client } from "./client.js";
import { Consumer, type Delivery, type Member, type Session, Status, writeStart } from "./consumer.js";
import { BadRequest, Busy, NotFound, Refused, TooLarge, TroupeError } from "./errors.js";
import { type Envelope, showEvent } from "./events.js";
import { textOf, traceOf } from "./log.js";
import type { Order, Orders, Port, ProcessManager, StepFunction } from "./process.js";
import { Reader, Writer } from "./protobuf.js";
import { transactionOf } from "./together.js";
import { backoffMs, pause } from "./wait.js";
import { type Call, EMPTY, Kind, isDenial } from "./wire.js";

/** The node says after 5 s why no worker takes a command. */
const SEND_MS = 7000;
const STEP_RETRY_MAX_MS = 30_000;
const LOGGED_MAX = 1000;
/** The errors for an id that no entity can have. A process manager gets them as refusals. */
const IMPOSSIBLE_ID = /^(part \d: )?(field id: needs 1 to|id: \d+ bytes|id: contains a lone)/;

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
    const command = { kind: Kind.command, type, id, name, payload, metadata };
    const sent = await this.#journaled(number, command, `${name} to ${type}/${id}`, (call, commandId, options) =>
      this.client.command(call, commandId, options, reply),
    );
    return sent.reply;
  }

  async together({ number, parts, metadata }: Orders): Promise<unknown[]> {
    const what = parts.map(({ type, id, name }) => `${name} to ${type}/${id}`).join(" with ");
    const sent = await this.#journaled(
      number,
      { ...transactionOf(parts), metadata },
      what,
      (call, commandId, options) => this.client.transaction(call, commandId, options),
    );
    return sent.map(({ reply }) => reply);
  }

  /** Enters a command into the journal, and sends it until it is accepted or refused. */
  async #journaled<T>(
    number: number,
    command: Call,
    what: string,
    send: (call: Call, commandId: string, options: CallOptions) => Promise<T>,
  ): Promise<T> {
    const step = this.#fields(number).bytes(4, command.type).bytes(5, command.id?.replaceAll("\0", " "));
    step.bytes(6, command.name).bytes(7, command.payload).number(8, !command.binary);
    const dependsOn = `${this.cause.shard}:${this.cause.offset}`;
    const options = { signal: this.session.signal, traceparent: this.cause.traceparent, timeoutMs: SEND_MS };
    for (let failures = 0; ; failures++) {
      const { commandId } = await this.#ask("Step", step); // Each time, so that a skip ends the retries.
      // With `content` a repeat is known even if a newer program words it otherwise.
      const call = { ...command, commandId, dependsOn, settled: true, content: 1 };
      try {
        return await send(call, commandId.toString("hex"), options);
      } catch (error) {
        if (error instanceof BadRequest && IMPOSSIBLE_ID.test(error.message))
          throw Object.assign(new Refused(error.message, { cause: error }), error.part && { part: error.part });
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
