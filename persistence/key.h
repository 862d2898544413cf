/*
 * key.h - encodes the keys of the RocksDB column families. Numbers are big endian, so that keys
 * sort numerically.
 *
 *   log        shard u16, offset u64
 *   index      shard u16, pid, 0, first seq u64
 *              shard u16, 0       the shard's index watermark
 *              shard u16, 0, 1    how far the chunk that is being written reaches
 *              shard u16, 0, 2    the state of the shard's sweeps (sweep_state.h)
 *   dedupe     shard u16, hash of entity and command id u48, offset u64
 *              The value is one byte: 2 for a lasting id, and otherwise 1.
 *              An empty value means that the hash is of the id alone.
 *              shard u16, 14 bytes 0xff, last offset u64    the ids of one chunk (id_list.h)
 *   tags       shard u16, tag, 0, offset u64
 *   snapshots  shard u16, pid, 0, 8 bytes 0xff
 *              shard u16, pid, 0, ~seq u64    as versions before 0.11.0 wrote them
 *   timers     see timer_key.h
 *
 * Pids and tags contain no NUL (record.h), so no key is a prefix of another.
 */
#ifndef PERSISTENCE_KEY_H
#define PERSISTENCE_KEY_H

#include "persistence/record.h"

#define PS_KEY_LOG     10u
#define PS_KEY_DEDUPE  16u
#define PS_KEY_ID_LIST (PS_KEY_DEDUPE + 8u)
/* Maximum size of a key that contains a pid or a tag. */
#define PS_KEY_NAMED   (2u + PS_PID_MAX + 1u + 8u)

static inline uint8_t *ps_put_u16(uint8_t *at, uint32_t value)
{
	at[0] = (uint8_t)(value >> 8);
	at[1] = (uint8_t)value;
	return at + 2;
}

static inline uint8_t *ps_put_u32(uint8_t *at, uint32_t value)
{
	return ps_put_u16(ps_put_u16(at, value >> 16), value & 0xffff);
}

static inline uint8_t *ps_put_u64(uint8_t *at, uint64_t value)
{
	uint64_t be = __builtin_bswap64(value);
	memcpy(at, &be, 8);
	return at + 8;
}

static inline uint32_t ps_get_u16(const uint8_t *at)
{
	return (uint32_t)at[0] << 8 | at[1];
}

static inline uint32_t ps_get_u32(const uint8_t *at)
{
	return ps_get_u16(at) << 16 | ps_get_u16(at + 2);
}

static inline uint64_t ps_get_u64(const uint8_t *at)
{
	uint64_t be;
	memcpy(&be, at, 8);
	return __builtin_bswap64(be);
}

/* Size of the key of a shard's index watermark. The key of the row that says how far the indexer's
 * current write reaches is one byte longer. */
#define PS_KEY_WATERMARK 3u
static inline struct rt_bytes ps_key_watermark(
	uint8_t out[PS_KEY_WATERMARK + 1], uint32_t shard, bool chunk)
{
	ps_put_u16(out, shard);
	out[2] = 0;
	out[3] = 1;
	return rt_bytes_of(out, PS_KEY_WATERMARK + chunk);
}

/* Returns an upper bound for all keys of the shard, in any column family. */
static inline struct rt_bytes ps_key_shard_end(uint8_t out[PS_KEY_NAMED + 1], uint32_t shard)
{
	if (shard < 0xffff) {
		ps_put_u16(out, shard + 1);
		return rt_bytes_of(out, 2);
	}
	memset(out, 0xff, PS_KEY_NAMED + 1);
	return rt_bytes_of(out, PS_KEY_NAMED + 1);
}

static inline struct rt_bytes ps_key_log(uint8_t out[PS_KEY_LOG], uint32_t shard, uint64_t offset)
{
	ps_put_u64(ps_put_u16(out, shard), offset);
	return rt_bytes_of(out, PS_KEY_LOG);
}

/* Encodes the key shard, name, 0, number, where name is a pid or a tag. Returns the key's size. */
static inline size_t ps_key_named(
	uint8_t out[PS_KEY_NAMED], uint32_t shard, struct rt_bytes name, uint64_t number)
{
	uint8_t *at = rt_bytes_put(ps_put_u16(out, shard), name);
	*at++ = 0;
	return (size_t)(ps_put_u64(at, number) - out);
}

static inline struct rt_bytes ps_key_dedupe(
	uint8_t out[PS_KEY_DEDUPE], uint32_t shard, uint64_t hash, uint64_t offset)
{
	uint8_t *at = ps_put_u16(out, shard);
	ps_put_u64(at, hash << 16);
	ps_put_u64(at + 6, offset);
	return rt_bytes_of(out, PS_KEY_DEDUPE);
}

/* Encodes the key of a packed list of command ids (id_list.h). It sorts after the rows of single
 * ids, where older versions never look. */
static inline struct rt_bytes ps_key_id_list(
	uint8_t out[PS_KEY_ID_LIST], uint32_t shard, uint64_t last)
{
	memset(ps_put_u16(out, shard), 0xff, PS_KEY_DEDUPE - 2);
	ps_put_u64(out + PS_KEY_DEDUPE, last);
	return rt_bytes_of(out, PS_KEY_ID_LIST);
}

static inline uint64_t ps_key_dedupe_hash(const uint8_t *key)
{
	return ps_get_u64(key + 2) >> 16;
}

#endif
