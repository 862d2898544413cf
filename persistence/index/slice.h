/*
 * slice.h - writes the derived rows of a slice: a chunk's records of some consecutive shards.
 * Private to this module.
 *
 * Threads: each slice on one thread at a time. All keys begin with the shard, so the slices of a
 *          chunk may be written at once.
 */
#ifndef PERSISTENCE_INDEX_SLICE_H
#define PERSISTENCE_INDEX_SLICE_H

#include "persistence/index/chunk.h"
#include "persistence/table.h"

struct ps_slice {
	struct ps_store *store;
	uint32_t from, to; /* the slice has the shards in [from, to) */
	/* All records of the chunk, by shard and offset. Those of shard i begin at start[i]. */
	const struct ps_staged *const *records;
	const size_t *start;
	const uint64_t *last; /* per shard: the chunk's highest offset, or 0 if it has none */

	/* Private to slice.c, and zero at first. */
	struct ps_slice_item *items;
	size_t item_cap;
	rocksdb_writebatch_t *batch;
};

/* Writes and ends the tables of command ids and of tags, which the caller then ingests. */
rt_err ps_slice_write_tables(struct ps_slice *slice, struct ps_table *ids, struct ps_table *tags,
	struct rt_errinfo *info);
/* Writes the rows of timers and of the entity index. An error fails the store. */
rt_err ps_slice_write_rows(struct ps_slice *slice, struct rt_errinfo *info);
void ps_slice_done(struct ps_slice *slice);

#endif
