// One connection to one node: the REQ side of nng's SP protocol, over tcp, tls+tcp or ipc.
import { type Socket, connect, isIP } from "node:net";
import { connect as connectTls } from "node:tls";
import { type Credentials, isTls } from "./credentials.js";
import { textOf } from "./log.js";
import type { Address } from "./options.js";
import { Reader, Writer } from "./protobuf.js";
import { type Answer, type Call, Kind, readAnswers, writeCall } from "./wire.js";

const REQ = Buffer.from("0053500000300000", "hex");
const REP = Buffer.from("0053500000310000", "hex");
const MESSAGE_MAX = 64 << 20;
const TICK_MS = 500;
/** All sockets read into it, which spares each message an allocation of that size and the way through a stream. */
const READ_BUFFER = Buffer.allocUnsafe(64 << 10);

interface Request {
  count: number;
  resolve: (answers: Answer[]) => void;
  reject: (error: Error) => void;
}

/** The socket never keeps the process alive; the timer of a call that waits for a response does. */
export class Connection {
  /** True once the node has greeted; false if it closed before. */
  readonly opened: Promise<boolean>;
  isOpen = false;
  /** Why it is closed. */
  failure: Error | undefined;
  /** What answered cannot be verified, so that waiting will not help. */
  isUntrusted = false;
  #socket: Socket;
  readonly #credentials: Credentials;
  /** Nothing is written to a node before it is verified. */
  #held: Buffer[] | undefined;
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

  /** Closes if a response is due and the node is silent for `silenceMs`. With `pings`, pings it after half that. */
  constructor(
    readonly address: Address,
    credentials: Credentials,
    silenceMs: number,
    pings: boolean,
  ) {
    credentials.reload();
    this.#credentials = credentials;
    this.#head = "path" in address.socket ? 9 : 8;
    this.opened = new Promise((resolve) => (this.#greeted = resolve));
    this.#held = isTls(address) ? [] : undefined;
    this.#socket = this.#dial();
    this.#write(REQ);
    // Ticks are counted, not the time: a process that was busy itself must not blame the node.
    this.#watch = setInterval(() => {
      if (this.isOpen && this.#requests.size === 0) return;
      this.#quietMs += TICK_MS;
      if (this.#quietMs >= silenceMs) this.close(`the node did not respond for ${silenceMs} ms`);
      else if (pings && this.isOpen && this.#quietMs === silenceMs / 2)
        this.call({ kind: Kind.ping }).catch(() => undefined);
    }, TICK_MS).unref();
  }

  #dial(): Socket {
    const callback = (size: number): boolean => {
      try {
        this.#receive(Buffer.from(READ_BUFFER.subarray(0, size)));
      } catch (error) {
        this.close(textOf(error));
      }
      return true;
    };
    const place = this.address.socket;
    const options = { ...place, noDelay: true, onread: { buffer: READ_BUFFER, callback } };
    const socket = this.#held && "host" in place ? this.#secure({ ...options, ...place }) : connect(options);
    socket.on("error", (error) => socket === this.#socket && this.#fail(error));
    socket.on("close", () => socket === this.#socket && this.close("the node closed the connection"));
    return socket.unref();
  }

  /** For a fingerprint a first connection fetches the CA certificate, and carries nothing else. */
  #secure(options: { host: string; port: number }): Socket {
    const secureContext = this.#credentials.context;
    const name = isIP(options.host) ? {} : { servername: options.host.replace(/\.$/, "") };
    const trust = secureContext ? { secureContext, rejectUnauthorized: true } : { rejectUnauthorized: false };
    const socket = connectTls({ ...options, ...name, ...trust }).setNoDelay(true);
    return socket.once("secureConnect", () => {
      if (secureContext) {
        for (const bytes of this.#held ?? []) socket.write(bytes);
        this.#held = undefined;
        return;
      }
      try {
        this.#credentials.recognise(socket);
        this.#socket = this.#dial();
      } catch (error) {
        this.#distrust(textOf(error));
      }
      socket.destroy();
    });
  }

  #fail(error: Error & { code?: string }): void {
    const { authorizationError } = this.#socket as Socket & { authorizationError?: unknown };
    if (this.#held && authorizationError)
      this.#distrust(`${textOf(error)}; TROUPE_CA or "ca" must name the cluster's CA`);
    else if (this.#held && /WRONG_VERSION_NUMBER|RECORD_LAYER/.test(error.code ?? ""))
      this.#distrust("the node does not use TLS on this port; connect with tcp://");
    else this.close(textOf(error));
  }

  #distrust(why: string): void {
    this.isUntrusted = true;
    this.close(`not trusted: ${why}`);
  }

  #write(bytes: Buffer): void {
    if (this.#held) this.#held.push(bytes);
    else this.#socket.write(bytes);
  }

  /** Sends a Batch of `count` calls. */
  request(batch: Uint8Array, count: number): Promise<Answer[]> {
    if (this.failure) return Promise.reject(this.failure);
    const id = (this.#lastId = (this.#lastId + 1) % 2 ** 30);
    const frame = this.#credentials.frame(this.#head + 4, batch);
    frame[0] = 1; // For ipc; over tcp the length begins here.
    frame.writeUInt32BE(0, this.#head - 8);
    frame.writeUInt32BE(frame.length - this.#head, this.#head - 4);
    frame.writeUInt32BE(2 ** 31 + id, this.#head);
    this.#write(frame);
    return new Promise((resolve, reject) => this.#requests.set(id, { count, resolve, reject }));
  }

  /** Sends a call in a message of its own. */
  async call(call: Call): Promise<Answer> {
    const batch = writeCall(new Writer(128 + (call.payload?.length ?? 0)), 1, call);
    return (await this.request(batch.done(), 1))[0];
  }

  #receive(chunk: Buffer): void {
    if (this.#held) return;
    this.#quietMs = 0;
    this.#chunks.push(chunk);
    if ((this.#missing -= chunk.length) > 0) return;
    const data = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks);
    let at = 0;
    if (!this.isOpen) {
      at = REP.length;
      if (!REP.equals(data.subarray(0, at))) throw new Error("this is not the RPC port of a Troupe node");
      this.#greeted((this.isOpen = true));
    }
    while ((this.#missing = at + this.#head - data.length) <= 0) {
      const start = at + this.#head;
      const size = data.readUInt32BE(start - 8) * 2 ** 32 + data.readUInt32BE(start - 4);
      if (size < 4 || size > MESSAGE_MAX)
        throw new RangeError(`the node sent a message of ${size} bytes; the limit is ${MESSAGE_MAX}`);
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

  close(why = "the connection was closed"): void {
    if (this.failure) return;
    this.failure = new Error(`${this.address.url}: ${why}`);
    this.#greeted((this.isOpen = false));
    clearInterval(this.#watch);
    this.#socket.destroy();
    for (const request of this.#requests.values()) request.reject(this.failure);
    this.#requests.clear();
  }
}
