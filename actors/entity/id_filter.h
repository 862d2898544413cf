/*
 * id_filter.h - the Bloom filters of a shard's command ids.
 *
 * The log is divided into generations of `window` offsets, and the two newest generations have one
 * filter each. So the filters cover at least the last `window` offsets, in whatever order and
 * however often ids are added.
 *
 * Threads: one thread at a time.
 * Memory:  up to 2 MiB for each shard, whose pages are touched only as ids arrive.
 */
#ifndef ACTORS_ENTITY_ID_FILTER_H
#define ACTORS_ENTITY_ID_FILTER_H

#include "persistence/cache/block.h"

#define AC_FILTER_BYTES (1024u * 1024u) /* size of one filter when memory is plentiful */

struct ac_filters { /* empty if only `window` is set */
	uint64_t window;
	struct ac_filter {
		uint64_t *bits; /* ac_filter_bytes() bytes plus one cache line; NULL while empty */
		uint64_t generation;
		bool plain; /* true if the filter has hashes with PS_DEDUPE_PLAIN */
	} at[2];            /* for the even and for the odd generations */
};

/* Returns the size of one filter such that the filters of `shard_count` shards stay within their
 * memory budget. A smaller filter has more false positives, and so causes more reads. */
uint32_t ac_filter_bytes(uint32_t shard_count);
/* Sets the size of all Bloom filters of command ids in this process, to suit `shard_count` shards.
 * Only the first call has an effect, and only if it comes before any filter is used. */
void ac_filter_fit(uint32_t shard_count);
size_t ac_filter_size(void); /* returns that size in bytes */

/* Adds the command id of the record at `offset`. `hash` comes from ps_dedupe_hash. */
void ac_filters_add(struct ac_filters *filters, uint64_t hash, uint64_t offset);
bool ac_filters_have(const struct ac_filters *filters, uint64_t hash);
static inline bool ac_filters_have_plain(const struct ac_filters *filters)
{
	return filters->at[0].plain || filters->at[1].plain;
}
void ac_filters_prefetch(const struct ac_filters *filters, uint64_t hash);
void ac_filters_merge(struct ac_filters *into, struct ac_filters *from); /* empties `from` */
void ac_filters_clear(struct ac_filters *filters);

void ac_filters_encode(const struct ac_filters *filters, struct ps_block *out);
/* Fills empty filters. Returns false if the block's filters have another size or window. */
bool ac_filters_decode(struct ac_filters *filters, const struct ps_block *block);

#endif
