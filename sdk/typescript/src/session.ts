// A worker's session with one node: the opening Hello, the exchange of turns and results, and the clean shutdown.
import { Connection } from "./connection.js";
import type { Credentials } from "./credentials.js";
import { BadRequest } from "./errors.js";
import type { Hello } from "./hello.js";
import type { Address } from "./options.js";
import { Writer } from "./protobuf.js";
import type { Member, Taker } from "./turns.js";
import { pause } from "./wait.js";
import { Code, EMPTY, Kind } from "./wire.js";

const SILENCE_MS = 5000;
const BYE_MS = 1000;
const STAY_MS = 500;
const DRAIN_MS = 300_000;
const PIECE_BYTES = 512 << 10;
const UNKNOWN_FIELD = /\b(?:Hello|Type|EventType|Field) has no such field$/;

export class Session {
  readonly #connection: Connection;
  #number = 0;
  #stayUntilMs = 0;
  #isLeaving = false;
  #ending: Promise<void> | undefined;
  /** Set while results go out in pieces; no other turns are begun meanwhile. */
  #sending: Promise<Buffer> | undefined;

  constructor(
    address: Address,
    credentials: Credentials,
    private readonly taker: Taker,
  ) {
    this.#connection = new Connection(address, credentials, SILENCE_MS, false);
  }

  get isUntrusted(): boolean {
    return this.#connection.isUntrusted;
  }

  /** Has the connection's calls forwarded to this node. */
  async forward(node: number): Promise<void> {
    await this.#call("forward", new Writer(16).number(1, node).done());
  }

  /** Returns the number of the node. */
  async hello({ text, legacy }: Hello): Promise<number> {
    this.taker.hasReleases = true;
    const answer = await this.#call("hello", text).catch((error: unknown) => {
      if (!(error instanceof BadRequest && UNKNOWN_FIELD.test(error.message))) throw error;
      this.taker.hasReleases = false;
      return this.#call("hello", legacy);
    });
    const welcome = JSON.parse(answer.toString()) as {
      session: number;
      node?: number;
      timers?: boolean;
    };
    this.#number = welcome.session;
    this.taker.hasTimers = welcome.timers === true;
    return welcome.node ?? 0;
  }

  /** Takes turns until the session fails or is ended. */
  async work(meet: (members: Member[]) => void): Promise<void> {
    await Promise.all([this.#poll(meet), this.#poll(meet)]);
  }

  /** Ends the session once the node has moved its busy entities to other workers. */
  async drain(withinMs = DRAIN_MS): Promise<void> {
    this.#isLeaving = true;
    const deadlineMs = performance.now() + withinMs;
    const leftMs = (): number => Math.min(this.#stayUntilMs, deadlineMs) - performance.now();
    while (leftMs() > 0) await pause(Math.ceil(leftMs()));
    await this.end();
  }

  end(): Promise<void> {
    return (this.#ending ??= this.#bye());
  }

  async #bye(): Promise<void> {
    const timer = setTimeout(() => this.#connection.close(), BYE_MS);
    if (this.#number) await this.#call("bye", this.#work(0, EMPTY)).catch(() => undefined);
    clearTimeout(timer);
    this.#connection.close();
    this.taker.dropAll();
  }

  async #poll(meet: (members: Member[]) => void): Promise<void> {
    for (let work = this.#work(0, EMPTY); ;) {
      const turns = await this.#call("work", work);
      if (this.#sending) await this.#sending;
      if (this.#ending) return;
      const { batch, results, members, stay } = this.taker.take(turns);
      if (stay) this.#stayUntilMs = performance.now() + STAY_MS;
      if (members.length > 0) meet(members);
      work = this.#work(
        batch,
        results.length > PIECE_BYTES ? await (this.#sending = this.#sendPieces(batch, results)) : results,
      );
      this.#sending = undefined;
    }
  }

  /** Sends large results in pieces, except for the last piece, which it returns. */
  async #sendPieces(batch: number, results: Buffer): Promise<Buffer> {
    for (; results.length > PIECE_BYTES; results = results.subarray(PIECE_BYTES)) {
      await this.#call("work", this.#work(batch, results.subarray(0, PIECE_BYTES), true));
    }
    return results;
  }

  #work(batch: number, results: Buffer, more = false): Buffer {
    return new Writer(results.length + 64)
      .number(1, this.#number)
      .number(2, batch)
      .bytes(3, results)
      .number(4, more)
      .number(5, this.#isLeaving)
      .done();
  }

  async #call(name: string, payload: string | Buffer): Promise<Buffer> {
    for (;;) {
      const answer = await this.#connection.call({
        kind: Kind.work,
        name,
        payload,
        binary: typeof payload !== "string",
      });
      if (answer.code === Code.ok) return answer.payload;
      if (answer.code !== Code.busy) throw answer.toError();
      await pause(answer.retryAfterMs || 10);
    }
  }
}
