// The states that a worker keeps, within its budget: those that were not used longest go first.
import type { Entity, Rules } from "./rules.js";

/** A Kept, its id and its entry in a Map. */
const ENTRY_BYTES = 256;

/** About what V8 needs for a value. */
function bytesOf(value: unknown): number {
  if (typeof value === "string") return 24 + 2 * value.length;
  if (typeof value !== "object" || value === null) return 16;
  let bytes = 64;
  if (Array.isArray(value)) for (const item of value) bytes += bytesOf(item);
  else for (const [key, item] of Object.entries(value)) bytes += 24 + key.length + bytesOf(item);
  return bytes;
}

/** A member of a ring. */
class Link {
  older: Link = this;
  newer: Link = this;
}

export class Kept extends Link implements Entity {
  /** What it counts for in the budget. */
  bytes = 0;
  /** Its size when it was last measured. */
  measured = 0;
  /** Bytes of events since. */
  grown = 0;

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
}

/** One for all sessions, each of which has a Map as the home of its states. */
export class Budget {
  readonly #ring = new Link();
  #bytes = 0;

  constructor(private readonly mostBytes: number) {}

  /** After a turn. A state is measured anew when it may have doubled, which keeps the cost per event constant. */
  use(kept: Kept): void {
    this.#unlink(kept);
    if (kept.grown >= kept.measured) {
      kept.measured = ENTRY_BYTES + bytesOf(kept.state);
      kept.grown = 0;
    }
    this.#bytes += kept.bytes = kept.measured + kept.grown;
    kept.older = this.#ring.older;
    kept.newer = this.#ring;
    kept.older.newer = this.#ring.older = kept;
    while (this.#bytes > this.mostBytes && this.#ring.newer !== kept) this.drop(this.#ring.newer as Kept);
  }

  /** Keeps a state out of reach until its next use: one whose history is half read would never wake if it were dropped. */
  spare(kept: Kept): void {
    this.#unlink(kept);
  }

  drop(kept: Kept | undefined): void {
    if (!kept) return;
    this.#unlink(kept);
    kept.home.delete(kept.key);
  }

  #unlink(kept: Kept): void {
    kept.older.newer = kept.newer;
    kept.newer.older = kept.older;
    kept.older = kept.newer = kept;
    this.#bytes -= kept.bytes;
    kept.bytes = 0;
  }
}
