// Derives the UUIDs that `decide` gets from `uuid()`. This is apart from rules.ts, which browsers load too.
import { createHash } from "node:crypto";

/** Returns a UUID of version 4 that depends only on `seed`. */
export function uuidOf(seed: string): string {
  const hex = createHash("sha256").update(seed).digest("hex");
  const variant = "89ab"[parseInt(hex[16], 16) & 3];
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-4${hex.slice(13, 16)}-${variant}${hex.slice(17, 20)}-${hex.slice(20, 32)}`;
}
