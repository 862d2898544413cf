/*
 * chunk_age.h - decides when a chunk that is not full has waited long enough. Private to this
 * module.
 *
 * A row costs several times as much in a small chunk as in a large one, whose command ids become a
 * table file and whose records share index rows. So a small chunk waits for more periods of
 * PS_CHUNK_MS while it keeps growing.
 */
#ifndef PERSISTENCE_INDEX_CHUNK_AGE_H
#define PERSISTENCE_INDEX_CHUNK_AGE_H

#include "persistence/index/indexer.h"

/* Reads search the unindexed records, so a chunk of this size waits no longer. */
#define PS_CHUNK_ENOUGH  (PS_CHUNK_RECORDS / 4)
#define PS_CHUNK_GROWTH  512u /* records in a period, below which another is not worth it */
#define PS_CHUNK_PERIODS 8u

struct ps_chunk_age {
	uint64_t since_ms, records; /* when this period began, and the chunk's size then */
	uint32_t periods;           /* that have ended */
	bool is_awaited;            /* a record may take effect only once it is indexed */
};

/* Returns true if the chunk, which now has `records`, is to be written. May begin a new period. */
static inline bool ps_chunk_is_old(struct ps_chunk_age *age, uint64_t records, uint64_t now_ms)
{
	if (now_ms - age->since_ms < PS_CHUNK_MS) {
		return false;
	}
	if (age->is_awaited || records >= PS_CHUNK_ENOUGH ||
		records < age->records + PS_CHUNK_GROWTH || age->periods + 1 == PS_CHUNK_PERIODS) {
		return true;
	}
	*age = (struct ps_chunk_age){now_ms, records, age->periods + 1, false};
	return false;
}

#endif
