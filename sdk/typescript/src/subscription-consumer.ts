// Runs a subscription in a worker, and finds the event at which its function fails.
import type { Client } from "./client.js";
import { Consumer, type Delivery, type Member, type Session, Status, writeStart } from "./consumer.js";
import { digest } from "./digest.js";
import { BadRequest, Unavailable } from "./errors.js";
import { type RawEvent, showEvent } from "./events.js";
import { Repeats, causesOf, traceOf } from "./log.js";
import { Writer } from "./protobuf.js";
import type { Subscription } from "./subscription.js";

const UNREACHABLE: unknown[] = ["ECONNREFUSED", "EHOSTUNREACH", "ENETUNREACH", "ENOTFOUND", "EAI_AGAIN"];

/** Without `event`, the store cannot be reached. */
interface Failure {
  event?: RawEvent;
  error: unknown;
}

/** Whether the error or one of its causes says that the store cannot be reached, which is no event's fault. */
function isOutage(error: unknown, depth = 8): boolean {
  const { code, cause } = Object(error) as { code?: unknown; cause?: unknown };
  if (error instanceof Unavailable || UNREACHABLE.includes(code)) return true;
  return !!cause && depth > 0 && isOutage(cause, depth - 1);
}

/** @internal */
export class SubscriptionConsumer extends Consumer {
  readonly #code: string;
  readonly #repeats: Repeats;
  /** A call that has outlived its session ends before the next call begins. */
  #last: Promise<unknown> = Promise.resolve();
  #gone = "";
  #wasDown = false;

  constructor(
    private readonly subscription: Subscription,
    client: Client,
    member: Member,
  ) {
    super(subscription.name, client, member);
    this.#code = digest(subscription.handle, subscription.options.forget, subscription.options.changed);
    this.#repeats = new Repeats(member.log);
  }

  override run(signal: AbortSignal): Promise<void> {
    return super.run(signal).finally(() => this.#repeats.flush());
  }

  protected describe(): Writer {
    const { declarations, options, source, batch } = this.subscription;
    const { tag, version, start, causeWaitMs = 5000, forget, changed } = options;
    const join = new Writer().number(1, 1).bytes(3, tag).number(4, version).bytes(5, source).bytes(6, this.#code);
    for (const type of declarations.filter.sort()) join.bytes(2, type);
    writeStart(declarations.writeReads(join, this.member.served), start);
    join
      .number(17, Math.max(1, Math.min(causeWaitMs, 86_400_000)))
      .number(25, !!forget)
      .number(26, !!changed);
    return join.number(27, true).number(28, batch);
  }

  protected override objection(joined: { subscription: boolean }): Error | undefined {
    if (joined.subscription) return undefined;
    return new BadRequest(`subscription ${this.name} needs nodes of version 0.14.0 or later; upgrade them first`);
  }

  protected override polled(_: boolean, gone: string): void {
    if (gone && gone !== this.#gone)
      this.member.log.error(
        `subscription ${this.name} stops: ${gone}; empty its store and run \`troupe projection rebuild ` +
          `${this.name}\`, or if no event was lost, \`troupe projection take-over ${this.name}\``,
      );
    this.#gone = gone;
  }

  protected override async deliver({ ticket, events, park }: Delivery, session: Session): Promise<void> {
    const skipped = new Set(park.map(({ event }) => event));
    for (const batch of this.subscription.batches(events.filter((_, index) => !skipped.has(index)))) {
      const failure = await this.#apply(batch, session.signal);
      if (session.signal.aborted) return;
      if (failure) {
        const { event, error } = failure;
        const what = event ? `fails at ${showEvent(event.envelope)}` : "cannot reach its store";
        this.#wasDown = !event;
        this.#log(`${what}, and will retry`, error);
        const index = event ? events.indexOf(event) : -1;
        const text = `${what}: ${causesOf(error)}`;
        return session.report({ ticket, status: Status.failed, error: text, event: index + 1 });
      }
      if (this.#wasDown) this.member.log.info(`subscription ${this.name} has reached its store again`);
      this.#wasDown = false;
    }
    for (const { event, error } of park)
      this.member.log.warn(
        `subscription ${this.name} skips ${showEvent(events[event].envelope)}, as an operator asked: ${error}`,
      );
    session.report({ ticket });
  }

  #log(what: string, error: unknown): void {
    const text = causesOf(error);
    this.#repeats.add("error", text, `subscription ${this.name} ${what}: ${text}`, traceOf(error));
  }

  /** A batch that fails is halved. Its first event goes alone, so a store that rejects everything costs two calls. */
  async #apply(batch: RawEvent[], signal: AbortSignal): Promise<Failure | undefined> {
    const call = this.#last.then(() => (signal.aborted ? undefined : this.subscription.call(batch)));
    this.#last = call.catch(() => undefined);
    try {
      await call;
    } catch (error) {
      if (isOutage(error) || signal.aborted) return { error };
      if (batch.length === 1) return { event: batch[0], error };
      const middle = Math.floor(batch.length / 2) + 1;
      for (const part of [batch.slice(0, 1), batch.slice(1, middle), batch.slice(middle)]) {
        const failure = part.length > 0 && (await this.#apply(part, signal));
        if (failure) return failure;
      }
      this.#log(`failed at a batch of ${batch.length} events, but succeeded with its parts`, error);
    }
    return undefined;
  }
}
