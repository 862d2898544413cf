// The entity process/NAME (actors/contract/progress.proto), and the command ids that follow from it.
import type { CallOptions, Client } from "./client.js";
import { NotFound } from "./errors.js";
import type { Envelope } from "./events.js";
import { hash32 } from "./hash.js";
import { withOffsets } from "./position.js";
import { Kind } from "./wire.js";

interface Stored {
  offsets: number[];
  skipped: { shard: number; offset: number }[];
  parted: { offsets: number[] }[];
}

export class Progress {
  readonly #key: number;
  #stored: Stored = { offsets: [], skipped: [], parted: [] };
  #seq = 0;

  constructor(
    private readonly name: string,
    private readonly client: Client,
  ) {
    this.#key = hash32(name);
  }

  get position(): string {
    return withOffsets("", this.#stored.offsets.entries());
  }

  offset(shard: number): number {
    return this.#stored.offsets.at(shard) ?? 0;
  }

  isSkipped({ shard, offset }: Envelope): boolean {
    return this.#stored.skipped.some((skip) => skip.shard === shard && skip.offset === offset);
  }

  /** As actors/process/deed.c makes it: key, shard, offset, index, ten bits of number and six of history. */
  commandId({ shard, offset, index }: Envelope, number: number): Buffer {
    const history = this.#stored.parted.filter(({ offsets }) => offset > (offsets.at(shard) ?? 0)).length;
    const id = Buffer.alloc(16);
    id.writeUIntBE(this.#key, 0, 4);
    id.writeUIntBE(shard, 4, 2);
    id.writeUIntBE(offset, 6, 6);
    id.writeUIntBE(index, 12, 2);
    id[14] = number;
    id[15] = (number >> 8) | (history << 2);
    return id;
  }

  /** Reads it anew. True: another worker has moved it, or the cluster was recovered. */
  async load(signal: AbortSignal): Promise<boolean> {
    const [position, partings] = [this.position, this.#stored.parted.length];
    try {
      const call = { kind: Kind.query, type: "process", id: this.name, name: "Offsets" };
      // As a call that may wait it does not queue behind commands that do.
      const answer = await this.client.call(call, { signal }, 1);
      this.#stored = JSON.parse(answer.payload.toString()) as Stored;
      this.#seq = answer.seq;
    } catch (error) {
      if (!(error instanceof NotFound)) throw error;
      this.#stored = { offsets: [], skipped: [], parted: [] };
      this.#seq = 0;
    }
    return position !== this.position || partings !== this.#stored.parted.length;
  }

  /** `reached` has an offset for each shard. Throws a Conflict if somebody has written since `load`. */
  async save(reached: number[], options: CallOptions): Promise<void> {
    const shards = [...reached.keys()].filter((shard) => reached[shard] > this.offset(shard));
    if (shards.length === 0) return;
    const offsets = shards.map((shard) => reached[shard]);
    const { seq } = await this.client.send(
      "process",
      this.name,
      "Reach",
      { shards, offsets },
      { ...options, expected: this.#seq },
    );
    this.#seq = seq;
    for (const shard of shards) this.#stored.offsets[shard] = reached[shard];
  }
}
