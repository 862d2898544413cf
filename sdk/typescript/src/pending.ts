// The pending timers and effects of a test scenario. Like the scenario, this collection is immutable.
import type { Asked } from "./effects.js";
import { type Metadata, NO_METADATA } from "./metadata.js";
import type { Plans } from "./rules.js";
import type { Timer } from "./timers.js";

interface Waiting {
  readonly key: string;
  readonly effect: Asked;
  /** The metadata of the command that requested the effect. */
  readonly metadata: Metadata;
}

/** @internal */
export class Pending {
  constructor(
    /** Each with its `atMs`; the soonest first, and of two with one time the one that was set first. */
    readonly timers: readonly (Timer & { readonly metadata: Metadata })[] = [],
    /** The oldest first. */
    readonly effects: readonly Waiting[] = [],
    private readonly keys = 0,
    readonly isDeleted = false,
  ) {}

  /** After a command at that time, whose metadata its timers and effects inherit. */
  with({ timers = [], effects = [] }: Partial<Plans>, timeMs: number, metadata = NO_METADATA): Pending {
    const named = new Map(this.timers.map((timer) => [timer.name, timer]));
    for (const timer of timers) {
      named.delete(timer.name);
      if (timer.command)
        named.set(timer.name, { ...timer, atMs: timer.atMs || timeMs + timer.afterMs, afterMs: 0, metadata });
    }
    return new Pending(
      [...named.values()].sort((one, other) => one.atMs - other.atMs),
      [...this.effects, ...effects.map((effect, i) => ({ key: `effect-${this.keys + i + 1}`, effect, metadata }))],
      this.keys + effects.length,
      this.isDeleted,
    );
  }

  without(ended: Timer | Waiting): Pending {
    const isLeft = (one: Timer | Waiting): boolean => one !== ended;
    return new Pending(this.timers.filter(isLeft), this.effects.filter(isLeft), this.keys, this.isDeleted);
  }

  /** The timers of a deleted entity end, but its effects are still sent. */
  deleted(): Pending {
    return new Pending([], this.effects, this.keys, true);
  }
}
