// Random text for generated ids, in Node.js and in browsers.

/** Returns 128 random bits in hexadecimal. Node.js 18 has no global `crypto`, so they are not fit for secrets. */
export function randomHex(): string {
  const { crypto } = globalThis as { crypto?: { getRandomValues(words: Uint32Array): unknown } };
  const words = Uint32Array.from({ length: 4 }, () => Math.random() * 2 ** 32);
  crypto?.getRandomValues(words);
  return Array.from(words, (word) => word.toString(16).padStart(8, "0")).join("");
}
