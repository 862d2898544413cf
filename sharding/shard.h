/*
 * shard.h - maps an entity to its shard.
 *
 * The shard is the hash of the entity's persistence id, modulo the shard count that was fixed when
 * the store was created. The mapping decides where data is stored, so it must never change.
 */
#ifndef SHARDING_SHARD_H
#define SHARDING_SHARD_H

#include <stdint.h>

#include "runtime/base/bytes.h"
#include "runtime/base/hash.h"

#define SH_SHARDS_MAX 1024u

static inline uint32_t sh_shard_of_hash(uint64_t hash, uint32_t shard_count)
{
	return (uint32_t)(hash % shard_count);
}

/* Returns the shard of the entity whose persistence id, "type|id", is pid. */
static inline uint32_t sh_shard_of(struct rt_bytes pid, uint32_t shard_count)
{
	return sh_shard_of_hash(rt_hash(pid.data, pid.size), shard_count);
}

#endif
