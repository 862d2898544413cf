/*
 * filter.h - selects the shards and events that a feed request wants.
 *
 * An event passes if its shard is wanted, and it has the requested type, entity, part and tag. A
 * *part* is a partition of the entities by a hash of their ids. There can be any number of parts,
 * so that several readers can share the events of one tag.
 *
 * Memory: a filter owns its strings.
 */
#ifndef SHARDING_FEED_FILTER_H
#define SHARDING_FEED_FILTER_H

#include "persistence/record.h"
#include "proto/troupe.pb-c.h"
#include "sharding/shard.h"

#define SH_FILTER_TYPES 16u

/* The number of 64-bit words in a set of shards, which has one bit for each shard. */
#define SH_BITS (SH_SHARDS_MAX / 64)
static inline bool sh_bits_has(const uint64_t *bits, uint32_t shard)
{
	return (bits[shard / 64] >> shard % 64 & 1) != 0;
}
static inline void sh_bits_add(uint64_t *bits, uint32_t shard)
{
	bits[shard / 64] |= UINT64_C(1) << shard % 64;
}

struct sh_filter {
	/* Each matches anything if empty; pid is the persistence id, "type|id". */
	struct rt_bytes type, pid, tag;
	struct rt_bytes types[SH_FILTER_TYPES];
	uint32_t type_count;  /* number of entries in types; 0 matches any type */
	uint32_t part, parts; /* match only partition `part` out of `parts`; parts 0 matches all */
	bool notices;         /* tombstones of deleted entities pass, whatever the tag is */
	/* Records that erase or redact earlier events (patches) pass, whatever the tag is. */
	bool changes;
	/* If not 0, the read fails if a sweep after this time has removed matching events. */
	uint64_t since_ms;
	bool every;     /* the filter includes all shards */
	uint32_t count; /* number of shards that can have matching events */
	uint64_t shards[SH_BITS];
};

/* Builds the filter from a request. Returns NULL on success, or a static text that says what is
 * wrong with the request. Call sh_filter_done in both cases. */
const char *sh_filter_parse(
	struct sh_filter *filter, const Troupe__ReadFeed *request, uint32_t shard_count);
void sh_filter_done(struct sh_filter *filter);

static inline bool sh_filter_has(const struct sh_filter *filter, uint32_t shard)
{
	return sh_bits_has(filter->shards, shard);
}
/* Returns true if the record belongs to a command, and its entity matches the filter's type, id and
 * partition (`part`, see sh_part_of). Does not check tags. */
bool sh_filter_matches(const struct sh_filter *filter, const struct ps_record *record);
/* Returns true if the filter may pass events of this aggregate type. */
bool sh_filter_follows(const struct sh_filter *filter, struct rt_bytes type);
/* Returns true if an event of the record has the filter's tag, or if the filter has no tag. */
bool sh_filter_tagged(const struct sh_filter *filter, const struct ps_record *record);

/* Returns the partition, from 0 to parts - 1, of the entity with this persistence id. The function
 * must never change, so that a partition keeps its entities across restarts. It is independent of
 * sharding, so each partition has entities in every shard. */
static inline uint32_t sh_part_of(struct rt_bytes pid, uint32_t parts)
{
	return (uint32_t)(rt_hash_mix(rt_hash(pid.data, pid.size)) % parts);
}

#endif
