// Computes the same stable string hash as the node.
const times = (n: bigint): bigint => BigInt.asUintN(64, n * BigInt("0xc6a4a7935bd1e995"));
const fold = (n: bigint): bigint => n ^ (n >> BigInt(47));

/** The low half of the node's stable hash: MurmurHash64A with seed 0. */
export function hash32(text: string): number {
  const size = Buffer.byteLength(text);
  const padded = Buffer.concat([Buffer.from(text), Buffer.alloc(8)]);
  let hash = times(BigInt(size));
  for (let at = 0; at < size; at += 8) {
    const word = padded.readBigUInt64LE(at);
    hash = times(hash ^ (at + 8 <= size ? times(fold(times(word))) : word));
  }
  return Number(BigInt.asUintN(32, fold(times(fold(hash)))));
}
