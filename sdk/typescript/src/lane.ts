// Sends a client's calls to the cluster, with batching, deadlines, retries and failover to another node.
import { Connection } from "./connection.js";
import type { Credentials } from "./credentials.js";
import { Timeout, Unavailable, Unknown } from "./errors.js";
import { textOf } from "./log.js";
import { type Address, INT32_MAX } from "./options.js";
import { Writer } from "./protobuf.js";
import type { Route, Routes, Trail } from "./routes.js";
import { backoffMs, onAbort } from "./wait.js";
import { type Answer, type Call, Code, Kind, RUNS, writeCall } from "./wire.js";

/** A message is full from here on; with the largest call added, it is still below 1 MiB. */
const BATCH_BYTES = 512 << 10;
const SILENCE_MS = 2000;
const FIRST_TRY_MS = 2000;
const LONGEST_TRY_MS = 600_000;
/** A message that takes longer probably has a call that waits, for a worker perhaps; it no longer holds up others. */
const OVERDUE_MS = 50;
/** Messages in flight, the overdue ones included: of one type, and of all. A node takes 256 of a connection. */
const TYPE_FLIGHTS_MAX = 16;
const FLIGHTS_MAX = 250;
const REPEATED = [Code.busy, Code.unavailable, Code.unknown, Code.timeout];

const isResult = ({ type, name }: Call): boolean => type === RUNS && name === "Result";

class Pending {
  tries = 0;
  away = false;
  /** A try may have taken effect without our knowing. */
  unsure = false;
  /** Why the newest try failed. */
  last: Answer | undefined;

  constructor(
    readonly call: Call,
    readonly serial: number,
    readonly deadline: number,
    readonly waitMs: number,
    readonly trail: Trail | undefined,
    readonly end: (outcome: Answer | undefined, error?: unknown) => void,
  ) {}
}

/** The calls of one type that take one way. A message is answered when all its calls are, so types do not share messages. */
class Queue {
  /** Calls to send, from `first` on. Those that have ended meanwhile are passed over. */
  calls: Pending[] = [];
  first = 0;
  sorted = true;
  /** When each message in flight was sent. */
  readonly flights: number[] = [];

  /** Without a route, the calls go to the node in use. */
  constructor(readonly route: Route | undefined) {}
}

export class Lane {
  readonly #open = new Set<Pending>();
  readonly #queues = new Map<string, Queue>();
  #awaitsOverdue = false;
  #serial = 0;
  #flights = 0;
  #connection: Connection | undefined;
  #scheduled = false;
  #failures = 0;
  #lastError = "";
  /** URLs at which the last try met somebody who cannot be verified. */
  readonly #untrusted = new Set<string>();
  #closed = false;

  constructor(
    private readonly nodes: Address[],
    private readonly credentials: Credentials,
    private node: number,
    private readonly most: { flights: number; calls: number },
    /** The lanes of a client share them. */
    private readonly routes: Routes,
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
        if (this.#open.delete(pending) && trail) this.routes.end(trail);
        clearTimeout(timer);
        unlisten?.();
        if (answer) resolve(answer);
        // eslint-disable-next-line @typescript-eslint/prefer-promise-reject-errors -- a signal may have any reason
        else reject(error);
      };
      const deadline = performance.now() + timeoutMs;
      // Of the calls that wait, only a worker's polls are few enough to share the one connection to a leader.
      const isRouted = this.most.calls > 1 || (call.type === RUNS && call.name === "Poll");
      const trail = isRouted ? this.routes.begin(call) : undefined;
      const pending = new Pending(call, this.#serial++, deadline, waitMs, trail, end);
      const timer = setTimeout(() => this.#expire(pending, timeoutMs), Math.min(timeoutMs, INT32_MAX));
      const unlisten = signal && onAbort(signal, () => end(undefined, signal.reason));
      this.#open.add(pending);
      this.#queueOf(pending).calls.push(pending);
      this.#schedule();
    });
  }

