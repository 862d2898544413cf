// Events that were read and are not applied yet, because what they depend on must come first.
import type { Page, RawEvent } from "./events.js";
import { offsetsOf, withOffsets } from "./position.js";

/** Beyond so many bytes only the shards that are waited for are read. */
const HELD_MAX = 16 << 20;
const ENVELOPE_BYTES = 512;

interface Held {
  event: RawEvent;
  causes: [shard: number, offset: number][];
  since: number;
  next?: Held;
}

export class Backlog {
  /** By shard; none is empty. */
  readonly #queues = new Map<number, { first: Held; last: Held }>();
  #offsets = new Map<number, number>();
  #bytes = 0;

  /** `read`: where the feed goes on. */
  constructor(public read: string) {}

  get isEmpty(): boolean {
    return this.#queues.size === 0;
  }

  /** Up to where everything was taken. */
  get position(): string {
    return this.isEmpty
      ? this.read
      : withOffsets(
          this.read,
          [...this.#queues.keys()].map((shard) => [shard, this.#reached(shard)]),
        );
  }

  /** The shards to read next; undefined: all. */
  get wanted(): number[] | undefined {
    if (this.#bytes < HELD_MAX) return undefined;
    return [...new Set(this.#heads().flatMap((held) => this.#lacks(held)))].filter((shard) => !this.#queues.has(shard));
  }

  add(page: Page, now: number): void {
    this.read = page.position;
    this.#offsets = offsetsOf(page.position);
    for (const event of page.events) {
      const { shard, dependsOn } = event.envelope;
      const held = { event, causes: dependsOn ? [...offsetsOf(dependsOn)] : [], since: now };
      const queue = this.#queues.get(shard);
      if (queue) queue.last = queue.last.next = held;
      else this.#queues.set(shard, { first: held, last: held });
      this.#bytes += ENVELOPE_BYTES + event.payload.length;
    }
  }

  /** The events that may be applied, causes first. Those that came before `overdue` go without, and are reported. */
  take(overdue: number, report: (event: RawEvent) => void): RawEvent[] {
    const taken: RawEvent[] = [];
    for (;;) {
      const before = taken.length;
      for (const shard of this.#queues.keys()) this.#drain(shard, taken, (held) => this.#lacks(held).length === 0);
      if (taken.length > before) continue;
      // First one that waits for nothing that is here: the others may only be waiting for it.
      const heads = this.#heads();
      const roots = heads.filter(({ causes }) =>
        causes.some(([shard, offset]) => offset > (this.#offsets.get(shard) ?? 0)),
      );
      const late = (roots.length > 0 ? roots : heads).find(({ since }) => since <= overdue);
      if (!late) return taken;
      const { shard, offset } = late.event.envelope;
      report(late.event);
      this.#drain(shard, taken, (held) => held.event.envelope.offset === offset);
    }
  }

  #drain(shard: number, taken: RawEvent[], mayGo: (held: Held) => boolean): void {
    for (let queue; (queue = this.#queues.get(shard)) && mayGo(queue.first);) {
      const { event, next } = queue.first;
      taken.push(event);
      this.#bytes -= ENVELOPE_BYTES + event.payload.length;
      if (next) queue.first = next;
      else this.#queues.delete(shard);
    }
  }

  #heads(): Held[] {
    return [...this.#queues.values()].map(({ first }) => first);
  }

  #reached(shard: number): number {
    const queue = this.#queues.get(shard);
    return queue ? queue.first.event.envelope.offset - 1 : (this.#offsets.get(shard) ?? 0);
  }

  /** The shards that it waits for. */
  #lacks({ causes }: Held): number[] {
    return causes.filter(([shard, offset]) => this.#reached(shard) < offset).map(([shard]) => shard);
  }
}
