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
  /** By URL. */
  readonly #links = new Map<string, Promise<void>>();
  /** Nodes that have a session. */
  readonly #live = new Set<number>();
  #members: Member[] = [];
  /** URLs that have refused the token since their last welcome. */
  readonly #shut = new Set<string>();
  #welcomed = false;

  constructor(private readonly setup: Setup) {}

  get isServing(): boolean {
    return this.#live.size > 0;
  }

  async run(): Promise<void> {
    for (const address of this.setup.seeds) this.#link(address, undefined, () => true);
    if (this.setup.discovers) await Promise.all(this.setup.seeds.map((address) => this.#search(address)));
    while (this.#links.size > 0) await Promise.all(this.#links.values());
  }

  #meet(members: Member[]): void {
    if (!this.setup.discovers) return;
    this.#members = [];
    for (const { node, url } of members) {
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
    if (this.#links.has(address.url)) return;
    const keeping = this.#keep({ address, node, failures: 0, logged: "" }, isWanted);
    this.#links.set(
      address.url,
      keeping.finally(() => this.#links.delete(address.url)),
    );
  }

  async #keep(link: Link, isWanted: () => boolean): Promise<void> {
    const { signal } = this.setup;
    while (!signal.aborted && isWanted()) {
      if (this.#isNeeded(link)) await this.#serve(link);
      await pause(backoffMs(link.failures++), signal);
    }
  }

  /** False if the link's node has a session at another address or has left, unless a new node has this address. */
  #isNeeded({ node, address }: Link): boolean {
    if (node === undefined || this.#live.size === 0) return true;
    if (this.setup.seeds.includes(address)) return this.#isMissing(node) || this.#isMissing(this.#ownerOf(address));
    return this.#members.some(
      (member) => !this.#live.has(member.node) && (member.node === node || member.url === address.url),
    );
  }

  #isMissing(node: number | undefined): boolean {
    return this.#members.some((member) => member.node === node && !this.#live.has(node));
  }

  /** Returns the node that advertises the address, unless several do. */
  #ownerOf({ url }: Address): number | undefined {
    const owners = this.#members.filter((member) => member.url === url);
    return owners.length === 1 ? owners[0].node : undefined;
  }

  /** Looks for the nodes without a session behind a given address, which may be that of a load balancer. */
  async #search(address: Address): Promise<void> {
    const { credentials, newTaker, signal } = this.setup;
    const found = new Set<Promise<void>>();
    for (let tries = 0; !signal.aborted; await pause(backoffMs(tries++), signal)) {
      if (!this.isServing || !this.#members.some(({ node }) => !this.#live.has(node))) continue;
      if (this.#ownerOf(address) !== undefined) continue;
      const session = new Session(address, credentials, newTaker());
      const unlisten = onAbort(signal, () => void session.end());
      const node = await session.identify().catch(() => undefined);
      unlisten();
      if (this.#isMissing(node)) {
        const link = { address, node, failures: 0, logged: "" };
        const serving: Promise<void> = this.#serve(link, session).finally(() => found.delete(serving));
        found.add(serving);
      } else await session.end();
    }
    await Promise.all(found);
  }

  #shutOut({ address }: Link, error: unknown): void {
    this.#shut.add(address.url);
    if (this.setup.seeds.every(({ url }) => this.#shut.has(url))) this.setup.fail(error);
  }

  async #serve(link: Link, connected?: Session): Promise<void> {
    const { credentials, hello, served, newTaker, log, signal, fail } = this.setup;
    const session = connected ?? new Session(link.address, credentials, newTaker());
    const { tokenVersion } = credentials;
    const unlisten = onAbort(signal, () => void session.drain(this.setup.drainMs));
    try {
      const node = await session.hello(hello).catch((error: unknown) => {
        if (isHopeless(error)) fail(error);
        throw error;
      });
      link.node = node;
      this.#welcomed = true;
      this.#shut.delete(link.address.url);
      if (this.#live.has(node)) return;
      this.#live.add(node);
      link.failures = 0;
      link.logged = "";
      log.info(`serving ${served} at ${link.address.url}`);
      this.setup.welcomed();
      await session.work((members) => this.#meet(members)).finally(() => this.#live.delete(node));
    } catch (error) {
      if (isDenial(error) && credentials.reload() === tokenVersion) this.#shutOut(link, error);
      // Later the certificate may be about to be renewed.
      else if (session.isUntrusted && !this.#welcomed) this.#shutOut(link, new Unavailable(textOf(error)));
      const problem = error instanceof TroupeError ? `${link.address.url}: ${error.message}` : textOf(error);
      if (!signal.aborted && problem !== link.logged) log.warn(`${problem}; retrying`);
      link.logged = problem;
    } finally {
      unlisten();
      await session.end();
    }
  }
}
