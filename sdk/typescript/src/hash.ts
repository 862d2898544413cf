// Computes the same stable string hash as the node.
const FACTOR = 0xc6a4a7935bd1e995n;
const SHIFT = 47n;
const times = (n: bigint): bigint => BigInt.asUintN(64, n * FACTOR);
const fold = (n: bigint): bigint => n ^ (n >> SHIFT);

/** MurmurHash64A with seed 0. */
export function hash64(text: string): bigint {
  const size = Buffer.byteLength(text);
  const padded = Buffer.concat([Buffer.from(text), Buffer.alloc(8)]);
  let hash = times(BigInt(size));
  for (let at = 0; at < size; at += 8) {
    const word = padded.readBigUInt64LE(at);
    hash = times(hash ^ (at + 8 <= size ? times(fold(times(word))) : word));
  }
  return fold(times(fold(hash)));
}

export const hash32 = (text: string): number => Number(BigInt.asUintN(32, hash64(text)));
