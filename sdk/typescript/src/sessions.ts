// Maintains a worker's sessions, one with each node of the cluster.
import type { Credentials } from "./credentials.js";
import { BadRequest, TooLarge, TroupeError, Unavailable } from "./errors.js";
import type { Hello } from "./hello.js";
import { type Logger, textOf } from "./log.js";
import type { Address } from "./options.js";
import { Session } from "./session.js";
import type { Member, Taker } from "./turns.js";
import { backoffMs, onAbort, pause } from "./wait.js";
import { isDenial } from "./wire.js";

/** How long a forwarded session waits for a direct one; longer than the backoff between direct attempts. */
const HEAD_START_MS = 600;
/** The pause between direct attempts while a node has a forwarded session. */
const REDIAL_MS = 5000;

interface Setup {
  /** The addresses that the user gave. */
  seeds: Address[];
  credentials: Credentials;
  hello: Hello;
  /** False: it connects to the seeds only. */
  discovers: boolean;
  /** The types, for the log. */
  served: string;
  newTaker: () => Taker;
  log: Logger;
  signal: AbortSignal;
  /** How long a session may serve on after the signal, while its entities move. */
  drainMs: number | undefined;
  /** Called at each welcome. */
  welcomed: () => void;
  /** Ends the worker. */
  fail: (error: unknown) => void;
}

interface Link {
  readonly address: Address;
  /** The number of the node at this address, if it is known. */
  node: number | undefined;
  failures: number;
  /** What the log said last. */
  logged: string;
}

/** A node of a release without workers refuses the kind of call; it may be upgraded any moment. */
function isHopeless(error: unknown): boolean {
  return error instanceof TooLarge || (error instanceof BadRequest && !error.message.startsWith("field kind:"));
}

export class Sessions {
  /** The loops that connect: by URL, or by node for forwarded sessions. */
  readonly #links = new Map<string | number, Promise<void>>();
  /** The sessions by node. The number is negated if the session is forwarded. */
  readonly #live = new Map<number, Session>();
  #members: Member[] = [];
  /** URLs that have refused the token since their last welcome. */
  readonly #shut = new Set<string>();
  #welcomed = false;
  /** True once a session has ended the worker. The signal is aborted only after the consumers have stopped. */
  #failed = false;

  constructor(private readonly setup: Setup) {}

  get isServing(): boolean {
    return this.#live.size > 0;
  }

  async run(): Promise<void> {
    for (const address of this.setup.seeds) this.#link(address, undefined, () => true);
    while (this.#links.size > 0) await Promise.all(this.#links.values());
  }

  #meet(members: Member[]): void {
    if (!this.setup.discovers) return;
    this.#members = [];
    for (const { node, url } of members) {
      this.#start(node, () => this.#forward(node));
      try {
        const address = this.setup.credentials.follow(url, `node ${node}`);
        this.#members.push({ node, url: address.url });
        this.#link(address, node, () => this.#members.some((member) => member.url === address.url));
      } catch (error) {
        this.#members.push({ node, url });
        if (!this.#live.has(node)) this.setup.log.warn(textOf(error));
      }
    }
  }

  #link(address: Address, node: number | undefined, isWanted: () => boolean): void {
    this.#start(address.url, () => this.#keep({ address, node, failures: 0, logged: "" }, isWanted));
  }

  #start(key: string | number, loop: () => Promise<void>): void {
    if (this.#links.has(key)) return;
    const running = loop().finally(() => this.#links.delete(key));
    this.#links.set(key, running);
  }

  async #keep(link: Link, isWanted: () => boolean): Promise<void> {
    const { signal } = this.setup;
    while (!signal.aborted && isWanted()) {
      if (this.#isNeeded(link)) await this.#serve(link);
      const isForwarded = this.#members.some(({ node, url }) => url === link.address.url && this.#live.has(-node));
      await pause(isForwarded ? REDIAL_MS : backoffMs(link.failures++), signal);
    }
  }

  /** False if the link's node has a session at another address or has left, unless a new node has this address. */
  #isNeeded({ node, address }: Link): boolean {
    if (node === undefined || this.#live.size === 0) return true;
    return this.#members.some(
      (member) => !this.#live.has(member.node) && (member.node === node || member.url === address.url),
    );
  }

  /** Serves a member through the given addresses whenever it has no direct session. */
  async #forward(node: number): Promise<void> {
    const { seeds, signal } = this.setup;
    const links = seeds.map((address) => ({ address, node, failures: 0, logged: "" }));
    for (let tries = 4; ; tries++) {
      await pause(backoffMs(tries), signal);
      if (signal.aborted || !this.#members.some((member) => member.node === node)) return;
      if (!this.#live.has(node)) await this.#serve(links[tries % links.length], node);
    }
  }

  #shutOut({ address }: Link, error: unknown): void {
    this.#shut.add(address.url);
    if (this.setup.seeds.every(({ url }) => this.#shut.has(url))) this.#fail(error);
  }

  #fail(error: unknown): void {
    this.#failed = true;
    this.setup.fail(error);
  }

  async #serve(link: Link, target?: number): Promise<void> {
    const { credentials, hello, served, newTaker, log, signal } = this.setup;
    const session = new Session(link.address, credentials, newTaker());
    const { tokenVersion } = credentials;
    const unlisten = onAbort(signal, () => void session.drain(this.setup.drainMs));
    const isReplaced = (): boolean => target !== undefined && this.#live.has(target);
    try {
      if (target !== undefined) await session.forward(target).then(() => pause(HEAD_START_MS, signal));
      if (isReplaced()) return;
      const node = await session.hello(hello).catch((error: unknown) => {
        if (isHopeless(error)) this.#fail(error);
        throw error;
      });
      link.node = node;
      this.#welcomed = true;
      this.#shut.delete(link.address.url);
      if (this.#live.has(node)) return;
      const key = target === undefined ? node : -node;
      void this.#live.get(-node)?.end();
      this.#live.set(key, session);
      link.failures = 0;
      link.logged = "";
      log.info(`serving ${served} at ${link.address.url}${key < 0 ? ` for node ${node}` : ""}`);
      this.setup.welcomed();
      await session.work((members) => this.#meet(members)).finally(() => this.#live.delete(key));
    } catch (error) {
      if (isDenial(error) && credentials.reload() === tokenVersion) this.#shutOut(link, error);
      // Later the certificate may be about to be renewed.
      else if (session.isUntrusted && !this.#welcomed) this.#shutOut(link, new Unavailable(textOf(error)));
      const problem = error instanceof TroupeError ? `${link.address.url}: ${error.message}` : textOf(error);
      if (!signal.aborted && !this.#failed && !isReplaced() && problem !== link.logged)
        log.warn(`${problem}; retrying`);
      link.logged = problem;
    } finally {
      unlisten();
      await session.end();
    }
  }
}
