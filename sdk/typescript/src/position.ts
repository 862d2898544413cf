// Parses and formats positions in the shards' event logs. A position is a feed's token (proto/position.h) or a list of
// SHARD:OFFSET pairs.
import { BadRequest } from "./errors.js";

/** A position in the event history: a command's result, an event, the `position` of a feed or view, or a list. */
export type Position = string | { readonly shard: number; readonly offset: number } | readonly Position[];

/** The highest offset that is named for each shard, if it is above 0. */
export function offsetsOf(position: Position, offsets = new Map<number, number>()): Map<number, number> {
  const wrong = (): never => {
    throw new BadRequest(`expected a feed's position or SHARD:OFFSET, found ${JSON.stringify(position).slice(0, 80)}`);
  };
  const add = (shard: number, offset: number): void => {
    if (![shard, offset].every((n) => Number.isSafeInteger(n) && n >= 0)) wrong();
    if (offset > (offsets.get(shard) ?? 0)) offsets.set(shard, offset);
  };
  if (typeof position !== "string") {
    if ("shard" in position) add(position.shard, position.offset);
    else for (const one of position) offsetsOf(one, offsets);
  } else if (/^\s*f[12]\./.test(position)) {
    partsOf(position.trim()).forEach((part, shard) => {
      if (part) add(shard, /^[\da-f]+(-[\da-f]{6})?$/.test(part) ? parseInt(part, 16) : NaN);
    });
  } else if (position.trim()) {
    for (const part of position.split(",")) {
      const [, shard, offset] = /^(\d+):(\d+)$/.exec(part.trim()) ?? wrong();
      add(Number(shard), Number(offset));
    }
  }
  return offsets;
}

const partsOf = (token: string): string[] => token.slice(3).split(".");

/** As a call names it. A feed's token stays one, and keeps its marks. */
export function printPosition(position: Position = ""): string {
  if (typeof position === "string") return position.trim();
  return [...offsetsOf(position)]
    .sort(([a], [b]) => a - b)
    .map((place) => place.join(":"))
    .join();
}
