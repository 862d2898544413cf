// A worker's cache of entity states. Over its memory budget, it evicts the states that were not used recently.
import type { Entity, Rules } from "./rules.js";

/** A Kept, its id and its entry in a Map. */
const ENTRY_BYTES = 256;

/** About what V8 needs for a value. */
function bytesOf(value: unknown): number {
  if (typeof value === "string") return 24 + 2 * value.length;
  if (typeof value !== "object" || value === null) return 16;
  let bytes = 64;
  if (Array.isArray(value)) for (const item of value) bytes += bytesOf(item);
  else for (const key in value) bytes += 24 + key.length + bytesOf((value as Record<string, unknown>)[key]);
  return bytes;
}

/** A member of a ring. */
class Link {
  older: Link = this;
  newer: Link = this;

  leave(): void {
    this.older.newer = this.newer;
    this.newer.older = this.older;
    this.older = this.newer = this;
  }

  moveBefore(other: Link): void {
    this.leave();
    this.older = other.older;
    this.newer = other;
    this.older.newer = other.older = this;
  }
}

export class Kept extends Link implements Entity {
  /** What it counts for in the budget. */
  bytes = 0;
  /** Its size when it was last measured. */
  measured = 0;
  /** Bytes of events since. */
  grown = 0;
  /** It has had a turn since it joined the ring. */
  used = false;

  constructor(
    readonly home: Map<number, Kept>,
    readonly key: number,
    readonly rules: Rules,
    readonly id: string,
    public seq: number,
    public state: unknown,
  ) {
    super();
  }

  get size(): number {
    return this.measured + this.grown;
  }
}

/** The memory budget that all sessions share. Each session keeps its states in a Map, their `home`. */
export class Budget {
  readonly #ring = new Link();
  #bytes = 0;

  constructor(private readonly mostBytes: number) {}

  /** After a turn. A state is measured again when it may have doubled, which keeps the cost per event constant. */
  use(kept: Kept): void {
    if (kept.grown >= kept.measured) {
      kept.measured = ENTRY_BYTES + bytesOf(kept.state);
      kept.grown = 0;
    }
    this.#bytes += kept.measured + kept.grown - kept.bytes;
    kept.bytes = kept.measured + kept.grown;
    if (kept.newer === kept) kept.moveBefore(this.#ring);
    else kept.used = true;
    // Second-chance eviction: moving a state at every turn would touch its neighbours' memory.
    while (this.#bytes > Math.max(this.mostBytes, kept.bytes)) {
      const oldest = this.#ring.newer as Kept;
      if (oldest.used || oldest === kept) oldest.moveBefore(this.#ring);
      else this.drop(oldest);
      oldest.used = false;
    }
  }

  /** Exempts a state from eviction until its next use, because a replay that keeps being evicted would never end. */
  spare(kept: Kept): void {
    kept.leave();
    this.#bytes -= kept.bytes;
    kept.bytes = 0;
  }

  drop(kept: Kept | undefined): void {
    if (!kept) return;
    this.spare(kept);
    kept.home.delete(kept.key);
  }
}
