/*
 * tail.h - a shard's tail: the locations of its records that are in the journal and not yet in
 * RocksDB. Private to this module.
 *
 * The records are read from the journal's files and not kept as copies, because the page cache
 * holds them, and can evict them.
 *
 * Memory:  eight bytes for each record, bounded by the journal's size (checkpoint.h).
 * Threads: use a tail under the store's lock `tails`.
 */
#ifndef PERSISTENCE_JOURNAL_TAIL_H
#define PERSISTENCE_JOURNAL_TAIL_H

#include <stdlib.h>
#include <string.h>

#include "runtime/base/array.h"

struct ps_tail {
	uint64_t from; /* offset of the tail's first record; RocksDB has all earlier ones */
	/* each record's position and size in the journal (ps_place_of), ascending */
	uint64_t *places;
	size_t count, cap;
};

/* Returns the offset that the next appended record will have. */
static inline uint64_t ps_tail_end(const struct ps_tail *tail)
{
	return tail->from + tail->count;
}

static inline void ps_tail_push(struct ps_tail *tail, uint64_t place)
{
	RT_ARRAY_GROW(tail->places, tail->cap, tail->count + 1);
	tail->places[tail->count++] = place;
}

/* Removes the records from offset `from` on. */
static inline void ps_tail_cut(struct ps_tail *tail, uint64_t from)
{
	RT_ASSERT(from >= tail->from && from <= ps_tail_end(tail));
	tail->count = from - tail->from;
}

/* Empties the tail. Its next record will have the offset `from`. */
static inline void ps_tail_reset(struct ps_tail *tail, uint64_t from)
{
	free(tail->places);
	*tail = (struct ps_tail){.from = from};
}

/* Removes the records before offset `from`, and frees their memory. */
static inline void ps_tail_drop(struct ps_tail *tail, uint64_t from)
{
	RT_ASSERT(from >= tail->from && from <= ps_tail_end(tail));
	struct ps_tail rest = {.from = from, .count = ps_tail_end(tail) - from};
	if (rest.count > 0) {
		RT_ARRAY_GROW(rest.places, rest.cap, rest.count);
		memcpy(rest.places, tail->places + (from - tail->from),
			rest.count * sizeof(*rest.places));
	}
	free(tail->places);
	*tail = rest;
}

#endif
