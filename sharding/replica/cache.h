/*
 * cache.h - an in-memory cache of the newest records of one shard's log, by index.
 *
 * A replica sends recent records to its peers from this cache, and reads only older records from
 * disk. Records are packed into chunks, and a ring buffer maps consecutive indexes to the records.
 *
 * Threads: the cache belongs to one thread, which can share a record with other threads by holding
 *          the record's chunk. Any thread may read and release such a shared record.
 * Memory:  records are copied in. Nothing is allocated before the first record, and chunks grow
 *          with use. A pointer to a cached record is valid until the record is dropped, cut or
 *          cleared; a pointer to a shared record is valid while its chunk is held.
 * Limits:  the owner evicts the oldest records according to `memory`, which counts allocated bytes,
 *          not the bytes of records.
 */
#ifndef SHARDING_REPLICA_CACHE_H
#define SHARDING_REPLICA_CACHE_H

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

struct sh_chunk;
struct sh_slot;

struct sh_cache {
	struct sh_slot *slots; /* ring buffer with one entry for each record */
	struct sh_chunk *head, *tail;
	uint64_t first; /* index of the oldest record; meaningless when count is 0 */
	uint64_t memory;
	uint32_t mask, start, count;
	/* Used and total bytes of the tail chunk; kept here because the chunk's header is seldom in
	 * the CPU cache. */
	uint32_t used, cap;
};

/* Reserves space so that the next `count` pushes, of `bytes` in total, cannot fail. Returns
 * RT_E_NOMEM with the records unchanged. */
rt_err sh_cache_reserve(struct sh_cache *cache, uint32_t count, size_t bytes);
/* Copies a record into reserved space. index must follow the newest record, unless the cache is
 * empty. */
void sh_cache_push(struct sh_cache *cache, uint64_t index, struct rt_bytes record);
/* Points *out at the cached bytes of the record at `index`, without copying them. Returns false if
 * the record is not cached. */
bool sh_cache_get(const struct sh_cache *cache, uint64_t index, struct rt_bytes *out);
/* A cached record that other threads may keep: its bytes are neither overwritten nor freed before
 * the last sh_chunk_drop. Only committed records may be shared, since those are never truncated.
 *
 * The cache's owner calls sh_cache_share, which returns false if the record is not cached. The
 * chunk is only borrowed until the next call to the cache; keep it with sh_chunk_hold. */
struct sh_shared {
	struct sh_chunk *chunk;
	struct rt_bytes bytes;
};
bool sh_cache_share(const struct sh_cache *cache, uint64_t index, struct sh_shared *out);
/* Adds a reference to a chunk that the caller has borrowed or holds. */
void sh_chunk_hold(struct sh_chunk *chunk);
/* Returns the bytes that a reference to the chunk keeps allocated. */
size_t sh_chunk_size(const struct sh_chunk *chunk);
void sh_chunk_drop(struct sh_chunk *chunk); /* releases a reference, from any thread */
/* Truncates the cache: removes all records from index on. */
void sh_cache_cut(struct sh_cache *cache, uint64_t index);
/* Evicts the oldest record. The cache must not be empty. */
void sh_cache_drop(struct sh_cache *cache);
/* Removes all records and frees the cache's memory. */
void sh_cache_clear(struct sh_cache *cache);

#endif
