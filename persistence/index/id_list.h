/*
 * id_list.h - the command ids of one chunk of a shard, packed into one row of the dedupe family.
 * Private to this module.
 *
 * After a start, the filter of known ids is filled from these lists, which is many times faster
 * than stepping through a row for each id. Versions before 0.11.0 neither write nor see the lists,
 * so the lists may have gaps.
 *
 * A list's value is the offset before the chunk as u64. For each id follow the distance from the
 * previous offset as a varint, and the 48-bit hash.
 *
 * Threads: any thread that may block.
 */
#ifndef PERSISTENCE_INDEX_ID_LIST_H
#define PERSISTENCE_INDEX_ID_LIST_H

#include "persistence/index/chunk.h"

/* Returns a malloc'd list for the `count` records of a chunk that follows the offset `after`. The
 * records must be in the order of their offsets. */
struct rt_bytes ps_id_list_encode(
	uint64_t after, const struct ps_staged *const *records, size_t count);

struct ps_id_scan {
	uint32_t shard;
	uint64_t after, upto; /* selects the ids whose offsets are in (after, upto] */
	ps_visit_id_fn *visit;
	void *arg;
};
/* Visits the command ids in the range of offsets that `scan` selects, and advances scan->after past
 * them. Stops at the first offset that no stored list of ids covers; a damaged list counts as
 * missing. If the visitor stops the scan, scan->after becomes scan->upto. */
rt_err ps_id_list_scan(struct ps_store *store, struct ps_id_scan *scan, struct rt_errinfo *info);

#endif