  close(): void {
    this.#closed = true;
    this.#connection?.close();
    this.routes.close();
    for (const { end, away, unsure } of this.#open)
      end(undefined, new (away || unsure ? Unknown : Unavailable)("the client is closed"));
  }

  #expire({ end, away, unsure, last }: Pending, timeoutMs: number): void {
    const cause = last?.error ?? this.#lastError;
    const text = `within ${timeoutMs} ms${cause && ": "}${cause}`;
    if (away || unsure) end(undefined, new Timeout(`no response ${text}`));
    else end(last, new Unavailable(`the call could not be sent ${text}`));
  }

  /** Calls that are made in one turn of the event loop share a message. */
  #schedule(afterMs = 0): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    if (afterMs > 0) setTimeout(() => this.#flush(), afterMs).unref();
    else setImmediate(() => this.#flush());
  }

  #queueOf({ call, trail }: Pending): Queue {
    const type = this.most.calls > 1 ? (call.type ?? "") : "";
    const key = trail?.route ? `${trail.route.key} ${type}` : type;
    let queue = this.#queues.get(key);
    if (!queue) this.#queues.set(key, (queue = new Queue(trail?.route)));
    return queue;
  }

  #tidy(): void {
    for (const [type, queue] of this.#queues) {
      if (!queue.sorted || queue.calls.length > 2 * this.#open.size) {
        queue.calls = queue.calls.slice(queue.first).filter((pending) => this.#open.has(pending));
        queue.calls.sort((a, b) => a.serial - b.serial);
        queue.first = 0;
        queue.sorted = true;
      }
      if (queue.first === queue.calls.length && queue.flights.length === 0) this.#queues.delete(type);
    }
  }

  #mayFly({ flights }: Queue): boolean {
    if (this.#flights >= FLIGHTS_MAX) return false;
    if (flights.length < this.most.flights) return true;
    if (flights.length >= TYPE_FLIGHTS_MAX) return false;
    if (performance.now() - flights[flights.length - this.most.flights] >= OVERDUE_MS) return true;
    if (this.#awaitsOverdue) return false;
    this.#awaitsOverdue = true;
    setTimeout(() => {
      this.#awaitsOverdue = false;
      this.#schedule();
    }, OVERDUE_MS).unref();
    return false;
  }

  #flush(): void {
    for (const queue of this.#queues.values()) if (queue.route) this.#flushRouted(queue, queue.route);
    this.#scheduled = false;
    this.#tidy();
    if (this.#connection?.failure) {
      this.#lastError = textOf(this.#connection.failure);
      this.#judge(this.#connection);
      this.#moveOn();
      const rounds = ++this.#failures / this.nodes.length;
      this.#schedule(Number.isInteger(rounds) ? backoffMs(rounds - 1) : 0);
      return;
    }
    for (const queue of this.#queues.values()) {
      while (!queue.route && queue.first < queue.calls.length && this.#mayFly(queue)) {
        if (!this.#connection) {
          const address = this.nodes[this.node % this.nodes.length];
          this.#connection = new Connection(address, this.credentials, SILENCE_MS, true);
          void this.#connection.opened.then(() => this.#schedule());
        }
        if (!this.#connection.isOpen) return;
        void this.#fly(this.#connection, queue);
      }
    }
  }

  #flushRouted(queue: Queue, route: Route): void {
    const connection = route.usable;
    if (!connection) this.#unroute(queue);
    else while (queue.first < queue.calls.length && this.#mayFly(queue)) void this.#fly(connection, queue);
  }

  /** Gives up the queue's route, and leaves its waiting calls to the node in use. */
  #unroute(queue: Queue): void {
    if (!queue.route) return;
    this.routes.drop(queue.route);
    this.#requeue(queue.calls.splice(queue.first));
  }

  /** Calls that were never sent do not wait for nodes of which none is trusted. */
  #judge({ address, isUntrusted }: Connection): void {
    if (isUntrusted) this.#untrusted.add(address.url);
    else this.#untrusted.delete(address.url);
    if (!this.nodes.every(({ url }) => this.#untrusted.has(url))) return;
    this.#untrusted.clear();
    for (const { end, tries } of this.#open) if (tries === 0) end(undefined, new Unavailable(this.#lastError));
  }

  #moveOn(): void {
    this.#connection?.retire();
    this.#connection = undefined;
    this.node = (this.node + 1) % this.nodes.length;
  }

  #fill(batch: Writer, queue: Queue): Pending[] {
    const calls: Pending[] = [];
    const now = performance.now();
    while (queue.first < queue.calls.length && calls.length < this.most.calls && batch.size < BATCH_BYTES) {
      const pending = queue.calls[queue.first];
      // A call that is repeated may well wait again, so new calls do not share its message.
      if (calls.length > 0 && calls[0].tries > 1 && pending.tries === 0) break;
      queue.first++;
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

  async #fly(connection: Connection, queue: Queue): Promise<void> {
    const batch = new Writer(1024);
    const calls = this.#fill(batch, queue);
    if (calls.length === 0) return;
    const [sent, { tokenVersion }] = [performance.now(), this.credentials];
    queue.flights.push(sent);
    this.#flights++;
    const answers = await connection.request(batch.done(), calls.length).catch(() => undefined);
    queue.flights.splice(queue.flights.indexOf(sent), 1);
    this.#flights--;
    this.#schedule();
    for (const pending of calls) {
      pending.away = false;
      pending.unsure ||= !answers;
    }
    if (!answers) return this.#requeue(calls);
    if (answers[0].code === Code.unauthenticated && this.credentials.reload() !== tokenVersion)
      return this.#requeue(calls);
    if (!queue.route) {
      this.#failures = 0;
      this.#lastError = "";
      this.#untrusted.clear();
    }
    const again = calls.filter((pending, i) => !this.#settle(pending, answers[i], connection));
    if (again.length === 0) return;
    if (again.some(({ last }) => last?.code !== Code.busy)) this.#unroute(queue);
    const suspect = again.length === calls.length || again.some(({ tries }) => tries > 1);
    if (suspect && this.nodes.length > 1 && connection === this.#connection) this.#moveOn();
    const pauseMs = Math.max(backoffMs(again[0].tries - 1), ...answers.map((answer) => answer.retryAfterMs));
    // A try just before the deadline would only turn "nothing was written" into "unknown".
    const worthwhile = (pending: Pending): boolean => pending.deadline - performance.now() > 100;
    setTimeout(() => this.#requeue(again.filter(worthwhile)), pauseMs).unref();
  }

  /** False: the call is to be sent again. */
  #settle(pending: Pending, answer: Answer, { address }: Connection): boolean {
    const isFinal =
      !REPEATED.includes(answer.code) ||
      (answer.lasting && pending.tries >= this.nodes.length && !pending.unsure) ||
      (answer.code === Code.timeout && (pending.call.kind === Kind.view || isResult(pending.call)));
    const isDenied = answer.code === Code.unauthenticated || answer.code === Code.forbidden;
    if (isDenied && pending.unsure && pending.call.kind === Kind.command) {
      const why = `an earlier attempt may have been written, and its retry was denied access: ${answer.error}`;
      pending.end(undefined, new Unknown(why));
    } else if (isFinal) pending.end(answer);
    // A caller at the local socket needs no token there.
    if (isFinal && answer.route.length > 0 && pending.trail && "host" in address.socket && !this.#closed)
      this.routes.learn(pending.trail, answer.route);
    pending.last = answer;
    pending.unsure ||= answer.code === Code.unknown || answer.code === Code.timeout;
    return isFinal;
  }

  #requeue(calls: Pending[]): void {
    for (const pending of calls) {
      if (pending.trail) pending.trail.route = undefined;
      const queue = this.#queueOf(pending);
      queue.calls.push(pending);
      queue.sorted = false;
    }
    this.#schedule();
  }
}
