/*
 * cache.h - the newest records of one shard's log, in memory, by index.
 *
 * A replica sends its peers from here and only what is older from the log. Records lie one behind
 * the other in chunks; an index without gaps finds them.
 *
 * Threads: the owner's. Shared records are read, and given back, by any thread.
 * Memory:  copies what is pushed. Nothing is allocated before the first record; chunks grow with
 *          the use. A view is good until the record is dropped, cut or cleared away, or, of a
 *          shared record, for as long as its chunk is held.
 * Limits:  the owner drops records from the front by `memory` (bytes allocated, not bytes of
 *          records).
 */
#ifndef SHARDING_REPLICA_CACHE_H
#define SHARDING_REPLICA_CACHE_H

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

struct sh_chunk;
struct sh_slot;

struct sh_cache {
	struct sh_slot *slots; /* ring */
	struct sh_chunk *head, *tail;
	uint64_t first; /* index of the oldest record; meaningless when count is 0 */
	uint64_t memory;
	uint32_t mask, start, count;
	uint32_t used,
		cap; /* of the tail, whose own first bytes are seldom in a cache of the CPU */
};

/* Makes room, so that the next `count` pushes of `bytes` together cannot fail. RT_E_NOMEM: nothing
 * changed. */
RT_NODISCARD rt_err sh_cache_reserve(struct sh_cache *cache, uint32_t count, size_t bytes);
/* Room was reserved. index follows the newest record; into an empty cache any will do. */
void sh_cache_push(struct sh_cache *cache, uint64_t index, struct rt_bytes record);
/* False: not here. */
bool sh_cache_get(const struct sh_cache *cache, uint64_t index, struct rt_bytes *out);
/* A record that stays: its bytes are not written over, and not freed before the last sh_chunk_drop.
 * Nobody cuts a committed record, so only those may be shared. The owner calls it; false: not here.
 * The chunk is borrowed until something else of the cache is called: hold it. */
struct sh_shared {
	struct sh_chunk *chunk;
	struct rt_bytes bytes;
};
bool sh_cache_share(const struct sh_cache *cache, uint64_t index, struct sh_shared *out);
void sh_chunk_hold(struct sh_chunk *chunk);         /* the caller borrows or holds it already */
size_t sh_chunk_size(const struct sh_chunk *chunk); /* the memory that holding it keeps */
void sh_chunk_drop(struct sh_chunk *chunk);         /* any thread */
/* Takes back everything from index on. */
void sh_cache_cut(struct sh_cache *cache, uint64_t index);
/* The oldest record goes. There is one. */
void sh_cache_drop(struct sh_cache *cache);
/* Everything goes, the memory too. */
void sh_cache_clear(struct sh_cache *cache);

#endif
