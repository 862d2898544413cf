// Calls on their way to the cluster: batches, deadlines, repeats and the change to another node.
import { Connection } from "./connection.js";
import type { Credentials } from "./credentials.js";
import { Timeout, Unavailable, Unknown } from "./errors.js";
import { textOf } from "./log.js";
import { type Address, INT32_MAX } from "./options.js";
import { Writer } from "./protobuf.js";
import { backoffMs, onAbort } from "./wait.js";
import { type Answer, type Call, Code, Kind, writeCall } from "./wire.js";

/** A message is full from here on; with the largest call behind it, it is still below 1 MiB. */
const BATCH_BYTES = 512 << 10;
const SILENCE_MS = 2000;
const FIRST_TRY_MS = 2000;
const LONGEST_TRY_MS = 600_000;
const REPEATED = [Code.busy, Code.unavailable, Code.unknown, Code.timeout];

interface Pending {
  readonly call: Call;
  readonly serial: number;
  readonly deadline: number;
  readonly waitMs: number;
  tries: number;
  away: boolean;
  /** A try may have taken effect without our knowing. */
  unsure: boolean;
  /** Why the newest try failed. */
  last: Answer | undefined;
  readonly end: (outcome: Answer | undefined, error?: unknown) => void;
}

export class Lane {
  readonly #open = new Set<Pending>();
  /** Calls to send, from `#first` on. Those that have ended meanwhile are passed over. */
  #queue: Pending[] = [];
  #first = 0;
  #sorted = true;
  #serial = 0;
  #flights = 0;
  #connection: Connection | undefined;
  #scheduled = false;
  #failures = 0;
  #trouble = "";
  /** URLs at which the last try met somebody who cannot be verified. */
  readonly #untrusted = new Set<string>();
  #closed = false;

  constructor(
    private readonly nodes: Address[],
    private readonly credentials: Credentials,
    private node: number,
    private readonly most: { flights: number; calls: number },
  ) {}

  /** The next call would wait for others to end. */
  get isFull(): boolean {
    return Math.max(this.#open.size / this.most.calls, this.#flights) >= this.most.flights;
  }

  /** The answer that is final, whatever its code. `waitMs` is how long the node may rightly hold the call. */
  call(call: Call, timeoutMs: number, waitMs: number, signal?: AbortSignal): Promise<Answer> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      if (this.#closed) throw new Unavailable("the client is closed");
      const end: Pending["end"] = (answer, error) => {
        this.#open.delete(pending);
        clearTimeout(timer);
        unlisten?.();
        if (answer) resolve(answer);
        // eslint-disable-next-line @typescript-eslint/prefer-promise-reject-errors -- a signal may have any reason
        else reject(error);
      };
      const deadline = performance.now() + timeoutMs;
      const pending: Pending = {
        call,
        serial: this.#serial++,
        deadline,
        waitMs,
        tries: 0,
        away: false,
        unsure: false,
        last: undefined,
        end,
      };
      const timer = setTimeout(() => this.#expire(pending, timeoutMs), Math.min(timeoutMs, INT32_MAX));
      const unlisten = signal && onAbort(signal, () => end(undefined, signal.reason));
      this.#open.add(pending);
      this.#queue.push(pending);
      this.#schedule();
    });
  }

  close(): void {
    this.#closed = true;
    this.#connection?.close();
    for (const { end, away, unsure } of this.#open)
      end(undefined, new (away || unsure ? Unknown : Unavailable)("the client is closed"));
  }

  #expire({ end, away, unsure, last }: Pending, timeoutMs: number): void {
    const cause = last?.error ?? this.#trouble;
    const text = `within ${timeoutMs} ms${cause && ": "}${cause}`;
    if (away || unsure) end(undefined, new Timeout(`no answer ${text}`));
    else end(last, new Unavailable(`not sent ${text}`));
  }

  /** Calls that are made in one turn of the event loop share a message. */
  #schedule(afterMs = 0): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    if (afterMs > 0) setTimeout(() => this.#flush(), afterMs).unref();
    else setImmediate(() => this.#flush());
  }

