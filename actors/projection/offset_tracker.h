/*
 * offset_tracker.h - how far one instance of a projection is in each shard. Pure.
 *
 * It also knows which shards are held back because an event there has causes that the view does not
 * have yet.
 *
 * applied >= stored always: what is between them is in the open transaction, or was passed over by
 * the filter since the last one. A page is of use for a shard when it goes on where the shard is:
 * one that was asked for before the shard was held back, or given away, is not.
 *
 * Threads: one.
 * Memory:  50 bytes a shard, and a position for each shard that was ever held back.
 */
#ifndef ACTORS_PROJECTION_OFFSET_TRACKER_H
#define ACTORS_PROJECTION_OFFSET_TRACKER_H

#include <stdbool.h>
#include <stdint.h>

#include "runtime/base/err.h"

struct ac_projection_hold {
	bool held;
	uint64_t offset;  /* of the record that waits */
	uint64_t ignored; /* of a record that goes on without its causes, by the operator's word */
	uint64_t since_ns;
	uint64_t *wants; /* a position */
};

struct ac_projection_tracker {
	uint32_t count;
	bool *mine;
	uint64_t *applied; /* everything up to there is in the view, the transaction, or filtered */
	uint64_t *begun;   /* applied when the open transaction began */
	uint64_t *stored;  /* as the database has it */
	uint32_t *marks;   /* of the histories that applied is of (position.h); 0: not known */
	uint32_t *marked;  /* as the database has them */
	uint64_t *others;  /* the database's offsets of shards that are not mine, as last read */
	struct ac_projection_hold *holds;
	uint32_t held; /* shards */
};

/* offsets[count] from a feed's token or SHARD:OFFSET,... False: it is neither. */
bool ac_projection_parse_position(uint32_t count, const char *text, uint64_t *offsets);

void ac_projection_tracker_init(struct ac_projection_tracker *tracker, uint32_t count);
void ac_projection_tracker_done(struct ac_projection_tracker *tracker);

/* From the database's offsets and marks (or NULL) and the shards given; nothing is held. */
void ac_projection_tracker_restart(struct ac_projection_tracker *tracker, const uint64_t *offsets,
	const uint32_t *marks, const bool *mine);
/* Before a page is applied; marks: of its end. Where they differ from those of its beginning the
 * history of what lies between is not known. */
void ac_projection_tracker_mark(struct ac_projection_tracker *tracker, const uint64_t *from,
	const uint64_t *upto, const uint32_t *marks);
void ac_projection_tracker_begin(struct ac_projection_tracker *tracker);
/* The transaction is gone: back to where it began. Holds are lifted, they come again. */
void ac_projection_tracker_rewind(struct ac_projection_tracker *tracker);

/* May records of the shard in a page that goes on after from[shard] be applied? */
static inline bool ac_projection_tracker_usable(
	const struct ac_projection_tracker *tracker, const uint64_t *from, uint32_t shard)
{
	return tracker->mine[shard] && !tracker->holds[shard].held &&
	       from[shard] <= tracker->applied[shard];
}
/* The end of a page: what it has of each shard of use was applied or filtered. marks: of upto, or
 * NULL. */
void ac_projection_tracker_page_done(struct ac_projection_tracker *tracker, const uint64_t *from,
	const uint64_t *upto, const uint32_t *marks);
/* Where to ask from, while the page (from, upto; NULL: none) is still to be applied. */
void ac_projection_tracker_next(const struct ac_projection_tracker *tracker, const uint64_t *from,
	const uint64_t *upto, uint64_t *out);

/* Is everything of the position in the view, but of the shard itself, where order sees to it? */
bool ac_projection_tracker_met(
	const struct ac_projection_tracker *tracker, uint32_t shard, const uint64_t *wants);
/* Holds the shard back at the record, the next one of use in it; copies wants. */
void ac_projection_tracker_hold(struct ac_projection_tracker *tracker, uint32_t shard,
	uint64_t offset, const uint64_t *wants, uint64_t now_ns);
/* Lifts what is met; how many. */
uint32_t ac_projection_tracker_release(struct ac_projection_tracker *tracker);
/* Lifts all holds for good, whatever their records wait for; how many. */
uint32_t ac_projection_tracker_ignore(struct ac_projection_tracker *tracker);
/* Is some hold waiting for a shard of another instance? */
bool ac_projection_tracker_waits_for_others(const struct ac_projection_tracker *tracker);
/* Has the database something else of that shard, or of any? */
bool ac_projection_tracker_moved(const struct ac_projection_tracker *tracker, uint32_t shard);
bool ac_projection_tracker_dirty(const struct ac_projection_tracker *tracker);
/* Now it has the same. */
void ac_projection_tracker_store(struct ac_projection_tracker *tracker);

#endif
