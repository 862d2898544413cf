/*
 * unindexed.h - the list of a shard's committed records that the index on disk may not have yet.
 *
 * Each item is an offset and the hash of the record's persistence id, the oldest first. The indexer
 * lags on purpose. A read of an entity takes its older records from the index and its newer ones
 * from this list. Leaders and followers both keep the list, so leadership can move at any time.
 *
 * Threads: the thread that owns the shard.
 * Memory:  16 bytes for each record, and next to none once all are indexed. The indexer's backlog
 *          bounds the list.
 */
#ifndef ACTORS_ENTITY_UNINDEXED_H
#define ACTORS_ENTITY_UNINDEXED_H

#include <stdint.h>

struct ac_unindexed {
	struct ac_unindexed_row {
		uint64_t offset, hash;
	} *rows; /* a ring whose size is a power of two */
	uint32_t mask, head, count;
};

/* Appends a record. Its offset must be higher than all offsets in the list. */
void ac_unindexed_add(struct ac_unindexed *list, uint64_t offset, uint64_t hash);
/* Removes the records up to `watermark`, which the index now has. */
void ac_unindexed_prune(struct ac_unindexed *list, uint64_t watermark);
/* Finds the offsets of the records with this hash, and returns their number. If that is not 0, *out
 * is a malloc'd array of them in ascending order. Different entities may share a hash. */
uint32_t ac_unindexed_find(const struct ac_unindexed *list, uint64_t hash, uint64_t **out);
void ac_unindexed_clear(struct ac_unindexed *list);

#endif
