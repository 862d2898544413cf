// Learns which node leads each shard, so that calls skip the forward (docs/protocol.md, "Calling the leader").
import { Connection } from "./connection.js";
import type { Credentials } from "./credentials.js";
import { hash64 } from "./hash.js";
import { type Address, bare } from "./options.js";
import { Reader } from "./protobuf.js";
import { type Call, Kind, RUNS } from "./wire.js";

/** A program that makes only a few calls opens no further connections. */
const FORWARDED_MIN = 32;
const ROUTES_MAX = 64;
const SILENCE_MS = 2000;
const REDIAL_MS = 500;
const REDIAL_MAX_MS = 8000;

/** The way to one leader. */
export class Route {
  static #made = 0;
  readonly key = Route.#made++;
  #connection: Connection | undefined;
  #isConfirmed = false;
  #dialAt = 0;
  #pauseMs = REDIAL_MS;

  constructor(
    readonly address: Address,
    private readonly message: Buffer,
  ) {}

  /** The connection, if it stands and its node has returned the same route for itself. */
  get usable(): Connection | undefined {
    return this.#isConfirmed && this.#connection?.isOpen ? this.#connection : undefined;
  }

  get isDown(): boolean {
    return !this.#connection || this.#connection.failure !== undefined;
  }

  async dial(credentials: Credentials): Promise<void> {
    if (!this.isDown || performance.now() < this.#dialAt) return;
    this.#dialAt = performance.now() + this.#pauseMs;
    this.#pauseMs = Math.min(2 * this.#pauseMs, REDIAL_MAX_MS);
    this.#isConfirmed = false;
    const connection = (this.#connection = new Connection(this.address, credentials, SILENCE_MS, true));
    if (!(await connection.opened)) return;
    const answer = await connection.call({ kind: Kind.ping, name: "route" });
    if (!answer.route.equals(this.message)) return connection.close();
    this.#isConfirmed = true;
    this.#pauseMs = REDIAL_MS;
  }

  close(): void {
    this.#connection?.close();
  }
}

/** The unanswered calls of one entity. They all take the same way, so that they stay in order. */
export interface Trail {
  /** The entity, or the number of the shard that a call to "$runs" names. */
  readonly entity: string | number;
  route: Route | undefined;
  calls: number;
}

export class Routes {
  readonly #isOff = bare(process.env.TROUPE_ROUTING ?? "").toLowerCase() === "off";
  /** By their Route message. */
  readonly #all = new Map<string, Route>();
  readonly #ofShard = new Map<number, Route>();
  readonly #trails = new Map<Trail["entity"], Trail>();
  #shards = 1n;
  #forwarded = 0;

  constructor(private readonly credentials: Credentials) {}

  /** Returns nothing for a call that is never routed. Pass the result to `end` when the call has ended. */
  begin({ kind, type, id, stale }: Call): Trail | undefined {
    const reads = kind === Kind.query || kind === Kind.state;
    if (this.#isOff || !type || !id || !(kind === Kind.command || (reads && !stale))) return undefined;
    // These calls need no order. A session always has one in flight, so a shared trail would never take a new route.
    if (type === RUNS) return this.#trailOf(Number(id));
    const entity = `${type}|${id}`;
    let trail = this.#trails.get(entity);
    if (trail) trail.calls++;
    else this.#trails.set(entity, (trail = this.#trailOf(entity)));
    return trail;
  }

  #trailOf(entity: Trail["entity"]): Trail {
    const route = this.#ofShard.size > 0 ? this.#ofShard.get(this.#shardOf(entity)) : undefined;
    return { entity, route: route?.usable && route, calls: 1 };
  }

  end(trail: Trail): void {
    if (--trail.calls === 0) this.#trails.delete(trail.entity);
  }

  learn({ entity }: Trail, message: Buffer): void {
    if (++this.#forwarded < FORWARDED_MIN) return;
    const route = this.#all.get(message.toString("base64")) ?? this.#add(Buffer.from(message));
    if (!route) return;
    route.dial(this.credentials).catch(() => route.close());
    this.#ofShard.set(this.#shardOf(entity), route);
  }

  /** Forgets which shards the route's node leads. */
  drop(route: Route): void {
    for (const [shard, other] of this.#ofShard) if (other === route) this.#ofShard.delete(shard);
  }

  close(): void {
    for (const route of this.#all.values()) route.close();
  }

  #shardOf(entity: Trail["entity"]): number {
    return typeof entity === "number" ? entity : Number(hash64(entity) % this.#shards);
  }

  #add(message: Buffer): Route | undefined {
    for (const [key, route] of this.#all) {
      if (this.#all.size >= ROUTES_MAX && route.isDown && this.#all.delete(key)) this.drop(route);
    }
    try {
      const { url, shards } = new Reader(message).into({ url: "", shards: 0 });
      const route = new Route(this.credentials.follow(url, "route"), message);
      if (this.#all.size >= ROUTES_MAX || shards === 0 || "path" in route.address.socket) return undefined;
      this.#shards = BigInt(shards);
      this.#all.set(message.toString("base64"), route);
      return route;
    } catch {
      return undefined; // This client must not use the address, so its calls are forwarded.
    }
  }
}
