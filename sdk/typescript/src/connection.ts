// One socket to one node: the REQ side of SP, over tcp or ipc.
import { type Socket, connect } from "node:net";
import { textOf } from "./log.js";
import type { Address } from "./options.js";
import { Reader, Writer } from "./protobuf.js";
import { type Answer, type Call, Kind, readAnswers, writeCall } from "./wire.js";

const REQ = Buffer.from("0053500000300000", "hex");
const REP = Buffer.from("0053500000310000", "hex");
const MESSAGE_MAX = 64 << 20;
const TICK_MS = 500;
/** All sockets read into it, which spares each message an allocation of that size and the way through a stream. */
const ROOM = Buffer.allocUnsafe(64 << 10);

interface Request {
  count: number;
  resolve: (answers: Answer[]) => void;
  reject: (error: Error) => void;
}

/** It never keeps the process alive: whoever waits for an answer does. */
export class Connection {
  /** True once the node has greeted; false if it closed before. */
  readonly opened: Promise<boolean>;
  isOpen = false;
  /** Why it is closed. */
  failure: Error | undefined;
  readonly #socket: Socket;
  readonly #watch: ReturnType<typeof setInterval>;
  readonly #requests = new Map<number, Request>();
  /** Bytes before the request id. */
  readonly #head: number;
  #greeted!: (open: boolean) => void;
  #lastId = 0;
  #chunks: Buffer[] = [];
  #missing = REP.length;
  #quietMs = 0;
  #retired = false;

  /** It closes when the node owes something and is silent for `silenceMs`; with `pings` it asks at half time. */
  constructor(
    readonly address: Address,
    silenceMs: number,
    pings: boolean,
  ) {
    this.#head = "path" in address.socket ? 9 : 8;
    this.opened = new Promise((resolve) => (this.#greeted = resolve));
    const callback = (size: number): boolean => {
      try {
        this.#receive(Buffer.from(ROOM.subarray(0, size)));
      } catch (error) {
        this.close(textOf(error));
      }
      return true;
    };
    const onread = { buffer: ROOM, callback };
    this.#socket = connect({ ...address.socket, noDelay: true, autoSelectFamily: true, onread }).unref();
    this.#socket.on("error", (error) => this.close(textOf(error)));
    this.#socket.on("close", () => this.close("the node closed the connection"));
    this.#socket.write(REQ);
    // Ticks are counted, not the time: a process that was busy itself must not blame the node.
    this.#watch = setInterval(() => {
      if (this.isOpen && this.#requests.size === 0) return;
      this.#quietMs += TICK_MS;
      if (this.#quietMs >= silenceMs) this.close(`no answer for ${silenceMs} ms`);
      else if (pings && this.isOpen && this.#quietMs === silenceMs / 2)
        this.call({ kind: Kind.ping }).catch(() => undefined);
    }, TICK_MS).unref();
  }

  /** Sends a Batch of `count` calls. */
  request(batch: Uint8Array, count: number): Promise<Answer[]> {
    if (this.failure) return Promise.reject(this.failure);
    const id = (this.#lastId = (this.#lastId + 1) % 2 ** 30);
    const frame = Buffer.allocUnsafe(this.#head + 4 + batch.length);
    frame[0] = 1; // For ipc; over tcp the length begins here.
    frame.writeUInt32BE(0, this.#head - 8);
    frame.writeUInt32BE(4 + batch.length, this.#head - 4);
    frame.writeUInt32BE(2 ** 31 + id, this.#head);
    frame.set(batch, this.#head + 4);
    this.#socket.write(frame);
    return new Promise((resolve, reject) => this.#requests.set(id, { count, resolve, reject }));
  }

  /** Sends a call in a message of its own. */
  async call(call: Call): Promise<Answer> {
    const batch = writeCall(new Writer(128 + (call.payload?.length ?? 0)), 1, call);
    return (await this.request(batch.done(), 1))[0];
  }

  #receive(chunk: Buffer): void {
    this.#quietMs = 0;
    this.#chunks.push(chunk);
    if ((this.#missing -= chunk.length) > 0) return;
    const data = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks);
    let at = 0;
    if (!this.isOpen) {
      at = REP.length;
      if (!REP.equals(data.subarray(0, at))) throw new Error("what listens there is not a node's port for clients");
      this.#greeted((this.isOpen = true));
    }
    while ((this.#missing = at + this.#head - data.length) <= 0) {
      const start = at + this.#head;
      const size = data.readUInt32BE(start - 8) * 2 ** 32 + data.readUInt32BE(start - 4);
      if (size < 4 || size > MESSAGE_MAX)
        throw new RangeError(`a message of ${size} bytes; the limit is ${MESSAGE_MAX}`);
      if ((this.#missing = start + size - data.length) > 0) break;
      at = start + size;
      const id = data.readUInt32BE(start) - 2 ** 31;
      const request = this.#requests.get(id);
      request?.resolve(readAnswers(new Reader(data, start + 4, at), request.count));
      this.#requests.delete(id);
    }
    this.#chunks = at < data.length ? [data.subarray(at)] : [];
    if (this.#retired) this.retire();
  }

  /** Closes it as soon as everything is answered. */
  retire(): void {
    this.#retired = true;
    if (this.#requests.size === 0) this.close();
  }

  close(why = "closed"): void {
    if (this.failure) return;
    this.failure = new Error(`${this.address.url}: ${why}`);
    this.#greeted((this.isOpen = false));
    clearInterval(this.#watch);
    this.#socket.destroy();
    for (const request of this.#requests.values()) request.reject(this.failure);
    this.#requests.clear();
  }
}
