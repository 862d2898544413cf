/*
 * filter.h - which events of which shards a feed wants.
 *
 * An event is shown if its shard is wanted and if it has the type, the entity, the part and the tag
 * that are asked for. Entities can be divided into any number of parts, by a hash of their ids: so
 * several readers share the events of a tag.
 *
 * Memory: owns its texts.
 */
#ifndef SHARDING_FEED_FILTER_H
#define SHARDING_FEED_FILTER_H

#include "persistence/record.h"
#include "proto/troupe.pb-c.h"
#include "sharding/shard.h"

#define SH_FILTER_TYPES 16u

/* Sets of shards, one bit for each. */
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
	struct rt_bytes type, pid, tag; /* size 0: any; pid has the type in front */
	struct rt_bytes types[SH_FILTER_TYPES];
	uint32_t type_count;  /* 0: any */
	uint32_t part, parts; /* parts 0: any */
	bool every;           /* all shards are wanted */
	uint32_t count;       /* of the shards that can have such events */
	uint64_t shards[SH_BITS];
};

/* NULL, or what is wrong with the request. sh_filter_done in both cases. */
const char *sh_filter_parse(
	struct sh_filter *filter, const Troupe__ReadFeed *request, uint32_t shard_count);
void sh_filter_done(struct sh_filter *filter);

static inline bool sh_filter_has(const struct sh_filter *filter, uint32_t shard)
{
	return sh_bits_has(filter->shards, shard);
}
/* False: no event of the record is wanted. Tags are not looked at. */
bool sh_filter_matches(const struct sh_filter *filter, const struct ps_record *record);
/* Whether an event of the record has the tag. */
bool sh_filter_tagged(const struct sh_filter *filter, const struct ps_record *record);

/* Never changes: part 3 of 8 has the same entities after a restart. It has nothing to do with
 * shards, so each part has entities in all of them. */
static inline uint32_t sh_part_of(struct rt_bytes pid, uint32_t parts)
{
	return (uint32_t)(rt_hash_mix(rt_hash(pid.data, pid.size)) % parts);
}

#endif
