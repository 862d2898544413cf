/*
 * hash.h - the stable 64-bit hash of persistence ids and other keys, and a keyed hash.
 *
 * rt_hash is MurmurHash64A (Austin Appleby, public domain) with seed 0, and reads words
 * little-endian on every machine. It must never change, because it decides the shard of an entity
 * and shards are stored on disk. Test vectors are in tests/unit/runtime/test_base.c.
 *
 * An attacker can make keys collide under rt_hash. Use rt_hash_keyed for untrusted keys in a table
 * without a bound.
 */
#ifndef RUNTIME_BASE_HASH_H
#define RUNTIME_BASE_HASH_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

static inline uint64_t rt_hash_word(const uint8_t *bytes)
{
	uint64_t word;
	memcpy(&word, bytes, sizeof(word));
#if __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
	word = __builtin_bswap64(word);
#endif
	return word;
}

/* Hashes an integer key. The function is a bijection that spreads every bit of x over the
 * result. */
static inline uint64_t rt_hash_mix(uint64_t x)
{
	x ^= x >> 33;
	x *= UINT64_C(0xff51afd7ed558ccd);
	x ^= x >> 33;
	x *= UINT64_C(0xc4ceb9fe1a85ec53);
	return x ^ (x >> 33);
}

static inline uint64_t rt_hash(const void *data, size_t size)
{
	const uint64_t m = UINT64_C(0xc6a4a7935bd1e995);
	const uint8_t *at = data;
	uint64_t h = (uint64_t)size * m;
	for (size_t left = size / 8; left > 0; left--, at += 8) {
		uint64_t k = rt_hash_word(at) * m;
		h = (h ^ ((k ^ (k >> 47)) * m)) * m;
	}
	if ((size & 7) != 0) {
		uint64_t tail = 0;
		for (size_t i = 0; i < (size & 7); i++) {
			tail |= (uint64_t)at[i] << (8 * i);
		}
		h = (h ^ tail) * m;
	}
	h = (h ^ (h >> 47)) * m;
	return h ^ (h >> 47);
}

static inline uint64_t rt_hash_rotl(uint64_t x, unsigned bits)
{
	return x << bits | x >> (64 - bits);
}

static inline void rt_hash_rounds(uint64_t v[4], int rounds)
{
	for (; rounds > 0; rounds--) {
		v[0] += v[1];
		v[2] += v[3];
		v[1] = rt_hash_rotl(v[1], 13) ^ v[0];
		v[3] = rt_hash_rotl(v[3], 16) ^ v[2];
		v[0] = rt_hash_rotl(v[0], 32);
		v[2] += v[1];
		v[0] += v[3];
		v[1] = rt_hash_rotl(v[1], 17) ^ v[2];
		v[3] = rt_hash_rotl(v[3], 21) ^ v[0];
		v[2] = rt_hash_rotl(v[2], 32);
	}
}

/* Computes SipHash-2-4 (Aumasson and Bernstein). An attacker who does not know `secret` cannot make
 * keys collide. Use it for tables in memory, each of which has its own secret. */
static inline uint64_t rt_hash_keyed(const uint64_t secret[2], const void *data, size_t size)
{
	const uint8_t *at = data;
	uint64_t v[4] = {secret[0] ^ UINT64_C(0x736f6d6570736575),
		secret[1] ^ UINT64_C(0x646f72616e646f6d), secret[0] ^ UINT64_C(0x6c7967656e657261),
		secret[1] ^ UINT64_C(0x7465646279746573)};
	for (size_t left = size / 8; left > 0; left--, at += 8) {
		uint64_t word = rt_hash_word(at);
		v[3] ^= word;
		rt_hash_rounds(v, 2);
		v[0] ^= word;
	}
	uint64_t last = (uint64_t)size << 56;
	for (size_t i = 0; i < (size & 7); i++) {
		last |= (uint64_t)at[i] << (8 * i);
	}
	v[3] ^= last;
	rt_hash_rounds(v, 2);
	v[0] ^= last;
	v[2] ^= 0xff;
	rt_hash_rounds(v, 4);
	return v[0] ^ v[1] ^ v[2] ^ v[3];
}

#endif