  #flush(): void {
    this.#scheduled = false;
    if (!this.#sorted || this.#queue.length > 2 * this.#open.size) {
      this.#queue = this.#queue.slice(this.#first).filter((pending) => this.#open.has(pending));
      this.#queue.sort((a, b) => a.serial - b.serial);
      this.#first = 0;
      this.#sorted = true;
    }
    if (this.#connection?.failure) {
      this.#trouble = textOf(this.#connection.failure);
      this.#judge(this.#connection);
      this.#moveOn();
      const rounds = ++this.#failures / this.nodes.length;
      this.#schedule(Number.isInteger(rounds) ? backoffMs(rounds - 1) : 0);
      return;
    }
    while (this.#first < this.#queue.length && this.#flights < this.most.flights) {
      if (!this.#connection) {
        const address = this.nodes[this.node % this.nodes.length];
        this.#connection = new Connection(address, this.credentials, SILENCE_MS, true);
        void this.#connection.opened.then(() => this.#schedule());
      }
      if (!this.#connection.isOpen) return;
      void this.#fly(this.#connection);
    }
  }

  /** Calls that were never sent do not wait for nodes of which none is trusted. */
  #judge({ address, isUntrusted }: Connection): void {
    if (isUntrusted) this.#untrusted.add(address.url);
    else this.#untrusted.delete(address.url);
    if (!this.nodes.every(({ url }) => this.#untrusted.has(url))) return;
    this.#untrusted.clear();
    for (const { end, tries } of this.#open) if (tries === 0) end(undefined, new Unavailable(this.#trouble));
  }

  #moveOn(): void {
    this.#connection?.retire();
    this.#connection = undefined;
    this.node = (this.node + 1) % this.nodes.length;
  }

  #fill(batch: Writer): Pending[] {
    const calls: Pending[] = [];
    const now = performance.now();
    while (this.#first < this.#queue.length && calls.length < this.most.calls && batch.size < BATCH_BYTES) {
      const pending = this.#queue[this.#first++];
      if (!this.#open.has(pending)) continue;
      // The node gives up before we do, so that its reason arrives in time.
      const left = pending.deadline - now;
      const tryMs = Math.min(
        left - Math.min(left / 4, 100),
        FIRST_TRY_MS * 2 ** pending.tries++ + pending.waitMs,
        LONGEST_TRY_MS,
      );
      pending.away = true;
      pending.call.settled ||= pending.unsure && pending.call.kind === Kind.command;
      writeCall(batch, calls.push(pending), pending.call, Math.max(1, Math.floor(tryMs)));
    }
    return calls;
  }

  async #fly(connection: Connection): Promise<void> {
    const batch = new Writer(1024);
    const calls = this.#fill(batch);
    if (calls.length === 0) return;
    this.#flights++;
    const answers = await connection.request(batch.done(), calls.length).catch(() => undefined);
    this.#flights--;
    this.#schedule();
    for (const pending of calls) {
      pending.away = false;
      pending.unsure ||= !answers;
    }
    if (!answers) return this.#requeue(calls);
    this.#failures = 0;
    this.#trouble = "";
    this.#untrusted.clear();
    const again = calls.filter((pending, i) => !this.#settle(pending, answers[i]));
    if (again.length === 0) return;
    const suspect = again.length === calls.length || again.some(({ tries }) => tries > 1);
    if (suspect && this.nodes.length > 1 && connection === this.#connection) this.#moveOn();
    const pauseMs = Math.max(backoffMs(again[0].tries - 1), ...answers.map((answer) => answer.retryAfterMs));
    // A try just before the deadline would only turn "nothing was written" into "unknown".
    const worthwhile = (pending: Pending): boolean => pending.deadline - performance.now() > 100;
    setTimeout(() => this.#requeue(again.filter(worthwhile)), pauseMs).unref();
  }

  /** False: the call is to be sent again. */
  #settle(pending: Pending, answer: Answer): boolean {
    const isFinal =
      !REPEATED.includes(answer.code) ||
      (answer.lasting && pending.tries >= this.nodes.length && !pending.unsure) ||
      (answer.code === Code.timeout && pending.call.kind === Kind.view);
    const isDenied = answer.code === Code.unauthenticated || answer.code === Code.forbidden;
    if (isDenied && pending.unsure && pending.call.kind === Kind.command) {
      const why = `an earlier try may have been written, and the next one was not let in: ${answer.error}`;
      pending.end(undefined, new Unknown(why));
    } else if (isFinal) pending.end(answer);
    pending.last = answer;
    pending.unsure ||= answer.code === Code.unknown || answer.code === Code.timeout;
    return isFinal;
  }

  #requeue(calls: Pending[]): void {
    this.#queue.push(...calls);
    this.#sorted = false;
    this.#schedule();
  }
}
